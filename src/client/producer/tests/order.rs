//! Tests of record ordering without idempotence.

use super::*;

fn plain(max_in_flight: u32) -> ProducerConfig {
    ProducerConfig { enable_idempotence: false, max_in_flight, ..config() }
}

/// Returns the record values in a Produce request.
fn values(sent: &PendingRequest) -> Vec<Bytes> {
    let Request::Produce(request) = &*sent.request else { panic!("{:?}", sent.request) };
    let [bytes] = request.partitions[0].records.chunks() else { panic!("expected one batch") };
    let records = crate::record::records(bytes).expect("the batch is valid");
    records.into_iter().filter_map(|record| record.value).collect()
}

#[test]
fn with_one_in_flight_a_partition_waits_for_its_request() {
    let mut script = producer(plain(1), &[(1, 3)]);
    let first = send_alone(&mut script, 1);
    assert_eq!(batches(&first), [(0, -1, -1, 1)]);
    script.call(2, record("x"));
    script.pass(ms(50));
    assert!(script.pending.is_empty(), "a retry of the first could be overtaken");
    script.respond(&first, ok(0));
    assert_eq!(script.pending.len(), 1);
}

#[test]
fn with_several_in_flight_a_retry_is_overtaken() {
    let mut script = producer(plain(5), &[(1, 3)]);
    let first = send_batch(&mut script, 1, record("first"));
    let second = send_batch(&mut script, 2, record("second"));
    script.respond(&first, no(ErrorCode::NotEnoughReplicas));
    script.respond(&second, ok(0));
    assert_eq!(script.take_returned(), [(2, sent(0))]);
    script.pass(secs(1));
    let again = script.take_request();
    assert_eq!(values(&again), ["first"]);
    script.respond(&again, ok(1));
    assert_eq!(script.returned, [(1, sent(1))]);
}

#[test]
fn later_of_two_failed_batches_is_retried_first() {
    let mut script = producer(plain(5), &[(1, 3)]);
    let first = send_batch(&mut script, 1, record("first"));
    send_batch(&mut script, 2, record("second"));
    script.hang_up(first.conn);
    script.pass(secs(1));
    assert_eq!(values(&script.take_request()), ["second"]);
    assert_eq!(values(&script.take_request()), ["first"]);
    assert!(script.pending.is_empty());
    script.machine.check();
}

#[test]
fn a_batch_expires_in_time_behind_a_later_one() {
    let mut script = producer(ProducerConfig { request_timeout: secs(60), ..plain(5) }, &[(1, 3)]);
    let first = send_batch(&mut script, 1, record("first"));
    script.pass(secs(9));
    let second = send_batch(&mut script, 2, record("second"));
    script.respond(&first, no(ErrorCode::NotEnoughReplicas));
    script.respond(&second, no(ErrorCode::NotEnoughReplicas));
    script.pass(secs(1));
    assert_eq!(script.returned, [(1, Outcome::Unknown(ErrorCode::RequestTimedOut))]);
    script.machine.check();
}

/// Returns whether the second batch is sent to the new leader while the first is in flight to the
/// old one.
fn overtakes(defects: Defects) -> bool {
    let mut script = producer_with(plain(1), defects, &[(1, 3)]);
    send_alone(&mut script, 1);
    script.metadata = crate::client::testing::metadata(&[(2, 4)]);
    script.machine.network.request_refresh();
    script.call(2, record("x"));
    script.pass(secs(1));
    !script.pending.is_empty()
}

#[test]
fn in_flight_limit_spans_leaders_unless_the_defect_is_enabled() {
    assert!(!overtakes(Defects::NONE));
    let defect = Defects::NONE.with(crate::defect::Defect::ReorderInflight);
    assert_eq!(overtakes(defect), cfg!(feature = "defects"));
}

#[test]
fn a_ready_batch_does_not_wait_for_a_lingering_one_that_fills_the_request() {
    let config =
        ProducerConfig { linger: secs(1), batch_size: 100, max_request_size: 150, ..plain(5) };
    let mut script = producer(config, &[(1, 3), (1, 3)]);
    script.call(1, to_partition(0, "lingers"));
    script.pass(ms(5));
    assert!(script.pending.is_empty());
    script.call(2, to_partition(1, "this value alone is long enough to fill a whole batch"));
    script.pass(ms(5));
    assert_eq!(script.pending.len(), 2, "each batch has its own request");
}
