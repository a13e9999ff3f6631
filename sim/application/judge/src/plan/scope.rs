//! What limits a plan, and the reasons for what it leaves out.

use seedlog::message::Api;
use serde::{Deserialize, Serialize};
use strum::VariantArray as _;

use super::traffic::{is_single_job, two_phase_timeout};
use crate::baseline::Baseline;
use crate::fault::Class::{Crashes, Deploys, Errors};
use crate::fault::{Action, Class};
use crate::history::{History, RequestKind};

/// One of several parts of a plan. `index` counts from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Shard {
    pub index: u64,
    pub count: u64,
}

impl Shard {
    #[must_use]
    pub const fn new(index: u64, count: u64) -> Shard {
        Shard { index, count }
    }
}

/// What limits a plan, besides the application.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Whether the cluster keeps acknowledged records when a broker crashes.
    pub is_replicated: bool,
    pub has_fixed_port: bool,
    /// The processes that have a second version.
    pub upgraded: Vec<String>,
    pub classes: Vec<Class>,
    pub skipped: Vec<Action>,
    pub skips_long_faults: bool,
    pub skips_chains: bool,
    /// The faults that the cluster rules out. The caller reports them.
    pub impossible: Vec<Action>,
    /// The type of each input of a pass. It is empty if no fault can wait for one input.
    pub event_types: Vec<String>,
    pub shard: Shard,
    pub seed: u64,
    /// The number of searches that this one continues. Each has the same plan, and other chains.
    pub earlier_searches: u16,
}

impl Scope {
    pub(super) fn has_any(&self, classes: &[Class]) -> bool {
        classes.iter().any(|class| self.classes.contains(class))
    }

    const fn has_one_instance(&self, baseline: &Baseline) -> bool {
        !baseline.can_coexist || self.has_fixed_port
    }

    /// Returns the actions that a test can use. A case may have some of other classes than its own.
    pub(super) fn actions(&self, baseline: &Baseline) -> Vec<Action> {
        let possible = Action::VARIANTS.iter().filter(|action| {
            let lacks_instance = action.needs_second_instance() && self.has_one_instance(baseline);
            let lacks_replica = action.moves_leaders() && !self.is_replicated;
            let is_skipped = self.skipped.iter().any(|skipped| action.is_skipped_by(*skipped));
            !(lacks_instance || lacks_replica || is_skipped || self.impossible.contains(action))
        });
        possible.copied().collect()
    }

    /// Says which faults of the chosen classes a test leaves out, and why.
    pub(super) fn omitted(&self, baseline: &Baseline) -> Vec<String> {
        let mut omitted = Vec::new();
        if self.has_one_instance(baseline) && self.has_any(&[Deploys, Crashes]) {
            omitted.push("zombies and joining instances, because only one instance can run".into());
        }
        if !self.is_replicated && self.has_any(&[Deploys, Crashes, Errors]) {
            omitted
                .push("broker failures, because the cluster has fewer than three brokers".into());
        }
        if self.has_any(&[Crashes, Errors]) {
            let history = &baseline.history;
            omitted.extend(history.requests.keys().flat_map(|kind| omitted_at(history, kind)));
        }
        if !self.skipped.is_empty() {
            let names = Vec::from_iter(self.skipped.iter().map(|action| action.name())).join(", ");
            omitted.push(format!("the faults of the kind {names}, because of --skip"));
        }
        omitted
    }
}

fn omitted_at(history: &History, kind: &RequestKind) -> Vec<String> {
    let process = &kind.process;
    let mut omitted = Vec::new();
    if kind.api == Api::EndTxn && two_phase_timeout(history, process).is_some() {
        omitted.push(format!(
            "a transaction of {process} that times out or is fenced, because its \
             transaction.timeout.ms is 5 minutes or more; a longer outage can lose records"
        ));
    }
    if kind.api == Api::EndTxn && is_single_job(history, process) {
        omitted.push(format!(
            "zombies of {process}, which joins no group; two copies at once can duplicate records"
        ));
    }
    omitted
}
