//! `sim shrink`: prints the smallest run that still has the same failure.

use std::fmt::Write as _;

use super::cli::{RunSelector, ShrinkArgs};
use super::error::{CommandError, RecordingError};
use super::output::{FileKind, check_files};
use super::progress::{INTERRUPTED, catch_ctrl_c, is_interrupted};
use super::{execute, print};
use crate::analysis::shrink::{Changes, Effort, Shrunk, left, replay, smallest};
pub use crate::analysis::shrink::{
    Failure, MIN_REPRODUCED, VALIDATION_SEEDS, measure, repro_count, word,
};
use crate::run::{Recording, Size};
use crate::scenario::starter::read_scenario;

/// The maximum number of decisions printed.
const LINES: usize = 60;

/// Shrinks one run.
pub fn command(args: &ShrinkArgs) -> Result<u8, CommandError> {
    let record = FileKind::RunRecording.at_option(args.record.as_ref());
    let script = FileKind::Script.at_option(args.script.as_ref());
    check_files(record.into_iter().chain(script), &[&args.selector.scenario])?;
    let whole = load_or_record(&args.selector)?;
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
    let changes = Changes::between(&whole, &small.recording)?;
    text.push_str(&describe(&small, size, &changes));
    let recording = small.recording.print();
    let script = small.script().map_or((&*recording, "replay"), |script| (script, "run"));
    for (kind, path, (content, verb)) in [
        (FileKind::RunRecording, &args.record, (&*recording, "replay")),
        (FileKind::Script, &args.script, script),
    ] {
        if let Some(path) = path {
            kind.at(path).write(content)?;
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

fn describe(small: &Shrunk, whole: Size, changes: &Changes) -> String {
    let mut text = format!("shrunk to {}\n", left(measure(&small.recording).1, whole, changes));
    text += &print::list_row("changed", changes.list());
    if let Some(reason) = small.cut_short {
        let _ = writeln!(text, "{reason} stopped the search; a smaller run may exist");
    }
    if let Some(script) = small.script() {
        text.push('\n');
        text.extend(script.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n"));
    } else {
        let max = small.repro_count;
        let of = VALIDATION_SEEDS.count();
        let _ = writeln!(
            text,
            "no script reproduces this with most seeds (best: {max} of {of}), so the result is \
             a recording:"
        );
        let lines = small.recording.lines();
        text.extend(lines.iter().take(LINES).map(|line| format!("  {line}\n")));
        if lines.len() > LINES {
            let _ = writeln!(text, "  ... and {} more", lines.len() - LINES);
        }
    }
    text.push_str("\nFailure timeline:\n");
    let timeline = execute::around(replay(small.recording.clone()), &small.report);
    let seen = small.report.findings.first().map(|finding| &finding.detail);
    text.extend(timeline.iter().chain(seen).map(|line| format!("  {line}\n")));
    text + "\n"
}

/// Loads a recording, or runs a scenario and records it.
pub fn load_or_record(selector: &RunSelector) -> Result<Recording, CommandError> {
    let path = &selector.scenario;
    let text = read_scenario(path)?;
    if Recording::is_one(&text) {
        if selector.seed.is_some() || !selector.set.is_empty() {
            return Err(RecordingError::Overridden { file: path.display().to_string() }.into());
        }
        let recording = Recording::parse(&path.display().to_string(), &text)?;
        recording.scenario()?;
        return Ok(recording);
    }
    let (scenario, seed) = execute::load_selected(selector)?;
    Ok(execute::record(&scenario, text, seed).1)
}
