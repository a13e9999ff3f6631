//! Tests of one member's requests and rebalance notifications with a scripted coordinator.

use alloc::sync::Arc;

use super::*;
use crate::client::consumer::membership::embedded::{self, Subscription};
use crate::client::testing::{coordinator, position};
use crate::config::{AssignmentStrategy, GroupProtocol};
use crate::message::commit::{
    FetchedGroup, FetchedOffset, OffsetCommitResponse, OffsetFetchResponse,
};
use crate::message::consumer_group::{ConsumerGroupHeartbeatResponse, TopicPartitions};
use crate::message::group::{
    HeartbeatResponse, JoinGroupResponse, JoinedMember, LeaveGroupResponse, SyncGroupResponse,
};
use crate::op::{GroupMetadata, Position, Rebalance};

pub(super) fn settings() -> ConsumerConfig {
    ConsumerConfig { auto_commit_interval: secs(1), ..earliest_first() }
}

/// Returns a member that has subscribed to `orders` (two partitions) and found its coordinator.
pub(super) fn member_with(
    config: ConsumerConfig,
    instance: Option<&str>,
    defects: Defects,
) -> Script<Consumer> {
    let instance = instance.map(Arc::from);
    member_of(GroupSetup { id: "g".into(), instance, assignor: None }, config, defects)
}

fn member_of(group: GroupSetup, config: ConsumerConfig, defects: Defects) -> Script<Consumer> {
    let mut script = start(config, Some(group), defects, &[(1, 3), (1, 3)]);
    script.call(0, Op::Subscribe(vec!["orders".into()]));
    assert_eq!(script.take_returned(), [(0, Outcome::Done)]);
    script.pass(ms(150));
    let sent = script.take_request();
    assert!(matches!(&*sent.request, Request::FindCoordinator(_)), "{sent:?}");
    script.respond(&sent, coordinator("g", 1));
    script
}

fn member(strategy: AssignmentStrategy) -> Script<Consumer> {
    let config = ConsumerConfig { partition_assignment_strategy: strategy, ..settings() };
    member_with(config, None, Defects::NONE)
}

pub(super) fn orders(partitions: &[i32]) -> Vec<(TopicName, i32)> {
    partitions.iter().map(|partition| ("orders".into(), *partition)).collect()
}

pub(super) fn as_member(generation: i32) -> GroupMetadata {
    GroupMetadata { group: "g".into(), member: "m1".into(), instance: None, generation }
}

pub(super) fn is_join(request: &Request) -> bool {
    matches!(request, Request::JoinGroup(_))
}

pub(super) fn is_sync(request: &Request) -> bool {
    matches!(request, Request::SyncGroup(_))
}

pub(super) fn is_heartbeat(request: &Request) -> bool {
    matches!(request, Request::Heartbeat(_) | Request::ConsumerGroupHeartbeat(_))
}

pub(super) fn is_commit(request: &Request) -> bool {
    matches!(request, Request::OffsetCommit(_))
}

pub(super) fn is_offset_fetch(request: &Request) -> bool {
    matches!(request, Request::OffsetFetch(_))
}

pub(super) fn is_fetch(request: &Request) -> bool {
    matches!(request, Request::Fetch(_))
}

fn is_leave(request: &Request) -> bool {
    matches!(request, Request::LeaveGroup(_))
}

fn subscription(sent: &Sent) -> Subscription {
    let Request::JoinGroup(request) = &*sent.request else { panic!("{sent:?}") };
    Subscription::decode(&request.protocols[0].1).expect("valid subscription")
}

/// Builds a JoinGroup response in which another member is the leader.
pub(super) fn joined(error: ErrorCode, generation: i32, strategy: &str) -> Response {
    Response::JoinGroup(JoinGroupResponse {
        error,
        generation,
        protocol_type: Some("consumer".into()),
        protocol: Some(strategy.into()),
        leader: "other".into(),
        skip_assignment: false,
        member: "m1".into(),
        members: Vec::new(),
    })
}

pub(super) fn synced(error: ErrorCode, partitions: &[i32]) -> Response {
    Response::SyncGroup(SyncGroupResponse {
        error,
        protocol_type: None,
        protocol: None,
        assignment: embedded::encode_assignment(&orders(partitions)),
    })
}

