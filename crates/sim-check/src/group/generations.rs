//! Generations of classic groups, and epochs of those of KIP-848, read from the committed log
//! itself: R10. A member that asks for its part of a generation gets what the log has of it: G2.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::message::group::SyncGroupRequest;
use seedlog::record::records;
use seedlog::record::schema::{Corrupt, Reader};

use super::super::shadow::ShadowBatch;
use super::super::tally::{Check, Tally};
use crate::is_stray;

/// The epoch of a static member that is away and will come back.
const AWAY: i32 = -2;
/// Former rounds remembered of each group.
const REMEMBERED: usize = 8;

/// Group membership, as the committed log of `__consumer_offsets` has it. After a group was removed
/// its epochs may begin again.
#[derive(Clone, Debug, Default)]
pub struct Generations {
    classic: BTreeMap<Arc<str>, Round>,
    /// The rounds before, each with the event that replaced it; none: it was no classic group.
    former: BTreeMap<Arc<str>, VecDeque<(Option<Round>, u64)>>,
    consumer: BTreeMap<Arc<str>, Epochs>,
    /// Groups that have ever used the KIP-848 protocol.
    new: BTreeSet<Arc<str>>,
}

/// The last completed rebalance of a classic group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Round {
    generation: i32,
    /// The assignment of each member. Static members are kept by `group.instance.id` (KIP-345).
    given: BTreeMap<Arc<str>, Bytes>,
}

impl Round {
    fn gives(&self, place: &str, generation: i32, given: &Bytes) -> bool {
        self.generation == generation && self.given.get(place) == Some(given)
    }
}

#[derive(Clone, Debug, Default)]
struct Epochs {
    group: i32,
    target: i32,
    targets: BTreeMap<Arc<str>, Bytes>,
    members: BTreeMap<Arc<str>, i32>,
}

/// One record of a group.
enum GroupRecord {
    Classic(Option<Round>),
    Group(Option<i32>),
    Target(Option<i32>),
    MemberTarget(Arc<str>, Option<Bytes>),
    Member(Arc<str>, Option<i32>),
}

impl Generations {
    /// A data batch of a shard was committed.
    pub fn written(&mut self, batch: &ShadowBatch, tally: &mut Tally) {
        // A group with changed target assignments, until the target epoch that has to follow them.
        let mut moved: Option<Arc<str>> = None;
        for record in records(&batch.bytes).unwrap_or_default() {
            let Some(key) = record.key else { continue };
            let Ok(Some((group, change))) = read(&key, record.value.as_deref()) else { continue };
            match change {
                _ if is_stray(&group) => {}
                GroupRecord::Classic(None) => {
                    let old = self.classic.remove(&group);
                    self.replaced(group, old, tally.event());
                }
                GroupRecord::Classic(Some(round)) => self.round(group, round, tally),
                GroupRecord::Group(None) => {
                    self.consumer.remove(&group);
                }
                GroupRecord::Group(Some(epoch)) => {
                    self.new.insert(Arc::clone(&group));
                    let known = &mut self.consumer.entry(Arc::clone(&group)).or_default().group;
                    rises((&*group, "the group"), known, epoch, true, tally);
                }
                GroupRecord::Target(None) => {}
                GroupRecord::Target(Some(epoch)) => {
                    let known = &mut self.consumer.entry(Arc::clone(&group)).or_default().target;
                    let anew = moved.take_if(|moved| *moved == group).is_some();
                    rises((&*group, "the target assignment"), known, epoch, anew, tally);
                }
                GroupRecord::MemberTarget(member, target) => {
                    let targets = &mut self.consumer.entry(Arc::clone(&group)).or_default().targets;
                    let Some(target) = target else {
                        targets.remove(&member);
                        continue;
                    };
                    let old = targets.insert(member, target.clone());
                    if old.is_some_and(|old| old != target) {
                        moved = Some(group);
                    }
                }
                GroupRecord::Member(member, epoch) => self.member(&group, &member, epoch, tally),
            }
        }
        if let Some(group) = moved {
            tally.expect(Check::EpochsMonotone, false, || {
                format!("group {group:?} changes its target assignment without a new epoch")
            });
        }
    }

    /// Whether the group has ever used KIP-848, which lets members commit with an older epoch.
    pub fn has_spoken_new(&self, group: &str) -> bool {
        self.new.contains(group)
    }

    fn round(&mut self, group: Arc<str>, round: Round, tally: &mut Tally) {
        let known = self.classic.get(&group);
        let holds = known.is_none_or(|known| {
            known.generation < round.generation
                || (known.generation == round.generation && known.given == round.given)
        });
        tally.expect(Check::EpochsMonotone, holds, || {
            let (old, new) = (known.map_or(0, |known| known.generation), round.generation);
            if old == new {
                format!(
                    "group {group:?} completes generation {new} twice, with different members or \
                     assignments"
                )
            } else {
                format!("group {group:?} goes back from generation {old} to {new}")
            }
        });
        let old = self.classic.insert(Arc::clone(&group), round);
        self.replaced(group, old, tally.event());
    }

