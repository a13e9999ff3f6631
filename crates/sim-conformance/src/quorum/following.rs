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
use seedlog_sim_cluster::scenario::CONTROLLER_BASE;

use super::Moment;
use super::links::{self, Asked, Links};
use super::standing::Standing;
use super::storage::saves_snapshot;
use crate::court::Court;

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
    turn: u16,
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
        (self.in_flight, self.download) = (None, None);
    }

    pub fn ask_next(&mut self) {
        self.turn = self.turn.wrapping_add(1);
    }

    /// Clears the in-flight fetch if it is `asked`, and returns whether it was.
    pub fn ends(&mut self, asked: &Asked) -> bool {
        self.in_flight.take_if(|id| *id == asked.id).is_some()
    }

    /// Records a failed fetch. An observer drops its leader immediately.
    pub fn fails(&mut self, standing: &mut Standing, at: Moment<'_>) {
        let (least, most) = links::pause(self.failures, at);
        (self.pause, self.failures) = ((at.now() + least, at.now() + most), self.failures + 1);
        if !at.raft.is_voter() {
            self.ask_next();
            if standing.role == RaftRole::Follower {
                standing.begin(RaftRole::Unattached, None, at);
            }
        }
    }

    fn succeeds(&mut self, standing: &mut Standing, at: Moment<'_>) {
        self.failures = 0;
        standing.leader_answers(at);
    }

    fn source(&self, standing: &Standing, at: Moment<'_>) -> NodeId {
        let voters = i32::try_from(at.voters()).expect("the controller count is small");
        standing.leader.unwrap_or(NodeId(CONTROLLER_BASE + 1 + i32::from(self.turn) % voters))
    }

    /// Processes the response to a fetch. `committed` is the high watermark before the response.
    pub fn hears(
        &mut self,
        standing: &mut Standing,
        committed: Offset,
        at: Moment<'_>,
        court: &mut Court<'_>,
    ) {
        let heard = at.step.heard();
        if let Some((Request::QuorumFetch(asked), Response::QuorumFetch(told))) = heard {
            if standing.learn(told.epoch, told.leader, at) {
                return;
            }
            let is_present = (RaftRole::Follower, told.epoch) == (standing.role, standing.epoch);
            if !is_present || !told.error.is_ok() {
                return self.fails(standing, at);
            }
            self.succeeds(standing, at);
            self.download = told.snapshot.filter(|it| it.offset > committed).map(|it| (it, 0));
            let is_useless = told.snapshot.is_some() && self.download.is_none();
            if !takes(asked, told, committed, at, court) || is_useless {
                self.fails(standing, at);
            }
        } else if let Some((_, Response::FetchSnapshot(told))) = heard
            && !standing.learn(told.epoch, told.leader, at)
        {
            self.gets_part(told, standing, at, court);
        }
    }

    fn gets_part(
        &mut self,
        told: &FetchSnapshotResponse,
        standing: &mut Standing,
        at: Moment<'_>,
        court: &mut Court<'_>,
    ) {
        let is_next = self.download == Some((told.snapshot, told.position));
        if !told.error.is_ok() || !is_next || told.bytes.is_empty() {
            self.download.take_if(|_| told.error == ErrorCode::SnapshotNotFound);
            return self.fails(standing, at);
        }
        self.succeeds(standing, at);
        let has = told.position + u64::try_from(told.bytes.len()).expect("a length fits in u64");
        self.download = (has < told.size).then_some((told.snapshot, has));
        // Only single-part snapshots are ever corrupt or mislabeled.
        let is_bad = self.download.is_none()
            && told.position == 0
            && snapshot_point(told.bytes.clone()) != Some(told.snapshot);
        if is_bad {
            self.fails(standing, at);
        }
        let is_right = saves_snapshot(at.step) == (self.download.is_none() && !is_bad);
        rule!(
            court,
            JustVoter,
            is_right,
            "saved an incomplete snapshot, or did not save a complete one"
        );
    }

    /// Records a fetch, and returns whether it is allowed. A voter's fetch reports only flushed
    /// data (KAFKA-10533).
    pub fn sends(&mut self, asked: &Asked, standing: &Standing, at: Moment<'_>) -> bool {
        let (raft, config) = (at.raft, &at.step.scenario.quorum);
        let is_true = if let Request::QuorumFetch(fetch) = &*asked.request {
            let last = raft.last();
            (fetch.replica, fetch.epoch) == (raft.key(), standing.epoch)
                && (fetch.fetch_offset, fetch.last_fetched_epoch.0) == (last.offset, last.epoch.0)
                && fetch.fetch_offset == raft.flushed_end()
                && fetch.high_watermark == raft.high_watermark()
                && (standing.leader.is_none() || fetch.max_wait == config.fetch_max_wait)
                && self.download.is_none()
        } else {
            matches!(&*asked.request, Request::FetchSnapshot(fetch)
                if (fetch.replica, fetch.epoch) == (raft.key(), standing.epoch)
                    && self.download == Some((fetch.snapshot, fetch.position)))
        };
        let is_due = self.in_flight.replace(asked.id).is_none() && at.now() >= self.pause.0;
        is_true && is_due && standing.may_fetch(at) && asked.to == self.source(standing, at)
    }

    /// Checks that a node that is able to fetch does so.
    pub fn fetches(
        &self,
        standing: &Standing,
        links: &Links,
        at: Moment<'_>,
        court: &mut Court<'_>,
    ) {
        let may = self.in_flight.is_some()
            || links.will_send(self.source(standing, at), self.pause.1, at);
        rule!(court, JustVoter, may, "stopped fetching metadata");
    }
}

/// Checks the log after a response. Returns `false` if a divergence truncated nothing, or if a
/// batch is corrupt or does not continue the log.
fn takes(
    asked: &QuorumFetchRequest,
    told: &QuorumFetchResponse,
    committed: Offset,
    at: Moment<'_>,
    court: &mut Court<'_>,
) -> bool {
    let (last, high_watermark) = (at.raft.last(), at.raft.high_watermark());
    if let Some(point) = told.diverging {
        let is_cut = last.offset <= point.offset && last.epoch <= point.epoch;
        let keeps_enough = asked.last_fetched_epoch.0 > point.epoch.0 || last == point;
        let is_right = is_cut && keeps_enough && high_watermark == committed;
        rule!(
            court,
            JustVoter,
            is_right,
            "received a divergence at {point:?}, but its log ends at {last:?}"
        );
        return last.offset < asked.fetch_offset;
    }
    let (mut count, mut end, mut epoch) = (0, asked.fetch_offset, asked.last_fetched_epoch.0);
    for header in told.batches.iter().map_while(|batch| record::verify(batch).ok()) {
        if header.base_offset != end || !(epoch..=told.epoch.0).contains(&header.leader_epoch.0) {
            break;
        }
        (count, end, epoch) = (count + 1, header.last_offset().next(), header.leader_epoch.0);
    }
    rule!(
        court,
        JustVoter,
        last.offset == end,
        "received metadata up to {end}, but its log ends at {last:?}"
    );
    let known = if told.snapshot.is_some() { committed } else { told.high_watermark.min(end) };
    let wanted = known.max(committed);
    let is_right = high_watermark == wanted;
    rule!(court, JustVoter, is_right, "has high watermark {high_watermark}; expected {wanted}");
    count == told.batches.len()
}
