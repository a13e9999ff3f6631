//! Votes and pre-votes (KIP-996): when a node grants one, and how a candidate counts them.

use alloc::vec::Vec;

use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event, RaftRole};
use crate::ids::{ConnId, CorrelationId, LogPoint, NodeId};
use crate::machine::Effects;
use crate::message::raft::{ReplicaKey, VoteRequest, VoteResponse};
use crate::message::{Request, Response};
use crate::raft::role::Role;
use crate::raft::{Raft, Sent};
use crate::time::{Instant, Now};

/// The inputs that determine whether a candidate gets this node's vote.
#[derive(Clone, Copy, Debug)]
pub(super) struct VoteContext {
    pub role: RaftRole,
    pub pre_vote: bool,
    /// The candidate that this node voted for in this epoch.
    pub voted: Option<ReplicaKey>,
    pub leader_known: bool,
    /// Whether this node is a follower that has fetched from its leader.
    pub fetched: bool,
    pub candidate: ReplicaKey,
    /// The candidate's log is at least as up to date as this node's.
    pub up_to_date: bool,
}

impl VoteContext {
    pub(super) fn granted(&self) -> bool {
        let free = match self.role {
            RaftRole::Leader => false,
            // KIP-996: a follower that is in contact with its leader rejects a pre-vote.
            RaftRole::Follower => self.pre_vote && !self.fetched,
            RaftRole::Resigned
            | RaftRole::Unattached
            | RaftRole::Prospective
            | RaftRole::Candidate => match self.voted {
                _ if self.pre_vote => true,
                Some(voted) => voted == self.candidate,
                None => !self.leader_known,
            },
        };
        free && self.up_to_date
    }
}

/// Returns whether the candidate's log, ending at `theirs`, is at least as up to date as this one,
/// ending at `ours` (Raft 5.4.1). The epoch is compared first, then the offset.
pub(super) fn up_to_date(theirs: LogPoint, ours: LogPoint, defects: Defects) -> bool {
    if defects.has(Defect::KraftVoteIgnoresRecency) {
        return theirs.offset >= ours.offset;
    }
    (theirs.epoch, theirs.offset) >= (ours.epoch, ours.offset)
}

/// The status of one voter's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum VoteState {
    Unsent,
    Requested,
    Granted,
    Rejected,
}

/// The state of each voter's vote, by voter index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Tally(Vec<VoteState>);

impl Tally {
    /// Creates a tally that contains the candidate's own vote.
    pub(super) fn new(voters: usize, me: usize) -> Self {
        let mut votes = alloc::vec![VoteState::Unsent; voters];
        votes[me] = VoteState::Granted;
        Tally(votes)
    }

    fn count(&self, vote: VoteState) -> usize {
        self.0.iter().filter(|counted| **counted == vote).count()
    }

    pub(super) fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }

    pub(super) fn won(&self) -> bool {
        self.count(VoteState::Granted) >= self.majority()
    }

    pub(super) fn lost(&self) -> bool {
        self.0.len() - self.count(VoteState::Rejected) < self.majority()
    }

    pub(super) fn granting(&self) -> impl Iterator<Item = usize> {
        self.0.iter().enumerate().filter(|(_, vote)| **vote == VoteState::Granted).map(|(at, _)| at)
    }
}

impl Raft {
    pub(super) fn tally(&mut self) -> Option<&mut Tally> {
        match &mut self.role {
            Role::Prospective(prospective) => Some(&mut prospective.tally),
            Role::Candidate(candidate) => Some(&mut candidate.tally),
            Role::Resigned(_) | Role::Unattached | Role::Leader(_) | Role::Follower(_) => None,
        }
    }

    /// Returns whether the epoch and vote are durable, so that messages may depend on them.
    pub(super) fn vote_counts(&self) -> bool {
        if self.defects().has(Defect::KraftVoteNotDurable) {
            return true;
        }
        self.ballot.settled()
    }

    pub(super) fn on_vote(
        &mut self,
        now: Now,
        to: ConnId,
        correlation: CorrelationId,
        request: &VoteRequest,
        out: &mut Effects,
    ) {
        let (error, granted) = self.decide(now, request, out);
        let epoch = self.epoch();
        let leader = self.leader();
        let response = Response::Vote(VoteResponse { error, epoch, leader, granted });
        if self.vote_counts() {
            Self::respond(to, correlation, response, out);
        } else {
            self.held.push((to, correlation, response.into()));
        }
    }

