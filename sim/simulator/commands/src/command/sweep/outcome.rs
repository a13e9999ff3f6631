//! Summarizes the results of a sweep as text and as JUnit XML. It uses only the JSON of each run,
//! so that `sim merge` prints the same summary as an unsharded sweep.

use std::fmt::Write as _;

use serde::Deserialize;
use serde_json::Value;

use super::plan::SweepPosition;
use crate::check::{Family, Property};
use crate::command::cli::Tolerance;
use crate::command::output::{Case, CommandReport, Suite};
use crate::command::print;
use crate::delivery::{Note, counted, thousands};
use crate::run::Verdict;

/// The fields of a run's JSON object that the summary needs.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Outcome {
    pub scenario: String,
    pub seed: u64,
    verdict: String,
    #[serde(rename = "why")]
    reason: String,
    digest: String,
    events: u64,
    acked: u64,
    violations: Vec<Violation>,
    #[serde(default)]
    notes: Vec<RunNote>,
    #[serde(default)]
    aimed: bool,
    #[serde(default)]
    undecided_when_aimed: bool,
    repro: String,
    pub sweep: SweepPosition,
    /// Whether the scenario's share of undecided runs is within `--undecided`.
    #[serde(skip)]
    is_within_tolerance: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct Violation {
    code: String,
    claim: String,
    detail: String,
}

impl Violation {
    /// Returns `None` for a code that only another release has.
    fn property(&self) -> Option<Property> {
        Property::from_code(&self.code)
    }

