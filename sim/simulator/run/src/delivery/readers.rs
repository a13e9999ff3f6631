//! Tracks which records each group processed and how often, and how long it was blocked.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use seedlog::config::OffsetReset;
use seedlog::event::ResetNote;
use seedlog::ids::{Offset, TopicName};
use seedlog::op::{ConsumedRecord, Rebalance};
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::group::PoisonAction;
use seedlog_invariants::Tag;
use seedlog_world::ProcessId;

use super::latency::{Latency, Period};
use super::processing::{KeyOrder, Processed};
use super::written::{Acked, Written};
use super::{ByPartition, TopicPartition};

/// Why a record was reprocessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReprocessCause {
    /// The member that had processed it crashed before it committed.
    Crash,
    /// The member that had processed it was removed after a timeout, and may have kept processing.
    Timeout,
    /// A rebalance gave the partition to another member.
    Rebalance,
    /// The same member processed it again, because its position moved backward.
    Return,
    /// The member that had processed it crashed on a later record.
    Poison,
}

/// Why a group had no position when it started at the end of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LateStart {
    NoOffset,
    /// The previous owner was removed from the group before its first commit.
    Removed,
    Expired,
    /// It had committed an offset, which was lost or is outside the log.
    Invalid,
}

/// A record that crashes every member that processes it.
#[derive(Clone, Debug)]
pub struct Poison {
    pub offset: Offset,
    pub crashes: u64,
}

/// How the last owner of a partition lost it.
#[derive(Clone, Debug)]
pub struct OwnerChange {
    pub cause: ReprocessCause,
    pub member: Arc<str>,
    pub at: Instant,
}

/// A process that can be a member of a group.
#[derive(Clone, Debug)]
pub struct Member {
    pub process: ProcessId,
    pub name: Arc<str>,
    pub group: Arc<str>,
}

/// A group's progress in one partition.
#[derive(Clone, Debug, Default)]
pub struct GroupPosition {
    pub done: Processed,
    /// The offset after the highest record that a member received.
    received: Offset,
    /// The offset at which the group began to read.
    start: Option<Offset>,
    /// The value of `received` when the last owner lost the partition.
    received_before: Offset,
    last: Instant,
    /// The longest interval in which records were available but none was read.
    waited: Period,
    /// Like `waited`, but without the time before the first assignment of the group.
    pub waited_running: Period,
    owner: Option<Member>,
    /// When the partition was first assigned to a member.
    pub taken: Option<Instant>,
    pub change: Option<OwnerChange>,
    /// The last ownership change before the end of the longest wait.
    pub stalled_by: Option<OwnerChange>,
    /// The number of reprocessed records by cause, with the ownership change that preceded the
    /// first.
    pub reprocessed: BTreeMap<ReprocessCause, (u64, Option<OwnerChange>)>,
    /// Where and why the group started at the end of the log (`auto.offset.reset=latest`).
    pub late: Vec<(Offset, LateStart)>,
    /// The last committed offset, which is [`Offset::NONE`] if it has expired.
    committed: Option<Offset>,
    /// Whether a member went back to the start of the log although an offset was committed.
    pub was_reset: bool,
    /// The record that the group cannot get past.
    pub poison: Option<Poison>,
    /// Records that the application skipped because it cannot process them.
    pub discarded: u64,
    /// Records that were deleted before the group processed them.
    pub deleted: u64,
}

impl GroupPosition {
    fn is_of(&self, process: ProcessId) -> bool {
        self.owner.as_ref().is_some_and(|owner| owner.process == process)
    }

    /// Assigns the partition to a member. Returns true if the previous owner did not release it:
    /// that member was removed after a timeout, and may still be processing.
    fn assign(&mut self, member: &Member, now: Instant) -> bool {
        self.taken.get_or_insert(now);
        let old = self.owner.replace(member.clone());
        if let Some(old) = old.filter(|old| old.process != member.process) {
            self.change =
                Some(OwnerChange { cause: ReprocessCause::Timeout, member: old.name, at: now });
            return true;
        }
        false
    }

    fn repeats(&mut self, offset: Offset) {
        // Only a removed member can receive a record after it has lost the partition.
        let is_earlier = offset < self.received_before;
        let change =
            self.change.clone().filter(|it| is_earlier || it.cause == ReprocessCause::Timeout);
        let cause = change.as_ref().map_or(ReprocessCause::Return, |change| change.cause);
        self.reprocessed.entry(cause).or_insert((0, change)).0 += 1;
    }

    /// Records a read of data that had been available from `since` on. `began` is the time of
    /// the group's first assignment.
    fn record_read(&mut self, since: Instant, began: Option<Instant>, now: Instant) {
        self.waited_running.keep_longer(since.max(self.last).max(began.unwrap_or(now)), now);
        let before = self.waited;
        self.waited.keep_longer(since.max(self.last), now);
        if self.waited != before {
            self.stalled_by.clone_from(&self.change);
        }
        self.last = now;
    }

