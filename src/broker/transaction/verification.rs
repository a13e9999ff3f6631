//! Transaction verification (KIP-890). A partition must be registered with the transaction
//! coordinator before the transaction's first record is appended to it. Otherwise no marker would
//! ever end the transaction in that partition.
//!
//! With transaction version 1, the client adds the partition and the broker only verifies it. With
//! version 2, the broker adds it. The client's request is delayed in both cases. If a marker
//! reaches the partition during the delay, the transaction has ended there, regardless of the
//! coordinator's response. If the broker becomes the partition's leader during the delay, it may
//! have missed such a marker.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::node::Node;
use crate::broker::partitions::Replicas;
use crate::broker::retries::Retries;
use crate::broker::transaction::{Connection, PeerRequest, Transactions, VerificationResult};
use crate::collections::CollectTree as _;
use crate::coordinator::{Requester, shard_of};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{ConnId, NodeId, PartitionId, ProducerEpoch, ProducerId, TopicName};
use crate::machine::Effects;
use crate::message::Request;
use crate::message::coordinator::CoordinatorKind;
use crate::message::transaction::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddedTransaction, TransactionVersion,
};
use crate::metadata::Image;
use crate::time::{Duration, Instant, earliest};
use crate::tuning::PEER_RETRY_BACKOFF;
use crate::tuning::VERIFICATION_TIMEOUT;

/// How long the broker retries while the producer's previous transaction is being completed
/// (Kafka's `add.partitions.to.txn.retry.backoff.max.ms`). Completion is usually quick, so this
/// saves the client from resending its records.
const CONCURRENT_TRANSACTIONS_RETRY_TIMEOUT: Duration = Duration::from_millis(100);

/// The coordinator's result for each partition of a request.
pub(in crate::broker) type PartitionResults = BTreeMap<PartitionId, ErrorCode>;

/// Client requests that wait for their transaction coordinator, by sequence number.
#[derive(Clone, Debug)]
pub(in crate::broker) struct Verifications(Retries<Verification>);

#[derive(Clone, Debug)]
struct Verification {
    client: Requester,
    request: Arc<Request>,
    transactional_id: Arc<str>,
    session: (ProducerId, ProducerEpoch),
    version: TransactionVersion,
    partitions: BTreeSet<PartitionId>,
    /// Partitions in which a marker ended the transaction during the wait.
    ended: BTreeSet<PartitionId>,
    /// Partitions for which this broker became the leader during the wait.
    newly_led: BTreeSet<PartitionId>,
    /// Until this time, the request is retried after CONCURRENT_TRANSACTIONS.
    persists: Option<Instant>,
}

impl Verifications {
    pub(super) fn new() -> Self {
        Verifications(Retries::new(PEER_RETRY_BACKOFF))
    }

    /// Fails the client's request because the coordinator is unavailable.
    pub(super) fn lost(&mut self, now: Instant, number: u64) {
        self.0.give_up(now, number);
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        earliest([self.next_send(), self.0.deadline()])
    }

    /// Returns when the next AddPartitionsToTxn request is due.
    pub(super) fn next_send(&self) -> Option<Instant> {
        self.0.next_send()
    }

    pub(super) fn retry_now(&mut self) {
        self.0.retry_now();
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        self.0.retain(|pending| pending.client.0 != conn);
    }

    /// Records in the pending verifications that a marker ended this producer's transaction in the
    /// partition.
    pub(super) fn ended(
        &mut self,
        id: PartitionId,
        (producer, epoch): (ProducerId, ProducerEpoch),
    ) {
        for pending in self.0.iter_mut() {
            let (pending_id, began) = pending.session;
            // KAFKA-18575: with version 2, a marker with the current epoch ends the previous
            // transaction, not this one.
            let ends = match pending.version {
                TransactionVersion::V1 => epoch >= began,
                TransactionVersion::V2 => epoch > began,
            };
            if pending_id == producer && ends && pending.partitions.contains(&id) {
                pending.ended.insert(id);
            }
        }
    }

