//! Applications: what they make of their input (A1-A3), and what users claim of their own.

mod duty;
mod invariant;
mod pipeline;
mod values;

use seedlog::event::Event;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::machine::Effect;
use seedlog::op::ConsumedRecord;
use seedlog::record::{BatchHeader, Record, records};
use seedlog::time::Instant;

use super::Checkers;
use super::shadow::ShadowBatch;
use super::transaction::Fate;
use duty::Duties;
pub use duty::{Duty, Makes};
pub use invariant::{Invariant, Invariants};
use pipeline::Pipelines;
pub use pipeline::{Content, Function, Pipeline, Promise};
pub use values::Values;

/// A record that readers of committed data get.
#[derive(Clone, Copy, Debug)]
pub struct Visible<'a> {
    pub topic: &'a TopicName,
    pub partition: i32,
    pub record: &'a Record,
    /// When it became visible, in simulated time.
    pub at: Instant,
}

/// Everything the oracle knows of applications.
#[derive(Clone, Debug, Default)]
pub struct Applications {
    pub pipelines: Pipelines,
    pub duties: Duties,
    pub invariants: Invariants,
    /// The record that was looked at when the first promise was broken.
    subject: Option<Record>,
    /// Whether anything has become visible since the last cut.
    is_new: bool,
}

impl Applications {
    #[must_use]
    pub fn new(pipelines: &[Pipeline], duties: &[Duty]) -> Self {
        Applications {
            pipelines: Pipelines::new(pipelines),
            duties: Duties::new(duties),
            ..Applications::default()
        }
    }

    /// Whether records of a topic are made of others, and carry their ids.
    #[must_use]
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.pipelines.derives(topic) || self.duties.derives(topic)
    }

    /// Whether there are invariants to call when no transaction is visible in part.
    #[must_use]
    pub fn watches_cuts(&self) -> bool {
        !self.invariants.is_empty()
    }

    /// A hole has taken a group back, so it may process records twice. Nobody knows which of the
    /// users' invariants rest on that.
    pub fn set_back(&mut self, group: &str) {
        self.duties.set_back(group);
        self.invariants.lost(true);
    }

    /// A hole has taken a group past records whose transaction was aborted.
    pub fn set_forward(&mut self, group: &str) {
        self.duties.set_forward(group);
        self.invariants.lost(true);
    }

    /// Whether the records of a topic are looked at.
    pub fn watches(&self, topic: &TopicName) -> bool {
        let owes = self.duties.watches(topic);
        owes || !self.invariants.is_empty() || self.pipelines.watches(topic)
    }
}

impl Checkers {
    /// Adds an invariant of the user's own.
    pub fn watch(&mut self, invariant: Box<dyn Invariant>) {
        self.applications.invariants.add(invariant);
    }

    /// A client, or an application, had this effect. `reader`: its number, if it is a consumer.
    pub fn client_effect(&mut self, reader: Option<u32>, effect: &Effect) {
        if let Effect::Send { request, .. } = effect {
            self.transactions.ends.sent(request);
            self.offsets_sent(request);
        }
        let Effect::Note(event) = effect else { return };
        if let (Some(reader), Event::Reset(note)) = (reader, event) {
            self.reset(reader, note);
        }
        // Where more was lost than must survive, no application can keep its promises.
        if matches!(event, Event::Application(_))
            && self.partitions.values().any(|shadow| shadow.excused)
        {
            return;
        }
        if self.applications.duties.concerns(event) {
            self.applications.duties.noted(event, &mut self.tally);
        }
        self.applications.invariants.noted(event, &mut self.tally);
    }

    /// A member of a group has worked on these records.
    pub fn worked(&mut self, group: &str, records: &[ConsumedRecord]) {
        self.applications.pipelines.worked(group, records);
    }

    /// The record that readers of committed data had just got when the first promise was broken.
    #[must_use]
    pub fn subject(&self) -> Option<&Record> {
        self.applications.subject.as_ref()
    }

