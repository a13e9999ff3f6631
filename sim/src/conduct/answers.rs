//! D1, D3: what a broker answers is true of its replicas, it refuses only with cause, and lets
//! nobody wait whom it could answer.

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::config::CleanupPolicy;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::ids::{LeaderEpoch, LogId, LogPoint, NodeId, Offset, PartitionId, TopicRef};
use seedlog::machine::{Effect, Input};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchedPartition, Isolation,
};
use seedlog::message::metadata::MetadataResponse;
use seedlog::message::offsets::{
    DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsPartition, ListedOffset, OffsetSpec,
};
use seedlog::message::produce::{Acks, ProduceRequest, ProduceResponse};
use seedlog::message::{Records, Request, Response};
use seedlog::record;
use seedlog::replica::Replica;
use seedlog::time::Duration;

use super::calm::error_of;
use super::court::{Answer, Court, Step};
use super::requests::Requests;
use crate::codecs::CODECS;

pub fn step(step: &Step<'_>, broker: &Broker, requests: &Requests, court: &mut Court<'_>) {
    // Otherwise an answer may be of a state that the broker has left since.
    let mut after = step.effects.iter().skip_while(|it| !matches!(it, Effect::Respond { .. }));
    let is_steady = step.begun.len() <= usize::from(matches!(step.input, Input::Request { .. }))
        && !step.applies_metadata()
        && !after.any(|it| {
            matches!(
                it,
                Effect::Append { .. }
                    | Effect::Save { .. }
                    | Effect::Note(Event::HighWatermark { .. })
            )
        });
    for answer in step.answers.iter().filter(|_| is_steady) {
        judge(answer, broker, court);
    }
    if step.is_audit && !broker.is_shutting_down() {
        for (_, request) in requests.waiting().filter(|(conn, _)| !requests.has_new_log(*conn)) {
            let what = request.api().name();
            rule!(
                court,
                AnsweredInTime,
                has_to_wait(request, broker),
                "lets {what} wait, which it could answer"
            );
        }
    }
}

pub fn replica<'a>(broker: &'a Broker, topic: &TopicRef, partition: i32) -> Option<&'a Replica> {
    broker.replica(PartitionId { topic: broker.image().resolve(topic)?, partition })
}

pub fn replica_of(broker: &Broker, log: LogId) -> Option<&Replica> {
    broker.replicas().map(|(_, own)| own).find(|own| own.log().id() == log)
}

/// The smallest ISR that takes records with acks=all.
pub fn min_isr(replica: &Replica) -> usize {
    let wanted = usize::try_from(replica.log().config().topic.min_insync_replicas);
    wanted.unwrap_or(usize::MAX).min(replica.replicas().len())
}

/// KIP-320: why a replica must not serve a request of that leader epoch.
fn fence(replica: &Replica, epoch: LeaderEpoch) -> Option<ErrorCode> {
    match epoch {
        _ if epoch > replica.leader_epoch() => Some(ErrorCode::UnknownLeaderEpoch),
        LeaderEpoch(0..) if epoch < replica.leader_epoch() => Some(ErrorCode::FencedLeaderEpoch),
        _ => (!replica.leads()).then_some(ErrorCode::NotLeaderOrFollower),
    }
}

/// KIP-101, KIP-279: the largest epoch of a log up to the one asked for, and where it ends.
fn end_of_epoch(replica: &Replica, asked: LeaderEpoch) -> LogPoint {
    let entries = replica.log().epochs().entries();
    let (before, after) = entries.split_at(entries.partition_point(|entry| entry.epoch <= asked));
    let offset = after.first().map_or(replica.log().end_offset(), |next| next.offset);
    LogPoint { epoch: before.last().map_or(asked, |entry| entry.epoch), offset }
}

fn readable_end(replica: &Replica, isolation: Isolation) -> Offset {
    match isolation {
        Isolation::ReadUncommitted => replica.high_watermark(),
        Isolation::ReadCommitted => replica.last_stable_offset(),
    }
}

fn fetchable_end(replica: &Replica, fetch: &FetchRequest) -> Offset {
    fetch
        .replica
        .map_or_else(|| readable_end(replica, fetch.isolation), |_| replica.log().end_offset())
}

fn has_records(replica: &Replica, fetch: &FetchRequest, ask: &FetchPartition) -> bool {
    let (log, end) = (replica.log(), fetchable_end(replica, fetch));
    ask.fetch_offset >= log.start_offset()
        && log.read(ask.fetch_offset, end, u32::MAX, true).is_some()
}

