//! The errors, the expiry and the crash of a store: their faults and causes.

use std::ops::Range;
use std::time::Duration;

use super::calls::{caller, ignored};
use super::diagnosis::{Row, diagnosis, row};
use crate::baseline::Baseline;
use crate::call::{Call, CallError, ErrorKind, Failure, Replication};
use crate::claim::Kind;
use crate::diagnosis::Cause::*;
use crate::fault::{Action, CallPoint, Fault, Target, When};
use crate::fixtures::Sent::Written;
use crate::fixtures::*;
use crate::history::EventKind;
use crate::plan::Plan;
use crate::verdict::Violation;

const PAY: &str = "INSERT payments";
const MARK: &str = "INSERT redis:seen:*";
const LOCK: &str = "INSERT redis:lock:*";
const SLOT: &str = "SELECT replication slot";

fn claim(call: &mut Call) {
    call.is_conditional = true;
    call.expiry = Some(Duration::from_secs(30));
}

fn cache(call: &mut Call) {
    call.expiry = Some(Duration::from_secs(30));
}

fn fail(call: &mut Call, kind: ErrorKind) {
    let error = CallError::Store { code: String::new(), kind: Some(kind) };
    call.committed = None;
    call.failure = Some(Failure { at: call.at, error });
}

fn rolled_back(call: &mut Call) {
    call.transaction = 0;
    call.is_in_transaction = true;
    fail(call, ErrorKind::Conflict);
}

fn payer() -> Baseline {
    caller(&[PAY])
}

/// Returns the baseline of a consumer with one special call for each input.
fn caller_with(text: &str, change: fn(&mut Call)) -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).call(text, inputs.clone(), change).commit(inputs.end);
    })
}

fn locker() -> Baseline {
    baseline_of(|app, inputs| {
        _ = app.fetch(inputs.clone()).pay_with_lock(inputs.clone()).commit(inputs.end)
    })
}

fn changed(call: &mut Call) {
    call.replication = Some(Replication::Change);
    call.returned = std::mem::take(&mut call.inputs);
    call.rows = Some(1);
}

fn confirmed(call: &mut Call) {
    changed(call);
    call.replication = Some(Replication::Confirmation);
}

fn started(call: &mut Call) {
    call.replication = Some(Replication::Start);
    call.inputs.clear();
}

fn relay() -> Baseline {
    baseline_of(|app, inputs| _ = app.store(inputs.clone()).relay(inputs))
}

impl Builder {
    fn store(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.fetch(inputs.clone()).ok(PAY, inputs.clone()).commit(inputs.end)
    }

    fn relay(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.call(SLOT, inputs.clone(), changed)
            .send(inputs.clone(), Written)
            .call(SLOT, inputs, confirmed)
    }

    fn restart_stream(&mut self) -> &mut Builder {
        self.fault(Action::Kill).start("app#2").call(SLOT, 0..1, started)
    }

    fn pay_with_lock(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.call(LOCK, inputs.clone(), claim)
            .ok(PAY, inputs.clone())
            .ok("DELETE redis:lock:*", inputs)
    }

    /// Processes all inputs twice, with a write before the work and a downtime in between.
    fn pay_twice(&mut self, mark: fn(&mut Call), millis: u64) -> &mut Builder {
        self.fetch(0..4).call(MARK, 0..4, mark).ok(PAY, 0..4).kill().wait(millis);
        self.call(MARK, 0..4, mark).ok(PAY, 0..4)
    }

    fn lose_rows_in_crash(&mut self) -> &mut Builder {
        self.history.inputs.iter_mut().for_each(|trace| trace.rows.clear());
        let crash = Fault::without_request(Action::DatabaseCrash, "app");
        self.event(EventKind::Fault(Fault { store: Some("PostgreSQL".into()), ..crash }))
    }
}

