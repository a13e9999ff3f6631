//! Who owns which partition, as coordinators say and as members believe: G1, G2, G4.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::{GroupMemberNote, GroupNote, OffsetNote};
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::message::commit::Committer;
use seedlog::metadata::Image;
use seedlog::op::{GroupMetadata, Rebalance};

use super::super::Hole;
use super::super::tally::{Check, Tally};
use super::super::words;
use super::Named;
use super::epochs::ByEpoch;
use super::late::{Claim, Claims};

/// Who owns what, by the reports of coordinators and by what members were told.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// What each group's coordinators said last.
    groups: BTreeMap<Arc<str>, ByEpoch<KnownGroup>>,
    /// What each client believes, by its number.
    believers: BTreeMap<u32, Believer>,
    claims: Claims,
    /// The last event in which a group's generation has fallen, as after its deletion.
    begun_anew: BTreeMap<Arc<str>, u64>,
    /// The partitions of groups that have had two owners by a hole.
    shared: BTreeSet<(Arc<str>, Named)>,
}

/// A group, as a coordinator has reported it.
#[derive(Clone, Debug)]
struct KnownGroup {
    note: Arc<GroupNote>,
    /// The epoch in which each member got what it has (KIP-1251).
    since: BTreeMap<Arc<str>, BTreeMap<Named, i32>>,
    /// The epoch with which each member was first reported, and in which event.
    joined: BTreeMap<Arc<str>, (i32, u64)>,
}

impl KnownGroup {
    /// The group after this report. A partition that a member had before keeps the epoch in which
    /// it got it. A new one gets the member's epoch, or 0 from a new coordinator: nobody knows how
    /// old it is.
    fn after(before: Option<&KnownGroup>, note: &Arc<GroupNote>, event: u64) -> Self {
        let goes_on =
            before.is_some_and(|known| known.note.coordinator_epoch == note.coordinator_epoch);
        // The group may have been deleted, which a replaced coordinator could not report any more.
        // Its epochs begin anew then, and its members of KIP-848 come back under their old ids.
        let before = before.filter(|known| known.note.generation <= note.generation);
        let since = note.members.iter().map(|member| {
            let held = member.assigned.iter().chain(&*member.revoking);
            let old = before.and_then(|known| known.since.get(&member.member));
            let since = |partition: &Named| {
                let new = if goes_on { member.epoch } else { 0 };
                // The epoch of a static member that is away says nothing of its partitions.
                let kept = |old: &i32| if member.epoch < 0 { *old } else { member.epoch.min(*old) };
                old.and_then(|old| old.get(partition)).map_or(new, kept)
            };
            let held = held.map(|partition| (partition.clone(), since(partition)));
            (Arc::clone(&member.member), held.collect())
        });
        let joined = note.members.iter().map(|member| {
            let old = before.and_then(|known| known.joined.get(&member.member));
            (Arc::clone(&member.member), old.copied().unwrap_or((member.epoch, event)))
        });
        KnownGroup { note: Arc::clone(note), since: since.collect(), joined: joined.collect() }
    }

    /// A coordinator begins with a report of each group. If it has made none, the group is gone.
    fn is_gone_under(&self, reign: LeaderEpoch) -> bool {
        self.note.coordinator_epoch < reign
    }

    /// Whether a member has had all of these since that epoch, or for longer.
    fn has_had(&self, member: &str, epoch: i32, partitions: &[Named]) -> bool {
        let held = self.since.get(member);
        let had = |at| held.and_then(|held| held.get(at)).is_some_and(|since| *since <= epoch);
        partitions.iter().all(had)
    }
}

/// A member, as its own application sees it.
#[derive(Clone, Debug)]
struct Believer {
    group: Arc<str>,
    member: Arc<str>,
    /// The generation, or member epoch, of its last assignment.
    generation: i32,
    /// Whether it has a `group.instance.id` (KIP-345).
    is_static: bool,
    /// Its last assignment is one that only a replaced coordinator still has.
    is_misled: bool,
    holds: BTreeSet<Named>,
}

impl Membership {
    /// G1. A coordinator reports the members of a group: no two may own the same partition.
    pub fn noted(&mut self, note: &Arc<GroupNote>, tally: &mut Tally) {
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
        tally.expect(Check::SingleOwner, twice.is_none(), || {
            let Some(((topic, partition), one, other)) = twice else { return String::new() };
            format!(
                "group {:?} assigns {topic}-{partition} to both {one} and {other} in generation {}",
                note.group, note.generation
            )
        });
        let said = self.groups.entry(Arc::clone(&note.group)).or_default();
        if said.newest().is_some_and(|known| note.generation < known.note.generation) {
            self.begun_anew.insert(Arc::clone(&note.group), tally.event());
        }
        let known = KnownGroup::after(said.upto(note.coordinator_epoch), note, tally.event());
        said.say(note.coordinator_epoch, known, |known, new| *known = new);
    }

