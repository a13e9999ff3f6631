//! Checks partition ownership as coordinators and members see it: G1, G2, G4.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::event::{GroupMemberNote, GroupNote, OffsetNote};
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::message::commit::Committer;
use seedlog::metadata::Image;
use seedlog::op::{GroupMetadata, Rebalance};

use super::super::KnownIssue;
use super::super::checks::{Check, CheckResults};
use super::super::naming;
use super::Named;
use super::epochs::ByEpoch;
use super::late::{Claim, Claims};
use crate::subject::{Detail, Subject, detail};

/// Partition ownership according to coordinator reports and the assignments that members received.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// The latest reports of each group's coordinators.
    groups: BTreeMap<Arc<str>, ByEpoch<KnownGroup>>,
    /// Each client's own view, by client index.
    views: BTreeMap<u32, MemberView>,
    claims: Claims,
    /// The last event in which each group's generation decreased, as it does after a deletion.
    restarted: BTreeMap<Arc<str>, u64>,
    /// The group partitions that have had two owners because of a known Kafka issue.
    shared: BTreeSet<(Arc<str>, Named)>,
}

/// A group as one coordinator reported it.
#[derive(Clone, Debug)]
struct KnownGroup {
    note: Arc<GroupNote>,
    /// The epoch in which each member received each of its partitions (KIP-1251).
    since: BTreeMap<Arc<str>, BTreeMap<Named, i32>>,
    /// The epoch and event in which each member was first reported.
    joined: BTreeMap<Arc<str>, (i32, u64)>,
}

impl KnownGroup {
    /// Returns the group after a report. A partition that a member already had keeps its assignment
    /// epoch. A new partition gets the member's epoch, or 0 under a new coordinator, because its
    /// age is unknown.
    fn after(before: Option<&KnownGroup>, note: &Arc<GroupNote>, event: u64) -> Self {
        let is_same_epoch =
            before.is_some_and(|known| known.note.coordinator_epoch == note.coordinator_epoch);
        // The group may have been deleted without a report from the replaced coordinator. Its
        // epochs then restart, and its KIP-848 members rejoin under their old IDs.
        let before = before.filter(|known| known.note.generation <= note.generation);
        let since = note.members.iter().map(|member| {
            let held = member.assigned.iter().chain(&*member.revoking);
            let old = before.and_then(|known| known.since.get(&member.member));
            let since = |partition: &Named| {
                let new = if is_same_epoch { member.epoch } else { 0 };
                // The epoch of a static member that has left temporarily is unrelated to its
                // partitions.
                let kept = |old: &i32| if member.epoch < 0 { *old } else { member.epoch.min(*old) };
                old.and_then(|old| old.get(partition)).map_or(new, kept)
            };
            let held = held.map(|partition| (partition.clone(), since(partition)));
            (Arc::clone(&member.member), held.collect_tree())
        });
        let joined = note.members.iter().map(|member| {
            let old = before.and_then(|known| known.joined.get(&member.member));
            (Arc::clone(&member.member), old.copied().unwrap_or((member.epoch, event)))
        });
        KnownGroup {
            note: Arc::clone(note),
            since: since.collect_tree(),
            joined: joined.collect_tree(),
        }
    }

    /// Returns whether the group no longer exists under a coordinator. A new coordinator first
    /// reports every group, so a missing report means that the group was deleted.
    fn is_deleted_in(&self, term: LeaderEpoch) -> bool {
        self.note.coordinator_epoch < term
    }

    /// Returns whether a member has owned all these partitions since `epoch` or earlier.
    fn has_owned(&self, member: &str, epoch: i32, partitions: &[Named]) -> bool {
        let held = self.since.get(member);
        let had = |at| held.and_then(|held| held.get(at)).is_some_and(|since| *since <= epoch);
        partitions.iter().all(had)
    }
}

