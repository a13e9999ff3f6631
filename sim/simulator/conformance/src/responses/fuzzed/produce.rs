//! Fuzzes Produce with batches that are malformed, duplicated, out of sequence, or from an old
//! producer epoch.

use seedlog::config::{BrokerCompression, TimestampType};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::log::{Producer, SentBatch};
use seedlog::machine::Effect;
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest, ProducedPartition};
use seedlog::message::transaction::TransactionVersion;
use seedlog::message::{Records, Request, Response};
use seedlog::record::{self, BatchHeader};
use seedlog::time::Timestamp;
use seedlog_invariants::codecs::CODECS;

use super::batch::{BatchDefect, BatchSpec, Sender};
use super::{CheckResult, Fuzzer, REQUEST_TIMEOUT, SentRequest};
use crate::logs::sequence_after;
use crate::responses::leader_of;
use crate::responses::produce::needs_keys;
use crate::stabilization::error_of;

/// Batches are padded only to size limits up to this many bytes.
const MAX_PADDED_BYTES: usize = 4_096;
/// The maximum overhead that a compression codec adds to a short batch.
const CODEC_OVERHEAD: usize = 128;

impl Fuzzer {
    pub(super) fn produce(&mut self) -> CheckResult {
        let Some(draft) = self.draft() else { return Ok(()) };
        let (topic, partition) = self.partition_ref(self.id);
        let part = ProducePartition { topic, partition, records: Records::Inline(draft.chunks()) };
        let is_named = draft.is_transactional && self.rng.chance(7, 8);
        let unusual = self.rng.pick(&[Acks::None, Acks::None, Acks::Invalid]);
        let acks =
            self.rng.pick(&[Acks::All, Acks::All, Acks::All, Acks::Leader, Acks::Leader, unusual]);
        let known =
            draft.sender.and_then(|it| self.replica().log().producers().get(it.id)).cloned();
        let is_in_transaction = draft.sender.zip(known.as_ref()).is_some_and(|(sender, known)| {
            known.epoch == sender.epoch && known.transaction_start.is_some()
        });
        let duplicate = self.check_sequence(&draft, known.as_ref());
        let mut causes = self.causes(&draft, &part, acks);
        causes.extend(duplicate.err());
        if draft.is_transactional && !is_named {
            causes.push(ErrorCode::TransactionalIdAuthorizationFailed);
        }
        let end = self.replica().log().end_offset();
        let request = self.send(Request::Produce(ProduceRequest {
            transactional_id: is_named.then(|| "stray".into()),
            version: TransactionVersion::V2,
            acks,
            timeout: REQUEST_TIMEOUT,
            partitions: vec![part.clone()],
            client_id: None,
        }));
        let is_untouched = self.replica().log().end_offset() == end;
        if is_named && !is_in_transaction {
            // KIP-890.
            return self.expect(
                &request,
                is_untouched,
                "no append before the coordinator has verified the partition",
            );
        } else if !causes.is_empty() {
            let holds = is_untouched && self.is_refused(&request, &part, acks, &causes);
            return self.expect(&request, holds, (draft, causes));
        }
        let (base, timestamp) = if let Ok(Some(sent)) = duplicate {
            self.expect(&request, is_untouched, sent)?;
            (sent.base, sent.timestamp)
        } else {
            let stored = self.stored(&request, &draft, end);
            self.expect(&request, stored.is_some(), ("an append", draft))?;
            (end, stored.unwrap_or_default())
        };
        let is_stamped = self.replica().log().config().topic.message_timestamp_type
            == TimestampType::LogAppendTime;
        let expected = ProducedPartition {
            base_offset: base,
            log_append_time: if is_stamped { timestamp } else { Timestamp::NONE },
            log_start_offset: self.replica().log().start_offset(),
            ..ProducedPartition::refused(&part, ErrorCode::None)
        };
        let last = duplicate.ok().flatten().map_or(base + (draft.count - 1), |sent| sent.last);
        self.acknowledges(&request, acks, &expected, last.next())
    }

