//! The inputs of a machine and the ID types, except for message bodies.

use seedlog::access::{Peer, Principal};
use seedlog::error::ErrorCode;
use seedlog::ids::{
    BrokerEpoch, CallId, ConnId, CorrelationId, Endpoint, LeaderEpoch, Listeners, LogId, LogPoint,
    NodeId, Offset, PartitionEpoch, PartitionId, ProducerEpoch, ProducerId, QuorumEpoch, TopicRef,
    Uuid,
};
use seedlog::machine::{FileKey, Input, LogName, Survived, SurvivedLog};
use seedlog::message::{Request, Response};
use seedlog::op::Op;
use seedlog::time::Timestamp;

use super::{Recordable, Result, Sink, Source, enums, structs, wrapped};

wrapped!(
    BrokerEpoch,
    CallId,
    CorrelationId,
    LeaderEpoch,
    Listeners,
    LogId,
    NodeId,
    Offset,
    PartitionEpoch,
    ProducerEpoch,
    ProducerId,
    QuorumEpoch,
    Timestamp
);

/// The highest bits identify the connection's owner. Rotating them keeps the varint short.
impl Recordable for ConnId {
    fn write(&self, to: &mut Sink) {
        self.0.rotate_left(8).write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        u64::read(from).map(|number| ConnId(number.rotate_right(8)))
    }
}

impl Recordable for Uuid {
    fn write(&self, to: &mut Sink) {
        self.to_bytes().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        Recordable::read(from).map(Uuid::from_bytes)
    }
}

impl Recordable for ErrorCode {
    fn write(&self, to: &mut Sink) {
        self.code().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        Recordable::read(from).map(ErrorCode::from_code)
    }
}

/// `Close` is the only call that a server receives.
impl Recordable for Op {
    fn write(&self, _: &mut Sink) {
        assert_eq!(*self, Op::Close, "a server should receive only Close");
    }
    fn read(_: &mut Source) -> Result<Self> {
        Ok(Op::Close)
    }
}

structs! {
    Endpoint { host, port }
    Peer { principal, listener, host }
    Principal { name }
    LogPoint { epoch, offset }
    PartitionId { topic, partition }
    Survived { files, logs }
    SurvivedLog { log, name, headers, chunks }
}

enums! {
    TopicRef { 0 Name(name), 1 Id(id) }
    LogName { 0 Metadata, 1 Partition { topic, id } }
    FileKey {
        0 MetaProperties, 1 QuorumState, 2 Snapshot, 3 HighWatermarks, 4 CleanShutdown,
        5 LeaderEpochs(log), 6 Producers(log), 7 LogStart(log), 8 Incomplete(log),
    }
    Input {
        0 Wake, 1 Opened { conn }, 2 Closed { conn }, 3 Request { from, correlation, request },
        4 Response { conn, correlation, response }, 5 Flushed { log, upto }, 6 Saved { file },
        7 Loaded { log, from, batches }, 8 Lost { log }, 9 LostFile { file }, 10 Call { call, op },
        11 Identified { from, who },
    }
}

/// Implements the encoding for requests and responses, which share their variant numbers.
macro_rules! apis {
    ($($number:literal $api:ident),* $(,)?) => {
        enums! {
            Request { $($number $api(body)),* }
            Response { $($number $api(body)),* }
        }
    };
}
apis! {
    0 Produce, 1 Fetch, 2 ListOffsets, 3 OffsetForLeaderEpoch, 4 DeleteRecords, 5 InitProducerId,
    6 FindCoordinator, 7 JoinGroup, 8 SyncGroup, 9 Heartbeat, 10 LeaveGroup, 11 DescribeGroups,
    12 ListGroups, 13 DeleteGroups, 14 ConsumerGroupHeartbeat, 15 ConsumerGroupDescribe,
    16 OffsetCommit, 17 OffsetFetch, 18 OffsetDelete, 19 TxnOffsetCommit, 20 AddPartitionsToTxn,
    21 AddOffsetsToTxn, 22 EndTxn, 23 WriteTxnMarkers, 24 DescribeProducers,
    25 DescribeTransactions, 26 ListTransactions, 27 Metadata, 28 DescribeCluster, 29 CreateTopics,
    30 DeleteTopics, 31 CreatePartitions, 32 DescribeConfigs, 33 IncrementalAlterConfigs,
    34 AlterPartitionReassignments, 35 ListPartitionReassignments, 36 ElectLeaders,
    37 DescribeClientQuotas, 38 AlterClientQuotas, 39 DescribeLogDirs, 40 DescribeQuorum,
    41 ListConfigResources, 42 DescribeTopicPartitions, 43 BrokerRegistration, 44 BrokerHeartbeat,
    45 UnregisterBroker, 46 AllocateProducerIds, 47 AlterPartition, 48 Vote, 49 BeginQuorumEpoch,
    50 EndQuorumEpoch, 51 QuorumFetch, 52 FetchSnapshot, 53 Store, 54 DescribeAcls, 55 CreateAcls,
    56 DeleteAcls, 57 DescribeUserScramCredentials, 58 AlterUserScramCredentials,
}
