//! Settings of topics.

use alloc::format;
use alloc::string::{String, ToString};

use super::known::{self, items};
use super::{ExtraSettings, Setting};
use crate::time::Duration;

/// `cleanup.policy`: a list, in any order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CleanupPolicy {
    Delete,
    Compact,
    CompactDelete,
    /// An empty list: no record is ever removed.
    Keep,
}

impl Setting for CleanupPolicy {
    fn parse(text: &str) -> Result<Self, &'static str> {
        let has = |word: &str| items(text).any(|item| item == word);
        if !items(text).all(|item| matches!(item, "compact" | "delete")) {
            return Err("a list of: compact delete");
        }
        Ok(match (has("compact"), has("delete")) {
            (false, true) => CleanupPolicy::Delete,
            (true, false) => CleanupPolicy::Compact,
            (true, true) => CleanupPolicy::CompactDelete,
            (false, false) => CleanupPolicy::Keep,
        })
    }
    fn print(&self) -> String {
        match self {
            CleanupPolicy::Delete => "delete",
            CleanupPolicy::Compact => "compact",
            CleanupPolicy::CompactDelete => "compact,delete",
            CleanupPolicy::Keep => "",
        }
        .to_string()
    }
}

setting_enum!(
    /// `message.timestamp.type`
    TimestampType { CreateTime = "CreateTime", LogAppendTime = "LogAppendTime", }
);
setting_enum!(
    /// `compression.type`: the codec for stored batches. `producer` keeps the producer's codec.
    BrokerCompression {
        Producer = "producer", Uncompressed = "uncompressed",
        Gzip = "gzip", Snappy = "snappy", Lz4 = "lz4", Zstd = "zstd",
    }
);
level_setting!(
    /// `compression.gzip.level`. -1 uses the codec's default.
    GzipLevel: 1..=9 | -1, "1 to 9, or -1"
);
level_setting!(
    /// `compression.lz4.level`
    Lz4Level: 1..=17, "1 to 17"
);
level_setting!(
    /// `compression.zstd.level`
    ZstdLevel: -131_072..=22, "-131072 to 22"
);
settings! {
    /// Settings of a topic.
    TopicConfig, others: ExtraSettings = known::of_topic, known::of_topics {
        cleanup_policy: CleanupPolicy = CleanupPolicy::Delete, "cleanup.policy";
        compression_gzip_level: GzipLevel = GzipLevel(-1), "compression.gzip.level";
        compression_lz4_level: Lz4Level = Lz4Level(9), "compression.lz4.level";
        compression_type: BrokerCompression = BrokerCompression::Producer, "compression.type";
        compression_zstd_level: ZstdLevel = ZstdLevel(3), "compression.zstd.level";
        delete_retention: Duration = Duration::from_secs(86_400), "delete.retention.ms";
        flush_messages: i64 = i64::MAX, "flush.messages", 1;
        max_message_bytes: u32 = 1_048_588, "max.message.bytes";
        message_timestamp_after_max_ms: i64 = 3_600_000, "message.timestamp.after.max.ms", 0;
        message_timestamp_before_max_ms: i64 = i64::MAX, "message.timestamp.before.max.ms", 0;
        message_timestamp_type: TimestampType = TimestampType::CreateTime, "message.timestamp.type";
        min_insync_replicas: u32 = 1, "min.insync.replicas", 1;
        retention: Option<Duration> = Some(Duration::from_secs(7 * 86_400)), "retention.ms";
        retention_bytes: Option<u64> = None, "retention.bytes";
        segment_bytes: u32 = 1 << 30, "segment.bytes", 14;
        segment_age: Duration = Duration::from_secs(7 * 86_400), "segment.ms", 1;
        /// seedlog extension: rolls a segment after this many records, so that small logs have
        /// several segments.
        segment_records: u32 = u32::MAX, "segment.records", 1;
        unclean_leader_election: bool = false, "unclean.leader.election.enable";
    }
}
