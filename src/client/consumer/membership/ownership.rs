//! Tracks the partitions that a member owns, and which of them were reported to the application.
//!
//! Each poll reports at most one change. A revoked partition stays with the member until the
//! application polls again after the notification. A lost partition is gone before the application
//! is notified. A new partition belongs to the application once a poll has reported it.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::assignor::Partition;
use crate::collections::CollectTree as _;
use crate::op::{GroupMetadata, Rebalance};

pub(crate) type Partitions = BTreeSet<Partition>;

/// The partitions of one member, and the changes not yet reported to the application.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ownership {
    /// The partitions that the group assigned to this member alone. Clones share the set until it
    /// changes, so the comparison after every step is cheap.
    owned: Arc<Partitions>,
    /// The partitions that were reported to the application as assigned.
    known: Arc<Partitions>,
    /// The partitions of `known` that are being revoked.
    revoking: Partitions,
    revocation: Revocation,
    /// Lost partitions that have not been reported to the application yet.
    lost: Partitions,
    /// Whether the application may still be processing revoked partitions that have since been
    /// lost.
    may_still_work: bool,
    /// The latest group metadata, if no poll has reported it yet.
    membership: Option<GroupMetadata>,
    /// The number of times the member has lost all its partitions.
    losses: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Revocation {
    #[default]
    None,
    /// The next poll reports the revocation.
    Pending,
    /// A poll has reported it. The application may still be processing the partitions.
    Announced,
    /// The application has polled again, so it is done with the partitions.
    Acknowledged,
}

impl Ownership {
    pub fn owned(&self) -> &Arc<Partitions> {
        &self.owned
    }

    /// Returns whether the application has released all revoked partitions and been notified of all
    /// lost ones.
    pub fn is_settled(&self) -> bool {
        self.revocation == Revocation::None && self.lost.is_empty() && !self.may_still_work
    }

    /// Returns whether the application is done with the revoked partitions, so that
    /// [`Self::release`] can be called.
    pub fn is_acknowledged(&self) -> bool {
        self.revocation == Revocation::Acknowledged
    }

    /// Sets the member's assignment and the group metadata that it belongs to.
    pub fn grant(&mut self, partitions: Partitions, membership: GroupMetadata) {
        assert!(self.is_settled(), "revocations must complete before a new assignment");
        let missing = self.known.difference(&partitions).next();
        assert!(missing.is_none(), "a partition that the application holds must be revoked first");
        self.owned = Arc::new(partitions);
        self.membership = Some(membership);
    }

    /// Updates the group metadata after an epoch change that kept the assignment.
    pub fn renew(&mut self, membership: GroupMetadata) {
        self.membership = Some(membership);
    }

    /// Starts revoking these partitions. Those that no poll has reported yet are dropped
    /// immediately.
    pub fn give_up(&mut self, partitions: &Partitions) {
        assert!(self.revocation == Revocation::None, "only one revocation may be in progress");
        let leaving: Partitions = self.owned.intersection(partitions).cloned().collect_tree();
        for partition in leaving {
            if self.known.contains(&partition) {
                self.revoking.insert(partition);
            } else {
                Arc::make_mut(&mut self.owned).remove(&partition);
            }
        }
        if !self.revoking.is_empty() {
            self.revocation = Revocation::Pending;
        }
    }

