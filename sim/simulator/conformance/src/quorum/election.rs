//! A node's role, epoch and vote (KIP-595, KIP-996).

use std::collections::BTreeMap;

use seedlog::error::ErrorCode;
use seedlog::event::RaftRole;
use seedlog::ids::{NodeId, QuorumEpoch};
use seedlog::message::raft::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest,
    EndQuorumEpochResponse, ReplicaKey, VoteRequest, VoteResponse,
};
use seedlog::time::{Duration, Instant};

use super::StepView;
use crate::context::CheckContext;

#[derive(Clone)]
pub struct ElectionState {
    pub role: RaftRole,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
    /// Whether the node has just entered a role, possibly the same one again.
    pub is_new: bool,
    voted: Option<ReplicaKey>,
    /// Whether the leader has responded and has not resigned since.
    has_leader_alive: bool,
    /// The earliest and the latest time at which this role times out.
    timeout: Option<(Instant, Instant)>,
    /// The other voters' responses in this role.
    is_granted: BTreeMap<NodeId, bool>,
    has_lost: bool,
}

impl ElectionState {
    /// Checks the initial role. A node never starts as a leader or a follower based on its disk
    /// (KAFKA-10527).
    pub fn started(at: StepView<'_>, cx: &mut CheckContext<'_>) -> Self {
        let role = at.raft.role();
        let epoch = at.raft.epoch();
        let (saved, voted) = at.raft.durable_vote();
        let voted_for_self = voted == Some(at.raft.key());
        let is_allowed = epoch.0 == saved.0.max(at.raft.last().epoch.0)
            && (role == RaftRole::Unattached || (role == RaftRole::Resigned && voted_for_self));
        rule!(cx, JustVoter, is_allowed, "started as {role:?} in quorum epoch {epoch}");
        let mut election = ElectionState {
            role,
            epoch,
            leader: None,
            is_new: false,
            voted: voted.filter(|_| saved == epoch),
            has_leader_alive: false,
            timeout: None,
            is_granted: BTreeMap::new(),
            has_lost: false,
        };
        election.begin(role, None, at);
        ElectionState { is_new: false, ..election }
    }

    pub fn is_saved(&self, at: StepView<'_>) -> bool {
        at.raft.durable_vote() == (self.epoch, self.voted)
    }

    pub fn may_fetch(&self, at: StepView<'_>) -> bool {
        (self.role == RaftRole::Follower || !at.raft.is_voter()) && self.is_saved(at)
    }

    /// Returns whether the role requires sending `voter` a Vote or an EndQuorumEpoch.
    pub fn must_notify(&self, voter: NodeId, at: StepView<'_>) -> bool {
        let stands = matches!(self.role, RaftRole::Prospective | RaftRole::Candidate);
        self.role == RaftRole::Resigned
            || (stands && self.is_saved(at) && !self.is_granted.contains_key(&voter))
    }

    pub fn latest_timeout(&self) -> Option<Instant> {
        self.timeout.map(|(_, latest)| latest)
    }

    pub fn is_timed_out(&self, now: Instant, changed_role: bool) -> bool {
        self.timeout
            .is_some_and(|(earliest, latest)| now >= latest || (changed_role && now >= earliest))
    }

    fn wait(&mut self, min: Duration, max: Duration, at: StepView<'_>) {
        self.timeout = Some((at.now() + min, at.now() + max));
    }

    /// Sets the time at which the leader resigns without fetches from a majority (KAFKA-15489). A
    /// single voter never resigns.
    pub fn resign_at(&mut self, majority_fetched: Option<Instant>, at: StepView<'_>) {
        let deadline =
            majority_fetched.map(|fetched| fetched + at.step.scenario.quorum.fetch_timeout * 3 / 2);
        self.timeout = deadline.zip(deadline);
    }

    pub fn on_leader_response(&mut self, at: StepView<'_>) {
        let timeout = at.step.scenario.quorum.fetch_timeout;
        self.has_leader_alive = true;
        self.wait(timeout, timeout + timeout / 4, at);
    }

    pub fn begin(&mut self, role: RaftRole, leader: Option<NodeId>, at: StepView<'_>) {
        let election = at.step.scenario.quorum.election_timeout;
        let is_sole_voter = at.voters() == 1;
        match role {
            RaftRole::Leader => self.resign_at((!is_sole_voter).then_some(at.now()), at),
            RaftRole::Follower => self.on_leader_response(at),
            RaftRole::Unattached if !at.raft.is_voter() => self.wait(election, election, at),
            RaftRole::Unattached | RaftRole::Resigned if is_sole_voter => {
                self.wait(Duration::ZERO, Duration::ZERO, at);
            }
            RaftRole::Unattached
            | RaftRole::Resigned
            | RaftRole::Prospective
            | RaftRole::Candidate => self.wait(election, 2 * election, at),
        }
        self.role = role;
        self.leader = leader;
        self.is_new = true;
        self.has_leader_alive = false;
        self.has_lost = false;
        self.is_granted.clear();
        self.count_votes(at);
    }

    /// Follows `leader`, or becomes unattached if there is none.
    fn attach(&mut self, leader: Option<NodeId>, at: StepView<'_>) {
        let role = if leader.is_some() { RaftRole::Follower } else { RaftRole::Unattached };
        self.begin(role, leader, at);
    }

