//! The faults of a trial.
//!
//! [`Fault`] is what files store, and `describe` words it. `parse` turns it into the trigger and
//! the effect of `model`.

mod action;
mod call;
mod class;
mod defect;
mod describe;
mod errors;
pub mod load;
mod model;
mod parse;
pub mod records;
mod settings;
mod state;
mod table;

use std::time::Duration;

use schemars::JsonSchema;
use seedlog::message::Api;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::VariantArray as _;

pub use self::call::{CallPoint, OtherHandler};
pub use self::class::Class;
pub use self::defect::{Defect, MAX_PADDED_BYTES};
pub use self::describe::describe_all;
pub use self::errors::{
    EPOCH_ERRORS, ITEM_ERRORS, REPLICATION_ERRORS, retriable_errors, temporary_statuses,
};
pub use self::load::Workload;
pub use self::model::{
    CallKind, Effect, Extent, Failure, KafkaFailure, OVERTAKEN_ERROR, ParsedFault, RECURRENCE,
    Trigger,
};
pub use self::parse::InvalidFault;
pub use self::records::RecordFault;
pub use self::state::{InputState, Written};
pub use self::table::Action;
use crate::call::{Operation, Protocol};

/// The requests that move records or offsets, the most promising first.
pub const DATA_APIS: [Api; 5] =
    [Api::OffsetCommit, Api::EndTxn, Api::Produce, Api::Fetch, Api::TxnOffsetCommit];
pub const OTHER_APIS: [Api; 11] = [
    Api::AddOffsetsToTxn,
    Api::AddPartitionsToTxn,
    Api::SyncGroup,
    Api::JoinGroup,
    Api::ConsumerGroupHeartbeat,
    Api::OffsetFetch,
    Api::InitProducerId,
    Api::Heartbeat,
    Api::ListOffsets,
    Api::FindCoordinator,
    Api::Metadata,
];
/// The requests that clients send when they get partitions, and some applications from a timer.
pub const LOOKUP_APIS: [Api; 2] = [Api::ListOffsets, Api::OffsetFetch];
/// Spring's error handlers make ten attempts, and begin again when the type of the error changes.
pub const ATTEMPTS: u64 = 30;
/// Longer than the retries of the clients that limit them by default, such as KafkaJS and Sarama.
const OUTAGE_SECONDS: u64 = 15;
/// Long enough for a client to refresh its metadata, and to use a new leader.
const FAILOVER_SECONDS: u64 = 3;
/// Longer than the usual time between two checkpoints.
const HOLD_SECONDS: u64 = 6;
/// Longer than the longest usual timeouts, such as the ten minutes of `connections.max.idle.ms`.
const LONG_SECONDS: u64 = 660;

/// The most by which `slow` delays a response, and its default.
pub const MAX_SLOW_MILLIS: u64 = 10_000;
const SLOW_MILLIS: u64 = 500;

/// The time between SIGTERM and SIGKILL in a deploy, which is the default of Kubernetes.
pub const DEPLOY_GRACE: Duration = Duration::from_secs(30);

