//! Selects the seeds of a sweep whose faults are aimed.

use std::sync::Arc;

use seedlog::time::Duration;

use super::claims::ClaimKind;
use super::client::CommitPosition;
use super::extended::ExtendedScenario;
use super::faults::{FaultKind, FaultSource};
use super::model::Scenario;

const ON: &str = "aim=true";
const OFF: &str = "aim=false";
const EARLY_COMMITS_ON: &str = "aim-early-commits=true";

/// With longer work, a crash after any commit is likely to interrupt a record that it covers.
const SHORT_WORK: Duration = Duration::from_secs(1);

/// A sweep leaves one in this many seeds unaimed, for the failures that no known risk leads to.
const UNAIMED: u64 = 4;

/// Returns the overrides, with the effective value of `aim` if it is set anywhere. A plain
/// [`Scenario`] has no other place for it.
pub(super) fn overrides(aim: Option<bool>, given: &[String]) -> Vec<String> {
    let mut overrides = given.to_vec();
    if let Some(aim) = aim.filter(|aim| last(given) != Some(*aim)) {
        overrides.push(if aim { ON } else { OFF }.into());
    }
    overrides
}

fn last(overrides: &[String]) -> Option<bool> {
    overrides.iter().rfind(|it| *it == ON || *it == OFF).map(|it| it == ON)
}

impl ExtendedScenario {
    /// Returns the scenario as a sweep runs it with this seed. Each setting that the sweep turns on
    /// is also added to the overrides, for the command that reproduces the run.
    #[must_use]
    pub fn in_sweep(&self, seed: u64) -> ExtendedScenario {
        let mut scenario = self.clone();
        if self.sweep_aims(seed) {
            scenario.extensions.aim = Some(true);
            scenario.base_mut().overrides.push(ON.into());
        }
        if scenario.extensions.aim == Some(true)
            && scenario.extensions.aim_early_commits.is_none()
            && self.has_rare_early_commits()
        {
            scenario.extensions.aim_early_commits = Some(true);
            scenario.base_mut().overrides.push(EARLY_COMMITS_ON.into());
        }
        scenario
    }
}

impl Scenario {
    /// Returns whether `aim-early-commits` can have an effect: a commit that covers an unfinished
    /// record threatens a claim, and a crash is unlikely to meet one by chance.
    #[must_use]
    pub fn has_rare_early_commits(&self) -> bool {
        let Some(group) = &self.group else { return false };
        let draws_work = self.draws.iter().any(|draw| draw.key == "group.work");
        group.workers.is_some_and(|pool| pool.count > 1 && pool.position == CommitPosition::Highest)
            && (group.work.high() < SHORT_WORK || draws_work)
            && self.claims.iter().any(|claim| claim.harm == ClaimKind::Skipped)
    }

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

    /// Returns the scenario with the value of `aim` that a sweep uses for this seed. See also
    /// [`ExtendedScenario::in_sweep`].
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
