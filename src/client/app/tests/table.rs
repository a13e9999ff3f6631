//! Snapshots of an application's transition tables, generated from the code.

use alloc::string::String;
use alloc::sync::Arc;
use std::fmt::Write as _;
use std::format;

use crate::client::app::engine::Purpose;
use crate::client::app::processor::{Context, Processor};
use crate::client::app::testing::{Rig, record, setup};
use crate::client::testing::position;
use crate::config::Delivery;
use crate::error::ErrorCode;
use crate::ids::Offset;
use crate::message::Response;
use crate::message::store::{StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, Outcome, Rebalance, SendRecord};
use crate::time::{Duration, Timestamp};

/// A processor whose behavior is selected by the record's value.
#[derive(Clone)]
struct Scripted;

fn emit(record: &ConsumedRecord, context: &mut Context<'_>) {
    context.emit(SendRecord::new("out".into(), record.key.clone(), record.value.clone()));
}

impl Processor for Scripted {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        match record.value.as_deref() {
            Some(b"again") if context.attempt() == 0 => context.nack(Duration::from_millis(50)),
            Some(b"call") => context.call(StoreRequest::Get { key: "k".into() }),
            Some(_) | None => emit(record, context),
        }
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        _: &StoreRequest,
        _: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        emit(record, context);
    }
}

