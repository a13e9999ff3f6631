//! Reads `[workload]`.

use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_world::value::{Range, Ratio, Span};

use super::client::Client;
use super::read::{Table, ms, pace, u32_of};
use super::text::Error;

/// The behavior of the workload's producers and consumers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadSettings {
    /// Producers are named p1, p2, ...
    pub producers: u32,
    /// Consumers are named k1, k2, ... A consumer outside a group reads all partitions of all
    /// topics.
    pub consumers: u32,
    /// Time between two sends of one producer.
    pub every: Span,
    /// The number of distinct keys per producer. 0 means records have no key.
    pub keys: u64,
    /// The bytes of padding in a value, in addition to its unique id.
    pub padding: Range,
    /// The maximum number of unacknowledged sends per producer.
    pub pending: u64,
    /// The number of records per producer. 0 means no limit.
    pub records: u64,
    /// If false, only a script sends.
    pub automatic: bool,
    /// The maximum number of records per poll.
    pub poll_records: u64,
    /// The `rare-calls` key: the probability that a send or poll comes with a rarely used call.
    pub rare_calls: Ratio,
    /// The topics that producers write to: all except those that feeds and applications write to.
    pub topics: Vec<Arc<str>>,
}

pub(super) fn workload(
    root: &mut Table<'_>,
    client: Option<Client>,
) -> Result<WorkloadSettings, Error> {
    let mut table = root.table_or_empty("workload")?;
    let limit = u64::from(u32::MAX);
    let poll_records = client.map_or(500, Client::poll_records);
    let workload = WorkloadSettings {
        producers: table.number("producers", 0, 1_000)?.map_or(1, u32_of),
        consumers: table.number("consumers", 0, 1_000)?.map_or(1, u32_of),
        every: pace(&mut table, Duration::from_micros(1))?.unwrap_or(Span::new(ms(10), ms(10))),
        keys: table.number("keys", 0, 100_000)?.unwrap_or(16),
        padding: table.range("padding")?.unwrap_or(Range::new(0, 64)),
        pending: table.number("pending", 1, limit)?.unwrap_or(64),
        records: table.number("records", 0, limit)?.unwrap_or(0),
        automatic: table.boolean("automatic")?.unwrap_or(true),
        poll_records: table.number("poll-records", 1, limit)?.unwrap_or(poll_records),
        rare_calls: table.ratio("rare-calls")?.unwrap_or(Ratio::NEVER),
        topics: Vec::new(),
    };
    if workload.padding.high > 1 << 20 {
        return Err(table.invalid("padding", "the padding exceeds 1 MiB", "use at most 1048576"));
    }
    table.end()?;
    Ok(workload)
}
