//! A follower or an observer fetches, and updates its log according to the response (KIP-595,
//! KIP-630).

use seedlog::error::ErrorCode;
use seedlog::event::RaftRole;
use seedlog::ids::{ConnId, CorrelationId, LogPoint, NodeId, Offset};
use seedlog::message::raft::{FetchSnapshotResponse, QuorumFetchRequest, QuorumFetchResponse};
use seedlog::message::{Request, Response};
use seedlog::raft::snapshot_point;
use seedlog::record;
use seedlog::time::Instant;
use seedlog_cluster::scenario::CONTROLLER_BASE;

use super::StepView;
use super::election::ElectionState;
use super::links::{self, Links, SentRequest};
use super::storage::saves_snapshot;
use crate::context::CheckContext;

#[derive(Clone, Default)]
pub struct Following {
    /// The in-flight fetch. Responses to other fetches are ignored.
    in_flight: Option<(ConnId, CorrelationId)>,
    /// The snapshot being downloaded, and the number of bytes received.
    download: Option<(LogPoint, u64)>,
    /// The number of consecutive failures.
    failures: u32,
    /// The earliest and the latest end of the backoff after the last failure.
    pause: (Instant, Instant),
    /// The index of the voter that an observer queries for the leader.
    rotation: u16,
}

impl Following {
    pub fn downloads(&self) -> bool {
        self.download.is_some()
    }

    pub fn download(&self) -> Option<(LogPoint, u64)> {
        self.download
    }

    pub fn in_flight(&self) -> Option<(ConnId, CorrelationId)> {
        self.in_flight
    }

    pub fn stop(&mut self) {
        self.in_flight = None;
        self.download = None;
    }

    pub fn fetch_next(&mut self) {
        self.rotation = self.rotation.wrapping_add(1);
    }

    /// Clears the in-flight fetch if it is `sent`, and returns whether it was.
    pub fn ends(&mut self, sent: &SentRequest) -> bool {
        self.in_flight.take_if(|id| *id == sent.id).is_some()
    }

    /// Records a failed fetch. An observer drops its leader immediately.
    pub fn fails(&mut self, election: &mut ElectionState, at: StepView<'_>) {
        let (min, max) = links::pause(self.failures, at);
        self.pause = (at.now() + min, at.now() + max);
        self.failures += 1;
        if !at.raft.is_voter() {
            self.fetch_next();
            if election.role == RaftRole::Follower {
                election.begin(RaftRole::Unattached, None, at);
            }
        }
    }

    fn succeeds(&mut self, election: &mut ElectionState, at: StepView<'_>) {
        self.failures = 0;
        election.on_leader_response(at);
    }

    fn source(&self, election: &ElectionState, at: StepView<'_>) -> NodeId {
        let voters = i32::try_from(at.voters()).expect("the controller count is small");
        election.leader.unwrap_or(NodeId(CONTROLLER_BASE + 1 + i32::from(self.rotation) % voters))
    }

    /// Processes the response to a fetch. `committed` is the high watermark before the response.
    pub fn on_response(
        &mut self,
        election: &mut ElectionState,
        committed: Offset,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let received = at.step.received();
        if let Some((Request::QuorumFetch(request), Response::QuorumFetch(reply))) = received {
            if election.learn(reply.epoch, reply.leader, at) {
                return;
            }
            let is_present = (RaftRole::Follower, reply.epoch) == (election.role, election.epoch);
            if !is_present || !reply.error.is_ok() {
                return self.fails(election, at);
            }
            self.succeeds(election, at);
            self.download = reply.snapshot.filter(|it| it.offset > committed).map(|it| (it, 0));
            let is_unusable = reply.snapshot.is_some() && self.download.is_none();
            if !check_log(request, reply, committed, at, cx) || is_unusable {
                self.fails(election, at);
            }
        } else if let Some((_, Response::FetchSnapshot(reply))) = received
            && !election.learn(reply.epoch, reply.leader, at)
        {
            self.on_snapshot_chunk(reply, election, at, cx);
        }
    }

