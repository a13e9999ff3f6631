//! Reports claims that the effective settings do not guarantee, and the limits of a scenario that
//! keep its faults from violating them.

use seedlog::config::{
    AcksSetting, ConsumerConfig, Delivery, IsolationLevel, OffsetReset, ProducerConfig,
    SequenceRestart,
};
use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind, Scope};
use seedlog_cluster::scenario::{
    CommitPosition, FaultKind, FaultSource, GroupWork, MemberDelivery, Scenario, Target, Topic,
};

use super::records::{UNLIMITED_RETRIES, without_idempotence};
use super::{DeliveryReport, EndOfRun, Note, Period, counted};
use crate::fault::aim::longest_delay;
use crate::fault::has_fault_budget;

/// A setting that allows a claim to be violated.
struct Weakness {
    setting: String,
    /// What can happen with it.
    effect: &'static str,
    /// Why the faults of the scenario do not cause that, and the key to change.
    limit: Option<String>,
}

impl Weakness {
    fn new(setting: impl Into<String>, effect: &'static str) -> Weakness {
        Weakness { setting: setting.into(), effect, limit: None }
    }
}

impl DeliveryReport {
    /// Returns the notes for a run in which all claims held.
    pub(super) fn unguaranteed(&self, end: &EndOfRun<'_>) -> Vec<Note> {
        let mut notes = Vec::new();
        for claim in &end.scenario.claims {
            let Some(Weakness { setting, effect, limit }) = self.unsafe_setting(end, claim) else {
                continue;
            };
            let text = format!("{claim} held, but is not guaranteed: with {setting}, {effect}");
            notes.push(Note { kind: Note::UNSAFE, text });
            // A script is not bound by the fault budget, and its author chose its faults.
            if end.scenario.steps.is_empty() {
                notes.extend(limit.map(|text| Note { kind: Note::LIMIT, text }));
            }
        }
        notes
    }

    fn unsafe_setting(&self, end: &EndOfRun<'_>, claim: &Claim) -> Option<Weakness> {
        let scenario = end.scenario;
        let mut topics = scenario
            .topics
            .iter()
            .filter(|it| applies(scenario, claim, &Scope::Topic(it.name.to_string())));
        let reorders = |topic| reordering(producer_of(scenario, topic));
        match claim.kind {
            ClaimKind::Lost => topics.find_map(|topic| self.loss(end, topic)),
            ClaimKind::Duplicated => topics.find_map(|topic| duplicates(scenario, topic)),
            ClaimKind::Reordered => topics.find_map(reorders),
            ClaimKind::Misordered => {
                topics.find_map(reorders).or_else(|| of_readers(scenario, claim))
            }
            ClaimKind::Skipped | ClaimKind::Reprocessed | ClaimKind::Aborted => {
                of_readers(scenario, claim)
            }
            ClaimKind::Failed => {
                let retries = scenario.producer.retries;
                let effect = "a send can fail during a leader change";
                (retries < UNLIMITED_RETRIES)
                    .then(|| Weakness::new(format!("retries={retries}"), effect))
            }
            // No setting guarantees these. They depend on the faults.
            ClaimKind::Blocked | ClaimKind::Fenced | ClaimKind::Unflushed => None,
        }
    }

    fn loss(&self, end: &EndOfRun<'_>, topic: &Topic) -> Option<Weakness> {
        let acks = producer_of(end.scenario, topic).acks;
        let config = end.config(&topic.name);
        let (setting, effect, limit) = if acks == AcksSetting::None {
            ("acks=0", "a record that never arrives counts as sent", None)
        } else if topic.replication_factor == 1 {
            let limit = without_disk_loss(end, topic);
            ("replication-factor=1", "the loss of one disk loses records", limit)
        } else if acks == AcksSetting::Leader {
            ("acks=1", "a leader change can lose records", self.without_failover(end))
        } else if config.unclean_leader_election {
            let effect = "a replica that lacks records can become leader";
            ("unclean.leader.election.enable=true", effect, too_few_outages(end, topic))
        } else if config.min_insync_replicas < 2 {
            let effect = "a leader that is the only in-sync replica can lose records";
            let limit = without_disk_loss(end, topic).or_else(|| last_copy_is_kept(end, topic));
            ("min.insync.replicas=1", effect, limit)
        } else {
            return None;
        };
        Some(Weakness { limit, ..Weakness::new(setting, effect) })
    }

