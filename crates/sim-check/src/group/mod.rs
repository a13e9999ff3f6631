//! Groups: who owns what (G1, G2) since which generation (R10), what is committed for them (G3,
//! G4, G6), and where their members begin (G7).

mod epochs;
mod generations;
mod late;
mod late_offsets;
mod membership;
mod offsets;
mod requests;
mod resets;
mod set_back;

use std::sync::Arc;

use seedlog::event::{GroupNote, OffsetNote};
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, TopicName};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::op::{Outcome, Position, Rebalance};
use seedlog::record::BatchHeader;

use super::shadow::ShadowBatch;
use super::transaction::Closed;
use super::{Checkers, Hole};
use epochs::CoordinatorEpochs;
use generations::Generations;
use late_offsets::SentOffsets;
use membership::Membership;
use offsets::Offsets;
use requests::Requests;
use resets::Resets;
use set_back::SetBacks;

/// The last character of the names of stray clients. Unicode keeps it out of all text, for the use
/// of programs, so no name of a user's has it.
const STRAY_MARK: char = '\u{fdd0}';

/// Whether a group or a transactional id is one of the stray clients of the fault `tool`. They keep
/// to no protocol, so nothing is promised to them. No coordinator serves the empty name.
pub fn is_stray(key: &str) -> bool {
    key.is_empty() || key.ends_with(STRAY_MARK)
}

/// A group's partition, by name as the group knows it.
type Named = (TopicName, i32);

/// Everything the oracle knows of groups.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    membership: Membership,
    epochs: CoordinatorEpochs,
    offsets: Offsets,
    requests: Requests,
    generations: Generations,
    resets: Resets,
    set_backs: SetBacks,
    sent_offsets: SentOffsets,
}

impl Groups {
    /// The next record to read of a partition, as the committed log has it for a group.
    #[must_use]
    pub fn committed(&self, group: &str, partition: &Named) -> Option<Offset> {
        self.offsets.committed(group, partition)
    }

    /// Whether a consumer still has to read a partition.
    #[must_use]
    pub fn is_to_read(&self, client: u32, partition: &Named) -> bool {
        self.membership.is_to_read(client, partition)
    }

    /// How many offsets it remembers.
    #[must_use]
    pub fn size(&self) -> usize {
        self.offsets.size()
    }

    /// How many commits of members that had lost their place were refused.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.requests.refused
    }

    /// Whether a transaction has written that offset for a group.
    #[must_use]
    pub fn is_written(&self, group: &str, position: &Position) -> bool {
        self.offsets.is_written(group, position)
    }
}

impl Checkers {
    /// A member's application was told of a change of what it holds.
    pub fn rebalanced(&mut self, client: u32, group: &str, change: &Rebalance) {
        let judges = !self.is_shard_excused(group);
        self.groups.membership.rebalanced(client, group, change, judges.then_some(&mut self.tally));
    }

    /// A group promises to deliver at most once, which a late commit can break.
    pub fn watch_set_backs(&mut self, group: &Arc<str>) {
        self.groups.set_backs.watch(group);
    }

    /// A client sends a request, perhaps with the offsets of a transaction.
    pub(super) fn offsets_sent(&mut self, request: &Request) {
        self.groups.sent_offsets.sent(request, &self.image);
    }

    /// A member is gone: its process died, or its application has left the group.
    pub fn member_gone(&mut self, client: u32) {
        self.groups.membership.gone(client);
    }

    /// A member's commit of these positions was answered.
    pub fn committed(
        &mut self,
        client: u32,
        group: &str,
        positions: &[Position],
        outcome: &Outcome,
    ) {
        if *outcome != Outcome::Done || self.is_shard_excused(group) {
            return;
        }
        self.groups.offsets.acknowledged(client, group, positions, &mut self.tally);
    }

    /// Whether nothing is promised to a group: its members do not keep to the protocol, or the log
    /// that it is kept in has lost more than it promises to survive.
    fn is_shard_excused(&self, group: &str) -> bool {
        if is_stray(group) {
            return true;
        }
        let shard = seedlog::coordinator::shard_of(&self.image, CoordinatorKind::Group, group);
        shard.is_none_or(|shard| self.partitions.get(&shard).is_none_or(|shadow| shadow.excused))
    }

    pub(super) fn group_noted(&mut self, note: &Arc<GroupNote>) {
        if !self.is_shard_excused(&note.group) {
            self.groups.membership.noted(note, &mut self.tally);
        }
    }

    pub(super) fn offset_noted(&mut self, note: &Arc<OffsetNote>) {
        if self.is_shard_excused(&note.group) {
            return;
        }
        // If the partition has lost records, or has had two owners, its offsets may go back.
        let id = self.partition_id(&note.topic, note.partition);
        let read = id.and_then(|id| self.partitions.get(&id));
        let is_cut = read.is_some_and(|partition| partition.excused)
            || id.is_some_and(|id| self.groups.resets.may_go_back(id, note.offset))
            || self.groups.membership.was_shared(note);
        let exists =
            self.image.names.get(&note.topic).is_some_and(|id| !self.reborn.contains_key(id));
        let Checkers { groups, tally, .. } = self;
        // If a newer coordinator has written the log there, that one's report of the group counts.
        let place = groups.epochs.at(note.shard, note.at);
        let reign = note.coordinator_epoch.max(place.unwrap_or(LeaderEpoch::NONE));
        if note.producer.is_none() {
            let is_lenient = groups.generations.has_spoken_new(&note.group);
            groups.membership.check_commit(note, reign, is_lenient, tally);
        }
        if note.offset == Offset::NONE && exists {
            groups.membership.check_removal(note, reign, tally);
        }
        groups.offsets.noted(note, is_cut, tally);
    }

    /// A batch of `__consumer_offsets` was committed, and perhaps ends a transaction.
    pub(super) fn offsets_committed(
        &mut self,
        shard: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        closed: Option<&Closed>,
    ) {
        self.groups.epochs.written(shard.partition, batch);
        let (offsets, event) = (&mut self.groups.offsets, self.tally.event());
        match closed {
            Some(closed) => {
                let moves = offsets.closed(shard.partition, closed, event);
                for ((group, _), (due, now)) in moves.late {
                    if now < due && self.tally.holes.excuse(Hole::LateCommit) {
                        self.applications.set_back(&group);
                    } else if now > due && self.tally.holes.excuse(Hole::LateCommit) {
                        self.applications.set_forward(&group);
                    }
                }
                let Some(at) = closed.decided else { return };
                for ((topic, partition), from, to) in moves.own {
                    let Some(id) = self.partition_id(&topic, partition) else { continue };
                    let operation = (closed.producer, at);
                    self.cycles.read(operation, (id, from, to), &mut self.tally);
                }
            }
            None if header.is_control() => {}
            None => {
                let sent = &self.groups.sent_offsets;
                for (key, from, to) in offsets.written(shard.partition, batch, header, sent, event)
                {
                    if self.groups.set_backs.is_late(&key, from, to)
                        && self.tally.holes.excuse(Hole::LateCommit)
                    {
                        self.applications.set_back(&key.0);
                    }
                }
                self.groups.generations.written(batch, &mut self.tally);
            }
        }
    }
}
