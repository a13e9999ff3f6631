use super::*;
use crate::StubResponse;

const CHUNKED: &str = "Transfer-Encoding: chunked\r\n\r\n1;x\r\na\r\n2\r\nbc\r\n0\r\nT: 1\r\n\r\n";

fn echo(_: Address) -> Upstream {
    Upstream::Stub(Arc::new(|request| {
        let Request::Http { body, .. } = request else { panic!("{request:?}") };
        StubResponse { status: 200, headers: Vec::new(), body: body.clone() }
    }))
}

fn mock(address: Address) -> Upstream {
    Upstream::Http { address, host: "mock".into(), base_path: "/v1".into() }
}

#[test]
fn pipelined_requests_get_their_responses() {
    let test = Fixture::new(echo);
    let mut gzip = Vec::new();
    flate2::read::GzEncoder::new(&b"text"[..], Default::default()).read_to_end(&mut gzip).unwrap();
    test.client.send("HEAD / HTTP/1.1\r\n\r\nPOST / HTTP/1.0\r\nContent-Encoding: gzip\r\n");
    test.client.send(format!("Content-Length: {}\r\n\r\n", gzip.len()));
    test.client.send(gzip);
    test.decide(Decision::Fail(429));
    assert_eq!(test.finish()[0], Event::Response(Response::Http { status: 429 }));
    let text = test.client.rest();
    assert!(text.contains("Retry-After: 1") && text.contains("\r\n\r\nHTTP/1.1 200"), "{text}");
    assert!(text.ends_with("application/json\r\nContent-Length: 4\r\n\r\ntext"), "{text}");
}

#[test]
fn a_request_goes_only_to_the_configured_server() {
    let test = Fixture::new(mock);
    test.client.send("PUT http://other.invalid?q HTTP/1.1\r\nUpgrade: h2c\r\n");
    test.client.send_last(format!("Expect: 100-continue\r\n{CHUNKED}"));
    test.client.expect("HTTP/1.1 100 Continue\r\n\r\n");
    test.pass();
    let server = test.accept();
    server.expect("PUT /v1?q HTTP/1.1\r\nHost: mock\r\nConnection: close\r\n");
    server.expect("Content-Length: 3\r\n\r\nabc");
    server.send_last("HTTP/1.0 201 Created\r\n\r\nok");
    assert_eq!(test.finish(), [Event::Response(Response::Http { status: 201 })]);
    assert!(test.client.rest().ends_with("Content-Length: 2\r\n\r\nok"));
}

#[test]
fn a_redirect_leads_to_the_proxy() {
    for [location, expected] in [
        ["http://MOCK:80/v1/a?b", "http://proxy/a?b"],
        ["/v1", "/"],
        ["/v10/a", "/.seedlog-root/v10/a"],
        ["http://mock.invalid/v1/a", "http://mock.invalid/v1/a"],
    ] {
        let test = Fixture::new(mock);
        test.client.send_last("GET /.seedlog-root/x HTTP/1.0\r\nHost: proxy\r\n\r\n");
        test.pass();
        let server = test.accept();
        server.expect("GET /x ");
        server.send_last(format!("HTTP/1.0 307 Moved\r\nLocation: {location}\r\n\r\n"));
        test.finish();
        assert!(test.client.rest().contains(&format!("Location: {expected}\r\n")), "{location}");
    }
}

#[test]
fn unsupported_requests_are_problems() {
    for (request, problem, status) in [
        ("\x16\x03\x01", "TLS", 400),
        ("PRI * HTTP/2.0\r\n\r\n", "HTTP/2", 400),
        ("PUT / HTTP/1.1\r\nContent-Length: 99999999\r\n\r\n", "64 MiB", 413),
    ] {
        let test = Fixture::new(echo);
        test.client.send(request);
        test.expect_problem(problem);
        test.client.expect(format!("HTTP/1.1 {status}"));
    }
}

#[test]
fn an_unreachable_server_is_a_bad_gateway() {
    let test = Fixture::new(|_| mock(Address::Tcp(Vec::new())));
    test.client.send("GET / HTTP/1.1\r\n\r\n");
    test.pass();
    test.expect_problem("mock");
    assert_eq!(test.decide(Decision::Close), Event::Response(Response::Http { status: 502 }));
    assert_eq!(test.client.rest(), "");
}

proptest! {
    #[test]
    fn fuzz_requests(bytes in corrupted(format!("PUT a://b/c HTTP/1.1\r\n{CHUNKED}").into())) {
        let test = Fixture::new(echo);
        test.client.send_last(bytes);
        assert_eq!(test.finish().len() % 2, 0);
    }

    #[test]
    fn fuzz_responses(bytes in corrupted(format!("HTTP/1.1 200 OK\r\n{CHUNKED}").into())) {
        let test = Fixture::new(mock);
        test.client.send_last("GET / HTTP/1.0\r\n\r\n");
        test.pass();
        let server = test.accept();
        server.send_last(bytes);
        assert_eq!(test.finish().len(), 1);
    }
}
