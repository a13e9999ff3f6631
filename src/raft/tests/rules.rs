//! One test per rule. Most rules also have a test with their defect enabled.

use super::*;
#[cfg(feature = "defects")]
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::message::raft::{BeginQuorumEpochRequest, QuorumFetchResponse};
use crate::raft::vote::{VoteContext, up_to_date};

#[test]
fn a_vote_response_is_sent_once_the_vote_is_durable() {
    let mut raft = voter(3, Defects::NONE);
    assert_eq!(call(&mut raft, &vote_request(1, 1, point(0, 0))), []);
    let mut out = Effects::new();
    // The first write persists only the epoch, and the second the vote.
    raft.saved(now(), FileKey::QuorumState, &mut out);
    assert_eq!(responses(&mut out), []);
    raft.saved(now(), FileKey::QuorumState, &mut out);
    let responses = responses(&mut out);
    assert!(responses.iter().all(granted) && responses.len() == 1, "{responses:?}");
    assert_eq!(raft.durable_vote(), (epoch(1), Some(key(1, 0))));
}

#[cfg(feature = "defects")]
#[test]
fn without_durability_a_vote_is_given_twice() {
    let defects = Defects::NONE.with(Defect::KraftVoteNotDurable);
    for candidate in [1, 2] {
        let mut raft = voter(3, defects);
        let responses = call(&mut raft, &vote_request(candidate, 1, point(0, 0)));
        assert!(
            responses.iter().all(granted) && responses.len() == 1,
            "granted before it is durable"
        );
    }
}

#[test]
fn a_vote_is_given_once_in_an_epoch() {
    let mut raft = voter(3, Defects::NONE);
    call(&mut raft, &vote_request(1, 1, point(0, 0)));
    settle(&mut raft);
    let [again] = &call(&mut raft, &vote_request(1, 1, point(0, 0)))[..] else { panic!() };
    let [other] = &call(&mut raft, &vote_request(2, 1, point(9, 9)))[..] else { panic!() };
    assert!(granted(again) && !granted(other));
}

#[test]
fn a_vote_needs_the_right_voter_and_a_known_candidate() {
    let mut raft = voter(3, Defects::NONE);
    for (voter, candidate, error) in [
        (key(0, 7), key(1, 0), ErrorCode::InvalidVoterKey),
        (key(0, 0), key(1, 7), ErrorCode::InconsistentVoterSet),
        (key(0, 0), key(1, 0), ErrorCode::None),
    ] {
        let last = point(0, 0);
        let request = VoteRequest { epoch: epoch(0), candidate, voter, last, pre_vote: true };
        let [Response::Vote(response)] = &call(&mut raft, &Request::Vote(request))[..] else {
            panic!("expected one response")
        };
        assert_eq!((response.error, response.granted), (error, error.is_ok()));
    }
}

#[test]
fn the_later_epoch_is_more_up_to_date_than_the_longer_log() {
    let rows = [
        (point(2, 5), point(2, 5), true),
        (point(2, 6), point(2, 5), true),
        (point(2, 4), point(2, 5), false),
        (point(3, 1), point(2, 5), true),
        (point(1, 9), point(2, 5), false),
    ];
    for (theirs, ours, expected) in rows {
        assert_eq!(up_to_date(theirs, ours, Defects::NONE), expected, "{theirs:?} {ours:?}");
    }
}

#[cfg(feature = "defects")]
#[test]
fn a_long_old_log_wins_when_recency_is_ignored() {
    let defects = Defects::NONE.with(Defect::KraftVoteIgnoresRecency);
    assert!(up_to_date(point(1, 9), point(2, 5), defects));
    assert!(!up_to_date(point(3, 1), point(2, 5), defects));
}

