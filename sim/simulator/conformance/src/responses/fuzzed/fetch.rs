//! Fuzzes Fetch with any offset and epoch, and with size limits at batch boundaries.

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, LeaderEpoch, LogPoint, NodeId, Offset, TopicRef};
use seedlog::machine::Input;
use seedlog::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchedPartition, Isolation,
};
use seedlog::message::{LogRange, Records, Request, Response};
use seedlog::replica::Replica;
use seedlog::time::Duration;

use super::{CheckResult, Fuzzer, REQUEST_TIMEOUT};
use crate::responses::fetch::{aborted, fetchable_end, is_full, is_left_behind};
use crate::responses::offsets::end_of_epoch;
use crate::responses::{fence, find_replica, leader_of, missing_error};

/// These errors do not complete a fetch: it keeps waiting for its other partitions.
const NON_COMPLETING: [ErrorCode; 3] =
    [ErrorCode::None, ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];

impl Fuzzer {
    pub(super) fn fetch(&mut self) -> CheckResult {
        let mut fetch = self.draw_fetch();
        let mut expected = expected_partitions(&fetch, &self.broker);
        let bytes: u32 = expected.iter().map(size).sum();
        fetch.min_bytes = self.rng.pick(&[0, 1, bytes, bytes + 1]);
        let waits = bytes < fetch.min_bytes
            && !is_full(&fetch, &expected, &self.broker)
            && !fetch.max_wait.is_zero()
            && expected
                .iter()
                .all(|it| NON_COMPLETING.contains(&it.error) && it.diverging.is_none());
        let before = self.replica().clone();
        let sent = self.send(Request::Fetch(fetch.clone()));
        if let Some((node, incarnation)) = fetch.replica {
            let counts = expected[0].error.is_ok() && expected[0].diverging.is_none();
            let end = if counts { fetch.partitions[0].fetch_offset } else { Offset::NONE };
            let holds = self.has_counted(&before, node, incarnation, end);
            self.expect(&sent, holds, "no unjustified change of the high watermark or the ISR")?;
            // Followers do not use the last stable offset, so it may date from before or after the
            // fetch.
            if expected[0].last_stable_offset != Offset::NONE
                && let Some(Response::Fetch(reply)) = self.response(&sent)
                && let Some(reply) = reply.partitions.first()
            {
                expected[0].last_stable_offset = reply.last_stable_offset;
            }
        }
        if waits && bytes == 0 {
            return self.times_out(&sent, REQUEST_TIMEOUT, is_empty);
        } else if waits {
            self.expect(
                &sent,
                self.response(&sent).is_none(),
                "no response before there are enough bytes",
            )?;
            self.advance(REQUEST_TIMEOUT);
            return self.expect(
                &sent,
                self.response(&sent).is_some(),
                "a response with the available data",
            );
        }
        let expected = Response::Fetch(FetchResponse::of(expected));
        self.expect(&sent, self.response(&sent) == Some(&expected), &expected)
    }

    /// Sends a consumer fetch whose `min_bytes` the next batch reaches exactly, or misses by one
    /// byte.
    pub(super) fn long_poll(&mut self) -> CheckResult {
        let target = self.partition_ref(self.id);
        let other = self.any_partition();
        let is_other =
            find_replica(&self.broker, &other.0, other.1).is_none_or(|it| it.id() != self.id);
        let named = [target].into_iter().chain(is_other.then_some(other));
        let partitions = named.map(|(topic, partition)| {
            let replica = find_replica(&self.broker, &topic, partition);
            let (end, first) = replica.map_or((Offset::ZERO, Offset::ZERO), |replica| {
                (replica.high_watermark(), replica.log().start_offset())
            });
            FetchPartition {
                topic,
                partition,
                current_leader_epoch: LeaderEpoch::NONE,
                fetch_offset: (end + -i64::from(self.rng.chance(1, 2))).max(first),
                last_fetched_epoch: LeaderEpoch::NONE,
                log_start_offset: Offset::ZERO,
                max_bytes: 1 << 20,
            }
        });
        let mut fetch = FetchRequest {
            partitions: partitions.collect(),
            replica: None,
            max_wait: Duration::from_secs(1),
            min_bytes: 0,
            max_bytes: 1 << 24,
            isolation: Isolation::ReadUncommitted,
            rack: None,
            client_id: None,
            session: None,
        };
        let is_enough = self.rng.chance(1, 2);
        let before = expected_partitions(&fetch, &self.broker);
        if !before.iter().all(|it| NON_COMPLETING.contains(&it.error)) {
            return Ok(());
        }
        let mut ahead = self.clone();
        ahead.produce()?;
        let after = expected_partitions(&fetch, &ahead.broker);
        if size(&after[0]) <= size(&before[0]) || after.get(1) != before.get(1) {
            return Ok(());
        }
        fetch.min_bytes = after.iter().map(size).sum::<u32>() + u32::from(!is_enough);
        let sent = self.send(Request::Fetch(fetch));
        self.produce()?;
        let holds = self.response(&sent).is_some() == is_enough;
        self.step(Input::Closed { conn: sent.conn });
        self.expect(&sent, holds, "a response exactly when there are enough bytes")
    }

