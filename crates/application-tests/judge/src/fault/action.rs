//! The kinds of fault that files and `--skip` name, and their properties.

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use super::{ATTEMPTS, FAILOVER_SECONDS, HOLD_SECONDS, LONG_SECONDS, OUTAGE_SECONDS};

/// The order is that of the search.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Deserialize,
    Serialize,
    IntoStaticStr,
    VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Action {
    Kill,
    FatalError,
    /// An error that clients do not retry, and after which they keep working.
    ServerError,
    LoseResponse,
    /// A pause that outlasts the session, and the transaction only if its timeout is shorter.
    Pause,
    BrokerCrash,
    Terminate,
    /// A retriable error for a request that has later ones behind it.
    Overtake,
    Rebalance,
    RetriableError,
    Join,
    Failover,
    Hold,
    HoldAll,
    /// The Produce requests for the leader of one partition are delayed.
    SlowBroker,
    /// A server error or a conflict in a store for many requests in a row.
    RepeatedError,
    /// A retriable error for every request during some seconds.
    Outage,
    /// A pause that outlasts the session and the transaction.
    LongPause,
    /// The producer is fenced while the instance keeps its partitions.
    Fence,
    /// All Produce requests are delayed for some seconds, and the instance is then killed.
    HoldAndKill,
    RegistryOutage,
    /// A serialization failure, a deadlock or a write conflict, whichever the store has.
    SerializationFailure,
    LockTimeout,
    /// A commit takes effect, and the store responds that it may not have.
    UnknownCommit,
    /// One item of a bulk write fails, or a route sends its failure response.
    PartialFailure,
    HttpError,
    /// The connection closes before a call takes effect.
    Disconnect,
    /// A call takes effect, and its response comes some seconds later.
    SlowResponse,
    /// A database refuses writes for some seconds, as after a failover.
    ReadOnly,
    /// A store responds for some seconds that it is not the primary, or not ready.
    ReplacedPrimary,
    /// The server of a store is killed, and recovers.
    DatabaseCrash,
    /// An outage of the Produce path, a dependency or the schema registry that lasts minutes.
    LongOutage,
    /// Every connection to Kafka closes, and so does every new one.
    KafkaOutage,
    /// Requests get no response and have no effect. Their connections close only at the end.
    Silence,
    /// The same for all requests to Kafka.
    KafkaSilence,
    /// A call takes effect, and its response comes after `max.poll.interval.ms`.
    SlowCall,
    /// A kill after which the restart takes minutes.
    Downtime,
    /// No input arrives until the idle connections have been closed.
    QuietPeriod,
    /// The leader of a partition moves while a request to it is delayed.
    DelayedFailover,
    /// A new instance starts for each running one, which then gets SIGTERM.
    RollingReplacement,
    /// Another instance takes partitions in a slow rebalance, and gives them back at its SIGTERM.
    ScaleOutAndIn,
    /// One broker after another shuts down in a controlled way, and starts again.
    BrokerRestart,
    /// Inputs arrive without a gap.
    SteadyInput,
    /// Many inputs are waiting at once.
    Backlog,
    LargeBatches,
    Compression,
    EmptyHeader,
    CommittedTransactions,
    MalformedRecord,
    EmptyRecord,
    NullRecord,
    LargeRecord,
    AddPartitions,
    ExpireOffsets,
    CompactedInput,
    AbortedTransactions,
    /// The producer of an input sends it twice.
    RepeatedInput,
    /// Retention deletes the records at the stored position while the application is down.
    Retention,
    /// Inputs arrive while the application is down, and their leaders then move.
    ElectionInBacklog,
    /// A handler is delayed between two of its requests while the other handlers run.
    Race,
    /// The records of one topic or partition arrive after those of the others.
    Lag,
    /// From now on, instances start with the command of `upgrade`.
    Upgrade,
    /// From now on, they start with their usual command again.
    Rollback,
    /// For some time, each response to one kind of request, or of one dependency, is late.
    Slow,
    /// Each input has a batch of its own.
    SmallBatches,
    /// The inputs have many unknown headers, and some of those have the same name.
    RepeatedHeaders,
    /// All keys are in one partition.
    SkewedKeys,
}