    fn describe(&self) -> String {
        let Violation { code, claim, detail } = self;
        let violated = match self.property() {
            Some(property) => print::labeled(claim, property),
            None => format!("{claim} (invariant {code})"),
        };
        format!("{violated}; observed: {detail}")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct RunNote {
    kind: String,
    text: String,
}

impl Outcome {
    /// Returns the verdict that counts for the sweep. Undecided zoo runs count as held, because a
    /// zoo script does not reach its situation with every seed.
    pub fn counts_as(&self) -> Verdict {
        match self.verdict.as_str() {
            "held" => Verdict::Held,
            "undecided" if self.sweep.zoo || self.is_within_tolerance => Verdict::Held,
            "undecided" => Verdict::Undecided,
            _ if self.violated_family() == Some(Family::Panic) => Verdict::Panicked,
            _ => Verdict::Violated,
        }
    }

    /// Returns the family of the first violation.
    fn violated_family(&self) -> Option<Family> {
        self.violations.first()?.property().map(Property::family)
    }

    pub fn fails(&self) -> bool {
        self.counts_as() != Verdict::Held
    }

    /// Describes a failed run in two lines. The second is the command that reproduces it.
    pub fn describe_failure(&self) -> String {
        let Outcome { scenario, seed, verdict, repro, .. } = self;
        let text = self.violations.first().map_or_else(|| self.reason.clone(), Violation::describe);
        let is_deviation = self.violated_family() == Some(Family::Conformance);
        let verdict = if is_deviation { "deviates from the reference model" } else { verdict };
        format!("{scenario} seed {seed}: {verdict}: {text}\n{repro}\n")
    }
}

/// Marks the undecided runs of each scenario as tolerated if their share is within the limit.
pub fn tolerate_undecided(tolerance: Tolerance, outcomes: &mut [Outcome]) {
    for runs in outcomes.chunk_by_mut(|one, other| one.scenario == other.scenario) {
        let undecided = runs.iter().filter(|it| it.counts_as() == Verdict::Undecided).count();
        let are_few = 100 * undecided <= usize::from(tolerance.undecided) * runs.len();
        runs.iter_mut().for_each(|it| it.is_within_tolerance = are_few);
    }
}

/// Formats one line per scenario, and one for the whole zoo.
pub fn summary(outcomes: &[Outcome]) -> String {
    fn name(outcome: &Outcome) -> &str {
        if outcome.sweep.zoo { "zoo (bugs disabled)" } else { &outcome.scenario }
    }
    let mut text = String::new();
    for runs in outcomes.chunk_by(|one, other| name(one) == name(other)) {
        let count = |verdict: &str| runs.iter().filter(|it| it.verdict == verdict).count();
        let total = counted(runs.iter().map(|_| 1).sum(), "run");
        let events = counted(runs.iter().map(|outcome| outcome.events).sum(), "event");
        let acked = counted(runs.iter().map(|outcome| outcome.acked).sum(), "record");
        let _ = writeln!(
            text,
            "{}: {total}, {} held, {} violated, {} undecided; {events}, {acked} acknowledged",
            name(&runs[0]),
            count("held"),
            count("violated"),
            count("undecided"),
        );
        if count("violated") == 0 && !runs[0].sweep.zoo {
            text += &unguaranteed(runs);
        }
    }
    text + &aimed(outcomes)
}

/// Formats the number of aimed runs, if there were any.
fn aimed(outcomes: &[Outcome]) -> String {
    let count = |is: fn(&Outcome) -> bool| outcomes.iter().map(|it| u64::from(is(it))).sum::<u64>();
    let aimed = count(|it| it.aimed);
    let fallbacks = count(|it| it.undecided_when_aimed);
    let mut text = format!("{} of {}", thousands(aimed), counted(count(|_| true), "run"));
    if fallbacks > 0 {
        let _ = write!(
            text,
            "; {} ran again unaimed after an undecided run",
            counted(fallbacks, "seed")
        );
    }
    if aimed + fallbacks > 0 { print::unwrapped_row("aimed", &text) } else { String::new() }
}

/// Formats the claims that the settings of any run do not guarantee, and the limits that kept all
/// runs from violating them.
fn unguaranteed(runs: &[Outcome]) -> String {
    let held = || runs.iter().filter(|it| it.verdict == Verdict::Held.name());
    let mut notes: Vec<&RunNote> = Vec::new();
    for note in held().flat_map(|it| &it.notes) {
        if [Note::UNSAFE, Note::LIMIT].contains(&&*note.kind) && !notes.contains(&note) {
            notes.push(note);
        }
    }
    notes.retain(|note| note.kind == Note::UNSAFE || held().all(|it| it.notes.contains(note)));
    notes.iter().map(|note| print::unwrapped_row(&note.kind, &note.text)).collect()
}

/// Builds a report with a suite per scenario and a test case per seed. `gap` is the reason why runs
/// are missing, and becomes an undecided test case.
pub fn report(outcomes: &[Outcome], gap: Option<&str>, mut text: String) -> CommandReport {
    if outcomes.iter().any(|outcome| outcome.counts_as() == Verdict::Undecided) {
        text += &print::row(
            "help",
            "the command of an undecided run prints its next step; if only a few seeds are \
             undecided, `--undecided 5` allows 5% of them",
        );
    }
    let case = |outcome: &Outcome| Case {
        name: format!("seed {}", outcome.seed),
        verdict: outcome.counts_as(),
        message: outcome.describe_failure().lines().next().unwrap_or_default().into(),
        detail: if outcome.fails() { outcome.repro.clone() } else { String::new() },
    };
    let mut suites = Vec::new();
    for runs in outcomes.chunk_by(|one, other| one.scenario == other.scenario) {
        let cases = runs.iter().map(case).collect();
        suites.push(Suite { name: runs[0].scenario.clone(), cases });
    }
    if let Some(message) = gap.map(String::from) {
        let name = "all runs completed".into();
        let case = Case { name, verdict: Verdict::Undecided, message, detail: String::new() };
        suites.push(Suite { name: "sweep".into(), cases: vec![case] });
    }
    let worst = suites.iter().flat_map(|suite| &suite.cases).map(|case| case.verdict).max();
    CommandReport {
        suites,
        ..CommandReport::new(worst.unwrap_or(Verdict::Held), text, Value::Null)
    }
}
