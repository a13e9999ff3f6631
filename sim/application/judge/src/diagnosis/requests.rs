//! Chooses the requests whose place in the application's code explains a cause.

use std::ops::RangeInclusive;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::ids::TopicName;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::entity::Entity;
use super::invariant::destination_of;
use super::{Cause, Diagnosis};
use crate::call::{Call, Operation};
use crate::claim::Kind;
use crate::history::{Batch, Commit, Destination, History, Logged, Partition, Submission};
use crate::instance::Instance;
use crate::verdict::Violation;

/// How long a client may take to report a failure to the application.
const HANDLER_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum RequestType {
    /// A commit of offsets.
    Commit,
    Send(TopicName),
    Call(Operation),
}

/// A record that a commit moves its group past.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Passed {
    pub partition: Partition,
    pub offset: i64,
}

/// One request of a trial, by which a rerun can recognize it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct SentRequest {
    pub at: Instant,
    pub by: Instance,
    pub kind: RequestType,
    /// The inputs whose tokens a call has, or the input of a send.
    pub inputs: Vec<usize>,
    /// See [`Call::occurrence`].
    pub occurrence: usize,
    pub passed: Option<Passed>,
}

impl SentRequest {
    pub fn of_call(call: &Call) -> SentRequest {
        SentRequest {
            at: call.at,
            by: call.by.clone(),
            kind: RequestType::Call(call.operation.clone()),
            inputs: call.inputs.clone(),
            occurrence: call.occurrence,
            passed: None,
        }
    }

    /// Returns whether the call of a rerun is this one. Tokens identify it even if the rerun has
    /// another timing.
    pub fn is_repeated_by(&self, call: &Call) -> bool {
        let is_same_work = if self.inputs.is_empty() {
            call.inputs.is_empty() && call.by == self.by && call.at >= self.at
        } else {
            // Another instance may take over the input, but an earlier one may have other code.
            (call.by == self.by || (call.by.process() == self.by.process() && call.at >= self.at))
                && self.inputs.iter().any(|input| call.inputs.contains(input))
        };
        is_same_work
            && matches!(&self.kind, RequestType::Call(operation) if *operation == call.operation)
            && call.occurrence == self.occurrence
    }

    /// Returns whether both requests are the same step of the work for the same inputs.
    fn is_like(&self, other: &SentRequest) -> bool {
        self.kind == other.kind
            && self.occurrence == other.occurrence
            && self.inputs == other.inputs
    }

    fn of_batch(batch: &Batch, input: usize) -> SentRequest {
        SentRequest {
            at: batch.at,
            by: batch.by.clone(),
            kind: RequestType::Send(batch.to.topic.clone()),
            inputs: vec![input],
            occurrence: 1,
            passed: None,
        }
    }

    fn of_commit(commit: &Commit, offset: i64) -> SentRequest {
        SentRequest {
            at: commit.at,
            by: commit.by.clone(),
            kind: RequestType::Commit,
            inputs: Vec::new(),
            occurrence: 1,
            passed: Some(Passed { partition: commit.of.clone(), offset }),
        }
    }
}

/// The moment at which an input reaches an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    pub input: usize,
    pub instance: Instance,
    pub at: Instant,
}

/// An attempt to write something for an input.
struct Write {
    request: SentRequest,
    destination: Destination,
    has_failed: bool,
    has_changed_nothing: bool,
    has_key_conflict: bool,
    has_effect: bool,
}

/// The requests for an input that the fix of a cause is about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Commit,
    /// The commit of another topic, which the application reads as a table.
    CommitOfTable,
    FailedWrite,
    WriteWithoutChange,
    /// A call that was rejected because another body had used its idempotency key.
    KeyConflict,
    /// The write to the output that has the problem.
    Output,
    /// Two writes that should be one, or have another order.
    TwoWrites,
    /// The first write of the last instance that has written, and that of the first instance.
    FirstWriteOfEach,
}

