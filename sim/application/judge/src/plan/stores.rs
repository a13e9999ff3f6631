//! Derives the crashes of stores, and the faults that outlast their locks and markers.

use std::time::Duration;

use super::calls::CallGroup;
use super::order::Ranked;
use super::{Case, Planner, Position};
use crate::expiry::{Expiry, deciding_expiries};
use crate::fault::Action::{DatabaseCrash, Downtime};
use crate::fault::{Fault, When};

/// The longest time to live that a fault outlasts. A longer one is a decision about how long an
/// interruption can be.
const MAX_EXPIRY: Duration = Duration::from_mins(10);
const MAX_REAL_EXPIRY: Duration = Duration::from_mins(1);
/// The time in which another instance takes an expired lock.
const MARGIN_SECONDS: u64 = 5;

impl Planner<'_> {
    /// Returns a crash after inputs are acknowledged, and one in the middle of their work.
    pub(super) fn store_crashes(&self) -> Vec<Ranked> {
        let history = &self.baseline.history;
        // Otherwise the second is only a lost response.
        let may_lose_state = !history.database.unlogged_tables.is_empty()
            || history
                .calls()
                .iter()
                .any(|call| call.has_asynchronous_commit || call.replication.is_some());
        let mut ranked = Vec::new();
        for store in &history.database.crashable {
            let mut groups = self.main_calls.iter();
            let Some(group) = groups.find(|group| *group.point.dependency == **store) else {
                continue;
            };
            ranked.push(self.crash(
                store,
                Fault::without_request(DatabaseCrash, group.process),
                true,
            ));
            if !group.calls[0].is_read() {
                let fault = Fault {
                    request: group.effect_target(),
                    ..group.fault(DatabaseCrash, When::After)
                };
                ranked.push(self.crash(store, fault, may_lose_state));
            }
        }
        ranked
    }

    fn crash(&self, store: &str, fault: Fault, is_essential: bool) -> Ranked {
        self.in_middle(Fault { store: Some(store.into()), ..fault }, is_essential)
    }

    fn in_middle(&self, fault: Fault, is_essential: bool) -> Ranked {
        let faults = vec![self.at_position(fault, Position::Middle)];
        Ranked::listed(Case::new(faults, Position::Middle, is_essential))
    }

    /// Returns the seconds that outlast the longest relevant expiry for which a trial can wait.
    fn outlasting(&self, is_relevant: impl Fn(&Expiry<'_>) -> bool) -> Option<u64> {
        let max = if self.is_simulated() { MAX_EXPIRY } else { MAX_REAL_EXPIRY };
        let expiries = deciding_expiries(&self.baseline.history).into_iter().filter(is_relevant);
        Some(
            expiries.map(|expiry| expiry.time).filter(|time| *time <= max).max()?.as_secs()
                + MARGIN_SECONDS,
        )
    }

    /// Returns how long a pause at some calls must be for the locks of its instance to expire.
    pub(super) fn pause_beyond_locks(&self, group: &CallGroup<'_>) -> Option<u64> {
        if self.locks.is_used_by(group.calls[0]) {
            return None;
        }
        self.outlasting(|expiry| expiry.is_claim && expiry.process == group.process)
    }

    /// With the simulated clock, the long faults have such a downtime.
    pub(super) fn downtimes_beyond_markers(&self) -> Vec<Ranked> {
        let seconds = self.outlasting(|_| true);
        if self.is_simulated() || seconds.is_none() {
            return Vec::new();
        }
        let downtimes =
            self.processes().into_iter().filter_map(|process| self.after_writes(process, Downtime));
        downtimes.map(|fault| self.in_middle(Fault { seconds, ..fault }, true)).collect()
    }

    /// Returns whether a fault is at a store other than the first that its process writes.
    pub(super) fn is_at_further_store(&self, fault: &Fault) -> bool {
        let mut groups = self.main_calls.iter().filter(|group| group.process == fault.process);
        let product = fault.call.as_ref().and_then(|point| point.product());
        product.is_some() && product != groups.find_map(|group| group.point.product())
    }
}
