//! Reads `aim`, and selects the seeds of a sweep whose faults are aimed.

use std::sync::Arc;

use super::faults::{FaultKind, FaultSource};
use super::model::Scenario;
use super::read::Table;
use super::text::Error;

const ON: &str = "aim=true";
const OFF: &str = "aim=false";

/// A sweep leaves one in this many seeds unaimed, for the failures that no known risk leads to.
const UNAIMED: u64 = 4;

/// Returns the overrides, with the effective value of `aim` if it is set anywhere.
pub(super) fn overrides(root: &mut Table<'_>, given: &[String]) -> Result<Vec<String>, Error> {
    let mut overrides = given.to_vec();
    if let Some(aim) = root.boolean("aim")?.filter(|aim| last(given) != Some(*aim)) {
        overrides.push(if aim { ON } else { OFF }.into());
    }
    Ok(overrides)
}

fn last(overrides: &[String]) -> Option<bool> {
    overrides.iter().rfind(|it| *it == ON || *it == OFF).map(|it| it == ON)
}

impl Scenario {
    /// Returns the `aim` key: whether faults wait for a moment at which something is at risk.
    /// Without the key, a single run is not aimed, and a sweep decides by seed.
    #[must_use]
    pub fn aim(&self) -> Option<bool> {
        last(&self.overrides)
    }

    /// Returns whether a sweep adds `aim = true` for this seed.
    #[must_use]
    pub fn sweep_aims(&self, seed: u64) -> bool {
        self.aim().is_none()
            && seed % UNAIMED != UNAIMED - 1
            && self.faults.iter().any(FaultSource::can_be_aimed)
    }

    /// Returns the scenario as a sweep runs it with this seed.
    #[must_use]
    pub fn in_sweep(self: &Arc<Self>, seed: u64) -> Arc<Scenario> {
        let mut scenario = Arc::clone(self);
        if self.sweep_aims(seed) {
            Arc::make_mut(&mut scenario).overrides.push(ON.into());
        }
        scenario
    }
}

impl FaultSource {
    /// Returns whether `aim` applies: the source has no trigger, and the effect of its faults
    /// depends on their exact moment.
    #[must_use]
    pub fn can_be_aimed(&self) -> bool {
        use FaultKind::{Churn, ClockJump, Configure, DiskSlow, Grow, Tool, Trim};
        !self.waits()
            && !matches!(self.kind, Churn | ClockJump | Configure | DiskSlow | Grow | Tool | Trim)
    }
}
