//! AddPartitionsToTxn (24), AddOffsetsToTxn (25), EndTxn (26), WriteTxnMarkers (27); and
//! DescribeProducers (61), DescribeTransactions (65), ListTransactions (66).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages as wire;
use seedlog::error::ErrorCode;
use seedlog::ids::{ProducerId, TopicName, TopicRef};
use seedlog::message::transaction::{
    ActiveProducer, AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, AddedTransaction, DescribeProducersRequest,
    DescribeProducersResponse, DescribeTransactionsRequest, DescribeTransactionsResponse,
    DescribedTransaction, EndTxnRequest, EndTxnResponse, ListTransactionsRequest,
    ListTransactionsResponse, PartitionOutcome, TransactionVersion, TxnMarker,
    WriteTxnMarkersRequest, WriteTxnMarkersResponse, WrittenMarker,
};
use seedlog::time::Duration;

use super::convert::{SEEDLOG_TAG, Wire, fence, fields, numbers, rows, tuple};
use super::shape::{Field, I8, I16, I32, I32S, I64, I64S, Shape, TEXT, TEXTS, list, since, until};

const TOPICS: Field = list(&[TEXT, I32S]);
pub const ADD_PARTITIONS_TO_TXN: Shape = &[
    since(4, list(&[TEXT, I64, I16, I8, TOPICS])),
    until(ADDED_BY_CLIENTS, TEXT),
    until(ADDED_BY_CLIENTS, I64),
    until(ADDED_BY_CLIENTS, I16),
    until(ADDED_BY_CLIENTS, TOPICS),
];
/// The highest version that clients use. Later versions are for brokers only (KIP-890).
pub const ADDED_BY_CLIENTS: i16 = 3;
impl Wire<wire::AddPartitionsToTxnRequest> for AddPartitionsToTxnRequest {
    fn to_wire(&self, version: i16) -> wire::AddPartitionsToTxnRequest {
        let out = wire::AddPartitionsToTxnRequest::default();
        if version > ADDED_BY_CLIENTS {
            return out.with_transactions(self.transactions.to_wire(version));
        }
        let [only] = &self.transactions[..] else { return out };
        out.with_v3_and_below_transactional_id(only.transactional_id.to_wire(version))
            .with_v3_and_below_producer_id(only.producer_id.to_wire(version))
            .with_v3_and_below_producer_epoch(only.producer_epoch.to_wire(version))
            .with_v3_and_below_topics(only.partitions.to_wire(version))
    }
    fn from_wire(wire: wire::AddPartitionsToTxnRequest, version: i16) -> Self {
        if version > ADDED_BY_CLIENTS {
            let transactions = Wire::from_wire(wire.transactions, version);
            return AddPartitionsToTxnRequest { transactions };
        }
        let only = AddedTransaction {
            transactional_id: Wire::from_wire(wire.v3_and_below_transactional_id, version),
            producer_id: Wire::from_wire(wire.v3_and_below_producer_id, version),
            producer_epoch: Wire::from_wire(wire.v3_and_below_producer_epoch, version),
            verify_only: false,
            by_client: true,
            partitions: Wire::from_wire(wire.v3_and_below_topics, version),
        };
        AddPartitionsToTxnRequest { transactions: vec![only] }
    }
}
fields!(AddedTransaction = wire::add_partitions_to_txn_request::AddPartitionsToTxnTransaction {
    transactional_id = transactional_id, producer_id = producer_id,
    producer_epoch = producer_epoch, verify_only = verify_only, partitions = topics,
} core |_version| { by_client: false });
impl Wire<wire::AddPartitionsToTxnResponse> for AddPartitionsToTxnResponse {
    fn to_wire(&self, version: i16) -> wire::AddPartitionsToTxnResponse {
        let out = wire::AddPartitionsToTxnResponse::default();
        if version > ADDED_BY_CLIENTS {
            return out
                .with_error_code(self.error.to_wire(version))
                .with_results_by_transaction(self.transactions.to_wire(version));
        }
        let [(_, partitions)] = &self.transactions[..] else { return out };
        let mut out = out.with_results_by_topic_v3_and_below(partitions.to_wire(version));
        let topics = out.results_by_topic_v3_and_below.iter_mut();
        for partition in topics.flat_map(|topic| &mut topic.results_by_partition) {
            fence(&mut partition.partition_error_code, version >= 2);
        }
        out
    }
    fn from_wire(wire: wire::AddPartitionsToTxnResponse, version: i16) -> Self {
        if version > ADDED_BY_CLIENTS {
            return AddPartitionsToTxnResponse {
                error: Wire::from_wire(wire.error_code, version),
                transactions: Wire::from_wire(wire.results_by_transaction, version),
            };
        }
        // These versions omit the transactional ID, because the request has only one.
        let partitions = Wire::from_wire(wire.results_by_topic_v3_and_below, version);
        let transactions = vec![("".into(), partitions)];
        AddPartitionsToTxnResponse { error: ErrorCode::None, transactions }
    }
}

