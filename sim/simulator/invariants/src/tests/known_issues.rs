//! Tests that known Kafka issues are recognized by their exact steps, and that similar histories
//! are violations.

use seedlog::event::TransactionState;
use seedlog::message::commit::{CommittedPartition, Committer, TxnOffsetCommitRequest};
use seedlog::message::transaction::{AddOffsetsToTxnRequest, EndTxnRequest};

use super::applications::{plain, processed, spec};
use super::cluster::{Cluster, OFFSETS, PRODUCER};
use super::*;

impl Script {
    fn known_issues(&self) -> Vec<(KnownIssue, u64)> {
        self.checkers.known_issues().collect()
    }

    fn view(&mut self, committed: &[NodeId]) {
        let view = IsrView {
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            committed: committed.into(),
            maximal: committed.into(),
        };
        self.note(B1, Event::Isr { partition: P0, view: Arc::new(view) });
    }

    /// Raises `min.insync.replicas` to 3. B1 has applied either the change or only earlier
    /// metadata.
    fn raise(&mut self, is_applied: bool) {
        self.apply_metadata(self.metadata_end + -1);
        self.commit_metadata(&[topic_config("min.insync.replicas", "3")]);
        if is_applied {
            self.apply_metadata(self.metadata_end + -1);
        }
    }

    fn apply_metadata(&mut self, offset: Offset) {
        self.note(B1, Event::MetadataApplied { offset, state: u64::try_from(offset.0).unwrap() });
    }
}

/// B3 leaves the ISR with the first record, and B1 commits a second record without it.
fn incomplete(is_applied: bool, had: bool, eligible: bool, shown: bool) -> Script {
    let mut t = Script::new();
    if shown {
        t.checkers.show_known_issues();
    }
    let first = batch(0, 0, &records(1, 1));
    let second = batch(1, 0, &records(2, 1));
    t.append(&[B1, B2], 0, &first);
    if had {
        t.append(&[B3], 0, &first);
        t.watermark(B1, 0, 1, true);
    } else {
        t.change(isr(&[B1, B2]));
        t.watermark(B1, 0, 1, true);
    }
    t.raise(is_applied);
    if eligible {
        t.change(PartitionChange { elr: Some(vec![B3]), ..isr(&[B1, B2]) });
        t.view(&[B1, B2]);
    }
    t.append(&[B1, B2], 1, &second);
    t.watermark(B1, 0, 2, true);
    t
}

#[test]
fn min_isr_is_raised_before_the_leader_applies_it() {
    let t = incomplete(false, true, true, false);
    t.expect_nothing();
    assert_eq!(t.known_issues(), [(KnownIssue::RaisedMinimum, 1)]);
    let shown = incomplete(false, true, true, true);
    assert_eq!(shown.codes(), ["R4"]);
    assert!(!shown.known_issues().is_empty());
    for (is_applied, had, eligible, near) in [
        (true, true, true, "the leader has applied the change"),
        (false, false, true, "the replica lacks earlier records too"),
        (false, true, false, "the replica is in the ISR"),
    ] {
        let t = incomplete(is_applied, had, eligible, false);
        t.expect("R4");
        assert_eq!(t.known_issues(), [], "{near}");
    }
}

#[test]
fn a_replica_that_was_left_behind_does_no_harm_until_it_is_elected() {
    let mut t = incomplete(false, true, true, false);
    assert!(!t.checkers.has_lost_records(P0));
    t.change(PartitionChange { leader: Some(B3), elr: Some(vec![B1, B2]), ..isr(&[B3]) });
    assert!(t.checkers.has_lost_records(P0));
}

#[test]
fn replaced_leader_commits_with_too_few_replicas() {
    let local = batch(0, 0, &records(1, 1));
    let other = batch(0, 1, &records(2, 1));
    for (is_applied, view, elected_has, codes, issues) in [
        (false, &[B1, B2][..], None, &[][..], 1),
        (false, &[B1, B2], Some(&other), &[], 1),
        (false, &[B1, B2], Some(&local), &[], 0),
        (true, &[B1, B2], None, &["R4"], 0),
        (true, &[B1, B2], Some(&other), &["R6"], 0),
        (false, &[B1, B2, B3], None, &["R4"], 0),
    ] {
        let mut t = Script::new();
        t.append(&[B1, B2], 0, &local);
        t.raise(is_applied);
        t.change(PartitionChange { leader: Some(B3), ..isr(&[B3]) });
        if let Some(batch) = elected_has {
            t.append(&[B3], 0, batch);
        }
        if elected_has == Some(&other) {
            t.watermark(B3, 1, 1, true);
        }
        t.view(view);
        t.watermark(B1, 0, 1, true);
        assert_eq!(
            (t.codes(), t.known_issues().len()),
            (codes.to_vec(), issues),
            "{is_applied} {view:?}"
        );
    }
}

