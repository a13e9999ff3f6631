//! Adds up the real and the skipped time of the trials.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::event::{Event, EventKind};
use crate::fault::{Action, Fault};
use crate::history::History;
use crate::pace::Limits;
use crate::trial::Finished;

/// The totals of the trials with faults, including reruns.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Times {
    pub real: Duration,
    pub skipped: Duration,
    pub longest_outage: Option<Duration>,
    /// The servers that the application has used without a proxy.
    pub outside_servers: BTreeSet<String>,
    /// The dependencies whose silence the application has waited out.
    pub awaited: BTreeSet<String>,
    /// Why a seed may not give the same trial again. This includes the runs without faults.
    #[serde(default)]
    pub disturbances: BTreeSet<String>,
    /// How the recorded trial of a replay file has compared.
    #[serde(default)]
    pub comparison: Option<String>,
    /// The value of `start-time`, if trials have used it.
    #[serde(default)]
    pub start_time: Option<u64>,
}

/// Returns the dependency of a long silence during which an instance did nothing more about it.
fn awaited_dependency(history: &History, event: &Event) -> Option<String> {
    let EventKind::Fault(fault) = &event.kind else { return None };
    let point = fault.call.as_ref()?;
    if fault.action != Action::Silence || fault.duration() < Limits::LONG_WAIT {
        return None;
    }
    // Other workers may begin their calls a moment later.
    let period = event.at + Duration::from_secs(1)..event.at + Limits::LONG_WAIT;
    let mut events = history.events_of(&event.instance, event.at);
    let mut calls = history.calls().iter().filter(|call| call.by == event.instance);
    let has_reacted = calls.any(|call| period.contains(&call.at))
        || events.any(|later| {
            (later.is_stop() && later.at < period.end)
                || (matches!(later.kind, EventKind::Unreachable(_)) && period.contains(&later.at))
        });
    (!has_reacted && history.active > period.end).then(|| point.dependency.to_string())
}

impl Times {
    pub fn add(&mut self, trial: &Finished) {
        let usage = &trial.observations.clock;
        self.real += usage.real;
        self.skipped += usage.skipped;
        self.outside_servers.extend(usage.outside_servers.keys().cloned());
        let history = &trial.history;
        self.awaited
            .extend(history.events.iter().filter_map(|event| awaited_dependency(history, event)));
        let tested = trial.rounds.iter().filter(|round| round.is_complete && round.miss.is_none());
        let outages = tested.flat_map(|round| &round.fired).filter(|fault| fault.is_outage());
        self.longest_outage = self.longest_outage.max(outages.map(Fault::duration).max());
    }
}