pub const ADD_OFFSETS_TO_TXN: Shape = &[TEXT, I64, I16, TEXT];
fields!(AddOffsetsToTxnRequest = wire::AddOffsetsToTxnRequest {
    transactional_id = transactional_id, producer_id = producer_id,
    producer_epoch = producer_epoch, group = group_id,
});
fields!(AddOffsetsToTxnResponse = wire::AddOffsetsToTxnResponse {
    error = error_code,
} then |out, version| { fence(&mut out.error_code, version >= 2) });

pub const END_TXN: Shape = &[TEXT, I64, I16, I8];
fields!(EndTxnRequest = wire::EndTxnRequest {
    transactional_id = transactional_id, producer_id = producer_id,
    producer_epoch = producer_epoch, commit = committed,
} core |version| {
    // KIP-890
    version: if version >= 5 { TransactionVersion::V2 } else { TransactionVersion::V1 },
});
fields!(EndTxnResponse = wire::EndTxnResponse {
    error = error_code, producer_id = producer_id [5], producer_epoch = producer_epoch [5],
} then |out, version| { fence(&mut out.error_code, version >= 2) });

pub const WRITE_TXN_MARKERS: Shape = &[list(&[I64, I16, I8, list(&[TEXT, I32S]), I32])];
fields!(WriteTxnMarkersRequest = wire::WriteTxnMarkersRequest { markers = markers });
fields!(TxnMarker = wire::write_txn_markers_request::WritableTxnMarker {
    producer_id = producer_id, producer_epoch = producer_epoch, commit = transaction_result,
    partitions = topics, coordinator_epoch = coordinator_epoch, version = unknown_tagged_fields,
});
/// KIP-1228 adds this field in a version that [`kafka_protocol`] does not support, so brokers send
/// it as a tagged field. A marker without it belongs to a version 1 transaction.
impl Wire<BTreeMap<i32, Bytes>> for TransactionVersion {
    fn to_wire(&self, _version: i16) -> BTreeMap<i32, Bytes> {
        let tagged = (SEEDLOG_TAG, Bytes::from_static(&[2]));
        if *self == TransactionVersion::V2 { [tagged].into() } else { BTreeMap::new() }
    }
    fn from_wire(wire: BTreeMap<i32, Bytes>, _version: i16) -> Self {
        let is_new = wire.get(&SEEDLOG_TAG).is_some_and(|value| value[..] == [2]);
        if is_new { TransactionVersion::V2 } else { TransactionVersion::V1 }
    }
}
fields!(WriteTxnMarkersResponse = wire::WriteTxnMarkersResponse { markers = markers });
fields!(WrittenMarker = wire::write_txn_markers_response::WritableTxnMarkerResult {
    producer_id = producer_id, partitions = topics,
});

