//! `sim shrink`: finds the smallest run that still has the same `failure`.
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
use std::fmt::Write as _;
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
use super::cli::{RunSelector, ShrinkArgs};
use super::progress::{INTERRUPTED, catch_ctrl_c, is_interrupted};
use super::{execute, parallel, print};
use crate::delivery::{counted, thousands};
use crate::run::{Recording, Report, Size, shell_word};
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;

/// The maximum number of decisions printed.
const LINES: usize = 60;
/// The seeds that validate a script. The search never uses them.
pub const PROOF: Range<u64> = 100..120;
/// How many of the validation seeds must reproduce the violation for a script to be kept.
pub const ENOUGH: usize = 15;

/// The smallest run that was found.
pub struct Smallest {
    /// If a script was found, it is the text of this recording.
    pub recording: Recording,
    pub report: Report,
    /// The number of validation seeds with which the best script reproduces the violation.
    breaks: usize,
    /// What stopped the search early, if anything did.
    pub cut_short: Option<&'static str>,
}

impl Smallest {
    /// Returns the scenario file, if a script was found that also fails with other seeds.
    fn script(&self) -> Option<&str> {
        (self.breaks >= ENOUGH).then_some(&self.recording.text)
    }
}

/// Shrinks one run.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &ShrinkArgs) -> Result<u8, String> {
    let whole = whole(&args.which)?;
    args.record.iter().chain(&args.script).try_for_each(|path| execute::may_write(path))?;
    let (report, size) = measure(&whole);
    let Some(failure) = Failure::of(&report) else {
        let verdict = report.verdict.name();
        print::out(&format!(
            "{} seed {}: {verdict}: there is nothing to shrink; use `sim sweep` to find a \
             failing seed\n",
            report.scenario, report.seed
        ));
        return Ok(report.verdict.exit_code());
    };
    catch_ctrl_c();
    let small = smallest(&whole, &failure, &Effort::new(args.jobs, args.budget))?;
    let mut text = format!(
        "{} seed {}: violated: {}\n",
        report.scenario,
        report.seed,
        print::property(&failure.finding)
    );
    for other in report.findings.iter().skip(1).filter(|it| it.is_of_claims()) {
        let _ = writeln!(text, "also violated, but not preserved: {}", print::property(other));
    }
    let changes = Changes::between(&whole, &small.recording).map_err(|error| error.to_string())?;
    text.push_str(&describe(&small, size, &changes));
    let recording = small.recording.print();
    let script = small.script().map_or((&*recording, "replay"), |script| (script, "run"));
    for (path, (content, verb)) in [(&args.record, (&*recording, "replay")), (&args.script, script)]
    {
        if let Some(path) = path {
            execute::write(path, content)?;
            let _ = writeln!(text, "sim {verb} {}", word(path));
        }
    }
    if args.record.is_none() && args.script.is_none() {
        let flag = if small.script().is_some() { "--script" } else { "--record" };
        let _ = writeln!(text, "`{flag} FILE` writes this run to a file");
    }
    print::out(&text);
    Ok(if is_interrupted() { INTERRUPTED } else { small.report.verdict.exit_code() })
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