type Step = fn(&mut Rig<Scripted>);
type Named = (&'static str, Step);

fn complete(rig: &mut Rig<Scripted>, which: impl Fn(&Purpose) -> bool, outcome: Outcome) {
    if rig.commands.iter().any(|command| command.purpose().is_some_and(&which)) {
        rig.complete(which, outcome);
    }
}

fn succeeds(rig: &mut Rig<Scripted>, purpose: &Purpose) {
    complete(rig, |call| call == purpose, Outcome::Done);
}

fn fails(rig: &mut Rig<Scripted>, purpose: &Purpose, error: ErrorCode) {
    complete(rig, |call| call == purpose, Outcome::Failed(error));
}

fn sent() -> Outcome {
    Outcome::Sent { partition: 0, offset: Offset(0), timestamp: Timestamp(0) }
}

fn polls(rig: &mut Rig<Scripted>, value: &str) {
    let polled = Outcome::Polled([record(0, 5, "a", value)].into());
    complete(rig, |purpose| *purpose == Purpose::Poll, polled);
}

fn rebalances(rig: &mut Rig<Scripted>, change: Rebalance) {
    let outcome = Outcome::Rebalanced(Arc::new(change));
    complete(rig, |purpose| *purpose == Purpose::Poll, outcome);
}

fn sends(rig: &mut Rig<Scripted>, outcome: Outcome) {
    complete(rig, |purpose| matches!(purpose, Purpose::Send(..)), outcome);
}

fn commits(rig: &mut Rig<Scripted>, outcome: Outcome) {
    complete(rig, |purpose| matches!(purpose, Purpose::Commit(_)), outcome);
}

fn rewinds(rig: &mut Rig<Scripted>) {
    let at = position("in", 0, 5);
    complete(rig, |purpose| *purpose == Purpose::Committed, Outcome::Committed([at].into()));
    complete(rig, |purpose| *purpose == Purpose::Seek, Outcome::Done);
}

/// The triggers that apply to every delivery mode.
const COMMON: &[Named] = &[
    ("50 ms pass", |rig| rig.pass(Duration::from_millis(50))),
    ("100 ms pass", |rig| rig.pass(Duration::from_millis(100))),
    ("a record is polled", |rig| polls(rig, "1")),
    ("a send is accepted", |rig| sends(rig, sent())),
    ("a send fails", |rig| sends(rig, Outcome::Failed(ErrorCode::RequestTimedOut))),
    ("its partition is revoked", |rig| {
        rebalances(rig, Rebalance::Revoked([("in".into(), 0)].into()));
    }),
    ("its partition is lost", |rig| rebalances(rig, Rebalance::Lost([("in".into(), 0)].into()))),
    ("close is called", Rig::close),
    ("a client is closed", |rig| {
        let closes =
            |purpose: &Purpose| matches!(purpose, Purpose::CloseConsumer | Purpose::CloseProducer);
        complete(rig, closes, Outcome::Done);
    }),
];

const PLAIN: &[Named] = &[
    ("a record that is nacked is polled", |rig| polls(rig, "again")),
    ("a record for the store is polled", |rig| polls(rig, "call")),
    ("the store responds", |rig| {
        let response = Response::Store(StoreResponse::Value(None));
        let outcome = Outcome::Answered(Arc::new(response));
        complete(rig, |purpose| matches!(purpose, Purpose::Store(..)), outcome);
    }),
    ("a commit is accepted", |rig| commits(rig, Outcome::Done)),
    ("a commit fails", |rig| commits(rig, Outcome::Failed(ErrorCode::RebalanceInProgress))),
];

const TRANSACTION: &[Named] = &[
    ("InitTransactions is done", |rig| succeeds(rig, &Purpose::Init)),
    ("InitTransactions fails", |rig| fails(rig, &Purpose::Init, ErrorCode::RequestTimedOut)),
    ("the transaction begins", |rig| succeeds(rig, &Purpose::Begin)),
    ("a send is fenced", |rig| sends(rig, Outcome::Failed(ErrorCode::ProducerFenced))),
    ("offsets are added", |rig| succeeds(rig, &Purpose::Offsets)),
    ("offsets are rejected", |rig| fails(rig, &Purpose::Offsets, ErrorCode::IllegalGeneration)),
    ("offsets are fenced", |rig| fails(rig, &Purpose::Offsets, ErrorCode::ProducerFenced)),
    ("the commit succeeds", |rig| succeeds(rig, &Purpose::EndCommit)),
    ("the commit is rejected", |rig| fails(rig, &Purpose::EndCommit, ErrorCode::InvalidTxnState)),
    ("the commit outcome is unknown", |rig| {
        let unknown = Outcome::Unknown(ErrorCode::RequestTimedOut);
        complete(rig, |purpose| *purpose == Purpose::EndCommit, unknown);
    }),
    ("the abort succeeds", |rig| succeeds(rig, &Purpose::EndAbort)),
    ("the abort fails", |rig| fails(rig, &Purpose::EndAbort, ErrorCode::RequestTimedOut)),
    ("the rewind completes", rewinds),
];

fn begin(delivery: Delivery, steps: &[Step]) -> Rig<Scripted> {
    let mut rig = Rig::new(setup(delivery), Scripted);
    steps.iter().for_each(|step| step(&mut rig));
    rig
}

/// Describes the engine's state and pending calls.
fn describe(rig: &Rig<Scripted>) -> String {
    let mut line = format!("{:?}", rig.engine.closing);
    if rig.engine.is_transactional() {
        write!(line, ", {}", rig.engine.transaction.stage_name()).unwrap();
    }
    for state in rig.engine.partitions.values() {
        match state.entries.front() {
            Some(entry) => write!(line, ", {:?}", entry.work).unwrap(),
            None => write!(line, ", empty").unwrap(),
        }
    }
    let calls = rig.calls();
    if calls.is_empty() { line } else { line + ": " + &calls.join(", ") }
}

fn table(starts: &[(&str, Rig<Scripted>)], triggers: &[&[Named]]) -> String {
    let mut table = String::new();
    for (name, start) in starts {
        let before = describe(start);
        writeln!(table, "{name} ({before})").unwrap();
        for (event, trigger) in triggers.iter().copied().flatten() {
            let mut rig = start.clone();
            trigger(&mut rig);
            let after = describe(&rig);
            if after != before {
                writeln!(table, "  {event:<36} -> {after}").unwrap();
            }
        }
    }
    table
}

const ASSIGNED: Step = |rig| rig.assigned(&[0]);

fn plain(delivery: Delivery) -> String {
    let polled: Step = |rig| polls(rig, "1");
    let again: Step = |rig| polls(rig, "again");
    let calls: Step = |rig| polls(rig, "call");
    let is_sent: Step = |rig| sends(rig, sent());
    let committed: Step = |rig| commits(rig, Outcome::Done);
    let first: &[Step] = if delivery == Delivery::AtMostOnce { &[committed] } else { &[] };
    let after =
        |value: Step, more: &[Step]| begin(delivery, &[&[ASSIGNED, value], first, more].concat());
    let starts = [
        ("idle", begin(delivery, &[ASSIGNED])),
        ("polled", begin(delivery, &[ASSIGNED, polled])),
        ("waits for redelivery", after(again, &[])),
        ("waits for the store", after(calls, &[])),
        ("sends", after(polled, &[])),
        ("sent", after(polled, &[is_sent])),
        ("closing while it sends", after(polled, &[Rig::close])),
        ("closing clients", begin(delivery, &[ASSIGNED, Rig::close])),
    ];
    table(&starts, &[COMMON, PLAIN])
}

#[test]
fn the_transition_table_at_least_once_is_known() {
    insta::assert_snapshot!(plain(Delivery::AtLeastOnce));
}

#[test]
fn the_transition_table_at_most_once_is_known() {
    insta::assert_snapshot!(plain(Delivery::AtMostOnce));
}

#[test]
fn the_transition_table_of_a_transaction_is_known() {
    let path: [Named; 9] = [
        ("Between", |rig| rig.done(&Purpose::Init)),
        ("Between, assigned", ASSIGNED),
        ("Beginning", |rig| polls(rig, "1")),
        ("Open, sending", |rig| rig.done(&Purpose::Begin)),
        ("Open, sent", |rig| sends(rig, sent())),
        ("SendingOffsets", |rig| rig.pass(Duration::from_millis(100))),
        ("Committing", |rig| rig.done(&Purpose::Offsets)),
        ("Aborting", |rig| fails(rig, &Purpose::EndCommit, ErrorCode::InvalidTxnState)),
        ("Fresh", |rig| fails(rig, &Purpose::EndAbort, ErrorCode::RequestTimedOut)),
    ];
    let new = Rig::new(setup(Delivery::ExactlyOnce), Scripted);
    let mut starts = [("Initialising", new)].to_vec();
    for (name, step) in path {
        let mut rig = starts.last().expect("the list is not empty").1.clone();
        step(&mut rig);
        starts.push((name, rig));
    }
    let mut closing = starts[4].1.clone();
    closing.close();
    starts.push(("Open, sending, closing", closing));
    insta::assert_snapshot!(table(&starts, &[COMMON, TRANSACTION]));
}
