//! Lists what happened to one input, together with the faults.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;
use seedlog_catalog::text::counted;

use super::{Cause, RequestType};
use crate::call::TableName;
use crate::claim::Kind;
use crate::content::Change;
use crate::fault::Action;
use crate::fields::field_name;
use crate::history::{
    Batch, Commit, Destination, Event, EventKind, Fetch, History, Logged, Name, Record, Submission,
    Trace, describe_duration,
};
use crate::instance::Instance;
use crate::tokens::token;
use crate::trial::Note;
use crate::verdict::{Problem, SplitKey};

/// The most lines that a timeline has. The middle of a longer one is left out.
const MAX_FACTS: usize = 24;
/// A line says for how long something was repeated from this duration on.
const LONG_REPETITION: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum FactKind {
    Fetch,
    Send,
    Commit,
    Write,
    Fault,
    Lifecycle,
    /// A group has removed an instance.
    #[strum(serialize = "lifecycle")]
    SessionEnd,
}

/// A line of a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    pub at: Instant,
    pub kind: FactKind,
    /// The instance, unless the fact is about a place alone.
    pub instance: Option<Instance>,
    /// The topic, the dependency or the sink.
    pub location: Option<Name>,
    /// What the instance has sent.
    pub request: Option<RequestType>,
    pub text: String,
    pub is_problem: bool,
    /// How often it happened, and the time from the first to the last.
    pub times: usize,
    pub span: Duration,
    /// The lines that replace it if something else happened between them.
    pub parts: Vec<Fact>,
}

impl Fact {
    pub(crate) fn new(at: Instant, kind: FactKind, instance: &Instance, text: String) -> Fact {
        let instance = Some(instance.clone());
        Fact {
            at,
            kind,
            instance,
            location: None,
            request: None,
            text,
            is_problem: false,
            times: 1,
            span: Duration::ZERO,
            parts: Vec::new(),
        }
    }

    /// Returns a fact about a topic or the sink alone.
    pub(crate) fn about(
        at: Instant,
        destination: &Destination,
        text: String,
        is_problem: bool,
    ) -> Fact {
        let location = Some(destination.location());
        Fact {
            at,
            kind: FactKind::Write,
            instance: None,
            location,
            request: None,
            text,
            is_problem,
            times: 1,
            span: Duration::ZERO,
            parts: Vec::new(),
        }
    }

    pub fn line(&self) -> String {
        match self.times {
            1 => self.text.clone(),
            times if self.span >= LONG_REPETITION => {
                format!("{} ({times} times in {})", self.text, describe_duration(self.span))
            }
            times => format!("{} ({times} times)", self.text),
        }
    }
}

/// Returns the timeline of an input, or else the faults, errors and exits.
pub fn of(
    history: &History,
    time: Range<Instant>,
    input: Option<usize>,
    problem: Option<&Problem>,
    calls: Vec<Fact>,
) -> Vec<Fact> {
    let shows_errors = input.is_none() && calls.is_empty();
    // An error can have the same time as the fault that causes it.
    let (responses, calls): (Vec<Fact>, Vec<Fact>) =
        calls.into_iter().partition(|fact| fact.kind == FactKind::Lifecycle);
    let mut facts = [calls, events(history, input), responses].concat();
    if shows_errors {
        facts.extend(errors(history, None));
    }
    if let Some(input) = input {
        let trace = &history.inputs()[input];
        facts.extend(submission(trace, input));
        facts.extend(fetches(trace, input));
        facts.extend(starts_past(history, input));
        if problem.is_some_and(|problem| problem.kind == Kind::Duplicated) {
            facts.extend(rejected_commits(history, trace));
        }
        facts.extend(history.batches_of(input).map(|batch| send(history, input, batch)));
        for fact in trace.records.iter().flat_map(|record| commits(history, trace, record)) {
            // One commit can pass several copies.
            if !facts.contains(&fact) {
                facts.push(fact);
            }
        }
    }
    if problem.is_none() {
        facts.extend(checks(history));
    }
    move_sends_before_kills(history, &mut facts);
    facts.retain(|fact| time.contains(&fact.at));
    merge_restarts(history, &time, &mut facts);
    let mut counted = count_repetitions(in_order(&facts));
    shorten(&mut counted, MAX_FACTS);
    let end = counted.last().map_or(Instant::ZERO, |last| last.at);
    counted.extend(problem.map(|problem| result(history, problem, end)));
    counted
}