    /// Picks a batch to send. Returns `None` if it is unclear whether the batch exceeds the size
    /// limit after compression.
    fn draft(&mut self) -> Option<BatchSpec> {
        let topic = self.replica().log().config().topic.clone();
        let (sender, count) = self.draw_sender();
        let latest = self.now.wall.0 + topic.message_timestamp_after_max_ms.min(1 << 40);
        let late = Timestamp(latest + self.rng.pick(&[0, 1]));
        let mut draft = BatchSpec {
            sender,
            is_transactional: sender.is_some() && self.rng.chance(1, 3),
            count,
            timestamp: if self.rng.chance(1, 12) { late } else { self.now.wall },
            has_keys: self.rng.chance(11, 12),
            padding: 0,
            flaw: None,
        };
        let limit = usize::try_from(topic.max_message_bytes.min(topic.segment_bytes)).ok()?;
        let is_plain = matches!(
            topic.compression_type,
            BrokerCompression::Producer | BrokerCompression::Uncompressed
        );
        if self.rng.chance(1, 4) {
            draft.flaw = Some(self.rng.pick(&BatchDefect::ALL));
            draft.is_transactional = false;
        } else if is_plain && limit <= MAX_PADDED_BYTES && self.rng.chance(1, 6) {
            let target_size = limit + self.rng.index(2);
            // The second pass corrects for the length fields, which grow with the value.
            for _ in 0..2 {
                draft.padding =
                    (draft.padding + target_size).saturating_sub(draft.chunks()[0].len());
            }
        }
        (is_plain || draft.chunks()[0].len() + CODEC_OVERHEAD <= limit).then_some(draft)
    }

    /// Picks a producer, usually one that the log has state for, and a record count.
    fn draw_sender(&mut self) -> (Option<Sender>, i64) {
        let log = self.replica().log().clone();
        let count = self.rng.pick(&[1, 2, 3]);
        let all: Vec<(ProducerId, &Producer)> = log.producers().iter().collect();
        if all.is_empty() || self.rng.chance(1, 6) {
            let id = ProducerId(i64::MAX);
            let epoch = ProducerEpoch(1);
            let new =
                Sender { id, epoch, sequence: self.rng.pick(&[0, 1, log.config().sequence_max]) };
            return (self.rng.pick(&[None, Some(new)]), count);
        }
        let (id, known) = self.rng.pick(&all);
        let epoch =
            ProducerEpoch(known.epoch.0.saturating_add(self.rng.pick(&[0, 0, 0, 0, 1, -1])).max(0));
        let after = |sequence, by| sequence_after(sequence, by, log.config().sequence_max);
        let next = known.batches().last().map_or(0, |last| after(last.last_sequence, 1));
        let (sequence, count) = if !known.batches().is_empty() && self.rng.chance(1, 3) {
            let sent = self.rng.pick(known.batches());
            (sent.first_sequence, sent.last - sent.base + self.rng.pick(&[1, 1, 1, 2]))
        } else {
            (self.rng.pick(&[next, next, next, after(next, 1), after(next, -1), 0]), count)
        };
        (Some(Sender { id, epoch, sequence }), count)
    }

    /// Checks the sequence number (KIP-98). Returns the earlier batch for a duplicate, `None` for
    /// the producer's next batch, and otherwise the error.
    fn check_sequence(
        &self,
        draft: &BatchSpec,
        known: Option<&Producer>,
    ) -> Result<Option<SentBatch>, ErrorCode> {
        let Some((sender, known)) = draft.sender.zip(known) else { return Ok(None) };
        let after =
            |sequence, by| sequence_after(sequence, by, self.replica().log().config().sequence_max);
        let window = if sender.epoch == known.epoch { known.batches() } else { &[] };
        let numbers = (sender.sequence, after(sender.sequence, draft.count - 1));
        let repeated = window.iter().rfind(|it| (it.first_sequence, it.last_sequence) == numbers);
        if repeated.is_some() {
            Ok(repeated.copied())
        } else if sender.epoch < known.epoch {
            Err(ErrorCode::InvalidProducerEpoch)
        } else if known.transaction_start.is_some() && !draft.is_transactional {
            Err(ErrorCode::InvalidTxnState)
        } else if sender.sequence != window.last().map_or(0, |it| after(it.last_sequence, 1)) {
            Err(ErrorCode::OutOfOrderSequenceNumber)
        } else {
            Ok(None)
        }
    }

