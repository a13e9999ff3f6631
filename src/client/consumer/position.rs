//! The consumer's position in one partition, and the request needed to continue from it.

use crate::client::consumer::buffer::{Buffer, Reached};
use crate::client::metadata::{Cached, Leader, Metadata};
use crate::config::OffsetReset;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{LeaderEpoch, NodeId, Offset, TopicId, TopicName};
use crate::machine::Effects;
use crate::message::offsets::OffsetSpec;
use crate::record::BatchError;
use crate::time::{Instant, Timestamp};

/// One assigned partition.
#[derive(Clone, Debug)]
pub(crate) struct AssignedPartition {
    pub topic: TopicName,
    pub partition: i32,
    /// A number that changes with each assignment and seek, so that responses to older requests are
    /// dropped.
    pub position_version: u64,
    pub state: State,
    pub paused: bool,
    /// Whether a request for this partition is in flight.
    pub in_flight: bool,
    pub not_before: Instant,
    pub failures: u32,
    pub buffer: Buffer,
    /// The high watermark as of the last fetch, or the last stable offset with `read_committed`.
    pub end: Offset,
    /// Set after a seek by timestamp, to skip older records in the same batch.
    pub not_older_than: Option<Timestamp>,
    pub read_replica: Option<ReadReplica>,
    leader: Cached<Option<(Leader, TopicId)>>,
}

/// The follower that the leader has named as the preferred read replica (KIP-392).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadReplica {
    pub node: NodeId,
    /// The leader epoch in which it was named. A later leader chooses again, because the follower
    /// may have records that it must first truncate.
    pub epoch: LeaderEpoch,
    /// When the leader is asked again (`metadata.max.age.ms`).
    pub until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Waiting for the group's committed offset from the coordinator (OffsetFetch).
    AwaitingCommitted,
    /// Waiting for the leader to resolve this offset spec (ListOffsets).
    Reset(OffsetSpec),
    At(Position),
    /// The partition is not read until the application seeks.
    Failed(ErrorCode),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// The next offset to deliver.
    pub offset: Offset,
    /// The leader epoch of the record before the position, if known.
    pub epoch: LeaderEpoch,
    /// Whether this consumer has read that record. If not, the epoch may belong to a leader that
    /// only reported its log end offset and never wrote a record.
    pub has_read_previous: bool,
    /// The epoch of the leader whose log the position was validated against.
    pub validated: LeaderEpoch,
    /// The offset and epoch at which that leader's log diverges from the records already read. The
    /// consumer rewinds only once the leader has committed a record at that offset. Until then it
    /// may be a stale leader that lacks older records which its successor has committed.
    pub divergence: Option<(Offset, LeaderEpoch)>,
    /// The topic id, or zero before the first fetch.
    pub topic: TopicId,
}

/// The next request to send to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaderRequest {
    Offset(OffsetSpec),
    /// Requests the end offset of the last record's epoch in the new leader's log (KIP-320).
    EpochEnd(Position),
    Records(Position),
}

impl Position {
    pub fn at(offset: Offset) -> Self {
        Position {
            offset,
            epoch: LeaderEpoch::NONE,
            has_read_previous: false,
            validated: LeaderEpoch::NONE,
            divergence: None,
            topic: TopicId::ZERO,
        }
    }

    /// Returns the offset to fetch: the divergence point if there is one, or else the position.
    pub fn fetch_offset(self) -> Offset {
        self.divergence.map_or(self.offset, |(offset, _)| offset)
    }
}

impl AssignedPartition {
    pub fn new(topic: TopicName, partition: i32, position_version: u64, state: State) -> Self {
        AssignedPartition {
            topic,
            partition,
            position_version,
            state,
            paused: false,
            in_flight: false,
            not_before: Instant::ZERO,
            failures: 0,
            buffer: Buffer::default(),
            end: Offset::NONE,
            not_older_than: None,
            read_replica: None,
            leader: Cached::default(),
        }
    }

