//! Tests of which sequence numbers are reset after a gap in one partition.

use super::*;
use crate::config::SequenceRestart;

/// Returns the retry to partition 1 after its response was lost and partition 0 had a gap.
fn sent_again(sequence_restart: SequenceRestart) -> (i32, i16, i32, i32) {
    let config = ProducerConfig { sequence_restart, ..config() };
    let mut script = producer(config, &[(1, 3), (2, 3)]);
    for (call, partition) in [(0, 0), (1, 1)] {
        let sent = send_batch(&mut script, call, to_partition(partition, "x"));
        script.respond(&sent, produced(partition, ErrorCode::None, 0));
    }
    let lost = send_batch(&mut script, 2, to_partition(1, "x"));
    let refused = send_batch(&mut script, 3, to_partition(0, "x"));
    script.hang_up(lost.conn);
    script.respond(&refused, no(ErrorCode::OutOfOrderSequenceNumber));
    script.machine.check();
    script.pass(secs(1));
    script.machine.check();
    let again = script.pending.iter().flat_map(batches);
    again.into_iter().find(|batch| batch.0 == 1).expect("the batch is retried")
}

#[test]
fn gap_renumbers_other_partitions_only_with_restart_all() {
    assert_eq!(sent_again(SequenceRestart::Partition), (1, 0, 1, 1), "a broker can deduplicate it");
    assert_eq!(sent_again(SequenceRestart::All), (1, 1, 0, 1), "the record may be duplicated");
}

#[test]
fn restart_all_waits_for_in_flight_requests() {
    let config = ProducerConfig { sequence_restart: SequenceRestart::All, ..config() };
    let mut script = known(config);
    let first = send_alone(&mut script, 1);
    let second = send_alone(&mut script, 2);
    script.respond(&second, no(ErrorCode::OutOfOrderSequenceNumber));
    script.call(3, record("x"));
    script.pass(ms(500));
    assert!(script.pending.is_empty(), "the first batch is still in flight");
    script.respond(&first, ok(1));
    script.pass(secs(1));
    assert_eq!(batches(&script.take_request()), [(0, 1, 0, 1)]);
    assert_eq!(script.returned, [(1, sent(1))]);
    script.machine.check();
}
