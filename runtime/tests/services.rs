//! `up --services`: a producer and a consumer beside the brokers, for programs that speak HTTP.

use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::data::seedlog;
use crate::pages::request;
use crate::support::{BRISK, Talker, free_ports};

/// What a service answers, line by line.
fn ask(port: u16, what: &str, body: &str) -> (u16, Vec<Value>) {
    let (status, text) = request(port, what, body);
    let lines = text.lines().map(|line| serde_json::from_str(line).expect("JSON"));
    (status, lines.collect())
}

/// Reads until there is something to read.
fn values(port: u16) -> Vec<String> {
    let patience = Instant::now() + Duration::from_secs(20);
    loop {
        let (status, records) = ask(port, "GET /records?wait=5", "");
        assert!(status == 200 && Instant::now() < patience, "{status}");
        if !records.is_empty() {
            let value = |record: &Value| record["value"].as_str().expect("text").to_owned();
            return records.iter().map(value).collect();
        }
    }
}

/// The process of a service, if it runs.
fn process(cluster: &Talker, service: &str) -> Option<String> {
    let id = cluster.process.id();
    let processes = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
    let processes = processes.expect("Linux tells them");
    let command = |id: &str| std::fs::read(format!("/proc/{id}/cmdline")).unwrap_or_default();
    let start = format!("seedlog\0{service}\0");
    let mut found =
        processes.split_whitespace().filter(|id| command(id).starts_with(start.as_bytes()));
    found.next().map(str::to_owned)
}

/// Does that to the process of a service, and waits until there is another one that listens.
fn replace(cluster: &Talker, service: &str, port: u16, with: &str) {
    let old = process(cluster, service).expect("it runs");
    signal(with, &old);
    let patience = Instant::now() + Duration::from_secs(30);
    while process(cluster, service).is_none_or(|new| new == old)
        || TcpStream::connect(("127.0.0.1", port)).is_err()
    {
        assert!(Instant::now() < patience, "the {service} is started again");
        thread::sleep(Duration::from_millis(20));
    }
}

pub fn signal(signal: &str, process: &str) {
    assert!(Command::new("kill").args([signal, process]).status().expect("it runs").success());
}

#[cfg(target_os = "linux")]
#[test]
fn services_pass_records_on_and_are_started_again_when_they_die_or_hang() {
    let port = free_ports(6);
    let mut command = seedlog();
    command.args(["up", "--brokers", "2", "--services", "--port", &port.to_string()]);
    command.args(BRISK.iter().flat_map(|setting| ["--set", setting]));
    let mut cluster = Talker::start(command.stderr(Stdio::null()));
    assert!(cluster.next().starts_with("bootstrap: "));
    let (producer, consumer) = (port + 2, port + 3);
    assert_eq!(cluster.next(), format!("producer: http://127.0.0.1:{producer}"));
    assert_eq!(cluster.next(), format!("consumer: http://127.0.0.1:{consumer}"));

    let two =
        "{\"key\": \"ann\", \"value\": \"seat 1\"}\n{\"key\": \"ann\", \"value\": \"seat 2\"}\n";
    let (status, sent) = ask(producer, "POST /produce", two);
    let offsets: Vec<&Value> = sent.iter().map(|record| &record["offset"]).collect();
    assert_eq!((status, offsets), (200, vec![&Value::from(0), &Value::from(1)]), "{sent:?}");
    for (body, status, why) in [
        ("{\"valu\": 1}", 400, "record 1: unknown field `valu`"),
        ("", 400, "there is no record"),
        ("{\"topic\": \"bad name!\"}", 400, "the record: INVALID_TOPIC_EXCEPTION"),
    ] {
        let (refused, lines) = ask(producer, "POST /produce", body);
        let error = lines[0]["error"].as_str().expect("a reason");
        assert!(refused == status && error.starts_with(why), "{refused} {error}");
    }
    assert_eq!(values(consumer), ["seat 1", "seat 2"]);
    assert_eq!(ask(consumer, "GET /records?count=0", "").0, 400);

    // What it gave last is not committed yet.
    replace(&cluster, "consumer", consumer, "-KILL");
    assert_eq!(values(consumer), ["seat 1", "seat 2"]);
    // The system still takes connections for a process that hangs.
    replace(&cluster, "producer", producer, "-STOP");
    assert_eq!(ask(producer, "POST /produce", "{\"value\": \"seat 3\"}").0, 200);
    assert_eq!(values(consumer), ["seat 3"]);

    // Nobody holds up the end by waiting.
    let waits = thread::spawn(move || ask(consumer, "GET /records?wait=30", ""));
    thread::sleep(Duration::from_millis(500));
    let told = Instant::now();
    cluster.tell("consumer stop");
    assert_eq!(cluster.next(), "consumer stopped");
    assert!(told.elapsed() < Duration::from_secs(5), "{:?}", told.elapsed());
    assert_eq!(waits.join().expect("it was answered"), (200, Vec::new()));
    for (words, answer) in [
        ("consumer stop", "consumer is stopped already"),
        ("consumer start", "consumer started"),
        ("restart all", "all brokers and services restarted"),
    ] {
        cluster.tell(words);
        assert_eq!(cluster.next(), answer);
    }
    cluster.tell("status");
    let lines: Vec<String> = (0..4).map(|_| cluster.next()).collect();
    let start = format!("producer 127.0.0.1:{producer}: serving, ");
    assert!(lines[2].starts_with(&start), "{lines:?}");
    assert!(lines[3].starts_with(&format!("consumer 127.0.0.1:{consumer}: ")), "{lines:?}");
    signal("-TERM", &cluster.process.id().to_string());
    assert_eq!(cluster.process.wait().expect("it ends").code(), Some(0));
    assert!(TcpStream::connect(("127.0.0.1", producer)).is_err(), "nothing is left");
}
