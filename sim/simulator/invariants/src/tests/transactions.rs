//! Tests T1-T10, G1b and the transactional Jepsen anomalies.

use seedlog::event::TransactionState;
use seedlog::machine::SurvivedLog;
use seedlog::message::Response;
use seedlog::message::fetch::{FetchResponse, FetchedPartition};
use seedlog::message::produce::InitProducerIdResponse;
use seedlog::op::Outcome;

use super::cluster::*;
use super::*;

const COMMIT: Decision = Decision::Commit;
const ABORT: Decision = Decision::Abort;

/// Opens a transaction and writes record 1 to the first partition. The producer has reported the
/// records in `sent`.
fn ongoing(sent: &[u64]) -> Cluster {
    let mut t = Cluster::new();
    t.begin(0);
    t.sent(1, &ids(sent));
    t.data(P0, 0, 0, &ids(&[1]));
    t
}

/// Writes a record to each partition in a transaction that its coordinator decides to commit.
fn decided() -> Cluster {
    let mut t = ongoing(&[1, 2]);
    t.data(P1, 0, 0, &ids(&[2]));
    t.checkers.transaction_ending(transaction(1), COMMIT);
    t.decide(1, true);
    t
}

/// Commits and acknowledges that transaction.
fn committed() -> Cluster {
    let mut t = decided();
    t.checkers.transaction_ended(transaction(1), COMMIT, &Outcome::Done);
    t.marker(P0, 1, true);
    t.marker(P1, 1, true);
    t
}

/// Writes a record to the first partition in a transaction that is aborted in epoch 0.
fn aborted() -> Cluster {
    let mut t = ongoing(&[1]);
    t.checkers.transaction_ending(transaction(1), ABORT);
    t.finish(&[P0], 1, false);
    t
}

#[test]
fn a_valid_history_passes_and_evaluates_every_check() {
    let mut t = aborted();
    t.checkers.transaction_ended(transaction(1), ABORT, &Outcome::Done);
    t.begin(1);
    t.sent(2, &ids(&[2, 3]));
    t.data(P0, 1, 0, &ids(&[2]));
    t.data(P1, 1, 0, &ids(&[3]));
    t.checkers.transaction_ending(transaction(2), COMMIT);
    t.decide(2, true);
    t.act(2, TransactionState::CompleteCommit);
    t.marker(P0, 2, true);
    t.marker(P1, 2, true);
    t.checkers.transaction_ended(transaction(2), COMMIT, &Outcome::Done);
    t.poll(2, ids(&[2])[0]);
    t.checkers.ended();
    t.expect("T7");
    assert_eq!(
        t.checkers.violations().len(),
        1,
        "acting on an uncommitted decision violates only T7"
    );
    use Check::{
        AtomicVisibility, LegalTransition, MarkerAttribution, NoAbortedRead, NoHangingTransaction,
        OutcomeTruth,
    };
    for check in [
        LegalTransition,
        MarkerAttribution,
        AtomicVisibility,
        NoAbortedRead,
        NoHangingTransaction,
        OutcomeTruth,
    ] {
        assert!(t.checkers.count(check).checked > 0, "{}", check.code());
    }
}

#[test]
fn t1_a_step_that_the_protocol_does_not_allow() {
    let mut t = Cluster::new();
    t.write(0, TransactionState::CompleteCommit);
    assert_eq!(t.codes(), ["T1"]);
}

#[test]
fn t1_a_step_from_a_state_that_the_log_does_not_have() {
    let mut t = Cluster::new();
    t.begin(0);
    t.decide(1, true);
    t.complete(1);
    t.expect_nothing();
    // The coordinator has not loaded the whole log.
    t.write(1, TransactionState::Empty);
    let mut builder = Builder::new();
    builder.append(Timestamp(1), Some(b"t"), Some(b"entry"));
    t.put(DECISIONS, &builder.build());
    t.expect_nothing();
    t.begin(1);
    assert_eq!(t.codes(), ["T1"]);
}

#[test]
fn t1_a_transaction_that_is_complete_before_its_last_marker() {
    let mut t = decided();
    t.marker(P0, 1, true);
    t.expect_nothing();
    t.complete(1);
    assert_eq!(t.codes(), ["T1"]);
}

#[test]
fn t1_aborting_an_empty_transaction_bumps_the_epoch() {
    let mut t = Cluster::new();
    t.transit(0, TransactionState::Empty);
    t.decide(1, false);
    t.expect_nothing();
}

