//! A reference model of a log as plain lists, with the writes that each change requires.

use bytes::Bytes;
use seedlog::config::{CleanupPolicy, TopicConfig};
use seedlog::ids::{LeaderEpoch, LogPoint, Offset};
use seedlog::log::Log;
use seedlog::machine::{Effect, FileKey};
use seedlog::record::BatchHeader;
use seedlog::time::{Timestamp, millis};

use super::Stored;

/// A disk effect, without file contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    Epochs,
    Start,
    Producers,
    NoProducers,
    Flush(LogPoint),
    Roll,
    Append(Bytes),
    Truncate(Offset),
    Trim(Offset),
}

impl Write {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other effects do not write to a log")]
    pub fn of(effect: &Effect) -> Option<Write> {
        Some(match effect {
            Effect::Save { file: FileKey::LeaderEpochs(_), .. } => Write::Epochs,
            Effect::Save { file: FileKey::LogStart(_), .. } => Write::Start,
            Effect::Save { .. } => Write::Producers,
            Effect::Delete { .. } => Write::NoProducers,
            Effect::Flush { upto: end, .. } => Write::Flush(*end),
            Effect::Roll { .. } => Write::Roll,
            Effect::Append { batch, .. } => Write::Append(batch.clone()),
            Effect::Truncate { to, .. } => Write::Truncate(*to),
            Effect::Trim { to, .. } => Write::Trim(*to),
            _ => return None,
        })
    }
}

#[derive(Clone, Default)]
pub struct Model {
    pub batches: Vec<Stored>,
    pub start: Offset,
    pub end: Offset,
    pub flushed: Offset,
    pub flush_requested: Offset,
    /// The start offset of each epoch and of each segment.
    pub epochs: Vec<LogPoint>,
    pub segments: Vec<Offset>,
    /// The expected writes since the last comparison.
    pub writes: Vec<Write>,
}

impl Model {
    pub fn at(offset: Offset) -> Self {
        let start = offset;
        let end = offset;
        let flushed = offset;
        let flush_requested = offset;
        Model { start, end, flushed, flush_requested, segments: vec![offset], ..Model::default() }
    }

    pub fn first(&self) -> Option<BatchHeader> {
        self.batches.first().map(|it| it.header)
    }

    pub fn last(&self) -> Option<BatchHeader> {
        self.batches.last().map(|it| it.header)
    }

    /// Returns the batch that contains `offset` and all later ones.
    pub fn since(&self, offset: Offset) -> &[Stored] {
        &self.batches[self.batches.partition_point(|it| it.header.last_offset() < offset)..]
    }

    /// Returns the batches that start in `from..to`.
    pub fn between(&self, from: Offset, to: Offset) -> &[Stored] {
        let at = |offset| self.batches.partition_point(|it| it.header.base_offset < offset);
        &self.batches[at(from)..at(to)]
    }

    pub fn active(&self) -> Offset {
        self.segments[self.segments.len() - 1]
    }

    /// Returns whether the active segment may still count batches that were removed.
    pub fn is_active_trimmed(&self) -> bool {
        self.first().is_some_and(|first| first.base_offset > self.active())
    }

    pub fn is_full(&self, next: &BatchHeader, topic: &TopicConfig) -> bool {
        let within = self.between(self.active(), next.base_offset.max(self.active()));
        within.first().is_some_and(|first| {
            size(within) + u64::from(next.length) + 12 > u64::from(topic.segment_bytes)
                || next.max_timestamp.0 - first.header.max_timestamp.0 > millis(topic.segment_age)
                || next.last_offset() - self.active() >= i64::from(topic.segment_records)
        })
    }

