//! Remembers results, so that equal settings are simulated once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use super::failures::Conditions;
use super::results::Results;
use seedlog_cluster::scenario::Scenario;
use seedlog_commands::command::execute;
use seedlog_run::run::{Report, Run};

/// Everything that the results of the failures depend on, within one command.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct SettingsKey {
    pub text: String,
    pub conditions: Conditions,
    pub has_consumer: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RunKey {
    seed: u64,
    overrides: Vec<String>,
    text: String,
}

#[derive(Default)]
pub struct Cache {
    results: Mutex<BTreeMap<SettingsKey, Results>>,
    /// The searches for fixes repeat many runs.
    runs: Mutex<BTreeMap<RunKey, Report>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the lock is not poisoned")
}

impl Cache {
    pub fn results(&self, key: &SettingsKey) -> Option<Results> {
        locked(&self.results).get(key).cloned()
    }

    pub fn insert(&self, key: SettingsKey, results: Results) {
        locked(&self.results).insert(key, results);
    }

    /// Returns the result of a run. `scenario` is `text`, parsed with any overrides.
    pub fn run(&self, text: &str, scenario: &Arc<Scenario>, seed: u64) -> Report {
        let key = RunKey { seed, overrides: scenario.overrides.clone(), text: text.into() };
        if let Some(report) = locked(&self.runs).get(&key) {
            return report.clone();
        }
        let report = execute::finish(Run::new(scenario, seed, true).quick());
        locked(&self.runs).insert(key, report.clone());
        report
    }
}
