//! The symptoms in the calls to a database, an API or another store.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;

use super::duplicate::RepeatedWork;
use super::step::{Step, is_poll};
use super::symptoms::Symptoms;
use super::{Cause, Detail, Evidence, Explanation};
use crate::call::{Access, Call, Operation, Protocol};
use crate::history::{Batch, Commit, Destination, EventKind, History, Name, Submission, Trace};
use crate::instance::Instance;
use crate::verdict::Problem;

/// When an instance declared an input done, with a commit or a response.
#[derive(Clone, Copy)]
pub(super) struct Completion<'a> {
    pub at: Instant,
    pub by: &'a Instance,
    /// `None` for a response.
    pub commit: Option<&'a Commit>,
}

/// The calls for an input since it reached the step that lost it.
pub(super) struct LostCalls<'a> {
    pub input: usize,
    pub step: Option<Step<'a>>,
    pub destination: Destination,
    pub calls: Vec<&'a Call>,
    /// The last attempt to write the output.
    pub write: Option<&'a Call>,
    /// Whether the input is a request that has failed halfway, which nothing repeats.
    pub is_failed_request: bool,
    pub done: Option<Completion<'a>>,
}

/// A call with the idempotency key of an earlier one.
pub(super) struct KnownKey<'a> {
    pub call: &'a Call,
    pub is_of_same_input: bool,
}

/// An input that was declared done, and whose missing output was never sent to Kafka.
#[derive(Clone, Copy)]
pub(super) struct Unwritten<'a> {
    pub input: usize,
    pub step: Option<Step<'a>>,
    pub done: Completion<'a>,
    /// The call that ended the last attempt.
    pub failed: Option<&'a Call>,
    /// Whether the output is a call that never took effect.
    pub is_unwritten: bool,
    /// Whether the instance got that failure first, and went on.
    pub is_skipped: bool,
}

/// The same if a call has failed, and the input was committed.
pub(super) struct FailedCall<'a> {
    pub input: usize,
    pub step: Option<Step<'a>>,
    pub commit: &'a Commit,
    pub at: Instant,
    pub is_unwritten: bool,
    pub is_skipped: bool,
}

impl<'a> FailedCall<'a> {
    fn new(unwritten: Unwritten<'a>) -> Option<FailedCall<'a>> {
        let Unwritten { input, step, done, failed, is_unwritten, is_skipped } = unwritten;
        Some(FailedCall {
            input,
            step,
            commit: done.commit?,
            at: failed?.at,
            is_unwritten,
            is_skipped,
        })
    }

    /// Returns `None` if a later commit would have been enough to repeat the call.
    pub(super) fn explain_if_ignored(
        &self,
        evidence: &Evidence<'_>,
        cause: Cause,
    ) -> Option<Explanation> {
        let found = Explanation::new(cause, &self.commit.by);
        if self.is_skipped {
            return Some(found);
        }
        let is_ignored =
            self.is_unwritten && evidence.has_ignored_failure(&self.commit.by, self.at);
        is_ignored.then(|| found.with_detail(Detail::AfterEarlyCommit))
    }
}

/// The calls to an API that have taken effect for one input, if there are too many.
pub(super) struct RepeatedRequests<'a> {
    pub route: Operation,
    pub all: Vec<&'a Call>,
    pub last: &'a Call,
}

/// The last call with which the work for an input was done again in a store.
pub(super) struct RepeatedCall<'a> {
    pub input: usize,
    pub last: &'a Call,
}

/// Returns the committed call that deleted or marked the outbox row of an input.
pub fn outbox_removal(history: &History, input: usize) -> Option<&Call> {
    let poll = history.calls_of(input).rfind(|call| is_poll(history, call, input))?;
    let later = history.calls().iter().filter(|call| call.by == poll.by && call.at >= poll.at);
    later.filter(|call| call.has_effect()).find(|call| {
        let changes_outbox = matches!(call.operation.access, Access::Delete | Access::Update)
            && call.operation.has_same_object(&poll.operation);
        let may_be_for_input = call.inputs.is_empty() || call.inputs.contains(&input);
        changes_outbox && may_be_for_input
    })
}

