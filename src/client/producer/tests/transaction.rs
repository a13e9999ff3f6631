//! Tests of a transactional producer's requests and call outcomes on a scripted cluster.

mod offsets;
mod table;

use super::*;
use crate::client::producer::transaction::State;
use crate::client::testing::coordinator;
use crate::ids::{ProducerEpoch, ProducerId};
use crate::message::produce::InitProducerIdResponse;
use crate::message::transaction::{AddPartitionsToTxnResponse, EndTxnResponse, TransactionVersion};

pub(super) const CONFIG: fn(TransactionVersion) -> ProducerConfig = |transaction_protocol| {
    ProducerConfig { transaction_protocol, linger: Duration::ZERO, ..config() }
};

fn transactional(version: TransactionVersion, defects: Defects) -> Script<Producer> {
    let setup = Arc::new(ProducerSetup {
        client_id: "p1".into(),
        bootstrap: [endpoint(1)].into(),
        config: CONFIG(version),
        defects,
        partitioner: None,
        transactional_id: Some("p1".into()),
        space: crate::client::SPACE,
    });
    Script::new(|now, out| Producer::start(&setup, [1; 32], now, out), &[(1, 3), (2, 3)])
}

pub(super) fn identified(error: ErrorCode, epoch: i16) -> Response {
    Response::InitProducerId(InitProducerIdResponse {
        error,
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(epoch),
    })
}

fn added(error: ErrorCode) -> Response {
    Response::AddPartitionsToTxn(AddPartitionsToTxnResponse {
        error: ErrorCode::None,
        transactions: vec![("p1".into(), vec![("orders".into(), 0, error)])],
    })
}

pub(super) fn ended(error: ErrorCode, epoch: i16) -> Response {
    Response::EndTxn(EndTxnResponse {
        error,
        producer_id: ProducerId(7),
        producer_epoch: ProducerEpoch(epoch),
    })
}

/// Returns the broker and a label for a request. EndTxn and InitProducerId labels include the
/// epoch.
pub(super) fn name(sent: &PendingRequest) -> (i32, String) {
    let label = if let Request::EndTxn(end) = &*sent.request {
        let label = if end.commit { "commit" } else { "abort" };
        format!("{label} {}", end.producer_epoch.0)
    } else if let Request::InitProducerId(init) = &*sent.request {
        format!("init {}", init.producer_epoch.0)
    } else {
        sent.request.api().name().into()
    };
    (sent.node, label)
}

/// Responds to FindCoordinator with broker 2.
pub(super) fn look_up(script: &mut Script<Producer>, key: &str) {
    let sent = script.take_request();
    assert_eq!(name(&sent).1, "FindCoordinator");
    script.respond(&sent, coordinator(key, 2));
}

/// Removes the oldest pending request and asserts its broker and label.
pub(super) fn next(script: &mut Script<Producer>, expected: (i32, &str)) -> PendingRequest {
    let sent = script.take_request();
    assert_eq!(name(&sent), (expected.0, expected.1.into()));
    sent
}

/// Asserts that the oldest pending request has this label and is for the coordinator, and responds.
fn expect_and_respond(script: &mut Script<Producer>, label: &str, response: Response) {
    let sent = next(script, (2, label));
    script.respond(&sent, response);
}

/// Returns an initialized producer with epoch 0.
pub(super) fn ready(version: TransactionVersion, defects: Defects) -> Script<Producer> {
    let mut script = transactional(version, defects);
    script.call(100, Op::InitTransactions);
    look_up(&mut script, "p1");
    expect_and_respond(&mut script, "init -1", identified(ErrorCode::None, 0));
    assert_eq!(script.take_returned(), [(100, Outcome::Done)]);
    script
}

/// Returns a producer with an open transaction and one record in flight.
pub(super) fn open(
    version: TransactionVersion,
    defects: Defects,
) -> (Script<Producer>, PendingRequest) {
    let mut script = ready(version, defects);
    script.call(101, Op::BeginTransaction);
    script.call(1, record("a"));
    if version == TransactionVersion::V1 {
        expect_and_respond(&mut script, "AddPartitionsToTxn", added(ErrorCode::None));
    }
    assert_eq!(script.take_returned(), [(101, Outcome::Done)]);
    let produce = next(&mut script, (1, "Produce"));
    (script, produce)
}

const V1: TransactionVersion = TransactionVersion::V1;
const V2: TransactionVersion = TransactionVersion::V2;

#[test]
fn batches_of_a_transaction_are_marked_transactional() {
    let (_, produce) = open(V2, Defects::NONE);
    let Request::Produce(request) = &*produce.request else { panic!("expected a Produce request") };
    assert_eq!(request.transactional_id.as_deref(), Some("p1"));
    let header = verify(&request.partitions[0].records.chunks()[0]).expect("the batch is valid");
    assert!(header.is_transactional());
}

