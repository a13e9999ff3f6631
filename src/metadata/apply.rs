//! Applies metadata records to the image.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{NodeId, Offset, PartitionId, TopicId, TopicName};
use crate::message::admin::ConfigResource;
use crate::metadata::record::PartitionChange;
use crate::metadata::{BrokerImage, Image, MetadataRecord, PartitionImage, TopicImage};

/// Which part of the image a record changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Changed {
    Nothing,
    /// A broker was registered, unregistered, fenced or unfenced, or began shutting down.
    Broker(NodeId),
    /// A topic was created. Its partitions follow in later records.
    Topic(TopicId),
    /// A topic was deleted with all its partitions and configs.
    TopicRemoved {
        id: TopicId,
        name: TopicName,
        partitions: i32,
    },
    /// A new or changed partition.
    Partition(PartitionId),
    /// A config changed. A broker config may affect the effective config of every topic.
    Config(ConfigResource),
    ProducerIds,
}

/// Returns the broker that a record registers.
fn registered(record: &MetadataRecord) -> Option<(NodeId, BrokerImage)> {
    let MetadataRecord::RegisterBroker {
        node,
        epoch,
        incarnation,
        directory,
        endpoint,
        listeners,
        rack,
    } = record
    else {
        return None;
    };
    let broker = BrokerImage {
        epoch: *epoch,
        incarnation: *incarnation,
        directory: *directory,
        endpoint: endpoint.clone(),
        listeners: listeners.clone(),
        rack: rack.clone(),
        fenced: true,
        in_controlled_shutdown: false,
    };
    Some((*node, broker))
}

impl Image {
    /// Applies the record at `offset` of the metadata log.
    ///
    /// # Panics
    /// If the record contradicts the image (see [`Self::contradiction`]). Only controllers write
    /// these records, so that indicates a bug in seedlog.
    pub fn apply(&mut self, record: &MetadataRecord, offset: Offset) -> Changed {
        if let Some(contradiction) = self.contradiction(record, offset) {
            panic!("metadata record {offset}: {contradiction}: {record:?}");
        }
        match record {
            MetadataRecord::RegisterBroker { node, .. } => {
                self.brokers.extend(registered(record));
                Changed::Broker(*node)
            }
            MetadataRecord::UnregisterBroker { node, .. } => {
                self.brokers.remove(node);
                Changed::Broker(*node)
            }
            MetadataRecord::BrokerChange { node, fenced, in_controlled_shutdown, .. } => {
                let broker = self.brokers.get_mut(node).expect("the broker is registered");
                broker.fenced = *fenced;
                broker.in_controlled_shutdown = *in_controlled_shutdown;
                Changed::Broker(*node)
            }
            MetadataRecord::Topic { name, id } => self.add_topic(name, *id),
            MetadataRecord::RemoveTopic { id } => self.remove_topic(*id),
            MetadataRecord::Partition { id, state } => {
                let topic =
                    self.topics.get_mut(&id.topic).expect("a topic precedes its partitions");
                topic.partitions.push(Arc::new(state.clone()));
                Changed::Partition(*id)
            }
            MetadataRecord::Shards { id, count } => {
                self.shards.insert(*id, *count);
                Changed::Nothing
            }
            MetadataRecord::PartitionChange { id, change } => {
                let topic = self.topics.get_mut(&id.topic).expect("the topic exists");
                let index =
                    usize::try_from(id.partition).expect("a partition index is not negative");
                let partition = Arc::make_mut(&mut topic.partitions[index]);
                partition.change(change);
                Changed::Partition(*id)
            }
            MetadataRecord::Config { resource, name, value } => {
                self.set_config(resource, name, value.as_ref());
                Changed::Config(resource.clone())
            }
            MetadataRecord::Quota { entity, name, value } => {
                set(&mut self.quotas, entity, name, value.as_ref());
                Changed::Nothing
            }
            MetadataRecord::AccessControlEntry { .. }
            | MetadataRecord::RemoveAccessControlEntry { .. }
            | MetadataRecord::ScramCredential { .. } => self.change_access(record),
            MetadataRecord::ProducerIds { next, .. } => {
                self.next_producer_id = *next;
                Changed::ProducerIds
            }
            MetadataRecord::NoOp => Changed::Nothing,
            MetadataRecord::ClusterId { id } => {
                self.cluster_id = Some(Arc::clone(id));
                Changed::Nothing
            }
        }
    }

