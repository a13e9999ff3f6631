//! Reports the output that applications wrote more than once.

use seedlog::config::Delivery;
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::{ClaimKind, Scope};
use seedlog_invariants::{DuplicateOutputs, RepeatedStep};

use super::records::{retried_by, written};
use super::written::Records;
use super::{EndOfRun, Reason, Statement};
use crate::cause::Cause;

/// Returns one statement for each application, topic and cause.
pub(super) fn duplicates(end: &EndOfRun<'_>) -> Vec<Statement> {
    let mut statements = Vec::new();
    for found in end.checkers.duplicate_outputs() {
        if !is_expected(end.scenario, found) {
            let DuplicateOutputs { count, partition, offset, .. } = *found;
            let records = Records { count, partition, offset };
            statements.push(written(
                explain(end, found),
                ClaimKind::Duplicated,
                &found.topic,
                records,
            ));
        }
    }
    statements
}

/// Returns whether a scenario asks for these duplicates. One that requires reprocessing could never
/// hold if its general claim counted them. A claim for their topic still does.
fn is_expected(scenario: &Scenario, found: &DuplicateOutputs) -> bool {
    let is_claimed = |scope: Scope| {
        scenario
            .claims
            .iter()
            .any(|claim| claim.kind == ClaimKind::Duplicated && claim.scope == scope)
    };
    found.step != RepeatedStep::Request
        && scenario.require.iter().any(|bound| bound.name == "reprocessed" && bound.at_least > 0)
        && is_claimed(Scope::All)
        && !is_claimed(Scope::Topic(found.topic.to_string()))
}

fn explain(end: &EndOfRun<'_>, found: &DuplicateOutputs) -> Reason {
    let reason = match found.step {
        RepeatedStep::Processing => Reason::new(
            Cause::ApplicationOutput,
            "the application processed their input again, and wrote its output again",
        ),
        RepeatedStep::Send => Reason::new(
            Cause::ApplicationRetry,
            "the application sent output again whose outcome was unknown",
        ),
        RepeatedStep::Request => {
            return retried_by(end, &end.producer_of(&found.group), ClaimKind::Duplicated, false);
        }
    };
    reason
        .fix(end.delivery(&found.group, Delivery::ExactlyOnce, "lower throughput"))
        .advise("deduplicate by ID in consumers")
}
