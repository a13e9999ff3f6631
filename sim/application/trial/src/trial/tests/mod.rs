//! Whole trials of a model `application` in a `world` without processes or a real clock.

mod application;
mod discovery;
mod load;
mod long_waits;
mod world;

use std::collections::VecDeque;
use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;

use self::application::Model;
use self::application::Operation::*;
use self::world::{Cost, World};
use super::machine::{Purpose, Setup, Trial, WrongServer};
use super::{End as Ending, Finished, Job, Miss};
use crate::baseline::Baseline;
use crate::claim::{Claim, Kind};
use crate::clock::ClockKind;
use crate::diagnosis::{Diagnosis, diagnose, outline};
use crate::event::EventKind;
use crate::fault::Action::{self, HoldAll, Kill, LongPause, Terminate};
use crate::fault::Fault;
use crate::fault::When::{self, After, Before, EarlyCommit};
use crate::inputs::Inputs;
use crate::plan::{Case, Position};
use crate::process::Workspace;
use crate::spec::Test;
use crate::verdict::judge;
use seedlog_spec::fixtures::test_of;

const CORRECT: Model<'_> =
    Model { start: &[Join], restart: &[Join], cycle: &[Poll(10), Produce, Commit] };
const TRANSACTIONAL: Model<'_> =
    Model { cycle: &[Poll(10), Begin, Produce, SendOffsets, End], ..CORRECT };
/// A new instance commits the transaction of its predecessor, as in Flink.
const TWO_PHASE: Model<'_> = Model {
    start: &[],
    restart: &[Sleep(5_000), Restore],
    cycle: &[Poll(10), Begin, Produce, Checkpoint, End, Commit],
};

struct Fixture {
    test: Test,
    inputs: Inputs,
    session_timeout: Duration,
    clock: ClockKind,
    acts_at_rest: bool,
    recovers: bool,
}

struct Outcome {
    trial: Finished,
    lost: u64,
    duplicated: u64,
    diagnoses: Vec<Diagnosis>,
    cost: Cost,
}

impl Fixture {
    fn new() -> Fixture {
        Fixture::with_options("command = 'app'\ninput = 'orders:1'")
    }

    fn with_options(options: &str) -> Fixture {
        let spec = toml::from_str(&format!("output = 'invoices'\ncount = 8\n{options}"));
        let mut test = test_of(spec.unwrap()).unwrap();
        test.claims = [Kind::Lost, Kind::Stuck].map(|kind| Claim { kind, max: 0 }).into();
        let inputs = crate::inputs::build(&test, &Workspace::new(|| false).unwrap()).unwrap();
        Fixture {
            test,
            inputs,
            session_timeout: Duration::ZERO,
            clock: ClockKind::Real,
            acts_at_rest: false,
            recovers: false,
        }
    }

    fn skip_stuck(mut self) -> Fixture {
        self.test.claims.retain(|claim| claim.kind != Kind::Stuck);
        self
    }

    fn world<'a>(&'a self, model: Model<'a>, purpose: Purpose<'a>) -> World<'a> {
        let setup = Setup {
            test: &self.test,
            inputs: &self.inputs,
            number: 0,
            clock: self.clock,
            acts_at_rest: self.acts_at_rest,
        };
        let mut world = World::new(Trial::new(setup, purpose), model);
        world.recovers = self.recovers;
        world.session_timeout = self.session_timeout;
        world
    }

    fn without_faults(&self, model: Model<'_>) -> Finished {
        self.world(model, Purpose::Normal { wrong_servers: &[] }).run()
    }

    fn run(&self, model: Model<'_>, rounds: &[&[Fault]]) -> Outcome {
        let normal = self.without_faults(model);
        assert_eq!(normal.end, Ending::Settled);
        let runs = [&normal.history; 2];
        let baseline = &Baseline::new(runs, self.inputs.count(), self.test.destinations()).unwrap();
        let mut jobs: VecDeque<Job> = rounds.iter().map(|faults| job(faults)).collect();
        let first = jobs.pop_front().unwrap();
        let mut world = self.world(model, Purpose::Faults { baseline, first, is_rerun: false });
        world.jobs = jobs;
        let mut cost = Cost::default();
        let trial = world.run_with_cost(&mut cost);
        let judgment = judge(baseline, &trial.history, 0, trial.settled);
        let lost = judgment.count(Kind::Lost);
        let diagnoses = (judgment.violations(&self.test.claims).into_iter())
            .map(|violation| diagnose(baseline, &trial.history, &judgment, violation))
            .collect();
        Outcome { trial, lost, diagnoses, cost, duplicated: judgment.count(Kind::Duplicated) }
    }
}

