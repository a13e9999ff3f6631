//! End-to-end tests of the gateway: over HTTP, with kafkajs, and in a browser.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use seedlog::op::SeekTo;
use seedlog_runtime::{Brokers, Config, Consumer};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use crate::skip;

const SCHEMA: &str = r#"{"properties": {"amount": {"type": "integer", "minimum": 1}}}"#;

struct Gateway {
    address: String,
    brokers: Brokers,
    process: Child,
}

impl Gateway {
    async fn start(variables: &[(&str, &str)]) -> Self {
        let brokers = Brokers::start(3).await.expect("brokers start");
        let mut command = Command::new(env!("CARGO_BIN_EXE_gateway"));
        command.env("LISTEN", "127.0.0.1:0").env("KAFKA_BROKERS", brokers.bootstrap());
        command.envs(variables.iter().copied()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().expect("the gateway starts");
        let mut lines = BufReader::new(process.stdout.as_mut().expect("stdout is piped")).lines();
        let line = lines.next_line().await.ok().flatten().expect("the gateway prints its address");
        let address = line.strip_prefix("gateway: http://").expect(&line).to_owned();
        Gateway { address, brokers, process }
    }

    async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        http(&self.address, "POST", path, &body.to_string()).await.expect("the gateway responds")
    }
}

/// Sends an HTTP request and returns the status and body, or `None` if the connection fails.
async fn http(address: &str, method: &str, path: &str, body: &str) -> Option<(u16, Value)> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}");
    let request = format!("{head}\r\nConnection: close\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await.ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some((status, serde_json::from_str(body).expect("every response is JSON")))
}

