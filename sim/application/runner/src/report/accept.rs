//! Offers an entry that accepts a finding, and says which entries have matched.

use super::Row;
use crate::claim::Kind;
use crate::code::{FailurePoint, TrialLog};
use crate::results::{Finding, Results, Settings, failed_call, is_acceptable};
use crate::spec::Accepted;

pub fn entry_for(Finding { diagnosis, trial, faults, reruns, .. }: &Finding) -> Option<Accepted> {
    if let Some(entry) = Accepted::of_broadcast(diagnosis) {
        return Some(entry);
    }
    let input = diagnosis.input?;
    let log = TrialLog::new(trial);
    let place = log.place_for(input);
    let call = failed_call(trial, &log, input, diagnosis.cause_in_trial(), faults);
    Accepted::of(diagnosis, FailurePoint { place, call }, faults)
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
    let claims_no_duplicates = Kind::Duplicated.bound(&test.claims).is_some();
    let mut rows = Vec::new();
    for (index, entry) in test.accepted.iter().enumerate() {
        if let Some(calls) = results.accepted.calls_of(index) {
            rows.push(("accepted", entry.to_string()));
            if entry.lacks_call() && !calls.is_empty() {
                let calls = Vec::from_iter(calls.iter().map(|call| format!("{call:?}"))).join(", ");
                let text = format!(
                    "this entry has no `call`, so it can hide another bug; it has covered failures \
                     of {calls}; add those that you tolerate as `call = [..]`"
                );
                rows.push(("", text));
            }
        } else if is_complete && (claims_no_duplicates || !entry.is_broadcast()) {
            let text = format!("no failure matched {entry}; if it is fixed, remove that entry");
            rows.push(("unused", text));
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn an_entry_with_a_place_also_names_the_call() {
        let trials = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus/trials");
        for (name, call) in [("other-call", "GET /customers/*"), ("outage", "connect to api")] {
            let path = trials.join(format!("accepted-{name}-buggy.trials"));
            let entry = crate::judge_recording(&path).unwrap().entry.unwrap();
            assert!(
                entry.contains("place = ") && entry.contains(&format!("call = {call:?}")),
                "{entry}"
            );
        }
    }
}
