//! Produce: appends the batches and responds as soon as `acks` allows.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::broker::partitions::Replicas;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::broker::transaction::{PartitionResults, VerificationTarget, is_verified};
use crate::config::TimestampType;
use crate::coordinator::respond;
use crate::coordinator::{Requester, kind_of};
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{Offset, PartitionId};
use crate::log::Appended;
use crate::machine::{Effect, Effects};
use crate::message::produce::{
    Acks, ProducePartition, ProduceRequest, ProduceResponse, ProducedPartition,
};
use crate::message::{Records, Response};
use crate::record::BatchHeader;
use crate::time::{Instant, Now, Timestamp};

/// Produce requests with acks=all that wait for high watermarks.
///
/// The results are in request order. A partition's result is REQUEST_TIMED_OUT until the partition
/// is done. Each wait holds the index of the result and the required high watermark.
pub(super) type Produces = Purgatory<PartitionId, Vec<ProducedPartition>, (usize, Offset)>;

/// The partitions that are not done yet, each with the index of its result and the required high
/// watermark.
type Missing = Vec<(PartitionId, (usize, Offset))>;

/// What remains to be done for a produce request after the first pass.
#[must_use]
#[derive(Debug)]
pub(super) enum NextStep {
    Nothing,
    /// The broker closed the connection and sends no response.
    HangUp,
    /// These partitions must first be added to the transaction, or verified, at its coordinator.
    Verify(VerificationTarget),
}

pub(super) fn produce(
    replicas: &mut Replicas<'_>,
    produces: &mut Produces,
    client: Requester,
    request: &ProduceRequest,
    out: &mut Effects,
) -> NextStep {
    if let Err(error) = check_transaction(request) {
        let refused = |each: &ProducePartition| ProducedPartition::refused(each, error);
        let results = request.partitions.iter().map(refused).collect();
        return finish(replicas.now, produces, client, request, results, Vec::new(), out);
    }
    match claim(replicas, request) {
        Some(claim) => NextStep::Verify(claim),
        None => append_all(replicas, produces, client, request, &PartitionResults::new(), out),
    }
}

