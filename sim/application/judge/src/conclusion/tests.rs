//! What a pass needs.

use strum::VariantArray as _;

use super::*;
use crate::coverage::Extent;
use crate::fixtures::{Builder, copier, plan_scope};
use crate::plan::Plan;
use crate::review::Review;

fn record<'a>(baseline: &'a Baseline, coverage: &'a Coverage) -> TestRecord<'a> {
    TestRecord {
        baseline: Some(baseline),
        coverage,
        required: Required::Plan(&[]),
        has_findings: false,
        is_interrupted: false,
        obstacles: Vec::new(),
        doubts: Vec::new(),
        first_failure: None,
    }
}

fn is_undecided(record: TestRecord<'_>) -> bool {
    record.conclude().is_err_and(|no_pass| !no_pass.reasons.is_empty())
}

#[test]
fn a_pass_needs_a_baseline_and_covered_faults() {
    let baseline = &copier();
    let mut coverage = Coverage::new(Plan::new(baseline, &plan_scope()));
    assert!(is_undecided(record(baseline, &coverage)));
    assert!(is_undecided(TestRecord { required: Required::Replay, ..record(baseline, &coverage) }));

    coverage.extent = Extent::Essential;
    while let Some(job) = coverage.take(None) {
        let trial = Builder::new().inputs(4).handle(0..4).finish(job);
        coverage.add(&Review::new(baseline, &trial), None);
    }
    assert!(record(baseline, &coverage).conclude().is_ok());
    assert!(is_undecided(TestRecord { baseline: None, ..record(baseline, &coverage) }));
    assert!(TestRecord { has_findings: true, ..record(baseline, &coverage) }.conclude().is_err());

    coverage.entries[0].status = Status::Violated;
    assert!(is_undecided(record(baseline, &coverage)));
}

#[test]
fn a_named_class_needs_a_fault_that_applies() {
    let undecided = untested_class(&Coverage::default(), &[Class::BadRecords]).unwrap();
    assert_eq!(undecided.reason.id, ReasonId::NoFaultApplies);
    assert!(untested_class(&Coverage::default(), Class::VARIANTS).is_none());
}
