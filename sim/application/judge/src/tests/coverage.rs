//! What counts as covered, and what is tried again.

use seedlog::message::Api;

use crate::clock::ClockKind;
use crate::coverage::{Coverage, Status};
use crate::fault::Action;
use crate::fixtures::Sent::Written;
use crate::fixtures::*;
use crate::plan::Plan;
use crate::review::Review;
use crate::trial::{Job, State};

/// Counts a trial with one round.
fn add(coverage: &mut Coverage, job: Job, builder: &Builder) {
    let trial = builder.finish(job);
    coverage.add(&Review::new(&copier(), &trial), None);
}

fn correct() -> Builder {
    let mut builder = Builder::new();
    builder.inputs(4).handle(0..4);
    builder
}

#[test]
fn a_fault_whose_inputs_are_not_judged_is_not_covered() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    let job = coverage.take(None).unwrap();
    let mut builder = Builder::new();
    add(&mut coverage, job, builder.inputs(4).handle(0..2));
    assert!(matches!(coverage.entries[0].status, Status::Stalled(_)));
    assert_eq!(coverage.not_judged.values().sum::<u64>(), 2);
}

#[test]
fn a_running_trial_gets_no_case_that_needs_a_new_one() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    let state = Some(State { rounds: 1, have_leaders_moved: false });
    let chained: Vec<Job> = std::iter::from_fn(|| coverage.take(state)).collect();
    assert!(chained.len() > 10 && chained.iter().all(|job| !job.case.needs_new_trial()));
    assert!(coverage.take(None).unwrap().case.needs_new_trial());
}

#[test]
fn a_dead_letter_topic_gets_faults_once_it_is_written() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    let job = coverage.take(None).unwrap();
    let planned = coverage.entries.len();
    add(&mut coverage, job, correct().send_to("dead", 0..1, Written));
    let added = &coverage.entries[planned].case;
    let fault = added.faults.last().unwrap();
    assert_eq!((fault.request, fault.topic.as_deref()), (Api::Produce.into(), Some("dead")));
    assert!(added.is_essential);
}

#[test]
fn a_round_that_has_run_a_new_error_branch_is_extended_before_other_optional_cases() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    let is_failed_send = |job: &Job| job.case.faults[0].action == Action::ServerError;
    let job = std::iter::from_fn(|| coverage.take(None)).find(is_failed_send).unwrap();
    let trial = correct().finish(job.clone());
    coverage.extend_round(&trial.rounds[0]);
    let planned = coverage.entries.len();
    coverage.extend_round(&trial.rounds[0]);
    assert_eq!(coverage.entries.len(), planned);
    let next = std::iter::from_fn(|| coverage.take(None)).find(|job| !job.case.is_essential);
    assert_eq!(next.unwrap().case.faults, [&job.case.faults[..], &job.case.faults].concat());
}

#[test]
fn after_a_bug_a_quick_fault_no_longer_waits_for_minutes_of_steady_input() {
    let mut baseline = copier();
    baseline.history.observed.clock = ClockKind::Simulated;
    let is_rebalance_first = |has_bug| {
        let mut coverage = Coverage::new(Plan::new(&baseline, &plan_scope()));
        if has_bug {
            coverage.order_for_further_bugs(&baseline);
        }
        let first = std::iter::from_fn(|| coverage.take(None)).find_map(|job| {
            let [fault] = &job.case.faults[..] else { return None };
            Some(fault.action).filter(|it| matches!(it, Action::Rebalance | Action::SteadyInput))
        });
        first == Some(Action::Rebalance)
    };
    assert!(!is_rebalance_first(false));
    assert!(is_rebalance_first(true));
}
