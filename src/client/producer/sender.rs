//! Sends batches and handles the responses by acknowledging, retrying or failing each batch.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::errors::{is_retriable, is_stale_metadata, refuses};
use crate::client::producer::batch::{Batch, Session, State};
use crate::client::producer::queue::{Order, Queue, Readiness};
use crate::client::producer::transaction::{Transaction, TxnApi};
use crate::client::producer::{Identity, Producer};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId};
use crate::machine::{Effect, Effects};
use crate::message::produce::{
    Acks, InitProducerIdRequest, InitProducerIdResponse, ProducePartition, ProduceRequest,
    ProduceResponse, ProducedPartition,
};
use crate::message::{Records, Request, Response};
use crate::op::Outcome;
use crate::time::{Duration, Instant, Timestamp, earliest};

/// The tag of an in-flight request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sent {
    /// The queue index and id of each batch, in request order.
    Produce(Vec<(usize, u64)>),
    InitProducerId,
    Transaction(TxnApi),
}

impl Producer {
    fn order(&self) -> Order {
        let in_flight = self.max_in_flight();
        let at_once = self.restarts_all();
        match &self.identity {
            Identity::Held(session) if !self.restarting => {
                Order::Idempotent { session: Some(*session), in_flight, at_once }
            }
            Identity::Held(_)
            | Identity::Needed { .. }
            | Identity::Requested { .. }
            | Identity::Awaited => Order::Idempotent { session: None, in_flight, at_once },
            // Without sequence numbers, later in-flight batches overtake a retry.
            Identity::NotNeeded if in_flight > 1 => Order::Unordered,
            // KAFKA-3197: with one batch in flight per connection, a partition whose leader has
            // moved can have two in flight. The defect ignores this.
            Identity::NotNeeded if self.setup.defects.has(Defect::ReorderInflight) => {
                Order::Unordered
            }
            Identity::NotNeeded => Order::OneInFlight,
        }
    }

    fn readiness(&self) -> Readiness {
        Readiness {
            linger: self.setup.config.linger,
            limit: self.limit(),
            tickets_below: if self.memory_short || self.is_ending() {
                u64::MAX
            } else {
                self.accumulator.flush_below()
            },
        }
    }

    /// Returns whether a transaction is committing or aborting, and so is waiting for its records.
    fn is_ending(&self) -> bool {
        self.transaction.as_ref().is_some_and(Transaction::is_ending)
    }

    fn is_added(&self, queue: &Queue) -> bool {
        self.transaction.as_ref().is_none_or(|transaction| {
            transaction.has_added(self.accumulator.topic_of(queue), queue.partition)
        })
    }

    fn max_in_flight(&self) -> usize {
        let configured =
            usize::try_from(self.setup.config.max_in_flight).expect("a u32 fits in a usize");
        // KAFKA-5494: a broker tracks the last five batches of a producer.
        let limit = if self.identity == Identity::NotNeeded { usize::MAX } else { 5 };
        configured.clamp(1, limit)
    }

    /// Sends everything that may be sent now. Returns when more may be sent, unless a response
    /// arrives first.
    pub(super) fn drain(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let mut next = self.ensure_identity(now, out);
        let order = self.order();
        let readiness = self.readiness();
        let mut nodes = Vec::new();
        let mut later = None;
        for busy in 0..self.accumulator.busy.len() {
            let index = self.accumulator.busy[busy];
            let queue = &self.accumulator.queues[index];
            let Some(candidate) = queue.candidate(order, readiness) else { continue };
            later = earliest([later, (candidate.ready > now).then_some(candidate.ready)]);
            if !self.is_added(queue) {
                continue;
            }
            let Some(leader) = self.accumulator.leader_of(index, &self.network.metadata) else {
                self.network.request_refresh();
                continue;
            };
            if candidate.ready <= now && !nodes.contains(&leader.node) {
                nodes.push(leader.node);
            }
        }
        let mut has_sent = false;
        for node in nodes {
            while self.network.in_flight(node) < self.max_in_flight() {
                if !self.network.ready(now, node, out) {
                    next = earliest([next, self.network.ready_at(now, node)]);
                    break;
                }
                if !self.send_to(now, node, order, readiness, out) {
                    break;
                }
                has_sent = true;
            }
        }
        if !has_sent {
            return earliest([next, later]);
        }
        // The batches after those just sent may still be lingering or backing off.
        let queues = self.accumulator.busy_queues().filter(|queue| !queue.batches.is_empty());
        let left = queues.filter_map(|queue| queue.candidate(order, readiness));
        let later = left.map(|candidate| candidate.ready).filter(|ready| *ready > now);
        earliest([next, later.min()])
    }

