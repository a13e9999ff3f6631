//! The records that an application holds of one partition, and which of them it may work on.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use seedlog::ids::Offset;
use seedlog::op::ConsumedRecord;
use seedlog::time::Instant;

use super::duty::Duty;

#[derive(Clone, Default)]
pub struct Lane {
    /// Outcomes that name another one no longer count.
    pub ownership: u64,
    pub held: VecDeque<Held>,
    /// The first offset that it has polled.
    pub start: Option<Offset>,
    /// All below is done.
    pub done: Option<Offset>,
    pub committed: Option<Offset>,
    pub is_restored: bool,
    /// What the store has given it, and not refused since.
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
    /// So many sends have no outcome.
    Sending(usize),
    Done,
}

impl Held {
    pub fn waits(&self) -> bool {
        matches!(self.work, Work::Waiting(_))
    }
}

impl Lane {
    /// After a truncation of the log, a record takes the place of those that are lost (KIP-320).
    pub fn takes(&mut self, ConsumedRecord { offset, key, .. }: &ConsumedRecord) {
        self.held.truncate(self.held.partition_point(|it| it.offset < *offset));
        self.done = self.done.min(Some(*offset));
        let work = Work::Waiting(Instant::ZERO);
        self.held.push_back(Held { offset: *offset, key: key.clone(), attempts: 0, work });
    }

    /// The records at its front that are done.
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

    /// The last record that it has begun.
    pub fn begun(&self) -> Option<Offset> {
        self.held.iter().rfind(|it| !it.waits()).map(|it| it.offset)
    }

    /// Whether it must not go yet: a record is begun, or is committed and nobody else will get it.
    pub fn has_duties(&self, duty: &Duty<'_>) -> bool {
        let is_committed = |it: &Held| duty.commits_first() && Some(it.offset) < self.committed;
        self.begun().is_some() || self.held.front().is_some_and(is_committed)
    }

    /// The first records below that offset that wait for nothing.
    pub fn startable(&self, below: Offset, room: usize, duty: &mut Duty<'_>) -> Vec<Offset> {
        let (mut found, mut taken) = (Vec::new(), BTreeSet::new());
        let is_serial = duty.app.is_exactly_once();
        let may = self.is_restored && (self.token.is_some() || !duty.app.store);
        let open = self.held.iter().filter(|it| it.work != Work::Done);
        for it in open.take_while(|it| may && it.offset < below) {
            if found.len() == room {
                break;
            }
            let key = it.key.as_ref().filter(|_| duty.app.config.ordered && !is_serial);
            let is_first = key.is_none_or(|key| taken.insert(key));
            if matches!(it.work, Work::Waiting(at) if is_first && duty.has_come(at)) {
                found.push(it.offset);
            } else if is_serial && !matches!(it.work, Work::Sending(_)) {
                break;
            }
        }
        found
    }
}
