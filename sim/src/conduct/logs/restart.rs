//! D5: a log that is opened again is what its disk has, up to the first batch that is damaged.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::Offset;
use seedlog::log::{Log, Producer, decode_offset};
use seedlog::machine::{Effect, Effects, FileKey, Survived, SurvivedLog};
use seedlog::record::HEADER_BYTES;
use seedlog::rng::Rng;
use seedlog::time::Now;

use super::history::misplaced;
use super::sessions::{Batch, Sessions};
use super::trial::{Stored, Trial};

/// Where the leader epoch of a batch begins.
const LEADER_EPOCH: usize = 12;

/// How a broker has ended, and what became of its disk. A number is that of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Crash,
    /// The files of leader epochs and producers are damaged.
    BadFiles,
    /// A power loss has torn that batch, and taken the later ones.
    Torn(usize),
    Rotten(usize),
    /// Its base offset, which no checksum covers, is off by so much.
    Moved(usize, i64),
    /// Nor does any cover its leader epoch, which is negative now.
    Unled(usize),
    Shutdown,
    RottenAfterShutdown(usize),
    TornAfterShutdown(usize),
    /// It has the base offset of the batch before it.
    MovedAfterShutdown(usize),
}

impl End {
    /// Whether the log no longer reaches to where it ended at a clean shutdown.
    pub fn breaks_clean_end(self) -> bool {
        matches!(self, End::TornAfterShutdown(_) | End::MovedAfterShutdown(_))
    }
}

/// What a disk has of a log.
#[derive(Clone)]
pub struct Image {
    pub files: BTreeMap<FileKey, Bytes>,
    /// See [`SurvivedLog::headers`].
    headers: Vec<u8>,
    chunks: Vec<Bytes>,
}

impl Image {
    pub fn of(trial: &Trial<'_>, stored: &[Stored]) -> Self {
        let id = trial.own.log().id();
        let keys = [FileKey::LeaderEpochs(id), FileKey::Producers(id), FileKey::LogStart(id)];
        let files = keys.into_iter().filter_map(|key| Some((key, trial.disk.file(key)?.clone())));
        Image::new(files.collect(), stored)
    }

    pub fn new(files: BTreeMap<FileKey, Bytes>, stored: &[Stored]) -> Self {
        let chunks = stored.iter().map(|it| it.bytes.clone()).collect();
        Image { files, headers: Vec::new(), chunks }
    }

    fn survived(self, log: &Log) -> (SurvivedLog, Survived) {
        let (headers, chunks) = (self.headers.into(), self.chunks);
        let own = SurvivedLog { log: log.id(), name: Arc::clone(log.name()), headers, chunks };
        (own, Survived { files: self.files.into_iter().collect(), logs: Vec::new() })
    }

    /// `log`: as it was before.
    pub fn open(self, log: &Log, now: Now, out: &mut Effects) -> Log {
        let (own, files) = self.survived(log);
        Log::recover(log.id(), &own, &files, log.config().clone(), now, out)
    }

