//! Tracks the committed metadata, and counts the faults that are visible only in metadata.
//!
//! The request of a fault source may be lost, be rejected, or change nothing. A fault such as a
//! reassignment is therefore counted only when committed metadata shows it.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::ids::{NodeId, Offset, PartitionId, TopicId, TopicName, TopicRef};
use seedlog::machine::FileKey;
use seedlog::message::Response;
use seedlog::message::admin::ConfigResource;
use seedlog::metadata::{Image, PartitionImage, TopicImage};
use seedlog::op::Outcome;
use seedlog_cluster::cluster::{Cluster, Process, View, newest_image};
use seedlog_cluster::scenario::Scenario;
use seedlog_world::{Fault, ProcessId, World};

use super::Watch;

/// The current metadata, and the earlier state that it is compared with.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The newest metadata that a running controller has applied.
    pub image: Arc<Image>,
    /// The newest image compared so far. `applied` is its offset in the metadata log.
    counted: Arc<Image>,
    applied: Offset,
    /// The latest topic id of each name, deleted topics included.
    topics: BTreeMap<TopicName, TopicId>,
    /// The replicas that each partition had before its current reassignment, sorted.
    moving: BTreeMap<PartitionId, Vec<NodeId>>,
    /// The log start offset after the last DeleteRecords request.
    trimmed: BTreeMap<(TopicRef, i32), Offset>,
}

impl Metadata {
    /// Returns an external view of the cluster.
    #[must_use]
    pub fn view<'a>(
        &'a self,
        scenario: &'a Scenario,
        world: &'a World<Process>,
        watch: &'a Watch,
    ) -> View<'a> {
        let Watch { cluster, coordinators, .. } = watch;
        View { scenario, world, cluster, image: &self.image, coordinators }
    }

    /// Reads the newest metadata, and counts the faults that it shows.
    pub fn refresh(&mut self, world: &mut World<Process>, watch: &mut Watch) {
        let Some((applied, image)) = newest_image(world, &watch.cluster) else { return };
        if Arc::ptr_eq(&image, &self.image) {
            return;
        }
        for fault in self.compare(applied, &image) {
            world.count(fault);
        }
        if let Some(delivery) = &mut watch.delivery
            && image.names != self.image.names
        {
            delivery.updated(&image);
        }
        self.image = image;
    }

    /// Returns the faults that `image` shows since the last comparison. `applied` is its offset in
    /// the metadata log. An image older than the last one shows none.
    fn compare(&mut self, applied: Offset, image: &Arc<Image>) -> Vec<Fault> {
        let mut seen = Vec::new();
        if applied <= self.applied || Arc::ptr_eq(image, &self.counted) {
            return seen;
        }
        self.compare_topics(image, &mut seen);
        self.compare_replicas(image, &mut seen);
        self.applied = applied;
        self.counted = Arc::clone(image);
        seen
    }

    fn compare_topics(&mut self, image: &Image, seen: &mut Vec<Fault>) {
        // Most images differ in leaders and ISRs only.
        let size = |topic: &TopicImage| topic.partitions.len();
        let old = &self.counted;
        if old.names == image.names
            && old.configs == image.configs
            && old.topics.values().map(size).eq(image.topics.values().map(size))
        {
            return;
        }
        for (name, id) in &image.names {
            if self.topics.insert(name.clone(), *id).is_some_and(|old| old != *id) {
                seen.push(Fault::Churn);
            }
            let (Some(old), Some(new)) = (self.counted.topics.get(id), image.topics.get(id)) else {
                continue;
            };
            if new.partitions.len() > old.partitions.len() {
                seen.push(Fault::Grow);
            }
            let resource = ConfigResource::Topic(name.clone());
            if self.counted.configs.get(&resource) != image.configs.get(&resource) {
                seen.push(Fault::Configure);
            }
        }
    }

    /// Counts a reassignment once it is complete. One that was canceled, or only reordered the
    /// replicas, does not count.
    fn compare_replicas(&mut self, image: &Image, seen: &mut Vec<Fault>) {
        let sorted = |replicas: &[NodeId]| {
            let mut replicas = replicas.to_vec();
            replicas.sort_unstable();
            replicas
        };
        for (id, old, new) in paired_partitions(&self.counted, image) {
            if old.replicas == new.replicas && old.is_reassigning() == new.is_reassigning() {
                continue;
            }
            if !old.is_reassigning() {
                self.moving.entry(id).or_insert_with(|| sorted(&old.replicas));
            }
            if !new.is_reassigning() {
                let before = self.moving.remove(&id);
                if before.is_some_and(|before| before != sorted(&new.replicas)) {
                    seen.push(Fault::Reassign);
                }
            }
        }
        self.moving.retain(|id, _| image.partition(*id).is_some());
    }

    /// Counts elections and record deletions from the admin client's responses. An election that
    /// changed nothing returns an error. A deletion counts if it raised the log start offset.
    pub fn on_response(&mut self, outcome: &Outcome, world: &mut World<Process>) {
        let Outcome::Answered(response) = outcome else { return };
        if let Response::ElectLeaders(response) = &**response {
            for _ in response.partitions.iter().filter(|(_, _, error)| error.is_ok()) {
                world.count(Fault::Elect);
            }
        } else if let Response::DeleteRecords(response) = &**response {
            for deleted in response.partitions.iter().filter(|deleted| deleted.error.is_ok()) {
                let key = (deleted.topic.clone(), deleted.partition);
                let before = self.trimmed.insert(key, deleted.low_watermark);
                if deleted.low_watermark > before.unwrap_or_default() {
                    world.count(Fault::Trim);
                }
            }
        }
    }
}

/// Returns the old and new state of each partition that is in both images.
fn paired_partitions<'a>(
    old: &'a Image,
    new: &'a Image,
) -> impl Iterator<Item = (PartitionId, &'a PartitionImage, &'a PartitionImage)> {
    new.topics.iter().flat_map(|(topic, new)| {
        let old = old.topics.get(topic).map_or(&[][..], |old| &old.partitions);
        let both = (0..).zip(old.iter().zip(&new.partitions));
        both.map(|(partition, (old, new))| {
            (PartitionId { topic: *topic, partition }, &**old, &**new)
        })
    })
}

/// Counts a controlled shutdown if it completed: the controller no longer lists the broker as
/// active, and the broker wrote its clean shutdown file.
pub fn count_shutdown(process: ProcessId, cluster: &Cluster, world: &mut World<Process>) {
    let Some(node) = cluster.node(process) else { return };
    let Some((_, image)) = newest_image(world, cluster) else { return };
    let is_clean = world.disk(process).file(FileKey::CleanShutdown).is_some();
    if is_clean && !image.is_active(node) {
        world.count(Fault::Shutdown);
    }
}
