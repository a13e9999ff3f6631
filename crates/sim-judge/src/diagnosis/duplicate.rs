//! The conditions of the causes of a duplicate.

use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;

use super::groups::different_groups;
use super::step::is_poll;
use super::{Cause, Evidence, Explanation, explained};
use crate::call::Access;
use crate::history::{Batch, Commit, Destination, EventKind, ExtraKind, Fetch, Logged, Trace};
use crate::tokens::token;
use crate::verdict::{Problem, excess};

const SLOW_RESPONSE: Duration = Duration::from_millis(500);

impl<'a> Evidence<'a> {
    pub(super) fn explain_duplicate(&self, problem: &Problem) -> Option<Explanation> {
        let input = problem.input;
        if self.history.is_aborted(input) {
            return self.explain_aborted_input(input);
        } else if let found @ Some(_) = self.explain_second_copy(input) {
            return found;
        }
        let general = self.explain_second_write(problem)?;
        let marker = self.explain_forgotten_marker(input, &problem.destination);
        if marker.is_some() && general.cause != Cause::LockExpired {
            return Some(general.narrowed_to(marker));
        }
        let needs_failure =
            matches!(general.cause, Cause::Reprocessing | Cause::NonIdempotentWrite);
        if !needs_failure && general.cause != Cause::RetryWithoutIdempotencyKey {
            return Some(general);
        }
        let special = self.explain_redelivery(input, general.instance.process());
        let has_failure = self.faults(None).next().is_some()
            || !self.stops().is_empty()
            || self.has_failed_write(input);
        (special.is_some() || has_failure || !needs_failure).then(|| general.narrowed_to(special))
    }

    pub(super) fn has_failed_write(&self, input: usize) -> bool {
        self.history.calls_of(input).any(|call| call.failure.is_some())
            || self.history.batches_of(input).any(|batch| batch.failure().is_some())
    }

    /// Explains the outputs of an input that the test has written twice.
    fn explain_second_copy(&self, input: usize) -> Option<Explanation> {
        let history = self.history;
        let copy = history
            .extra_records
            .iter()
            .find(|record| record.kind == ExtraKind::Repeated(input))?;
        if !self.is_orderly() || history.is_disturbed(input) {
            return None;
        }
        let by = &history.inputs[input].fetches.first()?.by;
        let text = format!(
            "{} got a copy of input {} at offset {}",
            copy.partition,
            token(input),
            copy.offset
        );
        Some(Explanation::new(Cause::InputNotDeduplicated, by).with_fact(copy.at, text))
    }

    fn explain_aborted_input(&self, input: usize) -> Option<Explanation> {
        let Fetch { by, at, .. } = self.history.inputs[input].fetches.first()?;
        let reads_committed =
            self.history.clients.get(by).is_some_and(|client| client.reads_committed);
        let text = format!("{by} fetches with isolation.level=read_uncommitted");
        (!reads_committed)
            .then(|| Explanation::new(Cause::AbortedInputProcessed, by).with_fact(*at, text))
    }