    /// Returns the rule that a record would violate if applied to this image, if any. For example,
    /// it may refer to something that does not exist, or lower an epoch.
    #[must_use]
    pub fn contradiction(&self, record: &MetadataRecord, offset: Offset) -> Option<&'static str> {
        let epoch_of = |node: &NodeId| self.brokers.get(node).map(|broker| broker.epoch);
        let rule = |holds: bool, rule: &'static str| (!holds).then_some(rule);
        match record {
            MetadataRecord::RegisterBroker { node, epoch, .. } => {
                let epoch_matches =
                    rule(epoch.0 == offset.0, "a broker epoch is its registration's offset");
                let grows = epoch_of(node).is_none_or(|old| old < *epoch);
                epoch_matches.or(rule(grows, "broker epochs grow"))
            }
            MetadataRecord::UnregisterBroker { node, epoch }
            | MetadataRecord::BrokerChange { node, epoch, .. } => {
                rule(epoch_of(node) == Some(*epoch), "only the registered broker changes")
            }
            MetadataRecord::Topic { name, id } => {
                let fresh = !self.topics.contains_key(id) && !self.names.contains_key(name);
                rule(fresh, "topic names and ids are unique")
            }
            MetadataRecord::RemoveTopic { id } => {
                rule(self.topics.contains_key(id), "only a known topic is removed")
            }
            MetadataRecord::Partition { id, .. } => {
                let count = self.topics.get(&id.topic).map(|topic| topic.partitions.len());
                let next = usize::try_from(id.partition).ok();
                rule(
                    count.is_some() && count == next,
                    "partitions come in order, after their topic",
                )
            }
            MetadataRecord::Shards { id, count } => {
                let topic = self.topics.get(id);
                let found = usize::try_from(*count).ok().zip(topic);
                let exists = found.is_some_and(|(count, topic)| count <= topic.partitions.len());
                rule(exists && *count > 0, "keys belong to existing partitions")
            }
            MetadataRecord::PartitionChange { id, .. } => {
                rule(self.partition(*id).is_some(), "only a known partition changes")
            }
            MetadataRecord::RemoveAccessControlEntry { acl } => {
                rule(self.acls.contains(acl), "only a known ACL is removed")
            }
            MetadataRecord::ClusterId { .. } => {
                rule(self.cluster_id.is_none(), "a cluster has one id")
            }
            MetadataRecord::AccessControlEntry { .. }
            | MetadataRecord::Config { .. }
            | MetadataRecord::Quota { .. }
            | MetadataRecord::ScramCredential { .. }
            | MetadataRecord::ProducerIds { .. }
            | MetadataRecord::NoOp => None,
        }
    }

    fn change_access(&mut self, record: &MetadataRecord) -> Changed {
        if let MetadataRecord::AccessControlEntry { acl } = record {
            self.acls.insert(acl.clone());
        } else if let MetadataRecord::RemoveAccessControlEntry { acl } = record {
            self.acls.remove(acl);
        } else if let MetadataRecord::ScramCredential { user, mechanism, credential } = record {
            let key = (user.clone(), *mechanism);
            match credential {
                Some(credential) => {
                    self.credentials.insert(key, credential.clone());
                }
                None => {
                    self.credentials.remove(&key);
                }
            }
        }
        Changed::Nothing
    }

    fn add_topic(&mut self, name: &TopicName, id: TopicId) -> Changed {
        let config = self.effective_config(name);
        let topic = TopicImage { name: name.clone(), partitions: Vec::new(), config };
        self.topics.insert(id, topic);
        self.names.insert(name.clone(), id);
        Changed::Topic(id)
    }

    fn remove_topic(&mut self, id: TopicId) -> Changed {
        let topic = self.topics.remove(&id).expect("only a known topic is removed");
        self.names.remove(&topic.name);
        self.shards.remove(&id);
        self.configs.remove(&ConfigResource::Topic(topic.name.clone()));
        let partitions = i32::try_from(topic.partitions.len()).expect("partitions are i32");
        Changed::TopicRemoved { id, name: topic.name, partitions }
    }

    fn set_config(&mut self, resource: &ConfigResource, name: &Arc<str>, value: Option<&Arc<str>>) {
        set(&mut self.configs, resource, name, value);
        match resource {
            ConfigResource::Topic(topic) => {
                if let Some(id) = self.names.get(topic).copied() {
                    self.refresh_config(id);
                }
            }
            ConfigResource::Broker(node) if node.is_none_or(|node| node == self.home.node) => {
                for id in self.names.values().copied().collect::<Vec<_>>() {
                    self.refresh_config(id);
                }
            }
            ConfigResource::Broker(_)
            | ConfigResource::Group(_)
            | ConfigResource::ClientMetrics(_)
            | ConfigResource::Logger(_)
            | ConfigResource::Other(..) => {}
        }
    }
}

/// Sets or removes one value of a resource. A resource without values is removed.
fn set<K: Ord + Clone>(
    all: &mut BTreeMap<K, BTreeMap<Arc<str>, Arc<str>>>,
    key: &K,
    name: &Arc<str>,
    value: Option<&Arc<str>>,
) {
    if let Some(value) = value {
        all.entry(key.clone()).or_default().insert(name.clone(), value.clone());
    } else if let Some(entries) = all.get_mut(key) {
        entries.remove(name);
        if entries.is_empty() {
            all.remove(key);
        }
    }
}

impl PartitionImage {
    fn change(&mut self, change: &PartitionChange) {
        let PartitionChange {
            replicas,
            isr,
            elr,
            last_known_elr,
            leader,
            recovery,
            adding,
            removing,
        } = change;
        let removed = replicas
            .as_ref()
            .is_some_and(|new| self.replicas.iter().any(|replica| !new.contains(replica)));
        for (field, new) in [
            (&mut self.replicas, replicas),
            (&mut self.isr, isr),
            (&mut self.elr, elr),
            (&mut self.last_known_elr, last_known_elr),
            (&mut self.adding, adding),
            (&mut self.removing, removing),
        ] {
            if let Some(new) = new {
                *field = new.as_slice().into();
            }
        }
        if let Some(leader) = leader {
            self.leader = *leader;
        }
        if let Some(recovery) = recovery {
            self.recovery = *recovery;
        }
        // Removing a replica also bumps the leader epoch, so that the replica stops fetching.
        if leader.is_some() || removed {
            self.leader_epoch = self.leader_epoch.next();
        }
        self.partition_epoch = self.partition_epoch.next();
    }
}
