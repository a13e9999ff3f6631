//! The messages of producers, consumers and follower replicas.

use seedlog::message::commit::{
    CommittedPartition, Committer, FetchedGroup, FetchedOffset, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchGroup,
    OffsetFetchRequest, OffsetFetchResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use seedlog::message::fetch::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchSession,
    FetchedPartition, Isolation,
};
use seedlog::message::metadata::{
    BrokerInfo, DescribeClusterRequest, DescribeClusterResponse, MetadataRequest, MetadataResponse,
    PartitionInfo, TopicInfo,
};
use seedlog::message::offsets::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeletedRecords, EpochEnd,
    EpochPartition, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListedOffset,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetSpec,
};
use seedlog::message::produce::{
    Acks, InitProducerIdRequest, InitProducerIdResponse, ProducePartition, ProduceRequest,
    ProduceResponse, ProducedPartition,
};
use seedlog::message::transaction::{
    ActiveProducer, AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, AddedTransaction, DescribeProducersRequest,
    DescribeProducersResponse, DescribeTransactionsRequest, DescribeTransactionsResponse,
    DescribedTransaction, EndTxnRequest, EndTxnResponse, ListTransactionsRequest,
    ListTransactionsResponse, TransactionVersion, TxnMarker, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse, WrittenMarker,
};
use seedlog::message::{LogRange, Records};

use super::{enums, structs};

enums! {
    Records { 0 Inline(chunks), 1 Stored(range) }
    Acks { 0 None, 1 Leader, 2 All, 3 Invalid }
    Isolation { 0 ReadUncommitted, 1 ReadCommitted }
    OffsetSpec { 0 Latest, 1 Earliest, 2 MaxTimestamp, 3 Tiered, 4 At(time), 5 Unknown }
    TransactionVersion { 1 V1, 2 V2 }
}

structs! {
    LogRange { log, from, to, bytes }

    ProduceRequest { transactional_id, version, acks, timeout, partitions, client_id [2] }
    ProducePartition { topic, partition, records }
    ProduceResponse { partitions, throttle_time [2] }
    ProducedPartition {
        topic, partition, error, base_offset, log_append_time, log_start_offset, current_leader,
    }
    InitProducerIdRequest { transactional_id, transaction_timeout, producer_id, producer_epoch }
    InitProducerIdResponse { error, producer_id, producer_epoch }

    FetchRequest {
        replica, max_wait, min_bytes, max_bytes, isolation, partitions, rack [2], client_id [2],
        session [3],
    }
    FetchSession { id, epoch, forgotten }
    FetchPartition {
        topic, partition, current_leader_epoch, fetch_offset, last_fetched_epoch, log_start_offset,
        max_bytes,
    }
    FetchResponse { error, partitions, throttle_time [2], session_id [3] }
    FetchedPartition {
        topic, partition, error, high_watermark, last_stable_offset, log_start_offset, diverging,
        current_leader, aborted, records, preferred_read_replica [2],
    }
    AbortedTransaction { producer_id, first_offset }

    ListOffsetsRequest { isolation, partitions }
    ListOffsetsPartition { topic, partition, current_leader_epoch, spec }
    ListOffsetsResponse { partitions }
    ListedOffset { topic, partition, error, timestamp, offset, leader_epoch }
    OffsetForLeaderEpochRequest { replica, partitions }
    EpochPartition { topic, partition, current_leader_epoch, leader_epoch }
    OffsetForLeaderEpochResponse { partitions }
    EpochEnd { topic, partition, error, leader_epoch, end_offset }
    DeleteRecordsRequest { timeout, partitions }
    DeleteRecordsPartition { topic, partition, before }
    DeleteRecordsResponse { partitions }
    DeletedRecords { topic, partition, error, low_watermark }

    MetadataRequest { topics, allow_auto_topic_creation }
    MetadataResponse { cluster_id, controller, brokers, topics }
    BrokerInfo { node, endpoint, rack, fenced }
    TopicInfo { error, name, id, partitions }
    PartitionInfo { error, partition, leader, leader_epoch, replicas, isr, offline }
    DescribeClusterRequest { include_fenced_brokers }
    DescribeClusterResponse { error, cluster_id, controller, brokers }

    Committer { group, member, instance, generation }
    CommittedPartition { topic, partition, offset, leader_epoch, metadata }
    OffsetCommitRequest { committer, partitions }
    OffsetCommitResponse { partitions }
    OffsetFetchRequest { groups, require_stable }
    OffsetFetchGroup { group, member, partitions }
    OffsetFetchResponse { groups }
    FetchedGroup { group, error, partitions }
    FetchedOffset { topic, partition, error, offset, leader_epoch, metadata }
    OffsetDeleteRequest { group, partitions }
    OffsetDeleteResponse { error, partitions }
    TxnOffsetCommitRequest {
        transactional_id, producer_id, producer_epoch, committer, partitions, version,
    }
    TxnOffsetCommitResponse { partitions }

    AddPartitionsToTxnRequest { transactions }
    AddedTransaction {
        transactional_id, producer_id, producer_epoch, verify_only, by_client, partitions,
    }
    AddPartitionsToTxnResponse { error, transactions }
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group }
    AddOffsetsToTxnResponse { error }
    EndTxnRequest { transactional_id, producer_id, producer_epoch, commit, version }
    EndTxnResponse { error, producer_id, producer_epoch }
    WriteTxnMarkersRequest { markers }
    TxnMarker { producer_id, producer_epoch, commit, coordinator_epoch, partitions, version }
    WriteTxnMarkersResponse { markers }
    WrittenMarker { producer_id, partitions }
    DescribeProducersRequest { partitions }
    DescribeProducersResponse { partitions }
    ActiveProducer {
        producer_id, producer_epoch, last_sequence, last_timestamp, coordinator_epoch,
        transaction_start,
    }
    DescribeTransactionsRequest { transactional_ids }
    DescribeTransactionsResponse { transactions }
    DescribedTransaction {
        transactional_id, error, state, timeout, start, producer_id, producer_epoch, partitions,
    }
    ListTransactionsRequest { states, producer_ids, longer_than, pattern }
    ListTransactionsResponse { error, unknown_states, transactions }
}
