//! `sim explain`: explains a failure as text and as an HTML page.
//!
//! - `branches` finds the point at which the failure became inevitable.
//! - `mitigation` finds settings that prevent it.
//! - `page` writes the HTML page, and `run_data` collects the events of one run for it.

mod branches;
mod mitigation;
mod page;
mod run_data;

use std::fmt::Write as _;

use self::branches::{BRANCHES, Curve};
use self::mitigation::mitigations;
use super::cli::ExplainArgs;
use super::print::unwrapped_row as row;
use super::progress::{INTERRUPTED, bar, catch_ctrl_c, is_interrupted};
use super::shrink::{self, Effort, replay, word};
use super::{execute, print};
use crate::check::rule;
use crate::run::{Finding, Line, Recording, Report, Run, SuppressedFaults, shell_word};

/// The maximum number of lines printed.
const LINES: usize = 25;
/// The maximum number of faults to test by omitting them. A failed run uses the last ones. A run
/// that holds uses the first ones, and prefers process faults.
const FAULTS: usize = 12;

/// The explanation of a run.
struct Explained {
    /// The run before its first event.
    run: Run,
    report: Report,
    /// Names the requested run, and how much of it remains after shrinking.
    heading: String,
    story: Vec<Line>,
    faults: Vec<Fault>,
    curve: Option<Curve>,
    rule: Option<&'static str>,
    mitigations: Vec<String>,
}

/// A fault, and how the run ends without it.
struct Fault {
    number: usize,
    line: Line,
    without: String,
    is_needed: bool,
}

/// Explains why a run fails, or what happened in a run that holds.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &ExplainArgs) -> Result<u8, String> {
    let whole = shrink::whole(&args.which)?;
    args.html.as_deref().map(execute::may_write).transpose()?;
    let place = |path: &std::path::PathBuf| path.canonicalize().ok();
    if args.html.as_ref().and_then(place).is_some_and(|it| place(&args.which.scenario) == Some(it))
    {
        return Err("--html: would overwrite the scenario; choose a different file".into());
    }
    catch_ctrl_c();
    let explained = explain(&whole, args)?;
    if let Some(path) = &args.html {
        let command = format!("{} --html {}", command_of(args), word(path));
        execute::write(path, &page::page(&explained, &command))?;
    }
    print::out(&explained.print());
    args.html.iter().for_each(|path| eprintln!("open {} in a browser", path.display()));
    Ok(if is_interrupted() { INTERRUPTED } else { explained.report.verdict.exit_code() })
}

/// Returns the command that reproduces this explanation.
fn command_of(args: &ExplainArgs) -> String {
    let mut line = format!("sim explain {}", word(&args.which.scenario));
    line.extend(args.which.seed.map(|seed| format!(" --seed {seed}")));
    line.extend(args.which.set.iter().map(|set| format!(" --set {}", shell_word(set))));
    line + if args.no_shrink { " --no-shrink" } else { "" }
}

fn explain(whole: &Recording, args: &ExplainArgs) -> Result<Explained, String> {
    let (mut report, size) = shrink::measure(whole);
    let mut heading =
        format!("{} seed {}: {}", report.scenario, report.seed, report.verdict.name());
    let (effort, mut recording) = (Effort::new(args.jobs, args.budget), whole.clone());
    if let Some(finding) = report.findings.first().filter(|_| !args.no_shrink) {
        let small = shrink::smallest(whole, finding, &effort)?;
        let left = shrink::left(shrink::measure(&small.recording).1, size);
        let _ = write!(heading, "; shrunk to {left}");
        heading.extend(small.cut_short.map(|why| format!(" ({why} stopped the search)")));
        (report, recording) = (small.report, small.recording);
    }
    let (run, finding) = (replay(recording.clone()), report.findings.first());
    let ended = execute::narrated(run.clone());
    let needs_faults = (finding.is_some() || args.html.is_some()) && !is_interrupted();
    let faults = if needs_faults { faults(&run, &ended, finding) } else { Vec::new() };
    let rule = finding.and(run.scenario.defects.iter().next()).map(rule);
    let mitigations = finding
        .filter(|_| !is_interrupted())
        .map(|it| mitigations(&recording, whole, &it.code))
        .unwrap_or_default();
    let (story, curve) = (Vec::new(), None);
    let mut explained = Explained { run, report, heading, story, faults, curve, rule, mitigations };
    let finding = explained.report.findings.first();
    // Reserve one line for the point at which the failure became inevitable.
    let available = LINES.saturating_sub(explained.print().lines().count() + 1);
    let needed = explained.faults.iter().filter(|fault| fault.is_needed).map(|fault| fault.number);
    explained.story = ended.story(finding, &needed.collect::<Vec<usize>>(), available);
    let bar = bar(0, "{bar:40} {pos} of {len} branches");
    explained.curve = finding
        .map(|it| Curve::of(explained.run.clone(), it, &explained.story, effort.threads, &bar));
    bar.finish_and_clear();
    Ok(explained)
}

