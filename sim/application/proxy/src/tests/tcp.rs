use super::*;

#[test]
fn both_directions_are_independent() {
    let test = Fixture::new(Upstream::Tcp);
    let server = test.accept();
    server.send("hello");
    test.client.expect("hello");
    for request in [vec![1], vec![2; 20_000]] {
        test.client.send(&request);
        assert_eq!(test.pass(), Event::Request(Request::Tcp(request.clone())));
        server.expect(request);
    }
    test.client.send_last("");
    assert_eq!(server.rest(), "");
    server.send_last("done");
    assert_eq!(test.finish(), [Event::Response(Response::Tcp("done".into()))]);
    assert_eq!(test.client.rest(), "done");
}

#[test]
fn a_request_is_forwarded_after_a_disconnect() {
    let test = Fixture::new(Upstream::Tcp);
    let server = test.accept();
    test.client.send("set");
    test.event();
    test.proxy.disconnect_all();
    assert_eq!(test.client.rest(), "");
    test.decisions.send(Decision::Forward).unwrap();
    assert_eq!(server.rest(), "set");
    server.send("ok");
    assert_eq!(test.finish(), [Event::Response(Response::Tcp("ok".into()))]);
}

#[test]
fn drop_does_not_wait_for_a_session() {
    let test = Fixture::new(Upstream::Tcp);
    let server = test.accept();
    test.client.send("set");
    test.event();
    drop(test.proxy);
    assert_eq!(test.client.rest() + &server.rest(), "");
    drop(test.decisions);
    assert_eq!(test.events.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
}

#[test]
fn an_unreachable_server_is_a_problem() {
    Fixture::new(|_| Upstream::Tcp(Address::Tcp(Vec::new()))).expect_problem("cannot connect");
}

#[test]
fn a_tls_handshake_is_a_problem() {
    for ssl_request in [&[][..], &[0; 36]] {
        let test = Fixture::new(Upstream::Tcp);
        test.client.send([ssl_request, b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03"].concat());
        test.expect_problem("sslMode=DISABLED");
    }
}

#[test]
fn only_an_idle_connection_is_closed() {
    let test = Fixture::new(Upstream::Tcp);
    let server = test.accept();
    test.proxy.disconnect_idle(Duration::MAX);
    server.send("hello");
    test.client.expect("hello");
    test.proxy.disconnect_idle(Duration::ZERO);
    assert_eq!(test.client.rest(), "");
}
