//! The admin client. Each call carries one request, which the client routes and retries.
//!
//! - Controller requests go to any broker, which forwards them.
//! - Partition requests are split among the partition leaders.
//! - Requests about a group or a transactional id go to its coordinator.
//! - ListGroups and ListTransactions go to every broker.
//!
//! A request is retried if its connection is lost. An error such as TOPIC_ALREADY_EXISTS may then
//! be caused by the first attempt, as with Kafka's admin client.

mod route;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::coordinator::{Coordinator, Reach, is_coordinator_error};
use crate::client::errors::is_stale_metadata;
use crate::client::metadata::{Metadata, ObservedEpoch};
use crate::client::network::{Network, NetworkConfig, NetworkEvent};
use crate::config::AdminConfig;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{CallId, Endpoint, NodeId, TopicName};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::message::admin::ConfigResource;
use crate::message::{Request, Response};
use crate::op::{Op, Outcome};
use crate::rng::Rng;
use crate::time::{Duration, Instant, Now, earliest};

/// The parameters for starting an admin client.
#[derive(Clone, Debug)]
pub struct AdminSetup {
    pub client_id: Arc<str>,
    /// The bootstrap servers. One reachable server is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub config: AdminConfig,
    pub defects: Defects,
}

/// An admin client.
#[derive(Clone, Debug)]
pub struct Admin {
    setup: Arc<AdminSetup>,
    rng: Rng,
    network: Network<InFlight>,
    tasks: BTreeMap<u64, Task>,
    next_task: u64,
    closed: bool,
    wake: Option<Instant>,
}

/// A pending call.
#[derive(Clone, Debug)]
struct Task {
    call: CallId,
    request: Arc<Op>,
    until: Instant,
    not_before: Instant,
    failures: u32,
    /// Whether an attempt received no response and so may have taken effect.
    in_doubt: bool,
    in_flight: u32,
    /// The parts of a request that goes to several brokers, each with its destination and response.
    parts: Vec<Part>,
    /// Set if the request goes to a group or transaction coordinator.
    coordinator: Option<Coordinator>,
}

#[derive(Clone, Debug)]
struct Part {
    destination: Destination,
    in_flight: bool,
    response: Option<Response>,
}

impl Part {
    fn at(destination: Destination) -> Self {
        Part { destination, in_flight: false, response: None }
    }
}

/// The broker that a part of a request is sent to.
#[derive(Clone, Debug)]
enum Destination {
    Leader(TopicName, i32),
    Broker(NodeId),
}

/// An in-flight request: its task and the parts that it covers.
#[derive(Clone, Debug, PartialEq, Eq)]
struct InFlight {
    task: u64,
    parts: Vec<usize>,
    /// Whether this is the task's FindCoordinator request.
    lookup: bool,
}

impl Task {
    fn request(&self) -> &Request {
        let Op::Admin(request) = &*self.request else {
            panic!("a task must hold an admin request")
        };
        request
    }
}

impl Admin {
    /// Creates the client. It connects in its first step.
    #[must_use]
    pub fn start(setup: &Arc<AdminSetup>, seed: [u8; 32], now: Now, _out: &mut Effects) -> Self {
        let config = &setup.config;
        let network = NetworkConfig {
            space: crate::client::SPACE,
            request_timeout: config.request_timeout,
            metadata_max_age: Duration::from_secs(300),
            retry: Backoff { base: config.retry_backoff, max: config.retry_backoff_max },
            reconnect: Backoff {
                base: config.reconnect_backoff,
                max: config.reconnect_backoff_max,
            },
            auto_create_topics: false,
        };
        Admin {
            setup: Arc::clone(setup),
            rng: Rng::new(seed),
            network: Network::new(Arc::clone(&setup.bootstrap), network),
            tasks: BTreeMap::new(),
            next_task: 0,
            closed: false,
            wake: Some(now.mono),
        }
    }

