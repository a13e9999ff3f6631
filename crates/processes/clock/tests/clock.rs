//! Runs the cases of `waits.c` and some shell commands on a simulated clock.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::unwrap_used, reason = "these are tests")]
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

use std::cell::Cell;
use std::fmt::Display;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};
use std::{env, thread};

use seedlog_clock::{Child, Clock, Peer, Unavailable};

/// Ends a test that would otherwise wait for an hour.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The exit code of `waits.c` if it may not create a namespace.
const FORBIDDEN: i32 = 77;
/// Under emulation, this variable names a directory with the output of `tests/compile`.
const EMULATED_PROGRAMS: &str = "SEEDLOG_EMULATED_PROGRAMS";

static PROGRAMS: LazyLock<PathBuf> =
    LazyLock::new(|| env::var_os(EMULATED_PROGRAMS).map_or_else(compile, PathBuf::from));
static DYNAMIC: LazyLock<PathBuf> = LazyLock::new(|| PROGRAMS.join("waits-dynamic"));
/// On an emulated processor, the short interval would leave no time for the traced process.
static POLL_INTERVAL: LazyLock<Duration> = LazyLock::new(|| {
    Duration::from_micros(if env::var_os(EMULATED_PROGRAMS).is_some() { 5_000 } else { 20 })
});

fn compile() -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clock");
    assert!(Command::new("tests/compile").arg(&directory).status().unwrap().success());
    directory
}

fn report_forbidden(reason: impl Display) {
    _ = writeln!(io::stderr(), "skipped on this system: {reason}");
}

/// Returns a clock, unless the system has none. In CI, it must, unless its kernel is too old.
fn simulated() -> Option<Clock> {
    match Clock::simulated() {
        Ok(clock) => return Some(clock),
        Err(reason @ Unavailable::Counter { .. }) => report_forbidden(reason),
        Err(reason) => _ = writeln!(io::stderr(), "skipped: {reason}"),
    }
    None
}

fn poll<T>(mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    while started.elapsed() < TIMEOUT {
        if let Some(result) = attempt() {
            return Some(result);
        }
        thread::sleep(*POLL_INTERVAL);
    }
    None
}

/// Skips time until a process has exited, or has used something that is not supported.
fn finish(clock: &Clock, child: &mut Child) -> Option<ExitStatus> {
    poll(|| {
        if let Some(deadline) = clock.idle().and_then(|idle| idle.deadline) {
            clock.skip_to(deadline);
        }
        if clock.unsupported().is_some() {
            child.kill().unwrap();
        }
        child.try_wait().unwrap()
    })
}

