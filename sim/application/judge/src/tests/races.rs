//! The plans for races and upgrades, and the anomalies that two handlers form.

use seedlog::message::Api;

use super::calls::caller;
use crate::baseline::Baseline;
use crate::call::Call;
use crate::diagnosis::{Cause, Diagnosis, diagnose_extra_success, diagnose_invariant};
use crate::event::EventKind;
use crate::fault::Action::{self, *};
use crate::fault::{Class, Fault, InvalidFault, Target};
use crate::fixtures::*;
use crate::history::{BadRows, Slot};
use crate::invariant::{Condition, Invariant, Mentions};
use crate::plan::{Case, Plan, Scope};

fn shared_row(call: &mut Call) {
    call.inputs.clear();
    call.keys = vec![1];
}

/// Returns the baseline of an application that makes some calls for one row that all inputs share.
fn sharing(operations: &'static [&'static str]) -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone());
        for input in inputs.clone() {
            app.ok("INSERT seen", input..input + 1);
            for operation in operations {
                app.call(operation, input..input + 1, shared_row);
            }
        }
        app.commit(inputs.end);
    })
}

fn essential(baseline: &Baseline, scope: &Scope) -> Vec<Case> {
    let mut cases = Plan::new(baseline, scope).cases;
    cases.retain(|case| case.is_essential);
    cases
}

fn actions(case: &Case) -> Vec<Action> {
    case.faults.iter().map(|fault| fault.action).collect()
}

fn only_races() -> Scope {
    Scope { classes: vec![Class::Races], ..plan_scope() }
}

#[test]
fn a_handler_is_delayed_between_its_read_and_its_write() {
    let baseline = sharing(&["SELECT points", "UPDATE points"]);
    let [case] = &essential(&baseline, &only_races())[..] else { panic!("there is one point") };
    assert_eq!(actions(case), [Join, Race]);
    assert_eq!(case.main_fault().call.as_ref().unwrap().operation, "UPDATE points");
    let all = Plan::new(&baseline, &only_races()).cases;
    assert!(all.iter().any(|case| case.main_fault().other.is_some()));
    assert!(all.iter().flat_map(|case| &case.faults).all(|fault| fault.parse().is_ok()));
    let alone = Scope { skipped: vec![Join], ..only_races() };
    assert_eq!(actions(&essential(&baseline, &alone)[0]), [Race]);
}

#[test]
fn no_race_is_planned_where_the_order_cannot_matter() {
    let private = caller(&["SELECT seen", "INSERT seen"]);
    let only_read = sharing(&["SELECT prices"]);
    for baseline in [copier(), private, only_read, sharing(&["UPDATE points"])] {
        assert_eq!(Plan::new(&baseline, &only_races()).cases, []);
    }
}

#[test]
fn a_second_election_and_a_backlog_from_an_earlier_leader_are_essential() {
    let cases = essential(&copier(), &plan_scope());
    let elections = cases.iter().find(|case| actions(case) == [Failover, Failover]).unwrap();
    assert_eq!(elections.faults[1].request, Api::OffsetForLeaderEpoch);
    assert!(cases.iter().any(|case| actions(case) == [ElectionInBacklog]));
}

#[test]
fn each_version_gets_an_input_that_the_other_has_not_committed() {
    let scope = Scope { upgraded: vec!["app".into()], ..plan_scope() };
    let cases = Vec::from_iter(essential(&copier(), &scope).iter().map(actions));
    assert!(cases.contains(&vec![Upgrade, RollingReplacement, Rollback, RollingReplacement]));
    assert!(cases.contains(&vec![Upgrade, Kill]));
    assert!(cases.contains(&vec![Upgrade, RollingReplacement, Rollback, Kill]));
    assert!(
        essential(&copier(), &plan_scope()).iter().all(|case| !actions(case).contains(&Upgrade))
    );
}

#[test]
fn an_instance_has_the_version_of_its_start() {
    let change = |action| EventKind::Fault(Fault::without_request(action, "app"));
    let mut app = Builder::new();
    app.event(change(Upgrade)).start("app#2").event(change(Rollback)).start("app#3");
    let versions = ["app#1", "app#2", "app#3"].map(|name| app.history.is_upgraded(&name.into()));
    assert_eq!(versions, [false, true, false]);
}

#[test]
fn a_lag_needs_a_topic_and_a_race_a_call() {
    assert_eq!(Fault::without_request(Lag, "app").parse(), Err(InvalidFault::Topic));
    let error = InvalidFault::Combination { action: Race, request: Target::None };
    assert_eq!(Fault::without_request(Race, "app").parse(), Err(error));
}

