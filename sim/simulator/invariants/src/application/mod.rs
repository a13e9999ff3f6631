//! Checks the outputs of applications (A1-A3) and user-defined invariants.

mod duplicates;
mod invariant;
mod pipeline;
mod spec;
mod values;

use seedlog::event::Event;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::machine::Effect;
use seedlog::op::ConsumedRecord;
use seedlog::record::{BatchHeader, Record, records};
use seedlog::time::Instant;

use super::Checkers;
use super::shadow::ShadowBatch;
use super::transaction::TransactionOutcome;
use duplicates::DuplicateCounter;
pub use duplicates::{DuplicateOutputs, RepeatedStep};
pub use invariant::{Invariant, Invariants};
use pipeline::Pipelines;
pub use pipeline::{Content, DeliveryGuarantee, Function, Pipeline};
use spec::ProcessingSpecs;
pub use spec::{ExpectedOutputs, ProcessingSpec};
pub use values::Values;

/// A record that is visible to `read_committed` consumers.
#[derive(Clone, Copy, Debug)]
pub struct Visible<'a> {
    pub topic: &'a TopicName,
    pub partition: i32,
    pub record: &'a Record,
    /// When it became visible, in simulated time.
    pub at: Instant,
}

/// The checkers' state for applications.
#[derive(Clone, Debug, Default)]
pub struct Applications {
    pub pipelines: Pipelines,
    pub specs: ProcessingSpecs,
    pub invariants: Invariants,
    duplicates: DuplicateCounter,
    /// The record that was being checked when the first violation was detected.
    subject: Option<Record>,
    /// Whether a record has become visible since the last consistent cut.
    is_new: bool,
}

impl Applications {
    #[must_use]
    pub fn new(pipelines: &[Pipeline], specs: &[ProcessingSpec]) -> Self {
        Applications {
            pipelines: Pipelines::new(pipelines),
            specs: ProcessingSpecs::new(specs),
            ..Applications::default()
        }
    }

    /// Returns whether a topic's records are derived from other records and carry their IDs.
    #[must_use]
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.pipelines.derives(topic) || self.specs.derives(topic)
    }

    /// Returns whether any invariant must be called at consistent cuts.
    #[must_use]
    pub fn watches_cuts(&self) -> bool {
        !self.invariants.is_empty()
    }

    /// Records that a known Kafka issue moved a group's offset backward, so the group may reprocess
    /// records. Disables user-defined invariants, because any of them may depend on that.
    pub fn set_back(&mut self, group: &str) {
        self.specs.set_back(group);
        self.invariants.lost(true);
    }

    /// Records that a known Kafka issue moved a group's offset past records whose transaction was
    /// aborted.
    pub fn set_forward(&mut self, group: &str) {
        self.specs.set_forward(group);
        self.invariants.lost(true);
    }

    /// Returns whether a topic's records are checked.
    pub fn watches(&self, topic: &TopicName) -> bool {
        let is_watched = self.specs.watches(topic);
        is_watched || !self.invariants.is_empty() || self.pipelines.watches(topic)
    }
}

impl Checkers {
    /// Adds a user-defined invariant.
    pub fn watch(&mut self, invariant: Box<dyn Invariant>) {
        self.applications.invariants.add(invariant);
    }

    /// Observes an effect of a client or application. `reader` is its index if it is a consumer.
    pub fn client_effect(&mut self, reader: Option<u32>, effect: &Effect) {
        if let Effect::Send { request, .. } = effect {
            self.transactions.ends.sent(request);
            self.offsets_sent(request);
        }
        let Effect::Note(event) = effect else { return };
        if let (Some(reader), Event::Reset(note)) = (reader, event) {
            self.reset(reader, note);
        }
        if let Event::Application(note) = event {
            self.applications.duplicates.noted(note);
        }
        // No application can keep its guarantees after more data loss than the protocol tolerates.
        if matches!(event, Event::Application(_))
            && self.partitions.values().any(|shadow| shadow.exempt)
        {
            return;
        }
        if self.applications.specs.concerns(event) {
            self.applications.specs.noted(event, &mut self.checks);
        }
        self.applications.invariants.noted(event, &mut self.checks);
    }

    /// Records that a group member processed these records.
    pub fn worked(&mut self, group: &str, records: &[ConsumedRecord]) {
        self.applications.pipelines.worked(group, records);
    }

    /// Returns the output of processors that `read_committed` consumers see more than once.
    #[must_use]
    pub fn duplicate_outputs(&self) -> &[DuplicateOutputs] {
        &self.applications.duplicates.found
    }

    /// Returns the topics in which the output of a processor has become visible.
    #[must_use]
    pub fn output_topics(&self) -> &[TopicName] {
        &self.applications.duplicates.topics
    }

