//! Tracks consumers without a group. Each one reads every partition independently.

use std::sync::Arc;

use indexmap::map::Entry;
use seedlog::ids::Offset;
use seedlog::op::ConsumedRecord;
use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::Tag;
use seedlog_world::ProcessId;

use super::end::Logs;
use super::groups::is_readable;
use super::latency::{Latency, Period};
use super::processing::{KeyOrder, Processed};
use super::reason::Change;
use super::written::Written;
use super::{
    ByPartition, DeliveryReport, EndOfRun, Reason, Statement, TopicPartition, counted, length,
};
use crate::cause::Cause;

#[derive(Clone, Debug)]
pub struct StandaloneConsumer {
    pub process: ProcessId,
    pub name: Arc<str>,
    parts: ByPartition<Position>,
    /// When its process started. `None` while it is down, which does not count as waiting.
    up: Option<Instant>,
    /// The longest interval in which it read none of a partition's available records, and the
    /// partition.
    longest: Option<(Period, TopicPartition)>,
    /// The time from the creation of a record until the consumer gets it.
    pub latency: Latency,
    /// The highest position that it has reached in each partition, across restarts.
    furthest: ByPartition<Offset>,
    /// The offset ranges that it skipped at startup: partition, first offset and end offset.
    pub gaps: Vec<(TopicPartition, Offset, Offset)>,
    /// The number of records that it read again after a restart.
    pub reprocessed: u64,
    /// The number of records that it read again because its position was truncated from the log.
    rewound: u64,
    /// The records that it has read, across restarts.
    pub read: ByPartition<Processed>,
    pub order: KeyOrder,
    /// When it last read a record for the first time.
    pub progressed: Option<Instant>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Position {
    /// The next offset to read.
    next: Offset,
    last: Instant,
    /// Whether it moved backward since the consumer started.
    is_rewound: bool,
}

impl StandaloneConsumer {
    #[must_use]
    pub fn new(process: ProcessId, name: Arc<str>) -> Self {
        StandaloneConsumer {
            process,
            name,
            parts: ByPartition::default(),
            up: Some(Instant::ZERO),
            longest: None,
            latency: Latency::default(),
            furthest: ByPartition::default(),
            gaps: Vec::new(),
            reprocessed: 0,
            rewound: 0,
            read: ByPartition::default(),
            order: KeyOrder::default(),
            progressed: None,
        }
    }

    pub fn polled(&mut self, records: &[ConsumedRecord], written: &Written, now: Instant) {
        let is_same = |one: &ConsumedRecord, next: &ConsumedRecord| {
            one.partition == next.partition && one.topic == next.topic
        };
        for records in records.chunk_by(is_same) {
            for record in records {
                let created = written.created_at(record).min(now);
                self.latency.took(super::ms(now.since(created)));
            }
            let first = &records[0];
            let last = &records[records.len() - 1];
            let tp = (first.topic.clone(), first.partition);
            let since = written.readable_since(first, now);
            let since = since.max(self.up.unwrap_or(now));
            let part = self.parts.entry(tp.clone());
            let is_new = matches!(part, Entry::Vacant(_));
            let part = part.or_default();
            let is_rewound = !is_new && (part.is_rewound || first.offset < part.next);
            let read = self.read.entry(tp.clone()).or_default();
            // After a truncation, an offset that was read before may hold another record.
            for record in records {
                let tag = Tag::of(record.key.as_ref(), record.value.as_ref());
                if !read.mark(record.offset, Some(tag)) {
                    self.order.processed(record, now);
                    self.progressed = Some(now);
                } else if is_rewound {
                    self.rewound += 1;
                } else {
                    self.reprocessed += 1;
                }
            }
            let furthest = self.furthest.entry(tp.clone()).or_default();
            if *furthest < first.offset && is_new {
                self.gaps.push((tp.clone(), *furthest, first.offset));
            }
            *furthest = (*furthest).max(last.offset.next());
            let wait = Period { from: since.max(part.last).min(now), to: now };
            *part = Position { next: last.offset + 1, last: now, is_rewound };
            keep_longest(&mut self.longest, wait, &tp);
        }
    }