pub(super) fn heartbeat(error: ErrorCode) -> Response {
    Response::Heartbeat(HeartbeatResponse { error })
}

pub(super) fn committed(error: ErrorCode, partitions: &[i32]) -> Response {
    let name = || TopicRef::Name("orders".into());
    let partitions = partitions.iter().map(|partition| (name(), *partition, error)).collect();
    Response::OffsetCommit(OffsetCommitResponse { partitions })
}

fn stored(error: ErrorCode, offsets: &[(i32, i64)]) -> Response {
    let stored = offsets.iter().map(|(partition, offset)| FetchedOffset {
        topic: TopicRef::Name("orders".into()),
        partition: *partition,
        error,
        offset: Offset(*offset),
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    });
    let group = "g".into();
    let partitions = stored.collect();
    let group = FetchedGroup { group, error: ErrorCode::None, partitions };
    Response::OffsetFetch(OffsetFetchResponse { groups: vec![group] })
}

/// Polls and returns the rebalance notification, if any.
pub(super) fn notice(script: &mut Script<Consumer>) -> Option<Rebalance> {
    script.call(77, Op::Poll { max_records: 9, timeout: Duration::ZERO });
    script.machine.check();
    let returned = script.take_returned();
    let outcome = returned.into_iter().find(|(call, _)| *call == 77).expect("poll returns").1;
    if let Outcome::Rebalanced(change) = outcome { Some((*change).clone()) } else { None }
}

/// Completes JoinGroup and SyncGroup with this generation and assignment.
pub(super) fn round(
    script: &mut Script<Consumer>,
    generation: i32,
    strategy: &str,
    partitions: &[i32],
) {
    script.respond_to(is_join, joined(ErrorCode::None, generation, strategy));
    script.respond_to(is_sync, synced(ErrorCode::None, partitions));
}

/// Assigns these partitions to the member, each with committed offset 5.
pub(super) fn owning(
    mut script: Script<Consumer>,
    strategy: &str,
    partitions: &[i32],
) -> Script<Consumer> {
    round(&mut script, 1, strategy, partitions);
    let sent = script.take_matching(is_offset_fetch);
    let offsets: Vec<(i32, i64)> = partitions.iter().map(|partition| (*partition, 5)).collect();
    script.respond(&sent, stored(ErrorCode::None, &offsets));
    let assigned = Rebalance::Assigned(orders(partitions), as_member(1));
    assert_eq!(notice(&mut script), Some(assigned));
    script
}

/// Responds to the next heartbeat with `error`.
fn respond_to_heartbeat(script: &mut Script<Consumer>, error: ErrorCode) {
    script.pass(secs(3));
    script.respond_to(is_heartbeat, heartbeat(error));
}

#[test]
fn member_rejoins_with_its_assigned_id_and_acts_as_leader() {
    let mut script = member(AssignmentStrategy::Range);
    script.respond_to(is_join, joined(ErrorCode::MemberIdRequired, -1, "range"));
    let sent = script.pending.iter().find(|sent| is_join(&sent.request));
    let Some(Request::JoinGroup(request)) = sent.map(|sent| &*sent.request) else {
        panic!("{:?}", script.pending)
    };
    assert_eq!(&*request.member, "m1");
    let notice = leads(&mut script, "range");
    let assigned = |member: &str, partition| {
        (Arc::from(member), embedded::encode_assignment(&orders(&[partition])))
    };
    assert_eq!(notice, [assigned("m1", 0), assigned("m2", 1)]);
}

