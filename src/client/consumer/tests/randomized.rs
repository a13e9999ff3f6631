//! Randomized tests with a real group coordinator. Consumers join, leave, stall and lose
//! connections. No two members whose commits the coordinator would accept may own the same
//! partition, and every partition must eventually have an owner.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use std::collections::BTreeSet;

use super::*;
use crate::client::testing::coordinator;
use crate::config::{AssignmentStrategy, GroupProtocol};
use crate::coordinator::group::tests::rig::{Rig, topic_id};
use crate::ids::{ConnId, CorrelationId, TopicId};
use crate::message::commit::Committer;
use crate::message::offsets::{ListOffsetsResponse, ListedOffset};
use crate::op::{GroupMetadata, Rebalance};
use crate::rng::Rng;

const PARTITIONS: usize = 4;

/// An application's view of its assignment.
#[derive(Default)]
struct App {
    held: BTreeSet<(TopicName, i32)>,
    giving_up: BTreeSet<(TopicName, i32)>,
    waits: bool,
    /// Whether the application has stalled and does not poll.
    stalled: bool,
    closing: bool,
}

struct Client {
    machine: Consumer,
    app: App,
    /// Pending inputs, in delivery order.
    inbox: VecDeque<Input>,
    /// Pending requests, in the order in which they reach the coordinator.
    outbox: VecDeque<(ConnId, CorrelationId, Arc<Request>)>,
    calls: u64,
}

struct Simulation {
    rig: Rig,
    rng: Rng,
    setup: ConsumerConfig,
    clients: Vec<Option<Client>>,
    /// The requests pending at the coordinator, by request number.
    pending: BTreeMap<u32, (usize, ConnId, CorrelationId)>,
    incarnations: u64,
    defects: Defects,
    /// A partition that two members owned at the same time.
    shared: Option<(TopicName, i32)>,
}

impl Simulation {
    fn new(seed: u64, setup: ConsumerConfig, defects: Defects) -> Self {
        let rng = Rng::from_number(seed);
        let mut simulation = Simulation {
            rig: Rig::new(),
            rng,
            setup,
            clients: Vec::new(),
            pending: BTreeMap::new(),
            incarnations: 0,
            defects,
            shared: None,
        };
        for at in 0..4 {
            simulation.clients.push(None);
            simulation.start(at);
        }
        simulation
    }

    fn start(&mut self, at: usize) {
        self.incarnations += 1;
        let instance = (at == 0).then(|| "static".into());
        let setup = Arc::new(ConsumerSetup {
            client_id: std::format!("k{at}").into(),
            bootstrap: [endpoint(1)].into(),
            config: self.setup.clone(),
            group: Some(GroupSetup { id: "g".into(), instance, assignor: None }),
            defects: self.defects,
            space: 1,
        });
        let mut out = Effects::new();
        let seed = [u8::try_from(self.incarnations % 251).expect("below 251"); 32];
        let machine = Consumer::start(&setup, seed, self.rig.now, &mut out);
        let inbox = VecDeque::from([Input::Wake]);
        let outbox = VecDeque::new();
        let app = App::default();
        self.clients[at] = Some(Client { machine, app, inbox, outbox, calls: 0 });
        self.call(at, Op::Subscribe([TopicName::from("orders")].into()));
        self.pending.retain(|_, (client, ..)| *client != at);
    }

    fn call(&mut self, at: usize, op: Op) {
        let Some(client) = &mut self.clients[at] else { return };
        client.calls += 1;
        let call = CallId(client.calls);
        client.inbox.push_back(Input::Call { call, op: Arc::new(op) });
    }

    /// Delivers the next input of a client.
    fn deliver(&mut self, at: usize) {
        let now = self.rig.now;
        let Some(client) = &mut self.clients[at] else { return };
        let Some(input) = client.inbox.pop_front() else { return };
        let mut out = Effects::new();
        client.machine.step(now, input, &mut out);
        client.machine.check();
        let mut returned = Vec::new();
        for effect in out.drain() {
            if let Effect::Connect { conn, .. } = effect {
                client.inbox.push_back(Input::Opened { conn });
            } else if let Effect::Send { conn, correlation, request } = effect {
                client.outbox.push_back((conn, correlation, request));
            } else if let Effect::Return { outcome, .. } = effect {
                returned.push(outcome);
            }
        }
        for outcome in returned {
            self.returned(at, outcome);
        }
        self.check();
    }

