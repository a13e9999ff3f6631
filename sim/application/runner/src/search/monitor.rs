//! Inspects every trial before its result is used.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::confirm::FirstReproduction;
use super::error::SearchError;
use super::fallback::check_trial;
use super::{Finding, Undecided};
use crate::coverage::Example;
use crate::discovery::TopicsSeen;
use crate::event::{Event, EventKind};
use crate::fault::{Action, Fault, describe_all};
use crate::history::History;
use crate::pace::Limits;
use crate::process::lock;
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
    fn add(&mut self, trial: &Finished) {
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

#[derive(Default)]
pub struct Monitor {
    pub first_reproduction: FirstReproduction,
    /// The latest single rerun, which need not run again.
    pub last_rerun: Mutex<Option<Finished>>,
    pub times: Mutex<Times>,
    pub topics: Mutex<TopicsSeen>,
    /// Every run without faults with the current form of the inputs, also the repeated ones.
    pub normal_runs: Mutex<Vec<Finished>>,
    /// A violation in those runs, after which no other form is tried.
    pub finding: Mutex<Option<Finding>>,
    /// The first trial that could not tell a hang or a loss from a long wait.
    pub doubt: Mutex<Option<Undecided>>,
}

impl Monitor {
    /// Counts a trial, or rejects it if its clock has not worked.
    pub fn accept(&self, trial: Finished) -> Result<Finished, SearchError> {
        check_trial(&trial.observations.clock)?;
        if trial.rounds.is_empty() && !trial.observations.output_files.is_empty() {
            return Err(SearchError::OutputFiles(trial.observations.output_files));
        }
        lock(&self.topics).add(&trial.history);
        lock(&self.times).disturbances.extend(trial.observations.clock.disturbances.clone());
        if !trial.rounds.is_empty() {
            lock(&self.times).add(&trial);
        }
        if let Some(doubt) = &trial.history.doubt
            && let Some(round) = trial.rounds.len().checked_sub(1)
        {
            lock(&self.doubt).get_or_insert_with(|| {
                let example = Example { trial: trial.clone(), round };
                let reason = format!("after {}, {doubt}", describe_all(example.faults()));
                Undecided { example: Some(example), ..Undecided::new(doubt.id().with(reason)) }
            });
        }
        Ok(trial)
    }
}
