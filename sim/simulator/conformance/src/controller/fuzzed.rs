//! Probes a clone of the active controller with requests that no correct broker sends, and with
//! admin requests that would break a run. The run is not affected.

use std::sync::Arc;

use seedlog::controller::Controller;
use seedlog::ids::{
    BrokerEpoch, ConnId, CorrelationId, LeaderEpoch, LogId, NodeId, Offset, PartitionEpoch,
    PartitionId, Uuid,
};
use seedlog::machine::{Effects, Input, Machine as _};
use seedlog::message::Request;
use seedlog::message::cluster::{
    AllocateProducerIdsRequest, BrokerHeartbeatRequest, BrokerRegistrationRequest,
    UnregisterBrokerRequest,
};
use seedlog::message::partition::{AlterPartition, AlterPartitionRequest, LeaderRecovery};
use seedlog::message::raft::QuorumFetchRequest;
use seedlog::rng::Rng;
use seedlog::time::{Duration, Now};
use seedlog_cluster::cluster::Cluster;
use seedlog_cluster::scenario::Scenario;

use super::Term;
use crate::context::{CheckContext, Step};
use crate::operators::Fuzzer;
use crate::requests::Requests;

pub const INTERVAL: Duration = Duration::from_secs(2);

/// The number of requests per probe. One request may set up the state for the next.
const REQUESTS: u64 = 8;

pub(super) struct Probe<'a> {
    pub term: Term,
    controller: Controller,
    requests: Requests,
    scenario: &'a Scenario,
    now: Now,
    connections: u64,
}

pub fn probe_clone(
    term: &Term,
    origin: &Step<'_>,
    controller: &Controller,
    requests: &Requests,
    cx: &mut CheckContext<'_>,
) {
    let term = term.clone();
    let controller = controller.clone();
    let requests = requests.clone();
    let Step { scenario, now, .. } = *origin;
    let mut probe = Probe { term, controller, requests, scenario, now, connections: 0 };
    let mut rng = Rng::from_number(now.mono.as_nanos());
    let name = format!("a clone of {}, probed with fuzzed requests,", cx.name);
    let cx = &mut CheckContext { name: &name, checkers: cx.checkers, obligations: cx.obligations };
    if rng.chance(1, 8) {
        probe.cancels_move(&mut rng, cx);
        return probe.commit(cx);
    }
    let is_operator = rng.chance(1, 2);
    if rng.chance(1, 2) {
        probe.outage(&mut rng, cx);
    }
    for _ in 0..REQUESTS {
        let mut fuzzer = Fuzzer { image: &probe.term.image, rng: &mut rng };
        let is_admin = fuzzer.rng.chance(if is_operator { 7 } else { 2 }, 8);
        let request = if is_admin { Some(fuzzer.order()) } else { of_broker(&mut fuzzer) };
        if let Some(request) = request {
            probe.send(request, cx);
        }
    }
    if rng.chance(1, 4) {
        probe.wait(scenario.controller.unclean_election_interval, &mut rng, cx);
        probe.deliver(&Input::Wake, cx);
    }
    probe.commit(cx);
}

impl Probe<'_> {
    fn deliver(&mut self, input: &Input, cx: &mut CheckContext<'_>) {
        let scenario = self.scenario;
        let now = self.now;
        let mut out = Effects::new();
        self.controller.step(now, input.clone(), &mut out);
        let mut step = Step::new(scenario, now, input, out.as_slice(), false);
        self.requests.step(&mut step, cx);
        self.term.step(&step, &self.controller, &self.requests, false, cx);
    }

    pub fn send(&mut self, request: Request, cx: &mut CheckContext<'_>) {
        self.connections += 1;
        let from = ConnId::inbound(u64::MAX - self.connections);
        let request = Arc::new(request);
        self.deliver(&Input::Request { from, correlation: CorrelationId(0), request }, cx);
    }

    /// Fences all brokers in turn, then brings some back with or without their logs.
    fn outage(&mut self, rng: &mut Rng, cx: &mut CheckContext<'_>) {
        let mut nodes: Vec<NodeId> = self.term.image.brokers.keys().copied().collect();
        let first = rng.index(nodes.len().max(1));
        nodes.rotate_left(first);
        nodes.iter().for_each(|node| self.heartbeat(*node, true, cx));
        self.wait(self.scenario.controller.broker_session_timeout, rng, cx);
        // After a pause, requests may arrive before the timer that expires the sessions.
        if rng.chance(3, 4) {
            self.deliver(&Input::Wake, cx);
        }
        for node in nodes {
            let mut fuzzer = Fuzzer { image: &self.term.image, rng };
            let request = registration(&mut fuzzer, node).filter(|_| fuzzer.rng.chance(3, 4));
            if let Some(request) = request {
                self.send(request, cx);
            }
            self.heartbeat(node, rng.chance(1, 3), cx);
        }
    }

    pub fn heartbeat(&mut self, node: NodeId, want_fence: bool, cx: &mut CheckContext<'_>) {
        let Some(epoch) = self.term.image.brokers.get(&node).map(|it| it.epoch) else { return };
        let metadata_offset = Offset(epoch.0);
        let heartbeat = BrokerHeartbeatRequest {
            node,
            epoch,
            metadata_offset,
            want_fence,
            want_shutdown: false,
            logs: Default::default(),
        };
        self.send(Request::BrokerHeartbeat(heartbeat), cx);
    }

    /// Advances the clock. The clone stays the active controller, and most active brokers send a
    /// heartbeat.
    fn wait(&mut self, time: Duration, rng: &mut Rng, cx: &mut CheckContext<'_>) {
        self.now = Now { mono: self.now.mono + time, wall: self.now.wall.saturating_add(time) };
        let image = Arc::clone(&self.term.image);
        let alive = image.brokers.keys().filter(|it| image.is_active(**it) && rng.chance(7, 8));
        alive.for_each(|node| self.heartbeat(*node, false, cx));
        self.commit(cx);
    }

    /// Commits all pending records through the disk and the other voters, so that the clone
    /// responds.
    fn commit(&mut self, cx: &mut CheckContext<'_>) {
        let raft = self.controller.raft();
        let key = raft.key();
        let epoch = raft.epoch();
        let end = raft.last();
        let voters = raft.describe(self.now).voters;
        // One flush may be in progress. The second covers what was appended in the meantime.
        for _ in 0..2 {
            self.deliver(&Input::Flushed { log: LogId(0), upto: end }, cx);
        }
        for voter in voters.into_iter().filter(|voter| voter.key != key) {
            let fetch = QuorumFetchRequest {
                replica: voter.key,
                epoch,
                fetch_offset: end.offset,
                last_fetched_epoch: epoch,
                high_watermark: end.offset,
                max_wait: Duration::ZERO,
            };
            self.send(Request::QuorumFetch(fetch), cx);
        }
    }
}

