//! Runs the cases of `waits.c` and some shell commands on a simulated clock.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "these are tests")]
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use seedlog_clock::{Child, Clock, Peer};

/// Ends a test that would otherwise wait for an hour.
const TIMEOUT: Duration = Duration::from_secs(30);

static DYNAMIC: LazyLock<PathBuf> = LazyLock::new(|| compile("-pie"));

fn compile(linking: &str) -> PathBuf {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("waits{linking}"));
    let mut compiler = Command::new("cc");
    compiler.args(["tests/waits.c", "-Wall", "-Wextra", "-Werror", "-fPIE", "-pthread", "-lrt"]);
    assert!(compiler.arg(linking).arg("-o").arg(&program).status().unwrap().success());
    program
}

/// Returns a clock, unless the system has none. In CI, it must.
fn simulated() -> Option<Clock> {
    let clock = Clock::simulated();
    clock.inspect_err(|reason| _ = writeln!(std::io::stderr(), "skipped: {reason}")).ok()
}

fn poll<T>(mut attempt: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    while started.elapsed() < TIMEOUT {
        if let Some(result) = attempt() {
            return Some(result);
        }
        thread::sleep(Duration::from_micros(20));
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
            _ = writeln!(std::io::stderr(), "skipped on this system: {name}: {reason}");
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
    check_all_cases(&compile("-static"));
}

#[test]
fn a_clock_that_is_not_simulated_is_reported_and_ends_all_skipping() {
    let cases =
        [("uptime", "/proc/uptime"), ("ntp_time", "adjtimex"), ("blocked_counter", "RDTSC")];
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
