//! Protobuf schemas and records.

use seedlog_schemas::{Registry, decode_protobuf};
use serde_json::json;

use crate::support::{Directory, PROTO, assert_error, generated, load, with_field};

#[test]
fn the_header_has_the_position_of_the_message() {
    let header = |file| load(file, PROTO).unwrap().header(258);
    assert_eq!(header("a.proto"), [0, 0, 0, 1, 2, 2, 2]);
    assert_eq!(header("a.proto#shop.Item")[5..], [0]);
    assert_eq!(header("a.proto#Refund")[5..], [4, 2, 0]);
    assert_error(load("a.proto#Other", PROTO), "Item, Order, Refund");
}

#[test]
fn values_follow_the_json_mapping() {
    let schema = load("a.proto", PROTO).unwrap();
    let set = |field: &str, value| with_field(&schema, field, value);
    let unchanged = json!({
        "order_id": i64::MAX, "rates": {"": 0.0, "b": 0.1, "c": "NaN"}, "note": "", "gift": false,
        "extra": {"a": [null, 1.5, {"b": true}], "c": null}, "state": "STATE_UNSPECIFIED",
        "detail": {"@type": "x/shop.Item", "sku": "s", "sizes": [-1]},
    });
    for (field, value) in unchanged.as_object().unwrap() {
        assert_eq!(set(field, value.clone()).as_ref(), Ok(value));
    }
    assert_eq!(
        schema.encode(&json!({"orderId": "1", "customerId": 7})).unwrap(),
        b"\x12\x017\x18\x01"
    );
    assert_eq!(set("placed", json!(1500)), Ok(json!("1970-01-01T00:00:01.500Z")));
    assert_error(set("items", json!([{"typo": 1}])), "field `items.0.typo`");
    assert_error(set("voucher", json!("")), "same oneof as `card`");
    assert_eq!(generated(&schema)["order_id"], 123456789);
    assert_eq!(generated(&schema)["created_at"], 1000);
}

#[test]
fn imports_resolve_from_ancestors_and_become_references() {
    let directory = Directory::new();
    let text = "import 'lib/b.proto'; message A { required B b = 1; }";
    assert_error(directory.load("app/a.proto", text), "'lib/b.proto' not found; put it");
    directory.write("lib/b.proto", "message B { required int32 id = 1; }");
    let schema = directory.load("app/a.proto", text).unwrap();
    let mut registry = Registry::default();
    assert_eq!(registry.register("a", &schema), Ok(2));
    let path = "/subjects/lib%2Fb.proto/versions/1";
    assert_eq!(registry.handle("GET", &format!("{path}/referencedby"), b"").body, "[2]");
    assert!(registry.handle("DELETE", path, b"").body.contains("42206"));
}

#[test]
fn decoding_without_a_schema_is_strict() {
    let decoded = decode_protobuf(b"\x08\x01\x08\x02\x12\x04\x0a\x02hi\x1a\x01\xff");
    assert_eq!(decoded, Some(json!({"1": [1, 2], "2": {"1": "hi"}, "3": "ff"})));
    for bad in [&b"\x08"[..], b"\x00\x00", b"\x12\x05a", b"{}"] {
        assert_eq!(decode_protobuf(bad), None);
    }
}

#[test]
fn unknown_fields_are_kept_next_to_known_ones() {
    let schema = load("a.proto", "message A { optional int32 id = 1; }").unwrap();
    let bytes = b"\x08\x01\x10\x07\x1a\x02hi\x22\x01\xff";
    let value = json!({"id": 1, "2:varint": [7], "3:string": ["hi"], "4:bytes": ["/w=="]});
    assert_eq!(schema.encode(&value).unwrap(), bytes);
    assert_eq!(schema.decode(bytes), Some(value));
    assert_eq!(schema.decode(&bytes[2..]), None);
}

#[test]
fn the_common_types_are_built_in() {
    let types = "Calendar_Period Color Date DateTime DayOfWeek Decimal Expr Fraction Interval \
                 LatLng Localized_Text Money Month Phone_Number Postal_Address Quaternion \
                 TimeOfDay";
    for name in types.split(' ') {
        let text = format!(
            "import 'google/type/{}.proto'; import 'confluent/type/variant.proto';
             message A {{ required google.type.{} a = 1; }}",
            name.to_lowercase(),
            name.replace('_', "")
        );
        generated(&load("a.proto", text).unwrap());
    }
}
