//! Conformance check D5: compaction keeps the newest record of each key, and the batches that
//! restarts and replicas depend on.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::config::{CleanupPolicy, TopicConfig};
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::log::Log;
use seedlog::machine::{Effect, Effects};
use seedlog::record::{self, BatchHeader, Compression, Record};
use seedlog::rng::Rng;
use seedlog::time::Now;
use seedlog_invariants::codecs::CODECS;

use super::history::misplaced;
use super::probe::{Probe, Stored};
use super::restart::{Image, flipped};
use super::retention::active;

/// Compacts a clone of the log, and again after its tombstones have expired.
pub fn compact(probe: &Probe<'_>, rng: &mut Rng) -> Result<(), String> {
    let mut now = probe.now;
    let mut stored = probe.stored.to_vec();
    let topic = TopicConfig::clone(&probe.replica.log().config().topic);
    let topic = Arc::new(TopicConfig { cleanup_policy: CleanupPolicy::Compact, ..topic });
    loop {
        let mut log =
            Image::of(probe, &stored).open(probe.replica.log(), probe.now, &mut Effects::new());
        log.set_topic_config(Arc::clone(&topic));
        let committed = probe.replica.high_watermark().clamp(log.start_offset(), log.end_offset());
        let end = whole_below(&stored, active(&log).min(log.last_stable_offset(committed)));
        if end <= log.start_offset() || !Stored::are_indexed(&stored, &log) {
            return Ok(());
        }
        let mismatch = miscompacted(&mut log, committed, end, &mut stored, now, rng);
        if let Some(message) = mismatch {
            return Err(format!(
                "was compacted up to offset {end}, and then differed from the model in {message}"
            ));
        }
        if now != probe.now || stored.iter().all(|it| it.header.delete_horizon().is_none()) {
            return Ok(());
        }
        now.wall = now.wall.saturating_add(topic.delete_retention);
        if now == probe.now {
            return Ok(());
        }
    }
}

/// Returns the end of a compaction that must not pass `offset`. A batch that spans the offset is
/// not compacted.
pub fn whole_below(stored: &[Stored], offset: Offset) -> Offset {
    let reaching = stored.iter().filter(|it| it.header.last_offset() >= offset);
    reaching.map(|it| it.header.base_offset).fold(offset, Offset::min)
}

/// Compacts a log, which must reach `end`, and describes any difference from the model.
pub fn miscompacted(
    log: &mut Log,
    committed: Offset,
    end: Offset,
    stored: &mut Vec<Stored>,
    now: Now,
    rng: &mut Rng,
) -> Option<String> {
    if let mismatch @ Some(_) = check_interference(log.clone(), committed, stored, now, rng) {
        return mismatch;
    }
    let old = stored.clone();
    drive(log, committed, stored, now, rng);
    // Compacted data must not be read again.
    log.compact(committed, &mut Effects::new());
    match Stored::are_indexed(stored, log) && !log.is_compacting() {
        true => find_mismatch(log, &old, stored, end, now).or_else(|| misplaced(log)),
        false => Some("its batches".into()),
    }
}

/// Checks that a compaction continues only with the exact batches that it requested, and that only
/// one runs at a time.
fn check_interference(
    mut log: Log,
    committed: Offset,
    stored: &[Stored],
    now: Now,
    rng: &mut Rng,
) -> Option<String> {
    let first = stored.iter().find(|it| it.header.last_offset() >= log.start_offset())?;
    let from = first.header.base_offset;
    let epoch = first.header.leader_epoch;
    let kind = rng.below(6);
    let out = &mut Effects::new();
    // KAFKA-10778: nothing is written after a failed write.
    let is_lost = kind == 0 && rng.chance(1, 2);
    if is_lost {
        log.lost();
    }
    log.compact(committed, &mut Effects::new());
    let was_compacting = log.is_compacting() && !is_lost;
    match kind {
        0 => log.compact(committed, out),
        1 => log.loaded(now, from.next(), std::slice::from_ref(&first.bytes), out),
        2 => log.loaded(now, from, &[flipped(&first.bytes, first.bytes.len() - 1)], out),
        3 => log.loaded(
            now,
            from,
            &[record::stamp(&first.bytes, from, LeaderEpoch(epoch.0 + 1))],
            out,
        ),
        4 => log.loaded(now, from, &[], out),
        _ => {
            log.truncate(log.end_offset() + -1, out);
        }
    }
    let loads = out.as_slice().iter().any(|it| matches!(it, Effect::Load { .. }));
    let is_right = !loads && log.is_compacting() == (was_compacting && kind < 2);
    (!is_right).then(|| "its handling of an interrupted compaction".into())
}

