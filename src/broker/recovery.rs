//! The state that the previous incarnation left on disk.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::checkpoint;
use crate::ids::{BrokerEpoch, Offset, PartitionId};
use crate::log::Log;
use crate::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};

/// The partition logs found at startup. They are kept here until the metadata shows which are still
/// needed.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveredLogs {
    /// The checkpoint files, and the logs that no replica has taken yet.
    survived: Survived,
    high_watermarks: BTreeMap<PartitionId, Offset>,
    /// Whether the high watermark checkpoint covers batches that were never committed.
    pub is_checkpoint_wrong: bool,
}

impl RecoveredLogs {
    pub(super) fn new(mut survived: Survived) -> Self {
        survived.logs.retain(|log| matches!(&*log.name, LogName::Partition { .. }));
        let file = survived.file(FileKey::HighWatermarks);
        let high_watermarks = file.map(|file| checkpoint::decode(file)).unwrap_or_default();
        RecoveredLogs { survived, high_watermarks, is_checkpoint_wrong: false }
    }

    /// Returns whether logs from an unclean shutdown remain that have not been recovered.
    pub(super) fn is_unknown(&self) -> bool {
        !self.survived.logs.is_empty() && self.survived.file(FileKey::CleanShutdown).is_none()
    }

    pub(super) fn files(&self) -> &Survived {
        &self.survived
    }

    /// Returns the checkpointed high watermark, capped at the first revived batch (one that was
    /// truncated but reappeared after a crash). Revived batches were never committed, and
    /// compaction could otherwise remove committed records in their favor.
    pub(super) fn high_watermark(&mut self, id: PartitionId, log: &Log) -> Option<Offset> {
        let saved = *self.high_watermarks.get(&id)?;
        let revived = log.first_revived(&self.survived).filter(|first| *first < saved);
        self.is_checkpoint_wrong |= revived.is_some();
        Some(revived.unwrap_or(saved))
    }

    /// Removes and returns the first log whose name satisfies `same`.
    pub(super) fn take(&mut self, same: impl Fn(&LogName) -> bool) -> Option<SurvivedLog> {
        let index = self.survived.logs.iter().position(|log| same(&log.name))?;
        Some(self.survived.logs.remove(index))
    }

    /// Returns the stray logs, which no replica has taken.
    pub(super) fn into_strays(self) -> Vec<SurvivedLog> {
        self.survived.logs
    }
}

/// Returns the broker epoch of the previous incarnation if it shut down cleanly (KIP-966), and
/// `BrokerEpoch::NONE` otherwise.
///
/// Deletes the clean shutdown file, so that it is used only once. The file is ignored if a log has
/// lost batches since the shutdown, because the controller must not assume that such a broker has
/// all its data.
pub(super) fn last_clean_epoch(survived: &Survived, out: &mut Effects) -> BrokerEpoch {
    let Some(file) = survived.file(FileKey::CleanShutdown) else { return BrokerEpoch::NONE };
    out.push(Effect::Delete { file: FileKey::CleanShutdown });
    if !survived.logs.iter().all(|log| Log::keeps_clean_end(log, survived)) {
        return BrokerEpoch::NONE;
    }
    let text = core::str::from_utf8(file).ok();
    text.and_then(|text| text.trim().parse().ok()).map_or(BrokerEpoch::NONE, BrokerEpoch)
}
