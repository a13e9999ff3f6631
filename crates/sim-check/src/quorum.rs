//! The metadata quorum: K1-K9.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::event::RaftRole;
use seedlog::ids::{LeaderEpoch, LogPoint, NodeId, Offset, QuorumEpoch};

use super::shadow::{Replica, ShadowBatch, ShadowLog};
use super::tally::{Check, Tally};
use super::words;

/// Offsets of which state hashes are kept; appliers lag less than that behind each other, or load a
/// snapshot.
const KEPT_STATES: usize = 4096;

/// How many leaders, high watermarks and votes are kept, those of the newest epochs.
const KEPT_EPOCHS: usize = 256;

/// Ghost state of the metadata log.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    voters: BTreeSet<NodeId>,
    replicas: BTreeMap<NodeId, Replica>,
    /// What each node has made durable, up to here.
    flushed: BTreeMap<NodeId, Offset>,
    /// How far the flush under way of each node reaches, less what was truncated since.
    flushing: BTreeMap<NodeId, Offset>,
    /// The end of the snapshot with which each node has started.
    restored: BTreeMap<NodeId, Offset>,
    /// Nodes whose logs end in a part of a batch.
    torn: BTreeSet<NodeId>,
    committed: ShadowLog,
    created: BTreeMap<(Offset, LeaderEpoch), u64>,
    leaders: BTreeMap<QuorumEpoch, NodeId>,
    /// The last high watermark that the leader of an epoch reported.
    marks: BTreeMap<QuorumEpoch, Offset>,
    votes: BTreeMap<(QuorumEpoch, NodeId), NodeId>,
    roles: BTreeMap<NodeId, RaftRole>,
    /// State hash by the offset that was applied last.
    states: BTreeMap<Offset, (u64, NodeId)>,
}

impl Quorum {
    #[must_use]
    pub fn new(voters: impl IntoIterator<Item = NodeId>) -> Self {
        Quorum { voters: voters.into_iter().collect(), ..Quorum::default() }
    }

