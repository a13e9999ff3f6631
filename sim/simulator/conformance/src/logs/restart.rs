//! Conformance check D5: a reopened log contains what is on its disk, up to the first corrupt
//! batch.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::ids::{LeaderEpoch, LogPoint, Offset};
use seedlog::log::{Epochs, Log, Producer, Producers, decode_offset};
use seedlog::machine::{Effect, Effects, FileKey, Survived, SurvivedLog};
use seedlog::record::HEADER_BYTES;
use seedlog::rng::Rng;
use seedlog::time::Now;

use super::model::Write;
use super::modeled::{ModeledReplica, remembers};
use super::probe::{Probe, Stored};
use crate::context::expect;

/// The byte position of a batch's leader epoch.
const LEADER_EPOCH: usize = 12;

/// How a broker stopped, and what happened to its disk. A `usize` is the index of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Crash,
    /// The leader epoch and producer snapshot files are corrupt.
    BadFiles,
    /// A power loss tore this batch and lost the later ones.
    Torn(usize),
    Rotten(usize),
    /// The batch's base offset, which the checksum does not cover, is off by this amount.
    Moved(usize, i64),
    /// The batch's leader epoch, which the checksum does not cover either, is negative.
    Unled(usize),
    Shutdown,
    RottenAfterShutdown(usize),
    TornAfterShutdown(usize),
    /// The batch has the base offset of the previous batch.
    MovedAfterShutdown(usize),
}

impl End {
    /// Returns whether the log is shorter than it was at the clean shutdown.
    pub fn breaks_clean_end(self) -> bool {
        matches!(self, End::TornAfterShutdown(_) | End::MovedAfterShutdown(_))
    }
}

/// The on-disk content of a log.
#[derive(Clone)]
pub struct Image {
    pub files: BTreeMap<FileKey, Bytes>,
    /// See [`SurvivedLog::headers`].
    headers: Vec<u8>,
    chunks: Vec<Bytes>,
}

impl Image {
    pub fn of(probe: &Probe<'_>, stored: &[Stored]) -> Self {
        let id = probe.replica.log().id();
        let keys = [FileKey::LeaderEpochs(id), FileKey::Producers(id), FileKey::LogStart(id)];
        let files = keys.into_iter().filter_map(|key| Some((key, probe.disk.file(key)?.clone())));
        Image::new(files.collect_tree(), stored)
    }

    pub fn new(files: BTreeMap<FileKey, Bytes>, stored: &[Stored]) -> Self {
        let chunks = stored.iter().map(|it| it.bytes.clone()).collect();
        Image { files, headers: Vec::new(), chunks }
    }

    fn disk_state(self, log: &Log) -> (SurvivedLog, Survived) {
        let headers = self.headers.into();
        let chunks = self.chunks;
        let on_disk = SurvivedLog { log: log.id(), name: Arc::clone(log.name()), headers, chunks };
        (on_disk, Survived { files: self.files.into_iter().collect(), logs: Vec::new() })
    }

    /// Recovers a log from this image. `log` is the log before the restart.
    pub fn open(self, log: &Log, now: Now, out: &mut Effects) -> Log {
        let (on_disk, files) = self.disk_state(log);
        Log::recover(log.id(), &on_disk, &files, log.config().clone(), now, out)
    }

    /// Applies `end` to the image. Returns the number of intact batches before the first corrupt
    /// one.
    pub fn end(&mut self, end: End, log: &Log, stored: &[Stored], rng: &mut Rng) -> usize {
        if matches!(end, End::Shutdown | End::RottenAfterShutdown(_)) || end.breaks_clean_end() {
            self.shut_down(log);
        }
        let whole = self.damage(end, stored, rng);
        // A driver may skip rereading data that is known to be intact, and reads the rest in
        // chunks.
        if rng.chance(1, 2) {
            let sure = if let End::Moved(..) = end { 0 } else { rng.index(whole + 1) };
            for (Stored { header, .. }, bytes) in stored.iter().zip(self.chunks.drain(..sure)) {
                let length = if header.is_control() { bytes.len() } else { HEADER_BYTES };
                self.headers.extend_from_slice(&bytes[..length]);
            }
            let parts = self.chunks.chunks(1 + rng.index(4));
            self.chunks = parts.map(|part| part.concat().into()).collect();
        }
        whole
    }