#[test]
fn t2_a_marker_of_the_other_type() {
    let mut t = ongoing(&[]);
    t.decide(1, false);
    t.marker(P0, 1, true);
    assert_eq!(t.codes(), ["T2"]);
}

#[test]
fn t2_a_marker_before_anything_is_decided() {
    let mut t = ongoing(&[]);
    t.write(1, TransactionState::PrepareCommit);
    t.marker(P0, 1, true);
    assert_eq!(t.codes(), ["T2"]);
}

#[test]
fn t2_late_marker_of_the_previous_transaction() {
    let mut t = committed();
    t.begin(1);
    t.sent(2, &ids(&[3]));
    t.data(P0, 1, 0, &ids(&[3]));
    t.checkers.transaction_ending(transaction(2), COMMIT);
    t.expect_nothing();
    t.marker(P0, 1, true);
    assert_eq!(t.codes(), ["T2"]);
}

#[test]
fn t2_commit_was_not_requested() {
    let mut t = ongoing(&[1]);
    t.finish(&[P0], 1, true);
    assert_eq!(t.codes(), ["T2"]);
}

#[test]
fn t2_partition_was_not_added_to_the_transaction() {
    let mut t = Cluster::new();
    t.begin(0);
    t.data(COPIES, 0, 0, &ids(&[1]));
    t.finish(&[COPIES], 1, true);
    assert_eq!(t.codes(), ["T2"]);
}

#[test]
fn t2_duplicate_marker_ends_no_transaction() {
    let mut t = committed();
    t.marker(P0, 1, true);
    t.expect_nothing();
}

#[test]
fn t3_transaction_is_committed_in_one_partition_and_aborted_in_another() {
    let mut t = decided();
    t.marker(P0, 1, true);
    t.marker(P1, 1, false);
    t.expect("T3");
}

#[test]
fn t4_read_committed_consumer_gets_an_undecided_or_aborted_record() {
    for decided in [false, true] {
        let mut t = ongoing(&[]);
        if decided {
            t.finish(&[P0], 1, false);
        }
        t.expect_nothing();
        t.poll(0, ids(&[1])[0]);
        assert_eq!(t.codes(), ["T4"]);
    }
}

#[test]
fn t4_read_uncommitted_consumer_may_get_any_record() {
    let mut t = Cluster::with(|settings| settings.isolation = IsolationLevel::ReadUncommitted);
    t.begin(0);
    t.data(P0, 0, 0, &ids(&[1]));
    t.poll(0, ids(&[1])[0]);
    t.expect_nothing();
}

#[test]
fn j5_j8_aborted_records_are_not_left_out() {
    let mut t = committed();
    t.poll(0, ids(&[1])[0]);
    t.begin(1);
    t.data(P0, 1, 0, &ids(&[3]));
    t.acknowledged(ids(&[3])[0], 2);
    t.finish(&[P0], 2, false);
    t.checkers.ended();
    t.expect_nothing();
    t.begin(2);
    t.data(P0, 2, 0, &ids(&[4]));
    t.acknowledged(ids(&[4])[0], 4);
    t.finish(&[P0], 3, true);
    t.checkers.ended();
    assert_eq!(t.codes(), ["J8"]);
    t.poll(4, ids(&[4])[0]);
    assert_eq!(t.codes(), ["J8"], "J5 holds because the skipped records are aborted");
}

#[test]
fn t5_transaction_never_ends() {
    let mut t = ongoing(&[]);
    assert!(t.checkers.open_transaction().is_some());
    t.checkers.ended();
    assert_eq!(t.codes(), ["T5"]);
}

#[test]
fn t5_transaction_hangs_past_its_limit() {
    let hangs = |t: &mut Cluster, seconds: u64| {
        t.checkers.at(Instant::ZERO + Duration::from_secs(seconds), seconds);
        t.checkers.hanging_transaction().is_some()
    };
    for decided in [false, true] {
        let mut t = ongoing(&[]);
        if decided {
            t.decide(1, true);
        }
        // The limit is 30 seconds for the producer plus 10 seconds for coordinators to settle.
        let limit = if decided { 10 } else { 40 };
        assert!(!hangs(&mut t, limit), "{decided}");
        assert!(hangs(&mut t, limit + 1), "{decided}");
    }
    // One transaction is aborted in time, and another begins.
    let mut t = ongoing(&[]);
    assert!(!hangs(&mut t, 35));
    t.finish(&[P0], 1, false);
    t.begin(1);
    t.data(P0, 1, 0, &ids(&[1]));
    assert!(!hangs(&mut t, 75) && t.checkers.open_transaction().is_some());
    assert!(hangs(&mut t, 76));
}

