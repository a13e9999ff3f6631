//! Conformance checks D1 and D3: a fuzzing client sends a clone of a broker requests that no client
//! of the run would send. Each response must match the protocol. Writes and deletions are discarded
//! with the clone.

mod batch;
mod deletion;
mod fetch;
mod marker;
mod offsets;
mod overview;
mod produce;

use std::fmt::Debug;
use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::kind_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{
    BrokerEpoch, ConnId, CorrelationId, LeaderEpoch, NodeId, Offset, PartitionId, TopicId, TopicRef,
};
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::fetch::{FetchPartition, FetchRequest, Isolation};
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;
use seedlog::rng::Rng;
use seedlog::time::{Duration, Now};

use super::min_isr;
use crate::context::{CheckContext, CheckResult};
use crate::logs::Stored;

/// The timeout of the fuzzed requests.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1);

#[derive(Clone)]
struct Fuzzer {
    broker: Broker,
    now: Now,
    rng: Rng,
    /// The target partition. The broker has a replica of it.
    id: PartitionId,
    /// The last connection id used. Each request gets its own connection. These ids count down, and
    /// the run's ids count up.
    conn: u64,
    /// All effects of the clone.
    out: Effects,
}

/// A request that was sent to the clone.
#[derive(Clone)]
struct SentRequest {
    conn: ConnId,
    request: Arc<Request>,
    /// The number of effects before the request.
    since: usize,
}

/// Fuzzes a clone of `broker`. The connections in `waiting` belong to other clients and are closed
/// first.
pub fn probe(
    broker: &Broker,
    waiting: impl Iterator<Item = ConnId>,
    id: PartitionId,
    stored: &[Stored],
    now: Now,
    cx: &mut CheckContext<'_>,
) {
    let broker = broker.clone();
    let rng = Rng::from_number(!now.mono.as_nanos());
    let mut fuzzer = Fuzzer { broker, now, rng, id, conn: u64::MAX, out: Effects::new() };
    waiting.for_each(|conn| fuzzer.step(Input::Closed { conn }));
    let mismatch = fuzzer.try_all(stored, cx).err();
    let is_right = mismatch.is_none();
    rule!(cx, TrueAnswer, is_right, "failed a probe: its clone {}", mismatch.unwrap_or_default());
}

impl Fuzzer {
    fn try_all(&mut self, stored: &[Stored], cx: &mut CheckContext<'_>) -> CheckResult {
        // This runs first, because the clone's writes never reach the disk.
        self.list_offset(stored)?;
        for _ in 0..6 {
            match self.rng.below(16) {
                0..=3 => self.fetch()?,
                4 => self.long_poll()?,
                5..=10 => self.produce()?,
                11 | 12 => self.write_marker()?,
                13 => self.delete_records()?,
                _ => self.query(cx)?,
            }
        }
        Ok(())
    }

    fn replica(&self) -> &Replica {
        self.broker.replica(self.id).expect("a clone receives no new metadata")
    }

    /// Returns whether the partition stores coordinator state.
    fn is_internal(&self) -> bool {
        kind_of(self.broker.image(), self.id).is_some()
    }

    /// Refers to a partition by topic name or by topic id, at random.
    fn partition_ref(&mut self, id: PartitionId) -> (TopicRef, i32) {
        let name = self.broker.image().topics[&id.topic].name.clone();
        (self.rng.pick(&[TopicRef::Name(name), TopicRef::Id(id.topic)]), id.partition)
    }

    /// Picks any partition, which may be on another broker or may not exist.
    fn any_partition(&mut self) -> (TopicRef, i32) {
        let all: Vec<PartitionId> = self.broker.image().partitions().map(|(id, _)| id).collect();
        let id = self.rng.pick(&all);
        let (topic, partition) = self.partition_ref(id);
        let unknown = self.rng.pick(&[TopicRef::Name("stray".into()), TopicRef::Id(TopicId::ZERO)]);
        match self.rng.below(4) {
            0 => (unknown, 0),
            1 => (topic, self.rng.pick(&[-1, i32::MAX])),
            _ => (topic, partition),
        }
    }

    /// Picks the leader epoch to send: usually the current one or none.
    fn leader_epoch(&mut self) -> LeaderEpoch {
        let right = self.replica().leader_epoch().0;
        LeaderEpoch(self.rng.pick(&[right, right, right, right, -1, -1, right - 1, right + 1]))
    }

    /// Picks an offset within the log, or next to a boundary such as the high watermark.
    fn offset(&mut self) -> Offset {
        let replica = self.replica();
        let log = self.replica().log();
        let start = log.start_offset();
        let end = log.end_offset();
        let began = replica.epoch_start().unwrap_or(end);
        let boundaries =
            [start, replica.last_stable_offset(), replica.high_watermark(), began, end];
        let within = self.rng.below((end - start).unsigned_abs() + 1).cast_signed();
        match self.rng.chance(1, 2) {
            true => start + within,
            false => self.rng.pick(&boundaries) + self.rng.pick(&[-1, 0, 0, 1]),
        }
    }

