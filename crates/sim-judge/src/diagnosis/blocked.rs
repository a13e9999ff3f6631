//! Finds what in an input topic keeps an application from going on.

use std::time::Duration;

use super::{Cause, Evidence, Explanation, explained};
use crate::claim::Kind;
use crate::fault::Action;
use crate::history::{CommitIndex, ExtraKind, Hang, Record};
use crate::instance::Instance;

/// A consumer whose last fetch is more recent than this still fetches.
pub const RECENT_FETCH: Duration = Duration::from_secs(10);
/// So many deliveries of a finished input during a hang show a loop.
const MIN_REWINDS: usize = 3;

impl Evidence<'_> {
    /// Narrows down the cause of stuck inputs.
    pub(super) fn explain_block(&self, hang: &Hang, general: &Explanation) -> Option<Explanation> {
        let history = self.history;
        let instance = &general.instance;
        let trace = &history.inputs[self.judgment.of(Kind::Stuck).next()?.input];
        let record = trace.records.first().filter(|record| record.partition == hang.partition)?;
        let is_only_added = hang
            .inputs
            .iter()
            .all(|input| history.added_partitions.contains_key(&history.inputs[*input].partition));
        if !self.is_orderly() {
            None
        } else if is_only_added
            && general.cause == Cause::Hang
            && hang.clients.values().all(|client| !client.positions.contains_key(&hang.partition))
        {
            explained(Cause::NewPartitionUnread, instance)
        } else if history.bad_records().next().is_some() {
            self.explain_bad_record(hang, instance)
        } else if general.cause == Cause::EndlessRebalance {
            trace.fetches.iter().find_map(|fetch| self.explain_slow_poll(fetch, hang.at))
        } else {
            self.explain_gap(hang, record, instance)
        }
    }

    /// Explains a hang in which a bad record is not committed, and the input after it waits.
    fn explain_bad_record(&self, hang: &Hang, instance: &Instance) -> Option<Explanation> {
        let history = self.history;
        let commits =
            CommitIndex::new(history.commits.iter().filter(|commit| commit.at <= hang.at));
        let bad = history.bad_records().find(|bad| {
            let next = history.inputs.iter().position(|trace| {
                trace.partition == bad.partition
                    && trace.records.first().is_some_and(|record| record.offset > bad.offset)
            });
            commits.first_past_offset(&bad.partition, bad.offset).is_none()
                && next.is_some_and(|next| hang.inputs.contains(&next))
        })?;
        self.has_only_bad_records()
            .then(|| Explanation::new(Cause::BlockedByBadRecord, instance).with_bad_record(bad))
    }

    /// Returns how often an instance fetched the input before a waiting record during a hang.
    fn count_rewinds(&self, hang: &Hang, waiting: &Record, instance: &Instance) -> usize {
        let previous = self.history.inputs.iter().rfind(|trace| {
            trace.partition == waiting.partition
                && trace.records.first().is_some_and(|record| record.offset < waiting.offset)
        });
        let fetches = previous.into_iter().flat_map(|trace| &trace.fetches);
        fetches
            .filter(|fetch| fetch.by == *instance && (hang.since..hang.at).contains(&fetch.at))
            .count()
    }

    /// Explains a hang whose first waiting record follows a gap in the offsets.
    fn explain_gap(
        &self,
        hang: &Hang,
        record: &Record,
        instance: &Instance,
    ) -> Option<Explanation> {
        let partition = &record.partition;
        let inputs = (0..self.history.inputs.len())
            .filter(|input| !self.history.is_aborted(*input))
            .flat_map(|input| &self.history.inputs[input].records);
        let copies = self.history.extra_records.iter().filter(|extra| {
            extra.partition == *partition && !matches!(extra.kind, ExtraKind::Aborted(_))
        });
        let earlier: Vec<i64> = inputs
            .filter(|other| other.partition == *partition)
            .map(|other| other.offset)
            .chain(copies.map(|copy| copy.offset))
            .filter(|offset| *offset < record.offset)
            .collect();
        let start = earlier.iter().max().map_or(0, |last| last + 1);
        let is_repeating_fetch = hang.clients.get(instance).is_some_and(|client| {
            client
                .positions
                .get(partition)
                .is_some_and(|offset| (start..record.offset).contains(offset))
                && client
                    .last_fetches
                    .get(partition)
                    .is_some_and(|at| hang.at.since(*at) < RECENT_FETCH)
        });
        // An application that has passed other gaps may stop at this one by chance.
        let is_first_gap = usize::try_from(start) == Ok(earlier.len());
        let has_only_gaps = self.actions().all(|action| {
            matches!(
                action,
                Action::CommittedTransactions
                    | Action::AbortedTransactions
                    | Action::CompactedInput
            )
        });
        let has_gaps = self.actions().next().is_some() && start < record.offset;
        let rewinds = self.count_rewinds(hang, record, instance);
        let is_rewinding = rewinds >= MIN_REWINDS;
        let repeats = if is_rewinding {
            format!("; {instance} went back and fetched earlier records {rewinds} times")
        } else {
            String::new()
        };
        let text = format!(
            "{partition} has no readable record at offset {start}; the next is at offset {}\
             {repeats}",
            record.offset
        );
        (has_gaps && (is_repeating_fetch || ((is_first_gap || is_rewinding) && has_only_gaps)))
            .then(|| Explanation::new(Cause::StopAtGap, instance).with_fact(record.at, text))
    }
}