    pub fn snapshot(&self, log: &Log) -> Option<(LogPoint, Producers)> {
        Producers::decode(self.files.get(&FileKey::Producers(log.id()))?)
    }

    /// Applies the file operations in `effects`.
    pub fn write(&mut self, effects: &[Effect]) {
        for effect in effects {
            if let Effect::Save { file, value } = effect {
                self.files.insert(*file, value.clone());
            } else if let Effect::Delete { file } = effect {
                self.files.remove(file);
            }
        }
    }

    fn shut_down(&mut self, log: &Log) {
        let mut out = Effects::new();
        log.checkpoint(&mut out);
        self.write(out.as_slice());
        self.files.insert(FileKey::CleanShutdown, Bytes::from_static(b"0"));
    }

    fn damage(&mut self, end: End, stored: &[Stored], rng: &mut Rng) -> usize {
        match end {
            End::Crash | End::Shutdown => {}
            End::BadFiles => {
                let is_start = |key: &FileKey| matches!(key, FileKey::LogStart(_));
                for (_, file) in self.files.iter_mut().filter(|(key, _)| !is_start(key)) {
                    *file = flipped(file, rng.index(file.len()));
                }
            }
            End::Torn(at) | End::TornAfterShutdown(at) => {
                self.chunks.truncate(at + 1);
                self.chunks[at].truncate(1 + rng.index(stored[at].bytes.len() - 1));
                return at;
            }
            End::Rotten(at) | End::RottenAfterShutdown(at) => {
                self.chunks[at] = flipped(&self.chunks[at], self.chunks[at].len() - 1);
                return at;
            }
            End::Moved(at, by) => {
                let base = (stored[at].header.base_offset + by).0.to_be_bytes();
                self.chunks[at] = [&base[..], &stored[at].bytes[base.len()..]].concat().into();
                return at;
            }
            End::MovedAfterShutdown(at) => {
                let by = stored[at - 1].header.base_offset - stored[at].header.base_offset;
                return self.damage(End::Moved(at, by), stored, rng);
            }
            End::Unled(at) => {
                let mut bytes = stored[at].bytes.to_vec();
                bytes[LEADER_EPOCH] |= 0x80;
                self.chunks[at] = bytes.into();
                return at;
            }
        }
        stored.len()
    }
}

pub fn flipped(bytes: &Bytes, at: usize) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1;
    bytes.into()
}

pub fn draw(stored: &[Stored], rng: &mut Rng) -> End {
    let at = rng.index(stored.len());
    // Next to a gap, a log cannot determine which base offset is wrong.
    let is_adjacent =
        |pair: &[Stored]| pair[0].header.last_offset().next() == pair[1].header.base_offset;
    let around = at.checked_sub(2).and_then(|from| stored.get(from..at + 2));
    match rng.below(14) {
        0 => End::BadFiles,
        1 | 2 => End::Torn(at),
        3 => End::Rotten(at),
        4 if around.is_some_and(|it| it.windows(2).all(is_adjacent)) => {
            End::Moved(at, if rng.chance(1, 2) { 1 } else { -1 })
        }
        5 | 6 => End::Shutdown,
        7 => End::RottenAfterShutdown(at),
        8 => End::TornAfterShutdown(at),
        9 => End::Unled(at),
        10 if at > 0 => End::MovedAfterShutdown(at),
        _ => End::Crash,
    }
}