    /// Returns the record that had just become visible when the first violation was detected.
    #[must_use]
    pub fn subject(&self) -> Option<&Record> {
        self.applications.subject.as_ref()
    }

    /// Passes the newly visible records of a partition to the application checks, in offset order.
    pub(super) fn show(&mut self, id: PartitionId) {
        let Checkers { applications, transactions, partitions, image, checks, .. } = self;
        let Some(topic) = image.topics.get(&id.topic).map(|topic| &topic.name) else { return };
        if !applications.watches(topic) {
            return;
        }
        let Some(log) = partitions.get(&id).map(|shadow| &shadow.committed) else { return };
        let is_lost = partitions.values().any(|shadow| shadow.exempt);
        applications.invariants.lost(is_lost);
        let stable: Offset = transactions.first_open(id).unwrap_or_else(|| log.end());
        let shown = transactions.shown(id);
        let mut is_new = false;
        for batch in log.batches_from(shown).take_while(|batch| batch.base < stable) {
            let Ok(header) = BatchHeader::parse(&batch.bytes) else { continue };
            if header.is_control() || transactions.outcome(id, batch) != TransactionOutcome::Visible
            {
                continue;
            }
            for record in &records(&batch.bytes).unwrap_or_default() {
                is_new = true;
                let partition = id.partition;
                let at = checks.now();
                let visible = Visible { topic, partition, record, at };
                if !checks.issues.has_excused(is_lost) {
                    applications.pipelines.visible(&visible, header.producer_id, checks);
                }
                if !is_lost {
                    applications.specs.visible(&visible, checks);
                }
                applications.duplicates.visible(&visible);
                applications.invariants.visible(&visible, checks);
                if applications.subject.is_none() && !checks.violations().is_empty() {
                    applications.subject = Some(record.clone());
                }
            }
        }
        transactions.set_shown(id, stable);
        applications.is_new |= is_new;
        if applications.is_new && transactions.is_whole() && !is_lost {
            applications.is_new = false;
            applications.invariants.cut(checks);
        }
    }

    /// Returns the offset of a partition's last record that is visible to `read_committed`
    /// consumers.
    #[must_use]
    pub fn last_visible(&self, id: PartitionId) -> Option<Offset> {
        self.last_visible_below(id, Offset(i64::MAX))
    }

    /// Returns whether a partition lost more data than the protocol tolerates.
    #[must_use]
    pub fn has_lost_records(&self, id: PartitionId) -> bool {
        self.partitions.get(&id).is_some_and(|shadow| shadow.exempt)
    }

    /// Like [`Self::last_visible`], but considers only batches that end below `end`.
    #[must_use]
    pub fn last_visible_below(&self, id: PartitionId, end: Offset) -> Option<Offset> {
        let partition = self.partitions.get(&id).filter(|shadow| !shadow.exempt)?;
        let is_data = |batch: &&ShadowBatch| {
            let header = BatchHeader::parse(&batch.bytes);
            header.is_ok_and(|header| !header.is_control() && header.record_count > 0)
                && self.transactions.outcome(id, batch) == TransactionOutcome::Visible
        };
        let mut left = partition.committed.latest().take_while(|it| it.last >= partition.deleted);
        left.find(|batch| batch.last < end && is_data(batch)).map(|batch| batch.last)
    }

    /// Runs the final application checks, after applications have had time to finish.
    pub(super) fn applications_ended(&mut self) {
        self.work_ended(&[DeliveryGuarantee::AtLeastOnce, DeliveryGuarantee::ExactlyOnce]);
        if !self.partitions.values().any(|shadow| shadow.exempt) {
            self.applications.invariants.ended(&mut self.checks);
        }
    }

    /// Checks that applications whose guarantee is in `judged` processed every record below their
    /// groups' committed offsets.
    pub(super) fn work_ended(&mut self, judged: &[DeliveryGuarantee]) {
        let Checkers { applications, groups, partitions, image, checks, .. } = self;
        let is_lost = partitions.values().any(|shadow| shadow.exempt);
        if is_lost {
            return;
        }
        let is_gone = |topic: &TopicName, partition: i32, offset: Offset| {
            let id = image.names.get(topic).map(|topic| PartitionId { topic: *topic, partition });
            id.and_then(|id| partitions.get(&id)).is_some_and(|shadow| shadow.is_gone(offset))
        };
        // Pipeline outputs are not checked after a known Kafka issue.
        if !checks.issues.has_excused(is_lost) {
            applications.pipelines.ended(judged, groups, is_gone, checks);
        }
        applications.specs.ended(judged, groups, is_gone, checks);
    }
}
