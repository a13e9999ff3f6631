//! The records of a consumer group (KIP-848). Each part of the group that changes independently has
//! its own record.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::{TopicId, TopicName, Uuid};
use crate::record::schema::{Corrupt, Reader, Writer};
use crate::time::{Duration, Timestamp, millis};

/// A set of partitions, sorted by topic id.
pub(in crate::coordinator::group) type Partitions = BTreeSet<(TopicId, i32)>;

/// A member's partitions, each with the member epoch in which it was assigned (KIP-1251).
pub(in crate::coordinator::group) type Held = BTreeMap<(TopicId, i32), i32>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator::group) enum ConsumerRecord {
    /// ConsumerGroupMetadata (3): the group epoch.
    Epoch(Option<i32>),
    /// ConsumerGroupPartitionMetadata (4): the topics and partition counts that the group epoch is
    /// based on.
    Topics(Option<BTreeMap<TopicName, (TopicId, i32)>>),
    /// ConsumerGroupMemberMetadata (5): a member's subscription and settings.
    Member(Arc<str>, Option<MemberValue>),
    /// ConsumerGroupTargetAssignmentMetadata (6): the group epoch of the target assignment.
    TargetEpoch(Option<i32>),
    /// ConsumerGroupTargetAssignmentMember (7).
    Target(Arc<str>, Option<Partitions>),
    /// ConsumerGroupCurrentMemberAssignment (8).
    Current(Arc<str>, Option<CurrentValue>),
    /// ConsumerGroupRegularExpression (16): the topics that a subscribed pattern matches.
    Pattern(Arc<str>, Option<PatternValue>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberValue {
    pub instance: Option<Arc<str>>,
    pub rack: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub topics: BTreeSet<TopicName>,
    /// The member also subscribes to all topics that match this pattern.
    pub pattern: Option<Arc<str>>,
    pub rebalance_timeout: Duration,
    pub assignor: Option<Arc<str>>,
    /// Set only for a member that uses the classic protocol.
    pub classic: Option<ClassicMetadata>,
}

/// The JoinGroup settings of a classic protocol member in a consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassicMetadata {
    pub session_timeout: Duration,
    /// The member's assignors in order of preference, each with its subscription.
    pub protocols: Vec<(Arc<str>, Bytes)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PatternValue {
    pub topics: BTreeSet<TopicName>,
    /// When the pattern was resolved.
    pub timestamp: Timestamp,
}

/// A member's reconciliation state (KIP-848).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberState {
    /// The member is fully reconciled with the target assignment of its epoch.
    #[default]
    Stable,
    /// The member has not yet acknowledged the revocation of some partitions.
    UnrevokedPartitions,
    /// The member waits for partitions that other members still own.
    UnreleasedPartitions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentValue {
    pub epoch: i32,
    pub previous_epoch: i32,
    pub state: MemberState,
    pub assigned: Held,
    /// Partitions pending revocation, which the member may still own.
    pub revoking: Held,
}

impl ConsumerRecord {
    /// Returns whether the record is a tombstone.
    pub fn removes(&self) -> bool {
        match self {
            ConsumerRecord::Epoch(value) | ConsumerRecord::TargetEpoch(value) => value.is_none(),
            ConsumerRecord::Topics(value) => value.is_none(),
            ConsumerRecord::Member(_, value) => value.is_none(),
            ConsumerRecord::Target(_, value) => value.is_none(),
            ConsumerRecord::Current(_, value) => value.is_none(),
            ConsumerRecord::Pattern(_, value) => value.is_none(),
        }
    }

    pub fn encode(&self, group: &str, key: &mut Writer) -> Option<Vec<u8>> {
        key.i16(match self {
            ConsumerRecord::Epoch(_) => 3,
            ConsumerRecord::Topics(_) => 4,
            ConsumerRecord::Member(..) => 5,
            ConsumerRecord::TargetEpoch(_) => 6,
            ConsumerRecord::Target(..) => 7,
            ConsumerRecord::Current(..) => 8,
            ConsumerRecord::Pattern(..) => 16,
        });
        key.string(group);
        let mut out = Writer::new();
        out.i16(0);
        match self {
            ConsumerRecord::Epoch(epoch) | ConsumerRecord::TargetEpoch(epoch) => {
                out.i32((*epoch)?);
            }
            ConsumerRecord::Topics(topics) => write_topics(&mut out, topics.as_ref()?),
            ConsumerRecord::Member(member, value) => {
                key.string(member);
                value.as_ref()?.write(&mut out);
            }
            ConsumerRecord::Target(member, target) => {
                key.string(member);
                write_partitions(&mut out, target.as_ref()?);
            }
            ConsumerRecord::Current(member, value) => {
                key.string(member);
                value.as_ref()?.write(&mut out);
            }
            ConsumerRecord::Pattern(pattern, value) => {
                key.string(pattern);
                value.as_ref()?.write(&mut out);
            }
        }
        let classic = if let ConsumerRecord::Member(_, Some(value)) = self {
            value.classic.as_ref()
        } else {
            None
        };
        let classic = classic.map(|classic| (CLASSIC_TAG, classic.write()));
        out.tagged(classic.as_slice());
        Some(out.finish())
    }

    /// Decodes a record of type `kind` and returns it with its group id. Returns `None` if `kind`
    /// is not a consumer group record type.
    pub fn decode(
        kind: i16,
        key: &mut Reader<'_>,
        value: Option<&[u8]>,
    ) -> Result<Option<(Arc<str>, Self)>, Corrupt> {
        if !(3..=8).contains(&kind) && kind != 16 {
            return Ok(None);
        }
        let group = key.string()?;
        let mut value = value.map(Reader::new);
        if let Some(value) = &mut value
            && value.i16()? != 0
        {
            return Err(Corrupt);
        }
        let mut value = value.as_mut();
        let record = match kind {
            3 => ConsumerRecord::Epoch(value.map(Reader::i32).transpose()?),
            4 => ConsumerRecord::Topics(value.map(read_topics).transpose()?),
            5 => {
                let member = key.string()?;
                ConsumerRecord::Member(member, value.map(MemberValue::read).transpose()?)
            }
            6 => ConsumerRecord::TargetEpoch(value.map(Reader::i32).transpose()?),
            7 => {
                let member = key.string()?;
                let target = value.as_mut().map(|value| read_partitions(value)).transpose()?;
                ConsumerRecord::Target(member, target)
            }
            8 => {
                let member = key.string()?;
                ConsumerRecord::Current(member, value.map(CurrentValue::read).transpose()?)
            }
            _ => {
                let pattern = key.string()?;
                ConsumerRecord::Pattern(pattern, value.map(PatternValue::read).transpose()?)
            }
        };
        Ok(Some((group, record)))
    }
}

/// The tags of the optional fields in a member's value and in its partition lists.
const CLASSIC_TAG: u32 = 0;
const EPOCHS_TAG: u32 = 0;

impl MemberValue {
    fn write(&self, out: &mut Writer) {
        out.compact_nullable(self.instance.as_deref());
        out.compact_nullable(self.rack.as_deref());
        out.compact_string(&self.client_id);
        out.compact_string(&self.client_host);
        out.compact_length(self.topics.len());
        for topic in &self.topics {
            out.compact_string(topic);
        }
        out.compact_nullable(self.pattern.as_deref());
        out.i32(i32::try_from(millis(self.rebalance_timeout)).unwrap_or(i32::MAX));
        out.compact_nullable(self.assignor.as_deref());
    }

    fn read(value: &mut Reader<'_>) -> Result<Self, Corrupt> {
        let instance = value.compact_nullable()?;
        let rack = value.compact_nullable()?;
        let client_id = value.compact_string()?;
        let client_host = value.compact_string()?;
        let count = value.compact_length()?;
        let topics = (0..count).map(|_| value.compact_string()).collect::<Result<_, _>>()?;
        let pattern = value.compact_nullable()?.filter(|pattern| !pattern.is_empty());
        let timeout = u64::try_from(value.i32()?).map_err(|_| Corrupt)?;
        let rebalance_timeout = Duration::from_millis(timeout);
        let assignor = value.compact_nullable()?;
        let fields = value.tagged()?;
        let classic = fields.iter().find(|(tag, _)| *tag == CLASSIC_TAG);
        let classic = classic.map(|(_, bytes)| ClassicMetadata::read(bytes)).transpose()?;
        Ok(MemberValue {
            instance,
            rack,
            client_id,
            client_host,
            topics,
            pattern,
            rebalance_timeout,
            assignor,
            classic: classic.flatten(),
        })
    }
}

impl ClassicMetadata {
    fn write(&self) -> Vec<u8> {
        let mut out = Writer::new();
        // 1: the struct is not null.
        out.varint(1);
        out.i32(i32::try_from(millis(self.session_timeout)).unwrap_or(i32::MAX));
        out.compact_length(self.protocols.len());
        for (name, subscription) in &self.protocols {
            out.compact_string(name);
            out.compact_blob(subscription);
            out.tagged(&[]);
        }
        out.tagged(&[]);
        out.finish()
    }

    fn read(bytes: &[u8]) -> Result<Option<Self>, Corrupt> {
        let mut value = Reader::new(bytes);
        if value.varint()? == 0 {
            return Ok(None);
        }
        let timeout = u64::try_from(value.i32()?).map_err(|_| Corrupt)?;
        let mut protocols = Vec::new();
        for _ in 0..value.compact_length()? {
            protocols.push((value.compact_string()?, value.compact_blob()?));
            value.tagged()?;
        }
        Ok(Some(ClassicMetadata { session_timeout: Duration::from_millis(timeout), protocols }))
    }
}

impl PatternValue {
    fn write(&self, out: &mut Writer) {
        out.compact_length(self.topics.len());
        for topic in &self.topics {
            out.compact_string(topic);
        }
        // The metadata version at which the pattern was resolved. 0 makes a Kafka broker that reads
        // this record resolve it again.
        out.i64(0);
        out.i64(self.timestamp.0);
    }

    fn read(value: &mut Reader<'_>) -> Result<Self, Corrupt> {
        let count = value.compact_length()?;
        let topics = (0..count).map(|_| value.compact_string()).collect::<Result<_, _>>()?;
        value.i64()?;
        Ok(PatternValue { topics, timestamp: Timestamp(value.i64()?) })
    }
}

impl MemberState {
    /// Returns the state's number in Kafka's records.
    const fn number(self) -> i8 {
        match self {
            MemberState::Stable => 0,
            MemberState::UnrevokedPartitions => 1,
            MemberState::UnreleasedPartitions => 2,
        }
    }

    fn from_number(number: i8) -> Result<Self, Corrupt> {
        let all = [
            MemberState::Stable,
            MemberState::UnrevokedPartitions,
            MemberState::UnreleasedPartitions,
        ];
        all.into_iter().find(|state| state.number() == number).ok_or(Corrupt)
    }
}

impl CurrentValue {
    /// Returns all partitions that are assigned to the member or pending revocation.
    pub(in crate::coordinator::group) fn held(&self) -> impl Iterator<Item = &(TopicId, i32)> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    /// Returns the epoch in which the partition was assigned to the member.
    pub(in crate::coordinator::group) fn since(&self, partition: &(TopicId, i32)) -> Option<i32> {
        self.assigned.get(partition).or(self.revoking.get(partition)).copied()
    }

    fn write(&self, out: &mut Writer) {
        out.i32(self.epoch);
        out.i32(self.previous_epoch);
        out.i8(self.state.number());
        write_held(out, &self.assigned);
        write_held(out, &self.revoking);
    }

    fn read(value: &mut Reader<'_>) -> Result<Self, Corrupt> {
        let epoch = value.i32()?;
        let previous_epoch = value.i32()?;
        Ok(CurrentValue {
            epoch,
            previous_epoch,
            state: MemberState::from_number(value.i8()?)?,
            assigned: read_held(value, epoch)?,
            revoking: read_held(value, epoch)?,
        })
    }
}

fn write_topics(out: &mut Writer, topics: &BTreeMap<TopicName, (TopicId, i32)>) {
    out.compact_length(topics.len());
    for (name, (id, partitions)) in topics {
        out.raw(&id.to_bytes());
        out.compact_string(name);
        out.i32(*partitions);
        // No racks.
        out.compact_length(0);
        out.tagged(&[]);
    }
}

fn read_topics(value: &mut Reader<'_>) -> Result<BTreeMap<TopicName, (TopicId, i32)>, Corrupt> {
    let mut topics = BTreeMap::new();
    for _ in 0..value.compact_length()? {
        let id = read_uuid(value)?;
        let name = value.compact_string()?;
        topics.insert(name, (id, value.i32()?));
        for _ in 0..value.compact_length()? {
            value.i32()?;
            for _ in 0..value.compact_length()? {
                value.compact_string()?;
            }
            value.tagged()?;
        }
        value.tagged()?;
    }
    Ok(topics)
}

fn write_partitions(out: &mut Writer, partitions: &Partitions) {
    let topics = by_topic(partitions);
    out.compact_length(topics.len());
    for (topic, partitions) in topics {
        out.raw(&topic.to_bytes());
        out.compact_length(partitions.len());
        for partition in partitions {
            out.i32(partition);
        }
        out.tagged(&[]);
    }
}

fn read_partitions(value: &mut Reader<'_>) -> Result<Partitions, Corrupt> {
    let mut partitions = Partitions::new();
    for _ in 0..value.compact_length()? {
        let topic = read_uuid(value)?;
        for _ in 0..value.compact_length()? {
            partitions.insert((topic, value.i32()?));
        }
        value.tagged()?;
    }
    Ok(partitions)
}

fn write_held(out: &mut Writer, held: &Held) {
    let topics = by_topic(held.keys());
    out.compact_length(topics.len());
    for (topic, partitions) in topics {
        out.raw(&topic.to_bytes());
        out.compact_length(partitions.len());
        let mut epochs = Writer::new();
        epochs.compact_length(partitions.len());
        for partition in partitions {
            out.i32(partition);
            epochs.i32(held.get(&(topic, partition)).copied().unwrap_or_default());
        }
        out.tagged(&[(EPOCHS_TAG, epochs.finish())]);
    }
}

/// Decodes partitions with their assignment epochs. Brokers before Kafka 4.3 wrote no per-partition
/// epochs, in which case the member epoch is used.
fn read_held(value: &mut Reader<'_>, epoch: i32) -> Result<Held, Corrupt> {
    let mut held = Held::new();
    for _ in 0..value.compact_length()? {
        let topic = read_uuid(value)?;
        let count = value.compact_length()?;
        let partitions = (0..count).map(|_| value.i32()).collect::<Result<Vec<_>, _>>()?;
        let mut epochs = alloc::vec![epoch.max(0); count];
        if let Some((_, bytes)) = value.tagged()?.iter().find(|(tag, _)| *tag == EPOCHS_TAG) {
            let mut list = Reader::new(bytes);
            if list.compact_length()? == count {
                epochs = (0..count).map(|_| list.i32()).collect::<Result<_, _>>()?;
            }
        }
        held.extend(partitions.into_iter().map(|partition| (topic, partition)).zip(epochs));
    }
    Ok(held)
}

fn read_uuid(value: &mut Reader<'_>) -> Result<Uuid, Corrupt> {
    let bytes = value.raw(16)?.try_into().expect("16 bytes were read");
    Ok(Uuid::from_bytes(bytes))
}

/// Groups sorted partitions by topic, as messages and records list them.
pub(in crate::coordinator::group) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a (TopicId, i32)>,
) -> Vec<(TopicId, Vec<i32>)> {
    let mut topics: Vec<(TopicId, Vec<i32>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some((last, list)) if last == topic => list.push(*partition),
            Some(_) | None => topics.push((*topic, alloc::vec![*partition])),
        }
    }
    topics
}
