//! Tracks the acknowledgments that producers and feeds received, and how long they waited.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicName};
use seedlog::op::ConsumedRecord;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Scenario;
use seedlog_invariants::{RecordId, Tag};
use seedlog_world::value::Span;

use super::end::Logs;
use super::latency::{Latency, Period};
use super::{ByPartition, TopicPartition};

/// An acknowledged record.
#[derive(Clone, Copy, Debug)]
pub struct Acked {
    pub offset: Offset,
    pub tag: Tag,
    /// When the application called send, which is the timestamp of the record.
    pub sent: Instant,
    /// When it was acknowledged.
    pub at: Instant,
}

/// The acknowledged writes to one partition.
#[derive(Clone, Debug, Default)]
pub struct WrittenPartition {
    /// In order of acknowledgment.
    pub acked: VecDeque<Acked>,
    /// The records sent with acks=0, whose offsets are unknown.
    pub unlocated: Vec<Acked>,
    /// When the first record was acknowledged.
    pub first: Option<Instant>,
    /// The offset below which records are deleted.
    deleted: Offset,
    /// The ages at which the newest record of each deletion was deleted.
    pub deleted_ages: Option<Span>,
    last: Instant,
    /// The longest interval in which sends to the partition were pending and none was acknowledged.
    pub waited: Period,
}

/// One producer or feed.
#[derive(Clone, Debug, Default)]
pub struct Sender {
    last: Instant,
    /// The start of the current series of failed sends.
    failing: Option<Instant>,
    /// When the last send of that series failed, or its transaction ended. `None` if the sender
    /// repeats what has failed, and so still waits.
    gave_up: Option<Instant>,
    /// When it began to end its transaction, if that is in progress.
    ending: Option<Instant>,
    /// The longest interval in which its sends were pending and none was acknowledged.
    waited: Period,
    /// The number of failed sends.
    pub failed: u64,
    /// The number of failed sends that may have been written.
    pub uncertain: u64,
    /// The last failed send.
    pub failure: Option<Failure>,
}

/// A failed send.
#[derive(Clone, Copy, Debug)]
pub struct Failure {
    pub error: ErrorCode,
    /// The longest time after which a send failed with this error.
    pub after: Duration,
    pub at: Instant,
}

/// A send that was pending when its producer died.
#[derive(Clone, Debug)]
pub struct Abandoned {
    pub by: Arc<str>,
    pub record: RecordId,
    /// When the application called send.
    pub since: Instant,
    /// When the producer died.
    pub at: Instant,
}

/// A number of records, with the partition and offset of the first.
#[derive(Clone, Copy, Debug)]
pub struct Records {
    pub count: u64,
    pub partition: i32,
    pub offset: Offset,
}

#[derive(Clone, Debug, Default)]
pub struct Written {
    pub parts: ByPartition<WrittenPartition>,
    pub senders: BTreeMap<Arc<str>, Sender>,
    /// The abandoned sends by topic, except those that are known to be committed.
    pub abandoned: BTreeMap<TopicName, Vec<Abandoned>>,
    /// The topics that feeds wrote to, with the records that were acknowledged a second time.
    pub fed: BTreeMap<TopicName, Option<Records>>,
    /// The time from a send until its acknowledgment.
    pub latency: Latency,
    /// The wall-clock time at time zero, if it is not the default.
    pub epoch_ms: Option<i64>,
    /// The longest time between two sends of a producer that has work. `None` with transactions,
    /// because a producer may then be unable to send.
    pub max_send_gap: Option<Duration>,
}

impl Written {
    pub fn new(scenario: &Scenario) -> Self {
        let max_send_gap = scenario.transactions.is_none().then(|| scenario.workload.every.high());
        Written { max_send_gap, ..Written::default() }
    }

    /// Converts a record's timestamp to simulated time. Client clocks have no skew.
    pub fn created_at(&self, record: &ConsumedRecord) -> Instant {
        let epoch = self.epoch_ms.unwrap_or(seedlog_world::EPOCH_MS);
        let ms = u32::try_from(record.timestamp.0.saturating_sub(epoch).max(0)).unwrap_or(u32::MAX);
        Instant::ZERO + Duration::from_millis(ms.into())
    }

    /// Records the acknowledgment of a send.
    pub fn acked(&mut self, by: &Arc<str>, tp: TopicPartition, acked: Acked) {
        let since = acked.sent;
        let now = acked.at;
        self.latency.took(super::ms(now.since(since)));
        let sender = self.sender(by);
        let from = sender.failing.take().unwrap_or(since.max(sender.last));
        sender.waited.keep_longer(from, now);
        sender.last = now;
        sender.gave_up = None;
        let part = self.parts.entry(tp).or_default();
        part.first.get_or_insert(now);
        if acked.offset == Offset::NONE {
            return part.unlocated.push(acked);
        }
        part.waited.keep_longer(since.max(part.last), now);
        part.last = now;
        part.acked.push_back(acked);
    }

