//! Checks consumer groups: ownership (G1, G2), generations (R10), committed offsets (G3, G4, G6)
//! and offset resets (G7).

mod epochs;
mod generations;
mod late;
mod late_offsets;
mod membership;
mod offsets;
mod requests;
mod resets;
mod rewinds;

use std::sync::Arc;

use seedlog::event::{GroupNote, OffsetNote};
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, TopicName};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::op::{Outcome, Position, Rebalance};
use seedlog::record::BatchHeader;

use super::shadow::ShadowBatch;
use super::transaction::Closed;
use super::{Checkers, KnownIssue};
use epochs::CoordinatorEpochs;
use generations::Generations;
use late_offsets::SentOffsets;
use membership::Membership;
use offsets::Offsets;
use requests::Requests;
use resets::Resets;
use rewinds::Rewinds;

/// The last character of the names that fuzzing clients use. It is a Unicode noncharacter, so it
/// does not occur in users' names.
const FUZZ_SUFFIX: char = '\u{fdd0}';

/// Returns whether a group ID or transactional ID belongs to a fuzzing client of the `tool` fault.
/// These clients do not follow the protocol, so no invariant applies to them. The empty name is
/// included because no coordinator serves it.
pub fn is_fuzz_client(key: &str) -> bool {
    key.is_empty() || key.ends_with(FUZZ_SUFFIX)
}

/// A partition by topic name and index.
type Named = (TopicName, i32);

/// The checkers' state for groups.
#[derive(Clone, Debug, Default)]
pub struct Groups {
    membership: Membership,
    epochs: CoordinatorEpochs,
    offsets: Offsets,
    requests: Requests,
    generations: Generations,
    resets: Resets,
    rewinds: Rewinds,
    sent_offsets: SentOffsets,
}

impl Groups {
    /// Returns a group's committed offset for a partition, according to the committed log.
    #[must_use]
    pub fn committed(&self, group: &str, partition: &Named) -> Option<Offset> {
        self.offsets.committed(group, partition)
    }

    /// Returns whether a consumer must still read a partition.
    #[must_use]
    pub fn is_to_read(&self, client: u32, partition: &Named) -> bool {
        self.membership.is_to_read(client, partition)
    }

    /// Returns the number of remembered offsets.
    #[must_use]
    pub fn size(&self) -> usize {
        self.offsets.size()
    }

    /// Returns the number of rejected offset commits from removed or fenced members.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.requests.refused
    }

    /// Returns whether a transaction wrote this offset for a group.
    #[must_use]
    pub fn is_written(&self, group: &str, position: &Position) -> bool {
        self.offsets.is_written(group, position)
    }
}

impl Checkers {
    /// Checks a rebalance callback of a member.
    pub fn rebalanced(&mut self, client: u32, group: &str, change: &Rebalance) {
        let is_checked = !self.is_shard_exempt(group);
        self.groups.membership.rebalanced(
            client,
            group,
            change,
            is_checked.then_some(&mut self.checks),
        );
    }

    /// Registers an at-most-once group, whose guarantee a late commit can break.
    pub fn watch_set_backs(&mut self, group: &Arc<str>) {
        self.groups.rewinds.watch(group);
    }

    /// Observes a client request, which may carry the offsets of a transaction.
    pub(super) fn offsets_sent(&mut self, request: &Request) {
        self.groups.sent_offsets.sent(request, &self.image);
    }

    /// Forgets a member whose process stopped or whose application left the group.
    pub fn member_gone(&mut self, client: u32) {
        self.groups.membership.gone(client);
    }

    /// Checks the outcome of a member's offset commit.
    pub fn committed(
        &mut self,
        client: u32,
        group: &str,
        positions: &[Position],
        outcome: &Outcome,
    ) {
        if *outcome != Outcome::Done || self.is_shard_exempt(group) {
            return;
        }
        self.groups.offsets.acknowledged(client, group, positions, &mut self.checks);
    }

