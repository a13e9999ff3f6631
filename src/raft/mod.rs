//! KRaft: the metadata quorum (KIP-595), with one file per role.
//!
//! [`Raft`] is one voter or observer. It is not a process: controllers and brokers embed it, route
//! inputs to it and drain its [`RaftEvent`]s after every step.
//!
//! Two rules apply throughout. First, state that other nodes rely on must be durable. The epoch and
//! vote are persisted before any message of that epoch is sent. A batch is flushed before a voter's
//! fetch offset passes it, and before the leader sends or counts it. Second, a voter is identified
//! by its node id and directory id. With a different directory id, a node is only an observer
//! (KIP-853).

mod candidate;
mod election;
mod fetch;
mod follower;
mod leader;
mod log;
mod prospective;
mod recover;
mod resigned;
mod role;
mod route;
mod snapshot;
#[cfg(test)]
mod tests;
mod vote;

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::channel::{Backoff, Channels};
use crate::config::ServerConfig;
use crate::defect::{Defect, Defects};
use crate::event::{Event, RaftRole};
use crate::ids::{ConnId, CorrelationId, LogId, LogPoint, NodeId, Offset, QuorumEpoch};
use crate::machine::{Effect, Effects, Survived};
use crate::message::Response;
use crate::message::raft::ReplicaKey;
use crate::raft::election::Ballot;
use crate::raft::fetch::Parked;
use crate::raft::follower::Fetcher;
pub use crate::raft::log::Entry;
use crate::raft::log::QuorumLog;
use crate::raft::role::Role;
pub use crate::raft::snapshot::snapshot_point;
use crate::raft::snapshot::{Saving, Snapshot};
use crate::rng::Rng;
use crate::time::{Instant, Now, Timers};

/// The connection id space of Raft, in both controllers and brokers.
const SPACE: u8 = 1;

/// A notification for the state machine. Drain them in order with [`Raft::next_event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftEvent {
    /// This node is the leader, and the LeaderChange record of its epoch is committed. The state
    /// machine has therefore applied all records of earlier leaders and may append new ones.
    Leading { epoch: QuorumEpoch },
    /// This node is no longer the leader. Records that it appended without a `Committed` event may
    /// or may not be lost.
    Resigned { epoch: QuorumEpoch },
    /// Another node leads, or (`None`) no leader is known.
    Following { epoch: QuorumEpoch, leader: Option<NodeId> },
    /// A batch of data records is committed. Control batches are not reported.
    Committed { base: Offset, last: Offset, epoch: QuorumEpoch, batch: Bytes },
    /// Replace the state with this snapshot, which covers all records below `point.offset`.
    LoadSnapshot { point: LogPoint, state: Bytes },
}

/// An in-flight request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sent {
    Vote { epoch: QuorumEpoch, pre_vote: bool },
    Begin { epoch: QuorumEpoch },
    End { epoch: QuorumEpoch },
    Fetch { number: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Election,
    Fetch,
    CheckQuorum,
}

/// One node of the metadata quorum.
#[derive(Clone, Debug)]
pub struct Raft {
    server: Arc<ServerConfig>,
    key: ReplicaKey,
    /// This node's index among the voters, or `None` for an observer.
    me: Option<usize>,
    rng: Rng,
    log: QuorumLog,
    snapshot: Option<Snapshot>,
    saving_snapshot: Option<Saving>,
    /// The end of the newest snapshot, while the log still has records below it.
    trim_to: Option<LogPoint>,
    ballot: Ballot,
    role: Role,
    /// The leader of the current epoch.
    known_leader: Option<NodeId>,
    /// The connections to the voters, by voter index.
    channels: Channels<usize, Sent>,
    timers: Timers<Timer>,
    /// When to retry a send that is currently blocked.
    retry: Option<Instant>,
    fetcher: Fetcher,
    high_watermark: Offset,
    /// All records below this offset were delivered to the state machine.
    applied: Offset,
    /// The bytes delivered to the state machine since the last snapshot.
    unsaved: u64,
    parked: Vec<Parked>,
    /// Vote responses that are held until the vote is durable.
    held: Vec<(ConnId, CorrelationId, Arc<Response>)>,
    events: VecDeque<RaftEvent>,
}

impl Raft {
    /// Starts a node from the contents of its disk. The node is a voter if `key` is in
    /// `server.voters`. The `log` id must be the same across restarts. If a voter's disk is
    /// corrupt, the process halts, because the voter cannot know how it voted or which records it
    /// acknowledged.
    #[must_use]
    pub fn start(
        server: &Arc<ServerConfig>,
        key: ReplicaKey,
        rng: Rng,
        now: Now,
        disk: &Survived,
        log: LogId,
        out: &mut Effects,
    ) -> Self {
        assert!(!server.voters.is_empty(), "a cluster needs at least one voter");
        let quorum = &server.quorum;
        let mut raft = Raft {
            server: Arc::clone(server),
            key,
            me: None,
            rng,
            log: QuorumLog::new(log, LogPoint::default()),
            snapshot: None,
            saving_snapshot: None,
            trim_to: None,
            ballot: Ballot::default(),
            role: Role::Unattached,
            known_leader: None,
            channels: Channels::new(SPACE, backoff(quorum.retry_backoff)),
            timers: Timers::default(),
            retry: None,
            fetcher: Fetcher::default(),
            high_watermark: Offset::ZERO,
            applied: Offset::ZERO,
            unsaved: 0,
            parked: Vec::new(),
            held: Vec::new(),
            events: VecDeque::new(),
        };
        raft.me = raft.voter_at(key);
        match raft.recover(disk, log, out) {
            Ok(()) => {
                raft.first_role(now, out);
                raft.pump(now, out);
            }
            Err(recover::Damaged(data)) => {
                out.note(Event::Damaged { what: data });
                out.push(Effect::Halt);
            }
        }
        raft
    }

