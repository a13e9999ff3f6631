//! Tests P1-P6 and the single-partition Jepsen anomalies.

use super::*;

/// Commits batches on all brokers, in order.
fn committed(batches: &[Bytes]) -> Script {
    let mut t = Script::new();
    for bytes in batches {
        let shadow = ShadowBatch::read(bytes).unwrap();
        t.append(&[B1, B2, B3], shadow.base.0, bytes);
        t.watermark(B1, 0, shadow.last.0 + 1, true);
    }
    t
}

#[test]
fn p1_a_gap_in_the_sequences() {
    let t = committed(&[batch(0, 0, &records(1, 1)), batch_of(1, 0, 0, 2, &records(3, 1))]);
    assert_eq!(t.codes(), ["P1"]);
    let t = committed(&[batch_of(0, 0, 1, 5, &records(1, 1))]);
    assert_eq!(t.codes(), ["P1"], "a session begins with 0");
}

#[test]
fn p1_sequences_wrap_at_their_maximum() {
    let mut t = Script::new();
    t.checkers.settings.sequence_max = 2;
    for (base, sequence) in [(0, 0), (1, 1), (2, 2), (3, 0)] {
        let ids = records(u64::try_from(base).unwrap() + 1, 1);
        t.append(&[B1, B2, B3], base, &batch_of(base, 0, 0, sequence, &ids));
        t.watermark(B1, 0, base + 1, true);
    }
    t.expect_nothing();
    t.append(&[B1, B2, B3], 4, &batch_of(4, 0, 0, 4, &records(5, 1)));
    t.watermark(B1, 0, 5, true);
    assert_eq!(t.codes(), ["P1"], "the sequence number is correct only if it does not wrap");
}

#[test]
fn p2_duplicate_sequence_number() {
    let t = committed(&[batch(0, 0, &records(1, 1)), batch_of(1, 0, 0, 0, &records(2, 1))]);
    assert_eq!(t.codes(), ["P2"]);
}

#[test]
fn p3_records_in_another_order_than_they_were_sent() {
    let t = committed(&[batch(0, 0, &records(2, 1)), batch(1, 0, &records(1, 1))]);
    assert_eq!(t.codes(), ["P3"]);
}

#[test]
fn p4_an_acknowledged_offset_with_another_record() {
    let mut t = committed(&[batch(0, 0, &records(1, 1))]);
    t.acknowledged(records(2, 1)[0], 0);
    t.expect("P4");
}

#[test]
fn p5_producer_epoch_decreases() {
    let t =
        committed(&[batch_of(0, 0, 1, 0, &records(1, 1)), batch_of(1, 0, 0, 0, &records(2, 1))]);
    t.expect("P5");
}

fn produce(batch: Bytes) -> Arc<Request> {
    let topic = TopicRef::Id(TOPIC);
    let records = Records::Inline(vec![batch]);
    Arc::new(Request::Produce(ProduceRequest {
        transactional_id: None,
        version: TransactionVersion::V2,
        acks: Acks::All,
        timeout: Duration::from_secs(1),
        partitions: vec![ProducePartition { topic, partition: 0, records }],
        client_id: None,
    }))
}

/// Returns the violations when b1, with `held` in its log, rejects a batch as out of order a given
/// number of events after it arrived.
fn refused(held: &[Bytes], sent: Bytes, later: u64) -> Vec<&'static str> {
    let mut t = Script::new();
    for (base, batch) in (0..).zip(held) {
        t.append(&[B1], base, batch);
    }
    let to = ConnId(1);
    let correlation = CorrelationId(7);
    t.checkers.at(Instant::ZERO, 9);
    t.checkers.requested(B1, to, correlation, &produce(sent));
    t.checkers.at(Instant::ZERO, 9 + later);
    let response = ProducedPartition {
        topic: TopicRef::Id(TOPIC),
        partition: 0,
        error: ErrorCode::OutOfOrderSequenceNumber,
        base_offset: Offset::NONE,
        log_append_time: Timestamp::NONE,
        log_start_offset: Offset::ZERO,
        current_leader: None,
    };
    let response = Arc::new(Response::Produce(ProduceResponse::of(vec![response])));
    t.effect(B1, Effect::Respond { to, correlation, response });
    t.codes()
}

#[test]
fn p6_retry_of_a_logged_batch_is_rejected() {
    let one = |base: i64| batch(base, 0, &records(1 + base.unsigned_abs(), 1));
    let held = single_batches(6);
    let none: Vec<&str> = Vec::new();
    assert_eq!(refused(&held, one(1), 0), ["P6"]);
    assert_eq!(refused(&held, one(0), 0), none, "the sixth most recent batch may be forgotten");
    assert_eq!(refused(&held, one(7), 0), none, "a gap");
    assert_eq!(refused(&held, one(1), 1), none, "the batch may have arrived after the rejection");
}

#[test]
fn j1_an_offset_read_with_a_record_that_is_not_there() {
    let mut t = committed(&[batch(0, 0, &records(1, 1))]);
    t.poll(0, records(5, 1)[0]);
    assert_eq!(t.codes(), ["J1"]);
}