    fn explain_second_write(&self, problem: &Problem) -> Option<Explanation> {
        let history = self.history;
        let input = problem.input;
        // In a pipeline, the first topic with too many records shows where they came from.
        let excess = excess(self.baseline, history, input);
        let is_excess =
            |batch: &&Batch| excess.contains(&Destination::Topic(batch.to.topic.clone()));
        let Some(topic) = history.batches_of(input).find(is_excess).map(|batch| &batch.to.topic)
        else {
            let by_calls = self.explain_duplicate_by_calls(problem);
            return by_calls.or_else(|| self.explain_second_row(&history.inputs[input]));
        };
        let mut written: Vec<&Batch> = history.batches_of(input).collect();
        written
            .retain(|batch| batch.to.topic == *topic && history.logged(batch) == Logged::Readable);
        // The broker writes the retry of an idempotent producer only once.
        written.dedup_by(|retry, first| first.sequence.is_some() && retry.id == first.id);
        // The batches of instances in different groups do not repeat each other.
        let repeater = written
            .iter()
            .map(|batch| &batch.by)
            .find(|by| written.iter().filter(|batch| batch.by == **by).count() > 1);
        if let Some(by) = repeater {
            let origin = &history.inputs[input].partition.topic;
            written.retain(|batch| different_groups(history, [by, &batch.by], origin).is_none());
        }
        let [first, .., last] = written[..] else { return None };
        // A relay gets its input from a table, so without this order it would count as a resend.
        let cause = if self.is_relayed_again(input, first, last) {
            Cause::OutboxResend
        } else if !self.is_refetched(input, first, last) {
            self.kind_of_resend(first, last)?
        } else if first.transactional_id.is_some() && last.transactional_id.is_some() {
            self.kind_of_repeated_transaction(input, first, last)?
        } else if history.has_sent(first.by.process(), Api::EndTxn) {
            Cause::OutputOutsideTransaction
        } else if first.by != last.by && self.resumed(&last.by).is_some_and(|at| at <= last.at) {
            Cause::Zombie
        } else {
            Cause::Reprocessing
        };
        explained(cause, &last.by)
    }

    /// Returns whether the last of two batches follows a further delivery of its input.
    fn is_refetched(&self, input: usize, first: &Batch, last: &Batch) -> bool {
        let history = self.history;
        // In a backlog, an instance fetches many records that it never processes.
        let fetches = history.inputs[input].fetches.iter().filter(|fetch| {
            fetch.at <= last.at
                && fetch.by.process() == first.by.process()
                && (first.by != last.by || fetch.by == first.by)
        });
        let is_retry = first.by == last.by
            && first.id == last.id
            && first.acknowledged().is_none()
            && fetches.clone().all(|fetch| fetch.at <= first.at);
        let normal = self.baseline.history.inputs[input % self.baseline.count()].fetches.iter();
        let normal = normal.filter(|fetch| fetch.by.process() == first.by.process()).count();
        fetches.count() > normal && !is_retry
    }

    /// Returns whether a relay has polled the same row of an outbox again between two batches.
    fn is_relayed_again(&self, input: usize, first: &Batch, last: &Batch) -> bool {
        let history = self.history;
        let mut polls = history.calls_of(input).filter(|call| is_poll(history, call, input));
        let mut writes = history
            .calls_of(input)
            .filter(|call| call.operation.access == Access::Insert && call.has_effect());
        polls.any(|poll| (first.at..last.at).contains(&poll.at))
            && !writes.any(|write| write.at > first.at)
    }

    /// Explains two writes for one delivery of an input.
    fn kind_of_resend(&self, first: &'a Batch, last: &'a Batch) -> Option<Cause> {
        let is_unacknowledged = first.acknowledged().is_none_or(|at| at > last.at);
        // An application repeats a send that failed, or for which it has stopped waiting.
        let has_failure = self.history.batches.iter().any(|other| {
            other.by == first.by
                && (first.at..last.at).contains(&other.at)
                && other.acknowledged().is_none_or(|at| at.since(other.at) > SLOW_RESPONSE)
        });
        if first.by != last.by {
            let is_relay = !self.history.is_consumer(first.by.process());
            (is_relay && self.stopped(&first.by).is_some()).then_some(Cause::ResendAfterRestart)
        } else if self.same_sequence(first).next().is_some() {
            Some(Cause::SequenceReused)
        } else if first.sequence.is_none() && is_unacknowledged {
            Some(Cause::RetryWithoutIdempotence)
        } else if first.transactional_id.is_some() {
            let end = self.history.end_of(first).filter(|end| end.at <= last.at);
            match end {
                Some(end) => (!end.is_acknowledged).then_some(Cause::TransactionRepeated),
                None => has_failure.then_some(Cause::Resend),
            }
        } else {
            has_failure.then_some(Cause::Resend)
        }
    }

