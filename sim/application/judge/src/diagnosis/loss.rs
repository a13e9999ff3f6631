//! The symptoms of a loss.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::time::Instant;

use super::causes::highest_offset;
use super::groups::different_groups;
use super::step::Step;
use super::symptoms::Symptoms;
use super::{Cause, Detail, Evidence, Explanation};
use crate::call::{Call, Protocol};
use crate::fault::Action;
use crate::history::{Batch, Commit, Destination, EventKind, Fetch, Logged, Name, Record, Start};
use crate::instance::Instance;
use crate::verdict::{Problem, missing};

/// A commit that is this much later than usual may have waited for a timeout.
const MIN_TIMEOUT: Duration = Duration::from_secs(8);

/// The first thing that went wrong for a lost input, among its fetch, its send and its write.
#[derive(Clone, Copy)]
pub(super) enum WrongStep {
    /// The process commits no offsets, so the traffic does not show when it was done.
    Position,
    /// The instance that committed the input never fetched it.
    Fetch,
    /// It fetched the input, and did not send the output.
    Send,
    /// It sent the output in a transaction that was not committed.
    Transaction,
    /// It sent the output, which is not in the log.
    Write,
}

/// The trace of a lost input at one step of a pipeline, from its fetches to its commit.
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

pub(super) struct MissingOutput<'a> {
    pub input: usize,
    pub output: Destination,
    /// The first step on the way there that did not write.
    pub step: Option<Step<'a>>,
}

/// The first fetch of an instance that began to read after an input, and committed past it.
pub(super) struct LateStart<'a> {
    pub commit: &'a Commit,
    pub at: Instant,
    pub offset: i64,
    /// Whether it began at the end of the partition.
    pub is_reset: bool,
    /// Whether its group had committed an offset before, and whether that has expired.
    pub has_offset: bool,
    pub has_expired: bool,
}

/// A failed send whose input was committed, and not fetched again.
pub(super) struct PassedError<'a> {
    pub batch: &'a Batch,
    is_after_commit: bool,
}

impl PassedError<'_> {
    pub fn explain(&self, cause: Cause) -> Explanation {
        let detail = self.is_after_commit.then_some(Detail::AfterEarlyCommit);
        Explanation { detail, ..Explanation::new(cause, &self.batch.by) }
    }
}

impl<'a> Loss<'a> {
    /// Returns when the committer last fetched the input.
    pub fn fetched(&self) -> Option<Instant> {
        self.fetches.iter().rfind(|fetch| fetch.by == self.commit.by).map(|fetch| fetch.at)
    }

    /// Returns the same if no output was sent after that.
    pub fn untried_since(&self) -> Option<Instant> {
        self.fetched().filter(|at| self.attempts.last().is_none_or(|last| last.at < *at))
    }

    pub fn was_refetched(&self) -> bool {
        self.fetches.iter().filter(|fetch| fetch.by == self.commit.by).count() > 1
    }

    /// Returns the last attempt, if it is by the committer.
    pub fn last_send(&self) -> Option<&'a Batch> {
        self.attempts.last().copied().filter(|last| last.by == self.commit.by)
    }

    pub(super) fn has_failed_repeatedly(&self) -> bool {
        self.attempts.iter().filter(|batch| batch.failure().is_some()).count() > 1
    }
}