    fn on_call(&mut self, now: Now, call: CallId, op: &Arc<Op>, out: &mut Effects) {
        if matches!(**op, Op::Close) {
            for task in core::mem::take(&mut self.tasks).into_values() {
                give_up(&task, ErrorCode::NetworkException, out);
            }
            self.network.shut_down(out);
            self.closed = true;
            return out.push(Effect::Return { call, outcome: Outcome::Done });
        }
        let Op::Admin(request) = &**op else {
            let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
            return out.push(Effect::Return { call, outcome });
        };
        let led = route::led_partitions(request).unwrap_or_default();
        for (topic, _) in &led {
            self.network.want(topic);
        }
        let parts =
            led.into_iter().map(|(topic, index)| Part::at(Destination::Leader(topic, index)));
        let config = &self.setup.config;
        let retry = Backoff { base: config.retry_backoff, max: config.retry_backoff_max };
        let coordinator =
            route::coordinated(request).map(|(kind, key)| Coordinator::new(kind, key, retry));
        let task = Task {
            call,
            request: Arc::clone(op),
            until: now.mono + self.setup.config.api_timeout,
            not_before: now.mono,
            failures: 0,
            in_doubt: false,
            in_flight: 0,
            parts: parts.collect(),
            coordinator,
        };
        self.tasks.insert(self.next_task, task);
        self.next_task += 1;
    }

    /// Sends the requests that are due. Returns when the next one is due, unless a response arrives
    /// first.
    fn send_requests(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let mut next = None;
        let tasks: Vec<u64> = self.tasks.keys().copied().collect();
        for id in tasks {
            let task = self.tasks.get_mut(&id).expect("the task id was just read from the map");
            if task.parts.is_empty() && route::is_for_all_brokers(task.request()) {
                let brokers = self.network.metadata.brokers.keys();
                task.parts = brokers.map(|node| Part::at(Destination::Broker(*node))).collect();
            }
            let at = if task.not_before > now {
                Some(task.not_before)
            } else if task.coordinator.is_some() {
                self.send_to_coordinator(now, id, out)
            } else if task.parts.is_empty() {
                self.send_to_any(now, id, out)
            } else {
                self.send_parts(now, id, out)
            };
            next = earliest([next, at]);
        }
        next
    }

    fn send_to_any(&mut self, now: Instant, id: u64, out: &mut Effects) -> Option<Instant> {
        let task = &self.tasks[&id];
        if task.in_flight > 0 || self.network.metadata.brokers.is_empty() {
            return None;
        }
        let target = target_broker(task.request());
        let node = match target.filter(|node| self.network.metadata.brokers.contains_key(node)) {
            Some(node) if self.network.ready(now, node, out) => node,
            Some(node) => return self.network.blocked_until(node),
            None => match self.network.any_broker(now, None, &mut self.rng, out) {
                Some(node) => node,
                None => {
                    // The metadata refresh also connects to a broker, and it schedules the next
                    // wake-up.
                    self.network.request_refresh();
                    return None;
                }
            },
        };
        let task = self.tasks.get_mut(&id).expect("the caller passes an existing task");
        task.in_flight = 1;
        let request = task.request().clone();
        let sent = InFlight { task: id, parts: Vec::new(), lookup: false };
        self.network.send(now, node, request, sent, out);
        None
    }

    fn send_to_coordinator(&mut self, now: Instant, id: u64, out: &mut Effects) -> Option<Instant> {
        let Admin { tasks, network, rng, .. } = self;
        let task = tasks.get_mut(&id).expect("the caller passes an existing task");
        let coordinator = task.coordinator.as_mut().filter(|_| task.in_flight == 0)?;
        let sent = |lookup| InFlight { task: id, parts: Vec::new(), lookup };
        match coordinator.reach(now, network, sent(true), rng, out) {
            Reach::Ready(node) => {
                task.in_flight = 1;
                network.send(now, node, task.request().clone(), sent(false), out);
                None
            }
            Reach::Wait(at) => at,
        }
    }

