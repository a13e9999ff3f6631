//! Tests a member against scripted results of its calls.

use seedlog::time::Timestamp;

use super::*;
use seedlog_cluster::cluster::{self, Cluster};
use seedlog_cluster::scenario::script::Role;

/// Returns a started member in a world where only the test completes its calls.
fn member(commit: &str) -> (MemberClient, World<Process>) {
    member_with(&format!("commit = {commit:?}"))
}

fn member_with(keys: &str) -> (MemberClient, World<Process>) {
    let text = format!("# A member.\n[workload]\nconsumers = 1\n[group]\n{keys}\n");
    let scenario = Scenario::parse("s.toml", &text, &[]).unwrap_or_else(|e| panic!("{e}"));
    let (mut world, cluster): (_, Cluster) = cluster::build(&scenario, Seed(1));
    let process = cluster.all(Role::Consumer).next().expect("there is one");
    let work = scenario.group.as_ref().expect("the text has one");
    let mut member = MemberClient::new(&scenario, work, Seed(1), 0, process);
    member.started(&mut world);
    (member, world)
}

/// Returns the call that the member is waiting for.
fn awaited(member: &MemberClient) -> (&'static str, CallId) {
    match &member.stage {
        MemberStage::Poll(call) => ("poll", *call),
        MemberStage::Commit(call, _) => ("commit", *call),
        MemberStage::Leave(call) => ("leave", *call),
        MemberStage::Close(call) => ("close", *call),
        stage @ (MemberStage::Out
        | MemberStage::Work(..)
        | MemberStage::Full
        | MemberStage::Closed
        | MemberStage::Backoff(_)) => {
            panic!("{stage:?} waits for no call")
        }
    }
}

/// Completes the awaited call, and returns what the member waits for next.
fn complete(
    member: &mut MemberClient,
    world: &mut World<Process>,
    outcome: Outcome,
) -> &'static str {
    let (_, call) = awaited(member);
    member.returned(world, call, &outcome);
    if member.is_closed() { "nothing" } else { awaited(member).0 }
}

fn records(offsets: &[i64]) -> Outcome {
    let record = |offset: &i64| ConsumedRecord {
        topic: "orders".into(),
        partition: 0,
        offset: Offset(*offset),
        timestamp: Timestamp(0),
        key: None,
        value: None,
        headers: Vec::new(),
    };
    Outcome::Polled(offsets.iter().map(record).collect())
}

#[test]
fn a_member_commits_processed_offsets_in_manual_modes() {
    for (commit, then) in [("auto", "poll"), ("sync", "commit"), ("async", "poll")] {
        let (mut member, mut world) = member(commit);
        assert_eq!(complete(&mut member, &mut world, records(&[4, 5])), then, "{commit}");
        assert_eq!(member.commits.len(), usize::from(commit != "auto"), "{commit}");
        assert_eq!(member.consumed, 2);
    }
}

#[test]
fn a_closing_member_processes_and_commits_its_last_poll() {
    for (commit, expected) in [
        ("auto", &["close", "nothing"][..]),
        ("sync", &["commit", "close", "nothing"]),
        ("async", &["close", "nothing"]),
        ("none", &["commit", "close", "nothing"]),
    ] {
        let (mut member, mut world) = member(commit);
        member.close(&mut world);
        assert_eq!(awaited(&member).0, "poll", "{commit}: the pending poll finishes first");
        let mut outcome = records(&[4, 5]);
        for next in expected {
            assert_eq!(complete(&mut member, &mut world, outcome), *next, "{commit}");
            outcome = Outcome::Done;
        }
        assert_eq!(member.consumed, 2, "{commit}");
        assert!(matches!(member.events.last(), Some(ClientEvent::Left { .. })), "{commit}");
        member.gone();
        member.started(&mut world);
        assert_eq!(awaited(&member).0, "poll", "{commit}: the next incarnation polls");
    }
}

#[test]
fn a_member_with_workers_polls_on_and_closes_once_they_are_done() {
    let keys = "commit = \"async\"\nworkers = 2\nposition = \"taken\"\nwork = \"1h\"";
    let (mut member, mut world) = member_with(keys);
    assert_eq!(complete(&mut member, &mut world, records(&[4])), "poll");
    let (commit, positions) = member.commits[0].clone();
    assert_eq!((positions[0].offset, member.consumed), (Offset(5), 0), "nothing is processed yet");
    let refused = Outcome::Failed(ErrorCode::RebalanceInProgress);
    member.returned(&mut world, commit, &refused);
    assert_eq!(member.positions()[0].offset, Offset(5), "the commit is retried");
    member.close(&mut world);
    let (_, poll) = awaited(&member);
    let wake = member.returned(&mut world, poll, &records(&[]));
    assert!(matches!(member.stage, MemberStage::Full) && wake.is_none(), "a timer is already set");
    member.gone();
    assert!(member.pool.is_some_and(|pool| pool.is_idle()), "a crash discards its work");
}

#[test]
fn revoked_partitions_are_committed_and_lost_ones_are_not() {
    let part = || ("orders".into(), 0);
    let (mut member, mut world) = member("none");
    complete(&mut member, &mut world, records(&[4]));
    assert_eq!(member.positions().len(), 1);
    let lost = Rebalance::Lost(vec![part()]);
    assert_eq!(complete(&mut member, &mut world, Outcome::Rebalanced(lost.into())), "poll");
    assert_eq!(member.positions(), []);
    member.work = Arc::new(GroupWork { commit: CommitMode::Async, ..(*member.work).clone() });
    member.done.insert(part(), Offset(9));
    let revoked = Rebalance::Revoked(vec![part()]);
    let next = complete(&mut member, &mut world, Outcome::Rebalanced(revoked.into()));
    assert_eq!(next, "commit");
}

#[test]
fn fencing_is_counted_once_per_membership() {
    let table = [
        (ErrorCode::IllegalGeneration, 1),
        (ErrorCode::UnknownMemberId, 1),
        (ErrorCode::StaleMemberEpoch, 1),
        (ErrorCode::GroupIdNotFound, 0),
        (ErrorCode::RebalanceInProgress, 0),
        (ErrorCode::NotCoordinator, 0),
    ];
    for (error, fenced) in table {
        let (mut member, mut world) = member("sync");
        member.note_fencing(&Outcome::Failed(error));
        member.note_fencing(&Outcome::Failed(error));
        assert_eq!(member.fenced, fenced, "{error:?}");
        let again = Rebalance::Assigned(vec![("orders".into(), 0)], unjoined_metadata(&"g".into()));
        complete(&mut member, &mut world, Outcome::Rebalanced(again.into()));
        member.note_fencing(&Outcome::Failed(error));
        assert_eq!(member.fenced, fenced * 2, "{error:?}");
    }
}