#[test]
fn end_txn_waits_for_every_record_and_bumps_the_epoch() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.call(102, Op::CommitTransaction);
    assert!(script.pending.is_empty(), "a record is still in flight");
    script.respond(&produce, ok(5));
    let end = next(&mut script, (2, "commit 0"));
    assert_eq!(script.take_returned(), [(1, sent(5))]);
    script.respond(&end, ended(ErrorCode::None, 1));
    assert_eq!(script.take_returned(), [(102, Outcome::Done)]);
    script.call(103, Op::BeginTransaction);
    script.call(2, record("b"));
    let second = next(&mut script, (1, "Produce"));
    assert_eq!(batches(&second), [(0, 1, 0, 1)], "the new epoch starts at sequence 0");
}

#[cfg(feature = "defects")]
#[test]
fn with_commit_before_flush_the_end_overtakes_a_record() {
    let on = Defects::NONE.with(crate::defect::Defect::CommitBeforeFlush);
    let (mut script, _produce) = open(V2, on);
    script.call(102, Op::CommitTransaction);
    next(&mut script, (2, "commit 0"));
}

#[test]
fn version_1_adds_partitions_before_it_sends_and_keeps_its_epoch() {
    let (mut script, produce) = open(V1, Defects::NONE);
    script.respond(&produce, ok(5));
    script.call(102, Op::CommitTransaction);
    expect_and_respond(&mut script, "commit 0", ended(ErrorCode::None, -1));
    script.call(103, Op::BeginTransaction);
    script.call(2, record("b"));
    expect_and_respond(&mut script, "AddPartitionsToTxn", added(ErrorCode::None));
    let second = next(&mut script, (1, "Produce"));
    assert_eq!(batches(&second), [(0, 0, 1, 1)], "the same epoch and the next sequence");
}

#[test]
fn failed_add_partitions_is_retried_except_during_an_abort() {
    let mut script = ready(V1, Defects::NONE);
    script.call(100, Op::BeginTransaction);
    script.call(1, record("a"));
    let refused = |errors: [ErrorCode; 2]| {
        let each = errors.into_iter().map(|error| ("orders".into(), 0, error));
        let transactions = vec![("p1".into(), each.collect())];
        let error = ErrorCode::None;
        Response::AddPartitionsToTxn(AddPartitionsToTxnResponse { error, transactions })
    };
    let other = ErrorCode::OperationNotAttempted;
    let unknown = ErrorCode::UnknownTopicOrPartition;
    expect_and_respond(&mut script, "AddPartitionsToTxn", refused([other, unknown]));
    script.pass(secs(1));
    let add = next(&mut script, (2, "AddPartitionsToTxn"));
    script.call(102, Op::AbortTransaction);
    script.respond(&add, refused([unknown, other]));
    let dropped = Outcome::Failed(ErrorCode::TransactionAbortable);
    assert_eq!(script.take_returned(), [(100, Outcome::Done), (1, dropped), (102, Outcome::Done)]);
    assert!(script.pending.is_empty(), "the coordinator has no transaction to abort");
}

#[test]
fn empty_transaction_sends_no_requests() {
    let mut script = ready(V2, Defects::NONE);
    for (call, end) in [(1, Op::CommitTransaction), (2, Op::AbortTransaction)] {
        script.call(0, Op::BeginTransaction);
        script.call(call, end);
        assert_eq!(script.take_returned(), [(0, Outcome::Done), (call, Outcome::Done)]);
    }
    assert!(script.pending.is_empty());
}

#[test]
fn an_abort_drops_unsent_records() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.call(2, record("b"));
    script.call(102, Op::AbortTransaction);
    let dropped = Outcome::Failed(ErrorCode::TransactionAbortable);
    assert_eq!(script.take_returned(), [(2, dropped)]);
    script.respond(&produce, ok(5));
    expect_and_respond(&mut script, "abort 0", ended(ErrorCode::None, 1));
    assert_eq!(script.take_returned(), [(1, sent(5)), (102, Outcome::Done)]);
}

#[test]
fn a_transaction_that_lost_a_record_can_only_be_aborted() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.respond(&produce, no(ErrorCode::MessageTooLarge));
    script.call(102, Op::CommitTransaction);
    script.call(2, record("b"));
    let refused = Outcome::Failed(ErrorCode::MessageTooLarge);
    assert_eq!(
        script.take_returned(),
        [(1, refused.clone()), (102, refused.clone()), (2, refused)]
    );
    script.call(103, Op::AbortTransaction);
    next(&mut script, (2, "abort 0"));
}

