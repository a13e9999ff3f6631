//! Trials in which minutes pass.

use super::application::Operation;
use super::world::TRANSACTION_TIMEOUT;
use super::*;
use crate::diagnosis::{Cause, Fact};
use crate::history::Doubt;
use crate::pace::Limits;
use crate::verdict::Violation;

const FOREVER: Operation = Sleep(100_000_000);
const LOSES_A_BATCH: [Operation; 3] = [Join, Poll(10), Commit];

fn simulated() -> Fixture {
    Fixture { clock: ClockKind::Simulated, recovers: true, ..Fixture::new() }
}

impl Fixture {
    /// Kills an instance, whose replacement begins with some operations.
    fn replace(&self, restart: &[Operation]) -> Outcome {
        self.run(Model { restart, ..CORRECT }, &[&[fault(Kill, Before, Api::Produce)]])
    }
}

impl Outcome {
    #[track_caller]
    fn violation(&self, kind: Kind) -> &Diagnosis {
        let violations: Vec<_> = self.diagnoses.iter().map(|found| found.violation).collect();
        assert_eq!(violations, [Violation::Claim(kind)], "{:#?}", self.timeline());
        assert_eq!(self.trial.history.doubt, None);
        &self.diagnoses[0]
    }

    #[track_caller]
    fn doubt(&self) -> Doubt {
        assert!(self.diagnoses.is_empty(), "{:?}", self.diagnoses);
        self.trial.history.doubt.unwrap()
    }
}

fn lines(diagnosis: &Diagnosis) -> Vec<String> {
    diagnosis.timeline.iter().map(Fact::line).collect()
}

#[test]
fn a_round_without_missing_outputs_waits_only_for_the_session() {
    for acts_at_rest in [false, true] {
        let outcome = Fixture { acts_at_rest, ..simulated() }.replace(&[Join]);
        outcome.assert_held();
        assert!(outcome.start_of("app#2") < second(1));
        assert!(
            (second(45)..second(50)).contains(&outcome.trial.ended),
            "{:?}",
            outcome.trial.ended
        );
    }
}

#[test]
fn a_transaction_ends_at_its_timeout_however_long_that_is() {
    let outcome = simulated().run(TRANSACTIONAL, &[&[fault(Kill, Before, Api::EndTxn)]]);
    outcome.assert_held();
    assert!(!outcome.has_abort() && outcome.trial.ended > Instant::ZERO + TRANSACTION_TIMEOUT);
}

#[test]
fn a_loss_needs_ten_minutes_with_few_polls_and_reads() {
    let options = "command = 'app'\ninput = 'orders:1'\ncheck = 'cat {dir}/out'";
    let fixture = Fixture { clock: ClockKind::Simulated, ..Fixture::with_options(options) };
    let usual = fixture.replace(&[Join]).cost;
    let outcome = fixture.replace(&LOSES_A_BATCH);
    outcome.violation(Kind::Lost);
    assert_eq!(outcome.trial.idle.as_secs() / 60, 10);
    let cost = outcome.cost;
    assert!(cost.polls < usual.polls + 150 && cost.reads < usual.reads + 20, "{cost:?}");
}

#[test]
fn a_wait_for_a_timeout_is_neither_a_loss_nor_a_hang() {
    simulated().replace(&[Join, Poll(10), Commit, Sleep(540_000), Produce]).assert_held();
    Fixture::new().replace(&[Join, Poll(10), Sleep(120_000), Produce]).assert_held();
}

#[test]
fn a_hang_names_the_partition_and_the_last_request() {
    let outcome = simulated().replace(&[Join, Poll(1), FOREVER]);
    let diagnosis = outcome.violation(Kind::Stuck);
    assert_eq!(diagnosis.cause, Cause::Hang);
    let expected = [
        "in the end, app#2 had last sent Fetch for orders-0 12 minutes earlier; apart from \
         periodic ones, its last request was OffsetFetch, 12 minutes earlier",
        "input 731900009 still waited in orders-0 at offset 8 after 10 minutes without a fault; \
         it got its output when the test restarted the application",
    ];
    assert_eq!(lines(diagnosis)[diagnosis.timeline.len() - 2..], expected);
}

#[test]
fn a_hang_that_ends_with_an_exit_says_so() {
    let outcome = simulated().replace(&[Join, Poll(1), Sleep(700_000), Exit(1)]);
    let lines = lines(outcome.violation(Kind::Stuck));
    assert!(lines.last().unwrap().ends_with("had exited by itself"), "{lines:#?}");
}

#[test]
fn a_hang_before_the_first_input_gets_inputs() {
    let model = Model { restart: &[FailToJoin, FOREVER], ..CORRECT };
    let error =
        Fault { after_inputs: 0, ..fault(Action::RetriableError, Before, Api::OffsetFetch) };
    let outcome = simulated().run(model, &[&[error]]);
    assert_eq!(outcome.violation(Kind::Stuck).cause, Cause::OffsetFetchNotRetried);
}

