//! A follower that receives arbitrary responses from its leader. A second log receives the expected
//! changes.

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, LogPoint, NodeId, Offset, ProducerEpoch, ProducerId, TopicRef};
use seedlog::log::{Log, Producers};
use seedlog::machine::{Effect, Effects};
use seedlog::message::Records;
use seedlog::message::fetch::{FetchPartition, FetchedPartition};
use seedlog::record::{self, stamp};
use seedlog::replica::Fetched;
use seedlog::time::{Instant, Timestamp};

use super::{CHANGES, CheckResult, Fixture, ID, LOCAL, PEERS, TICK, batch, expect};

struct ModelTest {
    fixture: Fixture,
    log: Log,
    /// The second log's writes in the current operation.
    out: Effects,
    high_watermark: Offset,
    retry_at: Option<Instant>,
}

pub fn run_case(fixture: Fixture) -> CheckResult {
    let log = fixture.replica.log().clone();
    let mut model_test = ModelTest {
        fixture,
        log,
        out: Effects::new(),
        high_watermark: Offset::ZERO,
        retry_at: None,
    };
    model_test.update_metadata(true);
    for _ in 0..CHANGES {
        model_test.compare()?;
        match model_test.fixture.rng.below(16) {
            0..=9 => model_test.fetch()?,
            10..=12 => model_test.tick(),
            13 => model_test.fixture.apply_stale_metadata(),
            _ => model_test.update_metadata(!model_test.follows()),
        }
    }
    let Fixture { replica, world, .. } = &mut model_test.fixture;
    replica.log_mut().lost();
    expect(replica.fetch_request(&world.ctx()).is_none(), "its handling of a disk failure")
}

impl ModelTest {
    fn follows(&self) -> bool {
        self.fixture.state.leader != NodeId::NONE && self.fixture.state.replicas.contains(&LOCAL)
    }

    fn update_metadata(&mut self, must_follow: bool) {
        let followed = self.follows();
        let fixture = &mut self.fixture;
        let is_elected = must_follow || fixture.rng.chance(2, 3);
        fixture.state.partition_epoch.0 += 1;
        if is_elected {
            fixture.state.leader_epoch.0 += fixture.rng.pick(&[1, 2]);
            fixture.state.leader = fixture.rng.pick(&[PEERS[0], PEERS[0], PEERS[1], NodeId::NONE]);
        }
        let third = if fixture.rng.chance(7, 8) { LOCAL } else { PEERS[2] };
        fixture.state.replicas = [PEERS[0], PEERS[1], third].into();
        fixture.publish();
        if followed != self.follows() || (followed && is_elected) {
            self.fixture.changes.role = true;
            self.retry_at = None;
        }
    }

    fn tick(&mut self) {
        self.fixture.pass();
        let Fixture { replica, world, out, changes, .. } = &mut self.fixture;
        replica.tick(&world.ctx(), out);
        changes.fetch = self.retry_at.take_if(|at| *at <= world.now.mono).is_some();
    }

    fn fetch_partition(&self) -> FetchPartition {
        FetchPartition {
            topic: TopicRef::Id(ID.topic),
            partition: ID.partition,
            current_leader_epoch: self.fixture.state.leader_epoch,
            fetch_offset: self.log.end_offset(),
            last_fetched_epoch: self.log.last_epoch(),
            log_start_offset: self.log.start_offset(),
            max_bytes: self.fixture.world.config.replica_fetch_max_bytes,
        }
    }

    fn offset(&mut self) -> Offset {
        let start = self.log.start_offset();
        let end = self.log.end_offset();
        let offset = self.fixture.rng.pick(&[start, self.high_watermark, end, end]);
        (offset + self.fixture.rng.pick(&[-2, -1, 0, 0, 1, 2])).max(Offset::ZERO)
    }

