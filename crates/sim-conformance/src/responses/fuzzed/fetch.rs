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
use crate::responses::{absence, fence, leader_of, replica};

/// These errors do not complete a fetch: it keeps waiting for its other partitions.
const QUIET: [ErrorCode; 3] =
    [ErrorCode::None, ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];

impl Fuzzer {
    pub(super) fn fetch(&mut self) -> CheckResult {
        let mut fetch = self.draw_fetch();
        let mut due = answers(&fetch, &self.broker);
        let bytes: u32 = due.iter().map(size).sum();
        fetch.min_bytes = self.rng.pick(&[0, 1, bytes, bytes + 1]);
        let waits = bytes < fetch.min_bytes
            && !is_full(&fetch, &due, &self.broker)
            && !fetch.max_wait.is_zero()
            && due.iter().all(|it| QUIET.contains(&it.error) && it.diverging.is_none());
        let before = self.own().clone();
        let asked = self.ask(Request::Fetch(fetch.clone()));
        if let Some((node, incarnation)) = fetch.replica {
            let counts = due[0].error.is_ok() && due[0].diverging.is_none();
            let end = if counts { fetch.partitions[0].fetch_offset } else { Offset::NONE };
            let holds = self.has_counted(&before, (node, incarnation), end);
            self.expect(&asked, holds, "no unjustified change of the high watermark or the ISR")?;
            // Followers do not use the last stable offset, so it may date from before or after the
            // fetch.
            if due[0].last_stable_offset != Offset::NONE
                && let Some(Response::Fetch(reply)) = self.answer(&asked)
                && let Some(reply) = reply.partitions.first()
            {
                due[0].last_stable_offset = reply.last_stable_offset;
            }
        }
        if waits && bytes == 0 {
            return self.times_out(&asked, REQUEST_TIMEOUT, is_empty);
        } else if waits {
            self.expect(
                &asked,
                self.answer(&asked).is_none(),
                "no response before there are enough bytes",
            )?;
            self.pass(REQUEST_TIMEOUT);
            return self.expect(
                &asked,
                self.answer(&asked).is_some(),
                "a response with the available data",
            );
        }
        let due = Response::Fetch(FetchResponse::of(due));
        self.expect(&asked, self.answer(&asked) == Some(&due), &due)
    }