#[test]
fn version_1_bumps_the_epoch_after_an_unknown_send() {
    let (mut script, produce) = open(V1, Defects::NONE);
    script.respond(&produce, no(ErrorCode::UnknownServerError));
    script.call(102, Op::AbortTransaction);
    expect_and_respond(&mut script, "abort 0", ended(ErrorCode::None, -1));
    expect_and_respond(&mut script, "init 0", identified(ErrorCode::None, 1));
    let unknown = Outcome::Unknown(ErrorCode::UnknownServerError);
    assert_eq!(script.take_returned(), [(1, unknown), (102, Outcome::Done)]);
    script.call(103, Op::BeginTransaction);
    script.call(2, record("b"));
    expect_and_respond(&mut script, "AddPartitionsToTxn", added(ErrorCode::None));
    let second = next(&mut script, (1, "Produce"));
    assert_eq!(batches(&second), [(0, 1, 0, 1)]);
}

#[cfg(feature = "defects")]
#[test]
fn with_seq_reuse_after_abort_the_number_in_doubt_is_used_again() {
    let on = Defects::NONE.with(crate::defect::Defect::SeqReuseAfterAbort);
    let (mut script, produce) = open(V1, on);
    script.respond(&produce, no(ErrorCode::UnknownServerError));
    script.call(102, Op::AbortTransaction);
    expect_and_respond(&mut script, "abort 0", ended(ErrorCode::None, -1));
    script.call(103, Op::BeginTransaction);
    script.call(2, record("b"));
    expect_and_respond(&mut script, "AddPartitionsToTxn", added(ErrorCode::None));
    let second = next(&mut script, (1, "Produce"));
    assert_eq!(batches(&second), [(0, 0, 0, 1)], "the failed batch's sequence is reused");
}

#[test]
fn commit_without_a_response_is_retried_until_it_times_out() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.respond(&produce, ok(5));
    script.call(102, Op::CommitTransaction);
    let end = next(&mut script, (2, "commit 0"));
    script.hang_up(end.conn);
    script.pass(secs(1));
    look_up(&mut script, "p1");
    script.pass(ms(500));
    next(&mut script, (2, "commit 0"));
    script.take_returned();
    script.pass(secs(3));
    assert_eq!(script.take_returned(), [(102, Outcome::Unknown(ErrorCode::RequestTimedOut))]);
    script.call(104, Op::CommitTransaction);
    while script.returned.is_empty() {
        let Some(sent) = script.pending.pop_back() else {
            script.pass(ms(100));
            continue;
        };
        let response = match &name(&sent) {
            (_, label) if label == "FindCoordinator" => coordinator("p1", 2),
            (_, label) => {
                assert_eq!(label, "commit 0");
                ended(ErrorCode::None, 1)
            }
        };
        script.respond(&sent, response);
    }
    assert_eq!(script.take_returned(), [(104, Outcome::Done)], "the repeated call completes");
}

#[test]
fn a_commit_in_doubt_that_is_fenced_then_stays_in_doubt() {
    for (first, outcome) in [
        (ErrorCode::CoordinatorNotAvailable, Outcome::Unknown(ErrorCode::ProducerFenced)),
        (ErrorCode::ConcurrentTransactions, Outcome::Failed(ErrorCode::ProducerFenced)),
    ] {
        let (mut script, produce) = open(V2, Defects::NONE);
        script.respond(&produce, ok(5));
        script.call(102, Op::CommitTransaction);
        expect_and_respond(&mut script, "commit 0", ended(first, -1));
        script.pass(ms(500));
        let mut request = script.take_request();
        if name(&request).1 == "FindCoordinator" {
            script.respond(&request, coordinator("p1", 2));
            request = script.take_request();
        }
        script.respond(&request, ended(ErrorCode::ProducerFenced, -1));
        assert_eq!(script.take_returned(), [(1, sent(5)), (102, outcome)]);
        let state = script.machine.transaction.as_ref().map(|transaction| transaction.state);
        assert_eq!(state, Some(State::FatalError(ErrorCode::ProducerFenced)));
        script.call(103, Op::BeginTransaction);
        let fenced = Outcome::Failed(ErrorCode::ProducerFenced);
        assert_eq!(script.take_returned(), [(103, fenced)]);
    }
}

#[test]
fn close_aborts_the_open_transaction() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.call(102, Op::Close);
    script.respond(&produce, ok(5));
    let end = next(&mut script, (2, "abort 0"));
    assert_eq!(script.take_returned(), [(1, sent(5))]);
    script.respond(&end, ended(ErrorCode::None, 1));
    assert_eq!(script.take_returned(), [(102, Outcome::Done)]);
}

#[test]
fn close_times_out_if_the_coordinator_does_not_respond() {
    let (mut script, produce) = open(V2, Defects::NONE);
    script.call(102, Op::Close);
    script.respond(&produce, ok(5));
    script.pass(secs(4));
    assert_eq!(script.take_returned(), [(1, sent(5)), (102, Outcome::Done)]);
}
