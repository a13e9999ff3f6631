//! Checks the metadata quorum: K1-K9.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog::event::{METADATA_LOG_NAME, RaftRole};
use seedlog::ids::{LeaderEpoch, LogPoint, NodeId, Offset, QuorumEpoch};

use super::checks::{Check, CheckResults};
use super::naming;
use super::shadow::{Replica, ShadowBatch, ShadowLog};
use crate::subject::{Detail, detail};

/// The number of offsets whose state hashes are kept. Nodes that lag further load a snapshot.
const KEPT_STATES: usize = 4096;

/// The number of leaders, high watermarks and votes that are kept, from the newest epochs.
const KEPT_EPOCHS: usize = 256;

/// The shadow state of the metadata log.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    voters: BTreeSet<NodeId>,
    replicas: BTreeMap<NodeId, Replica>,
    /// The offset up to which each node has flushed.
    flushed: BTreeMap<NodeId, Offset>,
    /// The end offset of each node's pending flush, lowered by later truncations.
    flushing: BTreeMap<NodeId, Offset>,
    /// The end offset of the snapshot that each node started with.
    restored: BTreeMap<NodeId, Offset>,
    /// The nodes whose logs end in a partial batch.
    torn: BTreeSet<NodeId>,
    committed: ShadowLog,
    created: BTreeMap<(Offset, LeaderEpoch), u64>,
    leaders: BTreeMap<QuorumEpoch, NodeId>,
    /// The last high watermark that the leader of an epoch reported.
    watermarks: BTreeMap<QuorumEpoch, Offset>,
    votes: BTreeMap<(QuorumEpoch, NodeId), NodeId>,
    roles: BTreeMap<NodeId, RaftRole>,
    /// The state hash by last applied offset.
    states: BTreeMap<Offset, (u64, NodeId)>,
}

