//! A worker pool that processes a member's records concurrently, and tracks the offsets to commit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use seedlog::collections::CompactSort as _;
use seedlog::ids::{Offset, TopicName};
use seedlog::op::{ConsumedRecord, Position};
use seedlog::rng::Rng;
use seedlog::time::Instant;
use seedlog_cluster::scenario::{CommitPosition, Workers};
use seedlog_world::value::Span;

/// A partition of a topic.
type Partition = (TopicName, i32);

/// The records that a member has polled but not finished.
#[derive(Clone, Debug)]
pub struct Pool {
    workers: Workers,
    /// Records that no worker has taken yet.
    waiting: VecDeque<ConsumedRecord>,
    /// The records in progress, each with its completion time.
    working: Vec<(Instant, ConsumedRecord)>,
    partitions: BTreeMap<Partition, PartitionProgress>,
    /// When the member's next timer fires.
    wakes_at: Option<Instant>,
}

/// A member's progress in one assigned partition.
#[derive(Clone, Debug, Default)]
struct PartitionProgress {
    /// The offsets that were polled but are not finished.
    open: BTreeSet<Offset>,
    /// The offset after the last polled record.
    taken: Offset,
    /// The offset after the highest finished record.
    done: Offset,
    /// The last offset that was returned for committing.
    reported: Offset,
}

impl PartitionProgress {
    fn position(&self, position: CommitPosition) -> Offset {
        match position {
            CommitPosition::Taken => self.taken,
            CommitPosition::Highest => self.done,
            CommitPosition::Done => self.open.first().copied().unwrap_or(self.done),
        }
    }
}

impl Pool {
    pub fn new(workers: Workers) -> Self {
        Pool {
            workers,
            waiting: VecDeque::new(),
            working: Vec::new(),
            partitions: BTreeMap::new(),
            wakes_at: None,
        }
    }

    /// Queues the records of a poll.
    pub fn take(&mut self, records: &[ConsumedRecord]) {
        for record in records {
            let partition = (record.topic.clone(), record.partition);
            let progress = self.partitions.entry(partition).or_insert_with(|| PartitionProgress {
                done: record.offset,
                reported: record.offset,
                ..PartitionProgress::default()
            });
            progress.open.insert(record.offset);
            progress.taken = record.offset.next();
            self.waiting.push_back(record.clone());
        }
    }

    /// Assigns records to free workers, and returns the records that are finished by `now`.
    pub fn advance(&mut self, now: Instant, work: Span, rng: &mut Rng) -> Vec<ConsumedRecord> {
        let mut finished = Vec::new();
        loop {
            let free = self.workers.count - self.working.len();
            for record in self.waiting.drain(..free.min(self.waiting.len())) {
                self.working.push((now + work.draw(rng), record));
            }
            let before = finished.len();
            finished.extend(self.working.extract_if(.., |(until, _)| *until <= now));
            if finished.len() == before {
                break;
            }
        }
        finished.compact_sort_by_key(|(until, _)| *until);
        for (_, record) in &finished {
            let progress = self.partitions.get_mut(&(record.topic.clone(), record.partition));
            // The partition was revoked in the meantime, so its records do not count.
            let Some(progress) = progress else { continue };
            if progress.open.remove(&record.offset) {
                progress.done = progress.done.max(record.offset.next());
            }
        }
        finished.into_iter().map(|(_, record)| record).collect()
    }

    /// Returns the offsets to commit that have advanced since the last call.
    pub fn new_positions(&mut self) -> Vec<(Partition, Offset)> {
        let mut changed = Vec::new();
        for (partition, progress) in &mut self.partitions {
            let position = progress.position(self.workers.position);
            if position > progress.reported {
                progress.reported = position;
                changed.push((partition.clone(), position));
            }
        }
        changed
    }

    /// Returns when to call [`Pool::advance`] next, or `None` if no new timer is needed.
    pub fn wake(&mut self, now: Instant) -> Option<Instant> {
        let next = self.working.iter().map(|(until, _)| *until).min()?;
        if self.wakes_at.is_some_and(|at| now < at && at <= next) {
            return None;
        }
        self.wakes_at = Some(next);
        Some(next)
    }

