//! Tests of producer epochs: fencing and epoch exhaustion.

use super::rig::{Rig, TIMEOUT, add, end, init};
use super::*;
use crate::ids::ProducerId;

#[test]
fn timed_out_transaction_is_aborted_with_a_fencing_epoch() {
    let mut rig = Rig::in_state(TransactionState::Ongoing);
    rig.pass(Duration::from_secs(10));
    rig.commit();
    assert_eq!(rig.state(), TransactionState::Ongoing);
    rig.pass(TIMEOUT);
    rig.commit();
    let markers = rig.coordinator.markers.clone().take_fresh();
    assert_eq!(markers[0].key.1, ProducerEpoch(1));
    assert_eq!(rig.deliver(), 1);
    rig.commit();
    assert_eq!(rig.state(), TransactionState::CompleteAbort);
    rig.send(add((1001, 0), false));
    assert_eq!(rig.error(), Some(ErrorCode::ProducerFenced));
    rig.send(end((1001, 0), true, TransactionVersion::V2));
    assert_eq!(rig.error(), Some(ErrorCode::InvalidTxnState));
    for commit in [false, true] {
        rig.send(end((1001, 0), commit, TransactionVersion::V1));
        assert_eq!(rig.error(), Some(ErrorCode::ProducerFenced));
    }
    rig.send(end((1001, 0), false, TransactionVersion::V2));
    let responses = rig.responses();
    let [Response::EndTxn(response)] = &*responses else { panic!("{responses:?}") };
    assert_eq!((response.error, response.producer_epoch), (ErrorCode::None, ProducerEpoch(1)));
}

#[test]
fn timeout_abort_bumps_the_epoch_once_for_either_version() {
    for version in [TransactionVersion::V1, TransactionVersion::V2] {
        let mut rig = Rig::new();
        rig.config.producer_epoch_max = 100;
        rig.drive_to(TransactionState::Ongoing);
        rig.settle(end(rig.session(), true, version));
        rig.deliver();
        rig.commit();
        rig.settle(init(None));
        let (id, epoch) = rig.session();
        rig.settle(add((id, epoch), false));
        rig.pass(TIMEOUT * 2);
        rig.commit();
        let markers = rig.coordinator.take_markers();
        let actual = (markers[0].key.1, markers[0].version);
        assert_eq!(actual, (ProducerEpoch(epoch + 1), TransactionVersion::V2));
    }
}

#[test]
fn exhausted_session_gets_a_new_producer_id_and_a_retry_gets_the_same_one() {
    let mut rig = Rig::in_state(TransactionState::Empty);
    let mut sessions = Vec::new();
    for _ in 0..12 {
        let session = rig.session();
        rig.settle(init(Some(session)));
        assert_eq!(rig.error(), Some(ErrorCode::None), "{session:?}");
        let next = rig.session();
        rig.settle(init(Some(session)));
        assert_eq!((rig.error(), rig.session()), (Some(ErrorCode::None), next));
        sessions.push(next);
    }
    let expected = (1..=12).map(|n| (1001 + i64::from(n / 5), n % 5));
    assert_eq!(sessions, expected.collect::<Vec<(i64, i16)>>());
}

#[test]
fn maximum_epoch_aborts_the_open_transaction_and_rotates_the_producer_id() {
    let mut rig = Rig::in_state(TransactionState::Empty);
    for _ in 0..4 {
        rig.settle(init(None));
    }
    assert_eq!(rig.session(), (1001, 4));
    rig.settle(add((1001, 4), false));
    rig.pass(TIMEOUT * 2);
    rig.commit();
    assert_eq!((rig.state(), rig.session()), (TransactionState::PrepareAbort, (1001, 5)));
    rig.responses();
    // Requests with the next producer id must wait until the transaction completes.
    for request in
        [add((1002, 0), false), end((1002, 0), true, TransactionVersion::V2), init(Some((1002, 0)))]
    {
        rig.send(request);
        assert_eq!(rig.error(), Some(ErrorCode::ConcurrentTransactions));
    }
    rig.deliver();
    rig.commit();
    assert_eq!((rig.state(), rig.session()), (TransactionState::CompleteAbort, (1002, 0)));
    rig.send(add((1001, 4), false));
    assert_eq!(rig.error(), Some(ErrorCode::InvalidProducerIdMapping));
}

