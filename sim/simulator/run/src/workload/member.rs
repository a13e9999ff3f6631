//! A consumer group member that processes its assigned partitions and commits its progress.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, LeaderEpoch, Offset, TopicName};
use seedlog::op::{ConsumedRecord, GroupMetadata, Op, Outcome, Position, Rebalance};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant, earliest};
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::group::PoisonAction;
use seedlog_cluster::scenario::{CommitMode, GroupWork, MemberDelivery, Scenario};
use seedlog_invariants::Tag;
use seedlog_world::{ProcessId, Seed, World};

use super::pool::Pool;
use super::rare_calls::RareCalls;
use super::{CALLS_PER_INCARNATION, ClientEvent, per_partition};

/// One member process.
#[derive(Clone, Debug)]
pub struct MemberClient {
    pub process: ProcessId,
    /// The index among all consumers, from 0.
    pub number: u32,
    work: Arc<GroupWork>,
    topics: Arc<[TopicName]>,
    max_records: usize,
    incarnation: u64,
    calls: u64,
    stage: MemberStage,
    /// The pending commits, oldest first.
    commits: Vec<(CallId, Vec<Position>)>,
    /// The next offset of each partition that has processed but uncommitted records.
    done: BTreeMap<(TopicName, i32), Offset>,
    /// The worker pool, if the member processes records concurrently.
    pool: Option<Pool>,
    /// `auto.commit.interval.ms`
    commit_interval: Duration,
    /// The time of the application's next periodic commit.
    next_commit: Instant,
    /// `commit.before.rejoin`
    commits_before_rejoin: bool,
    /// The assigned partitions.
    owned: Vec<(TopicName, i32)>,
    metadata: GroupMetadata,
    /// When the member next leaves and rejoins the group.
    leaves_at: Option<Instant>,
    /// Whether a close was requested.
    closing: bool,
    /// Whether the application has failed on a record, so that its process must crash.
    has_failed: bool,
    rng: Rng,
    rare_calls: RareCalls,
    /// The highest offset read by topic and partition, across all incarnations.
    pub reached: Vec<Vec<i64>>,
    pub consumed: u64,
    /// How often a request was rejected because the member had been removed from the group.
    pub fenced: u64,
    /// Whether `fenced` was incremented since the member last joined.
    is_fenced: bool,
    /// The events that the workload has not collected yet.
    pub events: Vec<ClientEvent>,
}

/// What the application is waiting for.
#[derive(Clone, Debug)]
enum MemberStage {
    /// Nothing: it has not started, or a script controls it.
    Out,
    Poll(CallId),
    /// The processing of a poll's records, until this time.
    Work(Arc<[ConsumedRecord]>, Instant),
    /// The worker pool: it is full, or must finish before the member closes.
    Full,
    /// The result of a commit.
    Commit(CallId, After),
    Leave(CallId),
    Close(CallId),
    /// Nothing: it is closed, and its process may exit.
    Closed,
    /// The end of the backoff after an error.
    Backoff(Instant),
}

/// What follows a commit.
#[derive(Clone, Debug)]
enum After {
    Poll,
    /// Process these records if the commit succeeds (at-most-once delivery).
    Work(Arc<[ConsumedRecord]>),
}

/// How long a poll waits for records.
const TIMEOUT: Duration = Duration::from_millis(500);
/// The backoff after an error.
const BACKOFF: Duration = Duration::from_millis(200);

impl MemberClient {
    #[must_use]
    pub fn new(
        scenario: &Scenario,
        work: &GroupWork,
        seed: Seed,
        number: u32,
        process: ProcessId,
    ) -> Self {
        MemberClient {
            process,
            number,
            work: Arc::new(work.clone()),
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            max_records: usize::try_from(scenario.workload.poll_records).unwrap_or(usize::MAX),
            incarnation: 0,
            calls: 0,
            stage: MemberStage::Out,
            commits: Vec::new(),
            done: BTreeMap::new(),
            pool: work.workers.map(Pool::new),
            commit_interval: scenario.consumer.auto_commit_interval,
            next_commit: Instant::ZERO,
            commits_before_rejoin: scenario.consumer.commit_before_rejoin,
            owned: Vec::new(),
            metadata: unjoined_metadata(&work.id),
            leaves_at: None,
            closing: false,
            has_failed: false,
            rng: seed.stream("member", u64::from(number), 0),
            rare_calls: RareCalls::new(scenario, seed, process),
            reached: per_partition(scenario, -1),
            consumed: 0,
            fenced: 0,
            is_fenced: false,
            events: Vec::new(),
        }
    }

