//! Conformance checks D5 and D6: batches that a broker appends can be read back, and logs are
//! rolled and flushed on time.

use std::collections::BTreeMap;

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::config::{BrokerCompression, TimestampType, TopicConfig};
use seedlog::coordinator::{group, kind_of};
use seedlog::ids::{LogId, Offset};
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest};
use seedlog::record::{self, BatchHeader, Compression};
use seedlog::replica::Replica;
use seedlog::time::millis;

use super::context::{CheckContext, Step};
use super::responses::{find_replica, is_valid, min_isr, replica_of};

/// The state of the tail of each of a broker's logs.
#[derive(Clone, Default)]
pub struct Writes(BTreeMap<LogId, End>);

#[derive(Clone, Default)]
struct End {
    /// The first offset appended since the last flush request.
    unflushed: Option<Offset>,
    /// The earliest known batch of the active segment, and the bytes appended from that batch on.
    segment: Option<(BatchHeader, usize)>,
}

impl Writes {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other effects do not change a log's end"
    )]
    pub fn step(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        for effect in step.effects {
            match effect {
                Effect::Append { log, batch, .. }
                    if let Some(replica) = replica_of(broker, *log) =>
                {
                    self.0.entry(*log).or_default().appended(batch, replica, cx);
                    reads_back(batch, replica, broker, cx);
                    if let [request] = &step.begun[..]
                        && let Request::Produce(request) = &**request
                        && matches!(step.input, Input::Request { .. })
                    {
                        stores(request, batch, replica, step, broker, cx);
                    }
                }
                Effect::Flush { log, .. } if let Some(end) = self.0.get_mut(log) => {
                    end.unflushed = None
                }
                Effect::Roll { log } => self.0.entry(*log).or_default().segment = None,
                Effect::Truncate { log, .. }
                | Effect::Trim { log, .. }
                | Effect::Remove { log } => {
                    self.0.remove(log);
                }
                _ => {}
            }
        }
        for effect in step.effects {
            if let Effect::Append { log, .. } = effect
                && let Some(End { unflushed: Some(from), segment: Some((first, _)) }) =
                    self.0.get(log)
                && let Some(replica) = replica_of(broker, *log)
            {
                let log = replica.log();
                let is_allowed = *from >= first.base_offset
                    && log.end_offset() - *from < log.config().topic.flush_messages;
                rule!(
                    cx,
                    LogKeeping,
                    is_allowed,
                    "did not flush {} from offset {from} on",
                    replica.id()
                );
            }
        }
    }
}

impl End {
    fn appended(&mut self, batch: &Bytes, replica: &Replica, cx: &mut CheckContext<'_>) {
        let Ok(header) = BatchHeader::parse(batch) else { return };
        self.unflushed.get_or_insert(header.base_offset);
        let (first, bytes) = self.segment.get_or_insert((header, 0));
        let is_first = std::mem::replace(bytes, *bytes + batch.len()) == 0;
        let TopicConfig { segment_bytes, segment_age, segment_records, .. } =
            *replica.log().config().topic;
        let begins = replica.log().segments().any(|segment| segment.base == first.base_offset);
        let fits = u32::try_from(*bytes).is_ok_and(|bytes| bytes <= segment_bytes)
            && header.last_offset() - first.base_offset < i64::from(segment_records)
            && (!begins || header.max_timestamp.0 - first.max_timestamp.0 <= millis(segment_age));
        rule!(cx, LogKeeping, is_first || fits, "appended to a full segment of {}", replica.id());
    }
}

/// Checks that a leader appends only valid batches, and stores them as the topic config requires.
fn stores(
    request: &ProduceRequest,
    batch: &Bytes,
    replica: &Replica,
    step: &Step<'_>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let is_match = |part: &&ProducePartition| {
        find_replica(broker, &part.topic, part.partition).is_some_and(|it| it.id() == replica.id())
    };
    let (Some(part), Ok(header)) =
        (request.partitions.iter().find(is_match), BatchHeader::parse(batch))
    else {
        return;
    };
    let id = replica.id();
    let topic = &replica.log().config().topic;
    let has_isr = request.acks != Acks::All
        || replica.isr_view().is_some_and(|isr| isr.committed.len() >= min_isr(replica));
    let is_allowed = has_isr
        && is_valid(part.records.chunks(), replica)
        && header.max_timestamp.0 - step.now.wall.0 <= topic.message_timestamp_after_max_ms;
    rule!(cx, TrueAnswer, is_allowed, "appended a batch to {id} that it should have rejected");
    let is_stamped = topic.message_timestamp_type == TimestampType::LogAppendTime;
    let is_uncompressed = header.compression() == Compression::None;
    let is_stored = header.is_log_append_time() == is_stamped
        && (!is_stamped || header.max_timestamp == step.now.wall)
        && (topic.compression_type == BrokerCompression::Producer
            || is_uncompressed == (topic.compression_type == BrokerCompression::Uncompressed));
    rule!(
        cx,
        LogKeeping,
        is_stored,
        "stored a batch of {id} with a timestamp or compression that contradicts the topic config"
    );
}

fn reads_back(batch: &Bytes, replica: &Replica, broker: &Broker, cx: &mut CheckContext<'_>) {
    let header = record::verify(batch);
    rule!(cx, LogKnowledge, header.is_ok(), "appended a corrupt batch to {}", replica.id());
    let is_group_shard =
        replica.leads() && kind_of(broker.image(), replica.id()) == Some(CoordinatorKind::Group);
    if is_group_shard && header.is_ok_and(|header| !header.is_control()) {
        for record in record::records(batch).unwrap_or_default() {
            let is_read =
                group::reads_back(&record.key.unwrap_or_default(), record.value.as_deref());
            rule!(
                cx,
                LogKnowledge,
                is_read,
                "wrote a record at {} offset {} that the next coordinator would read back \
                 differently",
                replica.id(),
                record.offset
            );
        }
    }
}
