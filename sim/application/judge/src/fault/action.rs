//! The properties of the kinds of fault.

use super::{Action, LONG_SECONDS};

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
            | Action::SkewedTimestamps
            | Action::RebalanceDelay
            | Action::LogAppendTime
            | Action::ProducerExpiry
    };
}
pub(super) use record_actions;

/// What a fault disturbs, beyond the request at which it fires.
#[derive(Clone, Copy)]
pub(super) enum Impact {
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
    pub(super) const fn new(impact: Impact) -> Properties {
        Properties { impact, seconds: None, attempts: None, variant_of: &[] }
    }

    pub(super) const fn long(impact: Impact) -> Properties {
        Properties::new(impact).seconds(LONG_SECONDS)
    }

    pub(super) const fn seconds(self, seconds: u64) -> Properties {
        Properties { seconds: Some(seconds), ..self }
    }

    pub(super) const fn attempts(self, attempts: u64) -> Properties {
        Properties { attempts: Some(attempts), ..self }
    }

    pub(super) const fn variant_of(self, actions: &'static [Action]) -> Properties {
        Properties { variant_of: actions, ..self }
    }
}

impl Action {
    /// Returns whether even an exactly-once application then gets inputs a second time.
    pub const fn repeats_inputs(self) -> bool {
        matches!(self, Action::RepeatedInput | Action::ExpireOffsets)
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
        use Action::*;
        matches!(self, RollingReplacement | ScaleOutAndIn | BrokerRestart | NewAddress)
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
