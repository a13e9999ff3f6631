//! Tests G1-G7, and R10 for groups.

use std::slice;

use seedlog::config::OffsetReset;
use seedlog::event::GroupMemberNote;
use seedlog::event::ResetNote;
use seedlog::message::Response;
use seedlog::message::commit::{
    Committer, FetchedGroup, FetchedOffset, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse,
};
use seedlog::message::consumer_group::ConsumerGroupHeartbeatRequest;
use seedlog::message::group::{SyncGroupRequest, SyncGroupResponse};
use seedlog::op::{GroupMetadata, Outcome, Rebalance};

use super::cluster::*;
use super::*;

fn assigned(member: &str, generation: i32, partitions: &[i32]) -> Rebalance {
    let metadata =
        GroupMetadata { group: "g".into(), member: member.into(), instance: None, generation };
    Rebalance::Assigned(partitions.iter().map(|partition| orders(*partition)).collect(), metadata)
}

#[test]
fn g1_a_partition_has_two_owners() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0]), ("b", 1, &[1])]);
    t.expect_nothing();
    t.group(2, &[("a", 2, &[0]), ("b", 2, &[0, 1])]);
    assert_eq!(t.codes(), ["G1"]);
}

#[test]
fn g1_a_partition_being_revoked_is_still_owned() {
    let mut t = Cluster::new();
    let note = seedlog::event::GroupNote {
        group: "g".into(),
        generation: 2,
        shard: 0,
        coordinator_epoch: LeaderEpoch(0),
        members: [
            GroupMemberNote {
                member: "a".into(),
                epoch: 1,
                assigned: [].into(),
                revoking: [orders(0)].into(),
            },
            GroupMemberNote {
                member: "b".into(),
                epoch: 2,
                assigned: [orders(0)].into(),
                revoking: [].into(),
            },
        ]
        .into(),
    };
    t.note(B1, Event::Group(Arc::new(note)));
    assert_eq!(t.codes(), ["G1"]);
}

#[test]
fn g2_two_members_hold_a_partition() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0])]);
    t.checkers.rebalanced(1, "g", &assigned("a", 1, &[0]));
    t.group(2, &[("a", 2, &[]), ("b", 2, &[0])]);
    t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0]));
    assert_eq!(t.codes(), ["G2"]);
}

#[test]
fn g2_late_heartbeat_that_releases_a_partition_is_a_known_issue() {
    // The heartbeat numbers in arrival order, and the partitions that the second heartbeat lists.
    for (numbers, named, is_known_issue) in
        [([2, 1], 1, true), ([1, 2], 1, false), ([2, 1], 0, false)]
    {
        let mut t = Cluster::new();
        t.group(1, &[("a", 1, &[0, 1])]);
        t.checkers.rebalanced(1, "g", &assigned("a", 1, &[0, 1]));
        for (number, owned) in numbers.into_iter().zip([vec![0, 1], vec![named]]) {
            let heartbeat = Request::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest {
                group: "g".into(),
                member: "a".into(),
                member_epoch: 1,
                instance: None,
                rack: None,
                client_id: "k2".into(),
                client_host: "".into(),
                rebalance_timeout: None,
                subscribed_topics: None,
                subscribed_regex: None,
                assignor: None,
                owned: Some(vec![(TOPIC, owned)]),
            });
            t.checkers.requested(B1, ConnId(1), CorrelationId(number), &Arc::new(heartbeat));
        }
        t.group(2, &[("a", 2, &[1]), ("b", 2, &[0])]);
        t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0]));
        assert_eq!(t.codes(), if is_known_issue { &[][..] } else { &["G2"] });
        assert_eq!(
            t.checkers.known_issues().next(),
            is_known_issue.then_some((KnownIssue::LateMember, 1))
        );
    }
}

