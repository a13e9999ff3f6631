//! One reconciliation step of a member toward its target assignment (Kafka's
//! `CurrentAssignmentBuilder`).

use alloc::collections::BTreeSet;

use super::Partitions;
use crate::coordinator::group::record::{CurrentValue, Held, MemberState};
use crate::ids::TopicId;

/// A member's target assignment, its subscription and the partitions that it reports as owned.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReconcileInput<'a> {
    pub target_epoch: i32,
    pub target: &'a Partitions,
    /// The topics that the member currently subscribes to. The target may be based on an older
    /// subscription.
    pub wants: &'a BTreeSet<TopicId>,
    /// Whether the member has just changed its subscription.
    pub changed: bool,
    /// `None` if the heartbeat does not report the owned partitions.
    pub owned: Option<&'a Partitions>,
}

/// Returns the member's assignment after this step. Unless the subscription changed, it stays the
/// same while the member is at its target or has pending revocations.
pub(super) fn reconcile(
    current: &CurrentValue,
    goal: ReconcileInput<'_>,
    is_free: impl Fn(&(TopicId, i32)) -> bool,
) -> CurrentValue {
    let waits = match current.state {
        MemberState::Stable => current.epoch == goal.target_epoch,
        MemberState::UnreleasedPartitions => false,
        MemberState::UnrevokedPartitions => holds(goal.owned, &current.revoking),
    };
    match (waits, goal.changed) {
        (true, true) => drop_unwanted(current, goal),
        (true, false) => current.clone(),
        (false, _) => next(current, goal, is_free),
    }
}

/// Returns whether the member may still own one of these partitions.
fn holds(owned: Option<&Partitions>, partitions: &Held) -> bool {
    owned.is_none_or(|owned| partitions.keys().any(|partition| owned.contains(partition)))
}

/// Revokes the partitions of topics that the member no longer subscribes to, without waiting for a
/// new target.
fn drop_unwanted(current: &CurrentValue, goal: ReconcileInput<'_>) -> CurrentValue {
    let is_subscribed = |(topic, _): &(TopicId, i32)| goal.wants.contains(topic);
    let (assigned, unwanted): (Held, Held) =
        current.assigned.iter().partition(|(partition, _)| is_subscribed(partition));
    if unwanted.is_empty() {
        return current.clone();
    }
    let mut revoking = current.revoking.clone();
    revoking.extend(unwanted);
    let previous_epoch = current.epoch;
    if holds(goal.owned, &revoking) {
        let state = MemberState::UnrevokedPartitions;
        return CurrentValue { epoch: current.epoch, previous_epoch, state, assigned, revoking };
    }
    CurrentValue { previous_epoch, assigned, ..current.clone() }
}