#[test]
fn votes_are_granted_by_role_and_state() {
    let base = VoteContext {
        role: RaftRole::Unattached,
        pre_vote: false,
        voted: None,
        leader_known: false,
        fetched: false,
        candidate: key(1, 0),
        up_to_date: true,
    };
    let me = Some(key(1, 0));
    let other = Some(key(2, 0));
    let rows = [
        ("no vote cast yet", base, true),
        ("the log is too old", VoteContext { up_to_date: false, ..base }, false),
        ("the same candidate again", VoteContext { voted: me, ..base }, true),
        ("voted for another candidate", VoteContext { voted: other, ..base }, false),
        ("a leader is known", VoteContext { leader_known: true, ..base }, false),
        ("a leader", VoteContext { role: RaftRole::Leader, pre_vote: true, ..base }, false),
        ("a follower", VoteContext { role: RaftRole::Follower, ..base }, false),
        (
            "a follower in contact with its leader",
            VoteContext { role: RaftRole::Follower, pre_vote: true, fetched: true, ..base },
            false,
        ),
        (
            "a follower that has not yet fetched",
            VoteContext { role: RaftRole::Follower, pre_vote: true, ..base },
            true,
        ),
        ("a pre-vote is not binding", VoteContext { pre_vote: true, voted: other, ..base }, true),
    ];
    for (reason, request, expected) in rows {
        assert_eq!(request.granted(), expected, "{reason}");
    }
}

#[test]
fn a_leader_alone_leads_once_its_first_record_is_durable() {
    let mut raft = leading(1, Defects::NONE);
    assert_eq!(raft.high_watermark(), Offset(1));
    assert_eq!(events(&mut raft).last(), Some(&RaftEvent::Leading { epoch: epoch(1) }));
    let mut out = Effects::new();
    assert_eq!(raft.append(now(), &[record("a"), record("b")], &mut out), Some(Offset(2)));
    assert_eq!(raft.high_watermark(), Offset(1), "not durable");
    raft.flushed(now(), raft.last(), &mut out);
    let [RaftEvent::Committed { base, last, batch, .. }] = &events(&mut raft)[..] else { panic!() };
    assert_eq!((*base, *last), (Offset(1), Offset(2)));
    let values: Vec<_> =
        crate::record::records(batch).unwrap().into_iter().map(|r| r.value).collect();
    assert_eq!(values, [Some(record("a")), Some(record("b"))]);
}

#[test]
fn a_node_takes_a_snapshot_whenever_its_log_has_grown_enough_and_drops_the_log_below() {
    let mut raft = leading(1, Defects::NONE);
    let state = || Bytes::from_static(b"state");
    let enough = usize::try_from(raft.server.quorum.snapshot_bytes).unwrap();
    for (size, expected) in [(1, false), (enough, true), (1, false), (enough, true)] {
        let mut out = Effects::new();
        let last = raft.append(now(), &[std::vec![0; size].into()], &mut out).unwrap();
        settle(&mut raft);
        events(&mut raft);
        let mut out = Effects::new();
        raft.snapshot_if_due(now(), last.next(), state, &mut out);
        let saves = |effect: &Effect| matches!(effect, Effect::Save { .. });
        assert_eq!(out.as_slice().iter().any(saves), expected, "{size} bytes more");
        let before = raft.start_offset();
        raft.saved(now(), FileKey::Snapshot, &mut out);
        assert_eq!(raft.start_offset(), if expected { last.next() } else { before });
    }
}

#[cfg(feature = "defects")]
#[test]
fn kraft_no_flush_commits_unflushed_records() {
    let mut raft = leading(1, Defects::NONE.with(Defect::KraftNoFlush));
    let mut out = Effects::new();
    raft.append(now(), &[record("a")], &mut out);
    assert_eq!(raft.high_watermark(), Offset(2));
}

#[test]
fn an_append_is_one_batch_and_one_flush_at_a_time() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    let mut out = Effects::new();
    raft.append(now(), &[record("a")], &mut out);
    raft.append(now(), &[record("b")], &mut out);
    let effects: Vec<Effect> = out.drain().collect();
    let [
        Effect::Append { log: LOG, base: Offset(1), .. },
        Effect::Flush { log: LOG, upto: first },
        Effect::Append { log: LOG, base: Offset(2), .. },
    ] = &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert_eq!(*first, point(1, 2));
    raft.flushed(now(), *first, &mut out);
    assert_eq!(out.as_slice(), [Effect::Flush { log: LOG, upto: point(1, 3) }]);
}

