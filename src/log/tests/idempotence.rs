//! A producer's batches are appended once, in order and without gaps (KIP-98).

use super::*;
use crate::message::transaction::TransactionVersion;

/// Returns a log with these defects, whose sequence numbers wrap after 7.
fn log_with(defects: &[Defect]) -> Log {
    let defects = defects.iter().fold(Defects::NONE, |all, defect| all.with(*defect));
    new(LogConfig { sequence_max: 7, defects, ..LogConfig::default() })
}

fn with_history(defects: &[Defect], sequences: &[i32]) -> Log {
    let mut log = log_with(defects);
    for sequence in sequences {
        lead(&mut log, 0, &sent(3, *sequence, 1)).unwrap();
    }
    log
}

const OUT_OF_ORDER: Result<(i64, bool), ErrorCode> = Err(ErrorCode::OutOfOrderSequenceNumber);

#[test]
fn a_batch_is_appended_deduplicated_or_rejected() {
    // After sequences 0..6 at offsets 0..6.
    for (epoch, sequence, count, expected) in [
        (3, 6, 1, Ok((6, false))),
        (3, 5, 1, Ok((5, true))),
        (3, 1, 1, Ok((1, true))),
        (3, 0, 1, OUT_OF_ORDER), // out of the window of five
        (3, 4, 2, OUT_OF_ORDER), // not the batch that was sent
        (3, 7, 1, OUT_OF_ORDER),
        (2, 6, 1, Err(ErrorCode::InvalidProducerEpoch)),
        (2, 5, 1, Err(ErrorCode::InvalidProducerEpoch)),
        (4, 6, 1, OUT_OF_ORDER),
        (4, 0, 1, Ok((6, false))),
    ] {
        let mut log = with_history(&[], &[0, 1, 2, 3, 4, 5]);
        let found = lead(&mut log, 0, &sent(epoch, sequence, count));
        assert_eq!(found, expected, "epoch {epoch} sequence {sequence} x {count}");
    }
}

#[test]
fn an_unknown_producer_may_start_at_any_sequence() {
    assert_eq!(lead(&mut log_with(&[]), 0, &sent(3, 5, 1)), Ok((0, false)));
}

#[test]
fn sequences_wrap_to_zero() {
    let mut log = with_history(&[], &[6]);
    assert_eq!(lead(&mut log, 0, &sent(3, 7, 3)), Ok((1, false)), "7, 0, 1");
    assert_eq!(lead(&mut log, 0, &sent(3, 7, 3)), Ok((1, true)));
    assert_eq!(lead(&mut log, 0, &sent(3, 2, 1)), Ok((4, false)));
}

#[test]
fn each_defect_breaks_its_rule() {
    if !cfg!(feature = "defects") {
        return;
    }
    let retry = |defect, sequence| {
        let mut log = with_history(&[defect], &[0, 1, 2]);
        lead(&mut log, 0, &sent(3, sequence, 1))
    };
    assert_eq!(retry(Defect::DedupeReturnsOos, 2), OUT_OF_ORDER);
    assert_eq!(retry(Defect::DedupeWindowOne, 2), Ok((2, true)));
    assert_eq!(retry(Defect::DedupeWindowOne, 1), OUT_OF_ORDER);
    assert_eq!(retry(Defect::SeqGapAccepted, 5), Ok((3, false)));
    let mut log = with_history(&[Defect::SeqWrap], &[7]);
    assert_eq!(lead(&mut log, 0, &sent(3, 0, 1)), OUT_OF_ORDER);
    assert_eq!(lead(&mut log, 0, &sent(3, 8, 1)), Ok((1, false)));
}

