//! D8: whatever the active controller changes has a cause, and it changes what has one.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::controller::Controller;
use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, NodeId, PartitionId, QuorumEpoch};
use seedlog::machine::Input;
use seedlog::message::admin::{ElectLeadersRequest, Election};
use seedlog::message::partition::AlterPartition;
use seedlog::message::{Api, Request, Response};
use seedlog::metadata::{BrokerImage, Image, PartitionImage};
use seedlog::time::{Duration, Instant};

use super::calm::error_of;
use super::court::{Court, Step};
use super::operators;
use super::requests::Requests;
use crate::check::words;

/// What a controller has decided and heard since it became active.
#[derive(Clone, Default)]
pub struct Decisions {
    /// The metadata with all that it has decided, committed or not.
    image: Option<(QuorumEpoch, Arc<Image>)>,
    since: Instant,
    /// The last heartbeat or registration of each broker.
    heard: BTreeMap<NodeId, Instant>,
    /// Requests whose answers are still to come, and whether each has to be accepted.
    verdicts: Vec<(Arc<Request>, bool)>,
}

/// What one step has decided.
struct Change<'a> {
    step: &'a Step<'a>,
    request: Option<&'a Request>,
    old: &'a Image,
    new: &'a Image,
}

impl Decisions {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        controller: &Controller,
        requests: &Requests,
        court: &mut Court<'_>,
    ) {
        let epoch = controller.raft().epoch();
        let old = self.image.take().filter(|(of, _)| *of == epoch);
        let Some(new) = controller.speculative() else {
            for (_, request) in requests.waiting().filter(|_| step.is_audit) {
                let may = matches!(request.api(), Api::Vote | Api::QuorumFetch);
                rule!(
                    court,
                    AnsweredInTime,
                    may,
                    "is not the active controller, and lets {} wait",
                    request.api().name()
                );
            }
            return;
        };
        match (old, &step.begun[..]) {
            (None, _) => *self = Decisions { since: step.now.mono, ..Decisions::default() },
            (Some((_, old)), [] | [_]) if step.begun.is_empty() || *step.input != Input::Wake => {
                let request = step.begun.first();
                self.decides(
                    &Change { step, request: request.map(|it| &**it), old: &old, new },
                    court,
                );
                let verdict = request.and_then(|it| {
                    Some((Arc::clone(it), operators::judge(it, &old, new, step, court)?))
                });
                self.verdicts.extend(verdict);
            }
            // What lay between two requests, or a timer and a request, cannot be seen.
            (Some(_), _) => {}
        }
        self.image = Some((epoch, Arc::clone(new)));
        self.heard
            .extend(step.begun.iter().filter_map(|it| Some((renews(it, new)?, step.now.mono))));
        self.answers(step, requests, court);
        for (node, _) in new.brokers.iter().filter(|(_, it)| step.is_audit && !it.fenced) {
            let session = step.scenario.controller.broker_session_timeout;
            let may = court.may_owe(("fence", node, epoch, self.heard.get(node)), session * 5 / 4);
            rule!(court, JustController, may, "does not fence b{node}, whose session has ended");
        }
    }

    fn answers(&mut self, step: &Step<'_>, requests: &Requests, court: &mut Court<'_>) {
        for answer in &step.answers {
            if let (Request::AlterPartition(asked), Response::AlterPartition(told)) =
                (&*answer.request, answer.response)
            {
                let is_true =
                    told.partitions.iter().all(|it| !it.error.is_ok() || it.leader == asked.node);
                rule!(
                    court,
                    JustController,
                    is_true,
                    "confirms an ISR to b{}, which does not lead",
                    asked.node
                );
            }
            let known = self.verdicts.iter().position(|(it, _)| Arc::ptr_eq(it, &answer.request));
            let Some((request, is_valid)) = known.map(|at| self.verdicts.remove(at)) else {
                continue;
            };
            let error = error_of(answer.response);
            let is_open =
                matches!(error, Some(ErrorCode::NotController | ErrorCode::RequestTimedOut));
            rule!(
                court,
                JustController,
                is_open || error.is_none() == is_valid,
                "answers with error {error:?} to {request:?}"
            );
        }
        self.verdicts
            .retain(|(request, _)| requests.waiting().any(|(_, it)| Arc::ptr_eq(it, request)));
    }

    fn decides(&self, change: &Change<'_>, court: &mut Court<'_>) {
        let Change { step, request, old, new } = *change;
        if let Some(Request::AlterPartition(request)) = request {
            for wanted in
                request.partitions.iter().filter(|it| change.proposal(it.partition) == Some(it))
            {
                let Some(state) = new.partition(wanted.partition) else { continue };
                let isr = wanted
                    .new_isr
                    .iter()
                    .map(|(node, _)| node)
                    .filter(|node| state.replicas.contains(node));
                let is_taken = isr.eq(&*state.isr) && state.recovery == wanted.recovery;
                rule!(
                    court,
                    JustController,
                    is_taken,
                    "refuses a valid ISR for {}",
                    wanted.partition
                );
            }
        }
        if std::ptr::eq(old, new) {
            return;
        }
        for (node, is) in &new.brokers {
            let Some(was) = old.brokers.get(node).filter(|was| *was != is) else { continue };
            let heard = self.heard.get(node).copied().or((!was.fenced).then_some(self.since));
            let silence = heard.map_or(Duration::MAX, |at| step.now.mono.since(at));
            let has_ended = silence >= step.scenario.controller.broker_session_timeout;
            let may = change.may_change_broker(*node, was, is, has_ended);
            rule!(court, JustController, may, "has no cause to fence, unfence or replace b{node}");
        }
        for (id, is) in new.partitions() {
            let was = old.partition(id).unwrap_or(is);
            let is_touched =
                !Arc::ptr_eq(was, is) || old.brokers != new.brokers || !is.elr.is_empty();
            // What lay between two changes cannot be seen, as when two brokers are fenced together.
            if is_touched && is.partition_epoch.0 - was.partition_epoch.0 <= 1 {
                let broken = change.leader(id, was, is).or_else(|| change.members(id, was, is));
                rule!(
                    court,
                    JustController,
                    broken.is_none(),
                    "{}: {id} had {}, and has {}",
                    broken.unwrap_or_default(),
                    told(was),
                    told(is)
                );
            }
        }
    }
}

