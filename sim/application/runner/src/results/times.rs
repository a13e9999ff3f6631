//! Adds up the real and the skipped time of the trials.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::coverage::round_at;
use crate::event::{Event, EventKind};
use crate::fault::{Action, Fault};
use crate::history::History;
use crate::pace::Limits;
use crate::trial::Finished;

/// A thread is slowed down only after more attempts than this.
const MIN_SLOWED_ATTEMPTS: usize = 500;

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
    /// The most failed attempts in one round of a trial in which a spinning thread was slowed down.
    #[serde(default)]
    pub slowed_attempts: Option<usize>,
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

/// Returns the most calls, connections and requests that have failed for one instance in one round.
fn most_failed_attempts(trial: &Finished) -> usize {
    let calls = trial.history.calls().iter().filter(|call| call.failure.is_some());
    let events = (trial.history.events.iter())
        .filter(|event| matches!(event.kind, EventKind::Unreachable(_) | EventKind::Error(..)));
    let attempts = (calls.map(|call| (&call.by, call.at)))
        .chain(events.map(|event| (&event.instance, event.at)));
    let mut counts = BTreeMap::new();
    for (instance, at) in attempts {
        *counts.entry((instance, round_at(&trial.rounds, at))).or_default() += 1;
    }
    counts.into_values().max().unwrap_or_default()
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
        let attempts = usage.has_slowed_thread.then(|| most_failed_attempts(trial));
        self.slowed_attempts =
            self.slowed_attempts.max(attempts.filter(|count| *count > MIN_SLOWED_ATTEMPTS));
        let tested = trial.rounds.iter().filter(|round| round.is_complete && round.miss.is_none());
        let outages = tested.flat_map(|round| &round.fired).filter(|fault| fault.is_outage());
        self.longest_outage = self.longest_outage.max(outages.map(Fault::duration).max());
    }
}
