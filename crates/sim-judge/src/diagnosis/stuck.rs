//! The causes and the timeline of inputs that still waited long after the faults.

use std::collections::BTreeSet;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::blocked::RECENT_FETCH;
use super::timeline::{self, Fact, FactKind};
use super::{Cause, Detail, Evidence, Explanation, calls, explained, explained_with};
use crate::call::Replication;
use crate::history::{Batch, Client, Destination, Event, EventKind, Hang, Name, describe_duration};
use crate::instance::Instance;
use crate::pace::keeps_input_idle;
use crate::tokens::token;
use crate::verdict::missing;

/// Fewer exits can be an ordinary reaction to the fault.
const MIN_EXITS: usize = 3;
/// Each entry into a group takes up to two requests.
const MIN_JOINS: usize = 4;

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

fn second_half(hang: &Hang) -> Instant {
    hang.since + hang.at.since(hang.since) / 2
}

impl<'a> Evidence<'a> {
    /// Returns the relay of change data capture, if the first stuck input was already stored.
    fn awaited_relay(&self, hang: &Hang) -> Option<&'a str> {
        let input = *hang.inputs.first()?;
        let mut writes = self.history.calls_of(input).filter(|call| call.has_effect());
        writes.find(|call| call.at < hang.at)?;
        let mut records = self.history.inputs[input].records.iter();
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
            self.history.events.iter().map(|event| event.instance.process()).collect();
        if processes.len() > 1 {
            let clients = self.baseline.history.clients.iter();
            let readers =
                clients.filter(|(_, client)| client.positions.contains_key(&hang.partition));
            processes = readers.map(|(instance, _)| instance.process()).collect();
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
    fn awaited_instance(&self, hang: &'a Hang) -> Option<&'a Instance> {
        let starts =
            self.events_until(hang).into_iter().filter(|event| event.kind == EventKind::Started);
        starts.map(|event| &event.instance).max_by_key(|instance| {
            let is_running = self.stopped(instance).is_none_or(|at| at > hang.at);
            let client = hang.clients.get(*instance);
            is_running.then(|| client.and_then(|client| client.last_fetches.get(&hang.partition)))
        })
    }

    pub(super) fn explain_stuck(&self) -> Option<Explanation> {
        let hang = self.history.hang.as_ref().filter(|hang| hang.is_blocked)?;
        let general = self.kind_of_hang(hang)?;
        let special = self.explain_block(hang, &general);
        Some(general.narrowed_to(special))
    }

    fn kind_of_hang(&self, hang: &'a Hang) -> Option<Explanation> {
        let mut exits = self.events_until(hang);
        exits.retain(|event| event.at >= hang.since);
        let mut joins = exits.clone();
        exits.retain(|event| event.is_stop());
        joins.retain(|event| event.kind == EventKind::Joined);
        if let Some(exit) = exits.last().filter(|exit| exit.at >= second_half(hang)) {
            explained(Cause::CrashLoop, &exit.instance).filter(|_| exits.len() >= MIN_EXITS)
        } else if let Some(join) = joins.last().filter(|join| join.at >= second_half(hang)) {
            let count = joins.iter().filter(|other| other.instance == join.instance).count();
            explained(Cause::EndlessRebalance, &join.instance).filter(|_| count >= MIN_JOINS)
        } else {
            let instance = self.awaited_instance(hang)?;
            if self.has_abandoned_offset_fetch(hang, instance) {
                return explained(Cause::OffsetFetchNotRetried, instance);
            }
            if self.is_idle_after_marker(hang, instance) {
                return explained_with(Cause::Hang, instance, Some(Detail::IdleAfterMarker));
            }
            let refusal = EventKind::Error(Api::Fetch, ErrorCode::NotLeaderOrFollower);
            let is_stale = self
                .history
                .events_of(instance, second_half(hang))
                .any(|event| event.kind == refusal && event.at <= hang.at);
            let detail = is_stale.then_some(Detail::StaleLeader);
            explained_with(Cause::Hang, instance, detail.or_else(|| self.last_step(hang, instance)))
        }
    }

    /// Returns the step after which an instance has stopped working, if its traffic shows that.
    fn last_step(&self, hang: &Hang, instance: &Instance) -> Option<Detail> {
        let client = hang.clients.get(instance)?;
        let last = |api| client.last_requests.get(&api);
        let fetched = client.last_fetches.get(&hang.partition);
        let is_recent = |at: &Instant| hang.at.since(*at) < RECENT_FETCH;
        let has_stopped_after =
            |api| fetched.is_some_and(|at| !is_recent(at) && last(api) > Some(at));
        if has_stopped_after(Api::OffsetForLeaderEpoch) {
            Some(Detail::NoFetchAfterValidation)
        } else if self.has_ended_with_failed_send(hang, instance) {
            Some(Detail::IdleAfterFailedSend)
        } else if has_stopped_after(Api::SyncGroup) && last(Api::Heartbeat).is_some_and(is_recent) {
            Some(Detail::NoFetchAfterRebalance)
        } else {
            self.quiet_topic(hang, client).map(Detail::QuietTopic)
        }
    }

    fn has_ended_with_failed_send(&self, hang: &Hang, instance: &Instance) -> bool {
        let batches = &self.history.batches;
        let calls = &self.history.calls;
        let last = batches.iter().rfind(|batch| batch.by == *instance && batch.at <= hang.at);
        last.and_then(Batch::failure).is_some_and(|failure| {
            let later = failure.at..hang.at;
            failure.at < second_half(hang)
                && !calls.iter().any(|call| {
                    call.by == *instance && call.has_effect() && later.contains(&call.at)
                })
        })
    }

    /// Returns another topic that an instance has read to its end, if a restart has not helped.
    fn quiet_topic(&self, hang: &Hang, client: &Client) -> Option<Name> {
        let history = self.history;
        let input = *hang.inputs.first()?;
        let has_failure = history.calls_of(input).any(|call| call.failure.is_some())
            || history.batches_of(input).any(|batch| batch.failure().is_some());
        if has_failure || missing(self.baseline, history, input).is_empty() {
            return None;
        }
        let mut topics = client.positions.keys().map(|partition| &partition.topic);
        let quiet = topics.find(|topic| {
            **topic != hang.partition.topic
                && history.subscriptions.contains(*topic)
                && history.batches.iter().all(|batch| batch.to.topic != **topic)
                && self.baseline.history.batches.iter().all(|batch| batch.to.topic != **topic)
                && (history.inputs.iter())
                    .all(|trace| trace.partition.topic != **topic || trace.written < hang.since)
        });
        quiet.cloned()
    }

    /// Returns whether no input arrived during the wait, and an instance had read past the marker
    /// after the last one.
    fn is_idle_after_marker(&self, hang: &Hang, instance: &Instance) -> bool {
        let last = (self.history.inputs.iter())
            .rfind(|trace| trace.written < hang.at && trace.partition == hang.partition)
            .and_then(|trace| trace.records.first());
        let position =
            hang.clients.get(instance).and_then(|client| client.positions.get(&hang.partition));
        self.faults(None).last().is_some_and(|(_, fault)| keeps_input_idle(self.baseline, fault))
            && last.zip(position).is_some_and(|(record, position)| record.offset + 1 < *position)
    }

    /// Returns whether the last OffsetFetch of an instance failed long ago, and no fetch followed.
    fn has_abandoned_offset_fetch(&self, hang: &Hang, instance: &Instance) -> bool {
        let Some(client) = hang.clients.get(instance) else { return false };
        let Some(&sent) = client.last_requests.get(&Api::OffsetFetch) else { return false };
        client.last_fetches.get(&hang.partition).is_none_or(|fetched| *fetched < sent)
            && self.history.events_of(instance, sent).any(|event| {
                matches!(event.kind, EventKind::Error(Api::OffsetFetch, _))
                    && event.at < second_half(hang)
            })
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
            if is_delivered {
                "; it got its output when the test restarted the application"
            } else {
                ""
            },
        );
        facts.push(Fact::about(
            hang.at,
            &Destination::Topic(hang.partition.topic.clone()),
            text,
            true,
        ));
        facts
    }

    fn waiting_place(&self, hang: &Hang, input: usize) -> String {
        if self.awaited_relay(hang).is_some() {
            return "the replication slot".into();
        }
        let mut records = self.history.inputs[input].records.iter();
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
        let call = (self.history.calls.iter())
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
