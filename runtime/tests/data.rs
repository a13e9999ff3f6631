//! `seedlog up --data`: acknowledged records survive any kind of shutdown.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use crate::support::{TestProcess, free_ports};

/// A temporary directory that is removed on drop.
pub struct Directory(pub PathBuf);

impl Directory {
    pub fn new(name: &str) -> Self {
        Directory(std::env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id())))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn seedlog() -> Command {
    Command::new(env!("CARGO_BIN_EXE_seedlog"))
}

pub fn up(data: &Path, port: u16, more: &[&str]) -> (TestProcess, String) {
    let port = port.to_string();
    let mut command = seedlog();
    command.args(["up", "--port", &port, "--data"]).arg(data).args(more).stderr(Stdio::null());
    let mut cluster = TestProcess::start(&mut command);
    let line = cluster.next();
    (cluster, line.strip_prefix("bootstrap: ").expect("the first line").to_owned())
}

pub fn produce(bootstrap: &str, lines: &str) {
    let mut command = seedlog();
    command.args(["produce", "--topic", "orders", "--bootstrap", bootstrap]);
    let mut producer = command.stdin(Stdio::piped()).spawn().expect("the process should start");
    let mut input = producer.stdin.take().expect("piped");
    input.write_all(lines.as_bytes()).expect("I/O should succeed");
    drop(input);
    assert!(
        producer.wait().expect("the process should exit").success(),
        "some records were not acknowledged"
    );
}

fn consumed(bootstrap: &str, count: usize) -> Vec<String> {
    consumed_from(bootstrap, "orders", count)
}

/// Returns the values in the topic, in order.
pub fn consumed_from(bootstrap: &str, topic: &str, count: usize) -> Vec<String> {
    let mut command = seedlog();
    let topic = format!("--topic={topic}");
    command.args(["consume", &topic, "--from-beginning", "--bootstrap", bootstrap]);
    command.args(["--idle-seconds", "20", "--count", &count.to_string()]);
    let output = command.output().expect("the process should start").stdout;
    let text = String::from_utf8(output).expect("valid UTF-8");
    let values = text.lines().map(|line| line.rsplit('\t').next().unwrap_or_default().to_owned());
    values.collect()
}

#[test]
fn acknowledged_records_survive_any_shutdown() {
    let data = Directory::new("data");
    let port = free_ports(3);
    let mut sent = Vec::new();
    // In-process and multi-process clusters take turns with the same directory.
    let apart = &["--processes"][..];
    let ends = ["kill", "quit", "terminate", "kill", "kill"];
    for (end, more) in ends.into_iter().zip([&[], apart, apart, apart, &[]]) {
        let (mut cluster, bootstrap) = up(&data.0, port, more);
        assert_eq!(consumed_if_any(&bootstrap, &sent), sent, "before {end}");
        let lines: Vec<String> =
            (0..200).map(|number| format!("{end} {more:?} {number}")).collect();
        let text = lines.iter().fold(String::new(), |mut text, line| {
            let _ = writeln!(text, "{line}");
            text
        });
        produce(&bootstrap, &text);
        sent.extend(lines);
        match end {
            "kill" => cluster.process.kill().expect("the process should be running"),
            "quit" => cluster.send_line("quit"),
            _ => {
                let id = cluster.process.id().to_string();
                assert!(Command::new("kill").arg(id).status().expect("it should exist").success());
            }
        }
        cluster.process.wait().expect("the process should exit");
    }
    let (_cluster, bootstrap) = up(&data.0, port, &[]);
    assert_eq!(consumed(&bootstrap, sent.len()), sent);
}

/// The broker of a killed cluster holds its port for a moment, like this.
#[test]
fn a_port_that_is_about_to_be_free_is_waited_for() {
    let (data, port) = (Directory::new("port"), free_ports(1));
    let held = TcpListener::bind(("127.0.0.1", port)).expect("the port should be free");
    let dir = data.0.clone();
    let starting = thread::spawn(move || up(&dir, port, &["--brokers", "1"]).1);
    thread::sleep(Duration::from_millis(700));
    drop(held);
    assert_eq!(starting.join().expect("the cluster should start"), format!("127.0.0.1:{port}"));
}

fn consumed_if_any(bootstrap: &str, sent: &[String]) -> Vec<String> {
    if sent.is_empty() { Vec::new() } else { consumed(bootstrap, sent.len()) }
}

pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("the directory should be created");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("the read should succeed");
        let (path, copied) = (entry.path(), to.join(entry.file_name()));
        if path.is_dir() {
            copy(&path, &copied);
        } else {
            std::fs::copy(&path, &copied).expect("the copy should succeed");
        }
    }
}

/// `released/data-N` was written when `N` was the latest format. It never changes, because every
/// later release must open it.
#[test]
fn released_data_directories_still_open() {
    ["data-1", "data-2"].into_iter().for_each(opens);
}

fn opens(name: &str) {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(name);
    let data = Directory::new(name);
    copy(&released, &data.0);
    let (_cluster, bootstrap) = up(&data.0, free_ports(1), &["--brokers", "1"]);
    let mut kept = consumed(&bootstrap, 4);
    kept.sort_unstable();
    assert_eq!(kept, ["four", "one", "three", "two"]);
    let mut command = seedlog();
    command.args(["group", "describe", "billing", "--json", "--bootstrap", &bootstrap]);
    let output = command.output().expect("the process should start").stdout;
    let groups: serde_json::Value = serde_json::from_slice(&output).expect("JSON");
    let offsets = groups["groups"][0]["offsets"].as_array().expect("a list");
    let actual: Vec<_> = offsets.iter().map(|it| (&it["committed"], &it["end"])).collect();
    assert_eq!(actual, [(&1.into(), &1.into()), (&1.into(), &3.into())]);
    produce(&bootstrap, "five\n");
    assert_eq!(consumed(&bootstrap, 5).len(), 5);
}

#[test]
fn an_incompatible_directory_is_rejected_with_the_reason() {
    let data = Directory::new("refused");
    let port = free_ports(3);
    let (cluster, bootstrap) = up(&data.0, port, &[]);
    produce(&bootstrap, "one\n");
    let refused = |more: &[&str]| {
        let mut command = seedlog();
        let port = free_ports(3).to_string();
        command.args(["up", "--port", &port, "--data"]).arg(&data.0).args(more);
        let output = command.stdin(Stdio::null()).output().expect("the process should start");
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8(output.stderr).expect("valid UTF-8")
    };
    let error = refused(&[]);
    assert!(error.contains("in use by another process"), "{error}");
    drop(cluster);
    let error = refused(&["--controllers", "3"]);
    assert!(error.contains("was created with --controllers 1"), "{error}");
    let error = refused(&["--brokers", "2"]);
    assert!(error.contains("start it with --brokers 3 or more"), "{error}");
    std::fs::remove_dir_all(data.0.join("controller-1")).expect("it should exist");
    let error = refused(&[]);
    assert!(error.contains("starting would delete the records"), "{error}");
    std::fs::remove_dir_all(&data.0).expect("it should exist");
    std::fs::write(&data.0, "a file").expect("the write should succeed");
    let error = refused(&[]);
    std::fs::remove_file(&data.0).expect("it should exist");
    assert!(error.contains("seedlog-refused"), "{error}");
}
