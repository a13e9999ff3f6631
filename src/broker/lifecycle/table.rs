//! Snapshot test of the broker lifecycle's transition table, generated from the implementation.

use alloc::vec::Vec;
use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::*;
use crate::broker::process::tests::rig::setup;

type Trigger = (&'static str, fn(&mut Lifecycle));

const NOW: Instant = Instant::from_nanos(1_000_000_000);

fn rng() -> Rng {
    Rng::from_number(1)
}

fn reports(life: &mut Lifecycle) {
    if life.deadline().is_some_and(|at| at <= NOW) {
        let _ = life.report(NOW, &setup(1), Offset(3), false);
    }
}

/// Delivers a registration response, if a registration is in flight.
fn registered(life: &mut Lifecycle, error: ErrorCode, epoch: i64) {
    if life.in_flight && !life.is_registered() {
        let answer = BrokerRegistrationResponse { error, epoch: BrokerEpoch(epoch) };
        life.registered(NOW, &answer, &mut rng());
    }
}

fn answered(life: &mut Lifecycle, error: ErrorCode, fenced: bool, should_shutdown: bool) {
    if life.in_flight && life.is_registered() {
        let answer = BrokerHeartbeatResponse { error, caught_up: true, fenced, should_shutdown };
        life.heartbeat_answered(NOW, &answer, Duration::from_secs(2), &mut rng());
    }
}

const TRIGGERS: &[Trigger] = &[
    ("send the due request", reports),
    ("immediate heartbeat", |life| life.heartbeat_now(NOW)),
    ("shutdown requested", |life| life.shut_down(NOW)),
    ("registration accepted", |life| registered(life, ErrorCode::None, 9)),
    ("registration without an epoch", |life| registered(life, ErrorCode::None, -1)),
    ("registration rejected", |life| registered(life, ErrorCode::DuplicateBrokerRegistration, -1)),
    ("heartbeat: fenced", |life| answered(life, ErrorCode::None, true, false)),
    ("heartbeat: unfenced", |life| answered(life, ErrorCode::None, false, false)),
    ("heartbeat: may shut down", |life| answered(life, ErrorCode::None, false, true)),
    ("heartbeat rejected", |life| answered(life, ErrorCode::StaleBrokerEpoch, true, false)),
    ("no response", |life| {
        if life.in_flight {
            life.failed(NOW, &mut rng());
        }
    }),
];

/// Returns the start states. Each is reached from the previous one through a real transition.
fn starts() -> Vec<(&'static str, Lifecycle)> {
    let new = Lifecycle::new(Uuid([1; 4]), Uuid([2; 4]), BrokerEpoch(5), NOW);
    let path: [Trigger; 7] = [
        ("Registering", reports),
        ("Registered", |life| registered(life, ErrorCode::None, 9)),
        ("Registered, heartbeat sent", reports),
        ("Unfenced, idle", |life| answered(life, ErrorCode::None, false, false)),
        ("Shutdown requested", |life| life.shut_down(NOW)),
        ("Shutdown heartbeat sent", reports),
        ("Shutdown allowed", |life| answered(life, ErrorCode::None, false, true)),
    ];
    let mut starts = alloc::vec![("New", new)];
    for (name, step) in path {
        let mut life = starts.last().expect("the list is not empty").1.clone();
        step(&mut life);
        starts.push((name, life));
    }
    starts
}

fn summary(life: &Lifecycle) -> String {
    let report = match life.deadline() {
        None => "request in flight",
        Some(at) if at <= NOW => "request due",
        Some(_) => "idle",
    };
    let known = if life.is_registered() { "registered" } else { "unregistered" };
    let mut line = format!("{known}, {report}, {} failures", life.failures);
    for (is, what) in [
        (life.was_unfenced, ", was unfenced"),
        (life.want_shutdown, ", wants to shut down"),
        (life.may_shut_down, ", may shut down"),
    ] {
        line.push_str(if is { what } else { "" });
    }
    line
}

#[test]
fn the_transition_table_is_known() {
    let mut table = String::new();
    for (name, start) in starts() {
        writeln!(table, "{name}: {}", summary(&start)).expect("writing to a string cannot fail");
        for (what, trigger) in TRIGGERS {
            let mut life = start.clone();
            trigger(&mut life);
            life.check();
            if summary(&life) != summary(&start) {
                writeln!(table, "  {what:<30} -> {}", summary(&life))
                    .expect("writing to a string cannot fail");
            }
        }
    }
    insta::assert_snapshot!(table);
}