/// One fault of a replay file. `sim test` writes these tables after a failure.
// Replay files store this, so fields can only be added.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(rename = "test.fault")]
pub struct Fault {
    /// The kind of fault. `sim describe --kind fault` lists them. A workload comes before the
    /// faults that happen under it.
    #[schemars(with = "String", extend("enum" = Action::VARIANTS))]
    pub action: Action,
    /// The process that gets it.
    pub process: String,
    /// Whether it fires before the request takes effect, after that, or at a commit that passes an
    /// input with an unacknowledged output [default: before].
    #[serde(default)]
    #[schemars(with = "String", extend("enum" = [When::Before, When::After, When::EarlyCommit]))]
    pub when: When,
    /// The request at which it fires, such as `Produce`, `OffsetCommit`, `SQL` or `COMMIT`. Most
    /// actions need one.
    #[serde(default, skip_serializing_if = "Target::is_none")]
    #[schemars(with = "String")]
    pub request: Target,
    /// The topic to which it applies.
    pub topic: Option<String>,
    /// The partition to which it applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<i32>,
    /// How many inputs of the round are sent first. A fault also waits for the one before it.
    #[serde(default)]
    pub after_inputs: usize,
    /// How many matching requests or calls pass first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_requests: Option<u64>,
    /// Whether no input follows until the application has recovered.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub last: bool,
    /// The number of requests that a repeated error, a partial failure or a race hits, or the
    /// number of malformed records. A rebalance, a lost connection or an HTTP error comes again
    /// each second, up to this many times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u64>,
    /// How long it lasts, or the time between SIGTERM and SIGKILL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds: Option<u64>,
    /// Whether it waits until the application has recovered from the faults before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_round: bool,
    /// The status with which an HTTP service fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// The call to a database or an API at which it fires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<CallPoint>,
    /// The store that crashes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// The state of an input that a kill waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<InputState>,
    /// The number of inputs in a backlog. With 0, a `downtime` leaves none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<usize>,
    /// The size to which records are padded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_bytes: Option<usize>,
    /// The number of partitions of each input topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i32>,
    /// Where a race stops another handler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other: Option<Box<OtherHandler>>,
    /// Whether the next step of an entity may go to another partition while a handler is delayed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overlaps_steps: bool,
    /// The error that Kafka, a store or a bulk request returns, such as NOT_COORDINATOR or 40P01.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// How late `hold` makes one message, or `slow` each response, or the time of `throttle`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub millis: Option<u64>,
    /// A value of the option `event-type`, or `default` for the other inputs. The fault waits until
    /// the application is idle, and then fires at a request for one such input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event_type: Option<String>,
}

/// The kind of request at which a fault fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// The fault needs no request.
    #[default]
    None,
    Kafka(Api),
    Registry,
    SqlCommit,
    SqlStatement,
    /// A statement of a store without SQL.
    Command,
    Http,
    Tcp,
}

impl Target {
    const CALLS: [Target; 5] =
        [Target::SqlCommit, Target::SqlStatement, Target::Command, Target::Http, Target::Tcp];

    pub fn name(self) -> &'static str {
        match self {
            Target::None => "none",
            Target::Kafka(api) => api.name(),
            Target::Registry => "SchemaRegistry",
            Target::SqlCommit => "COMMIT",
            Target::SqlStatement => "SQL",
            Target::Command => "COMMAND",
            Target::Http => "HTTP",
            Target::Tcp => "TCP",
        }
    }

    /// Returns the kind of request that sends a call.
    pub fn of(operation: &Operation) -> Target {
        let has_commands = operation.product().is_some_and(|product| !product.is_relational());
        match operation.protocol {
            Protocol::Http => Target::Http,
            Protocol::Tcp => Target::Tcp,
            Protocol::Store if has_commands => Target::Command,
            Protocol::Store => Target::SqlStatement,
        }
    }

    pub const fn is_none(&self) -> bool {
        matches!(self, Target::None)
    }

    pub const fn api(self) -> Option<Api> {
        if let Target::Kafka(api) = self { Some(api) } else { None }
    }
}

impl From<Api> for Target {
    fn from(api: Api) -> Target {
        Target::Kafka(api)
    }
}

impl PartialEq<Api> for Target {
    fn eq(&self, api: &Api) -> bool {
        self.api() == Some(*api)
    }
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Target, D::Error> {
        let name = String::deserialize(from)?;
        let apis = DATA_APIS.into_iter().chain(OTHER_APIS).map(Target::Kafka);
        let found = apis
            .chain([Api::OffsetForLeaderEpoch.into(), Target::None, Target::Registry])
            .chain(Target::CALLS)
            .find(|target| target.name() == name);
        found.ok_or_else(|| {
            serde::de::Error::custom(format!("no fault can fire at {name:?} requests"))
        })
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// Before the request takes effect.
    #[default]
    Before,
    /// After it has taken effect, and before the application has the response.
    After,
    /// After a commit that passes an input whose output is not written.
    EarlyCommit,
}

impl Fault {
    /// The `event_type` of the inputs that have none.
    pub const DEFAULT_TYPE: &str = "default";

    /// Returns whether it leaves the application or the cluster changed.
    pub fn affects_later_rounds(&self) -> bool {
        self.action.adds_instance()
            || self.action.changes_version()
            || self.action.is_setting()
            || self.action == Action::SkewedKeys
            || self.partitions.is_some()
    }

