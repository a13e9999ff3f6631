//! Shared helpers for client tests: a scripted cluster with two brokers and one topic.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{
    CallId, ConnId, CorrelationId, Endpoint, LeaderEpoch, NodeId, Offset, ProducerEpoch,
    ProducerId, TopicId, TopicRef, Uuid,
};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::message::coordinator::{FindCoordinatorResponse, FoundCoordinator};
use crate::message::metadata::{BrokerInfo, MetadataResponse, PartitionInfo, TopicInfo};
use crate::message::offsets::{ListOffsetsResponse, ListedOffset};
use crate::message::produce::InitProducerIdResponse;
use crate::message::{Request, Response};
use crate::op::{Op, Outcome, Position};
use crate::time::{Duration, Instant, Now, Timestamp};

pub fn endpoint(node: i32) -> Endpoint {
    Endpoint {
        host: alloc::format!("b{node}").into(),
        port: u16::try_from(9090 + node).expect("the port fits in a u16"),
    }
}

pub fn topic_id() -> TopicId {
    Uuid([7, 7, 7, 7])
}

pub fn topic_ref() -> TopicRef {
    TopicRef::Id(topic_id())
}

/// Returns metadata with brokers 1 and 2 and the topic `orders`. `leaders` holds the leader and
/// epoch of each partition.
pub fn metadata(leaders: &[(i32, i32)]) -> MetadataResponse {
    let broker = |node| BrokerInfo {
        node: NodeId(node),
        endpoint: endpoint(node),
        rack: None,
        fenced: false,
    };
    let replicas: Arc<[NodeId]> = [NodeId(1), NodeId(2)].into();
    let partitions: Vec<PartitionInfo> = leaders
        .iter()
        .zip(0..)
        .map(|(&(leader, epoch), partition)| PartitionInfo {
            error: ErrorCode::None,
            partition,
            leader: NodeId(leader),
            leader_epoch: LeaderEpoch(epoch),
            replicas: Arc::clone(&replicas),
            isr: Arc::clone(&replicas),
            offline: Vec::new(),
        })
        .collect();
    MetadataResponse {
        cluster_id: "test".into(),
        controller: NodeId(1),
        brokers: [broker(1), broker(2)].into(),
        topics: [TopicInfo {
            error: ErrorCode::None,
            name: Some("orders".into()),
            id: topic_id(),
            partitions,
        }]
        .into(),
    }
}

/// Returns a FindCoordinator response that names this broker.
pub fn coordinator(key: &str, node: i32) -> Response {
    let found = FoundCoordinator {
        key: key.into(),
        error: ErrorCode::None,
        node: NodeId(node),
        endpoint: Some(endpoint(node)),
    };
    Response::FindCoordinator(FindCoordinatorResponse { coordinators: [found].into() })
}

/// Returns a ListOffsets response for partition 0.
pub fn listed(topic: &str, offset: i64, epoch: i32) -> Response {
    let listed = ListedOffset {
        topic: TopicRef::Name(topic.into()),
        partition: 0,
        error: ErrorCode::None,
        timestamp: Timestamp::NONE,
        offset: Offset(offset),
        leader_epoch: LeaderEpoch(epoch),
    };
    Response::ListOffsets(ListOffsetsResponse { partitions: [listed].into() })
}

/// Returns a position without a leader epoch.
pub fn position(topic: &str, partition: i32, offset: i64) -> Position {
    let offset = Offset(offset);
    Position {
        topic: topic.into(),
        partition,
        offset,
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    }
}

/// Changes the topic id, as if the topic had been recreated.
pub fn with_topic(mut response: MetadataResponse, id: u32) -> MetadataResponse {
    response.topics[0].id = Uuid([id; 4]);
    response
}

/// A client on a scripted cluster. Connections succeed, and Metadata and non-transactional
/// InitProducerId requests get automatic responses. The test responds to all other requests.
#[derive(Clone)]
pub struct Script<M> {
    pub machine: M,
    pub now: Now,
    pub metadata: MetadataResponse,
    pub pending: VecDeque<PendingRequest>,
    pub returned: Vec<(u64, Outcome)>,
    ports: BTreeMap<ConnId, u16>,
}

/// A request that the test must respond to.
#[derive(Clone, Debug)]
pub struct PendingRequest {
    pub conn: ConnId,
    pub correlation: CorrelationId,
    /// The broker that received the request.
    pub node: i32,
    pub request: Arc<Request>,
}