    /// Marks all partitions as lost because the member was removed from the group.
    pub fn lose(&mut self) {
        self.lost.extend(core::mem::take(&mut self.known).iter().cloned());
        if self.revocation >= Revocation::Announced {
            // Until its next poll, the application treats the partitions as its own. If they were
            // reassigned to it before then, it would commit its old positions.
            self.may_still_work |= self.revocation == Revocation::Announced;
            // A poll has already reported these as revoked.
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

    /// Drops all partitions because the application unsubscribed or is closing.
    pub fn clear(&mut self) {
        *self = Ownership { losses: self.losses + 1, ..Ownership::default() };
    }

    /// Returns the number of times the member has lost all its partitions. An operation started at
    /// a lower count belongs to an earlier membership.
    pub fn losses(&self) -> u64 {
        self.losses
    }

    /// Handles a poll, which implies that the application is done with the partitions that the
    /// previous poll revoked.
    pub fn polled(&mut self) {
        self.may_still_work = false;
        if self.revocation == Revocation::Announced {
            self.revocation = Revocation::Acknowledged;
        }
    }

    /// Releases the revoked partitions.
    pub fn release(&mut self) {
        assert!(self.is_acknowledged(), "the application must acknowledge the revocation first");
        for partition in core::mem::take(&mut self.revoking) {
            Arc::make_mut(&mut self.owned).remove(&partition);
            Arc::make_mut(&mut self.known).remove(&partition);
        }
        self.revocation = Revocation::None;
    }

    /// Returns whether the next poll reports a revocation.
    pub fn should_revoke(&self) -> bool {
        self.lost.is_empty() && self.revocation == Revocation::Pending
    }

    /// Returns the next change to report in a poll, and marks it as reported.
    pub fn notice(&mut self) -> Option<Rebalance> {
        if !self.lost.is_empty() {
            return Some(Rebalance::Lost(core::mem::take(&mut self.lost).into_iter().collect()));
        }
        if self.revocation == Revocation::Pending {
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

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check(&self) {
        let is_right = self.known == self.owned || self.known.is_subset(&self.owned);
        assert!(is_right, "reported partitions must be owned");
        assert!(
            self.revoking.is_subset(&self.known),
            "partitions being revoked must have been reported"
        );
        let revokes = self.revocation != Revocation::None;
        assert_eq!(
            revokes,
            !self.revoking.is_empty(),
            "a revocation must have partitions, and vice versa"
        );
        assert!(self.lost.is_disjoint(&self.known), "a lost partition must not be held");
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

    /// Returns a member that owns these partitions and has reported them.
    fn owning(partitions: &[i32]) -> Ownership {
        let mut ownership = Ownership::default();
        ownership.grant(set(partitions), membership(1));
        assert_eq!(ownership.notice(), Some(Rebalance::Assigned(list(partitions), membership(1))));
        ownership
    }

    #[test]
    fn revoked_partition_is_owned_until_the_poll_after_the_notice() {
        let mut ownership = owning(&[0, 1]);
        ownership.give_up(&set(&[1, 7]));
        ownership.polled();
        assert!(!ownership.is_acknowledged(), "the revocation has not been reported yet");
        assert_eq!(ownership.notice(), Some(Rebalance::Revoked(list(&[1]))));
        assert!(ownership.owned().contains(&("t".into(), 1)) && ownership.notice().is_none());
        ownership.polled();
        ownership.release();
        assert_eq!(**ownership.owned(), set(&[0]));
        ownership.check();
    }

    #[test]
    fn partition_assigned_and_revoked_between_polls_is_not_reported() {
        let mut ownership = owning(&[0]);
        ownership.grant(set(&[0, 1]), membership(2));
        ownership.give_up(&set(&[1]));
        assert!(ownership.is_settled());
        assert_eq!(ownership.notice(), Some(Rebalance::Assigned(Vec::new(), membership(2))));
        assert_eq!(ownership.notice(), None);
    }

    #[test]
    fn lost_partitions_are_reported_once_and_before_new_ones() {
        let mut ownership = owning(&[0, 1, 2]);
        ownership.give_up(&set(&[2]));
        ownership.notice();
        ownership.lose();
        assert!(ownership.owned().is_empty() && !ownership.is_settled());
        assert_eq!(ownership.notice(), Some(Rebalance::Lost(list(&[0, 1]))), "2 is revoked");
        assert!(!ownership.is_settled(), "the application may still be processing partition 2");
        ownership.polled();
        ownership.grant(set(&[1]), membership(5));
        assert_eq!(ownership.notice(), Some(Rebalance::Assigned(list(&[1]), membership(5))));
        ownership.check();
    }
}
