//! A probe in which a replica clone follows a leader that has lost or deleted records, or that
//! sends corrupt responses. The clone is restarted in between. The batches come from the run.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::{CleanupPolicy::Delete, TopicConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, LogPoint, NodeId, Offset};
use seedlog::log::{Log, Producers};
use seedlog::machine::{Effects, FileKey};
use seedlog::message::Records;
use seedlog::message::fetch::FetchedPartition;
use seedlog::metadata::PartitionImage;
use seedlog::record::stamp;
use seedlog::replica::{Context, Replica};
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::copying::Exchange;
use super::flushes::Flushes;
use super::model::{Write, size};
use super::modeled::{ModeledReplica, writes};
use super::probe::Probe;
use super::restart::{self, End, Image};
use crate::context::{CheckResult, expect};
use crate::replicas::context;

/// The maximum number of operations before the final restart. Each has its own leader epoch.
const MAX_OPERATIONS: i32 = 6;

struct Walk<'a> {
    probe: &'a Probe<'a>,
    ctx: Context<'a>,
    /// The partition metadata that the clone receives.
    state: PartitionImage,
    modeled: ModeledReplica,
    /// The files on the clone's disk.
    image: Image,
    /// The leader epoch file that a crash may leave while later saves are in progress.
    older: Option<Bytes>,
    flushes: Flushes,
    /// A leader epoch that no batch has yet.
    epoch: LeaderEpoch,
    /// Descriptions of the operations so far.
    operations: Vec<String>,
    rng: &'a mut Rng,
}

pub fn walk(probe: &Probe<'_>, rng: &mut Rng) -> CheckResult {
    let replica = probe.replica;
    let ctx = context(probe.broker, probe.now);
    let Some(state) = ctx.image.partition(replica.id()) else { return Ok(()) };
    let state = PartitionImage {
        leader: NodeId(i32::MAX),
        leader_epoch: LeaderEpoch(replica.leader_epoch().0 + MAX_OPERATIONS),
        partition_epoch: replica.partition_epoch().next(),
        replicas: [ctx.node].into(),
        ..PartitionImage::clone(state)
    };
    let mut walk = Walk {
        probe,
        ctx,
        state,
        modeled: ModeledReplica::of(replica, probe.stored, probe.history),
        image: Image::of(probe, &[]),
        older: None,
        flushes: probe.history.flushes.clone(),
        epoch: replica.leader_epoch(),
        operations: Vec::new(),
        rng,
    };
    walk.modeled.replica.apply(&ctx, &walk.state, &mut Effects::new());
    let verdict = walk.run();
    verdict.map_err(|message| {
        format!("{}, and then differed from the model in {message}", walk.operations.join(", "))
    })
}

