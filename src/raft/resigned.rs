//! Resigned: this node was the leader of the epoch and must not lead it again. It was partitioned,
//! shut down or restarted, and other nodes may have records that it appended and then lost.

use alloc::vec::Vec;

use crate::ids::{ConnId, CorrelationId, QuorumEpoch};
use crate::machine::Effects;
use crate::message::raft::{EndQuorumEpochRequest, EndQuorumEpochResponse, ReplicaKey};
use crate::message::{Request, Response};
use crate::raft::role::Role;
use crate::raft::{Raft, Sent, Timer};
use crate::time::{Duration, Now};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resigned {
    /// The preferred successors, the most caught up first.
    preferred: Vec<ReplicaKey>,
    /// Whether EndQuorumEpoch still has to be sent to each voter, by voter index.
    unnotified: Vec<bool>,
}

impl Resigned {
    pub(super) fn new(preferred: Vec<ReplicaKey>, voters: usize, me: usize) -> Self {
        let unnotified = (0..voters).map(|at| at != me).collect();
        Resigned { preferred, unnotified }
    }
}

impl Raft {
    pub(super) fn become_resigned(
        &mut self,
        now: Now,
        preferred: Vec<ReplicaKey>,
        out: &mut Effects,
    ) {
        let me = self.me.expect("a former leader is a voter");
        let previous = self.known();
        self.known_leader = None;
        let resigned = Resigned::new(preferred, self.server.voters.len(), me);
        self.begin(Role::Resigned(resigned), previous, out);
        self.start_election_timer(now);
    }

    /// Sends EndQuorumEpoch to the voters.
    pub(super) fn end_epoch(&mut self, now: Now, out: &mut Effects) {
        let epoch = self.epoch();
        let leader = self.key.node;
        for at in 0..self.server.voters.len() {
            let Role::Resigned(resigned) = &self.role else { return };
            if !resigned.unnotified[at] {
                continue;
            }
            let preferred = resigned.preferred.clone();
            let request =
                move || Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader, preferred });
            if self.send(now, at, Sent::End { epoch }, request, out) {
                self.set_unnotified(at, false);
            }
        }
    }

    pub(super) fn set_unnotified(&mut self, at: usize, unnotified: bool) {
        if let Role::Resigned(resigned) = &mut self.role {
            resigned.unnotified[at] = unnotified;
        }
    }

    pub(super) fn on_end_epoch(
        &mut self,
        now: Now,
        to: ConnId,
        correlation: CorrelationId,
        request: &EndQuorumEpochRequest,
        out: &mut Effects,
    ) {
        let error = self.stale_epoch(request.epoch);
        if error.is_ok() {
            self.learn(now, request.epoch, Some(request.leader), out);
            let successor_rank = request.preferred.iter().position(|key| *key == self.key);
            self.leader_ended(now, successor_rank);
        }
        let epoch = self.epoch();
        let leader = self.leader();
        let response = EndQuorumEpochResponse { error, epoch, leader };
        Self::respond(to, correlation, Response::EndQuorumEpoch(response), out);
    }

    /// Shortens the fetch timeout after the leader has resigned. The first preferred successor
    /// starts an election immediately.
    fn leader_ended(&mut self, now: Now, successor_rank: Option<usize>) {
        let Role::Follower(follower) = &mut self.role else { return };
        follower.fetched = false;
        if self.me.is_none() {
            return;
        }
        let quorum = &self.server.quorum;
        let wait = match successor_rank {
            Some(0) => Duration::ZERO,
            Some(_) | None => {
                let base = quorum.retry_backoff;
                let max = quorum.election_backoff_max.max(base);
                self.rng.duration(base, max)
            }
        };
        self.timers.set(Timer::Fetch, now.mono + wait);
    }

    pub(super) fn on_end_epoch_response(
        &mut self,
        now: Now,
        epoch: QuorumEpoch,
        response: &EndQuorumEpochResponse,
        out: &mut Effects,
    ) {
        if epoch == self.epoch() {
            self.learn(now, response.epoch, response.leader, out);
        }
    }
}
