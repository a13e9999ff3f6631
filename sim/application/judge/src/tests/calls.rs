//! Histories with calls to PostgreSQL and an API: their verdicts, faults and causes.

use std::ops::Range;
use std::sync::Arc;

use super::verdict::letters;
use crate::baseline::Baseline;
use crate::blind_spots::blind_spots;
use crate::call::{Call, CallError, Failure};
use crate::claim::{Claim, Kind};
use crate::diagnosis::diagnose;
use crate::fault::Action::{Kill, Pause};
use crate::fault::{Fault, Target};
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::{self, History, Submission, Table};
use crate::model::Role;
use crate::plan::{Plan, validate};
use crate::scope::Scope;
use crate::verdict::Violation;

impl Builder {
    pub fn ok(&mut self, text: &str, inputs: Range<usize>) -> &mut Builder {
        self.call(text, inputs, |_| {})
    }

    pub fn kill(&mut self) -> &mut Builder {
        self.fault(Kill).start("app#2").fetch(0..4)
    }

    /// Turns the inputs into HTTP requests that have failed.
    pub fn reject(&mut self) -> &mut Builder {
        for trace in self.accept(None).history.inputs_mut() {
            trace.submission = Some(Submission::Failed("got status 500".into()));
        }
        self.restart()
    }
}

/// Lets the first call fail, and some later connections.
pub fn reconnect(builder: &mut Builder, attempts: usize) -> &mut Builder {
    fail_to_connect(builder.fetch(0..4).call("POST /charges", 0..1, failed), attempts)
}

pub fn fail_to_connect(builder: &mut Builder, attempts: usize) -> &mut Builder {
    for _ in 0..attempts {
        builder.event(history::EventKind::Unreachable("api".into()));
    }
    builder
}

pub fn ignored(call: &mut Call) {
    call.rows = Some(0);
}

pub fn failed(call: &mut Call) {
    let error = CallError::Disconnected;
    call.committed = None;
    call.failure = Some(Failure { at: call.at, error });
}

pub fn committed_late(call: &mut Call) {
    call.is_in_transaction = true;
    call.committed = Some(call.at + std::time::Duration::from_secs(1));
}

pub fn polled(call: &mut Call) {
    call.returned = std::mem::take(&mut call.inputs);
}

pub fn without_token(call: &mut Call) {
    call.inputs = Vec::new();
    call.overwrites = true;
}

pub fn with_new_key(call: &mut Call) {
    call.idempotency_key = Some(call.transaction);
}

/// Returns the baseline of a consumer that makes some calls for each input.
pub fn caller(calls: &[&str]) -> Baseline {
    baseline_of(|it, inputs| {
        it.fetch(inputs.clone());
        calls.iter().for_each(|call| _ = it.ok(call, inputs.clone()));
        it.commit(inputs.end);
    })
}

pub fn inbox() -> Baseline {
    caller(&["INSERT seen", "INSERT payments"])
}

pub fn charger() -> Baseline {
    caller(&["POST /charges"])
}

pub fn publisher() -> Baseline {
    baseline_of(|it, inputs| _ = it.ok("INSERT orders", inputs.clone()).handle(inputs))
}

pub fn enqueue(builder: &mut Builder, inputs: Range<usize>) -> &mut Builder {
    builder.fetch(inputs.clone()).ok("INSERT outbox", inputs.clone()).commit(inputs.end);
    builder.call("SELECT outbox", inputs, polled)
}

pub fn outbox() -> Baseline {
    baseline_of(|it, inputs| {
        enqueue(it, inputs.clone()).send(inputs.clone(), Written);
        it.call("DELETE outbox", inputs, without_token);
    })
}

pub fn overtaken(builder: &mut Builder) -> &mut Builder {
    builder.call("SELECT accounts", 0..1, without_token).fault(Pause).start("app#2");
    builder.call("UPDATE accounts", 0..4, without_token).by("app#1")
}

fn results(baseline: &Baseline, act: fn(&mut Builder) -> &mut Builder) -> String {
    letters(&act(Builder::new().inputs(4)).judge(baseline).results)
}

#[test]
fn an_outbox_is_not_an_output_and_an_input_in_it_is_undecided() {
    let baseline = outbox();
    assert_eq!((baseline.role("outbox"), &baseline.judged), (Some(Role::Emptied), &destinations()));
    let found =
        results(&baseline, |it| enqueue(it, 0..4).send(0..1, Written).ok("DELETE outbox", 0..2));
    assert_eq!(found, ".Lqq");
}