impl Quorum {
    #[must_use]
    pub fn new(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Quorum { voters: voters.into_iter().collect_tree(), ..Quorum::default() }
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    pub fn appended(&mut self, node: NodeId, batch: ShadowBatch, checks: &mut CheckResults) {
        if self.torn.remove(&node) {
            checks.expect(Check::QuorumLogMatching, false, || {
                detail!(
                    [server(node)],
                    "{} appends after the torn end of its metadata log",
                    naming::server(node)
                )
            });
        }
        if self.is_voter(node) {
            let created = *self.created.entry((batch.base, batch.epoch)).or_insert(batch.digest);
            checks.expect(Check::QuorumLogMatching, created == batch.digest, || {
                detail!(
                    [server(node), batch(&batch)],
                    "{} writes {} of the metadata log, but different content was written there \
                     in the same epoch",
                    naming::server(node),
                    batch.describe()
                )
            });
        }
        self.replicas.entry(node).or_default().log.append(batch);
    }

    pub fn truncated(&mut self, node: NodeId, to: Offset) {
        let replica = self.replicas.entry(node).or_default();
        self.torn.remove(&node);
        self.flushing.entry(node).and_modify(|untouched| *untouched = to.min(*untouched));
        // Recovery truncates the rest of a log that a snapshot replaced. That rest may extend
        // beyond the snapshot, but the log still continues at the snapshot's end.
        if replica.log.is_empty() {
            return;
        }
        if let Some(end) = self.restored.get(&node).copied().filter(|end| to < *end) {
            return self.begin_at(node, end);
        }
        replica.truncate(to);
        let flushed = self.flushed.entry(node).or_default();
        *flushed = (*flushed).min(to);
    }

    /// Replaces a node's log with a snapshot that ends at `start`.
    fn begin_at(&mut self, node: NodeId, start: Offset) {
        let log = ShadowLog::starting_at(start);
        self.flushed.insert(node, start);
        self.replicas.insert(node, Replica { log, verified: start, ..Replica::default() });
    }

    pub fn trimmed(&mut self, node: NodeId, to: Offset) {
        let replica = self.replicas.entry(node).or_default();
        replica.log.trim(to);
        if replica.log.is_empty() {
            replica.verified = replica.verified.max(to);
            let flushed = self.flushed.entry(node).or_default();
            *flushed = (*flushed).max(to);
        }
        let starts = self.voters.iter().filter_map(|voter| self.replicas.get(voter));
        let low = starts.map(|replica| replica.log.start()).min().unwrap_or(Offset::ZERO);
        let low = low.min(self.committed.end());
        self.committed.trim(low);
        self.created = self.created.split_off(&(low, LeaderEpoch(0)));
    }

    /// Returns the number of batches kept for the nodes and the committed log.
    pub fn batches(&self) -> usize {
        let replicas = self.replicas.values().map(|replica| replica.log.len());
        replicas.sum::<usize>() + self.committed.len()
    }

    pub fn flush_requested(&mut self, node: NodeId, end: Offset) {
        self.flushing.insert(node, end);
    }

    pub fn flushed(&mut self, node: NodeId, end: Offset) {
        let through = self.flushing.remove(&node).map_or(end, |untouched| untouched.min(end));
        let end = self.replicas.get(&node).map_or(Offset::ZERO, |replica| replica.log.end());
        let flushed = self.flushed.entry(node).or_default();
        *flushed = (*flushed).max(through.min(end));
    }

    pub fn held(&self, node: NodeId) -> Option<&ShadowLog> {
        self.replicas.get(&node).map(|replica| &replica.log)
    }

    /// Replaces a restarted node's log with the durable contents of its disk. Records in a snapshot
    /// need not be in the log.
    pub fn recover(&mut self, node: NodeId, log: ShadowLog, snapshot: Option<Offset>) {
        let (log, verified) = match snapshot {
            Some(end) if end > log.end() => (ShadowLog::starting_at(end), end),
            Some(_) | None => (log, Offset::ZERO),
        };
        self.restored.insert(node, snapshot.unwrap_or_default());
        self.torn.remove(&node);
        self.flushed.insert(node, log.end());
        self.replicas.insert(node, Replica { log, verified, ..Replica::default() });
        self.roles.remove(&node);
    }

    /// Records that a restarted node's log ends in a partial batch.
    pub fn found_torn(&mut self, node: NodeId) {
        self.torn.insert(node);
    }

    /// K3: a metadata log is never reported as corrupt, because faults only lose or tear unflushed
    /// data.
    pub fn damaged(node: NodeId, file_kind: &str, checks: &mut CheckResults) {
        checks.expect(Check::QuorumLogMatching, file_kind != METADATA_LOG_NAME, || {
            detail!(
                [server(node)],
                "{} does not start, because it considers its {file_kind} corrupt",
                naming::server(node)
            )
        });
    }

    pub fn wiped(&mut self, node: NodeId) {
        self.restored.remove(&node);
        self.torn.remove(&node);
        self.replicas.remove(&node);
        self.flushed.remove(&node);
        self.roles.remove(&node);
        // A node with a new disk is a different voter (KIP-853).
        self.votes.retain(|(_, voter), _| *voter != node);
        self.voters.remove(&node);
    }

    /// K6: a controller votes for one candidate in an epoch.
    pub fn voted(
        &mut self,
        node: NodeId,
        epoch: QuorumEpoch,
        candidate: NodeId,
        checks: &mut CheckResults,
    ) {
        if candidate == NodeId::NONE {
            return;
        }
        let first = *self.votes.entry((epoch, node)).or_insert(candidate);
        while self.votes.len() > KEPT_EPOCHS {
            self.votes.pop_first();
        }
        checks.expect(Check::VoteOnce, first == candidate, || {
            detail!(
                [servers(&[node, first, candidate])],
                "{} voted for both {} and {} in quorum epoch {epoch}",
                naming::server(node),
                naming::server(first),
                naming::server(candidate)
            )
        });
    }

    /// K1, K2: an epoch has one leader, which holds every previously committed record.
    pub fn role(
        &mut self,
        node: NodeId,
        epoch: QuorumEpoch,
        role: RaftRole,
        checks: &mut CheckResults,
    ) {
        self.roles.insert(node, role);
        if role != RaftRole::Leader {
            return;
        }
        let first = *self.leaders.entry(epoch).or_insert(node);
        while self.leaders.len() > KEPT_EPOCHS {
            self.leaders.pop_first();
        }
        checks.expect(Check::ElectionSafety, first == node, || {
            detail!(
                [servers(&[first, node])],
                "{} and {} both lead the controller quorum in epoch {epoch}",
                naming::server(first),
                naming::server(node)
            )
        });
        // A paused leader may have been replaced. It need not hold what newer leaders committed.
        let before = self.watermarks.range(..epoch).map(|(_, hwm)| *hwm);
        let required = before.max().unwrap_or_default();
        let replica = self.replicas.entry(node).or_default();
        match replica.verify(&self.committed, replica.log.start(), required) {
            Ok(end) => checks.expect(Check::QuorumLeaderCompleteness, end >= required, || {
                let end = replica.log.end();
                detail!(
                    [server(node), offset(end), offset(required)],
                    "{} leads the quorum in epoch {epoch}, but its metadata log ends before \
                     offset {end}, although every record below offset {required} was committed",
                    naming::server(node)
                )
            }),
            Err(mismatch) => checks.expect(Check::QuorumLeaderCompleteness, false, || {
                detail!(
                    [server(node), mismatch(&mismatch)],
                    "{} leads the quorum in epoch {epoch}, but its metadata log holds {mismatch}",
                    naming::server(node)
                )
            }),
        }
    }

    /// K3, K4, K5: the logs match, and the high watermark never decreases and is flushed by a
    /// majority. Returns the newly committed batches in order.
    pub fn high_watermark(
        &mut self,
        node: NodeId,
        epoch: QuorumEpoch,
        hwm: Offset,
        leads: bool,
        checks: &mut CheckResults,
    ) -> Vec<ShadowBatch> {
        let replica = self.replicas.entry(node).or_default();
        let agreed = hwm.min(self.committed.end());
        let matches = replica.verify(&self.committed, replica.log.start(), agreed);
        checks.expect(Check::QuorumLogMatching, matches.is_ok(), || {
            let Err(mismatch) = matches else { return Detail::default() };
            detail!(
                [server(node), mismatch(&mismatch)],
                "below its high watermark {hwm}, the metadata log of {} holds {mismatch}",
                naming::server(node)
            )
        });
        if !leads {
            return Vec::new();
        }
        let from = self.committed.end();
        // A replaced leader may advance its high watermark long after the commit. Within its own
        // epoch, the high watermark must not decrease.
        let newest = self.leaders.last_key_value().is_none_or(|(newest, _)| *newest <= epoch);
        let previous = self.watermarks.insert(epoch, hwm).unwrap_or_default();
        while self.watermarks.len() > KEPT_EPOCHS {
            self.watermarks.pop_first();
        }
        let low = if newest { from } else { previous };
        checks.expect(Check::MonotonicHighWatermark, hwm >= low, || {
            detail!(
                [server(node)],
                "{} leads the quorum in epoch {epoch} and reports high watermark {hwm} for the \
                 metadata log, which had already reached {low}",
                naming::server(node)
            )
        });
        let majority = self.voters.len() / 2 + 1;
        let durable = self
            .voters
            .iter()
            .filter(|voter| self.flushed.get(voter).is_some_and(|flushed| *flushed >= hwm));
        let reached = durable.clone().count();
        checks.expect(Check::MajorityReachedHighWatermark, reached >= majority, || {
            detail!(
                [server(node), servers(durable.clone()), offset(hwm)],
                "{} commits the metadata log below offset {hwm}, but only {reached} of {} \
                 controllers ({}) had flushed that much",
                naming::server(node),
                self.voters.len(),
                naming::servers(durable)
            )
        });
        let replica = self.replicas.entry(node).or_default();
        let fresh: Vec<ShadowBatch> =
            replica.log.from(from).take_while(|batch| batch.base < hwm).cloned().collect();
        for batch in &fresh {
            self.committed.append(batch.clone());
        }
        replica.verified = replica.verified.max(hwm);
        fresh
    }

    /// K7: nodes that have applied the same metadata have the same state.
    pub fn applied(&mut self, node: NodeId, offset: Offset, state: u64, checks: &mut CheckResults) {
        let (first, by) = *self.states.entry(offset).or_insert((state, node));
        checks.expect(Check::StateMachineAgreement, first == state, || {
            detail!(
                [servers(&[by, node]), offset(offset)],
                "{} and {} both applied the metadata log up to offset {offset}, but have \
                 different metadata",
                naming::server(by),
                naming::server(node)
            )
        });
        while self.states.len() > KEPT_STATES {
            self.states.pop_first();
        }
    }

    /// K8: a snapshot contains only committed records, and a leader never loads one.
    pub fn snapshot(
        &mut self,
        node: NodeId,
        point: LogPoint,
        loaded: bool,
        checks: &mut CheckResults,
    ) {
        let committed = self.committed.end();
        checks.expect(Check::SnapshotDiscipline, point.offset <= committed, || {
            detail!(
                [server(node), offset(point.offset), offset(committed)],
                "{} has a snapshot of the metadata log below offset {}, but only records below \
                 offset {committed} are committed",
                naming::server(node),
                point.offset
            )
        });
        if loaded {
            let leads = self.roles.get(&node) == Some(&RaftRole::Leader);
            checks.expect(Check::SnapshotDiscipline, !leads, || {
                detail!(
                    [server(node)],
                    "{} replaces its metadata log with a snapshot while it leads the quorum",
                    naming::server(node)
                )
            });
            self.begin_at(node, point.offset);
        }
    }

    /// K9: a controller responds only after the effect is committed.
    pub fn replied(&self, node: NodeId, offset: Offset, checks: &mut CheckResults) {
        let committed = self.committed.end();
        checks.expect(Check::NoUncommittedReply, offset <= committed, || {
            detail!(
                [server(node), offset(offset), offset(committed)],
                "{} sends a response that depends on the metadata log below offset {offset}, but \
                 only records below offset {committed} are committed",
                naming::server(node)
            )
        });
    }
}
