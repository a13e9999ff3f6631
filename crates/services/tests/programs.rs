//! Tests of the service binaries. They also make Cargo build the binaries, which the tests of other
//! crates run.

use std::process::Command;

#[test]
fn a_misconfigured_service_exits_with_the_reason() {
    for program in [
        env!("CARGO_BIN_EXE_copy"),
        env!("CARGO_BIN_EXE_gateway"),
        env!("CARGO_BIN_EXE_ledger"),
        env!("CARGO_BIN_EXE_retry"),
        env!("CARGO_BIN_EXE_tickets"),
    ] {
        let mut service = Command::new(program);
        service.env("KAFKA_BROKERS", "127.0.0.1:1").env("KAFKA_CONSUMER_WORKERS", "many");
        let output = service.output().expect("the service starts");
        let stderr = String::from_utf8(output.stderr).expect("text");
        assert!(!output.status.success(), "{program}: {stderr}");
        assert!(
            stderr.contains("environment variable KAFKA_CONSUMER_WORKERS"),
            "{program}: {stderr}"
        );
    }
}