impl Outcome {
    #[track_caller]
    fn assert_held(&self) {
        assert_eq!(self.trial.end, Ending::Settled);
        assert!(self.diagnoses.is_empty(), "{:?}", self.diagnoses);
        assert_eq!(self.trial.history.doubt, None);
        for round in &self.trial.rounds {
            assert!(round.is_complete && round.miss.is_none() && !round.was_restarted, "{round:?}");
        }
    }

    fn timeline(&self) -> Vec<String> {
        let facts = outline(&self.trial.history, Instant::ZERO..Instant::FAR);
        facts.into_iter().map(|fact| fact.text).collect()
    }

    fn has_abort(&self) -> bool {
        let mut events = self.trial.history.events.iter();
        events.any(|event| matches!(event.kind, EventKind::TransactionAborted(_)))
    }

    fn start_of(&self, instance: &str) -> Instant {
        self.trial.history.events_of(instance, Instant::ZERO).next().unwrap().at
    }
}

fn job(faults: &[Fault]) -> Job {
    let case = Case { faults: faults.to_vec(), position: Position::Middle, is_essential: true };
    Job { id: 0, case }
}

fn fault(action: Action, when: When, api: Api) -> Fault {
    Fault { after_inputs: 5, ..Fault::new(action, "app", when, api) }
}

fn early_kill() -> Fault {
    Fault { after_inputs: 1, ..fault(Kill, EarlyCommit, Api::OffsetCommit) }
}

fn second(number: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(number)
}

#[track_caller]
fn assert_stalled(trial: &Finished, expected: &str) {
    let end = &trial.end;
    assert!(matches!(end, Ending::Stalled(reason) if reason.text.contains(expected)), "{end:?}");
}

#[test]
fn a_correct_application_meets_one_case_after_another() {
    let rounds: [&[Fault]; 4] = [
        &[early_kill()],
        &[fault(Kill, Before, Api::OffsetCommit)],
        &[fault(HoldAll, Before, Api::Produce), early_kill()],
        &[fault(Terminate, After, Api::Fetch)],
    ];
    let outcome = Fixture::new().run(CORRECT, &rounds);
    outcome.assert_held();
    let fired: Vec<usize> = outcome.trial.rounds.iter().map(|round| round.fired.len()).collect();
    assert_eq!(fired, [0, 1, 1, 1]);
    assert!(outcome.duplicated > 0);
}

#[test]
fn an_early_commit_loses_inputs_and_ends_the_trial() {
    let model = Model { cycle: &[Poll(10), Commit, Produce], ..CORRECT };
    let faults = [fault(HoldAll, Before, Api::Produce), early_kill()];
    let outcome = Fixture::new().run(model, &[&faults, &faults]);
    assert!(outcome.lost > 0);
    assert_eq!(outcome.trial.rounds.len(), 1);
    assert_eq!(outcome.trial.rounds[0].fired, faults);
}

#[test]
fn a_loss_without_commits_is_judged_after_a_restart() {
    let model = Model { start: &[], restart: &[Restore], cycle: &[Poll(10), Checkpoint, Produce] };
    let outcome = Fixture::new().run(model, &[&[fault(Kill, Before, Api::Produce)]]);
    assert!(outcome.lost > 0);
    assert_eq!(outcome.timeline().last().unwrap(), "the test started app#3");
}

#[test]
fn a_slow_application_misses_no_fault() {
    for millis in [150, 1_500] {
        let model = Model { cycle: &[Poll(1), Sleep(millis), Produce, Commit], ..CORRECT };
        let kill = fault(Kill, After, Api::OffsetCommit);
        Fixture::new().run(model, &[&[early_kill()], &[kill]]).assert_held();
    }
}

#[test]
fn a_fault_without_its_request_is_missed() {
    let model = Model { cycle: &[Poll(50), Produce], ..CORRECT };
    let kill = fault(Kill, Before, Api::EndTxn);
    let rounds = Fixture::new().run(model, &[&[early_kill()], &[kill]]).trial.rounds;
    assert_eq!(rounds[0].miss, Some(Miss::NoCommit));
    assert_eq!(rounds[1].miss, Some(Miss::NoRequest(Api::EndTxn.into())));
}