/// Returns the faults of a run, each with the result of the run without it.
fn faults(run: &Run, ended: &Run, finding: Option<&Finding>) -> Vec<Fault> {
    let all = ended.watch.chronicle.as_ref().map_or(&[][..], |chronicle| chronicle.faults());
    let mut tried: Vec<(usize, &Line)> = all.iter().enumerate().collect();
    match finding {
        Some(_) => tried.reverse(),
        None => tried.sort_by_key(|(_, line)| line.who.is_empty()),
    }
    tried.truncate(FAULTS);
    tried.sort_by_key(|(number, _)| *number);
    let tried = tried.into_iter().map(|(number, line)| {
        let report = execute::finish(run.clone().spared(SuppressedFaults::One(number)));
        let other = report.findings.first();
        let is_same = other.zip(finding).is_some_and(|(other, finding)| other.is_like(finding));
        let without = match other {
            _ if is_same => "still violated".into(),
            Some(other) => format!("a different violation ({})", print::check_label(&other.code)),
            None if report.why.is_empty() => "no violation".into(),
            None => "no violation, but undecided".into(),
        };
        Fault { number, line: line.clone(), without, is_needed: finding.is_some() && !is_same }
    });
    tried.collect()
}

impl Explained {
    fn print(&self) -> String {
        let Explained { report, heading, story, faults, rule, mitigations, .. } = self;
        let mut text = format!("{heading}\n");
        if let Some(finding) = report.findings.first() {
            text += &row("violated", &print::property(finding));
            text += &row("observed", &finding.detail);
        } else {
            text.extend((!report.why.is_empty()).then(|| row("reason", &report.why)));
            text.push_str(&print::delivery_report(report));
        }
        for line in story {
            let fault = faults.iter().find(|it| Some(it.number) == line.fault && report.is_red());
            let without = fault.map(|fault| format!("  <- without this fault: {}", fault.without));
            let _ = writeln!(text, "{}{}", line.print(), without.unwrap_or_default());
        }
        text.extend(self.inevitable_from().map(|turn| row("inevitable", &turn)));
        text.extend(rule.map(|rule| row("rule", rule)));
        if !mitigations.is_empty() {
            text += &row("mitigation", &mitigations.join(", or "));
        }
        text
    }

    /// Describes the point from which the run fails with almost any delays and no further faults.
    fn inevitable_from(&self) -> Option<String> {
        let curve = self.curve.as_ref().filter(|_| !is_interrupted())?;
        let Some(turn) = curve.turn() else {
            return Some(
                "at no point of this timeline: different delays could still have avoided the \
                 failure"
                    .into(),
            );
        };
        let (at, held) = curve.points[turn];
        let fail = format!("{} of {BRANCHES} branches fail", BRANCHES - held);
        let Some((_, before)) = turn.checked_sub(1).map(|before| curve.points[before]) else {
            return Some(format!("from the start: {fail} without any fault"));
        };
        let lines = self.story.iter().filter(|line| line.at == at);
        let what = lines.max_by_key(|line| line.fault)?.sentence();
        let what = what.split([';', ':', '(']).next()?.trim_end();
        let (at, before) = (print::seconds(at.ms()), BRANCHES - before);
        Some(format!(
            "from {at} ({what}): with no further faults, {fail} from here, compared with {before} \
             before"
        ))
    }
}
