//! Offers an entry that accepts a finding, and says which entries have matched.

use super::{Row, Settings};
use crate::code::TrialLog;
use crate::search::{Finding, Results, is_acceptable};
use crate::spec::Accepted;

pub fn entry_for(Finding { diagnosis, trial, faults, reruns, .. }: &Finding) -> Option<Accepted> {
    let place = TrialLog::new(trial).place_for(diagnosis.input?);
    Accepted::of(diagnosis, place.as_ref(), faults)
        .filter(|_| is_acceptable(diagnosis.violation) && reruns.reproduced > 0)
}

pub fn offer(entry: &Accepted) -> Vec<Row> {
    let mut rows =
        vec![("accept", "to tolerate only this, add to the test file, with a reason:".into())];
    rows.extend(entry.to_toml().lines().map(|line| ("", line.to_owned())));
    rows
}

pub fn rows(test: &Settings, results: &Results) -> Vec<Row> {
    // A search that stops early, or that has a part of the plan, may not come to an entry's fault.
    let is_complete = results.has_plan
        && results.findings.is_empty()
        && !results.is_interrupted
        && test.shard.count == 1;
    let mut rows = Vec::new();
    for (index, entry) in test.accepted.iter().enumerate() {
        if results.accepted.contains(&index) {
            rows.push(("accepted", entry.to_string()));
        } else if is_complete {
            let text = format!("no failure matched {entry}; if it is fixed, remove that entry");
            rows.push(("unused", text));
        }
    }
    rows
}
