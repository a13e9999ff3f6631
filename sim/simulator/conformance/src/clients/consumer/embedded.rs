//! Kafka's ConsumerProtocol: the encoding of the subscriptions and assignments in a classic group.

use std::collections::BTreeSet;

use bytes::{Buf as _, BufMut as _, Bytes};
use seedlog::ids::TopicName;

use super::ownership::Partitions;

const REJOIN: &[u8] = b"rejoin";

#[derive(Default)]
pub struct Subscription {
    pub topics: BTreeSet<TopicName>,
    /// The user data of the sticky assignor: the last assignment and its generation.
    pub memory: Option<(Partitions, i32)>,
    /// Present since version 1.
    pub owned: Partitions,
    /// Present since version 2.
    pub generation: i32,
}

#[derive(Default)]
pub struct Assignment {
    pub partitions: Partitions,
    /// Whether the member must rejoin.
    pub is_interim: bool,
}

impl Subscription {
    pub fn read(bytes: &Bytes) -> Option<Self> {
        let bytes = &mut bytes.clone();
        let version = bytes.try_get_i16().ok()?;
        let topics = (0..count(bytes)?).map(|_| name(bytes)).collect::<Option<_>>()?;
        let data = &mut user_data(bytes)?;
        let memory = partitions(data).map(|had| (had, data.try_get_i32().unwrap_or(-1)));
        let owned = if version < 1 { Partitions::new() } else { partitions(bytes)? };
        let generation = if version < 2 { -1 } else { bytes.try_get_i32().ok()? };
        Some(Subscription { topics, memory, owned, generation })
    }

    pub fn write(&self, version: i16) -> Bytes {
        let mut bytes = version.to_be_bytes().to_vec();
        put_count(&mut bytes, self.topics.len());
        self.topics.iter().for_each(|topic| put_name(&mut bytes, topic));
        let memory = self.memory.as_ref();
        let data = memory.map(|(had, since)| [written(had), since.to_be_bytes().into()].concat());
        put_user_data(&mut bytes, data.as_deref());
        let no_rack = vec![u8::MAX; 2];
        let later = [written(&self.owned), self.generation.to_be_bytes().into(), no_rack];
        bytes.extend(later.into_iter().zip(0..version).flat_map(|(field, _)| field));
        bytes.into()
    }
}

impl Assignment {
    pub fn read(bytes: &Bytes) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Assignment::default());
        }
        let bytes = &mut bytes.clone();
        let _version = bytes.try_get_i16().ok()?;
        let partitions = partitions(bytes)?;
        Some(Assignment { partitions, is_interim: user_data(bytes).is_some_and(|it| it == REJOIN) })
    }

    pub fn write(&self) -> Bytes {
        let mut bytes = [vec![0; 2], written(&self.partitions)].concat();
        put_user_data(&mut bytes, self.is_interim.then_some(REJOIN));
        bytes.into()
    }
}

fn count(bytes: &mut Bytes) -> Option<usize> {
    usize::try_from(bytes.try_get_i32().ok()?).ok()
}

fn part(bytes: &mut Bytes, size: i32) -> Option<Bytes> {
    let size = usize::try_from(size).ok()?;
    (size <= bytes.len()).then(|| bytes.split_to(size))
}

fn user_data(bytes: &mut Bytes) -> Option<Bytes> {
    let size = bytes.try_get_i32().ok()?;
    if size == -1 { Some(Bytes::new()) } else { part(bytes, size) }
}

fn name(bytes: &mut Bytes) -> Option<TopicName> {
    let size = bytes.try_get_i16().ok()?;
    str::from_utf8(&part(bytes, size.into())?).ok().map(TopicName::from)
}

fn partitions(bytes: &mut Bytes) -> Option<Partitions> {
    let mut all = Partitions::new();
    for _ in 0..count(bytes)? {
        let topic = name(bytes)?;
        for _ in 0..count(bytes)? {
            all.insert((topic.clone(), bytes.try_get_i32().ok()?));
        }
    }
    Some(all)
}

fn put_count(bytes: &mut Vec<u8>, count: usize) {
    bytes.put_i32(i32::try_from(count).expect("the count fits in i32"));
}

fn put_name(bytes: &mut Vec<u8>, name: &str) {
    bytes.put_i16(i16::try_from(name.len()).expect("the name length fits in i16"));
    bytes.put_slice(name.as_bytes());
}

fn put_user_data(bytes: &mut Vec<u8>, data: Option<&[u8]>) {
    let Some(data) = data else { return bytes.put_i32(-1) };
    put_count(bytes, data.len());
    bytes.put_slice(data);
}

fn written(partitions: &Partitions) -> Vec<u8> {
    let all: Vec<_> = partitions.iter().collect();
    let mut bytes = Vec::new();
    let topics = all.chunk_by(|one, other| one.0 == other.0);
    put_count(&mut bytes, topics.clone().count());
    for topic in topics {
        put_name(&mut bytes, &topic[0].0);
        put_count(&mut bytes, topic.len());
        topic.iter().for_each(|(_, partition)| bytes.put_i32(*partition));
    }
    bytes
}