/// Makes the member the leader of `m1` and `m2`, and returns the assignments that it sends.
fn leads(script: &mut Script<Consumer>, protocol: &str) -> Vec<(Arc<str>, Bytes)> {
    let sent = script.take_matching(is_join);
    let Request::JoinGroup(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!(&*request.protocols[0].0, protocol);
    let subscription = request.protocols[0].1.clone();
    let Response::JoinGroup(mut response) = joined(ErrorCode::None, 1, protocol) else {
        panic!("wrong API")
    };
    let member = |member: &str| JoinedMember {
        member: member.into(),
        instance: None,
        subscription: subscription.clone(),
    };
    response.leader = "m1".into();
    response.members = vec![member("m1"), member("m2")];
    script.respond(&sent, Response::JoinGroup(response));
    let sent = script.take_matching(is_sync);
    let Request::SyncGroup(request) = &*sent.request else { panic!("wrong API") };
    let notice = request.assignments.clone();
    script.respond(&sent, synced(ErrorCode::None, &[]));
    notice
}

/// Assigns all partitions to the member whose id sorts last.
fn to_the_last(members: &[assignor::Member], counts: &assignor::Counts) -> assignor::Assignments {
    let all = counts.iter();
    let all = all.flat_map(|(topic, count)| (0..*count).map(|at| (topic.clone(), at)));
    let last = members.iter().map(|member| member.id.clone()).max();
    last.map(|last| (last, all.collect())).into_iter().collect()
}

#[test]
fn leader_uses_the_custom_assignor() {
    let group = GroupSetup { id: "g".into(), instance: None, assignor: Some(to_the_last) };
    let mut script = member_of(group, settings(), Defects::NONE);
    let notice = leads(&mut script, "custom");
    assert_eq!(notice, [("m2".into(), embedded::encode_assignment(&orders(&[0, 1])))]);
    assert_eq!(self::notice(&mut script), Some(Rebalance::Assigned(vec![], as_member(1))));
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    assert_eq!(subscription(&script.take_matching(is_join)).owned, []);
}

#[test]
fn unstable_offsets_are_fetched_again() {
    let mut script = member(AssignmentStrategy::Range);
    round(&mut script, 1, "range", &[0]);
    let sent = script.take_matching(is_offset_fetch);
    let Request::OffsetFetch(request) = &*sent.request else { panic!("wrong API") };
    assert!(request.require_stable);
    script.respond(&sent, stored(ErrorCode::UnstableOffsetCommit, &[(0, -1)]));
    assert!(script.pending.is_empty(), "{:?}", script.pending);
    script.pass(ms(150));
    script.respond_to(is_offset_fetch, stored(ErrorCode::None, &[(0, 5)]));
    let fetch = script.take_matching(is_fetch);
    assert_eq!(fetched_from(&fetch), [(0, 5, 3)]);
}

#[test]
fn without_a_committed_offset_the_policy_decides() {
    let mut script = member(AssignmentStrategy::Range);
    round(&mut script, 1, "range", &[0]);
    script.respond_to(is_offset_fetch, stored(ErrorCode::None, &[(0, -1)]));
    script.take_matching(|request| matches!(request, Request::ListOffsets(_)));
}

#[test]
fn eager_member_revokes_all_and_commits_before_it_rejoins() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0, 1]);
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    assert!(!script.is_pending(is_join), "the revocation is pending");
    assert_eq!(notice(&mut script), Some(Rebalance::Revoked(orders(&[0, 1]))));
    assert_eq!(notice(&mut script), None);
    assert!(!script.is_pending(is_join), "the commit is pending");
    script.respond_to(is_commit, committed(ErrorCode::None, &[0, 1]));
    let sent = script.take_matching(is_join);
    assert_eq!(subscription(&sent).owned, []);
}

#[test]
fn a_cooperative_member_keeps_partitions_that_are_not_reassigned() {
    let name = "cooperative-sticky";
    let mut script = owning(member(AssignmentStrategy::CooperativeSticky), name, &[0, 1]);
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    let sent = script.take_matching(is_join);
    let claim = subscription(&sent);
    assert_eq!((claim.owned, claim.generation), (orders(&[0, 1]), 1));
    script.respond(&sent, joined(ErrorCode::None, 2, name));
    script.respond_to(is_sync, synced(ErrorCode::None, &[0]));
    assert_eq!(notice(&mut script), Some(Rebalance::Revoked(orders(&[1]))));
    script.respond_to(is_commit, committed(ErrorCode::None, &[0, 1]));
    assert_eq!(notice(&mut script), Some(Rebalance::Assigned(vec![], as_member(2))));
    let claim = subscription(&script.take_matching(is_join));
    assert_eq!((claim.owned, claim.generation), (orders(&[0]), 2), "the round that moves 1");
}

