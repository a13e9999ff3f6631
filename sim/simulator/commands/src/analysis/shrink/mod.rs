//! Finds the smallest run that still has the same `failure`.
//!
//! 1. `recorded` removes decisions from the recorded run. `parts` defines what can be removed.
//! 2. `script` converts the rest to a `draft` script that uses only times and process names.
//! 3. `hill_climb` edits the draft while it gets `simpler` or more `reliable`, as measured by runs
//!    with several seeds (`variants`). Conditions (`terms`) from a failing run (`observations`)
//!    replace times, and `roles` replace process names.
//!
//! `search` implements delta debugging, and `effort` enforces the time budget. `changes` compares
//! the result with the original, and `needless` removes the faults that only other seeds need.

mod changes;
mod draft;
mod effort;
mod failure;
mod hill_climb;
mod needless;
mod observations;
mod parts;
mod recorded;
mod reliable;
mod roles;
mod script;
mod search;
mod simpler;
mod terms;
mod variants;

use std::cmp::Ordering;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

pub use self::changes::Changes;
use self::draft::Draft;
pub use self::effort::Effort;
pub use self::failure::Failure;
pub use self::needless::without_needless_faults;
pub use self::recorded::replay;
use self::variants::{Goal, RunVariant};
use super::{execute, parallel};
use crate::check::Property;
use crate::delivery::{counted, thousands};
use crate::run::{Recording, Report, Size, shell_word};
use crate::scenario::{Error, Scenario};

/// The seeds that validate a script. The search never uses them.
pub const VALIDATION_SEEDS: Range<u64> = 100..120;
/// How many of the validation seeds must reproduce the violation for a script to be kept.
pub const MIN_REPRODUCED: usize = 15;

/// The smallest run that was found.
pub struct Shrunk {
    /// If a script was found, it is the text of this recording.
    pub recording: Recording,
    pub report: Report,
    /// The number of validation seeds with which the best script reproduces the violation.
    pub repro_count: usize,
    is_script: bool,
    /// What stopped the search early, if anything did.
    pub cut_short: Option<&'static str>,
}

impl Shrunk {
    /// Returns the scenario file, if a script was found that also fails with other seeds.
    pub fn script(&self) -> Option<&str> {
        self.is_script.then_some(&self.recording.text)
    }
}

/// Quotes a path for a shell command.
pub fn word(path: &Path) -> String {
    shell_word(&path.display().to_string())
}

/// Replays a recording, and returns its report and its size.
pub fn measure(recording: &Recording) -> (Report, Size) {
    let mut run = replay(recording.clone());
    (execute::advance(&mut run, |_| true), run.size())
}

/// Formats two sizes as `2 faults (from 63) and 5 client operations (from 1,411)`.
pub fn left(small: Size, whole: Size, changes: &Changes) -> String {
    let describe = |small: u64, whole: u64, noun| match small.cmp(&whole) {
        Ordering::Less => format!("{} (from {})", counted(small, noun), thousands(whole)),
        Ordering::Equal => counted(small, noun),
        Ordering::Greater => format!("{} (originally {})", counted(small, noun), thousands(whole)),
    };
    let added = u64::try_from(changes.added_faults.len()).expect("a count fits").min(small.faults);
    let faults = describe(small.faults - added, whole.faults, "fault");
    let operations = describe(small.operations, whole.operations, "client operation");
    match added {
        0 => format!("{faults} and {operations}"),
        _ => format!("{faults} and {operations}, plus {}", counted(added, "added fault")),
    }
}

/// Searches for the smallest run that has `failure`.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn smallest(whole: &Recording, failure: &Failure, effort: &Effort) -> Result<Shrunk, Error> {
    let is_scripted = !whole.scenario()?.steps.is_empty();
    let small =
        if is_scripted { whole.clone() } else { recorded::smallest(whole, failure, effort) };
    let first = if is_scripted { script::drawn(&small)? } else { script::scripted(&small)? };
    let goal = Goal::new(&small, failure, effort);
    // Removing the steps before a script assertion makes it fail for that reason alone. Only a run
    // without the injected bug can distinguish the two cases.
    let may_change = failure.finding.property != Property::Script || goal.has_defect();
    let best = if may_change { hill_climb::best(&goal, &first) } else { Some(first.clone()) };
    let cut_short = effort.end();
    let best = best.or(cut_short.map(|_| first));
    let (repro_count, script) =
        best.map(|best| validate(&goal, &goal.ended(&best))).unwrap_or_default();
    let is_script = script.is_some();
    let (report, recording) = match script {
        Some(text) => {
            let scenario = Scenario::parse(&whole.file, &text, &[]).map(Arc::new)?;
            execute::record(&scenario, text, scenario.seed)
        }
        None => execute::observe_again(small).expect("the scenario was parsed before"),
    };
    Ok(Shrunk { recording, report, repro_count, is_script, cut_short })
}

/// Returns the scenario of a run as one file, with the run's seed and overrides.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn pinned(whole: &Recording, failure: &Failure, effort: &Effort) -> Result<String, Error> {
    let draft = Draft::parse(&whole.file, &whole.text, &whole.overrides)?;
    let note = "No smaller script was found.";
    Ok(Goal::new(whole, failure, effort).text(&draft, whole.seed, note))
}

/// Counts the validation seeds with which a scenario has `failure`.
pub fn repro_count(scenario: &Arc<Scenario>, failure: &Failure, threads: usize) -> usize {
    let seeds: Vec<u64> = VALIDATION_SEEDS.collect();
    let attempt = |at: usize| failure.is_in(&execute(scenario, seeds[at]));
    parallel::until(threads, seeds.len(), attempt, |_| false).into_iter().filter(|is| *is).count()
}

/// Counts the failing validation seeds of a draft, and returns its file if there are enough.
/// Ignores the time budget, because an unvalidated draft is useless.
fn validate(goal: &Goal<'_>, draft: &Draft) -> (usize, Option<String>) {
    let Some(scenario) = goal.scenario(draft, &[]) else { return (0, None) };
    let repro_count = repro_count(&scenario, goal.failure, goal.effort.threads);
    if repro_count < goal.effort.threshold {
        return (repro_count, None);
    }
    let failing =
        (0..VALIDATION_SEEDS.end).filter(|seed| goal.failure.is_in(&execute(&scenario, *seed)));
    let is_held =
        |seed: &u64| !goal.has_defect() || goal.holds_without_bug(draft, RunVariant::Seed(*seed));
    let seed =
        failing.clone().take(MIN_REPRODUCED).find(is_held).or_else(|| failing.clone().next());
    let note = format!(
        "The same violation occurs with {repro_count} of {} other seeds.",
        VALIDATION_SEEDS.count()
    );
    (repro_count, seed.map(|seed| goal.text(draft, seed, &note)))
}