/// A send has the time at which the cluster got it, which can be after the kill that it triggered.
pub(super) fn move_sends_before_kills(history: &History, facts: &mut [Fact]) {
    let kills = history
        .events
        .iter()
        .filter(|event| event.fault().is_some_and(|fault| fault.action == Action::Kill));
    for kill in kills {
        let before =
            Instant::ZERO + kill.at.since(Instant::ZERO).saturating_sub(Duration::from_nanos(1));
        for fact in facts.iter_mut().filter(|fact| fact.kind == FactKind::Send) {
            if fact.instance.as_ref() == Some(&kill.instance) && fact.at >= kill.at {
                fact.at = before;
                fact.parts.clear();
            }
        }
    }
}

/// Sorts facts by time, and splits those during which another happened.
pub(super) fn in_order(facts: &[Fact]) -> Vec<Fact> {
    let mut times = Vec::from_iter(facts.iter().map(|fact| fact.at));
    times.sort_unstable();
    let mut all = Vec::new();
    for fact in facts {
        let next = times.get(times.partition_point(|at| *at <= fact.at));
        if next.zip(fact.parts.last()).is_some_and(|(next, end)| *next < end.at) {
            all.extend_from_slice(&fact.parts);
        } else {
            all.push(fact.clone());
        }
    }
    all.compact_sort_by_key(|fact| fact.at);
    all
}

/// Gives one line to each step of a loop. A step that happened only once ends the loop.
fn count_repetitions(facts: Vec<Fact>) -> Vec<Fact> {
    let mut totals: BTreeMap<String, usize> = BTreeMap::new();
    for fact in &facts {
        *totals.entry(fact.text.clone()).or_default() += 1;
    }
    let mut counted: Vec<Fact> = Vec::new();
    let mut positions = BTreeMap::new();
    for fact in facts {
        if totals[&fact.text] == 1 {
            positions.clear();
        }
        let position = *positions.entry(fact.text.clone()).or_insert(counted.len());
        match counted.get_mut(position) {
            Some(earlier) => {
                earlier.times += 1;
                earlier.span = fact.at.since(earlier.at);
            }
            None => counted.push(fact),
        }
    }
    counted
}

/// Gives one line to the instances that exited as their predecessor had, if there are several and
/// they changed nothing.
fn merge_restarts(history: &History, time: &Range<Instant>, facts: &mut Vec<Fact>) {
    let exits: Vec<&Event> =
        history.events.iter().filter(|event| event.is_stop() && time.contains(&event.at)).collect();
    let series = exits.chunk_by(|earlier, later| {
        earlier.kind == later.kind && earlier.instance.process() == later.instance.process()
    });
    for exit in series.filter(|series| series.len() > 2).flat_map(|series| &series[1..]) {
        let EventKind::Exited(how) = &exit.kind else { continue };
        let mut own = facts.iter().filter(|fact| fact.instance.as_ref() == Some(&exit.instance));
        if own.all(|fact| {
            fact.is_problem
                || matches!(fact.kind, FactKind::Fetch | FactKind::Lifecycle | FactKind::SessionEnd)
        }) {
            facts.retain(|fact| fact.instance.as_ref() != Some(&exit.instance));
            let text = format!("a new instance of {} also {how}", exit.instance.process());
            facts.push(Fact::new(exit.at, FactKind::Lifecycle, &exit.instance, text));
        }
    }
}

