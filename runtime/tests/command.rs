//! The command line: what a user has got wrong is said in one line, and ends the process.

use std::fs::File;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::support::{Talker, cluster, free_ports};

/// What every cluster says first.
const IN_MEMORY: &str =
    "seedlog: records are kept in memory, and are gone when this process ends\n";

/// A port that nobody listens on.
const NOBODY: &str = "127.0.0.1:1";

fn seedlog(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_seedlog"));
    command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// What it says and how it ends, which it does within that time.
fn ends(command: &mut Command, within: Duration) -> (Option<i32>, String) {
    let started = Instant::now();
    let Output { status, stderr, .. } = command.output().expect("it starts");
    let said = String::from_utf8(stderr).expect("text");
    assert!(started.elapsed() < within, "{:?}: {said}", started.elapsed());
    (status.code(), said)
}

fn soon(command: &mut Command) -> (Option<i32>, String) {
    ends(command, Duration::from_secs(20))
}

#[test]
fn a_setting_that_is_none_is_a_usage_error_that_says_how_to_mend_it() {
    let table = [
        ("foo", "'foo' for '--set <NAME=VALUE>': expected NAME=VALUE"),
        ("num.partition=3", "unknown setting; did you mean \"num.partitions\"?"),
        ("log.retention.ms=soon", "expected"),
        ("num.partitions=no", "num.partitions = \"no\": expected a number"),
        ("offsets.topic.replication.factor=5", "there are 3 replicas at most"),
        ("transaction.state.log.min.isr=5", "transaction.state.log.min.isr = 5: there are 3"),
    ];
    for (setting, said) in table {
        let (code, error) = soon(&mut seedlog(&["up", "--set", setting]));
        assert_eq!(code, Some(2), "{error}");
        assert!(error.contains(said), "{error}");
    }
    for client in ["produce", "consume"] {
        let mistake = ["--topic", "t", "--set", "retry.backof.ms=1"];
        let (code, error) = soon(&mut seedlog(&[&[client][..], &mistake].concat()));
        assert_eq!(code, Some(2), "{error}");
        assert!(error.contains("did you mean \"retry.backoff.ms\"?"), "{error}");
        let (code, error) = soon(&mut seedlog(&[client, "--topic", "t", "--bootstrap", "here"]));
        assert_eq!(code, Some(2), "{error}");
        assert!(error.contains("\"here\": expected host:port"), "{error}");
    }
    let help = seedlog(&["up", "--help"]).output().expect("it starts").stdout;
    assert!(String::from_utf8(help).expect("text").contains("offsets.retention.minutes"));
}

#[test]
fn where_nobody_answers_the_clients_say_so_once_and_end() {
    let refused = format!("seedlog: {NOBODY}: Connection refused (os error 111)\n");
    let idle = ["--bootstrap", NOBODY, "--topic", "t", "--idle-seconds", "2"];
    let (code, said) = soon(&mut seedlog(&[&["consume"][..], &idle].concat()));
    assert_eq!(code, Some(1));
    assert_eq!(said, format!("{refused}seedlog: no broker answers\n"));
    let brief = ["--bootstrap", NOBODY, "--topic", "t", "--set", "delivery.timeout.ms=2000"];
    let mut producer = seedlog(&[&["produce"][..], &brief].concat());
    // Its input does not end.
    let mut producer = producer.stdin(Stdio::piped()).spawn().expect("it starts");
    let mut input = producer.stdin.take().expect("piped");
    std::io::Write::write_all(&mut input, b"a\nb\n").expect("it reads");
    let output = producer.wait_with_output().expect("it ends");
    drop(input);
    assert_eq!(output.status.code(), Some(1));
    let gave_up = "seedlog: 2 records were not acknowledged: REQUEST_TIMED_OUT\n";
    assert_eq!(String::from_utf8_lossy(&output.stderr), format!("{refused}{gave_up}"));
}

#[test]
fn a_topic_whose_name_is_none_fails_at_once() {
    let (_cluster, bootstrap) = cluster();
    let at = ["--bootstrap", &bootstrap, "--topic", "bad name!"];
    let mut producer =
        Talker::start(seedlog(&[&["produce"][..], &at].concat()).stderr(Stdio::inherit()));
    producer.tell("a");
    assert_eq!(producer.process.wait().expect("it ends").code(), Some(1));
    let (code, said) = soon(&mut seedlog(&[&["consume"][..], &at].concat()));
    assert_eq!(code, Some(1));
    assert_eq!(said, "seedlog: no topic \"bad name!\": INVALID_TOPIC_EXCEPTION\n");
}

#[test]
fn the_end_of_its_output_stops_the_cluster_and_a_full_disk_is_an_error() {
    let up = || {
        let port = free_ports(1).to_string();
        seedlog(&["up", "--brokers", "1", "--port", &port])
    };
    // Its input stays open, or it would end for that.
    let mut cluster = up().stdin(Stdio::piped()).spawn().expect("it starts");
    let input = cluster.stdin.take();
    drop(cluster.stdout.take());
    let output = cluster.wait_with_output().expect("it ends");
    drop(input);
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(String::from_utf8_lossy(&output.stderr), IN_MEMORY);
    let full = File::options().write(true).open("/dev/full").expect("Linux has one");
    let (code, said) = soon(up().stdout(full));
    assert_eq!(code, Some(2));
    let trouble = said.strip_prefix(IN_MEMORY).expect("that first");
    assert!(trouble.starts_with("seedlog: the output cannot be written: "), "{said}");
}

#[test]
fn the_log_is_json_and_tells_what_nodes_do_if_asked() {
    for more in [&[][..], &["--processes"]] {
        let port = free_ports(1).to_string();
        let mut command = seedlog(&["up", "--brokers", "1", "--port", &port, "--log", "json,info"]);
        let mut cluster = Talker::start(command.args(more));
        cluster.next();
        cluster.tell("quit");
        let mut log = String::new();
        let mut stderr = cluster.process.stderr.take().expect("piped");
        std::io::Read::read_to_string(&mut stderr, &mut log).expect("text");
        let line = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
        let lines: Vec<serde_json::Value> = log.lines().map(line).collect();
        let has = |level: &str, node: Option<&str>, message: &str| {
            lines.iter().any(|line| {
                let said = line["message"].as_str().is_some_and(|said| said.starts_with(message));
                said && line["level"] == level && line["node"].as_str() == node
            })
        };
        assert!(has("WARN", None, "records are kept in "), "{log}");
        assert!(has("INFO", Some("broker 1"), "Registered { "), "{log}");
        assert!(lines.iter().all(|line| line["timestamp"].is_string()), "{log}");
    }
    let (code, said) = soon(seedlog(&["up"]).env("SEEDLOG_LOG", "jsn"));
    assert_eq!(code, Some(2));
    assert!(said.contains("SEEDLOG_LOG: \"jsn\": expected text or json"), "{said}");
}

#[test]
fn the_console_says_what_is_so_already() {
    let (mut cluster, _) = cluster();
    for (command, answer) in [
        ("broker start 1", "broker 1 is started already"),
        ("broker stop 2", "broker 2 stopped"),
        ("broker stop 2", "broker 2 is stopped already"),
        ("broker start 2", "broker 2 started"),
        ("broker start 2", "broker 2 is started already"),
        ("broker stop 4", "no broker 4: there are 1 to 3"),
        ("producer stop", "there is no producer here: start the cluster with --services"),
    ] {
        cluster.tell(command);
        assert_eq!(cluster.next(), answer);
    }
    cluster.tell("status");
    for broker in 1..4 {
        let line = cluster.next();
        assert!(line.starts_with(&format!("broker {broker} 127.0.0.1:")), "{line}");
    }
    cluster.tell("help");
    let help = cluster.next();
    let commands = ["broker stop N", "broker start N", "status", "help", "quit"];
    assert!(commands.iter().all(|command| help.contains(command)), "{help}");
    cluster.tell("quit");
    assert_eq!(cluster.process.wait().expect("it ends").code(), Some(0));
}

/// What was released is taken still: every flag, and every setting with the value that the released
/// scenario gives it. Each line ends with the one thing that is wrong with it.
#[test]
fn released_command_lines_are_taken() {
    const KEYS: &str = include_str!("../../tests/released/language/keys.toml");
    let settings = |section: &str| -> Vec<String> {
        let (_, rest) = KEYS.split_once(&format!("\n[{section}]\n")).expect("it has the section");
        let lines = rest.lines().take_while(|line| !line.is_empty());
        lines.map(|line| format!("--set={}", line.replace(" = ", "=").replace('"', ""))).collect()
    };
    let table = [
        (
            "up",
            "broker",
            "--brokers 3 --port 9092 --controllers 3 --set offsets.topic.replication.factor=5",
            "there are 3 replicas at most",
        ),
        (
            "produce",
            "producer",
            "--topic t --key-separator : --compression zstd --bootstrap here",
            "expected host:port",
        ),
        (
            "consume",
            "consumer",
            "--topic t --from-beginning --count 5 --idle-seconds 1 --bootstrap here",
            "expected host:port",
        ),
    ];
    for (command, section, flags, wrong) in table {
        let settings = settings(section);
        assert!(settings.len() > 15, "{settings:?}");
        let (code, said) = soon(seedlog(&[command]).args(settings).args(flags.split_whitespace()));
        assert_eq!(code, Some(2), "{said}");
        assert!(said.contains(wrong), "{said}");
        assert_eq!(soon(&mut seedlog(&[command, "--help"])).0, Some(0));
    }
    let both = ["up", "--in-process", "--services"];
    for (args, code) in
        [(&["--help"][..], 0), (&["--version"], 0), (&[], 2), (&["produce"], 2), (&both, 2)]
    {
        assert_eq!(soon(&mut seedlog(args)).0, Some(code), "{args:?}");
    }
}

#[test]
fn completions_prints_a_script_for_each_supported_shell() {
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let output = seedlog(&["completions", shell]).output().expect("seedlog should start");
        assert!(output.status.success() && output.stderr.is_empty(), "{shell}: {output:?}");
        let script = String::from_utf8(output.stdout).expect("the script should be UTF-8");
        for word in ["seedlog", "reset-offsets", "from-beginning"] {
            assert!(script.contains(word), "the {shell} script does not contain {word}");
        }
    }
    let (code, stderr) = soon(&mut seedlog(&["completions", "cmd"]));
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("possible values: bash"), "{stderr}");
}