#[test]
fn g2_old_assignment_from_a_replaced_coordinator_is_a_known_issue() {
    // The epoch of the coordinator that moves partition 0, and the assignment that `a` receives
    // afterward.
    for (term, given, is_known_issue) in [(1, 0, true), (0, 0, false), (1, 1, false)] {
        let mut t = Cluster::new();
        t.group(1, &[("a", 1, &[0])]);
        t.term = LeaderEpoch(term);
        t.group(2, &[("a", 2, &[]), ("b", 2, &[0, 1])]);
        t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0, 1]));
        t.checkers.rebalanced(1, "g", &assigned("a", 1, &[given]));
        assert_eq!(t.codes(), if is_known_issue { &[][..] } else { &["G2"] });
        assert_eq!(
            t.checkers.known_issues().next(),
            is_known_issue.then_some((KnownIssue::ReplacedCoordinator, 1))
        );
    }
}

#[test]
fn g2_revoked_or_removed_member_is_not_an_owner() {
    for out in [false, true] {
        let mut t = Cluster::new();
        t.group(1, &[("a", 1, &[0])]);
        t.checkers.rebalanced(1, "g", &assigned("a", 1, &[0]));
        if out {
            t.group(2, &[("b", 2, &[0])]);
        } else {
            t.checkers.rebalanced(1, "g", &Rebalance::Revoked(vec![orders(0)]));
            t.group(2, &[("a", 2, &[]), ("b", 2, &[0])]);
        }
        t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0]));
        t.expect_nothing();
        assert_eq!(t.checkers.count(Check::NoTwoBelievers).checked, 2);
    }
}

/// `a` has held a partition since generation 1, and `b` is assigned it in generation 2. The cases
/// differ in whether the static member `a` was notified of generation 2.
#[test]
fn g2_static_member_that_has_not_rejoined_is_exempt() {
    for notified in [false, true] {
        let mut t = Cluster::new();
        let named = |generation, partitions: &[i32]| {
            let change = assigned("a", generation, partitions);
            let Rebalance::Assigned(partitions, metadata) = change else { panic!("{change:?}") };
            Rebalance::Assigned(
                partitions,
                GroupMetadata { instance: Some("a".into()), ..metadata },
            )
        };
        t.group(1, &[("a", 1, &[0])]);
        t.checkers.rebalanced(1, "g", &named(1, &[0]));
        t.group(2, &[("a", 2, &[]), ("b", 2, &[0])]);
        if notified {
            t.checkers.rebalanced(1, "g", &named(2, &[]));
        }
        t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0]));
        assert_eq!(t.codes(), if notified { &["G2"][..] } else { &[] });
    }
}

#[test]
fn g3_another_member_lowers_an_offset() {
    let mut t = Cluster::new();
    t.commit_offset(10, ("a", 1));
    t.commit_offset(5, ("b", 2));
    assert_eq!(t.codes(), ["G3"]);
}

#[test]
fn g3_commits_of_one_member_may_overtake_each_other() {
    let mut t = Cluster::new();
    t.commit_offset(10, ("a", 1));
    t.commit_offset(5, ("a", 1));
    t.expect_nothing();
}

#[test]
fn g3_member_continues_from_an_unreported_commit() {
    for (next, codes) in [(7, &[][..]), (4, &["G3"])] {
        let mut t = Cluster::new();
        t.commit_offset(10, ("a", 1));
        t.offset(5, None);
        t.term = LeaderEpoch(1);
        t.commit_offset(next, ("b", 2));
        assert_eq!(t.codes(), codes, "{next}");
    }
}

#[test]
fn g3_marker_restores_an_older_offset() {
    let mut t = Cluster::new();
    t.begin(0);
    let staged = t.offset(5, Some((PRODUCER, 0)));
    t.commit_offset(6, ("a", 1));
    t.finish(&[OFFSETS], 1, true);
    t.expect_nothing();
    t.counts(5, staged, ("a", 1), Some(PRODUCER));
    t.expect("G3");
}

