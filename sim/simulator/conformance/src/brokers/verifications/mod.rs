//! Conformance check D11: a transaction's first write to a partition waits until the coordinator
//! has added or verified the partition (KIP-890). The write is rejected if the coordinator rejects
//! it or is unreachable. It is also rejected if a marker arrived in the meantime, or may have
//! arrived at another leader.

mod txn_write;

use std::sync::Arc;

use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::ids::Endpoint;
use seedlog::machine::Effect;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::transaction::{AddPartitionsToTxnResponse, TransactionVersion, TxnMarker};
use seedlog::message::{Request, Response};
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant};
use seedlog::tuning::VERIFICATION_TIMEOUT;

use self::txn_write::{TxnWrite, is_mixed, producers};
use super::StepView;
use super::links::{Links, Purpose};
use super::peers::Attempt;
use crate::context::CheckContext;
use crate::requests::AttemptId;
use crate::responses::find_replica;

/// `add.partitions.to.txn.retry.backoff.max.ms`.
const MAX_RETRY_TIME: Duration = Duration::from_millis(100);

#[derive(Clone, Default)]
pub struct Verifications {
    waiting: Vec<Verification>,
    /// Whether the checks are suspended. When one step serves several requests for the same
    /// producer, the log state between them is not observable. The checks resume when no
    /// transactional request is waiting.
    is_untracked: bool,
}

#[derive(Clone)]
struct Verification {
    seq: AttemptId,
    request: Arc<Request>,
    txn_write: TxnWrite,
    attempt: Attempt,
    since: Instant,
    /// The deadline, or `None` once there is an outcome.
    until: Option<Instant>,
}

impl Verification {
    fn coordinator<'a>(&self, at: StepView<'a>) -> Option<&'a Endpoint> {
        let image = at.broker.image();
        let shard = shard_of(image, CoordinatorKind::Transaction, &self.txn_write.id)?;
        let leader = image.brokers.get(&image.partition(shard)?.leader)?;
        (!leader.fenced).then_some(&leader.endpoint)
    }

    fn on_input(&mut self, at: StepView<'_>, links: &Links) {
        self.attempt.expedite(at);
        let reply = at.step.received().filter(|_| self.attempt.has_response(links));
        if let Some((_, Response::AddPartitionsToTxn(reply))) = reply
            && reply.error.is_ok()
        {
            self.on_response(reply, at);
        } else if reply.is_some() || self.attempt.is_lost(links) {
            self.attempt = Attempt::Over;
            self.until = Some(at.now());
        }
        if at.is_woken() && self.until.is_some_and(|until| until <= at.now()) {
            let verdict = Some(ErrorCode::NotEnoughReplicas);
            self.txn_write.parts.iter_mut().for_each(|part| part.verdict = verdict);
            self.complete(at);
        }
        for note in at.step.notes() {
            let Event::LeaderStarted { partition, .. } = note else { continue };
            self.txn_write
                .parts
                .iter_mut()
                .for_each(|part| part.is_newly_led |= part.id == *partition);
        }
    }

    fn on_response(&mut self, reply: &AddPartitionsToTxnResponse, at: StepView<'_>) {
        let outcomes = || reply.transactions.iter().flat_map(|(_, outcomes)| outcomes);
        let persists = matches!(*self.request, Request::Produce(_))
            && self.txn_write.version == TransactionVersion::V2
            && at.now().since(self.since) < MAX_RETRY_TIME;
        if persists && outcomes().any(|it| it.2 == ErrorCode::ConcurrentTransactions) {
            self.attempt = Attempt::again(at);
            return;
        }
        let mut parts = std::mem::take(&mut self.txn_write.parts);
        for part in &mut parts {
            let name = at.broker.image().topics.get(&part.id.topic).map(|topic| &topic.name);
            let outcome = outcomes().find(|it| (Some(&it.0), it.1) == (name, part.id.partition));
            let error = outcome.map_or(ErrorCode::UnknownTopicOrPartition, |it| it.2);
            part.verdict = part.is_ended.map(|is_ended| match is_ended {
                true => ErrorCode::InvalidTxnState,
                false if error.is_ok() && part.is_newly_led => ErrorCode::NotEnoughReplicas,
                false => self.txn_write.translated(error),
            });
        }
        self.txn_write.parts = parts;
        self.complete(at);
    }

    fn complete(&mut self, at: StepView<'_>) {
        self.attempt = Attempt::Over;
        self.until = None;
        let Request::Produce(produce) = &*self.request else { return };
        // Drop the partitions that moved off this broker in the meantime.
        self.txn_write.parts.retain(|part| {
            let data = &produce.partitions[part.index];
            find_replica(at.broker, &data.topic, data.partition)
                .is_some_and(|replica| replica.id() == part.id)
        });
    }

    fn on_marker(&mut self, marker: &TxnMarker, at: StepView<'_>) {
        let session = (marker.producer_id, marker.producer_epoch);
        if self.until.is_none() || !self.txn_write.is_ended_by(session) {
            return;
        }
        let named = marker.partitions.iter().filter_map(|it| find_replica(at.broker, &it.0, it.1));
        for write in named {
            let is_written = at.step.effects.iter().any(|effect| {
                let Effect::Append { log, batch, .. } = effect else { return false };
                let header = BatchHeader::parse(batch).ok().filter(BatchHeader::is_control);
                *log == write.log().id()
                    && header.is_some_and(|it| (it.producer_id, it.producer_epoch) == session)
            });
            for part in self.txn_write.parts.iter_mut().filter(|part| part.id == write.id()) {
                part.is_ended = (is_written || part.is_ended == Some(true)).then_some(true);
            }
        }
    }

    /// Returns whether the broker has done the work that is due and has scheduled the rest.
    fn keeps_up(&mut self, at: StepView<'_>, links: &mut Links) -> bool {
        let mut is_allowed = true;
        if self.attempt.is_ready(at) {
            match self.coordinator(at) {
                Some(to) => {
                    is_allowed = self.attempt.postpone(to, Purpose::Verifications, at, links)
                }
                None => {
                    self.attempt = Attempt::again(at);
                    self.until = Some(at.now());
                }
            }
        }
        is_allowed && self.attempt.is_timed(at) && self.until.is_none_or(|until| at.wakes_by(until))
    }

    /// Returns whether all partitions are rejected, so that the broker could respond.
    fn is_refused(&self) -> bool {
        let count = if let Request::Produce(it) = &*self.request { it.partitions.len() } else { 1 };
        let parts = self.txn_write.parts.iter();
        parts.filter(|part| part.verdict.is_some_and(|error| !error.is_ok())).count() == count
    }
}

