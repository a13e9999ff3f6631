//! The command line: a usage error is reported in one line and ends the process.

use std::fs::File;
use std::process::{Command, Stdio};

use crate::support::{SEEDLOG, TestProcess, capture, cluster, start_cluster, up_command};

/// The first line that a cluster writes to stderr.
const IN_MEMORY: &str =
    "seedlog: records are stored in memory and lost on exit; use --data DIR to keep them\n";

/// An address on which nothing listens.
const CLOSED_PORT: &str = "127.0.0.1:1";

fn seedlog(args: &[&str]) -> Command {
    let mut command = Command::new(SEEDLOG);
    command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a command, and returns its exit code and stderr.
fn run_to_exit(command: &mut Command) -> (Option<i32>, String) {
    let (code, _, stderr) = capture(command);
    (code, stderr)
}

#[track_caller]
fn assert_usage_error(command: &mut Command, message: &str) {
    let (code, stderr) = run_to_exit(command);
    assert!(code == Some(2) && stderr.contains(message), "{code:?} {stderr}");
}

#[test]
fn an_invalid_setting_is_a_usage_error_with_a_fix() {
    let table = [
        ("foo", "'foo' for '--set <NAME=VALUE>': expected NAME=VALUE"),
        ("num.partition=3", "unknown setting; did you mean \"num.partitions\"?"),
        ("log.retention.ms=soon", "expected"),
        ("num.partitions=no", "num.partitions = \"no\": expected a number"),
        ("offsets.topic.replication.factor=5", "at most 3 replicas are available"),
        ("transaction.state.log.min.isr=5", "transaction.state.log.min.isr = 5: at most 3"),
    ];
    for (setting, message) in table {
        assert_usage_error(&mut seedlog(&["up", "--set", setting]), message);
    }
    for client in ["produce", "consume"] {
        let misspelled = ["--topic", "t", "--set", "retry.backof.ms=1"];
        let message = "did you mean \"retry.backoff.ms\"?";
        assert_usage_error(seedlog(&[client]).args(misspelled), message);
        let message = "\"here\": expected host:port";
        assert_usage_error(&mut seedlog(&[client, "--topic", "t", "--bootstrap", "here"]), message);
    }
    let (_, help, _) = capture(&mut seedlog(&["up", "--help"]));
    assert!(help.contains("offsets.retention.minutes"));
}

#[test]
fn the_error_for_an_invalid_setting_does_not_show_a_password() {
    for setting in [
        "ssl.kye.password=hunter2",
        "ssl.key.pasword=hunter2",
        "ssl.keystore.passwd=hunter2",
        "SSL_KEY_PASSWORD=hunter2",
        "ssl.key.password:hunter2",
        "ssl.key.password: hunter2==",
        "ssl.key.password hunter2",
        "sasl.config=Plain required password=hunter2;",
        "sasl.config=Plain required password \"hunter2\";",
        "sasl.config=password\t=hunter2",
        // A server validates these later, because they may refer to a config provider.
        "ssl.kye.password=${hunter2",
        "sasl.config=Plain required password \"${hunter2\";",
        "proxy.url=https://user:${hunter2@example",
    ] {
        let name = setting.split(['=', ':', ' ']).next().unwrap();
        for command in [&["up"][..], &["produce", "--topic", "t"], &["consume", "--topic", "t"]] {
            let (code, message) = run_to_exit(seedlog(command).args(["--set", setting]));
            assert_eq!(code, Some(2), "{message}");
            assert!(message.contains(name) && !message.contains("hunter2"), "{message}");
        }
    }
}

#[test]
fn clients_report_an_unreachable_broker_once_and_exit() {
    let refused = format!("seedlog: {CLOSED_PORT}: Connection refused (os error 111)\n");
    let idle = ["--bootstrap", CLOSED_PORT, "--topic", "t", "--idle-seconds", "2"];
    let (code, message) = run_to_exit(seedlog(&["consume"]).args(idle));
    assert_eq!(code, Some(1));
    assert_eq!(
        message,
        format!(
            "{refused}seedlog: no broker responded; check --bootstrap and that the cluster is \
         running\n"
        )
    );
    let brief = ["--bootstrap", CLOSED_PORT, "--topic", "t", "--set", "delivery.timeout.ms=2000"];
    // Keep stdin open, so that only the error can end the process.
    let mut producer = TestProcess::start(seedlog(&["produce"]).args(brief));
    producer.send_line("a\nb");
    assert_eq!(producer.wait().code(), Some(1));
    let gave_up = "seedlog: 2 records were not acknowledged: REQUEST_TIMED_OUT\n";
    assert_eq!(producer.read_stderr(), format!("{refused}{gave_up}"));
}

#[test]
fn an_invalid_topic_name_fails_immediately() {
    let (_cluster, bootstrap) = cluster();
    let at = ["--bootstrap", &bootstrap, "--topic", "bad name!"];
    let mut producer = TestProcess::start(seedlog(&["produce"]).args(at).stderr(Stdio::inherit()));
    producer.send_line("a");
    assert_eq!(producer.wait().code(), Some(1));
    let (code, message) = run_to_exit(seedlog(&["consume"]).args(at));
    assert_eq!(code, Some(1));
    assert_eq!(message, "seedlog: cannot read topic \"bad name!\": INVALID_TOPIC_EXCEPTION\n");
}

#[test]
fn a_closed_stdout_stops_the_cluster_and_a_full_disk_is_an_error() {
    // Keep stdin open, because closing it would also stop the cluster.
    let mut cluster = TestProcess::start(up_command(1).stderr(Stdio::piped()));
    cluster.stdout = None;
    assert_eq!(cluster.wait().code(), Some(0));
    assert_eq!(cluster.read_stderr(), IN_MEMORY);
    let full = File::options().write(true).open("/dev/full").expect("/dev/full should exist");
    let (code, message) = run_to_exit(up_command(1).stdout(full));
    assert_eq!(code, Some(2));
    let error = message.strip_prefix(IN_MEMORY).expect("the storage notice should come first");
    assert!(error.starts_with("seedlog: cannot write to stdout: "), "{message}");
}

#[test]
fn the_log_option_selects_json_and_node_events() {
    for more in [&[][..], &["--processes"]] {
        let (mut cluster, _) = start_cluster(
            up_command(1).args(["--log", "json,info"]).args(more).stderr(Stdio::piped()),
        );
        cluster.send_line("quit");
        let log = cluster.read_stderr();
        let line = |line: &str| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"));
        let lines: Vec<serde_json::Value> = log.lines().map(line).collect();
        let has = |level: &str, node: Option<&str>, message: &str| {
            lines.iter().any(|line| {
                let found = line["message"].as_str().is_some_and(|text| text.starts_with(message));
                found && line["level"] == level && line["node"].as_str() == node
            })
        };
        assert!(has("WARN", None, "records are stored in "), "{log}");
        assert!(has("INFO", Some("broker 1"), "Registered { "), "{log}");
        assert!(lines.iter().all(|line| line["timestamp"].is_string()), "{log}");
    }
    let message = "SEEDLOG_LOG: \"jsn\": expected text or json";
    assert_usage_error(seedlog(&["up"]).env("SEEDLOG_LOG", "jsn"), message);
}

#[test]
fn the_console_reports_redundant_and_invalid_commands() {
    let (mut cluster, _) = cluster();
    for (command, response) in [
        ("broker start 1", "broker 1 is already running"),
        ("broker stop 2", "broker 2 stopped"),
        ("broker stop 2", "broker 2 is already stopped"),
        ("broker start 2", "broker 2 started"),
        ("broker start 2", "broker 2 is already running"),
        ("broker stop 4", "no broker 4: broker IDs are 1 to 3"),
        ("producer stop", "this cluster has no producer service; start it with --services"),
    ] {
        assert_eq!(cluster.request(command), response);
    }
    for (broker, line) in (1..).zip(cluster.status(3)) {
        assert!(line.starts_with(&format!("broker {broker} 127.0.0.1:")), "{line}");
    }
    let help = cluster.request("help");
    let commands = ["broker stop N", "broker start N", "status", "help", "quit"];
    assert!(commands.iter().all(|command| help.contains(command)), "{help}");
    assert_eq!(cluster.quit().code(), Some(0));
}

/// Every released flag, and every setting with its value in the released scenario, is still
/// accepted. Each command line ends with one deliberate error.
#[test]
fn released_command_lines_are_accepted() {
    const KEYS: &str = include_str!("../../tests/released/language/keys.toml");
    let settings = |section: &str| -> Vec<String> {
        let (_, rest) =
            KEYS.split_once(&format!("\n[{section}]\n")).expect("the section should exist");
        let lines = rest.lines().take_while(|line| !line.is_empty());
        lines.map(|line| format!("--set={}", line.replace(" = ", "=").replace('"', ""))).collect()
    };
    let table = [
        (
            "up",
            "broker",
            "--brokers 3 --port 9092 --controllers 3 --set offsets.topic.replication.factor=5",
            "at most 3 replicas are available",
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
    for (command, section, flags, invalid) in table {
        let settings = settings(section);
        assert!(settings.len() > 15, "{settings:?}");
        assert_usage_error(
            seedlog(&[command]).args(settings).args(flags.split_whitespace()),
            invalid,
        );
        assert_eq!(run_to_exit(&mut seedlog(&[command, "--help"])).0, Some(0));
    }
    let both = ["up", "--in-process", "--services"];
    for (args, code) in
        [(&["--help"][..], 0), (&["--version"], 0), (&[], 2), (&["produce"], 2), (&both, 2)]
    {
        assert_eq!(run_to_exit(&mut seedlog(args)).0, Some(code), "{args:?}");
    }
}

#[test]
fn completions_prints_a_script_for_each_supported_shell() {
    for shell in ["bash", "elvish", "fish", "powershell", "zsh"] {
        let (code, script, stderr) = capture(&mut seedlog(&["completions", shell]));
        assert_eq!((code, &*stderr), (Some(0), ""), "{shell}");
        for word in ["seedlog", "reset-offsets", "from-beginning"] {
            assert!(script.contains(word), "the {shell} script does not contain {word}");
        }
    }
    assert_usage_error(&mut seedlog(&["completions", "cmd"]), "possible values: bash");
}