    fn decide(&mut self, now: Now, request: &VoteRequest, out: &mut Effects) -> (ErrorCode, bool) {
        if request.epoch < self.epoch() {
            return (ErrorCode::FencedLeaderEpoch, false);
        }
        if request.epoch > self.epoch() {
            self.become_unattached(now, request.epoch, out);
        }
        // KIP-853: a node with a different disk is not the same voter.
        let is_recipient = self.me.is_some() && self.same_replica(request.voter, self.key);
        if !is_recipient {
            return (ErrorCode::InvalidVoterKey, false);
        }
        let known = self.server.voters.iter();
        if !known.clone().any(|voter| self.same_replica(voter.key, request.candidate)) {
            return (ErrorCode::InconsistentVoterSet, false);
        }
        let context = VoteContext {
            role: self.role.kind(),
            pre_vote: request.pre_vote,
            voted: self.ballot.current().voted,
            leader_known: self.known_leader.is_some(),
            fetched: matches!(&self.role, Role::Follower(follower) if follower.fetched),
            candidate: request.candidate,
            up_to_date: up_to_date(request.last, self.log.last(), self.defects()),
        };
        let granted = context.granted();
        if granted && !request.pre_vote && context.voted.is_none() {
            self.become_voted(now, request.candidate, out);
        }
        if request.pre_vote && !granted {
            out.note(Event::Sometimes(CoveragePoint::PreVoteRefused));
        }
        (ErrorCode::None, granted)
    }

    /// Sends Vote requests to the voters that have not yet received one.
    pub(super) fn request_votes(&mut self, now: Now, pre_vote: bool, out: &mut Effects) {
        if !self.vote_counts() {
            return;
        }
        let epoch = self.epoch();
        let candidate = self.key;
        let last = self.log.last();
        for at in 0..self.server.voters.len() {
            if self.tally().is_none_or(|tally| tally.0[at] != VoteState::Unsent) {
                continue;
            }
            let voter = self.server.voters[at].key;
            let sent = Sent::Vote { epoch, pre_vote };
            let request = || Request::Vote(VoteRequest { epoch, candidate, voter, last, pre_vote });
            if self.send(now, at, sent, request, out) {
                let tally = self.tally().expect("the role has a tally");
                tally.0[at] = VoteState::Requested;
            }
        }
    }

    pub(super) fn on_vote_response(
        &mut self,
        now: Now,
        at: usize,
        pre_vote: bool,
        response: &VoteResponse,
        out: &mut Effects,
    ) {
        if !self.learn(now, response.epoch, response.leader, out) {
            return;
        }
        let is_campaigning = match &self.role {
            Role::Prospective(_) => pre_vote,
            Role::Candidate(_) => !pre_vote,
            Role::Resigned(_) | Role::Unattached | Role::Leader(_) | Role::Follower(_) => false,
        };
        let Some(tally) = self.tally().filter(|_| is_campaigning) else { return };
        let granted = response.granted && response.error.is_ok();
        tally.0[at] = if granted { VoteState::Granted } else { VoteState::Rejected };
        self.count_votes(now, out);
    }

    /// Marks a lost Vote request for retry.
    pub(super) fn vote_lost(&mut self, at: usize) {
        if let Some(tally) = self.tally()
            && tally.0[at] == VoteState::Requested
        {
            tally.0[at] = VoteState::Unsent;
        }
    }

    pub(super) fn count_votes(&mut self, now: Now, out: &mut Effects) {
        let counts = self.vote_counts();
        let Some(tally) = self.tally() else { return };
        let won = tally.won() && counts;
        let lost = tally.lost();
        match &mut self.role {
            Role::Prospective(_) if won => self.become_candidate(now, out),
            Role::Prospective(_) if lost => self.abandon_pre_vote(now, out),
            Role::Candidate(_) if won => self.become_leader(now, out),
            Role::Candidate(candidate) if lost && !candidate.backing_off => {
                candidate.backing_off = true;
                self.back_off(now);
            }
            Role::Resigned(_)
            | Role::Unattached
            | Role::Prospective(_)
            | Role::Candidate(_)
            | Role::Leader(_)
            | Role::Follower(_) => {}
        }
    }

    /// Sends the responses that were held until the election state became durable.
    pub(super) fn release_held(&mut self, out: &mut Effects) {
        if !self.vote_counts() {
            return;
        }
        for (to, correlation, response) in self.held.drain(..) {
            out.push(crate::machine::Effect::Respond { to, correlation, response });
        }
    }

    /// Returns the voter index of a node.
    pub(super) fn voter(&self, node: NodeId) -> Option<usize> {
        self.server.voters.iter().position(|voter| voter.key.node == node)
    }

    pub(super) fn later(&self, now: Now) -> Instant {
        now.mono + self.server.quorum.request_timeout
    }
}
