//! The partitions that a member owns, and how changes reach its application: one change per poll,
//! lost partitions first.

use std::collections::BTreeSet;

use seedlog::op::{GroupMetadata, Rebalance};

use crate::clients::context::Partition;

pub type Partitions = BTreeSet<Partition>;

#[derive(Clone, Default)]
pub struct Ownership {
    pub owned: Partitions,
    /// The partitions that the application considers its own.
    known: Partitions,
    revoked: Option<(Partitions, Revocation)>,
    /// Lost partitions that have not been reported to the application yet.
    lost: Partitions,
    /// Whether the application may still be processing revoked partitions that have since been
    /// lost.
    may_work: bool,
    /// The membership that has not been reported to the application yet.
    pub unreported: Option<GroupMetadata>,
    /// The number of times that all partitions were lost.
    pub losses: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Revocation {
    Unreported,
    Reported,
    /// The application has polled again.
    Released,
}

impl Ownership {
    /// Returns whether the member can proceed without waiting for a poll.
    pub fn is_settled(&self) -> bool {
        self.revoked.is_none() && self.lost.is_empty() && !self.may_work
    }

    pub fn is_released(&self) -> bool {
        matches!(self.revoked, Some((_, Revocation::Released)))
    }

    /// Revokes all partitions except `kept`. Those not yet reported to the application are dropped
    /// immediately.
    pub fn keeps(&mut self, kept: &Partitions) {
        self.owned.retain(|it| kept.contains(it) || self.known.contains(it));
        let revoked = &self.owned - kept;
        self.revoked = (!revoked.is_empty()).then_some((revoked, Revocation::Unreported));
    }

    pub fn is_polled(&mut self) {
        self.may_work = false;
        if let Some((_, state @ Revocation::Reported)) = &mut self.revoked {
            *state = Revocation::Released;
        }
    }

    pub fn releases(&mut self) {
        if let Some((revoked, _)) = self.revoked.take() {
            self.owned = &self.owned - &revoked;
            self.known = &self.known - &revoked;
        }
    }

    /// Marks all partitions as lost, except those already reported to the application as revoked.
    pub fn loses(&mut self) {
        let mut lost = &self.lost | &self.known;
        let mut may_work = self.may_work;
        if let Some((revoked, state @ (Revocation::Reported | Revocation::Released))) =
            &self.revoked
        {
            lost = &lost - revoked;
            may_work |= *state == Revocation::Reported;
        }
        *self = Ownership { lost, may_work, losses: self.losses + 1, ..Ownership::default() };
    }

    pub fn is_dropped(&mut self) {
        *self = Ownership { losses: self.losses + 1, ..Ownership::default() };
    }

    pub fn take_rebalance(&mut self) -> Option<Rebalance> {
        if !self.lost.is_empty() {
            return Some(Rebalance::Lost(std::mem::take(&mut self.lost).into_iter().collect()));
        }
        match &mut self.revoked {
            Some((revoked, state @ Revocation::Unreported)) => {
                *state = Revocation::Reported;
                Some(Rebalance::Revoked(revoked.iter().cloned().collect()))
            }
            Some(_) => None,
            None => {
                let membership = self.unreported.take()?;
                let new = self.owned.difference(&self.known).cloned().collect();
                self.known.clone_from(&self.owned);
                Some(Rebalance::Assigned(new, membership))
            }
        }
    }
}
