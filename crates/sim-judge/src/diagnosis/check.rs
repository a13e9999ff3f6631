//! The conditions of the causes of a check that fails without naming an input.

use seedlog::time::Instant;

use super::{Cause, Evidence, Explanation, explained};
use crate::history::{Check, CommitIndex, EventKind, Fetch, Logged, Trace};
use crate::instance::Instance;

/// Returns the first and the last delivery of an input from its topic, if there were several.
fn redelivery(trace: &Trace) -> Option<(&Fetch, &Fetch)> {
    let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == trace.partition.topic);
    fetches.next().zip(fetches.next_back())
}

impl Evidence<'_> {
    /// Returns an input that shows what the faults did: one that was delivered again, or else the
    /// last one that was committed before the first fault.
    pub(super) fn input_for_check(&self) -> Option<usize> {
        let history = self.history;
        let fault = self.faults(None).next()?.0;
        history.inputs.iter().position(|trace| redelivery(trace).is_some()).or_else(|| {
            let commits = CommitIndex::new(&history.commits);
            history.inputs.iter().rposition(|trace| {
                let commit = trace.records.first().and_then(|record| commits.first_past(record));
                commit.is_some_and(|commit| commit.at <= fault)
            })
        })
    }

    /// Returns the checks that ran entirely between two times.
    fn checks(&self, from: Instant, to: Instant) -> impl Iterator<Item = &Check> {
        self.history.checks.iter().filter(move |check| check.started >= from && check.ended <= to)
    }

    pub(super) fn explain_check(&self) -> Option<Explanation> {
        let history = self.history;
        let Some((first, second)) = history.inputs.iter().find_map(redelivery) else {
            return self.explain_unfinished_work();
        };
        if let found @ Some(_) = super::groups::of_any_input(history) {
            return found;
        }
        // The check passed while an instance was paused, and failed once it had continued.
        for fetch in [first, second] {
            if let Some(resumed) = self.resumed(&fetch.by)
                && let Some(check) = self.checks(Instant::ZERO, resumed).last()
                && check.failure.is_none()
                && self.faults(Some(&fetch.by)).any(|(at, _)| at <= check.started)
            {
                return explained(Cause::Zombie, &fetch.by);
            }
        }
        if self.has_written_both_times(first, second) {
            return explained(Cause::Reprocessing, &second.by);
        }
        // The check passed after the first instance had stopped, until its inputs were repeated.
        let stopped = self.stopped(&first.by)?;
        let is_intact = self.checks(stopped, second.at).any(|check| check.failure.is_none());
        if is_intact { explained(Cause::NonIdempotentWrite, &second.by) } else { None }
    }

    /// Returns whether both deliveries of an input were followed by writes outside a transaction,
    /// the first without a commit.
    fn has_written_both_times(&self, first: &Fetch, second: &Fetch) -> bool {
        let has_written = |by: &Instance, from: Instant, to: Instant| {
            self.history.batches.iter().any(|batch| {
                batch.by == *by
                    && (from..to).contains(&batch.at)
                    && batch.transactional_id.is_none()
                    && self.history.logged(batch) == Logged::Readable
            })
        };
        has_written(&first.by, first.at, second.at)
            && has_written(&second.by, second.at, Instant::FAR)
    }

    /// Explains a check that failed between a stop and the restart, although all inputs were
    /// committed.
    fn explain_unfinished_work(&self) -> Option<Explanation> {
        let history = self.history;
        let stops = self.stops();
        let by = &history.commits.iter().find(|commit| stops.contains(&commit.by))?.by;
        let stopped = self.stopped(by)?;
        let mut starts = history.events.iter().filter(|event| event.kind == EventKind::Started);
        let restarted = starts.find(|event| event.at > stopped)?.at;
        let check =
            self.checks(stopped, restarted).next().filter(|check| check.failure.is_some())?;
        let commits = CommitIndex::new(&history.commits);
        let is_committed = history.inputs[..check.inputs].iter().all(|trace| {
            let commit = trace.records.first().and_then(|record| commits.first_past(record));
            commit.is_some_and(|commit| commit.at <= stopped)
        });
        let writes_topics = history.batches.iter().any(|batch| batch.by == *by);
        let cause =
            if writes_topics { Cause::CommitBeforeAck } else { Cause::CommitBeforeProcessing };
        if is_committed { explained(cause, by) } else { None }
    }
}
