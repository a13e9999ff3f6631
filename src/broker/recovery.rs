//! The state that the previous incarnation left on disk.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::broker::checkpoint;
use crate::collections::{CollectTree as _, CompactSort as _};
use crate::ids::{BrokerEpoch, LogId, Offset, PartitionId};
use crate::log::Log;
use crate::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};

/// The partition logs found at startup. They are kept here until the metadata shows which are still
/// needed.
#[derive(Clone, Debug, Default)]
pub(super) struct RecoveredLogs {
    /// The checkpoint files, without any logs.
    files: Survived,
    /// The logs that no replica has taken yet.
    logs: BTreeMap<Arc<LogName>, SurvivedLog>,
    high_watermarks: BTreeMap<PartitionId, Offset>,
    /// See [`incomplete_logs`].
    pub incomplete: BTreeSet<PartitionId>,
    /// Whether the high watermark checkpoint covers batches that were never committed.
    pub is_checkpoint_invalid: bool,
}

impl RecoveredLogs {
    pub(super) fn new(mut files: Survived, incomplete: BTreeSet<PartitionId>) -> Self {
        let logs = core::mem::take(&mut files.logs).into_iter();
        let logs = logs.filter(|log| *log.name != LogName::Metadata);
        let logs = logs.map(|log| (Arc::clone(&log.name), log)).collect_tree();
        let high_watermarks = high_watermarks(&files);
        RecoveredLogs { files, logs, high_watermarks, incomplete, is_checkpoint_invalid: false }
    }

    /// Returns whether logs from an unclean shutdown remain that have not been recovered.
    pub(super) fn is_unknown(&self) -> bool {
        let is_clean = self.files.file(FileKey::CleanShutdown).is_some();
        !self.logs.is_empty() && (!is_clean || !self.incomplete.is_empty())
    }

    pub(super) fn files(&self) -> &Survived {
        &self.files
    }

    /// Returns the checkpointed high watermark, capped at the first revived batch (one that was
    /// truncated but reappeared after a crash). Revived batches were never committed, and
    /// compaction could otherwise remove committed records in their favor.
    pub(super) fn high_watermark(&mut self, id: PartitionId, log: &Log) -> Option<Offset> {
        let saved = *self.high_watermarks.get(&id)?;
        let revived = log.first_revived(&self.files).filter(|first| *first < saved);
        self.is_checkpoint_invalid |= revived.is_some();
        Some(revived.unwrap_or(saved))
    }

    /// Removes and returns the log with this name.
    pub(super) fn take(&mut self, name: &LogName) -> Option<SurvivedLog> {
        self.logs.remove(name)
    }

    /// Returns the name of the oldest log whose name satisfies `predicate`.
    pub(super) fn find(&self, predicate: impl Fn(&LogName) -> bool) -> Option<Arc<LogName>> {
        let found = self.logs.values().filter(|log| predicate(&log.name));
        found.min_by_key(|log| log.log).map(|log| Arc::clone(&log.name))
    }

    /// Removes the stray logs, which no replica has taken.
    pub(super) fn remove_strays(self, out: &mut Effects) {
        let mut strays: Vec<SurvivedLog> = self.logs.into_values().collect();
        strays.compact_sort_by_key(|log| log.log);
        for SurvivedLog { log, name, .. } in strays {
            remove_log(log, out);
            if matches!(*name, LogName::Partition { id, .. } if self.incomplete.contains(&id)) {
                out.push(Effect::Delete { file: FileKey::Incomplete(log) });
            }
        }
    }
}

/// Removes a log and its checkpoint files.
pub(super) fn remove_log(log: LogId, out: &mut Effects) {
    out.push(Effect::Remove { log });
    for file in [FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)] {
        out.push(Effect::Delete { file });
    }
}

fn high_watermarks(disk: &Survived) -> BTreeMap<PartitionId, Offset> {
    disk.file(FileKey::HighWatermarks).map(|file| checkpoint::decode(file)).unwrap_or_default()
}

/// Returns the partitions whose logs have lost durable records, or are in the high watermark
/// checkpoint but not on the disk. Marks the former on disk, because the evidence of the loss does
/// not survive this start.
pub(super) fn incomplete_logs(disk: &Survived, out: &mut Effects) -> BTreeSet<PartitionId> {
    let committed = high_watermarks(disk);
    let mut incomplete: BTreeSet<PartitionId> = committed.keys().copied().collect_tree();
    for log in &disk.logs {
        let LogName::Partition { id, .. } = *log.name else { continue };
        let is_short =
            committed.get(&id).is_some_and(|it| Log::is_known_to_end_before(*it, log, disk));
        if !is_short && Log::keeps_clean_end(log, disk) {
            incomplete.remove(&id);
            continue;
        }
        incomplete.insert(id);
        let file = FileKey::Incomplete(log.log);
        if disk.file(file).is_none() {
            out.push(Effect::Save { file, value: Bytes::new() });
        }
    }
    incomplete
}

/// Returns the broker epoch of the previous incarnation if it shut down cleanly (KIP-966), and
/// `BrokerEpoch::NONE` otherwise.
///
/// Deletes the clean shutdown file, so that it is used only once. The file is ignored if a log is
/// incomplete, because the controller must not assume that such a broker has all its data.
pub(super) fn last_clean_epoch(
    disk: &Survived,
    incomplete: &BTreeSet<PartitionId>,
    out: &mut Effects,
) -> BrokerEpoch {
    let Some(file) = disk.file(FileKey::CleanShutdown) else { return BrokerEpoch::NONE };
    out.push(Effect::Delete { file: FileKey::CleanShutdown });
    let text = core::str::from_utf8(file).ok().filter(|_| incomplete.is_empty());
    text.and_then(|text| text.trim().parse().ok()).map_or(BrokerEpoch::NONE, BrokerEpoch)
}
