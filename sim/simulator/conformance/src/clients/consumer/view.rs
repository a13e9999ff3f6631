//! A consumer's view of the cluster (KIP-320, KIP-951). It refreshes its metadata when needed, with
//! a backoff that grows while the responses contain no changes.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, Endpoint, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use seedlog::message::Response;
use seedlog::message::metadata::{MetadataRequest, MetadataResponse, TopicInfo};
use seedlog::time::Instant;

use crate::clients::context::{ClientContext, Partition, Retry};
use crate::clients::links::{InFlight, Links};

pub type Leader = (NodeId, LeaderEpoch);

#[derive(Clone, Default)]
pub struct View {
    pub brokers: BTreeMap<NodeId, Endpoint>,
    pub controller: NodeId,
    topics: BTreeMap<TopicName, Topic>,
    /// Leader epochs of partitions that are not in the metadata yet.
    pending: BTreeMap<Partition, LeaderEpoch>,
    pub refused: BTreeMap<TopicName, ErrorCode>,
    watched: BTreeSet<TopicName>,
    /// `is_behind`: no response has covered all watched topics. `has_unrequested`: no request has.
    pub is_behind: bool,
    has_unrequested: bool,
    /// Whether there has been no reason to refresh since the last request.
    pub is_fresh: bool,
    /// Whether there may have been a reason, because the coordinator was unreachable.
    pub may_be_stale: bool,
    is_in_flight: bool,
    pause: Retry,
    /// `metadata.max.age.ms` after the last response.
    expires: Option<Instant>,
    /// The destination of the last request, while it is still usable.
    pub line: Option<(ConnId, NodeId)>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Topic {
    pub id: TopicId,
    pub leaders: Vec<Leader>,
    /// Whether the last response reported the topic as unknown. That broker may be lagging.
    is_gone: bool,
}

impl View {
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(name).filter(|topic| !topic.is_gone)
    }

    /// Returns the partition's leader and topic id, if the leader has a known address.
    pub fn leader(&self, key: &Partition) -> Option<(Leader, TopicId)> {
        let (name, partition) = key;
        let topic = self.topic(name)?;
        let leader = *topic.leaders.get(usize::try_from(*partition).ok()?)?;
        self.brokers.contains_key(&leader.0).then_some((leader, topic.id))
    }

    fn leader_mut(&mut self, key: &Partition) -> Option<&mut Leader> {
        let (name, partition) = key;
        let topic = self.topics.get_mut(name).filter(|topic| !topic.is_gone)?;
        topic.leaders.get_mut(usize::try_from(*partition).ok()?)
    }

    /// Records a leader epoch that came with an offset. Leaders of older epochs are no longer
    /// valid.
    pub fn observe_epoch(&mut self, partition: &Partition, epoch: LeaderEpoch) {
        if let Some(leader) = self.leader_mut(partition) {
            if leader.1 < epoch {
                *leader = (NodeId::NONE, epoch);
                self.is_fresh = false;
            }
        } else if self.pending.get(partition).copied().unwrap_or(LeaderEpoch::NONE) < epoch {
            self.pending.insert(partition.clone(), epoch);
            self.is_fresh = false;
        }
    }

    /// Applies a leader hint if it is newer and the broker's address is known. Returns whether it
    /// did.
    pub fn takes_hint(&mut self, partition: &Partition, hint: Leader) -> bool {
        let has_address = self.brokers.contains_key(&hint.0);
        let leader = self.leader_mut(partition).filter(|it| has_address && it.1 < hint.1);
        leader.map(|leader| *leader = hint).is_some()
    }

    /// Sets the watched topics. A new topic triggers an immediate refresh.
    pub fn watches(&mut self, topics: BTreeSet<TopicName>) {
        if !topics.is_subset(&self.watched) {
            self.is_behind = true;
            self.has_unrequested = true;
            self.is_fresh = false;
            self.pause = Retry::default();
        }
        self.watched = topics;
    }