#[rustfmt::skip]
pub const LOSSES: &[Row] = &[
    row(PartialFailureIgnored, payer, |app| {
        app.fetch(0..4).call(PAY, 0..1, |call| fail(call, ErrorKind::PartialBulk));
        app.ok(PAY, 1..4).commit(4)
    }),
    row(PartialRetry, payer, |app| {
        app.fetch(0..4).call(PAY, 0..2, rolled_back).ok(PAY, 1..4).commit(4)
    }),
    row(SwallowedError, payer, |app| {
        app.fetch(0..4).call(PAY, 0..2, rolled_back).ok(PAY, 2..4).commit(4)
    }),
    row(UnacknowledgedWrite, || caller_with(PAY, |call| call.is_unacknowledged = true), |app| {
        let call = Some(CallPoint::of(&app.fetch(0..4).ok(PAY, 0..1).history.calls[0]));
        let fault = Fault::new(Action::Disconnect, "app", When::Before, Target::Command);
        app.event(EventKind::Fault(Fault { call, ..fault })).commit(4)
    }),
    row(SkippedWhileLocked, locker, |app| {
        app.fetch(0..4).call(LOCK, 0..4, claim).kill().call(LOCK, 0..4, ignored).commit(4);
        app.history.inputs.iter_mut().for_each(|trace| trace.rows.clear());
        app
    }),
    row(PositionBeforeAck, relay, |app| {
        app.store(0..4).call(SLOT, 0..1, changed).call(SLOT, 0..1, confirmed);
        app.restart_stream().relay(1..4)
    }),
    row(ReplicationGap, relay, |app| app.store(0..4).restart_stream().relay(2..4)),
    row(Unknown, relay, |app| {
        app.store(0..4).call(SLOT, 0..1, changed).restart_stream().relay(1..4)
    }),
    // The redelivery skips only the second of three writes.
    row(MarkerInSeparateTransaction, || caller(&[MARK, PAY, "UPDATE audit"]), |app| {
        app.fetch(0..4).ok(MARK, 0..4).kill().call(MARK, 0..4, ignored);
        app.ok("UPDATE audit", 0..4).commit(4)
    }),
    // The workers are so fast that only a delayed call shows them to be concurrent.
    row(HighestOffset, payer, |app| {
        app.fetch(0..4).call(PAY, 0..1, |call| call.committed = None);
        app.ok(PAY, 1..4).commit(4).fault(Action::Kill)
    }),
    row(AsynchronousCommit, payer, |app| {
        app.fetch(0..4).call(PAY, 0..4, |call| call.has_asynchronous_commit = true);
        app.commit(4).lose_rows_in_crash()
    }),
    row(UnloggedTable, payer, |app| {
        app.history.database.unlogged_tables.push("payments".into());
        app.fetch(0..4).ok(PAY, 0..4).commit(4).lose_rows_in_crash()
    }),
    row(Unknown, payer, |app| app.fetch(0..4).ok(PAY, 0..4).commit(4).lose_rows_in_crash()),
];

#[rustfmt::skip]
pub const DUPLICATES: &[Row] = &[
    row(MarkerExpired, payer, |app| app.pay_twice(claim, 45_000)),
    // The marker was removed in another way, or is never checked.
    row(NonIdempotentWrite, payer, |app| app.pay_twice(claim, 10_000)),
    row(NonIdempotentWrite, payer, |app| app.pay_twice(cache, 45_000)),
    row(LockExpired, locker, |app| {
        app.fetch(0..4).call(LOCK, 0..1, claim).fault(Action::Pause).wait(45_000);
        app.start("app#2").fetch(0..4).pay_with_lock(0..4).by("app#1").ok(PAY, 0..1)
    }),
    row(LockExpired, payer, |app| {
        app.fetch(0..4).call(MARK, 0..1, claim).fault(Action::Pause).wait(45_000).start("app#2");
        app.fetch(0..4).call(MARK, 0..4, claim).ok(PAY, 0..4).by("app#1").ok(PAY, 0..1)
    }),
    // The holder of the lock was no longer working.
    row(NonIdempotentWrite, locker, |app| {
        app.fetch(0..4).call(LOCK, 0..1, claim).ok(PAY, 0..1);
        app.kill().wait(45_000).pay_with_lock(0..4)
    }),
];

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
    baseline.history.database.crashable.insert("PostgreSQL".into());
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
    app.inputs(4).store(0..2).store(2..4).call(SLOT, 0..2, changed);
    assert_eq!(lost(&app), 0);
    app.call(SLOT, 0..2, confirmed);
    assert_eq!(lost(&app), 2);
    app.restart_stream();
    assert_eq!(lost(&app), 4);
}
