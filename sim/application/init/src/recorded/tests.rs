//! Gives the recording of some tests, and checks what is proposed.

use seedlog_proxy::{Exchange, Header, StubResponse};
use seedlog_runner::{IntegrationRun, SeenRecord, SeenRows, StubCall};

use super::Recorded;
use crate::input::{Candidate, Encoding};
use crate::tests::repository;

const UUID: &str = "7d0c7a52-0f3e-4d4e-9a57-3a1f6f0b2c11";
const AVRO: &str = r#"{"type":"record","name":"Page","fields":[{"name":"uri","type":"string"}]}"#;

fn record(topic: &str, value: impl Into<Vec<u8>>) -> SeenRecord {
    SeenRecord { topic: topic.into(), value: value.into(), ..SeenRecord::default() }
}

fn run_with(records: impl IntoIterator<Item = SeenRecord>) -> IntegrationRun {
    let mut run = IntegrationRun::default();
    run.records.extend(records);
    run
}

fn recorded(run: &IntegrationRun, files: &str) -> Recorded {
    Recorded::new(run, &repository(files), &|text| {
        text.replace("made-up-4711", "***").replace("a\"b-47", "***")
    })
}

fn inputs(recorded: &Recorded) -> Vec<Candidate> {
    let guess = Candidate::of_templates("a guess", "orders", Encoding::default(), Vec::new());
    recorded.add_to_topic("orders", vec![guess])
}

fn first_value(run: &IntegrationRun) -> String {
    inputs(&recorded(run, "")).remove(0).templates.remove(0)
}

