//! The errors, the expiry and the crash of a store: their faults and causes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::calls::caller;
use super::diagnosis::{diagnosis, row};
use crate::baseline::Baseline;
use crate::call::{Call, CallError, ErrorKind, Failure, Replication};
use crate::claim::Kind;
use crate::diagnosis::Cause::*;
use crate::fault::{Action, Fault, ITEM_ERRORS, Target, When, describe_all, temporary_statuses};
use crate::fixtures::Sent::Written;
use crate::fixtures::*;
use crate::history::EventKind;
use crate::plan::Plan;
use crate::verdict::Violation;

pub const PAY: &str = "INSERT payments";
pub const MARK: &str = "INSERT redis:seen:*";
pub const LOCK: &str = "INSERT redis:lock:*";
pub const SLOT: &str = "SELECT replication slot";

pub fn claim(call: &mut Call) {
    call.is_conditional = true;
    call.expiry = Some(Duration::from_secs(30));
}

pub fn cache(call: &mut Call) {
    call.expiry = Some(Duration::from_secs(30));
}

pub fn fail(call: &mut Call, kind: ErrorKind) {
    let error = CallError::Store { code: String::new(), kind: Some(kind) };
    call.committed = None;
    call.failure = Some(Failure { at: call.at, error });
}

pub fn rolled_back(call: &mut Call) {
    call.transaction = 0;
    call.is_in_transaction = true;
    fail(call, ErrorKind::Conflict);
}

pub fn payer() -> Baseline {
    caller(&[PAY])
}

/// Returns the baseline of a consumer with one special call for each input.
pub fn caller_with(text: &str, change: fn(&mut Call)) -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).call(text, inputs.clone(), change).commit(inputs.end);
    })
}

pub fn locker() -> Baseline {
    baseline_of(|app, inputs| {
        _ = app.fetch(inputs.clone()).pay_with_lock(inputs.clone()).commit(inputs.end)
    })
}

pub fn streamed(call: &mut Call) {
    call.replication = Some(Replication::Change);
    call.returned = std::mem::take(&mut call.inputs);
    call.rows = Some(1);
}

pub fn confirmed(call: &mut Call) {
    streamed(call);
    call.replication = Some(Replication::Confirmation);
}

fn started(call: &mut Call) {
    call.replication = Some(Replication::Start);
    call.inputs.clear();
}

pub fn relay() -> Baseline {
    baseline_of(|app, inputs| _ = app.store(inputs.clone()).relay(inputs))
}

impl Builder {
    pub fn store(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.fetch(inputs.clone()).ok(PAY, inputs.clone()).commit(inputs.end)
    }

    pub fn relay(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.call(SLOT, inputs.clone(), streamed)
            .send(inputs.clone(), Written)
            .call(SLOT, inputs, confirmed)
    }

    pub fn restart_stream(&mut self) -> &mut Builder {
        self.fault(Action::Kill).start("app#2").call(SLOT, 0..1, started)
    }

    pub fn pay_with_lock(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.call(LOCK, inputs.clone(), claim)
            .ok(PAY, inputs.clone())
            .ok("DELETE redis:lock:*", inputs)
    }

    /// Processes all inputs twice, with a write before the work and a downtime in between.
    pub fn pay_twice(&mut self, mark: fn(&mut Call), millis: u64) -> &mut Builder {
        self.fetch(0..4).call(MARK, 0..4, mark).ok(PAY, 0..4).kill().wait(millis);
        self.call(MARK, 0..4, mark).ok(PAY, 0..4)
    }

    pub fn lose_rows_in_crash(&mut self) -> &mut Builder {
        self.history.inputs_mut().iter_mut().for_each(|trace| trace.rows.clear());
        let crash = Fault::without_request(Action::DatabaseCrash, "app");
        self.event(EventKind::Fault(Fault { store: Some("PostgreSQL".into()), ..crash }))
    }
}

fn essential(baseline: &Baseline, action: Action) -> Vec<Fault> {
    let cases =
        Plan::new(baseline, &plan_scope()).cases.into_iter().filter(|case| case.is_essential);
    cases.flat_map(|case| case.faults).filter(|fault| fault.action == action).collect()
}

