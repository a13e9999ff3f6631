//! Integration tests of the example services and the runtime features that they use.

#[expect(dead_code, reason = "a standalone program that is only compiled here")]
mod clerk;
mod deployed;
mod gateway;
mod programs;
#[path = "../../../tests/guide/seats.rs"]
mod seats;
mod store;

use std::io::Write as _;
use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};

/// Returns a free port that no other test gets. It is above the ports of `Brokers` and below the
/// ephemeral range, so no connection takes it before a child process has bound it.
fn free_port() -> u16 {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(0);
    let first = 30_000 + u16::try_from(std::process::id() % 200).expect("the value fits") * 10;
    let mut ports = (0..100).map(|_| first + NEXT_PORT.fetch_add(1, Ordering::Relaxed));
    ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).expect("a port is free")
}

/// Reports that a test is skipped because a tool is missing.
///
/// Writes directly to stderr, because the test harness captures the output of `eprintln!`.
fn skip(tool: &str) {
    let line = format!("skipped: {tool} is missing; run scripts/install-test-tools\n");
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is writable");
}
