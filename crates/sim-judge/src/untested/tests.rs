//! The tests of invariants need a database, and are with the queries in `seedlog-sim-test`.

use super::*;
use crate::fixtures::{Builder, Sent};
use crate::history::{Slot, Submission};
use crate::undecided::ReasonId;

/// The inputs of the second step.
const COPIES: [usize; 4] = [1, 2, 4, 5];

/// Returns two entities, each with one step and then a step with two copies.
fn entities() -> Builder {
    let mut run = Builder::new();
    run.inputs(6);
    run.history.steps.slots.extend([0..1, 1..3, 1..3].map(|copies| Slot {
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
        run.history.inputs[input].submission = Some(Submission::Failed("got status 404".into()));
    }
    let reason = mistakes(&Scope::default(), &run.history).remove(0);
    assert_eq!(reason.id, ReasonId::StepAlwaysRejected);
    assert!(reason.text.contains("step 2 (orders) was always rejected: it got status 404"));
    run.history.steps.slots[1].may_be_rejected = true;
    assert_eq!(mistakes(&Scope::default(), &run.history), []);
}

#[test]
fn a_record_is_rejected_if_it_only_logs_an_error_or_becomes_a_dead_letter() {
    let mut logged = entities();
    logged.history.input_errors.extend(COPIES.map(|input| (input, ["KeyError".into()].into())));
    let mut diverted = entities();
    diverted.send_to("orders-dlq", 1..3, Sent::Written).send_to("orders-dlq", 4..6, Sent::Written);
    for mut run in [logged, diverted] {
        assert_eq!(mistakes(&Scope::default(), &run.history).len(), 1);
        run.send(1..2, Sent::Written);
        assert_eq!(mistakes(&Scope::default(), &run.history), []);
    }
}

#[test]
fn copies_compete_as_requests_or_in_different_partitions() {
    let mut run = entities();
    assert!(copies_in_one_partition(&run.history)[0].contains("step 2"));
    run.history.inputs[2].partition.index = 1;
    assert!(copies_in_one_partition(&run.history).is_empty());
    assert!(copies_in_one_partition(&entities().accept(None).history).is_empty());
}
