//! Conformance check D4: a replica has the role that the metadata assigns. A leader acts on its
//! followers' fetches, and a follower on its leader's responses.

mod follower;
mod isr;
mod leader;
#[cfg(test)]
mod model_test;
mod probe;

use std::collections::BTreeMap;
use std::ptr;
use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::defect::Defects;
use seedlog::event::Event;
use seedlog::ids::{NodeId, Offset, PartitionId};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::fetch::FetchRequest;
use seedlog::message::{Api, Request, Response};
use seedlog::replica::{Context, Replica};
use seedlog::time::{Duration, Now};

use self::follower::Backoffs;
use self::leader::Leadership;
use super::context::{CheckContext, Step};
use super::requests::Requests;
use super::responses::replica_of;

pub use self::follower::matches_fetch;

/// The roles of a broker's replicas.
#[derive(Clone, Default)]
pub struct Leaderships {
    led: BTreeMap<PartitionId, Leadership>,
    /// The partitions whose high watermark may advance in this step, each with the follower that
    /// fetched, if any.
    moved: Vec<(PartitionId, Option<NodeId>)>,
    backoffs: Backoffs,
}

impl Leaderships {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        broker: &Broker,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        if step.applies_metadata() {
            self.take_roles(step, broker);
        }
        if let Some((Request::AlterPartition(request), _)) = step.received() {
            for sent in &request.partitions {
                if let Some((leadership, replica)) = self.of(sent.partition, broker) {
                    leadership.on_response(sent, replica, step);
                }
            }
        }
        for request in &step.begun {
            if let Request::Fetch(fetch) = &**request {
                self.fetched(fetch, immediate_response(step, request), step, broker, cx);
            }
        }
        step.effects.iter().for_each(|effect| self.effect(effect, step, broker, cx));
        self.backoffs.step(step, broker, cx);
        if !broker.is_shutting_down() {
            self.check_immediate_actions(step, broker, cx);
        }
        self.moved.clear();
        if step.is_audit && !broker.is_shutting_down() && is_registered(broker) {
            roles(broker, cx);
            for (id, leadership) in &self.led {
                let Some(replica) = broker.replica(*id) else { continue };
                leadership.audit(replica, step, broker, cx);
                leadership.audit_retries(replica, broker, requests, cx);
            }
        }
    }

    fn take_roles(&mut self, step: &Step<'_>, broker: &Broker) {
        self.led.retain(|id, leadership| {
            let Some(replica) = broker.replica(*id) else { return false };
            leadership.followers.retain(|node, _| replica.replicas().contains(node));
            replica.leads() && replica.leader_epoch() == leadership.epoch
        });
        for note in step.notes() {
            if let Event::LeaderStarted { partition, .. } = note
                && let Some(replica) = broker.replica(*partition)
                && let Some(isr) = replica.isr_view()
            {
                self.led.insert(*partition, Leadership::begin(replica, &isr, step.now.mono));
            }
        }
    }

    fn of<'a>(
        &mut self,
        id: PartitionId,
        broker: &'a Broker,
    ) -> Option<(&mut Leadership, &'a Replica)> {
        Some((self.led.get_mut(&id)?, broker.replica(id)?))
    }

    fn fetched(
        &mut self,
        fetch: &FetchRequest,
        reply: Option<&Response>,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let Some((node, incarnation)) = fetch.replica else { return };
        let reply =
            if let Some(Response::Fetch(reply)) = reply { &reply.partitions[..] } else { &[] };
        let registered = broker.image().brokers.get(&node).map(|it| it.epoch);
        for (index, part) in fetch.partitions.iter().enumerate() {
            let Some(topic) = broker.image().resolve(&part.topic) else { continue };
            let id = PartitionId { topic, partition: part.partition };
            let Some((leadership, replica)) = self.of(id, broker) else { continue };
            if reply.get(index).is_some_and(|it| !it.error.is_ok() || it.diverging.is_some()) {
                continue;
            }
            // KIP-903. A broker that is about to stop neither serves nor counts fetches.
            let is_allowed = Some(incarnation) >= registered || broker.is_shutting_down();
            rule!(
                cx,
                JustReplica,
                is_allowed,
                "counted a fetch of {id} from a stale broker epoch of b{node}"
            );
            leadership.fetched(node, incarnation, part.fetch_offset, replica, step);
            self.moved.push((id, Some(node)));
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other effects do not change a leadership"
    )]
    fn effect(
        &mut self,
        effect: &Effect,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        match effect {
            Effect::Append { log, .. } if let Some(replica) = replica_of(broker, *log) => {
                if let Some(leadership) = self.led.get_mut(&replica.id()) {
                    leadership.appended(replica, step.now.mono);
                    self.moved.push((replica.id(), None));
                }
            }
            Effect::Note(Event::Isr { partition, view }) => {
                if let Some((leadership, replica)) = self.of(*partition, broker) {
                    leadership.noted(view, replica, step, broker, cx);
                    self.moved.push((*partition, None));
                }
            }
            Effect::Note(Event::HighWatermark { partition, offset, leads: true, .. }) => {
                if let Some((leadership, replica)) = self.of(*partition, broker) {
                    leadership.commits(*offset, replica, step, broker, cx);
                }
            }
            Effect::Send { request, .. } if let Request::AlterPartition(request) = &**request => {
                for sent in &request.partitions {
                    if let Some((leadership, replica)) = self.of(sent.partition, broker) {
                        leadership.sends(sent, replica, step, cx);
                        let mismatch = probe::respond(sent, replica, broker, step.now).err();
                        let id = replica.id();
                        let holds = mismatch.is_none();
                        let message = mismatch.unwrap_or_default();
                        rule!(
                            cx,
                            JustReplica,
                            holds,
                            "failed a probe: its clone of {id} {message}"
                        );
                    }
                }
            }
            Effect::Send { request, .. }
                if let Request::BrokerHeartbeat(heartbeat) = &**request =>
            {
                // A broker that was shut down before it registered requests no controlled shutdown.
                // Its image may still show its previous incarnation as active.
                let known = broker.image().brokers.get(&heartbeat.node);
                let is_active = known.is_some_and(|it| it.epoch == heartbeat.epoch)
                    && broker.image().is_active(heartbeat.node);
                let is_valid = heartbeat.metadata_offset
                    < broker.raft().high_watermark().max(Offset::ZERO)
                    && (heartbeat.want_shutdown == broker.is_shutting_down()
                        || !broker.setup().broker.controlled_shutdown
                        || !is_active);
                rule!(
                    cx,
                    JustReplica,
                    is_valid,
                    "sent the controller a heartbeat that contradicts its state: {heartbeat:?}"
                );
            }
            _ => {}
        }
    }

    /// Checks the actions that a leader must take in the same step that makes them possible.
    fn check_immediate_actions(&self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        for (id, fetcher) in &self.moved {
            let Some((leadership, replica)) = self.led.get(id).zip(broker.replica(*id)) else {
                continue;
            };
            leadership.has_committed(replica, step, broker, cx);
            if let Some(node) = fetcher {
                leadership.has_expanded(*node, replica, broker, cx);
            }
        }
        if *step.input == Input::Wake
            && let Some((id, node)) =
                self.led.iter().find_map(|(id, it)| Some((id, it.lagging_member(step)?)))
        {
            rule!(
                cx,
                JustReplica,
                false,
                "kept b{node} in the ISR of {id}, but b{node} is lagging"
            );
        }
    }
}

