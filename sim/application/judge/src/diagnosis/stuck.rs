//! The symptoms and the timeline of inputs that still waited long after the faults.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::symptoms::Symptoms;
use super::{Evidence, Fact, FactKind, calls, timeline};
use crate::call::Replication;
use crate::claim::Kind;
use crate::history::{Destination, Event, EventKind, Hang, Record, Trace, describe_duration};
use crate::instance::Instance;
use crate::tokens::token;
use crate::verdict::missing;

/// A consumer whose last fetch is more recent than this still fetches.
pub(super) const RECENT_FETCH: Duration = Duration::from_secs(10);

/// The first waiting input of a hang that no failure has preceded.
#[derive(Clone, Copy)]
pub(super) struct Blocked<'a> {
    pub hang: &'a Hang,
    pub trace: &'a Trace,
    pub record: &'a Record,
}

/// Returns whether clients send a request even if the application does nothing.
const fn is_periodic(api: Api) -> bool {
    matches!(
        api,
        Api::Heartbeat
            | Api::ConsumerGroupHeartbeat
            | Api::Fetch
            | Api::Metadata
            | Api::FindCoordinator
    )
}

pub(super) fn second_half(hang: &Hang) -> Instant {
    hang.since + hang.at.since(hang.since) / 2
}

impl<'a> Evidence<'a> {
    /// Returns the relay of change data capture, if the first stuck input was already stored.
    fn awaited_relay(&self, hang: &Hang) -> Option<&'a str> {
        let input = *hang.inputs.first()?;
        let mut writes = self.history.calls_of(input).filter(|call| call.has_effect());
        writes.find(|call| call.at < hang.at)?;
        let mut records = self.history.inputs()[input].records.iter();
        if let Some(record) = records.find(|record| record.partition == hang.partition) {
            self.history.commits_past(record).first().filter(|commit| commit.at < hang.at)?;
        }
        let mut normal = self.baseline.history.calls_of(self.normal_input(input));
        Some(normal.find(|call| call.replication == Some(Replication::Change))?.by.process())
    }

    /// Returns the process for which an input waits, if the history shows it.
    fn awaited_process(&self, hang: &'a Hang) -> Option<&'a str> {
        if let Some(relay) = self.awaited_relay(hang) {
            return Some(relay);
        }
        let mut processes: BTreeSet<&str> =
            self.history.events.iter().map(|event| event.instance.process()).collect_tree();
        if processes.len() > 1 {
            let clients = self.baseline.history.clients.iter();
            let readers =
                clients.filter(|(_, client)| client.positions.contains_key(&hang.partition));
            processes = readers.map(|(instance, _)| instance.process()).collect_tree();
        }
        processes.pop_first().filter(|_| processes.is_empty())
    }

    /// Returns the events of that process, or else of all, until the end of the wait.
    fn events_until(&self, hang: &'a Hang) -> Vec<&'a Event> {
        let process = self.awaited_process(hang);
        (self.history.events.iter())
            .filter(|event| event.at <= hang.at)
            .filter(|event| process.is_none_or(|process| event.instance.process() == process))
            .collect()
    }

    /// Returns the running instance that last fetched from the partition, or else the newest.
    pub(super) fn awaited_instance(&self, hang: &'a Hang) -> Option<&'a Instance> {
        let starts =
            self.events_until(hang).into_iter().filter(|event| event.kind == EventKind::Started);
        starts.map(|event| &event.instance).max_by_key(|instance| {
            let is_running = self.stopped(instance).is_none_or(|at| at > hang.at);
            let client = hang.clients.get(*instance);
            is_running.then(|| client.and_then(|client| client.last_fetches.get(&hang.partition)))
        })
    }

    pub(super) fn stuck_symptoms(&self) -> Symptoms<'a> {
        let hang = self.history.hang.as_ref().filter(|hang| hang.is_blocked);
        let blocked = hang.and_then(|hang| {
            let trace = &self.history.inputs()[self.judgment.of(Kind::Stuck).next()?.input];
            let record =
                trace.records.first().filter(|record| record.partition == hang.partition)?;
            // An application that has fetched the input has survived the faults of earlier rounds.
            let fetch = trace.fetches.first().filter(|fetch| fetch.at <= hang.at);
            let since = fetch.map_or(Instant::ZERO, |fetch| fetch.at);
            self.is_orderly_during(since..Instant::FAR).then_some(Blocked { hang, trace, record })
        });
        Symptoms { hang, blocked, ..self.symptoms() }
    }

    /// Returns some events during a hang, if they go on into its second half.
    pub(super) fn lasting_events(
        &self,
        hang: &'a Hang,
        is_relevant: fn(&Event) -> bool,
    ) -> Vec<&'a Event> {
        let mut events = self.events_until(hang);
        events.retain(|event| event.at >= hang.since && is_relevant(event));
        if events.last().is_some_and(|last| last.at >= second_half(hang)) {
            events
        } else {
            Vec::new()
        }
    }

    pub(super) fn stuck_timeline(&self, hang: &'a Hang, input: usize) -> Vec<Fact> {
        let history = self.history;
        let mut details = calls::of(history, Some(input));
        let first_fault = self.faults(None).next().map_or(hang.since, |(at, _)| at);
        details.extend(
            timeline::errors(history, Some(input))
                .into_iter()
                .filter(|error| error.at >= first_fault),
        );
        let instance = self.awaited_process(hang).and(self.awaited_instance(hang));
        for event in instance.iter().flat_map(|instance| history.events_of(instance, hang.since)) {
            if event.kind == EventKind::Joined {
                let text = format!("{} tried to join its group", event.instance);
                details.push(Fact::new(event.at, FactKind::Lifecycle, &event.instance, text));
            }
        }
        let mut facts = timeline::of(history, Instant::ZERO..hang.at, Some(input), None, details);
        facts.extend(instance.map(|instance| {
            let mut clients = self.baseline.history.clients.iter();
            let is_reader = clients.any(|(other, client)| {
                other.process() == instance.process() && !client.positions.is_empty()
            });
            let state = if is_reader {
                last_fetch(hang, instance)
            } else {
                format!("in the end, {instance} still ran")
            };
            let text = format!("{state}; {}", self.last_request(hang, instance));
            Fact::new(hang.at, FactKind::Lifecycle, instance, text)
        }));
        let is_delivered =
            self.baseline.has_output(input) && missing(self.baseline, history, input).is_empty();
        let text = format!(
            "input {} still waited in {} after {} without a fault{}",
            token(input),
            self.waiting_place(hang, input),
            describe_duration(hang.at.since(hang.since)),
            if is_delivered { self.describe_late_output(hang) } else { "" },
        );
        facts.push(Fact::about(
            hang.at,
            &Destination::Topic(hang.partition.topic.clone()),
            text,
            true,
        ));
        facts
    }

    /// Says what ended a hang, after which an input got its output.
    fn describe_late_output(&self, hang: &Hang) -> &'static str {
        for event in self.history.events.iter().filter(|event| event.at >= hang.at) {
            if matches!(event.kind, EventKind::Unresponsive(_) | EventKind::Restarted) {
                return "; it got its output when the test restarted the application";
            } else if matches!(event.kind, EventKind::Exited(_)) {
                return "; it got its output after the application had exited by itself";
            }
        }
        "; it got its output later"
    }

    fn waiting_place(&self, hang: &Hang, input: usize) -> String {
        if self.awaited_relay(hang).is_some() {
            return "the replication slot".into();
        }
        let mut records = self.history.inputs()[input].records.iter();
        let record = records.find(|record| record.partition.topic == hang.partition.topic);
        record.map_or("the application".into(), |record| {
            format!("{} at offset {}", record.partition, record.offset)
        })
    }

    fn last_request(&self, hang: &Hang, instance: &Instance) -> String {
        let request = (hang.clients.get(instance).into_iter())
            .flat_map(|client| &client.last_requests)
            .filter(|(api, _)| !is_periodic(**api))
            .max_by_key(|(_, at)| **at);
        let call = (self.history.calls().iter())
            .rfind(|call| call.by == *instance && call.at <= hang.at)
            .filter(|call| request.is_none_or(|(_, at)| *at <= call.at));
        let last = if let Some(call) = call {
            format!("{} to {}, {}", call.operation, call.operation.dependency, ago(hang, call.at))
        } else if let Some((api, at)) = request {
            format!("{}, {}", api.name(), ago(hang, *at))
        } else {
            return "it had sent nothing else but periodic requests".into();
        };
        format!("apart from periodic ones, its last request was {last}")
    }
}

fn ago(hang: &Hang, at: Instant) -> String {
    format!("{} earlier", describe_duration(hang.at.since(at)))
}

fn last_fetch(hang: &Hang, instance: &Instance) -> String {
    let partition = &hang.partition;
    let client = hang.clients.get(instance);
    match client.and_then(|client| client.last_fetches.get(partition)) {
        Some(at) if hang.at.since(*at) < RECENT_FETCH => {
            format!("in the end, {instance} still sent Fetch for {partition}")
        }
        Some(at) => {
            format!("in the end, {instance} had last sent Fetch for {partition} {}", ago(hang, *at))
        }
        None if client.is_some_and(|client| !client.positions.is_empty()) => {
            format!("in the end, {instance} had sent Fetch only for other partitions")
        }
        None => format!("in the end, {instance} had sent no Fetch"),
    }
}
