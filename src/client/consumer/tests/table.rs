//! Snapshots of a group member's transition tables for both protocols, generated from the code.
//! Each row shows the state, the requests and the rebalance notification after one trigger.

use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::group::{
    heartbeat, is_heartbeat, is_join, is_sync, joined, kip848, member_with, notice, round,
    settings, synced,
};
use super::*;
use crate::config::{AssignmentStrategy, GroupProtocol};
use crate::message::Api;
use crate::message::group::JoinGroupRequest;

/// A named event. The function returns whether the event applies to the state.
type Trigger = (&'static str, fn(&mut Script<Consumer>) -> bool);

const NAME: &str = "cooperative-sticky";

/// Responds to a matching request, if one is pending.
fn respond(
    script: &mut Script<Consumer>,
    is_match: fn(&Request) -> bool,
    response: Response,
) -> bool {
    let waits = script.is_pending(is_match);
    if waits {
        script.respond_to(is_match, response);
    }
    waits
}

fn respond_to_heartbeat(script: &mut Script<Consumer>, error: ErrorCode) -> bool {
    respond(script, is_heartbeat, heartbeat(error))
}

fn join(script: &mut Script<Consumer>, error: ErrorCode) -> bool {
    respond(script, is_join, joined(error, 2, NAME))
}

fn sync(script: &mut Script<Consumer>, error: ErrorCode, partitions: &[i32]) -> bool {
    respond(script, is_sync, synced(error, partitions))
}

const TRIGGERS: &[Trigger] = &[
    ("JoinGroup: ok", |s| join(s, ErrorCode::None)),
    ("JoinGroup: MemberIdRequired", |s| join(s, ErrorCode::MemberIdRequired)),
    ("JoinGroup: UnknownMemberId", |s| join(s, ErrorCode::UnknownMemberId)),
    ("JoinGroup: NotCoordinator", |s| join(s, ErrorCode::NotCoordinator)),
    ("JoinGroup: FencedInstanceId", |s| join(s, ErrorCode::FencedInstanceId)),
    ("SyncGroup: the same", |s| sync(s, ErrorCode::None, &[0, 1])),
    ("SyncGroup: less", |s| sync(s, ErrorCode::None, &[0])),
    ("SyncGroup: RebalanceInProgress", |s| sync(s, ErrorCode::RebalanceInProgress, &[])),
    ("SyncGroup: IllegalGeneration", |s| sync(s, ErrorCode::IllegalGeneration, &[])),
    ("Heartbeat: ok", |s| respond_to_heartbeat(s, ErrorCode::None)),
    ("Heartbeat: RebalanceInProgress", |s| respond_to_heartbeat(s, ErrorCode::RebalanceInProgress)),
    ("Heartbeat: IllegalGeneration", |s| respond_to_heartbeat(s, ErrorCode::IllegalGeneration)),
    ("Heartbeat: UnknownMemberId", |s| respond_to_heartbeat(s, ErrorCode::UnknownMemberId)),
    ("Heartbeat: FencedInstanceId", |s| respond_to_heartbeat(s, ErrorCode::FencedInstanceId)),
    ("connection lost", hang_up),
    ("a poll", |_| true),
    ("max.poll.interval.ms expires", |s| {
        s.pass(secs(301));
        true
    }),
];

fn starts() -> Vec<(&'static str, Script<Consumer>)> {
    let strategy = AssignmentStrategy::CooperativeSticky;
    let config = ConsumerConfig {
        partition_assignment_strategy: strategy,
        enable_auto_commit: false,
        request_timeout: secs(400),
        ..settings()
    };
    let joining = member_with(config, None, Defects::NONE);
    let mut stable = joining.clone();
    round(&mut stable, 1, NAME, &[0, 1]);
    notice(&mut stable);
    stable.pass(secs(3));
    let mut rejoining = stable.clone();
    respond_to_heartbeat(&mut rejoining, ErrorCode::RebalanceInProgress);
    let mut syncing = rejoining.clone();
    join(&mut syncing, ErrorCode::None);
    syncing.pass(secs(3));
    let mut giving_up = rejoining.clone();
    join(&mut giving_up, ErrorCode::None);
    sync(&mut giving_up, ErrorCode::None, &[0]);
    giving_up.pass(secs(3));
    vec![
        ("Joining for the first time", joining),
        ("Stable with 0 and 1, heartbeat in flight", stable),
        ("Joining again, with 0 and 1", rejoining),
        ("Syncing, with 0 and 1, heartbeat in flight", syncing),
        ("Revoking 1, heartbeat in flight", giving_up),
    ]
}

/// Describes the member's state and pending requests before and after a poll, and the poll's
/// result.
fn shown(script: &mut Script<Consumer>) -> String {
    let mut line = String::new();
    for call in 1..3 {
        let holds = script.machine.group.as_ref().map(|group| group.ownership.owned().len());
        let identity = match script.machine.commit_identity(script.now.mono) {
            Ok(Some(membership)) => format!("generation {}", membership.generation),
            Ok(None) => "not subscribed".into(),
            Err(error) => format!("{error:?}"),
        };
        write!(line, "{identity}, holds {}", holds.unwrap_or_default())
            .expect("writing to a String");
        for sent in &script.pending {
            let is_new = |request: &JoinGroupRequest| request.member.is_empty();
            if matches!(&*sent.request, Request::JoinGroup(request) if is_new(request)) {
                line.push_str(" +join without id");
                continue;
            }
            let names = [
                (Api::JoinGroup, "join"),
                (Api::SyncGroup, "sync"),
                (Api::Heartbeat, "beat"),
                (Api::LeaveGroup, "leave"),
                (Api::FindCoordinator, "look up"),
            ];
            if let Request::ConsumerGroupHeartbeat(request) = &*sent.request {
                let owned = request.owned.iter().flatten().map(|(_, list)| list.len());
                let owned = request.owned.as_ref().map(|_| owned.sum::<usize>());
                let owned = owned.map_or("as before".into(), |count| format!("{count}"));
                write!(line, " +beat in {}, holds {owned}", request.member_epoch)
                    .expect("writing to a String");
                continue;
            }
            let api = sent.request.api();
            if let Some((_, name)) = names.iter().find(|(named, _)| *named == api) {
                write!(line, " +{name}").expect("writing to a String");
            }
        }
        if call == 1 {
            script.returned.clear();
            script.call(call, Op::Poll { max_records: 9, timeout: Duration::ZERO });
            let outcome = script.returned.pop().map(|(_, outcome)| outcome);
            let notice = match outcome {
                Some(Outcome::Rebalanced(change)) => format!("{change:?}"),
                Some(Outcome::Failed(error)) => format!("{error:?}"),
                _nothing => "nothing".into(),
            };
            let notice =
                notice.split(", GroupMetadata").next().unwrap_or_default().replace('"', "");
            write!(line, "; poll returns {notice}; then ").expect("writing to a String");
        }
    }
    line
}

fn hang_up(script: &mut Script<Consumer>) -> bool {
    let Some(conn) = script.pending.front().map(|sent| sent.conn) else { return false };
    script.hang_up(conn);
    script.pass(ms(100));
    true
}

fn lead(script: &mut Script<Consumer>, epoch: i32, assignment: Option<&[i32]>) -> bool {
    respond(script, is_heartbeat, kip848(epoch, assignment))
}

fn refuse(script: &mut Script<Consumer>, error: ErrorCode) -> bool {
    let Response::ConsumerGroupHeartbeat(mut refused) = kip848(0, None) else {
        panic!("wrong API")
    };
    refused.error = error;
    respond(script, is_heartbeat, Response::ConsumerGroupHeartbeat(refused))
}

/// The triggers for a member of the KIP-848 protocol.
const KIP848_TRIGGERS: &[Trigger] = &[
    ("ok, as before", |s| lead(s, 1, None)),
    ("ok, a later epoch", |s| lead(s, 2, None)),
    ("ok, 0 and 1", |s| lead(s, 1, Some(&[0, 1]))),
    ("ok, only 0", |s| lead(s, 1, Some(&[0]))),
    ("ok, nothing", |s| lead(s, 2, Some(&[]))),
    ("FencedMemberEpoch", |s| refuse(s, ErrorCode::FencedMemberEpoch)),
    ("UnknownMemberId", |s| refuse(s, ErrorCode::UnknownMemberId)),
    ("UnreleasedInstanceId", |s| refuse(s, ErrorCode::UnreleasedInstanceId)),
    ("GroupIdNotFound", |s| refuse(s, ErrorCode::GroupIdNotFound)),
    ("NotCoordinator", |s| refuse(s, ErrorCode::NotCoordinator)),
    ("GroupMaxSizeReached", |s| refuse(s, ErrorCode::GroupMaxSizeReached)),
    ("connection lost", hang_up),
    ("a poll", |_| true),
    ("max.poll.interval.ms expires", |s| {
        s.pass(secs(301));
        true
    }),
];

fn kip848_starts() -> Vec<(&'static str, Script<Consumer>)> {
    let config = ConsumerConfig {
        group_protocol: GroupProtocol::Consumer,
        enable_auto_commit: false,
        request_timeout: secs(400),
        ..settings()
    };
    let joining = member_with(config, None, Defects::NONE);
    let mut member = joining.clone();
    lead(&mut member, 1, Some(&[0, 1]));
    notice(&mut member);
    lead(&mut member, 1, None);
    member.pass(secs(6));
    let mut giving_up = member.clone();
    lead(&mut giving_up, 1, Some(&[0]));
    giving_up.pass(secs(6));
    let mut given_up = giving_up.clone();
    lead(&mut given_up, 1, None);
    notice(&mut given_up);
    notice(&mut given_up);
    let mut fenced = member.clone();
    refuse(&mut fenced, ErrorCode::FencedMemberEpoch);
    vec![
        ("Joining, heartbeat in flight", joining),
        ("Member with 0 and 1, heartbeat in flight", member),
        ("Revoking 1, heartbeat in flight", giving_up),
        ("Released 1, heartbeat in flight", given_up),
        ("Fenced, loss not reported yet", fenced),
    ]
}

fn table(starts: Vec<(&'static str, Script<Consumer>)>, triggers: &[Trigger]) -> String {
    let mut table =
        String::from("generation or commit error, owned partitions, +pending requests\n");
    for (name, start) in starts {
        writeln!(table, "{name}").expect("writing to a String");
        for (event, trigger) in triggers {
            let mut script = start.clone();
            if !trigger(&mut script) {
                continue;
            }
            script.machine.check();
            writeln!(table, "  {event:<32} -> {}", shown(&mut script))
                .expect("writing to a String");
        }
    }
    table
}

#[test]
fn the_transition_table_is_known() {
    insta::assert_snapshot!(table(starts(), TRIGGERS));
}

#[test]
fn the_transition_table_of_a_kip848_member_is_known() {
    insta::assert_snapshot!(table(kip848_starts(), KIP848_TRIGGERS));
}
