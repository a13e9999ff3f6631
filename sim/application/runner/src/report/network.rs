//! Lists the addresses that commands have tried, apart from those of placeholders.

use std::collections::{BTreeMap, BTreeSet};

use super::Row;
use crate::history::Connection;
use crate::results::{Results, Settings};

/// Returns the distinct attempts of all trials.
pub fn attempts(results: &Results) -> Vec<Connection> {
    let undecided = results.undecided.iter().filter_map(|undecided| undecided.example.as_ref());
    let trials = results.sample.iter().chain(undecided).map(|example| &example.trial);
    let trials = trials.chain(results.findings.iter().map(|finding| &finding.trial));
    let shown = trials.flat_map(|trial| &trial.history.connections);
    let normal = results.baseline.iter().flat_map(|baseline| &baseline.inventory.connections);
    let mut all = Vec::new();
    for attempt in normal.chain(shown).chain(&results.coverage.inventory.connections) {
        attempt.add_to(&mut all);
    }
    all
}

pub fn rows(test: &Settings, results: &Results) -> Vec<Row> {
    let mut groups: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for attempt in attempts(results) {
        let text = if attempt.is_obstacle() { attempt.to_string() } else { attempt.to.to_string() };
        groups.entry(attempt.outcome.to_string()).or_default().insert(text);
    }
    let normal = results.sample.as_ref().map(|example| &example.trial.observations.clock);
    if !test.isolate && normal.is_some_and(|clock| !clock.is_traced) {
        let missed = "other servers and files that the application may use, without isolation";
        return vec![("missed", missed.into())];
    }
    let texts = groups
        .into_iter()
        .map(|(outcome, addresses)| format!("{} {outcome}", Vec::from_iter(addresses).join(", ")));
    texts.map(|text| ("network", text)).collect()
}