/// Makes B1 send a Fetch response with this last stable offset.
fn stable_at(t: &mut Cluster, stable: i64) -> Vec<&'static str> {
    let partition = FetchedPartition {
        topic: TopicRef::Id(TOPIC),
        partition: 0,
        error: ErrorCode::None,
        high_watermark: Offset(t.end(P0)),
        last_stable_offset: Offset(stable),
        log_start_offset: Offset::ZERO,
        diverging: None,
        current_leader: None,
        aborted: Vec::new(),
        records: Records::Inline(Vec::new()),
        preferred_read_replica: None,
    };
    let response = FetchResponse::of(vec![partition]);
    t.effect(B1, respond(Response::Fetch(response)));
    t.codes()
}

#[test]
fn t6_a_last_stable_offset_above_an_open_transaction() {
    let mut t = ongoing(&[]);
    assert!(stable_at(&mut t, 0).is_empty());
    assert_eq!(stable_at(&mut t, 1), ["T6"]);
}

/// The first record of an open transaction is deleted. The second record belongs to the same or
/// another transaction.
#[test]
fn t6_deleted_records_do_not_limit_the_last_stable_offset() {
    for (is_local, codes) in [(false, &[][..]), (true, &["T6"])] {
        let mut t = ongoing(&[]);
        if is_local {
            t.data(P0, 0, 1, &ids(&[2]));
        } else {
            t.put(P0, &batch(0, 0, &ids(&[2])));
        }
        t.begins(B1, 1);
        assert!(stable_at(&mut t, 1).is_empty());
        assert_eq!(stable_at(&mut t, 2), codes, "{is_local}");
    }
}

fn respond(response: Response) -> Effect {
    let to = ConnId(0);
    let correlation = CorrelationId(0);
    Effect::Respond { to, correlation, response: Arc::new(response) }
}

#[test]
fn t7_decision_takes_effect_before_it_is_committed() {
    let mut t = Cluster::new();
    t.begin(0);
    t.write(1, TransactionState::PrepareCommit);
    t.expect_nothing();
    t.act(1, TransactionState::PrepareCommit);
    assert_eq!(t.codes(), ["T7"]);
}

fn successor(t: &mut Cluster, epoch: i16) {
    let response = InitProducerIdResponse {
        error: ErrorCode::None,
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch(epoch),
    };
    t.effect(B1, respond(Response::InitProducerId(response)));
}

#[test]
fn t8_a_zombie_writes_after_its_successor_has_its_epoch() {
    let mut t = committed();
    successor(&mut t, 2);
    t.data_of(ProducerId(71), P0, 0, 0, &[RecordId { source: 2, number: 1 }]);
    t.expect_nothing();
    t.begin(1);
    t.data(P0, 1, 0, &ids(&[3]));
    assert_eq!(t.codes(), ["T8"]);
}

#[test]
fn t8_a_zombies_transaction_is_decided() {
    let mut t = Cluster::new();
    t.begin(0);
    successor(&mut t, 2);
    t.decide(1, true);
    assert_eq!(t.codes(), ["T8"]);
}

#[test]
fn t8_zombie_continues_after_its_transactional_id_gets_a_new_producer_id() {
    let mut t = committed();
    t.producer = ProducerId(71);
    t.begin(0);
    t.data_of(ProducerId(71), P0, 0, 0, &[RecordId { source: 2, number: 1 }]);
    t.expect_nothing();
    t.data(P0, 1, 0, &ids(&[3]));
    assert_eq!(t.codes(), ["T8"]);

    let mut t = Cluster::new();
    t.begin(0);
    t.producer = ProducerId(71);
    t.transit(0, TransactionState::Ongoing);
    t.producer = PRODUCER;
    t.expect_nothing();
    t.decide(1, true);
    assert_eq!(t.codes(), ["T8"]);
}

