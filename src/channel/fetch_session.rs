//! The client side of a fetch session (KIP-227), for consumers and followers.
//!
//! A full request names every partition and asks for a session. If the broker opens one, later
//! requests name only the partitions that were added, changed or removed, and responses name only
//! those with something new.

use alloc::vec::Vec;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::ids::TopicRef;
use crate::message::fetch::{FetchPartition, FetchResponse, FetchSession, FetchedPartition, Marks};

/// The session with one broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct FetchSessionHandler {
    /// The latest session, which the next full request closes.
    id: i32,
    /// The epoch of the next request. It is 0 for a full request.
    epoch: i32,
    /// The partitions that the broker has in the session.
    partitions: IndexMap<(TopicRef, i32), Cached, FxBuildHasher>,
}

#[derive(Clone, Debug, Default)]
struct Cached {
    /// The partition's part of the last incremental request that named it.
    ask: Option<FetchPartition>,
    /// The offsets in the last response that named it.
    marks: Option<Marks>,
}

impl FetchSessionHandler {
    /// Returns whether requests are incremental.
    pub fn is_open(&self) -> bool {
        self.epoch > 0
    }

    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Makes the next request a full one. Returns what the session was fetching.
    pub fn reset(&mut self) -> Vec<FetchPartition> {
        self.epoch = 0;
        self.partitions.drain(..).filter_map(|(_, cached)| cached.ask).collect()
    }

    /// Returns the session fields of the next request.
    pub fn header(&self, forgotten: Vec<(TopicRef, i32)>) -> FetchSession {
        FetchSession { id: self.id, epoch: self.epoch, forgotten }
    }

    /// Returns what the session fetches from a partition.
    pub fn asked(&self, key: &(TopicRef, i32)) -> Option<&FetchPartition> {
        self.partitions.get(key)?.ask.as_ref()
    }

    /// Adds or updates a partition. Returns whether the next request must name it.
    pub fn update(&mut self, ask: &FetchPartition) -> bool {
        let cached = self.partitions.entry(ask.key()).or_default();
        cached.ask.replace(ask.clone()).as_ref() != Some(ask)
    }

    /// Removes a partition. Returns whether the next request must list it as forgotten.
    pub fn forget(&mut self, key: &(TopicRef, i32)) -> bool {
        self.partitions.swap_remove(key).is_some()
    }

    /// Reduces the list of all partitions to those that the next request must name, and returns its
    /// session fields.
    pub fn reduce(&mut self, all: &mut Vec<FetchPartition>) -> FetchSession {
        if !self.is_open() {
            return self.header(Vec::new());
        }
        let mut old = core::mem::take(&mut self.partitions);
        all.retain(|ask| {
            let key = ask.key();
            let cached = old.swap_remove(&key).unwrap_or_default();
            self.partitions.insert(key, cached);
            self.update(ask)
        });
        self.header(old.into_keys().collect())
    }

    /// Handles a response without a top-level error.
    pub fn answered(&mut self, response: &FetchResponse) {
        if response.session_id == 0 {
            self.id = 0;
            self.reset();
            return;
        }
        for answer in &response.partitions {
            if !self.is_open() {
                self.partitions.insert(answer.key(), Cached::default());
            }
            if let Some(cached) = self.partitions.get_mut(&answer.key()) {
                cached.marks = Some(answer.marks());
            }
        }
        (self.id, self.epoch) = (response.session_id, FetchSession::next_epoch(self.epoch));
    }

    /// Returns an incremental response as a full request would have received it: with every
    /// partition, in the order that [`Self::reduce`] was given.
    pub fn expand(&self, response: &FetchResponse) -> Vec<FetchedPartition> {
        let unchanged = self.partitions.values().filter_map(|Cached { ask, marks }| {
            let blank = FetchedPartition::blank(ask.as_ref()?);
            let Some((high_watermark, last_stable_offset, log_start_offset)) = *marks else {
                return Some(blank);
            };
            Some(FetchedPartition { high_watermark, last_stable_offset, log_start_offset, ..blank })
        });
        let mut all: Vec<FetchedPartition> = unchanged.collect();
        for answer in &response.partitions {
            let index = self.partitions.get_index_of(&answer.key());
            if let Some(slot) = index.and_then(|index| all.get_mut(index)) {
                *slot = answer.clone();
            }
        }
        all
    }
}
