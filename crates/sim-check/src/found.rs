//! What readers find in a partition now: the log of its leader.

use seedlog::ids::{Offset, PartitionId};
use seedlog::record;

use super::payload::Tag;
use super::transaction::Fate;
use super::{Checkers, ShadowLog};

/// The records that are in a partition's log.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Everything below is deleted.
    pub start: Offset,
    /// In the order of their offsets. Of a partition without a leader there may be several of one
    /// offset: each replica's.
    records: Vec<(Offset, Tag, Fate)>,
}

impl Found {
    /// What became of a record that was written there; none if it is not there any more.
    #[must_use]
    pub fn fate(&self, offset: Offset, tag: Tag) -> Option<Fate> {
        let from = self.records.partition_point(|(at, ..)| *at < offset);
        let mut here = self.records[from..].iter().take_while(|(at, ..)| *at == offset);
        here.find(|(_, found, _)| *found == tag).map(|(_, _, fate)| *fate)
    }

    /// Whether a record is there at all.
    #[must_use]
    pub fn has(&self, tag: Tag) -> bool {
        self.records.iter().any(|(_, found, _)| *found == tag)
    }
}

impl Checkers {
    /// What readers find in a partition; none if the partition was deleted.
    #[must_use]
    pub fn found(&self, id: PartitionId) -> Option<Found> {
        let image = self.image.partition(id)?;
        let shadow = self.partitions.get(&id)?;
        let mut logs: Vec<&ShadowLog> = shadow.held(image.leader).into_iter().collect();
        if logs.is_empty() {
            logs.extend(shadow.replicas.values().map(|replica| &replica.log));
        }
        let mut found = Found { start: shadow.deleted, records: Vec::new() };
        for batch in logs.iter().flat_map(|log| log.holding(log.start())) {
            let fate = self.transactions.fate(id, batch);
            let records = record::records(&batch.bytes).unwrap_or_default();
            // The log may begin within its first batch.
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

    /// Whether the record at that offset is gone because it was compacted away or deleted.
    #[must_use]
    pub fn is_compacted(&self, id: PartitionId, offset: Offset) -> bool {
        self.partitions.get(&id).is_some_and(|shadow| shadow.is_gone(offset))
    }

    /// Below this offset a partition's records are deleted.
    #[must_use]
    pub fn deleted(&self, id: PartitionId) -> Offset {
        self.partitions.get(&id).map_or(Offset::ZERO, |shadow| shadow.deleted)
    }
}