#[test]
fn a_crash_loop_has_few_starts_and_few_lines() {
    let fixture = Fixture { recovers: false, ..simulated() };
    for restart in [&[Exit(1)][..], &[Join, Poll(10), Exit(1)]] {
        let outcome = fixture.replace(restart);
        let diagnosis = outcome.violation(Kind::Stuck);
        assert_eq!(diagnosis.cause, Cause::CrashLoop);
        assert!(diagnosis.timeline.len() < 13, "{:#?}", lines(diagnosis));
        let events = outcome.trial.history.events.iter();
        assert!(events.filter(|event| event.kind == EventKind::Started).count() < 24);
    }
}

#[test]
fn repeating_the_same_work_after_each_rebalance_is_no_progress() {
    let cycle = [Rebalance, Join, Poll(1), Produce, Sleep(3_000)];
    let outcome = simulated().replace(&cycle.repeat(1_000));
    assert_eq!(outcome.violation(Kind::Stuck).cause, Cause::EndlessRebalance);
}

#[test]
fn a_hang_is_allowed_without_the_claim() {
    let outcome = simulated().skip_stuck().replace(&[FOREVER]);
    assert!(outcome.diagnoses.is_empty() && outcome.trial.history.doubt.is_none());
    assert!(outcome.trial.rounds[0].was_restarted && outcome.trial.rounds[0].is_complete);
}

#[test]
fn a_hang_is_undecided_with_the_real_clock() {
    let outcome = Fixture { recovers: true, ..Fixture::new() }.replace(&[FOREVER]);
    assert!(matches!(outcome.doubt(), Doubt::RealClock(_)));
}

#[test]
fn ten_minutes_show_a_hang_with_the_real_clock() {
    let fixture = Fixture::with_options("command = 'app'\ninput = 'orders:1'\nidle = '10m'");
    Fixture { recovers: true, ..fixture }.replace(&[FOREVER]).violation(Kind::Stuck);
}

#[test]
fn an_outside_server_gets_real_time() {
    let options = "command = 'app'\ninput = 'orders:1'\ntcp = 'cache=127.0.0.1:1'";
    let fixture = Fixture { test: Fixture::with_options(options).test, ..simulated() };
    let loss = fixture.replace(&LOSES_A_BATCH);
    loss.violation(Kind::Lost);
    // The wait ends at the first poll after `--idle`.
    assert!((fixture.test.idle..fixture.test.idle * 2).contains(&loss.cost.real_time));
    let hang = fixture.replace(&[FOREVER]);
    assert!(matches!(hang.doubt(), Doubt::OutsideServer(_)));
    assert!(hang.cost.real_time >= Limits::REAL_WAIT);
}

#[test]
fn a_wait_that_cannot_be_skipped_ends_undecided() {
    for restart in [&[Join, Spin, FOREVER][..], &[Join, Poll(10), Commit, Spin]] {
        let outcome = simulated().replace(restart);
        assert!(matches!(outcome.doubt(), Doubt::NoSkipping(_)));
        assert!(outcome.cost.real_time < Duration::from_mins(4), "{:?}", outcome.cost);
    }
}

#[test]
fn a_loss_without_commits_is_not_a_hang() {
    let model =
        Model { start: &[Restore], restart: &[Restore], cycle: &[Poll(10), Checkpoint, Produce] };
    simulated().run(model, &[&[fault(Kill, Before, Api::Produce)]]).violation(Kind::Lost);
}

#[test]
fn outputs_may_wait_for_a_scheduler() {
    let model = Model { cycle: &[Poll(10_000), Sleep(180_000), Produce, Commit], ..CORRECT };
    simulated().run(model, &[&[fault(Kill, Before, Api::Produce)]]).assert_held();
}

#[test]
fn a_run_without_faults_takes_no_long_wait_without_a_reason() {
    assert!(simulated().without_faults(CORRECT).ended < second(3));
    let unconnected = simulated().without_faults(Model { start: &[FOREVER], ..CORRECT });
    assert_stalled(&unconnected, "never connected");
    assert!(unconnected.ended < second(150));
}

#[test]
fn exits_during_a_long_outage_are_no_crash_loop() {
    let outage = Fault { seconds: Some(660), ..fault(Action::Outage, Before, Api::Produce) };
    let Outcome { trial, diagnoses, cost, .. } = simulated().run(CORRECT, &[&[outage]]);
    assert!(diagnoses.is_empty() && trial.history.doubt.is_none() && trial.rounds[0].is_complete);
    assert!(trial.ended < second(720) && trial.history.clients.len() < 9);
    assert!(cost.polls < 400, "{cost:?}");
}

#[test]
fn committing_only_on_shutdown_is_no_hang() {
    let start = &[Join, CommitOnShutdown];
    let model = Model { start, restart: start, cycle: &[Poll(10), Produce] };
    let rounds: [&[Fault]; 2] =
        [&[fault(Terminate, After, Api::Produce)], &[fault(Kill, Before, Api::Produce)]];
    for fixture in [simulated(), Fixture::new()] {
        fixture.run(model, &rounds).assert_held();
        let dropping = Model { restart: &[Join, CommitOnShutdown, Poll(1)], ..model };
        fixture.run(dropping, &rounds).violation(Kind::Lost);
    }
}
