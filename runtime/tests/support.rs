//! Helpers that start clusters and client processes, and find the installed test tools.

use std::io::{BufRead, BufReader, Lines, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::served::Served;

pub const SEEDLOG: &str = env!("CARGO_BIN_EXE_seedlog");

/// Much longer than any process of a test should run.
const PROCESS_TIMEOUT: Duration = Duration::from_secs(600);

/// Kills a stuck process, so that its test fails instead of hanging. Drop it after the process
/// exits.
struct Watchdog {
    _alive: mpsc::Sender<()>,
}

impl Watchdog {
    fn of(process: &Child) -> Watchdog {
        let id = process.id().to_string();
        let (alive, dropped) = mpsc::channel();
        thread::spawn(move || {
            if dropped.recv_timeout(PROCESS_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                try_signal("-KILL", &id);
            }
        });
        Watchdog { _alive: alive }
    }
}

/// A child process with line-based stdin and stdout. It is killed on drop.
pub struct TestProcess {
    pub process: Child,
    pub stdout: Option<Lines<BufReader<ChildStdout>>>,
    pub stdin: Option<ChildStdin>,
    /// The control API, if the process is `sim serve`.
    pub served: Option<Served>,
    _watchdog: Watchdog,
}

impl TestProcess {
    pub fn start(command: &mut Command) -> TestProcess {
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the process should start");
        let stdout = process.stdout.take().map(|stdout| BufReader::new(stdout).lines());
        let stdin = process.stdin.take();
        TestProcess { _watchdog: Watchdog::of(&process), process, stdout, stdin, served: None }
    }

    pub fn send_line(&mut self, line: &str) {
        let stdin = self.stdin.as_mut().expect("piped");
        writeln!(stdin, "{line}").expect("the connection should be open");
    }

    pub fn next(&mut self) -> String {
        let stdout = self.stdout.as_mut().expect("piped");
        stdout
            .next()
            .expect("the process should print another line")
            .expect("the output should be UTF-8")
    }

    /// Sends a line, and returns the next line of output.
    pub fn request(&mut self, line: &str) -> String {
        self.send_line(line);
        self.next()
    }

    /// Returns the status lines of a cluster with `count` brokers and services.
    pub fn status(&mut self, count: usize) -> Vec<String> {
        self.send_line("status");
        (0..count).map(|_| self.next()).collect()
    }

    pub fn assert_serving(&mut self, brokers: usize) {
        let lines = self.status(brokers);
        assert!(lines.iter().all(|line| line.contains(": serving")), "{lines:.99?}");
    }

    /// Reads stderr until the process exits.
    pub fn read_stderr(&mut self) -> String {
        std::io::read_to_string(self.process.stderr.take().expect("piped")).expect("valid UTF-8")
    }

    pub fn wait(&mut self) -> ExitStatus {
        self.process.wait().expect("the process should exit")
    }

    /// Sends `quit`, and waits for the exit.
    pub fn quit(&mut self) -> ExitStatus {
        self.send_line("quit");
        self.wait()
    }

    /// Closes stdin, and waits for the exit.
    pub fn close(&mut self) -> ExitStatus {
        self.stdin = None;
        self.wait()
    }

    /// Sends SIGKILL, and waits for the exit.
    pub fn kill(&mut self) {
        self.process.kill().expect("the process should be running");
        self.wait();
    }

    /// Returns a size in `/proc/PID/status`, such as `VmRSS:`.
    #[cfg(target_os = "linux")]
    pub fn memory_kib(&self, label: &str) -> u64 {
        let path = format!("/proc/{}/status", self.process.id());
        let status = std::fs::read_to_string(path).expect("/proc should have the status");
        let size = status.lines().find_map(|line| line.strip_prefix(label)).expect("a size");
        size.trim().trim_end_matches(" kB").parse().expect("a number")
    }
}

/// Polls a condition, and panics with `failure` if it is still false after `seconds`.
#[track_caller]
pub fn wait_until(seconds: u64, failure: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !condition() {
        assert!(Instant::now() < deadline, "{failure}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Runs a command, and returns its exit code, stdout and stderr.
pub fn capture(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().expect("the process should start");
    let text = |bytes| String::from_utf8(bytes).expect("valid UTF-8");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// Runs a command, and asserts its exit code and a part of its stderr.
#[track_caller]
pub fn assert_exits(command: &mut Command, code: i32, message: &str) {
    let (actual, _, stderr) = capture(command);
    assert!(actual == Some(code) && stderr.contains(message), "{command:?}: {actual:?} {stderr}");
}

/// Uses the shell's `kill`, because a minimal system has no program of that name.
fn try_signal(signal: &str, process: &str) -> bool {
    succeeds("sh", &["-c", &format!("kill {signal} {process}")])
}

pub fn signal(signal: &str, process: &str) {
    assert!(try_signal(signal, process), "kill {signal} {process}");
}

/// A cluster whose brokers can be stopped and started. Brokers are numbered from 1.
pub trait Brokers {
    fn stop(&mut self, broker: usize);
    fn start(&mut self, broker: usize);
}

/// Controls a `seedlog up` process through its console.
impl Brokers for TestProcess {
    /// Waits for all running brokers to catch up first, as a rolling restart does. A partition goes
    /// offline when its only in-sync replica stops.
    fn stop(&mut self, broker: usize) {
        if let Some(served) = &mut self.served {
            return served.stop(broker);
        }
        let is_behind =
            |line: &String| line.contains(": starting") || line.contains(", behind in ");
        wait_until(60, "the brokers did not catch up", || !self.status(3).iter().any(is_behind));
        let reply = self.request(&format!("broker stop {broker}"));
        assert_eq!(reply, format!("broker {broker} stopped"));
    }

    fn start(&mut self, broker: usize) {
        if let Some(served) = &mut self.served {
            return served.start(broker);
        }
        let reply = self.request(&format!("broker start {broker}"));
        assert_eq!(reply, format!("broker {broker} started"));
    }
}

/// Stops and starts brokers as the clients request, once all have requested it, until they send
/// `end`.
pub fn follow_requests(cluster: &mut dyn Brokers, clients: &mut [TestProcess]) {
    loop {
        let lines: Vec<String> = clients.iter_mut().map(TestProcess::next).collect();
        assert!(lines.iter().all(|line| *line == lines[0]), "{lines:?}");
        let words: Vec<&str> = lines[0].split(' ').collect();
        match &words[..] {
            ["broker", "stop", broker] => cluster.stop(broker.parse().expect("a number")),
            ["broker", "start", broker] => cluster.start(broker.parse().expect("a number")),
            _ => assert_eq!(words, ["end"]),
        }
        clients.iter_mut().for_each(|client| client.send_line("done"));
        if words == ["end"] {
            break;
        }
    }
    for client in clients {
        assert!(client.wait().success());
    }
}

impl Drop for TestProcess {
    fn drop(&mut self) {
        let report = self.served.as_ref().filter(|_| !thread::panicking()).map(Served::report);
        let _ = self.process.kill();
        let _ = self.process.wait();
        assert!(report.as_ref().is_none_or(|it| it.contains("\nheld after")), "{report:?}");
    }
}

static NEXT_RANGE: AtomicU16 = AtomicU16::new(0);

/// Settings that shorten timeouts and delays, to keep tests fast.
pub const FAST_SETTINGS: &[&str] = &[
    "broker.heartbeat.interval.ms=500",
    "broker.session.timeout.ms=2000",
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.heartbeat.interval.ms=500",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
];

/// Starts three brokers, and returns the process and the bootstrap list.
pub fn cluster_with(stderr: Stdio) -> (TestProcess, String) {
    cluster_of(3, &[], &[], stderr)
}

/// Returns the first of `count` consecutive free ports. They are below the ephemeral range, so that
/// a connection to a stopped broker cannot take the port as its source port.
pub fn free_ports(count: u16) -> u16 {
    let free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let first = u16::try_from(std::process::id() % 1_000).expect("the value should fit") * 10;
    let turn = NEXT_RANGE.fetch_add(1, Ordering::Relaxed);
    (0..100)
        .map(|step| 20_000 + (first + turn * 10 + step * 100) % 10_000)
        .find(|port| (0..count).all(|next| free(port + next)))
        .expect("a port should be free")
}

/// Starts three brokers with [`FAST_SETTINGS`].
pub fn fast_cluster() -> (TestProcess, String) {
    cluster_of(3, &[], FAST_SETTINGS, Stdio::inherit())
}

/// Starts three brokers, with each node in its own process.
pub fn cluster_of_processes() -> (TestProcess, String) {
    cluster_of(3, &["--processes"], FAST_SETTINGS, Stdio::inherit())
}

/// Starts a cluster with `nodes` brokers and as many controllers. It is a simulated one if
/// `SEEDLOG_TEST_SIM` is set.
pub fn cluster_of(
    nodes: u16,
    flags: &[&str],
    settings: &[&str],
    stderr: Stdio,
) -> (TestProcess, String) {
    if let Ok(sim) = std::env::var("SEEDLOG_TEST_SIM") {
        return Served::start_cluster(sim, nodes, flags, settings);
    }
    let mut command = up_command(nodes);
    command.args(["--controllers", &nodes.to_string()]).args(flags);
    command.args(settings.iter().flat_map(|setting| ["--set", setting]));
    start_cluster(command.stderr(stderr))
}

/// Returns the command for `seedlog up` on free ports.
pub fn up_command(brokers: u16) -> Command {
    let mut command = Command::new(SEEDLOG);
    let port = free_ports(brokers).to_string();
    command.args(["up", "--brokers", &brokers.to_string(), "--port", &port]);
    command
}

/// Starts a cluster, and returns the process and the bootstrap list once it is ready.
pub fn start_cluster(command: &mut Command) -> (TestProcess, String) {
    let mut cluster = TestProcess::start(command);
    let bootstrap = cluster.next().strip_prefix("bootstrap: ").expect("the first line").to_owned();
    (cluster, bootstrap)
}

pub fn cluster() -> (TestProcess, String) {
    cluster_with(Stdio::inherit())
}

pub fn succeeds(program: &str, args: &[&str]) -> bool {
    let mut command = Command::new(program);
    command.args(args).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

/// Returns a path in the directory that `scripts/install-test-tools` fills.
pub fn test_tool(name: &str) -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-tools").join(name)
}

/// Reports a skipped test. Writes directly to stderr, because the test harness captures
/// `eprintln!`.
pub fn skipped(reason: &str) {
    // One write, so that the output of parallel tests cannot split the line.
    let _ = std::io::stderr().write_all(format!("skipped: {reason}\n").as_bytes());
}

/// Reports a test that is skipped because a tool is not installed.
pub fn skipped_without(tool: &str) {
    skipped(&format!("{tool} is missing; run scripts/install-test-tools"));
}

/// Returns the kcat program, or reports that it is missing.
pub fn kcat() -> Option<&'static str> {
    if succeeds("kcat", &["-V"]) {
        return Some("kcat");
    }
    skipped_without("kcat");
    None
}

/// Returns a Python interpreter that has confluent-kafka, or reports that it is missing.
pub fn python() -> Option<String> {
    let candidates = [test_tool("venv/bin/python3").display().to_string(), "python3".to_owned()];
    let has_client = |python: &String| succeeds(python, &["-c", "import confluent_kafka"]);
    let found = candidates.into_iter().find(has_client);
    if found.is_none() {
        skipped_without("confluent-kafka for Python");
    }
    found
}

/// Runs a client command of `seedlog`, which must succeed, and returns its stdout.
pub fn run_client(bootstrap: &str, line: &str, input: &str) -> String {
    let args: Vec<&str> = line.split(' ').chain(["--bootstrap", bootstrap]).collect();
    run(SEEDLOG, &args, input)
}

pub fn run(program: &str, args: &[&str], input: &str) -> String {
    let mut command = Command::new(program);
    command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut process = command.spawn().expect("the process should start");
    let _watchdog = Watchdog::of(&process);
    process
        .stdin
        .take()
        .expect("piped")
        .write_all(input.as_bytes())
        .expect("stdin should be writable");
    let output = process.wait_with_output().expect("the process should exit");
    assert!(output.status.success(), "{program} {args:?}");
    String::from_utf8(output.stdout).expect("valid UTF-8")
}
