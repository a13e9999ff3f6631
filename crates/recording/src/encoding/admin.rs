//! The messages of admin APIs.

use seedlog::config::known::Kind;
use seedlog::message::admin::{
    AlterConfig, AlterConfigsRequest, AlterConfigsResponse, AlterReassignmentsRequest,
    AlterReassignmentsResponse, ConfigChange, ConfigDetail, ConfigEntry, ConfigResource,
    ConfigSource, ConfigSynonym, CreatableTopic, CreatePartitionsRequest, CreatePartitionsResponse,
    CreatePartitionsTopic, CreateTopicsRequest, CreateTopicsResponse, CreatedTopic,
    DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribedConfigs, ElectLeadersRequest, ElectLeadersResponse, Election,
    ListReassignmentsRequest, ListReassignmentsResponse, OngoingReassignment,
};
use seedlog::message::overview::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse, LogDirectory, PagedPartition, PagedTopic, QuorumReplica,
};
use seedlog::message::quota::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, QuotaChange, QuotaFilter, QuotaNames,
};

use super::{Recordable, Result, Sink, Source, enums, structs};

impl Recordable for DescribeQuorumRequest {
    fn write(&self, _: &mut Sink) {}
    fn read(_: &mut Source) -> Result<Self> {
        Ok(DescribeQuorumRequest)
    }
}

enums! {
    ConfigResource {
        0 Topic(name), 1 Broker(node), 2 Group(name), 3 ClientMetrics(name), 4 Logger(name),
        5 Other(kind, name),
    }
    ConfigSource {
        0 Topic, 1 Broker, 2 Brokers, 3 Static, 4 Default, 5 Logger, 6 ClientMetrics, 7 Group,
    }
    ConfigChange {
        0 Set(value), 1 Delete, 2 Append(value), 3 Subtract(value), 4 DeleteOthers, 5 Invalid,
    }
    Kind {
        0 Boolean, 1 String, 2 Int, 3 Short, 4 Long, 5 Double, 6 List, 7 Class, 8 Password,
    }
    Election { 0 Preferred, 1 Unclean }
    QuotaNames { 0 One(name), 1 Default, 2 Any, 3 Invalid }
}

structs! {
    CreateTopicsRequest { timeout, validate_only, topics }
    CreatableTopic { name, num_partitions, replication_factor, assignments, configs }
    CreateTopicsResponse { topics }
    CreatedTopic { name, id, error, message, num_partitions, replication_factor, configs }
    DeleteTopicsRequest { timeout, topics }
    DeleteTopicsResponse { topics }
    DeletedTopic { name, id, error }
    CreatePartitionsRequest { timeout, validate_only, topics }
    CreatePartitionsTopic { name, count, assignments }
    CreatePartitionsResponse { topics }

    DescribeConfigsRequest { resources }
    DescribeConfigsResponse { resources }
    DescribedConfigs { resource, error, message, configs }
    ConfigEntry { name, value, source, detail }
    ConfigDetail { is_null, read_only, sensitive, kind, synonyms, documentation }
    ConfigSynonym { name, value, source }
    AlterConfigsRequest { validate_only, resources }
    AlterConfig { name, change }
    AlterConfigsResponse { resources }
    ListConfigResourcesRequest { kinds }
    ListConfigResourcesResponse { error, resources }

    AlterReassignmentsRequest { timeout, allow_factor_change, partitions }
    AlterReassignmentsResponse { error, partitions }
    ListReassignmentsRequest { partitions }
    ListReassignmentsResponse { error, partitions }
    OngoingReassignment { topic, partition, replicas, adding, removing }
    ElectLeadersRequest { election, partitions, timeout }
    ElectLeadersResponse { error, partitions }

    DescribeLogDirsRequest { partitions }
    DescribeLogDirsResponse { error, logs, directory [3] }
    LogDirectory { path, total_bytes, usable_bytes }
    DescribeQuorumResponse { error, leader, epoch, high_watermark, voters, observers, nodes }
    QuorumReplica { key, end, fetched, caught_up }
    DescribeTopicPartitionsRequest { topics, limit, cursor }
    DescribeTopicPartitionsResponse { topics, next }
    PagedTopic { error, name, id, partitions }
    PagedPartition { info, eligible_leaders, last_known_leaders }

    AlterClientQuotasRequest { validate_only, entries }
    QuotaChange { name, value }
    AlterClientQuotasResponse { entries }
    DescribeClientQuotasRequest { filters, strict }
    QuotaFilter { kind, names }
    DescribeClientQuotasResponse { error, message, entries }
}
