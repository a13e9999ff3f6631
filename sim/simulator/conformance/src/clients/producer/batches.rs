//! Checks the content of Produce requests: only pending records, each in the right partition, not
//! too early, and within the in-flight limit.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::config::Partitioner;
use seedlog::ids::{ProducerEpoch, ProducerId};
use seedlog::message::Request;
use seedlog::message::produce::{Acks, ProduceResponse};
use seedlog::record::{BatchHeader, HEADER_BYTES, records};

use super::keys;
use super::sends::{Pending, RecordLocation, SendStage, Sends, accepted};
use super::transactions::Transactions;
use crate::clients::context::{ClientContext, Partition};
use crate::clients::leaders::Leaders;
use crate::clients::links::InFlight;

pub type Session = (ProducerId, ProducerEpoch);

/// The producer id and epoch under which each partition's batches are sequenced (KIP-98).
#[derive(Clone, Default)]
pub struct Sessions {
    /// Each partition's session, and whether a batch of that session was accepted.
    partitions: BTreeMap<Partition, (Session, bool)>,
    /// The number of failures that may have left a gap in the sequence numbers.
    pub gaps: i64,
}

pub fn header_of(chunks: &[Bytes]) -> Option<BatchHeader> {
    BatchHeader::parse(chunks.first()?).ok()
}

impl Sessions {
    /// Checks a batch's session, and returns the partition's in-flight limit including a new batch.
    fn sent(
        &mut self,
        to: &Partition,
        header: &BatchHeader,
        ctx: &mut ClientContext<'_, '_>,
    ) -> usize {
        let config = ctx.settings.producer;
        let limit = usize::try_from(config.max_in_flight).expect("u32 fits in usize");
        let is_numbered = header.has_producer();
        must!(
            ctx,
            is_numbered == config.is_idempotent(),
            "used sequence numbers in a way that contradicts enable.idempotence"
        );
        if !is_numbered {
            // KAFKA-3197: a limit of one preserves the order, even across a leader change.
            return if limit == 1 { 1 } else { usize::MAX };
        }
        let session = (header.producer_id, header.producer_epoch);
        let last = self.partitions.get(to).copied();
        if let Some((_, is_accepted)) = last.filter(|(last, _)| *last == session) {
            // A leader without state for the session accepts any first sequence number (KIP-360).
            return if is_accepted { limit } else { 1 };
        }
        let is_newer = last.is_none_or(|((id, epoch), _)| id != session.0 || epoch < session.1);
        must!(ctx, is_newer, "went back to an older producer epoch");
        must!(ctx, header.base_sequence == 0, "did not start a new producer epoch at sequence 0");
        let has_reason = header.is_transactional() || i64::from(session.1.0) <= self.gaps;
        must!(ctx, has_reason, "bumped its producer epoch without a sequence gap");
        self.partitions.insert(to.clone(), (session, false));
        1
    }

    pub fn on_response(
        &mut self,
        flight: &InFlight,
        response: &ProduceResponse,
        leaders: &Leaders,
    ) {
        let Request::Produce(request) = &*flight.request else { return };
        for (part, result) in request.partitions.iter().zip(&response.partitions) {
            self.gaps += i64::from(!result.error.is_ok());
            let partition = leaders.partition(&part.topic, part.partition);
            let known = partition.and_then(|it| self.partitions.get_mut(&it));
            if let (Some((session, is_accepted)), Some(it)) =
                (known, header_of(part.records.chunks()))
            {
                *is_accepted |=
                    result.error.is_ok() && *session == (it.producer_id, it.producer_epoch);
            }
        }
    }
}

impl Sends {
    pub(super) fn sent(
        &mut self,
        flight: &InFlight,
        leaders: &Leaders,
        transactions: &Transactions,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        let Request::Produce(request) = &*flight.request else { return };
        let may_linger = !self.is_ready(ctx) && !transactions.was_called_to_end();
        must!(ctx, !may_linger, "sent records before linger.ms had elapsed");
        let mut size = 0;
        for (index, part) in request.partitions.iter().enumerate() {
            let chunks = part.records.chunks();
            let to = leaders.partition(&part.topic, part.partition);
            let (Some(to), Some(header)) = (to, header_of(chunks)) else { continue };
            let room = self.sessions.sent(&to, &header, ctx);
            let before = self.batches_in_flight(&to);
            let is_new = self.batch(flight, index, &to, &chunks[0], leaders, ctx);
            must!(ctx, !is_new || before < room, "has too many batches of a partition in flight");
            size += chunks[0].len();
        }
        let limit =
            usize::try_from(ctx.settings.producer.max_request_size).expect("u32 fits in usize");
        let first = request.partitions.first().and_then(|it| header_of(it.records.chunks()));
        let fits = match (request.partitions.len(), first) {
            (1, Some(header)) => header.record_count > 1 || size <= limit + HEADER_BYTES,
            (_other, _) => size <= limit,
        };
        must!(ctx, fits, "sent {size} bytes, but max.request.size={limit}");
    }

