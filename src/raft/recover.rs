//! Restores a node from its disk: the election state, the snapshot and the log.

use alloc::vec::Vec;

use crate::defect::Defect;
use crate::event::METADATA_LOG_NAME;
use crate::ids::{LogId, LogPoint, QuorumEpoch};
use crate::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};
use crate::raft::Raft;
use crate::raft::RaftEvent;
use crate::raft::election::{Ballot, Election};
use crate::raft::log::{Entry, QuorumLog};
use crate::raft::snapshot::Snapshot;
use crate::record::{self, BatchError};
use crate::time::Now;

/// The named file or log is corrupt. A voter must halt rather than guess its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Damaged(pub &'static str);

/// The batches on disk, up to the first invalid one.
struct Scan {
    entries: Vec<Entry>,
    end: End,
}

/// How the log on the disk ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Whole,
    /// With an incomplete batch from the last write, which was never acknowledged.
    Torn,
    /// With corruption that an interrupted write cannot cause. Acknowledged records may be lost.
    Corrupt,
}

fn scan(stored: &SurvivedLog) -> Scan {
    let mut entries: Vec<Entry> = Vec::new();
    let last = stored.chunks.len().saturating_sub(1);
    for (at, chunk) in stored.chunks.iter().enumerate() {
        let mut read = 0;
        for batch in record::batches(chunk) {
            let entry = batch.and_then(|(_, batch)| {
                let entry = Entry::new(&record::verify(&batch)?, batch);
                match entries.last() {
                    Some(last) if last.last.next() != entry.base || last.epoch > entry.epoch => {
                        Err(BatchError::OutOfOrder)
                    }
                    Some(_) | None => Ok(entry),
                }
            });
            match entry {
                Ok(entry) => {
                    read += entry.batch.len();
                    entries.push(entry);
                }
                Err(error) => {
                    let cut = error == BatchError::Truncated || is_blank(&chunk[read..]);
                    let end = if cut && at == last { End::Torn } else { End::Corrupt };
                    return Scan { entries, end };
                }
            }
        }
    }
    Scan { entries, end: End::Whole }
}

/// Returns whether the bytes are all zero, as when a file was extended but its data was not
/// written.
fn is_blank(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

/// Recovers the part of the log that follows the snapshot.
pub(super) fn recover_log(
    id: LogId,
    stored: Option<&SurvivedLog>,
    snapshot: Option<LogPoint>,
    voter: bool,
    out: &mut Effects,
) -> Result<QuorumLog, Damaged> {
    let point = snapshot.unwrap_or_default();
    let Some(stored) = stored else {
        out.push(Effect::Create { log: id, name: LogName::Metadata.into() });
        return Ok(QuorumLog::new(id, point));
    };
    let Scan { entries, end: tail } = scan(stored);
    let base = entries.first().map_or(point.offset, |entry| entry.base);
    let end = entries.last().map_or(point.offset, |entry| entry.last.next());
    let has_gap = base > point.offset;
    if voter && (tail == End::Corrupt || has_gap) {
        return Err(Damaged(METADATA_LOG_NAME));
    }
    let first = entries.iter().position(|entry| entry.base >= point.offset);
    let fits = first.is_some_and(|at| entries[at].base == point.offset) || end == point.offset;
    let mut log = QuorumLog::new(id, point);
    // A lone torn batch may be below the snapshot, where truncating to the snapshot's end would not
    // remove it.
    let is_only_torn = entries.is_empty() && tail != End::Whole;
    if has_gap || !fits || end < point.offset || is_only_torn {
        log.reset(point, out);
        return Ok(log);
    }
    if tail != End::Whole {
        out.push(Effect::Truncate { log: id, to: end });
    }
    if base < point.offset {
        out.push(Effect::Trim { log: id, to: point.offset });
    }
    for entry in entries.into_iter().skip(first.unwrap_or(usize::MAX)) {
        if log.continues(&entry).is_err() {
            // The log conflicts with the snapshot. The snapshot wins, because it is committed.
            log.reset(point, out);
            return Ok(log);
        }
        log.push(entry);
    }
    Ok(log)
}

impl Raft {
    pub(super) fn recover(
        &mut self,
        disk: &Survived,
        log: LogId,
        out: &mut Effects,
    ) -> Result<(), Damaged> {
        if let Some(file) = disk.file(FileKey::QuorumState) {
            // A voter that has lost its vote could vote twice in one epoch.
            self.ballot = Ballot::recovered(Election::decode(file).ok_or(Damaged("quorum-state"))?);
        }
        let voter = self.me.is_some();
        let snapshot = match disk.file(FileKey::Snapshot) {
            Some(file) => match Snapshot::decode(file.clone()) {
                None if voter => return Err(Damaged("metadata snapshot")),
                decoded => decoded,
            },
            None => None,
        };
        let point = snapshot.as_ref().map(|snapshot| snapshot.point);
        let old = disk.logs.iter().find(|stored| stored.log == log);
        self.log = recover_log(log, old, point, voter, out)?;
        if let (Some(point), Some(snapshot)) = (point, &snapshot) {
            self.high_watermark = point.offset;
            self.applied = point.offset;
            self.events.push_back(RaftEvent::LoadSnapshot { point, state: snapshot.state() });
        }
        self.snapshot = snapshot;
        self.make_durable(out);
        Ok(())
    }

    /// Selects the initial role after startup.
    pub(super) fn first_role(&mut self, now: Now, out: &mut Effects) {
        let saved = self.ballot.current();
        let logged = QuorumEpoch(self.log.last().epoch.0.max(0));
        if logged > saved.epoch {
            self.become_unattached(now, logged, out);
        } else if saved.leads && self.me.is_some() {
            // KAFKA-10527: a restarted leader may have lost records that other nodes have, so it
            // must not continue as leader. The defect ignores this.
            if self.defects().has(Defect::KraftLeaderResumesEpoch) {
                self.become_leader(now, out);
            } else {
                self.become_resigned(now, Vec::new(), out);
            }
        } else {
            self.become_unattached(now, saved.epoch, out);
        }
    }
}