impl Walk<'_> {
    fn run(&mut self) -> CheckResult {
        for _ in 0..self.rng.pick(&[0, 2, 4, MAX_OPERATIONS]) {
            self.epoch.0 += 1;
            match self.rng.below(12) {
                0..=8 => self.fetch()?,
                9 => self.retain()?,
                _ => {
                    let end = self.rng.pick(&[End::Crash, End::Crash, End::Shutdown]);
                    self.restart(end)?;
                }
            }
            self.complete_flush()?;
        }
        let batches = &self.modeled.model.batches;
        let end = if batches.is_empty() { End::Crash } else { restart::draw(batches, self.rng) };
        self.restart(end)
    }

    fn log(&self) -> &Log {
        self.modeled.replica.log()
    }

    fn epochs_file(&self) -> FileKey {
        FileKey::LeaderEpochs(self.log().id())
    }

    /// Picks an offset within the log, or next to a log or segment boundary.
    fn offset(&mut self) -> Offset {
        let model = &self.modeled.model;
        let start = model.start;
        let end = model.end;
        let within = start + self.rng.below((end - start).unsigned_abs() + 1).cast_signed();
        let segment = self.rng.pick(&model.segments);
        let offset = self.rng.pick(&[start, end, end, end, segment, within, within]);
        (offset + self.rng.pick(&[-1, 0, 0, 0, 1])).max(Offset::ZERO)
    }

    /// Applies the clone's writes to its disk image.
    fn write(&mut self, replica: Replica, out: &Effects) {
        let wrote = writes(out.as_slice(), replica.log().id());
        if wrote.contains(&Write::Start) {
            self.older = None;
        } else if wrote.contains(&Write::Epochs) && self.older.is_none() {
            self.older = self.image.files.get(&self.epochs_file()).cloned();
        }
        self.image.write(out.as_slice());
        out.as_slice().iter().for_each(|effect| self.flushes.effect(effect));
        self.modeled.replica = replica;
    }

    fn restart(&mut self, end: End) -> CheckResult {
        if let Some(older) = self.older.take().filter(|_| self.rng.chance(2, 3)) {
            self.image.files.insert(self.epochs_file(), older);
        }
        self.operations.push(format!("was reopened ({end:?})"));
        let now = self.ctx.now;
        let out = &mut Effects::new();
        let log = restart::open(&mut self.modeled, &mut self.image, end, now, out, self.rng)?;
        if let Some(log) = log {
            let mut replica = Replica::new(self.modeled.replica.id(), log);
            replica.apply(&self.ctx, &self.state, out);
            self.flushes = Flushes::default();
            self.write(replica, out);
        }
        Ok(())
    }

    fn complete_flush(&mut self) -> CheckResult {
        let last = self.flushes.in_progress().pop();
        let Some(end) = last.filter(|_| self.rng.chance(1, 2)) else { return Ok(()) };
        let ModeledReplica { replica, model, .. } = &mut self.modeled;
        replica.log_mut().flushed(end);
        model.flushed = model.flushed.max(self.flushes.done(end));
        expect(replica.log().flushed_offset() == model.flushed, "its flushed offset after a flush")
    }

    /// Applies a retention limit that falls exactly on a segment boundary.
    fn retain(&mut self) -> CheckResult {
        let segments: Vec<_> = self.log().segments().copied().collect();
        let edge = self.rng.pick(&segments);
        let less = self.rng.below(2);
        let now = self.ctx.now;
        let age = (now.wall.0 - edge.max_timestamp.0).unsigned_abs().saturating_sub(less);
        let bytes = size(self.modeled.model.since(edge.base)) + less;
        let limits = [(Some(Duration::from_millis(age)), None), (None, Some(bytes))];
        let (retention, retention_bytes) = self.rng.pick(&limits);
        let cleanup_policy = Delete;
        let topic = TopicConfig::clone(&self.log().config().topic);
        let topic = TopicConfig { cleanup_policy, retention, retention_bytes, ..topic };
        self.operations
            .push(format!("applied a retention of {retention:?} or {retention_bytes:?} bytes"));
        let mut replica = self.modeled.replica.clone();
        let out = &mut Effects::new();
        replica.update_config(Arc::new(topic));
        let committed = replica.high_watermark();
        self.modeled.model.retain(replica.log(), now.wall, committed);
        replica.log_mut().retain(now, committed, out);
        self.modeled.compare(replica.log(), out.as_slice())?;
        self.write(replica, out);
        Ok(())
    }

    fn fetch(&mut self) -> CheckResult {
        let mut replica = self.modeled.replica.clone();
        let out = &mut Effects::new();
        self.ctx.now.mono += self.ctx.config.replica_fetch_backoff;
        let mut sent = replica.fetch_request(&self.ctx).ok_or("the end of its fetch backoff")?;
        let mut reply = FetchedPartition::refused(&sent, ErrorCode::None);
        reply.high_watermark = self.offset();
        reply.log_start_offset = self.offset();
        let offset = self.offset();
        let near = self.offset();
        let epoch = self.log().epoch_at(near).map_or(0, |it| it.0) + self.rng.pick(&[-1, 0, 0, 1]);
        let leader = LogPoint { epoch: LeaderEpoch(epoch.max(0)), offset };
        match self.rng.below(8) {
            0 | 1 => reply.diverging = Some(leader),
            2 | 3 => {
                reply.error = ErrorCode::OffsetOutOfRange;
                reply.diverging = self.rng.chance(7, 8).then_some(leader);
                reply.records = Records::Inline(self.producers(reply.log_start_offset));
            }
            4 => reply.high_watermark = reply.log_start_offset,
            _ => {
                reply.records = Records::Inline(self.batches());
                reply.log_start_offset = self.rng.pick(&[reply.log_start_offset, Offset::ZERO]);
            }
        }
        // Simulate a delayed response, meant for a log with a different end.
        match self.rng.below(24) {
            0 => sent.fetch_offset += 1,
            1 => sent.last_fetched_epoch.0 += 1,
            _ => {}
        }
        let offsets = reply.log_start_offset..reply.high_watermark;
        self.operations
            .push(format!("received {} with {offsets:?} and {:?}", reply.error, reply.diverging));
        replica.fetched(&self.ctx, &sent, &reply, out);
        replica.check();
        let now = self.ctx.now.mono;
        let config = self.ctx.config;
        let effects = out.as_slice();
        let is_left_behind = !reply.error.is_ok()
            && reply.log_start_offset >= self.modeled.model.end
            && reply.log_start_offset > self.modeled.model.start;
        let old = is_left_behind.then(|| self.modeled.model.batches.clone());
        self.modeled.on_response(&Exchange {
            sent: &sent,
            reply: &reply,
            now,
            config,
            replica: &replica,
            effects,
        })?;
        self.write(replica, out);
        if let Some(old) = old.filter(|_| self.log().start_offset() == reply.log_start_offset)
            && self.rng.chance(1, 4)
        {
            self.operations.push("got its old batches back after a power loss".into());
            self.modeled.model.batches = old;
            return self.restart(End::Crash);
        }
        Ok(())
    }

    /// Builds the producer snapshot, if any, that a leader sends whose log starts at `start`.
    fn producers(&mut self, start: Offset) -> Vec<Bytes> {
        let early = Producers::decode(&self.log().producers_at_start()).unwrap_or_default().1;
        let producers = self.rng.pick(&[self.log().producers().clone(), early]);
        let file = |offset| producers.encode(LogPoint { epoch: LeaderEpoch::NONE, offset });
        match self.rng.below(10) {
            0 => Vec::new(),
            1 => vec![Bytes::new()],
            2 => vec![file(start + 1)],
            3 => vec![file(start).slice(1..)],
            _ => vec![file(start)],
        }
    }

    /// Restamps batches of the run as a later leader's batches, at or near the clone's log end.
    fn batches(&mut self) -> Vec<Bytes> {
        let stored = self.probe.stored;
        let model = &self.modeled.model;
        let mut base = model.end;
        let is_empty = model.start == model.end;
        let mut epoch = self.earlier_epoch().unwrap_or(self.epoch);
        let is_open_at =
            |base| self.log().producers().iter().any(|it| it.1.transaction_start >= Some(base));
        let may_overlap = base > Offset::ZERO && !is_open_at(base + -1);
        if may_overlap && self.rng.chance(if is_empty { 6 } else { 1 }, 16) {
            base += -1;
        } else if self.rng.chance(1, 16) {
            base += 2;
        }
        let count = 1 + self.rng.index(4);
        let first = self.rng.index(stored.len().max(1));
        let invalid = self.rng.index(6 * count);
        let mut chunks = Vec::new();
        for (number, batch) in stored.iter().cycle().skip(first).take(count).enumerate() {
            let mut chunk = stamp(&batch.bytes, base, epoch);
            if number == invalid {
                let bad_epoch = self.rng.pick(&[-1, epoch.0 - 1, self.state.leader_epoch.0 + 1]);
                // This batch would be valid, in a history that the files on disk may describe.
                let is_valid = number == 0
                    && bad_epoch >= self.log().last_epoch().0.max(0)
                    && bad_epoch < epoch.0;
                chunk = match self.rng.below(4) {
                    0 => chunk.slice(..chunk.len() - 1),
                    1 | 2 if !is_valid => stamp(&batch.bytes, base, LeaderEpoch(bad_epoch)),
                    _ => restart::flipped(&chunk, chunk.len() - 1),
                };
            }
            chunks.push(chunk);
            base += i64::from(batch.header.last_offset_delta) + 1;
            epoch = self.rng.pick(&[epoch, self.epoch]);
        }
        chunks
    }

    /// Returns an epoch before that of the last deleted batch, which is possible after an unclean
    /// election.
    fn earlier_epoch(&self) -> Option<LeaderEpoch> {
        let model = &self.modeled.model;
        let snapshot = self.image.snapshot(self.log());
        let is_free = model.epochs.is_empty() && snapshot.is_none_or(|it| it.0.offset <= model.end);
        let last = model.last().filter(|last| is_free && last.leader_epoch.0 > 0)?;
        Some(LeaderEpoch(last.leader_epoch.0 - 1))
    }
}
