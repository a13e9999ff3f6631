//! A copy-on-write sequence of stored batches, shared between forks.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::Offset;

/// A stored batch, which may be torn or corrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    /// The base offset at which it was appended, even if the bytes differ.
    pub(super) base: Offset,
    pub(super) bytes: Bytes,
}

/// Batches per segment. A fork copies at most this many on its first append.
const SEGMENT: usize = 64;

/// Sealed segments and an open tail, all shared between forks until one of them writes.
#[derive(Clone, Debug, Default)]
pub(super) struct Batches {
    /// Full segments, oldest first. The first `skip` batches of the first segment are removed.
    sealed: Arc<Vec<Arc<Vec<Stored>>>>,
    skip: usize,
    tail: Arc<Vec<Stored>>,
    /// The total size of the batches in bytes.
    size: usize,
}

impl Batches {
    pub(super) fn size(&self) -> usize {
        self.size
    }

    pub(super) fn push(&mut self, stored: Stored) {
        self.size += stored.bytes.len();
        let tail = Arc::make_mut(&mut self.tail);
        tail.push(stored);
        if tail.len() == SEGMENT {
            Arc::make_mut(&mut self.sealed).push(std::mem::take(&mut self.tail));
        }
    }

    /// Removes the last batch.
    pub(super) fn pop(&mut self) -> Option<Stored> {
        if self.tail.is_empty() {
            self.tail = Arc::make_mut(&mut self.sealed).pop()?;
            if self.sealed.is_empty() && self.skip > 0 {
                Arc::make_mut(&mut self.tail).drain(..self.skip);
                self.skip = 0;
            }
        }
        Arc::make_mut(&mut self.tail).pop().inspect(|last| self.size -= last.bytes.len())
    }

    pub(super) fn last(&self) -> Option<&Stored> {
        self.tail.last().or_else(|| self.sealed.last()?.last())
    }

    fn first(&self) -> Option<&Stored> {
        match self.sealed.first() {
            Some(segment) => segment.get(self.skip),
            None => self.tail.first(),
        }
    }

    /// Removes and returns the leading batches for which `is_gone` is true.
    pub(super) fn pop_front_while(&mut self, is_gone: impl Fn(&Stored) -> bool) -> Vec<Stored> {
        let mut gone = Vec::new();
        while let Some(first) = self.first().filter(|first| is_gone(first)) {
            let first = first.clone();
            self.size -= first.bytes.len();
            gone.push(first);
            if self.sealed.is_empty() {
                Arc::make_mut(&mut self.tail).remove(0);
            } else {
                self.skip += 1;
                if self.skip == self.sealed[0].len() {
                    Arc::make_mut(&mut self.sealed).remove(0);
                    self.skip = 0;
                }
            }
        }
        gone
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Stored> {
        self.sealed
            .iter()
            .flat_map(|segment| segment.iter())
            .skip(self.skip)
            .chain(self.tail.iter())
    }

    /// Returns the batches starting with the first whose base is at least `from`. Bases are
    /// ascending, unless a defect appended after a torn batch.
    pub(super) fn from(&self, from: Offset) -> impl Iterator<Item = &Stored> {
        let begins_by =
            |segment: &Arc<Vec<Stored>>| segment.first().is_some_and(|first| first.base <= from);
        // Nearly every fetch is for the tail.
        let segment = if begins_by(&self.tail) {
            self.sealed.len()
        } else {
            self.sealed.partition_point(begins_by).saturating_sub(1)
        };
        let skip = if segment == 0 { self.skip } else { 0 };
        let mut segments = self.sealed[segment..].iter().chain([&self.tail]);
        let first = &segments.next().expect("the tail is always there")[skip..];
        let first = &first[first.partition_point(|stored| stored.base < from)..];
        first.iter().chain(segments.flat_map(|segment| segment.iter()))
    }

    /// Replaces all batches.
    pub(super) fn replace(&mut self, all: impl IntoIterator<Item = Stored>) {
        *self = Batches::default();
        for stored in all {
            self.push(stored);
        }
    }

    /// Replaces the bytes of the batch at an index.
    pub(super) fn set(&mut self, index: usize, bytes: Bytes) {
        let old = self.iter().nth(index).map_or(0, |stored| stored.bytes.len());
        self.size = self.size - old + bytes.len();
        let mut index = index + self.skip;
        for segment in 0..self.sealed.len() {
            let len = self.sealed[segment].len();
            if index < len {
                let segment = &mut Arc::make_mut(&mut self.sealed)[segment];
                Arc::make_mut(segment)[index].bytes = bytes;
                return;
            }
            index -= len;
        }
        Arc::make_mut(&mut self.tail)[index].bytes = bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(base: i64) -> Stored {
        Stored { base: Offset(base), bytes: Bytes::from_static(b"batch") }
    }

    fn bases(batches: &Batches) -> Vec<i64> {
        batches.iter().map(|stored| stored.base.0).collect()
    }

    #[test]
    fn both_ends_move_across_segment_boundaries() {
        let mut batches = Batches::default();
        (0..200).for_each(|base| batches.push(stored(base)));
        assert_eq!(batches.pop_front_while(|stored| stored.base < Offset(70)).len(), 70);
        assert_eq!(bases(&batches), (70..200).collect::<Vec<_>>());
        for base in (80..200).rev() {
            assert_eq!(batches.pop(), Some(stored(base)));
        }
        assert_eq!(bases(&batches), (70..80).collect::<Vec<_>>());
        assert_eq!(batches.from(Offset(75)).count(), 5);
        assert_eq!(batches.size(), 10 * b"batch".len());
        batches.pop_front_while(|_| true);
        assert_eq!(batches.pop(), None);
        assert_eq!(batches.last(), None);
    }

    #[test]
    fn a_read_starts_at_the_first_batch_at_or_above_the_offset() {
        let mut batches = Batches::default();
        (0..300).for_each(|base| batches.push(stored(base * 2)));
        for from in [0, 1, 126, 127, 128, 129, 255, 256, 598, 599] {
            let first = batches.from(Offset(from)).next().map(|stored| stored.base.0);
            assert_eq!(first, ((from + 1) / 2 * 2 < 600).then_some((from + 1) / 2 * 2), "{from}");
        }
    }

    #[test]
    fn changes_to_a_fork_do_not_affect_the_original() {
        let mut batches = Batches::default();
        (0..100).for_each(|base| batches.push(stored(base)));
        let mut fork = batches.clone();
        fork.set(3, Bytes::from_static(b"rotten"));
        fork.set(99, Bytes::from_static(b"rotten"));
        fork.push(stored(100));
        assert_eq!(bases(&batches), (0..100).collect::<Vec<_>>());
        assert!(batches.iter().all(|stored| stored.bytes == b"batch"[..]));
        assert_eq!(fork.iter().filter(|stored| stored.bytes == b"rotten"[..]).count(), 2);
    }
}
