//! The consumer. Only its partition [`assignor`] can be replaced.

// The consumer. It fetches its partitions from their leaders and delivers each record once, in
// order. Partitions are assigned either by the application or by the consumer group.
//
// - `position` tracks the position in a partition and the request needed to continue.
// - `fetcher` sends one fetch at a time to each leader, and resets and validates positions.
// - `sessions` keeps the fetch sessions, and skips the partitions that are idle in them.
// - `buffer` holds fetched batches, which are decoded only when the application polls.
// - `poll` completes polls with records or a rebalance notification.
// - `group` sends the requests to the group coordinator.
// - `membership` implements the member's side of both group protocols.
// - `assignor` computes the assignment on the leader of a classic group.
// - `commit`, `autocommit` and `committed` write and read the group's offsets.

pub mod assignor;
mod autocommit;
mod buffer;
mod commit;
mod committed;
mod fetcher;
mod group;
mod membership;
mod poll;
mod position;
mod sessions;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use self::membership::embedded::decode_assignment;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::consumer::assignor::CustomAssignor;
use crate::client::consumer::autocommit::CommitTrigger;
use crate::client::consumer::fetcher::{NodeRequests, RequestTag};
use crate::client::consumer::group::Group;
use crate::client::consumer::membership::ownership::Partitions;
use crate::client::consumer::poll::Poll;
use crate::client::consumer::position::{AssignedPartition, Position, State};
use crate::client::consumer::sessions::Session;
use crate::client::metadata::ObservedEpoch;
use crate::client::network::{Network, NetworkConfig, NetworkEvent};
use crate::collections::CompactSort as _;
use crate::config::ConsumerConfig;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{CallId, Endpoint, LeaderEpoch, NodeId, Offset, TopicName};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::message::offsets::OffsetSpec;
use crate::op::{self, ConsumedRecord, Op, Outcome, SeekTo};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

/// The parameters for starting a consumer.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct ConsumerSetup {
    pub client_id: Arc<str>,
    /// The bootstrap servers. One reachable server is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub config: ConsumerConfig,
    /// With `None`, the application must assign the partitions and cannot commit offsets.
    pub group: Option<GroupSetup>,
    pub defects: Defects,
    /// The connection space. Use [`crate::client::SPACE`] unless the process has several clients.
    pub space: u8,
}

/// The group that a consumer joins when it subscribes, and commits offsets for.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct GroupSetup {
    pub id: Arc<str>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Arc<str>>,
    /// Overrides `partition.assignment.strategy`. All members must use the same assignor.
    pub assignor: Option<CustomAssignor>,
}

/// A consumer client.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct Consumer {
    setup: Arc<ConsumerSetup>,
    rng: Rng,
    network: Network<RequestTag>,
    /// Sorted by topic and partition.
    slots: Vec<AssignedPartition>,
    /// The member's assignment, if `slots` is known to match it.
    placed: Option<Arc<Partitions>>,
    last_position_version: u64,
    /// Brokers with a fetch in flight.
    fetching: Vec<NodeId>,
    /// The fetch session with each broker.
    sessions: BTreeMap<NodeId, Session>,
    /// The indexes of the slots that are not idle in a session, in ascending order.
    active: Vec<usize>,
    /// The version of the metadata for which slots are idle.
    metadata_version: u64,
    /// This field and the next are scratch buffers. They are empty between steps.
    node_requests: Vec<NodeRequests>,
    taken: Vec<ConsumedRecord>,
    /// Rotates the partition order, so that each partition is first in some fetch and some poll.
    turn: usize,
    poll: Option<Poll>,
    group: Option<Group>,
    /// The highest offset and newest leader epoch delivered from each partition. The application
    /// may commit them after it has lost the partition.
    returned: BTreeMap<(TopicName, i32), Position>,
    /// The number of memberships that this consumer has started.
    rounds: u64,
    /// See [`membership::Context::member`].
    member: Option<Arc<str>>,
    closed: bool,
    wake: Option<Instant>,
}

impl Consumer {
    /// Creates the consumer. It connects in its first step.
    #[must_use]
    pub fn start(setup: &Arc<ConsumerSetup>, seed: [u8; 32], now: Now, _out: &mut Effects) -> Self {
        let config = &setup.config;
        let network = NetworkConfig {
            space: setup.space,
            request_timeout: config.request_timeout,
            metadata_max_age: config.metadata_max_age,
            retry: Backoff { base: config.retry_backoff, max: config.retry_backoff_max },
            reconnect: Backoff {
                base: config.reconnect_backoff,
                max: config.reconnect_backoff_max,
            },
            auto_create_topics: false,
        };
        let group = setup.group.as_ref().map(|group| Group::new(group, network.retry));
        Consumer {
            setup: Arc::clone(setup),
            rng: Rng::new(seed),
            network: Network::new(Arc::clone(&setup.bootstrap), network),
            slots: Vec::new(),
            placed: None,
            last_position_version: 0,
            fetching: Vec::new(),
            sessions: BTreeMap::new(),
            active: Vec::new(),
            metadata_version: 0,
            node_requests: Vec::new(),
            taken: Vec::new(),
            turn: 0,
            poll: None,
            group,
            returned: BTreeMap::new(),
            rounds: 0,
            member: None,
            closed: false,
            wake: Some(now.mono),
        }
    }