fn describe(small: &Smallest, whole: Size, changes: &Changes) -> String {
    let mut text = format!("shrunk to {}\n", left(measure(&small.recording).1, whole, changes));
    text += &print::list_row("changed", changes.list());
    if let Some(why) = small.cut_short {
        let _ = writeln!(text, "{why} stopped the search; a smaller run may exist");
    }
    if let Some(script) = small.script() {
        text.push('\n');
        text.extend(script.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n"));
    } else {
        let (most, of) = (small.breaks, PROOF.count());
        let _ = writeln!(
            text,
            "no script reproduces this with most seeds (best: {most} of {of}), so the result is \
             a recording:"
        );
        let lines = small.recording.lines();
        text.extend(lines.iter().take(LINES).map(|line| format!("  {line}\n")));
        if lines.len() > LINES {
            let _ = writeln!(text, "  ... and {} more", lines.len() - LINES);
        }
    }
    text.push_str("\nFailure timeline:\n");
    let story = execute::around(replay(small.recording.clone()), &small.report);
    let seen = small.report.findings.first().map(|finding| &finding.detail);
    text.extend(story.iter().chain(seen).map(|line| format!("  {line}\n")));
    text + "\n"
}

/// Loads a recording, or runs a scenario and records it.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn whole(which: &RunSelector) -> Result<Recording, String> {
    let path = &which.scenario;
    let text = read_scenario(path).map_err(|error| error.to_string())?;
    if Recording::is_one(&text) {
        if which.seed.is_some() || !which.set.is_empty() {
            let path = path.display();
            return Err(format!(
                "{path}: is a recording, which fixes the seed and settings; omit --seed and --set"
            ));
        }
        let recording = Recording::parse(&path.display().to_string(), &text);
        let recording = recording.and_then(|it| it.scenario().map(|_| it));
        return recording.map_err(|error| error.to_string());
    }
    let (scenario, seed) = execute::load(which)?;
    Ok(execute::record(&scenario, text, seed).1)
}

/// Searches for the smallest run that has `failure`.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn smallest(whole: &Recording, failure: &Failure, effort: &Effort) -> Result<Smallest, String> {
    let message = |error: crate::scenario::Error| error.to_string();
    let is_scripted = !whole.scenario().map_err(message)?.steps.is_empty();
    let small =
        if is_scripted { whole.clone() } else { recorded::smallest(whole, failure, effort) };
    let first = if is_scripted { script::drawn(&small) } else { script::scripted(&small) };
    let first = first.map_err(message)?;
    let goal = Goal::new(&small, failure, effort);
    // Removing the steps before a script assertion makes it fail for that reason alone. Only a run
    // without the injected bug can distinguish the two cases.
    let may_change = failure.finding.code != "S1" || goal.has_defect();
    let best = if may_change { hill_climb::best(&goal, &first) } else { Some(first) };
    let cut_short = effort.end();
    let (breaks, script) = best.map(|best| validate(&goal, &goal.ended(&best))).unwrap_or_default();
    let (report, recording) = match script {
        Some(text) => {
            let scenario = Arc::new(Scenario::parse(&whole.file, &text, &[]).map_err(message)?);
            execute::record(&scenario, text, scenario.seed)
        }
        None => execute::observe_again(small)?,
    };
    Ok(Smallest { recording, report, breaks, cut_short })
}

/// Counts the validation seeds with which a scenario has `failure`.
pub fn breaks(scenario: &Arc<Scenario>, failure: &Failure, threads: usize) -> usize {
    let seeds: Vec<u64> = PROOF.collect();
    let attempt = |at: usize| failure.is_in(&execute(scenario, seeds[at]));
    parallel::until(threads, seeds.len(), attempt, |_| false).into_iter().filter(|is| *is).count()
}

/// Counts the failing validation seeds of a draft, and returns its file if there are enough.
/// Ignores the time budget, because an unvalidated draft is useless.
fn validate(goal: &Goal<'_>, draft: &Draft) -> (usize, Option<String>) {
    let Some(scenario) = goal.scenario(draft, &[]) else { return (0, None) };
    let breaks = breaks(&scenario, goal.failure, goal.effort.threads);
    if breaks < ENOUGH {
        return (breaks, None);
    }
    let own = (0..PROOF.end).filter(|seed| goal.failure.is_in(&execute(&scenario, *seed)));
    let is_held =
        |seed: &u64| !goal.has_defect() || goal.is_held_without(draft, RunVariant::Seed(*seed));
    let seed = own.clone().take(ENOUGH).find(is_held).or_else(|| own.clone().next());
    let note = format!("The same violation occurs with {breaks} of {} other seeds.", PROOF.count());
    (breaks, seed.map(|seed| goal.text(draft, seed, &note)))
}
