//! Commits that take a group back because they come after a later one of the same member.
//!
//! A coordinator accepts every commit of the present generation, also one that its client has given
//! up long ago. The next reader then does again what lies between, even in a group that commits
//! first: [`Hole::LateCommit`](crate::Hole).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use seedlog::ids::{CorrelationId, Offset};

use super::offsets::Key;

/// Requests remembered of each partition.
const REMEMBERED: usize = 32;

/// The last requests to commit, of the groups that deliver at most once.
#[derive(Clone, Debug, Default)]
pub struct SetBacks {
    watched: BTreeSet<Arc<str>>,
    asked: BTreeMap<Key, VecDeque<AskedCommit>>,
}

#[derive(Clone, Debug)]
pub struct AskedCommit {
    pub member: Arc<str>,
    /// A client numbers its requests across all its connections.
    pub number: CorrelationId,
    pub offset: Offset,
}

impl SetBacks {
    pub fn watch(&mut self, group: &Arc<str>) {
        self.watched.insert(Arc::clone(group));
    }

    pub fn watches(&self, group: &str) -> bool {
        self.watched.contains(group)
    }

    /// A request has arrived at a broker.
    pub fn asked(&mut self, key: Key, commit: AskedCommit) {
        let asked = self.asked.entry(key).or_default();
        asked.push_back(commit);
        if asked.len() > REMEMBERED {
            asked.pop_front();
        }
    }

    /// The committed offset has fallen: whether one member has asked for both offsets, and for the
    /// lower one first.
    pub fn is_late(&self, key: &Key, from: Offset, to: Offset) -> bool {
        let Some(asked) = self.asked.get(key) else { return false };
        let Some(late) = asked.iter().rfind(|it| it.offset == to) else { return false };
        let is_later = |it: &AskedCommit| it.member == late.member && it.number > late.number;
        asked.iter().any(|it| it.offset == from && is_later(it))
    }
}
