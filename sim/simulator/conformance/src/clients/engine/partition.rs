//! The buffered records of one partition in an application, and which of them may be processed.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use seedlog::ids::Offset;
use seedlog::op::ConsumedRecord;
use seedlog::time::Instant;

use super::expected::Expectation;

#[derive(Clone, Default)]
pub struct PartitionState {
    /// The id of this ownership. Outcomes with another id are ignored.
    pub ownership: u64,
    pub held: VecDeque<Held>,
    /// The first polled offset.
    pub start: Option<Offset>,
    /// All records below this offset are processed.
    pub done: Option<Offset>,
    pub committed: Option<Offset>,
    pub is_restored: bool,
    /// The fencing token that the store granted and has not rejected since.
    pub token: Option<i64>,
}

#[derive(Clone)]
pub struct Held {
    pub offset: Offset,
    key: Option<Bytes>,
    pub attempts: u32,
    pub work: Work,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Work {
    Waiting(Instant),
    Calling,
    /// The number of sends in progress.
    Sending(usize),
    Done,
}

impl Held {
    pub fn waits(&self) -> bool {
        matches!(self.work, Work::Waiting(_))
    }
}

impl PartitionState {
    /// Buffers a record. After a log truncation, it replaces the records that were lost (KIP-320).
    pub fn buffer(&mut self, ConsumedRecord { offset, key, .. }: &ConsumedRecord) {
        self.held.truncate(self.held.partition_point(|it| it.offset < *offset));
        self.done = self.done.min(Some(*offset));
        let work = Work::Waiting(Instant::ZERO);
        self.held.push_back(Held { offset: *offset, key: key.clone(), attempts: 0, work });
    }

    /// Returns the offsets of the processed records at the front of the buffer.
    pub fn finished(&self) -> impl Iterator<Item = Offset> {
        self.held.iter().take_while(|it| it.work == Work::Done).map(|it| it.offset)
    }

    pub fn drops_finished(&mut self) {
        self.done = self.finished().last().map(Offset::next).or(self.done);
        let count = self.finished().count();
        self.held.drain(..count);
    }

    pub fn busy(&self) -> usize {
        self.held.iter().filter(|it| !it.waits() && it.work != Work::Done).count()
    }

    /// Returns the offset of the last record that was started.
    pub fn begun(&self) -> Option<Offset> {
        self.held.iter().rfind(|it| !it.waits()).map(|it| it.offset)
    }

    /// Returns whether the partition cannot be released yet: a record is in progress, or is already
    /// committed and so would reach no other member.
    pub fn has_unfinished_work(&self, expected: &Expectation<'_>) -> bool {
        let is_committed = |it: &Held| expected.commits_first() && Some(it.offset) < self.committed;
        self.begun().is_some() || self.held.front().is_some_and(is_committed)
    }

    /// Returns up to `capacity` offsets before `below` whose records can start now.
    pub fn startable(
        &self,
        below: Offset,
        capacity: usize,
        expected: &mut Expectation<'_>,
    ) -> Vec<Offset> {
        let mut found = Vec::new();
        let mut taken = BTreeSet::new();
        let is_serial = expected.app.is_exactly_once();
        let is_allowed = self.is_restored && (self.token.is_some() || !expected.app.store);
        let open = self.held.iter().filter(|it| it.work != Work::Done);
        for it in open.take_while(|it| is_allowed && it.offset < below) {
            if found.len() == capacity {
                break;
            }
            let key = it.key.as_ref().filter(|_| expected.app.config.ordered && !is_serial);
            let is_first = key.is_none_or(|key| taken.insert(key));
            if matches!(it.work, Work::Waiting(at) if is_first && expected.is_due(at)) {
                found.push(it.offset);
            } else if is_serial && !matches!(it.work, Work::Sending(_)) {
                break;
            }
        }
        found
    }
}