pub const DESCRIBE_PRODUCERS: Shape = &[list(&[TEXT, I32S])];
fields!(DescribeProducersRequest = wire::DescribeProducersRequest { partitions = topics });
fields!(DescribeProducersResponse = wire::DescribeProducersResponse { partitions = topics });
impl Wire<wire::describe_producers_response::ProducerState> for ActiveProducer {
    fn to_wire(&self, version: i16) -> wire::describe_producers_response::ProducerState {
        wire::describe_producers_response::ProducerState::default()
            .with_producer_id(self.producer_id.to_wire(version))
            .with_producer_epoch(i32::from(self.producer_epoch.0))
            .with_last_sequence(self.last_sequence)
            .with_last_timestamp(self.last_timestamp.to_wire(version))
            .with_coordinator_epoch(self.coordinator_epoch)
            .with_current_txn_start_offset(self.transaction_start.to_wire(version))
    }
    fn from_wire(wire: wire::describe_producers_response::ProducerState, version: i16) -> Self {
        let epoch = i16::try_from(wire.producer_epoch).unwrap_or(-1);
        ActiveProducer {
            producer_id: Wire::from_wire(wire.producer_id, version),
            producer_epoch: Wire::from_wire(epoch, version),
            last_sequence: wire.last_sequence,
            last_timestamp: Wire::from_wire(wire.last_timestamp, version),
            coordinator_epoch: wire.coordinator_epoch,
            transaction_start: Wire::from_wire(wire.current_txn_start_offset, version),
        }
    }
}

pub const DESCRIBE_TRANSACTIONS: Shape = &[TEXTS];
fields!(DescribeTransactionsRequest = wire::DescribeTransactionsRequest {
    transactional_ids = transactional_ids,
});
fields!(DescribeTransactionsResponse = wire::DescribeTransactionsResponse {
    transactions = transaction_states,
});
fields!(DescribedTransaction = wire::describe_transactions_response::TransactionState {
    transactional_id = transactional_id, error = error_code, state = transaction_state,
    timeout = transaction_timeout_ms, start = transaction_start_time_ms,
    producer_id = producer_id, producer_epoch = producer_epoch, partitions = topics,
});

pub const LIST_TRANSACTIONS: Shape = &[TEXTS, I64S, since(1, I64), since(2, TEXT)];
fields!(ListTransactionsRequest = wire::ListTransactionsRequest {
    states = state_filters, producer_ids = producer_id_filters,
    longer_than = duration_filter [1], pattern = transactional_id_pattern [2],
});
impl Wire<i64> for Option<Duration> {
    fn to_wire(&self, _version: i16) -> i64 {
        let millis = |time: &Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        self.as_ref().map_or(-1, millis)
    }
    fn from_wire(wire: i64, _version: i16) -> Self {
        u64::try_from(wire).ok().map(Duration::from_millis)
    }
}
fields!(ListTransactionsResponse = wire::ListTransactionsResponse {
    error = error_code, unknown_states = unknown_state_filters, transactions = transaction_states,
});
tuple! {
    (Arc<str>, Vec<PartitionOutcome>) =
        wire::add_partitions_to_txn_response::AddPartitionsToTxnResult {
            0 = transactional_id, 1 = topic_results,
        };
    (Arc<str>, ProducerId, Arc<str>) = wire::list_transactions_response::TransactionState {
        0 = transactional_id, 1 = producer_id, 2 = transaction_state,
    };
}
numbers! {
    (TopicName, i32) =
        wire::add_partitions_to_txn_request::AddPartitionsToTxnTopic { name, partitions };
    (TopicRef, i32) =
        wire::write_txn_markers_request::WritableTxnMarkerTopic { name, partition_indexes };
    (TopicName, i32) = wire::describe_producers_request::TopicRequest { name, partition_indexes };
    (TopicName, i32) = wire::describe_transactions_response::TopicData { topic, partitions };
}
rows! {
    (TopicName, i32, ErrorCode) =
        wire::add_partitions_to_txn_response::AddPartitionsToTxnTopicResult {
            name, results_by_partition
        }
        / wire::add_partitions_to_txn_response::AddPartitionsToTxnPartitionResult {
            1 = partition_index, 2 = partition_error_code,
        };
    (TopicRef, i32, ErrorCode) =
        wire::write_txn_markers_response::WritableTxnMarkerTopicResult { name, partitions }
        / wire::write_txn_markers_response::WritableTxnMarkerPartitionResult {
            1 = partition_index, 2 = error_code,
        };
    (TopicName, i32, ErrorCode, Vec<ActiveProducer>) =
        wire::describe_producers_response::TopicResponse { name, partitions }
        / wire::describe_producers_response::PartitionResponse {
            1 = partition_index, 2 = error_code, 3 = active_producers,
        };
}