/// Acts as the disk for a compaction, and returns the batches in chunks of random size.
fn drive(log: &mut Log, committed: Offset, stored: &mut Vec<Stored>, now: Now, rng: &mut Rng) {
    let mut out = Effects::new();
    log.compact(committed, &mut out);
    // Each of the two passes consumes at least one batch per chunk.
    for _ in 0..=2 * stored.len() {
        for effect in std::mem::take(&mut out).drain() {
            let at = |offset: Offset| stored.partition_point(|it| it.header.base_offset < offset);
            if let Effect::Rewrite { from, to, batches, .. } = effect {
                let range = at(from)..at(to);
                stored.splice(range, batches.iter().filter_map(Stored::of));
            } else if let Effect::Load { from, .. } = effect {
                let part = stored[at(from)..].iter().take(1 + rng.index(2 * stored.len()));
                let chunks: Vec<Bytes> = part.map(|it| it.bytes.clone()).collect();
                log.loaded(now, from, &chunks, &mut out);
            }
        }
    }
}

fn records_of(batch: &Stored) -> Vec<Record> {
    let plain = record::open_batch(&batch.bytes, Some(CODECS));
    plain.and_then(|plain| record::records(&plain)).unwrap_or_default()
}

fn is_aborted(header: &BatchHeader, log: &Log) -> bool {
    header.is_transactional()
        && log.aborted(Offset::ZERO, Offset::MAX).any(|it| {
            it.producer_id == header.producer_id
                && (it.first..it.last).contains(&header.base_offset)
        })
}

fn find_mismatch(
    log: &Log,
    old: &[Stored],
    new: &[Stored],
    end: Offset,
    now: Now,
) -> Option<String> {
    let is_cleaned = |it: &Stored| it.header.base_offset < end && !it.header.is_control();
    let counts = |it: &Stored| is_cleaned(it) && !is_aborted(&it.header, log);
    let all: Vec<Vec<Record>> =
        old.iter().map(|it| if counts(it) { records_of(it) } else { Vec::new() }).collect();
    let newest: BTreeMap<&Bytes, Offset> =
        all.iter().flatten().filter_map(|it| Some((it.key.as_ref()?, it.offset))).collect_tree();
    let mut new = new.iter().peekable();
    let (_, invalid) = old.iter().enumerate().find(|(number, batch)| {
        let header = &batch.header;
        let left = new.next_if(|it| it.header.base_offset == header.base_offset);
        if !is_cleaned(batch) {
            return left.is_none_or(|left| left.bytes != batch.bytes);
        }
        // KIP-534.
        let is_expired = header.delete_horizon().is_some_and(|horizon| horizon <= now.wall);
        let stays = |it: &&Record| {
            it.key.as_ref().is_some_and(|key| newest[key] == it.offset)
                && (it.value.is_some() || !is_expired)
        };
        let kept: Vec<Record> = all[*number].iter().filter(stays).cloned().collect();
        let Some(left) = left else {
            return !kept.is_empty() || is_needed(log, old, *number, end);
        };
        let horizon = now.wall.saturating_add(log.config().topic.delete_retention);
        let horizon = kept.iter().any(|it| it.value.is_none()).then_some(horizon);
        let has_horizon = left.header.delete_horizon() == header.delete_horizon().or(horizon);
        let compression = if kept.is_empty() { Compression::None } else { header.compression() };
        let is_compressed = left.header.compression() == compression;
        let is_excess = kept.is_empty()
            && header.base_offset > log.start_offset()
            && !is_needed(log, old, *number, end);
        is_excess || !has_horizon || !is_compressed || records_of(left) != kept
    })?;
    Some(format!("the batch at offset {}", invalid.header.base_offset))
}

/// Returns whether a restart or a replica needs a batch to find the start of the log or of a leader
/// epoch, the end of a gap, or a producer's next sequence number.
fn is_needed(log: &Log, all: &[Stored], number: usize, end: Offset) -> bool {
    let header = &all[number].header;
    let newest = log.producers().get(header.producer_id).and_then(|it| it.batches().last());
    number == 0
        || all.get(number + 1).is_none_or(|next| next.header.base_offset >= end)
        || all[number - 1].header.leader_epoch != header.leader_epoch
        || newest.is_some_and(|newest| newest.base == header.base_offset)
}