#[test]
fn a_new_leader_deduplicates_batches_it_replicated() {
    for (defect, expected) in
        [(None, Ok((0, true))), (Some(Defect::ProducerStateNotReplicated), Ok((1, false)))]
    {
        if defect.is_some() && !cfg!(feature = "defects") {
            continue;
        }
        let mut follower = log_with(defect.as_slice());
        let batch = sent(3, 0, 1);
        let copied = stamp(&batch, Offset(0), LeaderEpoch(0));
        follower.append_as_follower(now(0), &[copied], &mut Effects::new()).unwrap();
        assert_eq!(lead(&mut follower, 1, &batch), expected, "{defect:?}");
    }
}

#[test]
fn a_truncated_batch_is_no_duplicate() {
    for (defect, expected) in
        [(None, Ok((2, false))), (Some(Defect::ProducerStateNotTruncated), Ok((2, true)))]
    {
        if defect.is_some() && !cfg!(feature = "defects") {
            continue;
        }
        let mut log = with_history(defect.as_slice(), &[0, 1, 2, 3]);
        log.truncate(Offset(2), &mut Effects::new());
        assert_eq!(lead(&mut log, 1, &sent(3, 2, 1)), expected, "{defect:?}");
        assert_eq!(
            lead(&mut log, 1, &sent(3, 0, 1)),
            Ok((0, true)),
            "remaining batches are still deduplicated"
        );
    }
}

#[test]
fn a_long_truncation_rewinds_to_a_mark() {
    let mut log = new(LogConfig::default());
    for sequence in 0..3000 {
        log.append_as_leader(now(0), LeaderEpoch(0), &sent(0, sequence, 1), &mut Effects::new())
            .unwrap();
    }
    assert_eq!(log.history.snapshots.len(), 2);
    log.truncate(Offset(1500), &mut Effects::new());
    assert_eq!(log.history.snapshots.len(), 1);
    assert_eq!(lead(&mut log, 1, &sent(0, 1495, 1)), Ok((1495, true)));
    assert_eq!(lead(&mut log, 1, &sent(0, 1500, 1)), Ok((1500, false)));
}

#[test]
fn idle_producers_expire() {
    let mut log = with_history(&[], &[0]);
    let expiration = crate::time::millis(log.config().producer_id_expiration);
    log.retain(now(expiration + 4), Offset(1), &mut Effects::new());
    assert!(!log.producers().is_empty());
    log.retain(now(expiration + 5), Offset(1), &mut Effects::new());
    assert!(log.producers().is_empty());
}

#[test]
fn a_producer_stays_fenced_after_a_restart_if_its_marker_was_trimmed() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = log_with(&[]);
    log.append_as_leader(now(0), LeaderEpoch(0), &transactional(0), &mut out).unwrap();
    let marker = Marker { version: TransactionVersion::V2, ..txn_marker(4, 0, false) };
    log.append_control(now(0), LeaderEpoch(0), marker, &mut out).unwrap();
    for _ in 0..3 {
        log.append_as_leader(now(0), LeaderEpoch(0), &data(1, 5), &mut out).unwrap();
    }
    log.trim(Offset(4), &mut out);
    log.checkpoint(&mut out);
    log.append_as_leader(now(0), LeaderEpoch(0), &data(1, 5), &mut out).unwrap();
    disk.apply(&mut out);
    let mut recovered = disk.recover(log.config().clone(), &mut out);
    let late = lead(&mut recovered, 1, &transactional(1));
    assert_eq!(late, Err(ErrorCode::InvalidProducerEpoch));
}

fn transactional(sequence: i32) -> Bytes {
    let producer = Builder::new().producer(ProducerId(1), ProducerEpoch(3), sequence);
    let mut builder = producer.transactional();
    builder.append(Timestamp(5), Some(b"k"), Some(b"v"));
    builder.build()
}

fn txn_marker(producer_epoch: i16, coordinator_epoch: i32, commit: bool) -> Marker {
    Marker {
        version: TransactionVersion::V1,
        producer_id: ProducerId(1),
        producer_epoch: ProducerEpoch(producer_epoch),
        coordinator_epoch,
        commit,
    }
}

