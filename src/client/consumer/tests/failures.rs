//! Tests of authorization failures, closing with pending calls, and delayed heartbeats.

use super::group::*;
use super::*;
use crate::config::GroupProtocol;
use crate::ids::NodeId;
use crate::message::coordinator::{FindCoordinatorResponse, FoundCoordinator};
use crate::op::Rebalance;

#[test]
fn max_poll_interval_applies_after_a_failed_poll() {
    let config = ConsumerConfig { max_poll_interval: secs(10), ..settings() };
    let mut script = owning(member_with(config, None, Defects::NONE), "range", &[0]);
    script.call(5, Op::Commit(None));
    script.respond_to(is_commit, committed(ErrorCode::NotCoordinator, &[0]));
    script.call(6, Op::Poll { max_records: 9, timeout: secs(5) });
    script.pass(ms(150));
    let sent = script.take_matching(|request| matches!(request, Request::FindCoordinator(_)));
    let error = ErrorCode::GroupAuthorizationFailed;
    let denied = FoundCoordinator { key: "g".into(), error, node: NodeId::NONE, endpoint: None };
    let coordinators = vec![denied];
    script.respond(&sent, Response::FindCoordinator(FindCoordinatorResponse { coordinators }));
    assert!(script.take_returned().contains(&(6, Outcome::Failed(error))));
    script.pass(secs(11));
    assert_eq!(notice(&mut script), Some(Rebalance::Lost(orders(&[0]))));
}

#[test]
fn changed_subscription_is_resent_in_each_new_epoch() {
    let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..settings() };
    let mut script = member_with(config, None, Defects::NONE);
    // Responds to the next heartbeat with `epoch`, and returns the number of topics in the request.
    let names = |script: &mut Script<Consumer>, epoch| {
        let sent = script.take_matching(is_heartbeat);
        script.respond(&sent, kip848(epoch, None));
        let Request::ConsumerGroupHeartbeat(request) = &*sent.request else { panic!("{sent:?}") };
        request.subscribed_topics.as_ref().map(Vec::len)
    };
    assert_eq!(names(&mut script, 1), Some(1));
    script.pass(secs(5));
    assert_eq!(names(&mut script, 1), None, "the subscription has never changed");
    script.call(1, Op::Subscribe(vec!["notes".into(), "orders".into()]));
    assert_eq!(names(&mut script, 1), Some(2));
    script.call(2, Op::Subscribe(vec!["orders".into()]));
    assert_eq!(names(&mut script, 1), Some(1));
    for expected in [None, Some(1), None] {
        script.pass(secs(5));
        assert_eq!(names(&mut script, 2), expected);
    }
}

#[test]
fn periodic_full_heartbeat_recovers_a_missed_assignment() {
    let config = ConsumerConfig { group_protocol: GroupProtocol::Consumer, ..settings() };
    let mut script = member_with(config, None, Defects::NONE);
    // Responds like a coordinator that has already sent this assignment once. Returns the number of
    // incremental heartbeats before a full one.
    let heartbeats_848 = |script: &mut Script<Consumer>, assignment: &[i32]| {
        (0..20).find(|_| {
            if !script.is_pending(is_heartbeat) {
                script.pass(secs(5));
            }
            let sent = script.take_matching(is_heartbeat);
            let Request::ConsumerGroupHeartbeat(it) = &*sent.request else { panic!("{sent:?}") };
            let is_full = it.rebalance_timeout.is_some();
            script.respond(&sent, kip848(1, is_full.then_some(assignment)));
            is_full
        })
    };
    assert_eq!(heartbeats_848(&mut script, &[]), Some(0), "the first heartbeat is full");
    assert!(matches!(notice(&mut script), Some(Rebalance::Assigned(..))));
    assert_eq!(heartbeats_848(&mut script, &[1]), Some(9));
    let Some(Rebalance::Assigned(given, _)) = notice(&mut script) else { panic!("assigned") };
    assert_eq!(given, orders(&[1]));
}

#[test]
fn close_completes_pending_calls() {
    let mut script = owning(member_with(settings(), None, Defects::NONE), "range", &[0]);
    script.call(5, Op::Committed(orders(&[0])));
    script.call(6, Op::Commit(None));
    script.call(7, Op::Commit(None));
    script.call(8, Op::Close);
    script.pass(settings().request_timeout + secs(1));
    let error = ErrorCode::NetworkException;
    let outcomes = [
        (6, Outcome::Unknown(error)),
        (7, Outcome::Failed(error)),
        (5, Outcome::Failed(error)),
        (8, Outcome::Done),
    ];
    assert_eq!(script.take_returned(), outcomes);
}

#[test]
fn buffered_records_are_dropped_on_topic_authorization_failure() {
    let (mut script, fetch) = positioned(earliest_first(), 0, 3);
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(0, 3, &["a"])]));
    script.metadata = metadata(&[(-1, 4)]);
    script.pass(secs(301));
    let error = ErrorCode::TopicAuthorizationFailed;
    script.metadata.topics[0].error = error;
    script.pass(secs(2));
    script.machine.check();
    poll(5, &mut script, 9);
    assert_eq!(script.take_returned(), [(5, Outcome::Failed(error))]);
}