/// Whether the broker leads the partition that has the state of a request's group or transaction.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others go to no single coordinator")]
fn coordinates(request: &Request, broker: &Broker) -> Option<bool> {
    let (kind, key) = match request {
        Request::JoinGroup(it) => (CoordinatorKind::Group, &it.group),
        Request::SyncGroup(it) => (CoordinatorKind::Group, &it.group),
        Request::Heartbeat(it) => (CoordinatorKind::Group, &it.group),
        Request::ConsumerGroupHeartbeat(it) => (CoordinatorKind::Group, &it.group),
        Request::OffsetCommit(it) => (CoordinatorKind::Group, &it.committer.group),
        Request::EndTxn(it) => (CoordinatorKind::Transaction, &it.transactional_id),
        _ => return None,
    };
    Some(
        shard_of(broker.image(), kind, key)
            .and_then(|id| broker.replica(id))
            .is_some_and(Replica::leads),
    )
}

fn has_to_wait(request: &Request, broker: &Broker) -> bool {
    if let Request::Fetch(fetch) = request {
        fetch.partitions.iter().all(|ask| {
            replica(broker, &ask.topic, ask.partition).is_none_or(|it| {
                fence(it, ask.current_leader_epoch).is_none()
                    && (fetch.min_bytes > 1 || !has_records(it, fetch, ask))
            })
        })
    } else if let Request::Produce(produce @ ProduceRequest { transactional_id: None, .. }) =
        request
    {
        let mut replicas =
            produce.partitions.iter().filter_map(|it| replica(broker, &it.topic, it.partition));
        replicas.any(|it| it.leads() && it.high_watermark() < it.log().end_offset())
    } else if let Request::DeleteRecords(delete) = request {
        delete.partitions.iter().any(|ask| {
            let own = replica(broker, &ask.topic, ask.partition);
            own.is_some_and(|it| it.leads() && it.log().start_offset() >= ask.before)
        })
    } else {
        coordinates(request, broker) != Some(false)
    }
}

fn judge(answer: &Answer<'_>, broker: &Broker, court: &mut Court<'_>) {
    let Answer { request, response, waited } = answer;
    match (&**request, response) {
        (Request::Fetch(asked), Response::Fetch(told)) => {
            fetch(asked, told, *waited, broker, court)
        }
        (Request::Produce(asked), Response::Produce(told)) => {
            produce(asked, told, *waited, broker, court)
        }
        (Request::DeleteRecords(asked), Response::DeleteRecords(told)) => {
            deletion(asked, told, *waited, broker, court)
        }
        (Request::ListOffsets(asked), Response::ListOffsets(told)) if waited.is_none() => {
            for (ask, told) in asked.partitions.iter().zip(&told.partitions) {
                let own = replica(broker, &ask.topic, ask.partition);
                let is_true =
                    own.map_or(!told.error.is_ok(), |it| is_listed(it, ask, asked.isolation, told));
                rule!(court, TrueAnswer, is_true, "answers {ask:?} with {told:?}");
            }
        }
        (Request::OffsetForLeaderEpoch(asked), Response::OffsetForLeaderEpoch(told)) => {
            for (ask, told) in asked.partitions.iter().zip(&told.partitions) {
                let Some(own) = replica(broker, &ask.topic, ask.partition) else { continue };
                let end = LogPoint { epoch: told.leader_epoch, offset: told.end_offset };
                let is_known = (LeaderEpoch(0)..=own.leader_epoch()).contains(&ask.leader_epoch);
                let is_true = told.error
                    == fence(own, ask.current_leader_epoch).unwrap_or_default()
                    && (!told.error.is_ok()
                        || !is_known
                        || end == end_of_epoch(own, ask.leader_epoch));
                rule!(court, TrueAnswer, is_true, "answers {ask:?} with {told:?}");
            }
        }
        (Request::DescribeGroups(asked), Response::DescribeGroups(told)) => {
            let is_whole =
                asked.groups.iter().all(|name| told.groups.iter().any(|it| it.group == *name));
            rule!(court, TrueAnswer, is_whole, "does not describe all of {:?}", asked.groups);
        }
        (_, Response::Metadata(told)) => metadata(told, broker, court),
        _ => {
            let may = coordinates(request, broker) != Some(false) || error_of(response).is_some();
            rule!(
                court,
                TrueAnswer,
                may,
                "accepts {}, and is not the coordinator",
                request.api().name()
            );
        }
    }
}