    fn without_failover(&self, end: &EndOfRun<'_>) -> Option<String> {
        let scenario = end.scenario;
        let last = self.written.parts.values().filter_map(|it| Some(it.acked.back()?.at)).max()?;
        let outages =
            self.outages.all_during(Period { from: Instant::ZERO, to: last }, end.is_server);
        if scenario.workload.records > 0 && outages.is_empty() {
            return Some("no server failed before the last send; raise workload.records".into());
        }
        // A fault that is active at the end of the safety phase can last until the run ends.
        let has_changed = self.leaders.values().any(|all| {
            let (start, first) = all[0];
            all.iter().any(|(at, leader)| *leader != first && *at < start + scenario.phases.safety)
        });
        let session = scenario.controller.broker_session_timeout.as_millis();
        (!has_changed).then(|| {
            format!(
                "no leader changed during the faults; in [[fault]], crash a leader, or set `for` \
                 above broker.session.timeout.ms={session}"
            )
        })
    }
}

/// Returns the settings of the clients that write to a topic.
fn producer_of<'a>(scenario: &'a Scenario, topic: &Topic) -> &'a ProducerConfig {
    let app = scenario.apps.iter().find(|app| app.output.contains(&topic.name));
    app.map_or(&scenario.producer, |app| &app.producer)
}

/// Returns whether a claim applies to a topic or group. A claim for it replaces the general one.
fn applies(scenario: &Scenario, claim: &Claim, scope: &Scope) -> bool {
    match (&claim.scope, scope) {
        (Scope::All, _) => {
            !scenario.claims.iter().any(|it| it.kind == claim.kind && it.scope == *scope)
        }
        (Scope::Topic(_), Scope::Group(_)) | (Scope::Group(_), Scope::Topic(_)) => true,
        (Scope::Topic(_) | Scope::Group(_), _) => claim.scope == *scope,
    }
}

fn broker_faults(scenario: &Scenario) -> impl Iterator<Item = &FaultSource> {
    use Target::{ActiveController, App, Client, Consumer, Controller, Feed, Producer, Store};
    let others = [ActiveController, App, Client, Consumer, Controller, Feed, Producer, Store];
    scenario.faults.iter().filter(move |fault| !others.contains(&fault.target))
}

fn without_disk_loss(end: &EndOfRun<'_>, topic: &Topic) -> Option<String> {
    use FaultKind::{DiskCut, DiskRot, DiskUnlink, Power, Wipe};
    let mildest = if end.config(&topic.name).flush_messages == 1 { Wipe } else { Power };
    let kinds = [mildest, DiskCut, DiskRot, DiskUnlink, Wipe];
    let loses =
        broker_faults(end.scenario).any(|it| it.lasts.is_none() || kinds.contains(&it.kind));
    (!loses).then(|| {
        format!(
            "no fault destroys stored records; add a [[fault]] with kind = {:?}",
            mildest.name()
        )
    })
}

fn last_copy_is_kept(end: &EndOfRun<'_>, topic: &Topic) -> Option<String> {
    let sources = too_few_sources(end.scenario, topic);
    if !has_fault_budget(end.scenario, end.view.world.seed()) {
        return sources;
    }
    let budget = "the fault budget makes this loss impossible, because it protects the last \
                  in-sync replica; set fault-budget.on=false";
    Some(sources.map_or_else(|| budget.into(), |sources| format!("{budget}; also, {sources}")))
}

fn too_few_outages(end: &EndOfRun<'_>, topic: &Topic) -> Option<String> {
    let allowed = end.scenario.fault_budget.brokers;
    let replicas = topic.replication_factor;
    let sources = too_few_sources(end.scenario, topic);
    let is_one_behind = broker_faults(end.scenario).any(|it| hits_recovery(end.scenario, it));
    if !has_fault_budget(end.scenario, end.view.world.seed())
        || allowed + u32::from(is_one_behind) >= replicas
    {
        return sources;
    }
    let budget = format!(
        "this loss needs all {replicas} replicas down or out of sync, but the fault budget lets \
         only {} fail at a time; set fault-budget.brokers={replicas}",
        counted(allowed.into(), "broker")
    );
    Some(sources.map_or_else(|| budget.clone(), |sources| format!("{budget}; also, {sources}")))
}

/// Returns whether an aimed fault of a source can begin while its previous target catches up.
fn hits_recovery(scenario: &Scenario, fault: &FaultSource) -> bool {
    fault.count != 1 && fault.lasts.is_some() && fault.every.low() < longest_delay(scenario)
}

/// Describes a scenario whose faults do not overlap enough to affect all replicas of a topic.
fn too_few_sources(scenario: &Scenario, topic: &Topic) -> Option<String> {
    let replicas = u64::from(topic.replication_factor);
    let affected = broker_faults(scenario).map(|fault| match (fault.lasts, fault.kind) {
        (None, _) if fault.count > 0 => fault.count,
        (None, _) | (_, FaultKind::Split | FaultKind::Strand) => replicas,
        _ => 1 + u64::from(hits_recovery(scenario, fault)),
    });
    (affected.sum::<u64>() < replicas).then(|| {
        format!(
            "the faults must overlap on all {replicas} replicas, so use {replicas} [[fault]] \
             tables without `count`"
        )
    })
}

