//! D6: a replica begins with the high watermark that its broker has saved.

use std::collections::BTreeMap;

use bytes::Bytes;
use seedlog::ids::{LogId, Offset};
use seedlog::log::{BatchMeta, Epochs};
use seedlog::machine::FileKey;
use seedlog::replica::Replica;

use crate::world::Disk;

/// The checkpoints that a broker has started with.
#[derive(Clone, Default)]
pub struct Found {
    high_watermarks: Bytes,
    epochs: BTreeMap<LogId, Epochs>,
}

impl Found {
    pub fn on(disk: &Disk) -> Self {
        let epochs = |log| Some((log, Epochs::decode(disk.file(FileKey::LeaderEpochs(log))?)?));
        Found {
            high_watermarks: disk.file(FileKey::HighWatermarks).cloned().unwrap_or_default(),
            epochs: disk.logs().filter_map(|(log, _)| epochs(log)).collect(),
        }
    }

    /// It does not reach into batches of other epochs than were saved: a power loss has brought
    /// these back.
    pub fn high_watermark(&self, own: &Replica) -> Offset {
        let (id, log) = (own.id(), own.log());
        let text = String::from_utf8_lossy(&self.high_watermarks);
        let name = format!("{} {} ", id.topic, id.partition);
        let saved = text.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok());
        let is_revived = |batch: &&BatchMeta| {
            let due = self.epochs.get(&log.id()).and_then(|epochs| epochs.at(batch.last));
            batch.last >= log.start_offset() && due.is_some_and(|due| due != batch.epoch)
        };
        let revived = log.batches().find(is_revived).map_or(Offset::MAX, |batch| batch.base);
        let end = own.epoch_start().unwrap_or(log.end_offset());
        Offset(saved.unwrap_or(0)).min(end).min(revived).max(log.start_offset())
    }
}
