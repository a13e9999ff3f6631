//! The table of classes, and the grid of the page.

use std::time::Duration;

use serde_json::Value;

use super::{ClassTable, page};
use crate::baseline::Baseline;
use crate::conclusion::{undecided_by_coverage, untested_class};
use crate::coverage::{Coverage, Status};
use crate::fault::{Action, Class};
use crate::fixtures::{Builder, Sent, adder, copier, inserter, plan_scope};
use crate::plan::{Plan, Scope};
use crate::results::{Results, Settings, measure};
use crate::review::Review;
use crate::spec::Test;
use crate::trial::Miss;
use seedlog_spec::fixtures::{spec, test_of};

/// Returns a test of three classes. The plans below have only the last two.
fn test() -> Test {
    let mut test = test_of(spec()).unwrap();
    test.classes = vec![Class::Load, Class::Crashes, Class::Errors];
    test
}

/// Returns the results of a search in which every crash has the same history.
fn after_crashes(baseline: &Baseline, builder: &Builder) -> Results {
    let scope = Scope { classes: vec![Class::Crashes, Class::Errors], ..plan_scope() };
    let coverage = Coverage::new(Plan::new(baseline, &scope));
    let mut results = Results { coverage, has_plan: true, ..Results::default() };
    let mut trial = builder.finish(results.coverage.take(None).unwrap());
    trial.rounds[0].recovery = Some(Duration::from_millis(45_250));
    let measurement = measure(baseline, &test().claims, &trial, &builder.judge(baseline)).remove(0);
    for (id, entry) in results.coverage.entries.iter_mut().enumerate() {
        if entry.case.class() == Class::Crashes {
            entry.status = Status::Passed;
            results.measurements.insert(id, measurement.clone());
        }
    }
    results
}

fn with_duplicates() -> Results {
    after_crashes(&copier(), Builder::new().inputs(4).handle(0..4).send(1..4, Sent::Written))
}

fn crashes(results: &Results) -> Value {
    serde_json::to_value(&ClassTable::new(&Settings::of(&test()), results).json()[2]).unwrap()
}

#[test]
fn only_a_tested_class_has_counts() {
    let table = ClassTable::new(&Settings::of(&test()), &with_duplicates());
    let [_, load, crashes, errors] = &table.cells()[..] else { panic!("{}", table.text()) };
    assert_eq!(load, &["load", "no fault applies"]);
    assert_eq!(crashes[1], "held");
    assert_eq!(crashes[3..], ["0", "3", "0", "0", "45.2 s"]);
    assert!(errors[1] == "not tested" && errors.len() == 3);
    let untested = untested_class(&with_duplicates().coverage, &test().classes);
    assert!(untested.unwrap().reason.text.contains("class errors"));
    assert!(table.left_out().unwrap().1.starts_with("deploys, races, outages, bad-records"));
}

#[test]
fn what_was_not_judged_is_not_zero() {
    let mut builder = Builder::new();
    builder.inputs(4).fetch(0..4);
    assert!(crashes(&after_crashes(&copier(), &builder))["lost"].is_null());
    assert!(crashes(&after_crashes(&adder(), builder.commit(4)))["lost"].is_null());
    let in_sink = crashes(&after_crashes(&inserter(), builder.insert(0..4)));
    assert!(in_sink["lost"] == 0 && in_sink["reordered"].is_null(), "{in_sink}");
}

#[test]
fn a_class_does_not_hold_without_an_essential_case() {
    let mut results = with_duplicates();
    let mut entries = results.coverage.entries.iter_mut();
    let essential = entries.find(|entry| entry.case.is_essential && entry.status.is_covered());
    essential.unwrap().status = Status::Waiting;
    assert_eq!(crashes(&results)["result"], "incomplete");
    let rows = ClassTable::new(&Settings::of(&test()), &results).incomplete(false);
    assert!(rows[0].1.ends_with("crashes, because the search did not cover 1 essential fault"));
}

#[test]
fn an_empty_plan_does_not_hold() {
    assert!(undecided_by_coverage(&Coverage::default()).unwrap().reason.text.contains("--faults"));
}

#[test]
fn the_grid_marks_only_needed_faults_as_missed() {
    let results = with_duplicates();
    let grid = page::grid(&results);
    for (entry, cell) in results.coverage.planned().zip(grid.as_array().unwrap()) {
        let is_needed = entry.case.is_essential && !entry.status.is_covered();
        assert_eq!(cell["result"] == "missed", is_needed);
    }
}

#[test]
fn a_slow_recovery_is_named_with_its_fault() {
    let baseline = copier();
    let mut coverage = Coverage::new(Plan::new(&baseline, &plan_scope()));
    let mut builder = Builder::new();
    builder.client().session_timeout = Some(Duration::from_secs(45));
    builder.inputs(4).fault(Action::Kill).handle(0..4);
    let mut trial = builder.finish(coverage.take(None).unwrap());
    for seconds in [45, 600] {
        trial.rounds[0].recovery = Some(Duration::from_secs(seconds));
        coverage.add(&Review::new(&baseline, &trial), None);
        let text = super::rows_text(&super::rows::caveats(&coverage));
        assert_eq!(text.contains("to catch up after app"), seconds == 600, "{text}");
    }
}

/// Runs the essential cases. The first has no effect for some attempts. Returns its attempts.
fn run_essential(coverage: &mut Coverage, misses: u32) -> u32 {
    coverage.extent = crate::coverage::Extent::Essential;
    let mut attempts = 0;
    while let Some(job) = coverage.take(None) {
        attempts += u32::from(job.id == 0);
        let miss = (job.id == 0 && attempts <= misses).then_some(Miss::SignalNotReceived);
        let mut builder = Builder::new();
        let mut trial = builder.inputs(4).handle(0..4).finish(job);
        trial.rounds[0].miss = miss;
        coverage.add(&Review::new(&copier(), &trial), None);
    }
    attempts
}

#[test]
fn an_essential_fault_without_an_effect_is_tried_again_and_then_named() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    assert!(undecided_by_coverage(&coverage).is_some());
    assert_eq!(run_essential(&mut coverage, 2), 3);
    assert!(undecided_by_coverage(&coverage).is_none());

    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    assert_eq!(run_essential(&mut coverage, 3), 3);
    let reason = undecided_by_coverage(&coverage).unwrap().reason;
    assert!(
        reason.text.contains("1 essential fault") && reason.text.contains("reached no process"),
        "{reason}"
    );
}