    /// Returns whether a group is exempt from checks: it belongs to a fuzzing client, or its log
    /// lost more data than the protocol tolerates.
    fn is_shard_exempt(&self, group: &str) -> bool {
        if is_fuzz_client(group) {
            return true;
        }
        let shard = seedlog::coordinator::shard_of(&self.image, CoordinatorKind::Group, group);
        shard.is_none_or(|shard| self.partitions.get(&shard).is_none_or(|shadow| shadow.exempt))
    }

    pub(super) fn on_group_note(&mut self, note: &Arc<GroupNote>) {
        if !self.is_shard_exempt(&note.group) {
            // In a classic group, a client computes the assignment.
            let may_share =
                self.has_external_clients && !self.groups.generations.has_used_kip_848(&note.group);
            self.groups.membership.noted(note, may_share, &mut self.checks);
        }
    }

    pub(super) fn on_offset_note(&mut self, note: &Arc<OffsetNote>) {
        if self.is_shard_exempt(&note.group) {
            return;
        }
        // Offsets may decrease if the partition lost records or has had two owners, or if a client
        // seeks.
        let id = self.partition_id(&note.topic, note.partition);
        let read = id.and_then(|id| self.partitions.get(&id));
        let is_cut = read.is_some_and(|partition| partition.exempt)
            || id.is_some_and(|id| self.groups.resets.may_go_back(id, note.offset))
            || self.groups.membership.was_shared(note)
            || self.has_external_clients;
        let exists =
            self.image.names.get(&note.topic).is_some_and(|id| !self.recreated.contains_key(id));
        let Checkers { groups, checks, .. } = self;
        // If a newer coordinator wrote this log offset, use that coordinator's report of the group.
        let leader_epoch = groups.epochs.at(note.shard, note.at);
        let term = note.coordinator_epoch.max(leader_epoch.unwrap_or(LeaderEpoch::NONE));
        if note.producer.is_none() {
            let is_lenient = groups.generations.has_used_kip_848(&note.group);
            groups.membership.check_commit(note, term, is_lenient, checks);
        }
        if note.offset == Offset::NONE && exists {
            groups.membership.check_removal(note, term, checks);
        }
        groups.offsets.noted(note, is_cut, checks);
    }

    /// Checks a committed batch of `__consumer_offsets`, which may end a transaction.
    pub(super) fn offsets_committed(
        &mut self,
        shard: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        closed: Option<&Closed>,
    ) {
        self.groups.epochs.written(shard.partition, batch);
        let offsets = &mut self.groups.offsets;
        let event = self.checks.event();
        match closed {
            Some(closed) => {
                let moves = offsets.closed(shard.partition, closed, event);
                for ((group, _), (expected, now)) in moves.late {
                    if now < expected && self.checks.issues.excuse(KnownIssue::LateCommit) {
                        self.applications.set_back(&group);
                    } else if now > expected && self.checks.issues.excuse(KnownIssue::LateCommit) {
                        self.applications.set_forward(&group);
                    }
                }
                // An external client may commit offsets that it has not read.
                let Some(at) = closed.decided.filter(|_| !self.has_external_clients) else {
                    return;
                };
                for ((topic, partition), from, to) in moves.sent {
                    let Some(id) = self.partition_id(&topic, partition) else { continue };
                    let operation = (closed.producer, at);
                    self.cycles.read(operation, (id, from, to), &mut self.checks);
                }
            }
            None if header.is_control() => {}
            None => {
                let sent = &self.groups.sent_offsets;
                for (key, from, to) in offsets.written(shard.partition, batch, header, sent, event)
                {
                    if self.groups.rewinds.is_late(&key, from, to)
                        && self.checks.issues.excuse(KnownIssue::LateCommit)
                    {
                        self.applications.set_back(&key.0);
                    }
                }
                self.groups.generations.written(batch, &mut self.checks);
            }
        }
    }
}