impl<'a> Evidence<'a> {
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
        let records = self.history.inputs()[input].records.iter();
        let records =
            records.filter(|record| topic.is_none_or(|topic| *topic == record.partition.topic));
        // The traffic does not show which of several groups leads to the output.
        records
            .flat_map(|record| self.deciding_commits(record))
            .rfind(|commit| step.is_none_or(|step| step.process == commit.by.process()))
    }

    fn loss(&self, input: usize, step: Option<Step<'a>>) -> Option<Loss<'a>> {
        let history = self.history;
        let trace = &history.inputs()[input];
        let missing = missing(self.baseline, history, input);
        let commit = self.commit_at(input, step)?;
        let is_same_process = |instance: &Instance| instance.process() == commit.by.process();
        let attempts = history.batches_of(input).filter(|batch| {
            let topic = Destination::Topic(batch.to.topic.clone());
            // The output may also have been meant for a dead-letter topic.
            let is_unexpected = !self.baseline.expected(input).contains_key(&topic);
            let is_for_output =
                is_same_process(&batch.by) && (missing.contains(&topic) || is_unexpected);
            is_for_output && history.logged(batch) != Logged::Readable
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

    pub(super) fn loss_symptoms(&self, problem: &Problem) -> Symptoms<'a> {
        let input = problem.input;
        let output = &problem.destination;
        let step = self.failed_step(input, output);
        let destination = step.map_or_else(|| output.clone(), |step| step.destination(output));
        let of_calls = if self.history.calls().is_empty() {
            self.symptoms()
        } else {
            self.call_symptoms(input, &destination, step)
        };
        let mut symptoms = Symptoms {
            missing: Some(MissingOutput { input, output: output.clone(), step }),
            crashed: self.crashed_write(input, output),
            relay: step.and_then(|step| self.relay_loss(input, step)),
            ..of_calls
        };
        let usually_commits = step.is_some_and(|step| {
            step.input_topic().is_some() && self.baseline.commits(step.process)
        });
        match self.loss(input, step) {
            Some(loss) => self.add_committed(&mut symptoms, loss, output),
            None if usually_commits => {}
            None => self.add_uncommitted(&mut symptoms, input, step),
        }
        symptoms
    }

    fn add_committed(&self, symptoms: &mut Symptoms<'a>, mut loss: Loss<'a>, output: &Destination) {
        if let Some(fetched) = loss.fetched() {
            if *output == Destination::Sink && loss.attempts.is_empty() {
                loss.attempts.extend(self.opaque_failure(&loss, fetched));
            }
            symptoms.send = loss.last_send();
            symptoms.passed_error = symptoms.send.and_then(|send| self.passed_error(&loss, send));
        } else {
            symptoms.late_start = self.late_start(&loss);
        }
        symptoms.wrong_step = Some(self.first_wrong_step(&loss));
        symptoms.loss = Some(loss);
    }

    fn first_wrong_step(&self, loss: &Loss<'a>) -> WrongStep {
        if loss.fetched().is_none() {
            return WrongStep::Fetch;
        }
        let Some(send) = loss.last_send() else { return WrongStep::Send };
        let is_committed = self.history.end_of(send).is_some_and(|end| end.is_commit);
        if send.transactional_id.is_some() && !is_committed {
            WrongStep::Transaction
        } else {
            WrongStep::Write
        }
    }

    /// Returns whether the commit came much later after some time than without faults.
    fn is_commit_late(&self, loss: &Loss<'a>, since: Instant) -> bool {
        let timing = self.baseline.timing;
        loss.commit.at >= since + MIN_TIMEOUT + (timing.commit_delay + timing.gap) * 2
    }

    /// Returns whether a long fault lay between the fetch of an input and its late commit.
    pub(super) fn may_have_timed_out(&self, loss: &Loss<'a>, fetched: Instant) -> bool {
        self.is_commit_late(loss, fetched)
            && self.faults(None).any(|(at, fault)| {
                let is_earlier_long_fault = fault.seconds.is_some() && at <= loss.commit.at;
                is_earlier_long_fault && fetched + MIN_TIMEOUT <= at + fault.duration()
            })
    }

    /// Returns the number of calls for an input for which its committer waited in vain.
    pub(super) fn calls_timed_out(&self, loss: &Loss<'a>) -> Option<usize> {
        let by = &loss.commit.by;
        let fetched = loss.untried_since().filter(|at| self.may_have_timed_out(loss, *at))?;
        let calls = self.history.calls_of(loss.input).rev();
        let pending: Vec<_> = calls
            .filter(|call| call.by == *by && call.at >= fetched)
            .take_while(|call| call.executed.is_none())
            .collect();
        let is_late = self.is_commit_late(loss, pending.last()?.at);
        (is_late && !self.was_interrupted(by)).then_some(pending.len())
    }

    /// Returns when the committer fetched an input, if it then failed to connect to a dependency
    /// that the input needs, and committed it without a call. Such an attempt carries no token.
    pub(super) fn unreachable_since(&self, loss: &Loss<'a>) -> Option<Instant> {
        let Commit { by, at, .. } = loss.commit;
        let fetched = loss.untried_since()?;
        let lacks_call_to = |name: &Name| {
            let is_to_it = |call: &Call| {
                call.operation.dependency == *name && call.by.process() == by.process()
            };
            self.baseline_calls(loss.input).any(is_to_it)
                && !self.history.calls_of(loss.input).any(is_to_it)
        };
        let mut events = self.history.events_of(by, fetched).filter(|event| event.at <= *at);
        events
            .any(|event| matches!(&event.kind, EventKind::Unreachable(name) if lacks_call_to(name)))
            .then_some(fetched)
    }

    pub(super) fn has_send_timed_out(&self, loss: &Loss<'a>) -> bool {
        let lacks_response = loss.last_send().is_some_and(|last| last.response.is_none());
        lacks_response && self.has_stopped_waiting(loss) && !self.may_be_relayed(loss)
    }

    /// Returns whether the committer waited long for a send, and did not just stop before its end.
    pub(super) fn has_stopped_waiting(&self, loss: &Loss<'a>) -> bool {
        let Commit { by, group, .. } = loss.commit;
        let first = loss.attempts.iter().find(|attempt| attempt.by == *by);
        let normal = &self.baseline.history;
        first.is_some_and(|first| self.is_commit_late(loss, first.at))
            && (!self.was_interrupted(by)
                || loss.step.is_some_and(|step| self.commits_after_acks(normal, &step, group)))
    }

    pub(super) fn passed_record(&self, loss: &Loss<'a>) -> Option<&'a Record> {
        self.history.inputs()[loss.input].records.iter().find(|record| loss.commit.passes(record))
    }

    pub(super) fn late_start(&self, loss: &Loss<'a>) -> Option<LateStart<'a>> {
        let Commit { by, of, group, .. } = loss.commit;
        let Start { at, offset, is_at_end } = *self.history.clients.get(by)?.starts.get(of)?;
        let mut earlier = self.history.commits.iter().filter(|commit| commit.at <= at);
        (offset > self.passed_record(loss)?.offset).then(|| LateStart {
            commit: loss.commit,
            at,
            offset,
            // Some clients look up both ends of a partition. The end is past all fetched records.
            is_reset: is_at_end || loss.fetches.is_empty(),
            has_offset: earlier.any(|commit| commit.of == *of && commit.group == *group),
            has_expired: self.has_fired(Action::ExpireOffsets, Instant::ZERO..at),
        })
    }

    /// Returns a batch without tokens that failed for good between the fetch of an input and its
    /// commit, if such batches can account for the loss.
    fn opaque_failure(&self, loss: &Loss<'a>, fetched: Instant) -> Option<&'a Batch> {
        let history = self.history;
        let written: BTreeSet<u64> = (history.batches.iter())
            .filter(|batch| !batch.has_tokens && history.logged(batch) == Logged::Readable)
            .map(|batch| batch.content)
            .collect_tree();
        let mut batches = history.batches.iter();
        let first = batches.find(|batch| {
            let may_have_output =
                batch.by == loss.commit.by && batch.at >= fetched && !batch.has_tokens;
            let has_failed_for_good =
                batch.failure().is_some() && !written.contains(&batch.content);
            may_have_output && has_failed_for_good
        })?;
        // Without a stop, nothing else can have kept the output from being written.
        self.stopped(&loss.commit.by).is_none().then_some(first)
    }

    fn passed_error(&self, loss: &Loss<'a>, batch: &'a Batch) -> Option<PassedError<'a>> {
        let is_after_commit = batch.failure()?.at > loss.commit.at;
        // After an early commit, the error counts only if a later commit would not have helped.
        let is_ignored =
            self.has_ignored_failure(&batch.by, batch.at) && !self.may_be_relayed(loss);
        let counts =
            !is_after_commit || (is_ignored && highest_offset::of_commit(self, loss).is_none());
        counts.then_some(PassedError { batch, is_after_commit })
    }

    /// Returns whether a batch was acknowledged, and is not in the log.
    pub(super) fn is_discarded(&self, batch: &Batch) -> bool {
        batch.acknowledged().is_some() && self.history.logged(batch) == Logged::Absent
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

    /// Returns the last batch that the process of a commit sends without faults.
    pub(super) fn usual_batch(&self, loss: &Loss<'a>) -> Option<&'a Batch> {
        self.baseline
            .history
            .batches
            .iter()
            .rfind(|batch| batch.by.process() == loss.commit.by.process())
    }

    /// Returns whether the missing output is written in a Kafka transaction without faults.
    pub(super) fn needs_transaction(&self, loss: &Loss<'a>) -> bool {
        let is_call = loss.step.is_some_and(|step| step.operation().is_some());
        !is_call && self.usual_batch(loss).is_some_and(|batch| batch.transactional_id.is_some())
    }

    /// Returns whether the input was stored before its commit, in a table from which the
    /// application reads rows of unknown inputs. That commit may be correct.
    pub(super) fn may_be_relayed(&self, loss: &Loss<'a>) -> bool {
        let mut effects = self.history.calls_of(loss.input).filter(|call| call.has_effect());
        effects.any(|write| {
            write.committed <= Some(loss.commit.at)
                && self.baseline.history.calls_since_first_input().any(|read| {
                    let may_be_poll = read.is_read()
                        && !read.has_tokens()
                        && read.operation.protocol == Protocol::Store;
                    may_be_poll && read.operation.has_same_object(&write.operation)
                })
        })
    }
}

pub const fn is_retriable(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotEnoughReplicas | ErrorCode::NotLeaderOrFollower)
}
