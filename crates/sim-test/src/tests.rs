//! Tests without processes. `sim/tests/test.rs` and `examples/` run real applications.

use proptest::prelude::*;
use seedlog::time::{Duration, Instant};

use crate::baseline::{Baseline, Difference};
use crate::history::History;
use crate::inputs::{self, Input, token, tokens};
use crate::process::Workspace;
use crate::spec::{Spec, Test, name_of};

fn spec() -> Spec {
    let (input, output) = (Some("orders".into()), vec!["invoices".into()]);
    Spec { command: vec!["true".into()], input, output, ..Spec::default() }
}

fn build(spec: Spec) -> Result<Vec<Input>, String> {
    inputs::build(&Test::new(None, spec)?, &Workspace::new(|| false)?)
}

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

#[test]
fn lines_get_their_token_in_a_field_of_the_same_type() {
    let lines = r#"printf '{"id":7}\r\n\n{"id":"a"}\n{token},{index}\n'"#;
    let inputs = build(Spec { input_command: Some(lines.into()), ..spec() }).expect("valid inputs");
    let values: Vec<&str> = inputs.iter().map(|input| &*input.value).collect();
    assert_eq!(values, [r#"{"id":731900001}"#, r#"{"id":"731900002"}"#, "731900003,3"]);
}

#[test]
fn mistakes_name_the_option_and_the_fix() {
    let command = |text: &str| Spec { input_command: Some(text.into()), ..spec() };
    for (spec, expected) in [
        (Spec { command: Vec::new(), ..spec() }, "after `--`"),
        (Spec { output: Vec::new(), ..spec() }, "--output, or pass --check"),
        (Spec { input: Some("orders:x".into()), ..spec() }, "like orders:6"),
        (Spec { claim: vec!["fenced=0".into()], ..spec() }, "use lost, duplicated or reordered"),
        (Spec { budget: Some("soon".into()), ..spec() }, "budget: expected a duration"),
        (Spec { count: Some(10_001), ..spec() }, "1 to 10000 inputs"),
        (Spec { port: Some(9092), instances: Some(2), ..spec() }, "only one process"),
        (command("echo '{}'; echo text"), "input-command:2: expected a JSON object"),
        (command("echo broken >&2; exit 4"), "exited with code 4"),
        (command("true"), "there are no values"),
    ] {
        let error = build(spec).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_application_is_named_after_its_code() {
    for (command, name) in [
        ("python3.12 -u src/billing.py", "billing"),
        ("java -Xmx1g -cp libs com.shop.Billing", "Billing"),
        ("A=1 ./target/billing {dir}", "billing"),
        ("java -jar billing-1.0.jar", "app"),
    ] {
        assert_eq!(name_of(&[command.into()]), name);
    }
}

proptest! {
    #[test]
    fn a_token_is_found_in_any_text(
        index in 0..10_000_usize, before in "\\PC{0,9}", after in "\\PC{0,9}"
    ) {
        let text = format!("{before}{}{after}", token(index));
        prop_assert!(tokens(text.as_bytes(), 10_000).any(|found| found == index));
        prop_assert!(!tokens(text.as_bytes(), index).any(|found| found >= index));
    }
}
