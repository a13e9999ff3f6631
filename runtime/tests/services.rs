//! `seedlog up --services`: the HTTP producer and consumer services.

use std::net::TcpStream;
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::data::seedlog;
use crate::pages::request;
use crate::support::{FAST_SETTINGS, TestProcess, free_ports, signal, start_cluster, wait_until};

/// Sends an HTTP request, and returns the status and the JSON lines of the response.
fn call(port: u16, route: &str, body: &str) -> (u16, Vec<Value>) {
    let (status, text) = request(port, route, body);
    let lines = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    (status, lines.collect())
}

/// Polls until records arrive, and returns their values.
fn values(port: u16) -> Vec<String> {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let (status, records) = call(port, "GET /records?wait=5", "");
        assert!(status == 200 && Instant::now() < deadline, "{status}");
        if !records.is_empty() {
            let value = |record: &Value| record["value"].as_str().expect("valid UTF-8").to_owned();
            return records.iter().map(value).collect();
        }
    }
}

/// Returns the IDs of a cluster's child processes.
pub fn children(cluster: &TestProcess) -> Vec<String> {
    let id = cluster.process.id();
    let ids = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
    ids.expect("/proc should list the children").split_whitespace().map(str::to_owned).collect()
}

/// Returns the ID of the child process whose NUL-separated arguments start with `args`.
pub fn process(cluster: &TestProcess, args: &str) -> Option<String> {
    let command = |id: &str| std::fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
    let start = format!("seedlog\0{args}\0");
    children(cluster).into_iter().find(|id| command(id).starts_with(start.as_bytes()))
}

/// Sends a signal to a service, and waits until its replacement is listening.
fn replace(cluster: &TestProcess, service: &str, port: u16, with: &str) {
    let old = process(cluster, service).expect("the process should be running");
    signal(with, &old);
    wait_until(30, &format!("the {service} was not restarted"), || {
        process(cluster, service).is_some_and(|new| new != old)
            && TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
}

#[cfg(target_os = "linux")]
#[test]
fn services_pass_records_on_and_are_started_again_when_they_die_or_hang() {
    let port = free_ports(6);
    let mut command = seedlog();
    command.args(["up", "--brokers", "2", "--services", "--port", &port.to_string()]);
    command.args(FAST_SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    let (mut cluster, _) = start_cluster(command.stderr(Stdio::null()));
    let producer = port + 2;
    let consumer = port + 3;
    assert_eq!(cluster.next(), format!("producer: http://127.0.0.1:{producer}"));
    assert_eq!(cluster.next(), format!("consumer: http://127.0.0.1:{consumer}"));

    let two =
        "{\"key\": \"ann\", \"value\": \"seat 1\"}\n{\"key\": \"ann\", \"value\": \"seat 2\"}\n";
    let (status, sent) = call(producer, "POST /produce", two);
    let offsets: Vec<&Value> = sent.iter().map(|record| &record["offset"]).collect();
    assert_eq!((status, offsets), (200, vec![&Value::from(0), &Value::from(1)]), "{sent:?}");
    for (body, status, reason) in [
        ("{\"valu\": 1}", 400, "record 1: unknown field `valu`"),
        ("", 400, "the request has no records"),
        ("{\"topic\": \"bad name!\"}", 400, "the record: INVALID_TOPIC_EXCEPTION"),
    ] {
        let (refused, lines) = call(producer, "POST /produce", body);
        let error = lines[0]["error"].as_str().expect("a reason");
        assert!(refused == status && error.starts_with(reason), "{refused} {error}");
    }
    assert_eq!(values(consumer), ["seat 1", "seat 2"]);
    assert_eq!(call(consumer, "GET /records?count=0", "").0, 400);

    // The last delivery has not been committed, so it is repeated.
    replace(&cluster, "consumer", consumer, "-KILL");
    assert_eq!(values(consumer), ["seat 1", "seat 2"]);
    // The kernel still accepts connections for a stopped process.
    replace(&cluster, "producer", producer, "-STOP");
    assert_eq!(call(producer, "POST /produce", "{\"value\": \"seat 3\"}").0, 200);
    // A monitor's HEAD request must not take the record.
    assert_eq!(call(consumer, "HEAD /records?wait=5", ""), (200, Vec::new()));
    assert_eq!(values(consumer), ["seat 3"]);

    // A shutdown ends a long poll. Otherwise it would time out first, and close the connection.
    let waits = thread::spawn(move || call(consumer, "GET /records?wait=30", ""));
    thread::sleep(Duration::from_millis(500));
    assert_eq!(cluster.request("consumer stop"), "consumer stopped");
    assert_eq!(waits.join().expect("the request should complete"), (200, Vec::new()));
    for (words, response) in [
        ("consumer stop", "consumer is already stopped"),
        ("consumer start", "consumer started"),
        ("restart all", "all brokers and services restarted"),
    ] {
        assert_eq!(cluster.request(words), response);
    }
    let lines = cluster.status(4);
    let start = format!("producer 127.0.0.1:{producer}: serving, ");
    assert!(lines[2].starts_with(&start), "{lines:?}");
    assert!(lines[3].starts_with(&format!("consumer 127.0.0.1:{consumer}: ")), "{lines:?}");
    signal("-TERM", &cluster.process.id().to_string());
    assert_eq!(cluster.wait().code(), Some(0));
    assert!(
        TcpStream::connect(("127.0.0.1", producer)).is_err(),
        "the producer is still listening"
    );
}
