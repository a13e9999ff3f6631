use std::io::{Read as _, Write as _};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use seedlog_proxy::Request;

use super::*;
use crate::fault::{Action, CallPoint, Target, When};
use crate::history::{Partition, Trace};
use crate::process::Workspace;
use crate::spec::Spec;
use seedlog_spec::fixtures::{spec, test_of};

fn setup() -> (Test, Inputs) {
    let routes = [
        "request = 'POST /pay/*'\nstatus = 201\nbody = 'paid {token}'",
        "request = 'POST /303/*'\nstatus = 303",
        "request = 'POST /307/*'\nstatus = 307",
        "request = 'POST /events'\nfailure = 'failed: {each}<{token}>{end}'",
    ];
    let route = routes.map(|route| toml::from_str(route).unwrap()).into();
    let http = vec!["api".into()];
    let test = test_of(Spec { http, route, ..spec() }).unwrap();
    let inputs = crate::inputs::build(&test, &Workspace::new(|| false).unwrap()).unwrap();
    (test, inputs)
}

fn proxies(test: &Test, inputs: &Inputs) -> Proxies {
    let clock = Clock::real();
    let stores = TrialStores::start(&[], test, inputs, &clock).unwrap();
    Proxies::new(test, inputs, &stores, &clock, |_| Instant::ZERO)
}

#[test]
fn a_call_counts_if_it_took_effect_and_its_key_is_new() {
    let (test, inputs) = setup();
    let proxies = proxies(&test, &inputs);
    let url = proxies.listen(Some(&"app#1".into())).unwrap().remove("api").unwrap();
    let trace = Trace::new(Instant::ZERO, None, Partition { topic: "orders".into(), index: 0 });
    let mut history = History::default();
    history.inputs_mut().push(trace);
    let fault = |action, when, status, occurrence| {
        let point =
            CallPoint { dependency: "api".into(), operation: "POST /pay/*".into(), occurrence };
        Fault { call: Some(point), status, ..Fault::new(action, "app", when, Target::Http) }
    };
    proxies.add_rule("a", &fault(Action::HttpError, When::Before, Some(503), None));
    proxies.add_rule("b", &fault(Action::LoseResponse, When::After, None, Some(2)));
    proxies.add_rule("c", &fault(Action::HttpError, When::After, Some(504), Some(5)));
    for (key, expected, effects) in
        [(1, "503", 0), (1, "", 1), (1, "paid 731900001", 1), (2, "201", 2), (3, "504", 3)]
    {
        let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        write!(stream, "POST /pay/%22731900001 HTTP/1.0\r\nidempotency-key: {key}\r\n\r\n")
            .unwrap();
        let mut response = String::new();
        let _ = stream.read_to_string(&mut response);
        proxies.poll(&mut history, Instant::ZERO);
        assert!(response.contains(expected) && response.is_empty() == expected.is_empty());
        assert_eq!(history.inputs()[0].row_times().count(), effects, "{response}");
    }
}

