//! Retention by time and by size.

use crate::config::CleanupPolicy;
use crate::ids::Offset;
use crate::log::{Log, Segment};
use crate::machine::Effects;
use crate::time::{Now, Timestamp};

impl Log {
    /// Removes segments below the high watermark that exceed the time or size limit, and expires
    /// idle producers.
    pub fn retain(&mut self, now: Now, high_watermark: Offset, out: &mut Effects) {
        self.producers.expire(now.wall, self.config().producer_id_expiration);
        match self.config().topic.cleanup_policy {
            CleanupPolicy::Compact | CleanupPolicy::Keep => return,
            CleanupPolicy::Delete | CleanupPolicy::CompactDelete => {}
        }
        let by_time = self.kept_by_time(now.wall, high_watermark);
        let by_size = self.kept_by_size(high_watermark);
        self.trim(by_time.max(by_size), out);
    }

    /// Returns the start of the first segment that is within the retention time or not below the
    /// high watermark.
    fn kept_by_time(&self, now: Timestamp, high_watermark: Offset) -> Offset {
        let Some(retention) = self.config().topic.retention else { return self.start };
        let oldest = now.saturating_sub(retention);
        self.kept(high_watermark, |segment, _| {
            segment.max_timestamp != Timestamp::NONE && segment.max_timestamp < oldest
        })
    }

    /// Returns the start of the first segment that is within the size limit or not below the high
    /// watermark.
    fn kept_by_size(&self, high_watermark: Offset) -> Offset {
        let Some(limit) = self.config().topic.retention_bytes else { return self.start };
        let mut excess = self.size().saturating_sub(limit);
        self.kept(high_watermark, |_, size| {
            let expired = size > 0 && size <= excess;
            excess = excess.saturating_sub(size);
            expired
        })
    }

    /// Returns the end of the longest prefix of segments that may be deleted according to
    /// `expired(segment, size)`.
    fn kept(
        &self,
        high_watermark: Offset,
        mut expired: impl FnMut(&Segment, u64) -> bool,
    ) -> Offset {
        let origin = self.index.iter().next().map_or(0, |batch| batch.position);
        let ends = self.segments().skip(1).map(|next| (next.base, next.position));
        let ends = ends.chain([(self.end, self.index.position_end())]);
        let mut kept = self.start;
        for (segment, (end, position_end)) in self.segments().zip(ends) {
            let size = position_end.saturating_sub(segment.position.max(origin));
            if segment.is_empty() || end > high_watermark || !expired(segment, size) {
                break;
            }
            kept = kept.max(end);
        }
        kept
    }
}