/// Adds what the client did with other records, if the cause rests on that.
pub fn add_client_behavior(timeline: &mut Vec<Fact>, cause: Cause) {
    let Some(index) = timeline.iter().rposition(|fact| fact.kind == FactKind::Send) else { return };
    let Fact { at, instance: Some(by), .. } = &timeline[index] else { return };
    let text = if cause == Cause::SequenceReused {
        format!("{by} used the sequence number of that batch for other records too")
    } else if cause == Cause::BatchNotRetried {
        format!("{by} got an acknowledgment for a later batch, and never sent this one again")
    } else {
        return;
    };
    let fact = Fact { is_problem: true, ..Fact::new(*at, FactKind::Lifecycle, by, text) };
    timeline.insert(index + 1, fact);
}

pub fn add_unread_table(timeline: &mut Vec<Fact>, fetch: &Fetch, table: &str) {
    let text = format!("{} had not read {table} from its beginning", fetch.by);
    let fact =
        Fact { is_problem: true, ..Fact::new(fetch.at, FactKind::Lifecycle, &fetch.by, text) };
    insert(timeline, fact);
}

/// Adds a fact at its time, but before the result.
pub fn insert(timeline: &mut Vec<Fact>, fact: Fact) {
    let position = timeline.partition_point(|other| other.at <= fact.at);
    timeline.insert(position.min(timeline.len().saturating_sub(1)), fact);
}

/// Adds a line of the application's log.
pub fn insert_logged(timeline: &mut Vec<Fact>, note: &Note) {
    let text = format!("{} logged `{}`", note.process, note.message);
    insert(
        timeline,
        Fact::new(note.at, FactKind::Lifecycle, &Instance::from_label(&note.process), text),
    );
}

/// Replaces the result of an input whose key is in several partitions.
pub fn describe_split_key(timeline: &mut [Fact], split: &SplitKey) {
    if let Some(result) = timeline.last_mut() {
        result.text = format!(
            "the output for input {} is in {}, and that for input {}, with the same key, is in {}",
            token(split.problem.input),
            split.partition,
            token(split.earlier_input),
            split.earlier_partition
        );
    }
}

/// Returns the commits that were rejected while an instance had an input that was fetched again.
fn rejected_commits(history: &History, trace: &Trace) -> Vec<Fact> {
    let [first, .., last] = &trace.fetches[..] else { return Vec::new() };
    history
        .events_of(&first.by, first.at)
        .filter(|event| event.at <= last.at)
        .filter(|event| matches!(event.kind, EventKind::Error(Api::OffsetCommit, _)))
        .filter_map(error)
        .collect()
}

/// Returns the last line of the timeline of a changed output.
pub fn change(change: &Change, timeline: &[Fact]) -> Fact {
    let Change { destination, input, key, path, expected, found, .. } = change;
    let row = destination.table().map(|table| TableName::parse(table).product.words.row);
    let output = match (input, row) {
        (Some(input), _) => format!("the output for input {}", token(*input)),
        (None, Some(row)) if key.is_empty() => format!("a {row}"),
        (None, Some(row)) => format!("the {row} with {key}"),
        (None, None) => format!("the last output for {key}"),
    };
    let [found, expected] = [found, expected].map(|value| value.as_deref().unwrap_or("missing"));
    let name = field_name(path);
    // The text in a request may be a secret that no rule recognizes.
    let has_numbers = [found, expected].iter().all(|value| value.parse::<f64>().is_ok());
    let text = if change.is_unfiltered() {
        format!("{output} is in {destination}; without faults, that input is filtered out")
    } else if matches!(destination, Destination::Route(_)) && !has_numbers {
        format!("in {output} in {destination}, {name} has another value than without faults")
    } else {
        format!("in {output} in {destination}, {name} is {found}; without faults, it is {expected}")
    };
    let at = timeline.last().map_or(change.at, |last| last.at);
    Fact::about(at, destination, text, true)
}

