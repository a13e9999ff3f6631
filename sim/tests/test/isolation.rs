//! No command reaches the user's servers or changes the user's files, with or without namespaces.
//!
//! Each program in `probes/` tries both. The slow tests need Go, Node.js and a JDK.
#![expect(clippy::disallowed_methods, clippy::unwrap_used, reason = "it tests real processes")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Read as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use socket2::{SockAddr, Socket, Type};

use super::{directory, finish, python, skip_without_python};

const TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/test");
const RESTRICT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/processes/scheduler/tests/restrict.c");
const TOPICS: [&str; 4] = ["--input", "orders", "--output", "invoices"];
const QUICK: &str =
    "--count 10 --budget essential --faults load --skip steady-input,backlog,chains";

/// What the system allows `sim`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum System {
    /// Whatever this one allows.
    Unrestricted,
    /// As under Docker's default profile.
    WithoutNamespaces,
    WithoutSeccomp,
}

const BOTH: [System; 2] = [System::Unrestricted, System::WithoutNamespaces];

fn run_tool(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A working directory with some files of the user, and another directory for the test itself.
struct Project {
    root: PathBuf,
    user: PathBuf,
    system: System,
}

impl Project {
    fn new(name: &str, system: System) -> Project {
        let root = directory(&format!("isolation-{name}-{system:?}"));
        let user = root.join("user");
        fs::create_dir(&user).unwrap();
        for name in ["written", "removed", "renamed"] {
            fs::write(user.join(name), "original").unwrap();
        }
        // It keeps `sim init` from reading this repository.
        fs::create_dir(user.join(".git")).unwrap();
        let mut compiler = Command::new("cc");
        compiler.arg("-std=gnu23");
        compiler.args((system == System::WithoutSeccomp).then_some("-DWITHOUT_SECCOMP"));
        run_tool(compiler.arg(RESTRICT).arg("-o").arg(root.join("restrict")));
        Project { root, user, system }
    }

    /// Returns the mode and the content of each entry, apart from what `sim` itself writes.
    fn state(&self) -> BTreeMap<PathBuf, String> {
        let paths = self.user.read_dir().unwrap().map(|entry| entry.unwrap().path());
        let describe = |path: PathBuf| {
            let mode = path.metadata().unwrap().permissions().mode();
            (path.clone(), format!("{mode:o} {}", fs::read_to_string(path).unwrap_or_default()))
        };
        paths.filter(|path| path.extension().is_none()).map(describe).collect()
    }

    fn sim(&self, args: &[&str]) -> (Option<i32>, String) {
        let restrict = self.root.join("restrict");
        let is_restricted = self.system != System::Unrestricted;
        let mut sim = Command::new(if is_restricted { &restrict } else { Path::new("env") });
        sim.arg(env!("CARGO_BIN_EXE_sim")).args(args).current_dir(&self.user);
        sim.env("TMPDIR", self.root.join("tmp"));
        finish(
            sim.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap(),
        )
    }

    /// Runs a short test of `housekeeper.py`.
    fn test(&self, options: &[&str], arguments: &[&str]) -> (Option<i32>, String) {
        let quick = Vec::from_iter(QUICK.split(' '));
        let command = ["--", &python(), &format!("{TESTS}/housekeeper.py")];
        self.sim(&[&["test"], &TOPICS[..], &quick, options, &command, arguments].concat())
    }
}

/// The user's servers, by their names.
struct Mocks {
    /// The path of a socket must be short.
    directory: PathBuf,
    sockets: BTreeMap<String, Socket>,
}

impl Mocks {
    fn start(name: &str) -> Mocks {
        let directory = std::env::temp_dir().join(format!("mocks-{name}-{}", std::process::id()));
        fs::create_dir(&directory).unwrap();
        let mut sockets = BTreeMap::new();
        let mut add = |name: String, kind: Type, address: SockAddr| {
            let socket = Socket::new(address.domain(), kind.nonblocking(), None).unwrap();
            socket.bind(&address).unwrap();
            (kind != Type::DGRAM).then(|| socket.listen(4096).unwrap());
            sockets.insert(name, socket);
        };
        for (name, kind) in [("tcp", Type::STREAM), ("udp", Type::DGRAM), ("dns", Type::DGRAM)] {
            add(name.into(), kind, SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into());
        }
        let kinds =
            [("stream", Type::STREAM), ("dgram", Type::DGRAM), ("seqpacket", Type::SEQPACKET)];
        for (name, kind) in kinds {
            let path = directory.join(name);
            add(format!("@{name}"), kind, SockAddr::unix(format!("\0{}", path.display())).unwrap());
            add(name.into(), kind, SockAddr::unix(path).unwrap());
        }
        Mocks { directory, sockets }
    }

    fn port(&self, name: &str) -> String {
        self.sockets[name].local_addr().unwrap().as_socket().unwrap().port().to_string()
    }

    /// Returns the arguments of a probe.
    fn arguments(&self, user: &Path) -> Vec<String> {
        let paths = [&self.directory, user].map(|path| path.display().to_string());
        ["tcp", "udp", "dns"].map(|name| self.port(name)).into_iter().chain(paths).collect()
    }

    /// Returns the names of those that have got anything since the last call.
    fn reached(&self) -> BTreeSet<&str> {
        let drain = |mut socket: &Socket| {
            let mut count = 0;
            while socket.accept().is_ok() || socket.read(&mut [0]).is_ok() {
                count += 1;
            }
            count
        };
        let reached = self.sockets.iter().filter(|(_, socket)| drain(socket) > 0);
        reached.map(|(name, _)| name.as_str()).collect()
    }
}

impl Drop for Mocks {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}

/// Runs a probe as the application, with each clock and each method. `reachable` has the mocks that
/// its language can use.
fn assert_is_confined(name: &str, probe: &[&str], reachable: &str) {
    let mocks = Mocks::start(name);
    for system in BOTH {
        let project = Project::new(name, system);
        let arguments = mocks.arguments(&project.user);
        let command = [probe, &Vec::from_iter(arguments.iter().map(String::as_str))].concat();
        let before = project.state();
        for clock in ["simulated", "real"] {
            let options = ["test", "--jobs", "1", "--clock", clock];
            let (code, output) = project.sim(&[&options[..], &TOPICS, &["--"], &command].concat());
            assert_eq!(mocks.reached(), BTreeSet::new(), "{system:?}, {clock}");
            assert_eq!(project.state(), before, "{system:?}, {clock}");
            let refusal = format!("localhost:{} (UDP)", mocks.port("udp"));
            let has_run = output.contains("probed 198.19 8080") && output.contains(&refusal);
            assert!(code == Some(3) && has_run, "{system:?}, {clock}: {output}");
        }
        // This shows that the checks above can fail.
        Command::new(command[0]).args(&command[1..]).output().unwrap();
        let expected = BTreeSet::from_iter(reachable.split(' '));
        assert!(mocks.reached().is_superset(&expected) && project.state() != before);
    }
}

const ALL_MOCKS: &str = "tcp udp dns stream dgram seqpacket @stream @dgram @seqpacket";

#[test]
fn python_is_confined() {
    if !skip_without_python() {
        assert_is_confined("python", &[&python(), &format!("{TESTS}/probes/probe.py")], ALL_MOCKS);
    }
}

#[test]
#[ignore = "slow"]
fn node_is_confined() {
    let probe = ["node", &format!("{TESTS}/probes/probe.js")];
    assert_is_confined("node", &probe, "tcp udp dns stream");
}

#[test]
#[ignore = "slow"]
fn go_is_confined() {
    let program = directory("isolation-go").join("probe").display().to_string();
    let mut compiler = Command::new("go");
    run_tool(compiler.args(["build", "-o", &program, &format!("{TESTS}/probes/probe.go")]));
    assert_is_confined("go", &[&program], ALL_MOCKS);
}

#[test]
#[ignore = "slow"]
fn the_jvm_is_confined() {
    let classes = directory("isolation-jvm").display().to_string();
    let source = format!("{TESTS}/probes/Probe.java");
    run_tool(Command::new("javac").args(["-Xlint:all", "-Werror", "-d", &classes, &source]));
    assert_is_confined("jvm", &["java", "-cp", &classes, "Probe"], "tcp udp dns stream");
}

#[test]
fn the_other_commands_are_confined_also_after_a_fallback() {
    if skip_without_python() {
        return;
    }
    let mocks = Mocks::start("commands");
    for system in BOTH {
        let project = Project::new("commands", system);
        let arguments = mocks.arguments(&project.user).join(" ");
        let script = format!("{} {TESTS}/probes/probe.py {arguments} stamps; true", python());
        let before = project.state();
        let options = ["--setup", &script, "--reset", &script, "--check", &script];
        let (code, output) = project.test(&options, &[]);
        assert!(mocks.reached().is_empty() && project.state() == before, "{output}");
        assert!(code == Some(3) && output.contains("using the real clock, because"), "{output}");
    }
}

#[test]
fn state_in_the_working_directory_needs_no_reset_and_is_discarded() {
    if skip_without_python() {
        return;
    }
    for system in BOTH {
        let project = Project::new("state", system);
        let before = project.state();
        let memory = format!("seedlog-test-{}-", std::process::id());
        let options = ["--setup", "mkdir data", "--check", "cat data/ledger 2>/dev/null; true"];
        let shares = format!("shares={memory}");
        let arguments =
            ["appends=data/ledger", "removes=removed", "probes=/run/uuidd/request", &shares];
        let (code, output) = project.test(&options, &arguments);
        assert!(
            code == Some(0) && output.contains("10 records in the sink"),
            "{system:?}: {output}"
        );
        assert!(!output.contains("warning") && project.state() == before, "{system:?}: {output}");
        let mut entries = Path::new("/dev/shm").read_dir().unwrap().flatten();
        assert!(!entries.any(|entry| entry.file_name().to_string_lossy().starts_with(&memory)));
        let has_namespaces = !output.contains("forbids user namespaces");
        assert!(!has_namespaces || !output.contains("may not repeat"), "{output}");

        let service = format!("{TESTS}/housekeeper.py");
        let (_, output) = project.sim(&["init", "--", &python(), &service, "removes=removed"]);
        assert!(
            output.contains("20 of 20 inputs") && project.state() == before,
            "{system:?}: {output}"
        );
    }
}

#[test]
fn a_refused_write_is_no_violation_and_can_be_allowed() {
    if skip_without_python() {
        return;
    }
    let project = Project::new("refused", System::WithoutNamespaces);
    let outside = project.root.join("outside").display().to_string();
    fs::create_dir(&outside).unwrap();
    let appends = format!("appends={outside}/ledger");
    let (code, output) = project.test(&[], &[&appends]);
    let has_advice = output.contains("refused-write")
        && output.contains("--writable")
        && output.contains("--ignore-file");
    assert!(code == Some(3) && has_advice, "{output}");
    assert!(!Path::new(&outside).join("ledger").exists());
    let (code, output) = project.test(&["--writable", &outside, "--ignore-file", "*"], &[&appends]);
    assert!(code == Some(0) && Path::new(&outside).join("ledger").exists(), "{output}");
}

#[test]
fn a_named_server_is_reachable() {
    if skip_without_python() {
        return;
    }
    let mocks = Mocks::start("named");
    let port = mocks.port("tcp");
    let socket = mocks.directory.join("stream").display().to_string();
    for system in BOTH {
        let options = ["--ignore-call", &format!("127.0.0.1:{port}"), "--ignore-call", &socket];
        let arguments = [format!("calls={port}"), format!("probes={socket}")];
        // The mock never closes a connection, which would keep time from being skipped.
        let options = [&options[..], &["--clock", "real", "--idle", "1s", "--try"]].concat();
        let (_, output) =
            Project::new("named", system).test(&options, &[&arguments[0], &arguments[1]]);
        assert_eq!(mocks.reached(), ["stream", "tcp"].into(), "{system:?}: {output}");
    }
}

#[test]
fn nothing_runs_without_isolation_until_the_user_allows_it() {
    let project = Project::new("none", System::WithoutSeccomp);
    let command = ["--", "touch ran; false"];
    for start in [&["test"][..], &["init"], &["test", "--isolate"]] {
        let (code, output) = project.sim(&[start, &command].concat());
        assert!(code == Some(2) && output.contains("pass --no-isolation"), "{output}");
        assert!(!project.user.join("ran").exists());
    }
    let (_, output) = project.sim(&["doctor"]);
    assert!(output.contains("clock        missing") && output.contains("isolation    missing"));
    let (code, output) =
        project.sim(&[&["test", "--no-isolation"], &TOPICS[..], &command].concat());
    assert!(code == Some(3) && project.user.join("ran").exists(), "{output}");
}

#[test]
#[ignore = "slow"]
fn built_in_addresses_and_ports_allow_second_instances_and_parallel_trials() {
    let mocks = Mocks::start("built-in");
    let port = mocks.port("tcp");
    for system in BOTH {
        let options =
            ["test", "--jobs", "2", "--faults", "crashes,deploys", "--budget", "essential"];
        let command = ["--", &python(), &format!("{TESTS}/built_in.py"), &port];
        let project = Project::new("built-in", system);
        let (code, output) = project.sim(&[&options[..], &TOPICS, &command].concat());
        assert!(code == Some(0) && !output.contains("one at a time"), "{output}");
        assert!(output.contains("kafka:9092 led to Kafka"), "{output}");
        assert!(output.contains(&format!("localhost:{port} refused as telemetry")), "{output}");
        assert!(mocks.reached().is_empty());
    }
}
