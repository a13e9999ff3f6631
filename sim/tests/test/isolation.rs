//! `--isolate`. The slow test needs `scripts/install-test-tools` and user namespaces.

use std::net::TcpListener;

use super::{directory, finish, skip_without_namespaces, start};

/// A server outside the trials.
struct Outside(TcpListener);

impl Outside {
    fn start() -> Outside {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        listener.set_nonblocking(true).expect("it is open");
        Outside(listener)
    }

    fn port(&self) -> u16 {
        self.0.local_addr().expect("it is bound").port()
    }

    fn was_reached(&self) -> bool {
        self.0.accept().is_ok()
    }
}

#[test]
fn no_command_reaches_a_server_outside_its_trial() {
    let outside = Outside::start();
    let port = outside.port();
    let call = format!(
        "bash -c 'touch ran; exec 3<>/dev/tcp/127.0.0.1/{port}; echo POST /a HTTP/1.1 >&3; cat <&3'"
    );
    let directory = directory("isolated-commands");
    let reset = format!("{call}; true");
    let command = format!("{call}; false");
    let (code, output) =
        finish(start(&directory, &["--isolate", "--reset", &reset, "--", &command]));
    assert!(!outside.was_reached(), "{output}");
    if directory.join("ran").exists() {
        let row = format!("localhost:{port} (HTTP POST /a) refused");
        assert!(code == Some(3) && output.contains(&row), "{output}");
    } else {
        assert!(code == Some(2) && output.contains("isolat"), "{output}");
        assert!(skip_without_namespaces(), "{output}");
    }
}

#[test]
#[ignore = "slow"]
fn built_in_addresses_and_ports_allow_second_instances_and_parallel_trials() {
    let outside = Outside::start();
    let port = outside.port().to_string();
    let python = super::python();
    let service = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/test/built_in.py");
    let options = ["--isolate", "--jobs", "2", "--faults", "crashes,deploys", "--count", "20"];
    let command = ["--", &python, service, &port];
    let (code, output) = finish(start(&directory("isolated"), &[&options[..], &command].concat()));
    assert!(code == Some(0) && !output.contains("one at a time"), "{output}");
    assert!(output.contains("kafka:9092 led to Kafka"), "{output}");
    assert!(output.contains(&format!("localhost:{port} refused as telemetry")), "{output}");
    assert!(!outside.was_reached());
}
