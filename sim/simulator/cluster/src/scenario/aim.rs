//! Selects the seeds of a sweep whose faults are aimed.

use std::sync::Arc;

use seedlog::time::Duration;

use super::claims::ClaimKind;
use super::client::CommitPosition;
use super::faults::{FaultKind, FaultSource};
use super::model::Scenario;

/// With longer work, a crash after any commit is likely to interrupt a record that it covers.
const SHORT_WORK: Duration = Duration::from_secs(1);

/// A sweep leaves one in this many seeds unaimed, for the failures that no known risk leads to.
const UNAIMED: u64 = 4;

impl Scenario {
    /// Returns the scenario as a sweep runs it with this seed. Each setting that the sweep turns on
    /// is also added to the overrides, for the command that reproduces the run.
    #[must_use]
    pub fn in_sweep(self: &Arc<Self>, seed: u64) -> Arc<Scenario> {
        let mut scenario = Arc::clone(self);
        if self.sweep_aims(seed) {
            let aimed = Arc::make_mut(&mut scenario);
            aimed.aim = Some(true);
            aimed.overrides.push("aim=true".into());
        }
        let is_aimed = scenario.aim == Some(true);
        if is_aimed && self.aim_early_commits.is_none() && self.has_rare_early_commits() {
            let aimed = Arc::make_mut(&mut scenario);
            aimed.aim_early_commits = Some(true);
            aimed.overrides.push("aim-early-commits=true".into());
        }
        scenario
    }

    /// Returns whether `aim-early-commits` can have an effect: a commit that covers an unfinished
    /// record threatens a claim, and a crash is unlikely to meet one by chance.
    #[must_use]
    pub fn has_rare_early_commits(&self) -> bool {
        let Some(group) = &self.group else { return false };
        let draws_work = self.draws.iter().any(|draw| draw.key == "group.work");
        group.workers.is_some_and(|pool| pool.count > 1 && pool.position == CommitPosition::Highest)
            && (group.work.high() < SHORT_WORK || draws_work)
            && self.claims.iter().any(|claim| claim.kind == ClaimKind::Skipped)
    }

    /// Returns whether a sweep adds `aim = true` for this seed.
    #[must_use]
    pub fn sweep_aims(&self, seed: u64) -> bool {
        self.aim.is_none()
            && seed % UNAIMED != UNAIMED - 1
            && self.faults.iter().any(FaultSource::can_be_aimed)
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
