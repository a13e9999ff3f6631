//! Runs the cases of `threads.c`, those of `waits.c`, and some shell commands.
#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![expect(clippy::unwrap_used, reason = "these are tests")]
#![expect(clippy::disallowed_methods, reason = "it runs real processes")]

use std::collections::BTreeSet;
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::Duration;
use std::{env, thread};

use seedlog_clock::{Clock, lock};
use seedlog_scheduler::{Activity, Controller, Disturbance, Error, Settings, Usage, start};
use serde::{Deserialize, Serialize};

/// Under emulation, this variable names a directory with the output of `tests/compile`.
const EMULATED_PROGRAMS: &str = "SEEDLOG_EMULATED_PROGRAMS";

static PROGRAMS: LazyLock<PathBuf> =
    LazyLock::new(|| env::var_os(EMULATED_PROGRAMS).map_or_else(compile, PathBuf::from));

fn compile() -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scheduler");
    assert!(Command::new("tests/compile").arg(&directory).status().unwrap().success());
    directory
}

/// Keeps other tests from working during a fork. Returns `None` if the system has no scheduler.
fn begin() -> Option<MutexGuard<'static, ()>> {
    static RUNNING: Mutex<()> = Mutex::new(());
    let guard = lock(&RUNNING);
    LazyLock::force(&PROGRAMS);
    // The thread of the last test ends meanwhile, and that of the next one starts.
    thread::sleep(Duration::from_millis(100));
    match seedlog_scheduler::check() {
        Ok(()) => return Some(guard),
        Err(reason @ Error::Counter { .. }) => {
            _ = writeln!(io::stderr(), "skipped on this system: {reason}")
        }
        Err(reason) => _ = writeln!(io::stderr(), "skipped: {reason}"),
    }
    None
}

#[derive(Debug, Deserialize, Serialize)]
struct Run {
    is_success: bool,
    output: String,
    usage: Usage,
}

impl Run {
    /// Leaves out those that depend on the system.
    fn disturbances(&self) -> Vec<&Disturbance> {
        let all = self.usage.disturbances.iter();
        all.filter(|it| {
            !matches!(it, Disturbance::NoNamespaces { .. } | Disturbance::RandomAddresses)
        })
        .collect()
    }
}

fn drive(controller: &Controller, script: &str) -> Run {
    let clock = Clock::current();
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).current_dir(&*PROGRAMS).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let reader = thread::spawn(move || io::read_to_string(&mut stdout).unwrap());
    loop {
        let idle = controller.idle(Activity::Working);
        if let Some(status) = child.try_wait().unwrap() {
            let output = if reader.is_finished() { reader.join().unwrap() } else { String::new() };
            return Run { is_success: status.success(), output, usage: controller.usage() };
        }
        match idle {
            Some(idle) => clock.skip_to(idle.deadline.expect("the command waits forever")),
            None => thread::sleep(Duration::from_millis(1)),
        }
    }
}

fn settings(seed: u64) -> Settings {
    Settings { seed, start_time: Duration::from_secs(1_700_000_000), ..Settings::default() }
}

fn run_with(settings: &Settings, script: &str) -> Run {
    let running = start(settings, &|controller| {
        let result = serde_json::to_vec(&drive(controller, script)).unwrap();
        controller.channel().write_all(&result).unwrap();
    });
    let running = running.unwrap();
    let result = io::read_to_string(running.channel()).unwrap();
    running.wait().unwrap_or_else(|error| panic!("{script}: {error}"));
    serde_json::from_str(&result).unwrap()
}

fn run(seed: u64, script: &str) -> Run {
    run_with(&settings(seed), script)
}

fn check(seed: u64, script: &str) {
    let run = run(seed, script);
    let is_simulated = run.usage.unsupported.is_none() && run.disturbances().is_empty();
    assert!(run.is_success && is_simulated, "{script}: {run:?}");
}