#[test]
fn owned_partitions_carry_the_generation_of_their_assignment() {
    let name = "cooperative-sticky";
    let mut script = owning(member(AssignmentStrategy::CooperativeSticky), name, &[0]);
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    script.respond_to(is_join, joined(ErrorCode::None, 2, name));
    script.respond_to(is_sync, synced(ErrorCode::RebalanceInProgress, &[]));
    script.pass(ms(150));
    assert_eq!(subscription(&script.take_matching(is_join)).generation, 1);
}

/// Returns a static member that owns a partition in generation 1, and joins generation 3 after 3 s.
fn static_member_after_a_skipped_generation(rebalance_timeout: Duration) -> Script<Consumer> {
    let name = "cooperative-sticky";
    let partition_assignment_strategy = AssignmentStrategy::CooperativeSticky;
    let config = ConsumerConfig { partition_assignment_strategy, rebalance_timeout, ..settings() };
    let mut script = member_with(config, Some("s"), Defects::NONE);
    round(&mut script, 1, name, &[0]);
    script.respond_to(is_offset_fetch, stored(ErrorCode::None, &[(0, 5)]));
    notice(&mut script);
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    script.respond_to(is_join, joined(ErrorCode::None, 3, name));
    script
}

#[test]
fn static_member_keeps_its_partitions_if_no_rebalance_can_have_timed_out() {
    let mut script = static_member_after_a_skipped_generation(secs(60));
    assert!(script.is_pending(is_sync));
    assert_eq!(notice(&mut script), None);
}

#[test]
fn static_member_that_missed_a_generation_loses_its_partitions() {
    let mut script = static_member_after_a_skipped_generation(secs(2));
    assert!(!script.is_pending(is_sync), "the partition may have moved in generation 2");
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
    assert!(subscription(&script.take_matching(is_join)).owned.is_empty());
}

#[test]
fn unknown_member_loses_its_partitions_before_it_rejoins() {
    let mut script =
        owning(member(AssignmentStrategy::CooperativeSticky), "cooperative-sticky", &[0]);
    respond_to_heartbeat(&mut script, ErrorCode::UnknownMemberId);
    assert!(!script.is_pending(is_join), "the loss has not been reported yet");
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
    let sent = script.take_matching(is_join);
    let Request::JoinGroup(request) = &*sent.request else { panic!("wrong API") };
    assert!(request.member.is_empty() && subscription(&sent).owned.is_empty());
}

#[test]
fn unknown_member_rejoins_only_after_the_next_poll() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    assert_eq!(notice(&mut script), Some(Rebalance::Revoked(orders(&[0]))));
    respond_to_heartbeat(&mut script, ErrorCode::UnknownMemberId);
    assert!(!script.is_pending(is_join), "the application is still processing");
    script.call(5, Op::Commit(Some(vec![position("orders", 0, 5)])));
    assert_eq!(script.take_returned(), [(5, Outcome::Failed(ErrorCode::RebalanceInProgress))]);
    assert_eq!(notice(&mut script), None);
    script.take_matching(is_join);
}

#[test]
fn fenced_static_member_fails_and_does_not_rejoin() {
    let mut script = member_with(settings(), Some("s"), Defects::NONE);
    round(&mut script, 1, "range", &[]);
    notice(&mut script);
    respond_to_heartbeat(&mut script, ErrorCode::FencedInstanceId);
    poll(5, &mut script, 9);
    assert_eq!(script.take_returned(), [(5, Outcome::Failed(ErrorCode::FencedInstanceId))]);
    assert!(!script.is_pending(is_join));
}

