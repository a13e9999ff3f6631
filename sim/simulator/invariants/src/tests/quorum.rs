//! Tests K1-K9.

use super::*;

#[test]
fn k1_two_leaders_of_a_quorum_epoch() {
    let mut t = Script::new();
    let leads = |epoch| Event::RoleChanged { epoch, role: RaftRole::Leader, leader: C1 };
    t.note(C1, leads(QuorumEpoch(2)));
    t.note(C2, leads(QuorumEpoch(3)));
    t.expect_nothing();
    t.note(C3, leads(QuorumEpoch(3)));
    assert_eq!(t.codes(), ["K1"]);
}

#[test]
fn k2_a_quorum_leader_without_a_committed_record() {
    let mut t = Script::new();
    t.effect(C2, Effect::Truncate { log: META, to: Offset(0) });
    let epoch = QuorumEpoch(2);
    t.note(C2, Event::RoleChanged { epoch, role: RaftRole::Leader, leader: C2 });
    t.expect("K2");
}

/// A leader is elected, paused and resumed. Meanwhile, the next epoch has committed more records.
#[test]
fn a_replaced_quorum_leader_lacks_later_records() {
    for (epoch, late) in [(QuorumEpoch(2), true), (QuorumEpoch(4), false)] {
        let mut t = Script::new();
        let known = t.metadata_end;
        let newer = QuorumEpoch(3);
        t.note(C1, Event::RoleChanged { epoch: newer, role: RaftRole::Leader, leader: C1 });
        t.metadata_end = known.next();
        t.metadata_batch(known, batch(known.0, 3, &records(1, 1)));
        t.note(C1, Event::QuorumHighWatermark { epoch: newer, offset: known.next(), leads: true });
        t.expect_nothing();
        t.effect(C3, Effect::Truncate { log: META, to: known });
        t.note(C3, Event::RoleChanged { epoch, role: RaftRole::Leader, leader: C3 });
        assert_eq!(t.codes().is_empty(), late, "{epoch:?}");
    }
}

#[test]
fn k3_different_records_at_one_metadata_offset() {
    let mut t = Script::new();
    let base = t.metadata_end;
    t.effect(C1, Effect::Append { log: META, base, batch: batch(base.0, 2, &records(1, 1)) });
    t.effect(C2, Effect::Append { log: META, base, batch: batch(base.0, 2, &records(2, 1)) });
    assert_eq!(t.codes(), ["K3"]);
}

#[test]
fn k4_quorum_high_watermark_decreases() {
    let mut t = Script::new();
    t.quorum_watermark(C1, Offset(1));
    assert_eq!(t.codes(), ["K4"]);
}

/// A replaced leader resumes and processes the requests that arrived while it was paused.
#[test]
fn replaced_quorum_leader_may_advance_its_high_watermark_late_but_not_lower_it() {
    let mut t = Script::new();
    let known = t.metadata_end;
    let epoch = QuorumEpoch(2);
    t.note(C2, Event::RoleChanged { epoch, role: RaftRole::Leader, leader: C2 });
    t.metadata_end = known.next();
    t.metadata_batch(known, batch(known.0, 2, &records(1, 1)));
    t.note(C2, Event::QuorumHighWatermark { epoch, offset: known.next(), leads: true });
    t.quorum_watermark(C1, known);
    t.expect_nothing();
    t.quorum_watermark(C1, Offset(known.0 - 1));
    assert_eq!(t.codes(), ["K4"]);
}

#[test]
fn k5_a_high_watermark_that_no_majority_has_flushed() {
    let mut t = Script::new();
    let base = t.metadata_end;
    let bytes = batch(base.0, 1, &records(1, 1));
    for node in [C1, C2] {
        t.effect(node, Effect::Append { log: META, base, batch: bytes.clone() });
    }
    t.checkers.flushed(C1, META, base.next());
    t.quorum_watermark(C1, base.next());
    assert_eq!(t.codes(), ["K5"]);
}

#[test]
fn k5_flush_requested_before_a_truncation_does_not_cover_the_rewritten_batch() {
    let mut t = Script::new();
    let base = t.metadata_end;
    let append = Effect::Append { log: META, base, batch: batch(base.0, 1, &records(1, 1)) };
    let end = LogPoint { epoch: LeaderEpoch(1), offset: base.next() };
    for node in [C1, C2] {
        t.effect(node, append.clone());
        t.effect(node, Effect::Flush { log: META, upto: end });
    }
    t.effect(C2, Effect::Truncate { log: META, to: base });
    t.effect(C2, append);
    for node in [C1, C2] {
        t.checkers.flushed(node, META, end.offset);
    }
    t.quorum_watermark(C1, end.offset);
    assert_eq!(t.codes(), ["K5"]);
}

#[test]
fn k6_two_votes_in_one_epoch() {
    let mut t = Script::new();
    let epoch = QuorumEpoch(4);
    t.note(C1, Event::Voted { epoch, for_node: C2 });
    t.note(C1, Event::Voted { epoch, for_node: C2 });
    t.expect_nothing();
    t.note(C1, Event::Voted { epoch, for_node: C3 });
    assert_eq!(t.codes(), ["K6"]);
}

#[test]
fn k7_two_states_after_the_same_record() {
    let mut t = Script::new();
    t.note(C1, Event::StateApplied { offset: Offset(3), state: 7 });
    t.note(B1, Event::MetadataApplied { offset: Offset(3), state: 7 });
    t.expect_nothing();
    t.note(B2, Event::MetadataApplied { offset: Offset(3), state: 8 });
    assert_eq!(t.codes(), ["K7"]);
}

#[test]
fn k3_a_voter_considers_its_metadata_log_corrupt() {
    let mut t = Script::new();
    t.note(C2, Event::Damaged { what: seedlog::event::METADATA_LOG_NAME });
    assert_eq!(t.codes(), ["K3"]);
}

#[test]
fn k8_leader_loads_a_snapshot_or_snapshot_is_uncommitted() {
    let mut t = Script::new();
    let point = LogPoint { epoch: LeaderEpoch(1), offset: Offset(1) };
    let epoch = QuorumEpoch(2);
    t.note(C2, Event::RoleChanged { epoch, role: RaftRole::Leader, leader: C2 });
    t.note(C2, Event::Snapshot { point, loaded: true });
    assert_eq!(t.codes(), ["K8"]);

    let mut t = Script::new();
    let point = LogPoint { epoch: LeaderEpoch(1), offset: t.metadata_end.next() };
    t.note(C2, Event::Snapshot { point, loaded: false });
    assert_eq!(t.codes(), ["K8"]);
}

#[test]
fn k9_response_is_sent_before_the_commit() {
    let mut t = Script::new();
    let end = t.metadata_end;
    t.note(C1, Event::ControllerReplied { offset: end, committed: end });
    t.expect_nothing();
    t.note(C1, Event::ControllerReplied { offset: end.next(), committed: end.next() });
    assert_eq!(t.codes(), ["K9"]);
}
