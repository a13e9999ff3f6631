//! Applications that commit no offsets: HTTP services, and consumers with their own store.

use super::verdict::letters;
use crate::baseline::Baseline;
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::Submission;

#[test]
fn a_loss_needs_a_later_output_and_a_restart() {
    let mut builder = Builder::new();
    builder.inputs(3).fetch(0..3).send(1..2, Written);
    assert_eq!(letters(&builder.judge(&producer()).results), "c.c");
    assert_eq!(letters(&builder.restart().judge(&producer()).results), "L.c");
}

#[test]
fn only_an_accepted_request_can_be_lost() {
    let mut builder = Builder::new();
    builder.inputs(2).accept(Some("app#1")).send(0..2, Dropped);
    builder.history.inputs_mut()[1].submission = Some(Submission::Failed("got status 503".into()));
    assert_eq!(letters(&builder.restart().judge(&producer()).results), "La");
}

#[test]
fn an_accepted_input_is_not_filtered_if_its_repetition_has_an_output() {
    let mut builder = Builder::new();
    builder.inputs(2 * COUNT).accept(None).send(1..2 * COUNT, Written);
    let baseline = Baseline::new([&builder.history; 2], COUNT, destinations()).unwrap();
    assert!(baseline.loses_without_faults && baseline.has_output(0));
}
