//! The records of `__consumer_offsets`, in Kafka's schemas.
//!
//! A key starts with its record type, and a value starts with its version. A record without a value
//! is a tombstone for its key.

mod classic;
mod consumer;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{LeaderEpoch, Offset, TopicId, TopicName};
use crate::record::schema::{Corrupt, Reader, Writer};
use crate::time::Timestamp;

pub(super) use classic::{ClassicMemberValue, ClassicValue};
pub use consumer::{ClassicMetadata, CurrentValue, MemberState, MemberValue, PatternValue};
pub(super) use consumer::{ConsumerRecord, Held, Partitions, by_topic};

/// A record that belongs to a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Record {
    /// OffsetCommitKey (1).
    Offset { group: Arc<str>, topic: TopicName, partition: i32, value: Option<OffsetValue> },
    /// GroupMetadataKey (2): a classic group.
    Classic { group: Arc<str>, value: Option<ClassicValue> },
    /// The `ConsumerGroup*Key` types (3 to 8, and 16): a consumer group (KIP-848).
    Consumer { group: Arc<str>, record: ConsumerRecord },
}

/// OffsetCommitValue. Encoded as version 4 if it has a topic id, and as version 3 otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetValue {
    /// [`TopicId::ZERO`] if the record has only the topic name.
    pub topic_id: TopicId,
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub metadata: Arc<str>,
    pub timestamp: Timestamp,
}

/// Returns whether decoding and re-encoding a coordinator's record yields the same bytes. Used by
/// checkers.
#[must_use]
pub fn reads_back(key: &[u8], value: Option<&[u8]>) -> bool {
    let again = Record::decode(key, value).ok().flatten().map(|record| record.encode());
    again.is_some_and(|again| (&again.0[..], again.1.as_deref()) == (key, value))
}

impl Record {
    pub fn group(&self) -> &Arc<str> {
        match self {
            Record::Offset { group, .. }
            | Record::Classic { group, .. }
            | Record::Consumer { group, .. } => group,
        }
    }

    /// Encodes the record's key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        let mut key = Writer::new();
        let value = match self {
            Record::Offset { group, topic, partition, value } => {
                key.i16(1);
                key.string(group);
                key.string(topic);
                key.i32(*partition);
                value.as_ref().map(OffsetValue::encode)
            }
            Record::Classic { group, value } => {
                key.i16(2);
                key.string(group);
                value.as_ref().map(ClassicValue::encode)
            }
            Record::Consumer { group, record } => record.encode(group, &mut key),
        };
        (key.finish(), value)
    }

    /// Decodes a record. Returns `None` if seedlog does not use its type.
    pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Record>, Corrupt> {
        let mut key = Reader::new(key);
        Ok(Some(match key.i16()? {
            0 | 1 => {
                let group = key.string()?;
                let topic = key.string()?;
                let partition = key.i32()?;
                let value = value.map(OffsetValue::decode).transpose()?;
                Record::Offset { group, topic, partition, value }
            }
            2 => {
                let group = key.string()?;
                let value = value.map(ClassicValue::decode).transpose()?;
                Record::Classic { group, value }
            }
            kind => {
                let Some((group, record)) = ConsumerRecord::decode(kind, &mut key, value)? else {
                    return Ok(None);
                };
                Record::Consumer { group, record }
            }
        }))
    }
}

/// The tag of the topic id field, which Kafka 4.1 added to version 4.
const TOPIC_ID_TAG: u32 = 0;

impl OffsetValue {
    fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new();
        let flexible = self.topic_id != TopicId::ZERO;
        out.i16(if flexible { 4 } else { 3 });
        out.i64(self.offset.0);
        out.i32(self.leader_epoch.0);
        if flexible {
            out.compact_string(&self.metadata);
            out.i64(self.timestamp.0);
            out.tagged(&[(TOPIC_ID_TAG, Vec::from(self.topic_id.to_bytes()))]);
        } else {
            out.string(&self.metadata);
            out.i64(self.timestamp.0);
        }
        out.finish()
    }

    /// Decodes versions 0 to 4, which cover all Kafka releases since 0.8.
    fn decode(bytes: &[u8]) -> Result<Self, Corrupt> {
        let mut value = Reader::new(bytes);
        let version = value.i16()?;
        if !(0..=4).contains(&version) {
            return Err(Corrupt);
        }
        let offset = Offset(value.i64()?);
        let leader_epoch = if version >= 3 { LeaderEpoch(value.i32()?) } else { LeaderEpoch::NONE };
        let metadata = if version >= 4 { value.compact_string()? } else { value.string()? };
        let timestamp = Timestamp(value.i64()?);
        let mut topic_id = TopicId::ZERO;
        if version >= 4 {
            let fields = value.tagged()?;
            if let Some((_, bytes)) = fields.iter().find(|(tag, _)| *tag == TOPIC_ID_TAG) {
                topic_id = TopicId::from_bytes((*bytes).try_into().map_err(|_| Corrupt)?);
            }
        }
        Ok(OffsetValue { topic_id, offset, leader_epoch, metadata, timestamp })
    }
}
