//! What the causes of a loss without any failed write have in common.

use std::ops::RangeInclusive;
use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;

use super::loss::Loss;
use super::{Evidence, Explanation};
use crate::claim::Kind;
use crate::fault::{Class, Fault};
use crate::history::{Commit, CommitIndex, ExtraRecord};
use crate::verdict::{Delivery, may_be_exhausted};

/// The time from the commit at a revocation to the request to join again.
pub(super) const REJOIN_TIME: Duration = Duration::from_secs(1);

impl Explanation {
    pub(super) fn with_bad_record(self, bad: &ExtraRecord) -> Explanation {
        let text = format!("{} got a bad record at offset {}", bad.partition, bad.offset);
        self.with_fact(bad.at, text)
    }
}

impl<'a> Evidence<'a> {
    /// Returns whether every lost input meets a condition on the time from its fetch to its commit.
    pub(super) fn were_all_lost(
        &self,
        loss: &Loss<'a>,
        condition: impl Fn(RangeInclusive<Instant>) -> bool,
    ) -> bool {
        let Commit { of, group, .. } = loss.commit;
        let commits =
            CommitIndex::new(self.history.commits.iter().filter(|commit| commit.group == *group));
        self.judgment.of(Kind::Lost).all(|problem| {
            let trace = &self.history.inputs()[problem.input];
            let record = trace.records.iter().find(|record| record.partition.topic == of.topic);
            let Some(commit) = record.and_then(|record| commits.first_past(record)) else {
                return false;
            };
            let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == of.topic);
            let fetch = fetches.rfind(|fetch| fetch.by == commit.by && fetch.at <= commit.at);
            fetch.is_some_and(|fetch| condition(fetch.at..=commit.at))
        })
    }

    /// Returns whether only bad records and faults of some classes have fired since the round of
    /// the first. The faults of earlier rounds had ended.
    pub(super) fn has_only_bad_records(&self, others: &[Class]) -> bool {
        let classes = || self.faults(None).map(|(at, fault)| (at, fault.action.class()));
        let first = classes().find(|(_, class)| *class == Class::BadRecords);
        let since = first.map_or(Instant::ZERO, |(at, _)| self.history.round_start(at));
        classes()
            .all(|(at, class)| at < since || class == Class::BadRecords || others.contains(&class))
    }

    /// Returns the later inputs of the partition that only the committer has had, and delivered.
    pub(super) fn delivered_after(&self, loss: &Loss<'a>) -> impl Iterator<Item = usize> {
        let inputs = self.history.inputs();
        let by = &loss.commit.by;
        (loss.input + 1..inputs.len()).filter(move |later| {
            let mut fetches = inputs[*later].fetches.iter();
            let is_delivered_from_partition = self.judgment.results.get(*later)
                == Some(&Delivery::Delivered)
                && inputs[*later].partition == inputs[loss.input].partition;
            is_delivered_from_partition
                && fetches.all(|fetch| fetch.by == *by || fetch.by.process() != by.process())
        })
    }

    /// Returns whether the committer has delivered a later repetition of the input. So the input
    /// was neither refused for its content, nor still in a queue.
    pub(super) fn has_delivered_repetition(&self, loss: &Loss<'a>) -> bool {
        let count = self.baseline.count();
        self.delivered_after(loss).any(|later| later % count == loss.input % count)
    }

    /// Returns whether the only faults, apart from load, were error responses to fetches.
    pub(super) fn have_only_fetches_failed(&self) -> bool {
        let is_failed_fetch = |fault: &Fault| {
            fault.request == Api::Fetch && fault.parse().is_ok_and(|it| it.error().is_some())
        };
        let faults = self.faults(None).map(|(_, fault)| fault);
        let mut failures = faults.filter(|fault| fault.action.class() != Class::Load).peekable();
        failures.peek().is_some() && failures.all(is_failed_fetch)
    }

    /// Returns whether the committer of an input did nothing for it, although nothing but a fetch
    /// had failed.
    pub(super) fn is_dropped(&self, loss: &Loss<'a>) -> bool {
        let Evidence { baseline, history, judgment, .. } = *self;
        let Some(fetch) = loss.fetches.first() else { return false };
        let mut failed = history.calls().iter().filter(|call| call.failure.is_some());
        let has_failure = !(self.is_orderly() || self.have_only_fetches_failed())
            || failed.any(|call| (fetch.at..=loss.commit.at).contains(&call.at));
        let has_begun = !loss.attempts.is_empty()
            || history.calls_of(loss.input).any(|call| call.at >= fetch.at);
        let may_be_queued =
            self.was_interrupted(&loss.commit.by) && !self.has_delivered_repetition(loss);
        if has_failure || has_begun || may_be_queued {
            return false;
        }
        !self.may_be_relayed(loss) && !may_be_exhausted(baseline, history, judgment, Kind::Lost)
    }
}