#[test]
fn a_fix_has_the_idiom_of_the_store_with_the_duplicate() {
    const PUSH: &str = "INSERT redis:paid";
    let repeated = row(
        NonIdempotentWrite,
        || caller(&[PUSH]),
        |app| app.fetch(0..4).ok(PUSH, 0..4).kill().ok(PUSH, 0..4),
    );
    let fix = diagnosis(&repeated, Violation::Claim(Kind::Duplicated)).fix;
    assert!(fix.contains(seedlog_catalog::stores::REDIS.idioms.insert_once), "{fix}");
}

#[test]
fn only_a_route_with_a_failure_response_fails_in_part() {
    let with_response = caller_with("POST /_bulk", |call| call.has_failure_response = true);
    assert_eq!(essential(&with_response, Action::PartialFailure).len(), 2);
    assert_eq!(essential(&caller(&["POST /_bulk", PAY]), Action::PartialFailure), []);
}

#[test]
fn a_pause_at_the_work_outlasts_its_lock() {
    let pauses = essential(&locker(), Action::Pause);
    assert_eq!(Vec::from_iter(pauses.iter().filter_map(|pause| pause.seconds)), [35]);
}

#[test]
fn a_store_crashes_only_if_it_can() {
    let mut baseline = payer();
    assert_eq!(essential(&baseline, Action::DatabaseCrash), []);
    baseline.history.observed.database.crashable.insert("PostgreSQL".into());
    let [crash] = &essential(&baseline, Action::DatabaseCrash)[..] else { panic!() };
    assert!(crash.parse().is_ok() && Fault { store: None, ..crash.clone() }.parse().is_err());
}

#[test]
fn a_pause_outlasts_a_claim_but_not_the_marker_that_replaces_it() {
    let baseline = baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).call(MARK, inputs.clone(), claim).ok(PAY, inputs.clone());
        app.call(MARK, inputs.clone(), |call| call.expiry = Some(Duration::from_hours(24)));
        app.commit(inputs.end);
    });
    let pauses = essential(&baseline, Action::Pause);
    assert_eq!(pauses.iter().filter_map(|pause| pause.seconds).max(), Some(35));
}

#[test]
fn a_change_is_not_lost_while_it_waits_in_its_slot() {
    let baseline = relay();
    let lost = |app: &Builder| app.judge(&baseline).count(Kind::Lost);
    let mut app = Builder::new();
    app.inputs(4).store(0..2).store(2..4).call(SLOT, 0..2, streamed);
    assert_eq!(lost(&app), 0);
    app.call(SLOT, 0..2, confirmed);
    assert_eq!(lost(&app), 2);
    app.restart_stream();
    assert_eq!(lost(&app), 4);
}

#[test]
fn chains_draw_every_error_that_is_possible_at_a_call() {
    let drawn = |baseline: &Baseline| {
        let mut plan = Plan::new(baseline, &plan_scope());
        let faults = (0..3_000).filter_map(|_| plan.chain(false)).flat_map(|case| case.faults);
        Vec::from_iter(faults.filter(|fault| fault.call.is_some()))
    };
    let names = |faults: &[Fault]| {
        assert!(faults.iter().all(|fault| fault.parse().is_ok()));
        Vec::from_iter(BTreeSet::from_iter(faults.iter().filter_map(|fault| fault.error.clone())))
    };
    let at_store = drawn(&payer());
    assert_eq!(names(&at_store), ["40P01", "53100", "53200"]);
    let mut commits = at_store.iter().filter(|fault| fault.request == Target::SqlCommit);
    assert!(commits.all(|fault| fault.error.is_none()));

    let bulk = caller_with("POST /_bulk", |call| call.has_failure_response = true);
    let at_api = drawn(&bulk);
    assert_eq!(names(&at_api).len(), ITEM_ERRORS.len() - 1);
    let statuses = BTreeSet::from_iter(at_api.iter().filter_map(|fault| fault.status));
    assert_eq!(Vec::from_iter(statuses), temporary_statuses(When::Before));
    assert_eq!(names(&essential(&bulk, Action::PartialFailure)), ["unavailable_shards_exception"]);
}

#[test]
fn an_error_that_a_store_does_not_return_is_refused() {
    let refusal = essential(&payer(), Action::ReadOnly).remove(0);
    let with = |error: &str| Fault { error: Some(error.into()), ..refusal.clone() };
    assert!(describe_all(&[with("53100")]).contains("a full disk"));
    let message = with("23505").parse().unwrap_err().to_string();
    assert!(message.ends_with("set error to 25006 or 53100 or 53200"), "{message}");
}
