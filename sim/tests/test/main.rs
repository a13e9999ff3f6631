//! End-to-end tests of `sim test`. Those in this file run commands that misbehave.

#[cfg(target_os = "linux")]
mod application;
#[cfg(target_os = "linux")]
mod chains;
#[cfg(target_os = "linux")]
mod clock;
#[cfg(target_os = "linux")]
mod commands;
#[cfg(target_os = "linux")]
mod deployment;
#[cfg(target_os = "linux")]
mod determinism;
#[cfg(target_os = "linux")]
mod findings;
#[cfg(target_os = "linux")]
mod fixtures;
#[cfg(target_os = "linux")]
mod harm;
#[cfg(target_os = "linux")]
mod init;
#[cfg(target_os = "linux")]
mod isolation;
mod kafka;
#[cfg(target_os = "linux")]
mod lines;
#[cfg(target_os = "linux")]
mod quick;
#[cfg(target_os = "linux")]
mod records;
#[cfg(target_os = "linux")]
mod secrets;
#[cfg(target_os = "linux")]
mod starts;
#[cfg(target_os = "linux")]
mod user_files;
#[cfg(target_os = "linux")]
mod user_rules;
#[cfg(target_os = "linux")]
mod verdicts;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use seedlog_isolation::{Unavailable, check_containers};

/// Starts two children that write their process IDs to a file. One leaves the process group, and
/// clears its environment.
const FORKS: &str =
    "for how in env 'env -i setsid'; do $how sh -c 'echo $$ >>pids; exec sleep 600' & done; wait";

/// Returns an empty directory with an empty `tmp` in it.
fn directory(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join("sim-test").join(name);
    let _ = std::fs::remove_dir_all(&path);
    std::fs::create_dir_all(path.join("tmp")).expect("the directory can be created");
    path
}

fn sim(directory: &Path) -> Command {
    let mut sim = Command::new(env!("CARGO_BIN_EXE_sim"));
    sim.current_dir(directory).env("TMPDIR", directory.join("tmp"));
    sim.env("SEEDLOG_CACHE_DIR", directory.join(".cache"));
    sim.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    sim
}

/// Starts a test whose commands can leave files in their working directory.
fn start(directory: &Path, args: &[&str]) -> Child {
    let options = ["--input", "orders", "--output", "invoices", "--writable", "."];
    let isolation = (!cfg!(target_os = "linux")).then_some("--no-isolation");
    sim(directory).arg("test").args(options).args(isolation).args(args).spawn().expect("sim starts")
}

/// Returns whether this system forbids namespaces, and says so.
fn skip_without_namespaces() -> bool {
    static SUPPORT: LazyLock<Result<(), Unavailable>> =
        LazyLock::new(|| check_containers(&directory("support")));
    let Err(error) = &*SUPPORT else { return false };
    writeln!(std::io::stderr(), "skipped on this system: {error}").expect("stderr is writable");
    true
}

/// Returns the Python with confluent-kafka that `scripts/install-test-tools` installs.
fn python() -> String {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-tools");
    tools.join("venv/bin/python").display().to_string()
}

/// Returns whether [`python`] is missing, and says so.
fn skip_without_python() -> bool {
    let is_missing = !Path::new(&python()).exists();
    if is_missing {
        let reason = "confluent-kafka for Python is missing; run scripts/install-test-tools";
        writeln!(std::io::stderr(), "skipped: {reason}").expect("stderr is writable");
    }
    is_missing
}

/// Returns the exit code, and stdout followed by stderr.
fn finish(sim: Child) -> (Option<i32>, String) {
    let output = sim.wait_with_output().expect("sim exits");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}

fn stop(sim: Child, signal: &str) -> (Option<i32>, String) {
    let kill = format!("kill {signal} {}", sim.id());
    assert!(Command::new("sh").args(["-c", &kill]).status().is_ok_and(|it| it.success()));
    finish(sim)
}

#[expect(clippy::disallowed_methods, reason = "the test waits for real processes")]
fn becomes_true(is_true: impl Fn() -> bool) -> bool {
    (0..3_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        is_true()
    })
}

