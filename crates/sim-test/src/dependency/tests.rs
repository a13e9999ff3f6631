use std::io::{Read as _, Write as _};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use seedlog_proxy::Request;

use super::*;
use crate::fault::{Action, CallPoint, Target, When};
use crate::history::{Partition, Trace};
use crate::process::Workspace;
use crate::spec::Spec;
use crate::spec::tests::{spec, test_of};

fn setup() -> (Test, Inputs) {
    let route = "request = 'POST /pay/*'\nstatus = 201\nbody = 'paid {token}'";
    let (http, route) = (vec!["api".into()], vec![toml::from_str(route).unwrap()]);
    let test = test_of(Spec { http, route, ..spec() }).unwrap();
    let inputs = crate::inputs::build(&test, &Workspace::new(|| false).unwrap()).unwrap();
    (test, inputs)
}

#[test]
fn a_call_counts_if_it_took_effect_and_its_key_is_new() {
    let (test, inputs) = setup();
    let proxies = Proxies::new(&test, &inputs, None, None, |_| Instant::ZERO);
    let url = proxies.listen(Some(&"app#1".into())).unwrap().remove("api").unwrap();
    let trace = Trace::new(Instant::ZERO, None, Partition { topic: "orders".into(), index: 0 });
    let mut history = History { inputs: vec![trace], ..History::default() };
    let fault = |action, when, status, occurrence| {
        let point =
            CallPoint { dependency: "api".into(), operation: "POST /pay/*".into(), occurrence };
        Fault { call: Some(point), status, ..Fault::new(action, "app", when, Target::Http) }
    };
    proxies.add_rule("a", &fault(Action::HttpError, When::Before, Some(503), None));
    proxies.add_rule("b", &fault(Action::LoseResponse, When::After, None, Some(2)));
    for (key, expected, effects) in
        [(1, "503", 0), (1, "", 1), (1, "paid 731900001", 1), (2, "201", 2)]
    {
        let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
        write!(stream, "POST /pay/%22731900001 HTTP/1.0\r\nidempotency-key: {key}\r\n\r\n")
            .unwrap();
        let mut response = String::new();
        let _ = stream.read_to_string(&mut response);
        proxies.poll(&mut history, Instant::ZERO);
        assert!(response.contains(expected) && response.is_empty() == expected.is_empty());
        assert_eq!(history.inputs[0].row_times().count(), effects, "{response}");
    }
}

#[test]
fn any_request_has_a_printable_operation_without_its_token() {
    let (test, inputs) = setup();
    let classifier = Classifier::new("api", Protocol::Tcp, &test, &inputs);
    let config = ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() };
    proptest!(config, |(text in "(\\*2\r\n\\$3\r\n|GET|731900001|[/?%é\x1b]|\r\n){0,12}")| {
        let (method, target, body) = ("PUT".into(), text.clone(), text.clone().into());
        let http = Request::Http { method, target, headers: Vec::new(), body };
        for request in [http, Request::Tcp(text.into())] {
            let origin = request::Origin { at: Instant::ZERO, by: &"app#1".into() };
            for call in classifier.calls(&request, origin, &mut tcp::Stream::default()) {
                let name = call.operation.to_string();
                prop_assert!(!name.contains(char::is_control) && !name.contains("7319"));
            }
        }
    });
}
