//! Routes inputs to the current role, and the role's messages to the connections.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::event::RaftRole;
use crate::ids::{ConnId, CorrelationId, LogPoint};
use crate::machine::{Effect, Effects, FileKey, Input};
use crate::message::{Request, Response};
use crate::raft::role::Role;
use crate::raft::{Raft, Sent, Timer};
use crate::time::{Instant, Now, earliest};

impl Raft {
    /// Handles an input, and returns whether it was meant only for Raft. `Wake`, and `Closed` for
    /// an inbound connection, are handled but return `false`, because other components also need
    /// them.
    pub fn on_input(&mut self, now: Now, input: &Input, out: &mut Effects) -> bool {
        match input {
            Input::Wake => {
                self.wake(now, out);
                false
            }
            Input::Opened { conn } => {
                let is_for_raft = self.owns(*conn);
                if is_for_raft {
                    self.opened(now, *conn, out);
                }
                is_for_raft
            }
            Input::Closed { conn } => {
                self.closed(now, *conn, out);
                self.owns(*conn)
            }
            Input::Request { from, correlation, request } => {
                self.on_request(now, *from, *correlation, request, out)
            }
            Input::Response { conn, correlation, response } => {
                let is_for_raft = self.owns(*conn);
                if is_for_raft {
                    self.response(now, *conn, *correlation, response, out);
                }
                is_for_raft
            }
            Input::Flushed { log, upto: end } => {
                let is_for_raft = *log == self.log.id();
                if is_for_raft {
                    self.flushed(now, *end, out);
                }
                is_for_raft
            }
            Input::Saved { file } => self.saved(now, *file, out),
            Input::Lost { log } => {
                let is_for_raft = *log == self.log.id();
                if is_for_raft {
                    out.push(Effect::Halt);
                }
                is_for_raft
            }
            Input::LostFile { file } => {
                let is_for_raft = matches!(file, FileKey::QuorumState | FileKey::Snapshot);
                if is_for_raft {
                    out.push(Effect::Halt);
                }
                is_for_raft
            }
            Input::Loaded { .. } | Input::Call { .. } | Input::Identified { .. } => false,
        }
    }

    /// Serves Vote, BeginQuorumEpoch, EndQuorumEpoch, QuorumFetch and FetchSnapshot. Returns
    /// `false` for other requests.
    pub fn on_request(
        &mut self,
        now: Now,
        from: ConnId,
        correlation: CorrelationId,
        request: &Request,
        out: &mut Effects,
    ) -> bool {
        if let Request::Vote(request) = request {
            self.on_vote(now, from, correlation, request, out);
        } else if let Request::BeginQuorumEpoch(request) = request {
            self.on_begin_epoch(now, from, correlation, request, out);
        } else if let Request::EndQuorumEpoch(request) = request {
            self.on_end_epoch(now, from, correlation, request, out);
        } else if let Request::QuorumFetch(request) = request {
            self.on_fetch(now, from, correlation, request, out);
        } else if let Request::FetchSnapshot(request) = request {
            self.on_fetch_snapshot(now, from, correlation, request, out);
        } else {
            return false;
        }
        self.pump(now, out);
        true
    }

    /// Returns whether an outbound connection belongs to Raft (space 1).
    #[must_use]
    pub fn owns(&self, conn: ConnId) -> bool {
        self.channels.owns(conn)
    }

    pub fn opened(&mut self, now: Now, conn: ConnId, out: &mut Effects) {
        if self.channels.opened(conn).is_some() {
            self.pump(now, out);
        }
    }

    /// Handles a closed connection: one of Raft's own, or an inbound one that may have delayed
    /// requests.
    pub fn closed(&mut self, now: Now, conn: ConnId, out: &mut Effects) {
        self.parked.retain(|parked| parked.from != conn);
        self.held.retain(|(to, _, _)| *to != conn);
        if let Some((at, failed)) = self.channels.closed(now.mono, conn, &mut self.rng) {
            self.lost(now, at, failed, out);
            self.pump(now, out);
        }
    }

    /// Handles requests to a voter that got no response. Those that are still relevant are retried.
    fn lost(&mut self, now: Now, at: usize, failed: Vec<Sent>, out: &mut Effects) {
        for sent in failed {
            match sent {
                Sent::Vote { epoch, .. } if epoch == self.epoch() => self.vote_lost(at),
                Sent::Begin { epoch } if epoch == self.epoch() => {
                    let pause = self.server.quorum.fetch_timeout / 2;
                    self.announce_at(at, Some(now.mono + pause));
                }
                Sent::End { epoch } if epoch == self.epoch() => self.set_unnotified(at, true),
                Sent::Fetch { number } => self.fetch_failed(now, number, out),
                Sent::Vote { .. } | Sent::Begin { .. } | Sent::End { .. } => {}
            }
        }
    }