/// Checks that a transactional request has a transactional id and a single producer id and epoch
/// (Kafka's `ReplicaManager.handleProduceAppend`). Otherwise it could open a transaction that no
/// coordinator would end, which would block `read_committed` consumers forever.
fn check_transaction(request: &ProduceRequest) -> Result<(), ErrorCode> {
    let firsts = request.partitions.iter().filter_map(|it| it.records.chunks().first());
    let headers = firsts.filter_map(|batch| BatchHeader::parse(batch).ok());
    let mut sessions = headers
        .filter(BatchHeader::is_transactional)
        .map(|header| (header.producer_id, header.producer_epoch));
    match sessions.next() {
        Some(_) if request.transactional_id.is_none() => {
            Err(ErrorCode::TransactionalIdAuthorizationFailed)
        }
        Some(first) if sessions.any(|other| other != first) => {
            Err(ErrorCode::InvalidProducerIdMapping)
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the partitions in which this broker has no open transaction for the producer. They must
/// be added or verified at the transaction coordinator before the append.
fn claim(replicas: &Replicas<'_>, request: &ProduceRequest) -> Option<VerificationTarget> {
    let transactional_id = request.transactional_id.as_ref()?;
    let mut claim = None;
    for partition in &request.partitions {
        let id = replicas.find(&partition.topic, partition.partition).ok();
        let batch = single(&partition.records).ok();
        let header = batch.and_then(|batch| BatchHeader::parse(batch).ok());
        let Some(id) = id else { continue };
        let Some(header) = header else { continue };
        let session = (header.producer_id, header.producer_epoch);
        if !header.is_transactional() || is_verified(replicas, id, session) {
            continue;
        }
        let claim = claim.get_or_insert_with(|| VerificationTarget {
            transactional_id: Arc::clone(transactional_id),
            session,
            version: request.version,
            partitions: BTreeSet::new(),
        });
        claim.partitions.insert(id);
    }
    claim
}

/// Appends the batches that the transaction coordinator has not rejected, and responds when `acks`
/// allows.
pub(super) fn append_all(
    replicas: &mut Replicas<'_>,
    produces: &mut Produces,
    client: Requester,
    request: &ProduceRequest,
    verified: &PartitionResults,
    out: &mut Effects,
) -> NextStep {
    let mut results = Vec::with_capacity(request.partitions.len());
    let mut waits = Missing::new();
    for (index, partition) in request.partitions.iter().enumerate() {
        let (result, required) = append(replicas, request.acks, partition, verified, out);
        if let Some((id, offset)) = required {
            waits.push((id, (index, offset)));
        }
        results.push(result);
    }
    finish(replicas.now, produces, client, request, results, waits, out)
}

/// Completes the request according to `acks`, or delays it while partitions wait for a high
/// watermark.
fn finish(
    now: Now,
    produces: &mut Produces,
    client: Requester,
    request: &ProduceRequest,
    results: Vec<ProducedPartition>,
    waits: Missing,
    out: &mut Effects,
) -> NextStep {
    match request.acks {
        Acks::None => {
            // With acks=0 there is no response, so the broker can report an error only by closing
            // the connection.
            if results.iter().any(|result| !result.error.is_ok()) {
                out.push(Effect::Close { conn: client.0 });
                return NextStep::HangUp;
            }
            out.push(Effect::Served { to: client.0, correlation: client.1 });
        }
        Acks::Leader | Acks::All | Acks::Invalid if waits.is_empty() => {
            send_response(client, results, out);
        }
        Acks::Leader | Acks::All | Acks::Invalid => {
            let deadline = now.mono + request.timeout;
            produces.park(client, deadline, results, waits);
        }
    }
    NextStep::Nothing
}

/// Appends one partition's batch. With acks=all, also returns the high watermark to wait for, if it
/// is not reached yet.
fn append(
    replicas: &mut Replicas<'_>,
    acks: Acks,
    partition: &ProducePartition,
    verified: &PartitionResults,
    out: &mut Effects,
) -> (ProducedPartition, Option<(PartitionId, Offset)>) {
    let mut produced = ProducedPartition::refused(partition, ErrorCode::None);
    let (id, appended) = match append_batch(replicas, acks, partition, verified, out) {
        Ok(appended) => appended,
        Err(error) => {
            produced.error = error;
            if error == ErrorCode::CorruptMessage {
                out.note(Event::Sometimes(CoveragePoint::CorruptRefused));
            }
            if error == ErrorCode::NotLeaderOrFollower {
                produced.current_leader =
                    replicas.node.leader_of(&partition.topic, partition.partition);
            }
            return (produced, None);
        }
    };
    if appended.duplicate {
        out.note(Event::Sometimes(CoveragePoint::DuplicateAnswered));
    }
    let replica = replicas.get(id);
    produced.base_offset = appended.base;
    produced.log_start_offset = replica.log().start_offset();
    produced.log_append_time = match replica.log().config().topic.message_timestamp_type {
        TimestampType::CreateTime => Timestamp::NONE,
        TimestampType::LogAppendTime => appended.timestamp,
    };
    let required = appended.last.next();
    match acks {
        Acks::None | Acks::Leader | Acks::Invalid => (produced, None),
        Acks::All => match replica.acked(&replicas.ctx(), required) {
            Some(result) => {
                produced.error = result.err().unwrap_or_default();
                (produced, None)
            }
            None => {
                // This error remains if the high watermark does not advance in time.
                produced.error = ErrorCode::RequestTimedOut;
                (produced, Some((id, required)))
            }
        },
    }
}

fn append_batch(
    replicas: &mut Replicas<'_>,
    acks: Acks,
    partition: &ProducePartition,
    verified: &PartitionResults,
    out: &mut Effects,
) -> Result<(PartitionId, Appended), ErrorCode> {
    let id = replicas.find(&partition.topic, partition.partition)?;
    let batch = single(&partition.records)?;
    if acks == Acks::Invalid {
        return Err(ErrorCode::InvalidRequiredAcks);
    }
    if kind_of(replicas.node.image(), id).is_some() {
        return Err(ErrorCode::InvalidTopicException);
    }
    if let Some(error) = verified.get(&id).filter(|error| !error.is_ok()) {
        return Err(*error);
    }
    // While the request waited for other partitions to be verified, a marker may have ended the
    // transaction in this partition, or this broker may have become its leader. Return a retriable
    // error, so that the producer's retry triggers verification.
    let was_left_out = !verified.is_empty() && !verified.contains_key(&id);
    if was_left_out && replicas.get(id).leads() && begins_transaction(replicas, id, batch) {
        return Err(ErrorCode::NotEnoughReplicas);
    }
    let ctx = replicas.ctx();
    let appended = replicas.touch(id).append(&ctx, acks, batch, out)?;
    Ok((id, appended))
}

/// Returns whether the batch would be the first of its transaction in the partition.
fn begins_transaction(replicas: &Replicas<'_>, id: PartitionId, batch: &Bytes) -> bool {
    BatchHeader::parse(batch).is_ok_and(|header| {
        let session = (header.producer_id, header.producer_epoch);
        header.is_transactional() && !is_verified(replicas, id, session)
    })
}

/// Tries to complete the delayed requests of a partition whose high watermark or leadership
/// changed.
pub(super) fn moved(
    replicas: &Replicas<'_>,
    produces: &mut Produces,
    id: PartitionId,
    out: &mut Effects,
) {
    let (ctx, Some(replica)) = (replicas.ctx(), replicas.partitions.get(id)) else { return };
    let done = produces.check_and_complete(id, |results, (index, required)| {
        let Some(result) = replica.acked(&ctx, *required) else { return WaitResult::StopChecking };
        let produced = &mut results[*index];
        produced.error = result.err().unwrap_or_default();
        if !produced.error.is_ok() {
            produced.base_offset = Offset::NONE;
        }
        if produced.error == ErrorCode::NotEnoughReplicasAfterAppend {
            out.note(Event::Sometimes(CoveragePoint::NotEnoughReplicasAfterAppend));
        }
        WaitResult::Complete
    });
    for parked in done {
        send_response(parked.client, parked.request, out);
    }
}

/// Completes the requests that are past their deadline. Partitions that are not done fail with
/// REQUEST_TIMED_OUT.
pub(super) fn expire(produces: &mut Produces, now: Instant, out: &mut Effects) {
    while let Some(late) = produces.expire(now) {
        out.note(Event::Sometimes(CoveragePoint::ProduceTimedOut));
        send_response(late.client, late.request, out);
    }
}

fn send_response(client: Requester, partitions: Vec<ProducedPartition>, out: &mut Effects) {
    respond(client, Response::Produce(ProduceResponse::of(partitions)), out);
}

/// Returns a partition's batch. A request must contain exactly one batch per partition.
fn single(records: &Records) -> Result<&Bytes, ErrorCode> {
    match records.chunks() {
        [batch] => Ok(batch),
        [] | [_, _, ..] => Err(ErrorCode::InvalidRecord),
    }
}
