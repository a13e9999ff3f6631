//! Finds what a run has still to do: sends without an answer, records that are not read or
//! processed, transactions that are open, and applications that did nothing.

use seedlog::config::{AcksSetting, OffsetReset};
use seedlog::ids::{NodeId, Offset, PartitionId, TopicName};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_sim_check::Checkers;
use seedlog_sim_cluster::app::AppTable;
use seedlog_sim_cluster::cluster::View;
use seedlog_sim_cluster::scenario::script::Part;
use seedlog_sim_world::ProcessId;

use super::Watch;
use super::phase::Probes;
use crate::fault::Survivors;
use crate::workload::{Feeder, ProducerClient, Workload};

/// Looks at a run, and changes nothing.
#[derive(Clone, Copy)]
pub struct Judge<'a> {
    pub view: View<'a>,
    pub survivors: Survivors<'a>,
    pub workload: &'a Workload,
    pub watch: &'a Watch,
}

/// So many acknowledged sends to a partition are progress, whatever their offsets.
const ENOUGH: i64 = 10;

impl Judge<'_> {
    fn is_gone(&self, process: ProcessId) -> bool {
        self.survivors.faults.is_gone(process)
    }

    /// What has not made progress since the core was healed.
    pub fn no_progress(&self, probes: &Probes) -> Option<String> {
        let parts = self.view.partitions_with_grown();
        parts.iter().find_map(|part| self.unhealthy(part)).or_else(|| self.unacknowledged(probes))
    }

    /// A partition that lacks a leader, or a part of its ISR.
    fn unhealthy(&self, part: &Part) -> Option<String> {
        let view = self.view;
        let Some(state) = view.partition(part) else { return Some(format!("{part} is gone")) };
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
        Some(format!("b{node} does not come back into the ISR of {part}"))
    }

    /// A partition that could acknowledge a probe and has not.
    fn unacknowledged(&self, probes: &Probes) -> Option<String> {
        let scenario = self.view.scenario;
        let mut producers = self.workload.producers.iter();
        if scenario.producer.acks == AcksSetting::None || !producers.any(|one| self.may_probe(one))
        {
            return None;
        }
        let (after, answered) = (self.workload.advance(), self.workload.answered());
        let written = &scenario.workload.topics;
        let is_stuck = |topic: usize, partition: usize| {
            // A log that has lost everything starts again at a low offset.
            let answers = answered[topic][partition] - probes.answered[topic][partition];
            after[topic][partition] <= probes.before[topic][partition] && answers < ENOUGH
        };
        let topics = scenario.topics.iter().enumerate();
        let topics = topics.filter(|(_, topic)| written.contains(&topic.name));
        let stuck = topics.flat_map(|(index, topic)| {
            let stuck =
                (0..after[index].len()).filter(move |partition| is_stuck(index, *partition));
            stuck.map(|partition| Part {
                topic: topic.name.clone(),
                partition: i32::try_from(partition).expect("few partitions"),
            })
        });
        let part = stuck.into_iter().find(|part| self.survivors.acknowledge(part))?;
        Some(format!("no send to {part} is acknowledged"))
    }

    /// Whether a producer can prove progress.
    pub fn may_probe(&self, producer: &ProducerClient) -> bool {
        let can_end = producer.transactor.is_none() || self.survivors.can_end_transactions();
        !self.is_gone(producer.process) && can_end
    }

    /// Sends that have no answer yet, and will have one.
    pub fn unanswered(&self) -> u64 {
        let producers = self.workload.producers.iter().filter(|one| !self.is_gone(one.process));
        let can_send = |feeder: &&Feeder| {
            !self.is_gone(feeder.process) && self.survivors.topic_takes_records(feeder.topic())
        };
        let feeders = self.workload.feeders.iter().filter(can_send);
        producers.map(ProducerClient::pending).sum::<u64>()
            + feeders.map(Feeder::pending).sum::<u64>()
    }

    /// A consumer or a group that has not read everything. Those that are gone for good do not
    /// count.
    pub fn unread(&self) -> Option<String> {
        let (due, gone) = (self.due_to_readers(), &self.survivors.faults.gone);
        self.workload.unread(&due, gone).or_else(|| {
            let group = self.view.scenario.group.as_ref()?;
            // With auto.offset.reset=latest a group may skip records; the account reports them.
            let may_skip = self.view.scenario.consumer.auto_offset_reset == OffsetReset::Latest;
            let can_read =
                !may_skip && self.survivors.can_coordinate(&group.id) && !self.may_any_hang();
            can_read.then(|| self.workload.unread_by_group(&due, gone))?
        })
    }

    /// Whether a member still reads what the partition's former owner has read before it.
    pub fn is_any_member_behind(&self) -> bool {
        let members = self.workload.members.iter().filter(|one| !self.is_gone(one.process));
        let members: Vec<u32> = members.map(|member| member.number).collect();
        let checkers = self.watch.checkers.as_ref().filter(|_| self.survivors.can_do_everything());
        checkers.is_some_and(|it| it.is_any_behind(|consumer| members.contains(&consumer)))
    }

    /// Up to which offset there is something to read, by topic and partition; -1 for nothing.
    fn due_to_readers(&self) -> Vec<Vec<i64>> {
        let mut due = self.workload.acked.clone();
        for (topic, highest) in self.view.scenario.topics.iter().zip(&mut due) {
            for (partition, highest) in (0..).zip(highest) {
                let part = Part { topic: topic.name.clone(), partition };
                *highest = self.visible(&part, *highest).min(self.last_there(&part));
                // What is deleted is not to be read any more.
                if self.log_start(&part).unwrap_or(0) > *highest {
                    *highest = -1;
                }
            }
        }
        due
    }

    /// The last offset in the leader's log. It may be below acknowledged ones: after the loss of
    /// all replicas a log starts again.
    fn last_there(&self, part: &Part) -> i64 {
        let view = self.view;
        let leader = view.partition(part).and_then(|state| view.process(state.leader));
        let replica = leader.and_then(|leader| view.replica(leader, view.id(part)?));
        replica.map_or(i64::MAX, |replica| replica.end.0 - 1)
    }

    /// The leader's log start offset; None if there is no leader.
    fn log_start(&self, part: &Part) -> Option<i64> {
        let view = self.view;
        let leader = view.process(view.partition(part)?.leader)?;
        Some(view.replica(leader, view.id(part)?)?.start.0)
    }

    /// The last offset, up to `highest`, that consumers with read_committed can get. Without enough
    /// replicas the high watermark does not advance, and a transaction that cannot end holds back
    /// the last stable offset.
    fn visible(&self, part: &Part, highest: i64) -> i64 {
        let hangs = self.view.id(part).is_some_and(|id| self.may_hang(id));
        if self.survivors.can_end_transactions() && !hangs {
            return highest;
        }
        highest.min(self.last_visible(part).unwrap_or(-1))
    }

    /// Whether a transaction is open after its log or its coordinator's has lost committed
    /// records. It may be that only an operator can end it (KIP-664).
    fn may_hang(&self, id: PartitionId) -> bool {
        let view = self.view;
        let has_lost = self.watch.checkers.as_ref().is_some_and(|it| it.may_hang(id));
        let leader = view.image.partition(id).and_then(|state| view.process(state.leader));
        let replica = leader.filter(|_| has_lost).and_then(|leader| view.replica(leader, id));
        replica.is_some_and(|replica| replica.last_stable < replica.high_watermark)
    }

    /// Whether such a transaction may keep a group's offsets or an application's changelog from
    /// being read.
    fn may_any_hang(&self) -> bool {
        self.view.image.partitions().any(|(id, _)| self.may_hang(id))
    }

    fn last_visible(&self, part: &Part) -> Option<i64> {
        let view = self.view;
        let leader = view.process(view.partition(part)?.leader)?;
        let (id, checkers) = (view.id(part)?, self.watch.checkers.as_ref()?);
        let replica = view.replica(leader, id).filter(|replica| replica.leads)?;
        let Offset(last) = checkers.last_visible_below(id, replica.last_stable)?;
        Some(last)
    }

    /// An input that an application has not finished: records of producers, or of other
    /// applications.
    pub fn unprocessed(&self) -> Option<String> {
        if self.may_any_hang() {
            return None;
        }
        let topics = self.view.scenario.topics.iter().zip(&self.workload.acked);
        let acked = topics.flat_map(|(topic, highest)| {
            let highest = (0..).zip(highest).filter(|(_, highest)| **highest >= 0);
            highest.map(move |(partition, highest)| (&topic.name, partition, *highest))
        });
        let mut acked = acked.into_iter();
        acked
            .find_map(|(topic, partition, highest)| self.unprocessed_in(topic, partition, highest))
            .or_else(|| self.unprocessed_by_apps())
    }

    /// An application that has not finished a partition up to `highest`. The coordinator is asked,
    /// too: a commit has no event if the coordinator died before it knew that the log had it.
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

    /// Records that an application has sent to another one or to itself, and that are not finished.
    /// Only the checkers know the last offset of these logs.
    fn unprocessed_by_apps(&self) -> Option<String> {
        let checkers = self.watch.checkers.as_ref()?;
        self.view.partitions().iter().find_map(|part| {
            let last = checkers.last_visible(self.view.id(part)?)?;
            self.unprocessed_in(&part.topic, part.partition, last.0)
        })
    }

    /// An application that has processed nothing, so that the run proves nothing about it. If the
    /// scenario has a requirement on `processed`, that one decides how much is enough, and 0 allows
    /// even an application without input.
    pub fn idle_app(&self) -> Option<String> {
        let (view, scenario) = (self.view, self.view.scenario);
        let mut required = scenario.require.iter().chain(&scenario.atlas.require);
        let required = required.find(|required| required.name.starts_with("processed"));
        if required.is_some_and(|required| required.at_least == 0) {
            return None;
        }
        let checkers = self.watch.checkers.as_ref()?;
        let parts = view.partitions();
        let has_worked = |app: &AppTable| self.watch.apps.has_worked(app);
        // With the atlas off, faults may keep all input from an application. That is accepted if
        // another application has worked.
        let is_cut_off =
            !self.survivors.faults.atlas_on && scenario.apps.iter().any(|app| has_worked(app));
        let mut idle = scenario.apps.iter().filter(|app| !has_worked(app));
        idle.find_map(|app| {
            let last = |part: &Part| checkers.last_visible(view.id(part)?);
            let mut parts = parts.iter().filter(|part| app.input.contains(&part.topic));
            let inputs: Vec<&str> = app.input.iter().map(|topic| &**topic).collect();
            let inputs = inputs.join(", ");
            let why = match (parts.any(|part| last(part).is_some()), required) {
                (false, _) if is_cut_off => return None,
                (false, _) => format!("nothing lies in its input {inputs}"),
                (true, None) => format!("it had too little time for its input {inputs}"),
                (true, Some(_)) => return None,
            };
            Some(format!("the {} processed nothing: {why}", app.name))
        })
    }

    /// A transaction that is still open, or a producer that is not done with its own. None if
    /// faults keep transactions from ending.
    pub fn unfinished(&self) -> Option<String> {
        if !self.survivors.can_end_transactions() {
            return None;
        }
        let unfinished = self.workload.unfinished(&self.survivors.faults.gone);
        unfinished.or_else(|| self.watch.checkers.as_ref().and_then(Checkers::open_transaction))
    }
}
