//! The gateway as its users meet it: by HTTP, beside kafkajs, and in a browser.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use seedlog::op::SeekTo;
use seedlog_runtime::{Brokers, Config, Consumer};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

/// Forbids the tests to install what they lack.
const NO_INSTALL: &str = "SEEDLOG_TEST_NO_INSTALL";
const SCHEMA: &str = r#"{"properties": {"amount": {"type": "integer", "minimum": 1}}}"#;

struct Gateway {
    at: String,
    brokers: Brokers,
    process: Child,
}

impl Gateway {
    async fn start(variables: &[(&str, &str)]) -> Self {
        let brokers = Brokers::start(3).await.expect("brokers start");
        let free = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let at = free.local_addr().expect("it is bound").to_string();
        drop(free);
        let mut command = Command::new(env!("CARGO_BIN_EXE_gateway"));
        command.env("LISTEN", &at).env("KAFKA_BROKERS", brokers.bootstrap());
        command.envs(variables.iter().copied()).stdout(Stdio::null()).kill_on_drop(true);
        let process = command.spawn().expect("it starts");
        while TcpStream::connect(&at).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Gateway { at, brokers, process }
    }

    async fn post(&self, path: &str, body: &Value) -> (u16, Value) {
        ask(&self.at, "POST", path, &body.to_string()).await.expect("it answers")
    }
}

