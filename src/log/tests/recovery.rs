//! Recovery turns the valid data that survived a crash into a working log.

use super::*;

/// Returns a log with three epochs, a producer and a trimmed start, its disk, and earlier states of
/// the disk.
fn sample(defects: Defects) -> (Log, Disk, Vec<Disk>) {
    let mut disk = Disk::default();
    let mut older = Vec::new();
    let mut out = Effects::new();
    let config = LogConfig { defects, ..config(&[("segment.records", "3")]) };
    let mut log = Log::create(ID, Arc::new(LogName::Metadata), config, &mut out);
    for sequence in 0..12 {
        let batch = sent(0, sequence, 1);
        log.append_as_leader(now(0), LeaderEpoch(sequence / 5), &batch, &mut out).unwrap();
        if sequence == 8 {
            log.trim(Offset(4), &mut out);
        }
        disk.apply(&mut out);
        older.push(disk.clone());
    }
    (log, disk, older)
}

fn flip_bits(data: &mut Bytes, index: usize, mask: u8) {
    let mut bytes = data.to_vec();
    bytes[index] ^= mask;
    *data = bytes.into();
}

fn assert_same(recovered: &Log, live: &Log) {
    assert_eq!(recovered.end_point(), live.end_point());
    assert_eq!(recovered.epochs(), live.epochs());
    assert_eq!(recovered.producers(), live.producers());
}

#[test]
fn a_crash_of_the_process_loses_nothing() {
    let (live, disk, _) = sample(Defects::NONE);
    let mut out = Effects::new();
    let recovered = disk.recover(live.config().clone(), &mut out);
    assert_same(&recovered, &live);
    assert_eq!(recovered.start_offset(), Offset(4));
    assert_eq!(out.as_slice(), [Effect::Flush { log: ID, upto: point(2, 12) }]);
}

#[test]
fn checkpoints_may_be_missing_old_or_damaged() {
    let (live, disk, older) = sample(Defects::NONE);
    let without: Vec<Disk> = (0..disk.files.len())
        .map(|index| {
            let mut disk = disk.clone();
            disk.files.remove(index);
            disk
        })
        .collect();
    let damaged = (0..disk.files.len()).flat_map(|index| {
        [0, 1, 5, 9].map(|byte| {
            let mut disk = disk.clone();
            flip_bits(&mut disk.files[index].1, byte, 1);
            disk
        })
    });
    let older = older.iter().map(|old| Disk { files: old.files.clone(), ..disk.clone() });
    for disk in without.into_iter().chain(damaged).chain(older) {
        let recovered = disk.recover(live.config().clone(), &mut Effects::new());
        assert_same(&recovered, &live);
        // A lost log start falls back to the first batch that is still there.
        let first = base(&disk.batches[0]);
        assert!([first, Offset(4)].contains(&recovered.start_offset()));
    }
}

#[test]
fn trusting_a_stale_checkpoint_restores_the_wrong_state() {
    if !cfg!(feature = "defects") {
        return;
    }
    let defects = Defects::NONE.with(Defect::CheckpointNotFsynced);
    let (live, mut disk, _) = sample(defects);
    let recovered = disk.recover(live.config().clone(), &mut Effects::new());
    assert_eq!(live.last_epoch(), LeaderEpoch(2));
    assert_eq!(recovered.last_epoch(), LeaderEpoch(1), "the file is from before epoch 2");
    assert_ne!(recovered.producers(), live.producers());
    disk.files.clear();
    let recovered = disk.recover(live.config().clone(), &mut Effects::new());
    assert_eq!(recovered.last_epoch(), LeaderEpoch::NONE);
    assert!(recovered.producers().is_empty());
}

/// Recovers with the last batch cut to `kept` bytes.
fn torn(defects: Defects, kept: usize) -> (Log, Effects) {
    let (live, mut disk, _) = sample(defects);
    let last = disk.batches.last_mut().unwrap();
    *last = last.slice(..kept);
    let mut out = Effects::new();
    (disk.recover(live.config().clone(), &mut out), out)
}

#[test]
fn a_torn_tail_is_cut_off() {
    for kept in 1..sent(0, 0, 1).len() {
        let (log, out) = torn(Defects::NONE, kept);
        assert_eq!(log.end_point(), point(2, 11));
        assert_eq!(log.producers().get(ProducerId(1)).unwrap().batches().len(), 5);
        assert_eq!(
            out.as_slice(),
            [
                Effect::Truncate { log: ID, to: Offset(11) },
                Effect::Note(Event::Sometimes(CoveragePoint::TornTailCut)),
                Effect::Flush { log: ID, upto: point(2, 11) }
            ]
        );
    }
    if cfg!(feature = "defects") {
        let defects = Defects::NONE.with(Defect::TornTailNoCrc);
        assert_eq!(torn(defects, 64).0.end_point(), point(2, 12), "the torn batch is accepted");
        assert_eq!(torn(defects, 60).0.end_point(), point(2, 11), "the header is incomplete");
    }
}

