//! Describes a run without faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::ids::{TopicName, topic_name_fault};
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_judge::trial::{Finished, Note};

use super::flow::{self, Flow};
use crate::call::Protocol;
use crate::history::{EventKind, History, Logged, TopicRequests};
use crate::network::ConnectionAttempt;
use crate::rules::{Rule, names};
use crate::secrets::{Redact, Secrets};

/// Writes without inputs that are this far apart come from a timer.
const MIN_PERIOD: Duration = Duration::from_millis(900);

/// How the application uses a topic that it has named in a request.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TopicUse {
    pub is_subscribed: bool,
    pub is_fetched: bool,
    pub is_written: bool,
    /// Whether it still did not exist at the end.
    pub is_missing: bool,
    pub has_tokens: bool,
    /// Whether it was written repeatedly before the first input.
    pub is_periodic: bool,
    pub(super) kind: TopicKind,
    pub(super) requests: TopicRequests,
    pub(super) fetched_partitions: BTreeSet<i32>,
}

/// What a write to a topic means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TopicKind {
    #[default]
    Data,
    Failures,
    Monitoring,
    /// The state or the bookkeeping of a framework.
    Internal,
}

impl TopicUse {
    pub(super) const fn has_group(&self) -> bool {
        self.is_subscribed || self.requests.has_group
    }
}

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Exit {
    pub process: String,
    /// Such as `exited with code 1`.
    pub description: String,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InputCounts {
    pub sent: usize,
    /// Those that were fetched or accepted.
    pub read: usize,
    /// Those whose token is in an output, and that were not diverted.
    pub with_output: usize,
    /// Those that reached a retry, dead-letter or error topic.
    pub diverted: usize,
}

/// A kind of call to a dependency of `--http`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct StubCall {
    pub service: String,
    pub method: String,
    pub path: String,
    pub is_before_inputs: bool,
    pub has_tokens: bool,
}

/// What an application has done in a run without faults.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FirstRun {
    pub topics: BTreeMap<String, TopicUse>,
    /// The patterns that it has sent to a group coordinator.
    pub patterns: BTreeSet<String>,
    pub lists_all_topics: bool,
    /// Whether each of its groups has found something to read.
    pub groups: BTreeMap<String, bool>,
    /// Whether it has sent a request to Kafka.
    pub has_connected: bool,
    /// Its connections, apart from those to the addresses of placeholders.
    pub attempts: Vec<ConnectionAttempt>,
    pub listeners: BTreeSet<u16>,
    pub exit: Option<Exit>,
    pub log: Vec<Note>,
    pub first_input_at: Option<Instant>,
    pub inputs: InputCounts,
    /// What became of the inputs of each topic or route, in the order in which they were sent.
    pub flows: Vec<Flow>,
    pub stub_calls: BTreeSet<StubCall>,
    /// The names of the stores and services that it has connected to.
    pub dependencies: BTreeSet<String>,
    /// The path of a request for something that the schema registry did not have.
    pub missing_schema: Option<String>,
    /// Why connections to its dependencies could not be used.
    pub problems: BTreeSet<String>,
}

/// Stream processors create their topics, or at least name them after their group.
pub(super) fn is_internal(history: &History, topic: &str) -> bool {
    let traffic = &history.traffic;
    let mut suffixes = traffic.groups.keys().filter_map(|group| topic.split_once(&**group));
    let is_state =
        Rule::StateTopic.matches(topic) && suffixes.any(|(_, rest)| rest != "-changelog");
    let is_consumed = history.subscriptions.contains(topic)
        && !traffic.topics.get(topic).is_some_and(|requests| requests.is_created);
    is_state || topic.starts_with("__") || (Rule::FrameworkTopic.matches(topic) && !is_consumed)
}

