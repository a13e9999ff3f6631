//! Conformance check D6: a replica starts with the high watermark that its broker checkpointed.

use std::collections::BTreeMap;

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::ids::{LogId, Offset};
use seedlog::log::{BatchMeta, Epochs};
use seedlog::machine::FileKey;
use seedlog::replica::Replica;
use seedlog_world::Disk;

/// The checkpoints that a broker found at startup.
#[derive(Clone, Default)]
pub struct StartupCheckpoints {
    high_watermarks: Bytes,
    epochs: BTreeMap<LogId, Epochs>,
}

impl StartupCheckpoints {
    pub fn on(disk: &Disk) -> Self {
        let epochs = |log| Some((log, Epochs::decode(disk.file(FileKey::LeaderEpochs(log))?)?));
        StartupCheckpoints {
            high_watermarks: disk.file(FileKey::HighWatermarks).cloned().unwrap_or_default(),
            epochs: disk.logs().filter_map(|(log, _)| epochs(log)).collect_tree(),
        }
    }

    /// Returns the expected high watermark. It excludes batches that reappeared after a power loss.
    pub fn high_watermark(&self, replica: &Replica) -> Offset {
        let log = replica.log();
        let end = replica.epoch_start().unwrap_or(log.end_offset());
        self.saved(replica).min(end).min(self.first_epoch_mismatch(replica)).max(log.start_offset())
    }

    /// Returns whether the checkpointed high watermark covers batches that reappeared.
    pub fn is_stale_for(&self, replica: &Replica) -> bool {
        self.first_epoch_mismatch(replica) < self.saved(replica)
    }

    fn saved(&self, replica: &Replica) -> Offset {
        let text = String::from_utf8_lossy(&self.high_watermarks);
        let name = format!("{} {} ", replica.id().topic, replica.id().partition);
        Offset(text.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).unwrap_or(0))
    }

    /// Returns the offset of the first batch whose epoch differs from the leader epoch checkpoint.
    fn first_epoch_mismatch(&self, replica: &Replica) -> Offset {
        let log = replica.log();
        let is_mismatch = |batch: &&BatchMeta| {
            let expected = self.epochs.get(&log.id()).and_then(|epochs| epochs.at(batch.last));
            batch.last >= log.start_offset()
                && expected.is_some_and(|expected| expected != batch.epoch)
        };
        log.batches().find(is_mismatch).map_or(Offset::MAX, |batch| batch.base)
    }
}