    /// Returns when the workers finish the last record in progress below a position.
    pub fn busy_below(&self, position: &Position) -> Option<Instant> {
        let below = self.working.iter().filter(|(_, record)| {
            record.topic == position.topic
                && record.partition == position.partition
                && record.offset < position.offset
        });
        below.map(|(until, _)| *until).max()
    }

    /// Returns whether the queue is full.
    pub fn is_full(&self) -> bool {
        self.waiting.len() >= self.workers.count
    }

    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.working.is_empty()
    }

    pub fn holds(&self, topic: &TopicName, partition: i32) -> bool {
        self.partitions.contains_key(&(topic.clone(), partition))
    }

    /// Releases these partitions, and drops their queued records.
    pub fn release(&mut self, partitions: &[Partition]) {
        self.partitions.retain(|partition, _| !partitions.contains(partition));
        let Pool { waiting, partitions, .. } = self;
        waiting.retain(|record| partitions.contains_key(&(record.topic.clone(), record.partition)));
    }

    /// Releases all partitions.
    pub fn leave(&mut self) {
        self.partitions.clear();
        self.waiting.clear();
    }
}

#[cfg(test)]
mod tests {
    use seedlog::time::{Duration, Timestamp};

    use super::*;

    fn records(offsets: std::ops::Range<i64>) -> Vec<ConsumedRecord> {
        let record = |offset| ConsumedRecord {
            topic: "orders".into(),
            partition: 0,
            offset: Offset(offset),
            timestamp: Timestamp(0),
            key: None,
            value: None,
            headers: Vec::new(),
        };
        offsets.map(record).collect()
    }

    fn seconds(seconds: u64) -> Span {
        Span::new(Duration::from_secs(seconds), Duration::from_secs(seconds))
    }

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// Returns the offsets to commit when the first of four records is slow, the second is
    /// finished, and the third is in progress.
    fn reported(position: CommitPosition) -> Vec<i64> {
        let mut pool = Pool::new(Workers { count: 2, position });
        let mut rng = Rng::new([1; 32]);
        let mut reported = Vec::new();
        let mut note =
            |pool: &mut Pool| reported.extend(pool.new_positions().iter().map(|(_, at)| at.0));
        pool.take(&records(5..6));
        assert_eq!(pool.advance(at(0), seconds(60), &mut rng), []);
        pool.take(&records(6..9));
        assert_eq!(pool.advance(at(0), seconds(2), &mut rng), []);
        assert!(pool.is_full(), "there is one queued record per worker");
        note(&mut pool);
        assert_eq!(pool.wake(at(0)), Some(at(2)));
        assert_eq!(pool.wake(at(1)), None, "a timer is already set");
        assert_eq!(pool.advance(at(2), seconds(2), &mut rng), records(6..7));
        note(&mut pool);
        assert!(!pool.is_full() && !pool.is_idle());
        reported
    }

    #[test]
    fn the_commit_offset_behind_a_slow_record_depends_on_the_strategy() {
        assert_eq!(reported(CommitPosition::Taken), [9]);
        assert_eq!(reported(CommitPosition::Highest), [7], "5 is not finished");
        assert_eq!(reported(CommitPosition::Done), [0; 0]);
    }

    #[test]
    fn a_released_partition_finishes_its_work_without_committing() {
        let workers = Workers { count: 1, position: CommitPosition::Highest };
        let mut pool = Pool::new(workers);
        let mut rng = Rng::new([1; 32]);
        pool.take(&records(5..8));
        pool.advance(at(0), seconds(2), &mut rng);
        pool.release(&[("orders".into(), 0)]);
        assert_eq!(
            pool.advance(at(9), seconds(2), &mut rng),
            records(5..6),
            "6 and 7 belong to another member"
        );
        assert_eq!(pool.new_positions(), []);
        assert!(pool.is_idle());
    }

    #[test]
    fn work_that_takes_no_time_is_done_at_once() {
        let workers = Workers { count: 2, position: CommitPosition::Done };
        let mut pool = Pool::new(workers);
        let mut rng = Rng::new([1; 32]);
        pool.take(&records(5..12));
        assert_eq!(pool.advance(at(0), seconds(0), &mut rng), records(5..12));
        assert_eq!(pool.new_positions(), [(("orders".into(), 0), Offset(12))]);
        assert_eq!(pool.wake(at(0)), None);
    }
}