#[test]
fn a_hanging_application_is_restarted_once_and_then_stalls() {
    let model = Model { restart: &[Join, Poll(1), Sleep(1_000_000)], ..CORRECT };
    let outcome = Fixture::new().skip_stuck().run(model, &[&[fault(Kill, Before, Api::Produce)]]);
    assert_stalled(&outcome.trial, "did not read orders-0 to its end");
    assert_eq!(outcome.lost, 0);
    let expected = [
        "app#1 was killed before its Produce request took effect",
        "the test started app#2",
        "app#2 made no progress for 10 s, and got SIGTERM",
        "app#2 exited",
        "the test started app#3",
    ];
    assert_eq!(outcome.timeline(), expected);
}

#[test]
fn a_run_without_faults_says_why_it_stalls() {
    for (operation, expected) in [
        (Exit(3), "keeps exiting before it reads a record: app#3 exited with code 3"),
        (Sleep(1_000), "never fetched from orders"),
        (Poll(10), "produced nothing in invoices"),
    ] {
        let model = Model { cycle: &[operation], ..CORRECT };
        assert_stalled(&Fixture::new().without_faults(model), expected);
    }
}

#[test]
fn an_application_that_fetches_only_when_there_are_records_is_judged() {
    let correct = [WatchEnd, Poll(10), Produce, Checkpoint];
    let model = Model { start: &[], restart: &[Restore], cycle: &correct };
    let kill = [fault(Kill, Before, Api::Produce)];
    Fixture::new().run(model, &[&kill]).assert_held();
    let buggy = Model { cycle: &[WatchEnd, Poll(10), Checkpoint, Produce], ..model };
    assert!(Fixture::new().run(buggy, &[&kill]).lost > 0);
}

#[test]
fn an_application_need_not_read_its_own_output_to_the_end() {
    let restart = &[Join, ReadBack];
    for start in [CORRECT.start, restart] {
        let model = Model { start, restart, ..CORRECT };
        Fixture::new().run(model, &[&[fault(Kill, After, Api::Produce)]]).assert_held();
    }
}

#[test]
fn a_replacement_can_commit_the_transaction_of_a_dead_instance() {
    let outcome = Fixture::new().run(TWO_PHASE, &[&[fault(Kill, Before, Api::EndTxn)]]);
    outcome.assert_held();
    assert!(!outcome.has_abort());
    assert_eq!(outcome.duplicated, 0);
}

#[test]
fn a_real_session_timeout_delays_a_restart_unless_a_transaction_is_open() {
    let fixture = Fixture { session_timeout: Duration::from_secs(20), ..Fixture::new() };
    for when in [Before, After] {
        let outcome = fixture.run(TRANSACTIONAL, &[&[fault(Kill, when, Api::EndTxn)]]);
        outcome.assert_held();
        assert_eq!(outcome.start_of("app#2") < second(1), when == Before);
    }
}

#[test]
fn a_transaction_that_no_instance_will_commit_is_aborted_quickly() {
    for stop in [
        fault(Kill, After, Api::Produce),
        fault(Kill, Before, Api::EndTxn),
        fault(LongPause, Before, Api::EndTxn),
    ] {
        let outcome = Fixture::new().run(TRANSACTIONAL, &[&[stop]]);
        outcome.assert_held();
        assert!(outcome.has_abort() && outcome.trial.ended < second(3));
        assert_eq!(outcome.duplicated, 0);
    }
}

#[test]
fn a_commit_outside_an_abandoned_transaction_loses_inputs() {
    let model = Model { cycle: &[Poll(10), Begin, Produce, Commit, End], ..CORRECT };
    let outcome = Fixture::new().run(model, &[&[fault(Kill, Before, Api::EndTxn)]]);
    assert!(outcome.lost > 0 && outcome.has_abort());
}

#[test]
fn an_abort_that_came_too_early_is_not_a_loss() {
    let model = Model { restart: &[Sleep(12_000), Restore], ..TWO_PHASE };
    let outcome = Fixture::new().run(model, &[&[fault(Kill, Before, Api::EndTxn)]]);
    assert_stalled(&outcome.trial, "after the test had aborted it");
    assert_eq!(outcome.lost, 0);
}

#[test]
fn the_inputs_go_to_another_listener_if_the_first_rejects_them() {
    let fixture = Fixture::with_options(
        "input-http = 'POST /orders'\n\
         process = [{ name = 'worker', command = 'app' }, { name = 'api', command = 'app' }]",
    );
    let model = Model { start: &[Listen], restart: &[], cycle: &[Sleep(1_000)] };
    let first = fixture.without_faults(model);
    assert_stalled(&first, "got status 404 at worker");
    let wrong_servers = &[WrongServer::of(&fixture.test, &first).unwrap()];
    assert_eq!(fixture.world(model, Purpose::Normal { wrong_servers }).run().end, Ending::Settled);
}