#[test]
fn commit_fails_on_illegal_generation_and_retries_on_not_coordinator() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    let mut moved = script.clone();
    script.call(5, Op::Commit(None));
    let sent = script.take_matching(is_commit);
    let Request::OffsetCommit(request) = &*sent.request else { panic!("wrong API") };
    let by = &request.committer;
    assert_eq!((&*by.member, by.generation, request.partitions[0].offset), ("m1", 1, Offset(5)));
    script.respond(&sent, committed(ErrorCode::IllegalGeneration, &[0]));
    assert_eq!(script.take_returned(), [(5, Outcome::Failed(ErrorCode::IllegalGeneration))]);
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
    moved.call(5, Op::Commit(None));
    moved.respond_to(is_commit, committed(ErrorCode::NotCoordinator, &[0]));
    moved.pass(ms(150));
    moved.take_matching(|request| matches!(request, Request::FindCoordinator(_)));
    assert_eq!(moved.take_returned(), []);
}

#[test]
fn commit_retry_waits_for_the_rebalance() {
    let name = "cooperative-sticky";
    let config = ConsumerConfig {
        partition_assignment_strategy: AssignmentStrategy::CooperativeSticky,
        retry_backoff: secs(5),
        retry_backoff_max: secs(5),
        ..settings()
    };
    let mut script = owning(member_with(config, None, Defects::NONE), name, &[0]);
    script.call(5, Op::Commit(None));
    script.respond_to(is_commit, committed(ErrorCode::CoordinatorLoadInProgress, &[0]));
    respond_to_heartbeat(&mut script, ErrorCode::RebalanceInProgress);
    script.pass(secs(5));
    assert!(!script.is_pending(is_commit), "a commit needs a generation");
    round(&mut script, 2, name, &[0]);
    let sent = script.take_matching(is_commit);
    let Request::OffsetCommit(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!(request.committer.generation, 2);
}

#[test]
fn application_may_commit_an_unassigned_partition() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    script.call(5, Op::Commit(Some(vec![position("orders", 1, 9)])));
    let sent = script.take_matching(is_commit);
    let Request::OffsetCommit(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!(request.partitions[0].partition, 1);
}

/// Builds an OffsetFetch response with leader epoch 4. The member's metadata has epoch 3.
fn newer(offset: i64) -> Response {
    let Response::OffsetFetch(mut response) = stored(ErrorCode::None, &[(0, offset)]) else {
        panic!("wrong API")
    };
    response.groups[0].partitions[0].leader_epoch = LeaderEpoch(4);
    Response::OffsetFetch(response)
}

#[test]
fn leader_older_than_the_committed_epoch_is_ignored() {
    let mut script = member(AssignmentStrategy::Range);
    round(&mut script, 1, "range", &[0]);
    script.respond_to(is_offset_fetch, newer(5));
    script.pass(secs(1));
    let is_leaders =
        |request: &Request| matches!(request, Request::Fetch(_) | Request::OffsetForLeaderEpoch(_));
    assert!(!script.is_pending(is_leaders), "{:?}", script.pending);
    script.metadata = metadata(&[(2, 4), (1, 3)]);
    script.pass(secs(2));
    assert_eq!(script.take_matching(is_leaders).node, 2);
}

#[test]
fn an_offset_is_committed_with_the_newest_epoch_that_was_read() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    script.respond_to(
        is_fetch,
        fetched(ErrorCode::None, vec![batch(5, 2, &["a"]), batch(6, 3, &["b"])]),
    );
    poll(5, &mut script, 9);
    script.take_returned();
    assert_eq!(epochs_for(&script, [6, 7]), [3, 3]);
    for (given, sent) in [(LeaderEpoch::NONE, 3), (LeaderEpoch(2), 2)] {
        let mut script = script.clone();
        script.call(6, Op::Commit(Some(vec![Position { leader_epoch: given, ..bare(6) }])));
        let request = script.take_matching(is_commit);
        let Request::OffsetCommit(request) = &*request.request else { panic!("wrong API") };
        assert_eq!(request.partitions[0].leader_epoch, LeaderEpoch(sent));
    }
}

/// Returns a position in partition 0 without a leader epoch.
fn bare(offset: i64) -> Position {
    position("orders", 0, offset)
}

/// Returns the leader epochs that these offsets would be committed with.
fn epochs_for<const N: usize>(script: &Script<Consumer>, offsets: [i64; N]) -> [i32; N] {
    let mut positions = offsets.map(bare);
    script.machine.add_epochs(&mut positions);
    positions.map(|position| position.leader_epoch.0)
}

