//! Conformance checks D1 and D3 for Fetch responses.

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, NodeId, Offset};
use seedlog::message::Records;
use seedlog::message::fetch::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchedPartition, Isolation,
};
use seedlog::replica::Replica;
use seedlog::time::Duration;

use super::offsets::end_of_epoch;
use super::{find_replica, readable_end};
use crate::context::CheckContext;

pub fn fetchable_end(replica: &Replica, fetch: &FetchRequest) -> Offset {
    fetch
        .replica
        .map_or_else(|| readable_end(replica, fetch.isolation), |_| replica.log().end_offset())
}

/// Returns the error, if any, that a replica's role or epoch causes. A follower serves a consumer
/// that has a rack (KIP-392).
pub fn fence(replica: &Replica, fetch: &FetchRequest, part: &FetchPartition) -> Option<ErrorCode> {
    let is_served = replica.follows().is_some() && fetch.replica.is_none() && fetch.rack.is_some();
    let error = super::fence(replica, part.current_leader_epoch);
    error.filter(|error| !is_served || *error != ErrorCode::NotLeaderOrFollower)
}

/// Returns whether the broker may direct a consumer to `node`: it leads from another rack, and
/// `node` is an in-sync replica in the consumer's rack.
fn may_prefer(node: NodeId, replica: &Replica, fetch: &FetchRequest, broker: &Broker) -> bool {
    let rack = broker.image().brokers.get(&node).and_then(|it| it.rack.clone());
    broker.setup().broker.selects_replica_by_rack()
        && fetch.rack.is_some()
        && rack == fetch.rack
        && broker.setup().server.rack != fetch.rack
        && replica.isr_view().is_some_and(|isr| isr.committed.contains(&node))
}

pub fn has_records(replica: &Replica, fetch: &FetchRequest, part: &FetchPartition) -> bool {
    let log = replica.log();
    let end = fetchable_end(replica, fetch);
    part.fetch_offset >= log.start_offset()
        && log.read(part.fetch_offset, end, u32::MAX, true).is_some()
}

/// Returns whether the partitions without an error have `max_bytes` to return, which ends any wait.
pub fn is_full(fetch: &FetchRequest, responses: &[FetchedPartition], broker: &Broker) -> bool {
    let pairs = fetch.partitions.iter().zip(responses);
    let bytes =
        pairs.filter(|(_, response)| response.error.is_ok()).filter_map(|(partition, _)| {
            let replica = find_replica(broker, &partition.topic, partition.partition)?;
            let end = fetchable_end(replica, fetch);
            let range = replica.log().read(partition.fetch_offset, end, u32::MAX, true)?;
            Some(u64::from(range.bytes.min(partition.max_bytes)))
        });
    bytes.sum::<u64>() >= u64::from(fetch.max_bytes.max(1))
}

/// Returns the aborted transactions that a `read_committed` consumer must skip in a range.
pub fn aborted(
    replica: &Replica,
    fetch: &FetchRequest,
    from: Offset,
    to: Offset,
) -> Vec<AbortedTransaction> {
    if fetch.replica.is_some() || fetch.isolation == Isolation::ReadUncommitted {
        return Vec::new();
    }
    let later = replica.log().aborted(from + -1, Offset::MAX);
    let within = later.filter(|it| it.last >= from && it.first < to);
    within
        .map(|it| AbortedTransaction { producer_id: it.producer_id, first_offset: it.first })
        .collect()
}

