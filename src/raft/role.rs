//! The roles of a node, and the transitions between them.

use crate::event::{Event, RaftRole};
use crate::ids::{NodeId, QuorumEpoch};
use crate::machine::Effects;
use crate::message::raft::ReplicaKey;
use crate::raft::candidate::Candidate;
use crate::raft::election::Election;
use crate::raft::follower::Follower;
use crate::raft::leader::Leader;
use crate::raft::prospective::Prospective;
use crate::raft::resigned::Resigned;
use crate::raft::{Raft, RaftEvent, Timer};
use crate::time::{Duration, Now};

#[derive(Clone, Debug)]
pub(super) enum Role {
    Resigned(Resigned),
    /// No leader is known. A voter waits for a leader or for its election timeout. An observer
    /// tries the voters in turn.
    Unattached,
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Leader),
    Follower(Follower),
}

impl Role {
    pub(super) fn kind(&self) -> RaftRole {
        match self {
            Role::Resigned(_) => RaftRole::Resigned,
            Role::Unattached => RaftRole::Unattached,
            Role::Prospective(_) => RaftRole::Prospective,
            Role::Candidate(_) => RaftRole::Candidate,
            Role::Leader(_) => RaftRole::Leader,
            Role::Follower(_) => RaftRole::Follower,
        }
    }
}

impl Raft {
    /// Changes to `role`. The caller has set the epoch, the vote and the known leader.
    pub(super) fn begin(&mut self, role: Role, previous: Known, out: &mut Effects) {
        for timer in [Timer::Election, Timer::Fetch, Timer::CheckQuorum] {
            self.timers.cancel(&timer);
        }
        self.fetcher.in_flight = None;
        let old = core::mem::replace(&mut self.role, role);
        let epoch = self.epoch();
        let leader = self.known_leader;
        out.note(Event::RoleChanged {
            epoch,
            role: self.role.kind(),
            leader: leader.unwrap_or(NodeId::NONE),
        });
        if matches!(old, Role::Leader(_)) {
            self.events.push_back(RaftEvent::Resigned { epoch: previous.epoch });
            self.reject_parked(out);
            self.trim(true, out);
        }
        let leads = matches!(self.role, Role::Leader(_));
        if !leads && (previous != self.known()) {
            self.events.push_back(RaftEvent::Following { epoch, leader });
        }
    }

    /// Returns the current epoch and leader, as reported in responses.
    pub(super) fn known(&self) -> Known {
        Known { epoch: self.epoch(), leader: self.known_leader }
    }

    /// Advances to `epoch` if it is newer. A new epoch starts with no vote and no known leader.
    pub(super) fn enter(&mut self, epoch: QuorumEpoch, out: &mut Effects) {
        if epoch > self.epoch() {
            self.known_leader = None;
            self.ballot.set(Election { epoch, voted: None, leads: false }, out);
        }
    }

    pub(super) fn become_unattached(&mut self, now: Now, epoch: QuorumEpoch, out: &mut Effects) {
        let previous = self.known();
        self.enter(epoch, out);
        self.known_leader = None;
        self.begin(Role::Unattached, previous, out);
        self.start_election_timer(now);
    }

    /// Votes for a candidate. The response is held until the vote is durable.
    pub(super) fn become_voted(&mut self, now: Now, candidate: ReplicaKey, out: &mut Effects) {
        let previous = self.known();
        let epoch = self.epoch();
        self.ballot.set(Election { epoch, voted: Some(candidate), leads: false }, out);
        self.begin(Role::Unattached, previous, out);
        self.start_election_timer(now);
    }

    pub(super) fn become_follower(
        &mut self,
        now: Now,
        epoch: QuorumEpoch,
        leader: NodeId,
        out: &mut Effects,
    ) {
        assert!(leader != self.key.node || self.me.is_none(), "a voter cannot follow itself");
        let previous = self.known();
        self.enter(epoch, out);
        assert!(self.known_leader.is_none_or(|known| known == leader), "two leaders in one epoch");
        self.known_leader = Some(leader);
        self.begin(Role::Follower(Follower::new(leader)), previous, out);
        self.start_fetch_timer(now);
    }

    /// Starts the election timer. A voter waits a random time between one and two election
    /// timeouts. An observer waits one election timeout for the voter that it contacted.
    pub(super) fn start_election_timer(&mut self, now: Now) {
        let timeout = self.server.quorum.election_timeout;
        if self.me.is_none() {
            self.timers.set(Timer::Election, now.mono + timeout);
            return;
        }
        // A sole voter does not need to wait.
        let is_only_voter = self.server.voters.len() == 1;
        let wait = match self.role {
            Role::Unattached | Role::Resigned(_) if is_only_voter => Duration::ZERO,
            Role::Unattached
            | Role::Resigned(_)
            | Role::Prospective(_)
            | Role::Candidate(_)
            | Role::Leader(_)
            | Role::Follower(_) => self.rng.duration(timeout, timeout * 2),
        };
        self.timers.set(Timer::Election, now.mono + wait);
    }

    /// Adopts the epoch and leader that another node reported. Returns `true` if this node's role
    /// is unchanged.
    pub(super) fn learn(
        &mut self,
        now: Now,
        epoch: QuorumEpoch,
        leader: Option<NodeId>,
        out: &mut Effects,
    ) -> bool {
        let leader = leader.filter(|leader| {
            let is_self = self.me.is_some() && *leader == self.key.node;
            !is_self && self.voter(*leader).is_some()
        });
        if epoch > self.epoch() {
            match leader {
                Some(leader) => self.become_follower(now, epoch, leader, out),
                None => self.become_unattached(now, epoch, out),
            }
            return false;
        }
        match (leader, &self.role) {
            (Some(leader), Role::Unattached | Role::Prospective(_) | Role::Candidate(_))
                if epoch == self.epoch() && self.known_leader.is_none() =>
            {
                self.become_follower(now, epoch, leader, out);
                false
            }
            (
                _,
                Role::Unattached
                | Role::Prospective(_)
                | Role::Candidate(_)
                | Role::Resigned(_)
                | Role::Leader(_)
                | Role::Follower(_),
            ) => true,
        }
    }
}

/// An epoch and its leader, if known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Known {
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
}