    /// Moves to another position. Drops the buffered records and any responses for the old one.
    pub fn move_to(&mut self, position_version: u64, state: State) {
        self.position_version = position_version;
        self.state = state;
        self.in_flight = false;
        self.not_before = Instant::ZERO;
        self.failures = 0;
        self.buffer.clear();
        self.not_older_than = None;
        self.read_replica = None;
    }

    /// Returns the partition's leader and topic id, if the leader is known.
    pub fn leader(&mut self, metadata: &Metadata) -> Option<(Leader, TopicId)> {
        self.leader.get(metadata, || {
            Some((metadata.leader(&self.topic, self.partition)?, metadata.topic(&self.topic)?.id))
        })
    }

    /// Returns the broker to fetch from. Drops a preferred read replica that is no longer valid.
    pub fn fetch_target(&mut self, now: Instant, leader: Leader, metadata: &Metadata) -> NodeId {
        self.read_replica = self.read_replica.filter(|it| {
            now < it.until && it.epoch >= leader.epoch && metadata.brokers.contains_key(&it.node)
        });
        self.read_replica.map_or(leader.node, |it| it.node)
    }

    /// Returns the next request to send to the leader, or `None` if none is needed now.
    pub fn next_request(&mut self, leader: Leader, topic: TopicId) -> Option<LeaderRequest> {
        if self.in_flight || self.paused || !self.buffer.is_empty() {
            return None;
        }
        match &mut self.state {
            State::Reset(spec) => Some(LeaderRequest::Offset(*spec)),
            State::AwaitingCommitted | State::Failed(_) => None,
            State::At(position) => {
                if position.topic == TopicId::ZERO {
                    position.topic = topic;
                }
                if position.topic != topic {
                    // The topic was deleted and recreated. Like Kafka's consumer, this one keeps
                    // its position if the new log happens to contain the same epoch, and then skips
                    // records.
                    position.topic = topic;
                    position.validated = LeaderEpoch::NONE;
                }
                if position.validated < leader.epoch {
                    if position.epoch != LeaderEpoch::NONE {
                        return Some(LeaderRequest::EpochEnd(*position));
                    }
                    position.validated = leader.epoch;
                }
                Some(LeaderRequest::Records(*position))
            }
        }
    }

    /// Rewinds to the divergence point after a log truncation. With `auto.offset.reset=none`, fails
    /// the partition.
    pub fn rewind_to_divergence(&mut self, policy: OffsetReset, out: &mut Effects) {
        let State::At(position) = &mut self.state else { return };
        let Some(divergence) = position.divergence.take() else { return };
        out.note(Event::Sometimes(CoveragePoint::ConsumerTruncated));
        (position.offset, position.epoch) = divergence;
        if policy == OffsetReset::None {
            self.state = State::Failed(ErrorCode::OffsetOutOfRange);
        }
    }

    /// Returns the error that every poll returns until the application seeks.
    pub fn failure(&self) -> Option<ErrorCode> {
        match self.state {
            State::Failed(error) => Some(error),
            State::At(_) if self.paused => None,
            State::At(_) => self.buffer.fault().map(BatchError::code),
            State::AwaitingCommitted | State::Reset(_) => None,
        }
    }

    /// Advances the position after all earlier records have been delivered.
    pub fn advance_to(&mut self, reached: Reached) {
        let State::At(position) = &mut self.state else {
            panic!("a slot with records must have a position")
        };
        assert!(position.offset < reached.offset, "the position must advance");
        position.offset = reached.offset;
        if reached.epoch != LeaderEpoch::NONE {
            position.epoch = reached.epoch;
            position.has_read_previous = true;
        }
    }

    pub fn position(&self) -> Option<Position> {
        match self.state {
            State::At(position) => Some(position),
            State::AwaitingCommitted | State::Reset(_) | State::Failed(_) => None,
        }
    }
}
