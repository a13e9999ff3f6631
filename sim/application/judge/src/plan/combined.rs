//! Derives crashes, errors and outages under load, and the leaders that move during a delay.

use std::collections::BTreeSet;
use std::ops::Range;

use seedlog::message::Api;
use seedlog::rng::Rng;

use super::{Case, Planner, Position};
use crate::fault::Action::*;
use crate::fault::{Class, Fault, When};
use crate::history::Destination;

/// Longer than the default `request.timeout.ms` of most clients.
const TIMEOUT_SECONDS: u64 = 35;
/// A leak of one thread in each rebalance then counts as growth, even with a heartbeat of 3 s.
const RECURRENCES: Range<u64> = 130..200;

impl Planner<'_> {
    /// Returns one essential crash, failed write, outage and failed read in a backlog. There, a
    /// commit can pass fetched records, a failed write has many behind it, buffers fill up, and an
    /// error arrives together with the records of other partitions.
    pub(super) fn in_backlogs(&self, process: &str) -> Vec<Case> {
        let commit = self.at_first_of(process, &[Api::EndTxn, Api::OffsetCommit], Kill);
        let kill = commit.map_or_else(
            || self.with_work(process, Kill),
            |kill| Fault { when: When::After, ..kill },
        );
        let mut faults = vec![kill];
        if let Some(outage) = self.at_outputs(process, Outage).into_iter().next() {
            let action = if outage.call.is_some() { Disconnect } else { ServerError };
            faults.extend([self.with_work(process, action), outage]);
        }
        let faults = faults.into_iter().map(|fault| self.at_position(fault, Position::Middle));
        let loaded = faults.filter_map(|fault| self.in_backlog(self.after_slow_sends(fault)));
        let read = self.at_first_of(process, &[Api::Fetch], ServerError).and_then(|fault| {
            // A client may have fetched the whole backlog by its middle.
            self.in_backlog(vec![Fault { when: When::Before, after_inputs: 1, ..fault }])
        });
        loaded.chain(read).map(|faults| Case::new(faults, Position::Middle, true)).collect()
    }

    /// Returns an outage in each large backlog, which overflows the queues before the output.
    pub(super) fn outages_in_large_backlogs(&self) -> Vec<Case> {
        let cases = self.load_cases(&mut Vec::new()).into_iter().filter_map(|mut case| {
            let [Fault { action: Backlog, process, .. }] = &case.faults[..] else { return None };
            let outage = self.at_outputs(process, Outage).into_iter().next()?;
            case.faults.push(self.at_position(outage, Position::Middle));
            Some(Case { is_essential: false, ..case })
        });
        cases.collect()
    }

    /// Returns the optional forms of an essential case under load.
    pub(super) fn under_load(&self, case: &Case) -> Vec<Case> {
        let first = &case.faults[0];
        let is_typical = case.is_essential && case.position == Position::Middle;
        let changes_workload = case.class() == Class::Deploys || first.action.is_workload();
        let has_narrow_trigger = first.awaits_lookup() || first.partition.is_some();
        if !is_typical || changes_workload || has_narrow_trigger {
            return Vec::new();
        }
        let forms =
            [self.in_backlog(case.faults.clone()), self.under_steady_input(case.faults.clone())];
        forms.into_iter().flatten().map(Case::optional).collect()
    }

    /// Returns the cases in which a cheap fault recurs for minutes. They find what each one
    /// leaks, and races with a narrow window. `singles` are the single faults of the plan.
    pub(super) fn recurrences(&self, singles: &[Fault]) -> Vec<Case> {
        let mut rng = Rng::from_number(self.scope.seed);
        let mut kinds = BTreeSet::new();
        let mut cases = Vec::new();
        for fault in singles.iter().filter(|fault| fault.can_recur() && self.is_simulated()) {
            let dependency = fault.call.as_ref().map(|point| &point.dependency);
            if !kinds.insert((&fault.process, fault.action, dependency)) {
                continue;
            }
            let attempts = RECURRENCES.start + rng.below(RECURRENCES.end - RECURRENCES.start);
            let fault = Fault { attempts: Some(attempts), last: false, ..fault.clone() };
            // A rebalance runs the application's own code, and the others mostly a driver's.
            let is_essential = fault.action == Rebalance && !self.baseline.has_slow_start();
            let faults = self.under_steady_input(vec![self.at_position(fault, Position::Middle)]);
            cases.extend(faults.map(|faults| Case::new(faults, Position::Middle, is_essential)));
        }
        cases
    }

    pub(super) fn delayed_failovers(&self, process: &str) -> Vec<Case> {
        let mut cases = Vec::new();
        for api in [Api::Produce, Api::Fetch] {
            let Some(fault) = self.at_first_of(process, &[api], DelayedFailover) else { continue };
            let fault = self.at_position(fault, Position::Middle);
            let is_essential =
                fault.topic.as_deref().is_some_and(|topic| self.is_replicated(topic));
            cases.push(Case::new(vec![fault.clone()], Position::Middle, is_essential));
            if api == Api::Produce {
                cases.push(Case::optional(vec![Fault { when: When::After, ..fault.clone() }]));
            }
            if self.is_simulated() {
                cases.push(Case::optional(vec![Fault { seconds: Some(TIMEOUT_SECONDS), ..fault }]));
            }
        }
        cases
    }

    /// Returns two elections. The second comes while the consumer validates its position with the
    /// leader that the first has elected.
    pub(super) fn second_election(&self, process: &str) -> Option<Case> {
        let fetch = self.at_first_of(process, &[Api::Fetch], Failover)?;
        let second = Fault {
            when: When::Before,
            request: Api::OffsetForLeaderEpoch.into(),
            ..fetch.clone()
        };
        let first = self.at_position(Fault { when: When::Before, ..fetch }, Position::Middle);
        let is_replicated = self.is_replicated(first.topic.as_deref()?);
        is_replicated.then(|| Case::new(vec![first, second], Position::Middle, true))
    }

    /// A topic that the application creates may have no second replica.
    pub(super) fn is_replicated(&self, topic: &str) -> bool {
        self.baseline.scope.named.contains(&Destination::Topic(topic.into()))
            || self.baseline.history.inputs().iter().any(|input| *input.partition.topic == *topic)
    }
}
