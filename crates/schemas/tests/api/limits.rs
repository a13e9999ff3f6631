//! Large and deep inputs. Test threads have a stack of 2 MiB.

use prost_reflect::prost::encoding;
use seedlog_schemas::{Registry, decode_protobuf};
use serde_json::json;

use crate::support::{Directory, PROTO, assert_error, generated, load};

fn wrap(field: u32, content: Vec<u8>) -> Vec<u8> {
    let mut out = Vec::new();
    encoding::bytes::encode(field, &content, &mut out);
    out
}

#[test]
fn schemas_work_up_to_the_nesting_limit() {
    let nested = |depth| {
        let avro = (0..depth).fold(json!("int"), |inner, n| {
            let field = json!({"name": "f", "type": inner});
            json!({"type": "record", "name": format!("R{n}"), "fields": [field]})
        });
        let json = (0..depth).fold(json!({}), |inner, _| json!({"properties": {"f": inner}}));
        [avro.to_string(), json.to_string(), "message M {".repeat(depth) + &"}".repeat(depth)]
    };
    for text in nested(31) {
        generated(&load("a", text).unwrap());
    }
    for text in nested(33) {
        assert_error(load("a", text), "more than 32 levels");
    }
    assert_error(load("a", " ".repeat(2 << 20)), "larger than 1 MiB");
    let directory = Directory::new();
    directory.write("0.proto", "message M0 {}");
    let text = |n| format!("import '{}.proto'; message M{n} {{}}", n - 1);
    (1..32).for_each(|n| drop(directory.write(&format!("{n}.proto"), text(n))));
    let deepest = directory.load("32.proto", text(32)).unwrap();
    assert_eq!(Registry::default().register("s", &deepest), Ok(33));
    assert_error(directory.load("33.proto", text(33)), "32 levels of imports");
}

#[test]
fn endless_and_huge_values_are_rejected() {
    let endless = r#"{"type":"record","name":"R","fields":[{"name":"r","type":"R","default":{}}]}"#;
    let huge = r#"{"type": "fixed", "name": "F", "size": 1000000000000}"#;
    for text in [endless, huge, r##"{"anyOf": [{"$ref": "#"}, {"$ref": "#"}]}"##] {
        let schema = load("a", text).unwrap();
        assert_error(schema.template(None), "cannot generate");
        assert!(schema.encode(&json!({})).is_err());
        assert_eq!(schema.decode(b"{}"), None);
    }
    let nulls = load("a", r#"{"type": "array", "items": "null"}"#).unwrap();
    assert_eq!(nulls.decode(b"\xfe\xff\xff\xff\xff\x7f\x00"), None);
}

#[test]
fn deep_protobuf_is_rejected() {
    let schema = load("a", PROTO).unwrap();
    let deep = (0..1000).fold(Vec::new(), |inner, _| wrap(1, inner));
    assert!(decode_protobuf(&deep).is_some());
    for depth in [0, 24, 500] {
        let pack = |inner, _| wrap(13, [wrap(1, "x/shop.Order".into()), wrap(2, inner)].concat());
        assert_eq!(schema.decode(&(0..depth).fold(deep.clone(), pack)), None);
    }
    let value = (0..120).fold(json!({}), |inner, _| json!({"parent": inner}));
    assert_error(schema.encode(&value), "nested");
}

#[test]
fn a_schema_that_branches_exponentially_gets_a_shallow_value() {
    let message = |n| format!("message M{n} {{ int32 id = 1; M{0} a = 2; M{0} b = 3; }}", n + 1);
    let text =
        format!("syntax='proto3'; {} message M40 {{}}", String::from_iter((0..40).map(message)));
    assert_eq!(generated(&load("a", text).unwrap())["id"], 123456789);
}