#[test]
fn a_flipped_bit_ends_the_log_before_it() {
    let (live, disk, _) = sample(Defects::NONE);
    let size = disk.batches[0].len();
    // The CRC does not cover the base offset and epoch. A wrong base offset is still detected.
    for byte in (0..12).chain(16..size) {
        for chunked in [false, true] {
            let mut disk = disk.clone();
            flip_bits(&mut disk.batches[3], byte, 0x10);
            let end = base(&disk.batches[2]).next();
            if chunked {
                disk.batches = vec![disk.batches.concat().into()];
            }
            let mut out = Effects::new();
            let log = disk.recover(live.config().clone(), &mut out);
            assert_eq!(log.end_offset(), end, "byte {byte}");
            assert_eq!(out.as_slice()[0], Effect::Truncate { log: ID, to: end });
        }
    }
}

#[test]
fn a_first_batch_at_the_wrong_offset_does_not_move_the_log() {
    let (live, mut disk, _) = sample(Defects::NONE);
    flip_bits(&mut disk.batches[0], 2, 1);
    let log = disk.recover(live.config().clone(), &mut Effects::new());
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(4), Offset(4)));
}

#[test]
fn gaps_of_a_compaction_survive_a_change_of_policy() {
    let mut disk = Disk::default();
    let at = |base| stamp(&data(1, 5), Offset(base), LeaderEpoch(0));
    disk.batches = vec![at(3), at(4), at(9), at(12)];
    for chunked in [false, true] {
        if chunked {
            disk.batches = vec![disk.batches.concat().into()];
        }
        for policy in ["compact", "delete"] {
            let mut out = Effects::new();
            let log = disk.recover(config(&[("cleanup.policy", policy)]), &mut out);
            assert_eq!((log.batch_count(), log.end_offset()), (4, Offset(13)), "{policy}");
            assert!(!out.as_slice().iter().any(|effect| matches!(effect, Effect::Truncate { .. })));
        }
    }
}

/// Returns a checkpointed log and its disk. If `clean`, the disk has the clean shutdown marker.
fn shut_down(clean: bool) -> (Log, Disk) {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = new(config(&[]));
    for sequence in 0..4 {
        log.append_as_leader(now(0), LeaderEpoch(1), &sent(0, 2 * sequence, 2), &mut out).unwrap();
    }
    log.checkpoint(&mut out);
    disk.apply(&mut out);
    if clean {
        disk.files.push((FileKey::CleanShutdown, Bytes::from_static(b"5")));
        disk.files.sort_by_key(|(key, _)| *key);
    }
    (log, disk)
}

#[test]
fn corruption_after_a_clean_shutdown_is_not_truncated() {
    for corrupted in 0..4 {
        for byte in 16..sent(0, 0, 2).len() {
            for clean in [false, true] {
                let (live, mut disk) = shut_down(clean);
                flip_bits(&mut disk.batches[corrupted], byte, 0x10);
                let log = disk.recover_partition(live.config().clone(), &mut Effects::new());
                let kept = if clean { 8 } else { i64::try_from(corrupted).unwrap() * 2 };
                assert_eq!(log.end_offset(), Offset(kept), "byte {byte} of batch {corrupted}");
                if clean {
                    assert_eq!(log.producers(), live.producers(), "the snapshot has the producers");
                }
            }
        }
    }
}

#[test]
fn a_clean_shutdown_does_not_cover_later_batches() {
    let (live, mut disk) = shut_down(true);
    let mut torn = stamp(&data(1, 5), Offset(8), LeaderEpoch(1)).to_vec();
    *torn.last_mut().unwrap() ^= 1;
    disk.batches.push(torn.into());
    let log = disk.recover_partition(live.config().clone(), &mut Effects::new());
    assert_eq!(log.end_offset(), Offset(8));
}

#[test]
fn a_start_offset_beyond_the_end_resets_the_log() {
    let (live, mut disk, older) = sample(Defects::NONE);
    disk.batches.clone_from(&older[2].batches);
    let mut out = Effects::new();
    let log = disk.recover(live.config().clone(), &mut out);
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(4), Offset(4)));
    assert_eq!(log.last_epoch(), LeaderEpoch::NONE);
    assert_eq!(out.as_slice().last(), Some(&Effect::Truncate { log: ID, to: Offset(0) }));
}