pub fn judge(
    request: &FetchRequest,
    reply: &FetchResponse,
    waited: Option<Duration>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let mut bytes = 0;
    let mut has_news = reply.partitions.is_empty();
    for (part, reply) in request.partitions.iter().zip(&reply.partitions) {
        has_news |= !reply.error.is_ok() || reply.diverging.is_some();
        let Some(replica) = find_replica(broker, &part.topic, part.partition) else { continue };
        let id = replica.id();
        let from = part.fetch_offset;
        let is_valid = is_position_checked(replica, request, part, reply);
        rule!(
            cx,
            TrueAnswer,
            is_valid,
            "sent a wrong response to a fetch of {id} from offset {from}: {:?}, diverging at {:?}",
            reply.error,
            reply.diverging
        );
        if let Some(node) = reply.preferred_read_replica {
            has_news = true;
            let is_allowed =
                may_prefer(node, replica, request, broker) && reply.records == Records::EMPTY;
            rule!(cx, TrueAnswer, is_allowed, "wrongly named b{node} as the read replica of {id}");
        } else if let Records::Stored(range) = reply.records {
            let budget = part.max_bytes.min(request.max_bytes.saturating_sub(bytes));
            // KIP-74: only the first batch of a response may exceed the limit.
            let is_first =
                || bytes == 0 && replica.log().read(from, range.to, 0, true) == Some(range);
            let is_allowed = range.to <= fetchable_end(replica, request)
                && (range.bytes <= budget || is_first());
            rule!(
                cx,
                TrueAnswer,
                is_allowed,
                "returned more of {id} than allowed: {} bytes up to offset {}",
                range.bytes,
                range.to
            );
            bytes += range.bytes;
            let is_whole = reply.aborted == aborted(replica, request, from, range.to);
            rule!(cx, TrueAnswer, is_whole, "listed the wrong aborted transactions of {id}");
        } else if let [producers] = reply.records.chunks() {
            // The producer state sent with OFFSET_OUT_OF_RANGE also counts toward the size limit.
            bytes +=
                u32::try_from(producers.len()).expect("a producer snapshot is smaller than 4 GiB");
        } else if bytes == 0 && reply.error.is_ok() && reply.diverging.is_none() {
            rule!(
                cx,
                TrueAnswer,
                !has_records(replica, request, part),
                "omitted {id} offset {from} from a fetch response"
            );
        }
    }
    // Several partitions together may have enough bytes, but more than the response can hold.
    let is_certain = waited.is_none() || request.partitions.len() == 1;
    let least = if is_certain { request.min_bytes } else { request.min_bytes.min(1) };
    let is_complete = has_news
        || bytes >= least
        || waited.unwrap_or_default() >= request.max_wait
        || is_full(request, &reply.partitions, broker);
    rule!(
        cx,
        AnsweredInTime,
        is_complete,
        "responded to a fetch before its maximum wait with too few bytes"
    );
}

/// Returns whether the leader has deleted the fetcher's next record. Also returns `true` for a
/// follower outside the ISR whose whole last epoch was deleted, because divergence cannot be
/// detected then.
pub fn is_left_behind(replica: &Replica, fetch: &FetchRequest, part: &FetchPartition) -> bool {
    let start = replica.log().start_offset();
    let last = part.last_fetched_epoch;
    let is_outside =
        |(node, _)| replica.isr_view().is_some_and(|isr| !isr.committed.contains(&node));
    let is_in_doubt = || {
        part.log_start_offset < start
            && last != LeaderEpoch::NONE
            && replica.log().epochs().entries().iter().all(|known| known.epoch > last)
            && fetch.replica.is_some_and(is_outside)
    };
    part.fetch_offset < start || (part.fetch_offset == start && is_in_doubt())
}

/// Returns whether the response reports an error or a divergence (KIP-595) exactly when it must.
fn is_position_checked(
    replica: &Replica,
    fetch: &FetchRequest,
    part: &FetchPartition,
    reply: &FetchedPartition,
) -> bool {
    if let Some(error) = fence(replica, fetch, part) {
        // KIP-951.
        let knows = error != ErrorCode::UnknownLeaderEpoch && replica.leader() != NodeId::NONE;
        return reply.error == error
            && reply.current_leader == knows.then(|| (replica.leader(), replica.leader_epoch()));
    }
    match fetch.replica {
        Some((node, _)) if !replica.replicas().contains(&node) => {
            return reply.error == ErrorCode::UnknownLeaderEpoch;
        }
        // D4 checks the follower's broker epoch.
        Some(_) if reply.error == ErrorCode::NotLeaderOrFollower => return true,
        Some(_) | None => {}
    }
    let from = part.fetch_offset;
    let last = part.last_fetched_epoch;
    let end = (last != LeaderEpoch::NONE).then(|| end_of_epoch(replica, last));
    let parts = end.filter(|end| end.epoch < last || end.offset < from);
    let is_beyond =
        last > replica.leader_epoch() || (parts.is_none() && from > replica.log().end_offset());
    match is_beyond || is_left_behind(replica, fetch, part) {
        true => reply.error == ErrorCode::OffsetOutOfRange,
        false => {
            reply.error.is_ok()
                && reply.diverging == parts
                && reply.high_watermark <= replica.high_watermark()
        }
    }
}
