//! The leader's handling of fetches. A fetch is delayed while there is nothing new to return.

use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{ConnId, CorrelationId, LeaderEpoch, LogPoint, Offset, QuorumEpoch};
use crate::machine::Effects;
use crate::message::Response;
use crate::message::raft::{QuorumFetchRequest, QuorumFetchResponse, ReplicaKey};
use crate::raft::Raft;
use crate::raft::role::Role;
use crate::time::{Instant, Now};

/// A fetch that is delayed until there are new records, the high watermark advances or it times
/// out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Parked {
    pub from: ConnId,
    correlation: CorrelationId,
    replica: ReplicaKey,
    voter: bool,
    offset: Offset,
    high_watermark: Offset,
    pub deadline: Instant,
}

impl Raft {
    /// Returns the error code for a request that only the leader of `epoch` can serve.
    pub(super) fn leader_only(&self, epoch: QuorumEpoch) -> ErrorCode {
        if epoch < self.epoch() {
            ErrorCode::FencedLeaderEpoch
        } else if epoch > self.epoch() {
            ErrorCode::UnknownLeaderEpoch
        } else if matches!(self.role, Role::Leader(_)) {
            ErrorCode::None
        } else {
            ErrorCode::NotLeaderOrFollower
        }
    }

    pub(super) fn on_fetch(
        &mut self,
        now: Now,
        from: ConnId,
        correlation: CorrelationId,
        request: &QuorumFetchRequest,
        out: &mut Effects,
    ) {
        let replica = request.replica;
        let stale = |parked: &Parked| parked.from == from && parked.correlation > correlation;
        if self.parked.iter().any(|parked| parked.replica == replica && stale(parked)) {
            // This is a delayed duplicate of an older fetch, and needs no response.
            return;
        }
        // A replica has one fetch at a time. An older one came from a broken connection.
        self.parked.retain(|parked| parked.replica != replica);
        let error = self.leader_only(request.epoch);
        if !error.is_ok() {
            let response = self.fetch_response(error);
            Self::respond(from, correlation, Response::QuorumFetch(response), out);
            return;
        }
        self.note_contact(now, replica);
        if let Err(response) = self.validate(request) {
            Self::respond(from, correlation, Response::QuorumFetch(*response), out);
            return;
        }
        self.has_up_to(now, replica, request.fetch_offset, out);
        let parked = Parked {
            from,
            correlation,
            replica,
            voter: self.voter_at(replica).is_some(),
            offset: request.fetch_offset,
            high_watermark: request.high_watermark,
            deadline: now.mono + request.max_wait,
        };
        if self.ready(now, &parked) {
            self.respond_to_fetch(&parked, out);
        } else {
            self.parked.push(parked);
        }
    }

    /// Checks that the fetcher's log is a prefix of this one. If not, returns the response that
    /// makes it truncate or fetch a snapshot.
    fn validate(
        &self,
        request: &QuorumFetchRequest,
    ) -> Result<(), alloc::boxed::Box<QuorumFetchResponse>> {
        let start = self.log.start();
        let offset = request.fetch_offset;
        let last = LeaderEpoch(request.last_fetched_epoch.0);
        let gone = offset < start.offset
            || last < start.epoch
            || (offset == start.offset && last != start.epoch);
        if gone && let Some(snapshot) = &self.snapshot {
            let mut response = self.fetch_response(ErrorCode::None);
            response.snapshot = Some(snapshot.point);
            return Err(response.into());
        }
        let LogPoint { epoch, offset: end } = self.log.end_for(last);
        if epoch < last || end < offset {
            let mut response = self.fetch_response(ErrorCode::None);
            response.diverging = Some(LogPoint { epoch, offset: end });
            return Err(response.into());
        }
        Ok(())
    }

    fn fetch_response(&self, error: ErrorCode) -> QuorumFetchResponse {
        QuorumFetchResponse {
            error,
            epoch: self.epoch(),
            leader: self.leader(),
            high_watermark: self.high_watermark,
            diverging: None,
            snapshot: None,
            batches: Vec::new(),
        }
    }

    /// Returns the offset below which a fetcher may read. Voters get flushed records, because
    /// unflushed ones might be lost and replaced. Observers get committed records, which saves a
    /// second response per batch.
    fn readable(&self, voter: bool) -> Offset {
        if voter { self.durable_end() } else { self.high_watermark }
    }

    fn ready(&self, now: Now, parked: &Parked) -> bool {
        parked.deadline <= now.mono
            || self.readable(parked.voter) > parked.offset
            // KIP-1166: send a new high watermark immediately, without waiting for records.
            || self.high_watermark.min(parked.offset) > parked.high_watermark
    }

    fn respond_to_fetch(&self, parked: &Parked, out: &mut Effects) {
        let mut response = self.fetch_response(ErrorCode::None);
        let max_bytes = self.server.quorum.fetch_max_bytes;
        response.batches = self.log.read(parked.offset, self.readable(parked.voter), max_bytes);
        Self::respond(parked.from, parked.correlation, Response::QuorumFetch(response), out);
    }

    /// Completes the delayed fetches that have new data or have timed out.
    pub(super) fn complete_parked(&mut self, now: Now, out: &mut Effects) {
        let mut at = 0;
        while at < self.parked.len() {
            if self.ready(now, &self.parked[at]) {
                let parked = self.parked.remove(at);
                self.respond_to_fetch(&parked, out);
            } else {
                at += 1;
            }
        }
    }

    /// Rejects all delayed fetches, because this node is no longer the leader.
    pub(super) fn reject_parked(&mut self, out: &mut Effects) {
        for parked in core::mem::take(&mut self.parked) {
            let response = self.fetch_response(ErrorCode::NotLeaderOrFollower);
            Self::respond(parked.from, parked.correlation, Response::QuorumFetch(response), out);
        }
    }
}
