//! Applies metadata changes to the replicas: which partitions this broker hosts, their settings and
//! the leaders that they follow.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::metadata_log::Changes;
use crate::broker::node::Node;
use crate::broker::partitions::{Partitions, Replicas};
use crate::config::{Setting, known};
use crate::defect::Defect;
use crate::ids::{LogId, NodeId, PartitionId, TopicName};
use crate::log::{Log, LogConfig};
use crate::machine::{Effect, Effects, FileKey, LogName};
use crate::metadata::{Image, PartitionImage};
use crate::replica::Replica;
use crate::time::{Duration, Now};

impl Partitions {
    /// Returns all partitions in the metadata image, plus hosted partitions that are no longer in
    /// it.
    pub(super) fn with_all_of(&self, image: &Image) -> BTreeSet<PartitionId> {
        image.partitions().map(|(id, _)| id).chain(self.ids()).collect()
    }

    /// Applies changed settings to the replicas.
    pub(super) fn update_configs(&mut self, node: &Node, changes: &Changes) {
        if changes.topic_configs.is_empty() && !changes.configs && !changes.all {
            return;
        }
        let named = |name: &TopicName| changes.topic_configs.contains(name);
        let expiration = producer_id_expiration(node);
        for replica in self.iter_mut() {
            let Some(topic) = node.image().topics.get(&replica.id().topic) else { continue };
            if changes.all || changes.configs || named(&topic.name) {
                replica.update_config(Arc::clone(&topic.config));
            }
            replica.log_mut().expire_producers_after(expiration);
        }
    }

    /// Creates the replica of a partition, and recovers its log if one was found on disk.
    fn host(&mut self, now: Now, node: &Node, id: PartitionId, out: &mut Effects) {
        let topic = &node.image().topics[&id.topic];
        let defects = node.setup.server.defects;
        let mut config = LogConfig::new(Arc::clone(&topic.config), &node.setup.broker, defects);
        config.producer_id_expiration = producer_id_expiration(node);
        config.codecs = node.codecs;
        let log_name = LogName::Partition { topic: topic.name.clone(), id };
        let survived = self.found.take(|log| match log {
            // KIP-516: a topic that was deleted and created again is a different topic. The defect
            // ignores this.
            LogName::Partition { topic: name, id: old } if defects.has(Defect::NoTopicIdCheck) => {
                *name == topic.name && old.partition == id.partition
            }
            LogName::Partition { .. } | LogName::Metadata => *log == log_name,
        });
        let replica = match survived {
            None => {
                let log = self.new_log();
                Replica::new(id, Log::create(log, Arc::new(log_name), config, out))
            }
            Some(survived) => {
                let files = self.found.files();
                let log = Log::recover(survived.log, &survived, files, config, now, out);
                let high_watermark = self.found.high_watermark(id, &log);
                Replica::recover(id, log, high_watermark)
            }
        };
        self.insert(replica);
    }
}

impl Replicas<'_> {
    /// Applies a partition's metadata to its replica, creating the replica if needed. Returns the
    /// leader to fetch from if the replica is a follower.
    pub(super) fn place(
        &mut self,
        id: PartitionId,
        state: &PartitionImage,
        out: &mut Effects,
    ) -> Option<NodeId> {
        if self.partitions.get(id).is_none() {
            self.partitions.host(self.now, self.node, id, out);
        }
        let ctx = self.ctx();
        let replica = self.touch(id);
        replica.apply(&ctx, state, out);
        replica.follows()
    }
}

/// Returns the effective `producer.id.expiration.ms`. It applies to all logs of this broker and can
/// change at run time.
fn producer_id_expiration(node: &Node) -> Duration {
    let set = node.image().broker_values(known::PRODUCER_ID_EXPIRATION);
    let set = set.first().and_then(|(value, _)| Setting::parse(value).ok());
    set.unwrap_or(node.setup.broker.producer_id_expiration)
}

/// Removes a log and its checkpoint files.
pub(super) fn remove_log(log: LogId, out: &mut Effects) {
    out.push(Effect::Remove { log });
    let files: Vec<FileKey> =
        alloc::vec![FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)];
    for file in files {
        out.push(Effect::Delete { file });
    }
}
