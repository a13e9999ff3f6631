//! OffsetForLeaderEpoch and DeleteRecords.

use alloc::vec::Vec;

use crate::broker::partitions::Replicas;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::coordinator::respond;
use crate::coordinator::{Requester, kind_of};
use crate::error::ErrorCode;
use crate::ids::{Offset, PartitionId};
use crate::machine::Effects;
use crate::message::Response;
use crate::message::offsets::{
    DeleteRecordsRequest, DeleteRecordsResponse, DeletedRecords, EpochEnd, EpochPartition,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
};
use crate::time::Instant;

/// Handles OffsetForLeaderEpoch.
pub(super) fn epoch_ends(
    replicas: &Replicas<'_>,
    client: Requester,
    request: &OffsetForLeaderEpochRequest,
    out: &mut Effects,
) {
    let ctx = replicas.ctx();
    let end = |entry: &EpochPartition| match replicas.find(&entry.topic, entry.partition) {
        Ok(id) => replicas.get(id).epoch_end(&ctx, entry),
        Err(error) => EpochEnd::refused(entry, error),
    };
    let partitions = request.partitions.iter().map(end).collect();
    let response = OffsetForLeaderEpochResponse { partitions };
    respond(client, Response::OffsetForLeaderEpoch(response), out);
}

/// DeleteRecords requests that wait until every live replica has deleted the records.
///
/// The results are in request order. A partition's result is REQUEST_TIMED_OUT until the partition
/// is done. Each wait holds the index of the result and the required low watermark.
pub(super) type Deletions = Purgatory<PartitionId, Vec<DeletedRecords>, (usize, Offset)>;

/// Handles DeleteRecords.
pub(super) fn delete(
    replicas: &mut Replicas<'_>,
    deletions: &mut Deletions,
    client: Requester,
    request: &DeleteRecordsRequest,
    out: &mut Effects,
) {
    let mut results = Vec::with_capacity(request.partitions.len());
    let mut waits = Vec::new();
    for (index, entry) in request.partitions.iter().enumerate() {
        let deleted = replicas.find(&entry.topic, entry.partition).and_then(|id| {
            // Only the coordinators may delete records from internal topics.
            if kind_of(replicas.node.image(), id).is_some() {
                return Err(ErrorCode::InvalidTopicException);
            }
            Ok((id, replicas.touch(id).delete_records(entry.before, out)?))
        });
        let mut result = DeletedRecords::refused(entry, ErrorCode::RequestTimedOut);
        match deleted {
            Ok((id, before)) if !follows(replicas, id, before, &mut result) => {
                waits.push((id, (index, before)));
            }
            Ok(_) => {}
            Err(error) => result.error = error,
        }
        results.push(result);
    }
    if waits.is_empty() {
        return send_response(client, results, out);
    }
    deletions.park(client, replicas.now.mono + request.timeout, results, waits);
}

/// Fills in the result for one partition. Returns `false` if a live replica has not deleted the
/// records yet.
fn follows(
    replicas: &Replicas<'_>,
    id: PartitionId,
    before: Offset,
    result: &mut DeletedRecords,
) -> bool {
    let replica = replicas.partitions.get(id);
    let low = replica.and_then(|replica| replica.low_watermark(&replicas.ctx()));
    (result.error, result.low_watermark) = match low {
        None => (ErrorCode::NotLeaderOrFollower, Offset::NONE),
        Some(low) if low >= before => (ErrorCode::None, low),
        Some(_) => return false,
    };
    true
}

/// Tries to complete the delayed requests of a partition whose low watermark or leadership changed.
pub(super) fn moved(
    replicas: &Replicas<'_>,
    deletions: &mut Deletions,
    id: PartitionId,
    out: &mut Effects,
) {
    let done = deletions.check_and_complete(id, |results, (index, before)| {
        let is_done = follows(replicas, id, *before, &mut results[*index]);
        if is_done { WaitResult::Complete } else { WaitResult::Waits }
    });
    for parked in done {
        send_response(parked.client, parked.request, out);
    }
}

pub(super) fn expire(deletions: &mut Deletions, now: Instant, out: &mut Effects) {
    while let Some(late) = deletions.expire(now) {
        send_response(late.client, late.request, out);
    }
}

fn send_response(client: Requester, partitions: Vec<DeletedRecords>, out: &mut Effects) {
    respond(client, Response::DeleteRecords(DeleteRecordsResponse { partitions }), out);
}