fn fetch(
    asked: &FetchRequest,
    told: &FetchResponse,
    waited: Option<Duration>,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    let (mut bytes, mut has_news) = (0, told.partitions.is_empty());
    for (ask, told) in asked.partitions.iter().zip(&told.partitions) {
        has_news |= !told.error.is_ok() || told.diverging.is_some();
        let Some(own) = replica(broker, &ask.topic, ask.partition) else { continue };
        let (id, from) = (own.id(), ask.fetch_offset);
        let is_true = is_position_judged(own, asked, ask, told);
        rule!(
            court,
            TrueAnswer,
            is_true,
            "answers a fetch of {id} from offset {from} wrongly: {:?}, diverging at {:?}",
            told.error,
            told.diverging
        );
        if let Records::Stored(range) = told.records {
            let room = ask.max_bytes.min(asked.max_bytes.saturating_sub(bytes));
            // KIP-74: only the first batch of an answer may be larger.
            let is_first = || bytes == 0 && own.log().read(from, range.to, 0, true) == Some(range);
            let may = range.to <= fetchable_end(own, asked) && (range.bytes <= room || is_first());
            rule!(
                court,
                TrueAnswer,
                may,
                "gives more of {id} than it may: {} bytes up to offset {}",
                range.bytes,
                range.to
            );
            bytes += range.bytes;
        } else if bytes == 0 && told.error.is_ok() && told.diverging.is_none() {
            rule!(
                court,
                TrueAnswer,
                !has_records(own, asked, ask),
                "keeps {id} offset {from} from a fetch"
            );
        }
    }
    let is_due =
        has_news || bytes >= asked.min_bytes.min(1) || waited.unwrap_or_default() >= asked.max_wait;
    rule!(court, AnsweredInTime, is_due, "answers a fetch before its time, with nothing");
}

