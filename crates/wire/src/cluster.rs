//! Requests from a broker to the active controller: AlterPartition (56), BrokerRegistration (62),
//! BrokerHeartbeat (63) and AllocateProducerIds (67), in their latest versions.

use bytes::{Buf, BufMut};
use kafka_protocol::messages as wire;
use kafka_protocol::messages::broker_registration_request::Listener;
use kafka_protocol::messages::{
    alter_partition_request as requested, alter_partition_response as results,
};
use seedlog::collections::CollectTree as _;
use seedlog::ids::{
    BrokerEpoch, Endpoint, LeaderEpoch, Listeners, LogPoint, NodeId, Offset, PartitionId, Uuid,
};
use seedlog::message::cluster::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse, LogReport,
};
use seedlog::message::partition::{
    AlterPartition, AlterPartitionRequest, AlterPartitionResponse, AlteredPartition, LeaderRecovery,
};

use super::convert::{SEEDLOG_TAG, Wire, by_topic, fields, string, tuple};
use super::shape::{I8, I16, I32, I64, Shape, TEXT, UUID, UUIDS, list};

pub const BROKER_REGISTRATION: Shape = &[
    I32,
    TEXT,
    UUID,
    list(&[TEXT, TEXT, I16, I16]),
    list(&[TEXT, I16, I16]),
    TEXT,
    I8,
    UUIDS,
    I64,
];
/// The first listener is the inter-broker listener.
impl Wire<wire::BrokerRegistrationRequest> for BrokerRegistrationRequest {
    fn to_wire(&self, version: i16) -> wire::BrokerRegistrationRequest {
        let listener = |name: &str, at: &Endpoint| {
            let listener = Listener::default().with_name(string(name));
            listener.with_host(at.host.to_wire(version)).with_port(at.port)
        };
        let primary = listener("PLAINTEXT", &self.endpoint);
        let others = self.listeners.0.iter().map(|(name, at)| listener(name, at));
        wire::BrokerRegistrationRequest::default()
            .with_broker_id(self.node.to_wire(version))
            .with_cluster_id(self.cluster_id.to_wire(version))
            .with_incarnation_id(self.incarnation.to_wire(version))
            .with_listeners([primary].into_iter().chain(others).collect())
            .with_rack(self.rack.to_wire(version))
            .with_log_dirs(vec![self.directory.to_wire(version)])
            .with_previous_broker_epoch(self.previous_epoch.to_wire(version))
    }
    fn from_wire(wire: wire::BrokerRegistrationRequest, version: i16) -> Self {
        let mut listeners = wire.listeners.into_iter().map(|listener| {
            let at =
                Endpoint { host: Wire::from_wire(listener.host, version), port: listener.port };
            (Wire::from_wire(listener.name, version), at)
        });
        let none = || Endpoint { host: "".into(), port: 0 };
        BrokerRegistrationRequest {
            node: Wire::from_wire(wire.broker_id, version),
            cluster_id: Wire::from_wire(wire.cluster_id, version),
            incarnation: Wire::from_wire(wire.incarnation_id, version),
            // A broker has one directory.
            directory: wire.log_dirs.first().map_or(Uuid::ZERO, |id| Wire::from_wire(*id, version)),
            endpoint: listeners.next().map_or_else(none, |(_, at)| at),
            listeners: Listeners(listeners.collect()),
            rack: Wire::from_wire(wire.rack, version),
            previous_epoch: Wire::from_wire(wire.previous_broker_epoch, version),
        }
    }
}
fields!(BrokerRegistrationResponse = wire::BrokerRegistrationResponse {
    error = error_code, epoch = broker_epoch,
});

pub const BROKER_HEARTBEAT: Shape = &[I32, I64, I64, I8, I8];

/// The size of one log in the tagged field of a heartbeat.
const LOG_REPORT_BYTES: usize = 45;

impl Wire<wire::BrokerHeartbeatRequest> for BrokerHeartbeatRequest {
    fn to_wire(&self, version: i16) -> wire::BrokerHeartbeatRequest {
        let mut out = wire::BrokerHeartbeatRequest::default()
            .with_broker_id(self.node.to_wire(version))
            .with_broker_epoch(self.epoch.0)
            .with_current_metadata_offset(self.metadata_offset.0)
            .with_want_fence(self.want_fence)
            .with_want_shut_down(self.want_shutdown);
        let mut logs = Vec::with_capacity(self.logs.len() * LOG_REPORT_BYTES);
        for (id, log) in &self.logs {
            logs.put_slice(&id.topic.to_bytes());
            logs.put_i32(id.partition);
            logs.put_i32(log.leader_epoch.0);
            logs.put_i64(log.start.0);
            logs.put_i32(log.end.epoch.0);
            logs.put_i64(log.end.offset.0);
            logs.put_u8(log.is_incomplete.into());
        }
        if !logs.is_empty() {
            out.unknown_tagged_fields.insert(SEEDLOG_TAG, logs.into());
        }
        out
    }

