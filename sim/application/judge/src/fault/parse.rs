//! Decides which fields of a fault go together, and what they mean.

use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog_catalog::stores::store_named;

use super::Action::{self, *};
use super::action::record_actions;
use super::{
    ATTEMPTS, CallKind, Effect, Extent, Failure, Fault, KafkaFailure, MAX_SLOW_MILLIS, ParsedFault,
    RecordFault, Target, Trigger, When, Workload, retriable_errors,
};
use crate::call::ErrorKind;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFault {
    #[error("test.fault: there is no process {0:?}")]
    Process(String),
    #[error(
        "test.fault: this action cannot fire at the request {:?}; change action ({}), when or \
         request",
        .request.name(),
        .action.name()
    )]
    Combination { action: Action, request: Target },
    #[error("test.fault: {} follows the effect of a call; set when = \"after\"", .action.name())]
    OnlyAfter { action: Action },
    #[error(
        "test.fault: the requests COMMIT, SQL, COMMAND, HTTP and TCP need a call, and no other has \
         one"
    )]
    Call,
    #[error("test.fault: database-crash needs the name of a store, and no other action has one")]
    Store,
    #[error("test.fault: status must be 400 to 599, and applies to http-error and outage at HTTP")]
    Status,
    #[error("test.fault: partition must be 0 or more, and applies to Produce, Fetch and lag")]
    Partition,
    #[error("test.fault: attempts must be 1 to 10000")]
    Attempts,
    #[error("test.fault: seconds must be 1 to 3600")]
    Seconds,
    #[error("test.fault: state applies only to the action kill; remove it")]
    State,
    #[error("test.fault: other and overlaps-steps apply only to the action race; remove them")]
    Other,
    #[error(
        "test.fault: millis must be 1 to 600000 for hold, and 1 to 10000 for slow and throttle"
    )]
    Millis,
    #[error(
        "test.fault: error applies only to retriable-error and outage at a request to Kafka, and \
         to an error of a store or of a bulk request"
    )]
    UnusedError,
    #[error("test.fault: {server} does not return {name:?} at that moment; set error to {known}")]
    UnknownError { server: String, name: String, known: String },
    #[error("test.fault: lag needs a topic")]
    Topic,
    #[error("test.fault: {key} must be {min} to {max}")]
    Range { key: &'static str, min: usize, max: usize },
}

const MAX_HOLD_MILLIS: u64 = 600_000;

impl Fault {
    pub fn parse(&self) -> Result<ParsedFault, InvalidFault> {
        self.check_values()?;
        let error = self.chosen_error()?;
        self.of_other_handler().map(|other| other.parse()).transpose()?;
        let trigger = self.trigger()?;
        let effect = match &trigger {
            Trigger::Inputs => self.effect_without_request()?,
            Trigger::Request { .. } | Trigger::EarlyCommit => self.effect_at_request(error),
            Trigger::Call { kind, .. } => self.effect_at_call(*kind),
            Trigger::Registry { .. } if self.action == Silence => {
                Some(Effect::Silence(self.duration()))
            }
            Trigger::Registry { .. } => matches!(self.action, RegistryOutage | LongOutage)
                .then(|| Effect::Fail(Failure::RegistryUnavailable, self.extent())),
        };
        if effect.is_none()
            && let Trigger::Call { kind, when: When::Before, .. } = &trigger
            && (Fault { when: When::After, ..self.clone() }).effect_at_call(*kind).is_some()
        {
            return Err(InvalidFault::OnlyAfter { action: self.action });
        }
        let invalid = InvalidFault::Combination { action: self.action, request: self.request };
        Ok(ParsedFault {
            process: self.process.clone(),
            trigger,
            effect: effect.ok_or(invalid)?,
            code: self.chosen_code()?,
            after_inputs: self.after_inputs,
            is_last: self.last,
            after_calls: self.call.as_ref().and(self.after_requests).unwrap_or(0),
            state: self.state,
        })
    }