/// Returns a leader of epoch 2 with a record of epoch 1 at offset 0, which node 1 has fetched.
fn with_an_older_record(defects: Defects) -> Raft {
    let mut raft = leading(3, defects);
    let mut out = Effects::new();
    settle(&mut raft);
    raft.become_resigned(now(), Vec::new(), &mut out);
    raft.become_prospective(now(), &mut out);
    raft.become_candidate(now(), &mut out);
    settle(&mut raft);
    raft.become_leader(now(), &mut out);
    settle(&mut raft);
    assert_eq!((raft.epoch(), raft.end_offset()), (epoch(2), Offset(2)));
    call(&mut raft, &fetch_request(1, 2, point(1, 1), 0));
    raft
}

#[test]
fn a_majority_of_an_older_epochs_records_commits_nothing() {
    let mut raft = with_an_older_record(Defects::NONE);
    assert_eq!(raft.high_watermark(), Offset(0));
    call(&mut raft, &fetch_request(1, 2, point(2, 2), 0));
    assert_eq!(raft.high_watermark(), Offset(2));
}

#[cfg(feature = "defects")]
#[test]
fn off_by_one_a_majority_of_an_older_epochs_records_commits() {
    let raft = with_an_older_record(Defects::NONE.with(Defect::KraftCommitPriorEpoch));
    assert_eq!(raft.high_watermark(), Offset(1), "KAFKA-12619");
}

fn fetched(responses: &[Response]) -> &QuorumFetchResponse {
    let [Response::QuorumFetch(response)] = responses else { panic!("{responses:?}") };
    response
}

#[test]
fn a_fetch_with_nothing_new_is_delayed_until_it_times_out() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    call(&mut raft, &fetch_request(1, 1, point(1, 1), 0));
    assert_eq!(raft.high_watermark(), Offset(1));
    assert_eq!(call(&mut raft, &fetch_request(1, 1, point(1, 1), 1)), []);
    let late = Now { mono: now().mono + Duration::from_millis(500), ..now() };
    assert!(raft.deadline() <= Some(late.mono));
    let mut out = Effects::new();
    raft.wake(late, &mut out);
    assert_eq!(fetched(&responses(&mut out)).batches, Vec::<Bytes>::new());
}

#[test]
fn delayed_fetches_return_durable_records_to_voters_and_committed_to_observers() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    call(&mut raft, &fetch_request(1, 1, point(1, 1), 0));
    call(&mut raft, &fetch_request(1, 1, point(1, 1), 1));
    call(&mut raft, &fetch_request(9, 1, point(1, 1), 1));
    let mut out = Effects::new();
    raft.append(now(), &[record("a")], &mut out);
    assert_eq!(responses(&mut out), [], "not durable yet");
    raft.flushed(now(), point(1, 2), &mut out);
    let batches = |responses: Vec<Response>| fetched(&responses).batches.len();
    assert_eq!(batches(responses(&mut out)), 1, "the voter's response");
    let request = fetch_request(1, 1, point(1, 2), 1);
    raft.on_request(now(), ConnId::inbound(0), CorrelationId(1), &request, &mut out);
    let responses = responses(&mut out);
    assert_eq!(responses.len(), 2, "the observer's records, the voter's high watermark");
    assert_eq!(fetched(&responses[..1]).batches.len(), 1);
    assert_eq!(fetched(&responses[1..]).high_watermark, Offset(2));
}