/// A member as its own application sees it.
#[derive(Clone, Debug)]
struct MemberView {
    group: Arc<str>,
    member: Arc<str>,
    /// The generation, or member epoch, of its last assignment.
    generation: i32,
    /// Whether it has a `group.instance.id` (KIP-345).
    is_static: bool,
    /// Whether its last assignment came from the stale state of a replaced coordinator.
    has_stale_assignment: bool,
    holds: BTreeSet<Named>,
}

impl Membership {
    /// G1: no two members in a coordinator's report own the same partition.
    pub fn noted(&mut self, note: &Arc<GroupNote>, may_share: bool, checks: &mut CheckResults) {
        let mut owners: BTreeMap<&Named, &Arc<str>> = BTreeMap::new();
        let mut twice = None;
        for member in &*note.members {
            for partition in member.assigned.iter().chain(&*member.revoking) {
                let owner = *owners.entry(partition).or_insert(&member.member);
                if *owner != member.member {
                    twice = Some((partition, owner, &member.member));
                }
            }
        }
        checks.expect(Check::SingleOwner, may_share || twice.is_none(), || {
            let Some(((topic, partition), one, other)) = twice else { return Detail::default() };
            detail!(
                [
                    group(&note.group),
                    at_topic(topic, *partition, Offset::NONE),
                    process(one),
                    process(other)
                ],
                "group {:?} assigns {topic}-{partition} to both {one} and {other} in generation {}",
                note.group,
                note.generation
            )
        });
        let reports = self.groups.entry(Arc::clone(&note.group)).or_default();
        if reports.newest().is_some_and(|known| note.generation < known.note.generation) {
            self.restarted.insert(Arc::clone(&note.group), checks.event());
        }
        let known =
            KnownGroup::after(reports.at_or_before(note.coordinator_epoch), note, checks.event());
        reports.report(note.coordinator_epoch, known, |known, new| *known = new);
    }

    /// Returns the group as its newest coordinator reported it.
    fn group(&self, group: &str) -> Option<&GroupNote> {
        self.groups.get(group)?.newest().map(|known| &*known.note)
    }

    /// Returns the group as last reported in this leader epoch or an earlier one.
    fn group_in_epoch(&self, group: &str, term: LeaderEpoch) -> Option<&KnownGroup> {
        self.groups.get(group)?.at_or_before(term)
    }

    /// Returns whether a group's epochs have restarted since an event. A KIP-848 member may then
    /// have the same ID and epoch as before.
    pub fn has_restarted(&self, group: &str, since: u64) -> bool {
        self.restarted.get(group).is_some_and(|event| *event >= since)
    }

    /// Returns whether the member joined since an event, with the epoch in the commit. Until the
    /// next assignment, a new member gets the epoch of the previous assignment (KIP-1263).
    pub fn has_joined(&self, by: &Committer, since: u64) -> bool {
        let known = self.groups.get(&by.group).and_then(ByEpoch::newest);
        let joined = known.and_then(|known| known.joined.get(&by.member));
        joined.is_some_and(|(epoch, event)| *epoch == by.generation && *event >= since)
    }

    /// Returns whether a commit of these partitions is from a removed member or an old generation.
    /// A stale commit stays stale unless the group's epochs restart or the member joins in that
    /// epoch. `is_lenient` is whether the group uses KIP-848, whose members may commit with an
    /// older epoch.
    pub fn is_stale(&self, by: &Committer, partitions: &[Named], is_lenient: bool) -> bool {
        let Committer { group, member, generation, .. } = by;
        let generation = *generation;
        let Some(known) = self.groups.get(group).and_then(ByEpoch::newest) else { return false };
        let note = &known.note;
        let is_late = is_lenient && known.has_owned(member, generation, partitions);
        if member.is_empty() {
            return generation >= 0;
        }
        let known = note.members.iter().find(|each| each.member == *member);
        // A static member may have been replaced by another process within the same generation
        // (KIP-345).
        match known {
            Some(known) => generation < note.generation && known.epoch > generation && !is_late,
            None => generation <= note.generation,
        }
    }

