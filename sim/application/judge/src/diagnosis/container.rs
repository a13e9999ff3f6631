//! The causes that lie in how a container is stopped and started.
//!
//! A trial only suggests them. They apply if the same faults do no harm without the suspected part.

use super::causes::{signal_not_forwarded, state_outside_volume};
use super::{Cause, Diagnosis, Fact, FactKind, timeline};
use crate::history::EventKind;
use crate::trial::Finished;

const ENDED_SHELL: &str =
    "the stop signal ends a shell, so the application in it is killed without its shutdown";

/// Returns the line for one of [`Cause::OF_CONTAINERS`], if a trial suggests that cause.
pub fn container_fact(cause: Cause, trial: &Finished) -> Option<Fact> {
    trial.history.events.iter().find_map(|event| {
        let container = trial.observations.containers.get(event.instance.name())?;
        let text = if cause == Cause::SignalNotForwarded {
            signal_not_forwarded::suggested_by(container, event)?
        } else {
            state_outside_volume::suggested_by(container, event)?
        };
        let fact = Fact::new(event.at, FactKind::Lifecycle, &event.instance, text);
        Some(Fact { is_problem: true, ..fact })
    })
}

impl Diagnosis {
    /// Applies such a cause, which reruns have confirmed.
    pub fn narrow_to(&mut self, cause: Cause, trial: &Finished) {
        let Some(fact) = container_fact(cause, trial) else { return };
        timeline::insert(&mut self.timeline, fact);
        let is_known = |general: &Cause| *general != Cause::Unknown;
        let reported = Some(self.cause).filter(is_known);
        self.general_cause = Some(self.cause_in_trial()).filter(is_known);
        self.fix = cause.general_fix().into();
        if let Some(general) = reported.filter(|_| cause == Cause::SignalNotForwarded) {
            self.fix += &format!("; a crash can still do this, because {}", general.text());
        }
        self.cause = cause;
        let mut events = trial.history.events.iter();
        let has_timed_out = events.any(|event| event.kind == EventKind::ShutdownTimedOut);
        let is_ended_shell = cause == Cause::SignalNotForwarded && !has_timed_out;
        self.explanation = if is_ended_shell { ENDED_SHELL } else { cause.text() }.into();
        self.culprit = None;
    }

    /// Returns the cause that a single trial shows, to which `--skip` and accepted findings apply.
    pub fn cause_in_trial(&self) -> Cause {
        if self.cause == Cause::Unknown || Cause::OF_CONTAINERS.contains(&self.cause) {
            return self.general_cause.unwrap_or(Cause::Unknown);
        }
        self.cause
    }
}