    fn step(&mut self, input: Input) {
        self.broker.step(self.now, input, &mut self.out);
        self.broker.check();
    }

    fn send(&mut self, request: Request) -> SentRequest {
        self.conn -= 1;
        let conn = ConnId::inbound(self.conn);
        let request = Arc::new(request);
        let sent = SentRequest { conn, request: Arc::clone(&request), since: self.out.len() };
        self.step(Input::Request { from: conn, correlation: CorrelationId(0), request });
        sent
    }

    fn effects(&self, sent: &SentRequest) -> &[Effect] {
        &self.out.as_slice()[sent.since..]
    }

    fn response(&self, sent: &SentRequest) -> Option<&Response> {
        self.effects(sent).iter().find_map(|effect| {
            let Effect::Respond { to, response, .. } = effect else { return None };
            (*to == sent.conn).then_some(&**response)
        })
    }

    fn expect(&self, sent: &SentRequest, holds: bool, expected: impl Debug) -> CheckResult {
        if holds {
            return Ok(());
        }
        let request = &sent.request;
        let reply = self.response(sent);
        Err(format!("responded to {request:?} with {reply:?}; expected: {expected:?}"))
    }

    fn advance(&mut self, time: Duration) {
        self.now.mono += time;
        self.step(Input::Wake);
    }

    /// Checks that a delayed request gets a response at its timeout, unless the client disconnects.
    /// The clone's own timers may complete the request earlier.
    fn times_out(
        &mut self,
        sent: &SentRequest,
        time: Duration,
        is_timeout: fn(&Response) -> bool,
    ) -> CheckResult {
        let is_timed = self.broker.deadline().is_some_and(|at| at <= self.now.mono + time);
        self.expect(sent, self.response(sent).is_none() && is_timed, "a delayed response")?;
        if self.rng.chance(1, 4) {
            self.step(Input::Closed { conn: sent.conn });
            self.advance(time);
            return self.expect(
                sent,
                self.response(sent).is_none(),
                "no response, because the client disconnected",
            );
        }
        let moment = Duration::from_nanos(1);
        self.advance(time - moment);
        if let Some(early) = self.response(sent) {
            return self.expect(sent, !is_timeout(early), "no response before the timeout");
        }
        self.advance(moment);
        // A fetch returns the data that is available by then.
        let is_fetch = matches!(*sent.request, Request::Fetch(_));
        self.expect(
            sent,
            self.response(sent).is_some_and(|it| is_fetch || is_timeout(it)),
            "a timeout",
        )
    }

    fn followers(&self) -> Vec<NodeId> {
        let replica = self.replica();
        replica.replicas().iter().copied().filter(|node| *node != replica.leader()).collect()
    }

    /// Sends a fetch as follower `node`.
    fn follow(&mut self, node: NodeId, log_start_offset: Offset, fetch_offset: Offset) {
        self.send(Request::Fetch(FetchRequest {
            replica: Some((node, BrokerEpoch::NONE)),
            max_wait: Duration::ZERO,
            min_bytes: 1,
            max_bytes: 0,
            isolation: Isolation::ReadUncommitted,
            partitions: vec![FetchPartition {
                topic: TopicRef::Id(self.id.topic),
                partition: self.id.partition,
                current_leader_epoch: self.replica().leader_epoch(),
                fetch_offset,
                last_fetched_epoch: LeaderEpoch::NONE,
                log_start_offset,
                max_bytes: 0,
            }],
            rack: None,
            client_id: None,
            session: None,
        }));
    }

    /// Returns the error, if any, with which the replica rejects a write that needs replication.
    fn write_error(&self) -> Option<ErrorCode> {
        match self.replica().isr_view() {
            Some(isr) => (isr.committed.len() < min_isr(self.replica()))
                .then_some(ErrorCode::NotEnoughReplicas),
            None => Some(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Fetches as each follower in turn, and checks that the write gets its response exactly when
    /// the high watermark reaches `required`.
    fn replicate(&mut self, sent: &SentRequest, required: Offset) -> CheckResult {
        let mut followers = self.followers();
        let end = self.replica().log().end_offset();
        let is_new = self.effects(sent).iter().any(|it| matches!(it, Effect::Append { .. }));
        let first = self.rng.index(followers.len().max(1));
        followers.rotate_left(first);
        loop {
            let is_committed = self.replica().high_watermark() >= required;
            let holds = self.response(sent).is_some() == is_committed;
            self.expect(sent, holds, "a response exactly when the write is committed")?;
            let isr = self.replica().isr_view().map(|isr| isr.maximal).unwrap_or_default();
            let lacks = is_new && followers.iter().any(|node| isr.contains(node));
            self.expect(
                sent,
                !(is_committed && lacks),
                "no commit before the whole ISR has the write",
            )?;
            let Some(node) = followers.pop() else {
                let may_wait = self.broker.setup().broker.replica_commit_awaits_metadata;
                return self.expect(
                    sent,
                    is_committed || may_wait,
                    "a response, because all replicas have the write",
                );
            };
            self.follow(node, Offset::ZERO, end);
        }
    }
}
