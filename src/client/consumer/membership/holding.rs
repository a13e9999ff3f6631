//! The partitions that a member holds, as the group sees it and as the application knows it.
//!
//! The application learns of changes from its polls, one change a poll. A partition that the group
//! revokes stays with the member until the application has polled once more. A lost partition is
//! gone before the application hears of it. A new partition is the application's once a poll has
//! announced it.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::assignor::Partition;
use crate::op::{GroupMetadata, Rebalance};

pub(crate) type Partitions = BTreeSet<Partition>;

/// The partitions of one member, and what the application has yet to learn of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holding {
    /// The partitions that the group gives this member. No other member has them. Copies share
    /// the set until it changes, so that they are compared at once after every step.
    owned: Arc<Partitions>,
    /// The partitions that the application believes to hold.
    known: Arc<Partitions>,
    /// The partitions of `owned` that the member must give up, and that the application knows.
    revoking: Partitions,
    revocation: Revocation,
    /// Partitions that the member has lost, and the application does not know it yet.
    lost: Partitions,
    /// The application may still work on revoked partitions that the member has lost meanwhile.
    may_still_work: bool,
    /// The newest membership, if no poll has announced it yet.
    membership: Option<GroupMetadata>,
    /// How often the member has lost all its partitions.
    losses: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Revocation {
    #[default]
    None,
    /// The next poll announces it.
    Wanted,
    /// A poll has announced it. The application may still work on the partitions.
    Announced,
    /// The application has polled again: it is done with the partitions.
    Acknowledged,
}

impl Holding {
    pub fn owned(&self) -> &Arc<Partitions> {
        &self.owned
    }

    /// Whether the member waits for no poll: the application has given up what was revoked, and
    /// knows what is lost.
    pub fn is_settled(&self) -> bool {
        self.revocation == Revocation::None && self.lost.is_empty() && !self.may_still_work
    }

    /// Whether the application is done with the revoked partitions, so that [`Self::release`] can
    /// follow.
    pub fn is_acknowledged(&self) -> bool {
        self.revocation == Revocation::Acknowledged
    }

    /// The group assigns exactly these partitions, in this membership.
    pub fn grant(&mut self, partitions: Partitions, membership: GroupMetadata) {
        assert!(self.is_settled(), "what is given up is given up first");
        let lacking = self.known.difference(&partitions).next();
        assert!(lacking.is_none(), "what the application holds is taken from it by its leave");
        self.owned = Arc::new(partitions);
        self.membership = Some(membership);
    }

    /// The member keeps its partitions in a new epoch.
    pub fn renew(&mut self, membership: GroupMetadata) {
        self.membership = Some(membership);
    }

    /// The group revokes these partitions. Those that no poll has announced yet go at once.
    pub fn give_up(&mut self, partitions: &Partitions) {
        assert!(self.revocation == Revocation::None, "one revocation at a time");
        let leaving: Partitions = self.owned.intersection(partitions).cloned().collect();
        for partition in leaving {
            if self.known.contains(&partition) {
                self.revoking.insert(partition);
            } else {
                Arc::make_mut(&mut self.owned).remove(&partition);
            }
        }
        if !self.revoking.is_empty() {
            self.revocation = Revocation::Wanted;
        }
    }

    /// The member has lost everything: the group has gone on without it.
    pub fn lose(&mut self) {
        self.lost.extend(core::mem::take(&mut self.known).iter().cloned());
        if self.revocation >= Revocation::Announced {
            // Until its next poll the application takes the partitions for its own. If the group
            // assigned them anew before that, it would commit its old positions for them.
            self.may_still_work |= self.revocation == Revocation::Announced;
            // A poll has already announced that these are revoked.
            for partition in &self.revoking {
                self.lost.remove(partition);
            }
        }
        self.revoking.clear();
        self.revocation = Revocation::None;
        self.owned = Arc::default();
        self.membership = None;
        self.losses += 1;
    }

    /// The application has unsubscribed or closes: the member holds nothing any more.
    pub fn clear(&mut self) {
        *self = Holding { losses: self.losses + 1, ..Holding::default() };
    }

    /// How often the member has lost all its partitions. What was begun at a lower count was meant
    /// for an earlier membership.
    pub fn losses(&self) -> u64 {
        self.losses
    }