/// A pattern for the actions that `records` defines.
macro_rules! record_actions {
    () => {
        Action::LargeBatches
            | Action::Compression
            | Action::EmptyHeader
            | Action::CommittedTransactions
            | Action::MalformedRecord
            | Action::EmptyRecord
            | Action::NullRecord
            | Action::LargeRecord
            | Action::AddPartitions
            | Action::ExpireOffsets
            | Action::CompactedInput
            | Action::AbortedTransactions
            | Action::RepeatedInput
            | Action::Retention
            | Action::ElectionInBacklog
            | Action::SmallBatches
            | Action::RepeatedHeaders
            | Action::SkewedKeys
    };
}
pub(super) use record_actions;

/// What a fault disturbs, beyond the request at which it fires.
#[derive(Clone, Copy)]
enum Impact {
    None,
    Kills,
    Terminates,
    Pauses,
    AddsInstance,
    /// It starts an instance next to the others, and then terminates it.
    Scales,
    MovesLeaders,
    DelaysOutput,
}

pub(super) struct Properties {
    impact: Impact,
    /// How long it lasts in a plan, in seconds or in requests.
    pub seconds: Option<u64>,
    pub attempts: Option<u64>,
    /// The more general actions whose `--skip` also applies to it.
    variant_of: &'static [Action],
}

impl Properties {
    const fn new(impact: Impact) -> Properties {
        Properties { impact, seconds: None, attempts: None, variant_of: &[] }
    }

    const fn long(impact: Impact) -> Properties {
        Properties::new(impact).seconds(LONG_SECONDS)
    }

    const fn seconds(self, seconds: u64) -> Properties {
        Properties { seconds: Some(seconds), ..self }
    }

    const fn attempts(self, attempts: u64) -> Properties {
        Properties { attempts: Some(attempts), ..self }
    }

    const fn variant_of(self, actions: &'static [Action]) -> Properties {
        Properties { variant_of: actions, ..self }
    }
}

impl Action {
    pub(super) const fn properties(self) -> Properties {
        use Action::*;
        match self {
            Kill => Properties::new(Impact::Kills),
            HoldAndKill => Properties::new(Impact::Kills).seconds(HOLD_SECONDS).variant_of(&[Kill]),
            Terminate => Properties::new(Impact::Terminates),
            Pause | LongPause => Properties::new(Impact::Pauses),
            Join => Properties::new(Impact::AddsInstance),
            RollingReplacement => {
                Properties::new(Impact::AddsInstance).variant_of(&[Terminate, Join])
            }
            ScaleOutAndIn => Properties::new(Impact::Scales).variant_of(&[Terminate, Join]),
            BrokerRestart => Properties::new(Impact::MovesLeaders).variant_of(&[Failover]),
            DelayedFailover => Properties::new(Impact::MovesLeaders)
                .seconds(FAILOVER_SECONDS)
                .variant_of(&[Failover]),
            AddPartitions => Properties::long(Impact::None),
            ExpireOffsets | Retention => Properties::new(Impact::Terminates),
            ElectionInBacklog => {
                Properties::new(Impact::MovesLeaders).variant_of(&[Terminate, Failover, Backlog])
            }
            Race => Properties::new(Impact::None),
            Lag => Properties::new(Impact::None).seconds(HOLD_SECONDS),
            Upgrade => Properties::new(Impact::None),
            Rollback => Properties::new(Impact::None).variant_of(&[Upgrade]),
            SteadyInput
            | Backlog
            | LargeBatches
            | Compression
            | EmptyHeader
            | CommittedTransactions
            | MalformedRecord
            | EmptyRecord
            | NullRecord
            | LargeRecord
            | CompactedInput
            | AbortedTransactions
            | RepeatedInput
            | SmallBatches
            | RepeatedHeaders
            | SkewedKeys => Properties::new(Impact::None),
            Slow => {
                Properties::new(Impact::None).seconds(OUTAGE_SECONDS).variant_of(&[SlowResponse])
            }
            BrokerCrash | Failover => Properties::new(Impact::MovesLeaders),
            Hold | HoldAll | SlowBroker => Properties::new(Impact::DelaysOutput),
            Outage => Properties::new(Impact::DelaysOutput).seconds(OUTAGE_SECONDS),
            LockTimeout => Properties::new(Impact::None).variant_of(&[SerializationFailure]),
            UnknownCommit => Properties::new(Impact::None).variant_of(&[LoseResponse]),
            ReadOnly | ReplacedPrimary => {
                Properties::new(Impact::DelaysOutput).seconds(OUTAGE_SECONDS).variant_of(&[Outage])
            }
            RegistryOutage | SlowResponse => Properties::new(Impact::None).seconds(OUTAGE_SECONDS),
            LongOutage | Silence => Properties::long(Impact::DelaysOutput).variant_of(&[Outage]),
            KafkaOutage => Properties::long(Impact::None).variant_of(&[LongOutage, Outage]),
            KafkaSilence => Properties::long(Impact::None).variant_of(&[Silence, Outage]),
            SlowCall => Properties::long(Impact::None).variant_of(&[SlowResponse]),
            Downtime => Properties::long(Impact::Kills).variant_of(&[Kill]),
            QuietPeriod => Properties::long(Impact::None),
            RepeatedError => Properties::new(Impact::None).attempts(ATTEMPTS),
            FatalError | ServerError | LoseResponse | Overtake | Rebalance | RetriableError
            | Fence | SerializationFailure | HttpError | Disconnect | PartialFailure
            | DatabaseCrash => Properties::new(Impact::None),
        }
    }

    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns whether `--skip` with an action leaves this one out.
    pub fn is_skipped_by(self, skipped: Action) -> bool {
        self == skipped || self.properties().variant_of.contains(&skipped)
    }

