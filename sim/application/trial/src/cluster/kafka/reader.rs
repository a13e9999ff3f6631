//! Reads partitions with Fetch requests, as an ordinary consumer does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::ids::{LeaderEpoch, NodeId, Offset, TopicRef};
use seedlog::message::Request;
use seedlog::message::fetch::{FetchPartition, FetchRequest, FetchedPartition, Isolation};
use seedlog::record;

use super::client::{Client, body};
use super::error::KafkaError;
use crate::cluster::log::LogBatch;
use crate::history::{Logged, Partition};

const MAX_BYTES: u32 = 8 << 20;

/// The new batches of a partition.
pub struct Tail {
    pub batches: Vec<LogBatch>,
    pub high_watermark: Offset,
}

/// Returns the whole batches of a response. Only `read_committed` shows their outcome.
fn batches_of(fetched: &FetchedPartition, isolation: Isolation) -> Vec<LogBatch> {
    let mut upcoming = fetched.aborted.clone();
    let mut aborting = BTreeSet::new();
    let mut batches = Vec::new();
    for (header, bytes) in fetched.records.chunks().iter().flat_map(record::batches).flatten() {
        let last = header.last_offset();
        let begun = upcoming.extract_if(.., |transaction| transaction.first_offset <= last);
        aborting.extend(begun.map(|transaction| transaction.producer_id));
        if header.is_control() {
            aborting.remove(&header.producer_id);
        }
        let is_aborted = header.is_transactional() && aborting.contains(&header.producer_id);
        let state = match isolation {
            Isolation::ReadUncommitted => None,
            Isolation::ReadCommitted if is_aborted => Some(Logged::Aborted),
            Isolation::ReadCommitted => Some(Logged::Readable),
        };
        batches.push(LogBatch {
            base: header.base_offset,
            last,
            bytes,
            is_replicated: true,
            state,
        });
    }
    batches
}

fn fetch_request(offsets: &BTreeMap<Partition, Offset>, isolation: Isolation) -> Request {
    let partitions = offsets.iter().map(|(partition, offset)| FetchPartition {
        topic: TopicRef::Name(partition.topic.clone()),
        partition: partition.index,
        current_leader_epoch: LeaderEpoch::NONE,
        fetch_offset: *offset,
        last_fetched_epoch: LeaderEpoch::NONE,
        log_start_offset: Offset(-1),
        max_bytes: MAX_BYTES,
    });
    Request::Fetch(FetchRequest {
        replica: None,
        max_wait: Duration::ZERO,
        min_bytes: 0,
        max_bytes: MAX_BYTES,
        isolation,
        partitions: partitions.collect(),
        rack: None,
        client_id: None,
        session: None,
    })
}

/// Reads some partitions of a leader from the given offsets to their high watermarks. The result
/// lacks those that cannot be read to that point now.
pub fn read(
    client: &mut Client,
    leader: NodeId,
    offsets: BTreeMap<Partition, Offset>,
) -> Result<BTreeMap<Partition, Tail>, KafkaError> {
    let mut tails = BTreeMap::new();
    let unstable = read_with(client, leader, Isolation::ReadCommitted, offsets, &mut tails)?;
    let unread = read_with(client, leader, Isolation::ReadUncommitted, unstable, &mut tails)?;
    tails.retain(|partition, _| !unread.contains_key(partition));
    Ok(tails)
}

/// Reads as far as an isolation level allows, and returns where it stopped short of the end.
fn read_with(
    client: &mut Client,
    leader: NodeId,
    isolation: Isolation,
    mut offsets: BTreeMap<Partition, Offset>,
    tails: &mut BTreeMap<Partition, Tail>,
) -> Result<BTreeMap<Partition, Offset>, KafkaError> {
    while !offsets.is_empty() {
        let mut has_more = false;
        let response = body!(Fetch, client.call(leader, &fetch_request(&offsets, isolation))?);
        for fetched in response.partitions.iter().filter(|fetched| fetched.error.is_ok()) {
            let TopicRef::Name(topic) = fetched.topic.clone() else { continue };
            let partition = Partition { topic, index: fetched.partition };
            let Some(offset) = offsets.remove(&partition) else { continue };
            let batches = batches_of(fetched, isolation);
            let next = batches.last().map_or(offset, |batch| batch.last.next());
            let empty = Tail { batches: Vec::new(), high_watermark: fetched.high_watermark };
            let tail = tails.entry(partition.clone()).or_insert(empty);
            tail.batches.extend(batches);
            has_more |= next > offset;
            if next < tail.high_watermark {
                offsets.insert(partition, next);
            }
        }
        if !has_more {
            break;
        }
    }
    Ok(offsets)
}
