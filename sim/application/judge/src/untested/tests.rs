//! The tests of queries need a database, and are in `seedlog-trial`.

use super::*;
use crate::fixtures::{Builder, Sent, copier};
use crate::history::{Conversion, Sample, Slot, StepEvent, StepResult, Submission, ValueType};
use crate::invariant::{Condition, Invariant, Mentions, Requirement};
use crate::undecided::ReasonId;

/// The inputs of the second step.
const COPIES: [usize; 4] = [1, 2, 4, 5];

/// Returns two entities, each with one step and then a step with two copies.
fn entities() -> Builder {
    let mut run = Builder::new();
    run.inputs(6);
    run.history.observed.steps.slots.extend([0..1, 1..3, 1..3].map(|copies| Slot {
        entity: 0..3,
        label: Some(format!("step {}", copies.start + 1)),
        copies,
        ..Slot::default()
    }));
    run
}

#[test]
fn a_request_that_no_copy_gets_through_is_a_mistake_unless_it_is_intended() {
    let mut run = entities();
    run.accept(None);
    for input in COPIES {
        assert_eq!(mistakes(&Scope::default(), &run.history), []);
        run.history.inputs_mut()[input].submission =
            Some(Submission::Failed("got status 404".into()));
    }
    let reason = mistakes(&Scope::default(), &run.history).remove(0);
    assert_eq!(reason.id, ReasonId::StepAlwaysRejected);
    assert!(reason.text.contains("step 2 (orders) was always rejected: it got status 404"));
    run.history.observed.steps.slots[1].may_be_rejected = true;
    assert_eq!(mistakes(&Scope::default(), &run.history), []);
}

#[test]
fn a_record_is_rejected_if_it_only_logs_an_error_or_becomes_a_dead_letter() {
    let mut logged = entities();
    logged
        .history
        .observed
        .input_errors
        .extend(COPIES.map(|input| (input, ["KeyError".into()].into())));
    let mut diverted = entities();
    diverted.send_to("orders-dlq", 1..3, Sent::Written).send_to("orders-dlq", 4..6, Sent::Written);
    for mut run in [logged, diverted] {
        assert_eq!(mistakes(&Scope::default(), &run.history).len(), 1);
        run.send(1..2, Sent::Written);
        assert_eq!(mistakes(&Scope::default(), &run.history), []);
    }
}

#[test]
fn a_command_that_fails_for_every_entity_is_a_mistake() {
    let mut history = entities().history;
    for entity in [0, 3] {
        assert_eq!(mistakes(&Scope::default(), &history), []);
        let at = history.active;
        let text = "step 3 exited with code 1".into();
        history.observed.steps.events.push(StepEvent {
            at,
            entity,
            result: StepResult::Failed,
            text,
        });
    }
    assert_eq!(mistakes(&Scope::default(), &history)[0].id, ReasonId::StepFailed);
}

#[test]
fn a_table_that_only_a_fault_fills_is_enough_for_a_search() {
    let mut baseline = copier();
    let requirements = vec![Requirement::Rows { probe: 0, tables: vec!["refunds".into()] }];
    baseline.scope.invariants.push(Invariant {
        name: "rule".into(),
        condition: Condition::Never,
        is_embedded: false,
        mentions: Mentions { requirements, ..Mentions::default() },
    });
    baseline.history.observed.evaluations.samples.insert(0, Sample::default());
    assert_eq!(mistakes(&baseline.scope, &baseline.history), []);
    assert!(warnings(&baseline)[0].contains("`refunds`"));
    let mut trials = Evaluations::default();
    assert_eq!(after_trials(&baseline, &trials, true)[0].id, ReasonId::EmptyTableInQuery);
    assert_eq!(after_trials(&baseline, &trials, false), []);
    let number = ValueType { text: None, conversion: Conversion::Never };
    trials.samples.entry(0).or_default().types.insert(number);
    assert_eq!(after_trials(&baseline, &trials, true), []);
}

#[test]
fn copies_compete_as_requests_or_in_different_partitions() {
    let mut run = entities();
    assert!(copies_in_one_partition(&run.history)[0].contains("step 2"));
    run.history.inputs_mut()[2].partition.index = 1;
    assert!(copies_in_one_partition(&run.history).is_empty());
    assert!(copies_in_one_partition(&entities().accept(None).history).is_empty());
}
