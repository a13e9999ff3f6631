//! Reports the known Kafka issues that a run or a sweep triggered. See
//! `docs/reference/known-kafka-issues.md`.

use seedlog_invariants::KnownIssue;

use super::Report;
use crate::delivery::counted;
use crate::rows::{row, unwrapped_row};

/// Formats one row for each known issue that a run triggered.
#[must_use]
pub fn of_run(report: &Report) -> String {
    let rows = report.known_issues.iter().map(|(issue, count)| {
        let name = issue.name();
        let times = counted(*count, "time");
        let steps = issue.steps();
        row("known issue", &format!("{name} ({times}), which Apache Kafka also has: {steps}"))
    });
    rows.collect()
}

/// Formats one row for each known issue that a sweep triggered, with the number of runs and the
/// command that reproduces the first of them.
#[must_use]
pub fn of_sweep(reports: &[Report]) -> String {
    let mut text = String::new();
    for issue in KnownIssue::ALL {
        let has_issue = |report: &&Report| report.known_issues.iter().any(|(it, _)| it == issue);
        let mut affected = reports.iter().filter(has_issue);
        if let Some(first) = affected.next() {
            let runs = counted(1 + affected.map(|_| 1).sum::<u64>(), "run");
            let name = issue.name();
            let repro = &first.repro;
            let line = format!("{name}, which Apache Kafka also has, in {runs}; first: {repro}");
            text += &unwrapped_row("known issue", &line);
        }
    }
    text
}