/// What a request is answered with.
async fn ask(at: &str, method: &str, path: &str, body: &str) -> Option<(u16, Value)> {
    let mut stream = TcpStream::connect(at).await.ok()?;
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.1\r\nHost: {at}\r\nContent-Length: {length}");
    let request = format!("{head}\r\nConnection: close\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some((status, serde_json::from_str(body).expect("every answer is JSON")))
}

#[tokio::test]
async fn a_wrong_request_gets_a_status_and_a_reason() {
    let schemas = Path::new(env!("CARGO_TARGET_TMPDIR")).join("schemas");
    std::fs::create_dir_all(&schemas).expect("the room is ours");
    std::fs::write(schemas.join("sales.json"), SCHEMA).expect("the room is ours");
    let schemas = schemas.display().to_string();
    let gateway = Gateway::start(&[("SCHEMAS", &schemas), ("RATE", "3")]).await;
    let sales = json!({ "name": "sales", "partitions": 2 });
    assert_eq!(gateway.post("/api/v1/topics", &sales).await, (201, json!({ "name": "sales" })));
    let of_size = |size: usize| {
        let (head, tail) = (r#"{"topic": "sales", "value": ""#, r#""}"#);
        format!("{head}{}{tail}", "x".repeat(size - head.len() - tail.len()))
    };
    // A broker adds its own bytes to the largest request.
    let (largest, larger) = (of_size(1 << 20), of_size((1 << 20) + 1));
    for (method, path, body, status, why) in [
        ("GET", "/nowhere", "", 404, "Not Found"),
        ("GET", "/api/v1/messages", "", 405, "Method Not Allowed"),
        ("GET", "/api/v1/subscribe?topic=sales", "", 400, "upgrade"),
        ("GET", "/api/v1/subscribe?topics=sales", "", 400, "unknown field `topics`"),
        ("POST", "/api/v1/topics", r#"{"name": "sales"}"#, 409, "TOPIC_ALREADY_EXISTS"),
        ("POST", "/api/v1/topics", r#"{"name": "a/b"}"#, 400, "INVALID_TOPIC"),
        ("POST", "/api/v1/messages", "", 400, "JSON"),
        ("POST", "/api/v1/messages", r#"{"value": 1}"#, 400, "name a topic"),
        ("POST", "/api/v1/messages", r#"{"topic": "sales", "values": 1}"#, 400, "`values`"),
        ("POST", "/api/v1/messages", r#"{"topic": "sails", "value": 1}"#, 404, "\"sails\""),
        ("POST", "/api/v1/messages", &largest, 413, "acknowledged: MESSAGE_TOO_LARGE"),
        ("POST", "/api/v1/messages", &larger, 413, "length limit"),
    ] {
        let answer = ask(&gateway.at, method, path, body).await;
        let (given, answer) = answer.expect("it answers");
        let reason = answer["error"].as_str().expect("there is a reason");
        assert!(given == status && reason.contains(why), "{method} {path}: {given} {answer}");
    }
    // A second may begin at any time: then one more is taken.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let sale = |amount: i32| json!({ "value": { "amount": amount } });
    let batch = json!({ "topic": "sales", "messages": [sale(1), sale(0)] });
    let (status, answer) = gateway.post("/api/v1/messages/batch", &batch).await;
    let why = "value/amount: 0 is less than the minimum of 1";
    assert_eq!((status, answer), (422, json!({ "error": why })));
    let batch = json!({ "topic": "sales", "messages": [sale(1), sale(2), sale(3), sale(4)] });
    assert_eq!(gateway.post("/api/v1/messages/batch", &batch).await.0, 429);
}

#[tokio::test]
async fn only_who_has_a_token_comes_in() {
    let gateway = Gateway::start(&[("TOKENS", "a+b/c=, other,")]).await;
    for (token, status) in
        [("", 401), ("?token=", 401), ("?token=else", 401), ("?token=a%2Bb/c%3D", 200)]
    {
        let answer = ask(&gateway.at, "GET", &format!("/api/v1/topics{token}"), "").await;
        assert_eq!(answer.expect("it answers").0, status, "{token}");
    }
}

#[tokio::test]
async fn what_was_acknowledged_outlives_a_broker_and_the_gateway() {
    let mut gateway = Gateway::start(&[]).await;
    let topic = json!({ "name": "notes", "partitions": 3 });
    assert_eq!(gateway.post("/api/v1/topics", &topic).await.0, 201);
    let mut callers = JoinSet::new();
    for caller in 0..20 {
        let at = gateway.at.clone();
        callers.spawn(async move {
            let mut acknowledged = Vec::new();
            for number in 0.. {
                let value = format!("{caller}-{number}");
                let body = json!({ "topic": "notes", "value": value }).to_string();
                match ask(&at, "POST", "/api/v1/messages", &body).await {
                    Some((201, _)) => acknowledged.push(value),
                    Some(answer) => panic!("{answer:?}"),
                    None => break,
                }
            }
            acknowledged
        });
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    gateway.brokers.stop(1).await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let id = gateway.process.id().expect("it runs").to_string();
    let told = Command::new("kill").arg(id).status().await;
    assert!(told.expect("there is kill").success());
    assert!(gateway.process.wait().await.expect("it ends").success());
    let mut missing: Vec<String> = callers.join_all().await.concat();
    assert!(missing.len() > 100, "{}", missing.len());
    let config = Config::new().set("bootstrap.servers", &gateway.brokers.bootstrap());
    let consumer = Consumer::of_topic(&config, "notes", SeekTo::Earliest).await;
    let mut consumer = consumer.expect("the topic is there");
    while !missing.is_empty() {
        let records = tokio::time::timeout(Duration::from_secs(10), consumer.poll()).await;
        let records = records.unwrap_or_else(|_| panic!("{missing:?} are missing"));
        for record in &*records.expect("it can be read") {
            let value = record.value.as_deref().expect("it has a value");
            let value: String = serde_json::from_slice(value).expect("it is text");
            missing.retain(|missing| *missing != value);
        }
    }
}

async fn succeeds(program: &str, args: &[&str]) -> bool {
    let output = Command::new(program).args(args).kill_on_drop(true).output().await;
    output.is_ok_and(|output| output.status.success())
}

/// Where there is no registry, npm asks for five minutes.
async fn installs(program: &str, args: &[&str]) -> bool {
    let install = tokio::time::timeout(Duration::from_secs(60), succeeds(program, args));
    std::env::var_os(NO_INSTALL).is_none() && install.await.unwrap_or(false)
}

/// Says why on the process's own standard error: the test harness keeps what a passing test prints.
fn skipped(why: &str) {
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
}

/// Runs a script beside these tests, with packages from npm; it says by itself what is wrong.
async fn run(script: &str, packages: &[&str], gateway: &Gateway) {
    let room = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(script);
    let install = ["install", "--no-audit", "--no-fund", "--prefix", &room.display().to_string()];
    // That is what npm writes last.
    if !room.join("package-lock.json").exists()
        && !installs("npm", &[&install[..], packages].concat()).await
    {
        return skipped(&format!("{packages:?} are not here, and npm cannot install them"));
    }
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/gateway").join(script);
    let mut command = Command::new("node");
    command.arg(here).args([&gateway.at, &gateway.brokers.bootstrap()]);
    let ended = command.env("NODE_PATH", room.join("node_modules")).status().await;
    assert!(ended.expect("there is node").success(), "{script}");
}

#[tokio::test]
async fn kafkajs_and_the_gateway_read_each_other() {
    run("kafkajs.js", &["kafkajs@2", "ws@8"], &Gateway::start(&[]).await).await;
}

#[tokio::test]
async fn a_page_in_a_browser_shows_messages() {
    if !succeeds("chromium", &["--version"]).await {
        return skipped("there is no chromium here (Debian's package of that name)");
    }
    let gateway = Gateway::start(&[("TOKENS", "a+b/c=")]).await;
    run("browser.js", &["playwright-core@1"], &gateway).await;
}
