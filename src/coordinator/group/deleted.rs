//! Removes the committed offsets of deleted topics.

use alloc::vec::Vec;

use super::groups::Groups;
use super::remove::tombstone;
use super::{Author, Step};

impl Groups {
    /// Removes the offsets of deleted topics (Kafka's `onTopicsDeleted`). Otherwise a group would
    /// start at an old offset in a new topic with the same name, and skip records.
    ///
    /// A coordinator's image is never older than its log, so a topic that is missing from the image
    /// has been deleted. If the append fails, the next check for expired offsets retries.
    pub(super) fn forget_deleted(&mut self, step: &mut Step<'_>) {
        let mut gone = Vec::new();
        for (name, group) in self.iter() {
            let partitions = group.offsets.of_deleted(step.ctx.image);
            let records = partitions.iter().map(|partition| tombstone(name, partition));
            let records: Vec<_> = records.collect();
            if !records.is_empty() {
                gone.push(records);
            }
        }
        for records in gone {
            if self.append(step, &Author::none(), None, records).is_err() {
                break;
            }
        }
    }
}
