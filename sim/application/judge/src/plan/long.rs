//! Derives the few faults that last minutes.

use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::message::Api;

use super::calls::CallGroup;
use super::order::{Ranked, Tier};
use super::traffic::two_phase_timeout;
use super::{Case, Planner, Position, fault_at};
use crate::fault::Action::{self, *};
use crate::fault::When::{After, Before};
use crate::fault::{Fault, Target};
use crate::pace::Limits;

/// The most topics of a process that get a long outage of their own.
const MAX_TOPICS: usize = 2;
/// The default of `max.poll.interval.ms`, and the highest value that a slow call outlasts.
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_secs(300);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1_800);
/// The time in which a client notices that the interval is over.
const POLL_MARGIN: Duration = Duration::from_secs(30);

fn lasting(fault: Fault, time: Duration) -> Fault {
    Fault { seconds: Some(time.as_secs()), ..fault }
}

impl Planner<'_> {
    pub(super) fn long_faults(&self, omitted: &mut Vec<String>) -> Vec<Ranked> {
        let processes = self.processes();
        let mut faults = Vec::new();
        for process in &processes {
            faults.extend(self.kafka_outages(process));
            faults
                .extend(self.after_writes(process, Downtime).map(|down| self.limit_backlog(down)));
        }
        for group in &self.main_calls {
            faults.extend(self.dependency_outages(group));
            faults.extend(self.slow_call(group, omitted));
        }
        faults.extend(
            [LongOutage, Silence].into_iter().filter_map(|action| self.at_registry(action)),
        );
        faults.extend(processes.iter().find_map(|process| self.after_writes(process, QuietPeriod)));
        faults.retain(|fault| {
            self.actions.contains(&fault.action)
                && (self.is_simulated() || matches!(fault.action, LongOutage | KafkaOutage))
        });
        faults.compact_sort_by_key(|fault| fault.action);
        let shorter = faults.iter().filter_map(|fault| self.within_poll_interval(fault));
        // One outage of the full length is enough for each dependency.
        let full = faults
            .iter()
            .filter(|fault| fault.status.is_none() || self.within_poll_interval(fault).is_none());
        shorter.chain(full.cloned()).map(|fault| self.long_case(fault)).collect()
    }

    /// Returns the `max.poll.interval.ms` of a group member, if a trial can afford to wait for it.
    fn poll_interval(&self, process: &str) -> Option<Duration> {
        let history = &self.baseline.history;
        let clients = history.clients.iter().filter(|(name, _)| name.process() == process);
        let interval = clients.filter_map(|(_, client)| client.max_poll_interval).max();
        (self.is_simulated() && history.is_member(process))
            .then(|| interval.unwrap_or(DEFAULT_POLL_INTERVAL))
    }

    /// A consumer that is blocked for longer than its poll interval cannot commit, which hides the
    /// inputs that it has given up. Returns the same outage with an end before that.
    fn within_poll_interval(&self, fault: &Fault) -> Option<Fault> {
        let time = Limits::REAL_WAIT.max(self.poll_interval(&fault.process)? * 4 / 5);
        let blocks = fault.action == LongOutage
            || (fault.action == Silence && fault.request != Api::Produce);
        (blocks && time < fault.duration()).then(|| lasting(fault.clone(), time))
    }

    fn long_case(&self, fault: Fault) -> Ranked {
        let mut time = if self.is_simulated() { fault.duration() } else { Limits::REAL_WAIT };
        if fault.action != QuietPeriod
            && let Some(timeout) = two_phase_timeout(&self.baseline.history, &fault.process)
        {
            // The other half is for the recovery.
            time = time.min(timeout / 2);
        }
        let position =
            if fault.request == Target::Registry { Position::Startup } else { Position::Middle };
        let expiry = self.expiry_in(&fault);
        // What follows the end of the poll interval is the same for each store.
        let is_essential = !self.is_at_further_store(&fault)
            || self
                .poll_interval(&fault.process)
                .is_none_or(|interval| time <= interval.max(Limits::REAL_WAIT));
        let tier = if is_essential { Tier::Long } else { Tier::Other };
        let fault = self.at_position(lasting(fault, time), position);
        let position = if expiry.is_some() { Position::First } else { position };
        let faults = expiry.into_iter().chain([fault]).collect();
        Ranked::new(tier, 0, Case { faults, position, is_essential })
    }

    /// Returns the setting with which a quiet period outlasts a transactional ID. A two-phase
    /// commit relies on Kafka keeping that ID.
    fn expiry_in(&self, fault: &Fault) -> Option<Fault> {
        let history = &self.baseline.history;
        let processes = self.processes();
        let has_transactions = history.requests.keys().any(|kind| kind.api == Api::EndTxn);
        let has_two_phases = processes.iter().any(|it| two_phase_timeout(history, it).is_some());
        let applies = fault.action == QuietPeriod && has_transactions && !has_two_phases;
        self.at_receiver(ProducerExpiry).filter(|_| applies)
    }

    fn kafka_outages(&self, process: &str) -> Vec<Fault> {
        let outputs = self.steady_requests(process, Api::Produce).into_iter().take(MAX_TOPICS);
        let mut faults: Vec<Fault> =
            outputs.map(|kind| fault_at(kind, LongOutage, Before)).collect();
        // The two begin at different requests, so that both a send and a commit time out.
        faults.extend(self.at_first_of(
            process,
            &[Api::Produce, Api::OffsetCommit, Api::Fetch],
            KafkaOutage,
        ));
        let commits_first = [Api::EndTxn, Api::OffsetCommit, Api::Produce, Api::Fetch];
        faults.extend(self.at_first_of(process, &commits_first, KafkaSilence));
        faults.extend(self.at_first_of(process, &[Api::Produce], Silence));
        if !self.is_simulated() {
            faults.truncate(1);
        }
        faults
    }

    fn dependency_outages(&self, group: &CallGroup<'_>) -> Vec<Fault> {
        let mut faults = vec![group.fault(LongOutage, Before), group.fault(Silence, Before)];
        if group.target() == Target::Http && self.is_simulated() {
            faults.push(Fault { status: Some(503), ..group.fault(LongOutage, Before) });
        }
        faults
    }

    /// Returns a fault at a moment when inputs have their writes, and would be delivered again.
    pub(super) fn after_writes(&self, process: &str, action: Action) -> Option<Fault> {
        let write = self
            .main_calls
            .iter()
            .find(|group| group.process == process && !group.calls[0].is_read());
        self.at_first_of(process, &[Api::EndTxn, Api::OffsetCommit], action)
            .or_else(|| write.map(|group| group.fault(action, After)))
            .or_else(|| self.at_first_of(process, &[Api::Produce, Api::Fetch], action))
    }

    fn slow_call(&self, group: &CallGroup<'_>, omitted: &mut Vec<String>) -> Option<Fault> {
        if group.calls.iter().all(|call| call.failure.is_some()) {
            return None;
        }
        let interval = self.poll_interval(group.process)?;
        if interval > MAX_POLL_INTERVAL {
            omitted.push(format!(
                "a call to {} that outlasts the max.poll.interval.ms of {}, because that is more \
                 than 30 minutes",
                group.point.dependency, group.process
            ));
            return None;
        }
        Some(lasting(group.fault(SlowCall, After), interval + POLL_MARGIN))
    }
}
