//! The table `[test.trial]`, with which a replay file repeats one trial exactly.

use serde::{Deserialize, Serialize};

use crate::clock::Conditions;
use crate::digest::Digest;
use crate::fault::Fault;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table")]
pub struct RecordedTrial {
    pub seed: u32,
    pub digest: Digest,
    #[serde(default)]
    pub checkpoints: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_search: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats_loss: bool,
    /// Its planned faults, unless they are those of the file.
    pub fault: Option<Vec<Fault>>,
}

impl RecordedTrial {
    pub const fn conditions(&self) -> Conditions {
        Conditions { seed: self.seed, is_rerun: !self.from_search, repeats_loss: self.repeats_loss }
    }
}
