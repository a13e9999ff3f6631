//! The identity of a failure, which shrinking preserves.

use std::collections::BTreeSet;

use crate::run::{Finding, Report};

/// The first violation of a run, and the kind of its cause.
pub struct Failure {
    pub finding: Finding,
    cause: Option<(String, &'static str)>,
    /// The words that describe the cause. For a claim they include the faults that triggered it.
    words: BTreeSet<String>,
}

impl Failure {
    /// Returns the failure of a run, or `None` if it has no violation.
    pub fn of(report: &Report) -> Option<Failure> {
        let finding = report.findings.first()?.clone();
        Some(Failure { finding, cause: report.failure(), words: words(report) })
    }

    /// Returns whether a run first violates the same property, for the same kind of cause. The
    /// description of a claim's cause may name fewer faults, but not a fault of another kind.
    pub fn is_in(&self, report: &Report) -> bool {
        report.findings.first().is_some_and(|first| first.is_like(&self.finding))
            && report.failure() == self.cause
            && (!self.finding.is_of_claims() || words(report).is_subset(&self.words))
    }
}

/// Returns the words of a run's cause, without short words, process names and plural endings.
fn words(report: &Report) -> BTreeSet<String> {
    let cause = report.cause().unwrap_or_default();
    let words = cause.split(|c: char| !c.is_alphanumeric()).map(|it| it.trim_end_matches('s'));
    let words = words.filter(|word| word.len() > 3 && word.chars().all(char::is_alphabetic));
    words.map(str::to_owned).collect()
}