    /// Returns whether the producer has a reason not to wait for more records.
    fn is_ready(&self, ctx: &ClientContext<'_, '_>) -> bool {
        let config = ctx.settings.producer;
        let has_lingered = |send: &Pending| match send.stage {
            SendStage::Unsent => ctx.now.since(send.since) >= config.linger,
            SendStage::Again | SendStage::Open => true,
            SendStage::InFlight(_) | SendStage::Refused | SendStage::Accepted(_) => false,
        };
        let may_be_full = || {
            let size: usize = self.sends.values().map(Pending::size).sum();
            let limit = u64::from(config.batch_size).min(config.buffer_memory);
            u64::try_from(size).is_ok_and(|size| size >= limit) || config.sequence_max != i32::MAX
        };
        !self.flushes.is_empty() || self.sends.values().any(has_lingered) || may_be_full()
    }

    fn batches_in_flight(&self, key: &Partition) -> usize {
        let (topic, partition) = key;
        let requests = self.sends.values().filter_map(|send| {
            let SendStage::InFlight(location) = send.stage else { return None };
            let is_same = send.first?.1 == *partition && send.record().topic == *topic;
            is_same.then_some(location.correlation)
        });
        requests.collect_tree::<BTreeSet<_>>().len()
    }

    /// Tracks the records of a batch. Returns `true` if none of them was sent before.
    fn batch(
        &mut self,
        flight: &InFlight,
        batch: usize,
        to: &Partition,
        bytes: &Bytes,
        leaders: &Leaders,
        ctx: &mut ClientContext<'_, '_>,
    ) -> bool {
        let is_one_way = matches!(&*flight.request, Request::Produce(it) if it.acks == Acks::None);
        let all = records(bytes).unwrap_or_default();
        let epoch = leaders.epoch(to);
        let mut is_new = true;
        let mut since = ctx.now;
        for (delta, record) in (0..).zip(&all) {
            let send = self.sends.values_mut().find(|send| send.record().value == record.value);
            let waits = |it: &&mut Pending| {
                matches!(it.stage, SendStage::Unsent | SendStage::Again | SendStage::Open)
            };
            let Some(send) = send.filter(waits) else {
                must!(ctx, false, "sent a record that was not waiting to be sent");
                continue;
            };
            let is_right = send.record().key == record.key && belongs(send, to, leaders, ctx);
            must!(
                ctx,
                is_right,
                "sent a record to {}-{}, which is the wrong partition",
                to.0,
                to.1
            );
            send.retry.tries("a batch", ctx);
            is_new &= send.first.is_none();
            since = since.min(send.since);
            send.since = since;
            send.first.get_or_insert((ctx.now, to.1));
            let correlation = flight.correlation;
            let timestamp = record.timestamp;
            let is_single = all.len() == 1;
            let location =
                RecordLocation { correlation, batch, delta, is_single, timestamp, epoch };
            send.stage = match is_one_way {
                true => SendStage::Accepted(accepted(location, to.1, None)),
                false => SendStage::InFlight(location),
            };
            self.due_count += usize::from(is_one_way);
        }
        is_new
    }
}

fn belongs(send: &Pending, to: &Partition, leaders: &Leaders, ctx: &ClientContext<'_, '_>) -> bool {
    let record = send.record();
    let (topic, partition) = to;
    let by_key =
        record.key.as_ref().filter(|_| ctx.settings.producer.partitioner == Partitioner::Murmur2);
    let is_match =
        match (send.first.map(|(_, first)| first).or(record.partition), by_key) {
            (Some(chosen), _) => chosen == *partition,
            (None, Some(key)) => leaders.counts(topic).into_iter().flatten().any(|count| {
                keys::hash(key).checked_rem(count) == usize::try_from(*partition).ok()
            }),
            (None, None) => true,
        };
    is_match && record.topic == *topic
}