    /// Explains two committed transactions with the output of one input.
    fn kind_of_repeated_transaction(
        &self,
        input: usize,
        first: &Batch,
        last: &Batch,
    ) -> Option<Cause> {
        let process = first.by.process();
        if self.ever_sends(process, Api::OffsetCommit)
            && !self.ever_sends(process, Api::TxnOffsetCommit)
        {
            return Some(Cause::CommitOutsideTransaction);
        }
        let mut own = [first, last].into_iter().filter(|batch| batch.by.process() == process);
        if first.by != last.by && own.any(|batch| self.is_unfenced(input, batch)) {
            return Some(Cause::UnfencedCommit);
        }
        let end = self.history.end_of(first)?;
        // Without a response, the instance may have treated a committed transaction as aborted.
        let is_misread = first.by == last.by && !end.is_acknowledged;
        let lacks_offsets = self.commit_in_transaction(input, first, end.at).is_none();
        (lacks_offsets || is_misread).then_some(Cause::TransactionRepeated)
    }

    /// Returns whether a process has sent a kind of request, in this trial or without faults.
    fn ever_sends(&self, process: &str, api: Api) -> bool {
        self.history.has_sent(process, api) || self.baseline.history.has_sent(process, api)
    }

    /// Returns the commit of an input by the producer of a batch, until its transaction ended.
    fn commit_in_transaction(&self, input: usize, batch: &Batch, end: Instant) -> Option<&Commit> {
        let records = &self.history.inputs[input].records;
        self.history.commits.iter().find(|commit| {
            commit.by == batch.by
                && commit.transactional_id == batch.transactional_id
                && commit.at <= end
                && records
                    .iter()
                    .any(|record| record.partition == commit.of && record.offset < commit.offset)
        })
    }

    /// Returns whether the producer of a batch committed an input without a generation, after
    /// another instance had taken over. With a generation, the broker would have rejected that.
    fn is_unfenced(&self, input: usize, batch: &Batch) -> bool {
        let Some(end) = self.history.end_of(batch) else { return false };
        let Some(commit) = self.commit_in_transaction(input, batch, end.at) else { return false };
        let has_other_reader = self.history.inputs[input].fetches.iter().any(|fetch| {
            fetch.by != batch.by && fetch.by.process() == batch.by.process() && fetch.at <= end.at
        });
        !commit.has_generation && (has_other_reader || self.has_other_owner(batch, end.at))
    }

    /// Returns whether another instance had joined the group while that of a batch still ran.
    fn has_other_owner(&self, batch: &Batch, until: Instant) -> bool {
        self.history.events.iter().any(|event| {
            event.kind == EventKind::Joined
                && event.instance != batch.by
                && event.instance.process() == batch.by.process()
                && event.at <= until
                && self.stopped(&event.instance).is_none()
        })
    }

    /// Explains too many rows in a sink, whose writes are not visible.
    fn explain_second_row(&self, trace: &Trace) -> Option<Explanation> {
        let last = trace.fetches.last()?;
        let same: Vec<&Fetch> =
            trace.fetches.iter().filter(|fetch| fetch.topic == last.topic).collect();
        if same.len() < 2 {
            return None;
        }
        // It received the input only when it was already paused, so it wrote the row afterward.
        let zombie = same.iter().find(|fetch| {
            let mut faults = self.faults(Some(&fetch.by));
            faults.any(|(at, fault)| fault.action.is_pause() && at <= fetch.at)
        });
        let is_opaque =
            self.history.batches.iter().any(|batch| batch.by == last.by && !batch.has_tokens);
        match zombie {
            Some(fetch) => explained(Cause::Zombie, &fetch.by),
            None if is_opaque => explained(Cause::Reprocessing, &last.by),
            None => explained(Cause::NonIdempotentWrite, &last.by),
        }
    }
}
