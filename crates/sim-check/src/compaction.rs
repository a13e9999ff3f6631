//! What compaction may remove from a log: R12. A compacted log has lost nothing: batches are
//! compared as they were first written, and what one replica's cleaner has rightly removed need not
//! be on the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use seedlog::ids::{LeaderEpoch, LogId, NodeId, Offset};
use seedlog::record::{BatchHeader, Record, records};
use seedlog::time::{Duration, Instant};

use super::Checkers;
use super::partition::Partition;
use super::server::ShadowName;
use super::shadow::{ShadowBatch, ShadowLog};
use super::tally::Check;
use super::transaction::Fate;
use super::words;

/// Where a batch was written, and in which epoch.
type BatchPosition = (Offset, LeaderEpoch);

/// What cleaners have left of a partition's batches.
#[derive(Clone, Debug, Default)]
pub struct Compactions {
    /// Compacted batches, by digest: each still counts as the batch that was written there.
    versions: BTreeSet<(Offset, LeaderEpoch, u64)>,
    /// When a batch's tombstones may be removed: its first compaction sets that time (KIP-534).
    horizons: BTreeMap<Offset, Instant>,
}

impl Compactions {
    pub fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    /// Gives a compacted batch the digest that it was written with, so that it compares as the
    /// same.
    pub fn as_created(
        &self,
        batch: ShadowBatch,
        created: &BTreeMap<BatchPosition, u64>,
    ) -> ShadowBatch {
        let version = (batch.base, batch.epoch, batch.digest);
        if !self.versions.contains(&version) {
            return batch;
        }
        let digest = created.get(&(batch.base, batch.epoch)).copied().unwrap_or(batch.digest);
        ShadowBatch { digest, ..batch }
    }

    /// No replica has what was committed below `start` any more.
    pub fn trimmed(&mut self, start: Offset) {
        if !self.is_empty() {
            self.versions = self.versions.split_off(&(start, LeaderEpoch(0), 0));
            self.horizons = self.horizons.split_off(&start);
        }
    }
}

/// What a cleaner has to respect.
struct Rules<'a> {
    log: &'a ShadowLog,
    /// Every replica has deleted what lies below, and how its transactions ended is forgotten. A
    /// crash may bring such batches back.
    deleted: Offset,
    /// Everything below is committed.
    committed: Offset,
    fate: &'a dyn Fn(&ShadowBatch) -> Fate,
    /// Whether the tombstones of the batch that begins there may go.
    expired: &'a dyn Fn(Offset) -> bool,
}

impl Rules<'_> {
    /// What is wrong with putting `new` in the place of the batches with `from <= base < to`.
    fn broken(&self, (from, to): (Offset, Offset), new: &[ShadowBatch]) -> Option<String> {
        let mut replaced = BTreeMap::new();
        let mut left = new.iter().peekable();
        for old in self.log.between(from, to) {
            let kept = left.next_if(|batch| batch.base == old.base);
            if kept.is_some_and(|kept| kept.bytes == old.bytes) {
                continue;
            }
            if let Some(what) = self.broken_by(old, kept, &mut replaced) {
                return Some(format!("{what} in the batch at {}", old.describe()));
            }
        }
        if let Some(extra) = left.next() {
            return Some(format!("adds a batch at {} that was not there before", extra.describe()));
        }
        let last = self.log.latest().next().filter(|last| (from..to).contains(&last.base));
        if last.is_some_and(|last| new.last().is_none_or(|new| new.last != last.last)) {
            return Some("removes the last batch, so its offsets will be used again".into());
        }
        self.strike_off(&mut replaced);
        let (key, offset) = replaced.first_key_value()?;
        Some(format!(
            "removes offset {offset}, the newest record of key {}",
            words::bytes(Some(key))
        ))
    }

    /// Checks one batch that has lost records; `replaced` collects their keys, of which there must
    /// be newer records.
    fn broken_by(
        &self,
        old: &ShadowBatch,
        kept: Option<&ShadowBatch>,
        replaced: &mut BTreeMap<Bytes, Offset>,
    ) -> Option<String> {
        let header = BatchHeader::parse(&old.bytes).ok()?;
        let fate = (self.fate)(old);
        if header.is_control() || fate == Fate::Undecided || old.last >= self.committed {
            return Some(
                "removes a transaction marker or an undecided or uncommitted record".into(),
            );
        }
        let same = |kept: &ShadowBatch| (kept.last, kept.epoch) == (old.last, old.epoch);
        if kept.is_some_and(|kept| !same(kept)) {
            return Some("changes the offsets or the leader epoch".into());
        }
        let may_be_aborted = header.is_transactional() && old.last < self.deleted;
        let is_owed = fate == Fate::Visible && !may_be_aborted;
        let left = kept.map(records_of).unwrap_or_default();
        let mut left = left.iter().peekable();
        for record in records_of(old) {
            if let Some(kept) = left.next_if(|kept| kept.offset == record.offset) {
                if *kept != record {
                    return Some(format!("changes offset {}", record.offset));
                }
                continue;
            }
            // Records without a key, and aborted ones, may always be removed.
            let Some(key) = record.key.filter(|_| is_owed) else { continue };
            if record.value.is_some() || !(self.expired)(old.base) {
                replaced.insert(key, record.offset);
            }
        }
        left.next().map(|extra| format!("invents offset {}", extra.offset))
    }

    /// Strikes off those keys that have a newer record, committed and visible.
    fn strike_off(&self, replaced: &mut BTreeMap<Bytes, Offset>) {
        let Some(first) = replaced.values().min().copied() else { return };
        for batch in self.log.holding(first).take_while(|batch| batch.last < self.committed) {
            if replaced.is_empty() {
                return;
            }
            let is_data = |header: BatchHeader| !header.is_control();
            if !BatchHeader::parse(&batch.bytes).is_ok_and(is_data)
                || (self.fate)(batch) != Fate::Visible
            {
                continue;
            }
            for record in records_of(batch) {
                if let Some(key) = &record.key
                    && replaced.get(key).is_some_and(|gone| *gone < record.offset)
                {
                    replaced.remove(key);
                }
            }
        }
    }
}

