mod cluster;
mod randomized;
mod recovery;
mod rules;
mod table;

use alloc::vec::Vec;

use bytes::Bytes;

use self::cluster::{LOG, key, server};
use crate::defect::Defects;
use crate::event::RaftRole;
use crate::ids::{ConnId, CorrelationId, LeaderEpoch, LogPoint, NodeId, Offset, QuorumEpoch};
use crate::machine::{Effect, Effects, FileKey, Survived};
use crate::message::raft::{QuorumFetchRequest, VoteRequest, VoteResponse};
use crate::message::{Request, Response};
use crate::raft::{Raft, RaftEvent};
use crate::rng::Rng;
use crate::time::{Duration, Instant, Now, Timestamp};

fn now() -> Now {
    Now { mono: Instant::from_nanos(1), wall: Timestamp(1_000) }
}

fn epoch(epoch: i32) -> QuorumEpoch {
    QuorumEpoch(epoch)
}

fn point(epoch: i32, offset: i64) -> LogPoint {
    LogPoint { epoch: LeaderEpoch(epoch), offset: Offset(offset) }
}

/// Starts node 0 of a quorum of that size, with an empty disk.
fn voter(voters: usize, defects: Defects) -> Raft {
    restarted(voters, defects, &Survived::default())
}

fn restarted(voters: usize, defects: Defects, disk: &Survived) -> Raft {
    let config = server(0, voters, defects);
    let mut out = Effects::new();
    Raft::start(&config, key(0, 0), Rng::from_number(1), now(), disk, LOG, &mut out)
}

/// Completes all pending disk operations.
fn settle(raft: &mut Raft) {
    let mut out = Effects::new();
    for _ in 0..4 {
        raft.saved(now(), FileKey::QuorumState, &mut out);
        let end = raft.last();
        raft.flushed(now(), end, &mut out);
    }
    raft.check();
}

fn leading(voters: usize, defects: Defects) -> Raft {
    let mut raft = voter(voters, defects);
    let mut out = Effects::new();
    raft.become_prospective(now(), &mut out);
    if voters > 1 {
        raft.become_candidate(now(), &mut out);
    }
    settle(&mut raft);
    if voters > 1 {
        raft.become_leader(now(), &mut out);
    }
    assert_eq!((raft.role(), raft.epoch()), (RaftRole::Leader, epoch(1)));
    raft
}

/// Sends a request and returns the immediate responses.
fn call(raft: &mut Raft, request: &Request) -> Vec<Response> {
    let mut out = Effects::new();
    raft.on_request(now(), ConnId::inbound(0), CorrelationId(0), request, &mut out);
    responses(&mut out)
}

fn responses(out: &mut Effects) -> Vec<Response> {
    let response = |effect| {
        let Effect::Respond { response, .. } = effect else { return None };
        Some(Response::clone(&response))
    };
    out.drain().filter_map(response).collect()
}

fn vote_request(candidate: usize, at: i32, last: LogPoint) -> Request {
    Request::Vote(VoteRequest {
        epoch: epoch(at),
        candidate: key(candidate, 0),
        voter: key(0, 0),
        last,
        pre_vote: false,
    })
}

fn fetch_request(replica: usize, at: i32, last: LogPoint, high_watermark: i64) -> Request {
    Request::QuorumFetch(QuorumFetchRequest {
        replica: key(replica, 0),
        epoch: epoch(at),
        fetch_offset: last.offset,
        last_fetched_epoch: QuorumEpoch(last.epoch.0),
        high_watermark: Offset(high_watermark),
        max_wait: Duration::from_millis(500),
    })
}

fn events(raft: &mut Raft) -> Vec<RaftEvent> {
    core::iter::from_fn(|| raft.next_event()).collect()
}

fn granted(response: &Response) -> bool {
    matches!(response, Response::Vote(VoteResponse { granted: true, .. }))
}

fn record(value: &'static str) -> Bytes {
    Bytes::from_static(value.as_bytes())
}

const NO_LEADER: Option<NodeId> = None;
