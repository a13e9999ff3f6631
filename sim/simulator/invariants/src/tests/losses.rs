//! Tests disk losses: which ones the protocol tolerates, and which replicas may be elected
//! afterward.

use super::*;

/// Returns a batch with a flipped bit in its last record.
fn corrupt_batch(batch: &Bytes) -> Bytes {
    let mut bytes = batch.to_vec();
    *bytes.last_mut().unwrap() ^= 1;
    bytes.into()
}

#[test]
fn corruption_counts_as_a_loss() {
    let whole = batch(0, 0, &records(1, 1));
    // B1 holds the record until it loses data itself.
    for (losers, exempt) in [(&[B2][..], false), (&[B2, B3], false), (&[B2, B3, B1], true)] {
        let mut t = Script::new();
        t.append(&[B1, B2, B3], 0, &whole);
        t.watermark(B1, 0, 1, true);
        t.change(isr(&[B1]));
        for node in losers {
            t.restarts(*node, &disk_with(&[corrupt_batch(&whole)]));
        }
        t.note(B2, Event::Registered { epoch: epoch_of(B2) });
        t.effect(B2, Effect::Truncate { log: DATA, to: Offset(0) });
        t.expect_nothing();
        t.change(isr(&[B1, B2]));
        assert_eq!(t.codes().is_empty(), exempt, "{losers:?}");
    }
}

#[test]
fn one_loss_is_too_many_only_if_a_reassignment_has_left_one_copy() {
    // B3 never has the record. B2 removes its log, validly or not, and B1 loses its disk.
    for (replicas, expected) in [([B1, B3], &[][..]), ([B1, B2], &["R11"])] {
        let mut t = Script::holding(&single_batches(1));
        t.change(PartitionChange { replicas: Some(replicas.into()), ..isr(&[B1]) });
        t.effect(B2, Effect::Remove { log: DATA });
        t.restarts(B1, &disk_with(&[]));
        assert_eq!(t.codes(), expected, "{replicas:?}");
    }
}

#[test]
fn loss_of_a_batch_that_is_committed_later_counts() {
    let mut t = Script::new();
    t.append(&[B1, B2, B3], 0, &batch(0, 0, &records(1, 1)));
    t.restarts(B2, &disk_with(&[]));
    t.restarts(B3, &disk_with(&[]));
    t.watermark(B1, 0, 1, true);
    t.restarts(B1, &disk_with(&[]));
    t.expect_nothing();
}

#[test]
fn a_batch_is_lost_though_a_truncated_one_has_come_back_at_its_offset() {
    let mut t = Script::new();
    let truncated = batch(0, 0, &records(1, 1));
    t.append(&[B2], 0, &truncated);
    t.effect(B2, Effect::Truncate { log: DATA, to: Offset(0) });
    t.append(&[B1, B2], 0, &batch(0, 1, &records(2, 1)));
    t.change(isr(&[B1, B2]));
    t.watermark(B1, 1, 1, true);
    t.restarts(B2, &disk_with(&[truncated]));
    t.restarts(B1, &disk_with(&[]));
    t.expect_nothing();
}

#[test]
fn loss_of_a_batch_that_is_never_committed_does_not_count() {
    let mut t = Script::new();
    let lost = batch(0, 0, &records(1, 1));
    t.append(&[B1, B2, B3], 0, &lost);
    t.restarts(B2, &disk_with(&[]));
    t.restarts(B3, &disk_with(&[]));
    t.effect(B1, Effect::Truncate { log: DATA, to: Offset(0) });
    t.append(&[B1], 0, &batch(0, 1, &records(2, 1)));
    t.watermark(B1, 1, 1, true);
    t.restarts(B1, &disk_with(&[]));
    assert_eq!(t.codes(), ["R11"]);
}

#[test]
fn rejoining_the_isr_clears_a_loss() {
    let whole = batch(0, 0, &records(1, 1));
    let mut t = Script::holding(std::slice::from_ref(&whole));
    t.restarts(B2, &disk_with(&[]));
    t.change(isr(&[B1]));
    t.append(&[B2], 0, &whole);
    t.note(B2, Event::Registered { epoch: epoch_of(B2) });
    t.change(isr(&[B1, B2]));
    t.restarts(B1, &disk_with(&[]));
    t.expect_nothing();
    t.restarts(B2, &disk_with(std::slice::from_ref(&whole)));
    t.note(B1, Event::Registered { epoch: epoch_of(B1) });
    t.change(isr(&[B1]));
    t.expect("R4");
}

