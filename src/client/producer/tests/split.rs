//! Tests of splitting batches that are too large for their topic.

use super::*;
use crate::config::SequenceRestart;

/// Responds to all requests like a broker that accepts at most `max` records per batch. Returns
/// the base sequence and record count of each accepted batch.
fn serve(script: &mut Script<Producer>, max: i32) -> Vec<(i32, i32)> {
    let mut taken = Vec::new();
    let mut end = 0;
    while !script.pending.is_empty() {
        let sent = script.take_request();
        let (_, _, base, count) = batches(&sent)[0];
        if count > max {
            script.respond(&sent, no(ErrorCode::MessageTooLarge));
        } else {
            taken.push((base, count));
            script.respond(&sent, ok(end));
            end += i64::from(count);
        }
        script.machine.check();
    }
    taken
}

fn full(config: ProducerConfig) -> Script<Producer> {
    let mut script = producer(config, &[(1, 3)]);
    for call in 0..7 {
        script.call(call, record("0123456789"));
    }
    script.pass(ms(5));
    script
}

#[test]
fn oversized_batch_is_split_and_keeps_its_sequences() {
    let mut script = full(config());
    assert_eq!(serve(&mut script, 2), [(0, 1), (1, 2), (3, 2), (5, 2)]);
    let expected: Vec<(u64, Outcome)> = (0..7).zip((0..7).map(sent)).collect();
    assert_eq!(script.take_returned(), expected);
    assert_eq!(batches(&send_alone(&mut script, 7)), [(0, 0, 7, 1)]);
}

#[test]
fn split_batch_keeps_its_order_without_idempotence() {
    let plain = ProducerConfig { enable_idempotence: false, max_in_flight: 1, ..config() };
    let mut script = full(plain);
    assert_eq!(serve(&mut script, 3), [(-1, 3), (-1, 2), (-1, 2)]);
    let expected: Vec<(u64, Outcome)> = (0..7).zip((0..7).map(sent)).collect();
    assert_eq!(script.returned, expected);
}

#[test]
fn failed_first_half_of_a_session_bumps_the_epoch() {
    for sequence_restart in [SequenceRestart::Partition, SequenceRestart::All] {
        let mut script = producer(ProducerConfig { sequence_restart, ..config() }, &[(1, 3)]);
        script.call(0, record("too large"));
        script.call(1, record("a"));
        script.pass(ms(5));
        for _whole_and_first_half in 0..2 {
            script.respond_next(no(ErrorCode::MessageTooLarge));
        }
        assert_eq!(batches(&script.take_request()), [(0, 1, 0, 1)]);
    }
}

#[test]
fn sequences_of_split_batches_wrap() {
    let short = ProducerConfig { sequence_max: 39, ..config() };
    let mut script = producer(short, &[(1, 3)]);
    for call in 0..38 {
        script.call(call, record("x"));
        script.pass(ms(5));
        serve(&mut script, 1);
    }
    for call in 38..42 {
        script.call(call, record("x"));
    }
    script.pass(ms(5));
    assert_eq!(serve(&mut script, 1), [(38, 1), (39, 1), (0, 1), (1, 1)]);
}

#[test]
fn later_batch_stays_behind_a_split_batch() {
    let mut script = known(config());
    script.call(1, record("a"));
    script.call(2, record("b"));
    script.pass(ms(5));
    let large = script.take_request();
    let behind = send_alone(&mut script, 3);
    script.respond(&large, no(ErrorCode::MessageTooLarge));
    script.respond(&behind, no(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(serve(&mut script, 1), [(1, 1), (2, 1)]);
    script.pass(secs(1));
    assert_eq!(serve(&mut script, 1), [(3, 1)]);
    assert_eq!(script.returned.len(), 3);
}
