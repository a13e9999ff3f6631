//! Tracks the state of every transaction and group from coordinator events, and counts coordinator
//! failovers by transaction state.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::event::{Event, GroupNote, OffsetNote, TransactionNote, TransactionState};
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, ProducerEpoch, TopicName};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::metadata::Image;
use seedlog_world::ProcessId;

use crate::scenario::script::condition::STATES;

/// The committed state of one transactional id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionSeen {
    pub state: TransactionState,
    pub epoch: ProducerEpoch,
    shard: i32,
    at: Offset,
}

/// The state of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSeen {
    /// The leader epoch of the coordinator that reported it.
    pub coordinator_epoch: LeaderEpoch,
    pub generation: i32,
    /// The sorted member ids.
    pub members: Vec<Arc<str>>,
}

/// A transaction state change that a coordinator has just reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    pub process: ProcessId,
    pub to: TransactionState,
    /// Whether its record is committed, and not only appended.
    pub committed: bool,
}

/// The observed state of all coordinators of a run.
#[derive(Clone, Debug, Default)]
pub struct Coordinators {
    transactions: BTreeMap<Arc<str>, TransactionSeen>,
    groups: BTreeMap<Arc<str>, GroupSeen>,
    offsets: BTreeMap<(Arc<str>, TopicName, i32), (Offset, Offset)>,
    /// The transitions reported in the last step.
    transitions: Vec<Transition>,
    /// Partitions that got a leader in the last step.
    new_leaders: Vec<(PartitionId, LeaderEpoch)>,
    pub committed: u64,
    pub aborted: u64,
    /// The number of times that a group advanced to a later generation.
    pub rebalances: u64,
    /// The number of times that a static member rejoined with a new member id and kept its
    /// partitions, without a new generation (KIP-345).
    pub rejoins: u64,
    /// The number of coordinator failovers while a transaction was in each state, in the order of
    /// [`STATES`].
    takeovers: [u64; STATES.len()],
    /// The number of group coordinator failovers while a group existed.
    pub group_takeovers: u64,
}

impl Coordinators {
    pub fn observe(&mut self, process: ProcessId, event: &Event) {
        match event {
            Event::Transaction(note) => self.on_transaction(process, note),
            Event::Group(note) => self.on_group(note),
            Event::OffsetCommitted(note) => self.on_offset(note),
            Event::LeaderStarted { partition, leader_epoch, .. } => {
                self.new_leaders.push((*partition, *leader_epoch));
            }
            Event::FollowerStarted { .. }
            | Event::ReplicaStopped { .. }
            | Event::HighWatermark { .. }
            | Event::Isr { .. }
            | Event::Registered { .. }
            | Event::Fenced { .. }
            | Event::MetadataApplied { .. }
            | Event::Voted { .. }
            | Event::RoleChanged { .. }
            | Event::QuorumHighWatermark { .. }
            | Event::Snapshot { .. }
            | Event::StateApplied { .. }
            | Event::ControllerReplied { .. }
            | Event::Application(_)
            | Event::Reset(_)
            | Event::SettingWithoutEffect { .. }
            | Event::Damaged { .. }
            | Event::Throttled { .. }
            | Event::LogIncomplete { .. }
            | Event::Sometimes(_) => {}
        }
    }

    fn on_transaction(&mut self, process: ProcessId, note: &TransactionNote) {
        self.transitions.push(Transition { process, to: note.to, committed: note.committed });
        let id = &note.transactional_id;
        let newer = self.transactions.get(id).is_none_or(|seen| seen.at < note.offset);
        if !note.committed || !newer {
            return;
        }
        self.committed += u64::from(note.to == TransactionState::CompleteCommit);
        self.aborted += u64::from(note.to == TransactionState::CompleteAbort);
        let seen = TransactionSeen {
            state: note.to,
            epoch: note.producer_epoch,
            shard: note.shard,
            at: note.offset,
        };
        self.transactions.insert(Arc::clone(id), seen);
    }

    fn on_group(&mut self, note: &GroupNote) {
        let coordinator_epoch = note.coordinator_epoch;
        let generation = note.generation;
        let old = self.groups.get(&note.group);
        // Ignore late events from a coordinator that was replaced while it was paused.
        if old.is_some_and(|old| old.coordinator_epoch > coordinator_epoch) {
            return;
        }
        let ids = note.members.iter().map(|member| Arc::clone(&member.member));
        let mut seen = GroupSeen { coordinator_epoch, generation, members: ids.collect() };
        seen.members.sort_unstable();
        self.rebalances += u64::from(old.is_none_or(|old| old.generation < seen.generation));
        self.rejoins += old.map_or(0, |old| replaced_members(old, &seen));
        self.groups.insert(Arc::clone(&note.group), seen);
    }

    fn on_offset(&mut self, note: &OffsetNote) {
        let key = (Arc::clone(&note.group), note.topic.clone(), note.partition);
        let known = self.offsets.entry(key).or_insert((Offset::NONE, Offset::NONE));
        if note.at > known.0 {
            *known = (note.at, note.offset);
        }
    }

    #[must_use]
    pub fn transaction(&self, id: &str) -> Option<TransactionSeen> {
        self.transactions.get(id).copied()
    }

    #[must_use]
    pub fn group(&self, id: &str) -> Option<GroupSeen> {
        self.groups.get(id).cloned()
    }

    /// Returns the committed offset of a group for a partition.
    #[must_use]
    pub fn offset(&self, group: &Arc<str>, topic: &TopicName, partition: i32) -> Option<Offset> {
        let known = self.offsets.get(&(Arc::clone(group), topic.clone(), partition))?;
        Some(known.1).filter(|offset| *offset != Offset::NONE)
    }

