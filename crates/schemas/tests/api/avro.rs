//! Avro schemas and records.

use serde_json::json;

use crate::support::{AVRO, Directory, assert_error, generated, load, with_field};

#[test]
fn a_generated_value_fills_every_field_and_defaults_apply() {
    let schema = load("a.avsc", AVRO).unwrap();
    let mut value = generated(&schema);
    assert_eq!(value.as_object_mut().unwrap().remove("total"), Some(json!(42)));
    let mut bytes = schema.encode(&value).unwrap();
    let expected = json!({
        "customerId": 3, "orderId": "00000000-0000-4000-8000-000123456789", "total": "0.01",
        "placed": 1000, "day": 2, "note": "note-3", "state": "NEW", "hash": "xx",
        "weights": [42.0], "flags": {"key": true}, "parent": null,
    });
    assert_eq!(schema.decode(&bytes), Some(expected));
    bytes.push(0);
    assert_eq!(schema.decode(&bytes), None);
    assert!(schema.template(Some("customer_id")).unwrap().contains(r#""customerId": {token}"#));
    assert_error(schema.template(Some("state")), "use one of: customerId, orderId");
}

#[test]
fn values_are_converted_leniently_and_errors_name_the_field() {
    let schema = load("a.avsc", AVRO).unwrap();
    let set = |field, value| with_field(&schema, field, value);
    assert_eq!(set("note", json!(5)), Ok(json!(5)));
    assert_eq!(set("note", json!({"string": 5})), Ok(json!("5")));
    assert_eq!(set("customerId", json!("5")), Ok(json!(5)));
    assert_eq!(set("total", json!(-1.5)), Ok(json!("-1.50")));
    assert_eq!(set("placed", json!("1970-01-01T01:00:01.5+01:00")), Ok(json!(1500)));
    assert_eq!(set("day", json!("1970-02-01")), Ok(json!(31)));
    assert_error(set("total", json!(0.001)), "2 after the point");
    assert_error(set("total", json!("1e999999999")), "field `total`");
    assert_error(set("customerId", json!(1_u64 << 31)), "expected int");
    assert_error(set("parent", json!({"typo": 1})), "field `parent.typo`: not in the schema");
    assert_error(set("parent", json!({})), "field `parent.customerId`: missing");
}

#[test]
fn names_resolve_in_lists_and_sibling_files() {
    let part = r#"{"type":"record", "name":"x.Part", "fields":[{"name":"id", "type":"long"}]}"#;
    let whole = r#"{"type":"record", "name":"x.Whole", "fields":[{"name":"p", "type":"Part"}]}"#;
    let list = format!("/* both */ [{part}, {whole}]");
    assert_eq!(load("a.avsc", &list).unwrap().name(), "Whole");
    assert_eq!(load("a.avsc#Part", &list).unwrap().name(), "Part");
    let directory = Directory::new();
    assert_error(directory.load("a.avsc", whole), "field `p`: unknown type `Part`");
    directory.write("b.avsc", part);
    assert_eq!(directory.load("a.avsc", whole).unwrap().id_field().unwrap(), "p.id");
    assert_eq!(generated(&load("a.avsc", "\"long\"").unwrap()), 123456789);
}

#[test]
fn an_error_is_a_record_and_a_big_decimal_has_its_own_scale() {
    let text = r#"{"type": "error", "name": "Refused", "fields": [
        {"name": "total", "type": {"type": "bytes", "logicalType": "big-decimal"}}]}"#;
    let schema = load("a.avsc", text).unwrap();
    assert_eq!(generated(&schema), json!({"total": 42}));
    assert_eq!(schema.encode(&json!({"total": "-0.05"})).unwrap(), [6, 2, 0xfb, 4]);
    assert_eq!(schema.decode(&[6, 2, 0xfb, 4]), Some(json!({"total": "-0.05"})));
}

#[test]
fn a_status_gets_no_token_and_a_duration_no_date() {
    let text = r#"{"type": "record", "name": "Job", "fields": [{"name": "status", "type": "int"},
        {"name": "drying_time", "type": "int"}, {"name": "booking_time", "type": "long"}]}"#;
    let template = load("job.avsc", text).unwrap().template_without_id().unwrap();
    assert_eq!(template, r#"{ "status": {index}, "drying_time": 1, "booking_time": {time} }"#);
    let schema = load("job.avsc", text.replace("booking_time", "label")).unwrap();
    assert_eq!(schema.template_without_id(), None);
    assert_eq!(schema.id_field().unwrap(), "label");
}
