//! Validates a producer's batch before the leader appends it. Modeled on Kafka's `LogValidator`.
//! Header fields are trusted only if the records match them.

use alloc::borrow::Cow;

use bytes::Bytes;

use crate::config::{BrokerCompression, TimestampType, TopicConfig};
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset};
use crate::log::Log;
use crate::record::{
    BatchHeader, Compression, MAGIC_AT, RecordRequirements, RecordSummary, number, open, repack,
    stamp, stamp_times, survey, verify,
};
use crate::time::Now;

impl Log {
    /// Validates a batch, and returns its header and bytes as they will be appended.
    ///
    /// # Errors
    /// The error code for the producer.
    pub(super) fn validate(
        &self,
        now: Now,
        epoch: LeaderEpoch,
        batch: &Bytes,
    ) -> Result<(BatchHeader, Bytes), ErrorCode> {
        let topic = &self.config().topic;
        let claimed = check_header(batch, topic)?;
        let records = open(&claimed, batch, self.config().codecs)?;
        let found = survey(&claimed, &records, &self.requirements(now))?;
        let by_broker = topic.message_timestamp_type == TimestampType::LogAppendTime;
        let max_timestamp = if by_broker { now.wall } else { found.max_timestamp };
        let header = BatchHeader { base_offset: self.end, leader_epoch: epoch, ..claimed };
        let header = header.with_times(max_timestamp, by_broker);
        let target = target(topic, claimed.compression());
        let stored = if target != claimed.compression() || !found.is_numbered {
            self.rebuild(&claimed, &header, target, records, found)?
        } else if header.attributes == claimed.attributes && max_timestamp == claimed.max_timestamp
        {
            // The common case: the CRC is unchanged.
            stamp(batch, self.end, epoch)
        } else {
            stamp_times(batch, self.end, epoch, max_timestamp, by_broker)
        };
        check_size(&stored, topic.max_message_bytes, ErrorCode::MessageTooLarge)?;
        check_size(&stored, topic.segment_bytes, ErrorCode::RecordListTooLarge)?;
        let header = BatchHeader::parse(&stored).expect("the batch was validated");
        Ok((header, stored))
    }

    fn requirements(&self, now: Now) -> RecordRequirements {
        let topic = &self.config().topic;
        let timestamps = match topic.message_timestamp_type {
            TimestampType::LogAppendTime => None,
            TimestampType::CreateTime => {
                let first = now.wall.0.saturating_sub(topic.message_timestamp_before_max_ms);
                Some(first..=now.wall.0.saturating_add(topic.message_timestamp_after_max_ms))
            }
        };
        RecordRequirements { keyed: self.config().compacts(), timestamps }
    }

    /// Rebuilds the batch with consecutive offsets and the topic's compression.
    fn rebuild(
        &self,
        claimed: &BatchHeader,
        header: &BatchHeader,
        target: Compression,
        mut records: Cow<'_, [u8]>,
        found: RecordSummary,
    ) -> Result<Bytes, ErrorCode> {
        if !found.is_numbered {
            records = number(claimed, &records).into();
        }
        if target != Compression::None {
            let codecs = self.config().codecs.ok_or(ErrorCode::UnsupportedCompressionType)?;
            let level = level(&self.config().topic, target);
            records = (codecs.compress)(target, level, &records).into();
        }
        Ok(repack(header, target, &records))
    }
}

/// Parses the header and checks that a client may send it.
fn check_header(batch: &[u8], topic: &TopicConfig) -> Result<BatchHeader, ErrorCode> {
    if !is_single_v2_batch(batch) {
        return Err(ErrorCode::InvalidRecord);
    }
    check_size(batch, topic.max_message_bytes, ErrorCode::MessageTooLarge)?;
    let header = verify(batch)?;
    // Only a broker may set the `LogAppendTime` flag.
    if header.is_log_append_time() {
        return Err(ErrorCode::InvalidTimestamp);
    }
    let good = i64::from(header.last_offset_delta) + 1 == i64::from(header.record_count)
        && header.base_offset == Offset::ZERO
        && !header.is_control()
        && header.producer_fields_agree();
    if good { Ok(header) } else { Err(ErrorCode::InvalidRecord) }
}

/// Returns `false` for an older message format or for multiple batches. These get a non-retriable
/// error, because a retry would fail again.
fn is_single_v2_batch(batch: &[u8]) -> bool {
    let is_old = batch.get(MAGIC_AT).is_some_and(|magic| *magic < 2);
    let first = BatchHeader::parse(batch);
    let second = first.map(|first| BatchHeader::parse(&batch[first.size()..]));
    !is_old && !matches!(second, Ok(Ok(_)))
}

fn check_size(batch: &[u8], max: u32, error: ErrorCode) -> Result<(), ErrorCode> {
    if u32::try_from(batch.len()).is_ok_and(|size| size <= max) { Ok(()) } else { Err(error) }
}

/// Returns the compression with which the topic stores a batch that arrived with `source`.
fn target(topic: &TopicConfig, source: Compression) -> Compression {
    match topic.compression_type {
        BrokerCompression::Producer => source,
        BrokerCompression::Uncompressed => Compression::None,
        BrokerCompression::Gzip => Compression::Gzip,
        BrokerCompression::Snappy => Compression::Snappy,
        BrokerCompression::Lz4 => Compression::Lz4,
        BrokerCompression::Zstd => Compression::Zstd,
    }
}

/// Returns the compression level. It applies only if the topic specifies the codec (KIP-390).
fn level(topic: &TopicConfig, target: Compression) -> Option<i32> {
    match target {
        _ if topic.compression_type == BrokerCompression::Producer => None,
        Compression::Gzip => Some(topic.compression_gzip_level.0),
        Compression::Lz4 => Some(topic.compression_lz4_level.0),
        Compression::Zstd => Some(topic.compression_zstd_level.0),
        Compression::None | Compression::Snappy | Compression::Unknown => None,
    }
}