    fn votes_here(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    pub fn appended(&mut self, node: NodeId, batch: ShadowBatch, tally: &mut Tally) {
        if self.torn.remove(&node) {
            tally.expect(Check::QuorumLogMatching, false, || {
                format!("{} writes behind the torn end of its metadata log", words::server(node))
            });
        }
        if self.votes_here(node) {
            let created = *self.created.entry((batch.base, batch.epoch)).or_insert(batch.digest);
            tally.expect(Check::QuorumLogMatching, created == batch.digest, || {
                format!(
                    "{} writes {} of the metadata log, but other content was written there in the \
                     same epoch",
                    words::server(node),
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
        // Recovery truncates what is left of a log that a snapshot has replaced. That may reach
        // beyond the snapshot, and the log goes on at the snapshot's end all the same.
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

    /// A snapshot takes the place of a node's log.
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

    /// Batches that the oracle keeps, of nodes and of what is committed.
    pub fn batches(&self) -> usize {
        let replicas = self.replicas.values().map(|replica| replica.log.len());
        replicas.sum::<usize>() + self.committed.len()
    }

    pub fn flush_asked(&mut self, node: NodeId, upto: Offset) {
        self.flushing.insert(node, upto);
    }

    pub fn flushed(&mut self, node: NodeId, upto: Offset) {
        let upto = self.flushing.remove(&node).map_or(upto, |untouched| untouched.min(upto));
        let end = self.replicas.get(&node).map_or(Offset::ZERO, |replica| replica.log.end());
        let flushed = self.flushed.entry(node).or_default();
        *flushed = (*flushed).max(upto.min(end));
    }

    /// A node starts with what its disk kept; all of that is durable. What a snapshot holds need
    /// not be in the log.
    pub fn survived(&mut self, node: NodeId, log: ShadowLog, snapshot: Option<Offset>) {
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

    /// The log with which a node starts ends in a part of a batch.
    pub fn found_torn(&mut self, node: NodeId) {
        self.torn.insert(node);
    }

    /// K3: no fault does more to a metadata log than to lose or tear what was not flushed.
    pub fn damaged(node: NodeId, what: &str, tally: &mut Tally) {
        tally.expect(Check::QuorumLogMatching, what != "metadata log", || {
            format!("{} does not start, as it takes its {what} for damaged", words::server(node))
        });
    }

    pub fn wiped(&mut self, node: NodeId) {
        self.restored.remove(&node);
        self.torn.remove(&node);
        self.replicas.remove(&node);
        self.flushed.remove(&node);
        self.roles.remove(&node);
        // A node with another disk is another voter (KIP-853).
        self.votes.retain(|(_, voter), _| *voter != node);
        self.voters.remove(&node);
    }

    /// K6: a controller votes for one candidate in an epoch.
    pub fn voted(
        &mut self,
        node: NodeId,
        epoch: QuorumEpoch,
        candidate: NodeId,
        tally: &mut Tally,
    ) {
        if candidate == NodeId::NONE {
            return;
        }
        let first = *self.votes.entry((epoch, node)).or_insert(candidate);
        while self.votes.len() > KEPT_EPOCHS {
            self.votes.pop_first();
        }
        tally.expect(Check::VoteOnce, first == candidate, || {
            format!(
                "{} voted for both {} and {} in quorum epoch {epoch}",
                words::server(node),
                words::server(first),
                words::server(candidate)
            )
        });
    }

    /// K1, K2: an epoch has one leader, which has everything that was committed before.
    pub fn role(&mut self, node: NodeId, epoch: QuorumEpoch, role: RaftRole, tally: &mut Tally) {
        self.roles.insert(node, role);
        if role != RaftRole::Leader {
            return;
        }
        let first = *self.leaders.entry(epoch).or_insert(node);
        while self.leaders.len() > KEPT_EPOCHS {
            self.leaders.pop_first();
        }
        tally.expect(Check::ElectionSafety, first == node, || {
            format!(
                "{} and {} both lead the controller quorum in epoch {epoch}",
                words::server(first),
                words::server(node)
            )
        });
        // A leader that was paused may have been replaced: it need not have what newer leaders have
        // committed.
        let before = self.marks.range(..epoch).map(|(_, mark)| *mark);
        let wanted = before.max().unwrap_or_default();
        let replica = self.replicas.entry(node).or_default();
        match replica.verify(&self.committed, (replica.log.start(), wanted)) {
            Ok(upto) => tally.expect(Check::QuorumLeaderCompleteness, upto >= wanted, || {
                let end = replica.log.end();
                format!(
                    "{} leads the quorum in epoch {epoch}, but its metadata log ends before offset \
                     {end}, though everything below offset {wanted} was committed",
                    words::server(node)
                )
            }),
            Err(mismatch) => tally.expect(Check::QuorumLeaderCompleteness, false, || {
                format!(
                    "{} leads the quorum in epoch {epoch}, but its metadata log holds {mismatch}",
                    words::server(node)
                )
            }),
        }
    }

    /// K3, K4, K5: the logs match, and the high watermark rises and is on a majority of disks.
    /// Returns the newly committed batches in order.
    pub fn high_watermark(
        &mut self,
        node: NodeId,
        epoch: QuorumEpoch,
        mark: Offset,
        leads: bool,
        tally: &mut Tally,
    ) -> Vec<ShadowBatch> {
        let replica = self.replicas.entry(node).or_default();
        let agreed = (replica.log.start(), mark.min(self.committed.end()));
        let matches = replica.verify(&self.committed, agreed);
        tally.expect(Check::QuorumLogMatching, matches.is_ok(), || {
            let Err(mismatch) = matches else { return String::new() };
            format!(
                "below its high watermark {mark}, the metadata log of {} holds {mismatch}",
                words::server(node)
            )
        });
        if !leads {
            return Vec::new();
        }
        let from = self.committed.end();
        // A leader that does not know of its successor may learn late what was committed long ago;
        // in its own epoch its mark may not fall.
        let newest = self.leaders.last_key_value().is_none_or(|(newest, _)| *newest <= epoch);
        let own = self.marks.insert(epoch, mark).unwrap_or_default();
        while self.marks.len() > KEPT_EPOCHS {
            self.marks.pop_first();
        }
        let low = if newest { from } else { own };
        tally.expect(Check::MonotonicHighWatermark, mark >= low, || {
            format!(
                "{} leads the quorum in epoch {epoch} and reports high watermark {mark} for the \
                 metadata log, which had already reached {low}",
                words::server(node)
            )
        });
        let majority = self.voters.len() / 2 + 1;
        let durable = self
            .voters
            .iter()
            .filter(|voter| self.flushed.get(voter).is_some_and(|flushed| *flushed >= mark));
        let reached = durable.clone().count();
        tally.expect(Check::MajorityReachedHighWatermark, reached >= majority, || {
            format!(
                "{} commits the metadata log below offset {mark}, but only {reached} of {} \
                 controllers ({}) had flushed that much",
                words::server(node),
                self.voters.len(),
                words::servers(durable)
            )
        });
        let replica = self.replicas.entry(node).or_default();
        let fresh: Vec<ShadowBatch> =
            replica.log.from(from).take_while(|batch| batch.base < mark).cloned().collect();
        for batch in &fresh {
            self.committed.append(batch.clone());
        }
        replica.verified = replica.verified.max(mark);
        fresh
    }

    /// K7: nodes that have applied the same metadata have the same state.
    pub fn applied(&mut self, node: NodeId, offset: Offset, state: u64, tally: &mut Tally) {
        let (first, by) = *self.states.entry(offset).or_insert((state, node));
        tally.expect(Check::StateMachineAgreement, first == state, || {
            format!(
                "{} and {} both applied the metadata log up to offset {offset}, but came to \
                 different metadata",
                words::server(by),
                words::server(node)
            )
        });
        while self.states.len() > KEPT_STATES {
            self.states.pop_first();
        }
    }

    /// K8: a snapshot has only what is committed, and a leader loads none.
    pub fn snapshot(&mut self, node: NodeId, point: LogPoint, loaded: bool, tally: &mut Tally) {
        let committed = self.committed.end();
        tally.expect(Check::SnapshotDiscipline, point.offset <= committed, || {
            format!(
                "{} has a snapshot of the metadata log below offset {}, but only what is below \
                 offset {committed} is committed",
                words::server(node),
                point.offset
            )
        });
        if loaded {
            let leads = self.roles.get(&node) == Some(&RaftRole::Leader);
            tally.expect(Check::SnapshotDiscipline, !leads, || {
                format!(
                    "{} replaces its metadata log with a snapshot while it leads the quorum",
                    words::server(node)
                )
            });
            self.begin_at(node, point.offset);
        }
    }

    /// K9: a controller answers only once the effect is committed.
    pub fn replied(&self, node: NodeId, offset: Offset, tally: &mut Tally) {
        let committed = self.committed.end();
        tally.expect(Check::NoUncommittedReply, offset <= committed, || {
            format!(
                "{} gives an answer that relies on the metadata log below offset {offset}, but \
                 only what is below offset {committed} is committed",
                words::server(node)
            )
        });
    }
}