    /// Returns all errors that apply to a batch, regardless of its producer. The response may
    /// report any of them.
    fn causes(&self, draft: &BatchSpec, part: &ProducePartition, acks: Acks) -> Vec<ErrorCode> {
        let replica = self.replica();
        let topic = &self.replica().log().config().topic;
        let size = u32::try_from(part.records.chunks()[0].len()).unwrap_or(u32::MAX);
        let is_ahead = topic.message_timestamp_type == TimestampType::CreateTime
            && draft.timestamp.0 - self.now.wall.0 > topic.message_timestamp_after_max_ms;
        let causes = [
            (self.is_internal(), ErrorCode::InvalidTopicException),
            (acks == Acks::Invalid, ErrorCode::InvalidRequiredAcks),
            (!draft.has_keys && needs_keys(replica), ErrorCode::InvalidRecord),
            (is_ahead, ErrorCode::InvalidTimestamp),
            (size > topic.max_message_bytes, ErrorCode::MessageTooLarge),
            (size > topic.segment_bytes, ErrorCode::RecordListTooLarge),
        ];
        let write_error = self.write_error().filter(|_| acks == Acks::All || !replica.leads());
        let causes = causes.into_iter().filter_map(|(applies, error)| applies.then_some(error));
        causes.chain(write_error).chain(draft.flaw.and_then(BatchDefect::error)).collect()
    }

    fn reply(&self, sent: &SentRequest) -> Option<&ProducedPartition> {
        let Response::Produce(reply) = self.response(sent)? else { return None };
        reply.partitions.first()
    }

    fn is_refused(
        &self,
        sent: &SentRequest,
        part: &ProducePartition,
        acks: Acks,
        causes: &[ErrorCode],
    ) -> bool {
        if acks == Acks::None {
            return self.effects(sent).contains(&Effect::Close { conn: sent.conn });
        }
        self.reply(sent).is_some_and(|reply| {
            let leader = leader_of(&self.broker, &part.topic, part.partition);
            let current_leader = leader.filter(|_| reply.error == ErrorCode::NotLeaderOrFollower);
            let expected = ProducedPartition {
                current_leader,
                ..ProducedPartition::refused(part, reply.error)
            };
            causes.contains(&reply.error) && *reply == expected
        })
    }

    /// Returns the timestamp of the appended batch, or `None` if the batch is missing or wrong.
    fn stored(&self, sent: &SentRequest, draft: &BatchSpec, base: Offset) -> Option<Timestamp> {
        let batch = self.effects(sent).iter().find_map(|effect| {
            if let Effect::Append { batch, .. } = effect { Some(batch) } else { None }
        })?;
        let header: BatchHeader = record::verify(batch).ok()?;
        let records = record::records(&record::open_batch(batch, Some(CODECS)).ok()?).ok()?;
        let time = match self.replica().log().config().topic.message_timestamp_type {
            TimestampType::CreateTime => draft.timestamp,
            TimestampType::LogAppendTime => self.now.wall,
        };
        let expected = (0..draft.count).map(|number| (base + number, time));
        let is_right = records.iter().map(|it| (it.offset, it.timestamp)).eq(expected)
            && (header.max_timestamp, header.leader_epoch) == (time, self.replica().leader_epoch());
        is_right.then_some(time)
    }

    fn acknowledges(
        &mut self,
        sent: &SentRequest,
        acks: Acks,
        expected: &ProducedPartition,
        required: Offset,
    ) -> CheckResult {
        if acks == Acks::None {
            let is_served = self.effects(sent).iter().any(|it| matches!(it, Effect::Served { .. }));
            return self.expect(sent, is_served && self.response(sent).is_none(), "no response");
        }
        if acks == Acks::All {
            if self.replica().high_watermark() < required && self.rng.chance(1, 4) {
                let is_late = |it: &Response| error_of(it) == Some(ErrorCode::RequestTimedOut);
                return self.times_out(sent, REQUEST_TIMEOUT, is_late);
            }
            self.replicate(sent, required)?;
        }
        let holds = self.reply(sent).map_or(acks == Acks::All, |reply| reply == expected);
        self.expect(sent, holds, expected)
    }
}
