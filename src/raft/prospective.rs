//! Prospective (KIP-996): requests pre-votes before incrementing the epoch, so that a node that was
//! partitioned does not depose a working leader.

use crate::machine::Effects;
use crate::raft::Raft;
use crate::raft::role::Role;
use crate::raft::vote::Tally;
use crate::time::Now;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Prospective {
    pub tally: Tally,
}

impl Raft {
    /// Starts a pre-vote. The epoch, the vote and the known leader are unchanged.
    pub(super) fn become_prospective(&mut self, now: Now, out: &mut Effects) {
        let me = self.me.expect("only voters stand for election");
        let previous = self.known();
        let tally = Tally::new(self.server.voters.len(), me);
        self.begin(Role::Prospective(Prospective { tally }), previous, out);
        self.start_election_timer(now);
        self.count_votes(now, out);
    }

    /// Abandons the pre-vote, and follows the known leader again if there is one.
    pub(super) fn abandon_pre_vote(&mut self, now: Now, out: &mut Effects) {
        let epoch = self.epoch();
        match self.known_leader {
            Some(leader) => self.become_follower(now, epoch, leader, out),
            None => self.become_unattached(now, epoch, out),
        }
    }
}