    fn check_values(&self) -> Result<(), InvalidFault> {
        let has_partitions =
            self.action == Lag || matches!(self.request.api(), Some(Api::Produce | Api::Fetch));
        let is_status_valid = match self.status {
            Some(400..600) => {
                self.request == Target::Http
                    && matches!(self.action, HttpError | Outage | LongOutage)
            }
            Some(_) => false,
            None => self.action != HttpError,
        };
        let max_millis = if self.action == Hold { MAX_HOLD_MILLIS } else { MAX_SLOW_MILLIS };
        let are_millis_valid = self.millis.is_none_or(|millis| {
            matches!(self.action, Hold | Slow | Throttle) && (1..=max_millis).contains(&millis)
        });
        if !are_millis_valid {
            Err(InvalidFault::Millis)
        } else if self.call.is_some() && !is_status_valid {
            Err(InvalidFault::Status)
        } else if self.partition.is_some_and(|index| index < 0 || !has_partitions) {
            Err(InvalidFault::Partition)
        } else if self.attempts.is_some_and(|attempts| !(1..=10_000).contains(&attempts)) {
            Err(InvalidFault::Attempts)
        } else if self.seconds.is_some_and(|seconds| !(1..=3_600).contains(&seconds)) {
            Err(InvalidFault::Seconds)
        } else if self.state.is_some() && self.action != Kill {
            Err(InvalidFault::State)
        } else if (self.other.is_some() || self.overlaps_steps) && self.action != Race {
            Err(InvalidFault::Other)
        } else if self.topic.is_none() && self.action == Lag {
            Err(InvalidFault::Topic)
        } else if self.store.as_deref().and_then(store_named).is_some()
            != (self.action == DatabaseCrash)
        {
            Err(InvalidFault::Store)
        } else {
            Ok(())
        }
    }

    fn chosen_error(&self) -> Result<Option<ErrorCode>, InvalidFault> {
        let Some(name) = self.error.as_ref().filter(|_| self.call.is_none()) else {
            return Ok(None);
        };
        let api = self.request.api().filter(|_| matches!(self.action, RetriableError | Outage));
        let errors = api.map(|api| retriable_errors(api, self.when)).unwrap_or_default();
        if let Some(error) = errors.iter().find(|error| error.name().eq_ignore_ascii_case(name)) {
            return Ok(Some(*error));
        } else if errors.is_empty() {
            return Err(InvalidFault::UnusedError);
        }
        let known = Vec::from_iter(errors.iter().map(|error| error.name())).join(" or ");
        Err(InvalidFault::UnknownError { server: "Kafka".into(), name: name.clone(), known })
    }