    pub fn response(
        &mut self,
        now: Now,
        conn: ConnId,
        correlation: CorrelationId,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some((at, sent)) = self.channels.answered(conn, correlation) else { return };
        match (sent, response) {
            (Sent::Vote { epoch, pre_vote }, Response::Vote(response)) => {
                if epoch == self.epoch() {
                    self.on_vote_response(now, at, pre_vote, response, out);
                }
            }
            (Sent::Begin { epoch }, Response::BeginQuorumEpoch(response)) => {
                self.on_begin_epoch_response(now, at, epoch, response, out);
            }
            (Sent::End { epoch }, Response::EndQuorumEpoch(response)) => {
                self.on_end_epoch_response(now, epoch, response, out);
            }
            (Sent::Fetch { number }, Response::QuorumFetch(response)) => {
                self.on_fetch_response(now, number, response, out);
            }
            (Sent::Fetch { number }, Response::FetchSnapshot(response)) => {
                self.on_fetch_snapshot_response(now, number, response, out);
            }
            // The response type does not match the request.
            (
                sent @ (Sent::Vote { .. }
                | Sent::Begin { .. }
                | Sent::End { .. }
                | Sent::Fetch { .. }),
                _,
            ) => self.lost(now, at, alloc::vec![sent], out),
        }
        self.pump(now, out);
    }

    /// Handles `Input::Flushed` for the metadata log.
    pub fn flushed(&mut self, now: Now, end: LogPoint, out: &mut Effects) {
        self.log.flushed(end, out);
        self.advance(now, out);
        self.pump(now, out);
    }

    /// Handles `Input::Saved` for `QuorumState` or `Snapshot`. Returns `false` for other files.
    pub fn saved(&mut self, now: Now, file: FileKey, out: &mut Effects) -> bool {
        match file {
            FileKey::QuorumState => {
                self.ballot.written(out);
                self.release_held(out);
                self.count_votes(now, out);
            }
            FileKey::Snapshot => self.snapshot_saved(out),
            FileKey::MetaProperties
            | FileKey::HighWatermarks
            | FileKey::CleanShutdown
            | FileKey::LeaderEpochs(_)
            | FileKey::Producers(_)
            | FileKey::LogStart(_)
            | FileKey::Incomplete(_) => return false,
        }
        self.pump(now, out);
        true
    }

    pub fn wake(&mut self, now: Now, out: &mut Effects) {
        if self.deadline().is_none_or(|deadline| deadline > now.mono) {
            return;
        }
        for (at, failed) in self.channels.expire(now.mono, &mut self.rng, out) {
            self.lost(now, at, failed, out);
        }
        while let Some(timer) = self.timers.pop_due(now.mono) {
            match timer {
                Timer::Election => self.election_timed_out(now, out),
                Timer::Fetch => self.fetch_timed_out(now, out),
                Timer::CheckQuorum => self.check_quorum(now, out),
            }
        }
        self.complete_parked(now, out);
        self.pump(now, out);
    }

    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let parked = self.parked.iter().map(|parked| parked.deadline).min();
        earliest([self.timers.next(), self.retry, parked, self.channels.deadline()])
    }

    pub(super) fn election_timed_out(&mut self, now: Now, out: &mut Effects) {
        match self.role.kind() {
            RaftRole::Unattached if self.me.is_none() => self.try_next_voter(now),
            RaftRole::Unattached => self.become_prospective(now, out),
            // The node voted for itself in this epoch, so it can neither lead again nor vote for
            // another node. Move to the next epoch.
            RaftRole::Resigned => {
                let next = self.epoch().next();
                self.become_unattached(now, next, out);
            }
            RaftRole::Prospective => self.abandon_pre_vote(now, out),
            RaftRole::Candidate => self.become_prospective(now, out),
            RaftRole::Leader | RaftRole::Follower => {}
        }
    }

    /// Sends the role's messages. Runs at the end of every step.
    pub(super) fn pump(&mut self, now: Now, out: &mut Effects) {
        self.retry = None;
        match &self.role {
            Role::Leader(_) => self.begin_epoch(now, out),
            Role::Prospective(_) => self.request_votes(now, true, out),
            Role::Candidate(_) => self.request_votes(now, false, out),
            Role::Resigned(_) => self.end_epoch(now, out),
            Role::Unattached | Role::Follower(_) => self.fetch(now, out),
        }
    }

    pub(super) fn retry_at(&mut self, at: Instant) {
        self.retry = earliest([self.retry, Some(at)]);
    }

    /// Sends a request to the voter with index `at`. If the connection is not open, returns `false`
    /// and arranges a later attempt.
    pub(super) fn send(
        &mut self,
        now: Now,
        at: usize,
        sent: Sent,
        request: impl FnOnce() -> Request,
        out: &mut Effects,
    ) -> bool {
        if self.channels.ready(now.mono, &at, &self.server.voters[at].endpoint, out) {
            let deadline = self.later(now);
            self.channels.send(&at, Arc::new(request()), deadline, sent, out);
            return true;
        }
        if let Some(until) = self.channels.blocked_until(&at) {
            self.retry_at(until);
        }
        false
    }

    pub(super) fn respond(
        to: ConnId,
        correlation: CorrelationId,
        response: Response,
        out: &mut Effects,
    ) {
        out.push(Effect::Respond { to, correlation, response: Arc::new(response) });
    }
}
