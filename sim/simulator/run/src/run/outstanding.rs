//! Finds the outstanding work of a run: pending sends, unread or unprocessed records, open
//! transactions, and idle applications.

use seedlog::config::{AcksSetting, OffsetReset};
use seedlog::ids::{NodeId, Offset, PartitionId, TopicName};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_cluster::app::AppTable;
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::script::Part;
use seedlog_invariants::Checkers;
use seedlog_world::ProcessId;

use super::Watch;
use super::phase::Probes;
use crate::fault::Survivors;
use crate::workload::{Feeder, ProducerClient, Workload};

/// A read-only view of a run for liveness checks and the report.
#[derive(Clone, Copy)]
pub struct RunView<'a> {
    pub view: View<'a>,
    pub survivors: Survivors<'a>,
    pub workload: &'a Workload,
    pub watch: &'a Watch,
}

/// This many acknowledged sends to a partition count as progress, regardless of their offsets.
const MIN_ACKED: i64 = 10;

impl RunView<'_> {
    fn is_gone(&self, process: ProcessId) -> bool {
        self.survivors.faults.is_gone(process)
    }

    /// Describes a partition that has not made progress since the core was healed, if there is one.
    pub fn no_progress(&self, probes: &Probes) -> Option<String> {
        let parts = self.view.partitions_with_grown();
        parts.iter().find_map(|part| self.unhealthy(part)).or_else(|| self.unacknowledged(probes))
    }

    /// Describes the problem if a partition lacks a leader or a healthy replica is missing from its
    /// ISR.
    fn unhealthy(&self, part: &Part) -> Option<String> {
        let view = self.view;
        let Some(state) = view.partition(part) else {
            return Some(format!("{part} no longer exists"));
        };
        if !self.survivors.can_lead(state) {
            return None;
        }
        if view.process(state.leader).is_none_or(|leader| self.is_gone(leader)) {
            return Some(format!("{part} has no leader"));
        }
        let core = &self.survivors.faults.core;
        let is_in_core =
            |node: &&NodeId| view.process(**node).is_some_and(|process| core.contains(&process));
        let mut healthy = state.replicas.iter().filter(is_in_core);
        let node = healthy.find(|node| !state.isr.contains(node))?;
        Some(format!("b{node} has not rejoined the ISR of {part}"))
    }

    /// Describes a partition that should have acknowledged a probe but has not, if there is one.
    fn unacknowledged(&self, probes: &Probes) -> Option<String> {
        let scenario = self.view.scenario;
        let mut producers = self.workload.producers.iter();
        if scenario.producer.acks == AcksSetting::None || !producers.any(|one| self.may_probe(one))
        {
            return None;
        }
        let after = self.workload.advance();
        let responses = self.workload.answered();
        let written = &scenario.workload.topics;
        let is_stuck = |topic: usize, partition: usize| {
            // A log that has lost all its data restarts at a low offset.
            let acks = responses[topic][partition] - probes.responses[topic][partition];
            after[topic][partition] <= probes.before[topic][partition] && acks < MIN_ACKED
        };
        let topics = scenario.topics.iter().enumerate();
        let topics = topics.filter(|(_, topic)| written.contains(&topic.name));
        let stuck = topics.flat_map(|(index, topic)| {
            let stuck =
                (0..after[index].len()).filter(move |partition| is_stuck(index, *partition));
            stuck.map(|partition| Part {
                topic: topic.name.clone(),
                partition: i32::try_from(partition).expect("the partition index fits i32"),
            })
        });
        let part = stuck.into_iter().find(|part| self.survivors.acknowledge(part))?;
        Some(format!("no send to {part} was acknowledged"))
    }

    /// Returns whether a producer can send probes to demonstrate progress.
    pub fn may_probe(&self, producer: &ProducerClient) -> bool {
        let can_end = producer.transactor.is_none() || self.survivors.can_end_transactions();
        !self.is_gone(producer.process) && can_end
    }

    /// Counts the pending sends that are expected to complete.
    pub fn unanswered(&self) -> u64 {
        let producers = self.workload.producers.iter().filter(|one| !self.is_gone(one.process));
        let can_send = |feeder: &&Feeder| {
            !self.is_gone(feeder.process) && self.survivors.topic_takes_records(feeder.topic())
        };
        let feeders = self.workload.feeders.iter().filter(can_send);
        producers.map(ProducerClient::pending).sum::<u64>()
            + feeders.map(Feeder::pending).sum::<u64>()
    }

    /// Describes a consumer or group that has not read everything. Permanently failed consumers are
    /// ignored.
    pub fn unread(&self) -> Option<String> {
        let expected = self.expected_reads();
        let gone = &self.survivors.faults.gone;
        self.workload.unread(&expected, gone).or_else(|| {
            let group = self.view.scenario.group.as_ref()?;
            // With auto.offset.reset=latest a group may skip records. The delivery report covers
            // those.
            let may_skip = self.view.scenario.consumer.auto_offset_reset == OffsetReset::Latest;
            let can_read =
                !may_skip && self.survivors.can_coordinate(&group.id) && !self.may_any_hang();
            can_read.then(|| self.workload.unread_by_group(&expected, gone))?
        })
    }

    /// Describes a group that a record blocks by crashing its members.
    pub fn poisoned(&self) -> Option<String> {
        let group = self.view.scenario.group.as_ref()?;
        let is_poisoned = self.watch.delivery.as_ref()?.is_poisoned();
        is_poisoned.then(|| format!("group {} has not processed all records", group.id))
    }

    /// Returns whether some readers are behind, and all of those still get new records. They are
    /// slower than the producers, which violates nothing.
    pub fn is_only_lagging(&self) -> bool {
        let Some(delivery) = &self.watch.delivery else { return false };
        let scenario = self.view.scenario;
        let now = self.view.world.now();
        let expected = self.expected_reads();
        let gone = &self.survivors.faults.gone;
        let is_reading = |group: &str| delivery.is_group_reading(group, scenario, now);
        let mut behind: Vec<bool> = Vec::new();
        if self.unprocessed().is_some() {
            behind.push(scenario.apps.iter().any(|app| is_reading(&app.group)));
        }
        let consumers = self.workload.consumers.iter();
        let consumers =
            consumers.filter(|it| !self.is_gone(it.process) && it.behind(&expected).is_some());
        behind.extend(consumers.map(|it| delivery.is_consumer_reading(it.process, scenario, now)));
        if self.workload.unread_by_group(&expected, gone).is_some() || self.is_any_member_behind() {
            behind.extend(scenario.group.iter().map(|group| is_reading(&group.id)));
        }
        !behind.is_empty() && !behind.contains(&false) && !delivery.is_poisoned()
    }

    /// Returns whether a member is still rereading records that the partition's previous owner had
    /// read.
    pub fn is_any_member_behind(&self) -> bool {
        let members = self.workload.members.iter().filter(|one| !self.is_gone(one.process));
        let members: Vec<u32> = members.map(|member| member.number).collect();
        let checkers = self.watch.checkers.as_ref().filter(|_| self.survivors.can_do_everything());
        checkers.is_some_and(|it| it.is_any_behind(|consumer| members.contains(&consumer)))
    }

    /// Returns the last offset that consumers must read, by topic and partition, or -1 if there is
    /// none.
    fn expected_reads(&self) -> Vec<Vec<i64>> {
        let view = self.view;
        let mut expected = self.workload.acked.clone();
        for (topic, highest) in self.view.scenario.topics.iter().zip(&mut expected) {
            for (partition, highest) in (0..).zip(highest) {
                let part = Part { topic: topic.name.clone(), partition };
                let leader = view.partition(&part).and_then(|state| view.process(state.leader));
                let log = leader.and_then(|leader| view.replica(leader, view.id(&part)?));
                let (start, last) = log.map_or((0, i64::MAX), |log| (log.start.0, log.end.0 - 1));
                // After the loss of all replicas, a log can end below acknowledged offsets.
                *highest = self.visible(&part, *highest).min(last);
                // Deleted records no longer need to be read.
                if start > *highest {
                    *highest = -1;
                }
            }
        }
        expected
    }

    /// Returns the last offset, up to `highest`, that `read_committed` consumers can read. Without
    /// enough replicas the high watermark does not advance, and a transaction that cannot end holds
    /// back the last stable offset.
    fn visible(&self, part: &Part, highest: i64) -> i64 {
        let hangs = self.view.id(part).is_some_and(|id| self.may_hang(id));
        if self.survivors.can_end_transactions() && !hangs {
            return highest;
        }
        highest.min(self.last_visible(part).unwrap_or(-1))
    }

    /// Returns whether a transaction is open after its partition or its coordinator lost committed
    /// records. Such a transaction may need an operator to abort it (KIP-664).
    fn may_hang(&self, id: PartitionId) -> bool {
        let view = self.view;
        let has_lost = self.watch.checkers.as_ref().is_some_and(|it| it.may_hang(id));
        let leader = view.image.partition(id).and_then(|state| view.process(state.leader));
        let replica = leader.and_then(|leader| view.replica(leader, id));
        has_lost && replica.is_some_and(|replica| replica.last_stable < replica.high_watermark)
    }

    /// Returns whether any such transaction exists. It could block reads of group offsets or of an
    /// application's changelog.
    fn may_any_hang(&self) -> bool {
        self.view.image.partitions().any(|(id, _)| self.may_hang(id))
    }

    fn last_visible(&self, part: &Part) -> Option<i64> {
        let view = self.view;
        let leader = view.process(view.partition(part)?.leader)?;
        let id = view.id(part)?;
        let checkers = self.watch.checkers.as_ref()?;
        let replica = view.replica(leader, id).filter(|replica| replica.leads)?;
        let Offset(last) = checkers.last_visible_below(id, replica.last_stable)?;
        Some(last)
    }

    /// Describes input that an application has not finished, from producers or from other
    /// applications.
    pub fn unprocessed(&self) -> Option<String> {
        if self.may_any_hang() {
            return None;
        }
        let topics = self.view.scenario.topics.iter().zip(&self.workload.acked);
        let mut acked = topics.flat_map(|(topic, highest)| {
            let highest = (0..).zip(highest).filter(|(_, highest)| **highest >= 0);
            highest.map(move |(partition, highest)| (&topic.name, partition, *highest))
        });
        acked
            .find_map(|(topic, partition, highest)| self.unprocessed_in(topic, partition, highest))
            .or_else(|| self.unprocessed_by_apps())
    }

    /// Describes an application that has not finished a partition up to `highest`. Also queries the
    /// coordinator, because a commit emits no event if the coordinator died before the commit was
    /// replicated.
    fn unprocessed_in(&self, topic: &TopicName, partition: i32, highest: i64) -> Option<String> {
        let view = self.view;
        let highest = self.visible(&Part { topic: topic.clone(), partition }, highest);
        let served = |group: &str| {
            let coordinator = view.coordinator(CoordinatorKind::Group, group)?;
            view.world.node(coordinator)?.broker()?.committed_offset(group, topic, partition)
        };
        let mut apps = view.scenario.apps.iter().filter(|app| self.survivors.can_run(app));
        apps.find_map(|app| {
            let missing = self.watch.apps.unprocessed(app, topic, partition, highest)?;
            served(&app.group).is_none_or(|offset| offset.0 <= highest).then_some(missing)
        })
    }

    /// Describes unfinished records that an application sent to itself or to another application.
    /// Only the checkers track the last offset of these logs.
    fn unprocessed_by_apps(&self) -> Option<String> {
        let checkers = self.watch.checkers.as_ref()?;
        self.view.partitions().iter().find_map(|part| {
            let last = checkers.last_visible(self.view.id(part)?)?;
            self.unprocessed_in(&part.topic, part.partition, last.0)
        })
    }

    /// Describes an application that processed nothing, so that the run proves nothing about it. A
    /// requirement on `processed` takes precedence, and a minimum of 0 allows an application
    /// without input.
    pub fn idle_app(&self) -> Option<String> {
        let view = self.view;
        let scenario = self.view.scenario;
        let mut required = scenario.require.iter().chain(&scenario.fault_budget.require);
        let required = required.find(|required| required.name.starts_with("processed"));
        if required.is_some_and(|required| required.at_least == 0) {
            return None;
        }
        let checkers = self.watch.checkers.as_ref()?;
        let parts = view.partitions();
        let has_worked = |app: &AppTable| self.watch.apps.has_worked(app);
        // Without a fault budget, faults may block all input of an application. That is accepted if
        // another application processed records.
        let is_cut_off = !self.survivors.faults.has_fault_budget
            && scenario.apps.iter().any(|app| has_worked(app));
        let mut idle = scenario.apps.iter().filter(|app| !has_worked(app));
        idle.find_map(|app| {
            let last = |part: &Part| checkers.last_visible(view.id(part)?);
            let mut parts = parts.iter().filter(|part| app.input.contains(&part.topic));
            let inputs: Vec<&str> = app.input.iter().map(|topic| &**topic).collect();
            let inputs = inputs.join(", ");
            let reason = match (parts.any(|part| last(part).is_some()), required) {
                (false, _) if is_cut_off => return None,
                (false, _) => format!("its input {inputs} is empty"),
                (true, None) => format!("the run was too short for it to process {inputs}"),
                (true, Some(_)) => return None,
            };
            Some(format!("application {} processed nothing: {reason}", app.name))
        })
    }

    /// Describes an open transaction, or a producer that has not finished one. Returns `None` if
    /// faults prevent transactions from ending.
    pub fn unfinished(&self) -> Option<String> {
        if !self.survivors.can_end_transactions() {
            return None;
        }
        let unfinished = self.workload.unfinished(&self.survivors.faults.gone);
        unfinished.or_else(|| self.watch.checkers.as_ref().and_then(Checkers::open_transaction))
    }
}