fn records_of(batch: &ShadowBatch) -> Vec<Record> {
    records(&batch.bytes).unwrap_or_default()
}

impl Partition {
    /// Puts what a cleaner has left into this replica's log. The other replicas need not have more.
    fn take_compacted(
        &mut self,
        node: NodeId,
        (from, to): (Offset, Offset),
        new: Vec<ShadowBatch>,
        horizon: Instant,
    ) {
        let replica = self.replicas.entry(node).or_default();
        let mut kept = new.iter().peekable();
        for old in replica.log.between(from, to) {
            let left = kept.next_if(|batch| batch.base == old.base);
            self.committed
                .compacted(old.base, left.map(|new| new.bytes.clone()).unwrap_or_default());
        }
        for batch in &new {
            self.compactions.versions.insert((batch.base, batch.epoch, batch.digest));
            let header = BatchHeader::parse(&batch.bytes);
            if header.is_ok_and(|header| header.delete_horizon().is_some()) {
                self.compactions.horizons.entry(batch.base).or_insert(horizon);
            }
        }
        let (compactions, created) = (&self.compactions, &self.created);
        let new = new.into_iter().map(|batch| compactions.as_created(batch, created)).collect();
        replica.log.replace(from, to, new);
    }
}

impl Checkers {
    /// A broker has compacted a part of its log.
    pub(super) fn compacted(
        &mut self,
        node: NodeId,
        log: LogId,
        range: (Offset, Offset),
        batches: &[Bytes],
    ) {
        let Some(ShadowName::Partition(id)) = self.name(node, log) else { return };
        let Checkers { partitions, transactions, image, tally, steady, .. } = self;
        let Some(partition) = partitions.get_mut(&id) else { return };
        let new: Vec<ShadowBatch> = batches.iter().filter_map(ShadowBatch::read).collect();
        let now = tally.now();
        if let Some(replica) = partition.replicas.get(&node).filter(|_| !partition.excused) {
            let horizons = &partition.compactions.horizons;
            let expired = |base| horizons.get(&base).is_some_and(|at| !*steady || *at <= now);
            let rules = Rules {
                log: &replica.log,
                deleted: partition.committed.start(),
                committed: partition.committed.end(),
                fate: &|batch| transactions.fate(id, batch),
                expired: &expired,
            };
            let broken = rules.broken(range, &new);
            tally.expect(Check::Compaction, broken.is_none(), || {
                format!(
                    "{id}: compaction on {} {}",
                    words::server(node),
                    broken.unwrap_or_default()
                )
            });
        }
        let kept = image.topic_config(id.topic).map_or(Duration::ZERO, |it| it.delete_retention);
        partition.take_compacted(node, range, new, now + kept);
    }
}