    /// Records a restart, which resets the consumer's positions.
    pub fn started(&mut self, now: Instant) {
        if self.up.is_none() {
            self.up = Some(now);
            self.parts.clear();
        }
    }

    pub fn on_exit(&mut self) {
        self.up = None;
    }

    /// Resets the data of a topic that was deleted and recreated.
    pub fn forget(&mut self, topic: &str) {
        self.parts.retain(|(name, _), _| &**name != topic);
        self.read.retain(|(name, _), _| &**name != topic);
        self.furthest.retain(|(name, _), _| &**name != topic);
        self.gaps.retain(|((name, _), ..)| &**name != topic);
    }

    /// Returns the longest wait, which may be ongoing, and its partition. `left` returns since when
    /// a partition has had unread records at or after an offset.
    #[must_use]
    pub fn longest<'a>(
        &self,
        partitions: impl Iterator<Item = &'a TopicPartition>,
        left: impl Fn(&TopicPartition, Offset) -> Option<Instant>,
        now: Instant,
    ) -> Option<(Period, TopicPartition)> {
        let mut longest = self.longest.clone();
        let Some(up) = self.up else { return longest };
        for tp in partitions {
            let part = self.parts.get(tp).copied().unwrap_or_default();
            if let Some(since) = left(tp, part.next) {
                let wait = Period { from: since.max(part.last).max(up).min(now), to: now };
                keep_longest(&mut longest, wait, tp);
            }
        }
        longest
    }
}

impl DeliveryReport {
    /// Reports records that consumers without a group skipped or reread because they commit no
    /// offsets.
    pub(super) fn without_offsets(&self, end: &EndOfRun<'_>, found: &Logs) -> Vec<Statement> {
        let left_out = |(tp, from, to): &(TopicPartition, Offset, Offset)| {
            let part = self.written.parts.get(tp)?;
            let found = found.get(tp)?;
            let acked = part.acked.iter().filter(|acked| (*from..*to).contains(&acked.offset));
            Some(acked.filter(|acked| is_readable(end, found, acked)).count())
        };
        let mut statements = Vec::new();
        for consumer in &self.standalone {
            let skipped = length(consumer.gaps.iter().filter_map(left_out).sum());
            let name = &consumer.name;
            if skipped > 0 {
                let text = "it has no group and no committed offset, and auto.offset.reset=latest \
                           skips existing records";
                let summary = format!("{name} skipped {}", counted(skipped, "record"));
                let reason = Reason::new(Cause::ResetLatest, text).fix(end.earliest());
                statements.push(reason.statement(ClaimKind::Skipped, skipped, summary));
            }
            let mut push = |count, reason: Reason| {
                let summary = format!("{name} read {} again", counted(count, "record"));
                statements.push(reason.statement(ClaimKind::Reprocessed, count, summary));
            };
            if consumer.reprocessed > 0 {
                let text =
                    "it has no group and no committed offset, so it started over after each crash";
                let members = format!("group.members={}", end.scenario.workload.consumers);
                let group = Change::new([members, "group.commit=sync".into()], "");
                let reason = Reason::new(Cause::NoGroup, text);
                push(
                    consumer.reprocessed,
                    reason.fix_as("set a group.id and commit offsets", group),
                );
            }
            if consumer.rewound > 0 {
                push(consumer.rewound, super::groups::truncated(end));
            }
        }
        statements
    }
}

fn keep_longest(longest: &mut Option<(Period, TopicPartition)>, wait: Period, tp: &TopicPartition) {
    if longest.as_ref().is_none_or(|(longest, _)| longest.length() < wait.length()) {
        *longest = Some((wait, tp.clone()));
    }
}
