//! Finds why an input that had its output was delivered again.

use std::collections::BTreeSet;

use seedlog::message::Api;
use seedlog::time::Instant;

use super::{Cause, Evidence, Explanation, explained};
use crate::fault::Action;
use crate::history::{Commit, EventKind, Fetch, Record, describe_duration};
use crate::instance::Instance;

/// Two deliveries of one record that both led to a write.
#[derive(Clone, Copy)]
struct Redelivery<'a> {
    record: &'a Record,
    first: &'a Fetch,
    second: &'a Fetch,
}

impl<'a> Evidence<'a> {
    fn redelivery(&self, input: usize, process: &str) -> Option<Redelivery<'a>> {
        let history = self.history;
        let trace = &history.inputs[input];
        let senders = history.batches_of(input).map(|batch| &batch.by);
        let callers = history.calls_of(input).filter(|call| call.has_effect()).map(|call| &call.by);
        let writers: BTreeSet<&Instance> =
            senders.chain(callers).filter(|writer| writer.process() == process).collect();
        let fetches: Vec<&Fetch> = (trace.fetches.iter())
            .filter(|fetch| fetch.by.process() == process)
            .filter(|fetch| writers.is_empty() || writers.contains(&fetch.by))
            .collect();
        let mut writes = history.batches_of(input).map(|batch| batch.at).chain(trace.row_times());
        let written = writes.find(|at| fetches.first().is_some_and(|fetch| fetch.at <= *at))?;
        // Earlier deliveries were discarded unprocessed.
        let processed = fetches.iter().rposition(|fetch| fetch.at <= written)?;
        let skipped = if writers.is_empty() || fetches.len() == 2 { 0 } else { processed };
        let [first, second, ..] = fetches[skipped..] else { return None };
        // If the writes are not visible, any two of three deliveries can have led to them.
        let is_known = !writers.is_empty() || trace.row_times().count() >= fetches.len();
        let mut records =
            trace.records.iter().filter(|record| record.partition.topic == first.topic);
        let record = records.next()?;
        (is_known && first.topic == second.topic && records.next().is_none())
            .then_some(Redelivery { record, first, second })
    }

    pub(super) fn explain_redelivery(&self, input: usize, process: &str) -> Option<Explanation> {
        let history = self.history;
        let redelivery = self.redelivery(input, process)?;
        let Redelivery { record, first, second } = redelivery;
        let readers = history
            .offsets
            .keys()
            .filter(|reader| reader.process == process && reader.topic == first.topic);
        if readers.count() > 1 || !self.baseline.commits(process) || self.has_failed_write(input) {
            return None;
        }
        let mut commits = history.commits.iter().filter(|commit| {
            commit.of == record.partition && commit.by.process() == process && commit.at < second.at
        });
        if let Some(commit) = commits.clone().find(|commit| commit.passes(record)) {
            return self.explain_rewind(redelivery, commit);
        } else if let Some(last) = commits.next_back()
            && last.offset == record.offset
            && self.commits_last_offsets(process)
        {
            let text = format!(
                "{} committed offset {} of {}, which is that of the input itself",
                last.by, last.offset, last.of
            );
            return Some(
                Explanation::new(Cause::CommitOffByOne, &last.by).with_fact(last.at, text),
            );
        }
        self.explain_slow_poll(first, second.at).or_else(|| self.explain_handover(redelivery))
    }

    /// Returns whether a process ends exactly one record behind in each partition, without faults.
    fn commits_last_offsets(&self, process: &str) -> bool {
        let normal = &self.baseline.history;
        normal.logs.iter().filter(|(_, log)| log.end > 0).all(|(partition, log)| {
            let mut readers = normal.committed(partition).into_iter();
            readers.all(|reader| reader.process != process || reader.offset == log.end - 1)
        })
    }

    /// Explains the delivery of a record that a commit had passed.
    fn explain_rewind(&self, redelivery: Redelivery<'a>, commit: &Commit) -> Option<Explanation> {
        let Redelivery { record, second, .. } = redelivery;
        let backward = self.history.commit_back_to(record, &commit.group);
        if self.has_fired(Action::ExpireOffsets, Instant::ZERO..second.at) {
            explained(Cause::ResetAfterExpiry, &second.by)
        } else if let Some(backward) = backward.filter(|backward| backward.at <= second.at) {
            explained(Cause::CommitMovedBackward, &backward.by)
                .filter(|_| !self.follows_rewind(backward, commit.at))
        } else {
            // A delayed commit may have taken effect only after the delivery.
            explained(Cause::CommitNotUsed, &second.by)
                .filter(|_| self.is_orderly_during(commit.at..second.at))
        }
    }

    /// Returns whether a commit is low only because its instance has read old records again.
    fn follows_rewind(&self, commit: &Commit, since: Instant) -> bool {
        self.history.inputs.iter().any(|trace| {
            trace.records.iter().any(|record| commit.passes(record))
                && trace.fetches.iter().any(|fetch| {
                    fetch.by == commit.by
                        && fetch.topic == commit.of.topic
                        && (since..commit.at).contains(&fetch.at)
                })
        })
    }

    /// Explains an uncommitted input whose instance left its group by itself, when it had had the
    /// input for `max.poll.interval.ms`.
    pub(super) fn explain_slow_poll(&self, fetch: &Fetch, until: Instant) -> Option<Explanation> {
        let by = &fetch.by;
        let interval = self.history.clients.get(by)?.max_poll_interval?;
        let mut events = self.history.events_of(by, fetch.at).filter(|event| event.at <= until);
        let left = events.find(|event| {
            matches!(
                event.kind,
                EventKind::Left
                    | EventKind::Joined
                    | EventKind::Restarted
                    | EventKind::Unresponsive(_)
            )
        })?;
        let elapsed = left.at.since(fetch.at);
        // A client that closes also leaves, but does not go on.
        let has_continued = self.stopped(by).is_none_or(|at| at > until)
            || events.any(|event| {
                matches!(event.kind, EventKind::Joined | EventKind::Error(Api::OffsetCommit, _))
            });
        let is_explained = left.kind == EventKind::Left
            && elapsed >= interval - interval / 20
            && has_continued
            && self.terminated(by).is_none_or(|at| at > left.at)
            && self.is_orderly_during(fetch.at..until);
        let text = format!(
            "{by} left its group {} after the fetch; its max.poll.interval.ms is {}",
            describe_duration(elapsed),
            interval.as_millis()
        );
        is_explained
            .then(|| Explanation::new(Cause::PollIntervalExceeded, by).with_fact(left.at, text))
    }

    /// Explains an input that was not committed when a deploy moved its partition.
    fn explain_handover(&self, redelivery: Redelivery<'a>) -> Option<Explanation> {
        let Redelivery { record, first, second } = redelivery;
        let by = &first.by;
        let partition = &record.partition;
        let events = Vec::from_iter(
            self.history.events_of(by, first.at).filter(|event| event.at <= second.at),
        );
        let terminated = self.terminated(by).filter(|at| *at <= second.at && second.by != *by);
        // The application may have committed at the right moment, and the coordinator refused.
        if !self.is_orderly_during(terminated.unwrap_or(first.at)..second.at)
            || events
                .iter()
                .any(|event| matches!(event.kind, EventKind::Error(Api::OffsetCommit, _)))
        {
            return None;
        }
        let rejoined =
            events.iter().rfind(|event| event.kind == EventKind::Joined).map(|event| event.at);
        if let Some(terminated) = terminated {
            let last_fetch =
                self.history.clients.get(by).and_then(|client| client.last_fetches.get(partition));
            // It may have lost the partition before the signal.
            if rejoined.is_some_and(|at| at < terminated && last_fetch <= Some(&at)) {
                return None;
            }
            let is_slow = events.iter().any(|event| event.kind == EventKind::ShutdownTimedOut);
            let cause = if is_slow { Cause::SlowShutdown } else { Cause::NoCommitAtShutdown };
            let at = self.stopped(by).map_or(terminated, |at| at.min(second.at));
            let text = format!("{by} had not committed that input");
            return Some(Explanation::new(cause, by).with_fact(at, text));
        } else if events.iter().any(|event| event.is_stop() || event.kind == EventKind::Left) {
            return None;
        }
        let rebalanced = *self.rebalances(by.process()).range(..=second.at).next_back()?;
        let at = rejoined.or((second.by != *by).then_some(rebalanced.max(first.at)))?;
        let text =
            format!("a rebalance revoked {partition} from {by}, which did not commit that input");
        Some(Explanation::new(Cause::NoCommitAtRevocation, by).with_fact(at, text))
    }
}
