//! What the requests of an application say about its topics, besides their records.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{Fields, Name};

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct TopicRequests {
    /// Whether a group has fetched or committed offsets of the topic.
    pub has_group: bool,
    pub has_offset_lookup: bool,
    pub is_created: bool,
    pub is_compacted: bool,
}

/// The time from which a run for discovery has sent inputs to one topic.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Turn {
    pub topic: TopicName,
    pub at: Instant,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct TopicTraffic {
    /// The topics that any request has named.
    pub topics: BTreeMap<TopicName, TopicRequests>,
    /// The regular expressions that the group coordinator evaluates (KIP-848).
    pub patterns: BTreeSet<Name>,
    /// A client that evaluates a pattern does this, but so do many others.
    pub lists_all_topics: bool,
    /// Whether each group has found something to read.
    pub groups: BTreeMap<Name, bool>,
    pub turns: Vec<Turn>,
    /// The fields of each input. Only a run for discovery has them.
    pub input_fields: BTreeMap<usize, Fields>,
}
