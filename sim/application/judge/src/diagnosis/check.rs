//! The symptoms of a check that fails without naming an input.

use seedlog::time::Instant;

use super::state::deliveries;
use super::symptoms::Symptoms;
use super::{Evidence, Explanation};
use crate::history::{Check, CommitIndex, EventKind, Fetch, Trace};
use crate::instance::Instance;

pub(super) struct Refetch<'a> {
    pub first: &'a Fetch,
    pub second: &'a Fetch,
}

/// Returns the first and the last delivery of an input from its topic, if there were several.
fn redelivery(trace: &Trace) -> Option<Refetch<'_>> {
    let mut fetches = deliveries(trace);
    Some(Refetch { first: fetches.next()?, second: fetches.next_back()? })
}

impl Evidence<'_> {
    /// Returns an input that shows what the faults did: one that was delivered again, or else the
    /// last one that was committed before the first fault.
    pub(super) fn input_for_check(&self) -> Option<usize> {
        let history = self.history;
        let fault = self.faults(None).next()?.0;
        history.inputs().iter().position(|trace| redelivery(trace).is_some()).or_else(|| {
            let commits = CommitIndex::new(&history.commits);
            history.inputs().iter().rposition(|trace| {
                let commit = trace.records.first().and_then(|record| commits.first_past(record));
                commit.is_some_and(|commit| commit.at <= fault)
            })
        })
    }

    /// Returns the checks that ran entirely between two times.
    pub(super) fn checks(&self, from: Instant, to: Instant) -> impl Iterator<Item = &Check> {
        self.history.checks.iter().filter(move |check| check.started >= from && check.ended <= to)
    }

    pub(super) fn explain_check(&self) -> Option<Explanation> {
        let refetch = self.history.inputs().iter().find_map(redelivery);
        let early_committer = self.early_committer().filter(|_| refetch.is_none());
        Symptoms { refetch, early_committer, ..self.symptoms() }.explain()
    }

    /// Returns an instance that had committed all inputs, if the check failed between its stop and
    /// the restart.
    fn early_committer(&self) -> Option<&Instance> {
        let history = self.history;
        let stops = self.stops();
        let by = &history.commits.iter().find(|commit| stops.contains(&commit.by))?.by;
        let stopped = self.stopped(by)?;
        let mut starts = history.events.iter().filter(|event| event.kind == EventKind::Started);
        let restarted = starts.find(|event| event.at > stopped)?.at;
        let check =
            self.checks(stopped, restarted).next().filter(|check| check.failure.is_some())?;
        let commits = CommitIndex::new(&history.commits);
        let is_committed = history.inputs()[..check.inputs].iter().all(|trace| {
            let commit = trace.records.first().and_then(|record| commits.first_past(record));
            commit.is_some_and(|commit| commit.at <= stopped)
        });
        is_committed.then_some(by)
    }
}
