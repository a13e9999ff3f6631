//! What was acknowledged to producers and feeds, and how long they waited for that.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicName};
use seedlog::time::{Duration, Instant, millis};
use seedlog_sim_check::Tag;

use super::stretch::{Latency, Stretch};
use super::{ByPartition, TopicPartition};

/// An acknowledged record.
#[derive(Clone, Copy, Debug)]
pub struct Acked {
    pub offset: Offset,
    pub tag: Tag,
    /// When it was acknowledged.
    pub at: Instant,
}

/// What was written to one partition.
#[derive(Clone, Debug, Default)]
pub struct WrittenPartition {
    /// In the order in which it was acknowledged.
    pub acked: VecDeque<Acked>,
    last: Instant,
    /// The longest time in which sends to it were open and none was acknowledged.
    pub waited: Stretch,
}

/// One producer or feed.
#[derive(Clone, Debug, Default)]
pub struct Sender {
    last: Instant,
    /// Since when every send has failed.
    failing: Option<Instant>,
    /// The longest time in which it had open sends and none was acknowledged.
    waited: Stretch,
    /// Sends that were given up, and how many of them may have been written all the same.
    pub given_up: (u64, u64),
    /// The error of the last send that was given up, and how long it was tried.
    pub error: Option<(ErrorCode, Duration)>,
    /// Sends with acks=0: nobody says what became of them.
    pub blind: Vec<(TopicName, Tag)>,
}

#[derive(Clone, Debug, Default)]
pub struct Written {
    pub parts: ByPartition<WrittenPartition>,
    pub senders: BTreeMap<Arc<str>, Sender>,
    /// The time from an application's send to its answer.
    pub latency: Latency,
}

impl Written {
    /// A send was acknowledged that was made at `since`.
    pub fn acked(&mut self, by: &Arc<str>, place: TopicPartition, acked: Acked, since: Instant) {
        let now = acked.at;
        let ms = millis(now.since(since));
        self.latency.took(u64::try_from(ms).expect("time goes on"));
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

    /// A send failed that was made at `since`; perhaps the record is there all the same.
    pub fn failed(
        &mut self,
        by: &Arc<str>,
        (error, perhaps): (ErrorCode, bool),
        (since, now): (Instant, Instant),
    ) {
        let sender = self.sender(by);
        sender.failing.get_or_insert(since.max(sender.last));
        sender.given_up.0 += 1;
        sender.given_up.1 += u64::from(perhaps);
        sender.error = Some((error, now.since(since)));
    }

    /// When a record was acknowledged, and so could be read; none for records of applications.
    #[must_use]
    pub fn there_since(&self, place: &TopicPartition, offset: Offset) -> Option<Instant> {
        self.parts.get(place)?.since(offset)
    }

    /// Its process died: it does not wait any more.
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
    /// The longest wait, also one that is not over: a send has had no answer since `open`.
    #[must_use]
    pub fn longest(&self, open: Option<Instant>, now: Instant) -> Stretch {
        let mut longest = self.waited;
        let open = open.map(|since| since.max(self.last));
        if let Some(from) = self.failing.into_iter().chain(open).min() {
            longest.waited(from, now);
        }
        longest
    }
}

impl WrittenPartition {
    /// When the record at that offset was acknowledged.
    #[must_use]
    pub fn since(&self, offset: Offset) -> Option<Instant> {
        // Answers come nearly in the order of offsets.
        let near = self.acked.partition_point(|acked| acked.offset < offset);
        self.acked.get(near).filter(|acked| acked.offset == offset).map(|acked| acked.at)
    }
}
