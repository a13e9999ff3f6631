//! Tests of the producer's requests and record outcomes on a scripted cluster.

mod order;
mod restart;
mod split;
mod table;
mod transaction;

use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
use crate::client::testing::{PendingRequest, Script, endpoint, ms, secs, topic_ref};
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::message::produce::{ProduceResponse, ProducedPartition};
use crate::message::{Request, Response};
use crate::record::{BatchHeader, verify};
use crate::time::{Duration, Timestamp};

fn config() -> ProducerConfig {
    ProducerConfig {
        linger: ms(5),
        delivery_timeout: secs(10),
        request_timeout: secs(2),
        max_block: secs(3),
        ..ProducerConfig::default()
    }
}

fn producer(config: ProducerConfig, leaders: &[(i32, i32)]) -> Script<Producer> {
    producer_with(config, Defects::NONE, leaders)
}

fn producer_with(
    config: ProducerConfig,
    defects: Defects,
    leaders: &[(i32, i32)],
) -> Script<Producer> {
    let setup = Arc::new(ProducerSetup {
        client_id: "p1".into(),
        bootstrap: [endpoint(1)].into(),
        config,
        defects,
        partitioner: None,
        transactional_id: None,
        space: crate::client::SPACE,
    });
    Script::new(|now, out| Producer::start(&setup, [1; 32], now, out), leaders)
}

fn record(value: &'static str) -> Op {
    to_partition(0, value)
}

fn to_partition(partition: i32, value: &'static str) -> Op {
    Op::Send(SendRecord {
        topic: "orders".into(),
        partition: Some(partition),
        key: None,
        value: Some(Bytes::from_static(value.as_bytes())),
        headers: Vec::new(),
        timestamp: Some(Timestamp(77)),
    })
}

/// Returns the partition, producer epoch, base sequence and record count of each batch in a Produce
/// request.
fn batches(sent: &PendingRequest) -> Vec<(i32, i16, i32, i32)> {
    let Request::Produce(request) = &*sent.request else { panic!("{:?}", sent.request) };
    let batch = |partition: &crate::message::produce::ProducePartition| {
        let [bytes] = partition.records.chunks() else { panic!("expected one batch") };
        let header: BatchHeader = verify(bytes).expect("the batch is valid");
        let BatchHeader { producer_epoch, base_sequence, record_count, .. } = header;
        (partition.partition, producer_epoch.0, base_sequence, record_count)
    };
    request.partitions.iter().map(batch).collect()
}

fn produced(partition: i32, error: ErrorCode, base: i64) -> Response {
    Response::Produce(ProduceResponse::of(vec![ProducedPartition {
        topic: topic_ref(),
        partition,
        error,
        base_offset: Offset(base),
        log_append_time: Timestamp::NONE,
        log_start_offset: Offset(0),
        current_leader: None,
    }]))
}

fn ok(base: i64) -> Response {
    produced(0, ErrorCode::None, base)
}

fn no(error: ErrorCode) -> Response {
    produced(0, error, -1)
}

fn sent(offset: i64) -> Outcome {
    Outcome::Sent { partition: 0, offset: Offset(offset), timestamp: Timestamp(77) }
}

/// Sends one record in a batch of its own.
fn send_alone(script: &mut Script<Producer>, call: u64) -> PendingRequest {
    send_batch(script, call, record("x"))
}

fn send_batch(script: &mut Script<Producer>, call: u64, send: Op) -> PendingRequest {
    script.call(call, send);
    script.pass(ms(5));
    script.machine.check();
    script.take_request()
}

/// Returns a producer whose first record is acknowledged, so the leader has its session.
fn known(config: ProducerConfig) -> Script<Producer> {
    let mut script = producer(config, &[(1, 3)]);
    let first = send_alone(&mut script, 0);
    script.respond(&first, ok(0));
    assert_eq!(script.take_returned(), [(0, sent(0))]);
    script
}

#[test]
fn records_linger_into_one_batch_and_each_gets_its_offset() {
    let mut script = producer(config(), &[(1, 3)]);
    script.call(1, record("a"));
    script.call(2, record("b"));
    assert!(script.pending.is_empty());
    script.pass(ms(5));
    let request = script.take_request();
    assert_eq!((request.node, batches(&request)), (1, vec![(0, 0, 0, 2)]));
    script.respond(&request, ok(40));
    assert_eq!(script.returned, [(1, sent(40)), (2, sent(41))]);
    script.machine.check();
}

#[test]
fn idle_producer_sleeps_until_its_metadata_expires() {
    let mut script = producer(config(), &[(1, 3)]);
    let sent = send_alone(&mut script, 1);
    script.respond(&sent, ok(0));
    let idle_time = script.machine.deadline().expect("the metadata expires").since(script.now.mono);
    assert!(idle_time > secs(290), "{idle_time:?}");
}

