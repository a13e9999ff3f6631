//! The conditions of the causes of a loss.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;

use super::groups::different_groups;
use super::step::Step;
use super::{Cause, Detail, Evidence, Explanation, explained, explained_with};
use crate::call::Protocol;
use crate::claim::Kind;
use crate::fault::{Action, Target};
use crate::history::{Batch, Commit, Destination, EventKind, Fetch, Logged, Record};
use crate::instance::Instance;
use crate::verdict::{Problem, missing, wrongly_rejected_by};

/// A commit that is this much later than usual may have waited for a timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(8);

/// The step of a pipeline at which an input was lost.
pub(super) struct Loss<'a> {
    pub input: usize,
    /// The commit that passed the input at that step.
    pub commit: &'a Commit,
    /// Its deliveries to the process of that commit, until then.
    pub fetches: Vec<&'a Fetch>,
    /// The attempts to write the missing output.
    pub attempts: Vec<&'a Batch>,
    /// `None` if the traffic does not show who writes that output.
    pub step: Option<Step<'a>>,
}

impl Loss<'_> {
    fn has_failed_repeatedly(&self) -> bool {
        self.attempts.iter().filter(|batch| batch.failure().is_some()).count() > 1
    }
}

impl<'a> Evidence<'a> {
    /// Returns whether the application had an input during an outage of the schema registry.
    pub(super) fn during_registry_outage(&self, input: usize) -> bool {
        let trace = &self.history.inputs[input];
        let received = trace.fetches.last().map_or(trace.written, |fetch| fetch.at);
        let mut faults = self.faults(None).peekable();
        faults.peek().is_some()
            && faults.all(|(at, fault)| {
                fault.request == Target::Registry && received <= at + fault.duration()
            })
    }

