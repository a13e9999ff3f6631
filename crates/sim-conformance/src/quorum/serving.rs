//! Checks the content and timing of a node's responses to log and snapshot fetches.

use std::cmp::Ordering;

use seedlog::error::ErrorCode;
use seedlog::event::{Event, RaftRole};
use seedlog::ids::{LogPoint, Offset, QuorumEpoch};
use seedlog::message::raft::{FetchSnapshotRequest, FetchSnapshotResponse, QuorumFetchRequest};
use seedlog::message::{Request, Response};
use seedlog::raft::Raft;

use super::Moment;
use super::leading::Leading;
use super::standing::Standing;
use super::storage::Storage;
use crate::court::Court;

fn error(epoch: QuorumEpoch, standing: &Standing) -> ErrorCode {
    match epoch.cmp(&standing.epoch) {
        Ordering::Less => ErrorCode::FencedLeaderEpoch,
        Ordering::Greater => ErrorCode::UnknownLeaderEpoch,
        Ordering::Equal if standing.role == RaftRole::Leader => ErrorCode::None,
        Ordering::Equal => ErrorCode::NotLeaderOrFollower,
    }
}

/// Returns whether the start of the log was deleted in this step. Its earlier content is then not
/// observable.
pub fn is_trimmed(at: Moment<'_>) -> bool {
    at.step.notes().any(|note| matches!(note, Event::Snapshot { .. }))
}

/// Checks the immediate response to a fetch, if any. Returns the fetcher's log end offset if its
/// log is a prefix of this one.
pub fn first_answer(
    request: &Request,
    answer: Option<&Response>,
    standing: &Standing,
    storage: &Storage,
    at: Moment<'_>,
    court: &mut Court<'_>,
) -> Option<Offset> {
    if let (Request::FetchSnapshot(fetch), Some(Response::FetchSnapshot(told))) = (request, answer)
    {
        let is_right = is_part(fetch, told, standing, at.raft);
        rule!(court, JustVoter, is_right, "responded to {fetch:?} with {told:?}");
    }
    let Request::QuorumFetch(fetch) = request else { return None };
    let told = if let Some(Response::QuorumFetch(told)) = answer { Some(told) } else { None };
    let goes_on = (ErrorCode::None, None, None);
    let is = told.map_or(goes_on, |told| (told.error, told.snapshot, told.diverging));
    let error = error(fetch.epoch, standing);
    // The same step may end the leadership and reject a fetch that was waiting.
    if error.is_ok() && at.raft.role() != RaftRole::Leader {
        return None;
    }
    let (snapshot, diverging) =
        if error.is_ok() { detour(fetch, storage.start, at.raft) } else { (None, None) };
    let names_leader =
        told.is_none_or(|it| (it.epoch, it.leader) == (standing.epoch, standing.leader));
    let is_right = names_leader && (is == (error, snapshot, diverging) || is_trimmed(at));
    rule!(court, JustVoter, is_right, "responded to {fetch:?} with {told:?}");
    (is == goes_on).then_some(fetch.fetch_offset)
}

/// Returns the snapshot that a fetcher needs, or the end of the last epoch in which the logs may
/// match.
fn detour(
    fetch: &QuorumFetchRequest,
    start: LogPoint,
    raft: &Raft,
) -> (Option<LogPoint>, Option<LogPoint>) {
    let (offset, epoch) = (fetch.fetch_offset, fetch.last_fetched_epoch.0);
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
    told: &FetchSnapshotResponse,
    standing: &Standing,
    raft: &Raft,
) -> bool {
    let mut wanted = error(fetch.epoch, standing);
    if wanted.is_ok() && raft.snapshot_point() != Some(fetch.snapshot) {
        wanted = ErrorCode::SnapshotNotFound;
    } else if wanted.is_ok() && fetch.position >= told.size {
        wanted = ErrorCode::PositionOutOfRange;
    }
    let most = if wanted.is_ok() { fetch.max_bytes.max(1).into() } else { 0 };
    let length = told.size.saturating_sub(fetch.position).min(most);
    (told.error, told.epoch, told.leader) == (wanted, standing.epoch, standing.leader)
        && (told.snapshot, told.position) == (fetch.snapshot, fetch.position)
        && u64::try_from(told.bytes.len()) == Ok(length)
}

/// Checks, after each leader step, that fetches get all readable data and wait only while there is
/// nothing new (KIP-1166).
pub fn fetches(leading: &Leading, at: Moment<'_>, court: &mut Court<'_>) {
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
        let may = !matches!(&**request, Request::QuorumFetch(fetch) if has_news(fetch));
        rule!(
            court,
            AnsweredInTime,
            may,
            "delayed its response to {request:?} although it could respond"
        );
    }
    if at.has_queued_requests() || is_trimmed(at) {
        return;
    }
    for answer in &at.step.answers {
        let (Request::QuorumFetch(fetch), Response::QuorumFetch(told)) =
            (&*answer.request, answer.response)
        else {
            continue;
        };
        if !told.error.is_ok() || told.snapshot.or(told.diverging).is_some() {
            continue;
        }
        let limit = usize::try_from(at.step.scenario.quorum.fetch_max_bytes).unwrap_or(usize::MAX);
        let (end, mut size) = (readable(fetch), 0);
        let wanted = raft.entries(fetch.fetch_offset).take_while(|entry| {
            let is_first = size == 0;
            size += entry.batch.len();
            entry.last < end && (is_first || size <= limit)
        });
        let is_right = wanted.map(|entry| &entry.batch).eq(&told.batches)
            && told.high_watermark == raft.high_watermark()
            && (has_news(fetch) || answer.waited.unwrap_or_default() >= fetch.max_wait);
        rule!(
            court,
            JustVoter,
            is_right,
            "responded to {fetch:?} too early or with the wrong records"
        );
    }
}
