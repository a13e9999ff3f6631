//! The table `[test.trial]`, with which a replay file repeats one trial exactly.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::clock::Conditions;
use crate::digest::Digest;
use crate::fault::Fault;

const DAY: u64 = 86_400;

/// Returns the next midnight in UTC, in seconds since 1970.
///
/// A fixed date would be far from the user's certificates, samples and rows. This one is near them
/// and after them, and is the same for all tests of one day.
pub fn default_start_time() -> u32 {
    static TIME: LazyLock<Duration> =
        LazyLock::new(|| SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default());
    ((TIME.as_secs() / DAY + 1) * DAY).try_into().unwrap_or(u32::MAX)
}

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
