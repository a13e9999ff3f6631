//! Reports records that were lost on brokers, on the way to them, or in a producer's buffer.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog::config::{AcksSetting, TopicConfig};
use seedlog::ids::{PartitionId, TopicName};
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::{FaultKind, Target, Topic};
use seedlog_invariants::{ReadableRecords, Tag};

use super::changes::MOVE_FIRST;
use super::end::Logs;
use super::outages::{Outage, OutageCause, describe_all};
use super::reason::Change;
use super::written::Acked;
use super::{DeliveryReport, EndOfRun, Reason, Statement, TopicPartition, counted, length, were};
use crate::cause::Cause;

/// The lost records of one partition.
struct LostRecords<'a> {
    id: PartitionId,
    tp: &'a TopicPartition,
    records: Vec<Acked>,
    /// When the first of them was acknowledged.
    first: Instant,
}

/// The time that a healthy broker may take to receive and append a request, besides the network.
const APPEND: Duration = Duration::from_millis(10);

impl DeliveryReport {
    /// Reports records that were acknowledged but are no longer in the log.
    pub(super) fn lost(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let mut topics: BTreeMap<&TopicName, Vec<LostRecords<'_>>> = BTreeMap::new();
        for (tp, part) in &self.written.parts {
            let (Some(id), Some(log)) = (self.id(tp), logs.get(tp)) else { continue };
            let is_gone = |acked: &&Acked| {
                acked.offset >= log.start
                    && log.fate(acked.offset, acked.tag).is_none()
                    && !end.checkers.is_compacted(id, acked.offset)
            };
            let mut records: Vec<Acked> = part.acked.iter().filter(is_gone).copied().collect();
            // With acks=0 the offset is unknown, so a missing record may have been deleted.
            let arrives = end.scenario.network.delay.high() * 2 + APPEND;
            let is_settled = log.is_whole && !self.has_muted_sends(end.now);
            let unlocated =
                part.unlocated.iter().filter(|it| is_settled && it.at + arrives < end.now);
            records.extend(unlocated);
            if let Some(first) = records.iter().map(|acked| acked.at).min() {
                topics.entry(&tp.0).or_default().push(LostRecords { id, tp, records, first });
            }
        }
        topics.values().filter_map(|losses| self.loss_statement(end, losses)).collect()
    }