    fn epoch(&mut self) -> LeaderEpoch {
        let last = self.log.last_epoch().0.max(1);
        let present = self.fixture.state.leader_epoch.0;
        let typical = self.fixture.rng.pick(&[last, present]);
        LeaderEpoch(typical + self.fixture.rng.pick(&[-1, 0, 0, 0, 0, 1]))
    }

    fn fetch(&mut self) -> CheckResult {
        let mut sent = self.fetch_partition();
        let kind = self.fixture.rng.below(16);
        let mut reply = FetchedPartition::refused(&sent, ErrorCode::None);
        reply.high_watermark = self.offset();
        reply.log_start_offset = self.offset();
        let leader = LogPoint { epoch: self.epoch(), offset: self.offset() };
        match self.fixture.rng.below(24) {
            0 => sent.current_leader_epoch.0 -= 1,
            1 => sent.fetch_offset += 1,
            2 => sent.last_fetched_epoch.0 += 1,
            _ => {}
        }
        let is_stale = sent != self.fetch_partition() || !self.follows();
        let kept = (self.log.clone(), self.high_watermark, self.retry_at);
        let expected = match kind {
            0 | 1 => {
                reply.error = ErrorCode::NetworkException;
                self.rest(reply.error)
            }
            2..=4 => self.diverge(&mut reply, leader),
            5..=7 => self.go_out_of_range(&mut reply, leader),
            _ => self.copy(&mut reply),
        };
        let Fixture { replica, world, out, changes, .. } = &mut self.fixture;
        if is_stale {
            (self.log, self.high_watermark, self.retry_at) = kept;
            (self.out, *changes) = Default::default();
        }
        if kind == 0 {
            replica.fetch_failed(&world.ctx(), &sent);
            return Ok(());
        }
        let expected = if is_stale { Fetched::Stale } else { expected };
        expect(
            replica.fetched(&world.ctx(), &sent, &reply, out) == expected,
            "the result of a fetch response",
        )
    }

    fn rest(&mut self, error: ErrorCode) -> Fetched {
        self.retry_at = Some(self.fixture.now() + TICK);
        Fetched::BackOff(error)
    }

    fn commit(&mut self, offset: Offset) {
        let offset = offset.min(self.log.end_offset()).max(self.log.start_offset());
        self.fixture.changes.high_watermark |= offset != self.high_watermark;
        self.high_watermark = offset;
    }

    fn cut(&mut self, to: Offset) -> Fetched {
        if to < self.log.start_offset() {
            self.log.reset(to, &mut self.out);
        } else {
            let ends = self.log.batches().map(|batch| batch.last.next()).filter(|end| *end <= to);
            self.log.truncate(ends.fold(self.log.start_offset(), Offset::max), &mut self.out);
        }
        self.fixture.changes.end_offset = true;
        self.commit(self.high_watermark);
        Fetched::Truncated
    }

    /// Truncates to the end of the epoch in the shorter log, or else to the end of the follower's
    /// preceding epoch (KIP-279).
    fn diverge(&mut self, reply: &mut FetchedPartition, leader: LogPoint) -> Fetched {
        reply.diverging = Some(leader);
        let before = self.log.end_point();
        let local = self.log.end_offset_for(leader.epoch);
        self.cut(match local.epoch {
            LeaderEpoch::NONE => leader.offset.min(before.offset),
            epoch if epoch == leader.epoch => leader.offset.min(local.offset),
            _ => local.offset,
        });
        let is_stuck = self.log.end_point() == before;
        if is_stuck { self.rest(ErrorCode::UnknownServerError) } else { Fetched::Truncated }
    }

