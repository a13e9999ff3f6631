//! Tests of the settings that emulate other Kafka clients.

use super::group::*;
use super::*;
use crate::op::Rebalance;

/// Returns a member with this configuration that has polled records 5 and 6 of partition 0.
fn at_work(config: ConsumerConfig) -> Script<Consumer> {
    let mut script = owning(member_with(config, None, Defects::NONE), "range", &[0]);
    script.respond_to(is_fetch, fetched(ErrorCode::None, vec![batch(5, 3, &["a", "b"])]));
    poll(1, &mut script, 9);
    assert_eq!(polled(&mut script), is(&[(5, "a"), (6, "b")]));
    script
}

/// Returns the offset in the pending commit.
fn commits(script: &Script<Consumer>) -> Option<i64> {
    let sent = script.pending.iter().find(|sent| is_commit(&sent.request))?;
    let Request::OffsetCommit(request) = &*sent.request else { return None };
    Some(request.partitions[0].offset.0)
}

#[test]
fn background_commit_includes_records_in_progress() {
    for (auto_commit_in_background, commit) in [(false, None), (true, Some(7))] {
        let config = ConsumerConfig { auto_commit_in_background, ..settings() };
        let mut script = at_work(config);
        script.pass(ms(1_500));
        assert_eq!(commits(&script), commit, "{auto_commit_in_background}");
    }
}

#[test]
fn background_commits_do_not_overlap_and_stop_after_leaving() {
    let config = ConsumerConfig { auto_commit_in_background: true, ..settings() };
    let mut script = at_work(config);
    script.pass(ms(1_500));
    let sent = script.take_matching(is_commit);
    script.pass(secs(3));
    assert_eq!(commits(&script), None, "only one commit is in flight");
    script.respond(&sent, committed(ErrorCode::None, &[0]));
    let sent = script.take_matching(is_commit);
    script.call(5, Op::Unsubscribe);
    script.respond(&sent, committed(ErrorCode::None, &[0]));
    script.pass(secs(5));
    assert_eq!(commits(&script), None);
}

#[test]
fn commit_before_rejoin_can_be_disabled() {
    for (commit_before_rejoin, commit) in [(true, Some(7)), (false, None)] {
        let config =
            ConsumerConfig { commit_before_rejoin, auto_commit_interval: secs(60), ..settings() };
        let mut script = at_work(config);
        script.pass(secs(3));
        script.respond_to(is_heartbeat, heartbeat(ErrorCode::RebalanceInProgress));
        assert_eq!(notice(&mut script), Some(Rebalance::Revoked(orders(&[0]))));
        notice(&mut script);
        assert_eq!(commits(&script), commit, "{commit_before_rejoin}");
        let joins = script.is_pending(is_join);
        assert_eq!(joins, !commit_before_rejoin, "the join waits for the commit");
    }
}

#[test]
fn poll_driven_member_sends_no_heartbeats_between_polls() {
    for (heartbeat_while_working, heartbeats) in [(true, true), (false, false)] {
        let config = ConsumerConfig { heartbeat_while_working, ..settings() };
        let mut script = at_work(config);
        script.pass(secs(10));
        let is_heartbeating = |script: &Script<Consumer>| script.is_pending(is_heartbeat);
        assert_eq!(is_heartbeating(&script), heartbeats, "{heartbeat_while_working}");
        poll(2, &mut script, 9);
        assert!(is_heartbeating(&script), "a poll resumes heartbeats");
    }
}

#[test]
fn poll_driven_member_heartbeats_on_a_poll_of_buffered_records() {
    let config = ConsumerConfig { heartbeat_while_working: false, ..settings() };
    let mut script = owning(member_with(config, None, Defects::NONE), "range", &[0]);
    script.respond_to(is_fetch, fetched(ErrorCode::None, vec![batch(5, 3, &["a", "b"])]));
    for (call, record) in [(1, (5, "a")), (2, (6, "b"))] {
        poll(call, &mut script, 1);
        assert_eq!(polled(&mut script), is(&[record]));
        let is_heartbeating = script.is_pending(is_heartbeat);
        assert_eq!(is_heartbeating, call == 2, "only the poll ten seconds later sends a heartbeat");
        script.pass(secs(10));
    }
}

#[test]
fn join_group_carries_the_configured_rebalance_timeout() {
    for (rebalance_timeout, notice) in [(Duration::ZERO, secs(300)), (secs(60), secs(60))] {
        let config = ConsumerConfig { rebalance_timeout, ..settings() };
        let mut script = member_with(config, None, Defects::NONE);
        let sent = script.take_matching(is_join);
        let Request::JoinGroup(request) = &*sent.request else { panic!("just found") };
        assert_eq!(request.rebalance_timeout, notice);
    }
}
