//! The simulated clock. The slow tests need `scripts/install-test-tools`.

use super::{becomes_true, directory, finish, is_clean, pids, start, stop};

const LONG_OUTAGE: &str = "action = 'outage'\nseconds = 660";
const FAILED_SEND: &str = "action = 'server-error'";

/// Replays a fault at the Produce requests of `service.py`, and checks the exit code.
fn replay(mode: &str, fault: &str, options: &[&str], expected_code: i32) -> String {
    let directory = directory(&format!("clock-{mode}-{expected_code}"));
    let file = format!(
        "[[test.fault]]\n{fault}\nprocess = 'service'\nwhen = 'before'\nrequest = 'Produce'\n\
         topic = 'invoices'\nafter-inputs = 31\n"
    );
    std::fs::write(directory.join("fault.toml"), file).expect("the file is writable");
    let python = super::python();
    let service = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/test/service.py");
    let rest = ["--replay", "fault.toml", "--reruns", "1", "--", &python, service, mode];
    let (code, output) = finish(start(&directory, &[options, &rest].concat()));
    assert_eq!(code, Some(expected_code), "{output}");
    output
}

#[test]
fn no_running_or_stopped_process_is_left_after_sigkill() {
    let directory = directory("clock-killed");
    // The loop keeps the clock from skipping to the end of the trial.
    let command = "env -i setsid sleep 600 & kill -STOP $!; printf '%s\\n' $! $$ >>pids; \
                   while :; do :; done";
    let sim = start(&directory, &["--clock", "simulated", "--jobs", "1", "--", command]);
    let has_started = becomes_true(|| pids(&directory).len() == 2);
    let (_, output) = stop(sim, "-KILL");
    assert!(has_started && becomes_true(|| is_clean(&directory)), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_long_outage_reaches_the_delivery_timeout() {
    let output = replay("drops", LONG_OUTAGE, &[], 1);
    assert!(output.contains("never reached invoices"), "{output}");
    let output = replay("exits", LONG_OUTAGE, &[], 0);
    assert!(output.contains("simulated;") && output.contains("was 11 minutes"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_hang_fails_the_test_unless_it_is_skipped() {
    let output = replay("hangs", FAILED_SEND, &["--json"], 1);
    assert!(output.contains(r#""kind":"stuck""#), "{output}");
    replay("hangs", FAILED_SEND, &["--skip", "stuck"], 0);
}

#[test]
#[ignore = "slow"]
fn the_test_falls_back_to_the_real_clock_unless_the_simulated_one_was_requested() {
    let cases =
        [("spins", "spins:"), ("differs", "behaves differently"), ("reads-ntp-time", "adjtimex")];
    for (mode, reason) in cases {
        let output = replay(mode, FAILED_SEND, &[], 0);
        let line = output.lines().find(|line| line.starts_with("using the real clock"));
        assert!(line.is_some_and(|line| line.contains(reason)), "{output}");
    }
    let output = replay("spins", FAILED_SEND, &["--clock", "simulated"], 2);
    assert!(output.contains("pass --clock real"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_single_different_run_with_the_real_clock_neither_ends_the_test_nor_is_forgotten() {
    let output = replay("differs-once", FAILED_SEND, &[], 3);
    assert!(output.contains("without faults: "), "{output}");
    assert!(output.contains("failed-once-without-faults"), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_loop_that_polls_without_a_timeout_keeps_the_simulated_clock() {
    replay("polls", FAILED_SEND, &["--clock", "simulated"], 0);
}
