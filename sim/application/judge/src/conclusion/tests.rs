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
fn a_quick_search_passes_only_without_the_faults_for_which_it_had_no_time() {
    let baseline = &copier();
    let mut coverage = Coverage::new(Plan::new(baseline, &plan_scope()));
    coverage.is_quick = true;
    assert!(is_undecided(record(baseline, &coverage)));

    let trial = Builder::new().inputs(4).handle(0..4).finish(coverage.take(None).unwrap());
    coverage.add(&Review::new(baseline, &trial), None);
    assert!(record(baseline, &coverage).conclude().is_ok());
    coverage.is_quick = false;
    assert!(is_undecided(record(baseline, &coverage)));
}

#[test]
fn a_quick_search_does_not_forget_a_stall_whose_second_attempt_had_no_time() {
    let baseline = &copier();
    let mut coverage = Coverage::new(Plan::new(baseline, &plan_scope()));
    coverage.is_quick = true;
    let mut last = 0;
    for is_complete in [true, true, true, true, true, true, false] {
        let job = coverage.take(None).unwrap();
        last = job.id;
        let mut trial = Builder::new().inputs(4).handle(0..4).finish(job);
        trial.rounds[0].is_complete = is_complete;
        coverage.add(&Review::new(baseline, &trial), None);
        assert_eq!(record(baseline, &coverage).conclude().is_ok(), is_complete);
    }
    coverage.entries[last].status = Status::Waiting;
    assert!(is_undecided(record(baseline, &coverage)));
}

#[test]
fn a_named_class_needs_a_fault_that_applies() {
    let undecided = untested_class(&Coverage::default(), &[Class::BadRecords]).unwrap();
    assert_eq!(undecided.reason.id, ReasonId::NoFaultApplies);
    assert!(untested_class(&Coverage::default(), Class::VARIANTS).is_none());
}
