//! Reads what clients do.

use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_sim_world::value::{Range, Ratio, Span};

use super::client::Client;
use super::read::{Table, ms, pace, u32_of};
use super::text::Error;

/// What the clients do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadSettings {
    /// Named p1, p2, ..
    pub producers: u32,
    /// Named k1, k2, ..; each reads all partitions of all topics from the start, unless it is a
    /// member of a group.
    pub consumers: u32,
    /// Time between two sends of one producer.
    pub every: Span,
    /// Distinct keys of one producer; 0: records without keys.
    pub keys: u64,
    /// Bytes of a value beside its identity.
    pub padding: Range,
    /// Sends that a producer may have unanswered.
    pub pending: u64,
    /// Stop after so many records of each producer; 0: go on.
    pub records: u64,
    /// Off: only a script sends.
    pub automatic: bool,
    /// The most records that a poll takes.
    pub poll_records: u64,
    /// How often a send or a poll comes with a call that applications seldom make.
    pub whims: Ratio,
    /// What producers send to: all topics but those that feeds and applications write.
    pub topics: Vec<Arc<str>>,
}

pub(super) fn workload(
    root: &mut Table<'_>,
    client: Option<Client>,
) -> Result<WorkloadSettings, Error> {
    let mut workload = WorkloadSettings {
        producers: 1,
        consumers: 1,
        every: Span::new(ms(10), ms(10)),
        keys: 16,
        padding: Range::new(0, 64),
        pending: 64,
        records: 0,
        automatic: true,
        poll_records: client.map_or(500, Client::poll_records),
        whims: Ratio::NEVER,
        topics: Vec::new(),
    };
    let Some(mut table) = root.table("workload")? else { return Ok(workload) };
    let limit = u64::from(u32::MAX);
    if let Some(producers) = table.number("producers", 0, 1_000)? {
        workload.producers = u32_of(producers);
    }
    if let Some(consumers) = table.number("consumers", 0, 1_000)? {
        workload.consumers = u32_of(consumers);
    }
    let paddings = table.place_of("padding");
    workload.every = pace(&mut table, Duration::from_micros(1))?.unwrap_or(workload.every);
    workload.keys = table.number("keys", 0, 100_000)?.unwrap_or(workload.keys);
    workload.padding = table.range("padding")?.unwrap_or(workload.padding);
    workload.pending = table.number("pending", 1, limit)?.unwrap_or(workload.pending);
    workload.records = table.number("records", 0, limit)?.unwrap_or(workload.records);
    workload.automatic = table.boolean("automatic")?.unwrap_or(workload.automatic);
    let poll_records = table.number("poll-records", 1, limit)?;
    workload.poll_records = poll_records.unwrap_or(workload.poll_records);
    workload.whims = table.ratio("whims")?.unwrap_or(workload.whims);
    if workload.padding.high > 1 << 20 {
        return Err(table.error("padding", paddings, "values above a mebibyte", "pad less"));
    }
    table.end()?;
    Ok(workload)
}
