use proptest::prelude::*;
use seedlog::ids::Offset;
use seedlog::record::{RecordView, varint};
use seedlog::time::Timestamp;

use super::{Decoder, Defect, Inputs, json, sample, token};
use crate::process::Workspace;
use crate::spec::{Framing, Spec};
use seedlog_spec::fixtures::{spec, test_of};

fn build(spec: Spec) -> Result<Inputs, String> {
    super::build(&test_of(spec)?, &Workspace::new(|| false).unwrap())
        .map_err(|error| error.to_string())
}

fn command(text: &str) -> Spec {
    Spec { input_command: Some(text.into()), ..spec() }
}

fn found(inputs: &Inputs, value: &[u8], headers: &[u8]) -> Vec<usize> {
    let offset = Offset(0);
    let timestamp = Timestamp(0);
    let record = RecordView { offset, timestamp, key: None, value: Some(value), headers };
    let decoder = Decoder { inputs, registry: &|bytes| inputs.registry.decode(bytes) };
    decoder.tokens("invoices", &record).into_iter().collect()
}

fn text(inputs: &Inputs, number: usize) -> String {
    String::from_utf8(inputs.text(number)).unwrap()
}

fn with_files(files: &[(&str, &[u8])], spec: Spec) -> Result<Inputs, String> {
    let workspace = Workspace::new(|| false).unwrap();
    for (name, bytes) in files {
        std::fs::write(workspace.directory.join(name), bytes).unwrap();
    }
    build(Spec { directory: Some(workspace.directory.clone()), ..spec })
}

#[test]
fn the_inputs_repeat_with_new_tokens() {
    let inputs = build(Spec { count: Some(3), ..spec() }).unwrap();
    assert_eq!((inputs.count(), inputs.capacity()), (3, 130_000));
    let value = r#"{"id":"731900005","amount":2}"#.into();
    let input = inputs.get(4).unwrap();
    assert_eq!((input.key, input.value), (Some("key-1".into()), Some(value)));
    assert_eq!((input.partition.index, input.timestamp), (1, None));
}

#[test]
fn only_the_data_can_rule_out_the_last_tokens() {
    let inputs = build(Spec { check: Some("true".into()), ..spec() }).unwrap();
    assert_eq!(inputs.capacity(), 130_000);
    let inputs = build(Spec { value: Some("{token} 732000005".into()), ..spec() }).unwrap();
    assert_eq!(inputs.capacity(), 100_004);
    assert_eq!(found(&inputs, &inputs.text(0), &[0]), [0]);
}

#[test]
fn only_a_default_number_of_partitions_is_raised() {
    for (input, expected) in [("orders", 8), ("orders:2", 2)] {
        let spec = Spec { input: vec![input.into()], ..spec() };
        let inputs = build(spec.clone()).unwrap().with_partitions(Some(8));
        let scenario = inputs.cluster_setup(&test_of(spec).unwrap()).unwrap().scenario().unwrap();
        assert!(scenario.topics.iter().all(|topic| topic.partitions == expected));
        assert_eq!(inputs.get(7).unwrap().partition.index, 7 % expected.cast_signed());
    }
}

#[test]
fn a_large_record_is_valid_and_has_no_token_of_an_input() {
    let inputs = build(spec()).unwrap();
    let large = inputs.bad_record(&inputs.get(0).unwrap(), Defect::Large).unwrap().value.unwrap();
    assert!(large.len() > 1_048_000 && serde_json::from_slice::<serde_json::Value>(&large).is_ok());
    assert_eq!(inputs.finder.in_line(&large[large.len() - 100..]).count(), 0);
}

#[test]
fn only_lines_with_a_token_are_templates() {
    let lines = r#"printf '\357\273\277{"id":7}\r\n\n{"id":"a","b":"{key}"}\n{token},{index}\n'"#;
    let inputs = build(command(lines)).unwrap();
    let values: Vec<String> = (0..inputs.count()).map(|it| text(&inputs, it)).collect();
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
        let json::FieldSpan { replaced, before, after } = json::find_field(line, field).unwrap();
        let mut line = line.to_owned();
        line.replace_range(replaced, &format!("{before}T{after}"));
        assert_eq!(line, expected);
    }
    assert!(
        json::find_field(r#"{"a":1}"#, "a.b").unwrap_err().to_string().contains("not an object")
    );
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
        (Spec { value: Some("{token:iso}".into()), ..spec() }, "value: {token:iso}: the formats"),
        (Spec { header: vec!["type".into()], ..spec() }, "header: write it like"),
        (Spec { schema: vec!["order=a.avsc".into()], ..spec() }, "did you mean \"orders\""),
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
    assert_eq!(found(&inputs, &inputs.text(7), &[0]), [7]);
}

