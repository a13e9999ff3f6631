//! Changes the failing tests of the corpus in ways that must not excuse their failures.

use proptest::prelude::*;
use proptest::sample::Index;
use seedlog_run::run::Verdict;

use super::Recording;
use super::corpus::{CASES, Case};
use crate::baseline::Baseline;
use crate::call::TableName;
use crate::extra_success::race_in_baseline;
use crate::history::{History, ObservationLog};
use crate::invariant::{Condition, Invariant, Mentions};
use crate::trial::Finished;
use crate::undecided::ReasonId;

fn failing_cases() -> impl Iterator<Item = &'static Case> {
    CASES.iter().filter(|case| case.expected_verdict() == Verdict::Violated)
}

fn recording(name: &str) -> &'static Recording {
    &CASES.iter().find(|case| case.name == name).expect(name).recording
}

fn history(trial: &Finished<ObservationLog>) -> History {
    trial.history.history(Default::default()).unwrap()
}

/// Adds an invariant that reads every topic, route and table, and never returns a row.
fn with_invariant(recording: &Recording, condition: Condition) -> Recording {
    let mut mentions = Mentions::default();
    mentions.tables.extend(["records", "calls", "documents", "keys"].map(String::from));
    let last = history(recording.trials.values().next_back().unwrap());
    mentions.tables.extend(last.tables().keys().map(|name| TableName::parse(name).local.into()));
    let invariant = Invariant { name: "added".into(), condition, is_embedded: true, mentions };
    let mut recording = recording.clone();
    let search = &mut recording.search;
    search.settings.invariants.push(invariant.name.clone());
    if let Some(source) = &mut search.source {
        source.scope.invariants.push(invariant.clone());
    }
    search.scope.invariants.push(invariant);
    recording
}

/// Gives the history of a failing trial to each run that has several instances and no fault.
/// Returns `None` if there is no such run.
fn with_wrong_runs(recording: &Recording, choice: Index) -> Option<Recording> {
    let failing = &recording.trials[choice.get(&recording.search.confirmations[0].evidence)];
    let mut changed = recording.clone();
    let mut count = 0;
    for run in changed.trials.values_mut() {
        let mut processes = recording.search.scope.processes.iter();
        let has_no_fault = run.rounds.iter().all(|round| round.fired.is_empty());
        if has_no_fault && processes.any(|process| history(run).instance_count(process) > 1) {
            let rounds = if run.rounds.is_empty() { Vec::new() } else { failing.rounds.clone() };
            *run = Finished { id: run.id, rounds, ..failing.clone() };
            count += 1;
        }
    }
    (count > 0).then_some(changed)
}

proptest! {
    // Each case changes every recording that has a violation.
    #![proptest_config(ProptestConfig {
        cases: 1,
        max_shrink_iters: 0,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn adding_an_invariant_never_removes_a_violation(condition: Index) {
        let condition = *condition.get(&[Condition::Never, Condition::NeverAtRest]);
        for Case { name, recording } in failing_cases() {
            let outcome = with_invariant(recording, condition).judge(&|_, _| {})?;
            prop_assert_eq!(outcome.verdict, Verdict::Violated, "{}: {}", name, outcome.text());
        }
    }

    #[test]
    fn wrong_runs_with_several_instances_never_become_normal(trial: Index) {
        let mut changed = 0;
        for Case { name, recording } in failing_cases() {
            let Some(wrong) = with_wrong_runs(recording, trial) else { continue };
            let verdict = wrong.judge(&|_, _| {})?.verdict;
            // In an older recording, the baseline itself has several instances.
            let normal = history(&recording.trials[&recording.search.normal_runs[0]]);
            let mut processes = recording.search.scope.processes.iter();
            let is_older = processes.any(|process| normal.instance_count(process) > 1);
            let is_allowed =
                verdict == Verdict::Violated || (is_older && verdict == Verdict::Undecided);
            prop_assert!(is_allowed, "{name}: {verdict:?}");
            changed += usize::from(!is_older);
        }
        prop_assert!(changed >= 6);
    }
}

#[test]
fn no_invariant_excuses_too_many_successes_whose_race_is_not_visible() {
    let changed = with_invariant(recording("copies-in-memory-undecided"), Condition::Never);
    let outcome = changed.judge(&|_, _| {}).unwrap();
    assert_eq!(outcome.json()["reason_id"], ReasonId::CompetingCopies.name());
}

#[test]
fn a_baseline_whose_copies_have_raced_cannot_give_a_pass() {
    let Recording { trials, search, .. } = recording("copies-save-buggy");
    let has_race = |id: usize| {
        let run = history(&trials[&id]);
        let baseline = Baseline::with_scope([&run; 2], run.inputs().len(), search.scope.clone());
        race_in_baseline(&baseline.unwrap()).is_some()
    };
    assert!(has_race(search.confirmations[0].shown));
    assert!(!has_race(search.normal_runs[0]));
}
