//! The causes that lie in how a container is stopped and started.
//!
//! A trial only suggests them. They apply if the same faults do no harm without the suspected part.

use super::timeline::{self, Fact, FactKind};
use super::{Cause, Diagnosis};
use crate::history::{Event, EventKind};
use crate::trial::Finished;

const MAX_FILES: usize = 3;
const ENDED_SHELL: &str =
    "the stop signal ends a shell, so the application in it is killed without its shutdown";

fn describe(cause: Cause, trial: &Finished, event: &Event) -> Option<String> {
    let instance = &event.instance;
    let container = trial.observations.containers.get(instance.name())?;
    if cause == Cause::SignalNotForwarded && matches!(event.kind, EventKind::Exited(_)) {
        let shell = container.shell.as_ref()?;
        return Some(format!(
            "the stop signal had ended `{shell}`, and with it the container of {instance}; with \
             that signal only for the children of `{shell}`, the reruns passed"
        ));
    } else if cause == Cause::SignalNotForwarded {
        let parent = container.parent.as_ref()?;
        return (event.kind == EventKind::ShutdownTimedOut).then(|| {
            format!(
                "only `{parent}`, PID 1 of {instance}, had got the stop signal; with that signal \
                 for its children, the reruns passed"
            )
        });
    }
    let files = &container.discarded_files;
    let shown = files[..files.len().min(MAX_FILES)].join(", ");
    let more = if files.len() > MAX_FILES { " and other files" } else { "" };
    (event.is_stop() && !files.is_empty()).then(|| {
        format!(
            "{shown}{more} ended with the writable layer of {instance}; with that layer kept, the \
             reruns passed"
        )
    })
}

/// Returns the line for one of [`Cause::OF_CONTAINERS`], if a trial suggests that cause.
pub fn container_fact(cause: Cause, trial: &Finished) -> Option<Fact> {
    trial.history.events.iter().find_map(|event| {
        let text = describe(cause, trial, event)?;
        let fact = Fact::new(event.at, FactKind::Lifecycle, &event.instance, text);
        Some(Fact { is_problem: true, ..fact })
    })
}

impl Diagnosis {
    /// Applies such a cause, which reruns have confirmed.
    pub fn narrow_to(&mut self, cause: Cause, trial: &Finished) {
        let Some(fact) = container_fact(cause, trial) else { return };
        timeline::insert(&mut self.timeline, fact);
        self.general_cause = Some(self.cause).filter(|general| *general != Cause::Unknown);
        self.fix = cause.general_fix().into();
        if let Some(general) = self.general_cause.filter(|_| cause == Cause::SignalNotForwarded) {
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
        if Cause::OF_CONTAINERS.contains(&self.cause) {
            return self.general_cause.unwrap_or(Cause::Unknown);
        }
        self.cause
    }
}
