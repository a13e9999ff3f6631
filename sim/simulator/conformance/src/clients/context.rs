//! The types that the client checks share: client events, settings and backoffs.

use std::sync::Arc;

use seedlog::config::{AdminConfig, ConsumerConfig, ProducerConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, TopicName};
use seedlog::machine::Input;
use seedlog::message::Response;
use seedlog::op::{Op, Outcome};
use seedlog::time::{Duration, Instant};
use seedlog_cluster::app::AppTable;
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::script::Role;

use super::links::InFlight;
use crate::calls::Call;
use crate::context::{CheckContext, Step};

pub type Partition = (TopicName, i32);

/// An observable input or effect of a client.
#[derive(Clone, Copy)]
pub enum ClientEvent<'a> {
    Called(CallId, &'a Arc<Op>),
    /// A consumer has processed the step's input and now handles its timers.
    Woken,
    Sent(&'a InFlight),
    Response(&'a InFlight, &'a Response),
    /// A connection closed. An event for each of its in-flight requests follows.
    Disconnected,
    NoResponse(&'a InFlight),
    Returned(&'a Call, &'a Outcome),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Producer,
    Consumer,
    Admin,
    /// An application's client for its external store.
    Store,
}

/// The context for checking one client in one step.
pub struct ClientContext<'a, 'c> {
    pub cx: &'a mut CheckContext<'c>,
    pub step: &'a Step<'a>,
    pub now: Instant,
    /// The wake-up time that the process has scheduled after the step.
    pub wake: Instant,
    pub kind: Kind,
    pub role: Role,
    pub settings: Settings<'a>,
}

impl ClientContext<'_, '_> {
    /// Returns whether the client's calls are observable, which requires a process of its own.
    pub fn shows_calls(&self) -> bool {
        self.role != Role::App
    }

    /// Returns whether call `id` is the step's input.
    pub fn is_input(&self, id: CallId) -> bool {
        matches!(self.step.input, Input::Call { call, .. } if *call == id)
    }

    /// Checks that the client has a wake-up scheduled no later than `deadline`.
    pub fn must_wake_by(&mut self, deadline: Instant, action: &str) {
        must!(
            self,
            self.wake <= deadline.max(self.now),
            "has no wake-up scheduled in time to {action}"
        );
    }

    /// Checks an unblocked request: `deadline` must not have passed, and a wake-up must be
    /// scheduled for it.
    pub fn sends_by(&mut self, deadline: Instant, action: &str) {
        must!(self, self.now < deadline, "did not {action} although it could");
        self.must_wake_by(deadline, action);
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

    /// Returns the longest backoff before a retry, including jitter.
    pub fn longest_backoff(&self) -> Duration {
        self.backoff_max + self.backoff_max / 5
    }
}

/// The time window of the next attempt. The backoff doubles with each failure and has 20% jitter
/// (KIP-580).
#[derive(Clone, Copy, Default)]
pub struct Retry {
    pub failures: u32,
    pub earliest: Instant,
    pub latest: Instant,
}

/// One end of a retry window.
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
    /// Returns the state after a success, with the next attempt at `deadline`.
    pub fn at(deadline: Instant) -> Self {
        Retry { failures: 0, earliest: deadline, latest: deadline }
    }

    pub fn failed(&mut self, ctx: &ClientContext<'_, '_>) {
        let backoff = ctx.settings.backoff.saturating_mul(1 << self.failures.min(20));
        let pause = backoff.min(ctx.settings.backoff_max);
        self.earliest = ctx.now + (pause - pause / 5);
        self.latest = ctx.now + (pause + pause / 5);
        self.failures += 1;
    }

    /// Shortens the backoff so that it ends by `deadline`.
    pub fn shorten_to(&mut self, deadline: Instant) {
        self.earliest = self.earliest.min(deadline);
        self.latest = self.latest.min(deadline);
    }

    /// Checks that an attempt made now is not too early.
    pub fn tries(&self, action: &str, ctx: &mut ClientContext<'_, '_>) {
        must!(
            ctx,
            self.earliest <= ctx.now,
            "sent {action} before its backoff or interval had elapsed"
        );
    }
}

/// Returns whether Kafka clients retry after this error.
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

/// Returns whether a consumer retries after this error, as the same member or from the same
/// position.
pub fn is_transient(error: ErrorCode) -> bool {
    passes(error) || error == ErrorCode::UnknownServerError
}

/// Returns whether the error requires a new coordinator lookup.
pub fn is_elsewhere(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable)
}

/// Returns whether the error requires a metadata refresh.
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