    /// The group, as its newest coordinator has reported it.
    fn group(&self, group: &str) -> Option<&GroupNote> {
        self.groups.get(group)?.newest().map(|known| &*known.note)
    }

    /// The group, as the coordinator of that leader epoch reported it last.
    fn group_under(&self, group: &str, reign: LeaderEpoch) -> Option<&KnownGroup> {
        self.groups.get(group)?.upto(reign)
    }

    /// Whether a group has begun anew since that event. A member of KIP-848 may have the same id
    /// and epoch then as before.
    pub fn has_begun_anew(&self, group: &str, since: u64) -> bool {
        self.begun_anew.get(group).is_some_and(|event| *event >= since)
    }

    /// Whether the member was reported to have joined since that event, with the epoch that the
    /// commit names. Until the next assignment, a new member gets the last one's epoch (KIP-1263).
    pub fn has_joined(&self, by: &Committer, since: u64) -> bool {
        let known = self.groups.get(&by.group).and_then(ByEpoch::newest);
        let joined = known.and_then(|known| known.joined.get(&by.member));
        joined.is_some_and(|(epoch, event)| *epoch == by.generation && *event >= since)
    }

    /// Whether a commit of these partitions names a removed member or an old generation. Once
    /// stale, it stays stale, unless the group begins anew or the member joins in that epoch.
    /// `is_lenient`: the group speaks KIP-848, whose members may be an epoch late.
    pub fn is_stale(&self, by: &Committer, partitions: &[Named], is_lenient: bool) -> bool {
        let Committer { group, member, generation, .. } = by;
        let generation = *generation;
        let Some(known) = self.groups.get(group).and_then(ByEpoch::newest) else { return false };
        let note = &known.note;
        let is_late = is_lenient && known.has_had(member, generation, partitions);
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

    /// Whether a consumer still has to read a partition: it is in no group, or its group still
    /// assigns it the partition.
    pub fn is_to_read(&self, client: u32, partition: &Named) -> bool {
        let Some(believer) = self.believers.get(&client) else { return true };
        let Some(group) = self.group(&believer.group) else { return true };
        let own = group.members.iter().find(|each| each.member == believer.member);
        own.is_some_and(|own| own.assigned.contains(partition))
    }

    /// G4. An offset was accepted, outside of a transaction. A coordinator reports groups and
    /// offsets in the order of its log. So its last report of the group is what held when it
    /// accepted the offset, whatever later coordinators have reported.
    pub fn check_commit(
        &self,
        note: &OffsetNote,
        reign: LeaderEpoch,
        is_lenient: bool,
        tally: &mut Tally,
    ) {
        let Some(known) = self.group_under(&note.group, reign) else { return };
        let group = &known.note;
        let place = group.members.iter().find(|each| each.member == note.member);
        let partition = [(note.topic.clone(), note.partition)];
        let holds = match place {
            Some(member) if note.generation < member.epoch => {
                is_lenient && known.has_had(&note.member, note.generation, &partition)
            }
            Some(member) => member.epoch == note.generation,
            // Offsets without a member id come from an admin, or from a consumer that joins no
            // group.
            None => {
                let free = group.members.is_empty()
                    || known.is_gone_under(reign)
                    || note.offset == Offset::NONE;
                note.member.is_empty() && note.generation < 0 && free
            }
        };
        tally.expect(Check::CommitFencing, holds, || {
            let why = match place {
                Some(member) => format!("that member is in generation {}", member.epoch),
                None if note.member.is_empty() && note.generation < 0 => "it has members".into(),
                None => format!("is in generation {} without that member", group.generation),
            };
            format!(
                "group {:?} accepts a commit of {}-{} offset {} from {} of generation {}, but \
                 {why}",
                note.group,
                note.topic,
                note.partition,
                note.offset,
                words::member(&note.member),
                note.generation
            )
        });
    }

    /// A member's application was told of a rebalance. There is no `tally` if the group's log has
    /// lost too much to judge by it.
    pub fn rebalanced(
        &mut self,
        client: u32,
        group: &str,
        change: &Rebalance,
        tally: Option<&mut Tally>,
    ) {
        match change {
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                if let Some(believer) = self.believers.get_mut(&client) {
                    believer.holds.retain(|held| !partitions.contains(held));
                    self.claims.given_up(&believer.member, partitions);
                }
            }
            Rebalance::Assigned(partitions, metadata) => {
                let is_misled = self.is_of_replaced(group, metadata, partitions);
                let believer = self.believers.entry(client).or_insert_with(|| Believer {
                    group: Arc::from(group),
                    member: Arc::clone(&metadata.member),
                    generation: metadata.generation,
                    is_static: metadata.instance.is_some(),
                    is_misled,
                    holds: BTreeSet::new(),
                });
                believer.member = Arc::clone(&metadata.member);
                (believer.generation, believer.is_misled) = (metadata.generation, is_misled);
                believer.holds.extend(partitions.iter().cloned());
                let Some(tally) = tally else { return };
                for partition in partitions {
                    self.check_alone(client, group, partition, tally);
                }
            }
        }
    }

