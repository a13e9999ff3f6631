//! Explains a failure as text and as an HTML page.
//!
//! - `branches` finds the point at which the failure became inevitable.
//! - `mitigation` searches for a change that prevents it.
//! - `page` writes the HTML page, and `run_data` collects the events of one run for it.

mod branches;
mod mitigation;
mod page;
mod run_data;

use std::fmt::Write as _;
use std::ops::Range;

use seedlog::time::Duration;

pub use self::branches::run_branches;
use self::branches::{BRANCHES, Curve};
use self::mitigation::Mitigation;
pub use self::page::{page, page_of_application, page_of_run};
pub use self::run_data::RunData;
use super::budget::Budget;
use super::print::unwrapped_row as row;
use super::progress::{bar, is_interrupted};
use super::shrink::{self, Changes, Effort, Failure, replay};
use super::{execute, print};
use crate::check::rule;
use crate::run::{Finding, Line, Recording, Report, Run, SuppressedFaults};

/// The number of lines printed, unless that leaves fewer than `TIMELINE` lines for the timeline.
pub const LINES: usize = 25;
const TIMELINE: usize = 15;
/// The maximum number of faults to test by omitting them. A failed run uses the last ones. A run
/// that holds uses the first ones, and prefers process faults.
const FAULTS: usize = 12;

/// The label and the text of one line of an explanation.
pub type Row = (&'static str, String);

/// What an explanation contains, and how long its searches take.
pub struct Options {
    pub effort: Effort,
    pub shrinks: bool,
    pub has_page: bool,
    /// The seeds on which fixes are tested, and the time limit for that and for finding the point
    /// at which the failure became inevitable. `None` omits both.
    pub fixes: Option<(Range<u64>, Duration)>,
    pub lines: usize,
    /// The option or variable with which the user sets the time limit.
    pub budget_option: &'static str,
}

/// The explanation of a run.
pub struct Explained {
    /// The run before its first event.
    run: Run,
    pub report: Report,
    /// The shrunk run as a scenario, if a script was found.
    pub script: Option<String>,
    /// Names the requested run, and how much of it remains after shrinking.
    heading: String,
    /// The violations of the requested run, and how the shrunk run differs from it.
    summary: Vec<Row>,
    timeline: Vec<Line>,
    faults: Vec<Fault>,
    curve: Option<Curve>,
    rule: Option<&'static str>,
    mitigation: Vec<Row>,
}

/// A fault, and how the run ends without it.
struct Fault {
    number: usize,
    line: Line,
    without: String,
    is_needed: bool,
}

/// Returns the seeds on which fixes are tested. A search skips the failing seed among them.
fn fresh_seeds(seeds: &Range<u64>, failing: u64) -> Range<u64> {
    seeds.start..seeds.end.saturating_add(seeds.contains(&failing).into())
}

/// Describes the first violation of a run, optionally with its cause, and every other violated
/// claim.
pub fn violations(report: &Report, with_cause: bool) -> Vec<Row> {
    let rows = report.main_findings().flat_map(|finding| {
        // The detail of a violated claim includes its cause.
        let cause = if with_cause && !finding.is_of_claims() { report.cause() } else { None };
        let rows =
            [(finding.label(), print::property(finding)), ("observed", finding.detail.clone())];
        rows.into_iter().chain(cause.map(|cause| ("cause", cause)))
    });
    rows.collect()
}

/// Explains why a run fails, or what happened in a run that holds.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn explain(whole: &Recording, options: &Options) -> Result<Explained, crate::scenario::Error> {
    let (original, size) = shrink::measure(whole);
    let failure = Failure::of(&original);
    let mut details = Vec::<Row>::new();
    let mut heading =
        format!("{} seed {}: {}", original.scenario, original.seed, original.verdict.name());
    let effort = &options.effort;
    let mut script = None;
    let mut report = original.clone();
    let mut recording = whole.clone();
    let mut shrunk = None;
    if let Some(failure) = failure.as_ref().filter(|_| options.shrinks) {
        let small = shrink::smallest(whole, failure, effort)?;
        let limit = if is_interrupted() { "Ctrl-C" } else { options.budget_option };
        recording = shrink::without_needless_faults(small.recording.clone(), failure);
        let changes = Changes::between(whole, &recording)?;
        let left;
        (report, left) = shrink::measure(&recording);
        let _ = write!(heading, "; shrunk to {}", shrink::left(left, size, &changes));
        if small.cut_short.is_some() {
            let _ = write!(heading, " ({limit} stopped the search)");
        }
        let detail = report.findings.first().map(|it| it.detail.clone());
        details
            .extend(detail.filter(|it| *it != failure.finding.detail).map(|it| ("shrunk run", it)));
        let changes = changes.list();
        if !changes.is_empty() {
            details.push(("changed", changes.join(", ")));
        }
        script = small.script().map(str::to_owned);
        shrunk = Some(small.recording);
    }
    let run = replay(recording);
    let ended = execute::narrated(run.clone());
    let needs_faults = (failure.is_some() || options.has_page) && !is_interrupted();
    let faults = if needs_faults { faults(&run, &ended, failure.as_ref()) } else { Vec::new() };
    let rule = failure.as_ref().and(run.scenario.defects.iter().next()).map(rule);
    // An injected bug is the cause, so other causes and rejected fixes are of no interest.
    let summary = [violations(&original, rule.is_none()), details].concat();
    let search = options.fixes.as_ref().map(|(seeds, budget)| Mitigation {
        whole,
        report: &original,
        shrunk: shrunk.as_ref(),
        fresh: fresh_seeds(seeds, whole.seed),
        threads: effort.threads,
        budget: *budget,
        lists_rejected: rule.is_none(),
    });
    let mitigation = failure.as_ref().and(search).map(|it| it.rows()).unwrap_or_default();
    let timeline = Vec::new();
    let curve = None;
    let mut explained = Explained {
        run,
        report,
        script,
        heading,
        summary,
        timeline,
        faults,
        curve,
        rule,
        mitigation,
    };
    let finding = explained.report.findings.first();
    // Reserve one line for the point at which the failure became inevitable.
    let available = options.lines.saturating_sub(explained.print().lines().count() + 1);
    let available = if finding.is_some() { available.max(TIMELINE) } else { available };
    let needed = explained.faults.iter().filter(|fault| fault.is_needed).map(|fault| fault.number);
    explained.timeline =
        ended.failure_timeline(finding, &needed.collect::<Vec<usize>>(), available);
    if let Some((finding, (_, budget))) = finding.zip(options.fixes.as_ref()) {
        let bar = bar(0, "{bar:40} {pos} of {len} branches");
        let run = explained.run.clone();
        let budget = Budget::of(*budget);
        explained.curve =
            Curve::of(run, finding, &explained.timeline, effort.threads, budget, &bar);
        bar.finish_and_clear();
    }
    Ok(explained)
}

