//! Kafka's ConsumerProtocol: the subscriptions and assignments that consumers exchange through
//! their coordinator. Reads versions 0 to 3. Writes subscriptions in version 3 and assignments in
//! version 0.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::consumer::assignor::Partition;
use crate::collections::CompactSort as _;
use crate::ids::TopicName;
use crate::record::schema::{Corrupt, Reader, Writer};

/// The protocol type of consumers.
pub(crate) const PROTOCOL_TYPE: &str = "consumer";

/// A member's subscribed topics and owned partitions (ConsumerProtocolSubscription).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subscription {
    /// The subscribed topics, sorted.
    pub topics: Vec<TopicName>,
    /// The owned partitions. `generation` is the generation that assigned them, or -1 if unknown.
    pub owned: Vec<Partition>,
    pub generation: i32,
    /// Assignor-specific data.
    pub user_data: Option<Bytes>,
}

impl Subscription {
    /// Encodes the subscription in version 3.
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.i16(3);
        out.length(self.topics.len());
        for topic in &self.topics {
            out.string(topic);
        }
        match &self.user_data {
            Some(data) => out.blob(data),
            None => out.i32(-1),
        }
        write_partitions(&mut out, &self.owned);
        out.i32(self.generation);
        // No rack.
        out.nullable(None);
        out.finish().into()
    }

    /// Decodes a subscription of any version.
    ///
    /// # Errors
    /// Returns `Corrupt` if the bytes are not a valid subscription.
    pub fn decode(bytes: &[u8]) -> Result<Self, Corrupt> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?;
        let count = reader.length()?;
        let topics: Result<Vec<TopicName>, Corrupt> = (0..count).map(|_| reader.string()).collect();
        let mut topics = topics?;
        topics.compact_sort();
        topics.dedup();
        let mut read = Subscription { topics, generation: -1, ..Subscription::default() };
        read.user_data = nullable_blob(&mut reader)?;
        if version >= 1 {
            read.owned = read_partitions(&mut reader)?;
        }
        if version >= 2 {
            read.generation = reader.i32()?;
        }
        Ok(read)
    }
}

/// Encodes the sticky assignor's user data: the last assignment and its generation. Its members own
/// no partitions when they join, so `owned` cannot carry this.
pub(crate) fn encode_memory(had: &[Partition], generation: i32) -> Bytes {
    let mut out = Writer::new();
    write_partitions(&mut out, had);
    out.i32(generation);
    out.finish().into()
}

/// Decodes the output of [`encode_memory`].
///
/// # Errors
/// Returns `Corrupt` if the bytes are not valid user data.
pub(crate) fn decode_memory(bytes: &[u8]) -> Result<(Vec<Partition>, i32), Corrupt> {
    let mut reader = Reader::new(bytes);
    let had = read_partitions(&mut reader)?;
    // The assignor's first version does not write the generation.
    Ok((had, reader.i32().unwrap_or(-1)))
}

/// Encodes a member's assignment (ConsumerProtocolAssignment, version 0).
pub(crate) fn encode_assignment(partitions: &[Partition]) -> Bytes {
    let mut out = Writer::new();
    out.i16(0);
    write_partitions(&mut out, partitions);
    out.i32(-1);
    out.finish().into()
}

/// The user data of an assignment after which the member must rejoin.
const REJOIN: &[u8] = b"rejoin";

/// Encodes an assignment that makes the member rejoin. Kafka's consumers ignore its user data.
pub(crate) fn encode_interim_assignment(partitions: &[Partition]) -> Bytes {
    let mut out = Writer::new();
    out.i16(0);
    write_partitions(&mut out, partitions);
    out.blob(REJOIN);
    out.finish().into()
}

/// Returns whether these bytes were written by [`encode_interim_assignment`].
pub(crate) fn is_interim(bytes: &[u8]) -> bool {
    let mut reader = Reader::new(bytes);
    let partitions = reader.i16().and_then(|_| read_partitions(&mut reader));
    let user_data = partitions.and_then(|_| nullable_blob(&mut reader));
    user_data.is_ok_and(|data| data.as_deref() == Some(REJOIN))
}

/// Decodes an assignment of any version. Empty input means no partitions.
///
/// # Errors
/// Returns `Corrupt` if the bytes are not a valid assignment.
pub fn decode_assignment(bytes: &[u8]) -> Result<Vec<Partition>, Corrupt> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut reader = Reader::new(bytes);
    reader.i16()?;
    read_partitions(&mut reader)
}

fn write_partitions(out: &mut Writer, partitions: &[Partition]) {
    let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    out.length(topics.len());
    for (topic, partitions) in topics {
        out.string(topic);
        out.length(partitions.len());
        for partition in partitions {
            out.i32(partition);
        }
    }
}

fn read_partitions(reader: &mut Reader<'_>) -> Result<Vec<Partition>, Corrupt> {
    let mut partitions = Vec::new();
    for _ in 0..reader.length()? {
        let topic = reader.string()?;
        for _ in 0..reader.length()? {
            partitions.push((topic.clone(), reader.i32()?));
        }
    }
    Ok(partitions)
}

fn nullable_blob(reader: &mut Reader<'_>) -> Result<Option<Bytes>, Corrupt> {
    let length = reader.i32()?;
    if length == -1 {
        return Ok(None);
    }
    let length = usize::try_from(length).map_err(|_| Corrupt)?;
    reader.raw(length).map(|bytes| Some(Bytes::copy_from_slice(bytes)))
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn subscription_matches_kafka_and_round_trips() {
        let subscription = Subscription {
            topics: vec!["t".into()],
            owned: vec![("t".into(), 1)],
            generation: 7,
            user_data: None,
        };
        let expected = [
            &[0, 3, 0, 0, 0, 1, 0, 1, b't', 0xff, 0xff, 0xff, 0xff][..],
            &[0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 1],
            &[0, 0, 0, 7, 0xff, 0xff],
        ];
        assert_eq!(subscription.encode(), expected.concat());
        assert_eq!(Subscription::decode(&subscription.encode()), Ok(subscription));
    }

    #[test]
    fn interim_assignment_is_marked_and_decodes_normally() {
        let partitions = vec![("t".into(), 1)];
        let interim = encode_interim_assignment(&partitions);
        assert!(is_interim(&interim));
        assert!(!is_interim(&encode_assignment(&partitions)) && !is_interim(&[]));
        assert_eq!(decode_assignment(&interim), Ok(partitions));
    }

    #[test]
    fn version_0_subscription_has_no_owned_partitions() {
        let v0 = [0, 0, 0, 0, 0, 2, 0, 1, b'u', 0, 1, b't', 0, 0, 0, 1, 9];
        let read = Subscription::decode(&v0).expect("version 0");
        assert_eq!(read.topics, ["t".into(), "u".into()]);
        assert_eq!((read.owned, read.generation), (vec![], -1));
        assert_eq!(read.user_data.as_deref(), Some(&[9][..]));
        assert!(Subscription::decode(&v0[..9]).is_err());
    }

    #[test]
    fn assignments_and_user_data_round_trip() {
        let partitions = vec![("t".into(), 1), ("t".into(), 3), ("u".into(), 0)];
        assert_eq!(decode_assignment(&encode_assignment(&partitions)), Ok(partitions.clone()));
        assert_eq!(decode_assignment(&[]), Ok(vec![]));
        assert!(decode_assignment(&[0, 0, 0, 0, 0, 9]).is_err());
        assert_eq!(decode_memory(&encode_memory(&partitions, 4)), Ok((partitions, 4)));
    }
}