#[test]
fn every_kind_of_wait_takes_its_simulated_time() {
    let Some(_guard) = begin() else { return };
    let names = run(0, "./waits-dynamic").output;
    assert!(names.lines().count() > 30);
    for name in names.lines() {
        check(0, &format!("./waits-dynamic {name}"));
        check(1, &format!("./waits-static {name}"));
    }
    for name in ["bulk", "signal_file", "file_lock", "first_thread_exits", "clock_loop"] {
        check(1, &format!("./threads {name}"));
    }
    for name in ["waiting_reads", "undumpable"] {
        check(1, &format!("./threads {name}"));
    }
    check(0, "./bare");
}

#[test]
fn a_directory_has_the_time_of_its_last_change() {
    let Some(_guard) = begin() else { return };
    check(0, "./threads directory_times");
}

#[test]
fn every_way_to_change_a_file_sets_its_time() {
    let Some(_guard) = begin() else { return };
    check(0, "./threads file_times");
}

#[test]
fn a_read_at_an_offset_gets_the_random_bytes_of_the_seed() {
    let Some(_guard) = begin() else { return };
    let outputs = [0, 0, 2].map(|seed| run(seed, "./threads positioned_entropy").output);
    assert!(outputs[0] == outputs[1] && outputs[0] != outputs[2], "{outputs:?}");
}

#[test]
fn the_random_numbers_of_the_processor_are_hidden_where_it_allows_that() {
    let Some(_guard) = begin() else { return };
    if std::fs::read_to_string("/proc/cpuinfo").unwrap().contains("cpuid_fault") {
        let outputs = [0, 0, 2].map(|seed| run(seed, "./threads random_device").output);
        assert!(outputs[0] == outputs[1] && outputs[0] != outputs[2], "{outputs:?}");
    }
}

#[test]
fn a_thread_that_waits_for_a_lock_gets_it_at_the_next_release() {
    let Some(_guard) = begin() else { return };
    check(0, "./threads contended_lock");
}

#[test]
fn time_is_skipped_while_a_thread_waits_to_open_a_named_pipe() {
    let Some(_guard) = begin() else { return };
    let run = run(0, "./threads unused_pipe");
    assert!(run.is_success && run.usage.real_time < Duration::from_mins(10), "{run:?}");
}

