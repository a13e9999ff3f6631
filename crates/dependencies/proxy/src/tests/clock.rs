use super::*;

fn is_idle_within(clock: &Clock, checks: usize) -> bool {
    (0..checks).any(|_| {
        std::thread::sleep(Duration::from_millis(1));
        clock.idle().is_some()
    })
}

/// Checks that the clock is held from the forwarding of a request to the last part of its response.
fn check_exchange(upstream: impl FnOnce(Address) -> Upstream, request: &str, response: [&str; 2]) {
    let Ok(clock) = Clock::simulated() else { return };
    let test = Fixture::on_clock(upstream, &clock);
    test.client.send(request);
    test.event();
    assert!(is_idle_within(&clock, 20_000), "a delayed request holds the clock");
    test.decisions.send(Decision::Forward).unwrap();
    test.decisions.send(Decision::Forward).unwrap();
    let server = test.accept();
    server.take(1);
    for part in response {
        assert!(!is_idle_within(&clock, 10), "the clock is idle before {part:?}");
        server.send(part);
    }
    assert!(is_idle_within(&clock, 20_000));
}

#[test]
fn a_mock_holds_the_clock_until_it_has_responded() {
    check_exchange(
        |address| Upstream::Http { address, host: "mock".into(), base_path: String::new() },
        "GET / HTTP/1.1\r\n\r\n",
        ["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", "{}"],
    );
}

#[test]
fn redis_holds_the_clock_until_it_has_responded() {
    check_exchange(Upstream::Tcp, "*1\r\n$4\r\nPING\r\n", ["+PO", "NG\r\n"]);
}
