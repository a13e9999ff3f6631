//! Uses batch headers to decide whether the client or a broker caused a duplicate record.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use seedlog::record::{BatchHeader, Builder, batches, verify};
use seedlog::time::Timestamp;

/// Returns the batch headers in a partition directory, in log order.
pub fn headers(partition: &Path) -> Vec<BatchHeader> {
    let entries = fs::read_dir(partition).expect("a replica").flatten().map(|entry| entry.path());
    let is_segment = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "log");
    let mut segments: Vec<PathBuf> = entries.filter(is_segment).collect();
    segments.sort();
    let mut headers = Vec::new();
    for segment in segments {
        let bytes = Bytes::from(fs::read(segment).expect("the read should succeed"));
        for batch in batches(&bytes) {
            let (_, batch) = batch.expect("a batch");
            headers.push(verify(&batch).expect("the batch should be valid"));
        }
    }
    headers
}

/// Finds a batch that a broker should have rejected, and returns it with its producer's previous
/// batch. Sequence numbers must be consecutive, and start at 0 in each new epoch (KIP-98).
fn wrongly_accepted(log: &[BatchHeader]) -> Option<Vec<BatchHeader>> {
    let mut last = BTreeMap::new();
    log.iter().filter(|batch| batch.has_producer()).find_map(|batch| {
        let before: &BatchHeader = last.insert(batch.producer_id, batch)?;
        let follows = if batch.producer_epoch == before.producer_epoch {
            batch.base_sequence == before.base_sequence + before.last_offset_delta + 1
        } else {
            batch.producer_epoch > before.producer_epoch && batch.base_sequence == 0
        };
        (!follows).then(|| vec![*before, *batch])
    })
}

/// Checks the duplicates in a log, each given as the offsets of its copies. If the client resent
/// them as new records, returns the batches that contain them.
///
/// When a broker rejects a batch as out of sequence, librdkafka bumps the producer epoch and
/// resends all unacknowledged records in every partition (confluentinc/librdkafka#4953). Records
/// that a killed leader had already written are then duplicated. Brokers see them as new records,
/// so these duplicates are allowed, and no others are.
///
/// # Errors
/// Returns the batches that show a broker bug.
pub fn find_resends(
    log: &[BatchHeader],
    duplicates: &[Vec<Offset>],
) -> Result<Vec<Vec<BatchHeader>>, Vec<BatchHeader>> {
    if let Some(batches) = wrongly_accepted(log) {
        return Err(batches);
    }
    let holder = |copy: &Offset| log[log.partition_point(|batch| batch.last_offset() < *copy)];
    let mut found: Vec<Vec<BatchHeader>> =
        duplicates.iter().map(|copies| copies.iter().map(holder).collect()).collect();
    // Adjacent records are usually in the same batches.
    found.dedup();
    let are_new = |copies: &Vec<BatchHeader>| {
        let mut epochs = BTreeSet::new();
        copies.iter().all(|batch| epochs.insert((batch.producer_id, batch.producer_epoch)))
    };
    match found.iter().position(|copies| !are_new(copies)) {
        Some(at) => Err(found.swap_remove(at)),
        None => Ok(found),
    }
}

/// Builds a log of two-record batches from producer IDs, epochs and base sequences.
fn log(batches: &[(i64, i16, i32)]) -> Vec<BatchHeader> {
    let header = |(base, (id, epoch, sequence)): (i64, &(i64, i16, i32))| {
        let mut batch = Builder::new()
            .producer(ProducerId(*id), ProducerEpoch(*epoch), *sequence)
            .at(Offset(base), LeaderEpoch(0));
        batch.append(Timestamp(0), None, Some(b"1"));
        batch.append(Timestamp(0), None, Some(b"2"));
        verify(&batch.build()).expect("a whole batch")
    };
    (0..).step_by(2).zip(batches).map(header).collect()
}

#[test]
fn a_client_may_send_again_under_a_new_epoch_or_id() {
    for again in [(7, 1, 0), (8, 0, 0)] {
        let log = log(&[(7, 0, 0), (7, 0, 2), again]);
        let duplicates = [vec![Offset(2), Offset(4)], vec![Offset(3), Offset(5)]];
        assert_eq!(find_resends(&log, &duplicates), Ok(vec![vec![log[1], log[2]]]));
    }
}

#[test]
fn a_broker_must_reject_duplicates_and_sequence_gaps() {
    for again in [(7, 1, 2), (7, 1, 0), (7, 1, 4), (7, 1, 5), (7, 0, 0), (7, 2, 2)] {
        let log = log(&[(7, 1, 0), (7, 1, 2), again]);
        let duplicates = [vec![Offset(2), Offset(4)]];
        assert_eq!(find_resends(&log, &duplicates), Err(log[1..].to_vec()), "{again:?}");
    }
}
