//! Kafka's ConsumerProtocol, which classic members embed in their requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::TopicName;
use seedlog::record::schema::{Corrupt, Reader, Writer};

pub const CONSUMER: &str = "consumer";

pub struct Subscription {
    pub version: i16,
    pub topics: BTreeSet<TopicName>,
    pub owned: Vec<(TopicName, i32)>,
    pub generation: i32,
    pub rack: Option<Arc<str>>,
}

pub fn subscription(bytes: &[u8]) -> Result<Subscription, Corrupt> {
    let from = &mut Reader::new(bytes);
    let version = from.i16()?;
    let topics = (0..from.length()?).map(|_| from.string()).collect::<Result<_, _>>()?;
    has_user_data(from)?;
    Ok(Subscription {
        version,
        topics,
        owned: if version < 1 { Vec::new() } else { partitions(from)? },
        generation: if version < 2 { -1 } else { from.i32()? },
        rack: if version < 3 { None } else { from.nullable()? },
    })
}

/// Returns the partitions of an assignment, or `None` if KIP-848 cannot represent it.
pub fn assigned(bytes: &[u8]) -> Option<Vec<(TopicName, i32)>> {
    let from = &mut Reader::new(bytes);
    if from.i16().is_err() {
        return bytes.is_empty().then(Vec::new);
    }
    partitions(from).ok().filter(|_| has_user_data(from) == Ok(false))
}

pub fn assignment(version: i16, topics: &[(TopicName, Vec<i32>)]) -> Bytes {
    let mut out = Writer::new();
    out.i16(version);
    out.length(topics.len());
    for (topic, partitions) in topics {
        out.string(topic);
        out.length(partitions.len());
        partitions.iter().for_each(|partition| out.i32(*partition));
    }
    out.i32(-1);
    out.finish().into()
}

fn has_user_data(from: &mut Reader<'_>) -> Result<bool, Corrupt> {
    let length = usize::try_from(from.i32()?).unwrap_or(0);
    Ok(!from.raw(length)?.is_empty())
}

fn partitions(from: &mut Reader<'_>) -> Result<Vec<(TopicName, i32)>, Corrupt> {
    let mut all = Vec::new();
    for _ in 0..from.length()? {
        let topic = from.string()?;
        let count = from.length()?;
        for _ in 0..count {
            all.push((topic.clone(), from.i32()?));
        }
    }
    Ok(all)
}