    /// The application polls: it is done with the partitions that the last poll revoked.
    pub fn polled(&mut self) {
        self.may_still_work = false;
        if self.revocation == Revocation::Announced {
            self.revocation = Revocation::Acknowledged;
        }
    }

    /// Gives up the revoked partitions.
    pub fn release(&mut self) {
        assert!(self.is_acknowledged(), "the application goes first");
        for partition in core::mem::take(&mut self.revoking) {
            Arc::make_mut(&mut self.owned).remove(&partition);
            Arc::make_mut(&mut self.known).remove(&partition);
        }
        self.revocation = Revocation::None;
    }

    /// Whether the next poll announces a revocation.
    pub fn shall_revoke(&self) -> bool {
        self.lost.is_empty() && self.revocation == Revocation::Wanted
    }

    /// The change that the next poll announces.
    pub fn notice(&mut self) -> Option<Rebalance> {
        if !self.lost.is_empty() {
            return Some(Rebalance::Lost(core::mem::take(&mut self.lost).into_iter().collect()));
        }
        if self.revocation == Revocation::Wanted {
            self.revocation = Revocation::Announced;
            return Some(Rebalance::Revoked(self.revoking.iter().cloned().collect()));
        }
        if self.revocation != Revocation::None {
            return None;
        }
        let membership = self.membership.take()?;
        let new: Vec<Partition> = self.owned.difference(&self.known).cloned().collect();
        self.known.clone_from(&self.owned);
        Some(Rebalance::Assigned(new, membership))
    }

    /// Internal invariants.
    ///
    /// # Panics
    /// If one is broken.
    pub fn check(&self) {
        let is_right = self.known == self.owned || self.known.is_subset(&self.owned);
        assert!(is_right, "it believes no more than what it has");
        assert!(self.revoking.is_subset(&self.known), "it gives up what it knows of");
        let revokes = self.revocation != Revocation::None;
        assert_eq!(revokes, !self.revoking.is_empty(), "a revocation is of something");
        assert!(self.lost.is_disjoint(&self.known), "what is lost is not held");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(partitions: &[i32]) -> Partitions {
        partitions.iter().map(|partition| ("t".into(), *partition)).collect()
    }

    fn list(partitions: &[i32]) -> Vec<Partition> {
        set(partitions).into_iter().collect()
    }

    fn membership(generation: i32) -> GroupMetadata {
        GroupMetadata { group: "g".into(), member: "m".into(), instance: None, generation }
    }

    /// A member that holds these partitions, and whose application knows it.
    fn holding(partitions: &[i32]) -> Holding {
        let mut holding = Holding::default();
        holding.grant(set(partitions), membership(1));
        assert_eq!(holding.notice(), Some(Rebalance::Assigned(list(partitions), membership(1))));
        holding
    }

    #[test]
    fn what_is_given_up_is_held_until_the_poll_after_the_notice() {
        let mut holding = holding(&[0, 1]);
        holding.give_up(&set(&[1, 7]));
        holding.polled();
        assert!(!holding.is_acknowledged(), "it was not told yet");
        assert_eq!(holding.notice(), Some(Rebalance::Revoked(list(&[1]))));
        assert!(holding.owned().contains(&("t".into(), 1)) && holding.notice().is_none());
        holding.polled();
        holding.release();
        assert_eq!(**holding.owned(), set(&[0]));
        holding.check();
    }

    #[test]
    fn nobody_hears_of_what_came_and_went_between_two_polls() {
        let mut holding = holding(&[0]);
        holding.grant(set(&[0, 1]), membership(2));
        holding.give_up(&set(&[1]));
        assert!(holding.is_settled());
        assert_eq!(holding.notice(), Some(Rebalance::Assigned(Vec::new(), membership(2))));
        assert_eq!(holding.notice(), None);
    }

    #[test]
    fn what_is_lost_is_told_once_and_before_what_is_new() {
        let mut holding = holding(&[0, 1, 2]);
        holding.give_up(&set(&[2]));
        holding.notice();
        holding.lose();
        assert!(holding.owned().is_empty() && !holding.is_settled());
        assert_eq!(holding.notice(), Some(Rebalance::Lost(list(&[0, 1]))), "2 is given up");
        assert!(!holding.is_settled(), "its application may still work on 2");
        holding.polled();
        holding.grant(set(&[1]), membership(5));
        assert_eq!(holding.notice(), Some(Rebalance::Assigned(list(&[1]), membership(5))));
        holding.check();
    }
}
