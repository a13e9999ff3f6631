//! Snapshots (KIP-630): the state at some offset, which replaces the log below it.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{ConnId, CorrelationId, LeaderEpoch, LogPoint, Offset};
use crate::machine::{Effect, Effects, FileKey};
use crate::message::Response;
use crate::message::raft::{FetchSnapshotRequest, FetchSnapshotResponse};
use crate::raft::role::Role;
use crate::raft::{Raft, RaftEvent};
use crate::record::crc32c;
use crate::time::Now;

/// The size of the file header: epoch, offset and checksum.
const HEADER: usize = 16;

/// A snapshot in its file format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Snapshot {
    /// The offset after the last record in the snapshot, with the epoch of that record.
    pub point: LogPoint,
    file: Bytes,
}

impl Snapshot {
    pub(super) fn new(point: LogPoint, state: &[u8]) -> Self {
        let mut file = Vec::with_capacity(HEADER + state.len());
        file.extend_from_slice(&point.epoch.0.to_be_bytes());
        file.extend_from_slice(&point.offset.0.to_be_bytes());
        file.extend_from_slice(&[0; 4]);
        file.extend_from_slice(state);
        let crc = checksum(&file);
        file[12..HEADER].copy_from_slice(&crc.to_be_bytes());
        Snapshot { point, file: file.into() }
    }

    /// Returns `None` if the file is corrupt.
    pub(super) fn decode(file: Bytes) -> Option<Self> {
        let header: [u8; HEADER] = file.get(..HEADER)?.try_into().ok()?;
        if header[12..] != checksum(&file).to_be_bytes() {
            return None;
        }
        let epoch = i32::from_be_bytes(header[..4].try_into().expect("four bytes"));
        let offset = i64::from_be_bytes(header[4..12].try_into().expect("eight bytes"));
        let point = LogPoint { epoch: LeaderEpoch(epoch), offset: Offset(offset) };
        Some(Snapshot { point, file })
    }

    /// Returns the file content.
    pub(super) fn file(&self) -> Bytes {
        self.file.clone()
    }

    pub(super) fn state(&self) -> Bytes {
        self.file.slice(HEADER..)
    }
}

/// Returns the end of the snapshot in `file`, or `None` if the file is corrupt. The log on disk may
/// lack all records below that point.
#[must_use]
pub fn snapshot_point(file: Bytes) -> Option<LogPoint> {
    Snapshot::decode(file).map(|snapshot| snapshot.point)
}

fn checksum(file: &[u8]) -> u32 {
    crc32c(&file[..12]) ^ crc32c(&file[HEADER..])
}

/// A snapshot that is being written to the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Saving {
    snapshot: Snapshot,
    /// Whether the snapshot was downloaded from the leader rather than taken locally.
    loaded: bool,
}

impl Saving {
    pub(super) fn loaded(&self) -> bool {
        self.loaded
    }
}

/// A snapshot that is being fetched from the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Download {
    pub point: LogPoint,
    pub bytes: Vec<u8>,
}

impl Download {
    pub(super) fn position(&self) -> u64 {
        u64::try_from(self.bytes.len()).expect("a length fits u64")
    }
}

impl Raft {
    /// Takes a snapshot of the state at `end`, if the log has grown by
    /// `metadata.log.max.record.bytes.between.snapshots` since the last one. Voters and observers
    /// each take their own.
    pub fn snapshot_if_due(
        &mut self,
        now: Now,
        end: Offset,
        state: impl FnOnce() -> Bytes,
        out: &mut Effects,
    ) {
        if self.unsaved >= self.server.quorum.snapshot_bytes && self.may_snapshot(end) {
            self.snapshot(now, end, state(), out);
        }
    }

    /// Returns whether a snapshot at `end` would be newer, and no other is being written or
    /// downloaded.
    fn may_snapshot(&self, end: Offset) -> bool {
        let newest = self.snapshot_point().unwrap_or_default();
        self.saving_snapshot.is_none() && !self.downloads() && end > newest.offset
    }

    /// Takes a snapshot of `state`, which reflects all records below `end`. Once it is durable,
    /// the log below `end` can be dropped. Does nothing while another snapshot is being written or
    /// downloaded.
    ///
    /// # Panics
    /// If `end` is beyond the `Committed` records, or is not a batch boundary.
    pub fn snapshot(&mut self, now: Now, end: Offset, state: Bytes, out: &mut Effects) {
        assert!(end <= self.applied, "a snapshot may contain only committed state");
        if !self.may_snapshot(end) {
            return;
        }
        self.unsaved = 0;
        if let Some(entry) = self.log.entries(end).next() {
            assert!(entry.base == end, "a snapshot must end at a batch boundary");
        }
        let point = LogPoint { epoch: self.log.epoch_before(end), offset: end };
        self.save_snapshot(Snapshot::new(point, &state), false, out);
        self.pump(now, out);
    }

