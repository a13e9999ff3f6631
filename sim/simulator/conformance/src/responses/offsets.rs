//! Conformance check D3 for ListOffsets, OffsetForLeaderEpoch and DeleteRecords responses.

use seedlog::broker::Broker;
use seedlog::config::CleanupPolicy;
use seedlog::coordinator::kind_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, LogPoint, Offset};
use seedlog::message::fetch::Isolation;
use seedlog::message::offsets::{
    DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsPartition, ListOffsetsRequest,
    ListOffsetsResponse, ListedOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
    OffsetSpec,
};
use seedlog::replica::Replica;
use seedlog::time::Duration;

use super::{fence, find_replica, missing_error, readable_end};
use crate::context::CheckContext;

/// Returns the log's largest epoch up to the requested one, and its end offset (KIP-101, KIP-279).
pub fn end_of_epoch(replica: &Replica, epoch: LeaderEpoch) -> LogPoint {
    let entries = replica.log().epochs().entries();
    let (before, after) = entries.split_at(entries.partition_point(|entry| entry.epoch <= epoch));
    let offset = after.first().map_or(replica.log().end_offset(), |next| next.offset);
    LogPoint { epoch: before.last().map_or(epoch, |entry| entry.epoch), offset }
}

pub fn epoch_ends(
    request: &OffsetForLeaderEpochRequest,
    reply: &OffsetForLeaderEpochResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    for (part, reply) in request.partitions.iter().zip(&reply.partitions) {
        let replica = find_replica(broker, &part.topic, part.partition);
        let error = match replica {
            Some(replica) => fence(replica, part.current_leader_epoch),
            None => Some(missing_error(broker, &part.topic, part.partition)),
        };
        let knows = |replica: &&Replica| {
            (LeaderEpoch(0)..=replica.leader_epoch()).contains(&part.leader_epoch)
        };
        let end = match replica.filter(knows).filter(|_| error.is_none()) {
            Some(replica) => end_of_epoch(replica, part.leader_epoch),
            None => LogPoint { epoch: LeaderEpoch::NONE, offset: Offset::NONE },
        };
        let is_valid = (reply.error, reply.leader_epoch, reply.end_offset)
            == (error.unwrap_or_default(), end.epoch, end.offset);
        rule!(cx, TrueAnswer, is_valid, "responded to {part:?} with {reply:?}");
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other error is valid here")]
pub fn deletion(
    request: &DeleteRecordsRequest,
    reply: &DeleteRecordsResponse,
    waited: Option<Duration>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let ([part], [reply]) = (&request.partitions[..], &reply.partitions[..]) else { return };
    let Some(replica) = find_replica(broker, &part.topic, part.partition) else { return };
    let is_valid = match reply.error {
        ErrorCode::None => {
            replica.leads()
                && (part.before..=replica.log().start_offset()).contains(&reply.low_watermark)
        }
        ErrorCode::NotLeaderOrFollower => !replica.leads(),
        ErrorCode::PolicyViolation => {
            replica.log().config().topic.cleanup_policy == CleanupPolicy::Compact
        }
        ErrorCode::OffsetOutOfRange => {
            replica.leads() && !(Offset::NONE..=replica.high_watermark()).contains(&part.before)
        }
        ErrorCode::RequestTimedOut => waited >= Some(request.timeout),
        ErrorCode::InvalidTopicException => kind_of(broker.image(), replica.id()).is_some(),
        _ => false,
    };
    rule!(cx, TrueAnswer, is_valid, "responded to {part:?} with {reply:?}");
}

pub fn listed(
    request: &ListOffsetsRequest,
    reply: &ListOffsetsResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    for (part, reply) in request.partitions.iter().zip(&reply.partitions) {
        let replica = find_replica(broker, &part.topic, part.partition);
        let is_valid = replica
            .map_or(!reply.error.is_ok(), |it| is_listed(it, part, request.isolation, reply));
        rule!(cx, TrueAnswer, is_valid, "responded to {part:?} with {reply:?}");
    }
}

fn is_listed(
    replica: &Replica,
    part: &ListOffsetsPartition,
    isolation: Isolation,
    reply: &ListedOffset,
) -> bool {
    if let Some(error) = fence(replica, part.current_leader_epoch) {
        return reply.error == error;
    }
    let log = replica.log();
    let end = readable_end(replica, isolation);
    // KIP-207: a new leader's high watermark may be behind offsets that clients have seen.
    let lags = replica.epoch_start() > Some(replica.high_watermark());
    let mut batches = log.batches().filter(|batch| batch.last >= log.start_offset());
    match part.spec {
        OffsetSpec::Earliest => reply.offset == log.start_offset(),
        _ if reply.error == ErrorCode::OffsetNotAvailable => lags,
        OffsetSpec::Latest => !lags && reply.offset == end,
        OffsetSpec::At(time) => match batches.find(|batch| batch.max_timestamp >= time) {
            Some(batch) if batch.base.max(log.start_offset()) < end => {
                (batch.base..=batch.last).contains(&reply.offset)
            }
            Some(_) | None => reply.offset == Offset::NONE,
        },
        OffsetSpec::MaxTimestamp => {
            reply.offset == Offset::NONE || batches.all(|it| it.max_timestamp <= reply.timestamp)
        }
        OffsetSpec::Tiered | OffsetSpec::Unknown => reply.offset == Offset::NONE,
    }
}