    pub fn expire(&mut self, links: &Links, now: Instant) {
        self.is_fresh &= self.expires.is_none_or(|at| now < at);
        let is_usable = |(conn, node): &_| links.is_open(*conn) && self.brokers.contains_key(node);
        self.line = self.line.filter(is_usable);
    }

    pub fn on_request(
        &mut self,
        flight: &InFlight,
        request: &MetadataRequest,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        must!(ctx, !self.is_fresh || self.may_be_stale, "requested metadata without a reason");
        self.pause.tries("Metadata", ctx);
        let topics = Some(self.watched.iter().cloned().map(TopicRef::Name).collect());
        let is_right = *request == MetadataRequest { topics, allow_auto_topic_creation: false };
        must!(ctx, is_right, "requested metadata for the wrong set of topics");
        self.is_fresh = true;
        self.may_be_stale = false;
        self.is_in_flight = true;
        self.has_unrequested = false;
        self.line = Some((flight.conn, flight.node));
    }

    pub fn ended(&mut self, response: Option<&Response>, ctx: &ClientContext<'_, '_>) {
        self.is_in_flight = false;
        if let Some(Response::Metadata(response)) = response {
            self.is_behind = self.has_unrequested;
            self.expires = Some(ctx.now + ctx.settings.consumer.metadata_max_age);
            // An empty broker list means that the responding broker has no cluster metadata yet.
            if !response.brokers.is_empty() && self.learns(response) {
                self.pause = Retry::default();
            }
            self.is_fresh &= !self.brokers.is_empty();
        }
        self.pause.failed(ctx);
    }

    /// Applies a response, and returns whether it changed anything.
    fn learns(&mut self, response: &MetadataResponse) -> bool {
        let brokers =
            response.brokers.iter().map(|it| (it.node, it.endpoint.clone())).collect_tree();
        let mut is_changed = self.brokers != brokers || self.controller != response.controller;
        self.brokers = brokers;
        self.controller = response.controller;
        for info in &response.topics {
            is_changed |= info.name.as_ref().is_some_and(|name| self.learns_topic(name, info));
        }
        is_changed
    }

    fn learns_topic(&mut self, name: &TopicName, info: &TopicInfo) -> bool {
        use ErrorCode as E;
        if matches!(info.error, E::InvalidTopicException | E::TopicAuthorizationFailed) {
            return self.refused.insert(name.clone(), info.error) != Some(info.error);
        }
        self.refused.remove(name);
        if !info.error.is_ok() {
            let is_gone = matches!(info.error, E::UnknownTopicOrPartition | E::UnknownTopicId);
            let known = self.topics.get_mut(name).filter(|_| is_gone);
            return known.is_some_and(|it| !std::mem::replace(&mut it.is_gone, true));
        }
        let known = self.topics.get(name);
        let is_same = known.is_none_or(|it| it.id == info.id);
        let mut leaders = Vec::new();
        for it in &info.partitions {
            let max = leaders.len() + info.partitions.len();
            let Some(index) = usize::try_from(it.partition).ok().filter(|at| *at <= max) else {
                continue;
            };
            let pending = self.pending.remove(&(name.clone(), it.partition));
            let old = known.and_then(|topic| topic.leaders.get(index).copied());
            let old = old.or(pending.map(|epoch| (NodeId::NONE, epoch)));
            let has_epoch = it.leader_epoch != LeaderEpoch::NONE;
            let newer = old.filter(|old| is_same && has_epoch && it.leader_epoch < old.1);
            leaders.resize(leaders.len().max(index + 1), (NodeId::NONE, LeaderEpoch::NONE));
            leaders[index] = newer.unwrap_or((it.leader, it.leader_epoch));
        }
        let topic = Topic { id: info.id, leaders, is_gone: false };
        self.topics.insert(name.clone(), topic.clone()) != Some(topic)
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        let since = if self.is_fresh { self.expires } else { Some(Instant::ZERO) };
        if let Some(since) = since
            && self.line.is_some()
            && !self.is_in_flight
        {
            ctx.sends_by(since.max(self.pause.latest), "refresh its metadata");
        }
    }
}
