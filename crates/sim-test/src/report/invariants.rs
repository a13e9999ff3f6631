//! Says how far the invariants of a test file were checked.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Row;
use crate::baseline::Baseline;
use crate::coverage::Coverage;
use crate::history::{BadRows, Destination};
use crate::invariant::{Condition, Invariant};
use crate::search::Results;
use crate::undecided::{ReasonId, UndecidedReason};

/// Returns the names of the `sometimes` invariants that no trial has satisfied.
pub fn unsatisfied_names(baseline: &Baseline, coverage: &Coverage) -> Vec<String> {
    let seen = &baseline.history.evaluations.seen | &coverage.evaluations.seen;
    let all = baseline.scope.invariants.iter().enumerate();
    let unsatisfied = all.filter(|(index, invariant)| {
        invariant.condition == Condition::Sometimes && !seen.contains(index)
    });
    unsatisfied.map(|(_, invariant)| invariant.name.clone()).collect()
}

pub fn describe_unsatisfied(name: &str) -> UndecidedReason {
    ReasonId::SometimesWithoutRow.with(format!(
        "the query of {name:?} returned no row in any trial; correct it, or add steps that lead to \
         that state"
    ))
}

/// Returns a reason for each `sometimes` invariant that no trial has satisfied.
pub fn unsatisfied_invariants(baseline: &Baseline, coverage: &Coverage) -> Vec<UndecidedReason> {
    unsatisfied_names(baseline, coverage).iter().map(|name| describe_unsatisfied(name)).collect()
}

/// Returns a reason for each query that selects the records of a topic which no trial had.
pub fn unknown_topics(baseline: &Baseline, coverage: &Coverage) -> Vec<UndecidedReason> {
    let logs = baseline.history.logs.keys().map(|partition| &*partition.topic);
    let known: BTreeSet<&str> = logs.chain(coverage.requested_topics()).collect();
    let invariants =
        baseline.scope.invariants.iter().filter(|invariant| {
            invariant.is_embedded && invariant.mentions.tables.contains("records")
        });
    let reasons = invariants.filter_map(|Invariant { name, mentions, .. }| {
        let topic = mentions.topics.iter().find(|topic| !known.contains(topic.as_str()))?;
        Some(ReasonId::UnknownTopicInQuery.with(format!(
            "the query of {name:?} reads the topic {topic:?}, which does not exist; use one of {}, \
             or declare it in a [[topics]] table",
            Vec::from_iter(known.iter().copied()).join(", ")
        )))
    });
    reasons.collect()
}

pub fn bad_rows(rows: &BadRows) -> Vec<Row> {
    let more = rows.has_more.then(|| "and more".into());
    rows.rows.iter().cloned().chain(more).map(|text| ("row", text)).collect()
}

pub fn rows(results: &Results) -> Vec<Row> {
    let Some(baseline) = &results.baseline else { return Vec::new() };
    let all = [&results.coverage.evaluations, &baseline.history.evaluations];
    let commits: u64 = all.iter().map(|evaluations| evaluations.commits).sum();
    let checked: u64 = all.iter().map(|evaluations| evaluations.checked_commits).sum();
    let rows = baseline.scope.invariants.iter().enumerate().map(|(index, invariant)| {
        let extent = match invariant.condition {
            Condition::Never if checked == commits => format!("after each of {commits} commits"),
            Condition::Never => format!(
                "after {checked} of {commits} commits; those under load and those that overlap \
                 are sampled"
            ),
            Condition::NeverAtRest => "after each recovery".into(),
            Condition::Sometimes
                if all.iter().any(|evaluations| evaluations.seen.contains(&index)) =>
            {
                "which returned a row, as required".into()
            }
            Condition::Sometimes => "which has not returned a row".into(),
        };
        let note = if reads_no_topic(baseline, invariant) {
            "; it reads no topic that had records without faults"
        } else {
            ""
        };
        ("checked", format!("{:?}, {extent}{note}", invariant.name))
    });
    rows.collect()
}

fn reads_no_topic(baseline: &Baseline, invariant: &Invariant) -> bool {
    let mut logs = baseline.history.logs.iter().filter(|(_, log)| log.end > 0);
    invariant.is_embedded
        && invariant.condition != Condition::Sometimes
        && invariant.mentions.tables.contains("records")
        && !logs
            .any(|(partition, _)| invariant.guards(&Destination::Topic(partition.topic.clone())))
}

pub fn json(results: &Results) -> Value {
    let evaluations = &results.coverage.evaluations;
    json!({ "commits": evaluations.commits, "checked_commits": evaluations.checked_commits })
}
