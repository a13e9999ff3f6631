//! The client side of a fetch session (KIP-227), for consumers and followers.
//!
//! A full request names every partition and asks for a session. If the broker opens one, later
//! requests name only the partitions that were added, changed or removed, and responses name only
//! those with something new.

use alloc::vec::Vec;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::ids::TopicRef;
use crate::message::fetch::{
    FetchPartition, FetchResponse, FetchSession, FetchedPartition, Watermarks,
};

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
    fetch: Option<FetchPartition>,
    /// The offsets in the last response that named it.
    watermarks: Option<Watermarks>,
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
        self.partitions.drain(..).filter_map(|(_, cached)| cached.fetch).collect()
    }

    /// Returns the session fields of the next request.
    pub fn header(&self, forgotten: Vec<(TopicRef, i32)>) -> FetchSession {
        FetchSession { id: self.id, epoch: self.epoch, forgotten }
    }

    /// Returns what the session fetches from a partition.
    pub fn cached(&self, key: &(TopicRef, i32)) -> Option<&FetchPartition> {
        self.partitions.get(key)?.fetch.as_ref()
    }

    /// Adds or updates a partition. Returns whether the next request must name it.
    pub fn update(&mut self, fetch: &FetchPartition) -> bool {
        let cached = self.partitions.entry(fetch.key()).or_default();
        cached.fetch.replace(fetch.clone()).as_ref() != Some(fetch)
    }

    /// Removes a partition. Returns whether the next request must list it as forgotten.
    pub fn forget(&mut self, key: &(TopicRef, i32)) -> bool {
        self.partitions.swap_remove(key).is_some()
    }

    /// Handles a response without a top-level error.
    pub fn on_response(&mut self, response: &FetchResponse) {
        if response.session_id == 0 {
            self.id = 0;
            self.reset();
            return;
        }
        for fetched in &response.partitions {
            if !self.is_open() {
                self.partitions.insert(fetched.key(), Cached::default());
            }
            if let Some(cached) = self.partitions.get_mut(&fetched.key()) {
                cached.watermarks = Some(fetched.watermarks());
            }
        }
        self.id = response.session_id;
        self.epoch = FetchSession::next_epoch(self.epoch);
    }

    /// Returns what a full response would say about a partition that the last response omitted.
    pub fn unchanged(&self, key: &(TopicRef, i32)) -> Option<FetchedPartition> {
        let Cached { fetch, watermarks } = self.partitions.get(key)?;
        let Watermarks { high_watermark, last_stable_offset, log_start_offset } = (*watermarks)?;
        let blank = FetchedPartition::empty(fetch.as_ref()?);
        Some(FetchedPartition { high_watermark, last_stable_offset, log_start_offset, ..blank })
    }
}
