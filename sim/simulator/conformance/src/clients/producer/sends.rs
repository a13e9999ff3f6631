//! The outcome of a send matches the response for its batch, and a send fails only for a valid
//! reason.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, CorrelationId, LeaderEpoch, Offset};
use seedlog::message::produce::ProducedPartition;
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::time::{Instant, Timestamp};

use super::batches::Sessions;
use super::transactions::Transactions;
use crate::calls::Call;
use crate::clients::ClusterState;
use crate::clients::context::{ClientContext, ClientEvent, Retry, passes};
use crate::clients::leaders::Leaders;
use crate::clients::links::InFlight;

/// The maximum size of a single-record batch, excluding the key and value.
const OVERHEAD: usize = 100;

#[derive(Clone, Default)]
pub struct Sends {
    /// The pending sends, in call order.
    pub(super) sends: BTreeMap<CallId, Pending>,
    /// The flushes in progress, each with the last send that preceded it.
    pub(super) flushes: BTreeMap<CallId, Option<CallId>>,
    pub(super) sessions: Sessions,
    /// The number of sends that must complete in this step.
    pub(super) due_count: usize,
    /// When a send last timed out. The other sends in its batch time out with it.
    expired: Option<Instant>,
}

#[derive(Clone)]
pub(super) struct Pending {
    pub op: Arc<Op>,
    /// The call time of the oldest send in the batch.
    pub since: Instant,
    pub stage: SendStage,
    /// The time and partition of the first attempt.
    pub first: Option<(Instant, i32)>,
    pub retry: Retry,
    effect: Appended,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum SendStage {
    Unsent,
    InFlight(RecordLocation),
    /// The last attempt failed, and the producer must retry.
    Again,
    /// The producer may either retry or fail the send.
    Open,
    /// The producer must not retry.
    Refused,
    Accepted(Outcome),
}

/// The location of a record in a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct RecordLocation {
    pub correlation: CorrelationId,
    pub batch: usize,
    pub delta: i64,
    pub is_single: bool,
    pub timestamp: Timestamp,
    pub epoch: LeaderEpoch,
}

/// Whether the failed attempts may have appended the record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Appended {
    No,
    /// Kafka clients interpret the error differently.
    Ambiguous,
    Maybe,
}

impl Pending {
    pub fn record(&self) -> &SendRecord {
        let Op::Send(record) = &*self.op else { panic!("only send calls are tracked") };
        record
    }

    /// Returns an upper bound of the record's size in bytes.
    pub fn size(&self) -> usize {
        let SendRecord { key, value, .. } = self.record();
        OVERHEAD + key.iter().chain(value).map(|bytes| bytes.len()).sum::<usize>()
    }

    /// Records a failed attempt. `error` is `None` if there was no response.
    fn failed(
        &mut self,
        error: Option<ErrorCode>,
        location: RecordLocation,
        ctx: &ClientContext<'_, '_>,
    ) {
        use ErrorCode as E;
        self.effect = self.effect.max(match error {
            None | Some(E::RequestTimedOut | E::NotEnoughReplicasAfterAppend) => Appended::Maybe,
            Some(E::NotEnoughReplicas | E::CorruptMessage | E::MessageTooLarge) => Appended::No,
            Some(E::OutOfOrderSequenceNumber | E::InvalidProducerEpoch) => Appended::No,
            Some(E::NotLeaderOrFollower) if ctx.settings.producer.is_idempotent() => {
                Appended::Maybe
            }
            Some(_) => Appended::Ambiguous,
        });
        self.retry.failed(ctx);
        self.stage = match error {
            // The batch is split, and each half starts with a fresh retry count.
            Some(E::MessageTooLarge) if !location.is_single => {
                self.retry = Retry::default();
                SendStage::Again
            }
            _spent if self.retry.failures > ctx.settings.producer.retries => SendStage::Refused,
            Some(E::OutOfOrderSequenceNumber | E::UnknownProducerId | E::InvalidProducerEpoch) => {
                SendStage::Open
            }
            Some(error) if !passes(error) => SendStage::Refused,
            Some(_) | None => SendStage::Again,
        };
    }
}

impl Sends {
    pub fn take(
        &mut self,
        event: ClientEvent<'_>,
        known: &ClusterState,
        transactions: &Transactions,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        match event {
            ClientEvent::Called(id, op) if matches!(**op, Op::Send(_)) => {
                let op = Arc::clone(op);
                let since = ctx.now;
                let retry = Retry::default();
                self.sends.insert(
                    id,
                    Pending {
                        op,
                        since,
                        stage: SendStage::Unsent,
                        first: None,
                        retry,
                        effect: Appended::No,
                    },
                );
            }
            ClientEvent::Called(id, op) if matches!(**op, Op::Flush | Op::Close) => {
                self.flushes.insert(id, self.sends.keys().next_back().copied());
            }
            ClientEvent::Sent(flight) => self.sent(flight, &known.leaders, transactions, ctx),
            ClientEvent::Response(flight, Response::Produce(response)) => {
                self.sessions.on_response(flight, response, &known.leaders);
                self.ended(flight, &response.partitions, &known.leaders, ctx);
            }
            ClientEvent::NoResponse(flight) => self.ended(flight, &[], &known.leaders, ctx),
            ClientEvent::Returned(call, outcome) => {
                let may_drop = known.links.is_closing() || transactions.must_abort();
                self.returned(call, outcome, may_drop, ctx);
            }
            ClientEvent::Called(..)
            | ClientEvent::Woken
            | ClientEvent::Response(..)
            | ClientEvent::Disconnected => {}
        }
    }

