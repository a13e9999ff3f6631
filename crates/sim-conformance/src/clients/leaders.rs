//! A client asks the newest leader that it was told of (KIP-320, KIP-951), and asks for metadata
//! when it has reason to.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use seedlog::message::metadata::{MetadataRequest, MetadataResponse, TopicInfo};
use seedlog::message::{Request, Response};
use seedlog::time::Instant;

use super::links::{Flight, Links};
use super::turn::{Deed, Kind, Partition, Turn, is_outdated};

#[derive(Clone, Default)]
pub struct Leaders {
    brokers: Vec<NodeId>,
    topics: BTreeMap<TopicName, Topic>,
    /// Where it last got metadata, and when; none while it asks.
    refreshed: Option<(ConnId, NodeId, Instant)>,
    /// For how many topics it last asked.
    asked: usize,
    is_outdated: bool,
}

#[derive(Clone)]
struct Topic {
    id: TopicId,
    /// The last broker that was asked did not know it.
    is_missing: bool,
    partitions: Vec<Led>,
    /// The numbers of partitions that it was ever told.
    counts: RangeInclusive<usize>,
}

#[derive(Clone)]
struct Led {
    /// The client surely knows of this epoch.
    epoch: LeaderEpoch,
    /// The leaders of this epoch and of later ones that it was told of.
    told: Vec<(LeaderEpoch, NodeId)>,
}

impl Leaders {
    pub fn take(&mut self, deed: Deed<'_>, turn: &mut Turn<'_, '_>) {
        match deed {
            Deed::Sent(flight) => self.sent(flight, turn),
            Deed::Answered(flight, response) => self.answered(flight, response, turn),
            Deed::Disconnected => self.is_outdated = true,
            Deed::Called(..) | Deed::Woken | Deed::Unanswered(_) | Deed::Returned(..) => {}
        }
    }