/// A coordinator is paused after its followers replicate a record. Another one takes over and
/// reports more commits, and then the first one resumes.
#[test]
fn g3_g4_paused_coordinator_reports_logged_commits_late() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0])]);
    t.commit_offset(5, ("a", 1));
    let late = t.offset(6, None);
    t.term = LeaderEpoch(1);
    t.group(2, &[("b", 2, &[0])]);
    t.commit_offset(8, ("b", 2));
    t.term = LeaderEpoch(0);
    t.counts(6, late, ("a", 1), None);
    t.group(1, &[("a", 1, &[0])]);
    t.term = LeaderEpoch(1);
    t.commit_offset(9, ("b", 2));
    t.expect_nothing();
    let count = |check| t.checkers.count(check).checked;
    assert_eq!((count(Check::CommitFencing), count(Check::OffsetMonotone)), (4, 8));
    t.counts(6, late, ("b", 2), None);
    assert_eq!(t.codes(), ["G3"], "the offset decreased within its epoch");
}

/// A late report is checked in log order, against the reports before and after it.
#[test]
fn g3_offset_decreases_after_a_coordinator_change() {
    // The offsets in log order, each from a different member, and the one that decreases.
    let table = [
        ([5, 6, 8], true, None),
        ([5, 4, 8], true, Some("offset 4 from member b (__consumer_offsets-0 offset 1)")),
        ([5, 9, 8], true, Some("offset 8 from member c (__consumer_offsets-0 offset 2)")),
        ([5, 6, 4], true, Some("offset 4 from member c (__consumer_offsets-0 offset 2)")),
        ([5, 6, 8], false, None),
        ([5, 9, 8], false, Some("offset 8 from member c (__consumer_offsets-0 offset 2)")),
    ];
    for (offsets, late, decreases) in table {
        let mut t = Cluster::new();
        let [first, second, third] = offsets.map(|offset| {
            t.term = LeaderEpoch(i32::from(t.end(OFFSETS) == 2));
            t.offset(offset, None)
        });
        let last =
            if late { [(2, third, 1), (1, second, 0)] } else { [(1, second, 0), (2, third, 1)] };
        for (number, at, term) in [(0, first, 0)].into_iter().chain(last) {
            t.term = LeaderEpoch(term);
            t.counts(offsets[number], at, (["a", "b", "c"][number], 1), None);
        }
        let codes: &[&str] = if decreases.is_some() { &["G3"] } else { &[] };
        assert_eq!(t.codes(), codes, "{offsets:?} {late}");
        let text = format!("{:?}", t.checkers.violations()).replace('\\', "");
        assert!(
            decreases.is_none_or(|decreases| text.contains(decreases)),
            "{offsets:?} {late}: {text}"
        );
    }
}

/// KAFKA-14505 across a coordinator change: the coordinator that ends the transaction has loaded
/// its predecessor's record, which follows the pending one and is reported late.
#[test]
fn g3_new_coordinator_restores_an_older_offset() {
    for late in [false, true] {
        let mut t = Cluster::new();
        t.begin(0);
        let staged = t.offset(5, Some((PRODUCER, 0)));
        let plain = t.offset(6, None);
        if !late {
            t.counts(6, plain, ("a", 1), None);
        }
        t.decide(1, true);
        t.term = LeaderEpoch(1);
        t.marker(OFFSETS, 1, true);
        t.counts(5, staged, ("a", 1), Some(PRODUCER));
        if late {
            t.term = LeaderEpoch(0);
            t.counts(6, plain, ("a", 1), None);
        }
        assert_eq!(t.codes(), ["G3"], "{late}");
    }
}