    /// Gives how many batches are left whole before the first damaged one.
    pub fn end(&mut self, end: End, log: &Log, stored: &[Stored], rng: &mut Rng) -> usize {
        if matches!(end, End::Shutdown | End::RottenAfterShutdown(_)) || end.breaks_clean_end() {
            self.shut_down(log);
        }
        let whole = self.damage(end, stored, rng);
        // A driver need not read again what has survived for sure, and reads the rest in parts.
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

    fn shut_down(&mut self, log: &Log) {
        let mut out = Effects::new();
        log.checkpoint(&mut out);
        for effect in out.drain() {
            if let Effect::Save { file, value } = effect {
                self.files.insert(file, value);
            }
        }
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

fn flipped(bytes: &Bytes, at: usize) -> Bytes {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1;
    bytes.into()
}

pub fn draw(stored: &[Stored], rng: &mut Rng) -> End {
    let at = rng.index(stored.len());
    // Next to a gap, no log can tell which base offset is wrong.
    let meets = |pair: &[Stored]| pair[0].header.last_offset().next() == pair[1].header.base_offset;
    let around = at.checked_sub(2).and_then(|from| stored.get(from..at + 2));
    match rng.below(14) {
        0 => End::BadFiles,
        1 | 2 => End::Torn(at),
        3 => End::Rotten(at),
        4 if around.is_some_and(|it| it.windows(2).all(meets)) => {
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

pub fn restart(trial: &Trial<'_>, rng: &mut Rng) -> Result<(), String> {
    let end = draw(trial.stored, rng);
    match misjudged(trial, end, rng) {
        Some(what) => Err(format!("that is opened again ({end:?}), and is wrong about {what}")),
        None => Ok(()),
    }
}

fn misjudged(trial: &Trial<'_>, end: End, rng: &mut Rng) -> Option<String> {
    let (old, out) = (trial.own.log(), &mut Effects::new());
    let mut image = Image::of(trial, trial.stored);
    let whole = &trial.stored[..image.end(end, old, trial.stored, rng)];
    // KIP-966: its broker must not pass for one that has all its records, unless it does.
    let (own, files) = image.clone().survived(old);
    if Log::keeps_clean_end(&own, &files) == end.breaks_clean_end() {
        return Some("whether it has lost batches".into());
    } else if end.breaks_clean_end() {
        return None;
    }
    let saved = image.files.get(&FileKey::LogStart(old.id())).and_then(|it| decode_offset(it));
    let first = whole.first().map(|it| it.header.base_offset);
    let start = saved.max(first).unwrap_or_default();
    let log = image.open(old, trial.now, out);
    let cuts = out.as_slice().iter().any(|it| matches!(it, Effect::Truncate { .. }));
    if let End::RottenAfterShutdown(_) = end {
        return (cuts || log.end_offset() != old.end_offset()).then(|| "its end".into());
    }
    let last = whole.last().map_or(Offset::ZERO, |it| it.header.last_offset().next());
    let last = if end == End::Shutdown { old.end_offset() } else { last };
    if (log.start_offset(), log.end_offset()) != (start, last.max(start))
        || cuts != (whole.len() < trial.stored.len() || start > last)
    {
        return Some("its start or its end".into());
    }
    if start > last {
        return None;
    }
    let first = whole.partition_point(|it| it.header.last_offset() < start);
    if !Stored::are_indexed(&whole[first.min(whole.len().saturating_sub(1))..], &log) {
        return Some("its batches".into());
    }
    let batches = whole.iter().map(|it| Batch::read(&it.header, &it.bytes));
    let wrong = Sessions::of(batches, &log, trial.history.may_forget).misjudged(&log);
    wrong.or_else(|| misplaced(&log)).or_else(|| forgotten(trial, end, &log))
}

/// What the log knew of producers whose batches are gone, too, and its files should have kept.
fn forgotten(trial: &Trial<'_>, end: End, log: &Log) -> Option<String> {
    let oldest = trial.now.wall.saturating_sub(log.config().producer_id_expiration);
    let is_silent = |it: &Producer| it.transaction_start.is_none() && it.last_timestamp <= oldest;
    let is_kept = end == End::Crash
        && !trial.history.may_forget
        && log.end_offset() == trial.own.log().end_offset();
    let (id, _) = trial.own.log().producers().iter().find(|(id, old)| {
        let new = log.producers().get(*id);
        if end == End::Shutdown {
            return new.map_or(!is_silent(old), |new| is_silent(old) || !is_same(old, new));
        }
        let newest = |it: &Producer| it.batches().last().map(|batch| batch.base);
        is_kept
            && new.is_none_or(|new| new.epoch <= old.epoch && newest(new) < newest(old))
            && newest(old).is_some()
    })?;
    Some(format!("producer {id}, which it knew before"))
}

pub fn is_same(old: &Producer, new: &Producer) -> bool {
    let facts =
        |it: &Producer| (it.epoch, it.coordinator_epoch, it.transaction_start, it.last_timestamp);
    facts(old) == facts(new) && old.batches() == new.batches()
}
