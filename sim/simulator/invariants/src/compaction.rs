//! Checks what compaction removes from a log: R12.
//!
//! Compaction does not count as loss. Batches are compared as they were first written, and a record
//! that one replica's cleaner validly removed is not required on the others.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use seedlog::ids::{LeaderEpoch, LogId, NodeId, Offset};
use seedlog::record::{BatchHeader, Record, records};
use seedlog::time::{Duration, Instant};

use super::Checkers;
use super::checks::Check;
use super::naming;
use super::partition::Partition;
use super::server::ShadowName;
use super::shadow::{ShadowBatch, ShadowLog};
use super::transaction::TransactionOutcome;
use crate::subject::{Detail, detail};

/// The base offset and leader epoch of a batch.
type BatchPosition = (Offset, LeaderEpoch);

/// The results of compacting a partition's batches.
#[derive(Clone, Debug, Default)]
pub struct Compactions {
    /// The digests of compacted batches. Each still counts as the batch that was first written
    /// there.
    versions: BTreeSet<(Offset, LeaderEpoch, u64)>,
    /// When each batch's tombstones may be removed. The first compaction sets that time (KIP-534).
    horizons: BTreeMap<Offset, Instant>,
}

impl Compactions {
    pub fn is_empty(&self) -> bool {
        self.versions.is_empty()
    }

    /// Restores the original digest of a compacted batch, so that it compares equal to the
    /// original.
    pub fn with_original_digest(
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

    /// Forgets the batches below `start`, which no replica has anymore.
    pub fn trimmed(&mut self, start: Offset) {
        if !self.is_empty() {
            self.versions = self.versions.split_off(&(start, LeaderEpoch(0), 0));
            self.horizons = self.horizons.split_off(&start);
        }
    }
}

/// The constraints on a log cleaner.
struct Rules<'a> {
    log: &'a ShadowLog,
    /// Every replica has deleted the batches below this offset, and their transaction outcomes are
    /// forgotten. A crash may restore such batches.
    log_start: Offset,
    /// The offset below which all records are committed.
    committed: Offset,
    outcome: &'a dyn Fn(&ShadowBatch) -> TransactionOutcome,
    /// Returns whether the tombstones of the batch at this base offset may be removed.
    expired: &'a dyn Fn(Offset) -> bool,
}