/// librdkafka compares epochs first, so after a newer epoch it would commit no offsets with the
/// records' own epoch.
#[test]
fn commit_uses_the_record_epoch_and_not_the_current_one() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    let fetch = script.take_matching(is_fetch);
    assert_eq!(fetched_from(&fetch), [(0, 5, 3)]);
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(5, 1, &["a"])]));
    poll(5, &mut script, 9);
    assert_eq!(epochs_for(&script, [6]), [1]);
}

#[test]
fn an_offset_beyond_all_that_was_read_is_committed_without_an_epoch() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    script.respond_to(is_fetch, fetched(ErrorCode::None, vec![batch(5, 3, &["a"])]));
    poll(5, &mut script, 9);
    let to = SeekTo::Offset(Offset(12));
    script.call(6, Op::Seek { topic: "orders".into(), partition: 0, to });
    assert_eq!(epochs_for(&script, [6, 7, 12]), [3, -1, -1]);
}

#[test]
fn one_unstable_offset_delays_the_whole_request() {
    let mut script = member(AssignmentStrategy::Range);
    round(&mut script, 1, "range", &[0, 1]);
    let sent = script.take_matching(is_offset_fetch);
    let Response::OffsetFetch(mut response) = stored(ErrorCode::None, &[(0, 5), (1, 6)]) else {
        panic!("wrong API")
    };
    response.groups[0].partitions[1].error = ErrorCode::UnstableOffsetCommit;
    script.respond(&sent, Response::OffsetFetch(response));
    assert!(!script.is_pending(is_fetch));
    script.pass(ms(150));
    let sent = script.take_matching(is_offset_fetch);
    let Request::OffsetFetch(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!(request.groups[0].partitions.as_ref().map(Vec::len), Some(2));
}

/// Moves the coordinator to broker 2. The member detects this through a commit.
fn coordinator_moves(script: &mut Script<Consumer>) {
    script.call(5, Op::Commit(None));
    script.respond_to(is_commit, committed(ErrorCode::NotCoordinator, &[0]));
    script.pass(ms(150));
    let sent = script.take_matching(|request| matches!(request, Request::FindCoordinator(_)));
    script.respond(&sent, coordinator("g", 2));
}

#[test]
fn new_coordinator_confirms_the_generation_before_offset_fetch() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    coordinator_moves(&mut script);
    script.call(6, Op::Committed(orders(&[0])));
    assert!(!script.is_pending(is_offset_fetch), "{:?}", script.pending);
    let sent = script.take_matching(is_heartbeat);
    assert_eq!(sent.node, 2);
    script.respond(&sent, heartbeat(ErrorCode::None));
    assert_eq!(script.take_matching(is_offset_fetch).node, 2);
}

#[test]
fn no_extra_heartbeats_are_sent_during_a_rebalance() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    coordinator_moves(&mut script);
    script.call(6, Op::Committed(orders(&[0])));
    script.respond_to(is_heartbeat, heartbeat(ErrorCode::RebalanceInProgress));
    assert!(!script.is_pending(is_heartbeat), "{:?}", script.pending);
    assert!(!script.is_pending(is_offset_fetch), "{:?}", script.pending);
}

#[test]
fn new_coordinator_gets_a_full_heartbeat_before_offset_fetch() {
    let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..settings() };
    let mut script = member_with(config, None, Defects::NONE);
    for assignment in [Some(&[0][..]), None] {
        script.respond_to(is_heartbeat, kip848(1, assignment));
    }
    script.respond_to(is_offset_fetch, stored(ErrorCode::None, &[(0, 5)]));
    coordinator_moves(&mut script);
    script.call(6, Op::Committed(orders(&[0])));
    assert!(!script.is_pending(is_offset_fetch), "{:?}", script.pending);
    let sent = script.take_matching(is_heartbeat);
    let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("wrong API") };
    assert!(sent.node == 2 && request.owned.is_some(), "{request:?}");
    script.respond(&sent, kip848(1, Some(&[0])));
    assert_eq!(script.take_matching(is_offset_fetch).node, 2);
}