    /// Records that this broker became the partition's leader. The previous leader may have written
    /// a marker after the verification was sent, so the clients must retry the pending requests.
    pub(in crate::broker) fn began_to_lead(&mut self, id: PartitionId) {
        for pending in self.0.iter_mut().filter(|pending| pending.partitions.contains(&id)) {
            pending.newly_led.insert(id);
        }
    }
}

/// The transaction and the partitions to verify for a request.
#[derive(Clone, Debug)]
pub(in crate::broker) struct VerificationTarget {
    pub transactional_id: Arc<str>,
    pub session: (ProducerId, ProducerEpoch),
    pub version: TransactionVersion,
    pub partitions: BTreeSet<PartitionId>,
}

/// Returns whether the producer has an open transaction in the partition. If so, the partition is
/// already registered with the coordinator.
pub(in crate::broker) fn is_verified(
    replicas: &Replicas<'_>,
    id: PartitionId,
    (producer, epoch): (ProducerId, ProducerEpoch),
) -> bool {
    // KAFKA-14402: without verification, a record that arrives after its marker opens a transaction
    // that never ends. The defect ignores this.
    if replicas.node.setup.server.defects.has(Defect::ProduceAfterMarker) {
        return true;
    }
    let replica = replicas.partitions.get(id);
    let known = replica.and_then(|replica| replica.log().producers().get(producer));
    known.is_some_and(|state| state.epoch == epoch && state.transaction_start.is_some())
}

impl Verifications {
    /// Delays a request until the coordinator has added or verified its partitions.
    pub(in crate::broker) fn add(
        &mut self,
        now: Instant,
        client: Requester,
        request: &Arc<Request>,
        claim: VerificationTarget,
    ) {
        let VerificationTarget { transactional_id, session, version, partitions } = claim;
        let adds = matches!(**request, Request::Produce(_)) && version == TransactionVersion::V2;
        let pending = Verification {
            client,
            request: Arc::clone(request),
            transactional_id,
            session,
            version,
            partitions,
            ended: BTreeSet::new(),
            newly_led: BTreeSet::new(),
            persists: adds.then(|| now + CONCURRENT_TRANSACTIONS_RETRY_TIMEOUT),
        };
        self.0.add(now, Some(now + VERIFICATION_TIMEOUT), pending);
    }

    /// Handles the coordinator's response. Returns the client's request with its results, or `None`
    /// if the verification will be retried, will expire or is no longer pending.
    pub(in crate::broker) fn on_response(
        &mut self,
        now: Instant,
        image: &Image,
        number: u64,
        response: &AddPartitionsToTxnResponse,
    ) -> Option<VerificationResult> {
        let results: Vec<&(TopicName, i32, ErrorCode)> =
            response.transactions.iter().flat_map(|(_, each)| each).collect();
        if !response.error.is_ok() {
            self.lost(now, number);
            return None;
        }
        let known = self.0.get(number)?;
        let busy = results.iter().any(|at| at.2 == ErrorCode::ConcurrentTransactions);
        if busy && known.persists.is_some_and(|until| now < until) {
            self.0.again(now, number);
            return None;
        }
        let pending = self.0.take(number)?;
        let error_of = |id: &PartitionId| {
            if pending.ended.contains(id) {
                return ErrorCode::InvalidTxnState;
            }
            let topic = image.topics.get(&id.topic).map(|topic| &topic.name);
            let result = results
                .iter()
                .find(|(name, partition, _)| Some(name) == topic && *partition == id.partition);
            let error = result.map_or(ErrorCode::UnknownTopicOrPartition, |(_, _, error)| *error);
            if error.is_ok() && pending.newly_led.contains(id) {
                return ErrorCode::NotEnoughReplicas;
            }
            producer_error(error, pending.version)
        };
        let results = pending.partitions.iter().map(|id| (*id, error_of(id))).collect_tree();
        Some(VerificationResult { client: pending.client, request: pending.request, results })
    }

    /// Removes the requests that timed out waiting for the coordinator, and returns them with a
    /// retriable error.
    pub(in crate::broker) fn expire(&mut self, now: Instant) -> Vec<VerificationResult> {
        let late = self.0.expire(now).into_iter();
        let expired = late.map(|Verification { client, request, partitions, .. }| {
            let ids = partitions.into_iter();
            let results = ids.map(|id| (id, ErrorCode::NotEnoughReplicas)).collect_tree();
            VerificationResult { client, request, results }
        });
        expired.collect()
    }
}