#[test]
fn producers_of_removed_batches_come_from_the_snapshot() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = new(config(&[]));
    log.append_as_leader(now(0), LeaderEpoch(0), &sent(0, 0, 1), &mut out).unwrap();
    for _ in 0..3 {
        log.append_as_leader(now(0), LeaderEpoch(0), &data(1, 5), &mut out).unwrap();
    }
    log.trim(Offset(2), &mut out);
    disk.apply(&mut out);
    assert_eq!(disk.batches.len(), 2);
    let mut recovered = disk.recover(config(&[]), &mut out);
    assert_eq!(lead(&mut recovered, 1, &sent(0, 0, 1)), Ok((0, true)));
    recovered.truncate(Offset(3), &mut out);
    assert_eq!(
        lead(&mut recovered, 1, &sent(0, 0, 1)),
        Ok((0, true)),
        "the producer state survives a truncation"
    );
    disk.files.clear();
    let mut no_snapshot = disk.recover(config(&[]), &mut out);
    assert_eq!(lead(&mut no_snapshot, 1, &sent(0, 0, 1)), Ok((4, false)));
}

/// Returns a log with one batch of an open transaction, and its disk with a matching snapshot.
fn in_a_transaction() -> (Log, Disk) {
    let mut log = new(config(&[]));
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut builder = Builder::new().producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
    builder.append(Timestamp(5), Some(b"k"), Some(b"v"));
    log.append_as_leader(now(0), LeaderEpoch(0), &builder.build(), &mut out).unwrap();
    log.checkpoint(&mut out);
    disk.apply(&mut out);
    (log, disk)
}

#[test]
fn a_transaction_lost_in_a_power_loss_does_not_reappear_after_a_trim() {
    let (_, mut disk) = in_a_transaction();
    let mut out = Effects::new();
    disk.batches.clear();
    let mut log = disk.recover(config(&[]), &mut out);
    for _ in 0..2 {
        log.append_as_leader(now(0), LeaderEpoch(1), &data(1, 5), &mut out).unwrap();
    }
    log.trim(Offset(1), &mut out);
    disk.apply(&mut out);
    assert_eq!(disk.recover(config(&[]), &mut out).last_stable_offset(Offset(2)), Offset(2));
}

#[test]
fn a_snapshot_from_before_the_first_batch_keeps_no_transaction_open() {
    let (mut log, mut disk) = in_a_transaction();
    let mut out = Effects::new();
    let marker = crate::record::marker(ProducerId(1), ProducerEpoch(0), true, 0, Timestamp(5));
    for batch in [marker, data(1, 5)] {
        log.append_own(LeaderEpoch(0), &batch, &mut out).unwrap();
    }
    log.trim(Offset(2), &mut out);
    let files = disk.files.clone();
    disk.apply(&mut out);
    disk.files = files;
    assert_eq!(disk.recover(config(&[]), &mut out).last_stable_offset(Offset(3)), Offset(3));
}

#[test]
fn a_snapshot_beyond_the_end_does_not_count_when_the_log_has_grown_again() {
    let at = |batch: Bytes, base| stamp(&batch, Offset(base), LeaderEpoch(0));
    // The snapshot is of a log that ended in a gap, where compaction had removed a batch.
    let files = vec![(FileKey::Producers(ID), Producers::default().encode(point(0, 2)))];
    let mut disk = Disk { batches: vec![at(data(1, 5), 0)], files };
    let mut out = Effects::new();
    disk.recover(config(&[]), &mut out);
    disk.apply(&mut out);
    disk.batches.push(at(sent(0, 0, 1), 1));
    let log = disk.recover(config(&[]), &mut out);
    assert!(log.producers().get(ProducerId(1)).is_some());
}

#[test]
fn a_trim_that_did_not_reach_the_disk_is_made_again() {
    let (live, disk, older) = sample(Defects::NONE);
    let mut stale = older[7].clone();
    stale.batches.extend_from_slice(&disk.batches[4..]);
    stale.files = disk.files;
    let mut out = Effects::new();
    let log = stale.recover(live.config().clone(), &mut out);
    assert_eq!((log.start_offset(), log.end_offset()), (Offset(4), Offset(12)));
    assert_eq!(log.batches().next().map(|batch| batch.base), Some(Offset(4)));
    assert_eq!(out.as_slice()[1], Effect::Trim { log: ID, to: Offset(4) });
}

