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

use super::{absence, fence, readable_end, replica};
use crate::context::CheckContext;

/// Returns the log's largest epoch up to the requested one, and its end offset (KIP-101, KIP-279).
pub fn end_of_epoch(replica: &Replica, asked: LeaderEpoch) -> LogPoint {
    let entries = replica.log().epochs().entries();
    let (before, after) = entries.split_at(entries.partition_point(|entry| entry.epoch <= asked));
    let offset = after.first().map_or(replica.log().end_offset(), |next| next.offset);
    LogPoint { epoch: before.last().map_or(asked, |entry| entry.epoch), offset }
}

pub fn epoch_ends(
    asked: &OffsetForLeaderEpochRequest,
    reply: &OffsetForLeaderEpochResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    for (ask, reply) in asked.partitions.iter().zip(&reply.partitions) {
        let own = replica(broker, &ask.topic, ask.partition);
        let error = match own {
            Some(own) => fence(own, ask.current_leader_epoch),
            None => Some(absence(broker, &ask.topic, ask.partition)),
        };
        let knows =
            |own: &&Replica| (LeaderEpoch(0)..=own.leader_epoch()).contains(&ask.leader_epoch);
        let end = match own.filter(knows).filter(|_| error.is_none()) {
            Some(own) => end_of_epoch(own, ask.leader_epoch),
            None => LogPoint { epoch: LeaderEpoch::NONE, offset: Offset::NONE },
        };
        let is_true = (reply.error, reply.leader_epoch, reply.end_offset)
            == (error.unwrap_or_default(), end.epoch, end.offset);
        rule!(cx, TrueAnswer, is_true, "responded to {ask:?} with {reply:?}");
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other error is valid here")]
pub fn deletion(
    asked: &DeleteRecordsRequest,
    reply: &DeleteRecordsResponse,
    waited: Option<Duration>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let ([ask], [reply]) = (&asked.partitions[..], &reply.partitions[..]) else { return };
    let Some(own) = replica(broker, &ask.topic, ask.partition) else { return };
    let is_true = match reply.error {
        ErrorCode::None => {
            own.leads() && (ask.before..=own.log().start_offset()).contains(&reply.low_watermark)
        }
        ErrorCode::NotLeaderOrFollower => !own.leads(),
        ErrorCode::PolicyViolation => {
            own.log().config().topic.cleanup_policy == CleanupPolicy::Compact
        }
        ErrorCode::OffsetOutOfRange => {
            own.leads() && !(Offset::NONE..=own.high_watermark()).contains(&ask.before)
        }
        ErrorCode::RequestTimedOut => waited >= Some(asked.timeout),
        ErrorCode::InvalidTopicException => kind_of(broker.image(), own.id()).is_some(),
        _ => false,
    };
    rule!(cx, TrueAnswer, is_true, "responded to {ask:?} with {reply:?}");
}

pub fn listed(
    asked: &ListOffsetsRequest,
    reply: &ListOffsetsResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    for (ask, reply) in asked.partitions.iter().zip(&reply.partitions) {
        let own = replica(broker, &ask.topic, ask.partition);
        let is_true =
            own.map_or(!reply.error.is_ok(), |it| is_listed(it, ask, asked.isolation, reply));
        rule!(cx, TrueAnswer, is_true, "responded to {ask:?} with {reply:?}");
    }
}

fn is_listed(
    own: &Replica,
    ask: &ListOffsetsPartition,
    isolation: Isolation,
    reply: &ListedOffset,
) -> bool {
    if let Some(error) = fence(own, ask.current_leader_epoch) {
        return reply.error == error;
    }
    let (log, end) = (own.log(), readable_end(own, isolation));
    // KIP-207: a new leader's high watermark may be behind offsets that clients have seen.
    let lags = own.epoch_start() > Some(own.high_watermark());
    let mut batches = log.batches().filter(|batch| batch.last >= log.start_offset());
    match ask.spec {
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