impl Rules<'_> {
    /// Describes the violation, if any, in replacing the batches with `from <= base < to` by `new`.
    fn violation(&self, from: Offset, to: Offset, new: &[ShadowBatch]) -> Option<Detail> {
        let mut replaced = BTreeMap::new();
        let mut remaining = new.iter().peekable();
        for old in self.log.between(from, to) {
            let kept = remaining.next_if(|batch| batch.base == old.base);
            if kept.is_some_and(|kept| kept.bytes == old.bytes) {
                continue;
            }
            if let Some(message) = self.batch_violation(old, kept, &mut replaced) {
                return Some(detail!([batch(old)], "{message} in the batch at {}", old.describe()));
            }
        }
        if let Some(extra) = remaining.next() {
            return Some(detail!(
                [batch(extra)],
                "adds a batch at {} that was not there before",
                extra.describe()
            ));
        }
        let last = self.log.latest().next().filter(|last| (from..to).contains(&last.base));
        if last.is_some_and(|last| new.last().is_none_or(|new| new.last != last.last)) {
            return Some(detail!([], "removes the last batch, so its offsets will be reused"));
        }
        self.remove_superseded(&mut replaced);
        let (key, offset) = replaced.first_key_value()?;
        Some(detail!(
            [offset(*offset), key(Some(key))],
            "removes offset {offset}, the newest record of key {}",
            naming::bytes(Some(key))
        ))
    }

    /// Checks one batch that lost records. Adds the keys that must have a newer record to
    /// `replaced`.
    fn batch_violation(
        &self,
        old: &ShadowBatch,
        kept: Option<&ShadowBatch>,
        replaced: &mut BTreeMap<Bytes, Offset>,
    ) -> Option<String> {
        let header = BatchHeader::parse(&old.bytes).ok()?;
        let outcome = (self.outcome)(old);
        if header.is_control()
            || outcome == TransactionOutcome::Undecided
            || old.last >= self.committed
        {
            return Some(
                "removes a transaction marker or an undecided or uncommitted record".into(),
            );
        }
        let same = |kept: &ShadowBatch| (kept.last, kept.epoch) == (old.last, old.epoch);
        if kept.is_some_and(|kept| !same(kept)) {
            return Some("changes the offsets or the leader epoch".into());
        }
        let may_be_aborted = header.is_transactional() && old.last < self.log_start;
        let is_required = outcome == TransactionOutcome::Visible && !may_be_aborted;
        let remaining = kept.map(records_of).unwrap_or_default();
        let mut remaining = remaining.iter().peekable();
        for record in records_of(old) {
            if let Some(kept) = remaining.next_if(|kept| kept.offset == record.offset) {
                if *kept != record {
                    return Some(format!("changes offset {}", record.offset));
                }
                continue;
            }
            // Records without a key, and aborted ones, may always be removed.
            let Some(key) = record.key.filter(|_| is_required) else { continue };
            if record.value.is_some() || !(self.expired)(old.base) {
                replaced.insert(key, record.offset);
            }
        }
        remaining.next().map(|extra| format!("adds offset {}", extra.offset))
    }

    /// Removes the keys that have a newer committed, visible record.
    fn remove_superseded(&self, replaced: &mut BTreeMap<Bytes, Offset>) {
        let Some(first) = replaced.values().min().copied() else { return };
        for batch in self.log.batches_from(first).take_while(|batch| batch.last < self.committed) {
            if replaced.is_empty() {
                return;
            }
            let is_data = |header: BatchHeader| !header.is_control();
            if !BatchHeader::parse(&batch.bytes).is_ok_and(is_data)
                || (self.outcome)(batch) != TransactionOutcome::Visible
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
    /// Applies a compaction to one replica's log. The removed records are no longer required on
    /// other replicas.
    fn apply_compaction(
        &mut self,
        node: NodeId,
        from: Offset,
        to: Offset,
        new: Vec<ShadowBatch>,
        horizon: Instant,
    ) {
        let replica = self.replicas.entry(node).or_default();
        let mut remaining = new.iter().peekable();
        for old in replica.log.between(from, to) {
            let kept = remaining.next_if(|batch| batch.base == old.base);
            self.committed
                .compacted(old.base, kept.map(|new| new.bytes.clone()).unwrap_or_default());
        }
        for batch in &new {
            self.compactions.versions.insert((batch.base, batch.epoch, batch.digest));
            let header = BatchHeader::parse(&batch.bytes);
            if header.is_ok_and(|header| header.delete_horizon().is_some()) {
                self.compactions.horizons.entry(batch.base).or_insert(horizon);
            }
        }
        let compactions = &self.compactions;
        let created = &self.created;
        let new =
            new.into_iter().map(|batch| compactions.with_original_digest(batch, created)).collect();
        replica.log.replace(from, to, new);
    }
}

impl Checkers {
    /// Checks a broker's compaction of a range of its log.
    pub(super) fn compacted(
        &mut self,
        node: NodeId,
        log: LogId,
        from: Offset,
        to: Offset,
        batches: &[Bytes],
    ) {
        let Some(ShadowName::Partition(id)) = self.name(node, log) else { return };
        let Checkers { partitions, transactions, image, checks, clocks_agree, .. } = self;
        let Some(partition) = partitions.get_mut(&id) else { return };
        let new: Vec<ShadowBatch> = batches.iter().filter_map(ShadowBatch::read).collect();
        let now = checks.now();
        if let Some(replica) = partition.replicas.get(&node)
            && !partition.exempt
        {
            let horizons = &partition.compactions.horizons;
            let expired = |base| horizons.get(&base).is_some_and(|at| !*clocks_agree || *at <= now);
            let rules = Rules {
                log: &replica.log,
                log_start: partition.committed.start(),
                committed: partition.committed.end(),
                outcome: &|batch| transactions.outcome(id, batch),
                expired: &expired,
            };
            let violation = rules.violation(from, to, &new);
            checks.expect(Check::Compaction, violation.is_none(), || {
                let Detail { text, subject } = violation.unwrap_or_default();
                let text = format!("{id}: compaction on {} {text}", naming::server(node));
                Detail { text, subject: subject.server(node).partition(id) }
            });
        }
        let delete_retention =
            image.topic_config(id.topic).map_or(Duration::ZERO, |it| it.delete_retention);
        partition.apply_compaction(node, from, to, new, now + delete_retention);
    }
}
