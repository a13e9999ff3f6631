//! The consumer's position in one partition, and what it must find out before it can read on.

use crate::client::consumer::buffer::{Buffer, Reached};
use crate::client::metadata::{Cached, Leader, Metadata};
use crate::config::OffsetReset;
use crate::error::ErrorCode;
use crate::event::{Event, Mark};
use crate::ids::{LeaderEpoch, Offset, TopicId, TopicName};
use crate::machine::Effects;
use crate::message::offsets::OffsetSpec;
use crate::record::BatchError;
use crate::time::{Instant, Timestamp};

/// One assigned partition.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub topic: TopicName,
    pub partition: i32,
    /// A number that changes with each assignment and seek, so that answers to older requests are
    /// dropped.
    pub fence: u64,
    pub state: State,
    pub paused: bool,
    /// A request about this partition is in flight.
    pub asked: bool,
    pub not_before: Instant,
    pub failures: u32,
    pub buffer: Buffer,
    /// Where the log ended for its readers when it was last fetched.
    pub end: Offset,
    /// After a seek to a time: earlier records in the same batch are skipped.
    pub not_older_than: Option<Timestamp>,
    leader: Cached<Option<(Leader, TopicId)>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The position is the group's committed offset: ask the coordinator (OffsetFetch).
    Committed,
    /// The position is where this offset spec points: ask the leader (ListOffsets).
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
    /// This consumer has seen that record. Otherwise the epoch may be that of a leader which named
    /// the end of its log, and never wrote a record.
    pub is_seen: bool,
    /// The position was checked against the log of the leader of this epoch.
    pub validated: LeaderEpoch,
    /// That leader's log differs from what was read: where to go back to, and the epoch there. It
    /// is believed once the leader has committed a record at that offset. Until then it may be one
    /// that was replaced unawares, and lacks older records which its successor has committed.
    pub parted: Option<(Offset, LeaderEpoch)>,
    /// The topic's id; zero until the first fetch.
    pub topic: TopicId,
}

/// What to ask the leader next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question {
    Offset(OffsetSpec),
    /// KIP-320: where the epoch of the last read record ends in the new leader's log.
    EpochEnd(Position),
    Records(Position),
}

impl Position {
    pub fn at(offset: Offset) -> Self {
        let (epoch, validated) = (LeaderEpoch::NONE, LeaderEpoch::NONE);
        Position { offset, epoch, is_seen: false, validated, parted: None, topic: TopicId::ZERO }
    }

    /// Where to fetch.
    pub fn fetch_offset(self) -> Offset {
        self.parted.map_or(self.offset, |(offset, _)| offset)
    }
}

impl Slot {
    pub fn new(topic: TopicName, partition: i32, fence: u64, state: State) -> Self {
        Slot {
            topic,
            partition,
            fence,
            state,
            paused: false,
            asked: false,
            not_before: Instant::ZERO,
            failures: 0,
            buffer: Buffer::default(),
            end: Offset::NONE,
            not_older_than: None,
            leader: Cached::default(),
        }
    }

    /// Moves to another position. Answers and records for the old one are dropped.
    pub fn move_to(&mut self, fence: u64, state: State) {
        self.fence = fence;
        self.state = state;
        self.asked = false;
        self.not_before = Instant::ZERO;
        self.failures = 0;
        self.buffer.clear();
        self.not_older_than = None;
    }

    /// The partition's leader if one is known, and the id of its topic.
    pub fn leader(&mut self, metadata: &Metadata) -> Option<(Leader, TopicId)> {
        self.leader.get(metadata, || {
            Some((metadata.leader(&self.topic, self.partition)?, metadata.topic(&self.topic)?.id))
        })
    }

    /// What to ask the leader next; none if there is nothing to ask now.
    pub fn question(&mut self, leader: Leader, topic: TopicId) -> Option<Question> {
        if self.asked || self.paused || !self.buffer.is_empty() {
            return None;
        }
        match &mut self.state {
            State::Reset(spec) => Some(Question::Offset(*spec)),
            State::Committed | State::Failed(_) => None,
            State::At(position) => {
                if position.topic == TopicId::ZERO {
                    position.topic = topic;
                }
                if position.topic != topic {
                    // The topic was deleted and created again. Kafka's consumer keeps its position
                    // if the new log happens to have such an epoch, and so skips records.
                    (position.topic, position.validated) = (topic, LeaderEpoch::NONE);
                }
                if position.validated < leader.epoch {
                    if position.epoch != LeaderEpoch::NONE {
                        return Some(Question::EpochEnd(*position));
                    }
                    position.validated = leader.epoch;
                }
                Some(Question::Records(*position))
            }
        }
    }

    /// The log was truncated, if the leader's has parted from what was read: goes back to there.
    pub fn go_back(&mut self, policy: OffsetReset, out: &mut Effects) {
        let State::At(position) = &mut self.state else { return };
        let Some(parted) = position.parted.take() else { return };
        out.note(Event::Sometimes(Mark::ConsumerTruncated));
        (position.offset, position.epoch) = parted;
        if policy == OffsetReset::None {
            self.state = State::Failed(ErrorCode::OffsetOutOfRange);
        }
    }

    /// The error that every poll gets until the application seeks.
    pub fn failure(&self) -> Option<ErrorCode> {
        match self.state {
            State::Failed(error) => Some(error),
            State::At(_) if self.paused => None,
            State::At(_) => self.buffer.fault().map(BatchError::code),
            State::Committed | State::Reset(_) => None,
        }
    }

    /// Moves the position forward: the application has got everything before it.
    pub fn reached(&mut self, reached: Reached) {
        let State::At(position) = &mut self.state else { panic!("records have a position") };
        assert!(position.offset < reached.offset, "a consumer moves forward");
        position.offset = reached.offset;
        if reached.epoch != LeaderEpoch::NONE {
            (position.epoch, position.is_seen) = (reached.epoch, true);
        }
    }

    pub fn position(&self) -> Option<Position> {
        match self.state {
            State::At(position) => Some(position),
            State::Committed | State::Reset(_) | State::Failed(_) => None,
        }
    }
}
