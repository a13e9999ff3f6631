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
use seedlog_sim_cluster::cluster::Cluster;
use seedlog_sim_cluster::scenario::Scenario;

use super::Term;
use crate::court::{Court, Step};
use crate::operators::Stray;
use crate::requests::Requests;

pub const EVERY: Duration = Duration::from_secs(2);

/// The number of requests per probe. One request may set up the state for the next.
const REQUESTS: u64 = 8;

pub(super) struct Trial<'a> {
    pub term: Term,
    controller: Controller,
    requests: Requests,
    scenario: &'a Scenario,
    now: Now,
    connections: u64,
}

pub fn try_on_copy(
    term: &Term,
    origin: &Step<'_>,
    controller: &Controller,
    requests: &Requests,
    court: &mut Court<'_>,
) {
    let (term, controller, requests) = (term.clone(), controller.clone(), requests.clone());
    let Step { scenario, now, .. } = *origin;
    let mut trial = Trial { term, controller, requests, scenario, now, connections: 0 };
    let mut rng = Rng::from_number(now.mono.as_nanos());
    let name = format!("a clone of {}, probed with fuzzed requests,", court.name);
    let court = &mut Court { name: &name, checkers: court.checkers, debts: court.debts };
    if rng.chance(1, 8) {
        trial.cancels_move(&mut rng, court);
        return trial.commit(court);
    }
    let is_operator = rng.chance(1, 2);
    if rng.chance(1, 2) {
        trial.outage(&mut rng, court);
    }
    for _ in 0..REQUESTS {
        let mut stray = Stray { image: &trial.term.image, rng: &mut rng };
        let is_order = stray.rng.chance(if is_operator { 7 } else { 2 }, 8);
        let request = if is_order { Some(stray.order()) } else { of_broker(&mut stray) };
        request.into_iter().for_each(|request| trial.ask(request, court));
    }
    if rng.chance(1, 4) {
        trial.wait(scenario.controller.unclean_election_interval, &mut rng, court);
        trial.give(&Input::Wake, court);
    }
    trial.commit(court);
}

impl Trial<'_> {
    fn give(&mut self, input: &Input, court: &mut Court<'_>) {
        let (scenario, now) = (self.scenario, self.now);
        let mut out = Effects::new();
        self.controller.step(now, input.clone(), &mut out);
        let mut step = Step::new(scenario, now, input, out.as_slice(), false);
        self.requests.step(&mut step, court);
        self.term.step(&step, &self.controller, &self.requests, false, court);
    }

    pub fn ask(&mut self, request: Request, court: &mut Court<'_>) {
        self.connections += 1;
        let (from, request) = (ConnId::inbound(u64::MAX - self.connections), Arc::new(request));
        self.give(&Input::Request { from, correlation: CorrelationId(0), request }, court);
    }

    /// Fences all brokers in turn, then brings some back with or without their logs.
    fn outage(&mut self, rng: &mut Rng, court: &mut Court<'_>) {
        let mut nodes: Vec<NodeId> = self.term.image.brokers.keys().copied().collect();
        let first = rng.index(nodes.len().max(1));
        nodes.rotate_left(first);
        nodes.iter().for_each(|node| self.beat(*node, true, court));
        self.wait(self.scenario.controller.broker_session_timeout, rng, court);
        // After a pause, requests may arrive before the timer that expires the sessions.
        if rng.chance(3, 4) {
            self.give(&Input::Wake, court);
        }
        for node in nodes {
            let mut stray = Stray { image: &self.term.image, rng };
            let request = registration(&mut stray, node).filter(|_| stray.rng.chance(3, 4));
            request.into_iter().for_each(|request| self.ask(request, court));
            self.beat(node, rng.chance(1, 3), court);
        }
    }

    pub fn beat(&mut self, node: NodeId, want_fence: bool, court: &mut Court<'_>) {
        let Some(epoch) = self.term.image.brokers.get(&node).map(|it| it.epoch) else { return };
        let (metadata_offset, want_shutdown) = (Offset(epoch.0), false);
        let beat =
            BrokerHeartbeatRequest { node, epoch, metadata_offset, want_fence, want_shutdown };
        self.ask(Request::BrokerHeartbeat(beat), court);
    }

    /// Advances the clock. The clone stays the active controller, and most active brokers send a
    /// heartbeat.
    fn wait(&mut self, time: Duration, rng: &mut Rng, court: &mut Court<'_>) {
        self.now = Now { mono: self.now.mono + time, wall: self.now.wall.saturating_add(time) };
        let image = Arc::clone(&self.term.image);
        let alive = image.brokers.keys().filter(|it| image.is_active(**it) && rng.chance(7, 8));
        alive.for_each(|node| self.beat(*node, false, court));
        self.commit(court);
    }

    /// Commits all pending records through the disk and the other voters, so that the clone
    /// responds.
    fn commit(&mut self, court: &mut Court<'_>) {
        let raft = self.controller.raft();
        let (own, epoch, upto) = (raft.key(), raft.epoch(), raft.last());
        let voters = raft.describe(self.now).voters;
        // One flush may be in progress. The second covers what was appended in the meantime.
        for _ in 0..2 {
            self.give(&Input::Flushed { log: LogId(0), upto }, court);
        }
        for voter in voters.into_iter().filter(|voter| voter.key != own) {
            let fetch = QuorumFetchRequest {
                replica: voter.key,
                epoch,
                fetch_offset: upto.offset,
                last_fetched_epoch: epoch,
                high_watermark: upto.offset,
                max_wait: Duration::ZERO,
            };
            self.ask(Request::QuorumFetch(fetch), court);
        }
    }
}