    /// Sends one request with one batch for each partition that the broker leads. Returns `false`
    /// if no batch is ready. Once one batch is ready, lingering batches are sent with it.
    fn send_to(
        &mut self,
        now: Instant,
        node: NodeId,
        order: Order,
        readiness: Readiness,
        out: &mut Effects,
    ) -> bool {
        let limit =
            usize::try_from(self.setup.config.max_request_size).expect("a u32 fits in a usize");
        let count = self.accumulator.queues.len();
        let mut picked = Vec::new();
        let mut size = 0;
        let mut any_ready = false;
        let first = self.accumulator.busy.partition_point(|index| *index < self.turn % count);
        for busy in (first..self.accumulator.busy.len()).chain(0..first) {
            let index = self.accumulator.busy[busy];
            let queue = &self.accumulator.queues[index];
            let candidate = queue.candidate(order, readiness);
            let Some(candidate) = candidate.filter(|_| self.is_added(queue)) else { continue };
            let leader = self.accumulator.leader_of(index, &self.network.metadata);
            let Some(leader) = leader.filter(|leader| leader.node == node) else { continue };
            let bytes = self.accumulator.queues[index].batches[candidate.index].wire_size();
            let fits = picked.is_empty() || size + bytes <= limit;
            // A ready batch counts even if lingering batches have filled the request. Otherwise it
            // would wait for them without a timer to wake the producer.
            any_ready |= candidate.ready <= now;
            if candidate.sendable <= now && fits {
                size += bytes;
                picked.push((index, candidate.index, leader.epoch));
            }
        }
        if !any_ready {
            return false;
        }
        self.turn = picked.first().map_or(0, |(index, ..)| index + 1);
        self.send_batches(now, node, order, picked, out);
        true
    }

    /// Sends one request with these batches. Each is identified by its queue, its index in the
    /// queue and the leader epoch.
    fn send_batches(
        &mut self,
        now: Instant,
        node: NodeId,
        order: Order,
        picked: Vec<(usize, usize, LeaderEpoch)>,
        out: &mut Effects,
    ) {
        let acks = self.acks();
        let mut partitions = Vec::with_capacity(picked.len());
        let mut sent = Vec::with_capacity(picked.len());
        let max = self.setup.config.sequence_max;
        let defects = self.setup.defects;
        for (queue_index, batch_index, epoch) in picked {
            let queue = &mut self.accumulator.queues[queue_index];
            if let Order::Idempotent { session: Some(session), .. } = order {
                queue.number(batch_index, session, max, defects);
            }
            let batch = &mut queue.batches[batch_index];
            batch.state = State::InFlight;
            batch.attempts += 1;
            batch.sent_to = epoch;
            sent.push((queue_index, batch.id));
            let records = Records::Inline([batch.bytes()].into());
            let partition = queue.partition;
            let name = self.accumulator.topic_of(&self.accumulator.queues[queue_index]);
            let topic = self
                .network
                .metadata
                .topic(name)
                .expect("a topic with a leader is in the metadata");
            partitions.push(ProducePartition { topic: topic.reference(name), partition, records });
        }
        let timeout = self.setup.config.request_timeout;
        if let Some(transaction) = &mut self.transaction {
            // In transaction version 2, the broker adds the partition to the transaction.
            transaction.begun = true;
        }
        let transaction = self.transaction.as_ref();
        let request = Request::Produce(ProduceRequest {
            transactional_id: transaction.map(|transaction| Arc::clone(&transaction.id)),
            version: transaction.map_or_else(Default::default, |transaction| transaction.version),
            acks,
            timeout,
            partitions,
            client_id: Some(Arc::clone(&self.setup.client_id)),
        });
        if acks == Acks::None {
            self.network.send_one_way(node, request, out);
            self.ack_immediately(&sent, out);
        } else {
            self.network.send(now, node, request, Sent::Produce(sent), out);
        }
    }

    /// Acknowledges sent batches immediately, for `acks=0`.
    fn ack_immediately(&mut self, sent: &[(usize, u64)], out: &mut Effects) {
        for (queue, id) in sent {
            let queue = &mut self.accumulator.queues[*queue];
            let index = queue.position(*id).expect("the batch was just sent");
            let batch = queue.batches.remove(index).expect("the index was just found");
            let partition = queue.partition;
            self.succeed(&batch, partition, Offset::NONE, Timestamp::NONE, out);
        }
    }

