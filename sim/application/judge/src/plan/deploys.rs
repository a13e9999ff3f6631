//! Derives the cases of the class `deploys`, and the deploys during an outage.

use seedlog::message::Api;

use super::{Case, Planner, Position};
use crate::fault::Action::{self, *};
use crate::fault::When::{After, Before};
use crate::fault::{DEPLOY_GRACE, Fault};

/// An outage that outlasts a shutdown, and meets the start of the replacement.
const OUTAGE_SECONDS: u64 = 40;
/// With the real clock, the shutdown must fit into a short outage.
const REAL_GRACE_SECONDS: u64 = 10;

fn with_grace(terminate: Fault) -> Fault {
    Fault { seconds: Some(DEPLOY_GRACE.as_secs()), ..terminate }
}

impl Planner<'_> {
    pub(super) fn deploys(&self) -> Vec<Case> {
        let processes = self.processes();
        let mut cases: Vec<Case> =
            processes.iter().flat_map(|process| self.deploys_of(process)).collect();
        if let Some(process) = processes.first() {
            let restart = Fault::without_request(BrokerRestart, process);
            cases.extend(self.under_each_load(restart, SteadyInput));
            let moved = Fault::without_request(NewAddress, process);
            cases.push(Case::optional(vec![self.at_position(moved, Position::Middle)]));
        }
        cases
    }

    pub(super) fn deploys_of(&self, process: &str) -> Vec<Case> {
        let history = &self.baseline.history;
        let at_write = with_grace(self.with_work(process, Terminate));
        let at_fetch = self.at_first_of(process, &[Api::Fetch], Terminate).map(with_grace);
        let mut cases = self.under_each_load(at_fetch.unwrap_or(at_write.clone()), SteadyInput);
        if history.is_member(process) {
            cases.extend(self.under_each_load(self.with_work(process, ScaleOutAndIn), SteadyInput));
        }
        cases.extend(self.under_each_load(at_write, Backlog));
        // Without a group or a load balancer, two instances would both read everything.
        let is_server = history.server.as_ref().is_some_and(|server| server.process == process);
        if history.is_member(process) || (is_server && !history.is_consumer(process)) {
            cases
                .extend(self.under_each_load(self.with_work(process, RollingReplacement), Backlog));
        }
        cases
    }

    /// Returns the cases that go to the next version and back: in a deploy, and with inputs that
    /// one version has left unfinished.
    pub(super) fn upgrades(&self, process: &str) -> Vec<Case> {
        let upgrade = Fault::without_request(Upgrade, process);
        let rollback = Fault::without_request(Rollback, process);
        let middle = |fault| self.at_position(fault, Position::Middle);
        let mut deploys = self.deploys_of(process).into_iter().flat_map(|case| case.faults);
        let rolling = deploys.find(|fault| {
            fault.action == RollingReplacement && self.actions.contains(&fault.action)
        });
        let deploy = match rolling {
            Some(rolling) => vec![rolling],
            None => {
                let count = self.baseline.instance_count(process).max(1);
                vec![middle(with_grace(Fault::without_request(Terminate, process))); count]
            }
        };
        let there_and_back = |back: &[Fault]| {
            [std::slice::from_ref(&upgrade), &deploy, std::slice::from_ref(&rollback), back]
                .concat()
        };
        let mut lists = vec![there_and_back(&deploy)];
        let mut kills =
            Vec::from_iter(self.at_first_of(process, &[Api::EndTxn, Api::OffsetCommit], Kill));
        kills.extend(
            self.at_outputs(process, Kill)
                .into_iter()
                .map(|kill| Fault { when: After, ..kill })
                .take(1),
        );
        for kill in kills.into_iter().map(middle) {
            lists.push(vec![upgrade.clone(), kill.clone()]);
            lists.push(there_and_back(&[kill]));
        }
        lists.into_iter().map(|faults| Case::new(faults, Position::Middle, true)).collect()
    }

    /// Returns a fault at the main write of a process, or else one without a request.
    pub(super) fn with_work(&self, process: &str, action: Action) -> Fault {
        let write = self.at_outputs(process, action).into_iter().next();
        write.unwrap_or_else(|| Fault::without_request(action, process))
    }

    /// Returns a fault before the main call to each dependency, and the main Produce request.
    pub(super) fn at_outputs(&self, process: &str, action: Action) -> Vec<Fault> {
        let calls = self.main_calls.iter().filter(|group| group.process == process);
        let writes = calls.clone().filter(|group| !group.calls[0].is_read());
        let reads = calls.filter(|group| group.calls[0].is_read());
        let mut faults: Vec<Fault> = writes.map(|group| group.fault(action, Before)).collect();
        faults.extend(self.at_first_of(process, &[Api::Produce], action));
        faults.extend(reads.map(|group| group.fault(action, Before)));
        faults
    }

    /// Returns an essential case under one workload if that is possible, and the other cases.
    fn under_each_load(&self, fault: Fault, preferred: Action) -> Vec<Case> {
        let faults = vec![self.at_position(fault.clone(), Position::Middle)];
        let mut forms =
            vec![self.under_steady_input(faults.clone()), self.in_backlog(faults.clone())];
        if preferred == Backlog {
            forms.reverse();
        }
        let mut cases: Vec<Case> = forms.into_iter().flatten().map(Case::optional).collect();
        if cases.is_empty() {
            cases.push(Case::optional(faults));
        }
        cases[0].is_essential = true;
        if fault.action != Terminate {
            // No new input can hide a stale position.
            let faults = vec![self.at_position(fault, Position::Last)];
            cases.push(Case::new(faults, Position::Last, false));
        }
        cases
    }

    pub(super) fn deploys_during_outages(&self, process: &str) -> Vec<Case> {
        let mut outages = self.at_outputs(process, Outage);
        // Without commits, what was accepted depends on the shutdown alone.
        let essential = (outages.len() + usize::from(self.works_without_commits(process))).max(1);
        let apis = [Api::Produce, Api::OffsetCommit, Api::Fetch];
        outages.extend(self.at_first_of(process, &apis, KafkaOutage));
        // This fails the commits at a shutdown and at a revocation.
        outages.extend(self.at_first_of(process, &[Api::EndTxn, Api::OffsetCommit], Outage));
        let mut cases = Vec::new();
        for (index, outage) in outages.into_iter().enumerate() {
            let mut outage =
                self.at_position(outage.shortened().unwrap_or(outage), Position::Middle);
            let mut terminate = Fault::without_request(Terminate, process);
            if self.is_simulated() {
                outage.seconds = Some(OUTAGE_SECONDS);
            } else {
                terminate.seconds = Some(REAL_GRACE_SECONDS);
            }
            cases.push(Case::new(
                vec![outage.clone(), terminate],
                Position::Middle,
                index < essential,
            ));
            if self.baseline.history.is_member(process) {
                let is_essential = index == 0 && outage.action == Outage;
                let join = Fault::without_request(Join, process);
                cases.push(Case::new(vec![outage, join], Position::Middle, is_essential));
            }
        }
        cases
    }
}
