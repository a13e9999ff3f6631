//! Truncations, resets and restarts: a log that goes back must restore the producer state that it
//! had at that point.

use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::log::{Epochs, Producer, Producers, decode_offset};
use seedlog::machine::FileKey;
use seedlog::record::crc32c;

use super::model::Write;
use super::{CheckResult, ID, ModelTest, expect};
use crate::logs::flushes::Flushes;
use crate::logs::restart::{End, Image, draw, is_same};

/// Tracks how much of its earlier producer state a log can recover.
#[derive(Default)]
pub struct ProducerHistory {
    /// The producer state before each batch, with the batch's last offset.
    pub before: Vec<(Offset, Producers)>,
    /// Whether the log has state that its batches do not show.
    pub has_lost_batches: bool,
    /// Whether the snapshot and the batches after it may yield a state other than the current one.
    pub is_snapshot_stale: bool,
    /// `None` while the log can recover all of its state.
    recovered: Option<SnapshotOffsets>,
}

/// The base offsets of the deleted batches and transactions that a snapshot still records.
#[derive(Debug, Default)]
struct SnapshotOffsets {
    batches: Vec<Offset>,
    transactions: Vec<Offset>,
}

impl ProducerHistory {
    pub fn wrote(&mut self, writes: &[Write]) {
        self.has_lost_batches |= writes.iter().any(|it| matches!(it, Write::Trim(_)));
        self.is_snapshot_stale &=
            !writes.iter().any(|it| matches!(it, Write::Producers | Write::NoProducers));
    }

    /// From now on, requires only the state that the log's batches show.
    pub fn forget(&mut self) {
        self.recovered = Some(SnapshotOffsets::default());
        self.has_lost_batches = true;
    }
}

pub fn are_same(old: &Producers, new: &Producers) -> bool {
    old.iter().count() == new.iter().count()
        && old.iter().all(|(id, old)| new.get(id).is_some_and(|new| is_same(old, new)))
}

fn bases(producer: &Producer) -> impl Iterator<Item = Offset> {
    producer.batches().iter().map(|batch| batch.base)
}

impl ModelTest {
    pub(super) fn producers_at(&self, offset: Offset) -> Producers {
        let before = &self.memory.before;
        let then = before.get(before.partition_point(|(last, _)| *last < offset));
        then.map_or(self.log.producers(), |(_, producers)| producers).clone()
    }

    /// Returns whether the log must recover its exact state at `offset`.
    pub(super) fn is_exact(&self, offset: Offset) -> bool {
        self.memory.recovered.is_none() && offset >= self.compacted
    }

    pub(super) fn check_producers(&self, prev: &Producers, is_exact: bool) -> CheckResult {
        let known = self.log.producers();
        if is_exact {
            return expect(are_same(prev, known), "its earlier producer state");
        }
        let nothing = SnapshotOffsets::default();
        let recovered = self.memory.recovered.as_ref().unwrap_or(&nothing);
        let has_all = prev.iter().all(|(id, old)| {
            let is_certain = |base: &Offset, recovered: &[Offset]| {
                let mut stored = self.model.between(*base, base.next()).iter();
                recovered.contains(base) || stored.any(|it| it.header.producer_id == id)
            };
            let open = old.transaction_start.filter(|it| is_certain(it, &recovered.transactions));
            let new = known.get(id);
            let has = |base| new.is_some_and(|new| bases(new).any(|it| it == base));
            bases(old).filter(|it| is_certain(it, &recovered.batches)).all(has)
                && (open.is_none() || new.is_some_and(|new| new.transaction_start == open))
        });
        let is_subset = known.iter().all(|(id, new)| {
            new.transaction_start.is_none_or(|start| recovered.transactions.contains(&start))
                || prev.get(id).is_some_and(|old| old.transaction_start.is_some())
        });
        expect(has_all && is_subset, "the batches and transactions of its producers")
    }

    /// Updates the test state after the log end moved back.
    fn on_truncation(&mut self) {
        let end = self.log.end_offset();
        self.memory.before.retain(|(last, _)| *last < end);
        self.committed = self.committed.min(end);
        self.compacted = self.compacted.min(end);
        self.elect();
    }

    pub(super) fn truncate(&mut self) -> CheckResult {
        let to = self.offset();
        let first = self.model.first();
        let end = self.model.end;
        let mut prev = self.log.producers().clone();
        let cut = self.log.truncate(to, &mut self.out);
        self.model.truncate(to, self.has_producers());
        expect(cut == self.model.end, "its end offset")?;
        if self.model.batches.is_empty() && first.is_some_and(|first| first.base_offset > cut) {
            // The state at the first batch may come from batches between the cut and that batch.
            self.memory.forget();
        } else if cut < self.compacted {
            self.memory.recovered.get_or_insert_default();
        }
        if self.memory.before.last().is_some_and(|(last, _)| *last >= cut) {
            prev = self.producers_at(cut);
        }
        if to < end {
            self.check_producers(&prev, self.is_exact(cut))?;
        }
        self.on_truncation();
        // After an unclean election, the next batch may have an epoch before that of a deleted
        // batch.
        if let Some(last) = self.model.last().filter(|last| last.leader_epoch.0 > 0)
            && self.model.epochs.is_empty()
        {
            self.epoch = LeaderEpoch(last.leader_epoch.0 - 1);
        }
        Ok(())
    }