#[test]
fn j8_member_need_not_read_a_reassigned_partition() {
    for (owner, codes) in [("a", &["J8"][..]), ("b", &[])] {
        let mut t = Cluster::new();
        t.begin(0);
        for number in [1, 2] {
            let at = t.data(P0, 0, 0, &ids(&[number]));
            t.checkers.acknowledged(&"orders".into(), 0, ids(&[number])[0], Offset(at));
        }
        t.finish(&[P0], 1, true);
        t.checkers.rebalanced(1, "g", &assigned("a", 1, &[0]));
        t.poll(0, ids(&[1])[0]);
        t.group(2, &[(owner, 2, &[0])]);
        t.checkers.ended();
        let found: Vec<_> = t.codes().into_iter().filter(|code| *code == "J8").collect();
        assert_eq!(found, codes, "{owner}");
    }
}

#[test]
fn g4_an_offset_of_a_member_of_an_earlier_generation() {
    let mut t = Cluster::new();
    t.group(2, &[("b", 2, &[0])]);
    t.commit_offset(5, ("b", 2));
    t.expect_nothing();
    t.commit_offset(6, ("a", 1));
    assert_eq!(t.codes(), ["G4"]);
}

/// KIP-1251: `a` has had partition 0 since epoch 1, or was reassigned it in epoch 3.
#[test]
fn g4_earlier_epoch_is_valid_for_partitions_owned_since_then() {
    for (by_epochs, kept, codes) in
        [(true, true, &[][..]), (true, false, &["G4"]), (false, true, &["G4"])]
    {
        let mut t = Cluster::new();
        if by_epochs {
            t.log_of_groups(&[(3, "", Some(epoch(1)))]);
        }
        t.group(1, &[("a", 1, &[0, 1])]);
        t.group(2, &[("a", 2, if kept { &[0] } else { &[] })]);
        t.group(3, &[("a", 3, &[0])]);
        t.commit_offset(5, ("a", 1));
        commit_request(&mut t, "a", 1, ErrorCode::None);
        assert_eq!(t.codes(), codes, "{by_epochs} {kept}");
    }
}

#[test]
fn g4_offset_from_an_unknown_member() {
    for by in [("c", 2), ("b", 3), ("b", 1), ("", 2), ("", -1)] {
        let mut t = Cluster::new();
        t.group(2, &[("b", 2, &[0])]);
        t.commit_offset(5, by);
        assert_eq!(t.codes(), ["G4"], "{by:?}");
    }
}

/// KIP-1251: the response with the member's new epoch is still in flight.
#[test]
fn g4_kip_848_member_may_commit_kept_partitions_with_an_old_epoch() {
    let table = [(true, &[0][..], &[][..]), (true, &[1], &["G4"]), (false, &[0], &["G4"])];
    for (uses_kip848, had, codes) in table {
        let mut t = Cluster::new();
        if uses_kip848 {
            t.log_of_groups(&[(3, "", Some(epoch(1)))]);
        }
        t.group(1, &[("a", 1, had)]);
        t.group(3, &[("a", 3, &[0, 1])]);
        t.commit_offset(5, ("a", 1));
        assert_eq!(t.codes(), codes, "{uses_kip848} {had:?}");
    }
}

/// KAFKA-20634: another coordinator wrote that log offset, and its group does not have the member.
#[test]
fn g4_replaced_coordinator_reports_an_overwritten_commit() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0])]);
    t.term = LeaderEpoch(1);
    t.group(2, &[("b", 2, &[0])]);
    let at = t.offset(5, None);
    t.term = LeaderEpoch(0);
    t.counts(5, at, ("a", 1), None);
    assert_eq!(t.codes(), ["G4"]);
}

/// The successor has not reported the group, which is unchanged.
#[test]
fn g4_new_coordinator_accepts_offsets_from_an_unknown_member() {
    for (by, codes) in [(("a", 1), &[][..]), (("b", 1), &["G4"])] {
        let mut t = Cluster::new();
        t.group(1, &[("a", 1, &[0])]);
        t.term = LeaderEpoch(1);
        t.commit_offset(5, by);
        assert_eq!(t.codes(), codes, "{by:?}");
    }
}