    fn send_parts(&mut self, now: Instant, id: u64, out: &mut Effects) -> Option<Instant> {
        let mut next = None;
        let mut by_node: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
        let task = &self.tasks[&id];
        for (index, part) in task.parts.iter().enumerate() {
            if part.in_flight || part.response.is_some() {
                continue;
            }
            let known = &self.network.metadata;
            let node = match &part.destination {
                Destination::Leader(topic, index) => known.leader(topic, *index).map(|it| it.node),
                Destination::Broker(node) if known.brokers.contains_key(node) => Some(*node),
                // This broker is gone, and its groups and transactions have new coordinators. Use
                // any broker: listing a group twice is harmless.
                Destination::Broker(_) => known.brokers.keys().next().copied(),
            };
            match node {
                Some(node) => by_node.entry(node).or_default().push(index),
                None => self.network.request_refresh(),
            }
        }
        for (node, parts) in by_node {
            if !self.network.ready(now, node, out) {
                next = earliest([next, self.network.blocked_until(node)]);
                continue;
            }
            let task = self.tasks.get_mut(&id).expect("the caller passes an existing task");
            for index in &parts {
                task.parts[*index].in_flight = true;
            }
            task.in_flight += 1;
            let mut request = route::part(task.request(), &parts);
            route::fence(&mut request, &self.network.metadata);
            let sent = InFlight { task: id, parts, lookup: false };
            self.network.send(now, node, request, sent, out);
        }
        next
    }

    /// Handles a FindCoordinator response. Returns its error if it is not retriable.
    fn on_lookup(&mut self, now: Instant, task: u64, response: &Response) -> Option<ErrorCode> {
        let Admin { tasks, network, rng, .. } = self;
        let coordinator = tasks.get_mut(&task)?.coordinator.as_mut()?;
        coordinator.found(now, response, network, rng).err()
    }

    fn on_response(
        &mut self,
        now: Instant,
        node: NodeId,
        sent: &InFlight,
        response: &Arc<Response>,
    ) -> Option<Done> {
        let task = self.tasks.get_mut(&sent.task)?;
        if task.request().api() != response.api() {
            self.on_no_response(now, [sent.clone()].into());
            return None;
        }
        task.in_flight -= 1;
        if task.parts.is_empty() {
            let errors = route::errors(response);
            if let Some(coordinator) = &mut task.coordinator
                && errors.iter().any(|error| is_coordinator_error(*error))
            {
                coordinator.forget(node);
            } else if !errors.iter().any(|error| can_retry(*error)) {
                return Some(Done { task: sent.task, response: Arc::clone(response) });
            }
            self.failed(now, sent.task);
            return None;
        }
        let mut responses = route::split(response).into_iter();
        let mut again = false;
        for index in &sent.parts {
            let part = &mut task.parts[*index];
            part.in_flight = false;
            match responses.next() {
                Some((error, response)) if !is_temporary(error) => part.response = Some(response),
                Some(_) | None => again = true,
            }
        }
        let all: Option<Vec<Response>> =
            task.parts.iter().map(|part| part.response.clone()).collect();
        if let Some(whole) = all.and_then(route::join) {
            return Some(Done { task: sent.task, response: Arc::new(whole) });
        }
        if again {
            self.failed(now, sent.task);
        }
        None
    }

    fn failed(&mut self, now: Instant, task: u64) {
        self.network.request_refresh();
        let config = &self.setup.config;
        let backoff = Backoff { base: config.retry_backoff, max: config.retry_backoff_max };
        let task = self.tasks.get_mut(&task).expect("the caller passes an existing task");
        task.not_before = now + backoff.after(task.failures, &mut self.rng);
        task.failures = task.failures.saturating_add(1);
    }

    fn on_no_response(&mut self, now: Instant, requests: Vec<InFlight>) {
        for sent in requests {
            let Some(task) = self.tasks.get_mut(&sent.task) else { continue };
            if let Some(coordinator) = task.coordinator.as_mut().filter(|_| sent.lookup) {
                coordinator.on_no_response(now, &mut self.rng);
                continue;
            }
            task.in_flight -= 1;
            task.in_doubt = true;
            for index in sent.parts {
                task.parts[index].in_flight = false;
            }
            self.failed(now, sent.task);
        }
    }

    fn work(&mut self, now: Now, out: &mut Effects) {
        let late = |task: &Task| task.until <= now.mono;
        let overdue: Vec<u64> =
            self.tasks.iter().filter(|(_, task)| late(task)).map(|(id, _)| *id).collect();
        for id in overdue {
            let task = self.tasks.remove(&id).expect("the task id was just read from the map");
            give_up(&task, ErrorCode::RequestTimedOut, out);
        }
        let next = self.send_requests(now.mono, out);
        self.network.pump(now.mono, &mut self.rng, out);
        let until = self.tasks.values().map(|task| task.until).min();
        let wake = earliest([next, until, self.network.deadline()]);
        self.wake = if self.closed { None } else { wake };
    }

