mod decisions;
mod epochs;
mod rig;

use std::format;
use std::string::String;

use self::rig::{Rig, TIMEOUT, add, end, init};
use super::decide::{EndDecision, EndRequest, Prepared};
use super::*;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::event::Event;
use crate::machine::Effect;
use crate::message::Response;
use crate::message::transaction::{
    DescribeTransactionsRequest, ListTransactionsRequest, TransactionVersion,
};
use crate::time::{Duration, Timestamp};

/// Returns the start time of the last transaction, and whether it is listed as older than `age`.
fn seen(rig: &mut Rig, age: Duration) -> (Timestamp, bool) {
    let transactional_ids = alloc::vec!["t".into()];
    rig.send(Request::DescribeTransactions(DescribeTransactionsRequest { transactional_ids }));
    rig.send(Request::ListTransactions(ListTransactionsRequest {
        states: Vec::new(),
        producer_ids: Vec::new(),
        longer_than: Some(age),
        pattern: None,
    }));
    let responses = rig.responses();
    let [Response::DescribeTransactions(described), Response::ListTransactions(listed)] =
        &*responses
    else {
        panic!("{responses:?}")
    };
    (described.transactions[0].start, !listed.transactions.is_empty())
}

/// Returns the error code and the number of transactions that are listed for a pattern.
fn matching(rig: &mut Rig, pattern: &str) -> (ErrorCode, usize) {
    let states = alloc::vec!["Empty".into(), "Asleep".into()];
    let pattern = Some(pattern.into());
    let request =
        ListTransactionsRequest { states, producer_ids: Vec::new(), longer_than: None, pattern };
    rig.send(Request::ListTransactions(request));
    let responses = rig.responses();
    let [Response::ListTransactions(listed)] = &*responses else { panic!("{responses:?}") };
    assert_eq!(listed.unknown_states, ["Asleep".into()]);
    (listed.error, listed.transactions.len())
}

#[test]
fn list_transactions_applies_filters_and_reports_unknown_states() {
    let mut rig = Rig::in_state(TransactionState::Empty);
    for (pattern, found) in [("", 1), ("[s-u]", 1), ("tt?", 1), ("x", 0)] {
        assert_eq!(matching(&mut rig, pattern), (ErrorCode::None, found), "{pattern}");
    }
    assert_eq!(matching(&mut rig, "("), (ErrorCode::InvalidRegularExpression, 0));
}

#[test]
fn start_time_is_reported_until_the_next_session() {
    let age = Duration::from_secs(10);
    let mut rig = Rig::in_state(TransactionState::Empty);
    assert_eq!(
        seen(&mut rig, age),
        (Timestamp::NONE, true),
        "as in Kafka, a transaction that never began counts as old"
    );
    rig.drive_to(TransactionState::CompleteCommit);
    let began = rig.now.wall;
    assert_eq!(seen(&mut rig, age), (began, false));
    rig.pass(age + Duration::from_millis(1));
    assert_eq!(seen(&mut rig, age), (began, true));
    rig.fail_over();
    assert_eq!(seen(&mut rig, age), (began, true));
    rig.settle(init(None));
    rig.responses();
    assert_eq!(seen(&mut rig, age), (Timestamp::NONE, true));
}

#[test]
fn responses_and_markers_wait_for_the_commit() {
    let mut rig = Rig::new();
    rig.send(init(None));
    assert_eq!(rig.error(), None);
    rig.send(init(None));
    assert_eq!(rig.error(), Some(ErrorCode::ConcurrentTransactions));
    rig.commit();
    assert_eq!(rig.error(), Some(ErrorCode::None));
    assert_eq!(rig.session(), (1001, 0));
    rig.settle(add((1001, 0), false));
    rig.responses();
    rig.send(end((1001, 0), true, TransactionVersion::V2));
    assert_eq!((rig.error(), rig.coordinator.take_markers()), (None, Vec::new()));
    rig.commit();
    assert_eq!(rig.error(), Some(ErrorCode::None));
    assert_eq!(rig.deliver(), 1);
    rig.commit();
    assert_eq!((rig.state(), rig.session()), (TransactionState::CompleteCommit, (1001, 1)));
}

#[test]
fn decide_before_durable_defect_sends_markers_early() {
    let mut rig = Rig::with(Defects::NONE.with(Defect::TcDecideBeforeDurable));
    rig.drive_to(TransactionState::Ongoing);
    rig.send(end((1001, 0), true, TransactionVersion::V2));
    let has_markers = !rig.coordinator.take_markers().is_empty();
    assert_eq!(has_markers, cfg!(feature = "defects"));
}

#[test]
fn transition_stays_pending_after_its_request_times_out() {
    for forgotten in [false, true] {
        let defect = Defects::NONE.with(Defect::TcForgetsLateAppend);
        let mut rig = Rig::with(if forgotten { defect } else { Defects::NONE });
        rig.drive_to(TransactionState::Ongoing);
        rig.send(end((1001, 0), true, TransactionVersion::V2));
        rig.pass(rig.config.request_timeout);
        assert_eq!(rig.error(), Some(ErrorCode::CoordinatorNotAvailable));
        rig.commit();
        let kept = !(forgotten && cfg!(feature = "defects"));
        assert_eq!(rig.state() == TransactionState::PrepareCommit, kept);
    }
}

#[test]
fn failed_append_leaves_the_entry_unchanged() {
    let mut rig = Rig::in_state(TransactionState::Ongoing);
    rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
    rig.send(end((1001, 0), true, TransactionVersion::V2));
    assert_eq!(rig.error(), Some(ErrorCode::CoordinatorNotAvailable));
    rig.log.refuses = Some(ErrorCode::NotLeaderOrFollower);
    rig.send(end((1001, 0), true, TransactionVersion::V2));
    assert_eq!(rig.error(), Some(ErrorCode::NotCoordinator));
    rig.log.refuses = None;
    rig.settle(end((1001, 0), true, TransactionVersion::V2));
    assert_eq!(rig.error(), Some(ErrorCode::None));
}

