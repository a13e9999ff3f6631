//! The partitions that the transaction coordinator must verify for a request, and the errors that
//! the client receives for each outcome.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::collections::CollectTree as _;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{PartitionId, ProducerEpoch, ProducerId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::produce::ProducePartition;
use seedlog::message::transaction::{AddedTransaction, TransactionVersion};
use seedlog::message::{Request, Response};
use seedlog::record::BatchHeader;
use seedlog_cluster::cluster::fuzz::errors;

use crate::responses::find_replica;

pub type Session = (ProducerId, ProducerEpoch);

/// Errors that come only from the coordinator. A log never rejects a transactional batch with them.
const COORDINATOR_ERRORS: [ErrorCode; 4] = [
    ErrorCode::InvalidTxnState,
    ErrorCode::ConcurrentTransactions,
    ErrorCode::InvalidProducerIdMapping,
    ErrorCode::UnknownTopicOrPartition,
];

#[derive(Clone)]
pub struct TxnWrite {
    pub id: Arc<str>,
    pub session: Session,
    pub version: TransactionVersion,
    pub parts: Vec<Part>,
}

/// A partition that the transaction has not written to yet.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    pub id: PartitionId,
    /// The index in the Produce request.
    pub index: usize,
    /// Whether a marker ended the transaction in the meantime. `None` if a marker was requested but
    /// may have been in the log already.
    pub is_ended: Option<bool>,
    /// Whether the broker became the leader in the meantime, and so may have missed a marker.
    pub is_newly_led: bool,
    /// The outcome, or `None` if it is pending or cannot be determined.
    pub verdict: Option<ErrorCode>,
}

fn session_of(data: &ProducePartition) -> Option<Session> {
    let [batch] = data.records.chunks() else { return None };
    let header = BatchHeader::parse(batch).ok().filter(BatchHeader::is_transactional)?;
    Some((header.producer_id, header.producer_epoch))
}

/// Returns the producers whose transactions a request continues or ends in a partition.
pub fn producers(request: &Request) -> Vec<ProducerId> {
    if let Request::Produce(produce) = request
        && produce.transactional_id.is_some()
    {
        produce.partitions.iter().filter_map(session_of).map(|session| session.0).collect()
    } else if let Request::TxnOffsetCommit(commit) = request {
        vec![commit.producer_id]
    } else if let Request::WriteTxnMarkers(write) = request {
        write.markers.iter().map(|marker| marker.producer_id).collect()
    } else {
        Vec::new()
    }
}

/// Returns whether a request has batches of several transactions.
pub fn is_mixed(request: &Request) -> bool {
    let Request::Produce(produce) = request else { return false };
    let sessions: BTreeSet<Session> =
        produce.partitions.iter().filter_map(session_of).collect_tree();
    produce.transactional_id.is_some() && sessions.len() > 1
}

fn is_open(broker: &Broker, id: PartitionId, session: Session) -> bool {
    let (producer, epoch) = session;
    let known = broker.replica(id).and_then(|replica| replica.log().producers().get(producer));
    known.is_some_and(|it| it.epoch == epoch && it.transaction_start.is_some())
}

impl TxnWrite {
    pub fn of(request: &Request, broker: &Broker) -> Option<Self> {
        let (id, version, mut writes) = if let Request::Produce(produce) = request {
            let id = produce.transactional_id.as_ref()?;
            let writes = produce.partitions.iter().enumerate().filter_map(|(index, data)| {
                Some((
                    index,
                    find_replica(broker, &data.topic, data.partition)?.id(),
                    session_of(data)?,
                ))
            });
            (id, produce.version, writes.collect())
        } else if let Request::TxnOffsetCommit(commit) = request {
            let group = Some(&commit.committer.group).filter(|group| !group.is_empty())?;
            let shard = shard_of(broker.image(), CoordinatorKind::Group, group)?;
            let session = (commit.producer_id, commit.producer_epoch);
            (&commit.transactional_id, commit.version, vec![(0, shard, session)])
        } else {
            return None;
        };
        writes.retain(|(_, id, session)| !is_open(broker, *id, *session));
        let (.., session) = *writes.first()?;
        let part = |(index, id, _)| Part {
            id,
            index,
            is_ended: Some(false),
            is_newly_led: false,
            verdict: None,
        };
        Some(TxnWrite {
            id: id.clone(),
            session,
            version,
            parts: writes.into_iter().map(part).collect(),
        })
    }

    /// Returns the expected AddPartitionsToTxn entry. In transaction version 1, clients add
    /// partitions themselves and the broker only verifies.
    pub fn expected_entry(&self, broker: &Broker) -> AddedTransaction {
        let mut ids: Vec<PartitionId> = self.parts.iter().map(|part| part.id).collect();
        ids.sort_unstable();
        ids.dedup();
        let topics = &broker.image().topics;
        let named = |id: PartitionId| Some((topics.get(&id.topic)?.name.clone(), id.partition));
        AddedTransaction {
            transactional_id: self.id.clone(),
            producer_id: self.session.0,
            producer_epoch: self.session.1,
            verify_only: self.version == TransactionVersion::V1,
            by_client: false,
            partitions: ids.into_iter().filter_map(named).collect(),
        }
    }

    /// Returns whether a marker ends this transaction. In version 2, a marker with the same epoch
    /// belongs to the previous transaction (KAFKA-18575).
    pub fn is_ended_by(&self, session: Session) -> bool {
        let (producer, epoch) = session;
        let is_v1 = self.version == TransactionVersion::V1;
        producer == self.session.0 && (epoch > self.session.1 || (is_v1 && epoch == self.session.1))
    }

    /// Maps a coordinator error to the error that the producer receives.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other errors are passed through")]
    pub fn translated(&self, error: ErrorCode) -> ErrorCode {
        let is_v1 = self.version == TransactionVersion::V1;
        match error {
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            ErrorCode::TransactionAbortable if is_v1 => ErrorCode::InvalidTxnState,
            ErrorCode::ConcurrentTransactions if is_v1 => ErrorCode::NotEnoughReplicas,
            ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress => ErrorCode::NotEnoughReplicas,
            other => other,
        }
    }
}

impl Part {
    pub fn is_reported(&self, response: &Response) -> bool {
        let Some(verdict) = self.verdict else { return true };
        let Response::Produce(reply) = response else {
            let is_unavailable = verdict == ErrorCode::NotEnoughReplicas;
            let expected =
                if is_unavailable { ErrorCode::CoordinatorNotAvailable } else { verdict };
            return verdict.is_ok() || errors(response).iter().all(|error| *error == expected);
        };
        let causes = [verdict, ErrorCode::InvalidRequiredAcks, ErrorCode::InvalidTopicException];
        reply.partitions.get(self.index).is_some_and(|reply| match verdict.is_ok() {
            true => !COORDINATOR_ERRORS.contains(&reply.error),
            false => causes.contains(&reply.error),
        })
    }
}