#[allow(clippy::wildcard_enum_match_arm, reason = "no request shows the code of the other causes")]
const fn subjects(cause: Cause) -> &'static [Subject] {
    use Cause::*;
    match cause {
        CommitBeforeProcessing | CommitBeforeAck | HighestOffset | CommitOffByOne => {
            &[Subject::Commit]
        }
        CommitOutsideTransaction | UnfencedCommit | AbortWithoutRewind => &[Subject::Commit],
        Reprocessing | StateUpdatedTwice => &[Subject::Output, Subject::Commit],
        TableNotLoaded => &[Subject::CommitOfTable],
        IgnoredSendError
        | IgnoredSendTimeout
        | RetriesExhausted
        | SwallowedError
        | FailedSendDropped
        | FailedSendOvertaken
        | CommitAfterFailedSend
        | RetryReorders
        | PartialFailureIgnored
        | PartialRetry
        | RejectedAsInvalid => &[Subject::FailedWrite],
        AssumedOrder => &[Subject::WriteWithoutChange],
        IdempotencyBodyChanged => &[Subject::KeyConflict],
        IdempotencyKeyReused => &[Subject::KeyConflict, Subject::WriteWithoutChange],
        NonIdempotentWrite
        | Zombie
        | Resend
        | OutputOutsideTransaction
        | OverwrittenObject
        | RetryWithoutIdempotencyKey
        | IdempotencyKeyChanged
        | UnacknowledgedWrite
        | AsynchronousCommit
        | StaleWrite
        | InputNotDeduplicated => &[Subject::Output],
        DualWrite
        | MarkerInSeparateTransaction
        | SplitTransaction
        | PartialState
        | EventBeforeCommit => &[Subject::TwoWrites],
        IncompatibleVersions => &[Subject::FirstWriteOfEach],
        _ => &[],
    }
}

/// Returns the writes for an input and for the others of its entity, in order.
fn writes_for(history: &History, input: usize) -> Vec<Write> {
    let entity = Entity::new(history, [input], &[]);
    let calls = Vec::from_iter(entity.calls.iter().filter(|call| !call.is_nested));
    let mut writes = Vec::new();
    for (index, call) in calls.iter().enumerate().filter(|(_, call)| !call.is_read()) {
        // The failure of a statement is also that of the earlier ones in its transaction.
        let mut later = calls[index + 1..].iter().filter(|it| it.transaction == call.transaction);
        writes.push(Write {
            request: SentRequest::of_call(call),
            destination: destination_of(call),
            has_failed: call.failure.is_some() && later.all(|other| other.failure.is_none()),
            has_changed_nothing: call.rows == Some(0) && call.failure.is_none(),
            has_key_conflict: call.has_key_conflict,
            has_effect: call.has_effect(),
        });
    }
    for &input in &entity.inputs {
        writes.extend(history.batches_of(input).map(|batch| Write {
            request: SentRequest::of_batch(batch, input),
            destination: Destination::Topic(batch.to.topic.clone()),
            has_failed: batch.acknowledged().is_none(),
            has_changed_nothing: false,
            has_key_conflict: false,
            has_effect: history.logged(batch) == Logged::Readable,
        }));
    }
    writes.compact_sort_by_key(|write| write.request.at);
    writes
}

/// What the process that shows a cause has sent for the affected input.
struct Work<'a> {
    diagnosis: &'a Diagnosis,
    history: &'a History,
    input: usize,
    process: &'a str,
    writes: Vec<Write>,
}