    fn returned(&mut self, at: usize, outcome: Outcome) {
        let Some(client) = &mut self.clients[at] else { return };
        let app = &mut client.app;
        if app.closing && outcome == Outcome::Done {
            self.clients[at] = None;
            return;
        }
        if let Outcome::Rebalanced(rebalance) = outcome {
            app.waits = false;
            match &*rebalance {
                Rebalance::Revoked(list) => app.giving_up = list.iter().cloned().collect(),
                Rebalance::Lost(list) => {
                    let mut all = list.iter();
                    assert!(all.all(|lost| app.held.remove(lost)), "a lost partition was not held");
                }
                Rebalance::Assigned(list, _) => {
                    let mut all = list.iter().cloned();
                    assert!(
                        all.all(|new| app.held.insert(new)),
                        "a new partition was already held"
                    );
                }
            }
            let commits = self.rng.chance(1, 2);
            if commits {
                self.call(at, Op::Commit(None));
            }
        } else if matches!(outcome, Outcome::Polled(_)) {
            app.waits = false;
        } else if outcome == Outcome::Failed(ErrorCode::UnreleasedInstanceId) {
            // The error is fatal for Kafka's client, so restart the application.
            self.start(at);
        }
    }

    /// Makes the application poll.
    fn poll(&mut self, at: usize) {
        let Some(client) = &mut self.clients[at] else { return };
        let app = &mut client.app;
        if app.waits || app.stalled || app.closing {
            return;
        }
        for gone in core::mem::take(&mut app.giving_up) {
            assert!(app.held.remove(&gone), "a revoked partition was not held");
        }
        app.waits = true;
        self.call(at, Op::Poll { max_records: 10, timeout: secs(1) });
    }

    /// Delivers a client's oldest request to the cluster.
    fn reach(&mut self, at: usize) {
        let Some(client) = &mut self.clients[at] else { return };
        let Some((conn, correlation, request)) = client.outbox.pop_front() else { return };
        let Some(response) = broker_response(&request) else {
            let number = self.rig.send((*request).clone());
            self.pending.insert(number, (at, conn, correlation));
            return;
        };
        let response = Arc::new(response);
        client.inbox.push_back(Input::Response { conn, correlation, response });
    }

    /// Moves the coordinator's responses to the clients' inboxes.
    fn deliver_responses(&mut self) {
        for (number, response) in core::mem::take(&mut self.rig.responses) {
            let Some((at, conn, correlation)) = self.pending.remove(&number) else { continue };
            let Some(client) = &mut self.clients[at] else { continue };
            let response = Arc::new(response);
            client.inbox.push_back(Input::Response { conn, correlation, response });
        }
    }

    /// Closes one of a client's connections and drops its messages.
    fn break_connection(&mut self, at: usize) {
        let Some(client) = &mut self.clients[at] else { return };
        let sent =
            self.pending.values().find(|(client, ..)| *client == at).map(|(_, conn, _)| *conn);
        let Some(conn) = sent.or(client.outbox.front().map(|(conn, ..)| *conn)) else { return };
        client.outbox.retain(|(on, ..)| *on != conn);
        client
            .inbox
            .retain(|input| !matches!(input, Input::Response { conn: on, .. } if *on == conn));
        self.pending.retain(|_, (_, on, _)| *on != conn);
        client.inbox.push_back(Input::Closed { conn });
    }

    fn pass(&mut self, time: Duration) {
        self.rig.run_for(time);
        let now = self.rig.now.mono;
        for client in self.clients.iter_mut().flatten() {
            if client.machine.deadline().is_some_and(|at| at <= now) {
                client.inbox.push_back(Input::Wake);
            }
        }
    }

    /// Records any partition that is owned by two members whose commits the coordinator would
    /// accept.
    fn check(&mut self) {
        let now = self.rig.now.mono;
        let mut holders: BTreeMap<(TopicName, i32), usize> = BTreeMap::new();
        for (at, client) in self.clients.iter_mut().enumerate() {
            let Some(client) = client else { continue };
            let Ok(Some(identity)) = client.machine.commit_identity(now) else { continue };
            let GroupMetadata { group, member, instance, generation } = identity;
            let by = Committer { group, member, instance, generation };
            for partition in client.app.held.iter().filter(|held| self.rig.accepts(&by, held)) {
                let owned = client
                    .machine
                    .group
                    .as_ref()
                    .is_some_and(|g| g.ownership.owned().contains(partition));
                if owned && holders.insert(partition.clone(), at).is_some() {
                    self.shared = Some(partition.clone());
                }
            }
        }
    }

    fn step(&mut self) {
        let at = self.rng.index(self.clients.len());
        match self.rng.below(60) {
            0 => self.start(at),
            1 => {
                let app = self.clients[at].as_mut().map(|client| &mut client.app);
                if let Some(app) = app.filter(|app| !app.closing) {
                    app.closing = true;
                    self.call(at, Op::Close);
                }
            }
            2 => self.break_connection(at),
            3 => {
                if let Some(client) = &mut self.clients[at] {
                    client.app.stalled = !client.app.stalled;
                }
            }
            4 if self.rng.chance(1, 3) => self.rig.fail_over(),
            5 if self.clients[at].is_none() => self.start(at),
            6 if self.rng.chance(1, 4) => self.pass(secs(10)),
            7..12 => self.pass(ms(300)),
            12..20 => self.rig.commit(),
            20..32 => self.reach(at),
            32..44 => self.deliver(at),
            _ => self.poll(at),
        }
        self.deliver_responses();
    }

