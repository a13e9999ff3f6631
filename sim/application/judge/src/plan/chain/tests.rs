use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::message::Api;
use seedlog::rng::Rng;

use super::{includes, scaled};
use crate::baseline::Baseline;
use crate::clock::ClockKind;
use crate::coverage::{Coverage, Entry, Extent, Status};
use crate::fault::Action::{self, *};
use crate::fault::{Class, Fault, When};
use crate::fixtures::{copier, plan_scope};
use crate::plan::{Case, Plan, Scope, Shard};
use crate::tests::calls::caller;

fn simulated(mut baseline: Baseline) -> Baseline {
    baseline.history.observed.clock = ClockKind::Simulated;
    baseline
}

fn chains(baseline: &Baseline, scope: &Scope, count: usize) -> Vec<Case> {
    let mut plan = Plan::new(baseline, scope);
    std::iter::from_fn(|| plan.chain(true)).take(count).collect()
}

fn faults(baseline: &Baseline, scope: &Scope) -> Vec<Fault> {
    chains(baseline, scope, 1_000).into_iter().flat_map(|case| case.faults).collect()
}

#[test]
fn a_scaled_number_is_in_its_range_and_reaches_both_ends() {
    let rng = &mut Rng::from_number(1);
    let numbers = BTreeSet::from_iter((0..2_000).map(|_| scaled(rng, 3, 50)));
    assert_eq!([numbers.first(), numbers.last()], [Some(&3), Some(&50)]);
    assert_eq!(scaled(rng, 100, 7), 7);
}

#[test]
fn every_drawn_fault_is_valid_and_from_a_chosen_class() {
    for baseline in [copier(), caller(&["POST /charges"])].map(simulated) {
        for &class in <Class as strum::VariantArray>::VARIANTS {
            for fault in faults(&baseline, &Scope { classes: vec![class], ..plan_scope() }) {
                assert!(fault.parse().is_ok(), "{fault:?}");
                assert!(fault.action.class() == class || fault.action.is_workload(), "{fault:?}");
            }
        }
    }
}

#[test]
fn seeds_and_shards_draw_different_chains_and_one_seed_the_same() {
    let draw = |seed, index| {
        chains(&copier(), &Scope { seed, shard: Shard::new(index, 2), ..plan_scope() }, 5)
    };
    assert_eq!(draw(1, 0), draw(1, 0));
    assert_ne!(draw(1, 0), draw(2, 0));
    assert_ne!(draw(1, 0), draw(1, 1));
}

#[test]
fn thirty_chains_have_every_pair_of_formats_without_compression() {
    let formats = [EmptyHeader, RepeatedHeaders, LargeBatches, CommittedTransactions];
    for seed in 0..10 {
        let chains = chains(&copier(), &Scope { seed, ..plan_scope() }, 30);
        for pair in formats.into_iter().flat_map(|first| formats.map(|second| [first, second])) {
            let has_pair = |chain: &Case| {
                let has = |action| chain.faults.iter().any(|fault| fault.action == action);
                pair.into_iter().all(has) && !has(Compression)
            };
            assert!(chains.iter().any(has_pair), "{pair:?} with seed {seed}");
        }
    }
}

#[test]
fn long_faults_need_the_simulated_clock_and_can_be_skipped() {
    let has_long = |baseline, scope| faults(&baseline, &scope).iter().any(Fault::is_long);
    assert!(has_long(simulated(copier()), plan_scope()));
    assert!(!has_long(copier(), plan_scope()));
    assert!(!has_long(simulated(copier()), Scope { skips_long_faults: true, ..plan_scope() }));
}

#[test]
fn at_most_one_fault_of_a_chain_stops_brokers() {
    for case in chains(&simulated(copier()), &plan_scope(), 1_000) {
        let stops = |fault: &&Fault| {
            matches!(fault.action, BrokerCrash | BrokerRestart | NewAddress | StaleBroker)
        };
        assert!(case.faults.iter().filter(stops).count() <= 1, "{case:?}");
    }
}