fn check_all_cases(program: &Path) {
    let names = String::from_utf8(Command::new(program).output().unwrap().stdout).unwrap();
    assert!(names.lines().count() > 30);
    let mut failures = Vec::new();
    for name in names.lines() {
        let Some(clock) = simulated() else { return };
        let status = finish(&clock, &mut clock.spawn(Command::new(program).arg(name)).unwrap());
        // A container may forbid `pidfd_getfd`, which only these cases need.
        let needs_descriptor =
            name.ends_with("timerfd") || ["socket_timeout", "send_timeout"].contains(&name);
        if let Some(reason) = clock.unsupported().filter(|_| needs_descriptor) {
            report_forbidden(format!("{name}: {reason}"));
        } else if !status.is_some_and(|status| status.success()) {
            failures.push(format!("{name}: {status:?} after {:?}", clock.skipped()));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn every_kind_of_wait_takes_its_simulated_time() {
    check_all_cases(&DYNAMIC);
}

#[test]
fn a_static_program_has_the_same_clock() {
    check_all_cases(&PROGRAMS.join("waits-static"));
}

#[test]
fn the_counter_is_simulated_without_a_c_library() {
    let Some(clock) = simulated() else { return };
    let mut child = clock.spawn(&mut Command::new(PROGRAMS.join("bare"))).unwrap();
    assert!(finish(&clock, &mut child).unwrap().success());
}

#[test]
fn a_program_whose_counter_cannot_be_trapped_is_reported() {
    let Some(clock) = simulated() else { return };
    let mut child = clock.spawn(Command::new(&*DYNAMIC).arg("forbidden_prctl")).unwrap();
    assert!(child.wait().unwrap().success());
    // On x86-64, a new program needs no `prctl`.
    let is_reported = clock.unsupported().is_some_and(|found| found.feature.contains("PR_SET_TSC"));
    assert_eq!(is_reported, cfg!(target_arch = "aarch64"));
}

#[test]
fn a_kernel_that_cannot_trap_the_counter_is_named_and_can_still_trace() {
    if let Err(reason @ Unavailable::Counter { .. }) = Clock::simulated() {
        let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap();
        assert!(reason.to_string().contains(release.trim_end()));
        assert!(Clock::traced().unwrap().is_traced());
    }
}

#[test]
fn a_clock_that_is_not_simulated_is_reported_and_ends_all_skipping() {
    let cases = [
        ("uptime", "/proc/uptime"),
        ("ntp_time", "adjtimex"),
        ("blocked_counter", "SIGSEGV is blocked"),
    ];
    for (name, feature) in cases {
        let Some(clock) = simulated() else { return };
        clock.spawn(Command::new(&*DYNAMIC).arg(name)).unwrap().wait().unwrap();
        assert!(clock.unsupported().unwrap().feature.contains(feature));
        assert!(clock.idle().is_none());
    }
}

#[test]
fn no_time_is_skipped_while_a_connection_to_an_outside_server_is_open() {
    let Some(clock) = simulated() else { return };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let port = address.port().to_string();
    let mut child = clock.spawn(Command::new(&*DYNAMIC).args(["client", &port])).unwrap();
    let (mut connection, _) = listener.accept().unwrap();
    let server = poll(|| {
        assert!(clock.idle().is_none());
        clock.outside_servers().pop()
    });
    assert_eq!(server.unwrap().0, Peer::Internet(address));
    connection.write_all(b"x").unwrap();
    assert!(finish(&clock, &mut child).unwrap().success());
}

#[test]
fn a_hold_and_a_running_thread_keep_the_clock_busy() {
    let Some(clock) = simulated() else { return };
    assert!(poll(|| clock.idle()).is_some());
    let hold = clock.hold();
    assert!(clock.idle().is_none());
    drop(hold);
    let spins = &AtomicBool::new(true);
    thread::scope(|scope| {
        let (started, start) = mpsc::channel();
        let (_finish, finished) = mpsc::channel::<()>();
        scope.spawn(clock.track(move || {
            started.send(()).unwrap();
            while spins.load(Ordering::SeqCst) {
                std::hint::spin_loop();
            }
            finished.recv()
        }));
        start.recv().unwrap();
        let was_idle = (0..1_000).any(|_| clock.idle().is_some());
        spins.store(false, Ordering::SeqCst);
        assert!(!was_idle);
        assert!(poll(|| clock.idle()).is_some());
    });
}

#[test]
fn dropping_the_clock_kills_running_and_stopped_processes() {
    let Some(clock) = simulated() else { return };
    let mut command = Command::new("sh");
    command.args(["-c", "(setsid sh -c 'sleep 100; echo left' &); kill -STOP $$"]);
    let mut child = clock.spawn(command.stdout(Stdio::piped())).unwrap();
    assert!(poll(|| clock.idle()?.sleep_deadline).is_some());
    drop(clock);
    assert!(!child.wait().unwrap().success());
    assert_eq!(child.take_stdout().unwrap().read(&mut [0]).unwrap(), 0);
}

#[test]
fn a_missing_program_is_the_usual_error() {
    let Some(clock) = simulated() else { return };
    let error = clock.spawn(&mut Command::new("/no/such/program")).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotFound);
}

#[test]
fn the_timeout_of_a_server_is_late_unless_a_client_waits() {
    let Some(clock) = simulated() else { return };
    let _server = clock.spawn_server(Command::new("sleep").arg("3600")).unwrap();
    let due = poll(|| clock.idle()?.deadline).unwrap();
    clock.skip_to(due - Duration::from_secs(3));
    // The servers have just woken up, and will do so again 2 s after the timeout.
    let idle = poll(|| clock.idle()).unwrap();
    assert!(idle.sleep_deadline.is_none());
    let limit = due + Duration::from_secs(1);
    assert!(poll(|| clock.idle()).unwrap().deadline.is_none_or(|late| late > limit));
    let _request = clock.await_server();
    let deadline = poll(|| clock.idle()).unwrap().deadline;
    assert!(deadline.is_none_or(|exact| exact < limit.max(clock.now() + Duration::from_secs(1))));
}

/// Makes a command run its program in a sibling, as PID 1, and write the ID of that to a pipe.
#[expect(unsafe_code, reason = "the standard library cannot create namespaces")]
fn move_to_pid_namespace(command: &mut Command, id_pipe: io::PipeWriter) {
    let flags = libc::CLONE_NEWUSER | libc::CLONE_NEWPID | libc::CLONE_PARENT | libc::SIGCHLD;
    let prepare = move || {
        // SAFETY: Without a stack or pointers, this call is like `fork`.
        let id = unsafe { libc::syscall(libc::SYS_clone, i64::from(flags), 0_u64, 0_u64, 0_u64) };
        if id < 0 {
            return Err(io::Error::last_os_error());
        } else if id > 0 {
            (&id_pipe).write_all(&id.to_ne_bytes())?;
            // SAFETY: The call ends the process.
            unsafe { libc::_exit(0) }
        }
        Ok(())
    };
    // SAFETY: The closure makes system calls, and neither allocates nor locks.
    unsafe { command.pre_exec(prepare) };
}

/// Runs a case as PID 1, unless the system forbids that.
fn run_as_init(clock: &Clock, name: &str) -> Option<ExitStatus> {
    let (reader, writer) = io::pipe().unwrap();
    let mut command = Command::new(&*DYNAMIC);
    move_to_pid_namespace(command.arg(name), writer.try_clone().unwrap());
    let is_forbidden = Cell::new(false);
    let find_sibling = || {
        // The zero is read only if the command has written nothing.
        let mut id = [0; 8];
        (&writer).write_all(&id).unwrap();
        (&reader).read_exact(&mut id).unwrap();
        is_forbidden.set(id == [0; 8]);
        u32::try_from(i64::from_ne_bytes(id)).ok().filter(|id| *id > 0)
    };
    let spawned = clock.spawn_sibling(&mut command, None, &find_sibling);
    if is_forbidden.get() {
        report_forbidden(format!("{name}: cannot create namespaces: {}", spawned.unwrap_err()));
        return None;
    }
    let status = finish(clock, &mut spawned.unwrap());
    assert_eq!(clock.unsupported(), None);
    Some(status.unwrap_or_else(|| panic!("{name} has not ended")))
}

#[test]
fn pid_1_has_the_same_clock_and_its_timers_find_their_threads() {
    for name in ["thread_timer", "posix_timers", "clocks", "signals_to_init", "handled_fault"] {
        let Some(clock) = simulated() else { return };
        let Some(status) = run_as_init(&clock, name) else { return };
        assert!(status.success(), "{name}: {status}");
    }
}

#[test]
fn a_fault_ends_pid_1_as_it_does_without_a_tracer() {
    for name in ["null_pointer", "fault_in_thread", "abort"] {
        let Some(clock) = simulated() else { return };
        let Some(expected) = run_as_init(&Clock::real(), name) else { return };
        assert!(expected.signal().is_some(), "{name}: {expected}");
        assert_eq!(run_as_init(&clock, name).unwrap().signal(), expected.signal(), "{name}");
    }
}

#[test]
fn time_and_network_namespaces_of_clone_are_reported() {
    for name in ["time_namespace", "network_namespace", "network_of_sibling"] {
        let Some(clock) = simulated() else { return };
        let mut child = clock.spawn(Command::new(&*DYNAMIC).arg(name)).unwrap();
        if finish(&clock, &mut child).unwrap().code() == Some(FORBIDDEN) {
            report_forbidden(format!("{name}: cannot create namespaces"));
            continue;
        }
        let feature = clock.unsupported().map(|found| found.feature);
        assert_eq!(feature, Some("time or network namespaces"), "{name}");
        assert_eq!(clock.skipped(), Duration::ZERO, "{name}");
    }
}