    fn draw_fetch(&mut self) -> FetchRequest {
        let (topic, partition) = self.partition_ref(self.id);
        let mut partitions = vec![self.draw_partition(topic, partition)];
        let mut replica = None;
        if !self.is_internal() && self.rng.chance(1, 2) {
            let nodes: Vec<NodeId> = self.broker.image().brokers.keys().copied().collect();
            let node = self.rng.pick(&nodes);
            let earlier = BrokerEpoch(self.broker.image().brokers[&node].epoch.0 - 1);
            let later = BrokerEpoch(i64::MAX);
            replica = Some((
                node,
                self.rng.pick(&[BrokerEpoch::NONE, BrokerEpoch::NONE, earlier, later]),
            ));
        } else if self.rng.chance(1, 2) {
            let (topic, partition) = self.any_partition();
            let other = self.draw_partition(topic, partition);
            partitions.insert(self.rng.index(2), other);
        }
        let max_bytes = self.limit(partitions[0].fetch_offset);
        FetchRequest {
            replica,
            max_wait: self.rng.pick(&[Duration::ZERO, REQUEST_TIMEOUT]),
            min_bytes: 0,
            max_bytes,
            isolation: self.rng.pick(&[Isolation::ReadUncommitted, Isolation::ReadCommitted]),
            partitions,
            rack: None,
            client_id: None,
            session: None,
        }
    }

    fn draw_partition(&mut self, topic: TopicRef, partition: i32) -> FetchPartition {
        let fetch_offset = self.offset();
        let last = self.replica().log().epoch_at(fetch_offset + -1).map_or(0, |epoch| epoch.0);
        let last = self.rng.pick(&[-1, -1, last, last, last - 1, last + 1]);
        FetchPartition {
            topic,
            partition,
            current_leader_epoch: self.leader_epoch(),
            fetch_offset,
            last_fetched_epoch: LeaderEpoch(last),
            log_start_offset: Offset::ZERO,
            max_bytes: self.limit(fetch_offset),
        }
    }

    /// Picks a size limit: the size of the next few batches, one byte less, or no effective limit.
    fn limit(&mut self, from: Offset) -> u32 {
        let count = self.rng.index(4);
        let batches = self.replica().log().batches().filter(|batch| batch.last >= from);
        let size: u32 = batches.take(count).map(|batch| batch.size).sum();
        self.rng.pick(&[size, size.saturating_sub(1), 1 << 20])
    }

    /// Returns whether the leader credited the follower with no more than `end`. `end` is
    /// `Offset::NONE` if the fetch must be ignored.
    fn has_counted(
        &self,
        before: &Replica,
        node: NodeId,
        incarnation: BrokerEpoch,
        end: Offset,
    ) -> bool {
        let in_isr =
            |replica: &Replica| replica.isr_view().is_some_and(|isr| isr.maximal.contains(&node));
        let may_join = Some(end) >= before.epoch_start().max(Some(before.high_watermark()))
            && self.broker.image().is_active(node)
            && incarnation == BrokerEpoch::NONE;
        let is_bound = end == Offset::NONE || in_isr(self.replica());
        (in_isr(self.replica()) == in_isr(before) || may_join)
            && (!is_bound || self.replica().high_watermark() <= before.high_watermark().max(end))
    }
}

fn size(reply: &FetchedPartition) -> u32 {
    if let Records::Stored(range) = reply.records { range.bytes } else { 0 }
}