    /// Returns the next event for the state machine. Drain all events after every call that takes
    /// `out`.
    pub fn next_event(&mut self) -> Option<RaftEvent> {
        self.events.pop_front()
    }

    #[must_use]
    pub fn role(&self) -> RaftRole {
        self.role.kind()
    }

    /// Returns the leader of the current epoch, if known.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        self.known_leader
    }

    #[must_use]
    pub fn epoch(&self) -> QuorumEpoch {
        self.ballot.current().epoch
    }

    /// Returns this node's high watermark. All records below it are committed.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the start of the in-memory log: the end of a snapshot, or zero.
    #[must_use]
    pub fn start_offset(&self) -> Offset {
        self.log.start().offset
    }

    /// Returns the epoch of the last record and the log end offset.
    #[must_use]
    pub fn last(&self) -> LogPoint {
        self.log.last()
    }

    #[must_use]
    pub fn end_offset(&self) -> Offset {
        self.log.end()
    }

    /// Returns the offset below which all records are durable. Observers do not flush and report
    /// their log end.
    #[must_use]
    pub fn flushed_end(&self) -> Offset {
        self.log.flushed_end()
    }

    /// Returns the persisted epoch and vote.
    #[must_use]
    pub fn durable_vote(&self) -> (QuorumEpoch, Option<ReplicaKey>) {
        let saved = self.ballot.saved();
        (saved.epoch, saved.voted)
    }

    /// Returns the end of the newest snapshot.
    #[must_use]
    pub fn snapshot_point(&self) -> Option<LogPoint> {
        self.snapshot.as_ref().map(|snapshot| snapshot.point)
    }

    /// Returns the in-memory batches, starting with the one that contains `from`. Used by invariant
    /// checks.
    pub fn entries(&self, from: Offset) -> impl Iterator<Item = &Entry> {
        self.log.entries(from)
    }

    /// Returns whether this node is a voter.
    #[must_use]
    pub fn is_voter(&self) -> bool {
        self.me.is_some()
    }

    #[must_use]
    pub fn key(&self) -> ReplicaKey {
        self.key
    }

    fn defects(&self) -> Defects {
        self.server.defects
    }

    fn backoff(&self) -> Backoff {
        backoff(self.server.quorum.retry_backoff)
    }

    /// Returns whether two keys identify the same voter.
    fn same_replica(&self, a: ReplicaKey, b: ReplicaKey) -> bool {
        // KIP-853: a node with a new disk has lost its votes and its log. The defect ignores this.
        if self.defects().has(Defect::KraftAmnesiacVoter) {
            return a.node == b.node;
        }
        a == b
    }

    /// Returns a replica's voter index, or `None` for an observer.
    fn voter_at(&self, key: ReplicaKey) -> Option<usize> {
        self.server.voters.iter().position(|voter| self.same_replica(voter.key, key))
    }

    /// Returns FENCED_LEADER_EPOCH if `epoch` is older than the current epoch.
    fn stale_epoch(&self, epoch: QuorumEpoch) -> crate::error::ErrorCode {
        if epoch < self.epoch() {
            crate::error::ErrorCode::FencedLeaderEpoch
        } else {
            crate::error::ErrorCode::None
        }
    }

    /// Flushes the log if this node is a voter.
    fn make_durable(&mut self, out: &mut Effects) {
        if self.me.is_some() {
            self.log.flush(out);
        } else {
            self.log.skip_flush();
        }
    }

    /// Delivers newly committed batches to the state machine.
    fn deliver(&mut self) {
        let end = self.high_watermark;
        for entry in self.log.entries(self.applied) {
            if entry.last >= end {
                break;
            }
            self.applied = entry.last.next();
            self.unsaved += u64::try_from(entry.batch.len()).expect("a length fits u64");
            if !entry.control {
                self.events.push_back(RaftEvent::Committed {
                    base: entry.base,
                    last: entry.last,
                    epoch: QuorumEpoch(entry.epoch.0),
                    batch: entry.batch.clone(),
                });
            }
        }
        self.announce();
    }

    /// Returns whether the next fetch must wait for a snapshot write. That is either a downloaded
    /// snapshot, or this node's own snapshot while a download is pending.
    fn waits_for_snapshot(&self) -> bool {
        let saving = self.saving_snapshot.as_ref();
        saving.is_some_and(|saving| saving.loaded() || self.downloads())
    }

    /// Checks internal invariants. The simulator calls this after every step.
    pub fn check(&self) {
        self.log.check();
        self.ballot.check();
        let start = self.log.start().offset;
        let end = self.log.end();
        assert!(start <= self.high_watermark, "the log starts above the high watermark");
        assert!(self.high_watermark <= end, "the high watermark is above the log end");
        assert!(self.applied <= self.high_watermark, "uncommitted records were applied");
        let leads = matches!(self.role, Role::Leader(_));
        assert!(leads || self.parked.is_empty(), "only a leader may hold delayed fetches");
        assert!(
            !leads || self.known_leader == Some(self.key.node),
            "a leader must be its own known leader"
        );
        assert!(self.me.is_some() || matches!(self.role, Role::Unattached | Role::Follower(_)));
    }
}

/// Returns a backoff that grows from `base` to one second.
fn backoff(base: crate::time::Duration) -> Backoff {
    Backoff { base, max: base.max(crate::time::Duration::from_secs(1)) }
}
