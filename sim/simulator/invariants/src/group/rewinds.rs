//! Detects commits that rewind a group because they arrive after a later commit from the same
//! member.
//!
//! A coordinator accepts every commit of the current generation, even one that its client abandoned
//! long ago. The next consumer then reprocesses the records in between, even in a group that
//! commits before processing: [`KnownIssue::LateCommit`](crate::KnownIssue).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use seedlog::ids::{CorrelationId, Offset};

use super::offsets::Key;

/// The number of requests that are remembered for each partition.
const MAX_REQUESTS: usize = 32;

/// The most recent commit requests of at-most-once groups.
#[derive(Clone, Debug, Default)]
pub struct Rewinds {
    watched: BTreeSet<Arc<str>>,
    requested: BTreeMap<Key, VecDeque<RequestedCommit>>,
}

#[derive(Clone, Debug)]
pub struct RequestedCommit {
    pub member: Arc<str>,
    /// The correlation ID, which increases across all connections of a client.
    pub number: CorrelationId,
    pub offset: Offset,
}

impl Rewinds {
    pub fn watch(&mut self, group: &Arc<str>) {
        self.watched.insert(Arc::clone(group));
    }

    pub fn watches(&self, group: &str) -> bool {
        self.watched.contains(group)
    }

    /// Records a commit request that arrived at a broker.
    pub fn requested(&mut self, key: Key, commit: RequestedCommit) {
        let commits = self.requested.entry(key).or_default();
        commits.push_back(commit);
        if commits.len() > MAX_REQUESTS {
            commits.pop_front();
        }
    }

    /// Returns whether a decrease of the committed offset is due to a late request: one member sent
    /// both offsets, the lower one first.
    pub fn is_late(&self, key: &Key, from: Offset, to: Offset) -> bool {
        let Some(commits) = self.requested.get(key) else { return false };
        let Some(late) = commits.iter().rfind(|it| it.offset == to) else { return false };
        let is_later = |it: &RequestedCommit| it.member == late.member && it.number > late.number;
        commits.iter().any(|it| it.offset == from && is_later(it))
    }
}