    pub fn time_out(&mut self, at: StepView<'_>) {
        match self.role {
            _ if !at.raft.is_voter() => self.attach(None, at),
            RaftRole::Unattached | RaftRole::Follower | RaftRole::Candidate => {
                self.begin(RaftRole::Prospective, self.leader, at);
            }
            RaftRole::Prospective => self.attach(self.leader, at),
            RaftRole::Leader => self.begin(RaftRole::Resigned, None, at),
            RaftRole::Resigned => {
                self.learn(self.epoch.next(), None, at);
            }
        }
    }

    /// Applies an epoch and a leader that another node reported. Returns `true` if they are new.
    pub fn learn(&mut self, epoch: QuorumEpoch, leader: Option<NodeId>, at: StepView<'_>) -> bool {
        let leader = leader.filter(|it| !at.raft.is_voter() || *it != at.raft.key().node);
        let looks_for_leader = self.leader.is_none() && self.role != RaftRole::Resigned;
        let is_newer =
            epoch > self.epoch || (epoch == self.epoch && leader.is_some() && looks_for_leader);
        if epoch > self.epoch {
            self.epoch = epoch;
            self.voted = None;
        }
        if is_newer {
            self.attach(leader, at);
        }
        is_newer
    }

    pub fn gets_vote(&mut self, request: &VoteRequest, reply: &VoteResponse, at: StepView<'_>) {
        let sender = if request.pre_vote { RaftRole::Prospective } else { RaftRole::Candidate };
        if !self.learn(reply.epoch, reply.leader, at) && self.role == sender {
            self.is_granted.insert(request.voter.node, reply.granted && reply.error.is_ok());
            self.count_votes(at);
        }
    }

    pub fn count_votes(&mut self, at: StepView<'_>) {
        let granted = self.is_granted.values().filter(|it| **it).count();
        let rejected = self.is_granted.len() - granted;
        let has_won = 2 * (granted + 1) > at.voters() && self.is_saved(at);
        let has_lost = 2 * rejected >= at.voters();
        if self.role == RaftRole::Prospective && has_won {
            self.epoch = self.epoch.next();
            self.voted = Some(at.raft.key());
            self.begin(RaftRole::Candidate, None, at);
        } else if self.role == RaftRole::Prospective && has_lost {
            self.attach(self.leader, at);
        } else if self.role == RaftRole::Candidate && has_won {
            self.begin(RaftRole::Leader, Some(at.raft.key().node), at);
        } else if self.role == RaftRole::Candidate && has_lost && !self.has_lost {
            self.has_lost = true;
            self.wait(Duration::ZERO, at.step.scenario.quorum.election_backoff_max, at);
        }
    }

    /// Returns the error for a request. A request is addressed to a node with a specific directory
    /// id (KIP-853).
    fn error(&self, epoch: QuorumEpoch, target: Option<ReplicaKey>, at: StepView<'_>) -> ErrorCode {
        if epoch < self.epoch {
            ErrorCode::FencedLeaderEpoch
        } else if target.is_some_and(|key| key != at.raft.key() || !at.raft.is_voter()) {
            ErrorCode::InvalidVoterKey
        } else {
            ErrorCode::None
        }
    }

    pub fn votes(&mut self, vote: &VoteRequest, at: StepView<'_>) -> VoteResponse {
        self.learn(vote.epoch, None, at);
        let mut error = self.error(vote.epoch, Some(vote.voter), at);
        if error.is_ok() && at.others().all(|node| node != vote.candidate.node) {
            error = ErrorCode::InconsistentVoterSet;
        }
        let is_free = if vote.pre_vote {
            self.role != RaftRole::Leader && !self.has_leader_alive
        } else {
            let is_undecided = self.voted.is_none() && self.leader.is_none();
            let is_same_vote = self.voted == Some(vote.candidate);
            is_undecided || (is_same_vote && self.role != RaftRole::Follower)
        };
        let log_end = at.raft.last();
        let is_up_to_date = (vote.last.epoch, vote.last.offset) >= (log_end.epoch, log_end.offset);
        let granted = error.is_ok() && is_free && is_up_to_date;
        if granted && !vote.pre_vote && self.voted.is_none() {
            self.voted = Some(vote.candidate);
            self.attach(None, at);
        }
        VoteResponse { error, epoch: self.epoch, leader: self.leader, granted }
    }

    pub fn leader_begins(
        &mut self,
        begin: &BeginQuorumEpochRequest,
        at: StepView<'_>,
    ) -> BeginQuorumEpochResponse {
        self.learn(begin.epoch, Some(begin.leader), at);
        if begin.epoch == self.epoch && self.role == RaftRole::Prospective {
            self.attach(self.leader, at);
        }
        let error = self.error(begin.epoch, Some(begin.voter), at);
        BeginQuorumEpochResponse { error, epoch: self.epoch, leader: self.leader }
    }

    /// Handles EndQuorumEpoch. The first successor starts an election immediately, and the others
    /// after a backoff.
    pub fn leader_ends(
        &mut self,
        end: &EndQuorumEpochRequest,
        at: StepView<'_>,
    ) -> EndQuorumEpochResponse {
        self.learn(end.epoch, Some(end.leader), at);
        let config = &at.step.scenario.quorum;
        if end.epoch == self.epoch && self.role == RaftRole::Follower {
            self.has_leader_alive = false;
            if at.raft.is_voter() {
                let soon =
                    (config.retry_backoff, config.election_backoff_max.max(config.retry_backoff));
                let is_first = end.preferred.first() == Some(&at.raft.key());
                let (min, max) = if is_first { (Duration::ZERO, Duration::ZERO) } else { soon };
                self.wait(min, max, at);
            }
        }
        let error = self.error(end.epoch, None, at);
        EndQuorumEpochResponse { error, epoch: self.epoch, leader: self.leader }
    }
}
