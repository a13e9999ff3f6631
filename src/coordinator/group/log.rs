//! A coordinator's view of its log: the end offset, the high watermark and the actions that wait
//! for the high watermark.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Author;
use super::waiting::{Waiting, WaitingList};
use crate::event::Event;
use crate::ids::{ConnId, LeaderEpoch, Offset, ProducerId};

/// The longest part of a client ID or instance ID that a member ID starts with.
const MAX_PREFIX_BYTES: usize = 32_000;

#[derive(Clone, Debug)]
pub(super) struct CoordinatorLog {
    /// The partition of `__consumer_offsets`.
    partition: i32,
    /// The leader epoch in which this coordinator is active.
    epoch: LeaderEpoch,
    /// The offset after the last record that was replayed or appended.
    end: Offset,
    high_watermark: Offset,
    pub waiting: WaitingList,
    /// The number of member ids that this coordinator has generated in its epoch.
    generated_ids: u32,
    /// The member that sent each pending transactional offset commit, for checkers.
    txn_authors: Arc<BTreeMap<(ProducerId, Arc<str>), Author>>,
}

impl CoordinatorLog {
    pub fn new(partition: i32) -> Self {
        CoordinatorLog {
            partition,
            epoch: LeaderEpoch::NONE,
            end: Offset::ZERO,
            high_watermark: Offset::ZERO,
            waiting: WaitingList::default(),
            generated_ids: 0,
            txn_authors: Arc::default(),
        }
    }

    /// Activates the coordinator in `epoch`. All replayed records are committed.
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

    /// Records that the log now contains a batch from `base` to `last`.
    pub fn append(&mut self, base: Offset, last: Offset) {
        assert!(base >= self.end, "batches are appended in offset order");
        self.end = last.next();
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Advances the high watermark.
    pub fn commit(&mut self, high_watermark: Offset) {
        self.high_watermark = self.high_watermark.max(high_watermark.min(self.end));
    }

    /// Queues an action until all records below `end` are committed. Returns its sequence number.
    pub fn wait(&mut self, end: Offset, waiting: Waiting) -> u64 {
        self.waiting.push(end, waiting)
    }

    /// Removes and returns the next entry that the high watermark has reached, with its key.
    pub fn pop_committed(&mut self) -> Option<((Offset, u64), Waiting)> {
        self.waiting.pop(self.high_watermark)
    }

    pub fn give_up(&mut self, end: Offset, number: u64) -> Option<Waiting> {
        self.waiting.remove(end, number)
    }

    /// Drops the responses for a closed connection and returns their keys.
    pub fn hang_up(&mut self, conn: ConnId) -> Vec<(Offset, u64)> {
        self.waiting.hang_up(conn)
    }

    /// Returns all waiting entries, in order.
    pub fn into_waiting(self) -> impl Iterator<Item = Waiting> {
        self.waiting.into_entries()
    }

    /// Generates a member id that is unique among all coordinators of this partition.
    pub fn make_member_id(&mut self, prefix: &str) -> Arc<str> {
        self.generated_ids += 1;
        let partition = self.partition;
        let epoch = self.epoch;
        let number = self.generated_ids;
        // A record stores at most `i16::MAX` bytes of the id, and the prefix may have that many.
        let prefix = &prefix[..prefix.floor_char_boundary(MAX_PREFIX_BYTES)];
        format!("{prefix}-{partition:08x}-{:08x}-{number:08x}", epoch.0).into()
    }

    /// Queues an event for checkers, to be emitted once the current end of the log is committed.
    pub fn note(&mut self, event: Event) {
        self.waiting.push(self.end, Waiting::Note(event));
    }

    /// Records which member sent an offset commit in a producer's transaction.
    pub fn note_staged(&mut self, producer: ProducerId, group: &Arc<str>, author: &Author) {
        Arc::make_mut(&mut self.txn_authors).insert((producer, group.clone()), author.clone());
    }

    pub fn txn_author(&self, producer: ProducerId, group: &Arc<str>) -> Author {
        let author = self.txn_authors.get(&(producer, group.clone()));
        author.cloned().unwrap_or_else(Author::none)
    }

    pub fn forget_stagers(&mut self, producer: ProducerId) {
        if self.txn_authors.keys().any(|(id, _)| *id == producer) {
            Arc::make_mut(&mut self.txn_authors).retain(|(id, _), _| *id != producer);
        }
    }

    /// Returns this coordinator's partition and leader epoch, which identify it to checkers.
    pub fn shard_and_epoch(&self) -> (i32, LeaderEpoch) {
        (self.partition, self.epoch)
    }

    pub fn check(&self) {
        self.waiting.check(self.high_watermark, self.end);
    }
}