/// Builds a fuzzed broker request. Returns `None` if no broker is registered yet.
pub fn of_broker(stray: &mut Stray<'_>) -> Option<Request> {
    let node = stray.broker();
    let broker = stray.image.brokers.get(&node).or(stray.image.brokers.values().next())?;
    let epoch = BrokerEpoch(broker.epoch.0 + stray.mostly(&[0], &[-1, 1]));
    Some(match stray.rng.below(12) {
        0..=3 => Request::BrokerHeartbeat(BrokerHeartbeatRequest {
            node,
            epoch,
            metadata_offset: Offset(stray.rng.pick(&[epoch.0 - 1, epoch.0, i64::MAX])),
            want_fence: stray.rng.chance(1, 2),
            want_shutdown: stray.rng.chance(1, 3),
        }),
        4 | 5 => registration(stray, node)?,
        6 => Request::UnregisterBroker(UnregisterBrokerRequest { node }),
        7 => Request::AllocateProducerIds(AllocateProducerIdsRequest { node, epoch }),
        _ => Request::AlterPartition(proposal(stray, node)?),
    })
}

/// Builds a registration, usually for a new incarnation.
fn registration(stray: &mut Stray<'_>, node: NodeId) -> Option<Request> {
    let broker = stray.image.brokers.get(&node).or(stray.image.brokers.values().next())?;
    let new = Uuid::random(stray.rng);
    Some(Request::BrokerRegistration(BrokerRegistrationRequest {
        node,
        cluster_id: stray.mostly(&[Cluster::ID], &["another"]).into(),
        incarnation: stray.mostly(&[new], &[broker.incarnation]),
        directory: stray.rng.pick(&[broker.directory, broker.directory, new]),
        endpoint: broker.endpoint.clone(),
        listeners: broker.listeners.clone(),
        rack: broker.rack.clone(),
        previous_epoch: stray.rng.pick(&[
            broker.epoch,
            BrokerEpoch(broker.epoch.0 - 1),
            BrokerEpoch::NONE,
        ]),
    }))
}

/// Builds an AlterPartition request, usually from the partition's leader and otherwise from
/// `other`.
fn proposal(stray: &mut Stray<'_>, other: NodeId) -> Option<AlterPartitionRequest> {
    let image = stray.image;
    let (id, state) = image.partitions().nth(stray.rng.index(image.partitions().count().max(1)))?;
    let node = stray.mostly(&[state.leader], &[other]);
    let epoch_of = |node: NodeId| image.brokers.get(&node).map_or(BrokerEpoch(0), |it| it.epoch);
    let mut members = state.replicas.to_vec();
    members.retain(|it| if *it == node { stray.rng.chance(7, 8) } else { stray.rng.chance(1, 2) });
    members.extend(stray.mostly(&[None], &[Some(other), Some(NodeId(0))]));
    let fetched_in = |member: NodeId| {
        let epoch = epoch_of(member);
        (member, stray.mostly(&[epoch, BrokerEpoch::NONE], &[BrokerEpoch(epoch.0 + 1)]))
    };
    let new_isr = members.into_iter().map(fetched_in).collect();
    let unknown = [PartitionId { partition: 99, ..id }, PartitionId { topic: Uuid::ZERO, ..id }];
    let wanted = AlterPartition {
        partition: stray.mostly(&[id], &unknown),
        leader_epoch: LeaderEpoch(state.leader_epoch.0 + stray.mostly(&[0], &[-1, 1])),
        partition_epoch: PartitionEpoch(state.partition_epoch.0 + stray.mostly(&[0], &[-1, 1])),
        new_isr,
        recovery: stray
            .mostly(&[state.recovery, LeaderRecovery::Recovered], &[LeaderRecovery::Recovering]),
    };
    let broker_epoch = BrokerEpoch(epoch_of(node).0 + stray.mostly(&[0], &[-1]));
    Some(AlterPartitionRequest { node, broker_epoch, partitions: vec![wanted] })
}
