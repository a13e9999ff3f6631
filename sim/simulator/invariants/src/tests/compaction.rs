//! Tests R12, and that compaction and deletion do not count as loss.

use std::ops::Range;

use seedlog::record::{RecordView, Records, rebuild};

use super::*;

/// Returns single-record batches from offset 0, each with a key and an optional value.
fn keyed(records: &[(&str, Option<&str>)]) -> Vec<Bytes> {
    let batch = |(base, (key, value)): (i64, &(&str, Option<&str>))| {
        let mut builder = Builder::new()
            .producer(ProducerId(9), ProducerEpoch(0), i32::try_from(base).unwrap())
            .at(Offset(base), LeaderEpoch(0));
        builder.append(Timestamp(1), Some(key.as_bytes()), value.map(str::as_bytes));
        builder.build()
    };
    (0..).zip(records).map(batch).collect()
}

/// Returns a compacted batch with all its records or none, and its tombstone deletion time.
fn left(batch: &Bytes, all: bool, horizon: Option<i64>) -> Bytes {
    let header = BatchHeader::parse(batch).unwrap();
    let records: Vec<RecordView<'_>> = Records::new(batch).unwrap().map(Result::unwrap).collect();
    rebuild(&header, if all { &records } else { &[] }, horizon.map(Timestamp))
}

impl Script {
    fn compacts(&mut self, node: NodeId, range: Range<i64>, batches: &[Bytes]) {
        let from = Offset(range.start);
        let to = Offset(range.end);
        self.effect(node, Effect::Rewrite { log: DATA, from, to, batches: batches.into() });
    }
}

const OLD_AND_NEW: [(&str, Option<&str>); 4] =
    [("a", Some("1")), ("b", Some("1")), ("a", Some("2")), ("c", Some("1"))];

#[test]
fn compaction_is_not_a_loss() {
    let batches = keyed(&OLD_AND_NEW);
    let mut t = Script::holding(&batches);
    t.compacts(B1, 0..3, &batches[1..3]);
    assert_eq!(t.checkers.count(Check::Compaction).checked, 1);
    // A joining replica copies the compacted log. The other replica compacts its own to the same
    // result.
    for (base, batch) in (1..).zip(&batches[1..]) {
        t.append(&[B3], base, batch);
    }
    t.watermark(B3, 0, 4, false);
    t.change(isr(&[B1, B2, B3]));
    t.compacts(B2, 0..3, &[left(&batches[0], false, None), batches[1].clone(), batches[2].clone()]);
    t.change(PartitionChange { leader: Some(B3), ..isr(&[B3, B2]) });
    t.leads(B3, 1);
    t.restarts(B1, &disk_with(&batches[1..]));
    t.note(B1, Event::Registered { epoch: epoch_of(B1) });
    t.change(isr(&[B1, B2, B3]));
    t.expect_nothing();
}

#[test]
fn r8_a_log_still_ends_in_a_gap_after_a_clean_shutdown_only() {
    for is_clean in [true, false] {
        let batches = keyed(&[("b", Some("1")), ("a", Some("1")), ("a", Some("2"))]);
        let mut t = Script::holding(&batches);
        t.change(isr(&[B1]));
        t.compacts(B2, 0..3, &[batches[0].clone(), batches[2].clone()]);
        t.effect(B2, Effect::Truncate { log: DATA, to: Offset(2) });
        let marker = is_clean.then(|| (FileKey::CleanShutdown, Bytes::new()));
        let files = marker.into_iter().collect();
        t.restarts(B2, &Survived { files, ..disk_with(&batches[..1]) });
        t.watermark(B2, 0, 2, false);
        assert_eq!(t.codes().contains(&"R8"), !is_clean);
    }
}

#[test]
fn r8_high_watermark_may_be_in_the_leading_gap_but_not_below() {
    for (watermark, expected) in [(1, &[][..]), (0, &["R8"])] {
        let batches = keyed(&[("b", Some("1")), ("a", Some("1")), ("a", Some("2"))]);
        let mut t = Script::holding(&batches);
        t.compacts(B2, 0..3, &[batches[0].clone(), batches[2].clone()]);
        t.begins(B2, 1);
        t.effect(B2, Effect::Trim { log: DATA, to: Offset(2) });
        t.watermark(B2, 0, watermark, false);
        assert_eq!(t.codes(), expected, "{watermark}");
    }
}

