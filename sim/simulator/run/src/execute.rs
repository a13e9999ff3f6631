//! Runs a simulation to its end, and turns a panic into a finding.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Once};

use seedlog_cluster::scenario::{self, Scenario};
use seedlog_invariants::Property;
use seedlog_invariants::panics::take_panic_source;

use crate::cause::Cause;
use crate::delivery::Reason;
use crate::run::{Finding, Format, Line, Recording, Report, Run, Trace, Verdict};

thread_local! {
    /// The message and location of this thread's last panic.
    static PANIC: Cell<Option<String>> = const { Cell::new(None) };
    /// Whether this thread is inside [`caught`].
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and catches a panic, so that it can be reported as a finding. The panic message is
/// saved for the report and not printed. Panics outside `work` are printed as usual.
pub fn caught<R>(work: impl FnOnce() -> R) -> std::thread::Result<R> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !IS_CATCHING.get() {
                return previous_hook(info);
            }
            let text = panic_message(info.payload());
            let location = info.location().map(|l| format!(" at {}:{}", l.file(), l.line()));
            PANIC.set(Some(format!("{text}{}", location.unwrap_or_default())));
        }));
    });
    let before = IS_CATCHING.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    IS_CATCHING.set(before);
    result
}

/// Runs a scenario with one seed until it ends or panics.
#[must_use]
pub fn execute(scenario: &Arc<Scenario>, seed: u64) -> Report {
    finish(Run::new(scenario, seed, true))
}

/// Continues a run until it ends or panics.
#[must_use]
pub fn finish(run: Run) -> Report {
    finish_while(run, |_| true).expect("the run is never canceled")
}

/// Continues a run until it ends or panics. Calls `proceed` from time to time, and returns `None`
/// if that cancels the run.
#[must_use]
pub fn finish_while(mut run: Run, proceed: impl Fn(&Run) -> bool) -> Option<Report> {
    match caught(|| while proceed(&run) && step_some(&mut run) {}) {
        Ok(()) => run.is_over().then(|| run.report()),
        Err(payload) => Some(panicked(&run, &*payload)),
    }
}

/// Runs the events between two calls of `proceed`. Returns whether the run goes on.
fn step_some(run: &mut Run) -> bool {
    const EVENTS: usize = 256;
    (0..EVENTS).all(|_| run.step())
}

/// Returns the message and location of a panic that [`caught`] caught.
pub fn why_panicked(payload: &(dyn Any + Send)) -> String {
    PANIC.take().unwrap_or_else(|| panic_message(payload))
}

/// Returns the message of a panic.
fn panic_message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "a panic without a message".into())
}

/// Builds the report of a run that panicked.
#[must_use]
pub fn panicked(run: &Run, payload: &(dyn Any + Send)) -> Report {
    let mut report = run.report();
    report.verdict = Verdict::Panicked;
    report.why.clear();
    let message = why_panicked(payload);
    let (property, detail) = match take_panic_source() {
        None => (Property::Panic, message),
        Some(source) => (Property::UserPanic, format!("{source}, panicked: {message}")),
    };
    report.diagnosis = Some((property.code().into(), Reason::new(Cause::Panic, detail.clone())));
    let finding = Finding::new(property, report.simulated_ms, report.events, detail);
    report.findings.insert(0, finding);
    report
}

/// The number of events between two checkpoints of a recording.
pub const CHECKPOINT: u64 = 1_000;

/// Runs to the end and records all decisions.
#[must_use]
pub fn record(scenario: &Arc<Scenario>, text: String, seed: u64) -> (Report, Recording) {
    let mut run = Run::new(scenario, seed, true);
    run.record();
    let (report, checkpoints) = observe(&mut run);
    let recording = Recording {
        file: scenario.file.to_string(),
        text,
        overrides: scenario.overrides.clone(),
        drawn: report.drawn.clone(),
        seed,
        delays: None,
        has_fault_budget: report.has_fault_budget,
        decisions: run.decisions.log().to_vec(),
        chances: Arc::new(run.world.chances()),
        checkpoints,
        verdict: report.verdict.name().into(),
        broken: report.broken(),
        digest: report.digest.clone(),
        events: report.events,
    };
    (report, recording)
}

