//! The steps of the faults that replace instances, restart brokers or move leaders.

use std::time::Duration;

use seedlog::message::Api;
use seedlog_serve::{ClientEffect, ClientRule, Control};

use super::steps::{Context, Step, add_rule, sleep};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeployStep {
    /// Delays the kind of request at which the fault has fired, so that work is in flight.
    SlowWrites,
    NormalWrites,
    /// Delays the next JoinGroup request of the oldest instance.
    SlowRebalance,
    /// Starts an instance, and waits until it joins its group or is ready.
    Start,
    /// Waits until another member has noticed the last start or exit.
    Rebalance,
    /// Waits until the new instance reads.
    Assignment,
    /// Lets the instances work until a commit is due.
    Work,
    TerminateOldest,
    TerminateNewest,
    Exit,
    /// Waits until the partitions of the terminated instance are read again.
    Reassignment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerStep {
    /// Waits until a broker leads no partition.
    Handover(u32),
    Stopped(u32),
    /// Waits until it runs, and every replica is in sync.
    InSync(u32),
    /// Waits until each partition of the fault's topic has another leader.
    LeadersMoved,
}

/// Starts an instance, and then terminates one.
fn start_and_terminate(terminate: DeployStep, is_slow: bool) -> Vec<Step> {
    use DeployStep::*;
    let start = [SlowRebalance, SlowWrites, Start, Rebalance, Assignment, NormalWrites, Work];
    let mut steps = Vec::from(start.map(Step::Deploy));
    steps.extend([SlowRebalance, SlowWrites].map(Step::Deploy));
    steps.extend([sleep(700), Step::Deploy(terminate), sleep(300)]);
    let end = [NormalWrites, Exit, SlowWrites, Rebalance, NormalWrites, Reassignment, Work];
    steps.extend(end.map(Step::Deploy));
    steps.retain(|step| is_slow || *step != Step::Deploy(SlowRebalance));
    steps
}

impl Context<'_> {
    pub(super) fn rolling_replacement(self) -> Vec<Step> {
        let mut steps = vec![self.release()];
        for _ in 0..self.instances {
            steps.extend(start_and_terminate(DeployStep::TerminateOldest, false));
        }
        steps
    }

    pub(super) fn scale_out_and_in(self) -> Vec<Step> {
        let mut steps = vec![self.release()];
        if self.has_extra_instance {
            use DeployStep::*;
            steps.extend([TerminateNewest, Exit, Rebalance, Reassignment].map(Step::Deploy));
        } else {
            steps.extend(start_and_terminate(DeployStep::TerminateNewest, true));
        }
        steps
    }

    /// Produce requests arrive just after each handover. One that a leader had appended and not yet
    /// acknowledged would be a lost response, which is not an orderly event.
    ///
    /// With `changes_addresses`, the first broker keeps its address, because many applications get
    /// no other. It restarts last, which moves all leaders to the new addresses.
    pub(super) fn broker_restart(self, changes_addresses: bool) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut brokers = Vec::from_iter(self.brokers.iter().copied());
        if changes_addresses {
            brokers.reverse();
        }
        for broker in brokers {
            let start = if changes_addresses && broker != 1 {
                Control::StartBrokerElsewhere(broker)
            } else {
                Control::StartBroker(broker)
            };
            let name = format!("{}-broker-{broker}", self.rule);
            for process in self.processes {
                let clients = format!("{process}#*");
                let mut rule =
                    ClientRule::new(name.clone(), clients, Api::Produce, ClientEffect::Hold);
                rule.times = None;
                steps.push(add_rule(rule));
            }
            steps.extend([
                sleep(400),
                Step::Apply(Control::ShutDownBroker(broker)),
                Step::Broker(BrokerStep::Handover(broker)),
                sleep(50),
                Step::Apply(Control::Release(name)),
                Step::Broker(BrokerStep::Stopped(broker)),
                sleep(3_000),
                Step::Apply(start),
                Step::Broker(BrokerStep::InSync(broker)),
                sleep(2_000),
            ]);
        }
        steps
    }

    /// All leaders of the topic move, so that the client learns of it from its other connections.
    pub(super) fn delayed_failover(self, topic: &str, delay: Duration) -> Vec<Step> {
        vec![
            sleep(200),
            Step::Apply(Control::MoveLeader { topic: topic.into(), partition: None }),
            Step::Broker(BrokerStep::LeadersMoved),
            Step::Period(delay),
            self.release(),
            sleep(50),
        ]
    }
}