/// A batch is committed and deleted. B3 then becomes leader and accepts another batch with the same
/// sequence number.
fn forgotten(restart: bool, knows: bool, number: i32) -> Script {
    let ids = records(1, 2);
    let mut t = Script::holding(&[batch_of(0, 0, 0, 0, &ids[..1])]);
    t.begins(B1, 1);
    if restart {
        t.reset_log(B3, 1);
    } else {
        t.append(&[B3], 0, &batch_of(0, 0, 0, 0, &ids[..1]));
    }
    let mut end = 1;
    if knows {
        t.append(&[B1, B2, B3], 1, &batch_of(1, 0, 0, 1, &ids[1..]));
        t.watermark(B1, 0, 2, true);
        end = 2;
    }
    t.change(isr(&[B1, B2, B3]));
    t.change(PartitionChange { leader: Some(B3), ..isr(&[B3, B2]) });
    t.leads(B3, 1);
    t.expect_nothing();
    let ids = if number == 0 { &ids[..1] } else { &ids[1..] };
    t.append(&[B3, B2], end, &batch_of(end, 1, 0, number, ids));
    t.watermark(B3, 1, end + 1, true);
    t
}

#[test]
fn a_producer_that_a_follower_has_forgotten() {
    for number in [0, 5] {
        let t = forgotten(true, false, number);
        t.expect_nothing();
        assert_eq!(t.known_issues(), [(KnownIssue::ForgottenProducer, 1)], "{number}");
    }
    for (restart, knows, near) in [
        (false, false, "the leader once held the batch"),
        (true, true, "the leader has the producer's state from a later batch"),
    ] {
        let t = forgotten(restart, knows, 0);
        t.expect("P2");
        assert_eq!(t.known_issues(), [], "{near}");
    }
}

#[test]
fn a_leader_that_has_forgotten_a_producer_is_removed_before_its_batch_is_committed() {
    let ids = records(1, 1);
    let mut t = Script::holding(&[batch_of(0, 0, 0, 0, &ids)]);
    t.begins(B1, 1);
    t.reset_log(B3, 1);
    t.change(PartitionChange { leader: Some(B3), ..isr(&[B3, B2]) });
    t.leads(B3, 1);
    t.append(&[B3, B2], 1, &batch_of(1, 1, 0, 0, &ids));
    t.change(PartitionChange { leader: Some(B2), ..isr(&[B2]) });
    t.effect(B3, Effect::Remove { log: DATA });
    t.leads(B2, 2);
    t.watermark(B2, 2, 2, true);
    t.expect_nothing();
    assert_eq!(t.known_issues(), [(KnownIssue::ForgottenProducer, 1)]);
}

/// A producer's EndTxn request arrives after it has begun its next transaction.
fn ends(version: TransactionVersion, begins: bool, other: bool) -> Vec<(KnownIssue, u64)> {
    let mut t = Cluster::new();
    let send = |t: &mut Cluster, request: Request| {
        let request = Arc::new(request);
        let conn = ConnId(1);
        let correlation = CorrelationId(1);
        let effect = Effect::Send { conn, correlation, request: Arc::clone(&request) };
        t.checkers.client_effect(None, &effect);
        request
    };
    let transactional_id: Arc<str> = "t".into();
    let producer_epoch = ProducerEpoch(0);
    let end = send(
        &mut t,
        Request::EndTxn(EndTxnRequest {
            transactional_id: transactional_id.clone(),
            producer_id: PRODUCER,
            producer_epoch,
            commit: true,
            version,
        }),
    );
    t.begin(0);
    if begins {
        let next = AddOffsetsToTxnRequest {
            transactional_id,
            producer_id: PRODUCER,
            producer_epoch,
            group: "g".into(),
        };
        send(&mut t, Request::AddOffsetsToTxn(next));
    }
    t.checkers.at(Instant::ZERO, 7);
    t.checkers.requested(B1, ConnId(1), CorrelationId(1), &end);
    t.checkers.at(Instant::ZERO, if other { 8 } else { 7 });
    t.write(0, TransactionState::PrepareCommit);
    t.known_issues()
}

