//! What a client knows of the cluster: brokers, and who leads which partition.
//!
//! # Whom to believe
//!
//! A leader or coordinator that was replaced may go on answering. If it is cut off from the other
//! brokers, it does not know that it was replaced, while clients may still reach it. So each answer
//! that a client acts on is fenced in some way:
//!
//! - **who leads**, from any broker: by the leader epoch, which only grows. A client takes over
//!   every epoch that it hears of with a committed, listed or fetched offset
//!   ([`Metadata::note_epoch`]). After that a leader of an older epoch no longer counts
//!   ([`Metadata::leader`]; KIP-320). And whoever commits a position adds the epoch that the next
//!   reader must know, if it is known.
//! - **records, ends of logs and of epochs, look-ups by time**, from a leader: by the leader epoch
//!   that the client knows, which it sends with the request.
//! - **what is committed**, from a coordinator: a member asks only a coordinator that has confirmed
//!   its partitions (`consumer::group`). If a transaction may have moved the offsets, the
//!   application asks the coordinator that has taken them (`app::clients`).
//! - **whatever is written** (commits, transactions, producer ids of transactional ids,
//!   generations): by the log, since a leader that is cut off from its replicas cannot commit an
//!   append.
//! - **state that is read again** (`app::restore`): by the changelog's leader epoch, which is
//!   committed together with the position.
//!
//! An answer without such a fence is only a hint: the addresses of brokers, who coordinates, who
//! forwards to the controller. A wrong hint costs time and nothing else. Topic ids have no order:
//! of two topics with one name the last answer counts, as with Kafka's clients.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{Endpoint, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use crate::message::metadata::{MetadataResponse, PartitionInfo, TopicInfo};

/// The newest answers, merged so that no leader epoch ever goes back (KIP-320).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// A broker that forwards requests to the controller.
    pub controller: NodeId,
    /// Clients change it only through the methods, or their cached leaders would not follow.
    pub brokers: BTreeMap<NodeId, Endpoint>,
    topics: BTreeMap<TopicName, TopicMetadata>,
    /// Topics that the last broker did not know. They are kept, because that broker may be behind.
    gone: BTreeMap<TopicName, TopicMetadata>,
    /// Leader epochs of partitions that the metadata lacks so far.
    heard: BTreeMap<(TopicName, i32), Heard>,
    /// Topics that a broker has refused for good: it takes no such name, or not from this client.
    refused: BTreeMap<TopicName, ErrorCode>,
    version: Version,
}

/// Grows whenever topics, leaders or brokers may have changed.
#[derive(Clone, Copy, Debug, Eq)]
struct Version(u64);

/// Clients that know the same have equal metadata, however they have come to it.
impl PartialEq for Version {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// What every step would look up in its client's [`Metadata`], kept until that changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cached<T> {
    /// No metadata has version 0.
    version: u64,
    value: T,
}

impl<T: Copy> Cached<T> {
    #[inline]
    pub fn get(&mut self, metadata: &Metadata, look_up: impl FnOnce() -> T) -> T {
        if self.version != metadata.version.0 {
            core::hint::cold_path();
            *self = Cached { version: metadata.version.0, value: look_up() };
        }
        self.value
    }
}

/// A topic that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    pub id: TopicId,
    /// By partition index.
    pub partitions: Vec<Leader>,
}

/// The leader of a partition; [`NodeId::NONE`] if none is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    pub node: NodeId,
    pub epoch: LeaderEpoch,
}

/// A leader epoch that a client has heard of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heard {
    /// The topic's id; zero if it is not known.
    pub topic: TopicId,
    pub epoch: LeaderEpoch,
}

impl Heard {
    /// The newer of two epochs; this one if they belong to different topics.
    #[must_use]
    pub fn or_newer(self, other: Heard) -> Heard {
        let is_newer = self.topic == other.topic && self.epoch < other.epoch;
        if is_newer || self.epoch == LeaderEpoch::NONE { other } else { self }
    }
}

impl From<LeaderEpoch> for Heard {
    fn from(epoch: LeaderEpoch) -> Self {
        Heard { topic: TopicId::ZERO, epoch }
    }
}

