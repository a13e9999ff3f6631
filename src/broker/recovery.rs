//! What the last incarnation has left on the disk.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::checkpoint;
use crate::ids::{BrokerEpoch, Offset, PartitionId};
use crate::log::Log;
use crate::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};

/// The partitions' old logs. They wait here until the metadata says which of them are still needed.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    /// The checkpoint files, and the logs that were not taken yet.
    survived: Survived,
    high_watermarks: BTreeMap<PartitionId, Offset>,
    /// Their checkpoint covers batches that were never committed.
    pub is_checkpoint_wrong: bool,
}

impl Found {
    pub(super) fn new(mut survived: Survived) -> Self {
        survived.logs.retain(|log| matches!(&*log.name, LogName::Partition { .. }));
        let file = survived.file(FileKey::HighWatermarks);
        let high_watermarks = file.map(|file| checkpoint::decode(file)).unwrap_or_default();
        Found { survived, high_watermarks, is_checkpoint_wrong: false }
    }

    /// Whether logs of an unclean shutdown are left that were not recovered yet.
    pub(super) fn is_unknown(&self) -> bool {
        !self.survived.logs.is_empty() && self.survived.file(FileKey::CleanShutdown).is_none()
    }

    pub(super) fn files(&self) -> &Survived {
        &self.survived
    }

    /// The saved one, as far as it holds for the recovered log. Revived batches were never
    /// committed, and a compaction would remove committed records in their favour.
    pub(super) fn high_watermark(&mut self, id: PartitionId, log: &Log) -> Option<Offset> {
        let saved = *self.high_watermarks.get(&id)?;
        let revived = log.first_revived(&self.survived).filter(|first| *first < saved);
        self.is_checkpoint_wrong |= revived.is_some();
        Some(revived.unwrap_or(saved))
    }

    /// Takes the log whose name passes `same`.
    pub(super) fn take(&mut self, same: impl Fn(&LogName) -> bool) -> Option<SurvivedLog> {
        let index = self.survived.logs.iter().position(|log| same(&log.name))?;
        Some(self.survived.logs.remove(index))
    }

    /// The logs that no partition has taken.
    pub(super) fn into_strays(self) -> Vec<SurvivedLog> {
        self.survived.logs
    }
}

/// The broker epoch of the last incarnation, if it was shut down cleanly (KIP-966). The file that
/// says so is deleted, so it counts once. It does not count if a log has lost batches since: such a
/// broker must not pass for one with all its data.
pub(super) fn last_clean_epoch(survived: &Survived, out: &mut Effects) -> BrokerEpoch {
    let Some(file) = survived.file(FileKey::CleanShutdown) else { return BrokerEpoch::NONE };
    out.push(Effect::Delete { file: FileKey::CleanShutdown });
    if !survived.logs.iter().all(|log| Log::keeps_clean_end(log, survived)) {
        return BrokerEpoch::NONE;
    }
    let text = core::str::from_utf8(file).ok();
    text.and_then(|text| text.trim().parse().ok()).map_or(BrokerEpoch::NONE, BrokerEpoch)
}