fn kind_of(history: &History, topic: &TopicName, outputs: &[TopicName]) -> TopicKind {
    let mut origins = history.inputs().iter().map(|trace| &trace.partition.topic);
    let is_named_for_failures = Rule::RejectionName.matches(topic)
        && (history.inputs().is_empty()
            || !origins.clone().all(|origin| names::is_compensation(origin, topic)));
    if outputs.contains(topic) && !Rule::DeadLetterName.matches(topic) {
        TopicKind::Data
    } else if is_internal(history, topic) {
        TopicKind::Internal
    } else if is_named_for_failures || flow::has_only_errors(history, topic) {
        TopicKind::Failures
    } else if Rule::MonitoringName.matches(topic)
        && !origins.all(|origin| Rule::MonitoringName.matches(origin))
    {
        TopicKind::Monitoring
    } else {
        TopicKind::Data
    }
}

fn first_input_at(history: &History) -> Option<Instant> {
    history.inputs().iter().map(|trace| trace.written).min()
}

fn topic_use(history: &History, topic: &TopicName, outputs: &[TopicName]) -> TopicUse {
    let has_request = |api: Api| {
        history.requests.keys().any(|kind| kind.api == api && kind.topic.as_ref() == Some(topic))
    };
    let first_input = first_input_at(history).unwrap_or(Instant::FAR);
    let mut early = history.batches.iter().filter(|batch| {
        batch.to.topic == *topic
            && batch.at < first_input
            && history.logged(batch) == Logged::Readable
    });
    let first_write = early.next();
    let fetched = history.clients.values().flat_map(|client| client.positions.keys());
    TopicUse {
        is_subscribed: history.subscriptions.contains(topic),
        is_fetched: has_request(Api::Fetch),
        is_written: has_request(Api::Produce),
        is_missing: history.partition_count(topic) == 0,
        has_tokens: history.inputs().iter().any(|trace| trace.outputs_in(topic).next().is_some()),
        is_periodic: first_write
            .is_some_and(|first| early.any(|later| later.at >= first.at + MIN_PERIOD)),
        kind: kind_of(history, topic, outputs),
        requests: history.traffic.topics[topic],
        fetched_partitions: (fetched.filter(|partition| partition.topic == *topic))
            .map(|partition| partition.index)
            .collect_tree(),
    }
}

fn stub_calls(history: &History) -> BTreeSet<StubCall> {
    let first_input = first_input_at(history).unwrap_or(Instant::FAR);
    let calls = history.calls().iter().filter(|call| call.operation.protocol == Protocol::Http);
    let calls = calls.map(|call| StubCall {
        service: call.operation.dependency.to_string(),
        method: call.operation.verb.to_string(),
        path: call.operation.object.to_string(),
        is_before_inputs: call.at < first_input,
        has_tokens: call.has_tokens(),
    });
    calls.collect_tree()
}

impl FirstRun {
    /// Describes a run whose `outputs` the user has named.
    pub fn with_outputs(run: &Finished, outputs: &[TopicName]) -> FirstRun {
        let observations = &run.observations;
        FirstRun {
            listeners: observations.ports.clone(),
            log: run.log.clone(),
            missing_schema: observations.missing_schema.clone(),
            problems: observations.problems.clone(),
            dependencies: observations.usage.keys().map(ToString::to_string).collect_tree(),
            ..FirstRun::of_history(&run.history, outputs)
        }
    }

    /// Describes a run so far, without what only the operating system shows.
    pub fn of_history(history: &History, outputs: &[TopicName]) -> FirstRun {
        let traffic = &history.traffic;
        let named = traffic.topics.keys().filter(|name| topic_name_fault(name).is_none());
        let topics = named.map(|name| (name.to_string(), topic_use(history, name, outputs)));
        let topics = topics.collect_tree();
        let flows = flow::all(history, &topics);
        let exit = history.events.iter().rev().find_map(|event| {
            let EventKind::Exited(description) = &event.kind else { return None };
            Some(Exit {
                process: event.instance.process().into(),
                description: description.clone(),
            })
        });
        FirstRun {
            topics,
            patterns: traffic.patterns.iter().map(ToString::to_string).collect_tree(),
            lists_all_topics: traffic.lists_all_topics,
            groups: traffic
                .groups
                .iter()
                .map(|(name, reads)| (name.to_string(), *reads))
                .collect_tree(),
            has_connected: !history.clients.is_empty(),
            attempts: history.connections.iter().map(ConnectionAttempt::of).collect(),
            exit,
            first_input_at: first_input_at(history),
            inputs: InputCounts {
                sent: flows.iter().map(|flow| flow.sent).sum(),
                read: flows.iter().map(|flow| flow.read).sum(),
                with_output: flows.iter().map(|flow| flow.delivered.len()).sum(),
                diverted: flows.iter().map(|flow| flow.diverted).sum(),
            },
            flows,
            stub_calls: stub_calls(history),
            ..FirstRun::default()
        }
    }

