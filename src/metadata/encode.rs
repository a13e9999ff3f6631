//! Encodes and decodes metadata records. Each is the value of one record in the metadata log.

use bytes::Bytes;

use crate::ids::{BrokerEpoch, LeaderEpoch, PartitionEpoch, PartitionId, ProducerId};
use crate::metadata::codec::{Corrupt, Reader, Writer};
use crate::metadata::record::PartitionChange;
use crate::metadata::{MetadataRecord, PartitionImage};

const REGISTER_BROKER: u8 = 1;
const UNREGISTER_BROKER: u8 = 2;
const BROKER_CHANGE: u8 = 3;
const TOPIC: u8 = 4;
const REMOVE_TOPIC: u8 = 5;
const PARTITION: u8 = 6;
const PARTITION_CHANGE: u8 = 7;
const CONFIG: u8 = 8;
const PRODUCER_IDS: u8 = 9;
const NO_OP: u8 = 10;
const QUOTA: u8 = 11;
const SHARDS: u8 = 12;
const SCRAM_CREDENTIAL: u8 = 13;
const ACCESS_CONTROL_ENTRY: u8 = 14;
const REMOVE_ACCESS_CONTROL_ENTRY: u8 = 15;
const CLUSTER_ID: u8 = 16;

impl MetadataRecord {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut w = Writer::default();
        w.byte(self.number());
        match self {
            MetadataRecord::RegisterBroker {
                node,
                epoch,
                incarnation,
                directory,
                endpoint,
                listeners,
                rack,
            } => {
                w.int(node.0);
                w.long(epoch.0);
                [incarnation, directory].into_iter().for_each(|id| w.uuid(*id));
                w.listeners(endpoint, listeners);
                w.option(rack.as_deref(), Writer::text);
            }
            MetadataRecord::UnregisterBroker { node, epoch } => {
                w.int(node.0);
                w.long(epoch.0);
            }
            MetadataRecord::BrokerChange { node, epoch, fenced, in_controlled_shutdown } => {
                w.int(node.0);
                w.long(epoch.0);
                w.flag(*fenced);
                w.flag(*in_controlled_shutdown);
            }
            MetadataRecord::Topic { name, id } => {
                w.text(name);
                w.uuid(*id);
            }
            MetadataRecord::RemoveTopic { id } => w.uuid(*id),
            MetadataRecord::Partition { id, state } => {
                w.partition_id(*id);
                w.partition(state);
            }
            MetadataRecord::Shards { id, count } => {
                w.uuid(*id);
                w.int(*count);
            }
            MetadataRecord::PartitionChange { id, change } => {
                w.partition_id(*id);
                w.change(change);
            }
            MetadataRecord::Config { resource, name, value } => {
                w.resource(resource);
                w.setting(name, value.as_deref());
            }
            MetadataRecord::Quota { entity, name, value } => {
                w.entity(entity);
                w.setting(name, value.as_deref());
            }
            MetadataRecord::AccessControlEntry { acl }
            | MetadataRecord::RemoveAccessControlEntry { acl } => w.acl(acl),
            MetadataRecord::ScramCredential { user, mechanism, credential } => {
                w.text(user);
                w.mechanism(*mechanism);
                w.option(credential.as_ref(), Writer::credential);
            }
            MetadataRecord::ProducerIds { node, epoch, next } => {
                w.int(node.0);
                w.long(epoch.0);
                w.long(next.0);
            }
            MetadataRecord::NoOp => {}
            MetadataRecord::ClusterId { id } => w.text(id),
        }
        w.bytes.into()
    }

    /// Returns the record's type byte.
    const fn number(&self) -> u8 {
        match self {
            MetadataRecord::RegisterBroker { .. } => REGISTER_BROKER,
            MetadataRecord::UnregisterBroker { .. } => UNREGISTER_BROKER,
            MetadataRecord::BrokerChange { .. } => BROKER_CHANGE,
            MetadataRecord::Topic { .. } => TOPIC,
            MetadataRecord::RemoveTopic { .. } => REMOVE_TOPIC,
            MetadataRecord::Partition { .. } => PARTITION,
            MetadataRecord::Shards { .. } => SHARDS,
            MetadataRecord::PartitionChange { .. } => PARTITION_CHANGE,
            MetadataRecord::Config { .. } => CONFIG,
            MetadataRecord::Quota { .. } => QUOTA,
            MetadataRecord::ScramCredential { .. } => SCRAM_CREDENTIAL,
            MetadataRecord::AccessControlEntry { .. } => ACCESS_CONTROL_ENTRY,
            MetadataRecord::RemoveAccessControlEntry { .. } => REMOVE_ACCESS_CONTROL_ENTRY,
            MetadataRecord::ProducerIds { .. } => PRODUCER_IDS,
            MetadataRecord::NoOp => NO_OP,
            MetadataRecord::ClusterId { .. } => CLUSTER_ID,
        }
    }

    /// Decodes one record.
    ///
    /// # Errors
    /// If the record is malformed or followed by extra bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, Corrupt> {
        let mut r = Reader::new(bytes);
        let record = match r.byte()? {
            REGISTER_BROKER => {
                let node = r.node()?;
                let epoch = r.broker_epoch()?;
                let incarnation = r.uuid()?;
                let directory = r.uuid()?;
                let (endpoint, listeners) = r.listeners()?;
                let rack = r.option(Reader::text)?;
                MetadataRecord::RegisterBroker {
                    node,
                    epoch,
                    incarnation,
                    directory,
                    endpoint,
                    listeners,
                    rack,
                }
            }
            UNREGISTER_BROKER => {
                MetadataRecord::UnregisterBroker { node: r.node()?, epoch: r.broker_epoch()? }
            }
            BROKER_CHANGE => MetadataRecord::BrokerChange {
                node: r.node()?,
                epoch: r.broker_epoch()?,
                fenced: r.flag()?,
                in_controlled_shutdown: r.flag()?,
            },
            TOPIC => MetadataRecord::Topic { name: r.text()?, id: r.uuid()? },
            REMOVE_TOPIC => MetadataRecord::RemoveTopic { id: r.uuid()? },
            PARTITION => MetadataRecord::Partition { id: r.partition_id()?, state: r.partition()? },
            SHARDS => MetadataRecord::Shards { id: r.uuid()?, count: r.int()? },
            PARTITION_CHANGE => {
                MetadataRecord::PartitionChange { id: r.partition_id()?, change: r.change()? }
            }
            CONFIG => MetadataRecord::Config {
                resource: r.resource()?,
                name: r.text()?,
                value: r.option(Reader::text)?,
            },
            QUOTA => MetadataRecord::Quota {
                entity: r.entity()?,
                name: r.text()?,
                value: r.option(Reader::text)?,
            },
            SCRAM_CREDENTIAL => MetadataRecord::ScramCredential {
                user: r.text()?,
                mechanism: r.mechanism()?,
                credential: r.option(Reader::credential)?,
            },
            ACCESS_CONTROL_ENTRY => MetadataRecord::AccessControlEntry { acl: r.acl()? },
            REMOVE_ACCESS_CONTROL_ENTRY => {
                MetadataRecord::RemoveAccessControlEntry { acl: r.acl()? }
            }
            PRODUCER_IDS => MetadataRecord::ProducerIds {
                node: r.node()?,
                epoch: r.broker_epoch()?,
                next: ProducerId(r.long()?),
            },
            NO_OP => MetadataRecord::NoOp,
            CLUSTER_ID => MetadataRecord::ClusterId { id: r.text()? },
            _ => return Err(Corrupt),
        };
        r.end()?;
        Ok(record)
    }
}