    #[must_use]
    pub fn group(&self) -> &Arc<str> {
        &self.work.id
    }

    /// Returns the partitions that the member considers assigned to it.
    #[must_use]
    pub fn owned(&self) -> &[(TopicName, i32)] {
        &self.owned
    }

    /// Returns the member ID and generation of its last assignment.
    #[must_use]
    pub fn metadata(&self) -> &GroupMetadata {
        &self.metadata
    }

    /// Returns the offsets that have not been committed yet.
    #[must_use]
    pub fn positions(&self) -> Vec<Position> {
        let position = |((topic, partition), offset): (&(TopicName, i32), &Offset)| Position {
            topic: topic.clone(),
            partition: *partition,
            offset: *offset,
            leader_epoch: LeaderEpoch::NONE,
            metadata: None,
        };
        self.done.iter().map(position).collect()
    }

    fn call(&mut self, world: &mut World<Process>, op: Op) -> CallId {
        self.calls += 1;
        let call = CallId(self.incarnation * CALLS_PER_INCARNATION + self.calls);
        world.call(self.process, call, Arc::new(op));
        call
    }

    /// Subscribes and starts polling. Also called after a restart.
    pub fn started(&mut self, world: &mut World<Process>) {
        if self.work.automatic {
            self.subscribe(world);
            self.poll(world);
        }
    }

    pub fn subscribe(&mut self, world: &mut World<Process>) {
        self.rare_calls.forget();
        let topics = self.topics.to_vec();
        self.call(world, Op::Subscribe(topics));
        let stay = self.work.stay;
        self.leaves_at =
            (stay.high() > Duration::ZERO).then(|| world.now() + stay.draw(&mut self.rng));
    }

    pub fn unsubscribe(&mut self, world: &mut World<Process>) -> CallId {
        self.events.push(ClientEvent::Left { consumer: self.number });
        let call = self.call(world, Op::Unsubscribe);
        self.owned.clear();
        self.done.clear();
        if let Some(pool) = &mut self.pool {
            pool.leave();
        }
        self.metadata = unjoined_metadata(&self.work.id);
        call
    }

    /// Polls. The result may be a rebalance instead of records.
    pub fn poll(&mut self, world: &mut World<Process>) {
        let op = Op::Poll { max_records: self.max_records, timeout: TIMEOUT };
        self.stage = MemberStage::Poll(self.call(world, op));
    }

    /// Commits all processed offsets.
    pub fn commit(&mut self, world: &mut World<Process>) -> Option<CallId> {
        let positions = self.take_positions();
        if positions.is_empty() {
            return None;
        }
        let call = self.call(world, Op::Commit(Some(positions.clone())));
        self.commits.push((call, positions));
        Some(call)
    }

    /// Returns when the periodic commit of its worker pool is due, if it has partitions.
    pub(crate) fn next_commit(&self) -> Option<Instant> {
        (self.work.commit == CommitMode::Auto && !self.owned.is_empty()).then_some(self.next_commit)
    }

    /// Returns until when its last pending commit covers an unfinished record, if it does.
    pub(crate) fn early_commit_until(&self) -> Option<Instant> {
        let pool = self.pool.as_ref()?;
        let (_, positions) = self.commits.last()?;
        positions.iter().filter_map(|position| pool.busy_below(position)).max()
    }

    /// Removes and returns the uncommitted offsets, for a transaction to commit.
    pub fn take_positions(&mut self) -> Vec<Position> {
        let positions = self.positions();
        self.done.clear();
        positions
    }

    /// Closes the member once the polled records are processed and committed.
    pub fn close(&mut self, world: &mut World<Process>) {
        self.closing = true;
        if matches!(self.stage, MemberStage::Out) {
            self.commit_and_close(world);
        }
    }