    /// Processes the end of a request. `results` is empty if there was no response.
    fn ended(
        &mut self,
        flight: &InFlight,
        results: &[ProducedPartition],
        leaders: &Leaders,
        ctx: &ClientContext<'_, '_>,
    ) {
        let Request::Produce(request) = &*flight.request else { return };
        for send in self.sends.values_mut() {
            let SendStage::InFlight(location) = send.stage else { continue };
            if location.correlation != flight.correlation {
                continue;
            }
            let result = results.get(location.batch);
            let partition = &request.partitions[location.batch];
            if let Some(result) = result.filter(|result| result.error.is_ok()) {
                send.stage =
                    SendStage::Accepted(accepted(location, partition.partition, Some(result)));
                self.due_count += 1;
                continue;
            }
            send.failed(result.map(|result| result.error), location, ctx);
            // KIP-951: the request goes to a new leader without backoff.
            let partition = (send.record().topic.clone(), partition.partition);
            if leaders.newest(&partition) != Some(location.epoch) {
                send.retry.earliest = ctx.now;
            }
        }
    }

    fn returned(
        &mut self,
        call: &Call,
        outcome: &Outcome,
        may_drop: bool,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        if let (Some(last), Outcome::Done) = (self.flushes.remove(&call.id), outcome) {
            must!(ctx, !self.has_sends_up_to(last), "completed a flush before an earlier send");
        }
        let Some(send) = self.sends.remove(&call.id) else { return };
        if let SendStage::Accepted(expected) = &send.stage {
            self.due_count -= 1;
            return must!(
                ctx,
                outcome == expected,
                "returned {outcome:?} to its application; expected {expected:?}"
            );
        }
        let (Outcome::Failed(error) | Outcome::Unknown(error)) = *outcome else {
            return must!(
                ctx,
                false,
                "returned {outcome:?} to its application, but no broker accepted the record"
            );
        };
        self.sessions.gaps += 1;
        let effect =
            if let SendStage::InFlight(_) = send.stage { Appended::Maybe } else { send.effect };
        let forbidden =
            if let Outcome::Failed(_) = outcome { Appended::Maybe } else { Appended::No };
        must!(
            ctx,
            effect != forbidden,
            "returned {outcome:?} to its application, which contradicts the responses"
        );
        let config = ctx.settings.producer;
        let timeout = match send.first {
            Some(_) => config.delivery_timeout,
            None => config.delivery_timeout.min(config.max_block),
        };
        if ctx.now.since(send.since) >= timeout {
            self.expired = Some(ctx.now);
        }
        let limit = u64::from(config.max_request_size).min(config.buffer_memory / 2);
        let is_large = u64::try_from(send.size()).is_ok_and(|size| size > limit);
        let has_reason = may_drop
            || send.stage == SendStage::Refused
            || (error == ErrorCode::RequestTimedOut && self.expired == Some(ctx.now))
            || (error == ErrorCode::MessageTooLarge && is_large)
            // After a gap, a record that may be in the log under its old sequence number gets no
            // new one.
            || (error == ErrorCode::OutOfOrderSequenceNumber && effect != Appended::No)
            || (transactions_exist(ctx)
                && (send.stage == SendStage::Open || ctx.is_input(call.id)));
        must!(ctx, has_reason, "failed a send with {error:?} without a reason");
    }

    fn has_sends_up_to(&self, last: Option<CallId>) -> bool {
        self.sends.keys().next().is_some_and(|first| Some(*first) <= last)
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        must!(ctx, self.due_count == 0, "did not report an accepted send to its application");
        let config = ctx.settings.producer;
        let oldest = self.sends.values().next();
        if let Some((at, _)) = oldest.and_then(|send| send.first) {
            ctx.must_wake_by(at + config.delivery_timeout, "time out a send");
        }
    }

    /// Returns when the first record's linger time ends, or `None` if there is no record.
    pub fn deadline(
        &self,
        leaders: &Leaders,
        responded_at: Instant,
        transactions: &Transactions,
        ctx: &ClientContext<'_, '_>,
    ) -> Option<Instant> {
        let (id, first) = self.sends.first_key_value()?;
        let is_placed = |send: &Pending| {
            let index = usize::try_from(send.record().partition.unwrap_or(0)).unwrap_or(0);
            leaders.counts(&send.record().topic).is_some_and(|counts| index < *counts.start())
        };
        let limit = usize::try_from(ctx.settings.producer.batch_size).expect("u32 fits in usize");
        let is_full = |send: &Pending| send.size() - OVERHEAD >= limit;
        let is_urgent = self.flushes.values().any(|last| Some(*id) <= *last)
            || self.sends.values().any(is_full);
        Some(match self.sends.values().all(is_placed) {
            false => Instant::FAR,
            true if is_urgent || transactions.is_end_requested() => ctx.now,
            true => first.since.max(responded_at) + ctx.settings.producer.linger,
        })
    }
}

fn transactions_exist(ctx: &ClientContext<'_, '_>) -> bool {
    ctx.step.scenario.transactions.is_some()
}

/// Returns the outcome of an accepted record. With `acks=0` there is no response.
pub(super) fn accepted(
    location: RecordLocation,
    partition: i32,
    result: Option<&ProducedPartition>,
) -> Outcome {
    let base = result.map(|it| it.base_offset).filter(|base| *base != Offset::NONE);
    let stamp = result.map(|it| it.log_append_time).filter(|time| *time != Timestamp::NONE);
    let offset = base.map_or(Offset::NONE, |base| Offset(base.0 + location.delta));
    Outcome::Sent { partition, offset, timestamp: stamp.unwrap_or(location.timestamp) }
}