fn next(
    current: &CurrentValue,
    goal: ReconcileInput<'_>,
    is_free: impl Fn(&(TopicId, i32)) -> bool,
) -> CurrentValue {
    let is_target = |partition: &(TopicId, i32)| {
        goal.wants.contains(&partition.0) && goal.target.contains(partition)
    };
    let previous_epoch = current.epoch;
    let (mut assigned, revoking): (Held, Held) =
        current.assigned.iter().partition(|(partition, _)| is_target(partition));
    if !revoking.is_empty() && holds(goal.owned, &revoking) {
        // KIP-1251: the member keeps its epoch while it revokes partitions, so that it can still
        // commit.
        let epoch = current.epoch;
        return CurrentValue {
            epoch,
            previous_epoch,
            state: MemberState::UnrevokedPartitions,
            assigned,
            revoking,
        };
    }
    let mut state = MemberState::Stable;
    for partition in goal.target.iter().filter(|partition| is_target(partition)) {
        if assigned.contains_key(partition) {
            continue;
        }
        // A partition that this member has just revoked has no other owner yet.
        if is_free(partition) || current.revoking.contains_key(partition) {
            assigned.insert(*partition, goal.target_epoch);
        } else {
            state = MemberState::UnreleasedPartitions;
        }
    }
    let epoch = goal.target_epoch;
    let next = CurrentValue { epoch, previous_epoch, state, assigned, revoking: Held::new() };
    // Keep the previous epoch if nothing else changed, to avoid writing a record.
    let kept = CurrentValue { previous_epoch: current.previous_epoch, ..next.clone() };
    if kept == *current { kept } else { next }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::ids::Uuid;

    fn set(partitions: &[i32]) -> Partitions {
        partitions.iter().map(|partition| (Uuid([1; 4]), *partition)).collect()
    }

    fn at(epoch: i32, state: MemberState, assigned: &[i32], revoking: &[i32]) -> CurrentValue {
        let held = |list: &[i32]| set(list).into_iter().map(|at| (at, 1)).collect();
        let assigned = held(assigned);
        let revoking = held(revoking);
        CurrentValue { epoch, previous_epoch: epoch, state, assigned, revoking }
    }

    fn step(
        from: &CurrentValue,
        target: &Partitions,
        owned: Option<&Partitions>,
        is_free: impl Fn(&(TopicId, i32)) -> bool,
    ) -> CurrentValue {
        let wants = &BTreeSet::from([Uuid([1; 4])]);
        let goal = ReconcileInput { target_epoch: 5, target, wants, changed: false, owned };
        reconcile(from, goal, is_free)
    }

    #[test]
    fn just_revoked_partition_can_be_reassigned_to_the_same_member() {
        let from = at(3, MemberState::UnrevokedPartitions, &[0], &[1]);
        let next = step(&from, &set(&[0, 1]), Some(&set(&[])), |_| false);
        // KIP-1251: the kept partition has its old assignment epoch, and the reassigned one has the
        // new epoch.
        assert_eq!(next.assigned.values().copied().collect::<Vec<_>>(), [1, 5]);
        assert_eq!((next.epoch, next.state), (5, MemberState::Stable));
    }

    #[test]
    fn member_revokes_before_it_receives_free_partitions() {
        use MemberState::{Stable, UnreleasedPartitions, UnrevokedPartitions};
        let none = set(&[]);
        let both = set(&[0, 1]);
        let again = at(3, UnrevokedPartitions, &[0, 1], &[2]);
        // Columns: current state, target of epoch 5, owned, owned by others, expected state.
        let table = [
            (at(5, Stable, &[0], &[]), &[0][..], None, &[][..], at(5, Stable, &[0], &[])),
            (at(3, Stable, &[0], &[]), &[0, 1], None, &[], at(5, Stable, &[0, 1], &[])),
            (at(3, Stable, &[0], &[]), &[0, 1], None, &[1], at(5, UnreleasedPartitions, &[0], &[])),
            (at(3, Stable, &[0, 1], &[]), &[0], None, &[], at(3, UnrevokedPartitions, &[0], &[1])),
            (
                at(3, Stable, &[0, 1], &[]),
                &[0, 2],
                Some(&both),
                &[],
                at(3, UnrevokedPartitions, &[0], &[1]),
            ),
            // The member no longer owns any of them.
            (at(3, Stable, &[0, 1], &[]), &[0], Some(&none), &[], at(5, Stable, &[0], &[])),
            (
                at(3, UnrevokedPartitions, &[0], &[1]),
                &[0],
                Some(&both),
                &[],
                at(3, UnrevokedPartitions, &[0], &[1]),
            ),
            (
                at(3, UnrevokedPartitions, &[0], &[1]),
                &[0, 1],
                None,
                &[],
                at(3, UnrevokedPartitions, &[0], &[1]),
            ),
            (
                at(3, UnrevokedPartitions, &[0], &[1]),
                &[0, 2],
                Some(&none),
                &[],
                at(5, Stable, &[0, 2], &[]),
            ),
            // The member finished one revocation and must revoke more. It still keeps its epoch.
            (again, &[0], Some(&both), &[], at(3, UnrevokedPartitions, &[0], &[1])),
            (
                at(5, UnreleasedPartitions, &[0], &[]),
                &[0, 1],
                None,
                &[],
                at(5, Stable, &[0, 1], &[]),
            ),
            (
                at(5, UnreleasedPartitions, &[0], &[]),
                &[0, 1],
                None,
                &[1],
                at(5, UnreleasedPartitions, &[0], &[]),
            ),
        ];
        for (from, target, owned, taken, expected) in table {
            let target = set(target);
            let taken = set(taken);
            let mut next = step(&from, &target, owned, |at| !taken.contains(at));
            let previous = if next.epoch == from.epoch { from.previous_epoch } else { from.epoch };
            assert_eq!(next.previous_epoch, previous, "{from:?}");
            next.previous_epoch = expected.previous_epoch;
            next.assigned.values_mut().for_each(|since| *since = 1);
            assert_eq!(next, expected, "{from:?}");
        }
    }

    #[test]
    fn unsubscribed_partitions_are_revoked_without_a_new_target() {
        use MemberState::{Stable, UnrevokedPartitions};
        let target = set(&[0, 1]);
        let both = set(&[0, 1]);
        let none = set(&[]);
        let wants = &BTreeSet::new();
        let goal = |owned| ReconcileInput {
            target_epoch: 5,
            target: &target,
            wants,
            changed: true,
            owned,
        };
        let from = at(5, Stable, &[0, 1], &[]);
        let next = reconcile(&from, goal(Some(&both)), |_| true);
        assert_eq!(next, at(5, UnrevokedPartitions, &[], &[0, 1]));
        assert_eq!(reconcile(&from, goal(Some(&none)), |_| true), at(5, Stable, &[], &[]));
    }
}