    /// Starts a leader epoch (KIP-101). It replaces any epoch without records.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch, offset: Offset) {
        if self.epochs.last().is_none_or(|last| last.epoch != epoch) {
            self.epochs.retain(|it| it.epoch < epoch && it.offset < offset);
            self.epochs.push(LogPoint { epoch, offset });
            self.writes.push(Write::Epochs);
        }
    }

    pub fn flush(&mut self) {
        match self.last() {
            None => self.flushed = self.end,
            Some(last) if self.flushed < self.end => {
                self.flush_requested = self.end;
                let end = LogPoint { epoch: last.leader_epoch, offset: self.end };
                self.writes.push(Write::Flush(end));
            }
            Some(_) => {}
        }
    }

    pub fn roll(&mut self, has_producers: bool) {
        self.flush();
        if has_producers {
            self.writes.push(Write::Producers);
        }
        self.writes.push(Write::Roll);
        self.segments.push(self.end);
    }

    pub fn append(&mut self, batch: Stored, topic: &TopicConfig) {
        self.end = batch.header.last_offset().next();
        self.writes.push(Write::Append(batch.bytes.clone()));
        self.batches.push(batch);
        if self.end - self.flush_requested >= topic.flush_messages {
            self.flush();
        }
    }

    /// Moves an empty log back to `base`, so that it can accept the whole batch that contains its
    /// start offset.
    pub fn rewind(&mut self, base: Offset) {
        self.end = base;
        self.flushed = base;
        self.flush_requested = base;
        self.segments = vec![base];
    }

    /// Truncates the log. Here and below, `has_producers` refers to the state after the change.
    pub fn truncate(&mut self, to: Offset, has_producers: bool) {
        if to >= self.end {
            return self.end_epochs(to);
        }
        let to = to.max(self.start);
        let cut = self.since(to).first().map_or(to, |it| it.header.base_offset.min(to));
        self.batches.truncate(self.between(Offset::ZERO, cut).len());
        self.segments.retain(|base| *base < cut);
        if self.batches.is_empty() {
            self.segments = vec![cut];
        }
        if cut < self.start {
            self.writes.push(Write::Start);
        }
        for offset in [&mut self.start, &mut self.end, &mut self.flushed, &mut self.flush_requested]
        {
            *offset = cut.min(*offset);
        }
        self.end_epochs(cut);
        let snapshot = if has_producers { Write::Producers } else { Write::NoProducers };
        self.writes.extend([snapshot, Write::Truncate(cut)]);
    }

    fn end_epochs(&mut self, end: Offset) {
        let changes = self.epochs.last().is_some_and(|last| last.offset >= end);
        self.epochs.retain(|it| it.offset < end);
        if changes {
            self.writes.push(Write::Epochs);
        }
    }

    pub fn trim(&mut self, to: Offset) {
        if to.min(self.end) > self.start {
            self.start = to.min(self.end);
            let changes = self.trim_epochs();
            if changes {
                self.writes.push(Write::Epochs);
            }
            self.writes.push(Write::Start);
            self.remove_deleted();
        }
    }

    /// Applies retention. Whole segments are deleted, oldest first, if they are committed and
    /// exceed the time or size limit. `log` provides the config and the segment timestamps.
    pub fn retain(&mut self, log: &Log, now: Timestamp, committed: Offset) {
        let TopicConfig { cleanup_policy, retention, retention_bytes, .. } = *log.config().topic;
        let ends = log.segments().skip(1).map(|next| next.base).chain([self.end]);
        let gone = log.segments().zip(ends).take_while(|(segment, end)| {
            let newest = Some(segment.max_timestamp).filter(|it| *it != Timestamp::NONE);
            let is_old = |(time, newest)| newest < now.saturating_sub(time);
            let is_excess = |limit| size(self.since(*end)) >= limit;
            matches!(cleanup_policy, CleanupPolicy::Delete | CleanupPolicy::CompactDelete)
                && *end <= committed
                && !self.between(segment.base, *end).is_empty()
                && (retention.zip(newest).is_some_and(is_old)
                    || retention_bytes.is_some_and(is_excess))
        });
        let start = gone.last().map_or(Offset::ZERO, |(_, end)| end);
        self.trim(start);
    }

    fn trim_epochs(&mut self) -> bool {
        let changes = self.epochs.first().is_some_and(|first| first.offset < self.start);
        if let Some(first) = self.epochs.iter().rposition(|it| it.offset <= self.start) {
            self.epochs.drain(..first);
            self.epochs[0].offset = self.start;
        }
        changes
    }

    /// Removes the batches below the start offset. The last batch stays, because it marks the log
    /// end.
    fn remove_deleted(&mut self) {
        let gone = self.batches.len().saturating_sub(self.since(self.start).len().max(1));
        if gone > 0 {
            self.batches.drain(..gone);
            let base = self.batches[0].header.base_offset;
            self.writes.extend([Write::Producers, Write::Trim(base)]);
            self.drop_empty_segments();
        }
    }

    pub fn drop_empty_segments(&mut self) {
        let sealed = self.segments.windows(2).filter(|it| !self.between(it[0], it[1]).is_empty());
        self.segments = sealed.map(|it| it[0]).chain([self.active()]).collect();
    }

    /// Resets the log to `to`. The write order ensures that a crash cannot leave the new start
    /// offset without its producer state.
    pub fn reset(&mut self, to: Offset, has_producers: bool) {
        let mut writes = std::mem::take(&mut self.writes);
        if has_producers {
            writes.push(Write::Producers);
        }
        writes.extend([Write::Start, Write::Epochs]);
        if !has_producers {
            writes.push(Write::NoProducers);
        }
        writes.push(Write::Truncate(Offset::ZERO));
        *self = Model { writes, ..Model::at(to) };
    }

    /// Opens the log with the batches found at startup. `snapshot` is the offset of the producer
    /// snapshot.
    pub fn open(
        &mut self,
        start: Offset,
        end: Offset,
        snapshot: Option<Offset>,
        has_producers: bool,
        topic: &TopicConfig,
    ) {
        if start > end {
            return self.reset(start, has_producers);
        }
        self.start = start;
        self.end = end;
        self.flushed = Offset::ZERO;
        self.flush_requested = Offset::ZERO;
        self.segments = vec![self.first().map_or(start, |first| first.base_offset)];
        for number in 1..self.batches.len() {
            if self.is_full(&self.batches[number].header, topic) {
                self.segments.push(self.batches[number - 1].header.last_offset().next());
            }
        }
        self.epochs.retain(|it| it.offset < end);
        self.trim_epochs();
        if snapshot > Some(end) {
            self.writes.push(Write::Producers);
        }
        self.remove_deleted();
        self.flush();
    }
}

pub fn size(batches: &[Stored]) -> u64 {
    batches.iter().map(|it| u64::from(it.header.length) + 12).sum()
}