    fn sent(&mut self, flight: &Flight, turn: &mut Turn<'_, '_>) {
        let mut asks = |topic: &TopicRef, partition: i32, epoch: Option<LeaderEpoch>| {
            let is_it = |(since, node): &(LeaderEpoch, NodeId)| {
                *node == flight.node && epoch.is_none_or(|epoch| epoch == *since)
            };
            let led = self.partition(topic, partition).and_then(|it| self.led(&it));
            let (may, node) = (led.is_some_and(|led| led.told.iter().any(is_it)), flight.node);
            must!(turn, may, "asks b{node} about a partition, not as the newest leader it knows");
        };
        let request = &*flight.request;
        if let Request::Produce(it) = request {
            it.partitions.iter().for_each(|it| asks(&it.topic, it.partition, None));
        } else if let Request::Fetch(it) = request {
            for it in &it.partitions {
                asks(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::ListOffsets(it) = request {
            for it in &it.partitions {
                asks(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::OffsetForLeaderEpoch(it) = request {
            for it in &it.partitions {
                asks(&it.topic, it.partition, Some(it.current_leader_epoch));
            }
        } else if let Request::Metadata(it) = request {
            self.refreshes(it, turn);
        }
    }

    fn refreshes(&mut self, request: &MetadataRequest, turn: &mut Turn<'_, '_>) {
        let asked = request.topics.as_ref().map_or(0, Vec::len);
        // A producer's topics only get more, and for a new one it asks at once.
        if let Some((.., at)) = self.refreshed.take().filter(|_| turn.kind == Kind::Producer) {
            let pause = turn.settings.backoff.min(turn.settings.backoff_max);
            let may = asked > self.asked || turn.now.since(at) >= pause - pause / 5;
            must!(turn, may, "asks for metadata again without a pause");
        }
        (self.asked, self.is_outdated) = (asked, false);
    }

    fn answered(&mut self, flight: &Flight, response: &Response, turn: &Turn<'_, '_>) {
        if let Response::Metadata(metadata) = response {
            self.refreshed = Some((flight.conn, flight.node, turn.now));
            self.update(metadata);
        } else if let Response::Produce(answer) = response {
            for it in answer.partitions.iter().filter(|it| !it.error.is_ok()) {
                self.hinted(&it.topic, it.partition, it.current_leader);
                if let Some(partition) = self.partition(&it.topic, it.partition) {
                    self.redirected(&partition, it.error, it.current_leader);
                }
            }
        } else if let Response::Fetch(answer) = response {
            // A consumer passes over the answer if it has another position by now.
            for it in &answer.partitions {
                self.hinted(&it.topic, it.partition, it.current_leader);
            }
        }
    }

    fn update(&mut self, metadata: &MetadataResponse) {
        // This broker does not know its cluster yet.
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
        topic.partitions.resize(count, Led { epoch: LeaderEpoch::NONE, told: Vec::new() });
        for (led, info) in topic.partitions.iter_mut().zip(&info.partitions) {
            if info.leader_epoch >= led.epoch {
                led.epoch = info.leader_epoch;
                led.told.retain(|(epoch, _)| *epoch > info.leader_epoch);
                led.told.push((info.leader_epoch, info.leader));
            }
        }
    }

    fn hinted(&mut self, topic: &TopicRef, partition: i32, hint: Option<(NodeId, LeaderEpoch)>) {
        let Some((node, epoch)) = hint else { return };
        let led = self.partition(topic, partition).and_then(|it| self.led_mut(&it));
        if let Some(led) = led.filter(|led| epoch > led.epoch) {
            led.told.push((epoch, node));
        }
    }

    /// The client may take over the leaders of a topic from another one in its process.
    pub fn overhears(&mut self, other: &Leaders, name: &TopicName) {
        let Some((own, other)) = self.topics.get_mut(name).zip(other.topics.get(name)) else {
            return;
        };
        for (own, other) in own.partitions.iter_mut().zip(&other.partitions) {
            for told in &other.told {
                if told.0 > own.epoch && !own.told.contains(told) {
                    own.told.push(*told);
                }
            }
        }
    }

    /// The client surely takes note of this refusal.
    pub fn redirected(
        &mut self,
        partition: &Partition,
        error: ErrorCode,
        hint: Option<(NodeId, LeaderEpoch)>,
    ) {
        self.is_outdated |= is_outdated(error);
        if let Some((_, epoch)) = hint.filter(|(node, _)| self.knows(*node)) {
            self.heard(partition, epoch);
        }
    }

    /// The client knows of that epoch, so that leaders of older ones no longer count.
    pub fn heard(&mut self, partition: &Partition, epoch: LeaderEpoch) {
        if let Some(led) = self.led_mut(partition).filter(|led| epoch > led.epoch) {
            led.epoch = epoch;
            led.told.retain(|(since, _)| *since >= epoch);
        }
    }

    pub fn settled(&self, links: &Links, turn: &mut Turn<'_, '_>) {
        let Some((conn, node, at)) = self.refreshed else { return };
        if !links.is_open(conn) || !self.knows(node) || turn.kind == Kind::Admin {
            return;
        }
        let settings = &turn.settings;
        let age = match turn.kind {
            Kind::Producer => settings.producer.metadata_max_age,
            Kind::Consumer | Kind::Admin | Kind::Store => settings.consumer.metadata_max_age,
        };
        let pause = settings.longest_backoff();
        let due = at + if self.is_outdated { pause } else { pause.max(age) };
        turn.owes(due, "ask for metadata");
    }

    pub fn knows(&self, node: NodeId) -> bool {
        self.brokers.contains(&node)
    }

    /// Whether it knows all brokers, and a leader for each partition of its topics.
    pub fn is_complete(&self, turn: &Turn<'_, '_>) -> bool {
        let has_leader = |led: &Led| {
            led.told.iter().any(|(epoch, node)| *epoch == led.epoch && self.knows(*node))
        };
        // A broker that lags may have left out a new partition, for which records wait.
        let is_whole = |topic: &Topic| topic.partitions.len() == *topic.counts.end();
        let is_led = |topic: &Topic| {
            !topic.is_missing && is_whole(topic) && topic.partitions.iter().all(has_leader)
        };
        u32::try_from(self.brokers.len()) == Ok(turn.step.scenario.cluster.brokers)
            && self.topics.values().all(is_led)
    }

    pub fn partition(&self, topic: &TopicRef, partition: i32) -> Option<Partition> {
        let name = match topic {
            TopicRef::Name(name) => name,
            TopicRef::Id(id) => self.topics.iter().find(|(_, topic)| topic.id == *id)?.0,
        };
        Some((name.clone(), partition))
    }

    /// The numbers of partitions that it was told of a topic; 0 if a broker did not know it.
    pub fn counts(&self, topic: &str) -> Option<RangeInclusive<usize>> {
        self.topics.get(topic).map(|topic| topic.counts.clone())
    }

    /// The epoch that it surely knows of.
    pub fn epoch(&self, partition: &Partition) -> LeaderEpoch {
        self.led(partition).map_or(LeaderEpoch::NONE, |led| led.epoch)
    }

    /// The newest epoch that it may know of.
    pub fn newest(&self, partition: &Partition) -> Option<LeaderEpoch> {
        self.led(partition)?.told.iter().map(|(epoch, _)| *epoch).max()
    }

    fn led(&self, (topic, partition): &Partition) -> Option<&Led> {
        self.topics.get(topic)?.partitions.get(usize::try_from(*partition).ok()?)
    }

    fn led_mut(&mut self, (topic, partition): &Partition) -> Option<&mut Led> {
        let topic = self.topics.get_mut(topic).filter(|topic| !topic.is_missing)?;
        topic.partitions.get_mut(usize::try_from(*partition).ok()?)
    }
}
