//! Generated responses for a consumer. Most are plausible, some are errors, and some have anomalies
//! that only another implementation or a faulty broker would produce.

use bytes::Bytes;
use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::error::ErrorCode as E;
use seedlog::ids::{
    Endpoint, LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicName, TopicRef,
    Uuid,
};
use seedlog::message::fetch::{AbortedTransaction, FetchedPartition};
use seedlog::message::group::{
    JoinGroupRequest, JoinGroupResponse, JoinedMember, LeaveGroupResponse,
};
use seedlog::message::metadata::{BrokerInfo, MetadataResponse, PartitionInfo};
use seedlog::message::{Records, Request, Response};
use seedlog::record::{BatchHeader, Builder, Compression, marker, repack, stamp};
use seedlog::time::{Duration, Timestamp};

use super::{ClonedProcess, error_response};
use crate::clients::ClientStep;
use crate::clients::consumer::Consumer;
use crate::clients::consumer::embedded::{Assignment, Subscription};

const LEADER_ERRORS: [E; 6] = [
    E::NotLeaderOrFollower,
    E::FencedLeaderEpoch,
    E::OffsetNotAvailable,
    E::OffsetOutOfRange,
    E::UnknownServerError,
    E::TopicAuthorizationFailed,
];
const COORDINATOR_ERRORS: [E; 14] = [
    E::NotCoordinator,
    E::NotCoordinator,
    E::CoordinatorLoadInProgress,
    E::RequestTimedOut,
    E::RebalanceInProgress,
    E::RebalanceInProgress,
    E::UnknownMemberId,
    E::IllegalGeneration,
    E::StaleMemberEpoch,
    E::StaleMemberEpoch,
    E::FencedInstanceId,
    E::UnstableOffsetCommit,
    E::UnknownServerError,
    E::GroupAuthorizationFailed,
];
const TOPIC_ERRORS: [E; 4] = [
    E::UnknownTopicOrPartition,
    E::UnknownTopicOrPartition,
    E::LeaderNotAvailable,
    E::TopicAuthorizationFailed,
];

/// The generated cluster of a random walk.
pub struct Brokers {
    nodes: Vec<(NodeId, Endpoint)>,
    /// One topic of the run and one fictitious topic.
    pub topics: Vec<TopicName>,
    /// One in this many responses, or parts of them, is an error or an anomaly.
    odds: u64,
}

impl Brokers {
    pub fn new(model: &Consumer, at: &ClientStep<'_>, clone: &mut ClonedProcess) -> Self {
        let real = at.step.scenario.topics.first().map(|topic| topic.name.clone());
        Brokers {
            nodes: model.view.brokers.clone().into_iter().collect(),
            topics: real.into_iter().chain(["made-up".into()]).collect(),
            odds: clone.rng.pick(&[4, 8, 24]),
        }
    }

    /// Generates a response, or returns `None` if the connection breaks instead.
    pub fn respond(
        &self,
        request: &Request,
        model: &Consumer,
        clone: &mut ClonedProcess,
    ) -> Option<Response> {
        let node = self.nodes.get(clone.rng.index(self.nodes.len().max(1)))?;
        let generator = &mut ResponseGenerator { clone, brokers: self, model };
        let error = generator.error(&COORDINATOR_ERRORS);
        let mut response = error_response(request, error)?;
        match (request, &mut response) {
            (_, Response::Metadata(reply)) => generator.metadata(reply),
            _ if generator.is_rare() && generator.clone.rng.chance(1, 4) => {
                return Some(Response::LeaveGroup(LeaveGroupResponse {
                    error,
                    members: Vec::new(),
                }));
            }
            (_, Response::FindCoordinator(reply)) if !generator.is_rare() => {
                let found = reply.coordinators.first_mut()?;
                found.node = node.0;
                found.endpoint = Some(node.1.clone());
            }
            (_, response) => generator.coordinated(request, response),
        }
        Some(response)
    }
}

struct ResponseGenerator<'a> {
    clone: &'a mut ClonedProcess,
    brokers: &'a Brokers,
    model: &'a Consumer,
}