impl Verifications {
    pub fn is_untracked(&self) -> bool {
        self.is_untracked
    }

    pub fn step(&mut self, at: StepView<'_>, links: &mut Links, cx: &mut CheckContext<'_>) {
        if self.is_untracked || is_ambiguous(at) {
            self.waiting.clear();
            self.is_untracked = at.requests.waiting().any(|(_, it)| {
                !matches!(**it, Request::WriteTxnMarkers(_)) && !producers(it).is_empty()
            });
            return;
        }
        self.waiting.iter_mut().for_each(|verification| verification.on_input(at, links));
        for (seq, request) in at.requests.begun(at.step) {
            if is_mixed(request) {
                check_mixed_rejected(seq, at, cx);
            } else {
                self.begins(seq, request, at);
            }
        }
        for (seq, sent) in at.requests.responses(at.step) {
            let Some(write) = self.waiting.iter().find(|it| it.seq == seq) else { continue };
            let reply = sent.response;
            let parts = &write.txn_write.parts;
            let is_valid =
                write.until.is_none() && parts.iter().all(|part| part.is_reported(reply));
            rule!(
                cx,
                JustCoordinator,
                is_valid,
                "responded with {reply:?}, but the verification result is {parts:?}"
            );
        }
        self.waiting.retain(|verification| at.requests.is_waiting(verification.seq));
        at.step.effects.iter().for_each(|effect| self.sends(effect, at, links, cx));
        for verification in &mut self.waiting {
            let is_allowed = verification.keeps_up(at, links) && !verification.is_refused();
            let id = &verification.txn_write.id;
            rule!(
                cx,
                JustCoordinator,
                is_allowed,
                "neither responded to {id} nor sent AddPartitionsToTxn to its coordinator"
            );
        }
    }

    fn begins(&mut self, seq: AttemptId, request: &Arc<Request>, at: StepView<'_>) {
        if let Request::WriteTxnMarkers(write) = &**request {
            for marker in &write.markers {
                self.waiting.iter_mut().for_each(|verification| verification.on_marker(marker, at));
            }
        } else if let Some(txn_write) = TxnWrite::of(request, at.broker) {
            let request = Arc::clone(request);
            let since = at.now();
            let attempt = Attempt::Scheduled(since);
            let until = Some(since + VERIFICATION_TIMEOUT);
            self.waiting.push(Verification { seq, request, txn_write, attempt, since, until });
        }
    }

    fn sends(
        &mut self,
        effect: &Effect,
        at: StepView<'_>,
        links: &Links,
        cx: &mut CheckContext<'_>,
    ) {
        let Effect::Send { conn, correlation, request } = effect else { return };
        let Request::AddPartitionsToTxn(request) = &**request else { return };
        let write = self.waiting.iter_mut().find(|it| {
            it.attempt.is_ready(at)
                && request.transactions == [it.txn_write.expected_entry(at.broker)]
                && it.coordinator(at) == links.peer(*conn)
        });
        rule!(
            cx,
            JustCoordinator,
            write.is_some(),
            "sent {request:?} at the wrong time or to the wrong broker"
        );
        if let Some(write) = write {
            write.attempt = Attempt::Sent((*conn, *correlation));
        }
    }
}

fn check_mixed_rejected(seq: AttemptId, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let refuses = at.requests.responses(at.step).any(|(id, sent)| {
        let Response::Produce(reply) = sent.response else { return false };
        id == seq
            && reply.partitions.iter().all(|it| it.error == ErrorCode::InvalidProducerIdMapping)
    });
    rule!(cx, JustCoordinator, refuses, "accepted a request with batches of several transactions");
}

fn is_ambiguous(at: StepView<'_>) -> bool {
    if at.step.begun.len() < 2 {
        return false;
    }
    let all: Vec<_> = at.step.begun.iter().map(|request| producers(request)).collect();
    all.iter().enumerate().any(|(index, producers)| {
        all[..index].iter().flatten().any(|producer| producers.contains(producer))
    })
}