    fn save_snapshot(&mut self, snapshot: Snapshot, loaded: bool, out: &mut Effects) {
        out.push(Effect::Save { file: FileKey::Snapshot, value: snapshot.file() });
        self.saving_snapshot = Some(Saving { snapshot, loaded });
    }

    /// Saves a completely downloaded snapshot. Returns `false` if it is corrupt.
    pub(super) fn downloaded(&mut self, download: Download, out: &mut Effects) -> bool {
        let Download { point, bytes } = download;
        match Snapshot::decode(bytes.into()) {
            Some(snapshot) if snapshot.point == point => {
                self.save_snapshot(snapshot, true, out);
                true
            }
            Some(_) | None => false,
        }
    }

    /// Handles a saved snapshot, which now replaces the log below it.
    pub(super) fn snapshot_saved(&mut self, out: &mut Effects) {
        let Some(Saving { snapshot, loaded }) = self.saving_snapshot.take() else { return };
        let point = snapshot.point;
        if loaded {
            self.load(snapshot, out);
        } else {
            self.snapshot = Some(snapshot);
            // Stop waiting for a replica that is two snapshots behind.
            let waited = self.trim_to.replace(point).is_some();
            self.trim(waited, out);
        }
    }

    fn load(&mut self, snapshot: Snapshot, out: &mut Effects) {
        let point = snapshot.point;
        // A leader never loads a snapshot: it has all committed records.
        if matches!(self.role, Role::Leader(_)) || point.offset <= self.high_watermark {
            return;
        }
        self.log.reset(point, out);
        self.trim_to = None;
        self.high_watermark = point.offset;
        self.applied = point.offset;
        self.unsaved = 0;
        self.events.push_back(RaftEvent::LoadSnapshot { point, state: snapshot.state() });
        self.snapshot = Some(snapshot);
        out.note(Event::Snapshot { point, loaded: true });
        out.note(Event::Sometimes(CoveragePoint::SnapshotLoaded));
    }

    /// Drops the log below the newest snapshot. Unless `force` is set, a leader waits for replicas
    /// that still read there, because a few batches are cheaper to send than a snapshot.
    pub(super) fn trim(&mut self, force: bool, out: &mut Effects) {
        let Some(to) = self.trim_to else { return };
        if let Role::Leader(leader) = &self.role
            && !force
            && !leader.all_past(to.offset)
        {
            return;
        }
        self.trim_to = None;
        self.log.trim(to, out);
        self.log.sync(out);
        out.note(Event::Snapshot { point: to, loaded: false });
    }

    /// Serves a chunk of the newest snapshot.
    pub(super) fn on_fetch_snapshot(
        &mut self,
        now: Now,
        to: ConnId,
        correlation: CorrelationId,
        request: &FetchSnapshotRequest,
        out: &mut Effects,
    ) {
        let mut error = self.leader_only(request.epoch);
        if error.is_ok() {
            self.note_contact(now, request.replica);
        }
        let mut size = 0;
        let mut bytes = Bytes::new();
        match &self.snapshot {
            Some(snapshot) if error.is_ok() && snapshot.point == request.snapshot => {
                let file = &snapshot.file;
                size = u64::try_from(file.len()).expect("a length fits u64");
                match usize::try_from(request.position) {
                    Ok(position) if position < file.len() => {
                        let max = usize::try_from(request.max_bytes).expect("a u32 fits usize");
                        let end = file.len().min(position.saturating_add(max.max(1)));
                        bytes = file.slice(position..end);
                    }
                    Ok(_) | Err(_) => error = ErrorCode::PositionOutOfRange,
                }
            }
            Some(_) | None if error.is_ok() => error = ErrorCode::SnapshotNotFound,
            Some(_) | None => {}
        }
        let response = Response::FetchSnapshot(FetchSnapshotResponse {
            error,
            epoch: self.epoch(),
            leader: self.leader(),
            snapshot: request.snapshot,
            size,
            position: request.position,
            bytes,
        });
        Self::respond(to, correlation, response, out);
    }
}