fn pids(directory: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(directory.join("pids")).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

fn is_clean(directory: &Path) -> bool {
    // A trial has its own process IDs, so its processes are found by their working directory.
    let own = directory.canonicalize().expect("the directory exists");
    let mut processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let has_process =
        processes.any(|it| it.path().join("cwd").read_link().is_ok_and(|it| it == own));
    let is_empty = directory.join("tmp").read_dir().is_ok_and(|mut all| all.next().is_none());
    is_empty && !has_process
}

#[test]
fn a_command_that_never_reads_a_record_gets_a_clear_message() {
    let cases = [
        ("missing", "no-such-program", 2, "cannot run \"no-such-program\": No such file"),
        ("exits", "echo bad config; exit 7", 3, "exited with code 7"),
        ("floods", "yes flood", 3, "| flood"),
        ("forks", FORKS, 3, "never connected to Kafka"),
    ];
    let running = cases.map(|(name, command, ..)| {
        let directory = directory(name);
        (start(&directory, &["--budget", "5s", "--", command]), directory)
    });
    for ((sim, directory), (name, _, code, expected)) in running.into_iter().zip(cases) {
        let (found, output) = finish(sim);
        assert!(found == Some(code) && output.contains(expected), "{name}: {found:?} {output}");
        assert!(output.len() < 2_000 && becomes_true(|| is_clean(&directory)), "{name}: {output}");
    }
}

#[test]
fn nothing_is_left_after_a_signal() {
    for (signal, code) in [("-INT", Some(130)), ("-TERM", Some(130)), ("-KILL", None)] {
        let directory = directory(signal);
        let sim = start(&directory, &["--", FORKS]);
        assert!(becomes_true(|| pids(&directory).len() >= 4) && !is_clean(&directory));
        assert_eq!(stop(sim, signal).0, code);
        assert!(becomes_true(|| is_clean(&directory)), "{signal}");
    }
}

#[test]
fn an_undecided_test_writes_a_log_a_replay_file_and_a_page() {
    let directory = directory("undecided");
    let args = ["--html", "page.html", "--", "echo '</script> /*DATA*/'; false"];
    let (code, output) = finish(start(&directory, &args));
    assert!(code == Some(3) && output.contains("sim test --replay false-1.toml"), "{output}");
    let read = |name: &str| std::fs::read_to_string(directory.join(name)).expect(name);
    assert!(read("false-1.log").contains("false#1 | </script> /*DATA*/"));
    assert!(read("page.html").contains(r"\u003c/script> /*DATA*/"));
    assert_eq!(finish(start(&directory, &["--replay", "false-1.toml"])).0, Some(3));
    assert!(read("false-2.log").contains("exited with code 1"));
}

#[test]
fn the_cluster_responds_to_the_reset_command() {
    // An ApiVersions request, and the first byte of its response.
    let reset = r#"bash -c 'exec 3<>/dev/tcp/$(echo "${1%%,*}" | tr : /)
        printf "\0\0\0\012\0\022\0\0\0\0\0\1\0\0" >&3; head -c 1 <&3' bash {bootstrap}"#;
    let (code, output) = finish(start(&directory("reset"), &["--reset", reset, "--", "false"]));
    assert!(code == Some(3) && output.contains("keeps exiting"), "{output}");
}

#[test]
#[cfg(target_os = "linux")]
fn the_report_names_another_address_that_the_application_uses() {
    // A port that the kernel chooses could be one of the trial's own, which begin at 33000.
    let command = "bash -c 'exec 3<>/dev/tcp/127.0.0.1/20123; sleep 60'";
    let (code, output) = finish(start(&directory("peers"), &["--budget", "5s", "--", command]));
    assert!(code == Some(3) && output.contains("tried localhost:20123"), "{output}");
}

#[test]
fn skip_takes_only_known_names() {
    let (code, output) = finish(start(&directory("skip"), &["--skip", "pauze", "--", "true"]));
    assert!(code == Some(2) && output.contains("pause"), "{output}");
}

#[test]
fn reports_have_no_secrets_and_no_characters_that_xml_forbids() {
    let directory = directory("reports");
    let command = r"A_PASSWORD=made-up-1; printf '\033[31mred\357\277\277 %s\n' $A_PASSWORD; false";
    let (code, output) = finish(start(&directory, &["--junit", "r.xml", "--", command]));
    let xml = std::fs::read_to_string(directory.join("r.xml")).expect("the report is written");
    assert!(code == Some(3) && !output.contains("made-up"), "{output}");
    assert!(xml.contains("| red ***") && !xml.contains("made-up"), "{xml}");
}

#[test]
fn classes_need_their_exact_names_and_are_only_for_a_search() {
    let directory = directory("classes");
    for (options, expected) in [
        ("--faults load,deploy", "did you mean \"deploys\""),
        ("--skip bad-record", "did you mean \"bad-records\""),
        ("--faults load --replay a.toml", "cannot be used with"),
    ] {
        let args: Vec<&str> = options.split(' ').chain(["--", "true"]).collect();
        let (code, output) = finish(start(&directory, &args));
        assert!(code == Some(2) && output.contains(expected), "{output}");
    }
}
