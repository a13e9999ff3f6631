//! Which clock a trial has, and what it has observed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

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

/// When a trial delivers inputs, responses and faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub enum Schedule {
    /// At once, also while the application is working.
    #[default]
    Overlapping,
    /// While the application waits, in an order that the seed decides. It needs the simulated
    /// clock.
    Ordered { seed: u64 },
}

/// How the clock of a trial has worked.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ClockUsage {
    /// The duration of the trial in real time. On its own clock, it took `real + skipped`.
    pub real: Duration,
    pub skipped: Duration,
    /// Whether every connection and every written file was seen, and not only a sample.
    pub is_traced: bool,
    /// The time skipped per unit of CPU time, at the end of a complete run without faults.
    pub idle_speed: Option<u32>,
    /// A use of time that is not simulated.
    pub unsupported: Option<String>,
    /// For how long a direct connection to each server has prevented skipping.
    pub outside_servers: BTreeMap<String, Duration>,
}
