//! A client's view of the cluster: the brokers and the leader of each partition.
//!
//! # Fencing stale responses
//!
//! A leader or coordinator that is isolated from the other brokers does not detect that it was
//! replaced, and keeps responding to clients that can reach it. Every response that a client acts
//! on is therefore fenced:
//!
//! - **Partition leaders**, from any broker, are fenced by the leader epoch, which only increases.
//!   A client records the epoch of every committed, listed or fetched offset
//!   ([`Metadata::note_epoch`]) and then ignores leaders with an older epoch ([`Metadata::leader`],
//!   KIP-320). An offset commit includes the epoch that the next consumer needs, if it is known.
//! - **Records, log end offsets, epoch end offsets and lookups by timestamp**, from a leader, are
//!   fenced by the leader epoch that the client sends in the request.
//! - **Committed offsets**, from a coordinator, are fetched only from a coordinator that has
//!   confirmed the member's assignment (`consumer::group`). If a transaction may have changed the
//!   offsets, the application fetches them from the coordinator that accepted them
//!   (`app::clients`).
//! - **Writes** (offset commits, transactions, producer ids of transactional ids, generations) are
//!   fenced by the log: a leader that is isolated from its replicas cannot commit an append.
//! - **Restored state** (`app::restore`) is fenced by the changelog's leader epoch, which is
//!   committed together with the offset.
//!
//! Other responses are only hints: broker addresses, the location of a coordinator, and the broker
//! that forwards to the controller. A wrong hint only costs time. Topic ids are not ordered, so if
//! two topics have the same name, the latest response wins, as in Kafka's clients.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::ids::{Endpoint, LeaderEpoch, NodeId, TopicId, TopicName, TopicRef};
use crate::message::metadata::{MetadataResponse, PartitionInfo, TopicInfo};

/// The latest Metadata responses, merged so that a leader epoch never decreases (KIP-320).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// A broker that forwards requests to the controller.
    pub controller: NodeId,
    /// Modify this only through the methods. Otherwise cached leaders are not invalidated.
    pub brokers: BTreeMap<NodeId, Endpoint>,
    topics: BTreeMap<TopicName, TopicMetadata>,
    /// Topics that the latest response reported as unknown. They are kept because that broker may
    /// be lagging.
    gone: BTreeMap<TopicName, TopicMetadata>,
    /// Observed leader epochs of partitions that are not in the metadata yet.
    observed: BTreeMap<(TopicName, i32), ObservedEpoch>,
    /// Topics with a permanent error: an invalid name or an authorization failure.
    refused: BTreeMap<TopicName, ErrorCode>,
    version: Version,
}

/// A counter that increases whenever topics, leaders or brokers may have changed.
#[derive(Clone, Copy, Debug, Eq)]
struct Version(u64);

/// Always equal, so that [`Metadata`] compares by content and not by update history.
impl PartialEq for Version {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// A value derived from [`Metadata`], cached until the metadata changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cached<T> {
    /// The metadata version that `value` belongs to. Versions start at 1, so 0 means empty.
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

/// The metadata of an existing topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMetadata {
    pub id: TopicId,
    /// The leaders, indexed by partition.
    pub partitions: Vec<Leader>,
}

/// The leader of a partition. `node` is [`NodeId::NONE`] if the leader is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    pub node: NodeId,
    pub epoch: LeaderEpoch,
}

/// A leader epoch that a client has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedEpoch {
    /// The topic id, or zero if it is unknown.
    pub topic: TopicId,
    pub epoch: LeaderEpoch,
}

impl ObservedEpoch {
    /// Returns the newer of two epochs. If they belong to different topics, returns `self` unless
    /// it has no epoch.
    #[must_use]
    pub fn or_newer(self, other: ObservedEpoch) -> ObservedEpoch {
        let is_newer = self.topic == other.topic && self.epoch < other.epoch;
        if is_newer || self.epoch == LeaderEpoch::NONE { other } else { self }
    }
}