    fn replaced(&mut self, group: Arc<str>, old: Option<Round>, event: u64) {
        let former = self.former.entry(group).or_default();
        former.push_back((old, event));
        if former.len() > REMEMBERED {
            former.pop_front();
        }
    }

    fn member(
        &mut self,
        group: &Arc<str>,
        member: &Arc<str>,
        epoch: Option<i32>,
        tally: &mut Tally,
    ) {
        let members = &mut self.consumer.entry(Arc::clone(group)).or_default().members;
        match epoch {
            None => {
                members.remove(member);
            }
            Some(AWAY) => {}
            Some(epoch) => {
                let known = members.entry(Arc::clone(member)).or_default();
                rises((&**group, &format!("member {member}")), known, epoch, false, tally);
            }
        }
    }

    /// G2. A member gets its assignment from SyncGroup: the log has to have the same, or have had
    /// it since the request `arrived`. The answer waits for the log, and later rounds may be
    /// committed together with its own.
    pub fn check_synced(
        &self,
        asked: &SyncGroupRequest,
        arrived: u64,
        given: &Bytes,
        tally: &mut Tally,
    ) {
        let Some(round) = self.classic.get(&asked.group) else { return };
        let place = asked.instance.as_ref().unwrap_or(&asked.member);
        let gives = |round: &Round| round.gives(place, asked.generation, given);
        let former = self.former.get(&asked.group).into_iter().flatten();
        let mut meanwhile = former.filter(|(_, until)| *until > arrived);
        // A group of KIP-848 serves classic members without rounds.
        let was_mixed = self.has_spoken_new(&asked.group);
        let holds = gives(round) || meanwhile.any(|(old, _)| old.as_ref().map_or(was_mixed, gives));
        tally.expect(Check::NoTwoBelievers, holds, || {
            let stored = if round.generation != asked.generation {
                format!("generation {}", round.generation)
            } else if round.given.contains_key(place) {
                "a different one".into()
            } else {
                "none for it".into()
            };
            format!(
                "group {:?} gives member {place} an assignment for generation {}, but \
                 __consumer_offsets has {stored}",
                asked.group, asked.generation
            )
        });
    }
}

/// R10. An epoch in the log is not lower than the one before, and higher if `strictly`.
fn rises(
    (group, what): (&str, &str),
    known: &mut i32,
    epoch: i32,
    strictly: bool,
    tally: &mut Tally,
) {
    let holds = if strictly { epoch > *known } else { epoch >= *known };
    tally.expect(Check::EpochsMonotone, holds, || {
        format!("group {group:?}: {what} gets epoch {epoch}, but was already in epoch {known}")
    });
    *known = epoch;
}

/// Reads GroupMetadata (2), and of KIP-848 ConsumerGroupMetadata (3), TargetAssignmentMetadata (6),
/// TargetAssignmentMember (7) and CurrentMemberAssignment (8); none for records of other kinds.
fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<(Arc<str>, GroupRecord)>, Corrupt> {
    let mut key = Reader::new(key);
    let kind = key.i16()?;
    let change: fn(&mut Reader<'_>, Option<&[u8]>) -> Result<GroupRecord, Corrupt> = match kind {
        2 => |_, value| Ok(GroupRecord::Classic(value.map(round).transpose()?)),
        3 => |_, value| Ok(GroupRecord::Group(value.map(epoch).transpose()?)),
        6 => |_, value| Ok(GroupRecord::Target(value.map(epoch).transpose()?)),
        7 => |key, value| {
            Ok(GroupRecord::MemberTarget(key.string()?, value.map(Bytes::copy_from_slice)))
        },
        8 => |key, value| Ok(GroupRecord::Member(key.string()?, value.map(epoch).transpose()?)),
        _ => return Ok(None),
    };
    let group = key.string()?;
    Ok(Some((group, change(&mut key, value)?)))
}

/// The epoch that a value begins with.
fn epoch(value: &[u8]) -> Result<i32, Corrupt> {
    let mut value = Reader::new(value);
    let _version = value.i16()?;
    value.i32()
}

/// GroupMetadataValue, version 3.
fn round(value: &[u8]) -> Result<Round, Corrupt> {
    let mut value = Reader::new(value);
    if value.i16()? != 3 {
        return Err(Corrupt);
    }
    let _protocol_type = value.string()?;
    let generation = value.i32()?;
    let (_protocol, _leader, _since) = (value.nullable()?, value.nullable()?, value.i64()?);
    let mut given = BTreeMap::new();
    for _ in 0..value.length()? {
        let (member, instance) = (value.string()?, value.nullable()?);
        let (_client, _host) = (value.string()?, value.string()?);
        let (_rebalance, _session) = (value.i32()?, value.i32()?);
        let _subscription = value.blob()?;
        given.insert(instance.unwrap_or(member), value.blob()?);
    }
    Ok(Round { generation, given })
}