    fn loss_statement(&self, end: &EndOfRun<'_>, losses: &[LostRecords<'_>]) -> Option<Statement> {
        let count: u64 = losses.iter().map(|loss| length(loss.records.len())).sum();
        let first = losses.iter().min_by_key(|loss| loss.first)?;
        let topic = &first.tp.0;
        let location = match losses {
            [only] => format!("{topic}-{}", only.tp.1),
            several => format!("{topic} ({} partitions)", several.len()),
        };
        let noun = match end.scenario.producer.acks {
            AcksSetting::None => "sent record",
            AcksSetting::Leader | AcksSetting::All => "acknowledged record",
        };
        let summary = format!("{} of {location} {} lost", counted(count, noun), were(count));
        let (reason, at) = self
            .explain_removed_replicas(end, first)
            .unwrap_or_else(|| self.explain_loss(end, first));
        let statement = reason.statement(ClaimKind::Lost, count, summary);
        Some(Statement { topic: Some(topic.to_string()), at, ..statement })
    }

    /// Explains a loss by the permanent removal of every broker that had the partition.
    fn explain_removed_replicas(
        &self,
        end: &EndOfRun<'_>,
        loss: &LostRecords<'_>,
    ) -> Option<(Reason, Option<Instant>)> {
        let nodes = &end.checkers.image().partition(loss.id)?.replicas;
        if !nodes.iter().all(|node| end.gone.contains(node)) {
            return None;
        }
        let replicas = (end.replicas)(loss.id);
        let outages = replicas.iter().filter_map(|broker| self.outages.before(end.now, *broker));
        let outages: Vec<&Outage> = outages.collect();
        let (topic, partition) = loss.tp;
        let text = format!(
            "every replica of {topic}-{partition} was on a broker that never came back: {}",
            describe_all(&outages)
        );
        let count = u32::try_from(nodes.len() + 1).expect("the replica count fits u32");
        let reason = Reason::new(Cause::ReplicasRemoved, text)
            .advise(MOVE_FIRST)
            .fix(end.more_replicas(count).filter(|_| count <= end.scenario.cluster.brokers));
        Some((reason, outages.iter().map(|outage| outage.from).max()))
    }

    /// Returns the setting and the event that caused a loss, and the time of that event.
    fn explain_loss(
        &self,
        end: &EndOfRun<'_>,
        loss: &LostRecords<'_>,
    ) -> (Reason, Option<Instant>) {
        let replicas = (end.replicas)(loss.id);
        let damaged = self.outages.data_losses(loss.first, |broker| replicas.contains(&broker));
        let is_alone = |at| self.in_sync_at(loss.id, at).is_some_and(|isr| isr.maximal == 1);
        let was_alone = loss.records.iter().any(|acked| is_alone(acked.at));
        let acks = end.scenario.producer.acks;
        let min = end.config(&loss.tp.0).min_insync_replicas;
        let allowed = match acks {
            AcksSetting::None => Some((
                Cause::Acks0,
                "with acks=0, the producer does not wait for an acknowledgment",
            )),
            AcksSetting::Leader => Some((
                Cause::Acks1,
                "with acks=1, the leader acknowledges a record before it is replicated",
            )),
            AcksSetting::All => (min <= 1 && was_alone).then_some((
                Cause::MinIsr1,
                "with acks=all and min.insync.replicas=1, the leader can acknowledge a record \
                 that no other replica has",
            )),
        };
        let with_event = |reason: Reason, event: Option<(String, Instant)>| match event {
            Some((event, at)) => (reason.reworded(|text| format!("{text}; {event}")), Some(at)),
            None => (reason, None),
        };
        let disks = damaged.first().map(|first| (describe_all(&damaged), first.from));
        if replicas.len() == 1 && (acks != AcksSetting::None || disks.is_some()) {
            let reason = Reason::from(Cause::SingleReplica);
            let event = disks.or_else(|| self.leader_event(end, loss));
            return with_event(reason.fix(end.two_copies()), event);
        }
        let only_copy = damaged.iter().find(|it| {
            it.cause == OutageCause::Wiped
                && is_alone(it.from)
                && self.leader_at(loss.id, it.from) == Some(it.process)
        });
        if let Some(wiped) = only_copy {
            let allowed = allowed.map(|(_, text)| format!("; {text}")).unwrap_or_default();
            let text = format!("{} as the only in-sync replica{allowed}", wiped.describe());
            return (Reason::new(Cause::LostDisk, text).fix(end.two_copies()), Some(wiped.from));
        }
        // If the eligible replicas have lost their disks, an operator has to elect another one.
        let is_last_resort = !end.config(&loss.tp.0).unclean_leader_election
            && damaged.iter().any(|it| it.cause == OutageCause::Wiped);
        if end.unclean && end.checkers.had_unclean_election(loss.id) && !is_last_resort {
            return with_event(unclean_election(end, loss.id), self.leader_event(end, loss));
        }
        match allowed {
            Some((cause, text)) => {
                let reason = Reason::new(cause, text).fix(end.two_copies());
                with_event(reason, self.leader_event(end, loss).or(disks))
            }
            None => {
                let event = disks.or_else(|| self.leader_event(end, loss));
                with_event(all_copies_lost(end, &damaged, replicas.len()), event)
            }
        }
    }

    /// Describes the power losses and wipes of a partition's leaders, as the end of a cause.
    pub(super) fn data_losses_of_leaders(&self, id: PartitionId) -> String {
        let mut outages = self.outages.data_losses(Instant::ZERO, |_| true);
        outages.retain(|it| self.leader_at(id, it.from) == Some(it.process));
        if outages.is_empty() { String::new() } else { format!("; {}", describe_all(&outages)) }
    }

    /// Describes what happened to the leader that acknowledged the records, and returns when.
    fn leader_event(
        &self,
        end: &EndOfRun<'_>,
        loss: &LostRecords<'_>,
    ) -> Option<(String, Instant)> {
        let old = self.leader_at(loss.id, loss.first)?;
        let mut leaders = self.leaders.get(&loss.id)?.iter();
        let next = leaders.find(|(since, broker)| *since > loss.first && *broker != old);
        let until = next.map_or(end.now, |(since, _)| *since);
        if let Some(outage) = self.outages.first(super::Period::new(loss.first, until), old) {
            return Some((outage.describe(), outage.from));
        }
        let (since, _) = next?;
        let (topic, partition) = loss.tp;
        let when = super::at(*since);
        Some((
            format!("the leader of {topic}-{partition} changed at {when} without a crash"),
            *since,
        ))
    }

    /// Reports records that `send()` accepted, and that no broker had when their producer died.
    pub(super) fn unflushed(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let mut statements = Vec::new();
        for (topic, abandoned) in &self.written.abandoned {
            let logs = logs.iter().filter(|((name, _), _)| name == topic);
            let logs = logs.flat_map(|(_, log)| ReadableRecords::records(log));
            let written: BTreeSet<Tag> = logs.map(|(_, tag, _)| tag).collect_tree();
            let missing = abandoned.iter().filter(|it| !written.contains(&it.record.into()));
            let missing: Vec<_> = missing.collect();
            let Some(first) = missing.first() else { continue };
            let count = length(missing.len());
            let linger = end.scenario.producer.linger;
            let lingers = missing.iter().filter(|it| it.at.since(it.since) <= linger).count();
            let event = format!("{} exited at {} without a flush", first.by, super::at(first.at));
            let reason = if lingers * 2 >= missing.len() && !linger.is_zero() {
                let time = linger.as_millis();
                let text = format!("{event}, while they waited in its buffer for linger.ms={time}");
                Reason::new(Cause::Linger, text).fix(end.no_linger())
            } else {
                Reason::new(Cause::Unsent, format!("{event}, before a broker had received them"))
            };
            let faults = end.scenario.faults.iter().enumerate().filter(|(_, fault)| {
                fault.target == Target::Producer
                    && matches!(fault.kind, FaultKind::Crash | FaultKind::Power)
            });
            let closes = Change::new(faults.map(|(at, _)| format!("fault.{at}.kind=shutdown")), "");
            let summary = format!(
                "{} that send() had accepted never reached {topic}",
                counted(count, "record")
            );
            let statement = reason
                .advise_with("call flush() or close() before the application exits", closes)
                .statement(ClaimKind::Unflushed, count, summary);
            let topic = Some(topic.to_string());
            let at = Some(first.at);
            statements.push(Statement { topic, at, ..statement });
        }
        statements
    }
}