    /// Returns the commits past a record, without those of a group that has only replaced the group
    /// of an earlier one.
    fn deciding_commits(&self, record: &Record) -> Vec<&'a Commit> {
        let mut commits = self.history.commits_past(record);
        commits.dedup_by(|later, first| {
            different_groups(self.history, [&first.by, &later.by], &first.of.topic).is_some()
        });
        commits
    }

    /// Returns the commit with which a step passed an input.
    pub(super) fn commit_at(&self, input: usize, step: Option<Step<'a>>) -> Option<&'a Commit> {
        if step.is_some_and(|step| step.is_relay()) {
            return None;
        }
        let topic = step.and_then(|step| step.input_topic());
        let records = self.history.inputs[input].records.iter();
        let records =
            records.filter(|record| topic.is_none_or(|topic| *topic == record.partition.topic));
        // The traffic does not show which of several groups leads to the output.
        records
            .flat_map(|record| self.deciding_commits(record))
            .rfind(|commit| step.is_none_or(|step| step.process == commit.by.process()))
    }

    fn loss(&self, input: usize, step: Option<Step<'a>>) -> Option<Loss<'a>> {
        let history = self.history;
        let trace = &history.inputs[input];
        let missing = missing(self.baseline, history, input);
        let commit = self.commit_at(input, step)?;
        let is_same_process = |instance: &Instance| instance.process() == commit.by.process();
        let attempts = history.batches_of(input).filter(|batch| {
            let topic = Destination::Topic(batch.to.topic.clone());
            // The output may also have been meant for a dead-letter topic.
            let is_unexpected = !self.baseline.expected(input).contains_key(&topic);
            is_same_process(&batch.by)
                && (missing.contains(&topic) || is_unexpected)
                && history.logged(batch) != Logged::Readable
        });
        let fetches = trace.fetches.iter();
        let fetches =
            fetches.filter(|fetch| is_same_process(&fetch.by) && fetch.topic == commit.of.topic);
        Some(Loss {
            input,
            commit,
            fetches: fetches.filter(|fetch| fetch.at <= commit.at).collect(),
            attempts: attempts.collect(),
            step,
        })
    }

    pub(super) fn explain_loss(&self, problem: &Problem) -> Option<Explanation> {
        let input = problem.input;
        let trace = &self.history.inputs[input];
        // With a part of its outputs, another status would not be enough.
        if let Some(by) = wrongly_rejected_by(self.baseline, self.history, input)
            && !trace.has_rows()
            && trace.outputs().next().is_none()
        {
            return explained(Cause::RejectedAsInvalid, by);
        }
        let step = self.failed_step(input, &problem.destination);
        let destination = match step {
            Some(step) => step.destination(&problem.destination),
            None => problem.destination.clone(),
        };
        if let found @ Some(_) = self.explain_loss_in_crash(input, &problem.destination) {
            return found;
        }
        if let found @ Some(_) = self.explain_overwritten_object(input, &problem.destination) {
            return found;
        }
        // A row that was in the sink and vanished was not lost on its way there.
        if step.is_none() && trace.has_deleted_row(&destination) {
            return None;
        }
        if let found @ Some(_) = self.explain_specific_loss(input, &destination, step) {
            return found;
        }
        // The same goes for a committed row that no read has seen.
        let mut effects = self.history.calls_of(input).filter(|call| call.has_effect());
        if step.is_none()
            && effects.any(|call| destination.is_written_by(call))
            && trace.arrivals(&destination).is_empty()
        {
            return None;
        }
        let Some(loss) = self.loss(input, step) else {
            let commits = step.is_some_and(|step| {
                step.input_topic().is_some() && self.baseline.commits(step.process)
            });
            return if commits { None } else { self.explain_loss_without_commit(input, step) };
        };
        self.explain_committed_loss(problem, loss)
    }

    /// Explains a loss by a bad record, a relay or a call. The offsets alone would make each of
    /// them look like an early commit.
    fn explain_specific_loss(
        &self,
        input: usize,
        destination: &Destination,
        step: Option<Step<'a>>,
    ) -> Option<Explanation> {
        let found = self
            .loss(input, step)
            .and_then(|loss| self.explain_drop_with_bad_record(&loss))
            .or_else(|| self.explain_loss_in_relay(input, step?));
        if self.history.calls.is_empty() {
            return found;
        }
        found.or_else(|| self.explain_loss_by_calls(input, destination, step))
    }

    fn explain_committed_loss(&self, problem: &Problem, mut loss: Loss<'a>) -> Option<Explanation> {
        let by = &loss.commit.by;
        let Some(fetched) =
            loss.fetches.iter().rfind(|fetch| fetch.by == *by).map(|fetch| fetch.at)
        else {
            return self.explain_unfetched(&loss);
        };
        let is_opaque = problem.destination == Destination::Sink && loss.attempts.is_empty();
        if is_opaque && let Some(batch) = self.opaque_failure(&loss, fetched) {
            loss.attempts.push(batch);
        }
        if loss.attempts.is_empty()
            && let Some(cause) = self.missing_dependency(&loss)
        {
            return explained(cause, by);
        }
        let was_tried_since = loss.attempts.last().is_some_and(|last| last.at >= fetched);
        if !was_tried_since && self.may_have_timed_out(&loss, fetched) {
            return self.explain_timeout(&loss, fetched);
        } else if !was_tried_since
            && loss.fetches.len() > 1
            && self.ignores_redeliveries(&loss, fetched)
        {
            return explained(Cause::IgnoredRedelivery, by);
        }
        match loss.attempts.last() {
            Some(last) if last.by == *by => self.explain_failed_write(&loss, last),
            Some(_) | None => self
                .explain_marker_offset(&loss)
                .or_else(|| self.explain_drop(&loss))
                .or_else(|| self.explain_unsent(&loss)),
        }
    }

    /// Returns whether the commit came much later after some time than without faults.
    fn is_commit_late(&self, loss: &Loss<'a>, since: Instant) -> bool {
        let timing = self.baseline.timing;
        loss.commit.at >= since + MIN_TIMEOUT + (timing.commit_delay + timing.gap) * 2
    }

    /// Returns whether a long fault lay between the fetch of an input and its late commit.
    fn may_have_timed_out(&self, loss: &Loss<'a>, fetched: Instant) -> bool {
        self.is_commit_late(loss, fetched)
            && self.faults(None).any(|(at, fault)| {
                fault.seconds.is_some()
                    && at <= loss.commit.at
                    && fetched + MIN_TIMEOUT <= at + fault.duration()
            })
    }

    /// Explains a loss by calls without a response. A client drops the records that expire in its
    /// queue without any request, so those have no evidence.
    fn explain_timeout(&self, loss: &Loss<'a>, fetched: Instant) -> Option<Explanation> {
        let by = &loss.commit.by;
        let calls = self.history.calls_of(loss.input).rev();
        let pending: Vec<_> = calls
            .filter(|call| call.by == *by && call.at >= fetched)
            .take_while(|call| call.executed.is_none())
            .collect();
        let is_late = self.is_commit_late(loss, pending.last()?.at);
        let has_retried =
            pending.len() > 1 || self.has_reconnected_repeatedly(loss.commit, fetched);
        let cause = if has_retried { Cause::RetriesExhausted } else { Cause::SwallowedError };
        explained(cause, by).filter(|_| is_late && !self.was_interrupted(by))
    }

    /// Returns whether the committer waited long for a send, and did not just stop before its end.
    fn has_stopped_waiting(&self, loss: &Loss<'a>) -> bool {
        let Commit { by, group, .. } = loss.commit;
        let first = loss.attempts.iter().find(|attempt| attempt.by == *by);
        let normal = &self.baseline.history;
        first.is_some_and(|first| self.is_commit_late(loss, first.at))
            && (!self.was_interrupted(by)
                || loss.step.is_some_and(|step| self.commits_after_acks(normal, &step, group)))
    }

    /// Explains a commit past an input that the committer never fetched, by where it began to read.
    fn explain_unfetched(&self, loss: &Loss<'a>) -> Option<Explanation> {
        let history = self.history;
        let Commit { by, of, group, .. } = loss.commit;
        let mut records = history.inputs[loss.input].records.iter();
        let record = records.find(|record| loss.commit.passes(record))?;
        let start = history.clients.get(by).and_then(|client| client.starts.get(of));
        let Some(start) = start.filter(|start| start.offset > record.offset) else {
            return loss.fetches.is_empty().then(|| self.explain_skip(loss, record));
        };
        if (start.is_at_end || loss.fetches.is_empty())
            && let found @ Some(_) = super::groups::after_other_group(history, loss, start.at)
        {
            return found;
        }
        if self.has_fired(Action::ExpireOffsets, Instant::ZERO..start.at) {
            let text = format!("{by} began to read {of} at offset {}", start.offset);
            let explanation = Explanation::new(Cause::ResetAfterExpiry, by);
            return (start.is_at_end || loss.fetches.is_empty())
                .then(|| explanation.with_fact(start.at, text));
        }
        let mut earlier = history.commits.iter().filter(|commit| commit.at <= start.at);
        let has_offset = earlier.any(|commit| commit.of == *of && commit.group == *group);
        // Some clients look up both ends of a partition. The end is past all fetched records.
        let is_reset = start.is_at_end || loss.fetches.is_empty();
        if is_reset && !has_offset {
            explained_with(Cause::Skipped, by, Some(Detail::NoCommittedOffset))
        } else if !is_reset && (has_offset || !history.is_member(by.process())) {
            explained(Cause::PositionBeforeAck, by)
        } else {
            None
        }
    }

    /// Explains an output that was never sent by a missing schema, table or window.
    fn missing_dependency(&self, loss: &Loss<'a>) -> Option<Cause> {
        let by = &loss.commit.by;
        let is_alive = self.stopped(by).is_none();
        if is_alive && self.during_registry_outage(loss.input) {
            Some(Cause::RegistryErrorSkipped)
        } else if is_alive && self.unread_table(loss.fetches.last()?).is_some() {
            Some(Cause::TableNotLoaded)
        } else if self.baseline.has_windows() {
            self.successor(loss.input, Some(by)).map(|_| Cause::StateLost)
        } else {
            None
        }
    }

    /// Returns a batch without tokens that failed for good between the fetch of an input and its
    /// commit, if such batches can account for the loss.
    fn opaque_failure(&self, loss: &Loss<'a>, fetched: Instant) -> Option<&'a Batch> {
        let history = self.history;
        let written: BTreeSet<u64> = (history.batches.iter())
            .filter(|batch| !batch.has_tokens && history.logged(batch) == Logged::Readable)
            .map(|batch| batch.content)
            .collect();
        let mut batches = history.batches.iter();
        let first = batches.find(|batch| {
            batch.by == loss.commit.by
                && batch.at >= fetched
                && !batch.has_tokens
                && batch.failure().is_some()
                && !written.contains(&batch.content)
        })?;
        // Without a stop, nothing else can have kept the output from being written.
        self.stopped(&loss.commit.by).is_none().then_some(first)
    }

    fn explain_failed_write(&self, loss: &Loss<'a>, last: &'a Batch) -> Option<Explanation> {
        let commit = loss.commit;
        // Defects and settings of the client come first. They lose a record however the
        // application handles errors, so advice on that would not help.
        let cause = if self.is_taken_for_retry(last) {
            Cause::SequenceReused
        } else if self.is_overtaken(last) {
            Cause::BatchNotRetried
        } else if last.transactional_id.is_some() {
            self.kind_of_loss_in_transaction(loss, last)?
        } else if self.has_too_few_acks(last) {
            Cause::Acks
        } else if last.response.is_none()
            && self.has_stopped_waiting(loss)
            && !self.may_be_relayed(loss)
        {
            if loss.has_failed_repeatedly() {
                Cause::RetriesExhausted
            } else {
                Cause::IgnoredSendTimeout
            }
        } else if self.is_dropped_in_failover(loss, last) {
            Cause::DroppedInFailover
        } else if last.failure().is_some_and(|failure| failure.at <= commit.at) {
            self.kind_of_commit_after_error(loss, last)
        } else if last.acknowledged().is_some_and(|at| at <= commit.at) || self.may_be_relayed(loss)
        {
            // The commit may be correct, so the cause is unknown.
            return None;
        } else {
            let kind = loss.step.map(|step| self.kind_of_early_commit(loss.input, &step, commit));
            let is_ignored =
                last.failure().is_some() && self.has_ignored_failure(&commit.by, last.at);
            if is_ignored && kind != Some(Cause::HighestOffset) {
                let cause = self.kind_of_commit_after_error(loss, last);
                return explained_with(cause, &commit.by, Some(Detail::AfterEarlyCommit));
            }
            kind.unwrap_or(Cause::CommitBeforeAck)
        };
        explained(cause, &commit.by)
    }

    /// Returns whether a batch was acknowledged, and is not in the log.
    fn is_discarded(&self, batch: &Batch) -> bool {
        batch.acknowledged().is_some() && self.history.logged(batch) == Logged::Absent
    }

    /// Returns whether the broker discarded a batch because an earlier one had its sequence number.
    fn is_taken_for_retry(&self, batch: &'a Batch) -> bool {
        self.is_discarded(batch)
            && self
                .same_sequence(batch)
                .any(|other| other.at < batch.at && other.result == Some(ErrorCode::None))
    }

    /// Returns whether the setting `acks` kept the producer from noticing the loss of a batch.
    pub(super) fn has_too_few_acks(&self, batch: &Batch) -> bool {
        batch.acks == Acks::None || (batch.acks == Acks::Leader && self.is_discarded(batch))
    }

    fn kind_of_loss_in_transaction(&self, loss: &Loss<'a>, last: &Batch) -> Option<Cause> {
        let commit = loss.commit;
        if self.history.end_of(last).is_some_and(|end| end.is_commit) {
            return last.failure().map(|_| Cause::CommitAfterFailedSend);
        }
        // After an abort, the application must fetch the input again.
        let was_refetched = loss.fetches.iter().filter(|fetch| fetch.by == commit.by).count() > 1;
        if was_refetched && loss.has_failed_repeatedly() {
            Some(Cause::RetriesExhausted)
        } else if commit.transactional_id.is_none() {
            Some(Cause::CommitOutsideTransaction)
        } else {
            (!was_refetched).then_some(Cause::AbortWithoutRewind)
        }
    }

    /// Returns whether a running client never retried a batch after a leader had moved.
    fn is_dropped_in_failover(&self, loss: &Loss<'a>, last: &Batch) -> bool {
        loss.attempts.len() == 1
            && last.response.is_none_or(|reply| reply.error == ErrorCode::NotLeaderOrFollower)
            && self.stopped(&loss.commit.by).is_none()
            && self.faults(None).any(|(_, fault)| fault.action.moves_leaders())
    }

    fn kind_of_commit_after_error(&self, loss: &Loss<'a>, last: &Batch) -> Cause {
        if self.was_stopped_before_retry(loss, last) {
            // The client had not reported the error, so the application cannot have ignored it.
            Cause::CommitBeforeAck
        } else if loss.has_failed_repeatedly() {
            Cause::RetriesExhausted
        } else {
            Cause::IgnoredSendError
        }
    }

    /// Returns whether the client may have been waiting for its next attempt when it was stopped.
    fn was_stopped_before_retry(&self, loss: &Loss<'a>, last: &Batch) -> bool {
        let Some(failure) = last.failure() else { return false };
        let committer = &loss.commit.by;
        let is_stopped = self.terminated(committer).is_some()
            || self.faults(Some(committer)).any(|(_, fault)| fault.action.kills());
        let has_moved_on = self.history.batches.iter().any(|later| {
            later.by == last.by
                && later.to == last.to
                && later.at > failure.at
                && later.acknowledged().is_some()
        });
        is_stopped
            && !has_moved_on
            && is_retriable(failure.error)
            && !self.has_stopped_waiting(loss)
    }

    /// Returns whether an idempotent producer dropped a batch after an error that it must retry,
    /// while a later batch that was already on its way was accepted.
    pub(super) fn is_overtaken(&self, batch: &Batch) -> bool {
        let (Some(sequence), Some(failure)) = (batch.sequence, batch.failure()) else {
            return false;
        };
        // The error is the only one, so the client has not run out of retries.
        let is_only = self.history.batches.iter().filter(|other| other.id == batch.id).count() == 1;
        let mut later = self
            .history
            .batches
            .iter()
            .filter(|other| other.to == batch.to && other.at <= failure.at);
        is_retriable(failure.error)
            && is_only
            && later.any(|other| {
                let follows = other.sequence.is_some_and(|next| {
                    (next.producer, next.epoch) == (sequence.producer, sequence.epoch)
                        && next.first > sequence.first
                });
                follows && other.acknowledged().is_some()
            })
    }

    /// Explains an input whose committer never sent its output.
    fn explain_unsent(&self, loss: &Loss<'a>) -> Option<Explanation> {
        let commit = loss.commit;
        if self.is_skipped_after_fencing(loss) {
            return explained(Cause::AbortWithoutRewind, &commit.by);
        }
        // An instance that lives on has dropped the record for a reason that the traffic hides.
        if !self.was_interrupted(&commit.by) || self.may_be_relayed(loss) {
            return None;
        }
        let is_same_process = |batch: &&Batch| batch.by.process() == commit.by.process();
        let mut normal = self.baseline.history.batches.iter().filter(is_same_process);
        let is_call = loss.step.is_some_and(|step| step.operation().is_some());
        let cause = match normal.next_back() {
            _ if self.drops_new_inputs(loss) || self.may_be_dropped_under_load(loss) => {
                return None;
            }
            Some(batch) if batch.transactional_id.is_some() && !is_call => {
                commit.transactional_id.is_none().then_some(Cause::CommitOutsideTransaction)?
            }
            _ if let Some(step) = loss.step => self.kind_of_early_commit(loss.input, &step, commit),
            Some(batch) if !batch.has_tokens => Cause::CommitBeforeAck,
            Some(_) | None => Cause::CommitBeforeProcessing,
        };
        explained(cause, &commit.by)
    }

    /// Returns whether the input was stored before its commit, in a table from which the
    /// application reads rows of unknown inputs. That commit may be correct.
    pub(super) fn may_be_relayed(&self, loss: &Loss<'a>) -> bool {
        let mut effects = self.history.calls_of(loss.input).filter(|call| call.has_effect());
        effects.any(|write| {
            write.committed <= Some(loss.commit.at)
                && self.baseline.history.calls_since_first_input().any(|read| {
                    read.is_read()
                        && !read.has_tokens()
                        && read.operation.protocol == Protocol::Store
                        && read.operation.has_same_object(&write.operation)
                })
        })
    }

    /// Returns whether the committer was fenced after its only fetch of the input, and passed the
    /// input with its next commit.
    fn is_skipped_after_fencing(&self, loss: &Loss<'a>) -> bool {
        use ErrorCode::{InvalidProducerEpoch, ProducerFenced};
        let (commit, [fetch]) = (loss.commit, &loss.fetches[..]) else { return false };
        let mut events = self.history.events_of(&commit.by, fetch.at);
        let is_fencing = |kind: &EventKind| {
            matches!(kind, EventKind::Error(_, InvalidProducerEpoch | ProducerFenced))
        };
        let Some(fenced) = events.find(|event| is_fencing(&event.kind)) else { return false };
        let next =
            self.history.commits.iter().find(|next| next.of == commit.of && next.at > fenced.at);
        commit.transactional_id.is_some() && next.is_some_and(|next| next.at == commit.at)
    }

    /// Returns whether an instance that was never stopped also lost inputs without sending them.
    fn drops_new_inputs(&self, loss: &Loss<'a>) -> bool {
        let stops = self.stops();
        self.judgment.of(Kind::Lost).any(|problem| {
            let trace = &self.history.inputs[problem.input];
            let is_alive = |fetch: &Fetch| !stops.contains(&fetch.by);
            problem.input != loss.input
                && trace.batches.is_empty()
                && matches!(&trace.fetches[..], [only] if is_alive(only))
        })
    }

    /// Returns whether the committer lost only inputs that were delivered before, and handled later
    /// ones.
    fn ignores_redeliveries(&self, loss: &Loss<'a>, fetched: Instant) -> bool {
        let history = self.history;
        let by = &loss.commit.by;
        let is_redelivered = |input: usize| {
            let fetches = history.inputs[input].fetches.iter();
            fetches.filter(|fetch| fetch.topic == loss.commit.of.topic).count() > 1
        };
        let handles_others = history.inputs.iter().skip(loss.input + 1).any(|trace| {
            matches!(&trace.fetches[..], [first, ..] if first.by == *by && first.at >= fetched)
                && (trace.records.len() > 1 || trace.has_rows())
        });
        // A stop may have cut the work short.
        self.stopped(by).is_none()
            && handles_others
            && self.judgment.of(Kind::Lost).all(|problem| is_redelivered(problem.input))
            && self.shows_duplicate_filter(loss, fetched)
    }

    /// Returns whether the committer left out inputs on which work had begun before, and repeated
    /// none. A second fetch alone shows no filter, because clients fetch ahead and discard records.
    fn shows_duplicate_filter(&self, loss: &Loss<'a>, fetched: Instant) -> bool {
        let history = self.history;
        let Commit { by, of, .. } = loss.commit;
        let missing = missing(self.baseline, history, loss.input);
        let mut has_skipped_known =
            !loss.attempts.is_empty() || history.calls_of(loss.input).any(|call| call.at < fetched);
        for (input, trace) in history.inputs.iter().enumerate() {
            let mut refetches =
                trace.fetches.iter().filter(|fetch| fetch.topic == of.topic).skip(1);
            if !refetches.any(|fetch| fetch.by == *by && fetch.at >= fetched) {
                continue;
            }
            let arrivals: Vec<Instant> =
                missing.iter().flat_map(|destination| trace.arrivals(destination)).collect();
            let was_written = arrivals.iter().any(|at| *at <= fetched);
            // A filter that knows the lost input also knows those before it.
            let is_known = was_written || (input < loss.input && trace.partition == *of);
            if is_known && arrivals.iter().any(|at| *at > fetched) {
                return false;
            }
            has_skipped_known |= was_written;
        }
        has_skipped_known
    }
}

pub const fn is_retriable(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotEnoughReplicas | ErrorCode::NotLeaderOrFollower)
}