/// Reopens a log with these files after `end`. Returns `None` if the model does not cover the
/// result.
pub fn open(
    modeled: &mut ModeledReplica,
    image: &mut Image,
    end: End,
    now: Now,
    out: &mut Effects,
    rng: &mut Rng,
) -> Result<Option<Log>, String> {
    let old = &modeled.replica.log().clone();
    let model = &mut modeled.model;
    if model.batches.is_empty() && model.start < model.end {
        return Ok(None);
    }
    *image = Image::new(std::mem::take(&mut image.files), &model.batches);
    let whole = image.end(end, old, &model.batches, rng);
    // KIP-966: the broker must report a complete log only if it has all its records.
    let (on_disk, files) = image.clone().disk_state(old);
    let is_reported = Log::keeps_clean_end(&on_disk, &files) != end.breaks_clean_end();
    expect(is_reported, "its detection of lost batches")?;
    if end.breaks_clean_end() {
        return Ok(None);
    }
    let log = image.clone().open(old, now, out);
    image.files.remove(&FileKey::CleanShutdown);
    if let End::RottenAfterShutdown(_) = end {
        let cuts = out.as_slice().iter().any(|it| matches!(it, Effect::Truncate { .. }));
        return expect(!cuts && log.end_offset() == old.end_offset(), "its end offset")
            .map(|()| None);
    }
    let saved = image.files.get(&FileKey::LogStart(old.id())).and_then(|it| decode_offset(it));
    // An epoch may decrease after a deleted batch, but not after one whose deletion was lost.
    let decreases = |pair: &[Stored]| {
        let before = &pair[0].header;
        let batch = &pair[1].header;
        before.leader_epoch > batch.leader_epoch && Some(before.last_offset()) >= saved
    };
    let whole = model.batches[..whole].windows(2).position(decreases).unwrap_or(whole);
    let is_cut = model.batches.drain(whole..).len() > 0;
    let last = model.last().map(|it| it.last_offset().next());
    if is_cut {
        model.writes.push(Write::Truncate(last.unwrap_or_default()));
    }
    let start = saved.max(model.first().map(|it| it.base_offset)).unwrap_or_default();
    let last = if end == End::Shutdown { model.end } else { last.unwrap_or(start) };
    // The batches determine the epochs, except for those that start in a gap or in a deleted batch.
    let saved = image.files.get(&FileKey::LeaderEpochs(old.id())).and_then(|it| Epochs::decode(it));
    let has_epochs = saved.is_some_and(|saved| saved.entries() == model.epochs)
        && model.first().is_none_or(|first| first.last_offset() >= start);
    let snapshot = image.snapshot(old);
    // The log had been reset, and the batches date from before the reset.
    let reset = LogPoint { epoch: LeaderEpoch::NONE, offset: start };
    let is_undone = snapshot.as_ref().is_some_and(|(at, _)| *at == reset);
    let is_old = |first: &Stored| first.header.last_offset() < start;
    let is_clean_cut = model.since(start).first().is_some_and(|it| it.header.base_offset >= start);
    if is_undone && model.batches.first().is_some_and(is_old) && !is_clean_cut {
        model.reset(start, !log.producers().is_empty());
    } else {
        let saved_at = snapshot.as_ref().map(|(at, _)| at.offset);
        model.open(start, last, saved_at, !log.producers().is_empty(), &old.config().topic);
    }
    if !has_epochs {
        let is_within = |it: &&LogPoint| it.offset == start || (start..last).contains(&it.offset);
        model.epochs = log.epochs().entries().iter().filter(is_within).copied().collect();
    }
    modeled.compare(&log, out.as_slice())?;
    if log.batch_count() == 0 && !modeled.may_forget {
        let saved = snapshot.filter(|(at, _)| at.offset >= start).unwrap_or_default().1;
        expect(remembers(&saved, log.producers(), start), "its saved producer state")?;
    }
    forgotten(modeled, end, &log, now).map_or(Ok(Some(log)), Err)
}

/// Describes producer state that the log lost in the restart, including the state for deleted
/// batches that its files should have kept.
fn forgotten(modeled: &ModeledReplica, end: End, log: &Log, now: Now) -> Option<String> {
    let oldest = now.wall.saturating_sub(log.config().producer_id_expiration);
    let is_silent = |it: &Producer| it.transaction_start.is_none() && it.last_timestamp <= oldest;
    let old = modeled.replica.log();
    let is_kept = end == End::Crash && !modeled.may_forget && log.end_offset() == old.end_offset();
    if is_kept && !modeled.has_gaps && !remembers(old.producers(), log.producers(), Offset::MAX) {
        return Some("the batches and transactions of its earlier producers".into());
    }
    let (id, _) = old.producers().iter().find(|(id, old)| {
        let new = log.producers().get(*id);
        if end == End::Shutdown {
            return new.map_or(!is_silent(old), |new| is_silent(old) || !is_same(old, new));
        }
        let newest = |it: &Producer| it.batches().last().map(|batch| batch.base);
        is_kept
            && new.is_none_or(|new| new.epoch <= old.epoch && newest(new) < newest(old))
            && newest(old).is_some()
    })?;
    Some(format!("the state of producer {id}, which it had before the restart"))
}

pub fn is_same(old: &Producer, new: &Producer) -> bool {
    let fields =
        |it: &Producer| (it.epoch, it.coordinator_epoch, it.transaction_start, it.last_timestamp);
    fields(old) == fields(new) && old.batches() == new.batches()
}
