//! Segments: the units in which a log is rolled, retained and compacted.

use crate::config::TopicConfig;
use crate::ids::Offset;
use crate::log::index::BatchMeta;
use crate::record::BatchHeader;
use crate::time::{Timestamp, millis};

/// A sequence of batches. Its size is derived from the batch positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The LEO when the segment was created. No batch in it has a lower offset.
    pub base: Offset,
    /// The byte position of the segment's start.
    pub(super) position: u64,
    /// The maximum timestamp of the first batch, from which `segment.ms` counts. `None` while
    /// empty.
    pub(super) first_timestamp: Option<Timestamp>,
    pub max_timestamp: Timestamp,
}

impl Segment {
    pub(super) fn empty(base: Offset, position: u64) -> Self {
        Segment { base, position, first_timestamp: None, max_timestamp: Timestamp::NONE }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first_timestamp.is_none()
    }

    pub(super) fn add(&mut self, batch: &BatchMeta) {
        self.first_timestamp.get_or_insert(batch.max_timestamp);
        self.max_timestamp = self.max_timestamp.max(batch.max_timestamp);
    }

    /// Returns whether to roll a new segment before appending `incoming` at byte `position`.
    pub(super) fn is_full(
        &self,
        position: u64,
        incoming: &BatchHeader,
        config: &TopicConfig,
    ) -> bool {
        let Some(first_timestamp) = self.first_timestamp else { return false };
        let bytes = position - self.position + u64::from(incoming.length) + 12;
        let records = incoming.last_offset() + 1 - self.base;
        let age = incoming.max_timestamp.0.saturating_sub(first_timestamp.0);
        bytes > u64::from(config.segment_bytes)
            || age > millis(config.segment_age)
            || records > i64::from(config.segment_records)
    }
}