    /// Returns the number of coordinator failovers for each transaction state.
    pub fn takeovers(&self) -> impl Iterator<Item = (&'static str, u64)> {
        STATES.iter().zip(self.takeovers).map(|((name, _), count)| (*name, count))
    }

    /// Counts the coordinator failovers of the last step, and returns its transaction state
    /// changes.
    pub fn take_transitions(&mut self, image: &Image) -> Vec<Transition> {
        let topic = |kind: CoordinatorKind| image.names.get(kind.topic()).copied();
        let transactions = topic(CoordinatorKind::Transaction);
        let groups = topic(CoordinatorKind::Group);
        for (id, epoch) in std::mem::take(&mut self.new_leaders) {
            let is_successor = epoch > LeaderEpoch(0);
            if is_successor && Some(id.topic) == transactions {
                self.count_failover(id.partition);
            }
            if is_successor && Some(id.topic) == groups && !self.groups.is_empty() {
                self.group_takeovers += 1;
            }
        }
        std::mem::take(&mut self.transitions)
    }

    /// Returns whether [`Self::take_transitions`] has anything to do.
    #[inline]
    pub fn has_news(&self) -> bool {
        !self.transitions.is_empty() || !self.new_leaders.is_empty()
    }

    /// Counts a failover of one partition of `__transaction_state`.
    fn count_failover(&mut self, shard: i32) {
        for ((_, state), count) in STATES.iter().zip(&mut self.takeovers) {
            let mut in_shard = self.transactions.values().filter(|seen| seen.shard == shard);
            *count += u64::from(in_shard.any(|seen| seen.state == *state));
        }
    }
}

/// Returns how many members were replaced without a change of generation.
fn replaced_members(old: &GroupSeen, new: &GroupSeen) -> u64 {
    if old.generation != new.generation || old.members.len() != new.members.len() {
        return 0;
    }
    let fresh = new.members.iter().filter(|id| old.members.binary_search(id).is_err());
    u64::try_from(fresh.count()).expect("a count fits")
}

#[cfg(test)]
mod tests {
    use seedlog::event::GroupMemberNote;
    use seedlog::ids::ProducerId;

    use super::*;

    fn group(coordinator_epoch: i32, generation: i32, members: &[&str]) -> Event {
        let member = |id: &&str| GroupMemberNote {
            member: (*id).into(),
            epoch: generation,
            assigned: [].into(),
            revoking: [].into(),
        };
        Event::Group(Arc::new(GroupNote {
            group: "g".into(),
            generation,
            shard: 0,
            coordinator_epoch: LeaderEpoch(coordinator_epoch),
            members: members.iter().map(member).collect(),
        }))
    }

    #[test]
    fn rebalances_and_static_rejoins_are_counted() {
        let table = [
            // epoch, generation, members, rebalances and rejoins so far
            (0, 1, &["a-1", "b-1"][..], (1, 0)),
            // A new coordinator reports the state that it loaded.
            (1, 1, &["b-1", "a-1"], (1, 0)),
            (1, 1, &["a-2", "b-1"], (1, 1)),
            (1, 2, &["a-2", "b-1", "c-1"], (2, 1)),
            (1, 3, &["a-2", "b-2"], (3, 1)),
            // The previous coordinator resumes after a pause.
            (0, 5, &["a-1", "b-1"], (3, 1)),
            // A group that was lost with its coordinator starts over.
            (2, 1, &["a-3"], (3, 1)),
        ];
        let mut seen = Coordinators::default();
        for (coordinator_epoch, generation, members, counts) in table {
            seen.observe(ProcessId(0), &group(coordinator_epoch, generation, members));
            assert_eq!((seen.rebalances, seen.rejoins), counts, "{generation} {members:?}");
        }
        assert_eq!(seen.group("g").expect("it was reported").members.len(), 1);
    }

    fn transaction(at: i64, to: TransactionState, committed: bool) -> Event {
        Event::Transaction(Arc::new(TransactionNote {
            transactional_id: "t".into(),
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            from: TransactionState::Ongoing,
            to,
            shard: 3,
            offset: Offset(at),
            coordinator_epoch: LeaderEpoch(0),
            committed,
            partitions: [].into(),
        }))
    }

    #[test]
    fn the_transaction_state_follows_the_last_committed_record() {
        use TransactionState::{CompleteCommit, Ongoing, PrepareCommit};
        let mut seen = Coordinators::default();
        let reports = [
            (0, Ongoing, true, Ongoing, 0),
            (1, PrepareCommit, false, Ongoing, 0),
            (1, PrepareCommit, true, PrepareCommit, 0),
            (2, CompleteCommit, true, CompleteCommit, 1),
            // A new coordinator reports it again.
            (2, CompleteCommit, true, CompleteCommit, 1),
            (1, PrepareCommit, true, CompleteCommit, 1),
        ];
        for (at, to, is_committed, state, committed) in reports {
            seen.observe(ProcessId(0), &transaction(at, to, is_committed));
            let found = seen.transaction("t").expect("it was reported").state;
            assert_eq!((found, seen.committed), (state, committed), "{to:?} at {at}");
        }
        seen.count_failover(2);
        seen.count_failover(3);
        let moves: Vec<_> = seen.takeovers().filter(|(_, count)| *count > 0).collect();
        assert_eq!(moves, [("CompleteCommit", 1)], "only the failover of its own partition counts");
    }
}
