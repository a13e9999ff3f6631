//! Consumers without a group: each reads every partition by itself, from the start.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::ids::Offset;
use seedlog::op::ConsumedRecord;
use seedlog::time::Instant;
use seedlog_sim_check::Found;
use seedlog_sim_cluster::scenario::claims::Harm;
use seedlog_sim_world::ProcessId;

use super::groups::is_there;
use super::stretch::{Latency, Stretch};
use super::written::Written;
use super::{Account, ByPartition, EndOfRun, Statement, TopicPartition, counted};

#[derive(Clone, Debug)]
pub struct StandaloneConsumer {
    pub process: ProcessId,
    pub name: Arc<str>,
    parts: ByPartition<Position>,
    /// Since when its process runs; none while it is down, which does not count as waiting.
    up: Option<Instant>,
    /// The longest time in which it got none of the records that a partition had, and which
    /// partition.
    longest: Option<(Stretch, TopicPartition)>,
    /// The time from the creation of a record until the consumer gets it.
    pub latency: Latency,
    /// Up to where it has ever read.
    furthest: ByPartition<Offset>,
    /// Offsets that it skipped when it started: the partition, the first, and the end.
    pub gaps: Vec<(TopicPartition, Offset, Offset)>,
    /// Records that it got once more after its process had begun again.
    pub repeated: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Position {
    /// The next offset to read.
    next: Offset,
    last: Instant,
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
            repeated: 0,
        }
    }

    pub fn polled(&mut self, records: &[ConsumedRecord], written: &Written, now: Instant) {
        let is_same = |one: &ConsumedRecord, next: &ConsumedRecord| {
            one.partition == next.partition && one.topic == next.topic
        };
        for records in records.chunk_by(is_same) {
            for record in records {
                let made = super::made_at(record.timestamp).min(now);
                self.latency.took(super::ms(now.since(made)));
            }
            let (first, last) = (&records[0], &records[records.len() - 1]);
            let place = (first.topic.clone(), first.partition);
            // A record that is not acknowledged yet counts as readable only from now on.
            let since = written.there_since(&place, first.offset).unwrap_or(now);
            let since = since.max(self.up.unwrap_or(now));
            let furthest = self.furthest.entry(place.clone()).or_default();
            let again = records.iter().filter(|record| record.offset < *furthest).count();
            self.repeated += u64::try_from(again).expect("a poll is small");
            if *furthest < first.offset && !self.parts.contains_key(&place) {
                self.gaps.push((place.clone(), *furthest, first.offset));
            }
            *furthest = (*furthest).max(last.offset.next());
            let part = self.parts.entry(place.clone()).or_default();
            let wait = Stretch { from: since.max(part.last).min(now), to: now };
            *part = Position { next: last.offset + 1, last: now };
            keep_longest(&mut self.longest, wait, &place);
        }
    }

    /// Its process began: it reads everything once more.
    pub fn started(&mut self, now: Instant) {
        if self.up.is_none() {
            self.up = Some(now);
            self.parts.clear();
        }
    }

    pub fn gone(&mut self) {
        self.up = None;
    }

    /// A topic was deleted and created again.
    pub fn forget(&mut self, topic: &str) {
        self.parts.retain(|(name, _), _| &**name != topic);
        self.furthest.retain(|(name, _), _| &**name != topic);
        self.gaps.retain(|((name, _), ..)| &**name != topic);
    }

    /// Its longest wait and the partition, also if that wait is not over. `left` says since when a
    /// partition has something to read from an offset on.
    #[must_use]
    pub fn longest<'a>(
        &self,
        places: impl Iterator<Item = &'a TopicPartition>,
        left: impl Fn(&TopicPartition, Offset) -> Option<Instant>,
        now: Instant,
    ) -> Option<(Stretch, TopicPartition)> {
        let mut longest = self.longest.clone();
        let Some(up) = self.up else { return longest };
        for place in places {
            let part = self.parts.get(place).copied().unwrap_or_default();
            if let Some(since) = left(place, part.next) {
                let wait = Stretch { from: since.max(part.last).max(up).min(now), to: now };
                keep_longest(&mut longest, wait, place);
            }
        }
        longest
    }
}

impl Account {
    /// Records that consumers without a group skipped or read again, as they commit no offsets.
    pub(super) fn without_offsets(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
    ) -> Vec<Statement> {
        let left_out = |(place, from, to): &(TopicPartition, Offset, Offset)| {
            let (part, found) = (self.written.parts.get(place)?, found.get(place)?);
            let acked = part.acked.iter().filter(|acked| (*from..*to).contains(&acked.offset));
            Some(acked.filter(|acked| is_there(end, found, acked)).count())
        };
        let mut statements = Vec::new();
        for consumer in &self.standalone {
            let skipped: usize = consumer.gaps.iter().filter_map(left_out).sum();
            let skipped = u64::try_from(skipped).expect("a count fits u64");
            let told = |harm, count, what, why: &str, cure: &str| Statement {
                harm,
                topic: None,
                group: None,
                count,
                at: None,
                what: format!("{} {what}", consumer.name),
                why: why.into(),
                cure: cure.into(),
            };
            if skipped > 0 {
                let why = "it is in no group and has no committed offset, and \
                           auto.offset.reset=latest starts after the records already there";
                let cure = "a group.id and commits, or auto.offset.reset=earliest";
                let what = format!("skipped {}", counted(skipped, "record"));
                statements.push(told(Harm::Skipped, skipped, what, why, cure));
            }
            if consumer.repeated > 0 {
                let why = "it is in no group and has no committed offset, so it began anew after \
                           each crash";
                let what = format!("read {} again", counted(consumer.repeated, "record"));
                let cure = "a group.id and commits";
                statements.push(told(Harm::Repeated, consumer.repeated, what, why, cure));
            }
        }
        statements
    }
}

fn keep_longest(
    longest: &mut Option<(Stretch, TopicPartition)>,
    wait: Stretch,
    place: &TopicPartition,
) {
    if longest.as_ref().is_none_or(|(longest, _)| longest.length() < wait.length()) {
        *longest = Some((wait, place.clone()));
    }
}