    /// Adds the topics that the application has created in an earlier run, and has now found.
    pub fn add_created(&mut self, earlier: &FirstRun) {
        for (name, topic) in &mut self.topics {
            if let Some(known) = earlier.topics.get(name) {
                topic.requests.is_created |= known.requests.is_created;
                topic.requests.is_compacted |= known.requests.is_compacted;
            }
        }
    }

    /// Returns whether it waits for the records of a topic. Spark only looks up its offsets.
    #[must_use]
    pub fn reads(&self, name: &str) -> bool {
        let Some(topic) = self.topics.get(name) else { return false };
        let is_watched = topic.requests.has_offset_lookup
            && !topic.is_written
            && !self.topics.values().any(|other| other.is_subscribed && other.is_fetched);
        topic.is_subscribed || topic.is_fetched || is_watched
    }

    /// Returns whether any input has led to an output, which need not have its token.
    #[must_use]
    pub fn has_outputs(&self) -> bool {
        self.flows.iter().any(Flow::has_outputs)
    }

    pub(super) fn flow(&self, origin: &str) -> Option<&Flow> {
        self.flows.iter().find(|flow| flow.origin == origin)
    }

    /// Returns whether the inputs of another topic have made the application write to this one.
    pub fn is_downstream(&self, topic: &str) -> bool {
        self.flows.iter().any(|flow| {
            flow.origin != topic
                && flow.written.contains(topic)
                && !(self.reads(topic) && self.is_own_retry(&flow.origin))
        })
    }

    /// Returns whether a topic is named for the retries or dead letters of another that is read.
    pub(super) fn is_own_retry(&self, name: &str) -> bool {
        let read = self.topics.iter().filter(|(other, topic)| {
            (self.reads(other) || topic.is_missing) && !names::is_for_retries(other)
        });
        let sources: Vec<&str> = read.map(|(other, _)| other.as_str()).collect();
        let groups = self.groups.keys().map(String::as_str);
        let groups = groups.filter(|group| !names::is_for_retries(group));
        !sources.is_empty() && names::is_retry_of(name, sources.into_iter().chain(groups))
    }

    /// Returns whether some inputs have outputs, and were not put back into a topic that it reads.
    pub(super) fn has_final_outputs(&self, flow: &Flow) -> bool {
        flow.has_outputs() && !flow.results.iter().any(|topic| self.reads(topic))
    }

    /// Returns whether it may wait for topics that match a pattern, or look for some in a list.
    pub(super) fn may_use_pattern(&self) -> bool {
        self.lists_all_topics || !self.patterns.is_empty()
    }
}

impl Redact for FirstRun {
    fn hide(&mut self, secrets: &Secrets) {
        let redact = |text: &String| secrets.redact(text.clone()).into_inner();
        self.log.iter_mut().for_each(|note| note.message.hide(secrets));
        self.problems = self.problems.iter().map(redact).collect_tree();
        let calls = std::mem::take(&mut self.stub_calls).into_iter();
        self.stub_calls =
            calls.map(|call| StubCall { path: redact(&call.path), ..call }).collect_tree();
        for flow in &mut self.flows {
            flow.refusals = flow.refusals.iter().map(redact).collect_tree();
        }
        for request in self.attempts.iter_mut().flat_map(|attempt| &mut attempt.request) {
            request.path.hide(secrets);
        }
    }
}