    /// Returns the longest wait, including an ongoing one for a record that is unread since `left`.
    #[must_use]
    pub fn longest(&self, left: Option<Instant>, now: Instant) -> Period {
        let mut longest = self.waited;
        if let Some(since) = self.poison.as_ref().map(|_| self.last).or(left) {
            longest.keep_longer(since.max(self.last), now);
        }
        longest
    }
}

/// A consumer group, or the instances of an application.
#[derive(Clone, Debug, Default)]
pub struct Group {
    pub name: Arc<str>,
    pub topics: Vec<TopicName>,
    /// Whether it commits offsets and output in one transaction, so that reprocessing has no
    /// visible effect.
    pub exact: bool,
    /// Whether its members poll again before they finish processing the previous records.
    pub piles_up: bool,
    pub parts: ByPartition<GroupPosition>,
    /// The group is expected to process the records written from this time on.
    pub since: Option<Instant>,
    pub began: Option<Instant>,
    /// The times at which members were removed after a timeout.
    pub removals: BTreeSet<Instant>,
    /// The broker that is the group coordinator.
    pub coordinator: Option<ProcessId>,
    /// The records that each member polled last and may still be processing.
    in_progress: BTreeMap<ProcessId, Vec<(TopicPartition, Offset)>>,
    /// The time from the creation of a record until a member gets it.
    pub latency: Latency,
    pub order: KeyOrder,
    /// When a member last received or processed a record for the first time.
    pub progressed: Option<Instant>,
    pub has_met_poison: bool,
    /// The records that members set aside because they cannot process them.
    pub dead_letters: u64,
}

/// Records written during this initial assignment period do not count as skipped.
const STARTUP_WINDOW: Duration = Duration::from_secs(5);

impl Group {
    #[must_use]
    pub fn new(name: &Arc<str>) -> Self {
        Group { name: Arc::clone(name), ..Group::default() }
    }

    fn reader(&mut self, tp: TopicPartition) -> &mut GroupPosition {
        self.parts.entry(tp).or_default()
    }

    /// Records a change in a member's assignment.
    pub fn rebalanced(&mut self, member: &Member, change: &Rebalance, now: Instant) {
        match change {
            Rebalance::Assigned(partitions, _) => {
                self.began.get_or_insert(now);
                self.since.get_or_insert(now);
                for tp in partitions {
                    if self.reader(tp.clone()).assign(member, now) {
                        self.removals.insert(now);
                    }
                }
            }
            Rebalance::Revoked(partitions) => {
                self.lost(member, partitions, ReprocessCause::Rebalance, now)
            }
            Rebalance::Lost(partitions) => {
                self.lost(member, partitions, ReprocessCause::Timeout, now)
            }
        }
    }

    fn lost(
        &mut self,
        member: &Member,
        partitions: &[TopicPartition],
        cause: ReprocessCause,
        now: Instant,
    ) {
        for tp in partitions {
            let reader = self.reader(tp.clone());
            // Otherwise another member already owns the partition.
            if reader.is_of(member.process) {
                reader.owner = None;
                reader.received_before = reader.received;
                reader.change = Some(OwnerChange { cause, member: member.name.clone(), at: now });
                if cause == ReprocessCause::Timeout {
                    self.removals.insert(now);
                }
            }
        }
    }

    /// Records that a member crashed or left the group.
    pub fn on_exit(&mut self, member: &Member, cause: ReprocessCause, now: Instant) {
        self.in_progress.remove(&member.process);
        let partitions = self.parts.iter().filter(|(_, reader)| reader.is_of(member.process));
        let partitions: Vec<TopicPartition> = partitions.map(|(tp, _)| tp.clone()).collect();
        self.lost(member, &partitions, cause, now);
    }

    /// Records the result of a member's poll.
    pub fn polled(
        &mut self,
        member: ProcessId,
        records: &[ConsumedRecord],
        written: &Written,
        now: Instant,
    ) {
        let mut polled = self.in_progress.remove(&member).unwrap_or_default();
        let parts = &self.parts;
        let is_open = |tp: &TopicPartition, offset| {
            parts.get(tp).is_some_and(|reader| !reader.done.has_some(offset))
        };
        polled.retain(|(tp, offset)| self.piles_up && is_open(tp, *offset));
        for record in records {
            let tp = (record.topic.clone(), record.partition);
            let created = written.created_at(record).min(now);
            self.latency.took(super::ms(now.since(created)));
            let since = written.readable_since(record, now);
            let reader = self.parts.entry(tp.clone()).or_default();
            if reader.poison.is_none() {
                reader.record_read(since, self.began, now);
            }
            if record.offset >= reader.received {
                reader.received = record.offset.next();
                self.progressed = Some(now);
            }
            polled.push((tp, record.offset));
        }
        self.in_progress.insert(member, polled);
    }

    /// Records that members have processed these records.
    pub fn worked(&mut self, records: &[ConsumedRecord], now: Instant) {
        for record in records {
            let tag = Tag::of(record.key.as_ref(), record.value.as_ref());
            let reader = self.reader((record.topic.clone(), record.partition));
            if reader.done.mark(record.offset, Some(tag)) {
                reader.repeats(record.offset);
            } else {
                self.order.processed(record, now);
                self.progressed = Some(now);
            }
        }
    }

