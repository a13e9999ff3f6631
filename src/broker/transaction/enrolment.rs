//! Before a transaction's first record goes into a partition, its coordinator must know of the
//! partition, or no marker would ever end it there (KIP-890).
//!
//! Clients of version 1 add the partition themselves, and the broker only verifies that. For
//! clients of version 2 the broker adds it. Meanwhile the client's request waits. If a marker
//! reaches the partition during that time, the transaction has ended here, whatever the coordinator
//! answers. If the broker begins to lead the partition during that time, it cannot tell.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::node::Node;
use crate::broker::partitions::Replicas;
use crate::broker::retries::Retries;
use crate::broker::transaction::{Connection, Enrolled, PeerRequest, RETRY, Transactions};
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

/// How long a client's request waits for the coordinator.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long the broker repeats its request while the producer's last transaction is being
/// completed. That is over soon, so the client need not send its records again. (Kafka:
/// `add.partitions.to.txn.retry.backoff.max.ms`)
const PERSISTENCE: Duration = Duration::from_millis(100);

/// The coordinator's outcome for each partition of a request.
pub(in crate::broker) type Verdicts = BTreeMap<PartitionId, ErrorCode>;

/// Clients' requests that wait for their transaction's coordinator, by number.
#[derive(Clone, Debug)]
pub(in crate::broker) struct Enrolments(Retries<Enrolment>);

#[derive(Clone, Debug)]
struct Enrolment {
    client: Requester,
    request: Arc<Request>,
    transactional_id: Arc<str>,
    session: (ProducerId, ProducerEpoch),
    version: TransactionVersion,
    partitions: BTreeSet<PartitionId>,
    /// Partitions that a marker has reached meanwhile.
    ended: BTreeSet<PartitionId>,
    /// Partitions that this broker has begun to lead meanwhile.
    newly_led: BTreeSet<PartitionId>,
    /// Until then the request is repeated after CONCURRENT_TRANSACTIONS.
    persists: Option<Instant>,
}

impl Enrolments {
    pub(super) fn new() -> Self {
        Enrolments(Retries::new(RETRY))
    }

    /// The coordinator cannot be reached: refuses the client's request.
    pub(super) fn lost(&mut self, now: Instant, number: u64) {
        self.0.give_up(now, number);
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        earliest([self.due(), self.0.deadline()])
    }

    /// When the next one is to be sent.
    pub(super) fn due(&self) -> Option<Instant> {
        self.0.due()
    }

    pub(super) fn look_again(&mut self) {
        self.0.look_again();
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        self.0.retain(|enrolment| enrolment.client.0 != conn);
    }

    /// A marker has ended this producer's transaction in the partition. Notes that for the requests
    /// that wait for the coordinator.
    pub(super) fn ended(
        &mut self,
        id: PartitionId,
        (producer, epoch): (ProducerId, ProducerEpoch),
    ) {
        for pending in self.0.iter_mut() {
            let (own, began) = pending.session;
            // KAFKA-18575: with version 2, a marker of the present epoch has ended the previous
            // transaction, not this one.
            let ends = match pending.version {
                TransactionVersion::V1 => epoch >= began,
                TransactionVersion::V2 => epoch > began,
            };
            if own == producer && ends && pending.partitions.contains(&id) {
                pending.ended.insert(id);
            }
        }
    }

    /// This broker begins to lead the partition. The leader before it may have written a marker
    /// since the coordinator was asked, so the requests that wait have to be sent again.
    pub(in crate::broker) fn began_to_lead(&mut self, id: PartitionId) {
        for pending in self.0.iter_mut().filter(|pending| pending.partitions.contains(&id)) {
            pending.newly_led.insert(id);
        }
    }
}

/// The transaction and the partitions of a waiting request.
#[derive(Clone, Debug)]
pub(in crate::broker) struct Claim {
    pub transactional_id: Arc<str>,
    pub session: (ProducerId, ProducerEpoch),
    pub version: TransactionVersion,
    pub partitions: BTreeSet<PartitionId>,
}

/// Whether the producer has an open transaction in the partition, so that the coordinator surely
/// knows of it.
pub(in crate::broker) fn is_enrolled(
    replicas: &Replicas<'_>,
    id: PartitionId,
    (producer, epoch): (ProducerId, ProducerEpoch),
) -> bool {
    // KAFKA-14402: if the broker did not ask, a record that arrives after its marker would leave a
    // transaction open for ever.
    if replicas.node.setup.server.defects.has(Defect::ProduceAfterMarker) {
        return true;
    }
    let replica = replicas.partitions.get(id);
    let known = replica.and_then(|replica| replica.log().producers().get(producer));
    known.is_some_and(|state| state.epoch == epoch && state.transaction_start.is_some())
}

impl Enrolments {
    /// Lets a request wait until the coordinator knows of its partitions.
    pub(in crate::broker) fn add(
        &mut self,
        now: Instant,
        client: Requester,
        request: &Arc<Request>,
        claim: Claim,
    ) {
        let Claim { transactional_id, session, version, partitions } = claim;
        let adds = matches!(**request, Request::Produce(_)) && version == TransactionVersion::V2;
        let enrolment = Enrolment {
            client,
            request: Arc::clone(request),
            transactional_id,
            session,
            version,
            partitions,
            ended: BTreeSet::new(),
            newly_led: BTreeSet::new(),
            persists: adds.then(|| now + PERSISTENCE),
        };
        self.0.add(now, Some(now + PATIENCE), enrolment);
    }

