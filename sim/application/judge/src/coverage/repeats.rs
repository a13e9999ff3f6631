//! Orders the cases after a failure. The quick ones run first, and those that would repeat it last.

use std::time::Duration;

use super::{Coverage, Entry};
use crate::baseline::Baseline;
use crate::fault::Fault;
use crate::plan::{Case, costs_per_bug, includes};

/// After this many faults of one class have failed at a site, the others are expected to fail too.
const FAILURES_PER_CLASS: usize = 3;

/// The order of the essential cases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// Whether it is a long case that waits for all short ones.
    pub(super) waits: bool,
    cost_per_bug: Option<Duration>,
    id: usize,
}

impl Coverage {
    pub const fn has_bug(&self) -> bool {
        self.has_bug
    }

    /// Notes that a failure is confirmed. A search for a pass must run every essential case, so
    /// their costs do not matter to it. A search for further bugs may end before it has run them.
    pub fn order_for_further_bugs(&mut self, baseline: &Baseline) {
        self.has_bug = true;
        let essential = self.entries.iter().filter(|entry| entry.case.is_essential);
        let costs = costs_per_bug(baseline, essential.map(|entry| &entry.case));
        let entries = self.entries.iter_mut().filter(|entry| entry.case.is_essential);
        entries.zip(costs).for_each(|(entry, cost)| entry.cost_per_bug = Some(cost));
    }

    pub fn rank(&self, id: usize) -> Rank {
        let Entry { ref case, cost_per_bug, .. } = self.entries[id];
        // Unless a search must run every essential case, it might never reach the long ones.
        let may_end_early = self.has_bug || self.is_quick;
        Rank { waits: case.is_long() && !may_end_early, cost_per_bug, id }
    }

    /// Lets the other cases come before those that include the faults of a failure.
    pub fn avoid(&mut self, faults: &[Fault]) {
        if !faults.is_empty() && !self.avoided.iter().any(|known| includes(faults, known)) {
            self.plan.iter_mut().for_each(|plan| plan.avoid(faults));
            self.avoided.push(faults.to_vec());
        }
    }

    /// Returns whether a case includes the faults of a known failure, or its main fault is like
    /// those that have failed at the same site.
    pub fn repeats(&self, case: &Case) -> bool {
        let is_like_failures = || {
            let fault = case.main_fault();
            let failed = self.failed.iter().filter(|other| other.has_same_site(fault));
            let of_class = failed.filter(|other| other.action.class() == fault.action.class());
            let is_same_kind = |it: &Fault| it.action == fault.action && it.when == fault.when;
            of_class.clone().any(is_same_kind)
                || (!fault.request.is_none() && of_class.count() >= FAILURES_PER_CLASS)
        };
        self.avoided.iter().any(|failure| includes(&case.faults, failure))
            || (self.has_bug && is_like_failures())
    }

    /// Returns whether an entry runs before the optional ones. A pass needs every essential case,
    /// so those that repeat a failure wait only once a pass is impossible.
    pub(super) fn is_urgent(&self, entry: &Entry) -> bool {
        entry.case.is_essential && !(self.has_bug && self.repeats(&entry.case))
    }

    /// Returns whether any case still has to run before the optional ones.
    pub fn has_urgent_case(&self) -> bool {
        self.entries.iter().any(|entry| entry.needs_run() && self.is_urgent(entry))
    }
}