#[tokio::test]
async fn an_invalid_request_gets_a_status_and_a_reason() {
    let schemas = Path::new(env!("CARGO_TARGET_TMPDIR")).join("schemas");
    std::fs::create_dir_all(&schemas).expect("the directory is writable");
    std::fs::write(schemas.join("sales.json"), SCHEMA).expect("the directory is writable");
    let schemas = schemas.display().to_string();
    let gateway = Gateway::start(&[("SCHEMAS", &schemas), ("RATE", "3")]).await;
    let sales = json!({ "name": "sales", "partitions": 2 });
    assert_eq!(gateway.post("/api/v1/topics", &sales).await, (201, json!({ "name": "sales" })));
    let of_size = |size: usize| {
        let head = r#"{"topic": "sales", "value": ""#;
        let tail = r#""}"#;
        format!("{head}{}{tail}", "x".repeat(size - head.len() - tail.len()))
    };
    // The largest allowed body exceeds the broker's limit once the batch overhead is added.
    let largest = of_size(1 << 20);
    let larger = of_size((1 << 20) + 1);
    for (method, path, body, status, expected) in [
        ("GET", "/nowhere", "", 404, "Not Found"),
        ("GET", "/api/v1/messages", "", 405, "Method Not Allowed"),
        ("GET", "/api/v1/subscribe?topic=sales", "", 400, "upgrade"),
        ("GET", "/api/v1/subscribe?topics=sales", "", 400, "unknown field `topics`"),
        ("POST", "/api/v1/topics", r#"{"name": "sales"}"#, 409, "TOPIC_ALREADY_EXISTS"),
        ("POST", "/api/v1/topics", r#"{"name": "a/b"}"#, 400, "INVALID_TOPIC"),
        ("POST", "/api/v1/messages", "", 400, "JSON"),
        ("POST", "/api/v1/messages", r#"{"value": 1}"#, 400, "topic is required"),
        ("POST", "/api/v1/messages", r#"{"topic": "sales", "values": 1}"#, 400, "`values`"),
        ("POST", "/api/v1/messages", r#"{"topic": "sails", "value": 1}"#, 404, "\"sails\""),
        ("POST", "/api/v1/messages", &largest, 413, "acknowledged: MESSAGE_TOO_LARGE"),
        ("POST", "/api/v1/messages", &larger, 413, "length limit"),
    ] {
        let response = http(&gateway.address, method, path, body).await;
        let (given, response) = response.expect("the gateway responds");
        let reason = response["error"].as_str().expect("the response has a reason");
        assert!(
            given == status && reason.contains(expected),
            "{method} {path}: {given} {response}"
        );
    }
    // Wait for a new rate limit window, so that the earlier requests do not count.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let sale = |amount: i32| json!({ "value": { "amount": amount } });
    let batch = json!({ "topic": "sales", "messages": [sale(1), sale(0)] });
    let (status, response) = gateway.post("/api/v1/messages/batch", &batch).await;
    let reason = "value/amount: 0 is less than the minimum of 1";
    assert_eq!((status, response), (422, json!({ "error": reason })));
    let batch = json!({ "topic": "sales", "messages": [sale(1), sale(2), sale(3), sale(4)] });
    assert_eq!(gateway.post("/api/v1/messages/batch", &batch).await.0, 429);
}

#[tokio::test]
async fn requests_need_a_valid_token() {
    let gateway = Gateway::start(&[("TOKENS", "a+b/c=, other,")]).await;
    for (token, status) in
        [("", 401), ("?token=", 401), ("?token=else", 401), ("?token=a%2Bb/c%3D", 200)]
    {
        let response = http(&gateway.address, "GET", &format!("/api/v1/topics{token}"), "").await;
        assert_eq!(response.expect("the gateway responds").0, status, "{token}");
    }
}

#[tokio::test]
async fn acknowledged_messages_survive_broker_and_gateway_shutdown() {
    let mut gateway = Gateway::start(&[]).await;
    let topic = json!({ "name": "notes", "partitions": 3 });
    assert_eq!(gateway.post("/api/v1/topics", &topic).await.0, 201);
    let mut callers = JoinSet::new();
    for caller in 0..20 {
        let address = gateway.address.clone();
        callers.spawn(async move {
            let mut acknowledged = Vec::new();
            for number in 0.. {
                let value = format!("{caller}-{number}");
                let body = json!({ "topic": "notes", "value": value }).to_string();
                match http(&address, "POST", "/api/v1/messages", &body).await {
                    Some((201, _)) => acknowledged.push(value),
                    Some(response) => panic!("{response:?}"),
                    None => break,
                }
            }
            acknowledged
        });
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    gateway.brokers.stop(1).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let id = gateway.process.id().expect("the gateway is running");
    let killed = Command::new("sh").args(["-c", &format!("kill {id}")]).status().await;
    assert!(killed.expect("kill runs").success());
    assert!(gateway.process.wait().await.expect("the gateway exits").success());
    let mut missing: Vec<String> = callers.join_all().await.concat();
    assert!(missing.len() > 100, "{}", missing.len());
    let config = Config::new().set("bootstrap.servers", &gateway.brokers.bootstrap());
    let consumer = Consumer::of_topic(&config, "notes", SeekTo::Earliest).await;
    let mut consumer = consumer.expect("the topic exists");
    while !missing.is_empty() {
        let records = tokio::time::timeout(Duration::from_secs(10), consumer.poll()).await;
        let records = records.unwrap_or_else(|_| panic!("{missing:?} are missing"));
        for record in &*records.expect("the poll succeeds") {
            let value = record.value.as_deref().expect("the record has a value");
            let value: String = serde_json::from_slice(value).expect("the value is a JSON string");
            missing.retain(|missing| *missing != value);
        }
    }
}

async fn is_installed(program: &str) -> bool {
    let output = Command::new(program).arg("--version").kill_on_drop(true).output().await;
    output.is_ok_and(|output| output.status.success())
}

/// Runs a script from `tests/gateway/` against a new gateway. The script prints its own failures.
///
/// Skips the test if Node.js or one of the npm `packages` is missing.
async fn run(script: &str, packages: &[&str], variables: &[(&str, &str)]) {
    if !is_installed("node").await {
        return skip("node");
    }
    let modules = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../test-tools/node_modules");
    let is_missing = |package: &&&str| !modules.join(package).join("package.json").exists();
    if let Some(package) = packages.iter().find(is_missing) {
        return skip(&format!("the npm package {package}"));
    }
    let gateway = Gateway::start(variables).await;
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/gateway").join(script);
    let mut command = Command::new("node");
    command.arg(path).args([&gateway.address, &gateway.brokers.bootstrap()]);
    let status = command.env("NODE_PATH", modules).status().await;
    assert!(status.expect("node starts").success(), "{script}");
}

#[tokio::test]
async fn kafkajs_and_the_gateway_interoperate() {
    run("kafkajs.js", &["kafkajs", "ws"], &[]).await;
}

#[tokio::test]
async fn a_page_in_a_browser_shows_messages() {
    if !is_installed("chromium").await {
        return skip("chromium");
    }
    run("browser.js", &["playwright-core"], &[("TOKENS", "a+b/c=")]).await;
}