#[test]
fn another_table_diverts_a_failed_input_unless_it_is_polled() {
    let found = results(&charger(), |it| {
        it.fetch(0..4).ok("POST /charges", 0..1).call("POST /charges", 1..2, failed);
        it.ok("INSERT errors", 1..2).ok("INSERT errors", 3..4);
        it.ok("INSERT retries", 2..3).call("SELECT retries", 2..3, polled).commit(4)
    });
    assert_eq!(found, ".VqL");
}

#[test]
fn a_failed_request_must_have_all_of_its_outputs_or_none() {
    let found =
        results(&publisher(), |it| it.reject().ok("INSERT orders", 0..2).send(1..3, Written));
    assert_eq!(found, "L.La");
    let found = results(&caller(&["INSERT orders", "POST /charges"]), |it| {
        it.reject()
            .ok("INSERT orders", 0..4)
            .call("POST /charges", 0..4, failed)
            .ok("UPDATE orders", 0..2)
    });
    assert_eq!(found, "aaLL");
}

#[test]
fn a_key_that_all_inputs_share_is_not_a_filter() {
    let baseline = baseline_of(|it, inputs| {
        it.ok("POST /charges", inputs.start..1).call("POST /charges", inputs, ignored);
    });
    assert!(blind_spots(&baseline, &[])[0].text.contains("the same idempotency key"));
}

/// Returns a run whose table `accounts` has these rows at the end.
fn with_accounts(rows: &[&str]) -> History {
    let mut run = normal_run(|it, inputs| _ = it.fetch(inputs.clone()).commit(inputs.end));
    let rows = rows.iter().map(|it| history::Row { fields: fields(it), ..history::Row::default() });
    let key = ["value.id".into()].into();
    let generated = ["value.id".into()].into();
    run.tables_mut()
        .insert("accounts".into(), Arc::new(Table { key, generated, rows: rows.collect() }));
    run.observed.is_fixed = true;
    run
}

#[test]
fn rows_without_tokens_are_compared_except_for_generated_keys() {
    let normal = with_accounts(&["value.id=1 value.sum=5"]);
    let claims = [Claim { kind: Kind::Changed, max: 0 }];
    let scope = Scope { claims: claims.into(), ..Scope::default() };
    let baseline = |other| Baseline::with_scope([other, &normal], COUNT, scope.clone()).unwrap();
    let changes = |rows| baseline(&normal).content.of_tables(&normal, &with_accounts(rows));
    assert_eq!(changes(&["value.id=7 value.sum=5"]), []);
    assert_eq!(changes(&["value.id=1 value.sum=6"])[0].expected.as_deref(), Some("5"));
    assert_eq!(changes(&["value.id=1 value.sum=5", "value.id=2 value.sum=5"]).len(), 1);
    assert_eq!(changes(&[])[0].found, None);
    assert!(blind_spots(&baseline(&normal), &claims).is_empty());
    let racing = with_accounts(&["value.id=1 value.sum=4"]);
    assert!(
        blind_spots(&baseline(&racing), &claims)[0].text.contains("sum in table accounts differs")
    );
}

#[test]
fn each_transaction_and_route_gets_faults_that_a_replay_file_can_store() {
    let plan =
        Plan::new(&caller(&["INSERT seen", "INSERT payments", "POST /charges"]), &plan_scope());
    let faults = plan.cases.iter().filter(|it| it.is_essential).map(|case| &case.faults[0]);
    let kills = |to| faults.clone().filter(|it| (it.action, it.request) == (Kill, to)).count();
    assert_eq!([Target::SqlCommit, Target::Http].map(kills), [4, 2]);
    for fault in faults {
        let stored: Fault = toml::from_str(&toml::to_string(fault).unwrap()).unwrap();
        assert_eq!((&stored, validate(&["app"], fault)), (fault, Ok(())));
    }
}

#[test]
fn the_place_of_a_duplicate_is_the_call_that_was_repeated() {
    const LOG: &str = "POST /logs";
    let second: fn(&mut Call) = |call| call.occurrence = 2;
    let baseline = baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).ok(LOG, inputs.clone()).call(LOG, inputs.clone(), second);
        app.commit(inputs.end);
    });
    let mut app = Builder::new();
    app.inputs(4).fetch(0..4).ok(LOG, 0..4).kill().ok(LOG, 0..4).call(LOG, 0..4, second).commit(4);
    let violation = Violation::Claim(Kind::Duplicated);
    let diagnosis = diagnose(&baseline, &app.history, &app.judge(&baseline), violation);
    let requests = diagnosis.decisive_requests(&app.history);
    assert_eq!(Vec::from_iter(requests.iter().map(|request| request.occurrence)), [1]);
}
