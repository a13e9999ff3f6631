//! Applies metadata changes to the replicas: which partitions this broker hosts, their settings and
//! the leaders that they follow.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use bytes::Bytes;

use crate::broker::metadata_log::Changes;
use crate::broker::node::Node;
use crate::broker::partitions::{Partitions, Replicas};
use crate::collections::CollectTree as _;
use crate::config::{Setting, known};
use crate::defect::{Defect, Defects};
use crate::event::Event;
use crate::ids::{LeaderEpoch, LogPoint, NodeId, PartitionId, TopicName};
use crate::log::{Log, LogConfig, decode_offset};
use crate::machine::{Effect, Effects, FileKey, LogName};
use crate::message::cluster::LogReport;
use crate::metadata::{Image, PartitionImage};
use crate::replica::Replica;
use crate::time::{Duration, Now};

impl Partitions {
    /// Returns all partitions in the metadata image, plus hosted partitions that are no longer in
    /// it.
    pub(super) fn with_all_of(&self, image: &Image) -> BTreeSet<PartitionId> {
        image.partitions().map(|(id, _)| id).chain(self.ids()).collect_tree()
    }

    /// Applies changed settings to the replicas.
    pub(super) fn update_configs(&mut self, node: &Node, changes: &Changes) {
        if changes.topic_configs.is_empty() && !changes.configs && !changes.all {
            return;
        }
        let is_changed = |name: &TopicName| changes.topic_configs.contains(name);
        let expiration = producer_id_expiration(node);
        for replica in self.iter_mut() {
            let Some(topic) = node.image().topics.get(&replica.id().topic) else { continue };
            if changes.all || changes.configs || is_changed(&topic.name) {
                replica.update_config(Arc::clone(&topic.config));
            }
            replica.log_mut().expire_producers_after(expiration);
        }
    }

    /// Creates the replica of a partition, and recovers its log if one was found on disk.
    fn create_replica(
        &mut self,
        now: Now,
        node: &Node,
        id: PartitionId,
        state: &PartitionImage,
        out: &mut Effects,
    ) {
        let topic = &node.image().topics[&id.topic];
        let defects = node.setup.server.defects;
        let mut config = LogConfig::new(Arc::clone(&topic.config), &node.setup.broker, defects);
        config.producer_id_expiration = producer_id_expiration(node);
        config.codecs = node.codecs;
        let log_name = LogName::Partition { topic: topic.name.clone(), id };
        // KIP-516: a topic that was deleted and created again is a different topic. The defect
        // ignores this.
        let recovered = if defects.has(Defect::NoTopicIdCheck) {
            let same_name = self.found.find(|log| {
                matches!(log, LogName::Partition { topic: name, id: old }
                    if *name == topic.name && old.partition == id.partition)
            });
            same_name.and_then(|name| self.found.take(&name))
        } else {
            self.found.take(&log_name)
        };
        // The log of a replica that is being added may have been removed on purpose.
        let is_replaced =
            self.found.files().file(FileKey::NEW_DISK).is_some() && state.has_no_candidate();
        let is_incomplete = (is_replaced || self.found.incomplete.contains(&id))
            && (recovered.is_some() || !state.adding.contains(&node.id()));
        let replica = match recovered {
            None => {
                let log = self.new_log();
                let replica = Replica::new(id, Log::create(log, Arc::new(log_name), config, out));
                if is_incomplete {
                    out.push(Effect::Save { file: FileKey::Incomplete(log), value: Bytes::new() });
                }
                replica
            }
            Some(recovered) => {
                let files = self.found.files();
                let mut log = Log::recover(recovered.log, &recovered, files, config, now, out);
                // A follower fetches only at its end, so it could never fill a gap.
                let offset = |file| files.file(file).and_then(|it| decode_offset(it));
                let gap =
                    offset(FileKey::Incomplete(log.id())).filter(|_| state.replicas.len() > 1);
                let start = offset(FileKey::LogStart(log.id())).unwrap_or_default();
                match gap {
                    Some(gap) if gap > log.start_offset() => {
                        log.truncate(log.end_before(gap.min(log.end_offset())), out);
                    }
                    Some(_) if start < log.start_offset() => log.reset(start, out),
                    Some(_) | None => {}
                }
                let high_watermark = self.found.high_watermark(id, &log);
                Replica::recover(id, log, high_watermark)
            }
        };
        if is_incomplete {
            let topic = topic.name.clone();
            let end = replica.log().end_offset();
            out.note(Event::LogIncomplete { topic, partition: id.partition, end });
            self.leaderless.insert(id, true);
        }
        self.insert(replica);
    }

    /// Updates whether heartbeats report a partition's log.
    fn track_leader(&mut self, id: PartitionId, state: &PartitionImage, out: &mut Effects) {
        if state.has_no_candidate() {
            self.leaderless.entry(id).or_default();
        } else if state.leader != NodeId::NONE {
            self.stop_reporting(id, out);
        }
    }

    /// Stops reporting a partition's log, and removes its mark if it was incomplete.
    pub(super) fn stop_reporting(&mut self, id: PartitionId, out: &mut Effects) {
        if self.leaderless.remove(&id) == Some(true)
            && let Some(replica) = self.get(id)
        {
            out.push(Effect::Delete { file: FileKey::Incomplete(replica.log().id()) });
        }
    }

    /// Returns the logs that the controller needs to compare, because their partitions have no
    /// leader and a replica may be incomplete.
    pub(super) fn leaderless_logs(&self, defects: Defects) -> BTreeMap<PartitionId, LogReport> {
        let report = |(id, is_incomplete): (&PartitionId, &bool)| {
            let replica = self.get(*id)?;
            let log = replica.log();
            let offset = replica.log().end_offset();
            let epoch = log.epoch_at(offset + -1).unwrap_or(LeaderEpoch::NONE);
            let report = LogReport {
                leader_epoch: replica.leader_epoch(),
                start: log.start_offset(),
                end: LogPoint { epoch, offset },
                // A replica that has lost durable records must not lead while another replica has
                // them. The defect ignores this.
                is_incomplete: *is_incomplete && !defects.has(Defect::IncompleteLogLeads),
            };
            Some((*id, report))
        };
        self.leaderless.iter().filter_map(report).collect_tree()
    }
}

impl Replicas<'_> {
    /// Applies a partition's metadata to its replica, creating the replica if needed. Returns the
    /// leader to fetch from if the replica is a follower.
    pub(super) fn apply_metadata(
        &mut self,
        id: PartitionId,
        state: &PartitionImage,
        out: &mut Effects,
    ) -> Option<NodeId> {
        if self.partitions.get(id).is_none() {
            self.partitions.create_replica(self.now, self.node, id, state, out);
        }
        self.partitions.track_leader(id, state, out);
        let ctx = self.ctx();
        let replica = self.touch(id);
        replica.apply(&ctx, state, out);
        replica.follows()
    }
}

/// Returns the effective `producer.id.expiration.ms`. It applies to all logs of this broker and can
/// change at run time.
fn producer_id_expiration(node: &Node) -> Duration {
    let dynamic = node.image().broker_values(known::PRODUCER_ID_EXPIRATION);
    let dynamic = dynamic.first().and_then(|(value, _)| Setting::parse(value).ok());
    dynamic.unwrap_or(node.setup.broker.producer_id_expiration)
}