impl ResponseGenerator<'_> {
    fn is_rare(&mut self) -> bool {
        self.clone.rng.chance(1, self.brokers.odds)
    }

    fn error(&mut self, of: &[E]) -> E {
        if self.is_rare() { self.clone.rng.pick(of) } else { E::None }
    }

    fn node(&mut self) -> NodeId {
        self.brokers.nodes[self.clone.rng.index(self.brokers.nodes.len())].0
    }

    /// Occasionally removes or reorders parts of a response.
    fn perturb<T>(&mut self, parts: &mut Vec<T>) {
        if self.is_rare() && !parts.is_empty() {
            let index = self.clone.rng.index(parts.len());
            if self.clone.rng.chance(1, 2) {
                parts.rotate_left(index)
            } else {
                drop(parts.remove(index))
            }
        }
    }

    fn cut(&mut self, bytes: Bytes) -> Bytes {
        let lengths = [0, bytes.len() / 2, bytes.len() - 1];
        if self.is_rare() { bytes.slice(..self.clone.rng.pick(&lengths)) } else { bytes }
    }

    /// Returns the topic's id, or occasionally a different one as if the topic had been recreated.
    fn id(&mut self, topic: &TopicName) -> TopicId {
        let fake_id = Uuid([0, 0, seedlog::record::crc32c(topic.as_bytes()), 1]);
        let mut id = self.model.view.topic(topic).map_or(fake_id, |it| it.id);
        id.0[0] ^= u32::from(self.is_rare());
        id
    }

    /// Picks an epoch close to the one that the consumer has.
    fn epoch(&mut self, topic: &TopicRef, partition: i32) -> LeaderEpoch {
        let TopicRef::Name(name) = topic else { return LeaderEpoch::NONE };
        let leaders = self.model.view.topic(name).map(|it| &it.leaders);
        let known = leaders.and_then(|all| all.get(usize::try_from(partition).ok()?));
        self.near(known.map_or(LeaderEpoch(1), |leader| leader.1))
    }

    fn near(&mut self, epoch: LeaderEpoch) -> LeaderEpoch {
        let others = [-1, epoch.0.max(0) - 1, epoch.0.saturating_add(1), epoch.0.saturating_add(1)];
        LeaderEpoch(if self.is_rare() { self.clone.rng.pick(&others) } else { epoch.0.max(0) })
    }

    fn metadata(&mut self, reply: &mut MetadataResponse) {
        let nodes = self.brokers.nodes.iter().cloned();
        let info = |(node, endpoint)| BrokerInfo { node, endpoint, rack: None, fenced: false };
        reply.brokers = nodes.map(info).collect();
        reply.controller = if self.is_rare() { self.node() } else { self.model.view.controller };
        self.perturb(&mut reply.brokers);
        reply.brokers.truncate(if self.is_rare() { 0 } else { usize::MAX });
        for topic in &mut reply.topics {
            let Some(name) = topic.name.clone() else { continue };
            topic.error = self.error(&TOPIC_ERRORS);
            topic.id = self.id(&name);
            let known = self.model.view.topic(&name).map_or(&[][..], |it| &it.leaders);
            let count = known.len().max(3) + usize::from(self.is_rare());
            for (index, partition) in (0..count).zip(0..) {
                let old = known.get(index).map(|it| it.0).filter(|it| *it != NodeId::NONE);
                topic.partitions.push(PartitionInfo {
                    error: E::None,
                    partition,
                    leader: old.filter(|_| !self.is_rare()).unwrap_or_else(|| self.node()),
                    leader_epoch: self.epoch(&TopicRef::Name(name.clone()), partition),
                    replicas: [].into(),
                    isr: [].into(),
                    offline: Vec::new(),
                });
            }
            if let Some(last) = topic.partitions.last_mut().filter(|_| self.is_rare()) {
                last.partition = 2 * last.partition + self.clone.rng.pick(&[1, 2]);
            }
            topic.partitions.truncate(8);
            self.perturb(&mut topic.partitions);
        }
    }

    fn coordinated(&mut self, request: &Request, response: &mut Response) {
        match (request, response) {
            (Request::JoinGroup(join), Response::JoinGroup(reply)) => self.joined(join, reply),
            (_, Response::SyncGroup(reply)) => {
                let partitions =
                    self.clone.partitions(&self.brokers.topics).into_iter().collect_tree();
                let bytes = Assignment { partitions, is_interim: self.is_rare() }.write();
                reply.assignment = self.cut(bytes);
            }
            (_, Response::Heartbeat(reply)) if reply.error.is_ok() => {
                reply.error = self.clone.rng.pick(&[E::None, E::None, E::RebalanceInProgress]);
            }
            (
                Request::ConsumerGroupHeartbeat(heartbeat),
                Response::ConsumerGroupHeartbeat(reply),
            ) => {
                reply.member_epoch = (heartbeat.member_epoch + self.clone.rng.pick(&[0, 1])).max(1);
                reply.heartbeat_interval =
                    Duration::from_millis(self.clone.rng.pick(&[0, 200, 200]));
                let topics = self.clone.some(&self.brokers.topics);
                let mut all: Vec<_> =
                    topics.iter().map(|it| (self.id(it), self.clone.some(&[0, 1, 2]))).collect();
                all.compact_sort();
                all.dedup_by_key(|(id, _)| *id);
                reply.assignment = self.clone.rng.chance(1, 2).then_some(all);
            }
            (Request::OffsetCommit(commit), Response::OffsetCommit(reply)) => {
                if commit.committer.generation != self.model.member.generation {
                    let error = self.clone.rng.pick(&[E::StaleMemberEpoch, E::IllegalGeneration]);
                    reply.partitions.iter_mut().for_each(|it| it.2 = error);
                }
                if let Some(last) = reply.partitions.last_mut().filter(|_| self.is_rare()) {
                    last.2 = self.clone.rng.pick(&TOPIC_ERRORS);
                }
                self.perturb(&mut reply.partitions);
            }
            (_, Response::OffsetFetch(reply)) => {
                let partitions = &mut reply.groups[0].partitions;
                for it in partitions.iter_mut() {
                    it.offset = self.clone.rng.pick(&[Offset::NONE, Offset(2), Offset(4)]);
                    it.leader_epoch = self.epoch(&it.topic, it.partition);
                }
                if let Some(last) = partitions.last_mut() {
                    last.error = self.error(&COORDINATOR_ERRORS);
                }
                self.perturb(partitions);
            }
            (_, response) => self.led(request, response),
        }
    }

    /// Fills in a JoinGroup response. The other members may use any client and claim any
    /// partitions.
    fn joined(&mut self, join: &JoinGroupRequest, reply: &mut JoinGroupResponse) {
        reply.member = if join.member.is_empty() { "given".into() } else { join.member.clone() };
        if join.member.is_empty() && self.clone.rng.chance(1, 2) {
            reply.error = E::MemberIdRequired;
        }
        reply.generation =
            self.model.member.generation.max(-1) + self.clone.rng.pick(&[1, 1, 1, 2]);
        reply.protocol = Some(self.model.member.assignor().into());
        reply.protocol.take_if(|_| self.is_rare() && self.clone.rng.chance(1, 4));
        reply.skip_assignment = self.is_rare();
        if self.clone.rng.chance(1, 4) {
            reply.leader = self.clone.rng.pick(&["", "other"]).into();
            return;
        }
        reply.leader = reply.member.clone();
        for name in ["a", "b", "x", "y"].into_iter().skip(self.clone.rng.index(4)) {
            let clone = &mut *self.clone;
            let topics = &self.brokers.topics;
            let had =
                (clone.partitions(topics).into_iter().collect_tree(), clone.rng.pick(&[-1, 0, 1]));
            let subscription = Subscription {
                topics: clone.some(topics).into_iter().collect_tree(),
                memory: clone.rng.chance(1, 2).then_some(had),
                owned: clone.partitions(topics).into_iter().collect_tree(),
                generation: clone.rng.pick(&[-1, 0, 1]),
            };
            let instance = clone.rng.chance(1, 3).then(|| name.into());
            let subscription = subscription.write(clone.rng.pick(&[0, 1, 2, 3]));
            let subscription = self.cut(subscription);
            reply.members.push(JoinedMember { member: name.into(), instance, subscription });
        }
    }

    fn led(&mut self, request: &Request, response: &mut Response) {
        match (request, response) {
            (Request::Fetch(fetch), Response::Fetch(reply)) => {
                reply.error = self.error(&[E::None, E::None, E::FetchSessionIdNotFound]);
                for (part, it) in fetch.partitions.iter().zip(&mut reply.partitions) {
                    it.error = self.error(&LEADER_ERRORS);
                    let epoch = LeaderEpoch(part.current_leader_epoch.0.saturating_add(1));
                    it.current_leader = Some((self.node(), self.near(epoch)));
                    self.records(part.fetch_offset, part.current_leader_epoch, it);
                }
                self.perturb(&mut reply.partitions);
            }
            (_, Response::ListOffsets(reply)) => {
                for it in &mut reply.partitions {
                    it.error = self.error(&LEADER_ERRORS);
                    it.offset =
                        self.clone.rng.pick(&[Offset::NONE, Offset(0), Offset(2), Offset(4)]);
                    it.leader_epoch = self.epoch(&it.topic, it.partition);
                }
                self.perturb(&mut reply.partitions);
            }
            (Request::OffsetForLeaderEpoch(request), Response::OffsetForLeaderEpoch(reply)) => {
                for (part, it) in request.partitions.iter().zip(&mut reply.partitions) {
                    it.error = self.error(&LEADER_ERRORS);
                    it.end_offset = Offset(self.clone.rng.pick(&[-1, 2, 4, 4, 1 << 20, 1 << 20]));
                    it.leader_epoch = self.near(part.leader_epoch);
                }
                self.perturb(&mut reply.partitions);
            }
            (_other, _) => {}
        }
    }

    /// Generates batches of two producers. The first batch may start, or even end, before `from`.
    fn records(&mut self, from: Offset, epoch: LeaderEpoch, reply: &mut FetchedPartition) {
        let mut next = (from.0 - self.clone.rng.pick(&[0, 0, 1, 2])).max(0);
        let mut chunk = Vec::new();
        for _ in 0..self.clone.rng.index(5) {
            let id = ProducerId(self.clone.rng.pick(&[1, 2]));
            let count = self.clone.rng.pick(&[1, 2, 3]);
            let mut builder = Builder::new().producer(id, ProducerEpoch(0), 0);
            if self.clone.rng.chance(2, 3) {
                builder = builder.transactional();
            }
            for _ in 0..count {
                builder.append(Timestamp(self.clone.rng.pick(&[0, 1, 2])), None, Some(b"v"));
            }
            if self.clone.rng.chance(1, 4) {
                reply
                    .aborted
                    .insert(0, AbortedTransaction { producer_id: id, first_offset: Offset(next) });
            }
            let mut batch = match self.clone.rng.chance(1, 4) {
                true => marker(id, ProducerEpoch(0), self.clone.rng.chance(1, 2), 0, Timestamp(0)),
                false => builder.build(),
            };
            let header = BatchHeader::parse(&batch).expect("the batch was just built");
            let damage = self.is_rare().then(|| self.clone.rng.index(6));
            if damage == Some(0) {
                batch = repack(&header, Compression::None, b"no records");
            }
            chunk.extend(stamp(&batch, Offset(next), self.near(epoch)));
            if let (Some(1), Some(last)) = (damage, chunk.last_mut()) {
                *last ^= 1;
            }
            next += i64::from(header.record_count);
        }
        let chunk = (!chunk.is_empty()).then(|| self.cut(chunk.into()));
        reply.records = Records::Inline(chunk.into_iter().collect());
    }
}