impl Leader {
    const NONE: Leader = Leader::unknown(LeaderEpoch::NONE);

    const fn unknown(epoch: LeaderEpoch) -> Self {
        Leader { node: NodeId::NONE, epoch }
    }
}

impl Default for Metadata {
    fn default() -> Self {
        Metadata {
            controller: NodeId::NONE,
            brokers: BTreeMap::new(),
            topics: BTreeMap::new(),
            gone: BTreeMap::new(),
            heard: BTreeMap::new(),
            refused: BTreeMap::new(),
            version: Version(1),
        }
    }
}

impl TopicMetadata {
    /// How a request names the topic: by its id (KIP-516), or by its name if the broker has given
    /// no id.
    #[must_use]
    pub fn reference(&self, name: &TopicName) -> TopicRef {
        reference(self.id, name)
    }
}

/// See [`TopicMetadata::reference`].
pub(crate) fn reference(id: TopicId, name: &TopicName) -> TopicRef {
    if id == TopicId::ZERO { TopicRef::Name(name.clone()) } else { TopicRef::Id(id) }
}

impl Metadata {
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.get(name)
    }

    /// Whether all of these topics are known. Their names are sorted, and each is there once.
    pub(crate) fn has_all(&self, names: &[TopicName]) -> bool {
        let mut known = self.topics.keys();
        names.iter().all(|name| known.any(|known| known == name))
    }

    /// Why a broker has refused the topic for good, so that it is of no use to wait for it.
    #[must_use]
    pub fn refusal(&self, name: &str) -> Option<ErrorCode> {
        self.refused.get(name).copied()
    }

    /// The leader of a partition, if there is one and its address is known.
    #[must_use]
    pub fn leader(&self, topic: &str, partition: i32) -> Option<Leader> {
        let topic = self.topics.get(topic)?;
        let leader = *topic.partitions.get(usize::try_from(partition).ok()?)?;
        self.brokers.contains_key(&leader.node).then_some(leader)
    }

    /// The newest leader epoch of a partition that the client has heard of.
    #[must_use]
    pub fn epoch(&self, topic: &TopicName, partition: i32) -> Heard {
        let index = usize::try_from(partition).ok();
        let known = self.topics.get(topic).or_else(|| self.gone.get(topic));
        let known = known.and_then(|topic| Some((topic.id, topic.partitions.get(index?)?.epoch)));
        let heard = || self.heard.get(&(topic.clone(), partition)).copied();
        let known = known.map(|(topic, epoch)| Heard { topic, epoch });
        known.or_else(heard).unwrap_or(LeaderEpoch::NONE.into())
    }

    /// Merges an answer; true if it has changed anything.
    pub fn update(&mut self, response: &MetadataResponse) -> bool {
        let mut next = Metadata { controller: response.controller, ..Metadata::default() };
        next.brokers =
            response.brokers.iter().map(|broker| (broker.node, broker.endpoint.clone())).collect();
        if next.brokers.is_empty() {
            // This broker does not know its cluster yet, so another one must be asked.
            return false;
        }
        core::mem::swap(&mut next.topics, &mut self.topics);
        core::mem::swap(&mut next.gone, &mut self.gone);
        core::mem::swap(&mut next.heard, &mut self.heard);
        core::mem::swap(&mut next.refused, &mut self.refused);
        let mut changed = self.brokers != next.brokers || self.controller != next.controller;
        for info in &response.topics {
            changed |= next.update_topic(info);
        }
        next.version = Version(self.version.0 + u64::from(changed));
        *self = next;
        changed
    }

    fn update_topic(&mut self, info: &TopicInfo) -> bool {
        let Some(name) = &info.name else { return false };
        let for_good = [ErrorCode::InvalidTopicException, ErrorCode::TopicAuthorizationFailed];
        if for_good.contains(&info.error) {
            return self.refused.insert(name.clone(), info.error) != Some(info.error);
        }
        self.refused.remove(name);
        if matches!(info.error, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId) {
            let Some(known) = self.topics.remove(name) else { return false };
            self.gone.insert(name.clone(), known);
            return true;
        }
        if !info.error.is_ok() {
            return false;
        }
        let present = self.topics.get(name);
        let known = present.or_else(|| self.gone.get(name));
        let is_other = known.is_some_and(|known| known.id != info.id);
        let known = known.filter(|known| known.id == info.id);
        let mut partitions = Vec::with_capacity(info.partitions.len());
        for partition in &info.partitions {
            let Ok(index) = usize::try_from(partition.partition) else { continue };
            // The answer may be damaged: a partition that it leaves out counts as one without a
            // leader.
            if index > partitions.len() + info.partitions.len() {
                continue;
            }
            if index >= partitions.len() {
                partitions.resize(index + 1, Leader::NONE);
            }
            let heard = self.heard.remove(&(name.clone(), partition.partition));
            let heard = heard.filter(|heard| match heard.topic {
                TopicId::ZERO => !is_other,
                id => id == info.id,
            });
            let heard = heard.map(|heard| Leader::unknown(heard.epoch));
            let old = known.and_then(|known| known.partitions.get(index).copied()).or(heard);
            partitions[index] = newer(old, partition);
        }
        let topic = TopicMetadata { id: info.id, partitions };
        if present == Some(&topic) {
            return false;
        }
        self.gone.remove(name);
        self.topics.insert(name.clone(), topic);
        true
    }

    /// Adds a broker that another answer has named, unless it is known.
    pub(crate) fn add_broker(&mut self, node: NodeId, endpoint: &Endpoint) {
        self.brokers.entry(node).or_insert_with(|| {
            self.version.0 += 1;
            endpoint.clone()
        });
    }

    /// Takes over a leader epoch that came with an offset. A leader of an older epoch no longer
    /// counts (KIP-320). True if that leaves the partition without a known leader.
    pub fn note_epoch(&mut self, topic: &TopicName, partition: i32, new: Heard) -> bool {
        let index = usize::try_from(partition).ok();
        let known = self.topics.get_mut(topic);
        if known.as_ref().is_some_and(|known| ![known.id, TopicId::ZERO].contains(&new.topic)) {
            return false;
        }
        match known.and_then(|known| known.partitions.get_mut(index?)) {
            Some(leader) if leader.epoch < new.epoch => {
                *leader = Leader::unknown(new.epoch);
                self.version.0 += 1;
                true
            }
            Some(_) => false,
            None if new.epoch == LeaderEpoch::NONE => false,
            None => {
                let none = LeaderEpoch::NONE.into();
                let heard = self.heard.entry((topic.clone(), partition)).or_insert(none);
                let is_news = heard.topic != new.topic || heard.epoch < new.epoch;
                if is_news {
                    *heard = new;
                }
                is_news
            }
        }
    }

    /// Takes over the new leader that a former one has named (KIP-951); true if it is newer than
    /// the known one.
    pub fn hint(&mut self, topic: &str, partition: i32, node: NodeId, epoch: LeaderEpoch) -> bool {
        let Ok(index) = usize::try_from(partition) else { return false };
        let known = self.topics.get_mut(topic).and_then(|topic| topic.partitions.get_mut(index));
        match known {
            Some(leader) if leader.epoch < epoch && self.brokers.contains_key(&node) => {
                *leader = Leader { node, epoch };
                self.version.0 += 1;
                true
            }
            Some(_) | None => false,
        }
    }
}