#[test]
fn the_waits_also_work_in_a_restricted_container() {
    let Some(_guard) = begin() else { return };
    let mut command = Command::new(PROGRAMS.join("restrict"));
    command.arg(env::current_exe().unwrap()).arg("every_kind_of_wait");
    let output = command.env(EMULATED_PROGRAMS, &*PROGRAMS).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

#[test]
fn a_seed_decides_the_order_the_time_and_the_random_bytes() {
    let Some(_guard) = begin() else { return };
    let script = "./threads race; ./threads race";
    let outputs = Vec::from_iter((0..12).map(|seed| run(seed, script).output));
    for (seed, output) in (0..).zip(&outputs) {
        assert_eq!(run(seed, script).output, *output);
    }
    let lines = outputs.iter().flat_map(|output| output.lines());
    assert_eq!(BTreeSet::from_iter(lines.map(|line| line.rsplit(' ').next())).len(), 24);
    assert!(outputs.iter().any(|output| output.contains("lost")));
}

#[test]
fn another_run_does_not_change_the_list_of_mounts() {
    let Some(_guard) = begin() else { return };
    // The `cat` of BusyBox uses `sendfile`, which copies the real content.
    let script = "sed -n p /proc/self/mountinfo";
    let alone = run(0, script).output;
    assert!(alone.contains(" - proc "), "{alone}");

    let other = start(&settings(0), &|controller| {
        controller.channel().write_all(&[0]).unwrap();
        _ = controller.channel().read(&mut [0]);
    });
    let other = other.unwrap();
    other.channel().read_exact(&mut [0]).unwrap();
    assert_eq!(run(0, script).output, alone);
}

#[test]
fn a_spin_and_an_unknown_wait_end_and_are_named() {
    let Some(_guard) = begin() else { return };
    let program = String::from("threads");
    let spin = run(0, "./threads spin");
    assert_eq!(spin.disturbances(), [&Disturbance::Spin { program: program.clone() }]);
    let wait = run(0, "./threads unknown_call");
    assert_eq!(
        wait.disturbances(),
        [&Disturbance::BlockingCall { program, number: libc::SYS_msgrcv }]
    );
    assert!(spin.is_success && wait.is_success);
}

#[test]
fn the_waiting_loop_of_a_server_takes_a_fixed_time() {
    let Some(_guard) = begin() else { return };
    let durations = [0; 2].map(|_| {
        let running = start(&settings(0), &|controller| {
            let clock = Clock::current();
            let started = clock.now();
            clock
                .spawn_server(Command::new(PROGRAMS.join("threads")).arg("spin"))
                .unwrap()
                .wait()
                .unwrap();
            write!(controller.channel(), "{}", started.elapsed().as_micros()).unwrap();
        });
        io::read_to_string(running.unwrap().channel()).unwrap().parse::<u32>().unwrap()
    });
    assert!(durations[0] == durations[1] && durations[0] < 20_000, "{durations:?}");
}

#[test]
fn a_use_of_the_real_time_is_named() {
    let Some(_guard) = begin() else { return };
    for [name, feature] in [["ntp_time", "adjtimex"], ["blocked_counter", "SIGSEGV is blocked"]] {
        assert!(
            run(0, &format!("./waits-dynamic {name}")).usage.unsupported.unwrap().contains(feature)
        );
    }
}

#[test]
fn signals_end_processes_as_they_do_without_a_tracer() {
    let Some(_guard) = begin() else { return };
    let script = "exec 2>/dev/null
        for name in null_pointer fault_in_thread abort; do ./waits-dynamic $name; echo $?; done
        for signal in 9 15; do
            ./waits-dynamic priority_lock & sleep 1; kill -$signal $!; wait $!; echo $?
        done";
    assert_eq!(run(1, script).output, "139\n139\n134\n137\n143\n");
}

#[test]
fn an_outside_server_gets_real_time_and_is_named() {
    let Some(_guard) = begin() else { return };
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let settings = Settings { uses_host_network: true, ..settings(0) };
    let running = start(&settings, &|controller| {
        let run = drive(controller, &format!("./waits-dynamic client {}", address.port()));
        assert!(run.is_success);
        assert_eq!(
            run.disturbances(),
            [&Disturbance::OutsideServer { address: address.to_string() }]
        );
    });
    let running = running.unwrap();
    let (mut connection, _) = listener.accept().unwrap();
    thread::sleep(Duration::from_millis(200));
    connection.write_all(b"x").unwrap();
    running.wait().unwrap();
}

#[test]
fn a_deadlock_of_the_harness_is_an_error() {
    let Some(_guard) = begin() else { return };
    let inherited = Mutex::new(());
    let _locked = lock(&inherited);
    let running = start(&settings(0), &|_| drop(lock(&inherited))).unwrap();
    assert!(matches!(running.wait(), Err(Error::Deadlock)));
}

#[test]
fn dropping_a_run_kills_its_processes() {
    let Some(_guard) = begin() else { return };
    let running = start(&settings(0), &|controller| {
        let mut channel = controller.channel();
        let output = std::os::fd::OwnedFd::from(channel.try_clone().unwrap());
        let script = "setsid sleep 1000 & sleep 1; echo";
        Command::new("sh").args(["-c", script]).stdout(output).status().unwrap();
        channel.read_exact(&mut [0]).unwrap();
    });
    let running = running.unwrap();
    let mut channel = running.channel().try_clone().unwrap();
    channel.read_exact(&mut [0]).unwrap();
    drop(running);
    assert_eq!(channel.read(&mut [0]).unwrap(), 0);
}
