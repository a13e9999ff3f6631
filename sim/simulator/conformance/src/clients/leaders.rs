//! A client sends requests to the newest leader that it has learned of (KIP-320, KIP-951), and
//! refreshes its metadata when needed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use seedlog::collections::CompactSort as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use seedlog::message::metadata::{MetadataRequest, MetadataResponse, TopicInfo};
use seedlog::message::{Request, Response};
use seedlog::time::Instant;

use super::context::{ClientContext, ClientEvent, Kind, Partition, is_outdated};
use super::links::{InFlight, Links};

#[derive(Clone, Default)]
pub struct Leaders {
    brokers: Vec<NodeId>,
    topics: BTreeMap<TopicName, Topic>,
    /// The source and time of the last metadata response. `None` while a request is in flight.
    refreshed: Option<(ConnId, NodeId, Instant)>,
    /// The number of topics in the last metadata request.
    topic_count: usize,
    is_outdated: bool,
}

#[derive(Clone)]
struct Topic {
    id: TopicId,
    /// Whether the last metadata response had an error for the topic.
    is_missing: bool,
    partitions: Vec<KnownLeaders>,
    /// The range of partition counts in all responses so far.
    counts: RangeInclusive<usize>,
}

#[derive(Clone)]
struct KnownLeaders {
    /// The newest epoch that the client has certainly seen.
    epoch: LeaderEpoch,
    /// The leaders reported to the client for this epoch and later ones.
    reported: Vec<(LeaderEpoch, NodeId)>,
    /// The preferred read replicas that leaders have named (KIP-392).
    read_replicas: BTreeSet<NodeId>,
}

impl Leaders {
    pub fn take(&mut self, event: ClientEvent<'_>, ctx: &mut ClientContext<'_, '_>) {
        match event {
            ClientEvent::Sent(flight) => self.sent(flight, ctx),
            ClientEvent::Response(flight, response) => self.on_response(flight, response, ctx),
            ClientEvent::Disconnected => self.is_outdated = true,
            ClientEvent::Called(..)
            | ClientEvent::Woken
            | ClientEvent::NoResponse(_)
            | ClientEvent::Returned(..) => {}
        }
    }