pub(super) fn submission(trace: &Trace, input: usize) -> Option<Fact> {
    let origin = &trace.partition.topic;
    let token = token(input);
    let Some(Submission::Accepted { at, by }) = &trace.submission else {
        let text = format!("{origin} was sent for input {token}, and later {}", trace.failure()?);
        return Some(Fact::about(trace.written, &Destination::Topic(origin.clone()), text, false));
    };
    let (kind, text) = match by {
        Some(by) => {
            (FactKind::Commit, format!("{by} responded with success to {origin} for input {token}"))
        }
        None => (FactKind::Write, format!("{origin} succeeded for input {token}")),
    };
    let fact = Fact::about(*at, &Destination::Topic(origin.clone()), text, false);
    Some(Fact { kind, instance: by.clone(), ..fact })
}

/// Returns where the instances began to read that passed an input without a commit.
fn starts_past(history: &History, input: usize) -> impl Iterator<Item = Fact> {
    let record = history.inputs()[input].records.first().filter(|_| !history.has_reader(input));
    history.clients.iter().filter_map(move |(by, client)| {
        let Record { partition, offset, .. } = record?;
        let start = client.starts.get(partition).filter(|start| start.offset > *offset)?;
        let text = format!(
            "{by} began to read {partition} at offset {}, past input {}",
            start.offset,
            token(input)
        );
        Some(Fact::new(start.at, FactKind::Lifecycle, by, text))
    })
}

pub(super) fn events(history: &History, input: Option<usize>) -> Vec<Fact> {
    // The first starts need no line.
    let later = history.events.iter().skip_while(|event| {
        matches!(
            event.kind,
            EventKind::Started | EventKind::Joined | EventKind::Left | EventKind::Error(..)
        )
    });
    let facts =
        later.filter(|event| !is_error_of_call(history, input, event)).filter_map(|event| {
            let kind = if event.fault().is_some() {
                FactKind::Fault
            } else if matches!(
                event.kind,
                EventKind::SessionsExpired | EventKind::SessionsAwaited(_)
            ) {
                FactKind::SessionEnd
            } else {
                FactKind::Lifecycle
            };
            Some(Fact::new(event.at, kind, &event.instance, describe(history, event)?))
        });
    facts.collect()
}

/// Returns whether a fault is a single error, which the line of a call for the input already has.
fn is_error_of_call(history: &History, input: Option<usize>, event: &Event) -> bool {
    let errors = [Action::SerializationFailure, Action::LockTimeout, Action::HttpError];
    let is_single_error = event
        .fault()
        .is_some_and(|fault| errors.contains(&fault.action) && fault.attempts.is_none());
    let mut calls = input.iter().flat_map(|input| history.calls_of(*input));
    is_single_error
        && calls.any(|call| {
            call.by == event.instance
                && call
                    .failure
                    .as_ref()
                    .is_some_and(|failure| (call.at..=failure.at).contains(&event.at))
        })
}

/// Describes a departure from the group that `max.poll.interval.ms` explains.
fn describe_departure(history: &History, instance: &Instance, at: Instant) -> Option<String> {
    let interval = history.clients.get(instance)?.max_poll_interval?;
    let fault = history.events.iter().rfind(|event| {
        event.at <= at && event.instance == *instance && event.disruption().is_some()
    })?;
    let elapsed = at.since(fault.at);
    (elapsed.abs_diff(interval) <= interval / 20).then(|| {
        format!(
            "{instance} left its group {} after the fault; its max.poll.interval.ms is {}",
            describe_duration(elapsed),
            interval.as_millis()
        )
    })
}