    /// Whether a former coordinator has given a member these partitions, in a generation that the
    /// member has left under the newest. A coordinator answers from memory where nothing changes,
    /// so it does not find out that it was replaced.
    fn is_of_replaced(&self, group: &str, to: &GroupMetadata, partitions: &[Named]) -> bool {
        let Some(said) = self.groups.get(group) else { return false };
        let has = |known: &KnownGroup, is_so: &dyn Fn(&GroupMemberNote) -> bool| {
            known.note.members.iter().any(|it| it.member == to.member && is_so(it))
        };
        let gave = |it: &GroupMemberNote| {
            it.epoch == to.generation && partitions.iter().all(|each| it.assigned.contains(each))
        };
        said.newest().is_some_and(|known| has(known, &|it| it.epoch > to.generation))
            && said.replaced().any(|known| has(known, &gave))
    }

    /// G2. No other current member may believe that it owns this partition. Static members that
    /// have not rejoined are excepted: a rebalance waits no longer for them than for others, but
    /// keeps their assignment (KIP-345). Such a member reads on, and its commits are refused, until
    /// it is told.
    fn check_alone(&mut self, client: u32, group: &str, partition: &Named, tally: &mut Tally) {
        let (Some(note), Some(new)) = (self.group(group), self.believers.get(&client)) else {
            return;
        };
        let current = |member: &Arc<str>| note.members.iter().any(|each| each.member == *member);
        if !current(&new.member) {
            return;
        }
        let mut others = self.believers.iter().filter(|(other, believer)| {
            **other != client && *believer.group == *group && believer.holds.contains(partition)
        });
        let late =
            |believer: &Believer| believer.is_static && believer.generation < note.generation;
        // The one that is late may also be the last to hear of its assignment.
        let other = others.find(|(_, other)| current(&other.member) && !late(other) && !late(new));
        let hole = |it: &Believer| {
            let late = self.claims.is_disowned(&it.member, partition).then_some(Hole::LateMember);
            late.or(it.is_misled.then_some(Hole::ReplacedCoordinator))
        };
        if let Some(hole) = other.and_then(|(_, other)| hole(other).or_else(|| hole(new)))
            && tally.holes.excuse(hole)
        {
            self.shared.insert((group.into(), partition.clone()));
            return;
        }
        tally.expect(Check::NoTwoBelievers, other.is_none(), || {
            let Some((other, _)) = other else { return String::new() };
            format!(
                "group {group:?} gives {}-{} to {} while {} still believes it owns it, and both \
                 are members in generation {}",
                partition.0,
                partition.1,
                words::consumer(client),
                words::consumer(*other),
                note.generation
            )
        });
    }

    /// A member's claim arrives at a broker, or is answered: it may have waited for its turn.
    pub fn claimed(&mut self, claim: &Claim, image: &Image) {
        if !self.claims.is_overtaken(claim) {
            return;
        }
        let known = self.groups.get(&claim.group).and_then(ByEpoch::newest);
        let given = known.and_then(|known| known.since.get(&claim.member));
        let believers = self.believers.values().filter(|it| it.member == claim.member);
        let held = believers.flat_map(|believer| &believer.holds);
        self.claims.disown(claim, held.chain(given.into_iter().flat_map(BTreeMap::keys)), image);
    }

    /// Whether the partition of this offset has had two owners by a hole.
    pub fn was_shared(&self, note: &OffsetNote) -> bool {
        self.shared.iter().any(|(group, (topic, partition))| {
            (group, topic, *partition) == (&note.group, &note.topic, note.partition)
        })
    }

    pub fn gone(&mut self, client: u32) {
        self.believers.remove(&client);
    }

    /// G6. An offset was removed: no member may own that partition.
    pub fn check_removal(&self, note: &OffsetNote, reign: LeaderEpoch, tally: &mut Tally) {
        let known = self.group_under(&note.group, reign).filter(|it| !it.is_gone_under(reign));
        let Some(KnownGroup { note: group, .. }) = known else { return };
        let is_it = |held: &&Named| held.0 == note.topic && held.1 == note.partition;
        let owns = |member: &&GroupMemberNote| member.assigned.iter().find(is_it).is_some();
        let owner = group.members.iter().find(owns);
        tally.expect(Check::AckedCommitDurable, owner.is_none(), || {
            format!(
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