#[test]
fn new_coordinator_delivers_the_markers_of_prepared_transactions() {
    for dropped in [false, true] {
        let defect = Defects::NONE.with(Defect::TcLoadDropsPrepare);
        let mut rig = Rig::with(if dropped { defect } else { Defects::NONE });
        rig.drive_to(TransactionState::PrepareCommit);
        rig.fail_over();
        let delivers = !(dropped && cfg!(feature = "defects"));
        assert_eq!(rig.deliver() == 1, delivers);
        rig.commit();
        assert_eq!(rig.state() == TransactionState::CompleteCommit, delivers);
    }
}

#[test]
fn pending_transition_does_not_block_verification() {
    let mut rig = Rig::in_state(TransactionState::Ongoing);
    let session = rig.session();
    rig.send(end(session, true, TransactionVersion::V1));
    rig.send(add(session, true));
    assert_eq!(rig.error(), Some(ErrorCode::None));
    rig.commit();
    rig.responses();
    rig.send(add(session, true));
    assert_eq!(rig.error(), Some(ErrorCode::ConcurrentTransactions), "the transaction is prepared");
}

#[test]
fn no_partition_is_added_if_one_is_unknown() {
    let mut rig = Rig::in_state(TransactionState::Empty);
    let Request::AddPartitionsToTxn(mut request) = add(rig.session(), false) else { panic!() };
    let added = &mut request.transactions[0].partitions;
    added.extend([("orders".into(), 2), ("payments".into(), 0)]);
    rig.send(Request::AddPartitionsToTxn(request));
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(added_to(&mut rig), [ErrorCode::OperationNotAttempted, unknown, unknown]);
    assert_eq!(rig.state(), TransactionState::Empty);
}

/// Returns the error code for each partition in the AddPartitionsToTxn response.
fn added_to(rig: &mut Rig) -> Vec<ErrorCode> {
    let responses = rig.responses();
    let [Response::AddPartitionsToTxn(response)] = &*responses else { panic!("{responses:?}") };
    response.transactions[0].1.iter().map(|at| at.2).collect()
}

#[test]
fn only_a_broker_can_add_an_internal_topic_to_a_transaction() {
    for by_client in [true, false] {
        let mut rig = Rig::in_state(TransactionState::Empty);
        let Request::AddPartitionsToTxn(mut request) = add(rig.session(), false) else { panic!() };
        request.transactions[0].by_client = by_client;
        request.transactions[0].partitions.push(("__consumer_offsets".into(), 0));
        rig.send(Request::AddPartitionsToTxn(request));
        if by_client {
            let refused = ErrorCode::TopicAuthorizationFailed;
            assert_eq!(added_to(&mut rig), [ErrorCode::OperationNotAttempted, refused]);
            assert_eq!(rig.state(), TransactionState::Empty);
        } else {
            rig.commit();
            assert_eq!(rig.state(), TransactionState::Ongoing);
        }
    }
}

#[test]
fn the_transition_table() {
    type Trigger = (&'static str, fn(&mut Rig));
    let triggers: [Trigger; 13] = [
        ("InitProducerId", |rig| rig.send(init(None))),
        ("InitProducerId, own session", |rig| rig.send(init(Some(rig.session())))),
        ("InitProducerId, foreign session", |rig| rig.send(init(Some((9, 0))))),
        ("AddPartitions", |rig| rig.send(add(rig.session(), false))),
        ("AddPartitions, verify only", |rig| rig.send(add(rig.session(), true))),
        ("EndTxn commit, v1", |rig| rig.send(end(rig.session(), true, TransactionVersion::V1))),
        ("EndTxn abort, v1", |rig| rig.send(end(rig.session(), false, TransactionVersion::V1))),
        ("EndTxn commit, v2", |rig| rig.send(end(rig.session(), true, TransactionVersion::V2))),
        ("EndTxn abort, v2", |rig| rig.send(end(rig.session(), false, TransactionVersion::V2))),
        ("EndTxn commit, v2, epoch before", |rig| {
            let (id, epoch) = rig.session();
            rig.send(end((id, epoch - 1), true, TransactionVersion::V2));
        }),
        ("EndTxn abort, v2, epoch before", |rig| {
            let (id, epoch) = rig.session();
            rig.send(end((id, epoch - 1), false, TransactionVersion::V2));
        }),
        ("markers written", |rig| {
            rig.deliver();
        }),
        ("time passes", |rig| rig.pass(TIMEOUT * 2)),
    ];
    let mut table = String::new();
    for state in [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::PrepareCommit,
        TransactionState::PrepareAbort,
        TransactionState::CompleteCommit,
        TransactionState::CompleteAbort,
    ] {
        for (name, trigger) in triggers {
            let mut rig = Rig::in_state(state);
            trigger(&mut rig);
            let mut path = String::new();
            for effect in rig.out.as_slice() {
                if let Effect::Note(Event::Transaction(note)) = effect {
                    path.push_str(&format!(" -> {:?} epoch {}", note.to, note.producer_epoch));
                }
            }
            rig.commit();
            let error = rig.error().map_or_else(|| "-".into(), |error| format!("{error}"));
            table.push_str(&format!(
                "{:14} | {name:31} | {error:24} |{path}\n",
                format!("{state:?}")
            ));
        }
    }
    insta::assert_snapshot!(table);
}