impl Work<'_> {
    fn is_harmed(&self, write: &Write) -> bool {
        self.diagnosis.outputs.contains(&write.destination.to_string())
    }

    fn first(&self, is_wanted: impl Fn(&Write) -> bool) -> Option<SentRequest> {
        Some(self.writes.iter().find(|write| is_wanted(write))?.request.clone())
    }

    fn commit(&self) -> Option<SentRequest> {
        self.history.inputs()[self.input].records.iter().rev().find_map(|record| {
            let mut commits = self.history.commits_past(record).into_iter();
            let commit = commits.find(|commit| commit.by.process() == self.process)?;
            Some(SentRequest::of_commit(commit, record.offset))
        })
    }

    fn commit_of_table(&self) -> Option<SentRequest> {
        let traces = self.history.inputs();
        let commit = self.history.commits.iter().find(|commit| {
            let topic = &commit.of.topic;
            commit.by.process() == self.process
                && traces.iter().all(|trace| trace.partition.topic != *topic)
                && traces[self.input].records.iter().all(|it| it.partition.topic != *topic)
        })?;
        Some(SentRequest::of_commit(commit, 0))
    }

    fn failed_request(&self) -> Option<SentRequest> {
        let calls = self.history.calls_of(self.input);
        let mut failed = calls.filter(|it| it.by.process() == self.process && it.failure.is_some());
        (self.first(|write| write.has_failed && self.is_harmed(write)))
            .or_else(|| self.first(|write| write.has_failed))
            .or_else(|| failed.next_back().map(SentRequest::of_call))
    }

    /// Returns the last write to the harmed output that had an effect, and of those one that was
    /// repeated. Another statement for that output may be idempotent, or may have run only once.
    fn output(&self) -> Option<SentRequest> {
        let destination = match self.writes.iter().find(|write| self.is_harmed(write)) {
            Some(write) => &write.destination,
            None if self.diagnosis.outputs.is_empty() => self.evident_destination()?,
            None => return None,
        };
        let writes = Vec::from_iter(self.writes.iter().filter(|it| it.destination == *destination));
        let mut effective = writes.iter().filter(|write| write.has_effect);
        let is_repeated = |write: &Write| {
            effective.clone().filter(|other| other.request.is_like(&write.request)).count() > 1
        };
        let repeated = effective.clone().rfind(|write| is_repeated(write));
        let last = &repeated.or(effective.next_back()).or(writes.first())?.request;
        // A rerun with another timing is more likely to have an earlier equal request.
        self.first(|write| write.request.is_like(last))
    }

    /// A total or an invariant names no output. Returns the only repeated one, or the only one.
    fn evident_destination(&self) -> Option<&Destination> {
        let effective = Vec::from_iter(self.writes.iter().filter(|write| write.has_effect));
        let repeated = effective.iter().copied().filter(|write| {
            let SentRequest { kind, inputs, .. } = &write.request;
            let same =
                |other: &&&Write| other.request.kind == *kind && other.request.inputs == *inputs;
            effective.iter().filter(same).count() > 1
        });
        [Vec::from_iter(repeated), Vec::from_iter(&self.writes)].into_iter().find_map(|writes| {
            let first = &writes.first()?.destination;
            writes.iter().all(|write| write.destination == *first).then_some(first)
        })
    }

    /// Returns two successive writes of one instance. The statements of one request count as one.
    fn two_writes(&self) -> Vec<SentRequest> {
        let Some(instance) = self.writes.first().map(|write| &write.request.by) else {
            return Vec::new();
        };
        let own = Vec::from_iter(self.writes.iter().filter(|write| write.request.by == *instance));
        let requests = own.iter().map(|write| &write.request);
        let harmed = own.iter().find(|write| self.is_harmed(write)).map(|write| &write.request);
        let pair = if let Some(harmed) = harmed {
            let others = requests.filter(|request| request.kind != harmed.kind);
            let before = others.clone().rfind(|request| request.at < harmed.at);
            let after = others.clone().find(|request| request.at > harmed.at);
            // A marker that comes too late repeats the work, and one that comes too early skips it.
            let is_repeated = self.diagnosis.violation == Violation::Claim(Kind::Duplicated);
            match before.filter(|_| !is_repeated || after.is_none()) {
                Some(before) => [Some(before), Some(harmed)],
                None => [Some(harmed), after],
            }
        } else if !self.diagnosis.outputs.is_empty() {
            // The instance has stopped before its second write.
            [own.iter().rfind(|write| write.has_effect).map(|write| &write.request), None]
        } else {
            let first = &own[0].request;
            let later = Vec::from_iter(requests.filter(|request| request.at > first.at));
            let second = later.iter().find(|it| it.kind != first.kind).or(later.first()).copied();
            let is_third = |it: &&SentRequest| {
                it.kind != first.kind && Some(&it.kind) != second.map(|it| &it.kind)
            };
            if later.iter().any(is_third) { [None, None] } else { [Some(first), second] }
        };
        pair.into_iter().flatten().cloned().collect()
    }

    fn requests_about(&self, subject: Subject) -> Vec<SentRequest> {
        Vec::from_iter(match subject {
            Subject::Commit => self.commit(),
            Subject::CommitOfTable => self.commit_of_table(),
            Subject::FailedWrite => self.failed_request(),
            Subject::WriteWithoutChange => self.first(|write| write.has_changed_nothing),
            Subject::KeyConflict => self.first(|write| write.has_key_conflict),
            Subject::Output => self.output(),
            Subject::TwoWrites => return self.two_writes(),
            Subject::FirstWriteOfEach => {
                let last = self.writes.last().map(|write| &write.request.by);
                let newer = self.first(|write| Some(&write.request.by) == last);
                let older = self.first(|write| Some(&write.request.by) != last);
                return newer.into_iter().chain(older).collect();
            }
        })
    }
}

impl Diagnosis {
    /// Returns whether an error that the application logs has the place that the fix is about.
    pub fn is_about_failed_request(&self) -> bool {
        subjects(self.cause).contains(&Subject::FailedWrite)
    }