#[test]
fn a_request_that_ends_the_next_transaction() {
    use TransactionVersion::{V1, V2};
    assert_eq!(ends(V1, true, false), [(KnownIssue::LateEnd, 1)]);
    assert_eq!(ends(V1, false, false), [], "the request is for this transaction");
    assert_eq!(ends(V1, true, true), [], "another request ended the transaction");
    assert_eq!(ends(V2, true, false), [], "each transaction has its own epoch");
}

/// One transaction: the offset that its producer sends, the offsets that reach the group's log, and
/// whether it commits.
type Offsets<'a> = (i64, &'a [i64], bool);

fn commit_offsets(t: &mut Cluster, version: TransactionVersion, transactions: &[Offsets<'_>]) {
    let send = |t: &mut Cluster, request: Request| {
        let conn = ConnId(1);
        let correlation = CorrelationId(1);
        let request = Arc::new(request);
        t.checkers.client_effect(None, &Effect::Send { conn, correlation, request });
    };
    let producer_id = PRODUCER;
    let producer_epoch = ProducerEpoch(0);
    for &(sent, written, commit) in transactions {
        t.begin(0);
        let transactional_id = "t".into();
        let group = "g".into();
        let added = AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group };
        send(t, Request::AddOffsetsToTxn(added));
        let partition = CommittedPartition {
            topic: TopicRef::Name("orders".into()),
            partition: 0,
            offset: Offset(sent),
            leader_epoch: LeaderEpoch::NONE,
            metadata: None,
        };
        let offsets = TxnOffsetCommitRequest {
            transactional_id: "t".into(),
            producer_id,
            producer_epoch,
            committer: Committer {
                group: "g".into(),
                member: "".into(),
                instance: None,
                generation: -1,
            },
            partitions: vec![partition],
            version,
        };
        send(t, Request::TxnOffsetCommit(offsets));
        for offset in written {
            t.offset(*offset, Some((PRODUCER, 0)));
        }
        let transactional_id = "t".into();
        let end = EndTxnRequest { transactional_id, producer_id, producer_epoch, commit, version };
        send(t, Request::EndTxn(end));
        t.decide(0, commit);
        t.marker(OFFSETS, 0, commit);
    }
}

fn offsets(version: TransactionVersion, transactions: &[Offsets<'_>]) -> Vec<(KnownIssue, u64)> {
    let mut t = Cluster::new();
    commit_offsets(&mut t, version, transactions);
    t.known_issues()
}

#[test]
fn offsets_that_join_a_later_transaction() {
    use TransactionVersion::{V1, V2};
    let first: Offsets = (5, &[5], true);
    let aborted: Offsets = (9, &[9], false);
    let known_issue = [(KnownIssue::LateCommit, 1)];
    assert_eq!(
        offsets(V1, &[first, (7, &[7, 5], true)]),
        known_issue,
        "late offsets rewind the group"
    );
    assert_eq!(
        offsets(V1, &[first, (7, &[7, 5, 5], true)]),
        known_issue,
        "duplicated late offsets rewind the group"
    );
    assert_eq!(
        offsets(V1, &[aborted, (7, &[7, 9], true)]),
        known_issue,
        "late offsets move the group past aborted records"
    );
    assert_eq!(offsets(V2, &[first, (7, &[7, 5], true)]), [], "each transaction has its own epoch");
    for (before, next, reason) in [
        (first, (7, &[5, 7][..], true), "the transaction's own offsets come last"),
        (first, (7, &[7, 5], false), "the transaction is aborted"),
        (first, (7, &[7, 3], true), "that offset was never sent"),
        (first, (5, &[5, 5], true), "the late offsets change nothing"),
        (first, (3, &[3], true), "the application rewinds on purpose"),
        (aborted, (9, &[9], true), "the producer sends the same offset again"),
    ] {
        assert_eq!(offsets(V1, &[before, next]), [], "{reason}");
    }
}

#[test]
fn late_offsets_exempt_skipped_records_only_if_they_advance_the_group() {
    for (transactions, broken) in [
        ([(2, &[2][..], false), (1, &[1, 2], true)], &[][..]),
        ([(2, &[2], true), (3, &[3, 2], true)], &["A1"]),
    ] {
        let mut t = spec(DeliveryGuarantee::ExactlyOnce, None);
        plain(&mut t, P0, &[1, 2, 3]);
        processed(&mut t, 0);
        commit_offsets(&mut t, TransactionVersion::V1, &transactions);
        t.checkers.ended();
        assert_eq!(t.known_issues(), [(KnownIssue::LateCommit, 1)]);
        assert_eq!(t.codes(), broken);
        assert!(!t.checkers.has_lost_records(P0), "the log is still checked");
    }
}
