//! What became of each mistake of a sample, and the file that keeps it.

use std::path::Path;

use seedlog_mutation_switch::{Mistake, ROOMS};
use serde::{Deserialize, Serialize};

/// From the least that a search can learn of a mistake to the most.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fate {
    /// No run came to where it does something else than the correct code.
    NeverReached,
    /// Runs did, and had the same digests.
    SameBehaviour,
    /// Runs went otherwise, and no rule was broken.
    Unseen,
    Found(Found),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Found {
    /// Of all runs before, as the correct core has them, and of the one that found it.
    pub events: u64,
    pub rule: String,
    pub scenario: String,
    pub seed: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    pub mistake: Mistake,
    pub fate: Fate,
    /// Runs that took too long with it.
    pub given_up: u32,
}

impl Row {
    pub fn found(&self) -> Option<&Found> {
        if let Fate::Found(found) = &self.fate { Some(found) } else { None }
    }

    /// For a terminal.
    pub fn line(&self) -> String {
        let fate = match &self.fate {
            Fate::Found(Found { events, rule, scenario, seed }) => {
                format!("{rule} after {events} events, by {scenario} --seed {seed}")
            }
            other @ (Fate::NeverReached | Fate::SameBehaviour | Fate::Unseen) => {
                other.words().into()
            }
        };
        format!("{}\n    {fate}", told(&self.mistake))
    }
}

pub fn told(Mistake { name, file, line, kind, code, .. }: &Mistake) -> String {
    format!("{name} src/{file}:{line} {}: {code:.100}", kind.words())
}

impl Fate {
    pub const SURVIVED: [Fate; 3] = [Fate::SameBehaviour, Fate::NeverReached, Fate::Unseen];

    pub const fn words(&self) -> &'static str {
        match self {
            Fate::NeverReached => "never reached",
            Fate::SameBehaviour => "same behaviour",
            Fate::Unseen => "reached and unseen",
            Fate::Found(_) => "found",
        }
    }
}

/// How a sample was drawn and searched.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Method {
    /// In the build.
    pub mistakes: usize,
    /// Of these, in each of [`ROOMS`].
    pub rooms: [usize; ROOMS.len()],
    pub seed: u64,
    pub events: u64,
}

/// In a file, one JSON object a line: the method, and then the rows.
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

    pub fn write(&self, file: &Path) -> Result<(), String> {
        let rows = self.rows.iter().map(serde_json::to_string);
        let lines = std::iter::once(serde_json::to_string(&self.method)).chain(rows);
        let text: String = lines.map(|line| line.expect("plain data") + "\n").collect();
        std::fs::write(file, text).map_err(|error| format!("{}: {error}", file.display()))
    }
}
