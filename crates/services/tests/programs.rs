//! The programs as they are deployed. Cargo builds them for this, and others' tests find them.

use std::process::Command;

#[test]
fn a_service_that_is_set_wrongly_ends_with_the_reason() {
    for program in [
        env!("CARGO_BIN_EXE_copy"),
        env!("CARGO_BIN_EXE_gateway"),
        env!("CARGO_BIN_EXE_ledger"),
        env!("CARGO_BIN_EXE_retry"),
        env!("CARGO_BIN_EXE_tickets"),
    ] {
        let mut service = Command::new(program);
        service.env("KAFKA_BROKERS", "127.0.0.1:1").env("KAFKA_CONSUMER_WORKERS", "many");
        let output = service.output().expect("it starts");
        let said = String::from_utf8(output.stderr).expect("text");
        assert!(!output.status.success(), "{program}: {said}");
        assert!(said.contains("environment variable KAFKA_CONSUMER_WORKERS"), "{program}: {said}");
    }
}
