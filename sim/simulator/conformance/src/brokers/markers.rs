//! Conformance check D11: a broker sends the markers of its coordinators' decisions to the
//! partition leaders. It retries until each marker is written or fenced, or its partition is
//! deleted (KIP-98).

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::event::{Event, TransactionNote, TransactionState};
use seedlog::ids::{
    Endpoint, LeaderEpoch, PartitionId, ProducerEpoch, ProducerId, TopicName, TopicRef,
};
use seedlog::machine::Effect;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::transaction::TxnMarker;
use seedlog::message::{Request, Response};
use seedlog::metadata::PartitionImage;

use super::StepView;
use super::coordinators::Shards;
use super::links::{Links, Purpose};
use super::peers::Attempt;
use crate::context::CheckContext;

/// The results after which a marker is not retried.
const FINAL: [ErrorCode; 3] =
    [ErrorCode::None, ErrorCode::InvalidProducerEpoch, ErrorCode::TransactionCoordinatorFenced];

#[derive(Clone, Default)]
pub struct Markers(Vec<PendingMarker>);

#[derive(Clone)]
struct PendingMarker {
    decision: Decision,
    topic: TopicName,
    partition: i32,
    attempt: Attempt,
    /// The index among the markers of the in-flight request.
    index: usize,
}

#[derive(Clone)]
struct Decision {
    id: Arc<str>,
    session: (ProducerId, ProducerEpoch),
    commit: bool,
    shard: PartitionId,
    coordinator_epoch: LeaderEpoch,
}

impl PendingMarker {
    fn state<'a>(&self, at: StepView<'a>) -> Option<&'a Arc<PartitionImage>> {
        let image = at.broker.image();
        let id = PartitionId { topic: *image.names.get(&self.topic)?, partition: self.partition };
        image.partition(id)
    }

    fn leader<'a>(&self, at: StepView<'a>) -> Option<&'a Endpoint> {
        Some(&at.broker.image().brokers.get(&self.state(at)?.leader)?.endpoint)
    }

    fn is_carried_by(&self, marker: &TxnMarker) -> bool {
        let Decision { session, commit, coordinator_epoch, .. } = self.decision;
        (marker.producer_id, marker.producer_epoch) == session
            && (marker.commit, marker.coordinator_epoch) == (commit, coordinator_epoch.0)
            && marker.partitions == [(TopicRef::Name(self.topic.clone()), self.partition)]
    }

    /// Processes the step's input, and returns whether it is a final response for this marker.
    fn on_response(&mut self, at: StepView<'_>, links: &Links) -> bool {
        self.attempt.expedite(at);
        let has_response = self.attempt.has_response(links);
        if has_response || self.attempt.is_lost(links) {
            self.attempt = Attempt::again(at);
        }
        let Some((Request::WriteTxnMarkers(request), Response::WriteTxnMarkers(reply))) =
            at.step.received()
        else {
            return false;
        };
        has_response
            && request.markers.len() == reply.markers.len()
            && reply.markers[self.index].partitions.first().is_some_and(|it| FINAL.contains(&it.2))
    }
}