/// Explains a loss by the election of a replica that was not in sync.
pub(super) fn unclean_election(end: &EndOfRun<'_>, id: PartitionId) -> Reason {
    // The controller's settings decide elections.
    let image = end.checkers.image();
    let allows = |id| image.topic_config(id).is_some_and(|it| it.unclean_leader_election);
    if !allows(id.topic) {
        let text = "an operator requested an unclean election of a replica without them";
        return Reason::new(Cause::UncleanElection, text)
            .advise("wait for an in-sync replica to return");
    }
    let text =
        "unclean.leader.election.enable=true allowed a replica without them to become leader";
    Reason::new(Cause::UncleanElection, text).fix(end.topic_setting(
        "unclean.leader.election.enable",
        "false",
        |topic, _| image.names.get(&topic.name).is_some_and(|id| allows(*id)),
        "the partition stays offline until an in-sync replica returns",
    ))
}

/// Explains a loss of records that enough replicas had acknowledged.
fn all_copies_lost(end: &EndOfRun<'_>, damaged: &[&Outage], replicas: usize) -> Reason {
    if damaged.iter().any(|outage| outage.cause == OutageCause::PowerLost) {
        let text =
            "the next leader had lost them in a power failure before they were flushed to disk";
        let is_lazy = |_: &Topic, config: &TopicConfig| config.flush_messages > 1;
        return Reason::new(Cause::PowerLoss, text)
            .advise("put brokers on independent power supplies")
            .fix(end.topic_setting("flush.messages", "1", is_lazy, "slow"));
    }
    let count = u32::try_from(replicas + 1).expect("the replica count fits u32");
    Reason::from(Cause::AllCopiesLost).fix(end.more_replicas(count))
}
