//! The conditions of the causes of a loss without any failed write.

use std::ops::RangeInclusive;
use std::time::Duration;

use seedlog::time::Instant;

use super::loss::Loss;
use super::{Cause, Detail, Evidence, Explanation};
use crate::claim::Kind;
use crate::fault::{Action, Class};
use crate::history::{Commit, CommitIndex, ExtraRecord, Record};
use crate::tokens::token;
use crate::verdict::{Delivery, Waits, may_be_exhausted};

/// The time from the commit at a revocation to the request to join again.
const REJOIN_TIME: Duration = Duration::from_secs(1);

impl Explanation {
    pub(super) fn with_bad_record(self, bad: &ExtraRecord) -> Explanation {
        let text = format!("{} got a bad record at offset {}", bad.partition, bad.offset);
        self.with_fact(bad.at, text)
    }
}

impl<'a> Evidence<'a> {
    /// Explains a commit past a record that no instance has fetched.
    pub(super) fn explain_skip(&self, loss: &Loss<'a>, skipped: &Record) -> Explanation {
        let Commit { by, of, .. } = loss.commit;
        let explanation = Explanation::new(Cause::Skipped, by);
        for trace in &self.history.inputs[loss.input..] {
            let mut records = trace.records.iter().filter(|record| record.partition == *of);
            let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == of.topic);
            if let Some(record) = records.find(|record| record.offset > skipped.offset)
                && let Some(fetch) =
                    fetches.find(|fetch| fetch.by == *by && fetch.at <= loss.commit.at)
            {
                let text = format!(
                    "{by} went on at offset {} of {of}, without fetching input {} at offset {}",
                    record.offset,
                    token(loss.input),
                    skipped.offset
                );
                let detail = Some(Detail::PositionJump);
                return Explanation { detail, ..explanation.with_fact(fetch.at, text) };
            }
        }
        explanation
    }

    /// Returns whether every lost input meets a condition on the time from its fetch to its commit.
    fn were_all_lost(
        &self,
        loss: &Loss<'a>,
        condition: impl Fn(RangeInclusive<Instant>) -> bool,
    ) -> bool {
        let Commit { of, group, .. } = loss.commit;
        let commits =
            CommitIndex::new(self.history.commits.iter().filter(|commit| commit.group == *group));
        self.judgment.of(Kind::Lost).all(|problem| {
            let trace = &self.history.inputs[problem.input];
            let record = trace.records.iter().find(|record| record.partition.topic == of.topic);
            let Some(commit) = record.and_then(|record| commits.first_past(record)) else {
                return false;
            };
            let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == of.topic);
            let fetch = fetches.rfind(|fetch| fetch.by == commit.by && fetch.at <= commit.at);
            fetch.is_some_and(|fetch| condition(fetch.at..=commit.at))
        })
    }

    /// Returns whether the only faults are bad records.
    pub(super) fn has_only_bad_records(&self) -> bool {
        self.actions().all(|action| action.class() == Class::BadRecords)
    }

    pub(super) fn explain_drop_with_bad_record(&self, loss: &Loss<'a>) -> Option<Explanation> {
        let Commit { by, of, at, .. } = loss.commit;
        let offset = self.history.inputs[loss.input].records.first()?.offset;
        let earlier = self.history.bad_records().filter(|bad| bad.at <= *at);
        let bad = earlier.min_by_key(|bad| (bad.partition != *of, bad.offset.abs_diff(offset)))?;
        let first = self.history.bad_records().next()?.at;
        let is_explained = self.has_only_bad_records()
            && loss.attempts.is_empty()
            && !self.was_interrupted(by)
            && self.has_recovered_from(loss)
            && self.were_all_lost(loss, |time| first <= *time.end());
        is_explained.then(|| Explanation::new(Cause::DroppedWithBadRecord, by).with_bad_record(bad))
    }

    fn has_recovered_from(&self, loss: &Loss<'a>) -> bool {
        Waits::new(self.baseline, self.history).has_later_output(loss.input)
    }

    /// Returns the later inputs of the partition that only the committer has had, and delivered.
    fn delivered_after(&self, loss: &Loss<'a>) -> impl Iterator<Item = usize> {
        let inputs = &self.history.inputs;
        let by = &loss.commit.by;
        (loss.input + 1..inputs.len()).filter(move |later| {
            let mut fetches = inputs[*later].fetches.iter();
            self.judgment.results.get(*later) == Some(&Delivery::Delivered)
                && inputs[*later].partition == inputs[loss.input].partition
                && fetches.all(|fetch| fetch.by == *by || fetch.by.process() != by.process())
        })
    }

    /// Returns whether the committer has delivered a later repetition of the input. So the input
    /// was neither refused for its content, nor still in a queue.
    fn has_delivered_repetition(&self, loss: &Loss<'a>) -> bool {
        let count = self.baseline.count();
        self.delivered_after(loss).any(|later| later % count == loss.input % count)
    }

    /// Returns whether an input may have been gone before its instance stopped.
    pub(super) fn may_be_dropped_under_load(&self, loss: &Loss<'a>) -> bool {
        // The order of visible writes shows a pool of workers, which also leaves gaps.
        self.actions().any(Action::is_workload)
            && match loss.step {
                Some(_) => self.has_delivered_repetition(loss),
                None => self.delivered_after(loss).next().is_some(),
            }
    }

    /// Explains unprocessed records that librdkafka committed together with a transaction marker.
    pub(super) fn explain_marker_offset(&self, loss: &Loss<'a>) -> Option<Explanation> {
        let history = self.history;
        let Commit { by, of, offset, at, .. } = loss.commit;
        let marker = offset - 1;
        let mut records = history.inputs.iter().flat_map(|trace| &trace.records);
        let is_handover = self.terminated(by).is_some_and(|signal| signal <= *at)
            || self.rebalances(by.process()).range(*at..=*at + REJOIN_TIME).next().is_some();
        let is_explained = is_handover
            && history.signatures.get(by.process())?.is_librdkafka()
            && self.is_orderly()
            && self.actions().any(|action| {
                matches!(action, Action::CommittedTransactions | Action::AbortedTransactions)
            })
            && loss.attempts.is_empty()
            && history.calls_of(loss.input).next().is_none()
            && self
                .delivered_after(loss)
                .flat_map(|later| &history.inputs[later].records)
                .all(|record| !loss.commit.passes(record))
            && !records.any(|record| record.partition == *of && record.offset == marker);
        let text = format!("offset {marker} of {of} is a transaction marker");
        let explanation = Explanation::new(Cause::CommitBeforeProcessing, by).with_fact(*at, text);
        is_explained.then_some(Explanation { detail: Some(Detail::MarkerOffset), ..explanation })
    }

    /// Explains an input that its committer fetched, and for which it sent nothing.
    pub(super) fn explain_drop(&self, loss: &Loss<'a>) -> Option<Explanation> {
        let Evidence { baseline, history, judgment, .. } = *self;
        let by = &loss.commit.by;
        let fetched = loss.fetches.first()?.at;
        let has_failed_call = history
            .calls
            .iter()
            .any(|call| call.failure.is_some() && (fetched..=loss.commit.at).contains(&call.at));
        if !self.is_orderly()
            || !loss.attempts.is_empty()
            || has_failed_call
            || history.calls_of(loss.input).any(|call| call.at >= fetched)
            || self.may_be_relayed(loss)
            || (self.was_interrupted(by) && !self.has_delivered_repetition(loss))
            || may_be_exhausted(baseline, history, judgment, Kind::Lost)
        {
            return None;
        }
        let rebalances = self.rebalances(by.process());
        let spans_rebalance = |time: RangeInclusive<Instant>| {
            rebalances.range(*time.start()..=*time.end() + REJOIN_TIME).next().is_some()
        };
        if let Some(at) = rebalances.range(fetched..).next()
            && self.were_all_lost(loss, spans_rebalance)
        {
            let text = format!("the group of {by} rebalanced");
            return Some(Explanation::new(Cause::DroppedInRebalance, by).with_fact(*at, text));
        }
        // An instance that takes over may also lack the state that an input needs.
        let is_first_owner = self.successor(0, None).is_none_or(|fetch| fetch.at > loss.commit.at);
        let has_load = self.actions().any(|action| action.class() == Class::Load);
        let next = self.delivered_after(loss).next().filter(|_| is_first_owner && has_load)?;
        let text =
            format!("{by} wrote the output for the later input {} of that partition", token(next));
        let sent = history.batches_of(next).next().map(|batch| batch.at);
        let at = sent.or(history.inputs[next].row_times().min())?;
        Some(Explanation::new(Cause::FetchedAndDropped, by).with_fact(at, text))
    }
}
