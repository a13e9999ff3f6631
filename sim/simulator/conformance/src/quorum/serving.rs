//! Checks the content and timing of a node's responses to log and snapshot fetches.

use std::cmp::Ordering;

use seedlog::error::ErrorCode;
use seedlog::event::{Event, RaftRole};
use seedlog::ids::{LogPoint, Offset, QuorumEpoch};
use seedlog::message::raft::{FetchSnapshotRequest, FetchSnapshotResponse, QuorumFetchRequest};
use seedlog::message::{Request, Response};
use seedlog::raft::Raft;

use super::StepView;
use super::election::ElectionState;
use super::leading::Leading;
use super::storage::Storage;
use crate::context::CheckContext;

fn error(epoch: QuorumEpoch, election: &ElectionState) -> ErrorCode {
    match epoch.cmp(&election.epoch) {
        Ordering::Less => ErrorCode::FencedLeaderEpoch,
        Ordering::Greater => ErrorCode::UnknownLeaderEpoch,
        Ordering::Equal if election.role == RaftRole::Leader => ErrorCode::None,
        Ordering::Equal => ErrorCode::NotLeaderOrFollower,
    }
}

/// Returns whether the start of the log was deleted in this step. Its earlier content is then not
/// observable.
pub fn is_trimmed(at: StepView<'_>) -> bool {
    at.step.notes().any(|note| matches!(note, Event::Snapshot { .. }))
}

/// Checks the immediate response to a fetch, if any. Returns the fetcher's log end offset if its
/// log is a prefix of this one.
pub fn check_immediate_response(
    request: &Request,
    response: Option<&Response>,
    election: &ElectionState,
    storage: &Storage,
    at: StepView<'_>,
    cx: &mut CheckContext<'_>,
) -> Option<Offset> {
    if let (Request::FetchSnapshot(fetch), Some(Response::FetchSnapshot(reply))) =
        (request, response)
    {
        let is_right = is_part(fetch, reply, election, at.raft);
        rule!(cx, JustVoter, is_right, "responded to {fetch:?} with {reply:?}");
    }
    let Request::QuorumFetch(fetch) = request else { return None };
    let reply = if let Some(Response::QuorumFetch(reply)) = response { Some(reply) } else { None };
    let success = (ErrorCode::None, None, None);
    let actual = reply.map_or(success, |reply| (reply.error, reply.snapshot, reply.diverging));
    let error = error(fetch.epoch, election);
    // The same step may end the leadership and reject a fetch that was waiting.
    if error.is_ok() && at.raft.role() != RaftRole::Leader {
        return None;
    }
    let (snapshot, diverging) =
        if error.is_ok() { divergence(fetch, storage.start, at.raft) } else { (None, None) };
    let names_leader =
        reply.is_none_or(|it| (it.epoch, it.leader) == (election.epoch, election.leader));
    let is_right = names_leader && (actual == (error, snapshot, diverging) || is_trimmed(at));
    rule!(cx, JustVoter, is_right, "responded to {fetch:?} with {reply:?}");
    (actual == success).then_some(fetch.fetch_offset)
}

/// Returns the snapshot that a fetcher needs, or the end of the last epoch in which the logs may
/// match.
fn divergence(
    fetch: &QuorumFetchRequest,
    start: LogPoint,
    raft: &Raft,
) -> (Option<LogPoint>, Option<LogPoint>) {
    let offset = fetch.fetch_offset;
    let epoch = fetch.last_fetched_epoch.0;
    let is_gone = offset < start.offset
        || epoch < start.epoch.0
        || (offset == start.offset && epoch != start.epoch.0);
    if is_gone && raft.snapshot_point().is_some() {
        return (raft.snapshot_point(), None);
    }
    if raft.entries(offset + -1).next().is_some_and(|last| last.epoch.0 == epoch) {
        return (None, None);
    }
    let shared = raft.entries(start.offset).take_while(|entry| entry.epoch.0 <= epoch).last();
    let end = shared.map_or(start, |it| LogPoint { epoch: it.epoch, offset: it.last.next() });
    (None, (end.epoch.0 < epoch || end.offset < offset).then_some(end))
}

/// Returns whether a FetchSnapshot response is correct (KIP-630).
fn is_part(
    fetch: &FetchSnapshotRequest,
    reply: &FetchSnapshotResponse,
    election: &ElectionState,
    raft: &Raft,
) -> bool {
    let mut expected = error(fetch.epoch, election);
    if expected.is_ok() && raft.snapshot_point() != Some(fetch.snapshot) {
        expected = ErrorCode::SnapshotNotFound;
    } else if expected.is_ok() && fetch.position >= reply.size {
        expected = ErrorCode::PositionOutOfRange;
    }
    let max = if expected.is_ok() { fetch.max_bytes.max(1).into() } else { 0 };
    let length = reply.size.saturating_sub(fetch.position).min(max);
    (reply.error, reply.epoch, reply.leader) == (expected, election.epoch, election.leader)
        && (reply.snapshot, reply.position) == (fetch.snapshot, fetch.position)
        && u64::try_from(reply.bytes.len()) == Ok(length)
}

/// Checks, after each leader step, that fetches get all readable data and wait only while there is
/// nothing new (KIP-1166).
pub fn fetches(leading: &Leading, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let raft = at.raft;
    let readable = |fetch: &QuorumFetchRequest| match leading.is_voter(fetch.replica) {
        true => raft.flushed_end(),
        false => raft.high_watermark(),
    };
    let has_news = |fetch: &QuorumFetchRequest| {
        readable(fetch) > fetch.fetch_offset
            || raft.high_watermark().min(fetch.fetch_offset) > fetch.high_watermark
    };
    for (_, request) in at.requests.waiting() {
        let is_allowed = !matches!(&**request, Request::QuorumFetch(fetch) if has_news(fetch));
        rule!(
            cx,
            AnsweredInTime,
            is_allowed,
            "delayed its response to {request:?} although it could respond"
        );
    }
    if at.has_queued_requests() || is_trimmed(at) {
        return;
    }
    for sent in &at.step.responses {
        let Request::QuorumFetch(fetch) = &*sent.request else {
            continue;
        };
        let Response::QuorumFetch(reply) = sent.response else {
            continue;
        };
        if !reply.error.is_ok() || reply.snapshot.or(reply.diverging).is_some() {
            continue;
        }
        let limit = usize::try_from(at.step.scenario.quorum.fetch_max_bytes).unwrap_or(usize::MAX);
        let end = readable(fetch);
        let mut size = 0;
        let expected = raft.entries(fetch.fetch_offset).take_while(|entry| {
            let is_first = size == 0;
            size += entry.batch.len();
            entry.last < end && (is_first || size <= limit)
        });
        let is_right = expected.map(|entry| &entry.batch).eq(&reply.batches)
            && reply.high_watermark == raft.high_watermark()
            && (has_news(fetch) || sent.waited.unwrap_or_default() >= fetch.max_wait);
        rule!(
            cx,
            JustVoter,
            is_right,
            "responded to {fetch:?} too early or with the wrong records"
        );
    }
}