#[test]
fn g2_late_report_does_not_restore_a_removed_member() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0])]);
    t.checkers.rebalanced(1, "g", &assigned("a", 1, &[0]));
    t.term = LeaderEpoch(1);
    t.group(2, &[("b", 2, &[0])]);
    t.term = LeaderEpoch(0);
    t.group(1, &[("a", 1, &[0]), ("b", 1, &[])]);
    t.checkers.rebalanced(2, "g", &assigned("b", 2, &[0]));
    t.expect_nothing();
}

#[test]
fn g4_an_admin_moves_the_offsets_of_a_group_without_members() {
    let mut t = Cluster::new();
    t.group(2, &[]);
    t.commit_offset(5, ("", -1));
    t.expect_nothing();
}

fn commit_request(t: &mut Cluster, member: &str, generation: i32, error: ErrorCode) {
    commit_arrives(t, member, generation);
    respond_to_commit(t, error);
}

fn commit_arrives(t: &mut Cluster, member: &str, generation: i32) {
    let committer =
        Committer { group: "g".into(), member: member.into(), instance: None, generation };
    let request = OffsetCommitRequest { committer, partitions: Vec::new() };
    let from = ConnId(1);
    let correlation = CorrelationId(1);
    t.checkers.requested(B1, from, correlation, &Arc::new(Request::OffsetCommit(request)));
}

fn respond_to_commit(t: &mut Cluster, error: ErrorCode) {
    let to = ConnId(1);
    let correlation = CorrelationId(1);
    let partitions = vec![(TopicRef::Name("orders".into()), 0, error)];
    let response = Response::OffsetCommit(OffsetCommitResponse { partitions });
    t.effect(B1, Effect::Respond { to, correlation, response: Arc::new(response) });
}

#[test]
fn g4_commit_from_a_fenced_member_is_accepted() {
    let mut t = Cluster::new();
    t.group(2, &[("b", 2, &[0])]);
    commit_request(&mut t, "b", 2, ErrorCode::None);
    commit_request(&mut t, "a", 1, ErrorCode::UnknownMemberId);
    t.expect_nothing();
    commit_request(&mut t, "a", 1, ErrorCode::None);
    assert_eq!(t.codes(), ["G4"]);
}

#[test]
fn g4_commit_may_use_the_epoch_of_a_join_that_is_reported_later() {
    let alone = &[("b", 1, &[0][..])][..];
    let old = &[("a", 1, &[][..]), ("b", 1, &[0])][..];
    let new = &[("a", 2, &[][..]), ("b", 1, &[0])][..];
    for (first, then, codes) in [(alone, old, &[][..]), (alone, new, &["G4"]), (old, new, &["G4"])]
    {
        let mut t = Cluster::new();
        t.checkers.at(Instant::ZERO, 1);
        t.group(1, first);
        if first == old {
            t.group(2, new);
        }
        t.checkers.at(Instant::ZERO, 2);
        commit_arrives(&mut t, "a", 1);
        t.checkers.at(Instant::ZERO, 3);
        t.group(2, then);
        respond_to_commit(&mut t, ErrorCode::None);
        assert_eq!(t.codes(), codes, "{first:?} {then:?}");
    }
}

/// Consumer 1 resets its offset after ten records were acknowledged and some were deleted.
fn begins(policy: OffsetReset, to: OffsetReset, offset: i64) -> Vec<&'static str> {
    let mut t = Cluster::with(|settings| settings.reset = policy);
    for number in 1..=10 {
        let at = t.data(P0, 0, 0, &ids(&[number]));
        t.checkers.acknowledged(&"orders".into(), 0, ids(&[number])[0], Offset(at));
        if number == 1 {
            t.begin(0);
        }
    }
    t.finish(&[P0], 1, true);
    t.effect(B1, Effect::Trim { log: DATA, to: Offset(4) });
    for offset in [Offset::NONE, Offset(offset)] {
        let note = ResetNote { topic: "orders".into(), partition: 0, to, offset };
        let effect = Effect::Note(Event::Reset(Arc::new(note)));
        t.checkers.client_effect(Some(1), &effect);
    }
    t.codes().into_iter().filter(|code| *code == "G7").collect()
}

