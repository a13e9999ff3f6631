//! Steady input and backlogs.

use super::*;
use crate::history::{History, Trace};
use crate::verdict::Violation;

fn steady(seconds: u64) -> Fault {
    Fault { seconds: Some(seconds), ..Fault::without_request(Action::SteadyInput, "app") }
}

fn backlog(inputs: usize) -> Fault {
    Fault { inputs: Some(inputs), ..Fault::without_request(Action::Backlog, "app") }
}

fn simulated() -> Fixture {
    Fixture { clock: ClockKind::Simulated, ..Fixture::new() }
}

fn time_of(history: &History, action: Action) -> Instant {
    let mut events = history.events.iter();
    let found = events
        .find(|event| matches!(&event.kind, EventKind::Fault(fault) if fault.action == action));
    found.unwrap().at
}

fn count_waiting(history: &History, at: Instant) -> usize {
    let is_waiting =
        |trace: &&Trace| trace.written <= at && trace.outputs().all(|record| record.at > at);
    history.inputs().iter().filter(is_waiting).count()
}

#[test]
fn steady_input_has_no_gap_until_the_application_has_recovered() {
    let kill = Fault::new(Kill, "app", Before, Api::Produce);
    let outcome = simulated().run(CORRECT, &[&[steady(3), kill]]);
    outcome.assert_held();
    let history = &outcome.trial.history;
    assert_eq!(time_of(history, Kill).since(history.inputs()[0].written).as_secs(), 3);
    let gaps = history.inputs().windows(2).map(|pair| pair[1].written.since(pair[0].written));
    assert!(gaps.max().unwrap() < Duration::from_millis(500));
    // The replacement waits for the session of its predecessor.
    assert_eq!(outcome.trial.rounds[0].recovery.unwrap().as_secs(), 45);
}

#[test]
fn a_pause_under_steady_input_ends() {
    let pause = Fault::new(Action::Pause, "app", After, Api::Fetch);
    Fixture::new().run(CORRECT, &[&[steady(1), pause]]).assert_held();
}

#[test]
fn a_fault_fires_while_a_backlog_is_being_worked_off() {
    let at_commit = Fault::new(Terminate, "app", After, Api::OffsetCommit);
    for fault in [at_commit, Fault::without_request(Terminate, "app")] {
        let outcome = Fixture::new().run(CORRECT, &[&[backlog(200), fault]]);
        outcome.assert_held();
        let history = &outcome.trial.history;
        assert!((50..210).contains(&count_waiting(history, time_of(history, Terminate))));
    }
}

#[test]
fn a_long_batch_without_outputs_is_neither_a_hang_nor_a_loss() {
    let late_commit = [Poll(500), Work(4_000), Produce, Commit];
    let early_commit = [Poll(500), Commit, Work(4_000), Produce];
    for cycle in [&late_commit, &early_commit] {
        let outcome = simulated().run(Model { cycle, ..CORRECT }, &[&[backlog(250)]]);
        outcome.assert_held();
        assert_eq!(outcome.trial.rounds[0].recovery, None);
    }
}

#[test]
fn a_loss_in_a_backlog_is_suspected_before_the_time_for_its_work_is_over() {
    let cycle = &[Poll(10), Commit, Work(4_000), Produce];
    let kill = Fault::new(Kill, "app", After, Api::OffsetCommit);
    let outcome = simulated().run(Model { cycle, ..CORRECT }, &[&[backlog(100), kill]]);
    assert!(outcome.lost > 0);
    let outputs = outcome.trial.history.inputs().iter().flat_map(Trace::outputs);
    let last_output = outputs.map(|record| record.at).max().unwrap();
    assert!(outcome.cost.suspected_at.unwrap() < last_output + Duration::from_mins(1));
}

#[test]
fn an_allowed_loss_in_a_backlog_is_no_stall() {
    let cycle = &[Poll(10), Commit, Work(4_000), Produce];
    let kill = Fault::new(Kill, "app", After, Api::OffsetCommit);
    let mut fixture = simulated();
    fixture.test.claims.retain(|claim| claim.kind != Kind::Lost);
    // With a bound, the trial ends after one round, and waits for its inputs a second time.
    fixture.test.claims.push(Claim { kind: Kind::Duplicated, max: 5 });
    let outcome = fixture.run(Model { cycle, ..CORRECT }, &[&[backlog(100), kill]]);
    assert!(outcome.lost > 0);
    assert!(outcome.trial.rounds.iter().all(|round| !round.was_restarted));
}

#[test]
fn steady_input_is_dense_when_a_timer_of_one_minute_fires() {
    let outcome = simulated().run(CORRECT, &[&[steady(130)]]);
    let history = &outcome.trial.history;
    let longest_gap = |second: u64| {
        let start = history.events[0].at + Duration::from_secs(second);
        let pairs = history.inputs().windows(2);
        let meeting = pairs.filter(|pair| {
            pair[1].written > start && pair[0].written < start + Duration::from_secs(1)
        });
        meeting.map(|pair| pair[1].written.since(pair[0].written)).max().unwrap()
    };
    assert!(longest_gap(60) < Duration::from_millis(100));
    assert!(longest_gap(90) > Duration::from_millis(200));
}

#[test]
fn a_downtime_leaves_a_backlog() {
    let downtime = Fault::new(Action::Downtime, "app", Before, Api::OffsetCommit);
    let outcome = simulated().run(CORRECT, &[&[downtime]]);
    outcome.assert_held();
    let history = &outcome.trial.history;
    let later = time_of(history, Action::Downtime) + Duration::from_mins(10);
    assert!(count_waiting(history, later) >= 100);
}

#[test]
fn a_poll_that_is_repeated_forever_is_stuck_even_if_it_has_all_outputs() {
    let cycle = &[Poll(500), Work(5_000), Produce, CommitUpTo(20)];
    let outcome = simulated().run(Model { cycle, ..CORRECT }, &[&[backlog(30)]]);
    let violations: Vec<_> = outcome.diagnoses.iter().map(|found| found.violation).collect();
    assert_eq!(violations, [Violation::Claim(Kind::Stuck)]);
}

#[test]
fn a_new_instance_must_finish_its_inputs_without_later_ones() {
    let kill =
        [Fault { after_inputs: 1, last: true, ..Fault::new(Kill, "app", After, Api::Fetch) }];
    simulated().run(CORRECT, &[&kill]).assert_held();
    let waiting = Model { restart: &[Join, Poll(500), Poll(500), Join], ..CORRECT };
    let outcome = simulated().run(waiting, &[&kill]);
    assert_eq!(outcome.diagnoses[0].violation, Violation::Claim(Kind::Stuck));
    simulated().skip_stuck().run(waiting, &[&kill]).assert_held();
}
