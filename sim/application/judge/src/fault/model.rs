//! A valid fault: when it fires, and what it does.

use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;

use super::{CallPoint, InputState, RecordFault, When, Workload};
use crate::call::{Call, CallError, ErrorKind};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedFault {
    pub process: String,
    pub trigger: Trigger,
    pub effect: Effect,
    /// The error of a store or of a bulk request, if it is not the default of its kind.
    pub code: Option<&'static str>,
    /// It waits until its round has this many inputs, and until the fault before it has fired.
    pub after_inputs: usize,
    /// Whether no further input arrives until the application has recovered.
    pub is_last: bool,
    /// The number of matching calls that pass before it fires.
    pub after_calls: u64,
    /// It lets a few requests pass until an input is in this state.
    pub state: Option<InputState>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// No request: the round has enough inputs.
    Inputs,
    /// A request to Kafka.
    Request { api: Api, when: When, topic: Option<String>, partition: Option<i32> },
    /// A call to another dependency.
    Call { kind: CallKind, when: When, point: CallPoint },
    /// A commit that passes an input whose output is not written.
    EarlyCommit,
    /// A request to the schema registry, after it has handled some.
    Registry { after_requests: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallKind {
    /// The commit of the transaction that has the call.
    Commit,
    Statement,
    Http,
    Tcp,
}

/// Each effect except `Fail`, `Slow`, `Throttle` and `KafkaOutage` begins by holding the message at
/// which it fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Kill,
    Terminate,
    /// It lasts at least this long.
    Pause(Duration),
    LongPause,
    Join,
    RollingReplacement,
    ScaleOutAndIn,
    BrokerRestart {
        changes_addresses: bool,
    },
    StaleBroker(Duration),
    DelayedFailover(Duration),
    BrokerCrash,
    DatabaseCrash,
    Overtake,
    HoldOne,
    HoldAll,
    HoldAndKill(Duration),
    SlowResponse(Duration),
    /// During a period, each response is late by some latency.
    Slow {
        latency: Duration,
        period: Duration,
    },
    /// During a period, each response has a throttle time.
    Throttle {
        time: Duration,
        period: Duration,
    },
    Silence(Duration),
    KafkaSilence(Duration),
    KafkaOutage(Duration),
    Downtime(Duration),
    QuietPeriod(Duration),
    Fail(Failure, Extent),
    Workload(Workload),
    Records(RecordFault),
    Race,
    Lag(Duration),
    Upgrade,
    Rollback,
}

/// How a request or a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    Kafka(KafkaFailure),
    RegistryUnavailable,
    /// The connection of a call closes.
    Disconnect,
    Status(u16),
    /// An error of a store. For HTTP, a partial failure is the failure response of the route.
    Store(ErrorKind),
}

/// This leaves an application the time to recover from most single failures.
pub const RECURRENCE: Duration = Duration::from_secs(1);

/// How long a failure lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    Once,
    Attempts(u64),
    /// One request fails in each of this many periods of [`RECURRENCE`], and the others succeed.
    Recurring(u64),
    Period(Duration),
}

impl Trigger {
    pub const fn api(&self) -> Option<Api> {
        if let Trigger::Request { api, .. } = self { Some(*api) } else { None }
    }

    pub fn topic(&self) -> Option<&str> {
        if let Trigger::Request { topic, .. } = self { topic.as_deref() } else { None }
    }

    pub const fn call(&self) -> Option<&CallPoint> {
        if let Trigger::Call { point, .. } = self { Some(point) } else { None }
    }

    pub const fn when(&self) -> When {
        match self {
            Trigger::Request { when, .. } | Trigger::Call { when, .. } => *when,
            Trigger::EarlyCommit => When::EarlyCommit,
            Trigger::Inputs | Trigger::Registry { .. } => When::Before,
        }
    }

    /// Returns whether it holds a call or a Produce request.
    pub fn is_before_write(&self) -> bool {
        self.is_before() && (self.call().is_some() || self.api() == Some(Api::Produce))
    }

    pub fn is_before(&self) -> bool {
        self.when() == When::Before
    }
}

impl Effect {
    pub const fn failure(self) -> Option<Failure> {
        if let Effect::Fail(failure, _) = self { Some(failure) } else { None }
    }

    /// Returns the most messages that it holds or fails, or `None` if there is no limit.
    pub const fn max_messages(self) -> Option<u64> {
        match self {
            Effect::Kill
            | Effect::Terminate
            | Effect::Pause(_)
            | Effect::DatabaseCrash
            | Effect::LongPause
            | Effect::Join
            | Effect::BrokerCrash
            | Effect::BrokerRestart { .. }
            | Effect::StaleBroker(_)
            | Effect::DelayedFailover(_)
            | Effect::Overtake
            | Effect::HoldOne
            | Effect::SlowResponse(_)
            | Effect::Workload(_)
            | Effect::Records(_)
            | Effect::Race
            | Effect::Upgrade
            | Effect::Rollback
            | Effect::Downtime(_)
            | Effect::QuietPeriod(_)
            | Effect::Fail(_, Extent::Once | Extent::Recurring(_)) => Some(1),
            Effect::Fail(_, Extent::Attempts(count)) => Some(count),
            Effect::HoldAll
            | Effect::Slow { .. }
            | Effect::Throttle { .. }
            | Effect::Lag(_)
            | Effect::RollingReplacement
            | Effect::ScaleOutAndIn
            | Effect::HoldAndKill(_)
            | Effect::Silence(_)
            | Effect::KafkaSilence(_)
            | Effect::KafkaOutage(_)
            | Effect::Fail(_, Extent::Period(_)) => None,
        }
    }
}

impl Failure {
    pub const fn kind(self) -> Option<ErrorKind> {
        if let Failure::Store(kind) = self { Some(kind) } else { None }
    }

    /// Returns the failure that a client has seen, if it is one that a fault can cause.
    pub fn of(error: &CallError) -> Option<Failure> {
        match error {
            CallError::Status(status) => Some(Failure::Status(*status)),
            CallError::FailureResponse => Some(Failure::Store(ErrorKind::PartialBulk)),
            CallError::Store { kind, .. } => kind.map(Failure::Store),
            CallError::Disconnected => Some(Failure::Disconnect),
        }
    }
}

impl ParsedFault {
    /// Returns the kind of error with which a store responds.
    pub fn error_kind(&self) -> Option<ErrorKind> {
        self.effect.failure()?.kind()
    }

    /// Returns whether it can happen to a call on a real system.
    pub fn is_possible_at(&self, call: &Call) -> bool {
        let Trigger::Call { kind, .. } = self.trigger else { return false };
        !call.is_nested
            && self.error_kind().is_none_or(|error| match kind {
                CallKind::Commit => call.commit_can_fail_with(error),
                CallKind::Statement => call.can_fail_with(error),
                CallKind::Http | CallKind::Tcp => call.has_failure_response,
            })
    }
}

/// What a broker does with a request instead of the usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KafkaFailure {
    Error(ErrorCode),
    Close,
    FenceProducer,
    ExpireMember,
    Rebalance,
    MoveLeader,
    MoveCoordinator,
}

pub const OVERTAKEN_ERROR: ErrorCode = ErrorCode::NotEnoughReplicas;

impl ParsedFault {
    /// Returns the Kafka error that the application must receive for the fault to have its effect.
    pub fn error(&self) -> Option<ErrorCode> {
        if let Some(Failure::Kafka(KafkaFailure::Error(error))) = self.effect.failure() {
            return Some(error);
        }
        (self.effect == Effect::Overtake).then_some(OVERTAKEN_ERROR)
    }
}