    pub fn new(action: Action, process: &str, when: When, request: impl Into<Target>) -> Fault {
        Fault {
            action,
            process: process.into(),
            when,
            request: request.into(),
            topic: None,
            partition: None,
            after_inputs: 0,
            after_requests: None,
            last: false,
            attempts: action.properties().attempts,
            seconds: action.properties().seconds,
            new_round: false,
            status: None,
            call: None,
            store: None,
            state: None,
            inputs: None,
            record_bytes: None,
            partitions: None,
            other: None,
            overlaps_steps: false,
            error: None,
            millis: None,
            event_type: None,
        }
    }

    /// Returns a fault that fires as soon as its round has `after_inputs`.
    pub fn without_request(action: Action, process: &str) -> Fault {
        Fault::new(action, process, When::Before, Target::None)
    }

    /// Returns whether two faults fire at the same requests, which one line of code has sent.
    pub fn has_same_site(&self, other: &Fault) -> bool {
        self.process == other.process
            && self.request == other.request
            && self.topic == other.topic
            && self.call == other.call
            && self.event_type == other.event_type
    }

    /// Returns the delay of the other handler in a race.
    pub fn of_other_handler(&self) -> Option<Fault> {
        let OtherHandler { process, request, call } = self.other.as_deref()?;
        let fault = Fault::new(Action::Race, process, When::Before, *request);
        Some(Fault { call: Some(call.clone()), ..fault })
    }

    /// Returns how long an outage or a delay lasts.
    pub fn duration(&self) -> Duration {
        let seconds = self.seconds.or(self.action.properties().seconds);
        Duration::from_secs(seconds.unwrap_or(OUTAGE_SECONDS))
    }

    /// Returns the `millis` of `slow` or `throttle`, or of a `hold` that has them.
    pub fn latency(&self) -> Duration {
        Duration::from_millis(self.millis.unwrap_or(SLOW_MILLIS))
    }

    /// Returns the time between SIGTERM and SIGKILL, unless it is that of the supervisor.
    pub fn grace(&self) -> Option<Duration> {
        self.seconds.map(Duration::from_secs).or(self.request.is_none().then_some(DEPLOY_GRACE))
    }

    /// Returns whether `attempts` makes it come again each second.
    pub const fn can_recur(&self) -> bool {
        use Action::*;
        matches!(self.action, Rebalance | LoseResponse | Disconnect | HttpError)
    }

    pub fn is_recurring(&self) -> bool {
        self.can_recur() && self.attempts > Some(1)
    }

    pub fn is_flood(&self) -> bool {
        self.action == Action::MalformedRecord && self.attempts.is_some()
    }

    /// Returns whether it lasts a minute or more.
    pub fn is_long(&self) -> bool {
        self.action.has_length() && self.duration() >= Duration::from_secs(60)
    }

    /// Returns whether Kafka or another dependency is unavailable for its duration.
    pub fn is_outage(&self) -> bool {
        self.action == Action::RegistryOutage || self.action.is_skipped_by(Action::Outage)
    }

    /// Returns the short form of a long fault, if it has one.
    pub fn shortened(&self) -> Option<Fault> {
        let action = match (self.action, self.request) {
            (Action::LongOutage, Target::Registry) => Action::RegistryOutage,
            (Action::LongOutage, _) => Action::Outage,
            (Action::KafkaOutage, _) => Action::KafkaOutage,
            (Action::SlowCall, _) => Action::SlowResponse,
            (Action::Downtime, _) => Action::Kill,
            _ => return None,
        };
        let seconds = action.properties().seconds.and(Some(OUTAGE_SECONDS));
        self.is_long().then(|| Fault { action, seconds, ..self.clone() })
    }

    /// Returns whether it fires at a lookup after the start, which no input brings about.
    pub fn awaits_lookup(&self) -> bool {
        self.after_inputs > 1 && LOOKUP_APIS.iter().any(|api| self.request == *api)
    }

    /// Returns whether a correct application never meets it.
    pub fn is_optional(&self) -> bool {
        self.when == When::EarlyCommit
    }
}

/// Returns a race, or else the first fault that is not load, or else the first.
pub fn main_fault(faults: &[Fault]) -> Option<&Fault> {
    let race = faults.iter().find(|fault| fault.action == Action::Race);
    race.or(faults.iter().find(|fault| fault.action.class() != Class::Load)).or(faults.first())
}
