//! The table `[test.trial]`, with which a replay file repeats one trial exactly.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::clock::Conditions;
use crate::digest::Digest;
use crate::fault::Fault;

/// One trial of a replay file. `sim test` writes this table after a failure.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table")]
#[schemars(rename = "test.trial")]
pub struct RecordedTrial {
    /// It decides the order of threads, and their random numbers.
    pub seed: u32,
    /// A hash of what the test observed.
    #[schemars(with = "String", example = &"37565e09796fcf3f")]
    pub digest: Digest,
    /// Short hashes that locate the first difference.
    #[serde(default)]
    pub checkpoints: String,
    /// Whether it has the shorter waits of a search.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_search: bool,
    /// Whether it ends early at a loss that is already known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats_loss: bool,
    /// Whether the application's lines were recorded, which can change its timing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub records_lines: bool,
    /// Its faults, if they are not the file's.
    pub fault: Option<Vec<Fault>>,
}

impl RecordedTrial {
    pub const fn conditions(&self) -> Conditions {
        Conditions { seed: self.seed, is_rerun: !self.from_search, repeats_loss: self.repeats_loss }
    }
}
