//! The faults of one round.

use std::hash::BuildHasher as _;
use std::time::Duration;

use rustc_hash::FxBuildHasher;
use seedlog::message::Api;
use seedlog::rng::Rng;
use serde::{Deserialize, Serialize};

use super::traffic::lookup_timeout;
use crate::baseline::Baseline;
use crate::fault::{Action, Class, Fault, RECURRENCE, main_fault};
use crate::pace::requests_for;

/// The usual time for the steps of a fault that replaces instances or restarts brokers.
const DEPLOY_TIME: Duration = Duration::from_secs(25);
/// The usual real time of a round and of a request, on the simulated clock.
const ROUND_COST: Duration = Duration::from_secs(1);
const REQUEST_COST: Duration = Duration::from_millis(5);
/// The usual speed of that clock while inputs arrive, and while the application waits.
const BUSY_SPEED: u32 = 5;
const IDLE_SPEED: u32 = 50;

/// Where in the inputs of its round a fault fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub enum Position {
    Middle,
    /// No input follows until the application has recovered.
    Last,
    /// At the first inputs of a trial.
    First,
    /// While the application starts.
    Startup,
}

impl Position {
    pub const fn text(self) -> &'static str {
        match self {
            Position::Middle => "while inputs arrive",
            Position::Last => "at the last inputs",
            Position::First => "at the first inputs",
            Position::Startup => "during the start",
        }
    }
}

/// The faults of one round.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Case {
    pub faults: Vec<Fault>,
    pub position: Position,
    pub is_essential: bool,
}

impl Case {
    pub const fn new(faults: Vec<Fault>, position: Position, is_essential: bool) -> Case {
        Case { faults, position, is_essential }
    }

    pub(super) const fn optional(faults: Vec<Fault>) -> Case {
        Case::new(faults, Position::Middle, false)
    }

    /// Returns the fault that it is about. A planned case has one.
    pub fn main_fault(&self) -> &Fault {
        main_fault(&self.faults).unwrap_or(&self.faults[0])
    }

    pub fn class(&self) -> Class {
        Class::of(&self.faults)
    }

    /// Returns whether it must be the first round of its trial.
    pub fn needs_new_trial(&self) -> bool {
        self.position >= Position::First
    }

    pub(crate) fn is_backlog_alone(&self) -> bool {
        matches!(self.faults[..], [Fault { action: Action::Backlog, .. }])
    }

    pub fn is_long(&self) -> bool {
        self.faults.iter().any(Fault::is_long)
    }

    /// Returns the shard that runs it. Each shard has its own baseline, so this depends on the case
    /// alone.
    pub(super) fn shard(&self, count: u64) -> u64 {
        let Fault { action, process, when, request, topic, partition, call, .. } =
            self.main_fault();
        let mut text = format!("{} {process} {when:?} {}", action.name(), request.name());
        text.extend(call.as_ref().map(ToString::to_string));
        let hash = FxBuildHasher.hash_one((text, topic, partition, self.position));
        Rng::from_number(hash).below(count)
    }

    /// Estimates its real time. This uses no measured speed, so that it is the same on any machine.
    pub(super) fn cost(&self, baseline: &Baseline) -> Duration {
        let duration = self.duration(baseline);
        if !baseline.history.clock.is_simulated() {
            return duration;
        }
        let inputs = self.faults.iter().filter_map(|fault| fault.inputs).sum();
        let requests = u32::try_from(requests_for(baseline, inputs)).unwrap_or(u32::MAX);
        let speed = if self.is_long() { IDLE_SPEED } else { BUSY_SPEED };
        ROUND_COST + REQUEST_COST * requests + duration / speed
    }

    /// Estimates how long it takes on the application's clock.
    pub fn duration(&self, baseline: &Baseline) -> Duration {
        let timing = baseline.timing;
        let mut duration = Duration::from_secs(2) + timing.gap;
        if baseline.is_check_only() {
            duration += timing.commit_delay;
        }
        for fault in &self.faults {
            let inputs = u32::try_from(fault.inputs.unwrap_or(0)).unwrap_or(u32::MAX);
            duration += timing.per_input * inputs;
            if fault.action.is_rollout() {
                duration += DEPLOY_TIME;
            } else if fault.action != Action::Terminate
                && (fault.seconds.is_some() || fault.is_long())
            {
                duration += fault.duration();
            }
            if fault.action == Action::Hold && fault.millis.is_some() {
                duration += fault.latency();
            }
            if fault.awaits_lookup() {
                duration += lookup_timeout(&baseline.history) / 2;
            }
            let attempts = u32::try_from(fault.attempts.unwrap_or(0)).unwrap_or(u32::MAX);
            if fault.is_recurring() {
                duration += RECURRENCE * attempts;
            } else if fault.is_flood() {
                duration += timing.per_input * attempts;
            } else {
                duration += Duration::from_millis(400) * attempts;
            }
            if fault.action.starts_instance() && !fault.is_optional() {
                duration += timing.startup;
            }
            if fault.request.api().is_some_and(|api| !matches!(api, Api::Produce | Api::Fetch)) {
                duration += timing.commit_delay;
            }
        }
        duration
    }
}
