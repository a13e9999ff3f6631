//! How a process identifies its software.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What the traffic and the output of a process say about its software.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Signature {
    /// The version of each library that named itself in ApiVersions.
    pub libraries: BTreeMap<String, String>,
    /// Its client IDs and the names of its assignors.
    pub names: BTreeSet<String>,
    /// Whether its fetches name the epoch of their leader.
    #[serde(default)]
    pub sends_leader_epochs: bool,
    pub logs_like_spring: bool,
    pub logs_like_quix: bool,
    pub logs_like_reactor: bool,
    pub runs_bytewax: bool,
}

impl Signature {
    pub fn is_librdkafka(&self) -> bool {
        let mut names = self.libraries.keys();
        names.any(|name| name.contains("rdkafka") || name.starts_with("confluent-kafka-"))
    }

    pub fn is_source_connector(&self) -> bool {
        self.names.iter().any(|name| name.starts_with("connector-producer-"))
    }
}