    /// Returns whether the fix is about other requests than one that has failed.
    pub fn is_about_other_requests(&self) -> bool {
        !subjects(self.cause).is_empty() && !self.is_about_failed_request()
    }

    /// Returns whether only the moment or the offset of a commit is wrong.
    pub fn is_about_commit(&self) -> bool {
        subjects(self.cause) == [Subject::Commit]
    }

    /// Returns whether the cause is a send that the application has not waited for.
    pub const fn is_about_unawaited_send(&self) -> bool {
        use Cause::*;
        matches!(
            self.cause,
            CommitBeforeAck
                | ResponseBeforeAck
                | DoneBeforeAck
                | PositionBeforeAck
                | OutboxRemovedBeforeAck
                | NoFlushAtShutdown
        )
    }

    /// Returns the time in which an error handler may have dropped the affected input: from the
    /// first fault until the commit of that input. Returns `None` if no handler explains the cause.
    pub fn time_of_dropping(&self, history: &History) -> Option<RangeInclusive<Instant>> {
        let input = self.input.filter(|input| *input < history.inputs().len())?;
        let has_failed_write = writes_for(history, input).iter().any(|write| write.has_failed);
        let is_possible = self.is_about_failed_request()
            || matches!(self.cause, Cause::RegistryErrorSkipped | Cause::DroppedWithBadRecord)
            || (self.cause == Cause::Unknown && has_failed_write);
        let fault = history.events.iter().find(|event| event.fault().is_some())?;
        // A fault is recorded a moment after it has fired, and one in the inputs may come later.
        let start = history.inputs()[input].written.min(fault.at);
        let records = history.inputs()[input].records.iter();
        let commit = records.filter_map(|record| history.commit_past(record)).next_back();
        // The callback of an asynchronous send may run after the commit.
        let failures = history.batches_of(input).filter_map(|batch| Some(batch.failure()?.at));
        let end = commit.map(|commit| failures.fold(commit.at, Instant::max) + HANDLER_DELAY);
        is_possible.then(|| start..=end.unwrap_or(Instant::FAR))
    }

    /// Returns the requests that the fix is about, the most important first.
    pub fn decisive_requests(&self, history: &History) -> Vec<SentRequest> {
        if let Some(race) = &self.interleaving {
            let [_, write, other] = &race.decisive;
            return race.decisive[..if write.kind == other.kind { 2 } else { 3 }].to_vec();
        }
        let input = self.input.filter(|input| *input < history.inputs().len());
        let Some((input, instance)) = input.zip(self.instance.as_ref()) else {
            return Vec::new();
        };
        let process = instance.process();
        let mut writes = writes_for(history, input);
        writes.retain(|write| write.request.by.process() == process);
        let work = Work { diagnosis: self, history, input, process, writes };
        subjects(self.cause).iter().flat_map(|subject| work.requests_about(*subject)).collect()
    }

    /// Returns when the affected input, or else the first one, reaches the instance that harms it.
    pub fn arrival(&self, history: &History) -> Option<Arrival> {
        let decisive = self.decisive_requests(history).into_iter().next();
        let in_race = self.interleaving.as_ref().and_then(|race| race.input);
        let in_request = decisive.as_ref().and_then(|request| request.inputs.last().copied());
        let named = self.input.filter(|_| !history.steps.exist());
        let in_last_write = self.input.and_then(|input| {
            let writes = writes_for(history, input);
            // A write may have only the token of the entity, which is that of its first input.
            let inputs = writes.iter().filter(|it| it.has_effect).flat_map(|it| &it.request.inputs);
            inputs.max().copied()
        });
        let input = in_race.or(named).or(in_request).or(in_last_write).or(self.input).unwrap_or(0);
        let trace = history.inputs().get(input)?;
        // The commit may be that of an instance that has only repeated the work.
        let by = decisive.filter(|it| it.kind != RequestType::Commit).map(|request| request.by);
        let process = self.instance.as_ref().map(Instance::process);
        let fetch = trace.fetches.iter().min_by_key(|fetch| {
            (Some(&fetch.by) != by.as_ref(), Some(fetch.by.process()) != process)
        });
        if let Some(fetch) = fetch {
            return Some(Arrival { input, instance: fetch.by.clone(), at: fetch.at });
        }
        let instance = match &trace.submission {
            Some(Submission::Accepted { by: Some(by), .. } | Submission::Invalid { by, .. }) => {
                by.clone()
            }
            Some(_) | None => by.or_else(|| Some(history.calls_of(input).next()?.by.clone()))?,
        };
        Some(Arrival { input, instance, at: trace.written })
    }
}
