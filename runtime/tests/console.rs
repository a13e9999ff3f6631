//! The console of `seedlog up`, on a terminal and through `seedlog ctl`.

use std::fs::{File, remove_file};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use crate::data::{Directory, seedlog};
use crate::support::{
    FAST_SETTINGS, SEEDLOG, TestProcess, capture, fast_cluster, free_ports, run_client,
    skipped_without, start_cluster, succeeds, up_command,
};

/// Runs `seedlog ctl`, and returns its exit code and output.
fn ctl(port: &str, words: &str) -> (Option<i32>, String) {
    let (code, stdout, stderr) =
        capture(seedlog().args(["ctl", "--port", port]).args(words.split(' ')));
    (code, stdout + &stderr)
}

#[test]
fn ctl_controls_a_cluster_until_it_exits() {
    let (mut cluster, bootstrap) = fast_cluster();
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
    assert_eq!(cluster.wait().code(), Some(0));
    let (code, gone) = ctl(port, "status");
    assert_eq!(code, Some(1));
    assert!(gone.contains(&format!("cannot reach `seedlog up --port {port}`")), "{gone}");
}

#[test]
fn a_restarted_broker_keeps_its_records() {
    let data = Directory::new("stopped");
    let kept = ["--data", data.0.to_str().expect("valid UTF-8")];
    for more in [&[][..], &kept] {
        let (mut cluster, at) = single_broker(more, Stdio::null());
        run_client(&at, "produce --topic t", "one\ntwo\n");
        assert_eq!(cluster.request("broker stop 1"), "broker 1 stopped");
        assert_eq!(cluster.request("broker start 1"), "broker 1 started");
        let read = run_client(&at, "consume --topic t --from-beginning --count 2", "");
        assert_eq!(read, "0\t0\tnull\tone\n0\t1\tnull\ttwo\n", "{more:?}");
    }
}

#[test]
fn a_failed_broker_start_keeps_its_in_memory_data() {
    let records = Directory::new("unrecorded");
    let (_cluster, at) =
        single_broker(&["--record", records.0.to_str().expect("valid UTF-8")], Stdio::null());
    run_client(&at, "produce --topic t", "one\n");
    let port = at.rsplit(':').next().expect("the address should have a port");
    assert_eq!(ctl(port, "broker stop 1").0, Some(0));
    let recording = records.0.join("broker-1.rec");
    std::fs::write(&recording, "mine").expect("it should exist");
    let (code, refused) = ctl(port, "broker start 1");
    assert_eq!(code, Some(1));
    assert!(refused.contains("is not a recording"), "{refused}");
    remove_file(&recording).expect("it should exist");
    assert_eq!(ctl(port, "broker start 1"), (Some(0), "broker 1 started\n".to_owned()));
    let read = run_client(&at, "consume --topic t --from-beginning --idle-seconds 5", "");
    assert_eq!(read, "0\t0\tnull\tone\n");
}

#[test]
fn a_broker_with_a_failed_disk_suggests_a_restart() {
    let data = Directory::new("failed");
    let (mut cluster, at) =
        single_broker(&["--data", data.0.to_str().expect("valid UTF-8")], Stdio::piped());
    // A file blocks the path of the partition directory.
    let blocker = data.0.join("broker-1/orders-0");
    File::create(&blocker).expect("the broker's directory should exist");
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
        assert_eq!(cluster.request(words), response);
        let _ = remove_file(&blocker);
    }
    assert!(producer.close().success(), "the record was not acknowledged");
}

/// Starts a cluster of one broker, and returns it with its address.
fn single_broker(more: &[&str], stderr: Stdio) -> (TestProcess, String) {
    let mut command = up_command(1);
    command.args(FAST_SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    start_cluster(command.args(more).stderr(stderr))
}

#[test]
fn a_stale_control_socket_is_replaced() {
    let port = free_ports(1).to_string();
    for _ in 0..2 {
        let (mut cluster, _) =
            start_cluster(seedlog().args(["up", "--brokers", "1", "--port", &port]));
        let list = format!("broker 1 127.0.0.1:{port}: started\n");
        assert_eq!(ctl(&port, "broker list"), (Some(0), list));
        cluster.kill();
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
    assert_eq!(terminal.quit().code(), Some(0));
}