#[test]
fn a_log_whose_disk_failed_rejects_appends() {
    for defect in [None, Some(Defect::AppendAfterIoError)] {
        if defect.is_some() && !cfg!(feature = "defects") {
            continue;
        }
        let defects = defect.into_iter().fold(Defects::NONE, Defects::with);
        let mut log = new(LogConfig { defects, ..LogConfig::default() });
        log.lost();
        assert_eq!(log.is_lost(), defect.is_none());
        let appended = lead(&mut log, 0, &data(1, 5));
        let copied = stamp(&data(1, 5), log.end_offset(), LeaderEpoch(0));
        let copied = log.append_as_follower(now(0), &[copied], &mut Effects::new());
        if defect.is_none() {
            assert_eq!(appended, Err(ErrorCode::KafkaStorageError));
            assert_eq!(copied, Err(crate::record::BatchError::Storage));
        } else {
            assert_eq!(appended, Ok((0, false)));
            assert!(copied.is_ok());
        }
    }
}

/// A broker waits for its logs to be durable before it stops.
#[test]
fn a_log_that_comes_back_without_a_batch_is_durable() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    new(config(&[])).reset(Offset(8), &mut out);
    disk.apply(&mut out);
    let recovered = disk.recover(config(&[]), &mut out);
    assert_eq!(recovered.end_offset(), Offset(8));
    assert_eq!(recovered.flushed_offset(), Offset(8));
}

#[test]
fn no_epoch_begins_within_a_batch_that_a_power_loss_has_brought_back() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = new(config(&[]));
    disk.append(&mut log, &[data(3, 5)]);
    let before = disk.batches.clone();
    log.truncate(Offset::ZERO, &mut out);
    log.append_as_leader(now(0), LeaderEpoch(0), &data(1, 5), &mut out).unwrap();
    log.append_as_leader(now(0), LeaderEpoch(4), &data(1, 5), &mut out).unwrap();
    disk.apply(&mut out);
    disk.batches = before;
    assert_eq!(disk.recover(config(&[]), &mut out).end_point(), point(0, 3));
}

#[test]
fn a_deleted_batch_does_not_hide_the_earlier_epoch_of_the_next() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = new(config(&[]));
    log.append_as_leader(now(0), LeaderEpoch(2), &data(1, 5), &mut out).unwrap();
    let is_epochs = |(key, _): &(FileKey, _)| matches!(key, FileKey::LeaderEpochs(_));
    disk.apply(&mut out);
    let old = disk.files.iter().find(|file| is_epochs(file)).unwrap().clone();
    log.trim(Offset(1), &mut out);
    log.truncate(Offset(1), &mut out);
    let older = stamp(&data(1, 5), Offset(1), LeaderEpoch(0));
    log.append_as_follower(now(0), &[older], &mut out).unwrap();
    disk.apply(&mut out);
    assert_eq!(disk.recover(config(&[]), &mut Effects::new()).end_point(), point(0, 2));
    // The same holds if the checkpoint still has the deleted epoch (`swarm`, seed 12509837, with
    // conformance checks).
    *disk.files.iter_mut().find(|file| is_epochs(file)).unwrap() = old;
    assert_eq!(disk.recover(config(&[]), &mut out).end_point(), point(0, 2));
}

#[test]
fn a_log_ends_before_an_earlier_epoch_if_a_deletion_was_undone() {
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let mut log = new(config(&[]));
    log.append_as_leader(now(0), LeaderEpoch(0), &data(1, 5), &mut out).unwrap();
    log.append_as_leader(now(0), LeaderEpoch(2), &data(1, 5), &mut out).unwrap();
    disk.apply(&mut out);
    let files = disk.files.clone();
    let first = disk.batches[0].clone();
    log.trim(Offset(2), &mut out);
    log.truncate(Offset(2), &mut out);
    let older = stamp(&data(1, 5), Offset(2), LeaderEpoch(0));
    log.append_as_follower(now(0), &[older], &mut out).unwrap();
    disk.apply(&mut out);
    disk.batches.insert(0, first);
    let headers = disk.batches.iter().flat_map(|batch| essence(batch).unwrap()).copied().collect();
    let files = Survived { files, logs: vec![] };
    // A driver supplies either the batches or only their headers.
    for (headers, chunks) in [(Bytes::new(), disk.batches), (headers, vec![])] {
        let disk = SurvivedLog { log: ID, name: Arc::clone(log.name()), headers, chunks };
        let mut out = Effects::new();
        let log = Log::recover(ID, &disk, &files, config(&[]), now(0), &mut out);
        assert_eq!((log.start_offset(), log.end_point()), (Offset(0), point(0, 1)));
        assert_eq!(out.as_slice()[0], Effect::Truncate { log: ID, to: Offset(1) });
    }
}