impl Markers {
    pub fn step(
        &mut self,
        at: StepView<'_>,
        shards: &Shards,
        links: &mut Links,
        cx: &mut CheckContext<'_>,
    ) {
        self.0.retain_mut(|delivery| !delivery.on_response(at, links));
        shards.begun.iter().for_each(|shard| self.inherits(*shard, at));
        transitions(at).for_each(|note| self.decides(note, at, shards));
        self.0.retain(|PendingMarker { decision, .. }| {
            let replica = at.broker.replica(decision.shard);
            replica.is_some_and(|replica| {
                replica.leader_epoch() == decision.coordinator_epoch && replica.leads()
            })
        });
        at.step.effects.iter().for_each(|effect| self.sends(effect, at, links, cx));
        self.0.retain(|it| !it.attempt.is_ready(at) || it.state(at).is_some());
        for delivery in &mut self.0 {
            let is_ready = delivery.attempt.is_ready(at);
            let leader = delivery.leader(at);
            let is_allowed = match leader.filter(|_| is_ready) {
                Some(to) => delivery.attempt.postpone(to, Purpose::Markers, at, links),
                None if is_ready => {
                    delivery.attempt = Attempt::again(at);
                    true
                }
                None => true,
            };
            let is_allowed = is_allowed && delivery.attempt.is_timed(at);
            let id = &delivery.decision.id;
            rule!(
                cx,
                JustCoordinator,
                is_allowed,
                "did not send a marker for {id} when it was due"
            );
        }
        let completed = [TransactionState::CompleteCommit, TransactionState::CompleteAbort];
        for note in transitions(at).filter(|it| !it.committed && completed.contains(&it.to)) {
            let id = &note.transactional_id;
            // A request in this step may have decided the next transaction.
            let is_allowed =
                !at.step.begun.is_empty() || self.0.iter().all(|it| it.decision.id != *id);
            rule!(
                cx,
                JustCoordinator,
                is_allowed,
                "completed transaction {id} before all markers were written"
            );
        }
    }

    /// Schedules the markers of all decided transactions. A new coordinator cannot determine which
    /// ones its predecessor sent.
    fn inherits(&mut self, shard: PartitionId, at: StepView<'_>) {
        let coordinator = at.broker.transaction_coordinator(shard);
        let Some((coordinator, replica)) = coordinator.zip(at.broker.replica(shard)) else {
            return;
        };
        for (id, entry) in coordinator.entries() {
            let Some(commit) = entry.state.decision() else { continue };
            let id = id.clone();
            let session = (entry.producer_id, entry.producer_epoch);
            let coordinator_epoch = replica.leader_epoch();
            let decision = Decision { id, session, commit, shard, coordinator_epoch };
            self.add(&decision, entry.partitions.iter(), at);
        }
    }

    fn decides(&mut self, note: &TransactionNote, at: StepView<'_>, shards: &Shards) {
        let topic = at.broker.image().names.get(CoordinatorKind::Transaction.topic());
        let Some((topic, commit)) = topic.zip(note.to.decision()) else { return };
        let shard = PartitionId { topic: *topic, partition: note.shard };
        if note.committed && !shards.begun.contains(&shard) {
            let id = note.transactional_id.clone();
            let session = (note.producer_id, note.producer_epoch);
            let coordinator_epoch = note.coordinator_epoch;
            let decision = Decision { id, session, commit, shard, coordinator_epoch };
            self.add(&decision, note.partitions.iter(), at);
        }
    }

    fn add<'a>(
        &mut self,
        decision: &Decision,
        partitions: impl Iterator<Item = &'a (TopicName, i32)>,
        at: StepView<'_>,
    ) {
        self.0.extend(partitions.map(|(topic, partition)| PendingMarker {
            decision: decision.clone(),
            topic: topic.clone(),
            partition: *partition,
            attempt: Attempt::Scheduled(at.now()),
            index: 0,
        }));
    }

    fn sends(
        &mut self,
        effect: &Effect,
        at: StepView<'_>,
        links: &Links,
        cx: &mut CheckContext<'_>,
    ) {
        let Effect::Send { conn, correlation, request } = effect else { return };
        let Request::WriteTxnMarkers(request) = &**request else { return };
        for (index, marker) in request.markers.iter().enumerate() {
            let delivery = self.0.iter_mut().find(|it| {
                it.attempt.is_ready(at)
                    && it.is_carried_by(marker)
                    && it.leader(at) == links.peer(*conn)
            });
            rule!(
                cx,
                JustCoordinator,
                delivery.is_some(),
                "sent {marker:?} at the wrong time or to the wrong broker"
            );
            if let Some(delivery) = delivery {
                delivery.attempt = Attempt::Sent((*conn, *correlation));
                delivery.index = index;
            }
        }
    }
}

fn transitions(at: StepView<'_>) -> impl Iterator<Item = &TransactionNote> {
    let notes = at.step.notes();
    notes.filter_map(|note| if let Event::Transaction(note) = note { Some(&**note) } else { None })
}
