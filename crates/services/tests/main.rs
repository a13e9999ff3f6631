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

/// Reports that a test is skipped because a tool is missing.
///
/// Writes directly to stderr, because the test harness captures the output of `eprintln!`.
fn skip(tool: &str) {
    let line = format!("skipped: {tool} is missing; run scripts/install-test-tools\n");
    std::io::stderr().write_all(line.as_bytes()).expect("stderr is writable");
}
