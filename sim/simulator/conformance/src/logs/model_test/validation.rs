//! Appends a client batch under random topic configs, and checks the stored bytes or the error.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::{BrokerCompression, TimestampType, TopicConfig};
use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::log::{Log, LogConfig};
use seedlog::machine::{Effect, Effects};
use seedlog::record::{BatchHeader, Builder, Codecs, Compression, HEADER_BYTES, repack};
use seedlog::time::Timestamp;
use seedlog_invariants::codecs::CODECS;

use super::{CheckResult, ID, ModelTest, expect};

/// The simulator's codecs with the level as a prefix, which shows whether the client or the broker
/// compressed a batch.
const LEVEL_PREFIXED: Codecs = Codecs {
    compress: |compression, level, records| {
        let level = level.unwrap_or(0).to_be_bytes();
        [&level[..], &(CODECS.compress)(compression, None, records)].concat()
    },
    open: |compression, packed, limit| (CODECS.open)(compression, &packed[4..], limit),
};
const CLIENT_LEVEL: Option<i32> = Some(1);
/// The position in a short first record, after its length, attributes and timestamp delta.
const OFFSET_DELTA: usize = 3;

fn packed(header: &BatchHeader, codec: Compression, level: Option<i32>, records: &[u8]) -> Bytes {
    match codec == Compression::None {
        true => repack(header, codec, records),
        false => repack(header, codec, &(LEVEL_PREFIXED.compress)(codec, level, records)),
    }
}

/// Returns the codec and level to store with. The level applies only if the topic names the codec
/// (KIP-390).
fn target(topic: &TopicConfig, source: Compression) -> (Compression, Option<i32>) {
    match topic.compression_type {
        BrokerCompression::Producer => (source, None),
        BrokerCompression::Uncompressed => (Compression::None, None),
        BrokerCompression::Snappy => (Compression::Snappy, None),
        BrokerCompression::Gzip => (Compression::Gzip, Some(topic.compression_gzip_level.0)),
        BrokerCompression::Lz4 => (Compression::Lz4, Some(topic.compression_lz4_level.0)),
        BrokerCompression::Zstd => (Compression::Zstd, Some(topic.compression_zstd_level.0)),
    }
}

impl ModelTest {
    fn draw_topic(&mut self, is_stamped: bool) -> TopicConfig {
        use BrokerCompression::{Gzip, Lz4, Producer, Snappy, Uncompressed, Zstd};
        use TimestampType::{CreateTime, LogAppendTime};
        TopicConfig {
            compression_type: self.rng.pick(&[
                Producer,
                Producer,
                Uncompressed,
                Gzip,
                Snappy,
                Lz4,
                Zstd,
            ]),
            message_timestamp_type: if is_stamped { LogAppendTime } else { CreateTime },
            message_timestamp_before_max_ms: 2,
            message_timestamp_after_max_ms: 1,
            ..TopicConfig::default()
        }
    }

    pub(super) fn validate(&mut self) -> CheckResult {
        let now = self.now;
        let is_stamped = self.rng.chance(1, 3);
        let mut topic = self.draw_topic(is_stamped);
        let ahead = self.rng.pick(&[-3, -2, 0, 0, 0, 0, 1, 2]);
        let mut builder = Builder::new();
        for value in [&b"v"[..], self.rng.pick(&[&b"w"[..], &[b'w'; 40]])] {
            builder.append(Timestamp(now.wall.0 + ahead), None, Some(value));
        }
        // A transactional batch without a producer id.
        let lacks_id = self.rng.chance(1, 16);
        let plain = if lacks_id { builder.transactional() } else { builder }.build();
        let header = BatchHeader::parse(&plain).expect("the batch is valid");
        let source = self.rng.pick(&[Compression::None, Compression::Gzip, Compression::Lz4]);
        let mut records = plain[HEADER_BYTES..].to_vec();
        let is_numbered = self.rng.chance(3, 4);
        records[OFFSET_DELTA] = if is_numbered { 0 } else { 2 };
        let claimed = header.with_times(self.rng.pick(&[header.max_timestamp, now.wall]), false);
        let sent = packed(&claimed, source, CLIENT_LEVEL, &records);

        let (codec, level) = target(&topic, source);
        let level = if codec == source && is_numbered { CLIENT_LEVEL } else { level };
        let newest = if is_stamped { now.wall } else { header.max_timestamp };
        let header = BatchHeader { base_offset: Offset::ZERO, leader_epoch: self.epoch, ..header };
        let header = header.with_times(newest, is_stamped);
        let stored = packed(&header, codec, level, &plain[HEADER_BYTES..]);
        let sizes = [&sent, &stored].map(|it| u32::try_from(it.len()).unwrap_or(u32::MAX));
        let limits = [1 << 20, 1 << 20, 1 << 20, sizes[0], sizes[0] - 1, sizes[1], sizes[1] - 1];
        topic.max_message_bytes = self.rng.pick(&limits);
        topic.segment_bytes = self.rng.pick(&limits);
        let causes = [
            (sizes[0] > topic.max_message_bytes, ErrorCode::MessageTooLarge),
            (lacks_id, ErrorCode::InvalidRecord),
            (!is_stamped && !(-2..=1).contains(&ahead), ErrorCode::InvalidTimestamp),
            (sizes[1] > topic.max_message_bytes, ErrorCode::MessageTooLarge),
            (sizes[1] > topic.segment_bytes, ErrorCode::RecordListTooLarge),
        ];
        let rejection = causes.into_iter().find_map(|(applies, error)| applies.then_some(error));

        let topic = Arc::new(topic);
        let out = &mut Effects::new();
        let config = LogConfig { topic, codecs: Some(LEVEL_PREFIXED), ..self.log.config().clone() };
        let mut log = Log::create(ID, Arc::clone(self.log.name()), config, out);
        let error = log.append_as_leader(now, self.epoch, &sent, out).err();
        let append = Effect::Append { log: ID, base: Offset::ZERO, batch: stored };
        let is_stored = out.as_slice().contains(&append);
        expect(
            error == rejection && is_stored == rejection.is_none(),
            "the stored batch or the error",
        )
    }
}
