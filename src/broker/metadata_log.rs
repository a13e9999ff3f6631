//! Applies committed batches of the metadata log to the image, which determines the partitions that
//! the broker hosts and leads.
//!
//! The broker does not act on the image until it contains the registration of this incarnation. An
//! earlier image may be older than the logs on disk, and its leader assignments were made for the
//! previous incarnation.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use crate::event::Event;
use crate::ids::{BrokerEpoch, NodeId, Offset, PartitionId};
use crate::machine::Effects;
use crate::message::admin::ConfigResource;
use crate::metadata::{Changed, Image, LocalNode, MetadataRecord};

/// The metadata image, and the changes that the broker has not acted on yet.
#[derive(Clone, Debug)]
pub(super) struct Metadata {
    image: Arc<Image>,
    /// The digest of the image, for checkers.
    digest: u64,
    /// The offset of the last record applied to the image, or -1 if there is none.
    applied: Offset,
    changes: Changes,
    /// Whether this broker has acted on an image that contains its registration.
    published: bool,
    /// Whether this broker is fenced, as last reported to checkers.
    fenced: bool,
}

/// The changes since the broker last acted on the image.
#[derive(Clone, Debug, Default)]
pub(super) struct Changes {
    any: bool,
    /// Whether the whole image was replaced.
    pub all: bool,
    /// Whether broker settings changed, which may affect every topic.
    pub configs: bool,
    pub topics_removed: bool,
    pub topic_configs: BTreeSet<crate::ids::TopicName>,
    pub partitions: BTreeSet<PartitionId>,
}

impl Metadata {
    pub(super) fn new(local_node: LocalNode) -> Self {
        let image = Image::default().at(&Arc::new(local_node));
        Metadata {
            digest: image.digest(),
            image: Arc::new(image),
            applied: Offset::NONE,
            changes: Changes { all: true, ..Changes::default() },
            published: false,
            fenced: true,
        }
    }

    pub(super) fn image(&self) -> &Arc<Image> {
        &self.image
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn applied(&self) -> Offset {
        self.applied
    }

    pub(super) fn is_published(&self) -> bool {
        self.published
    }

    pub(super) fn has_changes(&self) -> bool {
        self.changes.any
    }

    /// Returns whether the image contains the broker's registration with this epoch.
    pub(super) fn knows(&self, node: NodeId, epoch: BrokerEpoch) -> bool {
        self.image.brokers.get(&node).is_some_and(|broker| broker.epoch == epoch)
    }

    /// Takes the changes to act on, if there are any.
    pub(super) fn take_changes(&mut self) -> Option<Changes> {
        if !self.changes.any {
            return None;
        }
        self.published = true;
        Some(core::mem::take(&mut self.changes))
    }

    /// Applies a committed batch.
    #[inline(never)]
    pub(super) fn commit(&mut self, batch: &bytes::Bytes, last: Offset, out: &mut Effects) {
        let records = MetadataRecord::read_batch(batch)
            .expect("a committed batch has a valid checksum and contains controller records");
        let is_new = records.iter().all(|(offset, _)| *offset > self.applied);
        assert!(is_new, "the metadata log is applied once and in order");
        // Most batches contain only the no-op records that the controller writes periodically.
        if records.iter().any(|(_, record)| *record != MetadataRecord::NoOp) {
            let image = Arc::make_mut(&mut self.image);
            for (offset, record) in &records {
                self.changes.add(&image.apply(record, *offset));
            }
            self.digest = image.digest();
        }
        self.applied = last;
        out.note(Event::MetadataApplied { offset: last, state: self.digest });
    }

    #[cold]
    pub(super) fn load(&mut self, end: Offset, image: Image, out: &mut Effects) {
        self.image = Arc::new(image.at(&self.image.home));
        self.applied = end + -1;
        self.digest = self.image.digest();
        out.note(Event::MetadataApplied { offset: self.applied, state: self.digest });
        self.changes.any = true;
        self.changes.all = true;
    }

    /// Emits an event for checkers if this broker was fenced or unfenced.
    pub(super) fn note_fenced(&mut self, node: NodeId, epoch: BrokerEpoch, out: &mut Effects) {
        let registration = self.image.brokers.get(&node).filter(|broker| broker.epoch == epoch);
        let fenced = registration.is_none_or(|broker| broker.fenced);
        if fenced != self.fenced {
            self.fenced = fenced;
            out.note(Event::Fenced { fenced });
        }
    }
}

impl Changes {
    fn add(&mut self, changed: &Changed) {
        match changed {
            Changed::Nothing | Changed::ProducerIds => return,
            Changed::Broker(_) | Changed::Topic(_) => {}
            Changed::TopicRemoved { id, name: _, partitions } => {
                let all = (0..*partitions).map(|partition| PartitionId { topic: *id, partition });
                self.partitions.extend(all);
                self.topics_removed = true;
            }
            Changed::Partition(id) => {
                self.partitions.insert(*id);
            }
            Changed::Config(ConfigResource::Topic(name)) => {
                self.topic_configs.insert(name.clone());
            }
            Changed::Config(ConfigResource::Broker(_)) => self.configs = true,
            Changed::Config(
                ConfigResource::Group(_)
                | ConfigResource::ClientMetrics(_)
                | ConfigResource::Logger(_)
                | ConfigResource::Other(..),
            ) => {}
        }
        self.any = true;
    }
}