    /// Returns whether it lasts for the `seconds` of its fault.
    pub const fn has_length(self) -> bool {
        self.properties().seconds.is_some()
    }

    pub const fn kills(self) -> bool {
        matches!(self.properties().impact, Impact::Kills)
    }

    pub const fn is_pause(self) -> bool {
        matches!(self.properties().impact, Impact::Pauses)
    }

    /// Returns whether an instance with a further `{instance}` runs afterward.
    pub const fn adds_instance(self) -> bool {
        matches!(self.properties().impact, Impact::Pauses | Impact::AddsInstance)
    }

    /// Returns whether more instances run afterward than before.
    pub const fn leaves_extra_instance(self) -> bool {
        self.adds_instance() && !matches!(self, Action::RollingReplacement)
    }

    /// Returns whether one more instance runs at any time.
    pub const fn needs_second_instance(self) -> bool {
        self.adds_instance() || matches!(self.properties().impact, Impact::Scales)
    }

    /// Returns whether it starts and stops instances or brokers in several steps.
    pub const fn is_rollout(self) -> bool {
        matches!(self, Action::RollingReplacement | Action::ScaleOutAndIn | Action::BrokerRestart)
    }

    /// Returns whether it decides how many inputs arrive, and when.
    pub const fn is_workload(self) -> bool {
        matches!(self, Action::SteadyInput | Action::Backlog)
    }

    /// Returns whether it changes how the batches of inputs are encoded.
    pub const fn changes_batches(self) -> bool {
        use Action::*;
        matches!(
            self,
            LargeBatches
                | SmallBatches
                | Compression
                | EmptyHeader
                | RepeatedHeaders
                | CompactedInput
        )
    }

    /// Returns whether it chooses the command with which instances start.
    pub const fn changes_version(self) -> bool {
        matches!(self, Action::Upgrade | Action::Rollback)
    }

    /// Returns whether an instance has to start.
    pub const fn starts_instance(self) -> bool {
        match self.properties().impact {
            Impact::Kills
            | Impact::Terminates
            | Impact::Pauses
            | Impact::AddsInstance
            | Impact::Scales => true,
            Impact::None | Impact::MovesLeaders | Impact::DelaysOutput => false,
        }
    }

    pub const fn moves_leaders(self) -> bool {
        matches!(self.properties().impact, Impact::MovesLeaders)
    }

    /// Returns whether it keeps outputs from being written for some time.
    pub const fn delays_output(self) -> bool {
        matches!(self.properties().impact, Impact::DelaysOutput)
    }
}