#[test]
fn repeats_and_redirects_follow_the_rules_of_http() {
    let (test, inputs) = setup();
    let proxies = proxies(&test, &inputs);
    let url = proxies.listen(Some(&"app#1".into())).unwrap().remove("api").unwrap();
    let send = |start: &str, key: &str, body: &str| {
        let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        let headers = format!("Idempotency-Key: {key}\r\nContent-Length: {}", body.len());
        write!(stream, "{start}/731900001 HTTP/1.0\r\n{headers}\r\n\r\n{body}").unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
        proxies.traffic.lock().changed.pop_last().unwrap().1
    };
    assert!(send("PUT /a", "", r#"{"a":1,"b":2}"#).has_effect());
    assert!(!send("PUT /a", "", r#"{"b":2, "a":1}"#).has_effect());
    assert!(send("PUT /a", "", "{}").has_effect());
    let first = send("POST /pay", "k", "[731900001,731900001]");
    assert_eq!(first.tokens, [0, 0]);
    assert!(first.sent.contains_key("value.body[1]") && first.received.contains_key("value.body"));
    let changed = send("POST /pay", "k", "[]");
    assert!(changed.has_key_conflict && changed.failure.is_some() && !changed.has_effect());
    assert!(send("POST /303", "", "").has_effect());
    let moved = send("POST /307", "", "");
    assert!(!moved.has_effect() && moved.failure.is_none());
}

#[test]
fn a_tcp_request_without_a_token_is_recorded_if_it_may_write() {
    let mut unknown = tcp::Stream::default();
    assert!(unknown.classify(b"login", false).is_none());
    unknown.classify(b"insert", true);
    assert_eq!(unknown.classify(b"commit", false).unwrap().verb, crate::call::WITHOUT_TOKEN);
    let mut redis = tcp::Stream::default();
    assert_eq!(redis.classify(b"*2\r\n$4\r\nincr\r\n$1\r\nn\r\n", false).unwrap().verb, "INCR");
    assert!(redis.classify(b"*1\r\n$4\r\nPING\r\n", false).is_none());
}

#[test]
fn binary_values_have_the_fields_of_their_text() {
    let binary = [vec![0, 7], 8_i64.to_be_bytes().into(), vec![0xab; 16], b"\x01[1]".into()];
    let text = ["7", "8", "abababab-abab-abab-abab-abababababab", "[1]"].map(Vec::from);
    assert_eq!(fields::of_sql(&binary), fields::of_sql(&text));
}

#[test]
fn any_request_has_a_printable_operation_without_its_token() {
    let (test, inputs) = setup();
    let classifier = Classifier::new("api", Protocol::Tcp, &test, &inputs);
    let config = ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() };
    proptest!(config, |(text in "(\\*2\r\n\\$3\r\n|GET|731900001|[/?%é\x1b]|\r\n){0,12}")| {
        let method = "PUT".into();
        let target = text.clone();
        let body = text.clone().into();
        let http = Request::Http { method, target, headers: Vec::new(), body };
        for request in [http, Request::Tcp(text.into())] {
            let origin = request::Origin { at: Instant::ZERO, by: &"app#1".into() };
            let mut stream = tcp::Stream::default();
            for call in classifier.classify(&request, &[], origin, &mut stream).calls {
                let name = call.operation.to_string();
                prop_assert!(!name.contains(char::is_control) && !name.contains("7319"));
            }
        }
    });
}

/// Sends a request twice, with a failure response at first. Returns that response.
fn fail_and_repeat(route: &str, body: &str, effects: &[bool]) -> String {
    let (test, inputs) = setup();
    let proxies = proxies(&test, &inputs);
    let url = proxies.listen(Some(&"app#1".into())).unwrap().remove("api").unwrap();
    let point = CallPoint { dependency: "api".into(), operation: route.into(), occurrence: None };
    let fault = Fault::new(Action::PartialFailure, "app", When::Before, Target::Http);
    proxies.add_rule("a", &Fault { call: Some(point), ..fault });
    let mut responses = Vec::new();
    for _ in 0..2 {
        let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        write!(stream, "{route} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        responses.push(std::io::read_to_string(stream).unwrap());
    }
    let calls = &proxies.traffic.lock().changed;
    assert_eq!(Vec::from_iter(calls.values().map(|call| call.has_effect())), effects);
    assert!(responses[0].starts_with("HTTP/1.1 200"));
    responses.remove(0)
}

#[test]
fn one_item_of_a_bulk_request_fails_and_only_items_with_an_id_are_idempotent() {
    let body = r#"{"create":{"_id":"731900001"}}
        {}
        {"index":{"_id":"731900002"}}
        {}
        {"index":{"_id":"731900003"}}
        {}
        {"index":{}}
        {"id":"731900004"}"#;
    let effects = [[true, true, false, true], [false, false, true, true]].concat();
    assert!(fail_and_repeat("POST /_bulk", body, &effects).contains(r#""errors":true"#));
}

#[test]
fn a_failure_response_can_list_the_inputs_of_its_request() {
    let response = fail_and_repeat("POST /events", "[731900002,731900001]", &[false, true]);
    assert!(response.ends_with("failed: <731900002>,<731900001>"), "{response}");
}