    #[must_use]
    pub fn setup(&self) -> &Arc<ConsumerSetup> {
        &self.setup
    }

    fn backoff(&self) -> Backoff {
        let config = &self.setup.config;
        Backoff { base: config.retry_backoff, max: config.retry_backoff_max }
    }

    fn active_slots(&self) -> impl Iterator<Item = &AssignedPartition> {
        self.active.iter().map(|index| &self.slots[*index])
    }

    fn next_position_version(&mut self) -> u64 {
        self.last_position_version += 1;
        self.last_position_version
    }

    fn on_call(&mut self, now: Instant, call: CallId, op: &Op, out: &mut Effects) {
        let result = match op {
            _ if self.closed || self.group.as_ref().is_some_and(Group::is_closing) => {
                Err(ErrorCode::InvalidRequest)
            }
            Op::Poll { max_records, timeout } => {
                match self.poll(now, call, *max_records, *timeout) {
                    Ok(()) => return,
                    Err(error) => Err(error),
                }
            }
            Op::Commit(positions) => match self.commit_called(now, call, positions.as_deref()) {
                Ok(true) => return,
                Ok(false) => Ok(()),
                Err(error) => Err(error),
            },
            Op::Committed(partitions) => match self.look_up(now, call, partitions) {
                Ok(()) => return,
                Err(error) => Err(error),
            },
            Op::Unsubscribe | Op::Close if self.group.is_some() => {
                match self.leave(now, call, *op == Op::Close, out) {
                    Ok(()) => return,
                    Err(error) => Err(error),
                }
            }
            Op::Close => {
                self.shut_down(out);
                Ok(())
            }
            Op::Subscribe(topics) => self.subscribe(now, topics),
            Op::Assign(partitions) => self.assign(now, partitions),
            Op::Seek { topic, partition, to } => self.seek(topic, *partition, *to),
            Op::Pause { topic, partition } => self.pause(topic, *partition, true),
            Op::Resume { topic, partition } => self.pause(topic, *partition, false),
            Op::Unsubscribe
            | Op::Send(_)
            | Op::Flush
            | Op::Admin(_)
            | Op::InitTransactions
            | Op::BeginTransaction
            | Op::SendOffsets { .. }
            | Op::CommitTransaction
            | Op::AbortTransaction => Err(ErrorCode::InvalidRequest),
        };
        let outcome = match result {
            Ok(()) => Outcome::Done,
            Err(error) => Outcome::Failed(error),
        };
        out.push(Effect::Return { call, outcome });
    }

    /// Applies a manual assignment. Partitions that stay assigned keep their positions.
    fn assign(&mut self, now: Instant, partitions: &[(TopicName, i32)]) -> Result<(), ErrorCode> {
        if let Some(group) = &mut self.group {
            if group.membership.is_some() {
                return Err(ErrorCode::InvalidRequest);
            }
            group.auto_at = now + self.setup.config.auto_commit_interval;
        }
        let mut sorted: Vec<(TopicName, i32)> = partitions.to_vec();
        sorted.compact_sort();
        sorted.dedup();
        self.set_partitions(&sorted);
        Ok(())
    }

    /// Updates the slots to match these sorted partitions. Partitions that stay assigned keep their
    /// positions.
    fn set_partitions(&mut self, partitions: &[(TopicName, i32)]) {
        assert!(partitions.is_sorted(), "the assignment must be sorted");
        self.placed = None;
        self.wake_all();
        self.active = (0..partitions.len()).collect();
        let mut old = core::mem::take(&mut self.slots).into_iter().peekable();
        for (topic, partition) in partitions {
            while old.next_if(|it| (&it.topic, it.partition) < (topic, *partition)).is_some() {}
            if let Some(kept) = old.next_if(|it| it.topic == *topic && it.partition == *partition) {
                self.slots.push(kept);
                continue;
            }
            let position_version = self.next_position_version();
            let state = match self.group {
                Some(_) => State::AwaitingCommitted,
                None => self.initial_state(ErrorCode::OffsetOutOfRange),
            };
            self.slots.push(AssignedPartition::new(
                topic.clone(),
                *partition,
                position_version,
                state,
            ));
        }
        self.watch_topics();
    }

    fn find(&self, topic: &str, partition: i32) -> Result<usize, ErrorCode> {
        let found =
            self.slots.binary_search_by_key(&(topic, partition), |it| (&*it.topic, it.partition));
        found.map_err(|_| ErrorCode::UnknownTopicOrPartition)
    }

