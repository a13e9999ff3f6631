//! JSON Schema.

use seedlog_schemas::IdKind;
use serde_json::json;

use crate::support::{Directory, JSON, assert_error, generated, load, with_field};

#[test]
fn values_respect_the_constraints() {
    let schema = load("a.json", JSON).unwrap();
    let expected = json!({
        "id": "00000000-0000-4000-8000-000123456789", "kind": "order", "code": "A-1",
        "share": 0.5, "placed": "1970-01-03T00:00:00Z", "items": [{"size": "S", "count": 15}],
    });
    assert_eq!(generated(&schema), expected);
    let set = |field, value| with_field(&schema, field, value);
    assert_error(set("items", json!([{"count": 16}])), "`items.0.count`: expected `multipleOf` 5");
    assert_error(set("parent", json!({})), "`parent.id`: missing");
    assert_error(set("typo", json!(1)), "not in the schema");
    let without_example = load("a.json", JSON.replace("examples", "x")).unwrap();
    assert_error(without_example.template(None), "`code`: expected `pattern`");
}

#[test]
fn references_resolve_to_local_files_only() {
    let directory = Directory::new();
    let text = r#"{"properties": {"b": {"$ref": "b.json"}}}"#;
    assert_error(directory.load("a.json", text), "b.json is not a local file");
    directory.write("b.json", JSON);
    assert_eq!(directory.load("a.json", text).unwrap().id_field().unwrap(), "b.id");
    assert_error(load("a.json", r##"{"$ref": "#/x"}"##), "points to nothing");
}

#[test]
fn an_anchor_belongs_to_its_file() {
    let directory = Directory::new();
    directory.write("b.json", r##"{"definitions": {"b": {"$id": "#size", "const": 2}}}"##);
    let text = r##"{"properties": {"a": {"$ref": "#size"}, "b": {"$ref": "b.json#size"}},
        "$defs": {"a/b": {"$anchor": "size", "const": 1}}}"##;
    assert_eq!(generated(&directory.load("a.json", text).unwrap()), json!({"a": 1, "b": 2}));
    assert_error(load("a.json", r##"{"$ref": "#size"}"##), "points to nothing");
}

#[test]
fn the_token_goes_to_the_ids_that_differ_between_records() {
    let text = r#"{"title": "Purchase", "properties": {
        "customerId": {}, "receiptId": {}, "transactionId": {}, "idempotencyKey": {}}}"#;
    let schema = load("a.json", text).unwrap();
    assert_eq!(schema.id_field().unwrap(), "transactionId");
    let tokens = |kinds| schema.template_with_ids(None, kinds).unwrap().matches("{token}").count();
    assert_eq!(tokens(&[IdKind::Record]), 2);
    assert_eq!(tokens(&[IdKind::Record, IdKind::Unknown]), 3);
}
