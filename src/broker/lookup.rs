//! ListOffsets. A lookup by timestamp finds the batch in the index and then searches the batch for
//! the record.
//!
//! Searching a batch with several records requires reading it from disk, and decompressing it if it
//! is compressed.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::broker::partitions::Replicas;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::collections::CollectTree as _;
use crate::coordinator::Requester;
use crate::coordinator::respond;
use crate::error::ErrorCode;
use crate::ids::{LogId, Offset, TopicRef};
use crate::machine::{Effect, Effects};
use crate::message::fetch::Isolation;
use crate::message::offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, OffsetSpec,
};
use crate::message::{LogRange, Response};
use crate::record::{BatchError, BatchHeader, Codecs, Records, batches, open};
use crate::time::{Instant, Timestamp};

/// ListOffsets requests that wait for batches to be read from disk.
pub(super) type Lookups = Purgatory<(LogId, Offset), Lookup, BatchSearch>;

#[derive(Clone, Debug)]
pub(super) struct Lookup {
    isolation: Isolation,
    /// The results in request order. Initially they are based on the index alone.
    partitions: Vec<ListedOffset>,
}

/// A batch that must be searched.
#[derive(Clone, Debug)]
pub(super) struct BatchSearch {
    index: usize,
    query: ListOffsetsPartition,
    batch: LogRange,
}

/// Handles ListOffsets.
pub(super) fn list(
    replicas: &Replicas<'_>,
    lookups: &mut Lookups,
    client: Requester,
    request: &ListOffsetsRequest,
    out: &mut Effects,
) {
    let isolation = request.isolation;
    let mut lookup = Lookup { isolation, partitions: Vec::new() };
    let mut waits = Vec::new();
    let twice = named_twice(request);
    for (index, query) in request.partitions.iter().enumerate() {
        if twice.contains(&(&query.topic, query.partition)) {
            lookup.partitions.push(ListedOffset::refused(query, ErrorCode::InvalidRequest));
            continue;
        }
        let (listed, batch) = list_offset(replicas, query, isolation, Offset::ZERO);
        lookup.partitions.push(listed);
        if let Some(batch) = batch {
            waits.push((
                (batch.log, batch.from),
                BatchSearch { index, query: query.clone(), batch },
            ));
            out.push(load(batch));
        }
    }
    if waits.is_empty() {
        return send_response(client, lookup, out);
    }
    let deadline = replicas.now.mono + replicas.node.setup.broker.request_timeout;
    lookups.park(client, deadline, lookup, waits);
}

/// Returns the partitions that occur more than once in the request. As in Kafka, each fails with
/// INVALID_REQUEST.
fn named_twice(request: &ListOffsetsRequest) -> BTreeSet<(&TopicRef, i32)> {
    let mut seen = BTreeSet::new();
    let named = request.partitions.iter().map(|query| (&query.topic, query.partition));
    named.filter(|partition| !seen.insert(*partition)).collect_tree()
}

/// Searches a batch that was read from disk for each request that waits for it.
pub(super) fn loaded(
    replicas: &Replicas<'_>,
    lookups: &mut Lookups,
    at: (LogId, Offset),
    chunks: &[Bytes],
    out: &mut Effects,
) {
    let first = chunks.first().and_then(|chunk| batches(chunk).next());
    let log = replicas.partitions.log(at.0);
    let first =
        first.and_then(Result::ok).filter(|(it, _)| log.is_some_and(|log| log.still_has(it)));
    let batch = first.map(|(_, batch)| batch).unwrap_or_default();
    let done = lookups.check_and_complete(at, |lookup, search| {
        match lookup.search_batch(replicas, search, &batch) {
            None => WaitResult::Complete,
            Some(next) => {
                out.push(load(next));
                search.batch = next;
                WaitResult::Instead((next.log, next.from))
            }
        }
    });
    for parked in done {
        send_response(parked.client, parked.request, out);
    }
}