    fn sent(&mut self, flight: &InFlight, ctx: &mut ClientContext<'_, '_>) {
        let mut check = |topic: &TopicRef, partition: i32, epoch: Option<LeaderEpoch>| {
            let led = self.partition(topic, partition).and_then(|it| self.led(&it));
            let is_preferred = matches!(*flight.request, Request::Fetch(_))
                && led.is_some_and(|led| led.read_replicas.contains(&flight.node));
            let is_match = |(since, node): &(LeaderEpoch, NodeId)| {
                (is_preferred || *node == flight.node) && epoch.is_none_or(|epoch| epoch == *since)
            };
            let is_allowed = led.is_some_and(|led| led.reported.iter().any(is_match));
            let node = flight.node;
            must!(
                ctx,
                is_allowed,
                "sent a request for a partition to b{node}, which is not its newest known leader \
                 and epoch"
            );
        };
        let request = &*flight.request;
        if let Request::Produce(it) = request {
            it.partitions.iter().for_each(|it| check(&it.topic, it.partition, None));
        } else if let Request::Fetch(it) = request {
            for it in &it.partitions {
                check(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::ListOffsets(it) = request {
            for it in &it.partitions {
                check(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::OffsetForLeaderEpoch(it) = request {
            for it in &it.partitions {
                check(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::Metadata(it) = request {
            self.refreshes(it, ctx);
        }
    }

    fn refreshes(&mut self, request: &MetadataRequest, ctx: &mut ClientContext<'_, '_>) {
        let topic_count = request.topics.as_ref().map_or(0, Vec::len);
        // A producer only adds topics, and it requests metadata for a new topic immediately.
        if let Some((.., at)) = self.refreshed.take()
            && ctx.kind == Kind::Producer
        {
            let pause = ctx.settings.backoff.min(ctx.settings.backoff_max);
            let is_allowed =
                topic_count > self.topic_count || ctx.now.since(at) >= pause - pause / 5;
            must!(ctx, is_allowed, "requested metadata again without backoff");
        }
        self.topic_count = topic_count;
        self.is_outdated = false;
    }

    fn on_response(&mut self, flight: &InFlight, response: &Response, ctx: &ClientContext<'_, '_>) {
        if let Response::Metadata(metadata) = response {
            self.refreshed = Some((flight.conn, flight.node, ctx.now));
            self.update(metadata);
        } else if let Response::Produce(response) = response {
            for it in response.partitions.iter().filter(|it| !it.error.is_ok()) {
                self.hinted(&it.topic, it.partition, it.current_leader);
                if let Some(partition) = self.partition(&it.topic, it.partition) {
                    self.redirected(&partition, it.error, it.current_leader);
                }
            }
        } else if let Response::Fetch(response) = response {
            // A consumer ignores the response if its position has changed.
            for it in &response.partitions {
                self.hinted(&it.topic, it.partition, it.current_leader);
                if let Some(node) = it.preferred_read_replica
                    && let Some(partition) = self.partition(&it.topic, it.partition)
                    && let Some(led) = self.led_mut(&partition)
                {
                    led.read_replicas.insert(node);
                }
            }
        }
    }

    fn update(&mut self, metadata: &MetadataResponse) {
        // The responding broker has no cluster metadata yet.
        if metadata.brokers.is_empty() {
            return;
        }
        self.brokers = metadata.brokers.iter().map(|broker| broker.node).collect();
        for info in &metadata.topics {
            if let Some(name) = &info.name {
                self.update_topic(name, info);
            }
        }
    }

    fn update_topic(&mut self, name: &TopicName, info: &TopicInfo) {
        let count = info.partitions.len();
        let topic = self.topics.entry(name.clone()).or_insert_with(|| Topic {
            id: info.id,
            is_missing: true,
            partitions: Vec::new(),
            counts: count..=count,
        });
        topic.counts = count.min(*topic.counts.start())..=count.max(*topic.counts.end());
        topic.is_missing = !info.error.is_ok();
        if topic.is_missing {
            return;
        }
        if std::mem::replace(&mut topic.id, info.id) != info.id {
            topic.partitions.clear();
        }
        topic.partitions.resize(
            count,
            KnownLeaders {
                epoch: LeaderEpoch::NONE,
                reported: Vec::new(),
                read_replicas: BTreeSet::new(),
            },
        );
        let mut listed: Vec<_> = info.partitions.iter().collect();
        listed.compact_sort_by_key(|it| it.partition);
        for (led, info) in topic.partitions.iter_mut().zip(listed) {
            if info.leader_epoch >= led.epoch {
                led.epoch = info.leader_epoch;
                led.reported.retain(|(epoch, _)| *epoch > info.leader_epoch);
                led.reported.push((info.leader_epoch, info.leader));
            }
        }
    }

    fn hinted(&mut self, topic: &TopicRef, partition: i32, hint: Option<(NodeId, LeaderEpoch)>) {
        let Some((node, epoch)) = hint else { return };
        let led = self.partition(topic, partition).and_then(|it| self.led_mut(&it));
        if let Some(led) = led.filter(|led| epoch > led.epoch) {
            led.reported.push((epoch, node));
        }
    }

    /// Allows the client to use a topic's leaders that another client in its process has learned.
    pub fn share_leaders(&mut self, other: &Leaders, name: &TopicName) {
        let Some((known, other)) = self.topics.get_mut(name).zip(other.topics.get(name)) else {
            return;
        };
        for (known, other) in known.partitions.iter_mut().zip(&other.partitions) {
            for reported in &other.reported {
                if reported.0 > known.epoch && !known.reported.contains(reported) {
                    known.reported.push(*reported);
                }
            }
        }
    }

    /// Records an error response that the client is certain to process.
    pub fn redirected(
        &mut self,
        partition: &Partition,
        error: ErrorCode,
        hint: Option<(NodeId, LeaderEpoch)>,
    ) {
        self.is_outdated |= is_outdated(error);
        if let Some((_, epoch)) = hint.filter(|(node, _)| self.knows(*node)) {
            self.observe_epoch(partition, epoch);
        }
    }

    /// Records that the client has seen `epoch`, so leaders of older epochs are no longer valid.
    pub fn observe_epoch(&mut self, partition: &Partition, epoch: LeaderEpoch) {
        if let Some(led) = self.led_mut(partition).filter(|led| epoch > led.epoch) {
            led.epoch = epoch;
            led.reported.retain(|(since, _)| *since >= epoch);
        }
    }

    pub fn settled(&self, links: &Links, ctx: &mut ClientContext<'_, '_>) {
        let Some((conn, node, at)) = self.refreshed else { return };
        if !links.is_open(conn) || !self.knows(node) || ctx.kind == Kind::Admin {
            return;
        }
        let settings = &ctx.settings;
        let age = match ctx.kind {
            Kind::Producer => settings.producer.metadata_max_age,
            Kind::Consumer | Kind::Admin | Kind::Store => settings.consumer.metadata_max_age,
        };
        let pause = settings.longest_backoff();
        let deadline = at + if self.is_outdated { pause } else { pause.max(age) };
        ctx.must_wake_by(deadline, "refresh its metadata");
    }

    pub fn knows(&self, node: NodeId) -> bool {
        self.brokers.contains(&node)
    }

    /// Returns whether the client's metadata has all brokers, and a leader for each partition of
    /// its topics.
    pub fn is_complete(&self, ctx: &ClientContext<'_, '_>) -> bool {
        let has_leader = |led: &KnownLeaders| {
            led.reported.iter().any(|(epoch, node)| *epoch == led.epoch && self.knows(*node))
        };
        // A lagging broker may have omitted a new partition for which records are waiting.
        let is_whole = |topic: &Topic| topic.partitions.len() == *topic.counts.end();
        let is_led = |topic: &Topic| {
            !topic.is_missing && is_whole(topic) && topic.partitions.iter().all(has_leader)
        };
        u32::try_from(self.brokers.len()) == Ok(ctx.step.scenario.cluster.brokers)
            && self.topics.values().all(is_led)
    }

    pub fn partition(&self, topic: &TopicRef, partition: i32) -> Option<Partition> {
        let name = match topic {
            TopicRef::Name(name) => name,
            TopicRef::Id(id) => self.topics.iter().find(|(_, topic)| topic.id == *id)?.0,
        };
        Some((name.clone(), partition))
    }

    /// Returns the range of partition counts reported for a topic. A response without the topic
    /// counts as 0.
    pub fn counts(&self, topic: &str) -> Option<RangeInclusive<usize>> {
        self.topics.get(topic).map(|topic| topic.counts.clone())
    }

    /// Returns the newest epoch that the client has certainly seen.
    pub fn epoch(&self, partition: &Partition) -> LeaderEpoch {
        self.led(partition).map_or(LeaderEpoch::NONE, |led| led.epoch)
    }

    /// Returns the newest epoch that the client may have seen.
    pub fn newest(&self, partition: &Partition) -> Option<LeaderEpoch> {
        self.led(partition)?.reported.iter().map(|(epoch, _)| *epoch).max()
    }

    fn led(&self, key: &Partition) -> Option<&KnownLeaders> {
        let (topic, partition) = key;
        self.topics.get(topic)?.partitions.get(usize::try_from(*partition).ok()?)
    }

    fn led_mut(&mut self, key: &Partition) -> Option<&mut KnownLeaders> {
        let (topic, partition) = key;
        let topic = self.topics.get_mut(topic).filter(|topic| !topic.is_missing)?;
        topic.partitions.get_mut(usize::try_from(*partition).ok()?)
    }
}