/// Returns the response to a fetch, or `None` if the fetch waited. A waiting fetch has been
/// counted, but may still be rejected in the same step: if it completes a DeleteRecords, the next
/// queued one may move the log start past the fetch offset.
fn immediate_response<'a>(step: &Step<'a>, fetch: &Arc<Request>) -> Option<&'a Response> {
    let reply = step.response_to(fetch)?;
    let mut later = step.begun.iter().skip_while(|it| !Arc::ptr_eq(it, fetch));
    let is_response =
        |it: &Effect| matches!(it, Effect::Respond { response, .. } if ptr::eq(&**response, reply));
    let mut before = step.effects.iter().take_while(|it| !is_response(it));
    let has_waited = later.any(|it| it.api() == Api::DeleteRecords)
        && before.any(|it| matches!(it, Effect::Save { file: FileKey::LogStart(_), .. }));
    (!has_waited).then_some(reply)
}

/// Returns whether the broker's metadata contains this incarnation's registration. Until then, the
/// broker does not act on the metadata.
pub(super) fn is_registered(broker: &Broker) -> bool {
    let registered = broker.image().brokers.get(&broker.setup().server.node);
    registered.is_some_and(|it| it.epoch == broker.epoch())
}

/// Builds the context that a broker passes to a replica, for use with a clone of that replica.
pub(super) fn context(broker: &Broker, now: Now) -> Context<'_> {
    Context {
        now,
        node: broker.setup().server.node,
        broker_epoch: broker.epoch(),
        config: &broker.setup().broker,
        defects: Defects::NONE,
        image: broker.image(),
    }
}

fn roles(broker: &Broker, cx: &mut CheckContext<'_>) {
    let me = broker.setup().server.node;
    let image = broker.image();
    let assigned = || image.partitions().filter(|(_, state)| state.replicas.contains(&me));
    let hosts = assigned().map(|(id, _)| id).eq(broker.replicas().map(|(id, _)| id));
    rule!(cx, JustReplica, hosts, "hosts a set of partitions that differs from its metadata");
    for ((id, state), (_, replica)) in assigned().zip(broker.replicas()) {
        let leader = if replica.leads() { me } else { replica.follows().unwrap_or(NodeId::NONE) };
        let is_ahead = replica.partition_epoch() > state.partition_epoch;
        let is_match = (leader, replica.leader_epoch()) == (state.leader, state.leader_epoch)
            && Some(&replica.log().config().topic) == image.topic_config(id.topic)
            && (is_ahead
                || (*replica.replicas() == state.replicas
                    && replica.isr_view().is_none_or(|isr| isr.committed == state.isr)));
        let is_allowed = is_match || cx.may_be_pending(("role", id), Duration::ZERO);
        rule!(
            cx,
            JustReplica,
            is_allowed,
            "has a leader, ISR or config for {id} that differs from its metadata"
        );
    }
}