    /// Records that a member failed on a record. Call it before [`Self::worked`].
    pub fn failed_on(
        &mut self,
        member: &Member,
        record: &ConsumedRecord,
        action: PoisonAction,
        now: Instant,
    ) {
        self.has_met_poison = true;
        let reader = self.reader((record.topic.clone(), record.partition));
        let is_first = u64::from(!reader.done.has_some(record.offset));
        match action {
            PoisonAction::Skip => reader.discarded += is_first,
            PoisonAction::DeadLetter => self.dead_letters += is_first,
            PoisonAction::Crash => {
                if reader.committed <= Some(record.offset) {
                    reader
                        .poison
                        .get_or_insert(Poison { offset: record.offset, crashes: 0 })
                        .crashes += 1;
                }
                self.on_exit(member, ReprocessCause::Poison, now);
            }
        }
    }

    /// Records that an application processed a record. `since` is when it became readable, if
    /// known. Returns whether it is the first time.
    pub fn processed(
        &mut self,
        tp: TopicPartition,
        offset: Offset,
        since: Option<Instant>,
        now: Instant,
    ) -> bool {
        let reader = self.parts.entry(tp).or_default();
        match since {
            Some(since) => reader.record_read(since, self.began, now),
            None => reader.last = now,
        }
        reader.received = reader.received.max(offset.next());
        let is_first = !reader.done.mark(offset, None);
        if is_first {
            self.progressed = Some(now);
        } else {
            reader.repeats(offset);
        }
        is_first
    }

    /// Records an offset reset by a member without a committed offset.
    pub fn reset(&mut self, note: &ResetNote, now: Instant) {
        if note.offset == Offset::NONE {
            return;
        }
        if self.began.is_some_and(|began| now.since(began) <= STARTUP_WINDOW) {
            self.since = Some(now);
            self.reader((note.topic.clone(), note.partition)).start = Some(note.offset);
        }
        let reader = self.reader((note.topic.clone(), note.partition));
        reader.poison.take_if(|poison| poison.offset < note.offset);
        let was_removed =
            reader.change.as_ref().is_some_and(|it| it.cause == ReprocessCause::Timeout);
        let start = match reader.committed {
            None if was_removed => LateStart::Removed,
            None => LateStart::NoOffset,
            Some(Offset::NONE) => LateStart::Expired,
            Some(_) => LateStart::Invalid,
        };
        if note.to == OffsetReset::Latest {
            reader.late.push((note.offset, start));
        } else {
            reader.was_reset |= start == LateStart::Invalid;
        }
    }

    /// Records that the group's offset for a partition was committed or removed.
    pub fn committed(&mut self, tp: TopicPartition, offset: Offset) {
        let reader = self.reader(tp);
        reader.committed = Some(offset);
        reader.poison.take_if(|poison| poison.offset < offset);
    }

    /// Returns whether the group should have processed this record, but has not and is not
    /// processing it.
    #[must_use]
    pub fn has_missed(&self, tp: &TopicPartition, acked: &Acked) -> bool {
        self.since.is_some_and(|since| since <= acked.at) && self.is_unprocessed(tp, acked)
    }

    /// Like [`Self::has_missed`], for any record from the offset at which the group began to read,
    /// even if it is older than the group.
    #[must_use]
    pub fn has_missed_from_start(&self, tp: &TopicPartition, acked: &Acked) -> bool {
        let start = self.parts.get(tp).and_then(|reader| reader.start);
        start.is_some_and(|start| start <= acked.offset) && self.is_unprocessed(tp, acked)
    }

    fn is_unprocessed(&self, tp: &TopicPartition, acked: &Acked) -> bool {
        let done = self.parts.get(tp).is_some_and(|it| it.done.has(acked.offset, acked.tag));
        let mut held = self.in_progress.values().flatten();
        !done && !held.any(|(at, offset)| at == tp && *offset == acked.offset)
    }

    /// Returns the records that the group still has to process, latest first.
    pub fn backlog<'a>(
        &self,
        tp: &TopicPartition,
        acked: &'a VecDeque<Acked>,
    ) -> impl Iterator<Item = &'a Acked> {
        // Search backward. Records are processed nearly in order, so the unprocessed ones are at
        // the end.
        let begins = self.parts.get(tp).and_then(|reader| reader.late.last());
        let begins = begins.map_or(Offset::ZERO, |(offset, _)| *offset);
        let is_left = move |acked: &&Acked| acked.offset >= begins && self.has_missed(tp, acked);
        acked.iter().rev().take_while(is_left)
    }

    /// Records the deletion of a partition's records below an offset. `gone` are the acknowledged
    /// ones.
    pub fn deleted(&mut self, tp: &TopicPartition, below: Offset, gone: &[Acked]) {
        if !self.topics.contains(&tp.0) {
            return;
        }
        let missed = gone.iter().filter(|acked| self.has_missed(tp, acked)).count();
        let reader = self.reader(tp.clone());
        reader.deleted += super::length(missed);
        reader.done.forget(below);
    }
}