    /// More of a partition is committed: shows what has become visible by it, in the order of
    /// offsets.
    pub(super) fn show(&mut self, id: PartitionId) {
        let Checkers { applications, transactions, partitions, image, tally, .. } = self;
        let Some(topic) = image.topics.get(&id.topic).map(|topic| &topic.name) else { return };
        if !applications.watches(topic) {
            return;
        }
        let Some(log) = partitions.get(&id).map(|shadow| &shadow.committed) else { return };
        let is_lost = partitions.values().any(|shadow| shadow.excused);
        applications.invariants.lost(is_lost);
        let stable: Offset = transactions.first_open(id).unwrap_or_else(|| log.end());
        let shown = transactions.shown(id);
        let mut is_new = false;
        for batch in log.holding(shown).take_while(|batch| batch.base < stable) {
            let Ok(header) = BatchHeader::parse(&batch.bytes) else { continue };
            if header.is_control() || transactions.fate(id, batch) != Fate::Visible {
                continue;
            }
            for record in &records(&batch.bytes).unwrap_or_default() {
                is_new = true;
                let (partition, at) = (id.partition, tally.now());
                let visible = Visible { topic, partition, record, at };
                if !tally.holes.has_excused(is_lost) {
                    applications.pipelines.visible(&visible, header.producer_id, tally);
                }
                if !is_lost {
                    applications.duties.visible(&visible, tally);
                }
                applications.invariants.visible(&visible, tally);
                if applications.subject.is_none() && !tally.violations().is_empty() {
                    applications.subject = Some(record.clone());
                }
            }
        }
        transactions.set_shown(id, stable);
        applications.is_new |= is_new;
        if applications.is_new && transactions.is_whole() && !is_lost {
            applications.is_new = false;
            applications.invariants.cut(tally);
        }
    }

    /// The last record of a partition that readers of committed data get.
    #[must_use]
    pub fn last_visible(&self, id: PartitionId) -> Option<Offset> {
        self.last_visible_below(id, Offset(i64::MAX))
    }

    /// Whether a partition has lost more than the protocol promises to survive.
    #[must_use]
    pub fn has_lost_records(&self, id: PartitionId) -> bool {
        self.partitions.get(&id).is_some_and(|shadow| shadow.excused)
    }

    /// The last one below an offset.
    #[must_use]
    pub fn last_visible_below(&self, id: PartitionId, end: Offset) -> Option<Offset> {
        let partition = self.partitions.get(&id).filter(|shadow| !shadow.excused)?;
        let is_data = |batch: &&ShadowBatch| {
            let header = BatchHeader::parse(&batch.bytes);
            header.is_ok_and(|header| !header.is_control() && header.record_count > 0)
                && self.transactions.fate(id, batch) == Fate::Visible
        };
        let mut left = partition.committed.latest().take_while(|it| it.last >= partition.deleted);
        left.find(|batch| batch.last < end && is_data(batch)).map(|batch| batch.last)
    }

    /// The run is over, and applications had time to finish.
    pub(super) fn applications_ended(&mut self) {
        self.work_ended(&[Promise::AtLeastOnce, Promise::ExactlyOnce]);
        if !self.partitions.values().any(|shadow| shadow.excused) {
            self.applications.invariants.ended(&mut self.tally);
        }
    }

    /// The run is over: applications with one of these promises have made something of each record
    /// below their groups' committed offsets.
    pub(super) fn work_ended(&mut self, judged: &[Promise]) {
        let Checkers { applications, groups, partitions, image, tally, .. } = self;
        let is_lost = partitions.values().any(|shadow| shadow.excused);
        if is_lost {
            return;
        }
        let is_gone = |topic: &TopicName, partition: i32, offset: Offset| {
            let id = image.names.get(topic).map(|topic| PartitionId { topic: *topic, partition });
            id.and_then(|id| partitions.get(&id)).is_some_and(|shadow| shadow.is_gone(offset))
        };
        // After a hole their outputs are not looked at.
        if !tally.holes.has_excused(is_lost) {
            applications.pipelines.ended(judged, groups, is_gone, tally);
        }
        applications.duties.ended(judged, groups, is_gone, tally);
    }
}