/// Names a violated property briefly: `lost = 0` or `invariant isr-complete`.
fn short_name(finding: &Finding) -> String {
    finding.bound.as_ref().map_or_else(|| print::check_label(finding.property), ToString::to_string)
}

/// Returns the faults of a run, each with the result of the run without it.
fn faults(run: &Run, ended: &Run, failure: Option<&Failure>) -> Vec<Fault> {
    let all = ended.watch.timeline.as_ref().map_or(&[][..], |timeline| timeline.faults());
    let mut tried: Vec<(usize, &Line)> = all.iter().enumerate().collect();
    match failure {
        Some(_) => tried.reverse(),
        None => tried.sort_by_key(|(_, line)| line.who.is_empty()),
    }
    tried.truncate(FAULTS);
    tried.sort_by_key(|(number, _)| *number);
    let tried = tried.into_iter().map(|(number, line)| {
        let report = execute::finish(run.clone().spared(SuppressedFaults::One(number)));
        let is_same = failure.is_some_and(|it| it.is_in(&report));
        let without = match report.findings.first() {
            _ if is_same => "still violated".into(),
            Some(other) if failure.is_some_and(|it| other.is_like(&it.finding)) => {
                "violated for a different reason".into()
            }
            Some(other) => format!("a different violation ({})", short_name(other)),
            None if report.why.is_empty() => "no violation".into(),
            None => "no violation, but undecided".into(),
        };
        Fault { number, line: line.clone(), without, is_needed: failure.is_some() && !is_same }
    });
    tried.collect()
}

impl Explained {
    pub fn print(&self) -> String {
        let Explained { report, heading, summary, timeline, faults, rule, mitigation, .. } = self;
        let mut text = format!("{heading}\n");
        text.extend(summary.iter().map(|(label, it)| row(label, it)));
        if report.findings.is_empty() {
            if !report.why.is_empty() {
                text += &row("reason", &report.why);
            }
            text.push_str(&print::delivery_report(report));
        }
        for line in timeline {
            let fault = faults.iter().find(|it| Some(it.number) == line.fault && report.is_red());
            let without = fault.map(|fault| format!("  <- without this fault: {}", fault.without));
            let _ = writeln!(text, "{}{}", line.print(), without.unwrap_or_default());
        }
        text.extend(self.inevitable_from().map(|turn| row("inevitable", &turn)));
        text.extend(rule.map(|rule| row("rule", rule)));
        text.extend(mitigation.iter().map(|(label, it)| row(label, it)));
        text
    }

    /// Describes the point from which the run fails with almost any delays and no further faults.
    fn inevitable_from(&self) -> Option<String> {
        let curve = self.curve.as_ref().filter(|_| !is_interrupted())?;
        let Some(turn) = curve.turning_point() else {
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
        let lines = self.timeline.iter().filter(|line| line.at == at);
        let text = lines.max_by_key(|line| line.fault)?.sentence();
        let text = text.split([';', ':', '(']).next()?.trim_end();
        let at = print::seconds(at.ms());
        let before = BRANCHES - before;
        Some(format!(
            "from {at} ({text}): with no further faults, {fail} from here, compared with {before} \
             before"
        ))
    }
}