fn describe(history: &History, Event { at, instance, kind }: &Event) -> Option<String> {
    Some(match kind {
        EventKind::Started if history.is_upgraded(instance) => {
            format!("the test started {instance} with the new version")
        }
        EventKind::Started => format!("the test started {instance}"),
        EventKind::Fault(fault) => fault.describe(instance),
        EventKind::Resumed => format!("{instance} continued"),
        EventKind::Unresponsive(time) => {
            format!("{instance} made no progress for {}, and got SIGTERM", describe_duration(*time))
        }
        EventKind::Restarted => {
            format!("{instance} got SIGTERM, to see whether a restart delivers the missing output")
        }
        EventKind::ProbeFailed(reason) => {
            format!("{instance} failed its liveness probe with {reason}, and got SIGTERM")
        }
        EventKind::Exited(detail) => format!("{instance} {detail}"),
        EventKind::SessionsExpired => {
            format!("the test removed {instance} from its group, as its session timeout would")
        }
        EventKind::TransactionAborted(id) => format!(
            "the test aborted the open transaction {id:?} of {instance}, as its timeout would"
        ),
        EventKind::SessionsAwaited(time) => {
            format!(
                "the session of {instance} ended {} after it had stopped",
                describe_duration(*time)
            )
        }
        EventKind::TransactionAwaited(time) => {
            format!(
                "the transaction of {instance} ended {} after it had stopped",
                describe_duration(*time)
            )
        }
        EventKind::RequestDelayed(api, time) => format!(
            "the test delayed the next {} of {instance} by {} ms",
            api.name(),
            time.as_millis()
        ),
        EventKind::BrokerRestarted => "the test restarted the broker".into(),
        EventKind::RestartHeld => format!("the test read the sink before it replaced {instance}"),
        EventKind::Left => describe_departure(history, instance, *at)?,
        EventKind::Unreachable(name) => {
            format!("{instance} tried to connect to {name}, without success")
        }
        EventKind::IdleClosed(name) => format!("{name} closed an idle connection of {instance}"),
        EventKind::Joined | EventKind::ShutdownTimedOut | EventKind::Error(..) => return None,
    })
}

/// Returns whether the test, and no instance, ended the transaction of a batch.
fn is_aborted_by_test(history: &History, batch: &Batch) -> bool {
    let Some(id) = &batch.transactional_id else { return false };
    let ended = history.end_of(batch).map_or(Instant::FAR, |end| end.at);
    let abort = EventKind::TransactionAborted(id.clone());
    history.events_of(&batch.by, batch.at).any(|event| event.kind == abort && event.at < ended)
}

/// Returns the errors that instances received, other than those that the line of a fault or of a
/// send for the input already has.
pub fn errors(history: &History, input: Option<usize>) -> Vec<Fact> {
    let sends = input.iter().flat_map(|input| history.batches_of(*input));
    let failed_sends = Vec::from_iter(sends.filter_map(|batch| Some(batch.failure()?.at)));
    let injected =
        Vec::from_iter(history.events.iter().filter_map(|event| injected_error(history, event)));
    let others = history.events.iter().filter(|event| {
        let is_of_send = matches!(event.kind, EventKind::Error(Api::Produce, _))
            && failed_sends.contains(&event.at);
        !is_of_send
            && !injected.iter().any(|known| known.at == event.at && known.kind == event.kind)
    });
    others.filter_map(error).collect()
}

/// Returns the first response with the error of a fault.
fn injected_error<'a>(history: &'a History, event: &'a Event) -> Option<&'a Event> {
    let fault = event.fault()?;
    let kind = EventKind::Error(fault.request.api()?, fault.parse().ok()?.error()?);
    history.events_of(&event.instance, event.at).find(|later| later.kind == kind)
}

fn error(event: &Event) -> Option<Fact> {
    let EventKind::Error(api, error) = event.kind else { return None };
    // Every new member gets this one.
    if error == ErrorCode::MemberIdRequired {
        return None;
    }
    let text = format!("{} got {} for {}", event.instance, error.name(), api.name());
    Some(Fact::new(event.at, FactKind::Lifecycle, &event.instance, text))
}