impl From<LeaderEpoch> for ObservedEpoch {
    fn from(epoch: LeaderEpoch) -> Self {
        ObservedEpoch { topic: TopicId::ZERO, epoch }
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
            observed: BTreeMap::new(),
            refused: BTreeMap::new(),
            version: Version(1),
        }
    }
}

impl TopicMetadata {
    /// Returns the reference to use in requests: the topic id (KIP-516), or the name if the broker
    /// reported no id.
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
    /// Returns a number that changes whenever a topic or a leader does.
    pub(crate) fn version(&self) -> u64 {
        self.version.0
    }

    #[must_use]
    pub fn topic(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.get(name)
    }

    /// Returns whether all of these topics are known. `names` must be sorted and free of
    /// duplicates.
    pub(crate) fn has_all(&self, names: &[TopicName]) -> bool {
        let mut known = self.topics.keys();
        names.iter().all(|name| known.any(|known| known == name))
    }

    /// Returns the topic's permanent error, if any. Waiting for such a topic is pointless.
    #[must_use]
    pub fn refusal(&self, name: &str) -> Option<ErrorCode> {
        self.refused.get(name).copied()
    }

    /// Returns the leader of a partition, or `None` if the leader or its address is unknown.
    #[must_use]
    pub fn leader(&self, topic: &str, partition: i32) -> Option<Leader> {
        let topic = self.topics.get(topic)?;
        let leader = *topic.partitions.get(usize::try_from(partition).ok()?)?;
        self.brokers.contains_key(&leader.node).then_some(leader)
    }

    /// Returns the newest leader epoch that the client has observed for a partition.
    #[must_use]
    pub fn epoch(&self, topic: &TopicName, partition: i32) -> ObservedEpoch {
        let index = usize::try_from(partition).ok();
        let known = self.topics.get(topic).or_else(|| self.gone.get(topic));
        let known = known.and_then(|topic| Some((topic.id, topic.partitions.get(index?)?.epoch)));
        let observed = || self.observed.get(&(topic.clone(), partition)).copied();
        let known = known.map(|(topic, epoch)| ObservedEpoch { topic, epoch });
        known.or_else(observed).unwrap_or(LeaderEpoch::NONE.into())
    }

    /// Merges a Metadata response. Returns whether anything changed.
    pub fn update(&mut self, response: &MetadataResponse) -> bool {
        let mut next = Metadata { controller: response.controller, ..Metadata::default() };
        next.brokers = response
            .brokers
            .iter()
            .map(|broker| (broker.node, broker.endpoint.clone()))
            .collect_tree();
        if next.brokers.is_empty() {
            // This broker has not loaded the cluster metadata yet, so the client must try another
            // one.
            return false;
        }
        core::mem::swap(&mut next.topics, &mut self.topics);
        core::mem::swap(&mut next.gone, &mut self.gone);
        core::mem::swap(&mut next.observed, &mut self.observed);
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
            // The response may be corrupt. A partition that it omits is treated as leaderless.
            if index > partitions.len() + info.partitions.len() {
                continue;
            }
            if index >= partitions.len() {
                partitions.resize(index + 1, Leader::NONE);
            }
            let observed = self.observed.remove(&(name.clone(), partition.partition));
            let observed = observed.filter(|observed| match observed.topic {
                TopicId::ZERO => !is_other,
                id => id == info.id,
            });
            let observed = observed.map(|observed| Leader::unknown(observed.epoch));
            let old = known.and_then(|known| known.partitions.get(index).copied()).or(observed);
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

    /// Adds a broker that was named in another kind of response, unless it is already known.
    pub(crate) fn add_broker(&mut self, node: NodeId, endpoint: &Endpoint) {
        self.brokers.entry(node).or_insert_with(|| {
            self.version.0 += 1;
            endpoint.clone()
        });
    }

    /// Records a leader epoch that came with an offset. Leaders with an older epoch are ignored
    /// from then on (KIP-320). Returns `true` if this leaves the partition without a known leader.
    pub fn note_epoch(&mut self, topic: &TopicName, partition: i32, new: ObservedEpoch) -> bool {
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
                let observed = self.observed.entry((topic.clone(), partition)).or_insert(none);
                let is_newer = observed.topic != new.topic || observed.epoch < new.epoch;
                if is_newer {
                    *observed = new;
                }
                is_newer
            }
        }
    }

    /// Applies a leader hint from a former leader (KIP-951). Returns `true` if the hint was
    /// applied, which requires a newer epoch and a known broker.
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