fn is_empty(response: &Response) -> bool {
    let is_quiet = |it: &FetchedPartition| {
        size(it) == 0 && NON_COMPLETING.contains(&it.error) && it.diverging.is_none()
    };
    matches!(response, Response::Fetch(reply) if reply.partitions.iter().all(is_quiet))
}

fn expected_partitions(fetch: &FetchRequest, broker: &Broker) -> Vec<FetchedPartition> {
    let mut bytes = 0;
    let respond = |part: &FetchPartition| {
        let replica = find_replica(broker, &part.topic, part.partition);
        let Some(replica) = replica else {
            return error_response(
                part,
                missing_error(broker, &part.topic, part.partition),
                broker,
            );
        };
        let mut reply = FetchedPartition {
            high_watermark: replica.high_watermark(),
            last_stable_offset: replica.last_stable_offset(),
            log_start_offset: replica.log().start_offset(),
            ..FetchedPartition::refused(part, ErrorCode::None)
        };
        match position(fetch, part, replica, broker) {
            Ok(None) => read(fetch, part, replica, bytes, &mut reply),
            Ok(diverging) => reply.diverging = diverging,
            Err(error @ ErrorCode::OffsetOutOfRange) => {
                reply.error = error;
                reply.diverging = fetch.replica.map(|_| replica.log().end_point());
                if fetch.replica.is_some() && broker.setup().broker.replica_fetch_producer_state {
                    reply.records = Records::Inline(vec![replica.log().producers_at_start()]);
                }
            }
            Err(error) => return error_response(part, error, broker),
        }
        bytes += size(&reply);
        reply
    };
    fetch.partitions.iter().map(respond).collect()
}

fn error_response(part: &FetchPartition, error: ErrorCode, broker: &Broker) -> FetchedPartition {
    let is_elsewhere =
        matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
    let current_leader = leader_of(broker, &part.topic, part.partition).filter(|_| is_elsewhere);
    FetchedPartition { current_leader, ..FetchedPartition::refused(part, error) }
}

/// Returns the point where the fetcher's log diverges (KIP-595), or the error for the fetch.
fn position(
    fetch: &FetchRequest,
    part: &FetchPartition,
    replica: &Replica,
    broker: &Broker,
) -> Result<Option<LogPoint>, ErrorCode> {
    fence(replica, part.current_leader_epoch).map_or(Ok(()), Err)?;
    let from = part.fetch_offset;
    let last = part.last_fetched_epoch;
    if last > replica.leader_epoch() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    if fetch
        .replica
        .is_some_and(|(node, _)| node == replica.leader() || !replica.replicas().contains(&node))
    {
        return Err(match part.current_leader_epoch {
            LeaderEpoch::NONE => ErrorCode::NotLeaderOrFollower,
            _ => ErrorCode::UnknownLeaderEpoch,
        });
    }
    let end = (last != LeaderEpoch::NONE).then(|| end_of_epoch(replica, last));
    let diverging = end.filter(|end| end.epoch < last || end.offset < from);
    if is_left_behind(replica, fetch, part)
        || (diverging.is_none() && from > replica.log().end_offset())
    {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    // KIP-903.
    let has_stale_broker_epoch = fetch.replica.is_some_and(|(node, epoch)| {
        epoch != BrokerEpoch::NONE && epoch < broker.image().brokers[&node].epoch
    });
    if has_stale_broker_epoch && diverging.is_none() {
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    Ok(diverging)
}

/// Adds all batches that fit to the response. The first batch of a response always fits (KIP-74).
fn read(
    fetch: &FetchRequest,
    part: &FetchPartition,
    replica: &Replica,
    before: u32,
    reply: &mut FetchedPartition,
) {
    let from = part.fetch_offset;
    let end = fetchable_end(replica, fetch);
    let budget = part.max_bytes.min(fetch.max_bytes.saturating_sub(before));
    let mut taken: Option<LogRange> = None;
    for batch in replica.log().batches().filter(|batch| (from..end).contains(&batch.last)) {
        let (from, bytes) = taken.map_or((batch.base, 0), |it| (it.from, it.bytes));
        if bytes + batch.size > budget && before + bytes > 0 {
            break;
        }
        let to = batch.last.next();
        let bytes = bytes + batch.size;
        taken = Some(LogRange { log: replica.log().id(), from, to, bytes });
    }
    if let Some(range) = taken {
        reply.aborted = aborted(replica, fetch, from, range.to);
        reply.records = Records::Stored(range);
    }
}
