//! Runs a simulation to its end, and turns a panic into a finding.

use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Once};

use seedlog_sim_check::panics::who_panicked;
use seedlog_sim_cluster::scenario::Scenario;

use crate::run::{Finding, Format, Line, Recording, Report, Run, Trace, Verdict};

thread_local! {
    /// Where and why this thread panicked last.
    static PANIC: Cell<Option<String>> = const { Cell::new(None) };
    /// Whether this thread runs something whose panic is a finding.
    static CATCHES: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` and catches a panic, which is a finding and must not end the process. Its message is
/// kept for the report and not printed. Panics outside of `work` are printed as usual.
pub fn caught<R>(work: impl FnOnce() -> R) -> std::thread::Result<R> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let others = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if !CATCHES.get() {
                return others(info);
            }
            let text = words(info.payload());
            let place = info.location().map(|l| format!(" at {}:{}", l.file(), l.line()));
            PANIC.set(Some(format!("{text}{}", place.unwrap_or_default())));
        }));
    });
    let before = CATCHES.replace(true);
    let result = catch_unwind(AssertUnwindSafe(work));
    CATCHES.set(before);
    result
}

/// Runs to the end, or to a panic.
#[must_use]
pub fn execute(scenario: &Arc<Scenario>, seed: u64) -> Report {
    finish(Run::new(scenario, seed, true))
}

/// Runs on to the end, or to a panic.
#[must_use]
pub fn finish(run: Run) -> Report {
    finish_while(run, |_| true).expect("nobody ends it before")
}

/// Runs on to the end, or to a panic. `agrees` is asked before every event; if it ends the run,
/// there is no report.
#[must_use]
pub fn finish_while(mut run: Run, agrees: impl Fn(&Run) -> bool) -> Option<Report> {
    match caught(|| while agrees(&run) && run.step() {}) {
        Ok(()) => run.is_over().then(|| run.report()),
        Err(payload) => Some(panicked(&run, &*payload)),
    }
}

/// Where and why it panicked that was [`caught`].
pub fn why_panicked(payload: &(dyn Any + Send)) -> String {
    PANIC.take().unwrap_or_else(|| words(payload))
}

/// The message of a panic.
fn words(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().map(ToString::to_string);
    let text = text.or_else(|| payload.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "a panic without words".into())
}

/// The report of a run that panicked.
#[must_use]
pub fn panicked(run: &Run, payload: &(dyn Any + Send)) -> Report {
    let mut report = run.report();
    report.verdict = Verdict::Panicked;
    report.why.clear();
    let why = why_panicked(payload);
    let [ours, users] = Finding::PANICS;
    let (name, claim, detail) = match who_panicked() {
        None => (ours, "neither the core nor the simulator panics", why),
        Some(who) => {
            (users, "no application, feed or invariant panics", format!("{who}, panicked: {why}"))
        }
    };
    let finding = Finding {
        code: "panic".into(),
        name: name.into(),
        claim: claim.into(),
        at_ms: report.simulated_ms,
        event: report.events,
        detail,
    };
    report.findings.insert(0, finding);
    report
}

/// How many events lie between two checkpoints of a recording.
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
        atlas_on: report.atlas_on,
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

/// Carries out a recording that was changed, and writes down what comes of it now.
///
/// # Errors
/// Its scenario can no longer be read.
pub fn observe_again(recording: Recording) -> Result<(Report, Recording), String> {
    let run = Run::replaying(recording.clone(), None);
    let (report, checkpoints) = observe(&mut run.map_err(|error| error.to_string())?);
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

/// Runs to the end, and keeps the digests on the way.
fn observe(run: &mut Run) -> (Report, Vec<(u64, String)>) {
    let mut checkpoints = Vec::new();
    let result = caught(|| {
        let mut next = CHECKPOINT;
        while run.step() {
            if run.world.events() >= next {
                checkpoints.push((run.world.events(), run.world.digest().to_string()));
                next = run.world.events() + CHECKPOINT;
            }
        }
    });
    let report = match result {
        Ok(()) => run.report(),
        Err(payload) => panicked(run, &*payload),
    };
    (report, checkpoints)
}

/// What led to the first finding, from a repetition of the run, as lines of text.
#[must_use]
pub fn around(run: Run, report: &Report) -> Vec<String> {
    let Some(finding) = report.findings.first() else { return Vec::new() };
    narrated(run).story(Some(finding), &[], STORY).iter().map(Line::print).collect()
}

/// A run at its end, which can tell its story.
#[must_use]
pub fn narrated(mut run: Run) -> Run {
    run.narrate();
    let _ = caught(|| run.finish_all());
    run
}

/// Runs on while `goes_on` says so, to the end or to a panic at most, and tells how things are
/// then.
#[must_use]
pub fn advance(run: &mut Run, mut goes_on: impl FnMut(&mut Run) -> bool) -> Report {
    match caught(|| while goes_on(run) && run.step() {}) {
        Ok(()) => run.report(),
        Err(payload) => panicked(run, &*payload),
    }
}

/// How many lines a story has at most.
pub const STORY: usize = 20;

/// The events before the first finding, one by one, from a repetition of the run.
#[must_use]
pub fn events_before(mut run: Run, report: &Report) -> Vec<String> {
    const BEFORE: u64 = 12;
    let Some(finding) = report.findings.first() else { return Vec::new() };
    let from = finding.event.saturating_sub(BEFORE);
    let format = Format::Text;
    run.watch.trace = Some(Trace::new(from, finding.event, format, Vec::new()));
    let _ = caught(|| run.finish_all());
    let lines = run.watch.trace.take().map(|trace| trace.lines).unwrap_or_default();
    lines.into_iter().map(|line| run.view().name_topics(line)).collect()
}

/// Runs on to event `to`, or to the end. Writes the trace as it goes, then the findings.
pub fn trace(mut run: Run, to: u64, mut write: impl FnMut(&str)) -> Report {
    let result = caught(|| {
        while run.world.events() <= to && run.step() {
            drain(&mut run, &mut write);
        }
    });
    drain(&mut run, &mut write);
    let report = match result {
        Ok(()) => run.report(),
        Err(payload) => panicked(&run, &*payload),
    };
    for finding in &report.findings {
        write(&format!("{} {}: {}\n", finding.code, finding.name, finding.detail));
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

/// The number of events after which the digests of two runs differ; none if they never do.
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
