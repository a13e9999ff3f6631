//! End-to-end tests of `sim serve` and `sim do`. The tests with stock clients are in `testing/`.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::Value;

/// An ApiVersions request of version 0 from the client "t".
const API_VERSIONS: &[u8] = b"\0\0\0\x0b\0\x12\0\0\0\0\0\x07\0\x01t";

fn command(args: &[&str]) -> Command {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    sim.args(args).env_clear().current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    sim
}

/// Runs `sim`, and returns its exit code and its stdout followed by its stderr.
fn sim(args: &[&str]) -> (i32, String) {
    let output = command(args).output().expect("sim starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("UTF-8");
    (output.status.code().expect("sim exits normally"), text)
}

fn temporary(name: &str) -> String {
    format!("{}/{name}", env!("CARGO_TARGET_TMPDIR"))
}

/// A server, which stops when this is dropped and its stdin closes.
struct Server {
    process: Child,
    stdout: BufReader<ChildStdout>,
    brokers: Vec<String>,
    control: String,
}

impl Server {
    fn start(args: &[&str]) -> Server {
        let mut command = command(&[&["serve", "--port", "0", "--stop-on-eof"], args].concat());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn().expect("sim starts");
        let mut stdout = BufReader::new(process.stdout.take().expect("piped"));
        let mut line = |prefix| {
            let line = (&mut stdout).lines().next().expect("a line").expect("UTF-8");
            line.strip_prefix(prefix).expect("the expected line").to_owned()
        };
        let brokers = line("bootstrap: ").split(',').map(str::to_owned).collect();
        let control = line("control: http://");
        Server { process, stdout, brokers, control }
    }

    fn run(&self, args: &[&str]) -> (i32, String) {
        sim(&[&["do", "--control", &self.control], args].concat())
    }

    /// Sends an HTTP request, and returns the status and the body of the response.
    fn http(&self, line: &str, headers: &str, body: &str) -> (u16, Value) {
        let mut stream = TcpStream::connect(&self.control).expect("the server listens");
        let head = format!("{headers}\r\nContent-Length: {}\r\nConnection: close", body.len());
        write!(stream, "{line} HTTP/1.1\r\n{head}\r\n\r\n{body}").expect("the request is sent");
        let response = std::io::read_to_string(stream).expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("a body");
        (head[9..12].parse().expect("a status"), serde_json::from_str(body).expect("JSON"))
    }

    /// Returns the exit code, and the rest of stdout followed by stderr.
    fn stop(self) -> (i32, String) {
        let output = self.process.wait_with_output().expect("sim exits");
        let text = std::io::read_to_string(self.stdout.chain(&output.stderr[..])).expect("UTF-8");
        (output.status.code().expect("sim exits normally"), text)
    }
}

/// Returns whether the broker answers these bytes instead of closing the connection.
fn responds(stream: &mut TcpStream, bytes: &[u8]) -> bool {
    let mut length = [0; 4];
    let has_response =
        stream.write_all(bytes).and_then(|()| stream.read_exact(&mut length)).is_ok();
    let mut response = stream.take(u32::from_be_bytes(length).into());
    has_response && response.read_to_end(&mut Vec::new()).is_ok()
}

fn serves(address: &str) -> bool {
    TcpStream::connect(address).is_ok_and(|mut stream| responds(&mut stream, API_VERSIONS))
}

#[test]
fn a_crashed_broker_refuses_clients_until_it_is_started() {
    let server = Server::start(&[]);
    assert_eq!(server.run(&["crash b2", "wait fenced(b2)"]).0, 0);
    assert_eq!(server.brokers.iter().map(|it| serves(it)).collect::<Vec<_>>(), [true, false, true]);
    assert_eq!(server.run(&["start b2", "wait serving(b2)"]).0, 0);
    // The broker listens a moment after the controller has unfenced it.
    assert!((0..1_000).any(|_| server.run(&["state"]).0 == 0 && serves(&server.brokers[1])));
    let (code, report) = server.stop();
    assert!(code == 0 && report.contains("1 crash"), "{report}");
}

#[test]
fn mistakes_get_one_line() {
    let server = Server::start(&[]);
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("it is bound").port().to_string();
    for ((code, output), expected) in [
        (server.run(&["carsh b1"]), (2, "did you mean \"crash\"")),
        (server.run(&["crash leader(nowhere-0)"]), (2, "nowhere")),
        (server.run(&["wait down(b1)", "--timeout", "10ms"]), (3, "did not become true")),
        (server.run(&["state", "--cluster", "9"]), (2, "there is no cluster")),
        (sim(&["do", "state"]), (2, "no server is running")),
        (sim(&["serve", "--port", &port]), (2, "is in use")),
        (sim(&["serve", "--port", "0", "--control", &port]), (2, "--control")),
        (sim(&["serve", "--port", "0", "--topic", "a/b"]), (2, "not a valid topic name")),
        (sim(&["serve", "--port", "0", "--inject", "on Fetch"]), (2, "expected hold")),
    ] {
        assert!(code == expected.0 && output.contains(expected.1), "{code} {output}");
        assert_eq!(output.lines().count(), 1, "{output}");
    }
    assert_eq!(server.stop().0, 0);
}

#[test]
fn garbage_closes_only_its_connection() {
    let server = Server::start(&[]);
    let connect = || TcpStream::connect(&server.brokers[0]).expect("the broker listens");
    let mut other = connect();
    let cases: [(&[u8], &str); 5] = [
        (b"\x7f\xff\xff\xff", "a request of 2147483647 bytes is outside the limit"),
        (b"\xff\xff\xff\xff", "a request of -1 bytes"),
        (b"\x16\x03\x01\x02\0", "the client uses TLS"),
        (b"GET / HTTP/1.1\r\n\r\n", "the client speaks HTTP"),
        (b"\0\0\0\x07garbage", "after an invalid request"),
    ];
    for (bytes, _) in cases.iter().chain(&cases) {
        assert!(!responds(&mut connect(), bytes) && responds(&mut other, API_VERSIONS));
    }
    let (code, output) = server.stop();
    assert!(code == 0 && cases.iter().all(|it| output.matches(it.1).count() == 1), "{output}");
}

#[test]
fn the_api_has_the_routes_and_keys_that_it_describes() {
    let server = Server::start(&[]);
    let call = |line: &str, body: &str| server.http(line, "Host: localhost", body);
    let (_, api) = call("GET /openapi.json", "");
    let has_keys = |(status, value): (u16, Value), schema: &str| {
        let keys = api["components"]["schemas"][schema]["required"].as_array().expect("a schema");
        let has = |key: &Value| key.as_str().is_some_and(|key| value.get(key).is_some());
        assert!(status < 300 && keys.iter().all(has), "{schema}: {value}");
        value
    };
    let body = r#"{"topics": {"a": 2}, "set": {"cluster.brokers": 1, "claims.lost": 0}}"#;
    let created = has_keys(call("POST /clusters", body), "Cluster");
    let address = created["bootstrap"].as_str().expect("an address");
    assert!(serves(address));
    assert_eq!(call("POST /clusters/2/inject", r#"{"command": "create b partitions 1"}"#).0, 200);
    assert_eq!(call("POST /clusters/2/wait", r#"{"condition": "exists(b)"}"#).0, 200);
    assert_eq!(has_keys(call("GET /clusters/2", ""), "State")["topics"]["a"][1]["leader"], "b1");
    assert_eq!(has_keys(call("GET /clusters/1", ""), "State")["topics"]["b"], Value::Null);
    has_keys(call("GET /clusters/2/report", ""), "Report");
    has_keys(call("DELETE /clusters/2", ""), "Report");
    assert!(!serves(address));
    assert_eq!(call("GET /clusters/2", "").0, 404);
    assert_eq!(call("POST /clusters", r#"{"topic": "a"}"#).0, 400);
    assert_eq!(call("POST /clusters", r#"{"scenario": "[cluster]\nbrokers = 5"}"#).0, 201);
}

#[test]
fn a_web_page_cannot_drive_the_api() {
    let server = Server::start(&[]);
    for headers in [
        "Host: localhost\r\nOrigin: http://localhost:3000",
        "Host: localhost\r\nOrigin: null",
        "Host: localhost\r\nSec-Fetch-Site: cross-site",
        "Host: rebound.example:9192",
        "Host: localhost.example",
    ] {
        let (status, _) =
            server.http("POST /clusters/1/inject", headers, r#"{"command": "crash b1"}"#);
        assert_eq!(status, 403, "{headers}");
    }
    assert!(serves(&server.brokers[0]));
}

#[test]
fn a_scenario_is_served_with_its_faults_and_replays_to_the_same_digest() {
    let file = temporary("served.rec");
    let page = temporary("served.html");
    let server = Server::start(&["scenarios/broker_failover.toml", "--json", "--record", &file]);
    assert!(serves(&server.brokers[0]));
    assert_eq!(server.run(&["wait acked >= 5", "leader-election topic=orders"]).0, 0);
    let json = |text: &str| -> Value {
        serde_json::from_str(text.lines().next().unwrap_or_default()).expect("JSON")
    };
    let served = json(&server.stop().1);
    let replayed = json(&sim(&["replay", &file, "--json", "--html", &page]).1);
    assert!(served["digest"].is_string() && replayed["parted"].is_null(), "{replayed}");
    assert_eq!((&served["digest"], &served["rules"]), (&replayed["digest"], &replayed["rules"]));
    assert!(std::fs::read_to_string(page).expect("a page").contains("leader-election"));

    let bytes = std::fs::read(&file).expect("a recording");
    std::fs::write(&file, &bytes[..bytes.len() - 5]).expect("it is writable");
    assert!(sim(&["replay", &file]).1.contains("the recording has no end"));
    let at = bytes.windows(11).position(|it| it == b"\"seed\":null").expect("a seed");
    std::fs::write(&file, [&bytes[..at], b"\"seed\":9999", &bytes[at + 11..]].concat())
        .expect("it is writable");
    let (code, output) = sim(&["replay", &file]);
    assert!(code == 3 && output.contains("diverged"), "{code} {output}");
}

#[test]
fn a_recording_of_format_1_replays() {
    let (code, output) = sim(&["replay", "sim/tests/released/served-1.rec"]);
    assert!(code == 1 && output.contains("0 lost, 1 duplicated"), "{code} {output}");
}

#[test]
fn the_registry_keeps_schemas_has_outages_and_rejects_web_pages() {
    let mut server = Server::start(&[]);
    let host = "Host: localhost";
    let control = server.control.clone();
    let cluster = server.http("GET /clusters/1", host, "").1;
    server.control = cluster["registry"].as_str().expect("a URL").replace("http://", "");
    let registered = server.http("POST /subjects/a/versions", host, r#"{"schema":"\"long\""}"#);
    assert_eq!(registered.1["id"], 1);
    for headers in ["Host: shop.example", "Host: localhost\r\nOrigin: null"] {
        assert_eq!(server.http("GET /schemas/ids/1", headers, "").0, 403);
    }
    for (command, status) in [("registry-outage for=1h", 503), ("registry-outage for=0s", 200)] {
        assert_eq!(sim(&["do", "--control", &control, command]).0, 0);
        assert_eq!(server.http("GET /schemas/ids/1", host, "").0, status);
    }
}