fn fetches(trace: &Trace, input: usize) -> Vec<Fact> {
    let mut facts = Vec::new();
    for (index, fetch) in trace.fetches.iter().enumerate() {
        let by = &fetch.by;
        let record = trace.records.iter().find(|record| record.partition.topic == fetch.topic);
        let location = record.map_or(fetch.topic.to_string(), |record| {
            format!("{} at offset {}", record.partition, record.offset)
        });
        let text = match index {
            0 => format!("{by} fetched input {} from {location}", token(input)),
            _ if trace.fetches[..index].iter().any(|earlier| {
                earlier.topic == fetch.topic && earlier.by.process() == by.process()
            }) =>
            {
                format!("{by} fetched it again from {}", fetch.topic)
            }
            _ => format!("{by} fetched it from {location}"),
        };
        let location = Some(fetch.topic.clone());
        facts.push(Fact { location, ..Fact::new(fetch.at, FactKind::Fetch, by, text) });
    }
    facts
}

/// Returns whether an instance had written the output of an input, and then fetched it again.
fn is_reprocessed(history: &History, input: usize, batch: &Batch) -> bool {
    let first =
        history.batches_of(input).find(|first| first.by == batch.by && first.to == batch.to);
    first.and_then(Batch::acknowledged).is_some_and(|written| {
        let mut fetches = history.inputs()[input].fetches.iter();
        history.is_redelivered(input)
            && fetches
                .any(|fetch| fetch.by == batch.by && written < fetch.at && fetch.at <= batch.at)
    })
}

pub(super) fn send(history: &History, input: usize, batch: &Batch) -> Fact {
    let Batch { by, to, .. } = batch;
    let detail = match (batch.acks, &batch.transactional_id) {
        (_, Some(_)) => " in a transaction",
        (Acks::None, None) => " with acks=0",
        (Acks::Leader, None) => " with acks=1",
        (Acks::All | Acks::Invalid, None) => "",
    };
    let response = match batch.response {
        Some(reply) if reply.error.is_ok() => "got an acknowledgment".to_owned(),
        Some(reply) => format!("got {}", reply.error.name()),
        None => "got no response".to_owned(),
    };
    let logged = history.logged(batch);
    let is_committed = history.end_of(batch).is_some_and(|end| end.is_commit);
    let state = match logged {
        Logged::Readable if batch.transactional_id.is_some() => "the transaction committed",
        Logged::Readable => "it is in the log",
        Logged::Aborted if is_aborted_by_test(history, batch) => "the test aborted the transaction",
        Logged::Aborted => "the transaction was aborted",
        Logged::Absent if is_committed => "the transaction committed without it",
        Logged::Absent => "it is not in the log",
    };
    let again = if is_reprocessed(history, input, batch) { " again" } else { "" };
    let sent = format!("{by} sent its output to {to}{again}{detail}");
    let mut fact = Fact {
        location: Some(to.topic.clone()),
        request: Some(RequestType::Send(to.topic.clone())),
        is_problem: logged != Logged::Readable,
        ..Fact::new(batch.at, FactKind::Send, by, format!("{sent}, and {response}; {state}"))
    };
    if let Some(reply) = batch.response {
        let text = format!("{by} {response} for its output to {to}; {state}");
        fact.parts = vec![
            Fact { text: sent, is_problem: false, ..fact.clone() },
            Fact { at: reply.at, text, ..fact.clone() },
        ];
    }
    fact
}

