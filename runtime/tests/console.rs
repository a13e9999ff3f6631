//! The console of `seedlog up`, on a terminal and through `seedlog ctl`.

use std::fs::{File, remove_file};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::data::{Directory, seedlog};
use crate::support::{
    FAST_SETTINGS, TestProcess, cluster_set, free_ports, run, skipped_without, succeeds,
};

const SEEDLOG: &str = env!("CARGO_BIN_EXE_seedlog");

/// Runs `seedlog ctl`, and returns its exit code and output.
fn ctl(port: &str, words: &str) -> (Option<i32>, String) {
    let mut command = Command::new(SEEDLOG);
    let output = command.args(["ctl", "--port", port]).args(words.split(' ')).output();
    let output = output.expect("the process should start");
    let message = String::from_utf8([output.stdout, output.stderr].concat()).expect("valid UTF-8");
    (output.status.code(), message)
}

#[test]
fn ctl_controls_a_cluster_until_it_exits() {
    let (mut cluster, bootstrap) = cluster_set(FAST_SETTINGS, Stdio::inherit());
    let first = bootstrap.split(',').next().expect("there are three");
    let port = first.rsplit(':').next().expect("the address should have a port");
    for (words, code, response) in [
        ("broker stop 2", 0, "broker 2 stopped\n"),
        ("broker restart 3", 0, "broker 3 restarted\n"),
        ("broker stop 4", 1, "seedlog: no broker 4: broker IDs are 1 to 3\n"),
        ("restart all", 0, "all brokers restarted\n"),
    ] {
        assert_eq!(ctl(port, words), (Some(code), response.to_owned()));
    }
    let (_, list) = ctl(port, "broker list");
    assert!(list.starts_with(&format!("broker 1 {first}: started\nbroker 2 ")), "{list}");
    let (code, refused) = ctl(port, "brokers");
    assert_eq!(code, Some(1));
    assert!(refused.starts_with("seedlog: unknown command; broker list | "), "{refused}");
    assert_eq!(ctl(port, "quit"), (Some(0), String::new()));
    assert_eq!(cluster.process.wait().expect("the process should exit").code(), Some(0));
    let (code, gone) = ctl(port, "status");
    assert_eq!(code, Some(1));
    assert!(gone.contains(&format!("cannot reach `seedlog up --port {port}`")), "{gone}");
}

#[test]
fn a_restarted_broker_keeps_its_records() {
    let data = Directory::new("stopped");
    let kept = ["--data", data.0.to_str().expect("valid UTF-8")];
    for more in [&[][..], &kept] {
        let (mut cluster, at) = alone(more, Stdio::null());
        run(SEEDLOG, &["produce", "--topic", "t", "--bootstrap", &at], "one\ntwo\n");
        for (words, response) in [("stop", "stopped"), ("start", "started")] {
            cluster.send_line(&format!("broker {words} 1"));
            assert_eq!(cluster.next(), format!("broker 1 {response}"));
        }
        let read = ["consume", "--topic", "t", "--from-beginning", "--count", "2"];
        let read = run(SEEDLOG, &[&read[..], &["--bootstrap", &at]].concat(), "");
        assert_eq!(read, "0\t0\tnull\tone\n0\t1\tnull\ttwo\n", "{more:?}");
    }
}

#[test]
fn a_failed_broker_start_keeps_its_in_memory_data() {
    let records = Directory::new("unrecorded");
    let (_cluster, at) =
        alone(&["--record", records.0.to_str().expect("valid UTF-8")], Stdio::null());
    run(SEEDLOG, &["produce", "--topic", "t", "--bootstrap", &at], "one\n");
    let port = at.rsplit(':').next().expect("the address should have a port");
    assert_eq!(ctl(port, "broker stop 1").0, Some(0));
    let recording = records.0.join("broker-1.rec");
    std::fs::write(&recording, "mine").expect("it should exist");
    let (code, refused) = ctl(port, "broker start 1");
    assert_eq!(code, Some(1));
    assert!(refused.contains("is not a recording"), "{refused}");
    remove_file(&recording).expect("it should exist");
    assert_eq!(ctl(port, "broker start 1"), (Some(0), "broker 1 started\n".to_owned()));
    let read = ["consume", "--topic", "t", "--from-beginning", "--idle-seconds", "5"];
    let read = run(SEEDLOG, &[&read[..], &["--bootstrap", &at]].concat(), "");
    assert_eq!(read, "0\t0\tnull\tone\n");
}

#[test]
fn a_broker_with_a_failed_disk_suggests_a_restart() {
    let data = Directory::new("failed");
    let (mut cluster, at) =
        alone(&["--data", data.0.to_str().expect("valid UTF-8")], Stdio::piped());
    // A file blocks the path of the partition directory.
    let obstacle = data.0.join("broker-1/orders-0");
    File::create(&obstacle).expect("the broker's directory should exist");
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", &at]);
    let mut producer = TestProcess::start(producer.stderr(Stdio::null()));
    producer.send_line("one");
    let hint = "stopped: its disk has failed; `broker start 1` starts it again";
    let stderr = BufReader::new(cluster.process.stderr.take().expect("piped"));
    let mut stderr = stderr.lines().map(|line| line.expect("valid UTF-8"));
    assert!(stderr.any(|line| line == format!("seedlog: broker 1 has {hint}")));
    for (words, response) in [
        ("status", format!("broker 1 {at}: {hint}")),
        ("broker start 1", "broker 1 started".to_owned()),
    ] {
        cluster.send_line(words);
        assert_eq!(cluster.next(), response);
        let _ = remove_file(&obstacle);
    }
    drop(producer.stdin.take());
    assert!(
        producer.process.wait().expect("the process should exit").success(),
        "the record was not acknowledged"
    );
}

/// Starts a cluster of one broker, and returns it with its address.
fn alone(more: &[&str], stderr: Stdio) -> (TestProcess, String) {
    let port = free_ports(1).to_string();
    let mut command = seedlog();
    command.args(["up", "--brokers", "1", "--port", &port]).args(more);
    command.args(FAST_SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    let mut cluster = TestProcess::start(command.stderr(stderr));
    let at = cluster.next().split_off("bootstrap: ".len());
    (cluster, at)
}

#[test]
fn a_stale_control_socket_is_replaced() {
    let port = free_ports(1).to_string();
    for _ in 0..2 {
        let mut command = Command::new(SEEDLOG);
        let mut cluster =
            TestProcess::start(command.args(["up", "--brokers", "1", "--port", &port]));
        cluster.next();
        let list = format!("broker 1 127.0.0.1:{port}: started\n");
        assert_eq!(ctl(&port, "broker list"), (Some(0), list));
        cluster.process.kill().expect("the process should be running");
    }
}

#[test]
fn the_prompt_has_completion_and_history() {
    if !succeeds("script", &["--version"]) {
        return skipped_without("script");
    }
    let port = free_ports(1);
    let up = format!("{SEEDLOG} up --brokers 1 --port {port}");
    let mut command = Command::new("script");
    command.args(["--quiet", "--return", "--command", &up, "/dev/null"]).env("TERM", "xterm");
    let mut terminal = TestProcess::start(&mut command);
    while !terminal.next().contains("bootstrap: ") {}
    let list = format!("broker 1 127.0.0.1:{port}: started");
    // Type a tab to complete the command, then the up arrow to repeat it.
    for typed in ["broker l\t", "\x1b[A"] {
        terminal.send_line(typed);
        while !terminal.next().contains(&list) {}
    }
    terminal.send_line("quit");
    assert_eq!(terminal.process.wait().expect("the process should exit").code(), Some(0));
}