    /// Resets the log after its end with the leader's producer state, or anywhere without it.
    pub(super) fn reset(&mut self) -> CheckResult {
        let (to, prev) = match self.rng.chance(3, 4) {
            true => (self.model.end + self.rng.pick(&[0, 1, 3]), self.log.producers().clone()),
            false => (self.offset(), Producers::default()),
        };
        let file = prev.encode(self.log.end_point());
        let (_, recovered) = Producers::decode(&file).ok_or("its producer snapshot")?;
        match recovered.is_empty() {
            true => self.log.reset(to, &mut self.out),
            false => self.log.reset_with(to, recovered, &mut self.out),
        }
        self.model.reset(to, !prev.is_empty());
        self.memory =
            ProducerHistory { has_lost_batches: !prev.is_empty(), ..ProducerHistory::default() };
        self.committed = to;
        self.compacted = Offset::ZERO;
        self.elect();
        self.check_producers(&prev, true)
    }

    pub(super) fn restart(&mut self) -> CheckResult {
        let is_empty = self.model.batches.is_empty();
        let end = if is_empty { End::Crash } else { draw(&self.model.batches, &mut self.rng) };
        if matches!(end, End::RottenAfterShutdown(_)) || end.breaks_clean_end() {
            return self.rejects_invalid_files();
        }
        let mut image = Image::new(std::mem::take(&mut self.files), &self.model.batches);
        let older = std::mem::take(&mut self.older);
        if let Some((file, older)) = older.get(self.rng.index(older.len() + 1)).cloned() {
            image.files.insert(file, older);
            self.memory.is_snapshot_stale |= file == FileKey::Producers(ID);
        }
        let whole = image.end(end, &self.log, &self.model.batches, &mut self.rng);
        self.files = image.files.clone();
        self.files.remove(&FileKey::CleanShutdown);
        self.memory.is_snapshot_stale &= end != End::Shutdown;
        let is_cut = whole < self.model.batches.len();
        self.model.batches.truncate(whole);
        let last = self.model.last().map(|it| it.last_offset().next());
        if is_cut {
            self.model.writes.push(Write::Truncate(last.unwrap_or_default()));
        }
        let start =
            self.saved_start().max(self.model.first().map_or(Offset::ZERO, |it| it.base_offset));
        let last = if end == End::Shutdown { self.model.end } else { last.unwrap_or(start) };
        let prev = self.producers_at(last);
        let is_exact = self.reads_snapshot(start, last);
        // The batches determine the epochs, except for those that start in a gap or in a deleted
        // batch.
        let has_epochs = self.saved_epochs().is_some_and(|it| it.entries() == self.model.epochs)
            && self.model.first().is_none_or(|first| first.last_offset() >= start);
        let saved_at = self.saved_producers().map(|(at, _)| at.offset);
        self.log = image.open(&self.log, self.now, &mut self.out);
        if start > last {
            self.memory = ProducerHistory {
                has_lost_batches: self.has_producers(),
                ..ProducerHistory::default()
            };
        } else {
            self.check_producers(&prev, is_exact)?;
        }
        self.model.open(start, last, saved_at, self.has_producers(), &self.topic());
        if !has_epochs {
            self.model.epochs = self.log.epochs().entries().to_vec();
        }
        self.flushes = Flushes::default();
        self.compacted = Offset::ZERO;
        self.on_truncation();
        Ok(())
    }

    /// Checks that a file with a valid checksum is accepted only if its version and its content are
    /// valid.
    fn rejects_invalid_files(&mut self) -> CheckResult {
        let version = self.rng.pick(&[1, 1, 1, 2]);
        let file = |body: &[u8]| [&[version][..], &crc32c(body).to_be_bytes(), body].concat();
        let epoch = self.rng.pick(&[0_i32, 1]);
        let offset = self.rng.pick(&[-1_i64, 0, 1]);
        let epochs = [&[0; 12][..], &epoch.to_be_bytes(), &offset.to_be_bytes()].concat();
        let start = [&offset.to_be_bytes()[..], self.rng.pick(&[&[][..], &[], &[0]])].concat();
        let are_read =
            [Epochs::decode(&file(&epochs)).is_some(), decode_offset(&file(&start)).is_some()];
        let valid = [epoch > 0 && offset > 0, offset >= 0 && start.len() == 8];
        expect(are_read == valid.map(|it| it && version == 1), "its handling of an invalid file")
    }

    /// Records what a log opened with these bounds recovers from the snapshot. Returns `true` if
    /// that is its complete state.
    fn reads_snapshot(&mut self, start: Offset, end: Offset) -> bool {
        let snapshot = self.saved_producers();
        let first = self.model.first();
        let is_current = snapshot.as_ref().is_some_and(|(at, _)| {
            let is_at_start = at.offset == start && first.is_none_or(|it| it.base_offset >= start);
            at.offset <= end
                && (is_at_start || first.is_some_and(|it| it.last_offset() < at.offset))
        });
        let memory = &mut self.memory;
        memory.is_snapshot_stale |= !is_current;
        memory.has_lost_batches |= first.is_none() && end > Offset::ZERO;
        if !memory.has_lost_batches {
            return true;
        }
        let first = first.map_or(end, |first| first.base_offset);
        let mut recovered = SnapshotOffsets::default();
        if let Some((at, producers)) = snapshot {
            for (_, producer) in producers.iter() {
                let open = producer.transaction_start.filter(|_| at.offset >= first);
                recovered.transactions.extend(open.filter(|start| *start < first));
                let gone = producer.batches().iter().filter(|it| it.last < first);
                recovered.batches.extend(gone.map(|it| it.base));
            }
        }
        memory.recovered = Some(recovered);
        !memory.is_snapshot_stale
    }
}
