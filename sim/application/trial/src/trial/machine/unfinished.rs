//! Finds the inputs that the application has not finished.

use std::collections::BTreeSet;

use seedlog::time::Instant;

use super::app::App;
use super::progress::has_output;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{History, Trace};
use crate::verdict::{Delivery, IncrementalJudge, Judgment, Reason, missing};

/// Differs whenever a judgment can.
#[derive(PartialEq, Eq)]
struct Revision {
    active: Instant,
    read_at: Option<Instant>,
    readers: usize,
    offsets: i64,
    updates: usize,
    unreadable: usize,
    has_unreadable_records: bool,
}

impl Revision {
    fn of(app: &App<'_>) -> Revision {
        let history = &app.history;
        Revision {
            active: history.active,
            read_at: app.read_at(),
            readers: history.offsets.len(),
            offsets: history.offsets.values().flatten().map(|(_, offset)| offset).sum(),
            updates: history.updates().len(),
            unreadable: history.unreadable.len(),
            has_unreadable_records: history.has_unreadable_records,
        }
    }
}

/// What the verdict would be if the application did nothing more.
#[derive(Default)]
pub struct Unfinished {
    /// The first input to judge.
    pub first: usize,
    /// The first input that was written after the faults.
    first_undisturbed: usize,
    /// Whether the application commits every input without faults.
    commits_all: bool,
    revision: Option<Revision>,
    pub judge: IncrementalJudge,
    pub judgment: Judgment,
    /// The unfinished inputs that the application can still finish.
    pub waiting: Vec<usize>,
    /// Those of them that it has not just set aside, as in a topic for retries.
    pub stuck: Vec<usize>,
    /// Whether it has finished no later input in the partition of one of those.
    pub is_blocked: bool,
    /// Whether it has handled inputs of a load again, and still has not committed them.
    pub is_repeating: bool,
}

impl Unfinished {
    pub fn new(baseline: &Baseline, first: usize) -> Unfinished {
        let normal = &baseline.history;
        let commits_all = (0..normal.inputs().len()).rev().all(|input| normal.is_passed(input));
        Unfinished { first, commits_all, ..Unfinished::default() }
    }

    pub const fn on_fault(&mut self, history: &History) {
        self.first_undisturbed = history.inputs().len();
    }

    /// Judges the inputs again if anything has changed.
    pub fn update(&mut self, app: &App<'_>, baseline: &Baseline) {
        let history = &app.history;
        let revision = Some(Revision::of(app));
        if revision == self.revision {
            return;
        }
        self.revision = revision;
        self.judgment = self.judge.judge(baseline, history, self.first, history.inputs().len());
        self.waiting.clear();
        self.stuck.clear();
        self.is_blocked = false;
        self.is_repeating = false;
        let expects_commits = app.is_loaded()
            && self.commits_all
            && !baseline.buffers
            && Kind::Stuck.bound(&app.test.claims).is_some();
        let mut working = BTreeSet::new();
        for (index, delivery) in self.judgment.results.iter().enumerate().rev() {
            let input = self.first + index;
            let trace = &history.inputs()[input];
            let Delivery::NotJudged(reason) = *delivery else {
                if expects_commits && is_fetched_again(trace) && is_uncommitted(history, input) {
                    self.is_repeating = true;
                    self.is_blocked = true;
                    self.waiting.push(input);
                    self.stuck.push(input);
                } else {
                    working.insert(&trace.partition);
                }
                continue;
            };
            if self.is_waiting(baseline, history, input, reason) {
                let is_blocked = !working.contains(&trace.partition);
                self.waiting.push(input);
                self.is_blocked |= is_blocked;
                if is_blocked || is_uncommitted(history, input) {
                    self.stuck.push(input);
                }
            } else if reason.is_open() && has_output(app.test, trace) {
                // A failing check leaves even the delivered inputs open.
                working.insert(&trace.partition);
            }
        }
        self.stuck.reverse();
    }

    fn is_waiting(
        &self,
        baseline: &Baseline,
        history: &History,
        input: usize,
        reason: Reason,
    ) -> bool {
        let normal = &baseline.history;
        let trace = &history.inputs()[input];
        let is_unsent =
            history.steps.exist() && trace.submission.is_none() && trace.records.is_empty();
        if reason == Reason::Aborted || is_unsent {
            return false;
        } else if baseline.has_output(input) && reason.is_open() && reason != Reason::StillRunning {
            let is_due = !baseline.has_windows() || input < baseline.count();
            return is_due && !missing(baseline, history, input).is_empty();
        }
        // Without an output, only the offsets show whether it is finished.
        let is_commit_due = input >= self.first_undisturbed
            && reason != Reason::Filtered
            && !baseline.buffers
            && is_uncommitted(history, input)
            && self.commits_all;
        is_commit_due
            || (is_unfetched(history, input) && !is_unfetched(normal, input % baseline.count()))
    }

    /// Returns whether the application has work left, even if no input shows it.
    pub fn has_work(&self, history: &History) -> bool {
        let is_check_open = history.check_failure().is_some()
            && !self.judgment.has_check_failed
            && !self.judgment.is_check_unknown;
        !self.waiting.is_empty()
            || is_check_open
            || !history.steps.open.is_empty()
            || (history.rest_failure().is_some() && self.judgment.violated_invariant.is_none())
    }

    /// Returns the waiting inputs, and those that are lost so far.
    pub fn missing_inputs(&self) -> Vec<usize> {
        let lost = self.judgment.of(Kind::Lost).map(|loss| loss.input);
        self.waiting.iter().copied().chain(lost).collect()
    }
}

/// Returns whether one instance has received an input twice.
fn is_fetched_again(trace: &Trace) -> bool {
    let mut instances = BTreeSet::new();
    let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == trace.partition.topic);
    trace.fetches.len() > 1 && fetches.any(|fetch| !instances.insert(&fetch.by))
}

/// Returns whether the first record of an input has a reader that has not committed past it.
fn is_uncommitted(history: &History, input: usize) -> bool {
    history.inputs()[input].records.first().is_some_and(|record| {
        history.committed(&record.partition).iter().any(|reader| reader.offset <= record.offset)
    })
}

/// Returns whether no instance has received an input in a topic, or has moved past it.
fn is_unfetched(history: &History, input: usize) -> bool {
    let trace = &history.inputs()[input];
    let Some(record) = trace.records.first() else { return false };
    let mut positions =
        history.clients.values().filter_map(|client| client.positions.get(&record.partition));
    trace.submission.is_none()
        && trace.fetches.is_empty()
        && !history.is_record_passed(record)
        && positions.all(|position| *position <= record.offset)
}
