//! The polled records of one assigned partition, and their progress.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::app::processor::State;
use crate::ids::Offset;
use crate::op::ConsumedRecord;
use crate::time::{Instant, earliest};

/// The state of a partition from its assignment until it is revoked or lost.
#[derive(Clone, Debug)]
pub(super) struct PartitionState {
    /// A number that changes with each assignment and rewind. Outcomes with an older number are
    /// ignored.
    pub ownership: u64,
    /// The polled records in offset order, starting at the first unfinished one. With exactly-once
    /// delivery, finished records stay until their transaction commits.
    pub entries: VecDeque<Entry>,
    /// The offset of the first polled record.
    pub start: Option<Offset>,
    /// All records below this offset are done.
    pub done: Option<Offset>,
    /// The group's committed offset, as last committed or fetched by this application.
    pub committed: Option<Offset>,
    /// The processor's key-value state for this partition.
    pub local: State,
    /// The open transaction's changes to a state that has no changelog. Each change holds the
    /// record's offset, the key and the old value.
    pub undo: Vec<(Offset, Bytes, Option<Bytes>)>,
    /// Whether the state is restored from the changelog.
    pub restored: bool,
    pub right: WriteAccess,
}

/// Whether the application may write to the external store for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteAccess {
    /// There is no external store.
    Free,
    /// A token must be claimed before any record is processed.
    Needed,
    /// Writes are allowed with this fencing token.
    Held(i64),
}

/// A polled record.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub record: ConsumedRecord,
    pub attempts: u32,
    pub work: Work,
}

/// The processing status of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Waiting {
        not_before: Instant,
    },
    /// Waiting for a response from the external store.
    Calling,
    /// Processed, but `pending` emitted records are not acknowledged yet.
    Sending {
        pending: usize,
    },
    Done,
}

/// Which earlier records of the partition a record must wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// Records do not wait for each other.
    Free,
    /// A record with a key waits until earlier records with that key are done.
    Key,
    /// A record waits until all earlier records are processed, so that a transaction handles them
    /// in order.
    Transaction,
}

impl PartitionState {
    pub fn new(ownership: u64, right: WriteAccess, restored: bool) -> Self {
        PartitionState {
            ownership,
            entries: VecDeque::new(),
            start: None,
            done: None,
            committed: None,
            local: State::new(),
            undo: Vec::new(),
            restored,
            right,
        }
    }

    /// Adds a polled record. If its offset is not above the last one, the log was truncated below
    /// what the consumer had read (KIP-320), and the record replaces the lost ones.
    pub fn push(&mut self, record: ConsumedRecord) {
        while self.entries.back().is_some_and(|entry| entry.record.offset >= record.offset) {
            self.entries.pop_back();
        }
        self.done = self.done.map(|done| done.min(record.offset));
        self.start.get_or_insert(record.offset);
        let work = Work::Waiting { not_before: Instant::ZERO };
        self.entries.push_back(Entry { record, attempts: 0, work });
    }

    pub fn find(&mut self, offset: Offset) -> Option<&mut Entry> {
        let index = self.entries.binary_search_by_key(&offset, |entry| entry.record.offset).ok()?;
        self.entries.get_mut(index)
    }

    /// Returns the offset after the last polled record.
    pub fn end(&self) -> Option<Offset> {
        self.entries.back().map(|entry| entry.record.offset.next()).or(self.done)
    }

    /// Removes the finished records at the front, and moves `done` to the offset after them.
    pub fn settle(&mut self) {
        self.undo.clear();
        while self.entries.front().is_some_and(|entry| entry.work == Work::Done) {
            let entry = self.entries.pop_front().expect("the queue is not empty");
            self.done = Some(entry.record.offset.next());
        }
    }

    /// Undoes the state changes of the records at or after `committed`, or of all records if it is
    /// `None`.
    pub fn undo_from(&mut self, committed: Option<Offset>) {
        while let Some((_, key, before)) =
            self.undo.pop_if(|(offset, _, _)| committed.is_none_or(|at| *offset >= at))
        {
            match before {
                Some(value) => {
                    self.local.insert(key, value);
                }
                None => {
                    self.local.remove(&key);
                }
            }
        }
        self.undo.clear();
    }

    /// Returns the number of records in progress.
    pub fn busy(&self) -> usize {
        let is_busy = |work| matches!(work, Work::Sending { .. } | Work::Calling);
        self.entries.iter().filter(|entry| is_busy(entry.work)).count()
    }

    /// Returns whether any record is waiting to be processed.
    pub fn has_waiting(&self) -> bool {
        self.entries.iter().any(|entry| matches!(entry.work, Work::Waiting { .. }))
    }

    /// Returns the offset after the last started record, or `None` if all records are waiting.
    pub fn begun(&self) -> Option<Offset> {
        let is_begun = |entry: &&Entry| !matches!(entry.work, Work::Waiting { .. });
        self.entries.iter().rev().find(is_begun).map(|entry| entry.record.offset.next())
    }

    /// Returns the offsets of up to `capacity` records that can be processed now, and the time at
    /// which the next delayed record becomes ready.
    pub fn startable(
        &self,
        now: Instant,
        order: Order,
        below: Offset,
        capacity: usize,
    ) -> (Vec<Offset>, Option<Instant>) {
        let mut found = Vec::new();
        let mut later = None;
        let mut blocked: BTreeSet<&Bytes> = BTreeSet::new();
        let may_write = self.restored && self.right != WriteAccess::Needed;
        if !may_write || !self.has_waiting() {
            return (found, later);
        }
        for entry in &self.entries {
            if entry.record.offset >= below || found.len() == capacity {
                break;
            }
            let key = entry.record.key.as_ref().filter(|_| order == Order::Key);
            let free = !key.is_some_and(|key| blocked.contains(key));
            match entry.work {
                Work::Waiting { not_before } if free && not_before <= now => {
                    found.push(entry.record.offset);
                }
                Work::Waiting { not_before } => {
                    if free {
                        later = earliest([later, Some(not_before)]);
                    }
                    if order == Order::Transaction {
                        break;
                    }
                }
                Work::Calling if order == Order::Transaction => break,
                Work::Sending { .. } | Work::Calling => {}
                Work::Done => continue,
            }
            blocked.extend(key);
        }
        (found, later)
    }

    /// Checks internal invariants.
    pub fn check(&self) {
        let offsets = || self.entries.iter().map(|entry| entry.record.offset);
        assert!(
            offsets().is_sorted_by(|a, b| a < b),
            "buffered offsets must be strictly increasing"
        );
        if let (Some(done), Some(first)) = (self.done, offsets().next()) {
            assert!(done <= first, "records below `done` must not be buffered");
        }
    }
}