/// Builds a fuzzed broker request. Returns `None` if no broker is registered yet.
pub fn of_broker(fuzzer: &mut Fuzzer<'_>) -> Option<Request> {
    let node = fuzzer.broker();
    let broker = fuzzer.image.brokers.get(&node).or(fuzzer.image.brokers.values().next())?;
    let epoch = BrokerEpoch(broker.epoch.0 + fuzzer.biased(&[0], &[-1, 1]));
    Some(match fuzzer.rng.below(12) {
        0..=3 => Request::BrokerHeartbeat(BrokerHeartbeatRequest {
            node,
            epoch,
            metadata_offset: Offset(fuzzer.rng.pick(&[epoch.0 - 1, epoch.0, i64::MAX])),
            want_fence: fuzzer.rng.chance(1, 2),
            want_shutdown: fuzzer.rng.chance(1, 3),
            logs: Default::default(),
        }),
        4 | 5 => registration(fuzzer, node)?,
        6 => Request::UnregisterBroker(UnregisterBrokerRequest { node }),
        7 => Request::AllocateProducerIds(AllocateProducerIdsRequest { node, epoch }),
        _ => Request::AlterPartition(proposal(fuzzer, node)?),
    })
}

/// Builds a registration, usually for a new incarnation.
fn registration(fuzzer: &mut Fuzzer<'_>, node: NodeId) -> Option<Request> {
    let broker = fuzzer.image.brokers.get(&node).or(fuzzer.image.brokers.values().next())?;
    let new = Uuid::random(fuzzer.rng);
    Some(Request::BrokerRegistration(BrokerRegistrationRequest {
        node,
        cluster_id: fuzzer.biased(&[Cluster::ID], &["another"]).into(),
        incarnation: fuzzer.biased(&[new], &[broker.incarnation]),
        directory: fuzzer.rng.pick(&[broker.directory, broker.directory, new]),
        endpoint: broker.endpoint.clone(),
        listeners: broker.listeners.clone(),
        rack: broker.rack.clone(),
        previous_epoch: fuzzer.rng.pick(&[
            broker.epoch,
            BrokerEpoch(broker.epoch.0 - 1),
            BrokerEpoch::NONE,
        ]),
    }))
}

/// Builds an AlterPartition request, usually from the partition's leader and otherwise from
/// `other`.
fn proposal(fuzzer: &mut Fuzzer<'_>, other: NodeId) -> Option<AlterPartitionRequest> {
    let image = fuzzer.image;
    let (id, state) =
        image.partitions().nth(fuzzer.rng.index(image.partitions().count().max(1)))?;
    let node = fuzzer.biased(&[state.leader], &[other]);
    let epoch_of = |node: NodeId| image.brokers.get(&node).map_or(BrokerEpoch(0), |it| it.epoch);
    let mut members = state.replicas.to_vec();
    members
        .retain(|it| if *it == node { fuzzer.rng.chance(7, 8) } else { fuzzer.rng.chance(1, 2) });
    members.extend(fuzzer.biased(&[None], &[Some(other), Some(NodeId(0))]));
    let fetched_in = |member: NodeId| {
        let epoch = epoch_of(member);
        (member, fuzzer.biased(&[epoch, BrokerEpoch::NONE], &[BrokerEpoch(epoch.0 + 1)]))
    };
    let new_isr = members.into_iter().map(fetched_in).collect();
    let unknown = [PartitionId { partition: 99, ..id }, PartitionId { topic: Uuid::ZERO, ..id }];
    let proposal = AlterPartition {
        partition: fuzzer.biased(&[id], &unknown),
        leader_epoch: LeaderEpoch(state.leader_epoch.0 + fuzzer.biased(&[0], &[-1, 1])),
        partition_epoch: PartitionEpoch(state.partition_epoch.0 + fuzzer.biased(&[0], &[-1, 1])),
        new_isr,
        recovery: fuzzer
            .biased(&[state.recovery, LeaderRecovery::Recovered], &[LeaderRecovery::Recovering]),
    };
    let broker_epoch = BrokerEpoch(epoch_of(node).0 + fuzzer.biased(&[0], &[-1]));
    Some(AlterPartitionRequest { node, broker_epoch, partitions: vec![proposal] })
}
