//! A process that sends the records that a feed generates.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::ids::{CallId, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::app::{FeedTable, HostedFeed};
use seedlog_cluster::cluster::Process;
use seedlog_invariants::Tag;
use seedlog_invariants::panics::attribute_panic;
use seedlog_world::{ProcessId, Seed, Subject, World};

use super::CALLS_PER_INCARNATION;

/// The state of one feed process.
#[derive(Clone, Debug)]
pub struct Feeder {
    pub process: ProcessId,
    table: Arc<FeedTable>,
    feed: Box<dyn HostedFeed>,
    incarnation: u64,
    calls: u64,
    /// The pending sends and their start times.
    pending: BTreeMap<CallId, (Outgoing, Instant)>,
    /// The records to resend before any new record.
    resends: VecDeque<Outgoing>,
    /// Draws the records.
    rng: Rng,
    /// Draws the send times.
    pace: Rng,
    /// Draws which acknowledged records are sent again. This is separate from `pace`, because a
    /// replay draws from it too.
    repeats: Rng,
    pub made: u64,
    pub acked: u64,
    /// The number of resent records, whether or not they had been acknowledged.
    pub repeated: u64,
}

/// A record to send, and whether it was acknowledged before.
type Outgoing = (SendRecord, bool);

/// A completed send of a feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedSend {
    /// The process that sent it.
    pub by: Arc<str>,
    pub topic: TopicName,
    pub tag: Tag,
    pub outcome: Outcome,
    pub since: Instant,
    /// Whether an earlier send of the record was acknowledged.
    pub is_repeat: bool,
}

impl Feeder {
    #[must_use]
    pub fn new(table: &Arc<FeedTable>, seed: Seed, number: u32, process: ProcessId) -> Self {
        Feeder {
            process,
            feed: table.feed.clone(),
            table: Arc::clone(table),
            incarnation: 0,
            calls: 0,
            pending: BTreeMap::new(),
            resends: VecDeque::new(),
            rng: seed.stream("feed", u64::from(number), 0),
            pace: seed.stream("feed pace", u64::from(number), 0),
            repeats: seed.stream("feed repeats", u64::from(number), 0),
            made: 0,
            acked: 0,
            repeated: 0,
        }
    }

    /// Returns the topic for records that do not name one.
    #[must_use]
    pub fn topic(&self) -> &TopicName {
        &self.table.topic
    }

    /// Draws the time until the next send.
    pub fn pause(&mut self) -> Duration {
        self.table.every.draw(&mut self.pace)
    }

    /// Returns the number of sends that are pending or waiting to be resent.
    #[must_use]
    pub fn pending(&self) -> u64 {
        u64::try_from(self.pending.len() + self.resends.len()).expect("a length fits u64")
    }

    /// Returns whether there is a record to send now. New records count only if `wants_new` is set.
    #[must_use]
    pub fn wants(&self, wants_new: bool) -> bool {
        let open = u64::try_from(self.pending.len()).expect("a length fits u64");
        let has_more = self.table.records == 0 || self.made < self.table.records;
        open < self.table.pending && (!self.resends.is_empty() || (wants_new && has_more))
    }

    /// Resends the oldest waiting record, or sends a new one.
    pub fn send(&mut self, world: &mut World<Process>) {
        if let Some(record) = self.resends.pop_front() {
            self.repeated += 1;
            return self.call(world, record);
        }
        let mut draws = world.dice(Subject::Send(self.process), &mut self.rng);
        let next = attribute_panic(
            || format!("the feed {}", self.table.name),
            || self.feed.next(&mut draws),
        );
        let Some(mut record) = next else { return };
        if record.topic.is_empty() {
            record.topic = self.table.topic.clone();
        }
        self.made += 1;
        self.call(world, (record, false));
    }

    fn call(&mut self, world: &mut World<Process>, record: Outgoing) {
        // A call to a process that is down never returns.
        if !world.is_up(self.process) {
            return self.resends.push_back(record);
        }
        self.calls += 1;
        let call = CallId(self.incarnation * CALLS_PER_INCARNATION + self.calls);
        self.pending.insert(call, (record.clone(), world.now()));
        world.call(self.process, call, Arc::new(Op::Send(record.0)));
    }

    /// Handles the death of the process, and returns the number of pending sends. They are resent
    /// after the restart.
    pub fn gone(&mut self) -> u64 {
        let lost = std::mem::take(&mut self.pending);
        self.incarnation += 1;
        self.calls = 0;
        let count = u64::try_from(lost.len()).expect("a length fits u64");
        self.resends.extend(lost.into_values().map(|(record, _)| record));
        count
    }

    /// Handles the result of a call. Returns `None` if the call is from an earlier incarnation.
    pub fn returned(&mut self, by: &Arc<str>, call: CallId, outcome: &Outcome) -> Option<FeedSend> {
        let ((record, is_repeat), since) = self.pending.remove(&call)?;
        self.feed.answered(&record, outcome);
        let tag = Tag::of(record.key.as_ref(), record.value.as_ref());
        let by = Arc::clone(by);
        let topic = record.topic.clone();
        if let Outcome::Sent { .. } = outcome {
            self.acked += 1;
            if self.table.repeat.draw(&mut self.repeats) {
                self.resends.push_back((record, true));
            }
        } else {
            self.resends.push_back((record, is_repeat));
        }
        Some(FeedSend { by, topic, tag, outcome: outcome.clone(), since, is_repeat })
    }
}
