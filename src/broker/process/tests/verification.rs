//! Tests of transactional batches that wait for verification by their coordinator.

use super::rig::*;
use super::*;
use crate::ids::{ProducerEpoch, ProducerId};
use crate::message::produce::ProducePartition;
use crate::message::transaction::AddPartitionsToTxnResponse;

/// Builds the first batch of a producer's transaction.
fn first_of(producer: i64) -> Records {
    let builder = Builder::new().producer(ProducerId(producer), ProducerEpoch(0), 0);
    let mut builder = builder.transactional();
    builder.append(Timestamp(900), None, Some(b"x"));
    Records::Inline(vec![builder.build()])
}

/// Builds a Produce request for `t` with the first batch of a transaction.
fn first_batch() -> Request {
    let Request::Produce(mut request) = produce(Acks::Leader, "t") else { panic!("produce") };
    request.transactional_id = Some("a".into());
    request.partitions[0].records = first_of(1);
    Request::Produce(request)
}

/// Resumes a request after verification and returns the error code in its response.
fn outcome(broker: &mut Broker, verified: transaction::VerificationResult) -> ErrorCode {
    let mut out = Effects::new();
    broker.on_verified(now(), [verified], &mut out);
    let response = out.drain().find(is_response);
    produced(&response.expect("a response is sent")).1
}

#[test]
fn new_leader_discards_a_verification_started_as_follower() {
    for (first_leader, error) in [(1, ErrorCode::None), (2, ErrorCode::NotEnoughReplicas)] {
        let mut broker = broker(image_with(first_leader, 0, BOTH));
        step(&mut broker, now(), request(1, first_batch()));
        if first_leader != 1 {
            publish(&mut broker, image_with(1, 1, BOTH), &mut Effects::new());
        }
        let transactions = vec![("a".into(), vec![("t".into(), 0, ErrorCode::None)])];
        let agreed = AddPartitionsToTxnResponse { error: ErrorCode::None, transactions };
        let verifications = &mut broker.transactions.verifications;
        let verified = verifications.on_response(Instant::ZERO, broker.node.image(), 0, &agreed);
        assert_eq!(outcome(&mut broker, verified.expect("the request is pending")), error);
    }
}

#[test]
fn no_transaction_begins_in_an_unverified_partition() {
    for (leader, partition, error) in [
        (1, 0, ErrorCode::None),
        (1, 1, ErrorCode::NotEnoughReplicas),
        (2, 1, ErrorCode::NotLeaderOrFollower),
    ] {
        let mut broker = broker(image_with(leader, 0, BOTH));
        let verified = transaction::VerificationResult {
            client: (CLIENT, CorrelationId(1)),
            request: Arc::new(first_batch()),
            results: [(PartitionId { topic: TOPIC, partition }, ErrorCode::None)].into(),
        };
        assert_eq!(outcome(&mut broker, verified), error);
    }
}

#[test]
fn request_with_transactions_of_two_producers_is_rejected() {
    let Request::Produce(mut body) = first_batch() else { panic!("produce") };
    body.partitions.push(ProducePartition { records: first_of(2), ..body.partitions[0].clone() });
    let mut broker = broker(image_with(1, 0, BOTH));
    let effects = step(&mut broker, now(), request(1, Request::Produce(body)));
    let [reply] = &effects[..] else { panic!("{effects:?}") };
    let Response::Produce(produced) = response(reply).1 else { panic!("produce") };
    let errors: Vec<_> = produced.partitions.iter().map(|it| it.error).collect();
    assert_eq!(errors, [ErrorCode::InvalidProducerIdMapping; 2]);
}
