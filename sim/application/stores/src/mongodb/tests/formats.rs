//! BSON, messages and files.

use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::{object, value};
use crate::mongodb::bson::{Document, Field, Reader, Value, document};
use crate::mongodb::file::{self, Step};
use crate::mongodb::operation::operations;
use crate::mongodb::outcome::Outcome;
use crate::mongodb::wire::Message;
use crate::mongodb::{bulk, text};

const NAMES: &str = "insert update delete bulkWrite findAndModify aggregate updates ops nsInfo \
    pipeline $merge $in q u _id n writeErrors upserted index cursor firstBatch retriedStmtIds";

fn documents_of(values: impl Strategy<Value = Value>) -> impl Strategy<Value = Document> {
    let fields = (select(Vec::from_iter(NAMES.split(' '))), values);
    let fields = fields.prop_map(|(name, value)| Field { name: name.into(), value });
    vec(fields, 0..6).prop_map(|fields| Document { fields })
}

fn documents() -> impl Strategy<Value = Document> {
    let scalars = prop_oneof![
        Just(Value::Null),
        (-1..4).prop_map(Value::Int32),
        any::<u64>().prop_map(Value::Double),
        any::<u64>().prop_map(Value::Timestamp),
        any::<i64>().prop_map(Value::Date),
        any::<u128>().prop_map(Value::Decimal),
        any::<[u8; 12]>().prop_map(Value::ObjectId),
        vec(any::<char>(), 0..5).prop_map(|text| Value::String(String::from_iter(text))),
        vec(any::<u8>(), 15..18).prop_map(|bytes| Value::Binary { subtype: 3, bytes }),
    ];
    documents_of(scalars.prop_recursive(3, 24, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::Array),
            documents_of(inner).prop_map(Value::Document),
        ]
    }))
}

fn encoded(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_message_is_rejected_or_survives_encoding(
        body in documents(), item in documents(), position: Index, byte: u8
    ) {
        let message = Message::command("shop", body.with("documents", vec![item.into()]));
        let mut bytes = encoded(&message);
        prop_assert_eq!(&encoded(&Message::decode(&bytes).unwrap()), &bytes);
        prop_assert_eq!(Message::decode(&bytes[..position.index(bytes.len())]), None);
        *position.get_mut(&mut bytes) = byte;
        if let Some(damaged) = Message::decode(&bytes) {
            prop_assert_eq!(Message::decode(&encoded(&damaged)), Some(damaged));
        }
    }

    #[test]
    fn every_operation_has_a_result(command in documents(), response in documents()) {
        let operations = operations(&command);
        let mut response = response.with("ok", 1);
        bulk::add_item_error(&mut response, 1);
        let outcome = Outcome::of(&command, &operations, &response);
        prop_assert_eq!(outcome.results.len(), operations.len());
        prop_assert!(outcome.failures.keys().all(|index| *index < operations.len()));
        let json = String::from_utf8(text::column(&command.into()).unwrap()).unwrap();
        let _ = file::parse(Path::new("data.json"), &json);
    }

    #[test]
    fn typed_text_does_not_panic(text in "(1969-12-31T00:00:00)?[-+.:0-9eZé]{0,12}") {
        for name in ["$date", "$numberDecimal", "$oid", "$uuid"] {
            let _ = serde_json::from_str::<Value>(&format!("{{{name:?}: {text:?}}}"));
        }
    }
}

#[test]
fn deep_nesting_is_rejected() {
    let mut bytes = Vec::new();
    (0..230).fold(Document::default(), |inner, _| document!("a" => inner)).encode(&mut bytes);
    assert_eq!(Reader(&bytes).document(), None);
}

#[test]
fn the_checksum_and_the_exhaust_flag_are_removed() {
    let plain = encoded(&Message::command("admin", document!("hello" => 1)));
    let mut flagged = [&plain[..], &[1, 2, 3, 4]].concat();
    flagged[0] += 4;
    flagged[16..20].copy_from_slice(&[1, 0, 1, 0]);
    assert_eq!(encoded(&Message::decode(&flagged).unwrap()), plain);
}

#[test]
fn typed_values_become_plain_text() {
    let uuid = "00000000-0000-4000-8000-000000000001";
    for [json, expected] in [
        ["{'$oid': '0123456789abcdef01234567'}", "0123456789abcdef01234567"],
        ["{'$date': '2024-03-01T01:00:00.5+01:30'}", "2024-02-29T23:30:00.500Z"],
        ["{'$date': '1969-12-31'}", "-86400000"],
        ["0.30000000000000004", "0.3"],
        ["{'$numberDecimal': '-0.050'}", "-0.050"],
        ["{'$binary': {'base64': 'AEAAAAAAAAABAAAAAAAAgA==', 'subType': '03'}}", uuid],
        ["{'a': [2.0, {'$numberLong': '3'}]}", r#"{"a":[2,3]}"#],
    ] {
        assert_eq!(String::from_utf8(text::column(&value(json)).unwrap()).unwrap(), expected);
    }
}

fn parse(text: &str) -> Result<Vec<Step>, crate::StoreError> {
    file::parse(Path::new("shop.stock.json"), &text.replace('\'', "\""))
}

#[test]
fn the_forms_of_a_file_agree() {
    let expected = parse("{'shop.stock': [{'a': 1}, {'a': 2}]}").unwrap();
    for text in [
        "{'shop': {'stock': {'documents': [{'a': 1}, {'a': 2}]}}}",
        "[{'a': 1}, {'a': 2}]",
        "{'a': 1}\n{'a': 2}",
    ] {
        assert_eq!(parse(text).unwrap(), expected);
    }
}

#[test]
fn an_index_gets_the_name_that_a_driver_gives_it() {
    let steps = parse("[{'createIndexes': 'c', 'indexes': [{'key': {'z': 1, 'a': -1}}]}]");
    let named =
        "{'createIndexes': 'c', 'indexes': [{'key': {'z': 1, 'a': -1}, 'name': 'z_1_a_-1'}]}";
    assert_eq!(steps.unwrap(), [Step::Command(object(named))]);
}

#[test]
fn a_mistake_in_a_file_has_its_place_and_the_format() {
    for [text, expected] in [
        ["{'c': [\n{'_id': {'$oid': 'x'}}]}", "invalid value of $oid at line 2"],
        ["{'c': [1]}", "\"c\" must be a list of objects"],
        ["{'c': {'indexes': [{'a': 1}]}}", "no object named key"],
        ["{'c': {'indexes': [], 'docs': []}}", "can have only"],
    ] {
        let message = parse(text).unwrap_err().to_string();
        assert!(message.contains(expected) && message.ends_with(file::FORMAT), "{message}");
    }
}