#[test]
fn a_record_that_was_never_committed_is_not_compacted_away() {
    let batches = keyed(&OLD_AND_NEW);
    let mut t = Script::holding(&batches);
    t.compacts(B1, 0..3, &batches[1..3]);
    let gone = [0, 1, 2, 3, 4].map(|offset| t.checkers.is_compacted(P0, Offset(offset)));
    assert_eq!(gone, [true, false, false, false, false]);
}

#[test]
fn a_log_may_start_after_fully_compacted_batches() {
    for (start, codes) in [(1, &[][..]), (2, &["R8"])] {
        let batches = keyed(&OLD_AND_NEW);
        let mut t = Script::holding(&batches);
        t.compacts(B1, 0..3, &batches[1..3]);
        t.reset_log(B3, start);
        t.watermark(B3, 0, start, false);
        assert_eq!(t.codes(), codes, "{start}");
    }
}

#[test]
fn uncompacted_records_are_still_required() {
    let batches = keyed(&OLD_AND_NEW);
    let mut t = Script::holding(&batches);
    t.compacts(B1, 0..3, &batches[1..3]);
    t.append(&[B3], 2, &batches[2]);
    t.append(&[B3], 3, &batches[3]);
    t.change(isr(&[B1, B2, B3]));
    assert_eq!(t.codes(), ["R4"], "the only record with key b is not superseded");
}

#[test]
fn r12_cleaner_removes_a_required_record() {
    let batches = keyed(&OLD_AND_NEW);
    let renamed = keyed(&[("z", Some("1"))]);
    let table: [(&[Bytes], Range<i64>, &str); 5] = [
        (&batches[..2], 0..3, "newest record of key \"a\""),
        (&batches[2..3], 0..3, "newest record of key \"b\""),
        (&[], 0..4, "last batch"),
        (&renamed, 0..1, "changes offset 0"),
        (&batches[..2], 0..1, "was not there"),
    ];
    for (kept, range, message) in table {
        let mut t = Script::holding(&batches);
        t.compacts(B1, range, kept);
        t.expect("R12");
        let detail = &t.checkers.violations()[0].detail;
        assert!(detail.contains(message), "{message}: {detail}");
    }
}

#[test]
fn r12_the_superseding_record_must_be_committed() {
    let batches = keyed(&OLD_AND_NEW);
    let mut t = Script::new();
    t.append(&[B1, B2, B3], 0, &batches[0]);
    t.append(&[B1, B2, B3], 1, &batches[1]);
    t.append(&[B1], 2, &batches[2]);
    t.watermark(B1, 0, 2, true);
    t.compacts(B1, 0..2, &batches[1..2]);
    assert_eq!(t.codes(), ["R12"]);
}

#[test]
fn r12_transaction_deleted_from_all_replicas_may_have_been_aborted() {
    for (deleted, is_transactional, is_required) in
        [(2, true, true), (3, false, true), (3, true, false)]
    {
        let batches = keyed(&OLD_AND_NEW);
        let mut t = Script::holding(&batches);
        for (base, batch) in (0..).zip(&batches) {
            t.append(&[B3], base, batch);
        }
        for node in [B1, B2, B3] {
            t.begins(node, deleted);
            t.effect(node, Effect::Trim { log: DATA, to: Offset(deleted) });
        }
        let mut chunks = batches.clone();
        if is_transactional {
            let builder = Builder::new().producer(ProducerId(9), ProducerEpoch(0), 2);
            let mut builder = builder.transactional().at(Offset(2), LeaderEpoch(0));
            builder.append(Timestamp(1), Some(b"a"), Some(b"2"));
            chunks[2] = builder.build();
        }
        t.restarts(B2, &disk_with(&chunks));
        t.compacts(B2, 0..3, &batches[..2]);
        assert_eq!(t.codes().contains(&"R12"), is_required, "{deleted} {is_transactional}");
    }
}