    /// Returns whether the member is closed, so that its process may exit.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.stage, MemberStage::Closed)
    }

    /// Returns whether the application has failed on a record, so that its process must crash.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn commit_and_close(&mut self, world: &mut World<Process>) {
        if let Some(call) = self.commit(world) {
            self.stage = MemberStage::Commit(call, After::Poll);
            return;
        }
        self.events.push(ClientEvent::Left { consumer: self.number });
        self.stage = MemberStage::Close(self.call(world, Op::Close));
        self.owned.clear();
        self.metadata = unjoined_metadata(&self.work.id);
    }

    /// Handles the death of the process.
    pub fn gone(&mut self) {
        self.incarnation += 1;
        self.calls = 0;
        self.closing = false;
        self.has_failed = false;
        self.stage = MemberStage::Out;
        self.is_fenced = false;
        self.commits.clear();
        self.done.clear();
        self.pool = self.work.workers.map(Pool::new);
        self.owned.clear();
        self.metadata = unjoined_metadata(&self.work.id);
    }

    /// Handles the member's timer, which may end a backoff or processing. Returns when to call this
    /// again.
    pub fn timer(&mut self, world: &mut World<Process>) -> Option<Instant> {
        let now = world.now();
        let wake = self.run_pool(world);
        match std::mem::replace(&mut self.stage, MemberStage::Out) {
            MemberStage::Backoff(until) if until <= now && self.closing => {
                self.commit_and_close(world)
            }
            MemberStage::Backoff(until) if until <= now => self.poll(world),
            MemberStage::Work(records, until) if until <= now => self.worked(world, &records),
            MemberStage::Full => {
                self.proceed(world);
            }
            stage @ (MemberStage::Out
            | MemberStage::Poll(_)
            | MemberStage::Work(..)
            | MemberStage::Commit(..)
            | MemberStage::Leave(_)
            | MemberStage::Close(_)
            | MemberStage::Closed
            | MemberStage::Backoff(_)) => self.stage = stage,
        }
        wake
    }

    /// Collects finished records from the workers, gives them new ones, and commits if that is due.
    /// Returns when to call this again.
    fn run_pool(&mut self, world: &mut World<Process>) -> Option<Instant> {
        let now = world.now();
        let by_client = self.work.is_client_to_commit();
        let pool = self.pool.as_mut()?;
        let finished = pool.advance(now, self.work.work, &mut self.rng);
        let wake = pool.wake(now);
        if !by_client {
            self.done.extend(pool.new_positions());
        }
        if !finished.is_empty() && !self.process_records(world.seed(), &finished.into()) {
            return None;
        }
        let is_ready = match self.work.commit {
            CommitMode::Auto => self.next_commit <= now,
            CommitMode::Sync | CommitMode::Async => true,
            CommitMode::None => false,
        };
        if is_ready && self.work.automatic && self.commits.is_empty() {
            self.next_commit = now + self.commit_interval;
            self.commit(world);
        }
        wake
    }

    /// Handles the result of a call. Returns when to call [`Self::timer`], if needed.
    pub fn returned(
        &mut self,
        world: &mut World<Process>,
        call: CallId,
        outcome: &Outcome,
    ) -> Option<Instant> {
        if call.0 / CALLS_PER_INCARNATION != self.incarnation {
            return None;
        }
        if let Some(index) = self.commits.iter().position(|(known, _)| *known == call) {
            let (_, positions) = self.commits.remove(index);
            // A closing member does not retry. With an immediate error it would loop forever.
            if *outcome != Outcome::Done && !self.closing {
                self.retry_commit(&positions);
            }
            let consumer = self.number;
            let group = Arc::clone(&self.work.id);
            self.events.push(ClientEvent::Committed {
                consumer,
                group,
                positions,
                outcome: outcome.clone(),
            });
            self.note_fencing(outcome);
        }
        match std::mem::replace(&mut self.stage, MemberStage::Out) {
            MemberStage::Poll(poll) if poll == call => self.polled(world, outcome),
            MemberStage::Commit(commit, after) if commit == call => {
                self.committed(world, outcome, after)
            }
            MemberStage::Close(close) if close == call => {
                self.stage = MemberStage::Closed;
                None
            }
            MemberStage::Leave(leave) if leave == call => {
                self.subscribe(world);
                self.poll(world);
                None
            }
            stage @ (MemberStage::Out
            | MemberStage::Poll(_)
            | MemberStage::Work(..)
            | MemberStage::Full
            | MemberStage::Commit(..)
            | MemberStage::Leave(_)
            | MemberStage::Close(_)
            | MemberStage::Closed
            | MemberStage::Backoff(_)) => {
                self.stage = stage;
                None
            }
        }
    }

    /// Keeps the offsets of a failed commit for a retry, because workers may not finish new records
    /// for a long time.
    fn retry_commit(&mut self, positions: &[Position]) {
        let Some(pool) = &self.pool else { return };
        for at in positions.iter().filter(|at| pool.holds(&at.topic, at.partition)) {
            self.done.entry((at.topic.clone(), at.partition)).or_insert(at.offset);
        }
    }

    fn note_fencing(&mut self, outcome: &Outcome) {
        let Outcome::Failed(error) = outcome else { return };
        let is_fencing = matches!(
            error,
            ErrorCode::UnknownMemberId
                | ErrorCode::IllegalGeneration
                | ErrorCode::FencedInstanceId
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::StaleMemberEpoch
        );
        if is_fencing && !std::mem::replace(&mut self.is_fenced, true) {
            self.fenced += 1;
        }
    }

    fn polled(&mut self, world: &mut World<Process>, outcome: &Outcome) -> Option<Instant> {
        match outcome {
            Outcome::Polled(records) => {
                let consumer = self.number;
                if !records.is_empty() {
                    self.events
                        .push(ClientEvent::Polled { consumer, records: Arc::clone(records) });
                    self.note_reached(records);
                }
                if let Some(pool) = &mut self.pool {
                    pool.take(records);
                    let wake = self.run_pool(world);
                    return earliest([wake, self.proceed(world)]);
                }
                if records.is_empty() {
                    return self.proceed(world);
                }
                if self.work.delivery == MemberDelivery::AtMostOnce {
                    self.note_done(records);
                    let after = After::Work(Arc::clone(records));
                    return self.commit_and_wait(world, after);
                }
                self.work_on(world, records)
            }
            Outcome::Rebalanced(change) => {
                let consumer = self.number;
                let group = Arc::clone(&self.work.id);
                self.events.push(ClientEvent::Rebalanced {
                    consumer,
                    group,
                    change: Arc::clone(change),
                });
                self.rebalanced(world, change)
            }
            Outcome::Failed(_) | Outcome::Unknown(_) => {
                self.note_fencing(outcome);
                if let Some(seek) = super::retry_seek(world, self.process) {
                    self.call(world, seek);
                }
                // These errors are fatal for Kafka's client, so its application creates a new one.
                if let Outcome::Failed(
                    ErrorCode::UnreleasedInstanceId | ErrorCode::GroupIdNotFound,
                ) = outcome
                {
                    self.subscribe(world);
                }
                self.back_off(world.now())
            }
            Outcome::Done | Outcome::Sent { .. } | Outcome::Committed(_) | Outcome::Answered(_) => {
                self.back_off(world.now())
            }
        }
    }

    fn back_off(&mut self, now: Instant) -> Option<Instant> {
        self.stage = MemberStage::Backoff(now + BACKOFF);
        Some(now + BACKOFF)
    }

    /// Polls again, unless the workers are busy, the member is closing or due to leave, or a script
    /// controls it.
    fn proceed(&mut self, world: &mut World<Process>) -> Option<Instant> {
        let is_busy = |pool: &Pool| pool.is_full() || (self.closing && !pool.is_idle());
        if self.pool.as_ref().is_some_and(is_busy) {
            self.stage = MemberStage::Full;
            return None;
        }
        if self.closing {
            self.commit_and_close(world);
            return None;
        }
        if !self.work.automatic {
            return None;
        }
        if self.leaves_at.is_some_and(|at| at <= world.now()) {
            self.leaves_at = None;
            self.stage = MemberStage::Leave(self.unsubscribe(world));
            return None;
        }
        if let Some(rare_call) = self.rare_calls.of_member(world.now(), &self.topics) {
            self.call(world, rare_call);
        }
        self.poll(world);
        None
    }

    fn rebalanced(&mut self, world: &mut World<Process>, change: &Rebalance) -> Option<Instant> {
        match change {
            Rebalance::Assigned(partitions, metadata) => {
                self.owned.extend(partitions.iter().cloned());
                self.metadata = metadata.clone();
                self.is_fenced = false;
                self.proceed(world)
            }
            Rebalance::Lost(partitions) => {
                self.release(partitions);
                self.proceed(world)
            }
            // The member owns them until its next poll, so it can still commit the processed
            // offsets.
            Rebalance::Revoked(partitions) => {
                let commits = match self.work.commit {
                    CommitMode::Sync | CommitMode::Async => true,
                    CommitMode::Auto => !self.work.is_client_to_commit(),
                    CommitMode::None => false,
                };
                let commits = commits && self.commits_before_rejoin;
                self.owned.retain(|owned| !partitions.contains(owned));
                if commits && self.work.automatic && !self.done.is_empty() {
                    if let Some(pool) = &mut self.pool {
                        pool.release(partitions);
                    }
                    return self.commit_and_wait(world, After::Poll);
                }
                self.release(partitions);
                self.proceed(world)
            }
        }
    }

    fn release(&mut self, partitions: &[(TopicName, i32)]) {
        self.owned.retain(|owned| !partitions.contains(owned));
        self.done.retain(|partition, _| !partitions.contains(partition));
        if let Some(pool) = &mut self.pool {
            pool.release(partitions);
        }
    }

    fn commit_and_wait(&mut self, world: &mut World<Process>, after: After) -> Option<Instant> {
        match self.commit(world) {
            Some(call) => {
                self.stage = MemberStage::Commit(call, after);
                None
            }
            None => self.proceed(world),
        }
    }

    fn committed(
        &mut self,
        world: &mut World<Process>,
        outcome: &Outcome,
        after: After,
    ) -> Option<Instant> {
        match after {
            After::Work(records) if *outcome == Outcome::Done => self.work_on(world, &records),
            // If the commit failed, skip the records. They may belong to another member now.
            After::Work(_) | After::Poll => self.proceed(world),
        }
    }

    fn work_on(
        &mut self,
        world: &mut World<Process>,
        records: &Arc<[ConsumedRecord]>,
    ) -> Option<Instant> {
        let count = u32::try_from(records.len()).unwrap_or(u32::MAX);
        let time = self.work.work.draw(&mut self.rng) + self.work.work_per_record * count;
        if time == Duration::ZERO {
            self.worked(world, records);
            return None;
        }
        let until = world.now() + time;
        self.stage = MemberStage::Work(Arc::clone(records), until);
        Some(until)
    }

    /// Reports records as processed, up to one that crashes the application. Returns false if
    /// there is such a record.
    fn process_records(&mut self, seed: Seed, records: &Arc<[ConsumedRecord]>) -> bool {
        let share = self.work.poison;
        let action = self.work.on_poison;
        // The draw depends only on the record, so that every member fails on it.
        let is_poison = |record: &ConsumedRecord| {
            let tag = || Tag::of(record.key.as_ref(), record.value.as_ref()).mixed();
            share.numerator > 0 && share.draw(&mut seed.stream("poison", tag().into(), 0))
        };
        let mut done = Arc::clone(records);
        for (index, record) in records.iter().enumerate().filter(|(_, it)| is_poison(it)) {
            let consumer = self.number;
            let record = Box::new(record.clone());
            self.events.push(ClientEvent::Poisoned { consumer, record, action });
            if action == PoisonAction::Crash {
                done = records[..index].into();
                self.has_failed = true;
                break;
            }
        }
        self.consumed += u64::try_from(done.len()).expect("a length fits u64");
        self.events.push(ClientEvent::Worked { group: Arc::clone(&self.work.id), records: done });
        !self.has_failed
    }

    fn worked(&mut self, world: &mut World<Process>, records: &Arc<[ConsumedRecord]>) {
        if !self.process_records(world.seed(), records) {
            return;
        }
        let next = match (self.work.delivery, self.work.commit) {
            (MemberDelivery::AtMostOnce, _) => self.proceed(world),
            (MemberDelivery::AtLeastOnce, CommitMode::Auto) => self.proceed(world),
            (MemberDelivery::AtLeastOnce, CommitMode::Sync) => {
                self.note_done(records);
                self.commit_and_wait(world, After::Poll)
            }
            (MemberDelivery::AtLeastOnce, CommitMode::Async) => {
                self.note_done(records);
                self.commit(world);
                self.proceed(world)
            }
            (MemberDelivery::AtLeastOnce, CommitMode::None) => {
                self.note_done(records);
                self.proceed(world)
            }
        };
        assert!(next.is_none(), "a member continues immediately after processing");
    }

    fn note_done(&mut self, records: &[ConsumedRecord]) {
        for record in records {
            self.done.insert((record.topic.clone(), record.partition), record.offset.next());
        }
    }

    fn note_reached(&mut self, records: &[ConsumedRecord]) {
        for record in records {
            let topic = self.topics.iter().position(|name| *name == record.topic);
            let partition = usize::try_from(record.partition).ok();
            let Some((topic, partition)) = topic.zip(partition) else { continue };
            if let Some(reached) = self.reached[topic].get_mut(partition) {
                *reached = (*reached).max(record.offset.0);
            }
        }
    }
}

/// Returns the metadata of a consumer that has not joined its group.
fn unjoined_metadata(group: &Arc<str>) -> GroupMetadata {
    GroupMetadata { group: Arc::clone(group), member: "".into(), instance: None, generation: -1 }
}

#[cfg(test)]
mod tests;
