//! `seedlog up --data`: acknowledged records survive any kind of shutdown.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use crate::support::{
    SEEDLOG, TestProcess, assert_exits, capture, free_ports, run_client, signal, start_cluster,
};

/// A temporary directory that is removed on drop.
pub struct Directory(pub PathBuf);

impl Directory {
    pub fn new(name: &str) -> Self {
        Directory(std::env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id())))
    }

    pub fn create(name: &str) -> Self {
        let dir = Directory::new(name);
        std::fs::create_dir(&dir.0).expect("the directory should be created");
        dir
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

pub fn seedlog() -> Command {
    Command::new(SEEDLOG)
}

pub fn up(data: &Path, port: u16, more: &[&str]) -> (TestProcess, String) {
    let args = ["up", "--port", &port.to_string(), "--data"];
    start_cluster(seedlog().args(args).arg(data).args(more).stderr(Stdio::null()))
}

pub fn produce(bootstrap: &str, lines: &str) {
    run_client(bootstrap, "produce --topic orders", lines);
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
    let (_, text, _) = capture(&mut command);
    let values = text.lines().map(|line| line.rsplit('\t').next().unwrap_or_default().to_owned());
    values.collect()
}

#[test]
fn acknowledged_records_survive_any_shutdown() {
    let data = Directory::new("data");
    let port = free_ports(3);
    let mut sent: Vec<String> = Vec::new();
    // In-process and multi-process clusters take turns with the same directory.
    let multi_process = &["--processes"][..];
    let ends = ["kill", "quit", "terminate", "kill", "kill"];
    for (end, more) in ends.into_iter().zip([&[], multi_process, multi_process, multi_process, &[]])
    {
        let (mut cluster, bootstrap) = up(&data.0, port, more);
        if !sent.is_empty() {
            assert_eq!(consumed(&bootstrap, sent.len()), sent, "before {end}");
        }
        let lines: Vec<String> =
            (0..200).map(|number| format!("{end} {more:?} {number}")).collect();
        produce(&bootstrap, &(lines.join("\n") + "\n"));
        sent.extend(lines);
        match end {
            "kill" => cluster.kill(),
            "quit" => cluster.send_line("quit"),
            _ => signal("-TERM", &cluster.process.id().to_string()),
        }
        cluster.wait();
    }
    let (_cluster, bootstrap) = up(&data.0, port, &[]);
    assert_eq!(consumed(&bootstrap, sent.len()), sent);
}

/// The broker of a killed cluster holds its port for a moment, like this.
#[test]
fn a_port_that_is_about_to_be_free_is_waited_for() {
    let data = Directory::new("port");
    let port = free_ports(1);
    let held = TcpListener::bind(("127.0.0.1", port)).expect("the port should be free");
    let dir = data.0.clone();
    let starting = thread::spawn(move || up(&dir, port, &["--brokers", "1"]).1);
    thread::sleep(Duration::from_millis(700));
    drop(held);
    assert_eq!(starting.join().expect("the cluster should start"), format!("127.0.0.1:{port}"));
}

pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("the directory should be created");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("the read should succeed");
        let path = entry.path();
        let copied = to.join(entry.file_name());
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
    let output = run_client(&bootstrap, "group describe billing --json", "");
    let groups: serde_json::Value = serde_json::from_str(&output).expect("JSON");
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
    let assert_rejected = |more: &[&str], message: &str| {
        let args = ["up", "--port", &free_ports(3).to_string(), "--data"];
        assert_exits(seedlog().args(args).arg(&data.0).args(more), 1, message);
    };
    assert_rejected(&[], "in use by another process");
    drop(cluster);
    assert_rejected(&["--controllers", "3"], "was created with --controllers 1");
    assert_rejected(&["--brokers", "2"], "start it with --brokers 3 or more");
    std::fs::remove_dir_all(data.0.join("controller-1")).expect("it should exist");
    assert_rejected(&[], "starting would delete the records");
    std::fs::remove_dir_all(&data.0).expect("it should exist");
    std::fs::write(&data.0, "a file").expect("the write should succeed");
    assert_rejected(&[], "seedlog-refused");
    std::fs::remove_file(&data.0).expect("it should exist");
}
