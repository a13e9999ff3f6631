//! Detects consistent cuts: moments when no transaction is partially visible to `read_committed`
//! consumers.
//!
//! A transaction becomes visible one partition at a time as its markers are written, and later
//! where an earlier transaction is open (KIP-98). Until then, a consumer of several partitions sees
//! only part of it, and invariants that hold between transactions cannot be checked.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::ids::{Offset, PartitionId, TopicId};

use super::client::DecisionId;

/// The commits that are not yet visible in all their partitions.
#[derive(Clone, Debug, Default)]
pub struct PartialCommits {
    commits: BTreeMap<DecisionId, DecidedCommit>,
    /// The committed markers that consumers may not have reached.
    markers: BTreeMap<(PartitionId, Offset), DecisionId>,
    /// Whether a marker committed records without a known decision. Consistent cuts cannot be
    /// detected after that.
    untracked: bool,
}

#[derive(Clone, Debug)]
struct DecidedCommit {
    /// The partitions in which the commit is not yet visible.
    left: BTreeSet<PartitionId>,
    /// Whether part of the commit may be visible.
    begun: bool,
}

impl PartialCommits {
    /// Records a decision to commit the writes to these partitions.
    pub fn decided(&mut self, decision: DecisionId, partitions: BTreeSet<PartitionId>) {
        if !partitions.is_empty() {
            self.commits.insert(decision, DecidedCommit { left: partitions, begun: false });
        }
    }

    /// Records a committed commit marker. `decision` is the decision that it carries out, if known.
    /// `ends` is whether it ends any records.
    pub fn marked(
        &mut self,
        id: PartitionId,
        marker: Offset,
        decision: Option<DecisionId>,
        ends: bool,
    ) {
        let Some(decision) = decision else {
            self.untracked |= ends;
            return;
        };
        if let Some(commit) = self.commits.get_mut(&decision).filter(|c| c.left.contains(&id)) {
            commit.begun |= ends;
            self.markers.insert((id, marker), decision);
        }
    }

    /// Records that a partition is visible below `end`.
    pub fn shown(&mut self, id: PartitionId, end: Offset) {
        let below = (id, Offset(i64::MIN))..(id, end);
        while let Some((&position, &decision)) = self.markers.range(below.clone()).next() {
            self.markers.remove(&position);
            self.seen(decision, |left| *left != id);
        }
    }

    fn seen(&mut self, decision: DecisionId, still: impl Fn(&PartitionId) -> bool) {
        let Some(commit) = self.commits.get_mut(&decision) else { return };
        commit.left.retain(still);
        if commit.left.is_empty() {
            self.commits.remove(&decision);
        }
    }

    /// Forgets a deleted topic.
    pub fn removed(&mut self, topic: TopicId) {
        self.markers.retain(|(id, _), _| id.topic != topic);
        let all: Vec<DecisionId> = self.commits.keys().copied().collect();
        all.into_iter().for_each(|decision| self.seen(decision, |left| left.topic != topic));
    }

    /// Returns whether no commit is partially visible.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        !self.untracked && !self.commits.values().any(|commit| commit.begun)
    }

    /// Returns the number of remembered commits and markers.
    #[must_use]
    pub fn size(&self) -> usize {
        self.commits.len() + self.markers.len()
    }
}