#[test]
fn committed_offsets_are_returned_in_request_order() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    script.call(5, Op::Committed(orders(&[1, 0])));
    script.respond_to(is_offset_fetch, stored(ErrorCode::None, &[(0, 7), (1, -1)]));
    let returned = script.take_returned();
    let [(5, Outcome::Committed(positions))] = &returned[..] else { panic!("{returned:?}") };
    let offsets: Vec<(i32, Offset)> =
        positions.iter().map(|position| (position.partition, position.offset)).collect();
    assert_eq!(offsets, [(1, Offset::NONE), (0, Offset(7))]);
}

/// Returns the offsets auto-committed by the poll after a delivery and by the delivering poll.
fn auto_committed(defects: Defects) -> (Option<i64>, Option<i64>) {
    let script = member_with(settings(), None, defects);
    let mut script = owning(script, "range", &[0]);
    script.pass(ms(1_500));
    script.respond_to(is_fetch, fetched(ErrorCode::None, vec![batch(5, 3, &["a", "b"])]));
    let offset = |script: &mut Script<Consumer>| {
        let at = script.pending.iter().position(|sent| is_commit(&sent.request))?;
        let sent = script.pending.remove(at).expect("wrong API");
        let Request::OffsetCommit(request) = &*sent.request else { return None };
        script.respond(&sent, committed(ErrorCode::None, &[0]));
        Some(request.partitions[0].offset.0)
    };
    poll(1, &mut script, 9);
    assert_eq!(polled(&mut script), is(&[(5, "a"), (6, "b")]));
    let delivering = offset(&mut script);
    script.pass(ms(1_500));
    notice(&mut script);
    (offset(&mut script), delivering)
}

#[test]
fn a_poll_commits_the_offsets_of_earlier_polls() {
    assert_eq!(auto_committed(Defects::NONE), (Some(7), Some(5)));
}

#[test]
fn autocommit_latest_poll_defect_commits_at_delivery() {
    let broken = Defects::NONE.with(Defect::AutocommitLatestPoll);
    if broken.has(Defect::AutocommitLatestPoll) {
        assert_eq!(auto_committed(broken), (None, Some(7)));
    }
}

#[test]
fn close_commits_and_leaves_unless_the_member_is_static() {
    let mut script = owning(member(AssignmentStrategy::Range), "range", &[0]);
    script.call(5, Op::Close);
    let sent = script.take_matching(is_commit);
    assert!(!script.is_pending(is_leave), "the commit precedes the leave");
    script.respond(&sent, committed(ErrorCode::None, &[0]));
    let sent = script.take_matching(is_leave);
    assert_eq!(script.take_returned(), []);
    let left = LeaveGroupResponse { error: ErrorCode::None, members: Vec::new() };
    script.respond(&sent, Response::LeaveGroup(left));
    assert_eq!(script.take_returned(), [(5, Outcome::Done)]);
    let mut fixed = member_with(settings(), Some("s"), Defects::NONE);
    round(&mut fixed, 1, "range", &[]);
    fixed.call(5, Op::Close);
    assert_eq!(fixed.take_returned(), [(5, Outcome::Done)]);
}

#[test]
fn a_member_whose_application_does_not_poll_leaves_until_it_does() {
    let config = ConsumerConfig { max_poll_interval: secs(10), ..settings() };
    let mut script = owning(member_with(config, None, Defects::NONE), "range", &[0]);
    for _ in 0..3 {
        respond_to_heartbeat(&mut script, ErrorCode::None);
    }
    script.pass(secs(1));
    script.take_matching(is_leave);
    assert!(!script.is_pending(is_join));
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
    script.take_matching(is_join);
}

#[test]
fn response_for_an_earlier_membership_is_ignored() {
    let mut script = member(AssignmentStrategy::Range);
    let first = script.take_matching(is_join);
    script.call(1, Op::Unsubscribe);
    script.call(2, Op::Subscribe(vec!["orders".into()]));
    assert_eq!(script.take_returned(), [(1, Outcome::Done), (2, Outcome::Done)]);
    let second = script.take_matching(is_join);
    script.respond(&first, joined(ErrorCode::None, 2, "range"));
    assert!(!script.is_pending(is_sync), "the member left that generation");
    script.respond(&second, joined(ErrorCode::None, 3, "range"));
    assert!(script.is_pending(is_sync));
}