pub(super) fn expire(lookups: &mut Lookups, now: Instant, out: &mut Effects) {
    while let Some(mut late) = lookups.expire(now) {
        for (_, BatchSearch { index, query, .. }) in &late.waits {
            late.request.partitions[*index] =
                ListedOffset::refused(query, ErrorCode::RequestTimedOut);
        }
        send_response(late.client, late.request, out);
    }
}

fn send_response(client: Requester, lookup: Lookup, out: &mut Effects) {
    let response = ListOffsetsResponse { partitions: lookup.partitions };
    respond(client, Response::ListOffsets(response), out);
}

impl Lookup {
    /// Searches a batch and updates the result. Returns the next batch to search if the record is
    /// not in this one.
    fn search_batch(
        &mut self,
        replicas: &Replicas<'_>,
        search: &BatchSearch,
        batch: &Bytes,
    ) -> Option<LogRange> {
        let BatchSearch { index, query, batch: range } = search;
        let listed = &mut self.partitions[*index];
        let time = match query.spec {
            OffsetSpec::At(time) => time,
            OffsetSpec::MaxTimestamp
            | OffsetSpec::Earliest
            | OffsetSpec::Latest
            | OffsetSpec::Tiered
            | OffsetSpec::Unknown => listed.timestamp,
        };
        match first_at(batch, replicas.node.codecs, time, listed.offset) {
            Ok(Some(found)) => (listed.timestamp, listed.offset) = found,
            // The record with the batch's maximum timestamp is before the log start offset.
            Ok(None) if matches!(query.spec, OffsetSpec::At(_)) => {
                let (next, batch) = list_offset(replicas, query, self.isolation, range.to);
                *listed = next;
                return batch;
            }
            // The broker cannot decode the batch, so the result keeps the timestamp and offset of
            // the batch.
            Ok(None) | Err(BatchError::Compressed | BatchError::Invalid) => {}
            // The log was truncated during the read, or the disk is corrupt. The client should
            // retry, possibly with another leader.
            Err(_) => *listed = ListedOffset::refused(query, ErrorCode::NotLeaderOrFollower),
        }
        None
    }
}

/// Looks up an offset at or after `from` using only the index. Also returns the batch to search for
/// the exact record, if a search is needed.
fn list_offset(
    replicas: &Replicas<'_>,
    query: &ListOffsetsPartition,
    isolation: Isolation,
    from: Offset,
) -> (ListedOffset, Option<LogRange>) {
    let replica = match replicas.find(&query.topic, query.partition) {
        Ok(id) => replicas.get(id),
        Err(error) => return (ListedOffset::refused(query, error), None),
    };
    let listed = replica.list_offset(query, isolation, from);
    let by_time = match query.spec {
        OffsetSpec::MaxTimestamp | OffsetSpec::At(_) => listed.offset != Offset::NONE,
        OffsetSpec::Earliest | OffsetSpec::Latest | OffsetSpec::Tiered | OffsetSpec::Unknown => {
            false
        }
    };
    let batch = by_time.then(|| replica.log().batch_of_several(listed.offset)).flatten();
    (listed, batch)
}

fn load(batch: LogRange) -> Effect {
    Effect::Load { log: batch.log, from: batch.from, max_bytes: batch.bytes }
}

/// Returns the first record in a batch with an offset of at least `from` and a timestamp of at
/// least `time`.
fn first_at(
    batch: &[u8],
    codecs: Option<Codecs>,
    time: Timestamp,
    from: Offset,
) -> Result<Option<(Timestamp, Offset)>, BatchError> {
    let header = BatchHeader::parse(batch)?;
    let records = open(&header, batch, codecs)?;
    for record in Records::opened(&header, &records) {
        let record = record?;
        if record.timestamp >= time && record.offset >= from {
            return Ok(Some((record.timestamp, record.offset)));
        }
    }
    Ok(None)
}
