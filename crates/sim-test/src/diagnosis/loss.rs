//! The conditions of the causes of a loss.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::ids::TopicName;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;

use super::{Cause, Evidence, Explanation, explained};
use crate::claim::Kind;
use crate::fault::Action;
use crate::history::{Batch, Commit, Destination, EventKind, Fetch, History, Logged, process_of};
use crate::verdict::{Problem, missing};

/// A producer sends what it has within this time, unless its requests are delayed.
const LINGER: Duration = Duration::from_millis(50);
/// The time above which the outputs of one fetch count as produced one by one.
const MAX_BATCH_SPREAD: Duration = Duration::from_millis(25);

/// The step of a pipeline at which an input was lost.
struct Loss<'a> {
    input: usize,
    /// The commit that passed the input at that step.
    commit: &'a Commit,
    /// Its deliveries to the process of that commit, until then.
    fetches: Vec<&'a Fetch>,
    /// The attempts to write the missing output.
    attempts: Vec<&'a Batch>,
    /// The topic in which that output is missing, if it has tokens.
    topic: Option<&'a TopicName>,
    is_in_sink: bool,
}

impl<'a> Evidence<'a> {
    /// Returns the first batch that has a missing output of an input without faults.
    fn baseline_batch(&self, input: usize) -> Option<&'a Batch> {
        let missing = missing(self.baseline, self.history, input);
        let mut normal = self.baseline.history.batches_of(input % self.baseline.count());
        normal.find(|it| missing.contains(&Destination::Topic(it.to.topic.clone())))
    }

    /// Returns whether the application had an input during an outage of the schema registry.
    pub(super) fn during_registry_outage(&self, input: usize) -> bool {
        let trace = &self.history.inputs[input];
        let received = trace.fetches.last().map_or(trace.written, |fetch| fetch.at);
        let mut faults = self.faults(None).peekable();
        faults.peek().is_some()
            && faults.all(|(at, fault)| {
                fault.action == Action::RegistryOutage && received <= at + fault.duration()
            })
    }

    fn loss(&self, problem: &Problem) -> Option<Loss<'a>> {
        let (history, input) = (self.history, problem.input);
        let trace = &history.inputs[input];
        let missing = missing(self.baseline, history, input);
        let normal = self.baseline_batch(input);
        let commit = trace.records.iter().rev().find_map(|record| {
            let mut commits = history.commits_past(record);
            if let Some(normal) = normal {
                commits.retain(|it| process_of(&it.by) == process_of(&normal.by));
            }
            // The traffic does not show which of several groups leads to the output.
            commits.pop()
        })?;
        let is_same_process = |instance: &str| process_of(instance) == process_of(&commit.by);
        let attempts = history.batches_of(input).filter(|batch| {
            let topic = Destination::Topic(batch.to.topic.clone());
            // The output may also have been meant for a dead-letter topic.
            let is_unexpected = !self.baseline.expected(input).contains_key(&topic);
            is_same_process(&batch.by)
                && (missing.contains(&topic) || is_unexpected)
                && history.logged(batch) != Logged::Readable
        });
        let fetches = trace.fetches.iter();
        let fetches = fetches.filter(|it| is_same_process(&it.by) && it.topic == commit.of.topic);
        Some(Loss {
            input,
            commit,
            fetches: fetches.filter(|fetch| fetch.at <= commit.at).collect(),
            attempts: attempts.collect(),
            topic: normal.map(|batch| &batch.to.topic),
            is_in_sink: problem.destination.topic().is_none(),
        })
    }

    pub(super) fn explain_loss(&self, problem: &Problem) -> Option<Explanation> {
        // A row that was in the sink and vanished was not lost on its way there.
        let trace = &self.history.inputs[problem.input];
        if trace.has_deleted_row(&problem.destination) {
            return None;
        } else if !self.history.calls.is_empty()
            && let found @ Some(_) = self.explain_loss_by_calls(problem.input, &problem.destination)
        {
            return found;
        }
        // The same goes for a committed row that no read has seen.
        if self
            .history
            .calls_of(problem.input)
            .any(|it| it.has_effect() && problem.destination.is_written_by(it))
            && trace.arrivals(&problem.destination).is_empty()
        {
            return None;
        }
        let Some(mut loss) = self.loss(problem) else {
            let normal = self.baseline_batch(problem.input);
            let commits = normal.is_some_and(|it| self.baseline.commits(process_of(&it.by)));
            let is_first_step = trace.submission.is_some() && trace.records.is_empty();
            let explanation = self.explain_loss_without_commit(problem.input, normal);
            return if !commits || is_first_step { explanation } else { None };
        };
        let by = &loss.commit.by;
        let Some(fetched) = loss.fetches.iter().rfind(|fetch| fetch.by == *by).map(|it| it.at)
        else {
            let is_skipped = self.stopped(by).is_none() || loss.fetches.is_empty();
            return if is_skipped { explained(Cause::Skipped, by) } else { None };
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
        if !was_tried_since && loss.fetches.len() > 1 && self.ignores_redeliveries(&loss, fetched) {
            return explained(Cause::IgnoredRedelivery, by);
        }
        match loss.attempts.last() {
            Some(last) if last.by == *by => self.explain_failed_write(&loss, last),
            Some(_) | None => self.explain_unsent(&loss),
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
        let is_rewritten = |batch: &Batch| {
            let mut same = history.batches.iter().filter(|it| it.content == batch.content);
            same.any(|it| history.logged(it) == Logged::Readable)
        };
        let mut batches = history.batches.iter();
        let first = batches.find(|it| {
            it.by == loss.commit.by
                && it.at >= fetched
                && !it.has_tokens
                && it.failure().is_some()
                && !is_rewritten(it)
        })?;
        // Without a stop, nothing else can have kept the output from being written.
        self.stopped(&loss.commit.by).is_none().then_some(first)
    }

    fn explain_failed_write(&self, loss: &Loss<'a>, last: &'a Batch) -> Option<Explanation> {
        let (history, commit) = (self.history, loss.commit);
        let is_discarded = last.acknowledged().is_some() && history.logged(last) == Logged::Absent;
        let mut same_sequence = self.same_sequence(last);
        let is_exhausted = loss.attempts.iter().filter(|it| it.failure().is_some()).count() > 1;
        let cause = if is_discarded
            && same_sequence.any(|it| it.at < last.at && it.result == Some(ErrorCode::None))
        {
            Cause::SequenceReused
        } else if self.is_overtaken(last) {
            Cause::BatchNotRetried
        } else if last.transactional_id.is_some() {
            let is_committed = history.end_of(last).is_some_and(|end| end.is_commit);
            let was_refetched = loss.fetches.iter().filter(|it| it.by == commit.by).count() > 1;
            match (is_committed, &commit.transactional_id) {
                (true, _) if last.failure().is_some() => Cause::CommitAfterFailedSend,
                (true, _) => return None,
                (false, _) if is_exhausted && was_refetched => Cause::RetriesExhausted,
                (false, None) => Cause::CommitOutsideTransaction,
                (false, Some(_)) if !was_refetched => Cause::AbortWithoutRewind,
                (false, Some(_)) => return None,
            }
        } else if last.acks == Acks::None || (last.acks == Acks::Leader && is_discarded) {
            Cause::Acks
        } else if loss.attempts.len() == 1
            && last.response.is_none_or(|reply| reply.error == ErrorCode::NotLeaderOrFollower)
            && self.stopped(&commit.by).is_none()
            && self.faults(None).any(|(_, fault)| fault.action.moves_leaders())
        {
            Cause::DroppedInFailover
        } else if let Some(failure) = last.failure().filter(|failure| failure.at <= commit.at) {
            let is_killed = self.faults(Some(&commit.by)).any(|(_, fault)| fault.action.kills());
            let has_moved_on = history.batches.iter().any(|later| {
                (&later.by, &later.to) == (&last.by, &last.to)
                    && later.at > failure.at
                    && later.acknowledged().is_some()
            });
            if is_killed && !has_moved_on && is_retriable(failure.error) {
                // The client may have been waiting for its next attempt.
                Cause::CommitBeforeAck
            } else if is_exhausted {
                Cause::RetriesExhausted
            } else {
                Cause::IgnoredSendError
            }
        } else if last.acknowledged().is_some_and(|at| at <= commit.at) {
            return None;
        } else {
            self.kind_of_early_commit(loss)
        };
        explained(cause, &commit.by)
    }

    /// Returns whether an idempotent producer dropped a batch after an error that it must retry,
    /// while a later batch that was already on its way was accepted.
    pub(super) fn is_overtaken(&self, batch: &Batch) -> bool {
        let (Some(sequence), Some(failure)) = (batch.sequence, batch.failure()) else {
            return false;
        };
        // The error is the only one, so the client has not run out of retries.
        let is_only = self.history.batches.iter().filter(|it| it.id == batch.id).count() == 1;
        let mut later =
            self.history.batches.iter().filter(|it| it.to == batch.to && it.at <= failure.at);
        is_retriable(failure.error)
            && is_only
            && later.any(|other| {
                let follows = other.sequence.is_some_and(|it| {
                    (it.producer, it.epoch) == (sequence.producer, sequence.epoch)
                        && it.first > sequence.first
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
        self.stopped(&commit.by)?;
        let is_same_process = |batch: &&Batch| process_of(&batch.by) == process_of(&commit.by);
        let mut normal = self.baseline.history.batches.iter().filter(is_same_process);
        let cause = match normal.next_back() {
            _ if self.drops_new_inputs(loss) => return None,
            Some(batch) if batch.transactional_id.is_some() => {
                commit.transactional_id.is_none().then_some(Cause::CommitOutsideTransaction)?
            }
            Some(batch) if batch.has_tokens && !loss.is_in_sink => self.kind_of_early_commit(loss),
            Some(batch) if !batch.has_tokens => Cause::CommitBeforeAck,
            Some(_) | None => Cause::CommitBeforeProcessing,
        };
        explained(cause, &commit.by)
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
        let next = self.history.commits.iter().find(|it| it.of == commit.of && it.at > fenced.at);
        commit.transactional_id.is_some() && next.is_some_and(|it| it.at == commit.at)
    }

    /// Returns whether an instance that was never stopped also lost inputs without sending them.
    fn drops_new_inputs(&self, loss: &Loss<'a>) -> bool {
        self.judgment.of(Kind::Lost).any(|problem| {
            let trace = &self.history.inputs[problem.input];
            let is_alive = |fetch: &Fetch| self.stopped(&fetch.by).is_none();
            problem.input != loss.input
                && trace.batches.is_empty()
                && matches!(&trace.fetches[..], [only] if is_alive(only))
        })
    }

    /// Returns whether the committer lost only inputs that were delivered before, and handled later
    /// ones.
    fn ignores_redeliveries(&self, loss: &Loss<'a>, fetched: Instant) -> bool {
        let (history, by) = (self.history, &loss.commit.by);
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
    }

    /// Narrows down a commit that came before the acknowledgment of an output.
    fn kind_of_early_commit(&self, loss: &Loss<'a>) -> Cause {
        let (normal, commit) = (&self.baseline.history, loss.commit);
        let is_early_without_faults = normal.inputs.iter().enumerate().any(|(input, trace)| {
            let commit = trace.records.first().and_then(|record| normal.commit_past(record));
            let times = commit.zip(normal.batches_of(input).next());
            times.is_some_and(|(commit, batch)| batch.at.since(commit.at) > LINGER)
        });
        let is_delayed = self
            .faults(Some(&commit.by))
            .any(|(_, fault)| fault.action.delays_output() || fault.action == Action::BrokerCrash);
        let had_time = self.stopped(&commit.by).is_some_and(|at| at.since(commit.at) > LINGER);
        let is_unprocessed = loss.attempts.is_empty() && !is_delayed;
        let is_slow = processes_slowly(normal);
        if self.commits_after_acks(loss, self.history) && self.commits_after_acks(loss, normal) {
            Cause::HighestOffset
        } else if (is_early_without_faults && is_slow) || (is_unprocessed && (is_slow || had_time))
        {
            Cause::CommitBeforeProcessing
        } else {
            Cause::CommitBeforeAck
        }
    }

    /// Returns whether each commit came after the acknowledgment for the last input that it covers.
    fn commits_after_acks(&self, loss: &Loss<'a>, history: &History) -> bool {
        let mut inputs = BTreeMap::new();
        for (input, trace) in history.inputs.iter().enumerate() {
            inputs.extend(trace.records.iter().map(|it| ((&it.partition, it.offset + 1), input)));
        }
        let commits = history.commits.iter().filter(|it| it.group == loss.commit.group);
        let each = commits.filter_map(|commit| {
            let input = *inputs.get(&(&commit.of, commit.offset))?;
            let is_same_process = |batch: &&Batch| {
                process_of(&batch.by) == process_of(&commit.by)
                    && Some(&batch.to.topic) == loss.topic
            };
            self.baseline
                .history
                .batches_of(input % self.baseline.count())
                .find(is_same_process)?;
            let mut acks =
                history.batches_of(input).filter(is_same_process).filter_map(Batch::acknowledged);
            Some(acks.any(|at| at <= commit.at))
        });
        each.min() == Some(true)
    }
}

pub const fn is_retriable(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotEnoughReplicas | ErrorCode::NotLeaderOrFollower)
}

/// Returns whether the outputs for one fetch are spread over time, as slow processing does.
fn processes_slowly(history: &History) -> bool {
    let mut sends: BTreeMap<Instant, Vec<Instant>> = BTreeMap::new();
    for (input, trace) in history.inputs.iter().enumerate() {
        if let (Some(fetch), Some(batch)) =
            (trace.fetches.first(), history.batches_of(input).next())
        {
            sends.entry(fetch.at).or_default().push(batch.at);
        }
    }
    let is_spread = |times: &&Vec<Instant>| {
        let span = times.iter().min().zip(times.iter().max());
        span.is_some_and(|(first, last)| last.since(*first) > MAX_BATCH_SPREAD)
    };
    2 * sends.values().filter(is_spread).count() > sends.len()
}
