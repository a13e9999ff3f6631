//! D4: a replica has the role that the metadata gives it. A leader goes by its followers' fetches,
//! and a follower by its leader's answers.

use std::collections::BTreeMap;

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::event::{Event, IsrView};
use seedlog::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId};
use seedlog::machine::Effect;
use seedlog::message::fetch::{FetchRequest, FetchResponse};
use seedlog::message::partition::AlterPartition;
use seedlog::message::{Api, Request, Response};
use seedlog::replica::Replica;
use seedlog::time::{Duration, Instant};

use super::answers::{min_isr, replica};
use super::court::{Court, Step};
use super::requests::Requests;

/// The partitions that a broker leads, or has led last.
#[derive(Clone, Default)]
pub struct Leaderships(BTreeMap<PartitionId, Leadership>);

#[derive(Clone, Default)]
struct Leadership {
    epoch: LeaderEpoch,
    since: Instant,
    high_watermark: Offset,
    /// Who may be in the ISR.
    maximal: Vec<NodeId>,
    followers: BTreeMap<NodeId, Follower>,
    /// The partition epoch of a proposal that the controller may have accepted.
    proposed: Option<PartitionEpoch>,
    proposals: u64,
}

/// A follower's fetches in this leader epoch.
#[derive(Clone, Copy)]
struct Follower {
    end: Offset,
    incarnation: BrokerEpoch,
    /// When the last one came, and where the leader's log ended then.
    last: (Instant, Offset),
    caught_up: Instant,
    /// Whether it was ever behind for longer than it may.
    has_lagged: bool,
}