#[test]
fn g7_consumer_starts_at_its_reset_policy() {
    use OffsetReset::{Earliest, Latest, None};
    let table = [
        (Earliest, Earliest, 4, true),
        (Earliest, Earliest, 2, true),
        (Earliest, Earliest, 5, false),
        (Earliest, Latest, 11, false),
        (Latest, Latest, 11, true),
        (Latest, Latest, 10, true),
        (Latest, Latest, 4, false),
        (Latest, Earliest, 4, false),
        (None, Earliest, 4, false),
    ];
    for (policy, to, offset, holds) in table {
        let expected: &[&str] = if holds { &[] } else { &["G7"] };
        assert_eq!(begins(policy, to, offset), expected, "{policy:?} {to:?} {offset}");
    }
}

#[test]
fn g6_an_acknowledged_offset_that_is_in_no_log() {
    let mut t = Cluster::new();
    t.offset(5, None);
    t.offset(7, None);
    t.checkers.committed(1, "g", slice::from_ref(&position(5)), &Outcome::Done);
    let lost = Outcome::Unknown(ErrorCode::RequestTimedOut);
    t.checkers.committed(1, "g", slice::from_ref(&position(6)), &lost);
    t.expect_nothing();
    t.checkers.committed(1, "g", slice::from_ref(&position(6)), &Outcome::Done);
    assert_eq!(t.codes(), ["G6"]);
}

#[test]
fn g6_still_applies_after_many_commits() {
    for counted in [true, false] {
        let mut t = Cluster::new();
        for offset in 1..=200 {
            t.commit_offset(offset, ("a", 1));
            t.checkers.committed(1, "g", slice::from_ref(&position(offset)), &Outcome::Done);
        }
        t.checkers.committed(1, "g", slice::from_ref(&position(3)), &Outcome::Done);
        t.expect_nothing();
        if counted {
            t.counts(201, t.end(OFFSETS), ("a", 1), None);
        } else {
            t.checkers.committed(1, "g", slice::from_ref(&position(201)), &Outcome::Done);
        }
        assert_eq!(t.codes(), ["G6"], "in no log");
    }
}

#[test]
fn g6_coordinator_reports_an_uncommitted_offset() {
    let mut t = Cluster::new();
    t.counts(5, 0, ("a", 1), None);
    assert_eq!(t.codes(), ["G6"]);
}

#[test]
fn g6_an_owned_partitions_offset_is_removed() {
    let mut t = Cluster::new();
    t.group(1, &[("a", 1, &[0])]);
    t.commit_offset(-1, ("", -1));
    assert_eq!(t.codes(), ["G6"]);
}

fn fetch_offset(t: &mut Cluster, correlation: u32, response: Option<i64>) {
    let from = ConnId(1);
    let correlation = CorrelationId(correlation);
    let Some(offset) = response else {
        let request = OffsetFetchRequest { groups: Vec::new(), require_stable: true };
        t.checkers.requested(B1, from, correlation, &Arc::new(Request::OffsetFetch(request)));
        return;
    };
    let fetched = FetchedOffset {
        topic: TopicRef::Name("orders".into()),
        partition: 0,
        error: ErrorCode::None,
        offset: Offset(offset),
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    };
    let group =
        FetchedGroup { group: "g".into(), error: ErrorCode::None, partitions: vec![fetched] };
    let response = Response::OffsetFetch(OffsetFetchResponse { groups: vec![group] });
    t.effect(B1, Effect::Respond { to: from, correlation, response: Arc::new(response) });
}