/// Returns whether a step gets an input from its sender, and not from a topic or an outbox.
fn is_first_step(trace: &Trace, step: Option<Step<'_>>) -> bool {
    step.is_none_or(|step| {
        !step.is_relay()
            && !trace.fetches.iter().any(|fetch| step.input_topic() == Some(&fetch.topic))
    })
}

pub fn is_command(call: &Call) -> bool {
    call.operation.product().is_some_and(|product| !product.is_relational())
}

impl<'a> Evidence<'a> {
    pub(super) fn baseline_calls(&self, input: usize) -> impl DoubleEndedIterator<Item = &'a Call> {
        self.baseline.history.calls_of(self.normal_input(input))
    }

    fn completion(&self, input: usize, step: Option<Step<'a>>) -> Option<Completion<'a>> {
        if let Some(commit) = self.commit_at(input, step) {
            return Some(Completion { at: commit.at, by: &commit.by, commit: Some(commit) });
        }
        let submission = self.history.inputs()[input].submission.as_ref()?;
        let Submission::Accepted { at, by: Some(by) } = submission else { return None };
        let is_responder = step.is_none_or(|step| step.process == by.process() && !step.is_relay());
        is_responder.then_some(Completion { at: *at, by, commit: None })
    }

    /// Returns the calls for an input since it reached a step.
    pub(super) fn calls_at(&self, input: usize, step: Option<Step<'a>>) -> Vec<&'a Call> {
        let topic = step.and_then(|step| step.input_topic());
        let mut fetches = self.history.inputs()[input].fetches.iter();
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

    /// Returns what the calls for an input show about its missing output.
    pub(super) fn call_symptoms(
        &self,
        input: usize,
        destination: &Destination,
        step: Option<Step<'a>>,
    ) -> Symptoms<'a> {
        let history = self.history;
        let trace = &history.inputs()[input];
        let sent =
            history.batches_of(input).rfind(|batch| Some(&batch.to.topic) == destination.topic());
        if sent.is_some_and(|batch| self.is_lost_by_producer(batch)) {
            return self.symptoms();
        }
        let write = history.calls_of(input).rfind(|call| match step {
            Some(step) => step.is_attempted_by(call),
            None => destination.is_written_by(call),
        });
        let is_failed_request = trace.failure().is_some() && is_first_step(trace, step);
        let done = self.completion(input, step).filter(|_| !is_failed_request);
        let lost = LostCalls {
            input,
            step,
            destination: destination.clone(),
            calls: self.calls_at(input, step),
            write,
            is_failed_request,
            done,
        };
        let attempted = sent.map(|batch| batch.at).or(write.map(|call| call.at));
        let reads_topic = step.is_some_and(|step| step.input_topic().is_some());
        let unwritten = self.unwritten(&lost).filter(|_| sent.is_none());
        Symptoms {
            known_key: self.known_key(&lost),
            removal: outbox_removal(history, input)
                .filter(|_| !reads_topic && self.is_relayed(input, destination)),
            marker: done
                .and_then(|done| self.blocking_marker(&lost.calls, destination, attempted, &done)),
            unwritten,
            failed_call: unwritten.and_then(FailedCall::new),
            unrepeated: unwritten.and_then(|input| input.failed.filter(|_| input.is_skipped)),
            calls: Some(lost),
            ..self.symptoms()
        }
    }

    /// Returns whether a batch got no error that the application could see. No call explains that.
    pub(super) fn is_lost_by_producer(&self, batch: &Batch) -> bool {
        batch.acks == Acks::None || batch.acknowledged().is_some() || self.is_overtaken(batch)
    }

    /// Returns what had become of the calls for an input when an instance finished it.
    fn unwritten(&self, calls: &LostCalls<'a>) -> Option<Unwritten<'a>> {
        let history = self.history;
        let LostCalls { input, step, write, .. } = *calls;
        let done = calls.done.as_ref()?;
        let is_unwritten = match step {
            Some(step) => step.operation().is_some(),
            None => calls.destination.topic().is_none() && !write.is_some_and(Call::has_effect),
        };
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
            || history.calls().iter().any(|call| call.by == *done.by && call.at > done.at);
        let is_skipped = has_continued && failure.is_some_and(|failure| failure.at <= done.at);
        Some(Unwritten { input, step, done: *done, failed, is_unwritten, is_skipped })
    }

    /// Returns whether an output follows a poll of its input without faults.
    fn is_relayed(&self, input: usize, destination: &Destination) -> bool {
        let normal = self.normal_input(input);
        let arrivals = self.baseline.history.inputs()[normal].arrivals(destination);
        let poll =
            self.baseline_calls(input).find(|call| is_poll(&self.baseline.history, call, normal));
        poll.is_some_and(|poll| arrivals.iter().all(|at| *at >= poll.at))
    }

    /// Returns the deciding call for an input, if an earlier call has had its idempotency key.
    fn known_key(&self, lost: &LostCalls<'a>) -> Option<KnownKey<'a>> {
        let last = lost.calls.last().copied();
        let call = last.filter(|call| call.has_key_conflict).or(lost.write).or(last)?;
        let key = call.idempotency_key?;
        let first = self.history.calls().iter().find(|other| {
            let has_same_key =
                other.idempotency_key == Some(key) && other.operation == call.operation;
            has_same_key && other.at < call.at && other.has_effect()
        })?;
        Some(KnownKey { call, is_of_same_input: first.inputs.contains(&lost.input) })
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
                    let is_same_statement =
                        call.operation == repeat.operation && call.at < repeat.at;
                    let is_of_earlier_attempt =
                        repeat.at == check.at || call.by != repeat.by || !call.is_read();
                    is_same_statement && is_of_earlier_attempt
                })
        });
        let marker = earlier.find(|call| {
            let writes_checked_table = call.has_effect()
                && call.operation.has_same_object(&check.operation)
                && call.operation.protocol != Protocol::Http;
            writes_checked_table
                && !self.history.calls().iter().any(|work| {
                    work.transaction == call.transaction
                        && work.operation != call.operation
                        && destination.is_written_by(work)
                })
        });
        let is_last_attempt =
            attempted.is_none_or(|at| at < check.at || (at == check.at && !check.is_change()));
        let is_final = is_last_attempt && !self.was_interrupted(&check.by);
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
        let trace = &history.inputs()[input];
        let fetch = trace.fetches.iter().rfind(|fetch| {
            fetch.by == *done.by
                && fetch.at <= done.at
                && done.commit.is_some_and(|commit| commit.of.topic == fetch.topic)
        });
        let since = fetch.map_or(trace.written, |fetch| fetch.at);
        let calls = history.calls().iter().filter(|call| call.by == *done.by && call.at >= since);
        let mut calls = calls.filter(|call| {
            call.inputs.contains(&input) || (call.inputs.is_empty() && call.at <= done.at)
        });
        let retries = calls.clone();
        calls.rfind(|call| {
            let is_retry = |other: &Call| {
                other.operation == call.operation && other.at > call.at && other.failure.is_none()
            };
            // If the step is unfinished, a later call of its kind was for another row.
            let is_missing = step.is_some_and(|step| step.is_attempted_by(call));
            call.failure.is_some()
                && (call.inputs.is_empty() || is_missing || !retries.clone().any(is_retry))
                && !self.fails_as_usual(call)
        })
    }

    /// Returns whether a call has an error that it also gets without faults, such as 404.
    pub(super) fn fails_as_usual(&self, call: &Call) -> bool {
        let Some(failure) = &call.failure else { return false };
        self.baseline.history.calls().iter().any(|usual| {
            usual.operation == call.operation
                && usual.failure.as_ref().is_some_and(|usual| usual.error == failure.error)
        })
    }

    /// Returns the symptoms of too many rows or calls for an input.
    pub(super) fn repeated_calls(&self, problem: &Problem) -> Option<Symptoms<'a>> {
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
        let mut symptoms = self.redelivery_symptoms(*input, last.by.process());
        match destination {
            Destination::Topic(_) => return None,
            Destination::Route(route) => {
                symptoms.requests =
                    Some(RepeatedRequests { route: route.clone(), all: writes, last });
            }
            Destination::Table(_) | Destination::Sink => {
                symptoms.repeated_call = Some(RepeatedCall { input: *input, last });
            }
        }
        Some(symptoms)
    }

    /// Explains wrong rows in a table, or a failed check, where no token shows the affected input.
    pub(super) fn explain_table(&self, table: Option<&Name>) -> Option<Explanation> {
        let symptoms = Symptoms {
            wrong_table: Some(self.wrong_table(table)),
            overwrite: self.race(table),
            ..self.symptoms()
        };
        symptoms.explain().or_else(|| self.explain_write_count(table))
    }

    /// Explains an operation that has taken effect more or less often than without faults.
    fn explain_write_count(&self, table: Option<&Name>) -> Option<Explanation> {
        let history = self.history;
        let normal = &self.baseline.history;
        let work = normal.calls().iter().filter(|call| !self.locks.is_used_by(call));
        let operations: BTreeSet<&Operation> = work.map(|call| &call.operation).collect_tree();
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
            let each = Some(count(normal) / normal.inputs().len())
                .filter(|each| *each > 0 && each * normal.inputs().len() == count(normal))?;
            let destination = Destination::Table(operation.object.clone());
            match count(history).cmp(&(each * history.inputs().len())) {
                Ordering::Greater => Some(Explanation {
                    store: operation.product(),
                    ..self.explain_extra_write(destination)?
                }),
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
        self.call_symptoms(input, &step.destination(table), Some(step)).explain()
    }

    /// Returns the inputs for which a transaction failed or was repeated, the latest first.
    fn interrupted_inputs(&self) -> impl Iterator<Item = usize> {
        let evidence = *self;
        (0..self.history.inputs().len()).rev().filter(move |input| {
            evidence.history.calls_of(*input).count() != evidence.baseline_calls(*input).count()
                || evidence.history.calls_of(*input).any(|call| call.failure.is_some())
        })
    }

    fn explain_extra_write(&self, output: Destination) -> Option<Explanation> {
        let history = self.history;
        let inputs = Vec::from_iter(self.interrupted_inputs());
        let input = inputs.first().copied();
        let repeated_call = input.and_then(|input| {
            let work = history.calls_of(input).rfind(|call| !self.locks.is_used_by(call));
            Some(RepeatedCall { input, last: work.or(history.calls_of(input).next_back())? })
        });
        let symptoms = Symptoms {
            repetitions: Some(history),
            anonymous_writes: input.is_none().then_some(history),
            repeated_call,
            repeated_work: Some(RepeatedWork { inputs, output }),
            ..self.symptoms()
        };
        let found = symptoms.explain()?;
        Some(Explanation { input: found.input.or(input), ..found })
    }

    fn explain_missing_write(&self, destination: &Destination) -> Option<Explanation> {
        let history = self.history;
        // Inputs that were finished before the fault are rightly skipped, so only the last counts.
        if let Some(input) = self.interrupted_inputs().next()
            && let Some(explanation) = self.call_symptoms(input, destination, None).explain()
        {
            return Some(Explanation { input: Some(input), ..explanation });
        }
        let mut calls = history.calls().iter().filter(|call| destination.is_written_by(call));
        let unfinished_write = calls.find(|call| call.committed.is_none());
        Symptoms { unfinished_write, unrepeated: unfinished_write, ..self.symptoms() }.explain()
    }
}