impl Writer {
    fn partition_id(&mut self, id: PartitionId) {
        self.uuid(id.topic);
        self.int(id.partition);
    }

    pub(super) fn partition(&mut self, state: &PartitionImage) {
        let PartitionImage {
            replicas,
            isr,
            elr,
            last_known_elr,
            leader,
            leader_epoch,
            partition_epoch,
            recovery,
            adding,
            removing,
        } = state;
        for nodes in [replicas, isr, elr, last_known_elr, adding, removing] {
            self.nodes(nodes);
        }
        self.int(leader.0);
        self.int(leader_epoch.0);
        self.int(partition_epoch.0);
        self.recovery(*recovery);
    }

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
        for nodes in [replicas, isr, elr, last_known_elr, adding, removing] {
            self.option(nodes.as_deref(), Writer::nodes);
        }
        self.option(*leader, |w, leader| w.int(leader.0));
        self.option(*recovery, Writer::recovery);
    }
}

impl Reader<'_> {
    fn broker_epoch(&mut self) -> Result<BrokerEpoch, Corrupt> {
        self.long().map(BrokerEpoch)
    }

    fn partition_id(&mut self) -> Result<PartitionId, Corrupt> {
        Ok(PartitionId { topic: self.uuid()?, partition: self.int()? })
    }

    pub(super) fn partition(&mut self) -> Result<PartitionImage, Corrupt> {
        let [replicas, isr, elr, last_known_elr, adding, removing] = [
            self.nodes()?,
            self.nodes()?,
            self.nodes()?,
            self.nodes()?,
            self.nodes()?,
            self.nodes()?,
        ];
        Ok(PartitionImage {
            replicas: replicas.into(),
            isr: isr.into(),
            elr: elr.into(),
            last_known_elr: last_known_elr.into(),
            adding: adding.into(),
            removing: removing.into(),
            leader: self.node()?,
            leader_epoch: LeaderEpoch(self.int()?),
            partition_epoch: PartitionEpoch(self.int()?),
            recovery: self.recovery()?,
        })
    }

    fn change(&mut self) -> Result<PartitionChange, Corrupt> {
        Ok(PartitionChange {
            replicas: self.option(Reader::nodes)?,
            isr: self.option(Reader::nodes)?,
            elr: self.option(Reader::nodes)?,
            last_known_elr: self.option(Reader::nodes)?,
            adding: self.option(Reader::nodes)?,
            removing: self.option(Reader::nodes)?,
            leader: self.option(Reader::node)?,
            recovery: self.option(Reader::recovery)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::acl::{Operation, Pattern, PatternType, Permission, ResourceType};
    use crate::access::{Acl, ScramCredential, ScramMechanism};
    use crate::ids::{Endpoint, Listeners, NodeId, Uuid};
    use crate::message::admin::ConfigResource;
    use crate::message::partition::LeaderRecovery;
    use alloc::vec;

    fn acl() -> Acl {
        Acl {
            pattern: Pattern {
                kind: ResourceType::Topic,
                name: "orders".into(),
                how: PatternType::Prefixed,
            },
            principal: "User:ann".into(),
            host: "127.0.0.1".into(),
            operation: Operation::TwoPhaseCommit,
            permission: Permission::Deny,
        }
    }

    fn of_access() -> [MetadataRecord; 4] {
        [
            MetadataRecord::AccessControlEntry { acl: acl() },
            MetadataRecord::RemoveAccessControlEntry { acl: acl() },
            MetadataRecord::ScramCredential {
                user: "ann".into(),
                mechanism: ScramMechanism::Sha512,
                credential: Some(ScramCredential {
                    salt: Bytes::from_static(b"salt"),
                    stored_key: Bytes::from_static(&[1; 64]),
                    server_key: Bytes::from_static(&[2; 64]),
                    iterations: 4096,
                }),
            },
            MetadataRecord::ScramCredential {
                user: "ann".into(),
                mechanism: ScramMechanism::Sha256,
                credential: None,
            },
        ]
    }

    fn records() -> impl Iterator<Item = MetadataRecord> {
        of_cluster().into_iter().chain(of_access())
    }

    fn another() -> Listeners {
        Listeners([("B".into(), Endpoint { host: "b".into(), port: u16::MAX })].into())
    }

    fn of_cluster() -> [MetadataRecord; 14] {
        let id = PartitionId { topic: Uuid([1, 2, 3, 4]), partition: 7 };
        let nodes = |ids: &[i32]| ids.iter().map(|id| NodeId(*id)).collect::<vec::Vec<_>>();
        [
            MetadataRecord::RegisterBroker {
                node: NodeId(1),
                epoch: BrokerEpoch(1 << 40),
                incarnation: Uuid([u32::MAX; 4]),
                directory: Uuid([9; 4]),
                endpoint: Endpoint { host: "b1".into(), port: 9092 },
                listeners: another(),
                rack: Some("west".into()),
            },
            MetadataRecord::UnregisterBroker { node: NodeId(1), epoch: BrokerEpoch(5) },
            MetadataRecord::BrokerChange {
                node: NodeId(1),
                epoch: BrokerEpoch(5),
                fenced: false,
                in_controlled_shutdown: true,
            },
            MetadataRecord::Topic { name: "orders".into(), id: id.topic },
            MetadataRecord::Shards { id: id.topic, count: 50 },
            MetadataRecord::ClusterId { id: "own".into() },
            MetadataRecord::RemoveTopic { id: id.topic },
            MetadataRecord::Partition {
                id,
                state: PartitionImage {
                    replicas: nodes(&[1, 2, 3]).into(),
                    isr: nodes(&[1, 2]).into(),
                    elr: nodes(&[3]).into(),
                    last_known_elr: nodes(&[]).into(),
                    leader: NodeId::NONE,
                    leader_epoch: LeaderEpoch(3),
                    partition_epoch: PartitionEpoch(4),
                    recovery: LeaderRecovery::Recovering,
                    adding: nodes(&[]).into(),
                    removing: nodes(&[2]).into(),
                },
            },
            MetadataRecord::PartitionChange {
                id,
                change: PartitionChange {
                    isr: Some(nodes(&[2])),
                    leader: Some(NodeId(2)),
                    recovery: Some(LeaderRecovery::Recovered),
                    elr: Some(vec![]),
                    ..PartitionChange::default()
                },
            },
            MetadataRecord::Config {
                resource: ConfigResource::Topic("orders".into()),
                name: "retention.ms".into(),
                value: Some("1".into()),
            },
            MetadataRecord::Config {
                resource: ConfigResource::Broker(None),
                name: "retention.ms".into(),
                value: None,
            },
            MetadataRecord::Quota {
                entity: [("user".into(), Some("ann".into())), ("client-id".into(), None)].into(),
                name: "producer_byte_rate".into(),
                value: Some("5".into()),
            },
            MetadataRecord::ProducerIds {
                node: NodeId(1),
                epoch: BrokerEpoch(5),
                next: ProducerId(2000),
            },
            MetadataRecord::NoOp,
        ]
    }

    #[test]
    fn every_record_round_trips() {
        for record in records() {
            assert_eq!(MetadataRecord::decode(&record.encode()).as_ref(), Ok(&record));
        }
    }

    #[test]
    fn a_cut_or_lengthened_record_is_an_error() {
        for record in records() {
            let bytes = record.encode();
            for cut in 0..bytes.len() {
                assert_eq!(MetadataRecord::decode(&bytes[..cut]), Err(Corrupt));
            }
            let mut longer = bytes.to_vec();
            longer.push(0);
            assert_eq!(MetadataRecord::decode(&longer), Err(Corrupt));
        }
    }
}