pub(super) fn kip848(epoch: i32, assignment: Option<&[i32]>) -> Response {
    let topic = |partitions: &[i32]| -> TopicPartitions {
        vec![(crate::client::testing::topic_id(), partitions.to_vec())]
    };
    Response::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse {
        error: ErrorCode::None,
        message: None,
        member: None,
        member_epoch: epoch,
        heartbeat_interval: secs(5),
        assignment: assignment.map(topic),
    })
}

#[test]
fn kip848_member_reports_its_partitions_after_a_revocation() {
    let config = ConsumerConfig {
        group_protocol: GroupProtocol::Consumer,
        enable_auto_commit: false,
        ..settings()
    };
    let mut script = member_with(config, None, Defects::NONE);
    let owned = |sent: &Sent| {
        let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("{sent:?}") };
        let partitions = |owned: &TopicPartitions| -> Vec<i32> {
            owned.iter().flat_map(|(_, partitions)| partitions.clone()).collect()
        };
        (request.member_epoch, request.owned.as_ref().map(partitions))
    };
    let sent = script.take_matching(is_heartbeat);
    assert_eq!(owned(&sent), (0, Some(vec![])));
    script.respond(&sent, kip848(1, Some(&[0, 1])));
    let sent = script.take_matching(is_heartbeat);
    assert_eq!(owned(&sent), (1, Some(vec![0, 1])));
    let Some(Rebalance::Assigned(given, _)) = notice(&mut script) else { panic!("assigned") };
    assert_eq!(given, orders(&[0, 1]));
    script.respond(&sent, kip848(1, Some(&[0])));
    assert!(!script.is_pending(is_heartbeat), "the revocation is pending");
    assert_eq!(notice(&mut script), Some(Rebalance::Revoked(orders(&[1]))));
    notice(&mut script);
    let sent = script.take_matching(is_heartbeat);
    assert_eq!(owned(&sent), (1, Some(vec![0])));
    script.respond(&sent, kip848(2, None));
    let Some(Rebalance::Assigned(given, metadata)) = notice(&mut script) else { panic!("renewed") };
    assert_eq!((given, metadata.generation), (vec![], 2));
}

#[test]
fn kip848_member_reports_pending_partitions_as_owned() {
    let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..settings() };
    let mut script = member_with(config, None, Defects::NONE);
    let sent = script.take_matching(is_heartbeat);
    let Response::ConsumerGroupHeartbeat(mut response) = kip848(1, None) else {
        panic!("wrong API")
    };
    let of_unknown_topic = Some(vec![(crate::ids::Uuid([9; 4]), vec![0, 1])]);
    response.assignment.clone_from(&of_unknown_topic);
    script.respond(&sent, Response::ConsumerGroupHeartbeat(response));
    let sent = script.take_matching(is_heartbeat);
    let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!(request.owned, of_unknown_topic);
}

#[test]
fn fenced_kip848_member_rejoins_with_its_id_and_no_partitions() {
    let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..settings() };
    let mut script = member_with(config, None, Defects::NONE);
    let name = |sent: &Sent| {
        let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("{sent:?}") };
        Arc::clone(&request.member)
    };
    let sent = script.take_matching(is_heartbeat);
    let member_id = name(&sent);
    script.respond(&sent, kip848(1, Some(&[0])));
    notice(&mut script);
    let sent = script.take_matching(is_heartbeat);
    let Response::ConsumerGroupHeartbeat(mut fenced) = kip848(0, None) else { panic!("wrong API") };
    fenced.error = ErrorCode::FencedMemberEpoch;
    script.respond(&sent, Response::ConsumerGroupHeartbeat(fenced));
    assert!(!script.is_pending(is_heartbeat));
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
    let sent = script.take_matching(is_heartbeat);
    let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("wrong API") };
    assert_eq!((request.member_epoch, &request.owned), (0, &Some(vec![])));
    assert_eq!(name(&sent), member_id);
}