/// Returns the leader with the newer epoch, so that a lagging broker cannot send the client back to
/// a former leader (KIP-320).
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
    fn stale_response_does_not_restore_an_old_leader() {
        let mut known = Metadata::default();
        assert!(known.update(&metadata(&[(1, 5)])));
        assert!(!known.update(&metadata(&[(2, 4)])));
        assert_eq!(leader(&known), Some((1, 5)));
        assert!(known.update(&metadata(&[(2, 6)])));
        assert_eq!(leader(&known), Some((2, 6)));
    }

    #[test]
    fn recreated_topic_starts_with_new_epochs() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        assert!(known.update(&with_topic(metadata(&[(2, 0)]), 8)));
        assert_eq!(leader(&known), Some((2, 0)));
    }

    #[test]
    fn hint_applies_only_if_newer_and_reachable() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        assert!(!known.hint("orders", 0, NodeId(2), LeaderEpoch(5)));
        assert!(!known.hint("orders", 0, NodeId(77), LeaderEpoch(6)));
        assert!(!known.hint("orders", 9, NodeId(2), LeaderEpoch(6)));
        assert!(known.hint("orders", 0, NodeId(2), LeaderEpoch(6)));
        assert_eq!(leader(&known), Some((2, 6)));
    }

    #[test]
    fn leader_older_than_the_observed_epoch_is_ignored() {
        let orders = TopicName::from("orders");
        let mut known = Metadata::default();
        assert!(
            known.note_epoch(&orders, 0, LeaderEpoch(6).into()),
            "the epoch is recorded before any metadata arrives"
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
    fn epoch_of_another_topic_id_is_ignored() {
        let orders = TopicName::from("orders");
        let mut known = Metadata::default();
        let old = ObservedEpoch { topic: Uuid([8; 4]), epoch: LeaderEpoch(6) };
        known.note_epoch(&orders, 0, old);
        known.update(&metadata(&[(1, 0)]));
        assert_eq!(leader(&known), Some((1, 0)));
        assert!(!known.note_epoch(&orders, 0, old));
        assert_eq!(leader(&known), Some((1, 0)));
    }

    #[test]
    fn unknown_topic_error_does_not_restore_an_old_leader() {
        let mut known = Metadata::default();
        known.update(&metadata(&[(1, 5)]));
        let mut gone = metadata(&[]);
        gone.topics[0].error = ErrorCode::UnknownTopicOrPartition;
        known.update(&gone);
        known.update(&metadata(&[(2, 4)]));
        assert_eq!(leader(&known), Some((1, 5)));
        known.update(&gone);
        known.update(&with_topic(metadata(&[(2, 0)]), 8));
        assert_eq!(leader(&known), Some((2, 0)), "the topic was recreated");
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
        let mut known = Metadata::default();
        let mut cached = Cached::default();
        let mut look = |known: &Metadata| cached.get(known, || leader(known));
        assert_eq!(look(&known), None);
        known.update(&metadata(&[(1, 5)]));
        assert_eq!(look(&known), Some((1, 5)));
        known.hint("orders", 0, NodeId(2), LeaderEpoch(6));
        assert_eq!(look(&known), Some((2, 6)));
        known.note_epoch(&"orders".into(), 0, LeaderEpoch(7).into());
        assert_eq!(look(&known), None);
        known.update(&metadata(&[(77, 7)]));
        assert_eq!(look(&known), None, "the leader's address is unknown");
        let endpoint = known.brokers[&NodeId(1)].clone();
        known.add_broker(NodeId(77), &endpoint);
        assert_eq!(look(&known), Some((77, 7)));
    }
}