#[test]
fn g6_fetched_offset_differs_from_the_log() {
    let mut t = Cluster::new();
    t.checkers.at(Instant::ZERO, 1);
    fetch_offset(&mut t, 1, None);
    t.checkers.at(Instant::ZERO, 2);
    t.offset(5, None);
    t.checkers.at(Instant::ZERO, 3);
    fetch_offset(&mut t, 1, Some(-1));
    t.expect_nothing();
    fetch_offset(&mut t, 2, None);
    t.checkers.at(Instant::ZERO, 4);
    fetch_offset(&mut t, 2, Some(5));
    t.expect_nothing();
    fetch_offset(&mut t, 3, None);
    fetch_offset(&mut t, 3, Some(-1));
    assert_eq!(t.codes(), ["G6"], "the coordinator has not read its log");
}

/// Checks the offset that a broker returns at a given metadata offset, after `orders` was recreated
/// and offset 3 was optionally committed for it.
fn check_recreated(knows: bool, commits: bool, offset: i64) -> Vec<&'static str> {
    let mut t = Cluster::new();
    t.checkers.at(Instant::ZERO, 1);
    t.offset(5, None);
    t.checkers.at(Instant::ZERO, 2);
    let id = Uuid([7; 4]);
    let partition = PartitionId { topic: id, partition: 0 };
    t.commit_metadata(&[
        MetadataRecord::RemoveTopic { id: TOPIC },
        MetadataRecord::Topic { name: "orders".into(), id },
        MetadataRecord::Partition { id: partition, state: registration() },
    ]);
    if knows {
        let offset = t.metadata_end + -1;
        t.note(B1, Event::MetadataApplied { offset, state: 1 });
    }
    t.checkers.at(Instant::ZERO, 3);
    if commits {
        t.offset(3, None);
    }
    t.checkers.at(Instant::ZERO, 4);
    fetch_offset(&mut t, 1, None);
    t.checkers.at(Instant::ZERO, 5);
    fetch_offset(&mut t, 1, Some(offset));
    t.codes().into_iter().filter(|code| *code == "G6").collect()
}

#[test]
fn g6_offset_from_before_the_topic_was_recreated() {
    let table = [
        (true, false, -1, true),
        (true, false, 5, false),
        (true, true, 3, true),
        (true, true, 5, false),
        (true, true, -1, false),
        // The broker has not applied the deletion yet, so the old offset is valid.
        (false, false, 5, true),
    ];
    for (knows, commits, offset, holds) in table {
        let expected: &[&str] = if holds { &[] } else { &["G6"] };
        assert_eq!(check_recreated(knows, commits, offset), expected, "{knows} {commits} {offset}");
    }
}

#[test]
fn g3_offsets_restart_in_a_recreated_topic() {
    let mut t = Cluster::new();
    for (offset, member, topic_id) in [(10, "a", Uuid([1; 4])), (5, "b", Uuid([2; 4]))] {
        let at = t.offset(offset, None);
        t.counts_of(topic_id, offset, at, (member, 1), None);
    }
    t.expect_nothing();
}

