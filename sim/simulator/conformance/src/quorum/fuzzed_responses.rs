//! Probes a clone of a follower with fetch responses that are invalid or rare. The clone must
//! append nothing from them and must back off.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::event::RaftRole;
use seedlog::ids::{LeaderEpoch, LogPoint, QuorumEpoch};
use seedlog::machine::{Effects, Input};
use seedlog::message::Response;
use seedlog::message::raft::{FetchSnapshotResponse, QuorumFetchResponse};
use seedlog::raft::Raft;
use seedlog::record::Builder;
use seedlog::rng::Rng;
use seedlog::time::Timestamp;

use super::StepView;
use super::node::Node;
use crate::context::{CheckContext, Step};

/// The number of responses and wake-ups per probe. One input may set up the state for the next.
const INPUTS: u64 = 6;

pub fn probe_clone(node: &Node, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    if node.election.role != RaftRole::Follower {
        return;
    }
    let mut node = node.clone();
    let mut raft = at.raft.clone();
    let mut requests = at.requests.clone();
    let mut now = at.step.now;
    let rng = &mut Rng::from_number(at.now().as_nanos());
    let name = format!("a clone of {}, probed with fuzzed responses,", cx.name);
    let cx = &mut CheckContext { name: &name, checkers: cx.checkers, obligations: cx.obligations };
    // A clone of only the quorum node does not serve queued requests.
    requests.forget_queued();
    for _ in 0..INPUTS {
        let input = if let Some((conn, correlation)) = node.following.in_flight() {
            let response = Arc::new(match node.following.download() {
                Some((snapshot, position)) => {
                    Response::FetchSnapshot(part(snapshot, position, &node, rng))
                }
                None => Response::QuorumFetch(fetched(&raft, rng)),
            });
            Input::Response { conn, correlation, response }
        } else {
            now.mono = raft.deadline().unwrap_or_default().max(now.mono);
            Input::Wake
        };
        let mut out = Effects::new();
        raft.on_input(now, &input, &mut out);
        let mut step = Step::new(at.step.scenario, now, &input, out.as_slice(), false);
        requests.step(&mut step, cx);
        node.step(StepView { step: &step, raft: &raft, requests: &requests }, cx);
        if node.election.role != RaftRole::Follower {
            return;
        }
        if node.following.downloads() {
            // The completion of this write could be mistaken for that of the leader's snapshot.
            let out = &mut Effects::new();
            raft.snapshot(now, raft.high_watermark(), Bytes::new(), out);
            let is_allowed = out.as_slice().is_empty();
            rule!(cx, LogKeeping, is_allowed, "wrote a snapshot while it was fetching another");
        }
    }
}

fn fetched(raft: &Raft, rng: &mut Rng) -> QuorumFetchResponse {
    let last = raft.last();
    let epoch = LeaderEpoch(raft.epoch().0);
    let batch = |offset, epoch| {
        let mut batch = Builder::new().at(offset, epoch);
        batch.append(Timestamp(0), None, None);
        vec![batch.build()]
    };
    let mut reply = QuorumFetchResponse {
        error: ErrorCode::None,
        epoch: raft.epoch(),
        leader: raft.leader(),
        high_watermark: raft.high_watermark(),
        diverging: None,
        snapshot: None,
        batches: Vec::new(),
    };
    match rng.below(10) {
        0 => {
            reply.epoch = QuorumEpoch(epoch.0 - 1);
            reply.leader = None;
        }
        1 => reply.diverging = Some(last),
        2 => reply.snapshot = Some(LogPoint { offset: raft.high_watermark(), ..last }),
        3 => reply.batches = batch(last.offset.next(), epoch),
        4 => reply.batches = batch(last.offset, LeaderEpoch(last.epoch.0 - 1)),
        5 => reply.batches = batch(last.offset, LeaderEpoch(epoch.0 + 1)),
        _ => reply.snapshot = Some(LogPoint { offset: last.offset.next(), epoch }),
    }
    reply
}

/// Builds a part of a snapshot that never becomes complete and valid.
fn part(snapshot: LogPoint, position: u64, node: &Node, rng: &mut Rng) -> FetchSnapshotResponse {
    let mut reply = FetchSnapshotResponse {
        error: ErrorCode::None,
        epoch: node.election.epoch,
        leader: node.election.leader,
        snapshot,
        size: u64::MAX,
        position,
        bytes: Bytes::from_static(b"state"),
    };
    match rng.below(9) {
        0 => reply.error = ErrorCode::SnapshotNotFound,
        1 => reply.error = ErrorCode::PositionOutOfRange,
        2 => reply.snapshot.offset = snapshot.offset.next(),
        3 => reply.position += 1,
        4 => reply.bytes = Bytes::new(),
        5 => reply.epoch = QuorumEpoch(reply.epoch.0 + 1),
        6 | 7 if position == 0 => {
            // The node's own snapshot is complete, but older.
            reply.bytes = node.storage.snapshot_file.clone().unwrap_or(reply.bytes);
            reply.size = 1;
        }
        _ => {}
    }
    reply
}
