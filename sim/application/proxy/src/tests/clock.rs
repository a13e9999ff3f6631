use seedlog_clock::Scheduler;

use super::*;

/// Counts the holds of a clock.
#[derive(Default)]
struct Holds(Arc<()>);

impl Scheduler for Holds {
    fn prepare_server(&self) {}

    fn hold(&self) -> Arc<()> {
        self.0.clone()
    }

    fn await_server(&self) -> Arc<()> {
        Arc::default()
    }

    fn skip_to(&self, _: std::time::Instant) {}

    fn copy_number(&self) -> usize {
        0
    }
}

fn is_idle_within(holds: &Holds, checks: usize) -> bool {
    (0..checks).any(|_| {
        std::thread::sleep(Duration::from_millis(1));
        Arc::strong_count(&holds.0) == 1
    })
}

/// Returns whether the clock comes to be held without interruption.
///
/// The proxy holds the clock only while it waits for the server. A scheduler skips no time while a
/// thread of the proxy can run, but this test also sees the moments before and between two waits.
fn stays_held(holds: &Holds) -> bool {
    (0..20_000).any(|_| !is_idle_within(holds, 10))
}

/// Checks that the clock is held while the proxy waits for each part of a response.
fn check_exchange(upstream: impl FnOnce(Address) -> Upstream, request: &str, response: [&str; 2]) {
    let holds: &Holds = Box::leak(Box::default());
    let test = Fixture::on_clock(upstream, &Clock::of(holds));
    test.client.send(request);
    test.event();
    assert!(is_idle_within(holds, 20_000), "a delayed request holds the clock");
    test.decisions.send(Decision::Forward).unwrap();
    test.decisions.send(Decision::Forward).unwrap();
    let server = test.accept();
    server.take(1);
    for part in response {
        assert!(stays_held(holds), "the clock is idle before {part:?}");
        server.send(part);
    }
    assert!(is_idle_within(holds, 20_000));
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