#[test]
fn batches_to_one_broker_share_a_request_once_one_is_ready() {
    let mut script = producer(config(), &[(1, 3), (2, 3), (1, 3)]);
    script.call(1, to_partition(0, "a"));
    script.pass(ms(4));
    script.call(2, to_partition(2, "b"));
    script.call(3, to_partition(1, "c"));
    script.pass(ms(1));
    let sent = script.take_request();
    assert_eq!(batches(&sent), [(0, 0, 0, 1), (2, 0, 0, 1)]);
    assert!(script.pending.is_empty(), "no batch for broker 2 is ready");
    script.pass(ms(4));
    assert_eq!(script.take_request().node, 2);
}

#[test]
fn full_batch_is_sent_immediately() {
    let mut script = producer(ProducerConfig { batch_size: 200, ..config() }, &[(1, 3)]);
    for call in 0..9 {
        script.call(call, record("0123456789"));
    }
    let counts: i32 = batches(&script.take_request()).iter().map(|batch| batch.3).sum();
    assert!((4..9).contains(&counts), "{counts}");
}

#[test]
fn small_sequence_range_limits_the_batch_size() {
    let mut script = producer(ProducerConfig { sequence_max: 29, ..config() }, &[(1, 3)]);
    for call in 0..7 {
        script.call(call, record("x"));
    }
    let first = script.take_request();
    assert_eq!(batches(&first), [(0, 0, 0, 3)]);
    script.respond(&first, ok(0));
    assert_eq!(batches(&script.take_request()), [(0, 0, 3, 3)]);
}

#[test]
fn five_requests_are_in_flight_and_numbered_without_a_gap() {
    let mut script = known(config());
    let mut sent: Vec<PendingRequest> = (1..6).map(|call| send_alone(&mut script, call)).collect();
    let bases: Vec<i32> = sent.iter().map(|sent| batches(sent)[0].2).collect();
    assert_eq!(bases, [1, 2, 3, 4, 5]);
    script.call(6, record("x"));
    script.pass(ms(100));
    assert!(script.pending.is_empty(), "the sixth batch waits");
    script.respond(&sent.remove(0), ok(1));
    assert_eq!(batches(&script.take_request()), [(0, 0, 6, 1)]);
}

