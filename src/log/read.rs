//! Finds records by offset or by time.

use crate::ids::Offset;
use crate::log::Log;
use crate::message::LogRange;
use crate::time::Timestamp;

impl Log {
    /// Returns the range of batches that starts with the one containing `from`, ends below `upper`,
    /// and has at most `max_bytes`. With `at_least_one`, the first batch is included regardless of
    /// its size. Returns `None` if the range is empty.
    ///
    /// The range has only whole batches, so it may start below `from`, as in Kafka.
    #[must_use]
    pub fn read(
        &self,
        from: Offset,
        upper: Offset,
        max_bytes: u32,
        at_least_one: bool,
    ) -> Option<LogRange> {
        if from >= upper {
            return None;
        }
        let first = self.index.batch_at(from);
        if first >= self.index.end() {
            return None;
        }
        let batch = self.index.get(first);
        if batch.last >= upper || (batch.size > max_bytes && !at_least_one) {
            return None;
        }
        let base = batch.base;
        let position = batch.position;
        let limit = position + u64::from(max_bytes);
        // Most fetches read all batches up to the end, or very few.
        let last = *self.index.last().expect("the index is not empty");
        let last = if last.last < upper && last.position_end() <= limit {
            last
        } else {
            let fits =
                |batch: &super::BatchMeta| batch.last < upper && batch.position_end() <= limit;
            let after = self.index.partition_point(|batch| batch.base <= base || fits(batch));
            *self.index.get(after - 1)
        };
        let bytes = u32::try_from(last.position_end() - position).expect("within a u32 limit");
        Some(LogRange { log: self.id, from: base, to: last.last.next(), bytes })
    }

    /// Finds the first batch with a record at or after `time`, starting at the batch that contains
    /// `from`. Returns the batch's maximum timestamp and base offset, so the result has batch
    /// granularity.
    #[must_use]
    pub fn offset_for_time(&self, time: Timestamp, from: Offset) -> Option<(Timestamp, Offset)> {
        let segment = self.segments().find(|segment| segment.max_timestamp >= time)?;
        let first = self.index.batch_at(segment.base.max(self.start).max(from));
        let mut batches = self.index.iter_from(first);
        let batch = batches.find(|batch| batch.max_timestamp >= time)?;
        Some((batch.max_timestamp, batch.base.max(self.start)))
    }

    /// Returns the largest timestamp, and the base offset of the first batch that has it (KIP-734).
    #[must_use]
    pub fn max_timestamp(&self) -> Option<(Timestamp, Offset)> {
        let kept = self.index.iter_from(self.index.batch_at(self.start));
        let newest = kept.map(|batch| batch.max_timestamp).max()?;
        self.offset_for_time(newest, self.start)
    }

    /// Returns the batch that contains `offset`, if it spans more than one offset.
    #[must_use]
    pub fn batch_of_several(&self, offset: Offset) -> Option<LogRange> {
        let number = self.index.batch_at(offset);
        let batch = (number < self.index.end()).then(|| *self.index.get(number))?;
        let range =
            LogRange { log: self.id, from: batch.base, to: batch.last.next(), bytes: batch.size };
        (batch.base < batch.last).then_some(range)
    }
}