#[test]
fn an_invalid_fetch_gets_an_error_or_a_divergence_point() {
    let mut raft = with_an_older_record(Defects::NONE);
    // The request's epoch and last fetched position, then the expected error and divergence point.
    let rows = [
        (1, point(1, 1), ErrorCode::FencedLeaderEpoch, None),
        (3, point(1, 1), ErrorCode::UnknownLeaderEpoch, None),
        (2, point(1, 2), ErrorCode::None, Some(point(1, 1))),
        (2, point(2, 9), ErrorCode::None, Some(point(2, 2))),
        (2, point(7, 2), ErrorCode::None, Some(point(2, 2))),
        (2, point(1, 1), ErrorCode::None, None),
    ];
    for (at, last, error, diverging) in rows {
        let responses = call(&mut raft, &fetch_request(1, at, last, 0));
        let response = fetched(&responses);
        assert_eq!((response.error, response.diverging), (error, diverging), "{at} {last:?}");
    }
    assert_eq!(raft.high_watermark(), Offset(0), "a diverging fetch does not count");
}

#[test]
fn a_follower_rejects_fetches_and_reports_the_leader() {
    let mut raft = voter(3, Defects::NONE);
    let begin = BeginQuorumEpochRequest { epoch: epoch(1), leader: NodeId(2), voter: key(0, 0) };
    call(&mut raft, &Request::BeginQuorumEpoch(begin));
    let responses = call(&mut raft, &fetch_request(1, 1, point(0, 0), 0));
    let response = fetched(&responses);
    let expected = (ErrorCode::NotLeaderOrFollower, Some(NodeId(2)));
    assert_eq!((response.error, response.leader), expected);
}

#[test]
fn a_resigning_leader_rejects_delayed_fetches() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    call(&mut raft, &fetch_request(9, 1, point(1, 1), 0));
    let mut out = Effects::new();
    raft.resign(now(), &mut out);
    assert_eq!(fetched(&responses(&mut out)).error, ErrorCode::NotLeaderOrFollower);
    let reported = events(&mut raft);
    let following = RaftEvent::Following { epoch: epoch(1), leader: NO_LEADER };
    assert!(reported.ends_with(&[RaftEvent::Resigned { epoch: epoch(1) }, following]));
    assert_eq!(raft.append(now(), &[record("a")], &mut out), None);
}

#[test]
fn a_delayed_copy_of_a_fetch_does_not_replace_a_newer_one() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    let request = fetch_request(9, 1, point(1, 1), 0);
    let from = ConnId::inbound(5);
    let mut out = Effects::new();
    raft.on_request(now(), from, CorrelationId(2), &request, &mut out);
    raft.on_request(now(), from, CorrelationId(1), &request, &mut out);
    raft.closed(now(), ConnId::inbound(6), &mut out);
    assert_eq!(raft.parked.len(), 1);
    raft.closed(now(), from, &mut out);
    assert_eq!(raft.parked.len(), 0);
}

#[test]
fn a_leader_describes_the_progress_of_each_replica() {
    let mut raft = leading(3, Defects::NONE);
    settle(&mut raft);
    call(&mut raft, &fetch_request(1, 1, point(0, 0), 0));
    call(&mut raft, &fetch_request(9, 1, point(1, 1), 0));
    let later = Now { wall: Timestamp(1_500), mono: now().mono + Duration::from_millis(500) };
    let reported = raft.describe(later);
    assert_eq!((reported.error, reported.epoch), (ErrorCode::None, epoch(1)));
    let lines = |replicas: &[crate::message::overview::QuorumReplica]| {
        let line = |reported: &crate::message::overview::QuorumReplica| {
            (reported.end.0, reported.fetched.0, reported.caught_up.0)
        };
        replicas.iter().map(line).collect::<Vec<_>>()
    };
    // The leader, a lagging voter and a voter that never fetched. Then a caught-up observer.
    assert_eq!(lines(&reported.voters), [(1, 1_500, 1_500), (0, 1_000, -1), (-1, -1, -1)]);
    assert_eq!(lines(&reported.observers), [(1, 1_000, 1_000)]);
    assert_eq!(voter(3, Defects::NONE).describe(later).error, ErrorCode::NotLeaderOrFollower);
}