    fn chosen_code(&self) -> Result<Option<&'static str>, InvalidFault> {
        let Some((name, point)) = self.error.as_ref().zip(self.call.as_ref()) else {
            return Ok(None);
        };
        let codes = self.call_errors();
        if let Some(code) = codes.iter().find(|code| code.eq_ignore_ascii_case(name)) {
            return Ok(Some(code));
        } else if codes.is_empty() {
            return Err(InvalidFault::UnusedError);
        }
        let server = point.dependency.clone();
        Err(InvalidFault::UnknownError { server, name: name.clone(), known: codes.join(" or ") })
    }

    fn slow(&self) -> Option<Effect> {
        let effect = Effect::Slow { latency: self.latency(), period: self.duration() };
        (self.when == When::After).then_some(effect)
    }

    fn trigger(&self) -> Result<Trigger, InvalidFault> {
        let when = self.when;
        match self.request {
            Target::None | Target::Kafka(_) | Target::Registry if self.call.is_some() => {
                Err(InvalidFault::Call)
            }
            Target::None => Ok(Trigger::Inputs),
            Target::Kafka(_) if when == When::EarlyCommit => Ok(Trigger::EarlyCommit),
            Target::Kafka(api) => Ok(Trigger::Request {
                api,
                when,
                topic: self.topic.clone(),
                partition: self.partition,
            }),
            Target::Registry => {
                Ok(Trigger::Registry { after_requests: self.after_requests.unwrap_or(0) })
            }
            Target::SqlCommit => self.call_trigger(CallKind::Commit),
            Target::SqlStatement | Target::Command => self.call_trigger(CallKind::Statement),
            Target::Http => self.call_trigger(CallKind::Http),
            Target::Tcp => self.call_trigger(CallKind::Tcp),
        }
    }

    fn call_trigger(&self, kind: CallKind) -> Result<Trigger, InvalidFault> {
        let point = self.call.clone().ok_or(InvalidFault::Call)?;
        Ok(Trigger::Call { kind, when: self.when, point })
    }

    fn extent(&self) -> Extent {
        let properties = self.action.properties();
        if self.is_recurring() {
            Extent::Recurring(self.attempts.unwrap_or(1))
        } else if properties.attempts.is_some()
            || (self.action == PartialFailure && self.attempts.is_some())
        {
            Extent::Attempts(self.attempts.unwrap_or(ATTEMPTS))
        } else if properties.seconds.is_some() {
            Extent::Period(self.duration())
        } else {
            Extent::Once
        }
    }

    fn pause(&self) -> Effect {
        Effect::Pause(Duration::from_secs(self.seconds.unwrap_or(0)))
    }

    fn effect_without_request(&self) -> Result<Option<Effect>, InvalidFault> {
        Ok(match (self.action, self.when) {
            (_, When::EarlyCommit) => None,
            (SteadyInput | Backlog, _) => Some(Effect::Workload(Workload::parse(self)?)),
            (record_actions!(), _) => Some(Effect::Records(RecordFault::parse(self)?)),
            (Kill, _) => Some(Effect::Kill),
            (Terminate, _) => Some(Effect::Terminate),
            (RollingReplacement, _) => Some(Effect::RollingReplacement),
            (ScaleOutAndIn, _) => Some(Effect::ScaleOutAndIn),
            (BrokerRestart | NewAddress, _) => {
                Some(Effect::BrokerRestart { changes_addresses: self.action == NewAddress })
            }
            (DatabaseCrash, _) => Some(Effect::DatabaseCrash),
            (Join, _) => Some(Effect::Join),
            (Lag, _) => Some(Effect::Lag(self.duration())),
            (Upgrade, _) => Some(Effect::Upgrade),
            (Rollback, _) => Some(Effect::Rollback),
            _ => None,
        })
    }

    fn effect_at_request(&self, error: Option<ErrorCode>) -> Option<Effect> {
        let api = self.request.api()?;
        let is_before = self.when == When::Before;
        let is_before_produce = is_before && api == Api::Produce;
        let has_rule = self.when != When::EarlyCommit;
        // A request that only reads has no effect to come before.
        let is_distinct = !(is_before && is_read(api));
        match self.action {
            Kill => is_distinct.then_some(Effect::Kill),
            Terminate => is_distinct.then_some(Effect::Terminate),
            Pause => is_distinct.then_some(self.pause()),
            LongPause => is_distinct.then_some(Effect::LongPause),
            BrokerCrash => is_distinct.then_some(Effect::BrokerCrash),
            StaleBroker => {
                (has_rule && is_distinct).then_some(Effect::StaleBroker(self.duration()))
            }
            Throttle => (self.when == When::After && matches!(api, Api::Produce | Api::Fetch))
                .then_some(Effect::Throttle { time: self.latency(), period: self.duration() }),
            Lag => (self.when == When::After && api == Api::Fetch)
                .then_some(Effect::Lag(self.duration())),
            Join => (!is_before && api == Api::Fetch).then_some(Effect::Join),
            Hold => (is_before || (has_rule && self.millis.is_some())).then_some(Effect::HoldOne),
            Slow => self.slow(),
            RollingReplacement => is_before_produce.then_some(Effect::RollingReplacement),
            ScaleOutAndIn => is_before_produce.then_some(Effect::ScaleOutAndIn),
            DelayedFailover => {
                (has_rule && self.topic.is_some() && matches!(api, Api::Produce | Api::Fetch))
                    .then_some(Effect::DelayedFailover(self.duration()))
            }
            HoldAll | SlowBroker => is_before_produce.then_some(Effect::HoldAll),
            HoldAndKill => is_before_produce.then_some(Effect::HoldAndKill(self.duration())),
            Overtake => is_before_produce.then_some(Effect::Overtake),
            Silence => is_before_produce.then_some(Effect::Silence(self.duration())),
            KafkaSilence => has_rule.then_some(Effect::KafkaSilence(self.duration())),
            KafkaOutage => has_rule.then_some(Effect::KafkaOutage(self.duration())),
            DatabaseCrash => has_rule.then_some(Effect::DatabaseCrash),
            Downtime => has_rule.then_some(Effect::Downtime(self.duration())),
            QuietPeriod => has_rule.then_some(Effect::QuietPeriod(self.duration())),
            LoseResponse | LongOutage | RetriableError | ServerError | FatalError
            | RepeatedError | Outage | Fence | Rebalance | Failover => {
                let failure = if is_before {
                    failure_before(self.action, api)
                } else {
                    failure_after(self.action, api)
                };
                let failure = failure.map(|usual| error.map_or(usual, KafkaFailure::Error));
                Some(Effect::Fail(Failure::Kafka(failure?), self.extent()))
            }
            RegistryOutage
            | SerializationFailure
            | HttpError
            | Disconnect
            | SlowResponse
            | ReadOnly
            | ReplacedPrimary
            | LockTimeout
            | UnknownCommit
            | PartialFailure
            | SlowCall
            | BrokerRestart
            | NewAddress
            | SteadyInput
            | Backlog
            | Race
            | Upgrade
            | Rollback
            | record_actions!() => None,
        }
    }

    fn store_error(&self, kind: CallKind, error: ErrorKind) -> Option<Effect> {
        let is_possible = match kind {
            CallKind::Statement => true,
            CallKind::Commit => error != ErrorKind::PartialBulk,
            CallKind::Http => error == ErrorKind::PartialBulk,
            CallKind::Tcp => false,
        };
        let when = if error == ErrorKind::UnknownCommit { When::After } else { When::Before };
        (is_possible && self.when == when)
            .then(|| Effect::Fail(Failure::Store(error), self.extent()))
    }

    pub(super) fn effect_at_call(&self, kind: CallKind) -> Option<Effect> {
        let is_before = match self.when {
            When::Before => true,
            When::After => false,
            When::EarlyCommit => return None,
        };
        let fail = |failure| Effect::Fail(failure, self.extent());
        match self.action {
            Kill => Some(Effect::Kill),
            Terminate => Some(Effect::Terminate),
            Pause => Some(self.pause()),
            Race => Some(Effect::Race),
            Slow => self.slow(),
            Hold => is_before.then_some(Effect::HoldOne),
            RollingReplacement => is_before.then_some(Effect::RollingReplacement),
            ScaleOutAndIn => is_before.then_some(Effect::ScaleOutAndIn),
            HoldAll => is_before.then_some(Effect::HoldAll),
            HoldAndKill => is_before.then_some(Effect::HoldAndKill(self.duration())),
            Silence => is_before.then_some(Effect::Silence(self.duration())),
            Downtime => Some(Effect::Downtime(self.duration())),
            QuietPeriod => Some(Effect::QuietPeriod(self.duration())),
            SlowResponse | SlowCall => {
                (!is_before).then_some(Effect::SlowResponse(self.duration()))
            }
            LoseResponse => (!is_before).then_some(fail(Failure::Disconnect)),
            HttpError => self.status.map(Failure::Status).map(fail),
            Disconnect | Outage | LongOutage => {
                is_before.then_some(fail(self.status.map_or(Failure::Disconnect, Failure::Status)))
            }
            SerializationFailure | RepeatedError => self.store_error(kind, ErrorKind::Conflict),
            LockTimeout => self.store_error(kind, ErrorKind::LockTimeout),
            ReadOnly => self.store_error(kind, ErrorKind::ReadOnly),
            ReplacedPrimary => self.store_error(kind, ErrorKind::PrimaryReplaced),
            UnknownCommit => self.store_error(kind, ErrorKind::UnknownCommit),
            PartialFailure => self.store_error(kind, ErrorKind::PartialBulk),
            DatabaseCrash => Some(Effect::DatabaseCrash),
            FatalError
            | ServerError
            | BrokerCrash
            | Overtake
            | Rebalance
            | RetriableError
            | Join
            | Failover
            | SlowBroker
            | LongPause
            | Fence
            | RegistryOutage
            | KafkaOutage
            | KafkaSilence
            | BrokerRestart
            | NewAddress
            | StaleBroker
            | Throttle
            | DelayedFailover
            | SteadyInput
            | Backlog
            | Lag
            | Upgrade
            | Rollback
            | record_actions!() => None,
        }
    }
}