#[test]
fn r12_tombstone_is_kept_until_it_expires() {
    let batches = keyed(&[("a", Some("1")), ("a", None), ("b", Some("1"))]);
    let marked = left(&batches[1], true, Some(10));
    for (watermarks, wait, codes) in
        [(true, 86_400, &[][..]), (true, 10, &["R12"]), (false, 86_400, &["R12"])]
    {
        let mut t = Script::holding(&batches);
        if watermarks {
            t.compacts(B1, 0..2, std::slice::from_ref(&marked));
            t.expect_nothing();
        }
        t.checkers.at(Instant::ZERO + Duration::from_secs(wait), 9);
        t.compacts(B1, 0..2, &[]);
        assert_eq!(t.codes(), codes, "{watermarks} {wait}");
    }
}

#[test]
fn a_replica_that_restarts_at_the_end_of_a_deleted_log_is_complete() {
    let mut t = Script::holding(&single_batches(3));
    t.begins(B1, 3);
    // The replica has nothing to truncate.
    t.begins(B3, 3);
    t.watermark(B3, 0, 3, false);
    t.change(isr(&[B1, B2, B3]));
    t.change(PartitionChange { leader: Some(B3), ..isr(&[B3]) });
    t.leads(B3, 1);
    t.expect_nothing();
}

#[test]
fn a_partially_deleted_batch_is_present_or_reported_missing() {
    for (has, codes) in [(true, &[][..]), (false, &["R4"])] {
        let mut t = Script::new();
        let whole = batch(0, 0, &records(1, 3));
        t.append(&[B1, B2], 0, &whole);
        t.change(isr(&[B1, B2]));
        t.watermark(B1, 0, 3, true);
        t.begins(B1, 1);
        t.reset_log(B3, 1);
        if has {
            t.append(&[B3], 0, &whole);
        }
        t.change(isr(&[B1, B2, B3]));
        assert_eq!(t.codes(), codes, "{has}");
    }
}

#[test]
fn nothing_is_lost_where_everything_is_deleted() {
    for (deleted, codes) in [(3, &[][..]), (2, &["R11"])] {
        let mut t = Script::holding(&single_batches(3));
        for node in [B1, B2] {
            t.begins(node, deleted);
        }
        // No disk failed. Both replicas are removed.
        for node in [B1, B2] {
            t.effect(node, Effect::Remove { log: DATA });
        }
        let found: Vec<_> = t.codes().into_iter().filter(|code| *code == "R11").collect();
        assert_eq!(found, codes, "{deleted}");
    }
}

#[test]
fn deleted_records_may_differ() {
    let mut t = Script::new();
    let ids = records(1, 3);
    t.append(&[B1, B2], 0, &batch(0, 1, &ids[..1]));
    t.append(&[B1, B2], 1, &batch(1, 1, &ids[1..]));
    t.change(isr(&[B1, B2]));
    t.watermark(B1, 0, 3, true);
    // The follower is in an earlier epoch, whose end offset the leader no longer has.
    t.append(&[B3], 0, &batch(0, 0, &records(8, 1)));
    t.begins(B1, 1);
    t.append(&[B3], 1, &batch(1, 1, &ids[1..]));
    t.watermark(B3, 1, 3, false);
    t.expect_nothing();
}

#[test]
fn a_second_copy_that_a_follower_has_compacted_away_can_be_read_from_the_leader() {
    let twice = records(1, 1)[0];
    let other = records(2, 1)[0];
    for (read, expected) in [(twice, &[][..]), (other, &["J1"])] {
        let mut t = Script::new();
        t.checkers.settings.guarantees.no_duplicates = false;
        t.holds(&[
            batch(0, 0, &[twice]),
            batch_of(1, 0, 1, 0, &[twice]),
            batch_of(2, 0, 1, 1, &[other]),
        ]);
        t.compacts(B2, 0..2, &[]);
        t.poll(1, read);
        assert_eq!(t.codes(), expected);
    }
}