    /// Returns whether a consumer must still read a partition: it is in no group, or the partition
    /// is still assigned to it.
    pub fn is_to_read(&self, client: u32, partition: &Named) -> bool {
        let Some(view) = self.views.get(&client) else { return true };
        let Some(group) = self.group(&view.group) else { return true };
        let member = group.members.iter().find(|each| each.member == view.member);
        member.is_some_and(|member| member.assigned.contains(partition))
    }

    /// G4: checks an accepted non-transactional offset commit. A coordinator reports groups and
    /// offsets in log order. So its last report of the group is the state in which it accepted the
    /// commit, regardless of later coordinators.
    pub fn check_commit(
        &self,
        note: &OffsetNote,
        term: LeaderEpoch,
        is_lenient: bool,
        checks: &mut CheckResults,
    ) {
        let Some(known) = self.group_in_epoch(&note.group, term) else { return };
        let group = &known.note;
        let member = group.members.iter().find(|each| each.member == note.member);
        let partition = [(note.topic.clone(), note.partition)];
        let holds = match member {
            Some(member) if note.generation < member.epoch => {
                is_lenient && known.has_owned(&note.member, note.generation, &partition)
            }
            Some(member) => member.epoch == note.generation,
            // Commits without a member ID come from an admin client or a standalone consumer.
            None => {
                let free = group.members.is_empty()
                    || known.is_deleted_in(term)
                    || note.offset == Offset::NONE;
                note.member.is_empty() && note.generation < 0 && free
            }
        };
        checks.expect(Check::CommitFencing, holds, || {
            let reason = match member {
                Some(member) => format!("that member is in generation {}", member.epoch),
                None if note.member.is_empty() && note.generation < 0 => "it has members".into(),
                None => format!("is in generation {} without that member", group.generation),
            };
            detail!(
                [commit(note)],
                "group {:?} accepts a commit of {}-{} offset {} from {} of generation {}, but \
                 {reason}",
                note.group,
                note.topic,
                note.partition,
                note.offset,
                naming::member(&note.member),
                note.generation
            )
        });
    }