/// KIP-320: a lagging broker must not send a client back to a leader that was deposed.
fn newer(old: Option<Leader>, info: &PartitionInfo) -> Leader {
    match old {
        Some(old) if info.leader_epoch < old.epoch && info.leader_epoch != LeaderEpoch::NONE => old,
        Some(_) | None => Leader { node: info.leader, epoch: info.leader_epoch },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::testing::{metadata, with_topic};
    use crate::ids::Uuid;

    fn leader(metadata: &Metadata) -> Option<(i32, i32)> {
        metadata.leader("orders", 0).map(|leader| (leader.node.0, leader.epoch.0))
    }

    #[test]
    fn a_lagging_answer_does_not_bring_an_old_leader_back() {
        let mut known = Metadata::default();
        assert!(known.update(&metadata(&[(1, 5)])));
        assert!(!known.update(&metadata(&[(2, 4)])));
        assert_eq!(leader(&known), Some((1, 5)));
        assert!(known.update(&metadata(&[(2, 6)])));
        assert_eq!(leader(&known), Some((2, 6)));
    }

    #[test]
    fn a_topic_made_again_starts_with_new_epochs() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        assert!(known.update(&with_topic(metadata(&[(2, 0)]), 8)));
        assert_eq!(leader(&known), Some((2, 0)));
    }

    #[test]
    fn a_hint_counts_only_if_it_is_newer_and_reachable() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        assert!(!known.hint("orders", 0, NodeId(2), LeaderEpoch(5)));
        assert!(!known.hint("orders", 0, NodeId(77), LeaderEpoch(6)));
        assert!(!known.hint("orders", 9, NodeId(2), LeaderEpoch(6)));
        assert!(known.hint("orders", 0, NodeId(2), LeaderEpoch(6)));
        assert_eq!(leader(&known), Some((2, 6)));
    }

    #[test]
    fn a_leader_of_an_older_epoch_than_one_that_was_heard_of_is_none() {
        let (orders, mut known) = (TopicName::from("orders"), Metadata::default());
        assert!(
            known.note_epoch(&orders, 0, LeaderEpoch(6).into()),
            "before anything else is known"
        );
        known.update(&metadata(&[(1, 5)]));
        assert_eq!(leader(&known), None);
        known.update(&metadata(&[(2, 6)]));
        assert_eq!(leader(&known), Some((2, 6)));
        assert!(!known.note_epoch(&orders, 0, LeaderEpoch(6).into()));
        assert!(known.note_epoch(&orders, 0, LeaderEpoch(7).into()));
        known.update(&metadata(&[(2, 6)]));
        assert_eq!(leader(&known), None);
        known.update(&metadata(&[(1, 7)]));
        assert_eq!(leader(&known), Some((1, 7)));
    }

    #[test]
    fn an_epoch_of_another_incarnation_means_nothing() {
        let (orders, mut known) = (TopicName::from("orders"), Metadata::default());
        let old = Heard { topic: Uuid([8; 4]), epoch: LeaderEpoch(6) };
        known.note_epoch(&orders, 0, old);
        known.update(&metadata(&[(1, 0)]));
        assert_eq!(leader(&known), Some((1, 0)));
        assert!(!known.note_epoch(&orders, 0, old));
        assert_eq!(leader(&known), Some((1, 0)));
    }

    #[test]
    fn a_broker_that_does_not_know_a_topic_does_not_bring_an_old_leader_back() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        let mut gone = metadata(&[]);
        gone.topics[0].error = ErrorCode::UnknownTopicOrPartition;
        known.update(&gone);
        known.update(&metadata(&[(2, 4)]));
        assert_eq!(leader(&known), Some((1, 5)));
        known.update(&gone);
        known.update(&with_topic(metadata(&[(2, 0)]), 8));
        assert_eq!(leader(&known), Some((2, 0)), "of another incarnation");
    }

    #[test]
    fn a_deleted_topic_is_forgotten() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        let mut gone = metadata(&[]);
        gone.topics[0].error = ErrorCode::UnknownTopicOrPartition;
        assert!(known.update(&gone));
        assert_eq!(known.topic("orders"), None);
    }

    #[test]
    fn a_cached_leader_follows_every_kind_of_change() {
        let (mut known, mut cached) = (Metadata::default(), Cached::default());
        let mut look = |known: &Metadata| cached.get(known, || leader(known));
        assert_eq!(look(&known), None);
        known.update(&metadata(&[(1, 5)]));
        assert_eq!(look(&known), Some((1, 5)));
        known.hint("orders", 0, NodeId(2), LeaderEpoch(6));
        assert_eq!(look(&known), Some((2, 6)));
        known.note_epoch(&"orders".into(), 0, LeaderEpoch(7).into());
        assert_eq!(look(&known), None);
        known.update(&metadata(&[(77, 7)]));
        assert_eq!(look(&known), None, "its address is unknown");
        let endpoint = known.brokers[&NodeId(1)].clone();
        known.add_broker(NodeId(77), &endpoint);
        assert_eq!(look(&known), Some((77, 7)));
    }
}
