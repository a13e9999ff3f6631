//! Background log maintenance: checkpoints, retention and compaction.

use alloc::collections::BTreeMap;

use crate::broker::checkpoint;
use crate::broker::partitions::Partitions;
use crate::collections::CollectTree as _;
use crate::ids::{Offset, PartitionId};
use crate::machine::{Effect, Effects, FileKey};
use crate::time::Now;

impl Partitions {
    /// Writes the high watermark checkpoint if its content has changed.
    pub(super) fn checkpoint(&mut self, out: &mut Effects) {
        let watermarks: BTreeMap<PartitionId, Offset> =
            self.iter().map(|(id, replica)| (id, replica.high_watermark())).collect_tree();
        let value = checkpoint::encode(&watermarks);
        if value != self.written_high_watermarks {
            self.written_high_watermarks = value.clone();
            out.push(Effect::Save { file: FileKey::HighWatermarks, value });
        }
    }

    /// Deletes or compacts old records below the high watermark. Leaders and followers do this
    /// independently.
    pub(super) fn retain(&mut self, now: Now, out: &mut Effects) {
        for replica in self.iter_mut() {
            let high_watermark = replica.high_watermark();
            let log = replica.log_mut();
            log.retain(now, high_watermark, out);
            log.compact(high_watermark, out);
        }
    }
}
