//! Tests without processes. `sim/tests/test.rs` and `examples/` run real applications.

use seedlog::time::{Duration, Instant};

use crate::baseline::{Baseline, Difference};
use crate::history::History;
use crate::inputs::Input;
use crate::spec::Test;
use crate::spec::tests::spec;

/// Compares two runs with three inputs of one key. A record is its input, topic and content.
fn compare(usual: &[(usize, &str, u64)], actual: &[(usize, &str, u64)]) -> Difference {
    let history = |records: &[(usize, &str, u64)]| {
        let mut history = History::new(3);
        for (offset, (input, topic, hash)) in (0..).zip(records) {
            history.traces[*input].places.push((((*topic).into(), 0), offset));
            history.found.entry((*input, (*topic).into())).or_default().push(*hash);
        }
        history
    };
    let baseline = Baseline::new(history(usual), Instant::ZERO, Duration::ZERO, Duration::ZERO);
    let input = Input { key: Some("k".into()), value: String::new(), partition: 0 };
    let test = Test::new(None, spec()).expect("a valid test");
    Baseline { is_exact: true, ..baseline }.compare(&test, &vec![input; 3], &history(actual))
}

#[test]
fn filters_and_several_outputs_per_input_are_normal() {
    let usual = [(0, "invoices", 1), (0, "invoices", 2)];
    assert_eq!(compare(&usual, &usual), Difference::default());
    // The content may depend on the instance or the time.
    assert_eq!(compare(&usual, &[(0, "invoices", 7), (0, "invoices", 8)]), Difference::default());
}

#[test]
fn a_duplicate_does_not_hide_the_loss_of_another_output() {
    let found = compare(&[(0, "invoices", 1), (0, "invoices", 2)], &[(0, "invoices", 1); 2]);
    assert_eq!((found.lost.len(), found.duplicated.len()), (1, 1));
}

#[test]
fn an_input_in_a_dead_letter_topic_is_not_lost() {
    let usual = [(0, "invoices", 1), (0, "audit", 1), (1, "invoices", 1), (1, "audit", 1)];
    let found = compare(&usual, &[(0, "failed", 1), (1, "audit", 1)]);
    // The topic may also have other inputs without faults.
    let poison =
        compare(&[(0, "invoices", 1), (1, "failed", 1)], &[(0, "failed", 1), (1, "failed", 1)]);
    assert_eq!((poison.diverted, poison.lost.len()), (1, 0));
    assert_eq!((found.diverted, found.lost), (1, vec![(1, "invoices".into())]));
}

#[test]
fn the_last_inputs_are_not_lost_if_the_application_always_buffers_some() {
    let all = [0, 1, 2].map(|input| (input, "invoices", 1));
    assert_eq!(compare(&all[..2], &all[..1]).lost, []);
    assert_eq!(compare(&all[..2], &all[1..2]).lost.len(), 1);
    assert_eq!(compare(&all, &all[..1]).lost.len(), 2);
}

#[test]
fn only_the_first_copy_of_an_output_has_an_order() {
    let (first, second) = ((0, "invoices", 1), (1, "invoices", 1));
    assert_eq!(compare(&[first, second], &[first, second, first]).reordered, []);
    assert_eq!(compare(&[first, second], &[second, first]).reordered, [(0, "invoices".into())]);
}