    fn from_wire(mut wire: wire::BrokerHeartbeatRequest, version: i16) -> Self {
        let logs = wire.unknown_tagged_fields.remove(&SEEDLOG_TAG).unwrap_or_default();
        let logs = logs.as_chunks::<LOG_REPORT_BYTES>().0.iter().map(|log| {
            let mut log = log.as_slice();
            let topic = Uuid::from_bytes(log.get_u128().to_be_bytes());
            let id = PartitionId { topic, partition: log.get_i32() };
            let leader_epoch = LeaderEpoch(log.get_i32());
            let start = Offset(log.get_i64());
            let end = LogPoint { epoch: LeaderEpoch(log.get_i32()), offset: Offset(log.get_i64()) };
            (id, LogReport { leader_epoch, start, end, is_incomplete: log.get_u8() != 0 })
        });
        BrokerHeartbeatRequest {
            node: Wire::from_wire(wire.broker_id, version),
            epoch: BrokerEpoch(wire.broker_epoch),
            metadata_offset: Offset(wire.current_metadata_offset),
            want_fence: wire.want_fence,
            want_shutdown: wire.want_shut_down,
            logs: logs.collect_tree(),
        }
    }
}

fields!(BrokerHeartbeatResponse = wire::BrokerHeartbeatResponse {
    error = error_code, caught_up = is_caught_up, fenced = is_fenced,
    should_shutdown = should_shut_down,
});

pub const ALLOCATE_PRODUCER_IDS: Shape = &[I32, I64];
fields!(AllocateProducerIdsRequest = wire::AllocateProducerIdsRequest {
    node = broker_id, epoch = broker_epoch,
});
fields!(AllocateProducerIdsResponse = wire::AllocateProducerIdsResponse {
    error = error_code, first = producer_id_start, count = producer_id_len,
});

pub const ALTER_PARTITION: Shape =
    &[I32, I64, list(&[UUID, list(&[I32, I32, list(&[I32, I64]), I8, I32])])];
fields!(AlterPartitionRequest = wire::AlterPartitionRequest {
    node = broker_id, broker_epoch = broker_epoch, partitions = topics,
});
fields!(AlterPartitionResponse = wire::AlterPartitionResponse {
    error = error_code, partitions = topics,
});
tuple! {
    (NodeId, BrokerEpoch) = requested::BrokerState { 0 = broker_id, 1 = broker_epoch };
}
impl Wire<i8> for LeaderRecovery {
    fn to_wire(&self, _version: i16) -> i8 {
        i8::from(*self == LeaderRecovery::Recovering)
    }
    fn from_wire(wire: i8, _version: i16) -> Self {
        if wire == 1 { LeaderRecovery::Recovering } else { LeaderRecovery::Recovered }
    }
}

/// Converts lists of partitions with topic IDs. The wire format groups them by topic.
macro_rules! partitions {
    ($($core:ident = $wire:ident { $($ours:ident = $theirs:ident),* $(,)? };)*) => {$(
        impl Wire<Vec<$wire::TopicData>> for Vec<$core> {
            fn to_wire(&self, version: i16) -> Vec<$wire::TopicData> {
                by_topic(self, |item| &item.partition.topic, |topic, items| {
                    let parts = items.into_iter().map(|item| {
                        let mut part = $wire::PartitionData::default();
                        part.partition_index = item.partition.partition;
                        $(part.$theirs = item.$ours.to_wire(version);)*
                        part
                    });
                    let out = $wire::TopicData::default().with_topic_id(topic.to_wire(version));
                    out.with_partitions(parts.collect())
                })
            }
            fn from_wire(wire: Vec<$wire::TopicData>, version: i16) -> Self {
                let mut items = Vec::new();
                for topic in wire {
                    let id: Uuid = Wire::from_wire(topic.topic_id, version);
                    items.extend(topic.partitions.into_iter().map(|part| $core {
                        partition: PartitionId { topic: id, partition: part.partition_index },
                        $($ours: Wire::from_wire(part.$theirs, version),)*
                    }));
                }
                items
            }
        }
    )*};
}
partitions! {
    AlterPartition = requested {
        leader_epoch = leader_epoch, partition_epoch = partition_epoch,
        new_isr = new_isr_with_epochs, recovery = leader_recovery_state,
    };
    AlteredPartition = results {
        error = error_code, leader = leader_id, leader_epoch = leader_epoch,
        partition_epoch = partition_epoch, isr = isr, recovery = leader_recovery_state,
    };
}