    /// Handles a leader log that starts after all of the follower's records, or ends before them
    /// (KIP-106).
    fn go_out_of_range(&mut self, reply: &mut FetchedPartition, leader: LogPoint) -> Fetched {
        reply.error = ErrorCode::OffsetOutOfRange;
        reply.diverging = self.fixture.rng.chance(7, 8).then_some(leader);
        let start = reply.log_start_offset;
        let end = self.log.end_offset();
        if start < end || start == self.log.start_offset() {
            let shorter = reply.diverging.filter(|leader| leader.offset < end);
            return match shorter {
                Some(leader) => self.cut(leader.offset),
                None => self.rest(reply.error),
            };
        }
        let mut leaders = self.log.clone();
        let marker = record::marker(ProducerId(0), ProducerEpoch(0), true, 0, Timestamp(0));
        let epoch = self.fixture.state.leader_epoch;
        leaders.append_own(epoch, &marker, &mut Effects::new()).expect("the disk has not failed");
        let file = |offset| leaders.producers().encode(LogPoint { epoch, offset });
        let files =
            [file(start), file(start), Bytes::new(), file(start + 1), file(start).slice(1..)];
        let kind = self.fixture.rng.index(files.len());
        reply.records = Records::Inline(vec![files[kind].clone()]);
        let producers = match kind {
            _ if self.high_watermark == start => self.log.producers().clone(),
            _ if !self.fixture.world.config.replica_fetch_producer_state => Producers::default(),
            0 | 1 => leaders.producers().clone(),
            2 => Producers::default(),
            _ => return self.rest(ErrorCode::CorruptMessage),
        };
        self.log.reset_with(start, producers, &mut self.out);
        self.fixture.changes.end_offset = true;
        self.commit(self.high_watermark);
        Fetched::Truncated
    }

    /// Appends batches. The checksum does not cover the leader epoch, so one out-of-order epoch
    /// invalidates the whole response (KAFKA-18723).
    fn copy(&mut self, reply: &mut FetchedPartition) -> Fetched {
        let end = self.log.end_offset();
        let present = self.fixture.state.leader_epoch;
        let epochs: Vec<_> = (0..self.fixture.rng.index(3)).map(|_| self.epoch()).collect();
        let bases = (0..).step_by(2).map(|records| end + records);
        let chunks: Vec<Bytes> =
            bases.zip(&epochs).map(|(base, epoch)| stamp(&batch(2), base, *epoch)).collect();
        let is_valid = [&[self.log.last_epoch()], &epochs[..], &[present]].concat().is_sorted();
        if is_valid {
            let copied =
                self.log.append_as_follower(self.fixture.world.now, &chunks, &mut self.out);
            self.fixture.changes.end_offset = copied.is_ok() && !chunks.is_empty();
        }
        reply.records = Records::Inline(chunks);
        self.commit(reply.high_watermark);
        if self.fixture.rng.chance(3, 4) {
            reply.log_start_offset = Offset::ZERO;
        }
        let start = reply.log_start_offset.min(self.high_watermark);
        self.fixture.changes.start_offset = start > self.log.start_offset();
        self.log.trim(start, &mut self.out);
        match is_valid {
            true if epochs.is_empty() => Fetched::Idle,
            true => Fetched::Progress,
            false => self.rest(ErrorCode::CorruptMessage),
        }
    }

    fn compare(&mut self) -> CheckResult {
        let expected = std::mem::take(&mut self.out);
        let writes = self.fixture.out.as_slice().iter().filter(|it| !matches!(it, Effect::Note(_)));
        expect(writes.eq(expected.as_slice()), "its appends, truncations or deletions")?;
        self.fixture.settle()?;
        let replica = &self.fixture.replica;
        let world = &self.fixture.world;
        expect(replica.high_watermark() == self.high_watermark, "its high watermark")?;
        expect(replica.deadline() == self.retry_at, "the end of its backoff")?;
        let mut ctx = world.ctx();
        let part = self.follows().then(|| self.fetch_partition());
        let is_requested =
            replica.fetch_request(&ctx) == part.clone().filter(|_| self.retry_at.is_none());
        ctx.now.mono = self.retry_at.unwrap_or(ctx.now.mono);
        expect(is_requested && replica.fetch_request(&ctx) == part, "its next fetch")
    }
}