    /// Records the failure of a send. `uncertain` means that the record may have been written.
    pub fn failed(&mut self, by: &Arc<str>, error: ErrorCode, uncertain: bool, pending: Period) {
        let sender = self.sender(by);
        sender.failing.get_or_insert(pending.from.max(sender.last));
        sender.failed += 1;
        sender.uncertain += u64::from(uncertain);
        // The gap that a failed send leaves in the sequence also fails the sends behind it.
        if error == ErrorCode::OutOfOrderSequenceNumber && sender.failure.is_some() {
            return;
        }
        // A batch expires as a whole, so only its first record waits for the full timeout.
        let before = sender.failure.filter(|last| last.error == error).map(|last| last.after);
        let after = pending.length().max(before.unwrap_or_default());
        sender.failure = Some(Failure { error, after, at: pending.to });
    }

    /// Records that a producer does not repeat a failed send.
    pub fn gave_up(&mut self, by: &Arc<str>, now: Instant) {
        self.sender(by).gave_up = Some(now);
    }

    /// Ends a producer's series of failed sends if it was idle before the send at `since`.
    pub fn resumed(&mut self, by: &str, since: Instant) {
        if let Some(sender) = self.senders.get_mut(by)
            && let Some(idle) = sender.idle_before(since, self.max_send_gap)
            && let Some(from) = sender.failing.take()
        {
            sender.waited.keep_longer(from, idle);
        }
    }

    /// Records that a producer began to commit or abort. It cannot send until that completes.
    pub fn ending(&mut self, by: &Arc<str>, now: Instant) {
        self.sender(by).ending.get_or_insert(now);
    }

    /// Records the result of a commit or an abort. After an error, the wait continues.
    pub fn ended(&mut self, by: &Arc<str>, has_succeeded: bool, now: Instant) {
        let sender = self.sender(by);
        let Some(since) = sender.ending.take().map(|since| since.max(sender.last)) else { return };
        sender.waited.keep_longer(since, now);
        sender.gave_up = has_succeeded.then_some(now);
        if !has_succeeded {
            sender.failing.get_or_insert(since);
        }
    }

    /// Looks up the records that were sent with acks=0. Those that are in a log count as
    /// acknowledged from then on.
    pub fn locate_blind(&mut self, logs: &Logs) {
        for (tp, part) in &mut self.parts {
            let records = logs.get(tp).into_iter().flat_map(|log| log.records());
            let offsets: BTreeMap<Tag, Offset> =
                records.map(|(at, tag, _)| (tag, at)).collect_tree();
            let located = part.unlocated.extract_if(.., |it| offsets.contains_key(&it.tag));
            part.acked.extend(located.map(|it| Acked { offset: offsets[&it.tag], ..it }));
        }
    }

    /// Returns when a record that a consumer receives now became readable. With acks=0, that is
    /// about when it was sent.
    #[must_use]
    pub fn readable_since(&self, record: &ConsumedRecord, now: Instant) -> Instant {
        let part = self.parts.get(&(record.topic.clone(), record.partition));
        let sent =
            |part: &WrittenPartition| (!part.unlocated.is_empty()).then(|| self.created_at(record));
        // A record that is not acknowledged yet counts as readable only from now on.
        let since = part.and_then(|part| part.since(record.offset).or_else(|| sent(part)));
        since.unwrap_or(now).min(now)
    }

    /// Records that a sender's process died, which ends its wait.
    pub fn on_exit(&mut self, by: &str) {
        if let Some(sender) = self.senders.get_mut(by) {
            sender.failing = None;
            sender.ending = None;
        }
    }

    fn sender(&mut self, name: &Arc<str>) -> &mut Sender {
        self.senders.entry(Arc::clone(name)).or_default()
    }
}

impl Sender {
    /// Returns when it gave up, if that was more than `max_gap` before its next send.
    fn idle_before(&self, send: Instant, max_gap: Option<Duration>) -> Option<Instant> {
        self.gave_up.filter(|at| max_gap.is_some_and(|gap| send.since(*at) > gap))
    }

    /// Returns the longest wait, including an ongoing one for a send that is pending since `open`.
    #[must_use]
    pub fn longest(
        &self,
        open: Option<Instant>,
        max_gap: Option<Duration>,
        now: Instant,
    ) -> Period {
        let mut longest = self.waited;
        let open = open.into_iter().chain(self.ending).map(|since| since.max(self.last));
        let open = open.min();
        if let Some(from) = self.failing {
            let idle = open.map_or(self.gave_up, |send| self.idle_before(send, max_gap));
            longest.keep_longer(from, idle.unwrap_or(now));
        }
        if let Some(from) = open {
            longest.keep_longer(from, now);
        }
        longest
    }
}

impl WrittenPartition {
    /// Records that the records below an offset are deleted by now.
    pub fn note_deleted(&mut self, below: Offset, now: Instant) {
        if std::mem::replace(&mut self.deleted, below) >= below {
            return;
        }
        let last = self.acked.partition_point(|acked| acked.offset < below).checked_sub(1);
        let Some(age) = last.map(|last| now.since(self.acked[last].sent)) else { return };
        let ages = self.deleted_ages.unwrap_or(Span::exactly(age));
        self.deleted_ages = Some(Span::new(ages.low().min(age), ages.high().max(age)));
    }

    /// Returns when the record at this offset was acknowledged.
    #[must_use]
    pub fn since(&self, offset: Offset) -> Option<Instant> {
        // Acknowledgments arrive nearly in offset order.
        let near = self.acked.partition_point(|acked| acked.offset < offset);
        self.acked.get(near).filter(|acked| acked.offset == offset).map(|acked| acked.at)
    }
}
