//! Tracks the acknowledgments that producers and feeds received, and how long they waited.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicName};
use seedlog::time::{Duration, Instant, millis};
use seedlog_sim_check::Tag;

use super::latency::{Latency, LongestStall};
use super::{ByPartition, TopicPartition};

/// An acknowledged record.
#[derive(Clone, Copy, Debug)]
pub struct Acked {
    pub offset: Offset,
    pub tag: Tag,
    /// When it was acknowledged.
    pub at: Instant,
}

/// The acknowledged writes to one partition.
#[derive(Clone, Debug, Default)]
pub struct WrittenPartition {
    /// In order of acknowledgment.
    pub acked: VecDeque<Acked>,
    last: Instant,
    /// The longest interval in which sends to the partition were pending and none was acknowledged.
    pub waited: LongestStall,
}

/// One producer or feed.
#[derive(Clone, Debug, Default)]
pub struct Sender {
    last: Instant,
    /// The start of the current series of failed sends.
    failing: Option<Instant>,
    /// The longest interval in which its sends were pending and none was acknowledged.
    waited: LongestStall,
    /// The number of failed sends, and how many of them may have been written.
    pub given_up: (u64, u64),
    /// The error of the last failed send, and how long that send took.
    pub error: Option<(ErrorCode, Duration)>,
    /// The records sent with acks=0, whose outcome is unknown.
    pub blind: Vec<(TopicName, Tag)>,
}

#[derive(Clone, Debug, Default)]
pub struct Written {
    pub parts: ByPartition<WrittenPartition>,
    pub senders: BTreeMap<Arc<str>, Sender>,
    /// The time from a send until its acknowledgment.
    pub latency: Latency,
}

impl Written {
    /// Records the acknowledgment of a send that started at `since`.
    pub fn acked(&mut self, by: &Arc<str>, place: TopicPartition, acked: Acked, since: Instant) {
        let now = acked.at;
        let ms = millis(now.since(since));
        self.latency.took(u64::try_from(ms).expect("a duration is not negative"));
        let sender = self.sender(by);
        let from = sender.failing.take().unwrap_or(since.max(sender.last));
        sender.waited.waited(from, now);
        sender.last = now;
        let part = self.parts.entry(place.clone()).or_default();
        if acked.offset == Offset::NONE {
            self.sender(by).blind.push((place.0, acked.tag));
            return;
        }
        part.waited.waited(since.max(part.last), now);
        part.last = now;
        part.acked.push_back(acked);
    }

    /// Records the failure of a send that started at `since`. `uncertain` means that the record may
    /// have been written.
    pub fn failed(
        &mut self,
        by: &Arc<str>,
        (error, uncertain): (ErrorCode, bool),
        (since, now): (Instant, Instant),
    ) {
        let sender = self.sender(by);
        sender.failing.get_or_insert(since.max(sender.last));
        sender.given_up.0 += 1;
        sender.given_up.1 += u64::from(uncertain);
        sender.error = Some((error, now.since(since)));
    }

    /// Returns when a record was acknowledged and so became readable. Returns `None` for the output
    /// of applications.
    #[must_use]
    pub fn there_since(&self, place: &TopicPartition, offset: Offset) -> Option<Instant> {
        self.parts.get(place)?.since(offset)
    }

    /// Records that a sender's process died, which ends its wait.
    pub fn gone(&mut self, by: &str) {
        if let Some(sender) = self.senders.get_mut(by) {
            sender.failing = None;
        }
    }

    fn sender(&mut self, name: &Arc<str>) -> &mut Sender {
        self.senders.entry(Arc::clone(name)).or_default()
    }
}

impl Sender {
    /// Returns the longest wait, including an ongoing one for a send that is pending since `open`.
    #[must_use]
    pub fn longest(&self, open: Option<Instant>, now: Instant) -> LongestStall {
        let mut longest = self.waited;
        let open = open.map(|since| since.max(self.last));
        if let Some(from) = self.failing.into_iter().chain(open).min() {
            longest.waited(from, now);
        }
        longest
    }
}

impl WrittenPartition {
    /// Returns when the record at this offset was acknowledged.
    #[must_use]
    pub fn since(&self, offset: Offset) -> Option<Instant> {
        // Acknowledgments arrive nearly in offset order.
        let near = self.acked.partition_point(|acked| acked.offset < offset);
        self.acked.get(near).filter(|acked| acked.offset == offset).map(|acked| acked.at)
    }
}
