//! The records that consumers can currently read from a partition's leader.

use seedlog::ids::{NodeId, Offset, PartitionId};
use seedlog::record::{self, Record};

use super::payload::{RecordId, Tag};
use super::transaction::TransactionOutcome;
use super::{Checkers, ShadowLog};

/// The records that are in a partition's log.
#[derive(Clone, Debug, Default)]
pub struct ReadableRecords {
    /// The log start offset.
    pub start: Offset,
    /// Whether no record was deleted or compacted away.
    pub is_whole: bool,
    /// Whether the records come from at most one replica.
    pub is_of_one_replica: bool,
    /// Sorted by offset. A partition without a leader has the records of every replica, so offsets
    /// may repeat.
    records: Vec<(Offset, Tag, TransactionOutcome)>,
}

impl ReadableRecords {
    /// Returns the outcome of the record written at `offset`, or `None` if it is no longer there.
    #[must_use]
    pub fn fate(&self, offset: Offset, tag: Tag) -> Option<TransactionOutcome> {
        let from = self.records.partition_point(|(at, ..)| *at < offset);
        let mut here = self.records[from..].iter().take_while(|(at, ..)| *at == offset);
        here.find(|(_, found, _)| *found == tag).map(|(_, _, outcome)| *outcome)
    }

    /// Returns the offset, identity and outcome of each record, in offset order.
    pub fn records(&self) -> impl Iterator<Item = (Offset, Tag, TransactionOutcome)> {
        self.records.iter().copied()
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
        self.found_without(id, &[])
    }

    /// Like [`Self::found`], but ignores the replicas of brokers that never come back.
    #[must_use]
    pub fn found_without(&self, id: PartitionId, gone: &[NodeId]) -> Option<ReadableRecords> {
        let image = self.image.partition(id)?;
        let shadow = self.partitions.get(&id)?;
        let leader = shadow.held(image.leader).filter(|_| !gone.contains(&image.leader));
        let mut logs: Vec<&ShadowLog> = leader.into_iter().collect();
        if logs.is_empty() {
            let left = shadow.replicas.iter().filter(|(node, _)| !gone.contains(node));
            logs.extend(left.map(|(_, replica)| &replica.log));
        }
        let mut found = ReadableRecords {
            start: shadow.deleted,
            is_whole: shadow.deleted == Offset::ZERO && shadow.compactions.is_empty(),
            is_of_one_replica: logs.len() <= 1,
            records: Vec::new(),
        };
        for batch in logs.iter().flat_map(|log| log.batches_from(log.start())) {
            let outcome = self.transactions.outcome(id, batch);
            let records = record::records(&batch.bytes).unwrap_or_default();
            // The log start offset may be inside the first batch.
            for record in records.into_iter().filter(|record| record.offset >= shadow.deleted) {
                let tag = Tag::of(record.key.as_ref(), record.value.as_ref());
                found.records.push((record.offset, tag, outcome));
            }
        }
        if logs.len() > 1 {
            found.records.sort_by_key(|(offset, tag, _)| (*offset, *tag));
            found.records.dedup();
        }
        Some(found)
    }

    /// Returns the committed record at an offset.
    #[must_use]
    pub fn committed_record(&self, id: PartitionId, offset: Offset) -> Option<Record> {
        let batch = self.partitions.get(&id)?.committed.at(offset)?;
        record::records(&batch.bytes).ok()?.into_iter().find(|record| record.offset == offset)
    }

    /// Returns whether a producer's record is committed and not yet deleted.
    #[must_use]
    pub fn is_committed(&self, record: RecordId) -> bool {
        self.history.is_placed(record)
    }

    /// Returns whether a partition ever got a leader from outside its ISR and ELR.
    #[must_use]
    pub fn had_unclean_election(&self, id: PartitionId) -> bool {
        self.partitions.get(&id).is_some_and(|shadow| shadow.unclean.is_some())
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
