//! The records that consumers can currently read from a partition's leader.

use seedlog::ids::{Offset, PartitionId};
use seedlog::record;

use super::payload::Tag;
use super::transaction::TransactionOutcome;
use super::{Checkers, ShadowLog};

/// The records that are in a partition's log.
#[derive(Clone, Debug, Default)]
pub struct ReadableRecords {
    /// The log start offset.
    pub start: Offset,
    /// Sorted by offset. A partition without a leader has the records of every replica, so offsets
    /// may repeat.
    records: Vec<(Offset, Tag, TransactionOutcome)>,
}

impl ReadableRecords {
    /// Returns the fate of the record written at `offset`, or `None` if it is no longer there.
    #[must_use]
    pub fn fate(&self, offset: Offset, tag: Tag) -> Option<TransactionOutcome> {
        let from = self.records.partition_point(|(at, ..)| *at < offset);
        let mut here = self.records[from..].iter().take_while(|(at, ..)| *at == offset);
        here.find(|(_, found, _)| *found == tag).map(|(_, _, fate)| *fate)
    }

    /// Returns whether the record is at any offset.
    #[must_use]
    pub fn has(&self, tag: Tag) -> bool {
        self.records.iter().any(|(_, found, _)| *found == tag)
    }
}

impl Checkers {
    /// Returns the records that are currently in a partition, or `None` if it was deleted.
    #[must_use]
    pub fn found(&self, id: PartitionId) -> Option<ReadableRecords> {
        let image = self.image.partition(id)?;
        let shadow = self.partitions.get(&id)?;
        let mut logs: Vec<&ShadowLog> = shadow.held(image.leader).into_iter().collect();
        if logs.is_empty() {
            logs.extend(shadow.replicas.values().map(|replica| &replica.log));
        }
        let mut found = ReadableRecords { start: shadow.deleted, records: Vec::new() };
        for batch in logs.iter().flat_map(|log| log.holding(log.start())) {
            let fate = self.transactions.fate(id, batch);
            let records = record::records(&batch.bytes).unwrap_or_default();
            // The log start offset may be inside the first batch.
            for record in records.into_iter().filter(|record| record.offset >= shadow.deleted) {
                let tag = Tag::of(record.key.as_ref(), record.value.as_ref());
                found.records.push((record.offset, tag, fate));
            }
        }
        if logs.len() > 1 {
            found.records.sort_by_key(|(offset, ..)| *offset);
        }
        Some(found)
    }

    /// Returns whether the record at `offset` was compacted away or deleted.
    #[must_use]
    pub fn is_compacted(&self, id: PartitionId, offset: Offset) -> bool {
        self.partitions.get(&id).is_some_and(|shadow| shadow.is_gone(offset))
    }

    /// Returns the offset below which a partition's records are deleted.
    #[must_use]
    pub fn deleted(&self, id: PartitionId) -> Offset {
        self.partitions.get(&id).map_or(Offset::ZERO, |shadow| shadow.deleted)
    }
}
