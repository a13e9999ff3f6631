//! The identity of a failure, which shrinking preserves.

use std::collections::BTreeSet;

use crate::check::Family;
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
        report.findings.first().is_some_and(|first| is_same(first, &self.finding))
            && report.failure() == self.cause
            && (!self.finding.is_of_claims() || words(report).is_subset(&self.words))
    }
}

/// All user-defined invariants are one property, so only the message tells their failures apart.
fn is_same(one: &Finding, other: &Finding) -> bool {
    let is_user_defined = one.property.family() == Family::User;
    one.is_like(other) && (!is_user_defined || template(&one.detail) == template(&other.detail))
}

/// Returns the words of a message, without quoted text and without words that have digits.
fn template(message: &str) -> BTreeSet<&str> {
    let unquoted = message.split('"').step_by(2);
    let words = unquoted.flat_map(|text| text.split(|c: char| !c.is_alphanumeric()));
    words.filter(|word| !word.is_empty() && word.chars().all(char::is_alphabetic)).collect()
}

/// Returns the words of a run's cause, without short words, process names and plural endings.
fn words(report: &Report) -> BTreeSet<String> {
    let cause = report.cause().unwrap_or_default();
    let words = cause.split(|c: char| !c.is_alphanumeric()).map(|it| it.trim_end_matches('s'));
    let words = words.filter(|word| word.len() > 3 && word.chars().all(char::is_alphabetic));
    words.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::template;

    #[test]
    fn messages_that_differ_only_in_their_values_describe_the_same_failure() {
        let sold = template(r#"SoldOnce: seat 17 was sold to "Ann" by x1"#);
        assert_eq!(sold, template(r#"SoldOnce: seat 9 was sold to "Bob" by x2"#));
        assert_ne!(sold, template("SoldOnce: nothing was sold"));
        assert_ne!(sold, template(r#"Paid: seat 17 was sold to "Ann" by x1"#));
    }
}