/// Explains an invariant that fails after two handlers have read, and then written in turn.
pub fn diagnose_race(read: fn(&mut Call), writes: [fn(&mut Call); 2]) -> Diagnosis {
    let mut app = Builder::new();
    app.inputs(2).call("SELECT accounts", 0..1, read);
    app.start("app#2").call("SELECT accounts", 1..2, read).call("UPDATE accounts", 1..2, writes[0]);
    app.by("app#1").call("UPDATE accounts", 0..1, writes[1]);
    diagnose_accounts(&app, &wrong_accounts(&app))
}

/// Returns rows of the first two inputs that violate an invariant now.
pub fn wrong_accounts(app: &Builder) -> BadRows {
    BadRows {
        invariant: 0,
        at: app.history.active,
        rows: Vec::new(),
        has_more: false,
        inputs: vec![0, 1],
        values: Vec::new(),
        repaired_at: None,
    }
}

pub fn diagnose_accounts(app: &Builder, rows: &BadRows) -> Diagnosis {
    let mentions = Mentions { tables: ["accounts".into()].into(), ..Mentions::default() };
    let invariants = vec![Invariant {
        name: "rule".into(),
        condition: Condition::Never,
        mentions,
        is_embedded: false,
    }];
    diagnose_invariant(
        &crate::scope::Scope { invariants, ..Default::default() },
        &app.history,
        rows,
    )
}

pub fn same_row(call: &mut Call) {
    call.keys = vec![1];
}

#[test]
fn the_writes_decide_which_anomaly_a_race_is() {
    let overwrite: fn(&mut Call) = |call| {
        same_row(call);
        call.overwrites = true;
        call.sent = fields("value0=40");
    };
    let claim: fn(&mut Call) = |call| {
        same_row(call);
        call.overwrites = true;
        call.sent = fields("value0=sold value1=731900001");
    };
    let two_rows: [fn(&mut Call); 2] =
        [|call| call.keys = vec![1, 2], |call| call.keys = vec![1, 3]];
    assert_eq!(diagnose_race(same_row, [same_row; 2]).cause, Cause::CheckThenAct);
    assert_eq!(diagnose_race(same_row, [overwrite; 2]).cause, Cause::LostUpdate);
    assert_eq!(diagnose_race(same_row, [claim; 2]).cause, Cause::CheckThenAct);
    let skew = diagnose_race(same_row, two_rows);
    assert!(skew.cause == Cause::WriteSkew && skew.fix.contains("SERIALIZABLE"));
    let handlers = skew.interleaving.unwrap().requests.into_iter().map(|request| request.handler);
    assert!(handlers.eq([0, 1, 1, 0]));
    assert_eq!(skew.order_fault.unwrap().action, Race);
}

#[test]
fn reads_with_a_lock_or_of_other_rows_are_no_race() {
    let locking: fn(&mut Call) = |call| {
        same_row(call);
        call.locks_rows = true;
    };
    assert_eq!(diagnose_race(locking, [same_row; 2]).cause, Cause::Unknown);
    assert_eq!(diagnose_race(|call| call.keys = vec![9], [same_row; 2]).cause, Cause::Unknown);
}

pub fn two_copies() -> Builder {
    let mut app = Builder::new();
    app.inputs(2).history.observed.steps.slots =
        vec![Slot { entity: 0..2, copies: 0..2, ..Slot::default() }; 2];
    app
}

#[test]
fn an_extra_success_has_a_cause_only_if_the_copies_have_interleaved() {
    let cause = |app: &Builder| {
        diagnose_extra_success(&Default::default(), &app.history, 0, String::new())
            .map(|found| found.cause)
    };
    let interleaved = |last: fn(&mut Call)| {
        let mut app = two_copies();
        app.call("SELECT accounts", 0..1, same_row).start("app#2").call(
            "SELECT accounts",
            1..2,
            same_row,
        );
        cause(app.call("UPDATE accounts", 1..2, same_row).by("app#1").call(
            "UPDATE accounts",
            0..1,
            last,
        ))
    };
    assert_eq!(interleaved(same_row), Some(Cause::CheckThenAct));
    let refused: fn(&mut Call) = |call| {
        same_row(call);
        call.rows = Some(0);
    };
    assert_eq!(interleaved(refused), Some(Cause::CheckThenAct));
    for last in [same_row, refused] {
        let mut app = two_copies();
        app.call("SELECT accounts", 0..1, same_row)
            .call("UPDATE accounts", 0..1, same_row)
            .start("app#2");
        assert_eq!(
            cause(app.call("SELECT accounts", 1..2, same_row).call("UPDATE accounts", 1..2, last)),
            None
        );
    }
}
