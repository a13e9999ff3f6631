//! The REST API.

use seedlog_schemas::Registry;
use serde_json::{Value, json};

use crate::support::{AVRO, PROTO, load};

/// The response to `METHOD PATH`, or only the code of an error.
fn call(registry: &mut Registry, request: &str, body: &Value) -> Value {
    let (method, path) = request.split_once(' ').unwrap();
    let response = registry.handle(method, path, body.to_string().as_bytes());
    let body: Value = serde_json::from_str(&response.body).unwrap();
    let Some(code) = body.get("error_code") else { return body };
    assert!(code.to_string().starts_with(&response.status.to_string()));
    code.clone()
}

#[test]
fn routes_have_confluents_responses_and_error_codes() {
    let script = r#"POST /subjects/s | {"schema":"\"int\""} | 40401
        POST /subjects/a | {"schema":"\"long\""} | 40403
        POST /subjects/a/versions | {"schema":"\"string\""} | 40901
        POST /subjects/a/versions | {"schema":"{"} | 42201
        GET /apis/ccompat/v7/subjects | {} | ["a"]
        GET /schemas/ids/1/schema | {} | "int"
        GET /schemas/ids/1/versions | {} | [{"subject":"a","version":1}]
        GET /subjects/a/versions/2 | {} | 40402
        GET /subjects/a/versions/0 | {} | 42202
        GET /config/a | {} | 40408
        GET /config/a?defaultToGlobal=true | {} | {"compatibilityLevel":"BACKWARD"}
        PUT /config | {"compatibility":"x"} | 42203
        GET /mode/a | {} | 40409
        PUT /mode/a | {"mode":"IMPORT"} | 42204
        PUT /mode/a | {"mode":"READONLY"} | {"mode":"READONLY"}
        DELETE /subjects/a | {} | 42205
        DELETE /mode/a | {} | {"mode":"READONLY"}
        DELETE /subjects/a?permanent=true | {} | 40405
        DELETE /subjects/a/versions/1?permanent=true | {} | 40407
        DELETE /subjects/a/versions/latest | {} | 1
        DELETE /subjects/a/versions/1 | {} | 40406
        DELETE /subjects/a | {} | 40404
        GET /subjects | {} | []
        GET /subjects?deleted=true | {} | ["a"]
        GET /schemas/ids/1/schema | {} | "int"
        GET /schemas/guids/1 | {} | 40403
        DELETE /subjects/a?permanent=true | {} | [1]
        GET /schemas/ids/1 | {} | 40403
        GET /other | {} | 404"#;
    let mut registry = Registry::default();
    registry.register("a", &load("a", r#"{"type": "int"}"#).unwrap()).unwrap();
    for line in script.lines() {
        let parts = Vec::from_iter(line.trim().split(" | "));
        let response = call(&mut registry, parts[0], &parts[1].parse().unwrap());
        assert_eq!(response.to_string(), parts[2], "{line}");
    }
}

#[test]
fn avro_compatibility_follows_the_level() {
    let mut registry = Registry::default();
    registry.register("s", &load("a", AVRO).unwrap()).unwrap();
    let mut test = |from, to| {
        ["BACKWARD", "FORWARD", "FULL"].map(|level| {
            call(&mut registry, "PUT /config/s", &json!({"compatibility": level}));
            let body = json!({"schema": AVRO.replace(from, to)});
            call(&mut registry, "POST /compatibility/subjects/s/versions", &body)["is_compatible"]
                .take()
        })
    };
    assert_eq!(test("float", "double"), [true, false, false]);
    assert_eq!(test(r#""UNKNOWN", "#, ""), [false, true, false]);
    assert_eq!(test(r#""double", "#, ""), [false, true, false]);
    assert_eq!(test("total", "sum"), [true; 3]);
    assert_eq!(test("day", "night"), [false; 3]);
    assert_eq!(test(r#""day""#, r#""night", "aliases": ["day"]"#), [true, false, false]);
}

#[test]
fn protobuf_converts_between_text_and_descriptors() {
    let proto2 = r#"message A { required string a = 1 [default = "é\""];
        repeated int32 b = 2 [packed = true]; optional group G = 3 { optional A a = 1; } }"#;
    let body = |schema: &Value| json!({"schemaType": "PROTOBUF", "schema": schema});
    for text in [PROTO, proto2] {
        let [mut first, mut second] = [Registry::default(), Registry::default()];
        first.register("s", &load("a", text).unwrap()).unwrap();
        let descriptor = call(&mut first, "GET /schemas/ids/1?format=serialized", &json!({}));
        let printed = call(&mut second, "POST /subjects/s/versions", &descriptor);
        assert!(printed["schema"].as_str().unwrap().starts_with("syntax"));
        for form in [descriptor, printed] {
            assert_eq!(call(&mut first, "POST /subjects/s", &form)["id"], 1);
        }
        let other = body(&json!("message B {}"));
        assert_eq!(call(&mut first, "POST /compatibility/subjects/s/versions/1", &other), 42205);
        assert_eq!(call(&mut first, "POST /subjects/s/versions", &other)["version"], 2);
    }
}

#[test]
fn a_guid_names_a_schema_in_a_route_and_in_a_record() {
    let mut registry = Registry::default();
    let added = call(&mut registry, "POST /subjects/s/versions", &json!({"schema": "\"int\""}));
    let guid: uuid::Uuid = added["guid"].as_str().unwrap().parse().unwrap();
    for route in [format!("GET /schemas/guids/{guid}"), "GET /schemas/ids/1".into()] {
        let expected = json!({"schema": "\"int\"", "guid": added["guid"]});
        assert_eq!(call(&mut registry, &route, &json!({})), expected);
    }
    assert_eq!(registry.decode(&[&[1], &guid.as_bytes()[..], &[6]].concat()), Some(json!(3)));
}