#[test]
fn a_crash_leaves_no_batch_with_a_damaged_epoch_among_others() {
    for (clean, at, epoch, end) in
        [(false, 2, 0, 2), (false, 2, 65_537, 4), (false, 0, 65_537, 0), (true, 2, 0, 8)]
    {
        let (live, mut disk) = shut_down(clean);
        let base = Offset(i64::try_from(at).unwrap() * 2);
        disk.batches[at] = stamp(&disk.batches[at], base, LeaderEpoch(epoch));
        let log = disk.recover_partition(live.config().clone(), &mut Effects::new());
        assert_eq!((log.start_offset(), log.end_offset()), (Offset(0), Offset(end)));
    }
}

#[test]
fn a_reset_keeps_its_producers_though_a_power_loss_brings_the_old_batches_back() {
    let mut leader = new(config(&[]));
    lead(&mut leader, 1, &sent(1, 0, 2)).unwrap();
    // The old batches end before, at or after the new start.
    for old in 1..=3 {
        let mut log = new(config(&[]));
        let mut disk = Disk::default();
        let mut out = Effects::new();
        for sequence in 0..old {
            let batch = if sequence < 2 { sent(0, sequence, 1) } else { data(1, 5) };
            log.append_as_leader(now(0), LeaderEpoch(0), &batch, &mut out).unwrap();
        }
        disk.apply(&mut out);
        let before = disk.batches.clone();
        log.reset_with(Offset(2), leader.producers().clone(), &mut out);
        disk.apply(&mut out);
        disk.batches = before;
        let mut recovered = disk.recover(config(&[]), &mut out);
        assert_eq!(recovered.producers(), leader.producers(), "{old}");
        recovered.truncate(Offset(2), &mut out);
        assert_eq!((recovered.producers(), recovered.batch_count()), (leader.producers(), 0));
    }
}

#[test]
fn a_reset_is_done_again_if_an_old_batch_comes_back_that_reaches_over_the_start() {
    let mut leader = new(config(&[]));
    let mut log = new(config(&[]));
    lead(&mut leader, 1, &sent(1, 0, 2)).unwrap();
    let mut disk = Disk::default();
    let mut out = Effects::new();
    disk.append(&mut log, &[data(1, 5), data(2, 5)]);
    let before = disk.batches.clone();
    log.reset_with(Offset(2), leader.producers().clone(), &mut out);
    disk.apply(&mut out);
    disk.batches = before;
    let recovered = disk.recover(config(&[]), &mut out);
    assert_eq!((recovered.batch_count(), recovered.end_offset()), (0, Offset(2)));
    assert_eq!(recovered.producers(), leader.producers());
}

#[test]
fn a_log_that_lost_all_batches_after_its_start_keeps_earlier_producers() {
    let mut log = new(config(&[]));
    let mut disk = Disk::default();
    let mut out = Effects::new();
    disk.append(&mut log, &[data(1, 5), sent(0, 0, 1), sent(0, 1, 1)]);
    let flushed = disk.batches[..1].to_vec();
    log.trim(Offset(2), &mut out);
    disk.apply(&mut out);
    disk.batches = flushed;
    let mut recovered = disk.recover(config(&[]), &mut out);
    assert_eq!(lead(&mut recovered, 1, &sent(0, 0, 1)), Ok((1, true)));
    assert_eq!(lead(&mut recovered, 1, &sent(0, 1, 1)), Ok((2, false)));
}

#[test]
fn batches_restored_by_a_power_loss_are_detected_by_their_epoch() {
    let mut log = new(config(&[]));
    let mut disk = Disk::default();
    let mut out = Effects::new();
    let at = |base, epoch| stamp(&data(1, 5), Offset(base), LeaderEpoch(epoch));
    log.append_as_follower(now(0), &[at(0, 0), at(1, 2), at(2, 2)], &mut out).unwrap();
    disk.apply(&mut out);
    let before = disk.batches.clone();
    log.truncate(Offset(1), &mut out);
    log.append_as_follower(now(0), &[at(1, 3), at(2, 3)], &mut out).unwrap();
    disk.apply(&mut out);
    let files = Survived { files: disk.files.clone(), logs: vec![] };
    assert_eq!(disk.recover(config(&[]), &mut out).first_revived(&files), None);
    disk.batches = before;
    assert_eq!(disk.recover(config(&[]), &mut out).first_revived(&files), Some(Offset(1)));
}