    fn seek(&mut self, topic: &str, partition: i32, to: SeekTo) -> Result<(), ErrorCode> {
        let index = self.find(topic, partition)?;
        let state = match to {
            SeekTo::Earliest => State::Reset(OffsetSpec::Earliest),
            SeekTo::Latest => State::Reset(OffsetSpec::Latest),
            SeekTo::Time(time) => State::Reset(OffsetSpec::At(time)),
            SeekTo::Offset(offset) if offset < Offset::ZERO => {
                return Err(ErrorCode::OffsetOutOfRange);
            }
            SeekTo::Offset(offset) => State::At(Position::at(offset)),
        };
        self.wake_all();
        let position_version = self.next_position_version();
        self.slots[index].move_to(position_version, state);
        Ok(())
    }

    fn pause(&mut self, topic: &str, partition: i32, paused: bool) -> Result<(), ErrorCode> {
        let index = self.find(topic, partition)?;
        self.wake_all();
        self.slots[index].paused = paused;
        Ok(())
    }

    fn shut_down(&mut self, out: &mut Effects) {
        if let Some(poll) = self.poll.take() {
            let outcome = Outcome::Polled(Arc::new([]));
            out.push(Effect::Return { call: poll.call, outcome });
        }
        if let Some(group) = &mut self.group {
            group.abandon_commits(ErrorCode::NetworkException, out);
            group.fail_lookups(ErrorCode::NetworkException, out);
        }
        self.slots.clear();
        self.active.clear();
        self.sessions.clear();
        self.placed = None;
        self.network.shut_down(out);
        self.closed = true;
    }

    fn work(&mut self, now: Instant, out: &mut Effects) {
        self.step_group(now, out);
        if self.closed {
            return;
        }
        self.deliver(now, out);
        self.auto_commit(now, CommitTrigger::Timer);
        let group = earliest([self.drive_group(now, out), self.auto_commit_deadline()]);
        let next = self.send_requests(now, out);
        self.network.pump(now, &mut self.rng, out);
        let poll = self.poll.map(|poll| poll.until);
        self.wake = earliest([next, poll, group, self.network.deadline()]);
    }

    /// Returns the topic, partition and next offset to deliver for each partition with a position.
    pub fn positions(&self) -> impl Iterator<Item = (&TopicName, i32, Offset)> {
        self.slots.iter().filter_map(|slot| {
            slot.position().map(|position| (&slot.topic, slot.partition, position.offset))
        })
    }

    /// Returns the topic, partition and end offset of each fetched partition. The end offset is the
    /// high watermark, or the last stable offset with `read_committed`.
    pub fn ends(&self) -> impl Iterator<Item = (&TopicName, i32, Offset)> {
        let fetched = self.slots.iter().filter(|slot| slot.end != Offset::NONE);
        fetched.map(|slot| (&slot.topic, slot.partition, slot.end))
    }

    /// Records a leader epoch that another client observed. Leaders with an older epoch are ignored
    /// from then on.
    pub(crate) fn note_epoch(&mut self, topic: &TopicName, partition: i32, seen: ObservedEpoch) {
        self.network.note_epoch(topic, partition, seen);
    }

    /// Uses `node` as the coordinator, because it accepted offsets for the consumer's group.
    pub(crate) fn use_coordinator(&mut self, node: NodeId) {
        if let Some(group) = &mut self.group {
            group.coordinator.use_coordinator(node);
        }
    }

    /// Fills in missing leader epochs before a producer commits these positions
    /// ([`Op::SendOffsets`]). [`Op::Commit`] does this automatically.
    ///
    /// An offset beyond the last one with a known epoch is left without an epoch. An epoch that
    /// ends before the offset would look like a log truncation to the next consumer.
    pub fn add_epochs(&self, positions: &mut [op::Position]) {
        for position in positions.iter_mut().filter(|at| at.leader_epoch == LeaderEpoch::NONE) {
            let partition = (position.topic.clone(), position.partition);
            let is_match = |slot: &&AssignedPartition| {
                slot.topic == partition.0 && slot.partition == partition.1
            };
            let present = self.slots.iter().find(is_match).and_then(AssignedPartition::position);
            let mut known = self.returned.get(&partition).copied().into_iter().chain(present);
            if let Some(at) = known.find(|at| position.offset <= at.offset) {
                position.leader_epoch = at.epoch;
            }
        }
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in this crate.
    pub fn check(&self) {
        self.check_sessions();
        for slot in self.active_slots() {
            assert!(
                slot.position_version <= self.last_position_version,
                "a position version must not exceed the counter"
            );
            let waits = slot.buffer.is_empty() || slot.position().is_some();
            assert!(waits, "a slot with buffered records must have a position");
        }
        if let Some(group) = &self.group {
            group.ownership.check();
        }
    }
}

impl Machine for Consumer {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, op } = input {
            self.on_call(now.mono, call, &op, out);
        } else {
            match self.network.take(now.mono, input, &mut self.rng, out) {
                NetworkEvent::Nothing => {}
                NetworkEvent::Failed(requests) => self.on_no_response(now.mono, requests),
                NetworkEvent::Response(node, tag, response) => {
                    self.on_response(now.mono, node, tag, &response, out);
                }
            }
        }
        if !self.closed {
            self.work(now.mono, out);
        }
        if self.closed {
            self.wake = None;
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.wake
    }
}