#[test]
fn j2_a_record_at_two_offsets() {
    let t = committed(&[batch(0, 0, &records(1, 1)), batch(1, 0, &records(1, 1))]);
    t.expect("J2");
}

#[test]
fn j2_duplicated_request_exempts_only_its_records() {
    for (copied, expected) in [(1, &[][..]), (2, &["J2"])] {
        let mut t = Script::new();
        t.checkers.excuse_second_copies();
        let request = produce(batch(0, 0, &records(copied, 1)));
        (0..2).for_each(|_| t.checkers.requested(B1, ConnId(1), CorrelationId(7), &request));
        for (base, epoch) in [(0, 0), (1, 1)] {
            t.append(&[B1, B2, B3], base, &batch_of(base, 0, epoch, 0, &records(1, 1)));
            t.watermark(B1, 0, base + 1, true);
        }
        assert_eq!(t.codes(), expected);
        assert_eq!(t.checkers.are_doubles_excused(), expected.is_empty());
    }
}

#[test]
fn j3_failed_send_is_committed() {
    let mut t = committed(&[batch(0, 0, &records(1, 1))]);
    t.checkers.send_failed(records(1, 1)[0]);
    assert_eq!(t.codes(), ["J3"]);

    let mut t = Script::new();
    t.checkers.send_failed(records(1, 1)[0]);
    t.append(&[B1, B2, B3], 0, &batch(0, 0, &records(1, 1)));
    t.watermark(B1, 0, 1, true);
    assert_eq!(t.codes(), ["J3"]);
}

#[test]
fn j4_consumer_reads_past_a_missing_acknowledged_record() {
    let mut t = committed(&[batch(0, 0, &records(1, 2))]);
    t.poll(0, records(1, 1)[0]);
    t.poll(1, records(2, 1)[0]);
    t.acknowledged(records(7, 1)[0], 1);
    t.expect("J4");
}

#[test]
fn j5_poll_skips_a_record() {
    let mut t = committed(&[batch(0, 0, &records(1, 3))]);
    t.poll(0, records(1, 1)[0]);
    t.poll(2, records(3, 1)[0]);
    assert_eq!(t.codes(), ["J5"]);
}

#[test]
fn j5_consumer_may_skip_records_after_a_seek() {
    let mut t = committed(&[batch(0, 0, &records(1, 3))]);
    t.poll(0, records(1, 1)[0]);
    t.checkers.consumer_moved(1, &"orders".into(), 0);
    t.poll(2, records(3, 1)[0]);
    t.expect_nothing();
}

#[test]
fn j5_only_deleted_records_may_be_skipped() {
    for (deleted, codes) in [(2, &[][..]), (1, &["J5"])] {
        let mut t = committed(&single_batches(3));
        t.poll(0, records(1, 1)[0]);
        t.effect(B1, Effect::Trim { log: DATA, to: Offset(deleted) });
        t.poll(2, records(3, 1)[0]);
        assert_eq!(t.codes(), codes);
    }
}

#[test]
fn j5_records_below_the_log_start_are_deleted_even_if_their_batch_remains() {
    let mut t = committed(&[batch(0, 0, &records(1, 3))]);
    t.poll(0, records(1, 1)[0]);
    t.begins(B1, 2);
    t.poll(2, records(3, 1)[0]);
    t.expect_nothing();
}

#[test]
fn j6_poll_returns_an_earlier_offset() {
    let mut t = committed(&[batch(0, 0, &records(1, 3))]);
    t.poll(0, records(1, 1)[0]);
    t.poll(0, records(1, 1)[0]);
    assert_eq!(t.codes(), ["J6"]);
}

#[test]
fn j7_acknowledgements_in_another_order_than_the_sends() {
    let mut t = committed(&[batch(0, 0, &records(1, 2))]);
    t.acknowledged(records(1, 1)[0], 1);
    t.acknowledged(records(2, 1)[0], 0);
    t.expect("J7");
}

#[test]
fn j8_acknowledged_record_is_never_read() {
    let mut t = committed(&[batch(0, 0, &records(1, 2))]);
    t.acknowledged(records(1, 1)[0], 0);
    t.acknowledged(records(2, 1)[0], 1);
    t.poll(0, records(1, 1)[0]);
    t.checkers.ended();
    assert_eq!(t.codes(), ["J8"]);
}

#[test]
fn a_send_in_doubt_may_be_committed_later() {
    // The send was neither acknowledged nor definitely failed, as after a timeout or an error after
    // the append.
    let t = committed(&[batch(0, 0, &records(1, 1))]);
    t.expect_nothing();
}

#[test]
fn duplicates_are_allowed_without_idempotence() {
    let mut t = Script::new();
    t.checkers.settings.guarantees =
        ProducerGuarantees { no_duplicates: false, ordered: false, durable: true };
    for base in [0, 1] {
        let mut builder = Builder::new().at(Offset(base), LeaderEpoch(0));
        builder.append(Timestamp(1), None, Some(&records(1, 1)[0].to_value(16)));
        t.append(&[B1, B2, B3], base, &builder.build());
        t.watermark(B1, 0, base + 1, true);
        t.poll(base, records(1, 1)[0]);
    }
    t.expect_nothing();
}