    /// Sends a consumer fetch whose `min_bytes` the next batch reaches exactly, or misses by one
    /// byte.
    pub(super) fn long_poll(&mut self) -> CheckResult {
        let (own, other) = (self.named(self.id), self.elsewhere());
        let is_other = replica(&self.broker, &other.0, other.1).is_none_or(|it| it.id() != self.id);
        let named = [own].into_iter().chain(is_other.then_some(other));
        let partitions = named.map(|(topic, partition)| {
            let own = replica(&self.broker, &topic, partition);
            let (end, first) = own.map_or((Offset::ZERO, Offset::ZERO), |own| {
                (own.high_watermark(), own.log().start_offset())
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
        let (is_enough, before) = (self.rng.chance(1, 2), answers(&fetch, &self.broker));
        if !before.iter().all(|it| QUIET.contains(&it.error)) {
            return Ok(());
        }
        let mut ahead = self.clone();
        ahead.produce()?;
        let after = answers(&fetch, &ahead.broker);
        if size(&after[0]) <= size(&before[0]) || after.get(1) != before.get(1) {
            return Ok(());
        }
        fetch.min_bytes = after.iter().map(size).sum::<u32>() + u32::from(!is_enough);
        let asked = self.ask(Request::Fetch(fetch));
        self.produce()?;
        let holds = self.answer(&asked).is_some() == is_enough;
        self.give(Input::Closed { conn: asked.conn });
        self.expect(&asked, holds, "a response exactly when there are enough bytes")
    }

    fn draw_fetch(&mut self) -> FetchRequest {
        let own = self.named(self.id);
        let mut partitions = vec![self.draw_partition(own)];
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
            let other = self.elsewhere();
            let other = self.draw_partition(other);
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

    fn draw_partition(&mut self, (topic, partition): (TopicRef, i32)) -> FetchPartition {
        let fetch_offset = self.offset();
        let last = self.own().log().epoch_at(fetch_offset + -1).map_or(0, |epoch| epoch.0);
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
        let batches = self.own().log().batches().filter(|batch| batch.last >= from);
        let size: u32 = batches.take(count).map(|batch| batch.size).sum();
        self.rng.pick(&[size, size.saturating_sub(1), 1 << 20])
    }

    /// Returns whether the leader credited the follower with no more than `end`. `end` is
    /// `Offset::NONE` if the fetch must be ignored.
    fn has_counted(
        &self,
        before: &Replica,
        (node, incarnation): (NodeId, BrokerEpoch),
        end: Offset,
    ) -> bool {
        let is_in = |own: &Replica| own.isr_view().is_some_and(|isr| isr.maximal.contains(&node));
        let may_join = Some(end) >= before.epoch_start().max(Some(before.high_watermark()))
            && self.broker.image().is_active(node)
            && incarnation == BrokerEpoch::NONE;
        let is_bound = end == Offset::NONE || is_in(self.own());
        (is_in(self.own()) == is_in(before) || may_join)
            && (!is_bound || self.own().high_watermark() <= before.high_watermark().max(end))
    }
}

fn size(reply: &FetchedPartition) -> u32 {
    if let Records::Stored(range) = reply.records { range.bytes } else { 0 }
}

fn is_empty(response: &Response) -> bool {
    let is_quiet = |it: &FetchedPartition| {
        size(it) == 0 && QUIET.contains(&it.error) && it.diverging.is_none()
    };
    matches!(response, Response::Fetch(reply) if reply.partitions.iter().all(is_quiet))
}

fn answers(fetch: &FetchRequest, broker: &Broker) -> Vec<FetchedPartition> {
    let mut bytes = 0;
    let answer = |ask: &FetchPartition| {
        let own = replica(broker, &ask.topic, ask.partition);
        let Some(own) = own else {
            return error_response(ask, absence(broker, &ask.topic, ask.partition), broker);
        };
        let mut reply = FetchedPartition {
            high_watermark: own.high_watermark(),
            last_stable_offset: own.last_stable_offset(),
            log_start_offset: own.log().start_offset(),
            ..FetchedPartition::refused(ask, ErrorCode::None)
        };
        match position(fetch, ask, own, broker) {
            Ok(None) => read(fetch, ask, own, bytes, &mut reply),
            Ok(diverging) => reply.diverging = diverging,
            Err(error @ ErrorCode::OffsetOutOfRange) => {
                reply.error = error;
                reply.diverging = fetch.replica.map(|_| own.log().end_point());
                if fetch.replica.is_some() && broker.setup().broker.replica_fetch_producer_state {
                    reply.records = Records::Inline(vec![own.log().producers_at_start()]);
                }
            }
            Err(error) => return error_response(ask, error, broker),
        }
        bytes += size(&reply);
        reply
    };
    fetch.partitions.iter().map(answer).collect()
}

fn error_response(ask: &FetchPartition, error: ErrorCode, broker: &Broker) -> FetchedPartition {
    let is_elsewhere =
        matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
    let current_leader = leader_of(broker, &ask.topic, ask.partition).filter(|_| is_elsewhere);
    FetchedPartition { current_leader, ..FetchedPartition::refused(ask, error) }
}

/// Returns the point where the fetcher's log diverges (KIP-595), or the error for the fetch.
fn position(
    fetch: &FetchRequest,
    ask: &FetchPartition,
    own: &Replica,
    broker: &Broker,
) -> Result<Option<LogPoint>, ErrorCode> {
    fence(own, ask.current_leader_epoch).map_or(Ok(()), Err)?;
    let (from, last) = (ask.fetch_offset, ask.last_fetched_epoch);
    if last > own.leader_epoch() {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    if fetch
        .replica
        .is_some_and(|(node, _)| node == own.leader() || !own.replicas().contains(&node))
    {
        return Err(match ask.current_leader_epoch {
            LeaderEpoch::NONE => ErrorCode::NotLeaderOrFollower,
            _ => ErrorCode::UnknownLeaderEpoch,
        });
    }
    let end = (last != LeaderEpoch::NONE).then(|| end_of_epoch(own, last));
    let diverging = end.filter(|end| end.epoch < last || end.offset < from);
    if is_left_behind(own, fetch, ask) || (diverging.is_none() && from > own.log().end_offset()) {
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
    ask: &FetchPartition,
    own: &Replica,
    before: u32,
    reply: &mut FetchedPartition,
) {
    let (from, end) = (ask.fetch_offset, fetchable_end(own, fetch));
    let room = ask.max_bytes.min(fetch.max_bytes.saturating_sub(before));
    let mut taken: Option<LogRange> = None;
    for batch in own.log().batches().filter(|batch| (from..end).contains(&batch.last)) {
        let (from, bytes) = taken.map_or((batch.base, 0), |it| (it.from, it.bytes));
        if bytes + batch.size > room && before + bytes > 0 {
            break;
        }
        let (to, bytes) = (batch.last.next(), bytes + batch.size);
        taken = Some(LogRange { log: own.log().id(), from, to, bytes });
    }
    if let Some(range) = taken {
        (reply.aborted, reply.records) =
            (aborted(own, fetch, from, range.to), Records::Stored(range));
    }
}