    fn on_snapshot_chunk(
        &mut self,
        reply: &FetchSnapshotResponse,
        election: &mut ElectionState,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let is_next = self.download == Some((reply.snapshot, reply.position));
        if !reply.error.is_ok() || !is_next || reply.bytes.is_empty() {
            self.download.take_if(|_| reply.error == ErrorCode::SnapshotNotFound);
            return self.fails(election, at);
        }
        self.succeeds(election, at);
        let has = reply.position + u64::try_from(reply.bytes.len()).expect("a length fits in u64");
        self.download = (has < reply.size).then_some((reply.snapshot, has));
        // Only single-part snapshots are ever corrupt or mislabeled.
        let is_bad = self.download.is_none()
            && reply.position == 0
            && snapshot_point(reply.bytes.clone()) != Some(reply.snapshot);
        if is_bad {
            self.fails(election, at);
        }
        let is_right = saves_snapshot(at.step) == (self.download.is_none() && !is_bad);
        rule!(
            cx,
            JustVoter,
            is_right,
            "saved an incomplete snapshot, or did not save a complete one"
        );
    }

    /// Records a fetch, and returns whether it is allowed. A voter's fetch reports only flushed
    /// data (KAFKA-10533).
    pub fn sends(
        &mut self,
        sent: &SentRequest,
        election: &ElectionState,
        at: StepView<'_>,
    ) -> bool {
        let raft = at.raft;
        let config = &at.step.scenario.quorum;
        let is_valid = if let Request::QuorumFetch(fetch) = &*sent.request {
            let last = raft.last();
            (fetch.replica, fetch.epoch) == (raft.key(), election.epoch)
                && (fetch.fetch_offset, fetch.last_fetched_epoch.0) == (last.offset, last.epoch.0)
                && fetch.fetch_offset == raft.flushed_end()
                && fetch.high_watermark == raft.high_watermark()
                && (election.leader.is_none() || fetch.max_wait == config.fetch_max_wait)
                && self.download.is_none()
        } else {
            matches!(&*sent.request, Request::FetchSnapshot(fetch)
                if (fetch.replica, fetch.epoch) == (raft.key(), election.epoch)
                    && self.download == Some((fetch.snapshot, fetch.position)))
        };
        let may_send = self.in_flight.replace(sent.id).is_none() && at.now() >= self.pause.0;
        is_valid && may_send && election.may_fetch(at) && sent.to == self.source(election, at)
    }

    /// Checks that a node that is able to fetch does so.
    pub fn fetches(
        &self,
        election: &ElectionState,
        links: &Links,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let is_allowed = self.in_flight.is_some()
            || links.will_send(self.source(election, at), self.pause.1, at);
        rule!(cx, JustVoter, is_allowed, "stopped fetching metadata");
    }
}

/// Checks the log after a response. Returns `false` if a divergence truncated nothing, or if a
/// batch is corrupt or does not continue the log.
fn check_log(
    request: &QuorumFetchRequest,
    reply: &QuorumFetchResponse,
    committed: Offset,
    at: StepView<'_>,
    cx: &mut CheckContext<'_>,
) -> bool {
    let last = at.raft.last();
    let high_watermark = at.raft.high_watermark();
    if let Some(point) = reply.diverging {
        let is_cut = last.offset <= point.offset && last.epoch <= point.epoch;
        let keeps_enough = request.last_fetched_epoch.0 > point.epoch.0 || last == point;
        let is_right = is_cut && keeps_enough && high_watermark == committed;
        rule!(
            cx,
            JustVoter,
            is_right,
            "received a divergence at {point:?}, but its log ends at {last:?}"
        );
        return last.offset < request.fetch_offset;
    }
    let mut count = 0;
    let mut end = request.fetch_offset;
    let mut epoch = request.last_fetched_epoch.0;
    for header in reply.batches.iter().map_while(|batch| record::verify(batch).ok()) {
        if header.base_offset != end || !(epoch..=reply.epoch.0).contains(&header.leader_epoch.0) {
            break;
        }
        count += 1;
        end = header.last_offset().next();
        epoch = header.leader_epoch.0;
    }
    rule!(
        cx,
        JustVoter,
        last.offset == end,
        "received metadata up to {end}, but its log ends at {last:?}"
    );
    let known = if reply.snapshot.is_some() { committed } else { reply.high_watermark.min(end) };
    let expected = known.max(committed);
    let is_right = high_watermark == expected;
    rule!(cx, JustVoter, is_right, "has high watermark {high_watermark}; expected {expected}");
    count == reply.batches.len()
}