#[test]
fn first_batch_of_a_session_is_sent_alone() {
    let mut script = producer(config(), &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    script.metadata = crate::client::testing::metadata(&[(2, 4)]);
    script.machine.network.request_refresh();
    script.call(2, record("x"));
    script.pass(secs(1));
    assert!(script.pending.is_empty(), "leader 2 has no state and would accept sequence 1");
    script.respond(&first, ok(0));
    let second = script.take_request();
    assert_eq!((second.node, batches(&second)), (2, vec![(0, 0, 1, 1)]));
}

// If a former leader's rejection of the first batch is lost, the new leader must not receive the
// second batch before the retry of the first.
#[test]
fn in_flight_limit_holds_across_a_leader_change() {
    let mut script = known(ProducerConfig { max_in_flight: 1, ..config() });
    let second = send_alone(&mut script, 1);
    script.metadata = crate::client::testing::metadata(&[(2, 4)]);
    script.machine.network.request_refresh();
    script.call(2, record("x"));
    script.pass(secs(1));
    assert!(script.pending.is_empty());
    script.respond(&second, ok(1));
    let third = script.take_request();
    assert_eq!((third.node, batches(&third)), (2, vec![(0, 0, 2, 1)]));
}

#[test]
fn lost_connection_retries_in_order_with_the_same_sequences() {
    let mut script = known(config());
    let first = send_alone(&mut script, 1);
    send_alone(&mut script, 2);
    script.hang_up(first.conn);
    script.pass(secs(1));
    let again = script.take_request();
    assert_eq!(batches(&again), [(0, 0, 1, 1)]);
    assert!(script.pending.is_empty(), "the second batch waits for the first");
    script.respond(&again, ok(10));
    let second = script.take_request();
    assert_eq!(batches(&second), [(0, 0, 2, 1)]);
    script.respond(&second, ok(11));
    assert_eq!(script.returned, [(1, sent(10)), (2, sent(11))]);
}

#[test]
fn out_of_order_batch_after_a_failed_one_is_retried() {
    let mut script = known(config());
    let first = send_alone(&mut script, 1);
    let second = send_alone(&mut script, 2);
    script.respond(&first, no(ErrorCode::NotEnoughReplicas));
    script.respond(&second, no(ErrorCode::OutOfOrderSequenceNumber));
    script.pass(secs(1));
    let again = script.take_request();
    assert_eq!(batches(&again), [(0, 0, 1, 1)]);
    script.respond(&again, ok(1));
    assert_eq!(batches(&script.take_request()), [(0, 0, 2, 1)]);
}

#[test]
fn gap_bumps_the_epoch_and_renumbers_rejected_batches() {
    let mut script = known(config());
    let second = send_alone(&mut script, 2);
    let third = send_alone(&mut script, 3);
    script.respond(&second, no(ErrorCode::OutOfOrderSequenceNumber));
    script.respond(&third, no(ErrorCode::OutOfOrderSequenceNumber));
    script.machine.check();
    script.pass(secs(1));
    let again = script.take_request();
    assert_eq!(batches(&again), [(0, 1, 0, 1)]);
    assert!(script.pending.is_empty(), "the first batch of a session is sent alone");
    script.respond(&again, ok(1));
    assert_eq!(batches(&script.take_request()), [(0, 1, 1, 1)]);
}

#[test]
fn gap_fails_batches_that_may_have_been_appended() {
    let mut script = known(config());
    let second = send_alone(&mut script, 2);
    script.hang_up(second.conn);
    script.pass(secs(1));
    script.respond_next(no(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(
        script.returned,
        [(2, Outcome::Unknown(ErrorCode::OutOfOrderSequenceNumber))],
        "a delayed first attempt might still be appended"
    );
    let third = send_alone(&mut script, 3);
    assert_eq!(batches(&third), [(0, 1, 0, 1)]);
}

#[test]
fn expired_in_flight_batch_bumps_the_epoch() {
    let mut script = known(config());
    send_alone(&mut script, 2);
    script.pass(secs(11));
    assert_eq!(script.returned, [(2, Outcome::Unknown(ErrorCode::RequestTimedOut))]);
    script.pending.clear();
    script.call(3, record("x"));
    script.pass(secs(1));
    assert_eq!(batches(&script.take_request()), [(0, 1, 0, 1)]);
}

#[test]
fn later_acknowledgment_proves_that_an_expired_batch_left_no_gap() {
    let mut script = known(ProducerConfig { request_timeout: secs(60), ..config() });
    send_alone(&mut script, 1);
    script.pass(secs(9));
    let second = send_alone(&mut script, 2);
    script.pass(secs(1));
    assert_eq!(script.take_returned(), [(1, Outcome::Unknown(ErrorCode::RequestTimedOut))]);
    script.call(3, record("x"));
    script.pass(ms(5));
    assert!(script.pending.is_empty(), "no batch is numbered while a gap is possible");
    script.respond(&second, ok(2));
    assert_eq!(batches(&script.take_request()), [(0, 0, 3, 1)], "the first batch was appended");
}

#[test]
fn unsent_record_fails_definitely() {
    let mut script = producer(config(), &[(-1, 3)]);
    script.call(1, record("a"));
    script.pass(secs(11));
    assert_eq!(script.returned, [(1, Outcome::Failed(ErrorCode::RequestTimedOut))]);
    script.machine.check();
}

#[test]
fn an_unknown_topic_fails_after_max_block() {
    let mut script = producer(config(), &[(1, 3)]);
    let Op::Send(mut send) = record("a") else { panic!("expected a send") };
    send.topic = "nowhere".into();
    script.call(1, Op::Send(send));
    script.pass(ms(2_990));
    assert_eq!(script.returned, []);
    script.pass(ms(20));
    assert_eq!(script.returned, [(1, Outcome::Failed(ErrorCode::RequestTimedOut))]);
}

#[test]
fn permanent_topic_error_fails_sends_immediately() {
    for error in [ErrorCode::InvalidTopicException, ErrorCode::TopicAuthorizationFailed] {
        let mut script = producer(config(), &[(1, 3)]);
        let mut refused = script.metadata.topics[0].clone();
        refused.name = Some("no topic!".into());
        refused.error = error;
        script.metadata.topics.push(refused);
        for call in [1, 2] {
            let Op::Send(mut record) = record("a") else { panic!("expected a send") };
            record.topic = "no topic!".into();
            script.call(call, Op::Send(record));
        }
        let refused = Outcome::Failed(error);
        assert_eq!(script.returned, [(1, refused.clone()), (2, refused)]);
        assert!(script.pending.is_empty());
        script.machine.check();
    }
}

#[test]
fn non_retriable_error_fails_the_batch_and_bumps_the_epoch() {
    let mut script = producer(config(), &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    script.respond(&first, no(ErrorCode::MessageTooLarge));
    assert_eq!(script.returned, [(1, Outcome::Failed(ErrorCode::MessageTooLarge))]);
    assert_eq!(batches(&send_alone(&mut script, 2)), [(0, 1, 0, 1)]);
}

#[test]
fn sequences_of_an_expired_rejected_batch_are_not_reused() {
    let mut script =
        known(ProducerConfig { retry_backoff: secs(20), retry_backoff_max: secs(20), ..config() });
    let refused = send_alone(&mut script, 2);
    script.respond(&refused, no(ErrorCode::NotEnoughReplicas));
    script.pass(secs(11));
    assert_eq!(script.returned, [(2, Outcome::Failed(ErrorCode::RequestTimedOut))]);
    script.pending.clear();
    assert_eq!(batches(&send_alone(&mut script, 3)), [(0, 1, 0, 1)]);
}

#[test]
fn gap_found_without_a_producer_id_is_resolved_by_the_next_id() {
    let mut script = producer(config(), &[(1, 3), (1, 3)]);
    let Identity::Held(session) = &mut script.machine.identity else {
        panic!("expected a producer id")
    };
    session.epoch.0 = i16::MAX;
    script.call(1, to_partition(0, "a"));
    script.call(2, to_partition(1, "b"));
    script.pass(secs(1));
    let both = script.take_request();
    let Response::Produce(mut response) = no(ErrorCode::MessageTooLarge) else {
        panic!("expected a Produce response")
    };
    response.partitions.push(ProducedPartition { partition: 1, ..response.partitions[0].clone() });
    script.respond(&both, Response::Produce(response));
    script.call(3, to_partition(1, "c"));
    script.pass(secs(1));
    assert_eq!(batches(&script.take_request()), [(1, 1, 0, 1)]);
}

#[test]
fn error_after_the_append_gives_an_unknown_outcome() {
    let mut script = producer(ProducerConfig { retries: 1, ..config() }, &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    script.respond(&first, no(ErrorCode::NotEnoughReplicasAfterAppend));
    script.pass(secs(1));
    script.respond_next(no(ErrorCode::NotEnoughReplicas));
    assert_eq!(script.returned, [(1, Outcome::Unknown(ErrorCode::NotEnoughReplicas))]);
}

#[test]
fn a_new_leader_is_followed_without_waiting() {
    let mut script = producer(config(), &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    let Response::Produce(mut response) = no(ErrorCode::NotLeaderOrFollower) else {
        panic!("built")
    };
    response.partitions[0].current_leader = Some((NodeId(2), LeaderEpoch(4)));
    script.metadata = crate::client::testing::metadata(&[(2, 4)]);
    script.respond(&first, Response::Produce(response));
    let again = script.take_request();
    assert_eq!((again.node, batches(&again)), (2, vec![(0, 0, 0, 1)]));
}

#[test]
fn acks_0_is_done_when_it_is_sent() {
    let mut script = producer(ProducerConfig { acks: AcksSetting::None, ..config() }, &[(1, 3)]);
    send_alone(&mut script, 1);
    assert_eq!(script.returned, [(1, sent(-1))]);
    assert!(
        script.machine.deadline().expect("the metadata expires").since(script.now.mono) > secs(200)
    );
}

#[test]
fn with_acks_0_a_closed_connection_refreshes_the_metadata() {
    let mut script = producer(ProducerConfig { acks: AcksSetting::None, ..config() }, &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    script.metadata = crate::client::testing::metadata(&[(2, 4)]);
    script.hang_up(first.conn);
    script.pass(ms(200));
    assert_eq!(send_alone(&mut script, 2).node, 2);
}

#[test]
fn a_full_buffer_makes_sends_wait_and_then_fail() {
    let mut script = producer(ProducerConfig { buffer_memory: 400, ..config() }, &[(1, 3)]);
    for call in 0..12 {
        script.call(call, record("0123456789"));
    }
    let sent = script.take_request();
    let taken = batches(&sent)[0].3;
    assert!((1..12).contains(&taken), "{taken}");
    script.respond(&sent, ok(0));
    assert_eq!(script.returned.len(), usize::try_from(taken).expect("few"));
    script.pass(ms(5));
    assert_eq!(script.pending.len(), 1, "the blocked sends are next");
    script.machine.check();
}

#[test]
fn flush_skips_the_linger_and_returns_last() {
    let mut script = producer(ProducerConfig { linger: secs(1), ..config() }, &[(1, 3)]);
    script.call(1, record("a"));
    script.call(2, Op::Flush);
    let request = script.take_request();
    assert_eq!(script.returned, []);
    script.respond(&request, ok(0));
    assert_eq!(script.returned, [(1, sent(0)), (2, Outcome::Done)]);
    script.call(3, Op::Close);
    script.call(4, record("late"));
    let returned = script.take_returned();
    assert_eq!(
        returned[2..],
        [(3, Outcome::Done), (4, Outcome::Failed(ErrorCode::InvalidRequest))]
    );
    assert_eq!(script.machine.deadline(), None);
}

#[test]
fn sequence_numbers_wrap_to_zero() {
    let mut script = known(ProducerConfig { sequence_max: 2, ..config() });
    let bases: Vec<i32> = (1..6).map(|call| batches(&send_alone(&mut script, call))[0].2).collect();
    assert_eq!(bases, [1, 2, 0, 1, 2]);
}
