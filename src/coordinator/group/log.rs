//! What a coordinator knows of its log: how far it is written and committed, and what waits for
//! that.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Author;
use super::waiting::{Waiting, WaitingList};
use crate::event::Event;
use crate::ids::{ConnId, LeaderEpoch, Offset, ProducerId};

#[derive(Clone, Debug)]
pub(super) struct CoordinatorLog {
    /// The partition of `__consumer_offsets`.
    partition: i32,
    /// The leader epoch in which this coordinator serves.
    epoch: LeaderEpoch,
    /// The offset after the last record that was replayed or appended.
    end: Offset,
    high_watermark: Offset,
    pub waiting: WaitingList,
    /// How many member ids this coordinator has made in its epoch.
    ids_made: u32,
    /// The members whose offsets open transactions are about to commit, for checkers.
    stagers: Arc<BTreeMap<(ProducerId, Arc<str>), Author>>,
}

impl CoordinatorLog {
    pub fn new(partition: i32) -> Self {
        CoordinatorLog {
            partition,
            epoch: LeaderEpoch::NONE,
            end: Offset::ZERO,
            high_watermark: Offset::ZERO,
            waiting: WaitingList::default(),
            ids_made: 0,
            stagers: Arc::default(),
        }
    }

    /// All that was replayed is committed, and the coordinator serves from now on.
    pub fn lead(&mut self, epoch: LeaderEpoch) {
        self.epoch = epoch;
        self.high_watermark = self.end;
    }

    pub fn serves(&self) -> bool {
        self.epoch != LeaderEpoch::NONE
    }

    pub fn end(&self) -> Offset {
        self.end
    }

    /// Notes that the log has records or a marker from `base` to `last`.
    pub fn append(&mut self, base: Offset, last: Offset) {
        assert!(base >= self.end, "the log's end is behind all that was decided");
        self.end = last.next();
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Everything below `high_watermark` is committed.
    pub fn commit(&mut self, high_watermark: Offset) {
        self.high_watermark = self.high_watermark.max(high_watermark.min(self.end));
    }

    /// Keeps what is to happen once everything below `end` is committed. Gives its number.
    pub fn wait(&mut self, end: Offset, waiting: Waiting) -> u64 {
        self.waiting.push(end, waiting)
    }

    /// Takes the next entry whose offset is committed, with its key.
    pub fn pop_committed(&mut self) -> Option<((Offset, u64), Waiting)> {
        self.waiting.pop(self.high_watermark)
    }

    pub fn give_up(&mut self, end: Offset, number: u64) -> Option<Waiting> {
        self.waiting.remove(end, number)
    }

    /// Drops the answers to a closed connection. Gives their keys.
    pub fn hang_up(&mut self, conn: ConnId) -> Vec<(Offset, u64)> {
        self.waiting.hang_up(conn)
    }

    /// Everything that still waits, in order.
    pub fn into_waiting(self) -> impl Iterator<Item = Waiting> {
        self.waiting.into_entries()
    }

    /// A member id that no other coordinator of this partition ever gives out.
    pub fn make_member_id(&mut self, prefix: &str) -> Arc<str> {
        self.ids_made += 1;
        let (partition, epoch, number) = (self.partition, self.epoch, self.ids_made);
        format!("{prefix}-{partition:08x}-{:08x}-{number:08x}", epoch.0).into()
    }

    /// Notes an event for checkers, once everything that is in the log now is committed.
    pub fn note(&mut self, event: Event) {
        self.waiting.push(self.end, Waiting::Note(event));
    }

    /// Remembers who commits an offset within a producer's transaction.
    pub fn note_staged(&mut self, producer: ProducerId, group: &Arc<str>, author: &Author) {
        Arc::make_mut(&mut self.stagers).insert((producer, group.clone()), author.clone());
    }

    pub fn stager(&self, producer: ProducerId, group: &Arc<str>) -> Author {
        let author = self.stagers.get(&(producer, group.clone()));
        author.cloned().unwrap_or_else(Author::nobody)
    }

    pub fn forget_stagers(&mut self, producer: ProducerId) {
        if self.stagers.keys().any(|(id, _)| *id == producer) {
            Arc::make_mut(&mut self.stagers).retain(|(id, _), _| *id != producer);
        }
    }

    /// Which coordinator this is, for checkers: the partition of its topic, and its leader epoch.
    pub fn reign(&self) -> (i32, LeaderEpoch) {
        (self.partition, self.epoch)
    }

    pub fn check(&self) {
        self.waiting.check(self.high_watermark, self.end);
    }
}