#[test]
fn zombie_with_the_previous_producer_id_does_not_affect_its_successor() {
    let mut rig = Rig::in_state(TransactionState::Empty);
    for _ in 0..4 {
        rig.settle(init(None));
    }
    let zombie = rig.session();
    rig.settle(init(None));
    assert_eq!((zombie, rig.session()), ((1001, 4), (1002, 0)));
    rig.settle(add((1002, 0), false));
    rig.responses();
    rig.send(init(Some(zombie)));
    assert_eq!(rig.error(), Some(ErrorCode::ProducerFenced));
    rig.commit();
    assert_eq!(rig.state(), TransactionState::Ongoing);
}

#[test]
fn init_producer_id_aborts_the_open_transaction_and_then_bumps_the_epoch() {
    let mut rig = Rig::in_state(TransactionState::Ongoing);
    rig.send(init(None));
    assert_eq!(rig.error(), Some(ErrorCode::ConcurrentTransactions));
    rig.commit();
    rig.deliver();
    rig.commit();
    rig.settle(init(None));
    assert_eq!(rig.error(), Some(ErrorCode::None));
    assert_eq!((rig.state(), rig.session()), (TransactionState::Empty, (1001, 2)));
}

#[test]
fn producer_continues_with_a_new_id_when_epochs_run_out() {
    let mut rig = Rig::in_state(TransactionState::CompleteCommit);
    for _ in 0..10 {
        let session = rig.session();
        rig.settle(add(session, false));
        rig.settle(end(session, true, TransactionVersion::V2));
        rig.deliver();
        rig.commit();
        assert!(rig.session().1 < 5);
        // The response was lost, so the client retries.
        rig.responses();
        rig.send(end(session, true, TransactionVersion::V2));
        let responses = rig.responses();
        let [Response::EndTxn(response)] = &*responses else { panic!("{responses:?}") };
        assert_eq!(response.error, ErrorCode::None, "{session:?}");
        assert_eq!((response.producer_id.0, response.producer_epoch.0), rig.session());
    }
    assert!(rig.session().0 > 1001);
}

#[test]
fn delayed_end_txn_ends_the_next_transaction_only_in_version_1() {
    for version in [TransactionVersion::V1, TransactionVersion::V2] {
        let mut rig = Rig::new();
        rig.settle(init(None));
        let first = rig.session();
        rig.settle(add(first, false));
        rig.settle(end(first, true, version));
        rig.deliver();
        rig.commit();
        rig.settle(add(rig.session(), false));
        rig.responses();
        rig.settle(end(first, true, version));
        let ends = rig.state() == TransactionState::PrepareCommit;
        assert_eq!(ends, version == TransactionVersion::V1, "KAFKA-17754");
    }
}

#[test]
fn the_last_epoch_fences_too() {
    let entry = |epoch| Entry {
        producer_epoch: ProducerEpoch(epoch),
        state: TransactionState::Ongoing,
        ..Entry::new(ProducerId(1), TIMEOUT, Timestamp(0))
    };
    let rules =
        DecisionContext { now: Timestamp(9), epoch_max: ProducerEpoch(5), defects: Defects::NONE };
    let fenced = |epoch| {
        let Prepared { entry, rotates } = decide::fence(&entry(epoch), false, rules);
        (entry.producer_epoch.0, entry.version, rotates)
    };
    assert_eq!(fenced(0), (1, TransactionVersion::V2, false));
    assert_eq!(fenced(3), (4, TransactionVersion::V2, false));
    assert_eq!(fenced(4), (5, TransactionVersion::V2, true));
    assert_eq!(
        fenced(5),
        (5, TransactionVersion::V1, true),
        "only another implementation writes this state"
    );
    let ending = EndRequest {
        session: (ProducerId(1), ProducerEpoch(4)),
        commit: true,
        version: TransactionVersion::V2,
    };
    let ended = decide::end(&entry(4), ending, false, rules);
    let Ok(EndDecision::Prepare(Prepared { entry, rotates })) = ended else {
        panic!("expected a prepared transaction")
    };
    assert_eq!((entry.producer_epoch.0, rotates), (5, true));
}