#[test]
fn the_token_goes_in_the_field_that_reaches_an_output() {
    let order = record("orders", r#"{"customerId":77,"label":"gift","slip":"S-12","count":12}"#);
    let run = run_with([order, record("invoices", r#"{"for":"S-12","customerId":77}"#)]);
    assert_eq!(
        first_value(&run),
        r#"{"customerId":77,"label":"gift","slip":"S-{token}","count":12}"#
    );
}

#[test]
fn an_id_without_digits_gets_one_token() {
    let run = run_with([record("orders", r#"{"id":"first","of":"first"}"#)]);
    assert_eq!(first_value(&run), r#"{"id":"first{token}","of":"first{token}"}"#);
}

#[test]
fn a_record_with_an_output_precedes_a_bad_one() {
    let orders = [r#"{"id":"bad-1"}"#, r#"{"id":"good-2"}"#].map(|value| record("orders", value));
    let run = run_with(orders.into_iter().chain([record("invoices", "good-2")]));
    assert_eq!(first_value(&run), r#"{"id":"good-{token}"}"#);
    let run = run_with(
        [("orders", "bad-1"), ("orders.dlt", "bad-1"), ("orders", "good-2")]
            .map(|(topic, id)| record(topic, format!(r#"{{"id":"{id}"}}"#))),
    );
    assert_eq!(first_value(&run), r#"{"id":"good-{token}"}"#);
}

#[test]
fn the_key_and_the_headers_repeat_the_id() {
    let mut order = record("orders-8f2", format!(r#"{{"id":"{UUID}","url":"/o/{UUID}"}}"#));
    order.key = Some(format!("order:{UUID}").into());
    let headers = [("ce_id", "e-1"), ("tenantId", "t-1"), ("Authorization", "Bearer abc123")];
    order.headers = headers.map(|(name, value)| (name.into(), value.into())).into();
    let input = inputs(&recorded(&run_with([order]), "")).remove(0);
    assert_eq!(input.templates, [r#"{"id":"{uuid}","url":"/o/{uuid}"}"#]);
    assert_eq!(input.encoding.key.as_deref(), Some("order:{uuid}"));
    assert_eq!(input.encoding.headers, ["ce_id=e-{token}", "tenantId=t-1", "Authorization=test"]);
}

#[test]
fn each_type_of_event_is_named() {
    let values = [r#"{"id":1,"e":{"type":"a"}}"#, r#"{"id":2,"e":{"type":"b"}}"#];
    let inputs = inputs(&recorded(&run_with(values.map(|value| record("orders", value))), ""));
    let types = Vec::from_iter(inputs.iter().map(|input| input.event_type.as_deref()));
    assert_eq!(types, [Some("e.type=a"), Some("e.type=b"), None]);
}

#[test]
fn avro_gets_its_schema_from_the_registry_or_from_the_code() {
    let page = b"\x12/pages/p7";
    let mut framed = run_with([record("orders", [b"\0\0\0\0\x01", &page[..]].concat())]);
    let schema = serde_json::json!({ "schema": AVRO }).to_string();
    framed.registry.handle("POST", "/subjects/orders-value/versions", schema.as_bytes());
    let plain = run_with([record("orders", *page)]);
    let code = format!("== schema.go\nvar page = `{AVRO}`");
    for (recorded, framing) in
        [(recorded(&framed, ""), "registry"), (recorded(&plain, &code), "plain")]
    {
        let input = inputs(&recorded).remove(0);
        assert_eq!(input.templates, [r#"{"uri":"/pages/p{token}"}"#]);
        assert_eq!(input.encoding.framing, Some(framing));
        assert!(recorded.schemas[&input.encoding.schema.unwrap()].contains("Page"));
    }
}

#[test]
fn bytes_without_a_schema_keep_their_length() {
    let with_uuid = record("orders", [b"\x0a$", UUID.as_bytes(), b"\x10\x01"].concat());
    assert_eq!(first_value(&run_with([with_uuid])), "\n${uuid}{hex:1001}");
    let with_text = record("orders", *b"\x01\x0corder-000012\x00");
    assert_eq!(first_value(&run_with([with_text])), "{hex:010c6f7264}{token}{hex:00}");
}

#[test]
fn a_response_has_the_token_of_its_call() {
    let mut run = run_with([record("orders", r#"{"id":"o-12"}"#)]);
    let exchange = |target: &str, status, body: &str| Exchange {
        method: "GET".into(),
        target: target.into(),
        headers: Vec::new(),
        body: Vec::new(),
        response: StubResponse { status, headers: Vec::new(), body: body.into() },
    };
    run.exchanges = vec![
        exchange("/mock/stock/o-12", 200, "{}"),
        exchange("/mock/quotes/o-11", 500, "{}"),
        exchange("/mock/quotes/o-12?v=1", 201, r#"{"order":"o-12","apiKey":"abc"}"#),
    ];
    let mut call = StubCall::default();
    (call.method, call.path, call.has_tokens) = ("GET".into(), "/quotes/*".into(), true);
    let response = recorded(&run, "").response(&call).unwrap();
    assert_eq!(response.body, r#"{"order":"o-{token}","apiKey":"test"}"#);
    assert_eq!(response.status, 201);
    call.path = "/refunds/*".into();
    assert!(recorded(&run, "").response(&call).is_none());
}

#[test]
fn no_secret_of_the_user_is_kept() {
    let binary = record("orders", *b"\x00made-up-4711 order-000012");
    let mut run = run_with([binary, record("orders", r#"{"id":1,"note":"made-up-4711"}"#)]);
    let sql = "\\restrict abc\nCREATE TABLE a (b text DEFAULT 'made-up-4711');\nCOPY a FROM stdin;\nmade-up-4711\n\\.\n";
    run.rows.push(SeenRows { store: "postgres", topic: None, sql: sql.into() });
    let recorded = recorded(&run, "");
    let values = Vec::from_iter(inputs(&recorded).into_iter().flat_map(|input| input.templates));
    assert_eq!(values[0], r#"{"id":{token},"note":"test"}"#);
    assert!(values.iter().all(|value| !value.contains("made") && !value.contains("hex")));
    let rows = recorded.rows("postgres").unwrap().text;
    assert_eq!(rows, "CREATE TABLE a (b text DEFAULT 'test');\nCOPY a FROM stdin;\ntest\n\\.\n");
}

#[test]
fn a_secret_is_found_in_names_and_behind_escapes() {
    let value = r#"{"id":1,"username":"ada","made-up-4711":"{\"x\":\"a\\\"b-47\"}"}"#;
    let mut order = record("orders", value);
    order.headers.push(("x-made-up-4711".into(), "1".into()));
    let mut run = run_with([order]);
    let row = [r#"{"x": "a\\"b-47"}"#, r"\\xmade-up-4711", "ada"].join("\t");
    let sql = format!("\nCREATE TABLE a;\nCOPY a FROM stdin;\n{row}\n");
    run.rows.push(SeenRows { store: "postgres", topic: None, sql });
    let recorded = recorded(&run, "");
    let input = inputs(&recorded).remove(0);
    assert_eq!(input.templates, [r#"{"id":{token},"username":"ada","test":"test"}"#]);
    assert!(input.had_secret && input.encoding.headers.is_empty());
    assert!(recorded.rows("postgres").unwrap().text.ends_with("\n{}\t\\\\x\tada\n"));
}

#[test]
fn a_request_that_has_led_to_a_record_is_a_route() {
    let mut run = run_with([record("invoices", r#"{"id":"o-12"}"#)]);
    let header = |name: &str| Header { name: name.into(), value: "north".into() };
    run.exchanges.push(Exchange {
        method: "POST".into(),
        target: "/orders".into(),
        headers: vec![header("Host"), header("x-tenant")],
        body: r#"{"id":"o-12"}"#.into(),
        response: StubResponse { status: 202, headers: Vec::new(), body: Vec::new() },
    });
    let route = recorded(&run, "").add_to_routes(Vec::new(), true).remove(0).remove(0);
    assert_eq!(route.subject, "POST /orders");
    assert_eq!(route.templates, [r#"{"id":"o-{token}"}"#]);
    assert_eq!(route.encoding.headers, ["x-tenant=north"]);
}