    /// The coordinator has answered. Gives the client's request back, unless the broker has to ask
    /// again.
    pub(in crate::broker) fn answered(
        &mut self,
        now: Instant,
        image: &Image,
        number: u64,
        answer: &AddPartitionsToTxnResponse,
    ) -> Option<Enrolled> {
        let results: Vec<&(TopicName, i32, ErrorCode)> =
            answer.transactions.iter().flat_map(|(_, each)| each).collect();
        if !answer.error.is_ok() {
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
        let verdict = |id: &PartitionId| {
            if pending.ended.contains(id) {
                return ErrorCode::InvalidTxnState;
            }
            let topic = image.topics.get(&id.topic).map(|topic| &topic.name);
            let own = results
                .iter()
                .find(|(name, partition, _)| Some(name) == topic && *partition == id.partition);
            let error = own.map_or(ErrorCode::UnknownTopicOrPartition, |(_, _, error)| *error);
            if error.is_ok() && pending.newly_led.contains(id) {
                return ErrorCode::NotEnoughReplicas;
            }
            refusal(error, pending.version)
        };
        let verdicts = pending.partitions.iter().map(|id| (*id, verdict(id))).collect();
        Some(Enrolled { client: pending.client, request: pending.request, verdicts })
    }

    /// The requests that have waited too long for the coordinator.
    pub(in crate::broker) fn expire(&mut self, now: Instant) -> Vec<Enrolled> {
        let late = self.0.expire(now).into_iter();
        let expired = late.map(|Enrolment { client, request, partitions, .. }| {
            let ids = partitions.into_iter();
            let verdicts = ids.map(|id| (id, ErrorCode::NotEnoughReplicas)).collect();
            Enrolled { client, request, verdicts }
        });
        expired.collect()
    }
}

impl Transactions {
    /// Sends the due requests to the coordinators.
    pub(in crate::broker) fn enrol(&mut self, now: Instant, node: &Node, out: &mut Effects) {
        for number in self.enrolments.0.take_due(now) {
            if !self.send_enrolment(now, node, number, out) {
                self.enrolments.0.again(now, number);
            }
        }
    }

    fn send_enrolment(
        &mut self,
        now: Instant,
        node: &Node,
        number: u64,
        out: &mut Effects,
    ) -> bool {
        let image = node.image();
        let Some(pending) = self.enrolments.0.get(number) else { return true };
        let shard = shard_of(image, CoordinatorKind::Transaction, &pending.transactional_id);
        let coordinator = shard.and_then(|shard| image.partition(shard));
        let leader = coordinator.map_or(NodeId::NONE, |partition| partition.leader);
        let Some(broker) = image.brokers.get(&leader).filter(|broker| !broker.fenced) else {
            self.enrolments.lost(now, number);
            return false;
        };
        let peer = (leader, Connection::Enrolments);
        if !self.channels.ready(now, &peer, &broker.endpoint, out) {
            return false;
        }
        let name = |id: &PartitionId| -> Option<(TopicName, i32)> {
            Some((image.topics.get(&id.topic)?.name.clone(), id.partition))
        };
        let asked = AddedTransaction {
            transactional_id: Arc::clone(&pending.transactional_id),
            producer_id: pending.session.0,
            producer_epoch: pending.session.1,
            verify_only: pending.version == TransactionVersion::V1,
            by_client: false,
            partitions: pending.partitions.iter().filter_map(name).collect(),
        };
        let until = self.enrolments.0.deadline_of(number).unwrap_or(now + PATIENCE);
        let request = AddPartitionsToTxnRequest { transactions: alloc::vec![asked] };
        let request = Arc::new(Request::AddPartitionsToTxn(request));
        let errand = PeerRequest::Enrolment(number);
        self.channels.send(&peer, request, until, errand, out);
        true
    }
}

/// The producer's error for an error of the coordinator.
fn refusal(error: ErrorCode, version: TransactionVersion) -> ErrorCode {
    match (error, version) {
        // Produce has a different error code for a fenced producer.
        (ErrorCode::ProducerFenced, _) => ErrorCode::InvalidProducerEpoch,
        (ErrorCode::TransactionAbortable, TransactionVersion::V1) => ErrorCode::InvalidTxnState,
        // An error after which old clients try again, without refreshing their metadata.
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
    fn a_marker_of_the_transaction_before_ends_nothing() {
        let id = PartitionId { topic: crate::ids::Uuid([1; 4]), partition: 0 };
        for (version, epoch, ends) in [
            (TransactionVersion::V1, 3, true),
            (TransactionVersion::V2, 3, false),
            (TransactionVersion::V2, 4, true),
        ] {
            let mut enrolments = Enrolments::new();
            let request = AddPartitionsToTxnRequest { transactions: Vec::new() };
            let claim = Claim {
                transactional_id: "t".into(),
                session: (ProducerId(1), ProducerEpoch(3)),
                version,
                partitions: [id].into(),
            };
            let client = (ConnId::inbound(1), CorrelationId(1));
            let request = Arc::new(Request::AddPartitionsToTxn(request));
            enrolments.add(Instant::ZERO, client, &request, claim);
            enrolments.ended(id, (ProducerId(1), ProducerEpoch(epoch)));
            let ended = enrolments.0.get(0).map(|enrolment| enrolment.ended.len());
            assert_eq!(ended, Some(usize::from(ends)), "{version:?} {epoch}");
        }
    }
}