/// The broker whose session a request renews.
fn renews(request: &Request, image: &Image) -> Option<NodeId> {
    if let Request::BrokerHeartbeat(beat) = request {
        (image.brokers.get(&beat.node)?.epoch == beat.epoch).then_some(beat.node)
    } else if let Request::BrokerRegistration(new) = request {
        (image.brokers.get(&new.node)?.incarnation == new.incarnation).then_some(new.node)
    } else {
        None
    }
}

fn told(state: &PartitionImage) -> String {
    let [leader, isr, elr] = [&[state.leader], &*state.isr, &*state.elr].map(words::servers);
    format!("leader {leader} (ISR: {isr}; ELR: {elr})")
}

fn first_broken<const N: usize>(rules: [(bool, &'static str); N]) -> Option<&'static str> {
    rules.into_iter().find(|(holds, _)| !holds).map(|(_, words)| words)
}

impl Change<'_> {
    /// KIP-631.
    fn may_change_broker(
        &self,
        node: NodeId,
        was: &BrokerImage,
        is: &BrokerImage,
        has_ended: bool,
    ) -> bool {
        match self.request {
            Some(Request::BrokerHeartbeat(beat))
                if (beat.node, beat.epoch) == (node, was.epoch) =>
            {
                let wants_to_serve = !beat.want_fence && !beat.want_shutdown;
                is.is_active() == wants_to_serve
                    && (is.fenced || beat.metadata_offset.0 >= is.epoch.0)
            }
            Some(_) | None => has_ended && is.fenced,
        }
    }

    /// What the leader has asked for, if that is to be accepted (KIP-497, KIP-841, KIP-903).
    fn proposal(&self, id: PartitionId) -> Option<&AlterPartition> {
        let Some(Request::AlterPartition(request)) = self.request else { return None };
        let (was, brokers) = (self.old.partition(id)?, &self.old.brokers);
        let is_fit = |(node, epoch): &(NodeId, BrokerEpoch)| {
            was.replicas.contains(node)
                && brokers.get(node).is_some_and(|it| {
                    it.is_active() && [it.epoch, BrokerEpoch::NONE].contains(epoch)
                })
        };
        let is_leader =
            was.leader == request.node && brokers.get(&request.node)?.epoch == request.broker_epoch;
        let is_current = |it: &&AlterPartition| {
            (it.partition, it.leader_epoch, it.partition_epoch)
                == (id, was.leader_epoch, was.partition_epoch)
        };
        request
            .partitions
            .iter()
            .find(is_current)
            .filter(|it| is_leader && it.new_isr.iter().all(is_fit))
    }

    /// KIP-966: it has come back without proof that its log is whole.
    fn is_unclean(&self, node: NodeId) -> bool {
        let Some(Request::BrokerRegistration(request)) = self.request else { return false };
        let (Some(was), Some(is)) = (self.old.brokers.get(&node), self.new.brokers.get(&node))
        else {
            return false;
        };
        was.epoch != is.epoch
            && (request.previous_epoch, request.directory) != (was.epoch, was.directory)
    }

    fn leader(
        &self,
        id: PartitionId,
        was: &PartitionImage,
        is: &PartitionImage,
    ) -> Option<&'static str> {
        let serves = |node: &NodeId| self.new.is_active(*node);
        let takes_any =
            self.new.topic_config(id.topic).is_some_and(|it| it.unclean_leader_election);
        if is.leader == NodeId::NONE {
            let others = is.replicas.iter().filter(|_| takes_any && was.leader != NodeId::NONE);
            let mut candidates = is.isr.iter().chain(&*is.elr).chain(others);
            return candidates.any(serves).then_some("elects nobody, though a candidate serves");
        }
        let stays = is.leader == was.leader;
        let is_clean = was.isr.contains(&is.leader)
            || was.elr.contains(&is.leader)
            || self.proposal(id).is_some();
        let is_unclean = |it: &ElectLeadersRequest| it.election == Election::Unclean;
        let is_allowed = takes_any
            || matches!(self.request, Some(Request::ElectLeaders(it)) if is_unclean(it))
            || (was.elr.iter().all(|node| self.is_unclean(*node))
                && was.last_known_elr.contains(&is.leader));
        let is_preferred = is.leader == is.replicas[0]
            && matches!(self.request, None | Some(Request::ElectLeaders(_)));
        first_broken([
            (serves(&is.leader), "lets a broker lead that is fenced or shuts down"),
            (stays || is.leader_epoch > was.leader_epoch, "changes a leader within its epoch"),
            (stays || is_clean || is_allowed, "elects a leader from outside of ISR and ELR"),
            (
                stays || !is.isr.contains(&was.leader) || is_preferred,
                "replaces a leader that serves",
            ),
        ])
    }

    fn members(
        &self,
        id: PartitionId,
        was: &PartitionImage,
        is: &PartitionImage,
    ) -> Option<&'static str> {
        let is_asked = self.proposal(id).is_some();
        let joins = is.isr.iter().any(|node| !was.isr.contains(node) && *node != is.leader);
        let is_fit = |node: &NodeId| is.replicas.contains(node) && self.new.is_active(*node);
        let leaves = was.isr.iter().any(|node| !is.isr.contains(node) && is_fit(node));
        let min = self.new.topic_config(id.topic).map_or(1, |config| is.min_isr(config));
        let complete = || was.isr.iter().chain(&*was.elr);
        // KIP-966: another minimum empties the ELR.
        let is_configured =
            operators::min_isr_of(id, self.old) != operators::min_isr_of(id, self.new);
        if is_configured && !is.elr.is_empty() {
            return Some("keeps an ELR that rests on another min.insync.replicas");
        }
        let keeps_elr = self.step.scenario.controller.eligible_leader_replicas
            && is.isr.len() < min
            && !is_configured
            && (is.leader == NodeId::NONE || complete().any(|node| *node == is.leader));
        let is_eligible = |node: &NodeId| {
            is.replicas.contains(node) && !is.isr.contains(node) && !self.is_unclean(*node)
        };
        let is_forgotten = complete().any(|node| is_eligible(node) && !is.elr.contains(node));
        let is_moved = matches!(self.request, Some(Request::AlterPartitionReassignments(_)));
        let is_ready =
            |state: &PartitionImage| state.adding.iter().all(|node| is.isr.contains(node));
        let stays = |node: &NodeId| !is.removing.contains(node);
        first_broken([
            (
                is_asked || !(joins || leaves),
                "changes an ISR without a valid request of its leader",
            ),
            (
                is.elr.iter().all(|node| is_eligible(node) && complete().any(|it| it == node)),
                "has a replica in the ELR that may lack records",
            ),
            (!keeps_elr || !is_forgotten, "leaves a complete replica out of the ELR"),
            (
                is_moved || !was.is_reassigning() || is.is_reassigning() || is_ready(was),
                "ends a reassignment early",
            ),
            (
                !is_asked || !is.is_reassigning() || !is_ready(is) || !is.isr.iter().any(stays),
                "does not end a reassignment",
            ),
        ])
    }
}