#[test]
fn r10_generation_decreases_or_changes_its_assignment() {
    type Member = (&'static str, Option<&'static str>, &'static str);
    let first: [Member; 2] = [("a", None, "0"), ("b", Some("i"), "1")];
    let table: [(i32, &[Member], bool); 7] = [
        (6, &[("a", None, "0,1")], true),
        (5, &first, true),
        // KIP-345: the same static member with a new member ID.
        (5, &[("a", None, "0"), ("c", Some("i"), "1")], true),
        (5, &[("a", None, "0,1")], false),
        (5, &[("c", None, "0"), ("b", Some("i"), "1")], false),
        (4, &first, false),
        (1, &first, false),
    ];
    for (generation, members, holds) in table {
        let mut t = Cluster::new();
        t.round(5, &first);
        t.expect_nothing();
        t.round(generation, members);
        let expected: &[&str] = if holds { &[] } else { &["R10"] };
        assert_eq!(t.codes(), expected, "{generation} {members:?}");
    }
}

#[test]
fn r10_a_group_that_was_removed_begins_again() {
    let mut t = Cluster::new();
    t.round(5, &[("a", None, "0")]);
    t.log_of_groups(&[(2, "", None)]);
    t.round(1, &[("a", None, "0")]);
    t.log_of_groups(&[(3, "", Some(epoch(7)))]);
    t.log_of_groups(&[(3, "", None)]);
    t.log_of_groups(&[(3, "", Some(epoch(1)))]);
    t.expect_nothing();
}

/// Returns a value that starts with an epoch.
fn epoch(epoch: i32) -> Vec<u8> {
    [&[0, 0][..], &epoch.to_be_bytes()].concat()
}

#[test]
fn r10_epoch_decreases_or_changes_its_assignment() {
    let value = |number| Some(epoch(number));
    type Records<'a> = &'a [(i16, &'a str, Option<Vec<u8>>)];
    let table: [(Records<'_>, bool); 9] = [
        (&[(3, "", value(6)), (7, "a", value(1)), (6, "", value(6)), (8, "a", value(6))], true),
        (&[(3, "", value(5))], false),
        (&[(6, "", value(4))], false),
        (&[(8, "a", value(4))], false),
        (&[(8, "a", value(-2))], true),
        (&[(8, "a", None), (8, "a", value(1))], true),
        (&[(7, "a", value(1))], false),
        (&[(7, "a", value(1)), (6, "", value(5))], false),
        (&[(7, "b", value(1))], true),
    ];
    for (records, holds) in table {
        let mut t = Cluster::new();
        let group = (3, "", value(5));
        let member = (8, "a", value(5));
        t.log_of_groups(&[group, (7, "a", value(0)), (6, "", value(5)), member]);
        t.expect_nothing();
        t.log_of_groups(records);
        let expected: &[&str] = if holds { &[] } else { &["R10"] };
        assert_eq!(t.codes(), expected, "{records:?}");
    }
}

#[test]
fn g2_sync_group_assignment_differs_from_the_log() {
    for (member, generation, given, holds) in
        [("a", 5, "0", true), ("a", 5, "1", false), ("a", 4, "0", false), ("c", 5, "", false)]
    {
        let mut t = Cluster::new();
        t.round(5, &[("a", None, "0"), ("b", None, "1")]);
        let request = SyncGroupRequest {
            group: "g".into(),
            generation,
            member: member.into(),
            instance: None,
            protocol_type: None,
            protocol: None,
            assignments: Vec::new(),
        };
        let from = ConnId(1);
        let correlation = CorrelationId(1);
        t.checkers.requested(B1, from, correlation, &Arc::new(Request::SyncGroup(request)));
        let response = Response::SyncGroup(SyncGroupResponse {
            error: ErrorCode::None,
            protocol_type: None,
            protocol: None,
            assignment: Bytes::from(given),
        });
        t.effect(B1, Effect::Respond { to: from, correlation, response: Arc::new(response) });
        let expected: &[&str] = if holds { &[] } else { &["G2"] };
        assert_eq!(t.codes(), expected, "{member} {generation} {given}");
    }
}

#[test]
fn rejected_commit_is_counted_if_its_member_was_fenced() {
    let mut t = Cluster::new();
    t.group(2, &[("b", 2, &[0])]);
    commit_request(&mut t, "b", 2, ErrorCode::RebalanceInProgress);
    commit_request(&mut t, "a", 1, ErrorCode::NotCoordinator);
    assert_eq!(t.checkers.refused_commits(), 0);
    commit_request(&mut t, "a", 1, ErrorCode::UnknownMemberId);
    // KIP-345: the replacement member is in the same generation.
    commit_request(&mut t, "a", 2, ErrorCode::FencedInstanceId);
    assert_eq!(t.checkers.refused_commits(), 2);
    t.expect_nothing();
}
