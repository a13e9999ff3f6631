//! The broker's role in transactions (KIP-98, KIP-890), apart from the coordinator.
//!
//! - `markers`: handles WriteTxnMarkers, which ends transactions in the partitions that this broker
//!   leads.
//! - `delivery`: sends the markers of this broker's coordinators to the partition leaders, and
//!   retries until each is written.
//! - `verification`: sends AddPartitionsToTxn to a transaction's coordinator before the
//!   transaction's first record is appended to a local partition.

mod delivery;
pub(super) mod markers;
mod verification;

pub(super) use markers::WaitingMarkers;
pub(super) use verification::{PartitionResults, VerificationTarget, Verifications, is_verified};

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::component::Component;
use crate::broker::partitions::Replicas;
use crate::broker::retries::Retries;
use crate::channel::{Backoff, Channels};
use crate::coordinator::Requester;
use crate::coordinator::transaction::{MarkerOutcome, PendingMarker};
use crate::error::ErrorCode;
use crate::ids::{ConnId, NodeId, Offset, ProducerId, TopicName, TopicRef};
use crate::log::Producer;
use crate::machine::Effects;
use crate::message::transaction::{
    ActiveProducer, DescribeProducersRequest, DescribeProducersResponse,
};
use crate::message::{Request, Response};
use crate::metadata::Image;
use crate::replica::Replica;
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};
use crate::tuning::PEER_RETRY_BACKOFF;

/// The connection id space of the transaction connections.
pub(super) const SPACE: u8 = 4;

const RECONNECT: Backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };

/// The two connections to another broker. As in Kafka, markers have their own connection, because
/// their responses wait for replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Connection {
    Markers,
    Verifications,
}

/// The purpose of a request to another broker.
#[derive(Clone, Debug)]
enum PeerRequest {
    /// The sequence numbers of the markers, in request order.
    Markers(Vec<u64>),
    Verification(u64),
}

/// A client request whose verification has finished, with the result for each partition.
#[derive(Clone, Debug)]
pub(super) struct VerificationResult {
    pub client: Requester,
    pub request: Arc<Request>,
    pub results: PartitionResults,
}

/// The work that a response from another broker completes.
#[derive(Debug, Default)]
pub(super) struct Completed {
    pub delivered: Vec<(PendingMarker, MarkerOutcome)>,
    pub verified: Option<VerificationResult>,
}

/// Transaction-related requests to other brokers.
#[derive(Clone, Debug)]
pub(super) struct Transactions {
    channels: Channels<(NodeId, Connection), PeerRequest>,
    /// Markers from this broker's coordinators that have not been written yet.
    deliveries: Retries<PendingMarker>,
    pub verifications: Verifications,
}

impl Transactions {
    pub(super) fn new() -> Self {
        Transactions {
            channels: Channels::new(SPACE, RECONNECT),
            deliveries: Retries::new(PEER_RETRY_BACKOFF),
            verifications: Verifications::new(),
        }
    }

    /// Returns whether a marker or a verification is due to be sent.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        earliest([self.deliveries.next_send(), self.verifications.next_send()])
            .is_some_and(|at| at <= now)
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.channels.opened(conn);
        self.deliveries.retry_now();
        self.verifications.retry_now();
    }

    pub(super) fn closed(&mut self, now: Instant, conn: ConnId, rng: &mut Rng) {
        let lost = self.channels.closed(now, conn, rng);
        for request in lost.map_or_else(Vec::new, |(_, requests)| requests) {
            self.lost(now, &request);
        }
    }

    /// Fails in-flight requests that have timed out.
    pub(super) fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        let late = self.channels.expire(now, rng, out);
        for request in late.into_iter().flat_map(|(_, requests)| requests) {
            self.lost(now, &request);
        }
    }

    fn lost(&mut self, now: Instant, request: &PeerRequest) {
        match request {
            PeerRequest::Markers(deliveries) => {
                for number in deliveries {
                    self.deliveries.again(now, *number);
                }
            }
            PeerRequest::Verification(number) => self.verifications.lost(now, *number),
        }
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        image: &Image,
        (conn, correlation): Requester,
        response: &Response,
    ) -> Completed {
        let mut completed = Completed::default();
        let Some((_, request)) = self.channels.answered(conn, correlation) else {
            return completed;
        };
        match (&request, response) {
            (PeerRequest::Markers(numbers), Response::WriteTxnMarkers(response))
                if response.markers.len() == numbers.len() =>
            {
                let results = numbers.iter().zip(&response.markers);
                let settled =
                    results.filter_map(|(number, it)| self.on_marker_response(now, *number, it));
                completed.delivered = settled.collect();
            }
            (PeerRequest::Verification(number), Response::AddPartitionsToTxn(response)) => {
                completed.verified = self.verifications.on_response(now, image, *number, response);
            }
            // A response that does not match the request is treated as no response.
            (PeerRequest::Markers(_) | PeerRequest::Verification(_), _) => self.lost(now, &request),
        }
        completed
    }
}

impl Component for Transactions {
    fn deadline(&self) -> Option<Instant> {
        earliest([
            self.deliveries.next_send(),
            self.verifications.deadline(),
            self.channels.deadline(),
        ])
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.verifications.hang_up(conn);
    }
}

/// Handles DescribeProducers (KIP-664), which returns the producer state of each partition's log.
pub(super) fn describe_producers(
    replicas: &Replicas<'_>,
    request: &DescribeProducersRequest,
) -> DescribeProducersResponse {
    let describe = |(topic, partition): &(TopicName, i32)| {
        let name = TopicRef::Name(topic.clone());
        let found = replicas.find(&name, *partition).map(|id| producers_of(replicas.get(id)));
        let (error, producers) = match found {
            Ok(producers) => (ErrorCode::None, producers),
            Err(error) => (error, Vec::new()),
        };
        (topic.clone(), *partition, error, producers)
    };
    DescribeProducersResponse { partitions: request.partitions.iter().map(describe).collect() }
}

fn producers_of(replica: &Replica) -> Vec<ActiveProducer> {
    let active = |(producer_id, state): (ProducerId, &Producer)| ActiveProducer {
        producer_id,
        producer_epoch: state.epoch,
        last_sequence: state.batches().last().map_or(-1, |batch| batch.last_sequence),
        last_timestamp: state.last_timestamp,
        coordinator_epoch: state.coordinator_epoch,
        transaction_start: state.transaction_start.unwrap_or(Offset::NONE),
    };
    replica.log().producers().iter().map(active).collect()
}
