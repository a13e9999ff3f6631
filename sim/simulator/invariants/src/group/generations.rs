//! Checks classic group generations and KIP-848 epochs in the committed log: R10. Also checks that
//! SyncGroup responses match the logged assignments: G2.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::message::group::SyncGroupRequest;
use seedlog::record::records;
use seedlog::record::schema::{Corrupt, Reader};

use super::super::checks::{Check, CheckResults};
use super::super::shadow::ShadowBatch;
use crate::is_fuzz_client;
use crate::subject::detail;

/// The epoch of a static member that has left temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;
/// The number of earlier rebalances that are remembered for each group.
const MAX_REBALANCES: usize = 8;

/// Group membership according to the committed log of `__consumer_offsets`. A group's epochs may
/// restart after it is deleted.
#[derive(Clone, Debug, Default)]
pub struct Generations {
    classic: BTreeMap<Arc<str>, Round>,
    /// Earlier rebalances, each with the event that replaced it. `None` means that the group was
    /// not a classic group.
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
    fn assigns(&self, identity: &str, generation: i32, given: &Bytes) -> bool {
        self.generation == generation && self.given.get(identity) == Some(given)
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
    /// Checks a committed data batch of `__consumer_offsets`.
    pub fn written(&mut self, batch: &ShadowBatch, checks: &mut CheckResults) {
        // A group whose target assignments changed and whose new target epoch is still to come.
        let mut moved: Option<Arc<str>> = None;
        for record in records(&batch.bytes).unwrap_or_default() {
            let Some(key) = record.key else { continue };
            let Ok(Some((group, change))) = read(&key, record.value.as_deref()) else { continue };
            match change {
                _ if is_fuzz_client(&group) => {}
                GroupRecord::Classic(None) => {
                    let old = self.classic.remove(&group);
                    self.replaced(group, old, checks.event());
                }
                GroupRecord::Classic(Some(round)) => self.round(group, round, checks),
                GroupRecord::Group(None) => {
                    self.consumer.remove(&group);
                }
                GroupRecord::Group(Some(epoch)) => {
                    self.new.insert(Arc::clone(&group));
                    let known = &mut self.consumer.entry(Arc::clone(&group)).or_default().group;
                    check_monotonic(&group, "the group", None, known, epoch, true, checks);
                }
                GroupRecord::Target(None) => {}
                GroupRecord::Target(Some(epoch)) => {
                    let known = &mut self.consumer.entry(Arc::clone(&group)).or_default().target;
                    let is_changed = moved.take_if(|moved| *moved == group).is_some();
                    check_monotonic(
                        &group,
                        "the target assignment",
                        None,
                        known,
                        epoch,
                        is_changed,
                        checks,
                    );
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
                GroupRecord::Member(member, epoch) => self.member(&group, &member, epoch, checks),
            }
        }
        if let Some(group) = moved {
            checks.expect(Check::EpochsMonotone, false, || {
                detail!(
                    [group(&group)],
                    "group {group:?} changes its target assignment without a new epoch"
                )
            });
        }
    }

    /// Returns whether the group has ever used KIP-848, which lets members commit with an older
    /// epoch.
    pub fn has_used_kip_848(&self, group: &str) -> bool {
        self.new.contains(group)
    }

    fn round(&mut self, group: Arc<str>, round: Round, checks: &mut CheckResults) {
        let known = self.classic.get(&group);
        let holds = known.is_none_or(|known| {
            known.generation < round.generation
                || (known.generation == round.generation && known.given == round.given)
        });
        checks.expect(Check::EpochsMonotone, holds, || {
            let old = known.map_or(0, |known| known.generation);
            let new = round.generation;
            if old == new {
                detail!(
                    [group(&group)],
                    "group {group:?} completes generation {new} twice, with different members or \
                     assignments"
                )
            } else {
                detail!([group(&group)], "group {group:?} goes back from generation {old} to {new}")
            }
        });
        let old = self.classic.insert(Arc::clone(&group), round);
        self.replaced(group, old, checks.event());
    }

    fn replaced(&mut self, group: Arc<str>, old: Option<Round>, event: u64) {
        let former = self.former.entry(group).or_default();
        former.push_back((old, event));
        if former.len() > MAX_REBALANCES {
            former.pop_front();
        }
    }

    fn member(
        &mut self,
        group: &Arc<str>,
        member: &Arc<str>,
        epoch: Option<i32>,
        checks: &mut CheckResults,
    ) {
        let members = &mut self.consumer.entry(Arc::clone(group)).or_default().members;
        match epoch {
            None => {
                members.remove(member);
            }
            Some(STATIC_LEAVE_EPOCH) => {}
            Some(epoch) => {
                let known = members.entry(Arc::clone(member)).or_default();
                check_monotonic(
                    group,
                    &format!("member {member}"),
                    Some(member),
                    known,
                    epoch,
                    false,
                    checks,
                );
            }
        }
    }

    /// G2: the assignment in a SyncGroup response is in the log, or was at some time after the
    /// request `arrived`. The response waits for the log, and later rebalances may be committed
    /// together with its own.
    pub fn check_synced(
        &self,
        request: &SyncGroupRequest,
        arrived: u64,
        given: &Bytes,
        checks: &mut CheckResults,
    ) {
        let Some(round) = self.classic.get(&request.group) else { return };
        let identity = request.instance.as_ref().unwrap_or(&request.member);
        let assigns = |round: &Round| round.assigns(identity, request.generation, given);
        let former = self.former.get(&request.group).into_iter().flatten();
        let mut concurrent = former.filter(|(_, until)| *until > arrived);
        // A KIP-848 group serves classic members without classic rebalances.
        let was_mixed = self.has_used_kip_848(&request.group);
        let holds =
            assigns(round) || concurrent.any(|(old, _)| old.as_ref().map_or(was_mixed, assigns));
        checks.expect(Check::NoTwoBelievers, holds, || {
            let stored = if round.generation != request.generation {
                format!("generation {}", round.generation)
            } else if round.given.contains_key(identity) {
                "a different one".into()
            } else {
                "none for it".into()
            };
            detail!(
                [group(&request.group), process(identity)],
                "group {:?} sends member {identity} an assignment for generation {}, but \
                 __consumer_offsets has {stored}",
                request.group,
                request.generation
            )
        });
    }
}

/// R10: an epoch in the log does not decrease. With `strictly`, it must increase.
fn check_monotonic(
    group: &str,
    action: &str,
    member: Option<&str>,
    known: &mut i32,
    epoch: i32,
    strictly: bool,
    checks: &mut CheckResults,
) {
    let holds = if strictly { epoch > *known } else { epoch >= *known };
    checks.expect(Check::EpochsMonotone, holds, || {
        detail!(
            [group(group), process(member.unwrap_or_default())],
            "group {group:?}: {action} gets epoch {epoch}, but was already in epoch {known}"
        )
    });
    *known = epoch;
}

/// Decodes GroupMetadata (2) and the KIP-848 records ConsumerGroupMetadata (3),
/// TargetAssignmentMetadata (6), TargetAssignmentMember (7) and CurrentMemberAssignment (8).
/// Returns `None` for other record types.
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

/// Decodes the epoch at the start of a value.
fn epoch(value: &[u8]) -> Result<i32, Corrupt> {
    let mut value = Reader::new(value);
    let _version = value.i16()?;
    value.i32()
}

/// Decodes a GroupMetadataValue of version 3.
fn round(value: &[u8]) -> Result<Round, Corrupt> {
    let mut value = Reader::new(value);
    if value.i16()? != 3 {
        return Err(Corrupt);
    }
    let _protocol_type = value.string()?;
    let generation = value.i32()?;
    let _protocol = value.nullable()?;
    let _leader = value.nullable()?;
    let _since = value.i64()?;
    let mut given = BTreeMap::new();
    for _ in 0..value.length()? {
        let member = value.string()?;
        let instance = value.nullable()?;
        let _client = value.string()?;
        let _host = value.string()?;
        let _rebalance = value.i32()?;
        let _session = value.i32()?;
        let _subscription = value.blob()?;
        given.insert(instance.unwrap_or(member), value.blob()?);
    }
    Ok(Round { generation, given })
}
