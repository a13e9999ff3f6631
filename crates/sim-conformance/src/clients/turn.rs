//! What the rules for clients work with: a client's deeds, its settings, and its back-offs.

use std::sync::Arc;

use seedlog::config::{AdminConfig, ConsumerConfig, ProducerConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, TopicName};
use seedlog::machine::Input;
use seedlog::message::Response;
use seedlog::op::{Op, Outcome};
use seedlog::time::{Duration, Instant};
use seedlog_sim_cluster::app::AppTable;
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_cluster::scenario::script::Role;

use super::links::Flight;
use crate::calls::Call;
use crate::court::{Court, Step};

pub type Partition = (TopicName, i32);

/// What crosses a client's edge.
#[derive(Clone, Copy)]
pub enum Deed<'a> {
    Called(CallId, &'a Arc<Op>),
    /// A consumer has taken the input of a step, and looks at its clock.
    Woken,
    Sent(&'a Flight),
    Answered(&'a Flight, &'a Response),
    /// A connection is gone. The requests that were on it follow.
    Disconnected,
    Unanswered(&'a Flight),
    Returned(&'a Call, &'a Outcome),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Producer,
    Consumer,
    Admin,
    /// An application's client of its store.
    Store,
}

/// One client's part in a step.
pub struct Turn<'a, 'c> {
    pub court: &'a mut Court<'c>,
    pub step: &'a Step<'a>,
    pub now: Instant,
    /// When the process wants to be woken after the step.
    pub wake: Instant,
    pub kind: Kind,
    pub role: Role,
    pub settings: Settings<'a>,
}

impl Turn<'_, '_> {
    /// Whether the client has its process to itself, so that its calls are seen.
    pub fn shows_calls(&self) -> bool {
        self.role != Role::App
    }

    /// Whether that call is the step's input.
    pub fn brings(&self, id: CallId) -> bool {
        matches!(self.step.input, Input::Call { call, .. } if *call == id)
    }

    /// The client has something to do at that time, and must not sleep beyond it.
    pub fn owes(&mut self, due: Instant, what: &str) {
        must!(self, self.wake <= due.max(self.now), "sleeps beyond the time to {what}");
    }

    /// Nothing keeps the client from sending a request at that time, which cannot be over then.
    pub fn sends_by(&mut self, due: Instant, what: &str) {
        must!(self, self.now < due, "could {what} now, and does not");
        self.owes(due, what);
    }
}

pub struct Settings<'a> {
    pub producer: &'a ProducerConfig,
    pub consumer: &'a ConsumerConfig,
    pub request_timeout: Duration,
    pub backoff: Duration,
    pub backoff_max: Duration,
}

impl<'a> Settings<'a> {
    pub fn of(
        kind: Kind,
        producer: &'a ProducerConfig,
        consumer: &'a ConsumerConfig,
        scenario: &Scenario,
        app: Option<&AppTable>,
    ) -> Self {
        let AdminConfig { request_timeout, retry_backoff, retry_backoff_max, .. } = scenario.admin;
        let (request_timeout, backoff, backoff_max) = match (kind, app) {
            (Kind::Producer, _) => {
                (producer.request_timeout, producer.retry_backoff, producer.retry_backoff_max)
            }
            (Kind::Consumer, _) | (Kind::Admin, Some(_)) => {
                (consumer.request_timeout, consumer.retry_backoff, consumer.retry_backoff_max)
            }
            (Kind::Store, Some(app)) => (app.config.store_timeout, Duration::ZERO, Duration::ZERO),
            (Kind::Admin | Kind::Store, None) => {
                (request_timeout, retry_backoff, retry_backoff_max)
            }
        };
        Settings { producer, consumer, request_timeout, backoff, backoff_max }
    }

    /// The longest pause before a request is repeated.
    pub fn longest_backoff(&self) -> Duration {
        self.backoff_max + self.backoff_max / 5
    }
}

/// When the next try is due: the pause doubles with each failure, give or take a fifth (KIP-580).
#[derive(Clone, Copy, Default)]
pub struct Retry {
    pub failures: u32,
    pub earliest: Instant,
    pub latest: Instant,
}

/// One end of the time in which a retry is due.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    Earliest,
    Latest,
}

impl Bound {
    pub fn of(self, retry: Retry) -> Instant {
        if self == Bound::Earliest { retry.earliest } else { retry.latest }
    }
}

impl Retry {
    /// After a success.
    pub fn at(due: Instant) -> Self {
        Retry { failures: 0, earliest: due, latest: due }
    }

    pub fn failed(&mut self, turn: &Turn<'_, '_>) {
        let doubled = turn.settings.backoff.saturating_mul(1 << self.failures.min(20));
        let pause = doubled.min(turn.settings.backoff_max);
        self.earliest = turn.now + (pause - pause / 5);
        self.latest = turn.now + (pause + pause / 5);
        self.failures += 1;
    }

    /// There is reason to cut the pause short.
    pub fn is_due_by(&mut self, due: Instant) {
        (self.earliest, self.latest) = (self.earliest.min(due), self.latest.min(due));
    }

    /// The client tries again now.
    pub fn tries(&self, what: &str, turn: &mut Turn<'_, '_>) {
        must!(turn, self.earliest <= turn.now, "sends {what} before its time");
    }
}

/// Whether Kafka's clients repeat a request after this error.
pub fn passes(error: ErrorCode) -> bool {
    is_elsewhere(error)
        || is_outdated(error)
        || matches!(
            error,
            ErrorCode::BrokerNotAvailable
                | ErrorCode::FetchSessionIdNotFound
                | ErrorCode::NotController
                | ErrorCode::StaleBrokerEpoch
                | ErrorCode::ConcurrentTransactions
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CorruptMessage
                | ErrorCode::NotEnoughReplicas
                | ErrorCode::NotEnoughReplicasAfterAppend
                | ErrorCode::OffsetNotAvailable
                | ErrorCode::RequestTimedOut
                | ErrorCode::UnknownLeaderEpoch
                | ErrorCode::UnstableOffsetCommit
        )
}

/// Whether a consumer asks again, as the same member or from the same position.
pub fn is_passing(error: ErrorCode) -> bool {
    passes(error) || error == ErrorCode::UnknownServerError
}

/// Whether it says that the client has not asked the coordinator.
pub fn is_elsewhere(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable)
}

/// Whether it says that the client needs newer metadata.
pub fn is_outdated(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::FencedLeaderEpoch
            | ErrorCode::InconsistentTopicId
            | ErrorCode::KafkaStorageError
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NetworkException
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition
    )
}