impl<M: Machine> Script<M> {
    pub fn new(start: impl FnOnce(Now, &mut Effects) -> M, leaders: &[(i32, i32)]) -> Self {
        let now = Now { mono: Instant::ZERO + secs(1), wall: Timestamp(1_000) };
        let mut out = Effects::new();
        let machine = start(now, &mut out);
        let mut script = Script {
            machine,
            now,
            metadata: metadata(leaders),
            pending: VecDeque::new(),
            returned: Vec::new(),
            ports: BTreeMap::new(),
        };
        script.step(Input::Wake);
        script
    }

    /// Delivers one input and all automatic responses that follow from it.
    pub fn step(&mut self, input: Input) {
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            let mut out = Effects::new();
            self.machine.step(self.now, input, &mut out);
            for effect in out.drain() {
                inputs.extend(self.carry_out(effect));
            }
        }
    }

    fn carry_out(&mut self, effect: Effect) -> Option<Input> {
        if let Effect::Connect { conn, to } = effect {
            self.ports.insert(conn, to.port);
            return Some(Input::Opened { conn });
        }
        if let Effect::Return { call, outcome } = effect {
            self.returned.push((call.0, outcome));
            return None;
        }
        let Effect::Send { conn, correlation, request } = effect else { return None };
        let response = if matches!(&*request, Request::Metadata(_)) {
            Response::Metadata(self.metadata.clone())
        } else if let Request::InitProducerId(init) = &*request
            && init.transactional_id.is_none()
        {
            Response::InitProducerId(InitProducerIdResponse {
                error: ErrorCode::None,
                producer_id: ProducerId(7),
                producer_epoch: ProducerEpoch(0),
            })
        } else {
            let node = i32::from(self.ports[&conn]) - 9090;
            self.pending.push_back(PendingRequest { conn, correlation, node, request });
            return None;
        };
        Some(Input::Response { conn, correlation, response: Arc::new(response) })
    }

    pub fn call(&mut self, call: u64, op: Op) {
        self.step(Input::Call { call: CallId(call), op: Arc::new(op) });
    }

    /// Advances time and wakes the client at each deadline.
    pub fn pass(&mut self, time: Duration) {
        let end = self.now.mono + time;
        while let Some(at) = self.machine.deadline().filter(|at| *at <= end) {
            assert!(
                at > self.now.mono || self.now.mono == end,
                "the deadline must advance after a wake-up"
            );
            self.set_now(at);
            self.step(Input::Wake);
            if at == end {
                break;
            }
        }
        self.set_now(end);
    }

    fn set_now(&mut self, at: Instant) {
        let passed = at.since(self.now.mono);
        self.now = Now { mono: at, wall: self.now.wall.saturating_add(passed) };
    }

    /// Removes and returns the oldest pending request.
    pub fn take_request(&mut self) -> PendingRequest {
        self.pending.pop_front().expect("a request is pending")
    }

    /// Removes and returns the oldest pending request that matches.
    pub fn take_matching(&mut self, matches: fn(&Request) -> bool) -> PendingRequest {
        let at = self.pending.iter().position(|sent| matches(&sent.request));
        let sent = at.and_then(|at| self.pending.remove(at));
        sent.unwrap_or_else(|| panic!("not sent: {:?}", self.pending))
    }

    pub fn is_pending(&self, matches: fn(&Request) -> bool) -> bool {
        self.pending.iter().any(|sent| matches(&sent.request))
    }

    /// Responds to the oldest pending request that matches.
    pub fn respond_to(&mut self, matches: fn(&Request) -> bool, response: Response) {
        let sent = self.take_matching(matches);
        self.respond(&sent, response);
    }

    /// Responds to the oldest pending request.
    pub fn respond_next(&mut self, response: Response) {
        self.respond_to(|_| true, response);
    }

    pub fn respond(&mut self, sent: &PendingRequest, response: Response) {
        let PendingRequest { conn, correlation, .. } = *sent;
        self.step(Input::Response { conn, correlation, response: Arc::new(response) });
    }

    /// Closes a connection and drops its pending requests.
    pub fn hang_up(&mut self, conn: ConnId) {
        self.pending.retain(|sent| sent.conn != conn);
        self.step(Input::Closed { conn });
    }

    /// Removes and returns the outcomes collected so far.
    pub fn take_returned(&mut self) -> Vec<(u64, Outcome)> {
        core::mem::take(&mut self.returned)
    }
}

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