#[test]
fn t9_reported_outcome_differs_from_the_marker() {
    let refused = Outcome::Failed(ErrorCode::ProducerFenced);
    let unknown = Outcome::Unknown(ErrorCode::RequestTimedOut);
    for (requested, outcome, commit, holds) in [
        (COMMIT, &Outcome::Done, true, true),
        (COMMIT, &Outcome::Done, false, false),
        (ABORT, &Outcome::Done, false, true),
        (COMMIT, &refused, true, false),
        (COMMIT, &refused, false, true),
        (ABORT, &refused, false, true),
        (COMMIT, &unknown, true, true),
        (COMMIT, &unknown, false, true),
    ] {
        let mut t = ongoing(&[1]);
        t.checkers.transaction_ending(transaction(1), requested);
        t.decide(1, commit);
        t.checkers.transaction_ended(transaction(1), requested, outcome);
        t.marker(P0, 1, commit);
        let expected: &[&str] = if holds { &[] } else { &["T9"] };
        assert_eq!(t.codes(), expected, "{requested:?} {outcome:?} commit: {commit}");
    }
}

#[test]
fn t9_a_committed_transaction_lacks_a_record() {
    let mut t = ongoing(&[1, 2]);
    t.checkers.transaction_ending(transaction(1), COMMIT);
    t.checkers.transaction_ended(transaction(1), COMMIT, &Outcome::Done);
    assert_eq!(t.codes(), ["T9"]);
}

#[test]
fn t9_a_committed_transaction_that_never_becomes_visible() {
    let mut t = ongoing(&[1]);
    t.checkers.transaction_ending(transaction(1), COMMIT);
    t.checkers.transaction_ended(transaction(1), COMMIT, &Outcome::Done);
    t.expect_nothing();
    t.checkers.ended();
    t.expect("T9");
}

/// Deletes a partition's data on every broker.
fn lose(t: &mut Cluster, id: PartitionId, log: LogId, topic: &str) {
    let name = Arc::new(LogName::Partition { topic: topic.into(), id });
    let logs = vec![SurvivedLog { log, name, headers: Bytes::new(), chunks: Vec::new() }];
    let disk_state = Survived { files: Vec::new(), logs };
    for node in [B1, B2, B3] {
        t.restarts(node, &disk_state);
        let name = Arc::new(LogName::Partition { topic: "orders".into(), id: P0 });
        t.effect(node, Effect::Create { log: DATA, name });
    }
}

#[test]
fn t9_partition_with_data_loss_exempts_only_its_records() {
    for at in [0, 1] {
        let mut t = Cluster::new();
        t.begin(0);
        t.data_of(ProducerId(71), P1, 0, 0, &ids(&[9]));
        lose(&mut t, P1, LogId(2), "orders");
        t.sent(1, &ids(&[1]));
        t.checkers.acknowledged(&"orders".into(), at, ids(&[1])[0], Offset(1));
        t.checkers.transaction_ending(transaction(1), COMMIT);
        t.checkers.transaction_ended(transaction(1), COMMIT, &Outcome::Done);
        assert_eq!(t.codes().contains(&"T9"), at == 0, "acknowledged by partition {at}");
    }
}

#[test]
fn t2_lost_coordinator_log_exempts_only_its_producers() {
    for producer in [PRODUCER, ProducerId(71)] {
        let mut t = Cluster::new();
        t.begin(0);
        t.data_of(producer, P0, 0, 0, &ids(&[1]));
        lose(&mut t, DECISIONS, LogId(3), "__transaction_state");
        t.write(1, TransactionState::PrepareAbort);
        t.marker_of(producer, P0, 1, false);
        assert_eq!(t.codes().contains(&"T2"), producer != PRODUCER, "{producer}");
    }
}

#[test]
fn p4_record_may_be_taken_for_a_retry_if_its_epoch_was_lost() {
    // Source 2 is a later incarnation of the first record's producer.
    for (producer, source, is_lost, is_exempt) in [
        (PRODUCER, 2, true, true),
        (PRODUCER, 2, false, false),
        (PRODUCER, 1_002, true, false),
        (ProducerId(71), 2, true, false),
    ] {
        let mut t = Cluster::new();
        t.begin(0);
        t.data_of(producer, P1, 0, 0, &ids(&[1]));
        if is_lost {
            lose(&mut t, DECISIONS, LogId(3), "__transaction_state");
        }
        t.checkers.acknowledged(&"orders".into(), 1, RecordId { source, number: 1 }, Offset(0));
        assert_eq!(t.codes().contains(&"P4"), !is_exempt, "{producer} {source} {is_lost}");
    }
}