fn end(log: &mut Log, coordinator_epoch: i32, commit: bool) -> Result<Appended, ErrorCode> {
    let marker = txn_marker(3, coordinator_epoch, commit);
    let (appended, _) = log.append_control(now(9), LeaderEpoch(0), marker, &mut Effects::new())?;
    Ok(appended)
}

#[test]
fn transactions_hold_back_the_last_stable_offset() {
    let mut log = log_with(&[]);
    lead(&mut log, 0, &data(1, 5)).unwrap();
    lead(&mut log, 0, &transactional(0)).unwrap();
    lead(&mut log, 0, &transactional(1)).unwrap();
    assert_eq!(log.last_stable_offset(Offset(3)), Offset(1));
    assert_eq!(lead(&mut log, 0, &sent(3, 2, 1)), Err(ErrorCode::InvalidTxnState));
    assert_eq!(end(&mut log, 4, false).unwrap().base, Offset(3));
    assert_eq!(log.last_stable_offset(Offset(3)), Offset(1), "the marker is not below the HW");
    assert_eq!(log.last_stable_offset(Offset(4)), Offset(4));
    log.high_watermark_moved(Offset(4));
    let aborted = Aborted { producer_id: ProducerId(1), first: Offset(1), last: Offset(3) };
    assert_eq!(log.aborted(Offset(0), Offset(4)).collect::<Vec<_>>(), [aborted]);
    assert_eq!(log.aborted(Offset(0), Offset(1)).count(), 0);
    assert_eq!(log.aborted(Offset(4), Offset(9)).count(), 0);
    assert_eq!(end(&mut log, 3, true), Err(ErrorCode::TransactionCoordinatorFenced));
    let both = txn_marker(2, 3, true);
    let both = log.append_control(now(9), LeaderEpoch(0), both, &mut Effects::new());
    assert_eq!(
        both.err(),
        Some(ErrorCode::InvalidProducerEpoch),
        "Kafka checks the producer epoch first"
    );
    lead(&mut log, 0, &transactional(2)).unwrap();
    end(&mut log, 4, true).unwrap();
    assert_eq!(log.aborted(Offset(0), Offset(9)).count(), 1);
    log.truncate(Offset(2), &mut Effects::new());
    log.check_all();
    assert_eq!(log.last_stable_offset(Offset(2)), Offset(1), "the transaction is open again");
    assert_eq!(log.aborted(Offset(0), Offset(9)).count(), 0);
}

#[test]
fn a_reset_log_drops_producer_state_of_batches_that_the_leader_replaced() {
    let mut log = log_with(&[]);
    let out = &mut Effects::new();
    log.append_as_leader(now(0), LeaderEpoch(0), &transactional(0), out).unwrap();
    log.reset_with(Offset(1), log.producers().clone(), out);
    let leaders = stamp(&data(2, 5), Offset(0), LeaderEpoch(1));
    log.append_as_follower(now(0), &[leaders], out).unwrap();
    assert!(log.producers().is_empty());
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(1), Offset(2)));
}

#[test]
fn a_truncation_below_the_first_batch_keeps_the_producers_of_deleted_ones() {
    // The first batch comes after a gap, or holds the log's start.
    for (base, count, cut) in [(5, 1, 4), (2, 3, 2)] {
        let mut log = with_history(&[], &[0]);
        let out = &mut Effects::new();
        log.reset_with(Offset(3), log.producers().clone(), out);
        let gone = (base > 3).then(|| stamp(&data(1, 5), Offset(3), LeaderEpoch(1)));
        let first = stamp(&data(count, 5), Offset(base), LeaderEpoch(1));
        let batches: Vec<Bytes> = gone.into_iter().chain([first]).collect();
        log.append_as_follower(now(0), &batches, out).unwrap();
        log.trim(Offset(4), out);
        assert_eq!(log.truncate(Offset(4), out), Offset(cut));
        assert_eq!(lead(&mut log, 2, &sent(3, 0, 1)), Ok((0, true)), "{base}");
    }
}