impl Leaderships {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        broker: &Broker,
        requests: &Requests,
        court: &mut Court<'_>,
    ) {
        for note in step.notes() {
            if let Event::LeaderStarted { partition, .. } = note
                && let Some(own) = broker.replica(*partition)
                && let Some(isr) = own.isr_view()
            {
                let (epoch, since, high_watermark) =
                    (own.leader_epoch(), step.now.mono, own.high_watermark());
                let new = Leadership {
                    epoch,
                    since,
                    high_watermark,
                    maximal: isr.maximal.to_vec(),
                    ..Leadership::default()
                };
                self.0.insert(*partition, new);
            }
        }
        for request in &step.begun {
            if let Request::Fetch(fetch) = &**request {
                self.fetched(fetch, step.answer_to(request), step, broker, court);
            }
        }
        step.notes().for_each(|note| self.noted(note, step, broker, court));
        for request in step.sent() {
            if let Request::AlterPartition(request) = request {
                request.partitions.iter().for_each(|it| self.proposes(it, step, broker, court));
            } else if let Request::BrokerHeartbeat(beat) = request {
                let is_true = beat.metadata_offset
                    < broker.raft().high_watermark().max(Offset::ZERO)
                    && (beat.want_shutdown == broker.is_shutting_down()
                        || !broker.setup().broker.controlled_shutdown
                        || !broker.image().is_active(beat.node));
                rule!(court, JustReplica, is_true, "tells the controller what is not so: {beat:?}");
            }
        }
        match step.heard() {
            Some((Request::Fetch(asked), Response::Fetch(told))) => {
                follows(asked, told, step, broker, court)
            }
            Some((_, Response::AlterPartition(told))) => {
                for told in
                    told.partitions.iter().filter(|it| it.error == ErrorCode::IneligibleReplica)
                {
                    self.0.entry(told.partition).or_default().proposed = None;
                }
            }
            Some(_) | None => {}
        }
        if step.is_audit && !broker.is_shutting_down() {
            roles(broker, court);
            self.0.retain(|id, _| broker.replica(*id).is_some_and(Replica::leads));
            for (id, leadership) in &mut self.0 {
                leadership.audit(
                    broker.replica(*id).expect("it leads"),
                    step,
                    (broker, requests),
                    court,
                );
            }
        }
    }

    fn of<'a>(
        &mut self,
        id: PartitionId,
        broker: &'a Broker,
    ) -> Option<(&mut Leadership, &'a Replica)> {
        let own = broker.replica(id).filter(|own| own.leads())?;
        Some((self.0.get_mut(&id).filter(|it| it.epoch == own.leader_epoch())?, own))
    }

    fn fetched(
        &mut self,
        fetch: &FetchRequest,
        told: Option<&Response>,
        step: &Step<'_>,
        broker: &Broker,
        court: &mut Court<'_>,
    ) {
        let Some((node, incarnation)) = fetch.replica else { return };
        let (now, lag) = (step.now.mono, step.scenario.broker.replica_lag_time_max);
        let registered = broker.image().brokers.get(&node).map(|it| it.epoch);
        for (index, ask) in fetch.partitions.iter().enumerate() {
            let Some(topic) = broker.image().resolve(&ask.topic) else { continue };
            let id = PartitionId { topic, partition: ask.partition };
            let Some((leadership, own)) = self.of(id, broker) else { continue };
            let told = if let Some(Response::Fetch(told)) = told {
                told.partitions.get(index)
            } else {
                None
            };
            if told.is_some_and(|told| !told.error.is_ok() || told.diverging.is_some()) {
                continue;
            }
            // KIP-903.
            rule!(
                court,
                JustReplica,
                Some(incarnation) >= registered,
                "counts a fetch of {id} by an earlier life of b{node}"
            );
            let (end, own_end) = (ask.fetch_offset, own.log().end_offset());
            let old = leadership.followers.get(&node);
            let before = old.map_or(leadership.since, |old| old.caught_up);
            let caught_up = match old {
                _ if end >= own_end => now,
                Some(old) if end >= old.last.1 => before.max(old.last.0),
                Some(_) | None => before,
            };
            // One that joins without having caught up has no time to do so.
            let is_in = leadership.maximal.contains(&node);
            let has_lagged = now.since(before) > lag || old.map_or(!is_in, |old| old.has_lagged);
            leadership.followers.insert(
                node,
                Follower { end, incarnation, last: (now, own_end), caught_up, has_lagged },
            );
        }
    }

    fn noted(&mut self, note: &Event, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
        let me = broker.setup().server.node;
        if let Event::Isr { partition, view } = note
            && let Some((leadership, own)) = self.of(*partition, broker)
            && view.leader_epoch == leadership.epoch
        {
            leadership.changes_isr(view, own, broker, court);
        } else if let Event::HighWatermark { partition, offset, leads: true, .. } = note
            && let Some((leadership, own)) = self.of(*partition, broker)
            && *offset > std::mem::replace(&mut leadership.high_watermark, *offset)
            && step.begun.len() <= 1
        {
            let has = |node: &NodeId| {
                *node == me || leadership.followers.get(node).is_some_and(|it| it.end >= *offset)
            };
            let may = own.isr_view().is_some_and(|isr| {
                isr.committed.len() >= min_isr(own) && isr.maximal.iter().all(has)
            });
            rule!(
                court,
                JustReplica,
                may,
                "commits {partition} up to offset {offset}, which no whole ISR has fetched in this leader epoch"
            );
        }
    }

    fn proposes(
        &mut self,
        proposal: &AlterPartition,
        step: &Step<'_>,
        broker: &Broker,
        court: &mut Court<'_>,
    ) {
        let Some((leadership, own)) = self.of(proposal.partition, broker) else { return };
        let Some(isr) = own.isr_view().filter(|it| it.partition_epoch == proposal.partition_epoch)
        else {
            return;
        };
        leadership.proposed = Some(proposal.partition_epoch);
        leadership.proposals += 1;
        for node in
            isr.committed.iter().filter(|node| proposal.new_isr.iter().all(|(it, _)| it != *node))
        {
            let has_lagged = leadership.followers.get(node).is_some_and(|it| it.has_lagged);
            let may = has_lagged || leadership.lags(*node, step);
            rule!(
                court,
                JustReplica,
                may,
                "puts b{node} out of the ISR of {}, though it keeps up",
                own.id()
            );
        }
    }
}

impl Leadership {
    fn lags(&self, node: NodeId, step: &Step<'_>) -> bool {
        let caught_up = self.followers.get(&node).map_or(self.since, |it| it.caught_up);
        step.now.mono.since(caught_up) > step.scenario.broker.replica_lag_time_max
    }

    fn changes_isr(
        &mut self,
        view: &IsrView,
        own: &Replica,
        broker: &Broker,
        court: &mut Court<'_>,
    ) {
        let is_new =
            |node: &&NodeId| !self.maximal.contains(node) && !view.committed.contains(node);
        for node in view.maximal.iter().filter(is_new) {
            // KAFKA-7128, KIP-841, KIP-903.
            let needed = own.epoch_start().max(Some(self.high_watermark));
            let registered = broker.image().brokers.get(node).filter(|it| it.is_active());
            let both = self.followers.get(node).zip(registered);
            let may = both.is_some_and(|(it, registered)| {
                Some(it.end) >= needed && it.incarnation == registered.epoch
            });
            rule!(
                court,
                JustReplica,
                may,
                "takes b{node} into the ISR of {}, which is behind, fenced or in another life",
                own.id()
            );
        }
        self.maximal = view.maximal.to_vec();
    }