#[test]
fn r11_the_last_copy_is_cut_off_or_removed() {
    for effect in [Effect::Truncate { log: DATA, to: Offset(0) }, Effect::Remove { log: DATA }] {
        let mut t = Script::holding(&single_batches(1));
        t.effect(B1, effect.clone());
        assert!(!t.codes().contains(&"R11"), "b2 holds it");
        t.effect(B2, effect);
        t.expect("R11");
    }
}

#[test]
fn the_last_known_leader_may_be_elected_as_the_last_candidate_restarts() {
    let elected = PartitionChange { leader: Some(B3), elr: Some(Vec::new()), ..isr(&[B3]) };
    for (restarts, exempt) in [(B2, true), (B3, false)] {
        let mut t = Script::holding(&single_batches(1));
        t.change(PartitionChange {
            leader: Some(NodeId::NONE),
            elr: Some(vec![B2]),
            last_known_elr: Some(vec![B3, B1]),
            ..isr(&[])
        });
        let epoch = BrokerEpoch(t.metadata_end.0);
        let registers = register_broker(restarts, epoch, Uuid([0, 0, 0, 9]));
        let elected = MetadataRecord::PartitionChange { id: P0, change: elected.clone() };
        t.expect_nothing();
        t.commit_metadata(&[registers, elected]);
        t.note(B3, Event::Registered { epoch: if restarts == B3 { epoch } else { epoch_of(B3) } });
        assert_eq!(t.codes().is_empty(), exempt, "{restarts} restarts");
    }
}

#[test]
fn r11_a_wiped_disk_that_held_the_last_copy() {
    let mut t = Script::new();
    t.append(&[B1], 0, &batch(0, 0, &records(1, 1)));
    t.checkers.stopped(B2);
    t.checkers.stopped(B3);
    t.watermark(B1, 0, 1, true);
    t.checkers.stopped(B1);
    t.checkers.wiped(B1);
    assert_eq!(t.codes(), ["R11"]);
}

#[test]
fn more_lossy_crashes_than_the_protocol_survives_are_exempt() {
    let mut t = Script::new();
    t.append(&[B1, B2, B3], 0, &batch(0, 0, &records(1, 1)));
    t.watermark(B1, 0, 1, true);
    for node in [B1, B2, B3] {
        t.checkers.stopped(node);
        t.checkers.wiped(node);
    }
    t.expect_nothing();
}

#[test]
fn losses_after_a_requested_unclean_election_are_allowed() {
    let mut t = Script::holding(&single_batches(1));
    t.commit_metadata(&[topic_config("unclean.leader.election.enable", "true")]);
    t.change(PartitionChange { leader: Some(B3), ..isr(&[B3]) });
    t.leads(B3, 1);
    t.expect_nothing();
}

#[test]
fn losses_after_an_unclean_election_by_an_operator_are_exempt() {
    for requested in [false, true] {
        let mut t = Script::holding(&single_batches(1));
        t.change(PartitionChange { leader: Some(NodeId::NONE), ..isr(&[]) });
        if requested {
            t.checkers.allow_unclean(P0);
        }
        t.change(PartitionChange { leader: Some(B3), ..isr(&[B3]) });
        if requested { t.expect_nothing() } else { t.expect("R4") }
    }
}

#[test]
fn an_unclean_election_of_a_complete_log_excuses_no_loss() {
    let mut t = Script::holding(&single_batches(1));
    let leaderless =
        PartitionChange { leader: Some(NodeId::NONE), last_known_elr: Some(vec![B2]), ..isr(&[]) };
    t.change(leaderless);
    t.change(PartitionChange { leader: Some(B2), ..isr(&[B2]) });
    t.leads(B2, 1);
    t.expect_nothing();
    t.change(isr(&[B2, B3]));
    t.expect("R4");
}
