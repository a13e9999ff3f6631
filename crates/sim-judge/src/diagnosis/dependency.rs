//! The conditions of the causes that lie between Kafka and a database, an API or another store.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use seedlog::message::produce::Acks;
use seedlog::time::Instant;
use seedlog_catalog::stores::S3;

use super::step::{Step, is_poll};
use super::{Cause, Detail, Evidence, Explanation, explained, explained_with};
use crate::call::{Access, Call, Operation, Protocol, TableName};
use crate::claim::Kind;
use crate::event::EventKind;
use crate::history::{Batch, Commit, Destination, History, Name, Submission, Trace};
use crate::instance::Instance;
use crate::verdict::{Problem, unfinished};

/// When an instance declared an input done, with a commit or a response.
struct Completion<'a> {
    at: Instant,
    by: &'a Instance,
    /// `None` for a response.
    commit: Option<&'a Commit>,
}

/// Returns the committed call that deleted or marked the outbox row of an input.
pub fn outbox_removal(history: &History, input: usize) -> Option<&Call> {
    let poll = history.calls_of(input).rfind(|call| is_poll(history, call, input))?;
    let later = history.calls.iter().filter(|call| call.by == poll.by && call.at >= poll.at);
    later.filter(|call| call.has_effect()).find(|call| {
        matches!(call.operation.access, Access::Delete | Access::Update)
            && call.operation.has_same_object(&poll.operation)
            && (call.inputs.is_empty() || call.inputs.contains(&input))
    })
}

/// Returns whether a step gets an input from its sender, and not from a topic or an outbox.
fn is_first_step(trace: &Trace, step: Option<Step<'_>>) -> bool {
    step.is_none_or(|step| {
        !step.is_relay()
            && !trace.fetches.iter().any(|fetch| step.input_topic() == Some(&fetch.topic))
    })
}

/// Explains a request that has failed halfway, which nothing repeats. One transaction can prevent
/// that only if all its writes go to one database.
fn kind_of_partial_request(trace: &Trace, destination: &Destination, calls: &[&Call]) -> Cause {
    let is_in_database = destination.table().is_some()
        && trace.records.is_empty()
        && calls.iter().all(|call| call.operation.dependency == destination.location());
    if is_in_database { Cause::SplitTransaction } else { Cause::DualWrite }
}

fn is_stream_acknowledgment(call: &Call) -> bool {
    &*call.operation.verb == "XACK" && call.executed.is_some()
}

/// Returns whether a call has the ID that `XADD` has returned for an input, or that ID is unknown.
fn may_name_entry(history: &History, call: &Call, input: usize) -> bool {
    let additions = history.calls_of(input).filter(|other| &*other.operation.verb == "XADD");
    let ids = Vec::from_iter(additions.flat_map(|addition| addition.received.values()));
    ids.is_empty() || call.sent.values().any(|field| ids.contains(&field))
}

pub fn is_command(call: &Call) -> bool {
    call.operation.product().is_some_and(|product| !product.is_relational())
}

/// Returns whether one operation of an instance failed in several transactions.
fn has_failed_repeatedly(calls: &[&Call], instance: &Instance) -> bool {
    let failed = calls.iter().filter(|call| call.by == *instance && call.failure.is_some());
    failed.clone().any(|call| {
        let same = failed.clone().filter(|other| other.operation == call.operation);
        let attempts: BTreeSet<u64> = same.map(|other| other.transaction).collect();
        // The drivers of stores without SQL repeat a command once by themselves.
        attempts.len() > 1 + usize::from(is_command(call))
    })
}

/// Explains an output that a redelivery left out because it found an earlier write.
fn explain_marker(marker: &Call, destination: &Destination, step: Option<Step<'_>>) -> Explanation {
    let is_in_database = marker.operation.protocol == Protocol::Store;
    let is_result = is_in_database && marker.expiry.is_none();
    if is_result && matches!(destination, Destination::Topic(_) | Destination::Route(_)) {
        return Explanation::at_call(Cause::DualWrite, marker);
    }
    let detail = step
        .and_then(|step| step.operation())
        .filter(|work| is_in_database && work.dependency == marker.operation.dependency)
        .map(|work| Detail::SkippedWrite { marker: marker.operation.clone(), work: work.clone() });
    let store = destination.table().map(|table| TableName::parse(table).product);
    Explanation {
        detail,
        store,
        ..Explanation::new(Cause::MarkerInSeparateTransaction, &marker.by)
    }
}

