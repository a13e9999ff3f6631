//! Says how far the invariants of a test file were checked.

use super::Row;
use crate::baseline::Baseline;
use crate::history::{BadRows, Destination};
use crate::invariant::{Condition, Invariant};
use crate::results::Results;
use crate::untested::{copies_in_one_partition, mistakes_in, still_missing};

const MAX_SHOWN_ROWS: usize = 3;

pub fn bad_rows(BadRows { rows, has_more, .. }: &BadRows) -> Row {
    let more = (*has_more || rows.len() > MAX_SHOWN_ROWS).then_some("and more");
    let lines = rows.iter().take(MAX_SHOWN_ROWS).map(String::as_str).chain(more);
    ("row", Vec::from_iter(lines).join("\n"))
}

pub fn rows(results: &Results) -> Vec<Row> {
    let Some(baseline) = &results.baseline else { return Vec::new() };
    let all = [&results.coverage.evaluations, &baseline.history.evaluations];
    let commits: u64 = all.iter().map(|evaluations| evaluations.commits).sum();
    let checked: u64 = all.iter().map(|evaluations| evaluations.checked_commits).sum();
    let missing = still_missing(baseline, &results.coverage.evaluations);
    let rows = baseline.scope.invariants.iter().enumerate().map(|(index, invariant)| {
        let mistakes = mistakes_in(index, invariant, &baseline.history.evaluations).into_iter();
        let lacking = missing.iter().filter(|data| data.invariant == index);
        if let Some(reason) = mistakes.chain(lacking.filter_map(|data| data.reason.clone())).next()
        {
            let is_reported = results.undecided.iter().any(|other| other.reason == reason);
            return (
                "untested",
                if is_reported { format!("{:?}", invariant.name) } else { reason.text },
            );
        }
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
    let notes = copies_in_one_partition(&baseline.history).into_iter().map(|text| ("note", text));
    rows.chain(notes).collect()
}

fn reads_no_topic(baseline: &Baseline, invariant: &Invariant) -> bool {
    let mut logs = baseline.history.logs.iter().filter(|(_, log)| log.end > 0);
    invariant.is_embedded
        && invariant.condition != Condition::Sometimes
        && invariant.mentions.tables.contains("records")
        && !logs
            .any(|(partition, _)| invariant.guards(&Destination::Topic(partition.topic.clone())))
}
