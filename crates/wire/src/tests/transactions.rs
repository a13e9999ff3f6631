//! Samples and tests for transactions.

use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::message::produce::InitProducerIdResponse;
use seedlog::message::transaction::*;
use seedlog::time::{Duration, Timestamp};

use super::*;

const ID: ProducerId = ProducerId(4);
const EPOCH: ProducerEpoch = ProducerEpoch(1);

fn add_partitions(version: i16) -> Request {
    let by_client = version <= transaction::ADDED_BY_CLIENTS;
    let transaction = AddedTransaction {
        transactional_id: "id".into(),
        producer_id: ID,
        producer_epoch: EPOCH,
        verify_only: !by_client,
        by_client,
        partitions: vec![("orders".into(), 1), ("orders".into(), 2), ("spends".into(), 0)],
    };
    Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { transactions: vec![transaction] })
}

fn add_partitions_to_txn_response(version: i16) -> Response {
    let by_client = version <= transaction::ADDED_BY_CLIENTS;
    let partitions = vec![("orders".into(), 1, ErrorCode::InvalidTxnState)];
    let transactions = vec![(if by_client { "" } else { "id" }.into(), partitions)];
    let error = if by_client { ErrorCode::None } else { ErrorCode::NotCoordinator };
    Response::AddPartitionsToTxn(AddPartitionsToTxnResponse { error, transactions })
}

fn add_offsets(_version: i16) -> Request {
    Request::AddOffsetsToTxn(AddOffsetsToTxnRequest {
        transactional_id: "id".into(),
        producer_id: ID,
        producer_epoch: EPOCH,
        group: "group".into(),
    })
}

fn add_offsets_to_txn_response(_version: i16) -> Response {
    Response::AddOffsetsToTxn(AddOffsetsToTxnResponse { error: ErrorCode::ProducerFenced })
}

fn end(version: i16) -> Request {
    Request::EndTxn(EndTxnRequest {
        transactional_id: "id".into(),
        producer_id: ID,
        producer_epoch: EPOCH,
        commit: true,
        version: if version < 5 { TransactionVersion::V1 } else { TransactionVersion::V2 },
    })
}

fn end_txn_response(_version: i16) -> Response {
    let error = ErrorCode::None;
    Response::EndTxn(EndTxnResponse { error, producer_id: ID, producer_epoch: EPOCH })
}

fn write_markers(_version: i16) -> Request {
    let marker = TxnMarker {
        producer_id: ID,
        producer_epoch: EPOCH,
        commit: false,
        coordinator_epoch: 6,
        partitions: vec![(topic(0, 1), 1)],
        version: TransactionVersion::V1,
    };
    let newer = TxnMarker { version: TransactionVersion::V2, commit: true, ..marker.clone() };
    Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers: vec![marker, newer] })
}

fn write_txn_markers_response(_version: i16) -> Response {
    let partitions = vec![(topic(0, 1), 1, ErrorCode::None)];
    let markers = vec![WrittenMarker { producer_id: ID, partitions }];
    Response::WriteTxnMarkers(WriteTxnMarkersResponse { markers })
}

fn producers(_version: i16) -> Request {
    let partitions = vec![("orders".into(), 1)];
    Request::DescribeProducers(DescribeProducersRequest { partitions })
}

fn describe_producers_response(_version: i16) -> Response {
    let producer = ActiveProducer {
        producer_id: ID,
        producer_epoch: EPOCH,
        last_sequence: 8,
        last_timestamp: Timestamp(9),
        coordinator_epoch: -1,
        transaction_start: Offset(5),
    };
    let partitions = vec![("orders".into(), 1, ErrorCode::None, vec![producer])];
    Response::DescribeProducers(DescribeProducersResponse { partitions })
}

fn describe(_version: i16) -> Request {
    let transactional_ids = vec!["id".into()];
    Request::DescribeTransactions(DescribeTransactionsRequest { transactional_ids })
}

fn describe_transactions_response(_version: i16) -> Response {
    let transaction = DescribedTransaction {
        transactional_id: "id".into(),
        error: ErrorCode::None,
        state: "Ongoing".into(),
        timeout: Duration::from_secs(60),
        start: Timestamp(9),
        producer_id: ID,
        producer_epoch: EPOCH,
        partitions: vec![("orders".into(), 1)],
    };
    let transactions = vec![transaction];
    Response::DescribeTransactions(DescribeTransactionsResponse { transactions })
}

fn list(version: i16) -> Request {
    Request::ListTransactions(ListTransactionsRequest {
        states: vec!["Ongoing".into()],
        producer_ids: vec![ID],
        longer_than: (version >= 1).then(|| Duration::from_secs(5)),
        pattern: (version >= 2).then(|| "orders-.*".into()),
    })
}

fn list_transactions_response(_version: i16) -> Response {
    let transactions = vec![("id".into(), ID, "Ongoing".into())];
    let unknown_states = vec!["Asleep".into()];
    Response::ListTransactions(ListTransactionsResponse {
        error: ErrorCode::None,
        unknown_states,
        transactions,
    })
}

pub const REQUESTS: &[Sample<Request>] = &[
    (add_partitions, 0),
    (add_offsets, 0),
    (end, 0),
    (write_markers, 1),
    (producers, 0),
    (describe, 0),
    (list, 0),
];
pub const RESPONSES: &[Sample<Response>] = &[
    (add_partitions_to_txn_response, 0),
    (add_offsets_to_txn_response, 2),
    (end_txn_response, 5),
    (write_txn_markers_response, 1),
    (describe_producers_response, 0),
    (describe_transactions_response, 0),
    (list_transactions_response, 0),
];

#[test]
fn old_versions_map_producer_fenced_to_invalid_epoch() {
    let error = ErrorCode::ProducerFenced;
    let partitions = vec![("orders".into(), 1, error)];
    let transactions = vec![("".into(), partitions)];
    let producer_id = ProducerId::NONE;
    let producer_epoch = ProducerEpoch::NONE;
    let partitions_added = AddPartitionsToTxnResponse { error: ErrorCode::None, transactions };
    let init_response = InitProducerIdResponse { error, producer_id, producer_epoch };
    let ended = EndTxnResponse { error, producer_id, producer_epoch };
    for (to, knows_from, response) in [
        (5, 4, Response::InitProducerId(init_response)),
        (3, 2, Response::AddPartitionsToTxn(partitions_added)),
        (4, 2, add_offsets_to_txn_response(0)),
        (5, 2, Response::EndTxn(ended)),
    ] {
        for version in 0..=to {
            let read = over_the_wire(version, &response);
            let actual = if let Response::InitProducerId(read) = &read {
                read.error
            } else if let Response::AddPartitionsToTxn(read) = &read {
                read.transactions[0].1[0].2
            } else if let Response::AddOffsetsToTxn(read) = &read {
                read.error
            } else {
                let Response::EndTxn(read) = &read else { panic!("{read:?}") };
                read.error
            };
            let known = if version < knows_from { ErrorCode::InvalidProducerEpoch } else { error };
            assert_eq!(actual, known, "version {version} of {response:?}");
        }
    }
}

#[test]
fn a_client_adds_partitions_in_the_newest_version_that_is_for_clients() {
    let versions = supports(24, 5);
    let newest = |request| encode_request(&versions, 1, "client", &request).expect("good").1;
    assert_eq!((newest(add_partitions(3)), newest(add_partitions(5))), (3, 5));
}
