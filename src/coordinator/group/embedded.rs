//! The parts of Kafka's ConsumerProtocol that the coordinator reads. The classic protocol treats
//! these bytes as opaque, but they show which topics are in use and which partitions each member
//! owns.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::TopicName;
use crate::record::schema::{Corrupt, Reader, Writer};

/// The protocol type of consumers.
pub(super) const CONSUMER: &str = "consumer";

/// Decodes the topics of a ConsumerProtocolSubscription of any version.
pub(super) fn subscribed(bytes: &[u8]) -> Result<BTreeSet<TopicName>, Corrupt> {
    let mut reader = Reader::new(bytes);
    reader.i16()?;
    let count = reader.length()?;
    (0..count).map(|_| reader.string()).collect()
}

/// Decodes the version of a ConsumerProtocolSubscription or ConsumerProtocolAssignment.
pub(super) fn version(bytes: &[u8]) -> Result<i16, Corrupt> {
    Reader::new(bytes).i16()
}

/// The fields of a ConsumerProtocolSubscription that the coordinator uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Subscription {
    pub topics: BTreeSet<TopicName>,
    /// The partitions that the member keeps during the rebalance. Empty with an eager assignor.
    pub owned: Vec<(TopicName, i32)>,
    /// The generation in which `owned` was assigned, or -1 if it is not reported.
    pub generation: i32,
    pub rack: Option<Arc<str>>,
}

impl Subscription {
    /// Decodes a subscription of any version.
    pub fn read(bytes: &[u8]) -> Result<Self, Corrupt> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?;
        let count = reader.length()?;
        let topics = (0..count).map(|_| reader.string()).collect::<Result<_, _>>()?;
        user_data(&mut reader)?;
        let owned = if version >= 1 { partitions(&mut reader)? } else { Vec::new() };
        let generation = if version >= 2 { reader.i32()? } else { -1 };
        let rack = if version >= 3 { reader.nullable()? } else { None };
        Ok(Subscription { topics, owned, generation, rack })
    }
}

/// Reads the assignor's user data. Null is returned as empty.
fn user_data<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], Corrupt> {
    match reader.i32()? {
        -1 => Ok(&[]),
        len => reader.raw(usize::try_from(len).map_err(|_| Corrupt)?),
    }
}

/// Decodes the partitions of a ConsumerProtocolAssignment of any version. Empty input means no
/// partitions.
pub(super) fn assigned(bytes: &[u8]) -> Result<Vec<(TopicName, i32)>, Corrupt> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    reader.i16()?;
    partitions(&mut reader)
}

/// Like [`assigned`], but rejects an assignment with user data as corrupt.
pub(super) fn assigned_strict(bytes: &[u8]) -> Result<Vec<(TopicName, i32)>, Corrupt> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    reader.i16()?;
    let partitions = partitions(&mut reader)?;
    if user_data(&mut reader)?.is_empty() { Ok(partitions) } else { Err(Corrupt) }
}

/// Encodes a ConsumerProtocolAssignment. The partitions must be grouped by topic.
pub(super) fn assignment(
    version: i16,
    partitions: impl Iterator<Item = (TopicName, i32)>,
) -> Bytes {
    let mut topics: Vec<(TopicName, Vec<i32>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some((last, list)) if *last == topic => list.push(partition),
            Some(_) | None => topics.push((topic, alloc::vec![partition])),
        }
    }
    let mut out = Writer::new();
    out.i16(version);
    out.length(topics.len());
    for (topic, partitions) in topics {
        out.string(&topic);
        out.length(partitions.len());
        for partition in partitions {
            out.i32(partition);
        }
    }
    // No user data.
    out.i32(-1);
    out.finish().into()
}

fn partitions(reader: &mut Reader<'_>) -> Result<Vec<(TopicName, i32)>, Corrupt> {
    let mut partitions = Vec::new();
    for _ in 0..reader.length()? {
        let topic = reader.string()?;
        for _ in 0..reader.length()? {
            partitions.push((topic.clone(), reader.i32()?));
        }
    }
    Ok(partitions)
}