/// Returns the setting that disables idempotence, if a producer retries without it.
fn unchecked_retries(producer: &ProducerConfig) -> Option<&'static str> {
    let retries = producer.retries > 0 && producer.acks != AcksSetting::None;
    (retries && !producer.is_idempotent()).then(|| without_idempotence(producer))
}

fn duplicates(scenario: &Scenario, topic: &Topic) -> Option<Weakness> {
    let producer = producer_of(scenario, topic);
    let restarts = producer.is_idempotent()
        && producer.sequence_restart == SequenceRestart::All
        && (topic.partitions > 1 || scenario.topics.len() > 1);
    let setting =
        unchecked_retries(producer).or(restarts.then_some("producer.sequence.restart=all"));
    if let Some(setting) = setting {
        return Some(Weakness::new(setting, "a retry can write a record twice"));
    }
    let mut writers = scenario.apps.iter().filter(|app| app.output.contains(&topic.name));
    writers.any(|app| app.config.delivery == Delivery::AtLeastOnce).then(|| {
        let effect = "an application that processes a record again can write its output twice";
        Weakness::new("delivery=at-least-once", effect)
    })
}

fn reordering(producer: &ProducerConfig) -> Option<Weakness> {
    let in_flight = producer.max_in_flight;
    let setting = unchecked_retries(producer)?;
    let settings = format!("{setting} and max.in.flight.requests.per.connection={in_flight}");
    (in_flight > 1).then(|| Weakness::new(settings, "a later send can overtake a retry"))
}

const SKIPS: &str = "a crash can skip records that are committed but not processed";
const REPROCESSES: &str = "a crash before a commit makes the group process records again";
const CONCURRENT: &str = "records with the same key are processed concurrently";

/// Returns the first weakness of the consumers and applications that a claim applies to.
fn of_readers(scenario: &Scenario, claim: &Claim) -> Option<Weakness> {
    let covers = |group: &str| applies(scenario, claim, &Scope::Group(group.into()));
    let group = scenario.group.as_ref();
    if scenario.workload.consumers > 0 && covers(group.map_or("", |it| &it.id)) {
        let weakness = group.and_then(|it| of_group(scenario, it, claim.kind));
        let weakness = weakness.or_else(|| of_consumer(scenario, &scenario.consumer, claim.kind));
        if weakness.is_some() {
            return weakness;
        }
    }
    scenario.apps.iter().filter(|app| covers(&app.group)).find_map(|app| {
        match (claim.kind, app.config.delivery) {
            (ClaimKind::Skipped, Delivery::AtMostOnce) => {
                Some(Weakness::new("delivery=at-most-once", SKIPS))
            }
            (ClaimKind::Reprocessed, Delivery::AtLeastOnce) => {
                Some(Weakness::new("delivery=at-least-once", REPROCESSES))
            }
            (ClaimKind::Misordered, _) if !app.config.ordered && app.config.workers > 1 => {
                Some(Weakness::new("ordered=false", CONCURRENT))
            }
            (kind, _) => of_consumer(scenario, &app.consumer, kind),
        }
    })
}

fn of_group(scenario: &Scenario, group: &GroupWork, kind: ClaimKind) -> Option<Weakness> {
    Some(match (kind, group.delivery, group.workers) {
        (ClaimKind::Reprocessed, MemberDelivery::AtLeastOnce, _) => {
            Weakness::new("group.delivery=at-least-once", REPROCESSES)
        }
        (ClaimKind::Skipped, MemberDelivery::AtMostOnce, _) => {
            Weakness::new("group.delivery=at-most-once", SKIPS)
        }
        (ClaimKind::Skipped, _, Some(workers)) if workers.position != CommitPosition::Done => {
            Weakness::new(format!("group.position={}", workers.position.name()), SKIPS)
        }
        (ClaimKind::Skipped, ..) if !group.commits_what_is_done(&scenario.consumer) => {
            Weakness::new("enable.auto.commit=true and commits in the background", SKIPS)
        }
        (ClaimKind::Misordered, _, Some(workers)) if workers.count > 1 => {
            Weakness::new(format!("group.workers={}", workers.count), CONCURRENT)
        }
        _ => return None,
    })
}

fn of_consumer(scenario: &Scenario, config: &ConsumerConfig, kind: ClaimKind) -> Option<Weakness> {
    let has_transactions =
        scenario.transactions.is_some() || scenario.apps.iter().any(|app| app.is_exactly_once());
    match (kind, config.auto_offset_reset, config.isolation_level) {
        (ClaimKind::Skipped, OffsetReset::Latest, _) => {
            let effect = "a consumer without a valid offset skips the existing records";
            Some(Weakness::new("auto.offset.reset=latest", effect))
        }
        (ClaimKind::Aborted, _, IsolationLevel::ReadUncommitted) if has_transactions => {
            let effect = "consumers receive the records of aborted transactions";
            Some(Weakness::new("isolation.level=read_uncommitted", effect))
        }
        _ => None,
    }
}