#[test]
fn only_a_client_with_leader_epochs_gets_their_errors() {
    for sends_leader_epochs in [false, true] {
        let mut baseline = simulated(copier());
        let signature = baseline.history.observed.signatures.entry("app".into()).or_default();
        signature.sends_leader_epochs = sends_leader_epochs;
        let mut errors = faults(&baseline, &plan_scope()).into_iter().filter_map(|it| it.error);
        assert_eq!(errors.any(|error| error == "UNKNOWN_LEADER_EPOCH"), sends_leader_epochs);
    }
}

#[test]
fn the_faults_of_a_known_bug_are_not_drawn_again() {
    let known = [Fault::new(Kill, "app", When::After, Api::OffsetCommit)];
    let mut plan = Plan::new(&copier(), &plan_scope());
    let is_drawn = |plan: &mut Plan| {
        (0..500).filter_map(|_| plan.chain(false)).any(|case| includes(&case.faults, &known))
    };
    assert!(is_drawn(&mut plan));
    plan.avoid(&known);
    assert!(!is_drawn(&mut plan));
}

#[test]
fn chains_run_with_the_essential_cases_and_then_take_turns_with_the_others() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    let mut taken = Vec::new();
    for _ in 0..100 {
        let id = coverage.take(None).unwrap().id;
        coverage.entries[id].status = Status::Passed;
        taken.push(coverage.entries[id].clone());
    }
    let others = taken.split_off(taken.partition_point(|entry| entry.case.is_essential));
    assert!(taken.iter().any(|entry| entry.is_chain && !entry.is_required()));
    assert!(others.len() > 10);
    let planned = |turns: &[Entry]| turns.iter().filter(|entry| !entry.is_chain).count();
    assert!(others.windows(5).all(|turns| planned(turns) == 1));
}

#[test]
fn the_largest_backlog_is_the_first_planned_case_after_the_essential_ones() {
    let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
    coverage.extent = Extent::Plan;
    let mut jobs = std::iter::from_fn(|| coverage.take(None));
    let first = jobs.find(|job| !job.case.is_essential).unwrap();
    assert_eq!(first.case.faults[0].inputs, Some(110_000));
}

/// Returns the largest backlog of the chains that have some action.
fn largest_backlog_with(baseline: &Baseline, action: Action) -> usize {
    let mut chains = chains(baseline, &plan_scope(), 500);
    chains.retain(|chain| chain.faults.iter().any(|fault| fault.action == action));
    let faults = chains.iter().flat_map(|chain| &chain.faults);
    faults.filter(|fault| fault.action == Backlog).filter_map(|fault| fault.inputs).max().unwrap()
}

#[test]
fn a_slow_handler_gets_minutes_of_work_unless_it_must_shut_down_or_recover_in_time() {
    let mut baseline = simulated(copier());
    baseline.timing.per_input = Duration::from_secs(1);
    assert!(largest_backlog_with(&baseline, Kill) > 60);
    assert!(largest_backlog_with(&baseline, Terminate) < 60);
    baseline.scope.max_recovery = Some(Duration::from_secs(60));
    assert!(largest_backlog_with(&baseline, Kill) < 60);
}

#[test]
fn essential_cases_that_repeat_a_failure_wait_only_if_a_pass_is_impossible() {
    let known = [Fault::without_request(SteadyInput, "app")];
    let urgent = |has_bug| {
        let mut coverage = Coverage::new(Plan::new(&copier(), &plan_scope()));
        coverage.extent = Extent::Essential;
        if has_bug {
            coverage.order_for_further_bugs(&copier());
        }
        coverage.avoid(&known);
        Vec::from_iter(std::iter::from_fn(|| coverage.take(None)).map(|job| job.case))
    };
    let (repeats, others): (Vec<Case>, Vec<Case>) =
        urgent(false).into_iter().partition(|case| includes(&case.faults, &known));
    assert!(!repeats.is_empty());
    let faults = |cases: Vec<Case>| BTreeSet::from_iter(cases.into_iter().map(|case| case.faults));
    assert_eq!(faults(urgent(true)), faults(others));
}