impl<'a> Evidence<'a> {
    pub(super) fn baseline_calls(&self, input: usize) -> impl DoubleEndedIterator<Item = &'a Call> {
        self.baseline.history.calls_of(self.normal_input(input))
    }

    fn completion(&self, input: usize, step: Option<Step<'a>>) -> Option<Completion<'a>> {
        if let Some(commit) = self.commit_at(input, step) {
            return Some(Completion { at: commit.at, by: &commit.by, commit: Some(commit) });
        }
        let submission = self.history.inputs[input].submission.as_ref()?;
        let Submission::Accepted { at, by: Some(by) } = submission else { return None };
        let is_responder = step.is_none_or(|step| step.process == by.process() && !step.is_relay());
        is_responder.then_some(Completion { at: *at, by, commit: None })
    }

    /// Returns the calls for an input since it reached a step.
    fn calls_at(&self, input: usize, step: Option<Step<'a>>) -> Vec<&'a Call> {
        let topic = step.and_then(|step| step.input_topic());
        let mut fetches = self.history.inputs[input].fetches.iter();
        let fetch = fetches.find(|fetch| Some(&fetch.topic) == topic);
        let normal: Vec<&Call> = self.baseline_calls(input).collect();
        self.history
            .calls_of(input)
            .filter(|call| fetch.is_none_or(|fetch| fetch.at <= call.at))
            .filter(|call| step.is_none_or(|step| step.process == call.by.process()))
            .filter(|call| !self.locks.is_used_by(call) || call.failure.is_some())
            // The application may also log that it skips the input.
            .filter(|call| {
                normal.iter().any(|usual| usual.operation.has_same_object(&call.operation))
            })
            .collect()
    }

    /// Explains a missing output by the calls for its input.
    pub(super) fn explain_loss_by_calls(
        &self,
        input: usize,
        destination: &Destination,
        step: Option<Step<'a>>,
    ) -> Option<Explanation> {
        let history = self.history;
        let trace = &history.inputs[input];
        let calls = self.calls_at(input, step);
        let sent =
            history.batches_of(input).rfind(|batch| Some(&batch.to.topic) == destination.topic());
        let write = history.calls_of(input).rfind(|call| match step {
            Some(step) => step.is_attempted_by(call),
            None => destination.is_written_by(call),
        });
        let conflict = calls.last().copied().filter(|call| call.has_key_conflict);
        if sent.is_some_and(|batch| self.is_lost_by_producer(batch)) {
            return None;
        } else if let Some(call) = conflict.or(write).or(calls.last().copied())
            && let Some(cause) = self.misused_key(call, input)
        {
            return explained(cause, &call.by);
        } else if let Some(read) = self.unclaimed_read(input, step) {
            return Some(Explanation::at_call(Cause::PendingEntryNotClaimed, read));
        } else if let Some(removal) = outbox_removal(history, input)
            && step.is_none_or(|step| step.input_topic().is_none())
            && self.is_relayed(input, destination)
        {
            return explained(self.kind_of_early_removal(input, destination, removal), &removal.by);
        }
        if trace.failure().is_some() && is_first_step(trace, step) {
            let cause = kind_of_partial_request(trace, destination, &calls);
            return Some(Explanation::at_call(cause, calls.first()?));
        }
        let done = self.completion(input, step)?;
        let attempted = sent.map(|batch| batch.at).or(write.map(|call| call.at));
        if let found @ Some(_) = self.explain_by_store(input, step, write, &done) {
            return found;
        } else if let Some(marker) = self.blocking_marker(&calls, destination, attempted, &done) {
            return Some(explain_marker(marker, destination, step));
        } else if sent.is_some() {
            return None;
        }
        let is_unwritten = match step {
            Some(step) => step.operation().is_some(),
            None => destination.topic().is_none() && !write.is_some_and(Call::has_effect),
        };
        self.explain_completion(input, step, &done, is_unwritten)
    }

    /// Returns the read with which an instance took an entry of a Redis stream, if it then stopped
    /// without an acknowledgment, and no instance read that entry again.
    fn unclaimed_read(&self, input: usize, step: Option<Step<'a>>) -> Option<&'a Call> {
        let history = self.history;
        let read = history.calls_of(input).rfind(|call| call.has_polled(input))?;
        let mut later = history.calls.iter().filter(|call| call.by == read.by && call.at > read.at);
        let mut normal = self.baseline.history.calls.iter();
        // Without any XACK, the reader may use NOACK, which leaves nothing pending.
        let is_pending = &*read.operation.verb == "XREADGROUP"
            && normal.any(is_stream_acknowledgment)
            && !later
                .any(|call| is_stream_acknowledgment(call) && may_name_entry(history, call, input));
        (is_pending && step?.is_relay() && self.was_interrupted(&read.by)).then_some(read)
    }

    /// Returns whether a batch got no error that the application could see. No call explains that.
    fn is_lost_by_producer(&self, batch: &Batch) -> bool {
        batch.acks == Acks::None || batch.acknowledged().is_some() || self.is_overtaken(batch)
    }

    /// Explains an outbox row that was deleted or marked although its output is missing.
    fn kind_of_early_removal(
        &self,
        input: usize,
        destination: &Destination,
        removal: &Call,
    ) -> Cause {
        // Without faults, a later write marks the row, so this one has only claimed it.
        let table = Destination::Table(removal.operation.object.clone());
        if unfinished(self.baseline, self.history, input, &table).is_some() {
            return Cause::Unknown;
        }
        match destination {
            Destination::Table(_) => Cause::MarkerInSeparateTransaction,
            Destination::Topic(_) | Destination::Route(_) | Destination::Sink => {
                Cause::OutboxRemovedBeforeAck
            }
        }
    }

    /// Explains the loss of an object that a later one with its key has replaced.
    pub(super) fn explain_overwritten_object(
        &self,
        input: usize,
        destination: &Destination,
    ) -> Option<Explanation> {
        let is_put = |call: &&Call| {
            call.operation.product() == Some(&S3)
                && call.operation.access == Access::Insert
                && call.has_effect()
                && destination.is_written_by(call)
        };
        let own = self.history.calls_of(input).rfind(is_put)?;
        // The first value of a request is the key of its object.
        let later = self.history.calls.iter().filter(is_put).find(|call| {
            call.committed >= own.committed
                && call.keys.first() == own.keys.first()
                && !call.inputs.contains(&input)
        })?;
        let text = format!("{} replaced that object with one that does not have it", later.by);
        Some(
            Explanation::at_call(Cause::OverwrittenObject, later).with_fact(later.committed?, text),
        )
    }

    /// Explains a loss by a lock, or by how the missing `write` was sent.
    fn explain_by_store(
        &self,
        input: usize,
        step: Option<Step<'a>>,
        write: Option<&Call>,
        done: &Completion<'a>,
    ) -> Option<Explanation> {
        let mut calls = self.history.calls_of(input);
        let last = calls.rfind(|call| call.by == *done.by && call.at <= done.at && !call.is_nested);
        last.and_then(|last| self.explain_taken_lock(input, last))
            .or_else(|| self.explain_partial_retry(write?))
            .or_else(|| self.explain_unacknowledged(input, step?))
    }

    /// Explains why an instance finished an input without its output. `is_unwritten` says that the
    /// output is a call that never took effect.
    fn explain_completion(
        &self,
        input: usize,
        step: Option<Step<'a>>,
        done: &Completion<'a>,
        is_unwritten: bool,
    ) -> Option<Explanation> {
        let history = self.history;
        let failed = self.last_failure(input, done, step);
        // A client that closes may commit what it has fetched, although the error was not ignored.
        let is_interrupted = self.was_interrupted(done.by);
        let failure = failed.and_then(|call| call.failure.as_ref());
        // After SIGTERM, it makes no further call, and only the rest of this input shows that.
        let has_finished =
            failure.zip(self.terminated(done.by)).is_some_and(|(failure, signal)| {
                let later = failure.at.max(signal)..=done.at;
                history
                    .batches_of(input)
                    .any(|batch| batch.by == *done.by && later.contains(&batch.at))
            });
        let has_continued = !is_interrupted
            || has_finished
            || history.calls.iter().any(|call| call.by == *done.by && call.at > done.at);
        let is_skipped = has_continued && failure.is_some_and(|failure| failure.at <= done.at);
        let Some(commit) = done.commit else {
            if is_skipped {
                let detail = Some(Detail::SuccessResponse);
                let general = explained_with(Cause::SwallowedError, done.by, detail)?;
                return Some(general.narrowed_to(self.explain_unrepeated(failed?)));
            }
            let is_early = is_unwritten
                && (failed.is_some() || is_interrupted)
                && self.baseline_calls(input).next().is_some();
            return if is_early { explained(Cause::ResponseBeforeAck, done.by) } else { None };
        };
        let Some(failed) = failed else {
            let detail = self.closed_while_idle(input, commit).filter(|_| !is_interrupted)?;
            return explained_with(Cause::SwallowedError, done.by, Some(detail));
        };
        // Other workers go on while the one whose call failed stops the process.
        let is_overtaken = is_unwritten
            && (is_interrupted || !is_skipped)
            && step.is_some_and(|step| self.commits_highest_offset(&step, commit));
        let cause = if is_overtaken {
            Cause::HighestOffset
        } else if !is_skipped && is_unwritten && self.has_ignored_failure(done.by, failed.at) {
            let has_retried = has_failed_repeatedly(&self.calls_at(input, step), done.by);
            let cause = if has_retried { Cause::RetriesExhausted } else { Cause::SwallowedError };
            return explained_with(cause, done.by, Some(Detail::AfterEarlyCommit));
        } else if !is_skipped {
            is_unwritten.then_some(Cause::CommitBeforeProcessing)?
        } else if has_failed_repeatedly(&self.calls_at(input, step), done.by)
            || self.has_reconnected_repeatedly(commit, failed.at)
        {
            Cause::RetriesExhausted
        } else {
            let general = Explanation::new(Cause::SwallowedError, done.by);
            return Some(general.narrowed_to(self.explain_unrepeated(failed)));
        };
        explained(cause, done.by)
    }

    /// Returns whether an instance made more attempts to connect before a commit than it lost
    /// inputs. Such attempts carry no token.
    pub(super) fn has_reconnected_repeatedly(&self, commit: &Commit, since: Instant) -> bool {
        let attempts = self.history.events_of(&commit.by, since).filter(|event| {
            event.at <= commit.at && matches!(event.kind, EventKind::Unreachable(_))
        });
        attempts.count() > self.judgment.of(Kind::Lost).count()
    }

    /// Names the dependency that got no call for an input, right after it had closed an idle
    /// connection. A call on a closed connection never reaches the proxy.
    fn closed_while_idle(&self, input: usize, commit: &Commit) -> Option<Detail> {
        let history = self.history;
        let faults = self.faults(None).map(|(at, _)| at);
        let last_fault = faults.filter(|at| *at <= commit.at).max()?;
        history.events_of(&commit.by, last_fault).find_map(|event| {
            let EventKind::IdleClosed(name) = &event.kind else { return None };
            let is_to_it = |call: &Call| call.operation.dependency == *name;
            let is_explained = event.at <= history.inputs[input].written
                && self.baseline_calls(input).next().is_some_and(is_to_it)
                && !history.calls_of(input).any(is_to_it);
            is_explained.then(|| Detail::IdleConnection(name.clone()))
        })
    }

    /// Returns whether an output follows a poll of its input without faults.
    fn is_relayed(&self, input: usize, destination: &Destination) -> bool {
        let normal = self.normal_input(input);
        let arrivals = self.baseline.history.inputs[normal].arrivals(destination);
        let poll =
            self.baseline_calls(input).find(|call| is_poll(&self.baseline.history, call, normal));
        poll.is_some_and(|poll| arrivals.iter().all(|at| *at >= poll.at))
    }

    /// Explains a call that an API ignored or rejected because it knew the idempotency key.
    fn misused_key(&self, call: &Call, input: usize) -> Option<Cause> {
        let key = call.idempotency_key?;
        let first = self.history.calls.iter().find(|other| {
            other.idempotency_key == Some(key)
                && other.operation == call.operation
                && other.at < call.at
                && other.has_effect()
        })?;
        if first.inputs.contains(&input) {
            call.has_key_conflict.then_some(Cause::IdempotencyBodyChanged)
        } else {
            (call.has_key_conflict || call.rows == Some(0)).then_some(Cause::IdempotencyKeyReused)
        }
    }

    /// Returns a write that a later attempt for the same input found, and then went no further.
    fn blocking_marker(
        &self,
        calls: &[&'a Call],
        destination: &Destination,
        attempted: Option<Instant>,
        done: &Completion<'_>,
    ) -> Option<&'a Call> {
        let own = calls.iter().rev().filter(|call| call.by == *done.by && call.at <= done.at);
        // Writes to other places may follow the check.
        let refused = own.clone().find(|call| !call.has_effect() || call.failure.is_some());
        let refused = refused.filter(|call| {
            let mut events = self.history.events_of(done.by, call.at);
            !events
                .any(|event| event.at <= done.at && matches!(event.kind, EventKind::Unreachable(_)))
        });
        own.take(1)
            .chain(refused)
            .find_map(|check| self.marker_found_by(check, calls, destination, attempted))
    }

    fn marker_found_by(
        &self,
        check: &Call,
        calls: &[&'a Call],
        destination: &Destination,
        attempted: Option<Instant>,
    ) -> Option<&'a Call> {
        // A violated unique constraint is also a way to find a duplicate.
        let has_result = check.executed.is_some()
            && check.failure.as_ref().is_none_or(|failure| failure.error.is_unique_violation());
        let mut earlier = calls.iter().filter(|call| call.at < check.at);
        // The later attempt may look at the row with further statements.
        let mut same = calls.iter().filter(|call| call.operation.has_same_object(&check.operation));
        let is_repeated = same.any(|repeat| {
            (repeat.at == check.at || !repeat.has_effect())
                && earlier.clone().any(|call| {
                    call.operation == repeat.operation
                        && call.at < repeat.at
                        && (repeat.at == check.at || call.by != repeat.by || !call.is_read())
                })
        });
        let marker = earlier.find(|call| {
            call.has_effect()
                && call.operation.has_same_object(&check.operation)
                && call.operation.protocol != Protocol::Http
                && !self.history.calls.iter().any(|work| {
                    work.transaction == call.transaction
                        && work.operation != call.operation
                        && destination.is_written_by(work)
                })
        });
        let is_final = attempted
            .is_none_or(|at| at < check.at || (at == check.at && !check.is_change()))
            && !self.was_interrupted(&check.by);
        if has_result && is_repeated && is_final { marker.copied() } else { None }
    }

    /// Returns the failed call that ended the last attempt to process an input.
    fn last_failure(
        &self,
        input: usize,
        done: &Completion<'_>,
        step: Option<Step<'a>>,
    ) -> Option<&'a Call> {
        let history = self.history;
        let trace = &history.inputs[input];
        let fetch = trace.fetches.iter().rfind(|fetch| {
            fetch.by == *done.by
                && fetch.at <= done.at
                && done.commit.is_some_and(|commit| commit.of.topic == fetch.topic)
        });
        let since = fetch.map_or(trace.written, |fetch| fetch.at);
        let calls = history.calls.iter().filter(|call| call.by == *done.by && call.at >= since);
        let mut calls = calls.filter(|call| {
            call.inputs.contains(&input) || (call.inputs.is_empty() && call.at <= done.at)
        });
        let retries = calls.clone();
        calls.rfind(|call| {
            let is_retry = |other: &Call| {
                other.operation == call.operation && other.at > call.at && other.failure.is_none()
            };
            // A lookup may get 404 without faults too.
            let is_usual = |other: &Call| {
                other.operation == call.operation
                    && other.failure.iter().zip(&call.failure).any(|(a, b)| a.error == b.error)
            };
            // If the step is unfinished, a later call of its kind was for another row.
            let is_missing = step.is_some_and(|step| step.is_attempted_by(call));
            call.failure.is_some()
                && (call.inputs.is_empty() || is_missing || !retries.clone().any(is_retry))
                && !self.baseline.history.calls.iter().any(is_usual)
        })
    }

    /// Explains too many rows or calls for an input.
    pub(super) fn explain_duplicate_by_calls(&self, problem: &Problem) -> Option<Explanation> {
        let Problem { input, destination, .. } = problem;
        let effects = self.history.calls_of(*input).filter(|call| call.has_effect());
        let mut writes: Vec<&Call> = effects.collect();
        if writes.iter().any(|call| destination.is_written_by(call)) {
            writes.retain(|call| destination.is_written_by(call));
        }
        let normal = |operation: &Operation| {
            self.baseline_calls(*input).filter(|call| call.operation == *operation).count()
        };
        let all = writes.clone();
        writes.retain(|call| {
            let same = all.iter().filter(|other| other.operation == call.operation);
            same.count() > normal(&call.operation)
        });
        let last = *writes.iter().max_by_key(|call| call.committed)?;
        let cause = match destination {
            Destination::Topic(_) => return None,
            Destination::Route(_) if writes.iter().all(|write| write.idempotency_key.is_some()) => {
                Cause::IdempotencyKeyChanged
            }
            Destination::Route(route)
                if matches!(&*route.verb, "PUT" | "DELETE")
                    && writes.iter().any(|call| call.sent != last.sent) =>
            {
                let detail = Some(Detail::DifferentRequest);
                return explained_with(Cause::RetryWithoutIdempotencyKey, &last.by, detail);
            }
            Destination::Route(_) if last.is_bulk_item => {
                return explained_with(
                    Cause::NonIdempotentWrite,
                    &last.by,
                    Some(Detail::RepeatedItem),
                );
            }
            Destination::Route(_) => Cause::RetryWithoutIdempotencyKey,
            Destination::Table(_) | Destination::Sink => {
                return Some(self.explain_repetition(*input, last));
            }
        };
        explained(cause, &last.by)
    }

    /// Explains why the work for an input was done again with a call.
    fn explain_repetition(&self, input: usize, last: &Call) -> Explanation {
        let special =
            self.explain_expired_lock(last).or_else(|| self.explain_by_versions(input, last));
        Explanation::at_call(self.kind_of_repetition(input, last), last).narrowed_to(special)
    }

    /// Explains a write that the other version of the application had already made.
    fn explain_by_versions(&self, input: usize, last: &Call) -> Option<Explanation> {
        let history = self.history;
        let mut writes = history.calls_of(input).filter(|call| call.has_effect());
        let first = writes.find(|call| call.operation == last.operation)?;
        (history.is_upgraded(&first.by) != history.is_upgraded(&last.by))
            .then(|| Explanation::new(Cause::IncompatibleVersions, &last.by))
    }

    /// Explains repeated work whose marker was written, and was gone at the next delivery.
    pub(super) fn explain_forgotten_marker(
        &self,
        input: usize,
        output: &Destination,
    ) -> Option<Explanation> {
        let marker = self
            .explain_expired_marker(input, output)
            .or_else(|| self.explain_unlogged_marker(input))?;
        Some(Explanation { input: Some(input), ..marker })
    }

    fn kind_of_repetition(&self, input: usize, last: &Call) -> Cause {
        let usual: Vec<&Call> =
            self.baseline_calls(input).filter(|call| !self.locks.is_used_by(call)).collect();
        // Without faults, the application looks for a marker, does the work, and then writes it.
        let check = usual.iter().find(|call| call.is_read() && !call.inputs.is_empty());
        let marker = usual.iter().rfind(|call| call.has_effect());
        let is_separate = check.zip(marker).is_some_and(|(check, marker)| {
            let mut calls = self.baseline.history.calls.iter();
            check.operation.has_same_object(&marker.operation)
                && calls.any(|work| {
                    (check.at..marker.at).contains(&work.at)
                        && (work.inputs.is_empty() || work.inputs == marker.inputs)
                        && (&work.by, work.has_effect()) == (&marker.by, true)
                        && work.transaction != marker.transaction
                        && !self.locks.is_used_by(work)
                })
        });
        // An instance did the work after another had, although its check came before that.
        let calls = || self.history.calls_of(input).filter(|call| !self.locks.is_used_by(call));
        let checked = calls().rfind(|call| call.by == last.by && call.is_read());
        let is_race = checked.is_some_and(|check| {
            calls().any(|call| {
                call.by != last.by && call.has_effect() && call.committed > check.executed
            })
        });
        if is_separate {
            Cause::MarkerInSeparateTransaction
        } else if is_race {
            Cause::Zombie
        } else {
            Cause::NonIdempotentWrite
        }
    }

    /// Explains wrong rows in a table, or a failed check, where no token shows the affected input.
    pub(super) fn explain_table(&self, table: Option<&Name>) -> Option<Explanation> {
        if let found @ Some(_) = self.explain_state_after_crash(table) {
            return found;
        } else if let Some(race) = self.race(table) {
            let general = race.explain(self.history, Cause::LostUpdate);
            return Some(general.narrowed_to(self.explain_expired_lock(race.write)));
        }
        let history = self.history;
        let normal = &self.baseline.history;
        let work = normal.calls.iter().filter(|call| !self.locks.is_used_by(call));
        let operations: BTreeSet<&Operation> = work.map(|call| &call.operation).collect();
        let mut operations = operations.into_iter().filter(|operation| {
            operation.protocol == Protocol::Store
                && table.is_none_or(|table| operation.is_on_table(table))
        });
        operations.find_map(|operation| {
            let count = |run: &History| {
                let calls = run.calls_since_first_input();
                calls.filter(|call| call.operation == *operation && call.has_effect()).count()
            };
            // Only a fixed number of writes for each input shows whether one is missing.
            let each = Some(count(normal) / normal.inputs.len())
                .filter(|each| *each > 0 && each * normal.inputs.len() == count(normal))?;
            let destination = Destination::Table(operation.object.clone());
            match count(history).cmp(&(each * history.inputs.len())) {
                Ordering::Greater if let found @ Some(_) = super::groups::of_any_input(history) => {
                    found
                }
                Ordering::Greater => {
                    let general =
                        Explanation { store: operation.product(), ..self.explain_extra_write()? };
                    let mut inputs = self.interrupted_inputs();
                    Some(general.narrowed_to(
                        inputs.find_map(|input| self.explain_forgotten_marker(input, &destination)),
                    ))
                }
                Ordering::Less => self.explain_missing_write(&destination),
                Ordering::Equal => None,
            }
        })
    }

    /// Explains a wrong row of an input for which one of the usual writes never took effect.
    pub(super) fn explain_unfinished_row(
        &self,
        input: usize,
        table: &Destination,
    ) -> Option<Explanation> {
        let step = self.failed_step(input, table)?;
        self.explain_loss_by_calls(input, &step.destination(table), Some(step))
    }

    /// Returns the inputs for which a transaction failed or was repeated, the latest first.
    fn interrupted_inputs(&self) -> impl Iterator<Item = usize> {
        let evidence = *self;
        (0..self.history.inputs.len()).rev().filter(move |input| {
            evidence.history.calls_of(*input).count() != evidence.baseline_calls(*input).count()
                || evidence.history.calls_of(*input).any(|call| call.failure.is_some())
        })
    }

    fn explain_extra_write(&self) -> Option<Explanation> {
        let history = self.history;
        if let Some(input) = self.interrupted_inputs().next() {
            let last = history.calls_of(input).rfind(|call| !self.locks.is_used_by(call));
            let explanation =
                self.explain_repetition(input, last.or(history.calls_of(input).next_back())?);
            return Some(Explanation { input: Some(input), ..explanation });
        }
        let retried = history.calls.iter().find(|call| call.has_effect() && call.failure.is_some());
        let refetch = history.inputs.iter().find_map(|trace| trace.fetches.get(1));
        explained(
            Cause::NonIdempotentWrite,
            retried.map(|call| &call.by).or(refetch.map(|fetch| &fetch.by))?,
        )
    }

    fn explain_missing_write(&self, destination: &Destination) -> Option<Explanation> {
        let history = self.history;
        // Inputs that were finished before the fault are rightly skipped, so only the last counts.
        if let Some(input) = self.interrupted_inputs().next()
            && let Some(explanation) = self.explain_loss_by_calls(input, destination, None)
        {
            return Some(Explanation { input: Some(input), ..explanation });
        }
        let mut calls = history.calls.iter().filter(|call| destination.is_written_by(call));
        let unfinished = calls.find(|call| call.committed.is_none())?;
        if !self.was_interrupted(&unfinished.by) {
            unfinished.failure.as_ref()?;
            let special = self
                .explain_partial_retry(unfinished)
                .or_else(|| self.explain_unrepeated(unfinished));
            return Some(
                Explanation::new(Cause::SwallowedError, &unfinished.by).narrowed_to(special),
            );
        }
        let mut commits = history.commits.iter().filter(|commit| commit.by == unfinished.by);
        let is_passed = commits.any(|commit| commit.at > unfinished.at);
        if is_passed { explained(Cause::CommitBeforeProcessing, &unfinished.by) } else { None }
    }
}