    /// Checks a rebalance callback of a member. `checks` is `None` if the group's log lost too much
    /// data to be checked.
    pub fn rebalanced(
        &mut self,
        client: u32,
        group: &str,
        change: &Rebalance,
        checks: Option<&mut CheckResults>,
    ) {
        match change {
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                if let Some(view) = self.views.get_mut(&client) {
                    view.holds.retain(|held| !partitions.contains(held));
                    self.claims.given_up(&view.member, partitions);
                }
            }
            Rebalance::Assigned(partitions, metadata) => {
                let has_stale_assignment = self.is_stale_assignment(group, metadata, partitions);
                let view = self.views.entry(client).or_insert_with(|| MemberView {
                    group: Arc::from(group),
                    member: Arc::clone(&metadata.member),
                    generation: metadata.generation,
                    is_static: metadata.instance.is_some(),
                    has_stale_assignment,
                    holds: BTreeSet::new(),
                });
                view.member = Arc::clone(&metadata.member);
                view.generation = metadata.generation;
                view.has_stale_assignment = has_stale_assignment;
                view.holds.extend(partitions.iter().cloned());
                let Some(checks) = checks else { return };
                for partition in partitions {
                    self.check_single_owner(client, group, partition, checks);
                }
            }
        }
    }

    /// Returns whether a replaced coordinator assigned these partitions in a generation that the
    /// member has already left under the newest coordinator. A coordinator responds from memory
    /// when nothing changes, so it does not detect that it was replaced.
    fn is_stale_assignment(&self, group: &str, to: &GroupMetadata, partitions: &[Named]) -> bool {
        let Some(reports) = self.groups.get(group) else { return false };
        let has = |known: &KnownGroup, test: &dyn Fn(&GroupMemberNote) -> bool| {
            known.note.members.iter().any(|it| it.member == to.member && test(it))
        };
        let assigned = |it: &GroupMemberNote| {
            it.epoch == to.generation && partitions.iter().all(|each| it.assigned.contains(each))
        };
        reports.newest().is_some_and(|known| has(known, &|it| it.epoch > to.generation))
            && reports.replaced().any(|known| has(known, &assigned))
    }

    /// G2: no other current member acts as the owner of this partition.
    ///
    /// Static members that have not rejoined are exempt. A rebalance waits no longer for them than
    /// for other members, but keeps their assignment (KIP-345). Such a member keeps reading, and
    /// its commits are rejected, until it is notified.
    fn check_single_owner(
        &mut self,
        client: u32,
        group: &str,
        partition: &Named,
        checks: &mut CheckResults,
    ) {
        let (Some(note), Some(new)) = (self.group(group), self.views.get(&client)) else {
            return;
        };
        let current = |member: &Arc<str>| note.members.iter().any(|each| each.member == *member);
        if !current(&new.member) {
            return;
        }
        let mut others = self.views.iter().filter(|(other, view)| {
            **other != client && *view.group == *group && view.holds.contains(partition)
        });
        let late = |view: &MemberView| view.is_static && view.generation < note.generation;
        // The late member may also be the last to receive its assignment.
        let other = others.find(|(_, other)| current(&other.member) && !late(other) && !late(new));
        let issue = |it: &MemberView| {
            let late =
                self.claims.is_disowned(&it.member, partition).then_some(KnownIssue::LateMember);
            late.or(it.has_stale_assignment.then_some(KnownIssue::ReplacedCoordinator))
        };
        if let Some(issue) = other.and_then(|(_, other)| issue(other).or_else(|| issue(new)))
            && checks.issues.excuse(issue)
        {
            self.shared.insert((group.into(), partition.clone()));
            return;
        }
        checks.expect(Check::NoTwoBelievers, other.is_none(), || {
            let Some((other, _)) = other else { return Detail::default() };
            detail!(
                [
                    group(group),
                    at_topic(&partition.0, partition.1, Offset::NONE),
                    consumer(client),
                    consumer(*other)
                ],
                "group {group:?} assigns {}-{} to {} while {} still holds it, and both are \
                 members in generation {}",
                partition.0,
                partition.1,
                naming::consumer(client),
                naming::consumer(*other),
                note.generation
            )
        });
    }

    /// Observes an ownership report, both on arrival and at its response, because it may be queued
    /// in between.
    pub fn claimed(&mut self, claim: &Claim, image: &Image) {
        if !self.claims.is_overtaken(claim) {
            return;
        }
        let known = self.groups.get(&claim.group).and_then(ByEpoch::newest);
        let given = known.and_then(|known| known.since.get(&claim.member));
        let views = self.views.values().filter(|it| it.member == claim.member);
        let held = views.flat_map(|view| &view.holds);
        self.claims.disown(claim, held.chain(given.into_iter().flat_map(BTreeMap::keys)), image);
    }

    /// Returns whether the committed partition has had two owners because of a known Kafka issue.
    pub fn was_shared(&self, note: &OffsetNote) -> bool {
        self.shared.iter().any(|(group, (topic, partition))| {
            (group, topic, *partition) == (&note.group, &note.topic, note.partition)
        })
    }

    pub fn gone(&mut self, client: u32) {
        self.views.remove(&client);
    }

    /// G6: a committed offset is deleted only if no member owns its partition.
    pub fn check_removal(&self, note: &OffsetNote, term: LeaderEpoch, checks: &mut CheckResults) {
        let known = self.group_in_epoch(&note.group, term).filter(|it| !it.is_deleted_in(term));
        let Some(KnownGroup { note: group, .. }) = known else { return };
        let is_match = |held: &&Named| held.0 == note.topic && held.1 == note.partition;
        let owns = |member: &&GroupMemberNote| member.assigned.iter().find(is_match).is_some();
        let owner = group.members.iter().find(owns);
        checks.expect(Check::AckedCommitDurable, owner.is_none(), || {
            detail!(
                [commit(note), maybe(owner.map(|owner| &owner.member), Subject::process)],
                "group {:?} deletes its committed offset of {}-{}, though member {} owns that \
                 partition",
                note.group,
                note.topic,
                note.partition,
                owner.map_or("", |owner| &owner.member)
            )
        });
    }
}