const fn is_lookup(api: Api) -> bool {
    matches!(api, Api::Metadata | Api::FindCoordinator)
}

const fn is_read(api: Api) -> bool {
    is_lookup(api)
        || matches!(
            api,
            Api::Fetch | Api::ListOffsets | Api::OffsetFetch | Api::OffsetForLeaderEpoch
        )
}

/// Returns how the cluster fails a request before it takes effect.
fn failure_before(action: Action, api: Api) -> Option<KafkaFailure> {
    use KafkaFailure::Error;
    let is_for_leader =
        matches!(api, Api::Produce | Api::Fetch | Api::ListOffsets | Api::OffsetForLeaderEpoch);
    let is_commit = matches!(api, Api::OffsetCommit | Api::TxnOffsetCommit);
    Some(match (action, api) {
        (RetriableError | Outage | LongOutage, Api::Produce) => Error(ErrorCode::NotEnoughReplicas),
        (Outage, Api::ListOffsets) => Error(ErrorCode::NotLeaderOrFollower),
        (RetriableError, Api::Metadata) => Error(ErrorCode::LeaderNotAvailable),
        (RetriableError, _) if is_for_leader => Error(ErrorCode::NotLeaderOrFollower),
        (RetriableError, _) | (Outage | LongOutage, Api::OffsetCommit | Api::EndTxn) => {
            Error(ErrorCode::CoordinatorNotAvailable)
        }
        (ServerError | RepeatedError, Api::Produce)
        | (ServerError, Api::Fetch | Api::ListOffsets | Api::OffsetFetch | Api::OffsetCommit) => {
            Error(ErrorCode::UnknownServerError)
        }
        (FatalError, Api::Produce | Api::Fetch) => Error(ErrorCode::TopicAuthorizationFailed),
        (FatalError, Api::EndTxn | Api::AddOffsetsToTxn) | (Fence, Api::TxnOffsetCommit) => {
            KafkaFailure::FenceProducer
        }
        (FatalError, Api::Heartbeat | Api::ConsumerGroupHeartbeat) => KafkaFailure::ExpireMember,
        (FatalError, _) if is_commit => KafkaFailure::ExpireMember,
        (Rebalance, _) if is_commit => KafkaFailure::Rebalance,
        (Failover, _) if is_for_leader => KafkaFailure::MoveLeader,
        (Failover, _) if !is_lookup(api) && api != Api::InitProducerId => {
            KafkaFailure::MoveCoordinator
        }
        _ => return None,
    })
}

/// Returns how the cluster fails a request that has taken effect.
const fn failure_after(action: Action, api: Api) -> Option<KafkaFailure> {
    Some(match (action, api) {
        (LoseResponse, _) => KafkaFailure::Close,
        (RetriableError, Api::Produce) => KafkaFailure::Error(ErrorCode::RequestTimedOut),
        (RetriableError, Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn) => {
            KafkaFailure::Error(ErrorCode::NotCoordinator)
        }
        _ => return None,
    })
}