    /// Requests a producer id if one is needed. Returns the time of the next attempt.
    fn ensure_identity(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let Identity::Needed { not_before, failures } = self.identity else { return None };
        if not_before > now {
            return Some(not_before);
        }
        if self.network.metadata.brokers.is_empty() {
            return None;
        }
        let node = self.network.any_broker(now, None, &mut self.rng, out)?;
        let request = Request::InitProducerId(InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout: Duration::from_millis(60_000),
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
        });
        self.network.send(now, node, request, Sent::InitProducerId, out);
        self.identity = Identity::Requested { failures };
        None
    }

    fn on_producer_id(
        &mut self,
        now: Instant,
        response: &InitProducerIdResponse,
        out: &mut Effects,
    ) {
        let Identity::Requested { failures } = self.identity else { return };
        let InitProducerIdResponse { error, producer_id: id, producer_epoch: epoch } = *response;
        if error.is_ok() {
            self.identity = Identity::Held(Session { id, epoch });
            // A gap that was detected while there was no producer id still blocks its partition.
            for queue in 0..self.accumulator.queues.len() {
                self.settle(queue, out);
            }
        } else {
            self.identity_failed(now, failures);
        }
    }

    fn identity_failed(&mut self, now: Instant, failures: u32) {
        let not_before = now + self.retry_backoff(failures);
        self.identity = Identity::Needed { not_before, failures: failures.saturating_add(1) };
    }

    pub(super) fn retry_backoff(&mut self, failures: u32) -> Duration {
        self.backoff().after(failures, &mut self.rng)
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        sent: Sent,
        response: &Response,
        out: &mut Effects,
    ) {
        if let (Sent::InitProducerId, Response::InitProducerId(response)) = (&sent, response) {
            self.on_producer_id(now, response, out);
        } else if let (Sent::Produce(batches), Response::Produce(response)) = (&sent, response) {
            self.on_produce_response(now, batches, response, out);
        } else if let Sent::Transaction(api) = sent {
            self.on_txn_response(now, api, response, out);
        } else {
            // Treat a response of the wrong type as missing.
            self.on_no_response(now, [sent].into(), out);
        }
    }

    /// Handles requests that timed out or lost their connection.
    pub(super) fn on_no_response(&mut self, now: Instant, requests: Vec<Sent>, out: &mut Effects) {
        for sent in requests {
            match sent {
                Sent::InitProducerId => {
                    if let Identity::Requested { failures } = self.identity {
                        self.identity_failed(now, failures);
                    }
                }
                Sent::Transaction(api) => self.on_txn_no_response(now, api),
                Sent::Produce(batches) => {
                    for (queue, id) in batches {
                        self.on_batch_error(now, queue, id, ErrorCode::NetworkException, true, out);
                    }
                }
            }
        }
    }

    fn on_produce_response(
        &mut self,
        now: Instant,
        batches: &[(usize, u64)],
        response: &ProduceResponse,
        out: &mut Effects,
    ) {
        for (index, (queue, id)) in batches.iter().enumerate() {
            let partition = self.accumulator.queues[*queue].partition;
            let result = response.partitions.get(index);
            let Some(result) = result.filter(|result| result.partition == partition) else {
                self.on_batch_error(now, *queue, *id, ErrorCode::NetworkException, true, out);
                continue;
            };
            self.produced_one(now, *queue, *id, result, out);
        }
    }

    fn produced_one(
        &mut self,
        now: Instant,
        queue: usize,
        id: u64,
        result: &ProducedPartition,
        out: &mut Effects,
    ) {
        let error = result.error;
        if error.is_ok() || error == ErrorCode::DuplicateSequenceNumber {
            let base = if error.is_ok() { result.base_offset } else { Offset::NONE };
            let max = self.setup.config.sequence_max;
            let defects = self.setup.defects;
            let queue_state = &mut self.accumulator.queues[queue];
            let partition = queue_state.partition;
            let Some(index) = queue_state.position(id) else { return };
            let batch = queue_state.acknowledged(index, max, defects);
            self.succeed(&batch, partition, base, result.log_append_time, out);
            self.settle(queue, out);
            return;
        }
        if let Some((node, epoch)) = result.current_leader {
            let queue = &self.accumulator.queues[queue];
            let topic = self.accumulator.topic_of(queue).clone();
            let partition = queue.partition;
            self.network.metadata.hint(&topic, partition, node, epoch);
        }
        let in_doubt = !refuses(error, self.acks());
        self.on_batch_error(now, queue, id, error, in_doubt, out);
    }

    /// Handles a failed attempt to send a batch. `in_doubt` means that the broker may have appended
    /// it.
    fn on_batch_error(
        &mut self,
        now: Instant,
        queue_index: usize,
        id: u64,
        error: ErrorCode,
        in_doubt: bool,
        out: &mut Effects,
    ) {
        if is_stale_metadata(error) {
            self.network.request_refresh();
        }
        let idempotent = self.identity != Identity::NotNeeded;
        let unordered = self.order() == Order::Unordered;
        let retries = self.setup.config.retries;
        let queue = &mut self.accumulator.queues[queue_index];
        // The batch had already failed before this response arrived.
        let Some(index) = queue.position(id) else { return self.settle(queue_index, out) };
        let index = if unordered { queue.move_to_front(index) } else { index };
        let batch = &mut queue.batches[index];
        batch.in_doubt |= in_doubt;
        if error == ErrorCode::MessageTooLarge && batch.count() > 1 {
            queue.halve(index, self.setup.config.sequence_max, self.setup.defects);
            out.note(Event::Sometimes(CoveragePoint::BatchSplit));
            return self.settle(queue_index, out);
        }
        let attempts = batch.attempts;
        let sent_to = batch.sent_to;
        let session_lost =
            matches!(error, ErrorCode::UnknownProducerId | ErrorCode::InvalidProducerEpoch);
        let is_sequence_error = session_lost || error == ErrorCode::OutOfOrderSequenceNumber;
        // In a transaction, a batch that only arrived too early is retried. A real gap aborts the
        // transaction.
        let renumbered = match &self.transaction {
            Some(_) => is_sequence_error && !session_lost && index > 0,
            None => idempotent && is_sequence_error,
        };
        let may_retry = attempts <= retries && (is_retriable(error) || renumbered);
        if !may_retry {
            let batch = queue.given_up(index);
            self.give_up(&batch, error, out);
            return self.settle(queue_index, out);
        }
        if session_lost {
            queue.session_lost();
        } else if is_sequence_error {
            queue.out_of_order(index);
            self.restarting |= self.restarts_all();
            out.note(Event::Sometimes(CoveragePoint::OutOfOrderRetried));
        }
        let name = self.accumulator.topic_of(&self.accumulator.queues[queue_index]);
        let partition = self.accumulator.queues[queue_index].partition;
        let leader = self.network.metadata.leader(name, partition);
        // KIP-951: skip the backoff if a new leader is already known.
        let moved = leader.is_some_and(|leader| leader.epoch > sent_to);
        let wait = if moved { Duration::ZERO } else { self.retry_backoff(attempts - 1) };
        let batch = &mut self.accumulator.queues[queue_index].batches[index];
        batch.state = State::Retry { not_before: now + wait };
        self.settle(queue_index, out);
    }

    /// Fails batches that have exceeded the delivery timeout, even if they are in flight (KIP-91).
    pub(super) fn expire_batches(&mut self, now: Instant, out: &mut Effects) {
        let timeout = self.setup.config.delivery_timeout;
        let order = self.order();
        for busy in 0..self.accumulator.busy.len() {
            let index = self.accumulator.busy[busy];
            let mut expired = false;
            loop {
                let queue = &mut self.accumulator.queues[index];
                let late = queue.oldest(order).filter(|(_, batch)| batch.created + timeout <= now);
                let Some((oldest, _)) = late else { break };
                let batch = &mut queue.batches[oldest];
                batch.in_doubt |= batch.is_in_flight();
                let batch = queue.given_up(oldest);
                self.give_up(&batch, ErrorCode::RequestTimedOut, out);
                expired = true;
            }
            if expired {
                out.note(Event::Sometimes(CoveragePoint::BatchExpired));
                self.settle(index, out);
            }
        }
    }

    /// Returns when the next batch reaches its delivery timeout.
    pub(super) fn next_expiry(&self) -> Option<Instant> {
        let order = self.order();
        let oldest = self.accumulator.busy_queues().filter_map(|queue| queue.oldest(order));
        Some(
            earliest(oldest.map(|(_, batch)| Some(batch.created)))?
                + self.setup.config.delivery_timeout,
        )
    }

    pub(super) fn give_up(&mut self, batch: &Batch, error: ErrorCode, out: &mut Effects) {
        self.accumulator.release(batch);
        if let Some(transaction) = &mut self.transaction {
            transaction.batch_failed(batch, error, out);
        }
        for (call, _) in &batch.calls {
            let outcome =
                if batch.in_doubt { Outcome::Unknown(error) } else { Outcome::Failed(error) };
            out.push(Effect::Return { call: *call, outcome });
        }
    }

    fn succeed(
        &mut self,
        batch: &Batch,
        partition: i32,
        base: Offset,
        append_time: Timestamp,
        out: &mut Effects,
    ) {
        self.accumulator.release(batch);
        for (delta, (call, timestamp)) in (0..).zip(&batch.calls) {
            let offset = if base == Offset::NONE { base } else { base + delta };
            let timestamp = if append_time == Timestamp::NONE { *timestamp } else { append_time };
            let outcome = Outcome::Sent { partition, offset, timestamp };
            out.push(Effect::Return { call: *call, outcome });
        }
    }
}