/// Whether a fetch is refused, or told that its log diverges (KIP-595), exactly if it has to be.
fn is_position_judged(
    own: &Replica,
    fetch: &FetchRequest,
    ask: &FetchPartition,
    told: &FetchedPartition,
) -> bool {
    if let Some(error) = fence(own, ask.current_leader_epoch) {
        // KIP-951.
        let knows = error != ErrorCode::UnknownLeaderEpoch && own.leader() != NodeId::NONE;
        return told.error == error
            && told.current_leader == knows.then(|| (own.leader(), own.leader_epoch()));
    }
    match fetch.replica {
        Some((node, _)) if !own.replicas().contains(&node) => {
            return told.error == ErrorCode::UnknownLeaderEpoch;
        }
        // D4 knows the follower's incarnations.
        Some(_) if told.error == ErrorCode::NotLeaderOrFollower => return true,
        Some(_) | None => {}
    }
    let (from, last) = (ask.fetch_offset, ask.last_fetched_epoch);
    let end = (last != LeaderEpoch::NONE).then(|| end_of_epoch(own, last));
    let parts = end.filter(|end| end.epoch < last || end.offset < from);
    let is_beyond = last > own.leader_epoch() || (parts.is_none() && from > own.log().end_offset());
    match is_beyond || from < own.log().start_offset() {
        true => told.error == ErrorCode::OffsetOutOfRange,
        false => {
            told.error.is_ok()
                && told.diverging == parts
                && told.high_watermark <= own.high_watermark()
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "P1 to P6 are about the others")]
fn produce(
    asked: &ProduceRequest,
    told: &ProduceResponse,
    waited: Option<Duration>,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    // The answer for one partition may have been settled long before that for the last.
    let is_fresh = waited.is_none() || asked.partitions.len() == 1;
    let is_plain = asked.transactional_id.is_none();
    for (ask, told) in asked.partitions.iter().zip(&told.partitions).filter(|_| is_fresh) {
        let Some(own) = replica(broker, &ask.topic, ask.partition) else { continue };
        let isr = || own.isr_view().map_or((0, 0), |isr| (isr.committed.len(), isr.maximal.len()));
        let is_valid = || is_valid(ask.records.chunks(), own);
        let is_true = match told.error {
            ErrorCode::InvalidRecord | ErrorCode::CorruptMessage => !is_valid(),
            ErrorCode::None if asked.acks == Acks::All => {
                told.base_offset < own.high_watermark() && isr().1 >= min_isr(own)
            }
            ErrorCode::None => own.leads(),
            ErrorCode::NotLeaderOrFollower => !own.leads(),
            ErrorCode::NotEnoughReplicas if is_plain => {
                asked.acks == Acks::All && isr().0 < min_isr(own)
            }
            ErrorCode::NotEnoughReplicasAfterAppend => isr().0 < min_isr(own),
            ErrorCode::RequestTimedOut if is_plain => waited >= Some(asked.timeout),
            _ => true,
        };
        rule!(
            court,
            TrueAnswer,
            is_true,
            "has no cause to answer a batch for {} with error {:?}",
            own.id(),
            told.error
        );
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other error has a cause")]
fn deletion(
    asked: &DeleteRecordsRequest,
    told: &DeleteRecordsResponse,
    waited: Option<Duration>,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    let ([ask], [told]) = (&asked.partitions[..], &told.partitions[..]) else { return };
    let Some(own) = replica(broker, &ask.topic, ask.partition) else { return };
    let is_true = match told.error {
        ErrorCode::None => {
            own.leads() && (ask.before..=own.log().start_offset()).contains(&told.low_watermark)
        }
        ErrorCode::NotLeaderOrFollower => !own.leads(),
        ErrorCode::PolicyViolation => {
            own.log().config().topic.cleanup_policy == CleanupPolicy::Compact
        }
        ErrorCode::OffsetOutOfRange => {
            own.leads() && !(Offset::NONE..=own.high_watermark()).contains(&ask.before)
        }
        ErrorCode::RequestTimedOut => waited >= Some(asked.timeout),
        _ => false,
    };
    rule!(court, TrueAnswer, is_true, "answers {ask:?} with {told:?}");
}

/// Whether a client may send that to a partition.
pub fn is_valid(chunks: &[Bytes], own: &Replica) -> bool {
    let [batch] = chunks else { return false };
    let (Ok(header), Ok(plain)) = (record::verify(batch), record::open_batch(batch, Some(CODECS)))
    else {
        return false;
    };
    let records = record::records(&plain).unwrap_or_default();
    let needs_keys = matches!(
        own.log().config().topic.cleanup_policy,
        CleanupPolicy::Compact | CleanupPolicy::CompactDelete
    );
    header.base_offset == Offset::ZERO
        && !header.is_control()
        && (header.producer_id.0 < 0 || header.base_sequence >= 0)
        && usize::try_from(header.last_offset_delta + 1) == Ok(records.len())
        && records.iter().all(|record| record.key.is_some() || !needs_keys)
}

fn is_listed(
    own: &Replica,
    ask: &ListOffsetsPartition,
    isolation: Isolation,
    told: &ListedOffset,
) -> bool {
    if let Some(error) = fence(own, ask.current_leader_epoch) {
        return told.error == error;
    }
    let (log, end) = (own.log(), readable_end(own, isolation));
    // KIP-207: a new leader may not know yet what clients have seen.
    let lags = own.epoch_start() > Some(own.high_watermark());
    let mut batches = log.batches().filter(|batch| batch.last >= log.start_offset());
    match ask.spec {
        OffsetSpec::Earliest => told.offset == log.start_offset(),
        _ if told.error == ErrorCode::OffsetNotAvailable => lags,
        OffsetSpec::Latest => !lags && told.offset == end,
        OffsetSpec::At(time) => match batches.find(|batch| batch.max_timestamp >= time) {
            Some(batch) if batch.base < end => (batch.base..=batch.last).contains(&told.offset),
            Some(_) | None => told.offset == Offset::NONE,
        },
        OffsetSpec::MaxTimestamp => {
            told.offset == Offset::NONE || batches.all(|it| it.max_timestamp <= told.timestamp)
        }
        OffsetSpec::Tiered | OffsetSpec::Unknown => told.offset == Offset::NONE,
    }
}

fn metadata(told: &MetadataResponse, broker: &Broker, court: &mut Court<'_>) {
    let image = broker.image();
    let unfenced = image.brokers.iter().filter(|(_, it)| !it.fenced).map(|(node, _)| *node);
    let is_true = unfenced.eq(told.brokers.iter().map(|it| it.node));
    rule!(court, TrueAnswer, is_true, "names other brokers than those that are not fenced");
    for topic in &told.topics {
        let own = topic.name.as_ref().and_then(|name| image.topics.get(image.names.get(name)?));
        let own = own
            .iter()
            .flat_map(|own| &own.partitions)
            .map(|it| (it.leader, it.leader_epoch, &it.isr));
        let is_true =
            own.eq(topic.partitions.iter().map(|it| (it.leader, it.leader_epoch, &it.isr)));
        rule!(
            court,
            TrueAnswer,
            is_true,
            "names other leaders or ISRs of {} than its metadata has",
            topic.id
        );
    }
}
