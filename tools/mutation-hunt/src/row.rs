//! The result for each mutant of a sample, and the format of `reports/mutation.jsonl`.

use std::path::Path;

use seedlog_mutation_switch::{MODULES, Mutant};
use serde::{Deserialize, Serialize};

use crate::error::HuntError;

/// The result of testing a mutant, ordered from the weakest evidence to the strongest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outcome {
    /// No run reached a point where the mutant differs from the original code.
    #[serde(rename = "NeverReached")]
    NotReached,
    /// Runs reached the mutant, but their digests did not change.
    #[serde(rename = "SameBehaviour")]
    NoEffect,
    /// The mutant changed at least one run, but no check failed.
    #[serde(rename = "Unseen")]
    Undetected,
    #[serde(rename = "Found")]
    Killed(Kill),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Kill {
    /// Events until the kill: those of all earlier runs on the unmutated core, plus those of the
    /// killing run.
    pub events: u64,
    pub rule: String,
    pub scenario: String,
    pub seed: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    #[serde(rename = "mistake")]
    pub mutant: Mutant,
    /// The result with all checks.
    #[serde(rename = "fate")]
    pub outcome: Outcome,
    /// The result without the reference model, if it was measured.
    pub guarantees: Option<Outcome>,
    /// Number of runs with this mutant that were aborted for taking too long.
    #[serde(rename = "given_up")]
    pub aborted: u32,
}

impl Row {
    pub fn killed(&self) -> Option<&Kill> {
        if let Outcome::Killed(killed) = &self.outcome { Some(killed) } else { None }
    }

    /// Returns the run in which the mutant broke a guarantee.
    pub fn broke(&self) -> Option<&Kill> {
        if let Some(Outcome::Killed(killed)) = &self.guarantees { Some(killed) } else { None }
    }

    /// Formats the row for the terminal.
    pub fn line(&self) -> String {
        let outcome = match &self.outcome {
            Outcome::Killed(Kill { events, rule, scenario, seed }) => {
                format!("killed by {rule} after {events} events: {scenario} --seed {seed}")
            }
            other @ (Outcome::NotReached | Outcome::NoEffect | Outcome::Undetected) => {
                other.description().into()
            }
        };
        let without = self.guarantees.as_ref().filter(|outcome| **outcome != self.outcome);
        let without = without
            .map(|outcome| format!("; {} without the reference model", outcome.description()));
        let outcome = outcome + &without.unwrap_or_default();
        format!("{}\n    {outcome}", describe(&self.mutant))
    }
}

pub fn describe(Mutant { name, file, line, kind, code, .. }: &Mutant) -> String {
    format!("{name} src/{file}:{line} {}: {code:.100}", kind.description())
}

impl Outcome {
    pub const fn description(&self) -> &'static str {
        match self {
            Outcome::NotReached => "not reached",
            Outcome::NoEffect => "no effect",
            Outcome::Undetected => "undetected",
            Outcome::Killed(_) => "killed",
        }
    }
}

/// The parameters of a sample and its search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Method {
    /// Total number of mutants in the build.
    #[serde(rename = "mistakes")]
    pub mutants: usize,
    /// Number of mutants in each of [`MODULES`].
    #[serde(rename = "rooms")]
    pub modules: [usize; MODULES.len()],
    pub seed: u64,
    pub events: u64,
}

/// The results of a sweep. Stored as JSON Lines: the method first, then one row per line.
pub struct Table {
    pub method: Method,
    pub rows: Vec<Row>,
}

impl Table {
    pub fn parse(text: &str) -> serde_json::Result<Table> {
        let (method, rows) = text.split_once('\n').unwrap_or((text, ""));
        let rows = rows.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(Table { method: serde_json::from_str(method)?, rows })
    }

    pub fn write(&self, file: &Path) -> Result<(), HuntError> {
        let rows = self.rows.iter().map(serde_json::to_string);
        let lines = std::iter::once(serde_json::to_string(&self.method)).chain(rows);
        let text: String = lines.map(|line| line.expect("plain data serializes") + "\n").collect();
        std::fs::write(file, text)
            .map_err(|error| HuntError::Io { path: file.to_path_buf(), source: error })
    }
}