    fn audit(
        &mut self,
        own: &Replica,
        step: &Step<'_>,
        (broker, requests): (&Broker, &Requests),
        court: &mut Court<'_>,
    ) {
        let (id, me, config) = (own.id(), own.leader(), &step.scenario.broker);
        let Some(isr) = own.isr_view() else { return };
        self.followers.retain(|node, _| own.replicas().contains(node));
        let end = own.log().end_offset();
        let end_of = |node: &NodeId| {
            if *node == me { Some(end) } else { self.followers.get(node).map(|it| it.end) }
        };
        let commits = isr.committed.len() >= min_isr(own) && !config.replica_commit_awaits_metadata;
        if commits && isr.maximal.iter().map(end_of).min().flatten() > Some(own.high_watermark()) {
            // It may wait for a follower that is about to join.
            let may = court
                .may_owe(("commit", id, own.high_watermark()), 2 * config.replica_lag_time_max);
            rule!(court, JustReplica, may, "does not commit what the whole ISR of {id} has");
        }
        let can_ask = broker.raft().leader().is_some() && !requests.awaits(Api::AlterPartition);
        let is_late = |node: &&NodeId| end_of(node) != Some(end) && self.lags(**node, step);
        if let Some(node) = isr
            .committed
            .iter()
            .find(is_late)
            .filter(|_| can_ask && self.proposed != Some(isr.partition_epoch))
        {
            let debt = (
                "shrink",
                id,
                node,
                self.followers.get(node).map(|it| it.caught_up),
                isr.partition_epoch,
                self.proposals,
                requests.dials,
            );
            let may = court.may_owe(debt, config.replica_lag_time_max);
            rule!(
                court,
                JustReplica,
                may,
                "keeps b{node} in the ISR of {id}, though it has fallen behind"
            );
        }
    }
}

/// A follower takes the answers of its present leader, and no others.
fn follows(
    asked: &FetchRequest,
    told: &FetchResponse,
    step: &Step<'_>,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    for (ask, told) in asked.partitions.iter().zip(&told.partitions) {
        let Some(own) = replica(broker, &ask.topic, ask.partition) else { continue };
        let (id, log) = (own.id(), own.log());
        if ask.current_leader_epoch != own.leader_epoch() {
            let changes = |it: &Effect| {
                matches!(it, Effect::Append { log: to, .. } | Effect::Truncate { log: to, .. }
                    if *to == log.id())
            };
            rule!(
                court,
                JustReplica,
                !step.effects.iter().any(changes),
                "changes {id} as the leader of an earlier epoch says"
            );
        } else if told.error.is_ok()
            && told.diverging.is_none()
            && log.end_offset() >= ask.fetch_offset
            && asked.replica.is_some_and(|(_, epoch)| epoch == broker.epoch())
        {
            let mark = told.high_watermark.min(log.end_offset()).max(log.start_offset());
            let has = own.high_watermark() == mark
                && log.start_offset() >= told.log_start_offset.min(mark);
            rule!(
                court,
                JustReplica,
                has,
                "does not take over its leader's high watermark and log start of {id}"
            );
        }
    }
}

fn roles(broker: &Broker, court: &mut Court<'_>) {
    let (me, image) = (broker.setup().server.node, broker.image());
    if image.brokers.get(&me).is_none_or(|it| it.epoch != broker.epoch()) {
        return;
    }
    let assigned = || image.partitions().filter(|(_, state)| state.replicas.contains(&me));
    let hosts = assigned().map(|(id, _)| id).eq(broker.replicas().map(|(id, _)| id));
    rule!(court, JustReplica, hosts, "hosts other partitions than its metadata says");
    for ((id, state), (_, own)) in assigned().zip(broker.replicas()) {
        let leader = if own.leads() { me } else { own.follows().unwrap_or(NodeId::NONE) };
        let is_ahead = own.partition_epoch() > state.partition_epoch;
        let agrees = (leader, own.leader_epoch()) == (state.leader, state.leader_epoch)
            && Some(&own.log().config().topic) == image.topic_config(id.topic)
            && (is_ahead
                || (*own.replicas() == state.replicas
                    && own.isr_view().is_none_or(|isr| isr.committed == state.isr)));
        let may = agrees || court.may_owe(("role", id), Duration::ZERO);
        rule!(
            court,
            JustReplica,
            may,
            "has another leader, ISR or setting of {id} than its metadata"
        );
    }
}
