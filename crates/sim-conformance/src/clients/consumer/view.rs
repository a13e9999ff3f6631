//! What a consumer knows of the cluster (KIP-320, KIP-951). It asks for metadata when it has reason
//! to, after a pause that grows while the answers bring nothing new.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, Endpoint, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use seedlog::message::Response;
use seedlog::message::metadata::{MetadataRequest, MetadataResponse, TopicInfo};
use seedlog::time::Instant;

use crate::clients::links::{Flight, Links};
use crate::clients::turn::{Partition, Retry, Turn};

pub type Leader = (NodeId, LeaderEpoch);

#[derive(Clone, Default)]
pub struct View {
    pub brokers: BTreeMap<NodeId, Endpoint>,
    pub controller: NodeId,
    topics: BTreeMap<TopicName, Topic>,
    /// Leader epochs of partitions that it does not know yet.
    heard: BTreeMap<Partition, LeaderEpoch>,
    pub refused: BTreeMap<TopicName, ErrorCode>,
    watched: BTreeSet<TopicName>,
    /// No answer has covered all watched topics, and no request has.
    pub is_behind: bool,
    has_unasked: bool,
    /// It has had no reason to ask since it last did.
    pub is_fresh: bool,
    /// It may have had one: its coordinator was out of reach.
    pub is_doubted: bool,
    is_asked: bool,
    pause: Retry,
    /// `metadata.max.age.ms` after the last answer.
    expires: Option<Instant>,
    /// Where it last asked, while it can ask there again.
    pub line: Option<(ConnId, NodeId)>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Topic {
    pub id: TopicId,
    pub leaders: Vec<Leader>,
    /// The last broker that was asked did not know it, but may be behind.
    is_gone: bool,
}

impl View {
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(name).filter(|topic| !topic.is_gone)
    }

    /// If the partition has a leader with an address; with the id of its topic.
    pub fn leader(&self, (name, partition): &Partition) -> Option<(Leader, TopicId)> {
        let topic = self.topic(name)?;
        let leader = *topic.leaders.get(usize::try_from(*partition).ok()?)?;
        self.brokers.contains_key(&leader.0).then_some((leader, topic.id))
    }

    fn leader_mut(&mut self, (name, partition): &Partition) -> Option<&mut Leader> {
        let topic = self.topics.get_mut(name).filter(|topic| !topic.is_gone)?;
        topic.leaders.get_mut(usize::try_from(*partition).ok()?)
    }

    /// A leader epoch has come with an offset, so that leaders of older ones no longer count.
    pub fn hears(&mut self, partition: &Partition, epoch: LeaderEpoch) {
        if let Some(leader) = self.leader_mut(partition) {
            if leader.1 < epoch {
                *leader = (NodeId::NONE, epoch);
                self.is_fresh = false;
            }
        } else if self.heard.get(partition).copied().unwrap_or(LeaderEpoch::NONE) < epoch {
            self.heard.insert(partition.clone(), epoch);
            self.is_fresh = false;
        }
    }

    /// Whether the leader that a former one names is news, and can be asked.
    pub fn takes_hint(&mut self, partition: &Partition, hint: Leader) -> bool {
        let has_address = self.brokers.contains_key(&hint.0);
        let leader = self.leader_mut(partition).filter(|it| has_address && it.1 < hint.1);
        leader.map(|leader| *leader = hint).is_some()
    }

    /// For a new topic it asks at once.
    pub fn watches(&mut self, topics: BTreeSet<TopicName>) {
        if !topics.is_subset(&self.watched) {
            (self.is_behind, self.has_unasked) = (true, true);
            (self.is_fresh, self.pause) = (false, Retry::default());
        }
        self.watched = topics;
    }

    pub fn looks(&mut self, links: &Links, now: Instant) {
        self.is_fresh &= self.expires.is_none_or(|at| now < at);
        let is_usable = |(conn, node): &_| links.is_open(*conn) && self.brokers.contains_key(node);
        self.line = self.line.filter(is_usable);
    }

    pub fn asks(&mut self, flight: &Flight, request: &MetadataRequest, turn: &mut Turn<'_, '_>) {
        must!(turn, !self.is_fresh || self.is_doubted, "asks for metadata without a reason");
        self.pause.tries("Metadata", turn);
        let topics = Some(self.watched.iter().cloned().map(TopicRef::Name).collect());
        let is_right = *request == MetadataRequest { topics, allow_auto_topic_creation: false };
        must!(turn, is_right, "asks for the metadata of other topics than it needs");
        (self.is_fresh, self.is_doubted) = (true, false);
        (self.is_asked, self.has_unasked) = (true, false);
        self.line = Some((flight.conn, flight.node));
    }

    pub fn ended(&mut self, response: Option<&Response>, turn: &Turn<'_, '_>) {
        self.is_asked = false;
        if let Some(Response::Metadata(answer)) = response {
            self.is_behind = self.has_unasked;
            self.expires = Some(turn.now + turn.settings.consumer.metadata_max_age);
            // A broker that names no brokers does not know its cluster yet.
            if !answer.brokers.is_empty() && self.learns(answer) {
                self.pause = Retry::default();
            }
            self.is_fresh &= !self.brokers.is_empty();
        }
        self.pause.failed(turn);
    }

    /// Whether the answer changes anything.
    fn learns(&mut self, answer: &MetadataResponse) -> bool {
        let brokers = answer.brokers.iter().map(|it| (it.node, it.endpoint.clone())).collect();
        let mut is_news = self.brokers != brokers || self.controller != answer.controller;
        (self.brokers, self.controller) = (brokers, answer.controller);
        for info in &answer.topics {
            is_news |= info.name.as_ref().is_some_and(|name| self.learns_topic(name, info));
        }
        is_news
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
            let most = leaders.len() + info.partitions.len();
            let Some(index) = usize::try_from(it.partition).ok().filter(|at| *at <= most) else {
                continue;
            };
            let heard = self.heard.remove(&(name.clone(), it.partition));
            let old = known.and_then(|topic| topic.leaders.get(index).copied());
            let old = old.or(heard.map(|epoch| (NodeId::NONE, epoch)));
            let has_epoch = it.leader_epoch != LeaderEpoch::NONE;
            let newer = old.filter(|old| is_same && has_epoch && it.leader_epoch < old.1);
            leaders.resize(leaders.len().max(index + 1), (NodeId::NONE, LeaderEpoch::NONE));
            leaders[index] = newer.unwrap_or((it.leader, it.leader_epoch));
        }
        let topic = Topic { id: info.id, leaders, is_gone: false };
        self.topics.insert(name.clone(), topic.clone()) != Some(topic)
    }

    pub fn settled(&self, turn: &mut Turn<'_, '_>) {
        let since = if self.is_fresh { self.expires } else { Some(Instant::ZERO) };
        if let Some(since) = since.filter(|_| self.line.is_some() && !self.is_asked) {
            turn.sends_by(since.max(self.pause.latest), "ask for metadata");
        }
    }
}
