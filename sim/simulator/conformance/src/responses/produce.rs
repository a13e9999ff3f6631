//! Conformance check D3 for Produce responses.

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::config::CleanupPolicy;
use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::message::Response;
use seedlog::message::produce::{Acks, ProduceRequest, ProduceResponse};
use seedlog::record::{self, BatchHeader};
use seedlog::replica::Replica;
use seedlog::time::Duration;
use seedlog_invariants::codecs::CODECS;

use super::{find_replica, min_isr};
use crate::context::CheckContext;

#[expect(clippy::wildcard_enum_match_arm, reason = "P1 to P6 cover the other errors")]
pub fn judge(
    request: &ProduceRequest,
    reply: &ProduceResponse,
    waited: Option<Duration>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    // The result for one partition may have been decided long before the result for the last.
    let is_fresh = waited.is_none() || request.partitions.len() == 1;
    let is_non_txn = request.transactional_id.is_none();
    if !is_fresh {
        return;
    }
    for (part, reply) in request.partitions.iter().zip(&reply.partitions) {
        let Some(replica) = find_replica(broker, &part.topic, part.partition) else { continue };
        let isr =
            || replica.isr_view().map_or((0, 0), |isr| (isr.committed.len(), isr.maximal.len()));
        let is_valid = || is_valid(part.records.chunks(), replica);
        let is_correct = match reply.error {
            ErrorCode::InvalidRecord | ErrorCode::CorruptMessage => !is_valid(),
            ErrorCode::None if request.acks == Acks::All => {
                let header =
                    part.records.chunks().first().and_then(|it| BatchHeader::parse(it).ok());
                let last = reply.base_offset + header.map_or(0, |it| it.last_offset_delta.into());
                replica.leads() && last < replica.high_watermark() && isr().1 >= min_isr(replica)
            }
            ErrorCode::None => replica.leads(),
            ErrorCode::NotLeaderOrFollower => !replica.leads(),
            ErrorCode::NotEnoughReplicas if is_non_txn => {
                request.acks == Acks::All && isr().0 < min_isr(replica)
            }
            ErrorCode::NotEnoughReplicasAfterAppend => isr().0 < min_isr(replica),
            ErrorCode::RequestTimedOut if is_non_txn => waited >= Some(request.timeout),
            _ => true,
        };
        rule!(
            cx,
            TrueAnswer,
            is_correct,
            "responded to a batch for {} with error {:?}, which its state does not justify",
            replica.id(),
            reply.error
        );
    }
}

/// Checks that NOT_LEADER_OR_FOLLOWER carries no offset. A former leader cannot determine where the
/// batch is, or whether it survived.
pub fn names_no_offset(response: &Response, cx: &mut CheckContext<'_>) {
    let Response::Produce(reply) = response else { return };
    for reply in reply.partitions.iter().filter(|it| it.error == ErrorCode::NotLeaderOrFollower) {
        let offset = reply.base_offset;
        rule!(
            cx,
            TrueAnswer,
            offset == Offset::NONE,
            "is not the leader, but returned offset {offset}"
        );
    }
}

pub fn needs_keys(replica: &Replica) -> bool {
    let policy = replica.log().config().topic.cleanup_policy;
    matches!(policy, CleanupPolicy::Compact | CleanupPolicy::CompactDelete)
}

/// Returns whether a client may send these records to the partition.
pub fn is_valid(chunks: &[Bytes], replica: &Replica) -> bool {
    let [batch] = chunks else { return false };
    let (Ok(header), Ok(plain)) = (record::verify(batch), record::open_batch(batch, Some(CODECS)))
    else {
        return false;
    };
    let records = record::records(&plain).unwrap_or_default();
    header.base_offset == Offset::ZERO
        && !header.is_control()
        && (header.producer_id.0 < 0 || header.base_sequence >= 0)
        && usize::try_from(header.last_offset_delta + 1) == Ok(records.len())
        && records.iter().all(|record| record.key.is_some() || !needs_keys(replica))
}