    /// Runs the stabilization phase, without faults.
    fn stabilize(&mut self, rounds: usize) {
        for at in 0..self.clients.len() {
            match &mut self.clients[at] {
                Some(client) if client.app.closing => self.clients[at] = None,
                Some(client) => client.app.stalled = false,
                None => {}
            }
            if self.clients[at].is_none() {
                self.start(at);
            }
        }
        for _ in 0..rounds {
            for _ in 0..6 {
                for at in 0..self.clients.len() {
                    self.poll(at);
                    self.deliver(at);
                    self.reach(at);
                    self.rig.commit();
                    self.deliver_responses();
                }
            }
            self.pass(ms(250));
        }
    }
}

fn local_metadata() -> crate::message::metadata::MetadataResponse {
    let leaders = [(1, 0); PARTITIONS];
    let mut response = metadata(&leaders);
    let id: TopicId = topic_id(1);
    response.topics[0].id = id;
    response
}

/// Returns whether two members ever owned a partition at the same time. If not, asserts that every
/// member ends up with a partition.
fn is_shared(setup: &ConsumerConfig, defects: Defects, seed: u64) -> bool {
    let mut simulation = Simulation::new(seed, setup.clone(), defects);
    for _ in 0..1_500 {
        simulation.step();
    }
    simulation.stabilize(400);
    if simulation.shared.is_some() {
        return true;
    }
    for client in simulation.clients.iter().flatten() {
        assert_eq!(client.app.held.len(), 1, "{seed}: every member owns one partition");
    }
    let held: BTreeSet<(TopicName, i32)> =
        simulation.clients.iter().flatten().flat_map(|client| client.app.held.clone()).collect();
    assert_eq!(held.len(), PARTITIONS, "{seed}: {held:?}");
    false
}

fn assert_exclusive(setup: &ConsumerConfig, seeds: u64) {
    for seed in 0..seeds {
        assert!(!is_shared(setup, Defects::NONE, seed), "{seed}: a partition had two owners");
    }
}

fn config(protocol: GroupProtocol, strategy: AssignmentStrategy) -> ConsumerConfig {
    ConsumerConfig {
        group_protocol: protocol,
        partition_assignment_strategy: strategy,
        session_timeout: secs(8),
        heartbeat_interval: secs(1),
        max_poll_interval: secs(12),
        request_timeout: secs(5),
        auto_commit_interval: secs(1),
        ..ConsumerConfig::default()
    }
}

#[test]
fn eager_members_converge_without_overlap() {
    for strategy in
        [AssignmentStrategy::Range, AssignmentStrategy::RoundRobin, AssignmentStrategy::Sticky]
    {
        assert_exclusive(&config(GroupProtocol::Classic, strategy), 20);
    }
}

#[test]
fn cooperative_members_converge_without_overlap() {
    assert_exclusive(&config(GroupProtocol::Classic, AssignmentStrategy::CooperativeSticky), 40);
}

#[test]
fn kip848_members_converge_without_overlap() {
    assert_exclusive(&config(GroupProtocol::Consumer, AssignmentStrategy::Range), 40);
}

#[test]
fn assign_before_revoke_defect_causes_overlap() {
    let config = config(GroupProtocol::Classic, AssignmentStrategy::CooperativeSticky);
    let broken = Defects::NONE.with(Defect::AssignBeforeRevoke);
    if broken.has(Defect::AssignBeforeRevoke) {
        assert!((0..20).any(|seed| is_shared(&config, broken, seed)));
    }
}

/// Returns the response to a request that is not for the group coordinator.
fn broker_response(request: &Request) -> Option<Response> {
    if matches!(request, Request::Metadata(_)) {
        return Some(Response::Metadata(local_metadata()));
    }
    if matches!(request, Request::FindCoordinator(_)) {
        return Some(coordinator("g", 1));
    }
    // All partitions are empty.
    if matches!(request, Request::Fetch(_)) {
        let nothing = FetchResponse::of(Vec::new());
        return Some(Response::Fetch(nothing));
    }
    if matches!(request, Request::OffsetForLeaderEpoch(_)) {
        let partitions = Vec::new();
        let nothing = OffsetForLeaderEpochResponse { partitions };
        return Some(Response::OffsetForLeaderEpoch(nothing));
    }
    let Request::ListOffsets(request) = request else { return None };
    let listed = request.partitions.iter().map(|p| ListedOffset {
        offset: Offset(0),
        leader_epoch: LeaderEpoch(0),
        ..ListedOffset::refused(p, ErrorCode::None)
    });
    Some(Response::ListOffsets(ListOffsetsResponse { partitions: listed.collect() }))
}
