use proptest::prelude::*;
use seedlog::ids::Offset;
use seedlog::record::{RecordView, varint};
use seedlog::time::Timestamp;

use super::{Input, Inputs, json, token};
use crate::process::Workspace;
use crate::spec::tests::spec;
use crate::spec::{Spec, Test};

fn build(spec: Spec) -> Result<Inputs, String> {
    super::build(&Test::new(None, spec)?, &Workspace::new(|| false)?)
}

fn command(text: &str) -> Spec {
    Spec { input_command: Some(text.into()), ..spec() }
}

fn found(inputs: &Inputs, value: &[u8], headers: &[u8]) -> Vec<usize> {
    let (offset, timestamp) = (Offset(0), Timestamp(0));
    let record = RecordView { offset, timestamp, key: None, value: Some(value), headers };
    inputs.tokens_of(&record).into_iter().collect()
}

#[test]
fn the_inputs_repeat_with_new_tokens() {
    let inputs = build(Spec { count: Some(3), ..spec() }).unwrap();
    assert_eq!((inputs.count(), inputs.capacity()), (3, 99_999));
    let value = r#"{"id":"731900005","amount":2}"#.into();
    assert_eq!(inputs.get(4), Input { key: Some("key-1".into()), value, partition: 1 });
}

#[test]
fn only_lines_with_a_token_are_templates() {
    let lines = r#"printf '\357\273\277{"id":7}\r\n\n{"id":"a","b":"{key}"}\n{token},{index}\n'"#;
    let inputs = build(command(lines)).unwrap();
    let values: Vec<String> = (0..inputs.count()).map(|it| inputs.get(it).value).collect();
    assert_eq!(values, [r#"{"id":731900001}"#, r#"{"id":"731900002","b":"{key}"}"#, "731900003,3"]);
}

#[test]
fn a_line_changes_only_in_its_token() {
    for (line, field, expected) in [
        (r#" {"z": 10.10, "id" : -1e3 ,"a":1} "#, "id", r#" {"z": 10.10, "id" : T ,"a":1} "#),
        (r#"{"a":{"id":1},"b":[",}"]}"#, "id", r#"{"a":{"id":1},"b":[",}"],"id":"T"}"#),
        (r#"{"order":{"id":5}}"#, "order.id", r#"{"order":{"id":T}}"#),
        (r#"{"order.id":null}"#, "order.id", r#"{"order.id":"T"}"#),
        (r#"{"a":{ }}"#, "a.b.c", r#"{"a":{"b":{"c":"T"} }}"#),
    ] {
        assert_eq!(json::split_at_field(line, field).unwrap().0.join("T"), expected);
    }
    assert!(json::split_at_field(r#"{"a":1}"#, "a.b").unwrap_err().contains("not an object"));
}

#[test]
fn a_command_may_print_large_or_endless_output() {
    let large = build(command(r#"yes "{token} $(printf %02000d 0)" | head -9000"#)).unwrap();
    assert_eq!((large.count(), large.capacity() / 1_000), (9_000, 31));
    assert_eq!(build(Spec { count: Some(5), ..command("yes {}") }).unwrap().count(), 5);
}

#[test]
fn mistakes_name_the_place_and_the_fix() {
    for (spec, expected) in [
        (Spec { count: Some(10_001), ..spec() }, "1 to 10000 inputs"),
        (Spec { input_file: Some("/dev/zero".into()), ..spec() }, ":1: the record has more than"),
        (command("yes {}"), "1 to 10000 inputs"),
        (command("yes ''"), "too many empty lines"),
        (command("echo '{}'; echo text"), "input-command:2: expected a JSON object"),
        (command("echo {token} 731900002"), "731900002 is also the token"),
        (command("echo broken >&2; exit 4"), "exited with code 4: broken"),
        (command("true"), "there are no values"),
    ] {
        let error = build(spec).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_longer_number_is_not_a_token_but_binary_framing_does_not_hide_one() {
    let inputs = build(Spec { value: Some("{token} +17319000051".into()), ..spec() }).unwrap();
    assert_eq!(found(&inputs, b"731900001 +17319000051 0.27319000023", &[0]), [0]);
    // Protobuf: the token is field 1, and the tags of field 6 are digits.
    assert_eq!(found(&inputs, b"\n\t73190000101", &[0]), [0]);
    assert_eq!(found(&inputs, b"\n\t7319000052\x0c+173190000710", &[0]), [4, 6]);
    assert_eq!(found(&inputs, b"\n\t7319000012\x0c+173190000510", &[0]), [0]);
    // The length of a header key of 24 bytes is the digit 0.
    let mut headers = vec![4];
    for field in ["id", "731900003", &"k".repeat(24), "17319000041"] {
        varint::write(&mut headers, field.len().try_into().unwrap());
        headers.extend(field.as_bytes());
    }
    assert_eq!(found(&inputs, b"", &headers), [2]);
}

#[test]
fn a_template_may_put_digits_next_to_its_token() {
    let inputs = build(Spec { value: Some("{token}{index}".into()), ..spec() }).unwrap();
    assert_eq!(found(&inputs, inputs.get(7).value.as_bytes(), &[0]), [7]);
}

#[test]
fn a_token_is_found_in_any_text() {
    let inputs = build(spec()).unwrap();
    proptest!(|(number in 0..99_999_usize, before in "[^0-9]{0,9}", after in "[^0-9]{0,9}")| {
        let text = format!("{before}{}{after}", token(number));
        prop_assert_eq!(inputs.tokens(text.as_bytes()).collect::<Vec<_>>(), [number]);
    });
}