#[test]
fn t10_offsets_of_a_committed_transaction_are_missing() {
    for written in [true, false] {
        let mut t = Cluster::new();
        t.begin(0);
        t.checkers.transaction_offsets(transaction(1), "g", &[position(5)]);
        if written {
            t.offset(5, Some((PRODUCER, 0)));
        }
        t.checkers.transaction_ending(transaction(1), COMMIT);
        t.checkers.transaction_ended(transaction(1), COMMIT, &Outcome::Done);
        let expected: &[&str] = if written { &[] } else { &["T10"] };
        assert_eq!(t.codes(), expected);
    }
}

#[test]
fn t10_offsets_of_an_aborted_transaction_count() {
    for commit in [true, false] {
        let mut t = Cluster::new();
        t.begin(0);
        let at = t.offset(5, Some((PRODUCER, 0)));
        t.finish(&[OFFSETS], 1, commit);
        t.expect_nothing();
        t.counts(5, at, ("m", 1), Some(PRODUCER));
        let expected: &[&str] = if commit { &[] } else { &["T10"] };
        assert_eq!(t.codes(), expected);
    }
}

#[test]
fn j9_a_transaction_that_becomes_visible_in_two_parts() {
    let mut t = ongoing(&[1, 2]);
    t.checkers.transaction_ending(transaction(1), COMMIT);
    t.finish(&[P0], 1, true);
    t.expect_nothing();
    t.data(P0, 1, 0, &ids(&[2]));
    t.marker(P0, 1, true);
    t.expect("J9");
}

#[test]
fn j10_transaction_reads_a_record_that_it_wrote() {
    let mut t = ongoing(&[]);
    t.offset(1, Some((PRODUCER, 0)));
    t.finish(&[P0, OFFSETS], 1, true);
    t.checkers.ended();
    assert_eq!(t.codes(), ["J10"]);
}

#[test]
fn j11_two_transactions_read_the_writes_of_each_other() {
    for circular in [false, true] {
        let mut t = ongoing(&[]);
        if circular {
            t.offset_of(1, 1, Some((PRODUCER, 0)));
        }
        t.finish(&[P0, OFFSETS], 1, true);
        t.begin(1);
        t.data(P1, 1, 0, &ids(&[2]));
        t.offset_of(0, 1, Some((PRODUCER, 1)));
        t.finish(&[P1, OFFSETS], 2, true);
        t.checkers.ended();
        let expected: &[&str] = if circular { &["J11"] } else { &[] };
        assert_eq!(t.codes(), expected);
    }
}

#[test]
fn g0_concurrent_transactions_may_write_in_any_order() {
    let mut t = Cluster::new();
    let other = ProducerId(71);
    t.begin(0);
    t.data(P0, 0, 0, &ids(&[1]));
    t.data_of(other, P0, 0, 0, &[RecordId { source: 2, number: 1 }]);
    t.data_of(other, P1, 0, 0, &[RecordId { source: 2, number: 2 }]);
    t.data(P1, 0, 0, &ids(&[2]));
    t.finish(&[P0, P1], 1, true);
    t.expect_nothing();
}

#[test]
fn p1_p5_markers_and_coordinator_batches_have_epochs_but_no_sequences() {
    let mut t = committed();
    t.begin(1);
    t.data(P0, 1, 0, &ids(&[3]));
    t.offset(1, Some((PRODUCER, 1)));
    t.offset(2, Some((PRODUCER, 1)));
    t.expect_nothing();
    t.data(P1, 0, 1, &ids(&[4]));
    t.expect("P5");
}

#[test]
fn state_of_deleted_records_is_freed() {
    let mut t = Cluster::new();
    for round in 0..100 {
        let epoch = i16::try_from(round).unwrap();
        t.begin(epoch);
        t.data(P0, epoch, 0, &ids(&[u64::try_from(round).unwrap() + 1]));
        t.finish(&[P0], epoch + 1, false);
    }
    t.expect_nothing();
    let (_, full) = t.checkers.size();
    let to = Offset(t.end(P0));
    for node in [B1, B2, B3] {
        t.effect(node, Effect::Trim { log: DATA, to });
    }
    let (_, left) = t.checkers.size();
    assert!(left + 90 < full, "{left} of {full} are left");
}

#[test]
fn a_coordinator_whose_log_is_lost_may_end_a_transaction_in_any_way_or_never() {
    let mut t = ongoing(&[1, 2]);
    t.data(P1, 0, 0, &ids(&[2]));
    assert!(t.checkers.open_transaction().is_some());
    lose(&mut t, DECISIONS, LogId(3), "__transaction_state");
    t.marker(P0, 1, true);
    assert!(!t.codes().contains(&"T2"));
    assert_eq!(t.checkers.open_transaction(), None);
}