/// Returns the first commit of each group that passed a record, and that of each further instance
/// that had fetched it.
fn commits(history: &History, trace: &Trace, record: &Record) -> Vec<Fact> {
    let has_fetched = |commit: &Commit| {
        trace.fetches.iter().any(|fetch| fetch.by == commit.by && fetch.topic == commit.of.topic)
    };
    let mut shown = history.commits_past(record);
    let backward: Vec<&Commit> =
        shown.iter().filter_map(|commit| history.commit_back_to(record, &commit.group)).collect();
    let has_groups = shown.iter().any(|commit| commit.group != shown[0].group);
    for commit in
        history.commits.iter().filter(|commit| commit.passes(record) && has_fetched(commit))
    {
        if shown.iter().all(|earlier| earlier.by != commit.by) {
            shown.push(commit);
        }
    }
    let fact = |commit: &Commit| {
        let Commit { by, offset, of, group, .. } = commit;
        let detail = match (&commit.transactional_id, commit.has_generation) {
            (None, _) => "",
            (Some(_), true) => " in a transaction",
            (Some(_), false) => " in a transaction, without a generation",
        };
        let group = if has_groups { format!(" for group {group:?}") } else { String::new() };
        let remark = if has_fetched(commit) { "" } else { ", which it had not fetched" };
        let effect = if commit.passes(record) {
            format!("past that input{remark}")
        } else {
            "which moved the group back before that input".into()
        };
        let text = format!("{by} committed offset {offset} of {of}{group}{detail}, {effect}");
        Fact {
            location: Some(of.topic.clone()),
            request: Some(RequestType::Commit),
            ..Fact::new(commit.at, FactKind::Commit, by, text)
        }
    };
    shown.into_iter().chain(backward).map(fact).collect()
}

/// Returns the last check that passed after a fault, and the failure at the end.
fn checks(history: &History) -> Vec<Fact> {
    let Some(last) = history.checks.last().filter(|check| check.failure.is_some()) else {
        return Vec::new();
    };
    let fault = history.events.iter().find(|event| matches!(event.kind, EventKind::Fault(_)));
    let passed = history.checks.iter().rfind(|check| check.failure.is_none());
    let passed = passed.filter(|check| fault.is_some_and(|fault| fault.at <= check.started));
    let fact =
        |at, text: &str, is_problem| Fact::about(at, &Destination::Sink, text.into(), is_problem);
    let mut facts =
        Vec::from_iter(passed.map(|check| fact(check.ended, "the check still passed", false)));
    facts.push(fact(last.ended, "the check failed", true));
    facts
}

/// Says what the destination has of the input in the end.
pub(super) fn result(history: &History, problem: &Problem, at: Instant) -> Fact {
    let Problem { input, destination, .. } = problem;
    let trace = &history.inputs()[*input];
    let token = token(*input);
    let text = match (problem.kind, trace.arrivals(destination).len()) {
        _ if history.is_aborted(*input) => {
            format!("{destination} has an output for input {token}, whose transaction was aborted")
        }
        (Kind::Lost, _) if trace.has_deleted_row(destination) => {
            format!("{destination} had the output for input {token}, and later no longer had it")
        }
        (Kind::Lost, 0) if trace.batches.is_empty() && destination.topic().is_some() => {
            format!("{destination} has no output for input {token}, and none was ever sent")
        }
        (Kind::Lost | Kind::Duplicated, count) if matches!(destination, Destination::Route(_)) => {
            let times = counted(count.try_into().unwrap_or(0), "time");
            format!("{destination} took effect {times} for input {token}")
        }
        (Kind::Lost, 0) => format!("{destination} has no output for input {token}"),
        (Kind::Lost, _) => format!("{destination} lacks one of the outputs for input {token}"),
        (Kind::Duplicated, count) => format!("{destination} has {count} outputs for input {token}"),
        (Kind::Stuck, _) => format!("input {token} still waited in {destination}"),
        (Kind::Changed, _) => format!("{destination} has a different output for input {token}"),
        (Kind::Reordered, _) => {
            format!("{destination} has the output for input {token} after that of a later input")
        }
    };
    Fact::about(at, destination, text, true)
}

/// Leaves out the middle of a timeline with too many lines.
pub(super) fn shorten(facts: &mut Vec<Fact>, limit: usize) {
    if facts.len() > limit {
        let omitted = facts.drain(limit / 2..=facts.len() - limit / 2).collect::<Vec<_>>();
        let text = format!("({} steps omitted)", omitted.len());
        let gap = Fact {
            kind: FactKind::Lifecycle,
            location: None,
            request: None,
            text,
            times: 1,
            ..omitted[0].clone()
        };
        facts.insert(limit / 2, gap);
    }
}
