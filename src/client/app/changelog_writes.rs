//! Determines the changelog leader epochs that contain a transaction's writes, so that the next
//! owner can ignore older leaders (see `restore`).
//!
//! The producer cannot determine them. A Produce response has no leader epoch, and a broker that
//! lost and regained the leadership accepts records as before. The broker that led in between may
//! still respond: it has a newer epoch than the producer's, but not the records. So before it
//! commits the offsets, the application requests the changelog's end offset from the leader. If
//! that offset is past the records, every leader from that epoch on has them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::client::app::restore::ends_in;
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset};
use crate::op::Outcome;

/// The offset of the last record that the open transaction wrote to each changelog partition.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangelogWrites(BTreeMap<i32, Offset>);

impl ChangelogWrites {
    /// Records the outcome of a send to the changelog.
    pub fn add(&mut self, outcome: &Outcome) {
        if let Outcome::Sent { partition, offset, .. } = *outcome {
            // The response to a duplicate may have no offset. No end offset can prove that a leader
            // has such a record, so the transaction is aborted.
            let offset = if offset == Offset::NONE { Offset::MAX } else { offset };
            let last = self.0.entry(partition).or_insert(offset);
            *last = offset.max(*last);
        }
    }

    pub fn partitions(&self) -> Vec<i32> {
        self.0.keys().copied().collect()
    }

    /// Returns the epoch of the leader that responded for each partition.
    ///
    /// # Errors
    /// Returns `OffsetNotAvailable` if a leader did not respond or is missing a record.
    pub fn epochs(&self, ends: &Outcome) -> Result<Vec<(i32, LeaderEpoch)>, ErrorCode> {
        let epoch = |(partition, last): (&i32, &Offset)| {
            let end = ends_in(ends).find(|end| end.partition == *partition && end.offset > *last);
            end.map(|end| (*partition, end.leader_epoch)).ok_or(ErrorCode::OffsetNotAvailable)
        };
        self.0.iter().map(epoch).collect()
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;
    use alloc::vec;

    use super::*;
    use crate::ids::TopicRef;
    use crate::message::Response;
    use crate::message::offsets::{ListOffsetsResponse, ListedOffset};
    use crate::time::Timestamp;

    /// Builds a ListOffsets outcome from (partition, end offset, leader epoch) tuples.
    fn ends(error: ErrorCode, ends: &[(i32, i64, i32)]) -> Outcome {
        let listed = |&(partition, offset, epoch): &(i32, i64, i32)| ListedOffset {
            topic: TopicRef::Name("state".into()),
            partition,
            error,
            timestamp: Timestamp::NONE,
            offset: Offset(offset),
            leader_epoch: LeaderEpoch(epoch),
        };
        let partitions = ends.iter().map(listed).collect();
        Outcome::Answered(Arc::new(Response::ListOffsets(ListOffsetsResponse { partitions })))
    }

    #[test]
    fn epoch_is_taken_only_from_a_leader_that_has_the_records() {
        let mut written = ChangelogWrites::default();
        for (partition, offset) in [(0, 7), (1, 32), (1, 31)] {
            let offset = Offset(offset);
            let timestamp = Timestamp(0);
            written.add(&Outcome::Sent { partition, offset, timestamp });
        }
        let whole = [(1, 33, 3), (0, 8, 0)];
        let epochs = vec![(0, LeaderEpoch(0)), (1, LeaderEpoch(3))];
        assert_eq!(written.epochs(&ends(ErrorCode::None, &whole)), Ok(epochs));
        for missing in [
            ends(ErrorCode::None, &[(0, 8, 0), (1, 32, 2)]),
            ends(ErrorCode::None, &[(1, 33, 3)]),
            ends(ErrorCode::TopicAuthorizationFailed, &whole),
            Outcome::Failed(ErrorCode::RequestTimedOut),
        ] {
            assert_eq!(written.epochs(&missing), Err(ErrorCode::OffsetNotAvailable));
        }
    }

    #[test]
    fn write_without_an_offset_cannot_be_confirmed() {
        let mut written = ChangelogWrites::default();
        for offset in [Offset(7), Offset::NONE] {
            written.add(&Outcome::Sent { partition: 0, offset, timestamp: Timestamp(0) });
        }
        let epochs = written.epochs(&ends(ErrorCode::None, &[(0, 8, 0)]));
        assert_eq!(epochs, Err(ErrorCode::OffsetNotAvailable));
    }
}