/// Replays a modified recording, and updates its checkpoints, verdict and digest.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn observe_again(recording: Recording) -> Result<(Report, Recording), scenario::Error> {
    let (report, checkpoints) = observe(&mut Run::replaying(recording.clone(), None)?);
    let recording = Recording {
        checkpoints,
        verdict: report.verdict.name().into(),
        broken: report.broken(),
        digest: report.digest.clone(),
        events: report.events,
        ..recording
    };
    Ok((report, recording))
}

/// Runs to the end, and collects a digest at every checkpoint.
fn observe(run: &mut Run) -> (Report, Vec<(u64, String)>) {
    let mut checkpoints = Vec::new();
    let report = report_after(run, |run| {
        let mut next = CHECKPOINT;
        while run.step() {
            if run.world.events() >= next {
                checkpoints.push((run.world.events(), run.world.digest().to_string()));
                next = run.world.events() + CHECKPOINT;
            }
        }
    });
    (report, checkpoints)
}

/// Returns the failure timeline of the first finding. `run` must be a fresh copy of the reported
/// run.
#[must_use]
pub fn around(run: Run, report: &Report) -> Vec<String> {
    let Some(finding) = report.findings.first() else { return Vec::new() };
    narrated(run)
        .failure_timeline(Some(finding), &[], TIMELINE_LINES)
        .iter()
        .map(Line::print)
        .collect()
}

/// Runs to the end while collecting the data for a failure timeline.
#[must_use]
pub fn narrated(mut run: Run) -> Run {
    run.narrate();
    let _ = caught(|| run.finish_all());
    run
}

/// Continues a run while `proceed` returns true, until it ends or panics. Returns the report at
/// that point.
#[must_use]
pub fn advance(run: &mut Run, mut proceed: impl FnMut(&mut Run) -> bool) -> Report {
    report_after(run, |run| while proceed(run) && run.step() {})
}

/// Returns the report of a run after `drive` has returned or panicked.
pub(crate) fn report_after(run: &mut Run, drive: impl FnOnce(&mut Run)) -> Report {
    match caught(|| drive(run)) {
        Ok(()) => run.report(),
        Err(payload) => panicked(run, &*payload),
    }
}

/// The maximum number of lines in a failure timeline.
pub const TIMELINE_LINES: usize = 20;

/// Returns the trace of the last events before the first finding. `run` must be a fresh copy of the
/// reported run.
#[must_use]
pub fn events_before(mut run: Run, report: &Report) -> Vec<String> {
    const CONTEXT_EVENTS: u64 = 12;
    let Some(finding) = report.findings.first() else { return Vec::new() };
    let from = finding.event.saturating_sub(CONTEXT_EVENTS);
    let format = Format::Text;
    run.watch.trace = Some(Trace::new(from, finding.event, format, Vec::new()));
    let _ = caught(|| run.finish_all());
    let lines = run.watch.trace.take().map(|trace| trace.lines).unwrap_or_default();
    lines.into_iter().map(|line| run.view().name_topics(line)).collect()
}

/// Continues a run until event `to` or the end. Writes the trace as it goes, then the findings.
pub fn trace(mut run: Run, to: u64, mut write: impl FnMut(&str)) -> Report {
    let report = report_after(&mut run, |run| {
        while run.world.events() <= to && run.step() {
            drain(run, &mut write);
        }
    });
    drain(&mut run, &mut write);
    for finding in &report.findings {
        write(&format!("{}: {}\n", crate::print::check_label(finding.property), finding.detail));
    }
    report
}

fn drain(run: &mut Run, write: &mut impl FnMut(&str)) {
    if let Some(trace) = &mut run.watch.trace
        && !trace.lines.is_empty()
    {
        let mut text = trace.lines.join("\n");
        text.push('\n');
        trace.lines.clear();
        write(&text);
    }
}

/// Returns the number of events after which the digests of two runs differ, or `None` if they never
/// do.
#[must_use]
pub fn first_difference(mut one: Run, mut other: Run) -> Option<u64> {
    loop {
        let more = (one.step(), other.step());
        let same = one.world.digest() == other.world.digest()
            && one.world.events() == other.world.events()
            && more.0 == more.1;
        if !same {
            return Some(one.world.events().min(other.world.events()));
        }
        if !more.0 {
            return None;
        }
    }
}
