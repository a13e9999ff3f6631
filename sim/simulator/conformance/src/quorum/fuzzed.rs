//! Probes a clone of a node with rare requests: from other epochs, from competing candidates, or
//! for other directory ids. The run is not affected.

use std::sync::Arc;

use seedlog::ids::{
    ConnId, CorrelationId, LeaderEpoch, LogPoint, NodeId, Offset, QuorumEpoch, Uuid,
};
use seedlog::machine::{Effects, FileKey, Input};
use seedlog::message::Request;
use seedlog::message::raft::{
    BeginQuorumEpochRequest, EndQuorumEpochRequest, FetchSnapshotRequest, QuorumFetchRequest,
    ReplicaKey, VoteRequest,
};
use seedlog::raft::Raft;
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::StepView;
use super::node::Node;
use crate::context::{CheckContext, Step};

pub const INTERVAL: Duration = Duration::from_secs(1);

/// The number of requests per probe. One request may set up the state for the next.
const REQUESTS: u64 = 4;

pub fn probe_clone(node: &Node, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    if let Some(leading) = &node.leading {
        leading.describes(at, cx);
    }
    let mut node = node.clone();
    let mut raft = at.raft.clone();
    let mut requests = at.requests.clone();
    let mut rng = Rng::from_number(at.now().as_nanos());
    let name = format!("a clone of {}, probed with fuzzed requests,", cx.name);
    let cx = &mut CheckContext { name: &name, checkers: cx.checkers, obligations: cx.obligations };
    // A clone of only the quorum node does not serve queued requests.
    requests.forget_queued();
    for number in 0..REQUESTS {
        let request = Arc::new(Fuzzer { node: &node, raft: &raft, rng: &mut rng }.request());
        let from = ConnId::inbound(u64::MAX - number);
        let mut next = Some(Input::Request { from, correlation: CorrelationId(0), request });
        while let Some(input) = next {
            let mut out = Effects::new();
            raft.on_input(at.step.now, &input, &mut out);
            let mut step = Step::new(at.step.scenario, at.step.now, &input, out.as_slice(), false);
            requests.step(&mut step, cx);
            node.step(StepView { step: &step, raft: &raft, requests: &requests }, cx);
            let is_saved = node.storage.saves_vote && rng.chance(2, 3);
            next = is_saved.then_some(Input::Saved { file: FileKey::QuorumState });
        }
    }
}

struct Fuzzer<'a> {
    node: &'a Node,
    raft: &'a Raft,
    rng: &'a mut Rng,
}

impl Fuzzer<'_> {
    /// Picks a point at or next to the start or the end of the node's log.
    fn point(&mut self) -> LogPoint {
        let start = self.node.storage.start;
        let last = self.raft.last();
        let near = self.rng.pick(&[start, last, last]);
        let epoch = LeaderEpoch((near.epoch.0 + self.rng.pick(&[-1, 0, 0, 1])).max(0));
        LogPoint { epoch, offset: (near.offset + self.rng.pick(&[-1, 0, 0, 1])).max(Offset::ZERO) }
    }

    fn request(&mut self) -> Request {
        let local = self.raft.key();
        let election = &self.node.election;
        let epoch = QuorumEpoch((election.epoch.0 + self.rng.pick(&[-1, 0, 0, 0, 1])).max(0));
        let is_other = |key: &ReplicaKey| key.node != local.node && key.directory != Uuid::ZERO;
        let others: Vec<ReplicaKey> = self.node.voters.iter().copied().filter(is_other).collect();
        if others.is_empty() || self.rng.chance(1, 3) {
            return self.fetch(epoch, others.first().map_or(NodeId(0), |it| it.node));
        }
        let other = self.rng.pick(&others);
        let wiped = ReplicaKey { directory: Uuid::ZERO, ..local };
        let voter = self.rng.pick(&[local, local, local, local, wiped]);
        // An epoch has only one leader.
        let leader = election.leader.filter(|_| epoch == election.epoch).unwrap_or(other.node);
        match self.rng.below(6) {
            0 if leader != local.node => {
                Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader, voter })
            }
            1 if leader != local.node => {
                let preferred = self.rng.pick(&[[local, other], [other, local]]).into();
                Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch, leader, preferred })
            }
            kind => {
                let non_voter = ReplicaKey { node: NodeId(0), directory: Uuid::ZERO };
                let candidate = if self.rng.chance(1, 8) { non_voter } else { other };
                let last = self.point();
                let pre_vote = kind == 2;
                Request::Vote(VoteRequest { epoch, candidate, voter, last, pre_vote })
            }
        }
    }

    /// Builds a fetch from a node with a new disk, which is therefore not a voter (KIP-853).
    fn fetch(&mut self, epoch: QuorumEpoch, node: NodeId) -> Request {
        let replica = ReplicaKey { node, directory: Uuid::ZERO };
        let point = self.point();
        if self.rng.chance(1, 3) {
            let newest = self.raft.snapshot_point().unwrap_or(point);
            let size = self.node.storage.snapshot_file.as_ref().map_or(0, |file| file.len());
            let size = u64::try_from(size).expect("a length fits in u64");
            return Request::FetchSnapshot(FetchSnapshotRequest {
                replica,
                epoch,
                snapshot: self.rng.pick(&[newest, newest, point]),
                position: self.rng.pick(&[0, 7, size, u64::MAX]),
                max_bytes: self.rng.pick(&[0, 100]),
            });
        }
        Request::QuorumFetch(QuorumFetchRequest {
            replica,
            epoch,
            fetch_offset: point.offset,
            last_fetched_epoch: QuorumEpoch(point.epoch.0),
            high_watermark: self.rng.pick(&[Offset::ZERO, point.offset]),
            max_wait: Duration::from_millis(self.rng.pick(&[0, 100])),
        })
    }
}
