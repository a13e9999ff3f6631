//! Which clock a trial has, and what it has observed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::digest::Digest;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClockKind {
    Simulated,
    #[default]
    Real,
}

impl ClockKind {
    #[must_use]
    pub const fn is_simulated(self) -> bool {
        matches!(self, ClockKind::Simulated)
    }
}

/// With the test, its files and the planned faults, this decides a trial on the simulated clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Conditions {
    pub seed: u32,
    /// Whether it waits longer, as a trial does that confirms a failure.
    pub is_rerun: bool,
    /// Whether an earlier trial has already waited in full for the same loss.
    pub repeats_loss: bool,
}

/// How the clock of a trial has worked.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ClockUsage {
    /// The duration of the trial in real time. On its own clock, it took `real + skipped`.
    pub real: Duration,
    pub skipped: Duration,
    /// Whether every connection and every written file was seen.
    pub is_traced: bool,
    /// The time skipped per unit of CPU time, at the end of a complete run without faults.
    pub idle_speed: Option<u32>,
    /// A use of time that is not simulated.
    pub unsupported: Option<String>,
    /// For how long a direct connection to each server has prevented skipping.
    pub outside_servers: BTreeMap<String, Duration>,
    /// It is `None` with the real clock, and in older recordings.
    #[serde(default)]
    pub conditions: Option<Conditions>,
    /// Why the same conditions may give another trial.
    #[serde(default)]
    pub disturbances: Vec<String>,
    #[serde(default)]
    pub digest: Option<Digest>,
    /// Whether a spinning thread has run more slowly than it would in production.
    #[serde(default)]
    pub has_slowed_thread: bool,
}
