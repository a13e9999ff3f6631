//! Orders a plan for a search that has time for only some of its essential cases.

use std::ops::RangeInclusive;

use seedlog::collections::CompactSort as _;
use seedlog::message::Api;
use seedlog::rng::Rng;
use seedlog::time::Instant;

use super::{Case, Plan};
use crate::baseline::Baseline;
use crate::call::Call;
use crate::fault::Fault;
use crate::history::{Batch, Commit, History};

/// The cost of a case is multiplied by a random factor of up to this.
const MAX_FACTOR: u64 = 1_000;

/// A request that the application's code asks for, unlike a fetch or a heartbeat.
#[derive(Clone, Copy)]
pub enum OwnRequest<'a> {
    Send(&'a Batch),
    Commit(&'a Commit),
    Call(&'a Call),
}

impl OwnRequest<'_> {
    const fn at(self) -> Instant {
        match self {
            OwnRequest::Send(batch) => batch.at,
            OwnRequest::Commit(commit) => commit.at,
            OwnRequest::Call(call) => call.at,
        }
    }

    fn is_by(self, process: &str) -> bool {
        let sender = match self {
            OwnRequest::Send(batch) => &batch.by,
            OwnRequest::Commit(commit) => &commit.by,
            OwnRequest::Call(call) => &call.by,
        };
        sender.process() == process
    }

    /// Returns whether a fault fires at requests like this one.
    fn is_target_of(self, fault: &Fault) -> bool {
        let api = fault.request.api();
        let has_same_kind = match self {
            OwnRequest::Send(batch) => {
                let has_topic = fault.topic.as_deref().is_none_or(|it| *it == *batch.to.topic);
                api == Some(Api::Produce) && has_topic
            }
            OwnRequest::Commit(_) => {
                matches!(api, Some(Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn))
            }
            OwnRequest::Call(call) => fault.call.as_ref().is_some_and(|point| point.matches(call)),
        };
        has_same_kind && self.is_by(&fault.process)
    }
}

impl History {
    /// Returns the requests of a process while some of its code ran, and the next ones. A client
    /// may send a record only after that code has returned.
    pub fn requests_during(
        &self,
        process: &str,
        time: &RangeInclusive<Instant>,
    ) -> Vec<OwnRequest<'_>> {
        let mut requests = Vec::from_iter(self.batches.iter().map(OwnRequest::Send));
        requests.extend(self.commits.iter().map(OwnRequest::Commit));
        requests.extend(self.calls_since_first_input().map(OwnRequest::Call));
        requests.retain(|request| request.is_by(process) && request.at() >= *time.start());
        let next = requests.iter().map(|request| request.at()).filter(|at| at > time.end()).min();
        requests.retain(|request| next.is_none_or(|next| request.at() <= next));
        requests
    }
}

impl Plan {
    /// Puts the essential cases at some requests first, and returns their number. The seed orders
    /// the other essential ones, so that searches with other seeds test other parts of the plan.
    /// A cheap case is more likely to come early.
    pub fn order_for_quick_search(
        &mut self,
        baseline: &Baseline,
        requests: &[OwnRequest<'_>],
    ) -> usize {
        let is_at_request = |case: &Case| {
            case.faults.iter().any(|fault| requests.iter().any(|it| it.is_target_of(fault)))
        };
        let mut rng = Rng::from_number(self.scope.seed);
        let mut ranked = Vec::from_iter(self.cases.drain(..).map(|case| {
            let is_preferred = is_at_request(&case);
            let is_drawn = case.is_essential && !is_preferred;
            let drawn_cost = is_drawn
                .then(|| case.cost(baseline).as_millis() * u128::from(1 + rng.below(MAX_FACTOR)));
            ((!case.is_essential, !is_preferred, drawn_cost, case.is_long()), case)
        }));
        ranked.compact_sort_by_key(|(rank, _)| *rank);
        self.cases = ranked.into_iter().map(|(_, case)| case).collect();
        self.cases.iter().take_while(|case| case.is_essential && is_at_request(case)).count()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::fixtures::{copier, plan_scope};
    use crate::plan::Scope;

    /// Returns the essential cases in their order, and the number of those at the requests.
    fn ordered(baseline: &Baseline, seed: u64, requests: &[OwnRequest<'_>]) -> (Vec<Case>, usize) {
        let mut plan = Plan::new(baseline, &plan_scope());
        plan.scope = Scope { seed, ..plan_scope() };
        let count = plan.order_for_quick_search(baseline, requests);
        (plan.cases.into_iter().take_while(|case| case.is_essential).collect(), count)
    }

    #[test]
    fn the_faults_at_a_changed_commit_come_first_and_the_seed_orders_the_others() {
        let baseline = &copier();
        let requests = [OwnRequest::Commit(&baseline.history.commits[0])];
        let (one, count) = ordered(baseline, 1, &requests);
        let (other, _) = ordered(baseline, 2, &requests);
        let is_at_commit =
            |case: &Case| case.faults.iter().any(|fault| fault.request == Api::OffsetCommit);
        assert!(count > 0 && one[..count].iter().all(is_at_commit));
        assert!(!one[count..].iter().any(is_at_commit));
        assert_eq!(one[..count], other[..count]);
        assert_ne!(one[count..], other[count..]);

        let faults = |cases: Vec<Case>| {
            BTreeSet::from_iter(cases.into_iter().filter(|it| it.is_essential).map(|it| it.faults))
        };
        assert_eq!(faults(one), faults(Plan::new(baseline, &plan_scope()).cases));
    }

    #[test]
    fn code_has_the_requests_of_its_time_and_the_next_ones() {
        let history = &copier().history;
        let send = &history.batches[0];
        let before = Instant::ZERO..=Instant::ZERO;
        let requests = history.requests_during(send.by.process(), &before);
        assert!(!requests.is_empty() && requests.iter().all(|request| request.at() <= send.at));
        assert!(history.requests_during("another", &before).is_empty());
    }
}
