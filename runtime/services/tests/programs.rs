//! Tests of the service binaries. They also make Cargo build the binaries, which the tests of other
//! crates run.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use seedlog_runtime::Brokers;

const GATEWAY: &str = env!("CARGO_BIN_EXE_gateway");
const LEDGER: &str = env!("CARGO_BIN_EXE_ledger");
const PROGRAMS: [&str; 5] = [
    env!("CARGO_BIN_EXE_copy"),
    GATEWAY,
    LEDGER,
    env!("CARGO_BIN_EXE_retry"),
    env!("CARGO_BIN_EXE_tickets"),
];

/// Runs a service until it exits, and returns its exit code, stdout and stderr.
fn run(service: &mut Command) -> (Option<i32>, String, String) {
    let output = service.output().expect("the service starts");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn a_misconfigured_service_exits_with_the_reason() {
    for program in PROGRAMS {
        let mut service = Command::new(program);
        service.env("KAFKA_BROKERS", "127.0.0.1:1").env("KAFKA_CONSUMER_WORKERS", "many");
        let (code, _, stderr) = run(&mut service);
        assert_ne!(code, Some(0), "{program}: {stderr}");
        assert!(
            stderr.contains("environment variable KAFKA_CONSUMER_WORKERS"),
            "{program}: {stderr}"
        );
    }
}

#[test]
fn a_service_has_help_a_version_and_options_that_override_its_variables() {
    for program in PROGRAMS {
        for (args, code, text) in [
            (&["--help"][..], 0, "[env: KAFKA_BROKERS]"),
            (&["--version"], 0, env!("CARGO_PKG_VERSION")),
            (&["--brokres"], 2, "'--brokers'"),
            (&["--brokers", "no port"], 1, "error: --brokers: "),
            (&["--set", "producer.acks=some"], 1, "error: --set: "),
        ] {
            let (actual, stdout, stderr) =
                run(Command::new(program).args(args).env("KAFKA_BROKERS", "127.0.0.1:1"));
            let output = stdout + &stderr;
            assert_eq!(actual, Some(code), "{program} {args:?}: {output}");
            assert!(output.contains(text), "{program} {args:?}: {output}");
        }
    }
}

#[test]
fn the_config_option_replaces_its_variable_and_other_variables_override_the_file() {
    let file = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("client.properties");
    std::fs::write(&file, "bootstrap.servers=127.0.0.1:1\nworkers=some\n").expect("it is written");
    let mut service = Command::new(LEDGER);
    service.arg("--config").arg(file).env("KAFKA_CONFIG", "missing.properties");
    let (_, _, stderr) = run(service.env("KAFKA_CONSUMER_WORKERS", "many"));
    // The error names the setting that is applied first.
    assert!(stderr.contains("client.properties:2"), "{stderr}");
}

/// Waits until a response contains `text`.
async fn expect(address: &str, path: &str, text: &str) {
    let started = Instant::now();
    let mut response = String::new();
    while !response.contains(text) {
        assert!(started.elapsed() < Duration::from_secs(40), "{path} lacks {text:?}: {response}");
        tokio::time::sleep(Duration::from_millis(50)).await;
        if let Ok(mut stream) = TcpStream::connect(address) {
            let request =
                format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).expect("the request is sent");
            response.clear();
            stream.read_to_string(&mut response).expect("the service responds");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_fails_while_kafka_or_redis_is_unreachable() {
    let Some(redis) = crate::store::Server::start() else { return };
    let brokers = Brokers::start(3).await.expect("the brokers start");
    let start = |program: &str, more: &[&str]| {
        let address = format!("127.0.0.1:{}", crate::free_port());
        let mut command = tokio::process::Command::new(program);
        command.args(["--brokers", &brokers.bootstrap(), "--listen", &address]).args(more);
        command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        (address, command.spawn().expect("the service starts"))
    };
    let services = [start(LEDGER, &["--redis-url", &redis.url]), start(GATEWAY, &[])];
    for (address, _) in &services {
        expect(address, "/readyz", "200 OK").await;
    }
    drop(redis);
    expect(&services[0].0, "/readyz", "the store is unreachable").await;
    brokers.end().await;
    for (address, _) in &services {
        expect(address, "/readyz", "503 Service Unavailable").await;
        expect(address, "/readyz", "Kafka is unreachable").await;
        expect(address, "/healthz", "200 OK").await;
    }
}