impl Transactions {
    /// Sends the AddPartitionsToTxn requests that are due.
    pub(in crate::broker) fn verify(&mut self, now: Instant, node: &Node, out: &mut Effects) {
        for number in self.verifications.0.take_ready(now) {
            if !self.send_verification(now, node, number, out) {
                self.verifications.0.again(now, number);
            }
        }
    }

    fn send_verification(
        &mut self,
        now: Instant,
        node: &Node,
        number: u64,
        out: &mut Effects,
    ) -> bool {
        let image = node.image();
        let Some(pending) = self.verifications.0.get(number) else { return true };
        let shard = shard_of(image, CoordinatorKind::Transaction, &pending.transactional_id);
        let coordinator = shard.and_then(|shard| image.partition(shard));
        let leader = coordinator.map_or(NodeId::NONE, |partition| partition.leader);
        let Some(broker) = image.brokers.get(&leader).filter(|broker| !broker.fenced) else {
            self.verifications.lost(now, number);
            return false;
        };
        let peer = (leader, Connection::Verifications);
        if !self.channels.ready(now, &peer, &broker.endpoint, out) {
            return false;
        }
        let name = |id: &PartitionId| -> Option<(TopicName, i32)> {
            Some((image.topics.get(&id.topic)?.name.clone(), id.partition))
        };
        let transaction = AddedTransaction {
            transactional_id: Arc::clone(&pending.transactional_id),
            producer_id: pending.session.0,
            producer_epoch: pending.session.1,
            verify_only: pending.version == TransactionVersion::V1,
            by_client: false,
            partitions: pending.partitions.iter().filter_map(name).collect(),
        };
        let until = self.verifications.0.deadline_of(number).unwrap_or(now + VERIFICATION_TIMEOUT);
        let request = AddPartitionsToTxnRequest { transactions: alloc::vec![transaction] };
        let request = Arc::new(Request::AddPartitionsToTxn(request));
        let tag = PeerRequest::Verification(number);
        self.channels.send(&peer, request, until, tag, out);
        true
    }
}

/// Maps a coordinator error to the error for the producer.
fn producer_error(error: ErrorCode, version: TransactionVersion) -> ErrorCode {
    match (error, version) {
        // Produce uses a different error code for a fenced producer.
        (ErrorCode::ProducerFenced, _) => ErrorCode::InvalidProducerEpoch,
        (ErrorCode::TransactionAbortable, TransactionVersion::V1) => ErrorCode::InvalidTxnState,
        // Old clients retry this error without refreshing their metadata.
        (
            ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator,
            _,
        )
        | (ErrorCode::ConcurrentTransactions, TransactionVersion::V1) => {
            ErrorCode::NotEnoughReplicas
        }
        (error, _) => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::CorrelationId;

    #[test]
    fn marker_of_the_previous_transaction_does_not_end_this_one() {
        let id = PartitionId { topic: crate::ids::Uuid([1; 4]), partition: 0 };
        for (version, epoch, ends) in [
            (TransactionVersion::V1, 3, true),
            (TransactionVersion::V2, 3, false),
            (TransactionVersion::V2, 4, true),
        ] {
            let mut verifications = Verifications::new();
            let request = AddPartitionsToTxnRequest { transactions: Vec::new() };
            let claim = VerificationTarget {
                transactional_id: "t".into(),
                session: (ProducerId(1), ProducerEpoch(3)),
                version,
                partitions: [id].into(),
            };
            let client = (ConnId::inbound(1), CorrelationId(1));
            let request = Arc::new(Request::AddPartitionsToTxn(request));
            verifications.add(Instant::ZERO, client, &request, claim);
            verifications.ended(id, (ProducerId(1), ProducerEpoch(epoch)));
            let ended = verifications.0.get(0).map(|pending| pending.ended.len());
            assert_eq!(ended, Some(usize::from(ends)), "{version:?} {epoch}");
        }
    }
}