    /// Records a leader epoch that another client observed. Leaders with an older epoch are ignored
    /// from then on.
    pub(crate) fn note_epoch(&mut self, topic: &TopicName, partition: i32, seen: ObservedEpoch) {
        self.network.note_epoch(topic, partition, seen);
    }

    /// Copies a partition's leader from another client's metadata, if it is newer. This avoids a
    /// Metadata request, which might go to the old leader and time out.
    pub(crate) fn follow(&mut self, other: &Metadata, topic: &TopicName, partition: i32) {
        let metadata = &mut self.network.metadata;
        let seen = other.epoch(topic, partition);
        if let Some(leader) = other.leader(topic, partition)
            && metadata.epoch(topic, partition).topic == seen.topic
        {
            metadata.hint(topic, partition, leader.node, leader.epoch);
        }
        self.note_epoch(topic, partition, seen);
    }

    /// Requests a metadata refresh in the next step, because a leader may have changed.
    pub(crate) fn refresh_leaders(&mut self) {
        self.network.request_refresh();
    }

    /// Returns the newest leader epoch that this client has observed for a partition.
    pub(crate) fn leader_epoch(&self, topic: &TopicName, partition: i32) -> ObservedEpoch {
        self.network.metadata.epoch(topic, partition)
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in this crate.
    pub fn check(&self) {
        for task in self.tasks.values() {
            let in_flight = task.parts.iter().any(|part| part.in_flight);
            assert!(
                task.parts.is_empty() || in_flight == (task.in_flight > 0),
                "a task has requests in flight exactly when one of its parts is marked as sent"
            );
        }
    }
}

/// A completed task with its full response.
struct Done {
    task: u64,
    response: Arc<Response>,
}

/// Returns whether a retry may succeed after this error.
fn is_temporary(error: ErrorCode) -> bool {
    is_stale_metadata(error)
        || is_coordinator_error(error)
        || can_retry(error)
        // A new leader returns this until its high watermark catches up with the previous leader's
        // (KIP-207).
        || error == ErrorCode::OffsetNotAvailable
}

/// Returns whether the request may succeed on another broker, or later on the same one.
fn can_retry(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::NotController
            | ErrorCode::BrokerNotAvailable
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NetworkException
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::CoordinatorLoadInProgress
    )
}

/// Returns the target broker if the request describes that broker's own configuration.
fn target_broker(request: &Request) -> Option<NodeId> {
    let Request::DescribeConfigs(request) = request else { return None };
    request.resources.iter().find_map(|(resource, _)| match resource {
        ConfigResource::Broker(node) => *node,
        ConfigResource::Logger(name) => name.parse().ok().map(NodeId),
        ConfigResource::Topic(_)
        | ConfigResource::Group(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Other(..) => None,
    })
}

fn give_up(task: &Task, error: ErrorCode, out: &mut Effects) {
    let in_doubt = task.in_doubt || task.in_flight > 0;
    let outcome = if in_doubt { Outcome::Unknown(error) } else { Outcome::Failed(error) };
    out.push(Effect::Return { call: task.call, outcome });
}

impl Machine for Admin {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, op } = input {
            if self.closed {
                let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
                return out.push(Effect::Return { call, outcome });
            }
            self.on_call(now, call, &op, out);
        } else {
            match self.network.take(now.mono, input, &mut self.rng, out) {
                NetworkEvent::Nothing => {}
                NetworkEvent::Failed(requests) => self.on_no_response(now.mono, requests),
                NetworkEvent::Response(_, sent, response) if sent.lookup => {
                    if let Some(error) = self.on_lookup(now.mono, sent.task, &response) {
                        let task = self
                            .tasks
                            .remove(&sent.task)
                            .expect("the lookup belongs to an existing task");
                        give_up(&task, error, out);
                    }
                }
                NetworkEvent::Response(node, sent, response) => {
                    if let Some(done) = self.on_response(now.mono, node, &sent, &response) {
                        let task = self
                            .tasks
                            .remove(&done.task)
                            .expect("the response belongs to an existing task");
                        let outcome = Outcome::Answered(done.response);
                        out.push(Effect::Return { call: task.call, outcome });
                    }
                }
            }
        }
        self.work(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.wake
    }
}