#[test]
fn a_token_is_found_in_any_text() {
    let inputs = build(spec()).unwrap();
    proptest!(|(number in 0..130_000_usize, before in "[^0-9]{0,9}", after in "[^0-9]{0,9}")| {
        let text = format!("{before}{}{after}", token(number));
        prop_assert_eq!(inputs.finder.in_line(text.as_bytes()).collect::<Vec<_>>(), [number]);
    });
}

#[test]
fn a_token_is_found_in_each_binary_form() {
    for template in ["{token:int32}", "{hex:01}{token:int64}", "{uuid:bytes}", "{uuid}"] {
        let inputs = build(Spec { value: Some(template.into()), ..spec() }).unwrap();
        for number in [0, 1_234, 99_999, 129_999] {
            assert_eq!(found(&inputs, &inputs.text(number), &[0]), [number], "{template}");
        }
    }
}

#[test]
fn a_binary_sample_gets_a_token_through_its_schema() {
    let schema = br#"{"type":"record","name":"Order","fields":[
        {"name":"amount","type":"long"},{"name":"orderId","type":"long"}]}"#;
    let line = b"{\"ts\":5,\"key\":\"100\",\"headers\":[\"a\",\"\xff\"],\
        \"payload\":\"\\u0000\\u0000\\u0000\\u0000*\\u0006\xc8\\u0001\"}\r\n";
    let files: [(&str, &[u8]); 2] = [("a.avsc", schema), ("a.jsonl", line)];
    let spec = Spec { input_records: Some("a.jsonl".into()), ..spec() };
    assert!(with_files(&files, spec.clone()).unwrap_err().contains("with --schema"));
    let inputs = with_files(&files, Spec { schema: vec!["a.avsc".into()], ..spec }).unwrap();
    let input = inputs.get(1).unwrap();
    assert_eq!((input.key, input.timestamp), (Some("731900002".into()), Some(6)));
    assert_eq!(input.headers[0].value, Some(vec![0xff]));
    let value = input.value.unwrap();
    let decoded = inputs.registry.decode(&value).unwrap();
    assert_eq!(decoded, serde_json::json!({ "amount": 3, "orderId": 731_900_002 }));
    let plain = inputs.with_framing(Framing::Plain).get(1).unwrap().value.unwrap();
    assert_eq!(plain, value[5..]);
    assert_eq!([found(&inputs, &value, &[0]), found(&inputs, &plain, &[0])], [[1], [1]]);
}

#[test]
fn the_topics_of_a_join_have_each_key_in_the_same_partition() {
    let spec = Spec {
        input: vec!["orders:5".into(), "payments:5".into()],
        preload: vec!["customers:5=a.jsonl".into()],
        value: Some("{orders.token} {token}".into()),
        ..spec()
    };
    let inputs = with_files(&[("a.jsonl", br#"{"key":"key-1","payload":{}}"#)], spec).unwrap();
    let [order, payment] = [2, 3].map(|number| inputs.get(number).unwrap().partition);
    assert_eq!((&*payment.topic, text(&inputs, 3)), ("payments", "731900003 731900004".into()));
    assert_eq!([order.index, payment.index], [inputs.preloaded().unwrap()[0].partition.index; 2]);
}

#[test]
fn no_template_or_sample_causes_a_panic() {
    let part = r#"(\{|\}|\[|\]|:|,|"|\.|é|0|hex|token|time|iso|"payload"|"headers"){0,16}"#;
    proptest!(|(text in part)| {
        let topics = ["a".into()];
        prop_assert_eq!(super::template::masked(&text, &topics).len(), text.len());
        prop_assert!(sample::parse(text.as_bytes()).is_err() || text.contains("payload"));
    });
}

#[test]
fn more_generated_ids_can_be_made_unique() {
    let schema = br#"{"properties": {"userId": {}, "id": {}, "eventId": {}, "receiptId": {}}}"#;
    let spec = Spec { schema: vec!["a.json".into()], ..spec() };
    let test = test_of(spec.clone()).unwrap();
    let inputs = with_files(&[("a.json", schema)], spec).unwrap();
    assert_eq!(text(&inputs, 0).matches(&token(0)).count(), 2);
    let inputs = inputs.with_unique_ids(&test).unwrap();
    assert_eq!(text(&inputs, 0).matches(&token(0)).count(), 3);
    assert!(inputs.with_unique_ids(&test).is_none());
    assert_eq!(json::id_field(r#"{"userId": 1, "orderId": 2}"#).unwrap(), "orderId");
}
