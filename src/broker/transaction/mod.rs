//! The broker's part in transactions (KIP-98, KIP-890), beside the coordinator's.
//!
//! - `markers`: serves WriteTxnMarkers, which ends transactions on partitions led here.
//! - `delivery`: sends the markers of this broker's coordinators to the leaders of their
//!   partitions, until each is written.
//! - `enrolment`: sends AddPartitionsToTxn to a transaction's coordinator, before the transaction's
//!   first record goes into a partition here.

mod delivery;
mod enrolment;
pub(super) mod markers;

pub(super) use enrolment::{Claim, Enrolments, Verdicts, is_enrolled};
pub(super) use markers::WaitingMarkers;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::partitions::Replicas;
use crate::broker::retries::Retries;
use crate::broker::room::Room;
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

/// The connection space of these channels.
pub(super) const SPACE: u8 = 4;

const RECONNECT: Backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };

/// How long to wait before a request is repeated.
const RETRY: Duration = Duration::from_millis(20);

/// The two connections to another broker. As in Kafka, markers have their own: their answers wait
/// for replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Connection {
    Markers,
    Enrolments,
}

/// What a request to another broker is for.
#[derive(Clone, Debug)]
enum PeerRequest {
    /// These deliveries, in the order of the request's markers.
    Markers(Vec<u64>),
    Enrolment(u64),
}

/// A client's request that has waited for its transaction's coordinator, with the outcome for each
/// of its partitions.
#[derive(Clone, Debug)]
pub(super) struct Enrolled {
    pub client: Requester,
    pub request: Arc<Request>,
    pub verdicts: Verdicts,
}

/// What an answer of another broker completes.
#[derive(Debug, Default)]
pub(super) struct Answered {
    pub delivered: Vec<(PendingMarker, MarkerOutcome)>,
    pub enrolled: Option<Enrolled>,
}

/// The requests about transactions to other brokers.
#[derive(Clone, Debug)]
pub(super) struct Transactions {
    channels: Channels<(NodeId, Connection), PeerRequest>,
    /// Markers of this broker's coordinators that are not written yet.
    deliveries: Retries<PendingMarker>,
    pub enrolments: Enrolments,
}

impl Transactions {
    pub(super) fn new() -> Self {
        Transactions {
            channels: Channels::new(SPACE, RECONNECT),
            deliveries: Retries::new(RETRY),
            enrolments: Enrolments::new(),
        }
    }

    /// Whether a marker or an enrolment is to be sent now.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        earliest([self.deliveries.due(), self.enrolments.due()]).is_some_and(|due| due <= now)
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.channels.opened(conn);
        self.deliveries.look_again();
        self.enrolments.look_again();
    }

    pub(super) fn closed(&mut self, now: Instant, conn: ConnId, rng: &mut Rng) {
        let lost = self.channels.closed(now, conn, rng);
        for errand in lost.map_or_else(Vec::new, |(_, errands)| errands) {
            self.lost(now, &errand);
        }
    }

    /// Fails requests that have waited too long for an answer.
    pub(super) fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        let late = self.channels.expire(now, rng, out);
        for errand in late.into_iter().flat_map(|(_, errands)| errands) {
            self.lost(now, &errand);
        }
    }

    fn lost(&mut self, now: Instant, errand: &PeerRequest) {
        match errand {
            PeerRequest::Markers(deliveries) => {
                for number in deliveries {
                    self.deliveries.again(now, *number);
                }
            }
            PeerRequest::Enrolment(number) => self.enrolments.lost(now, *number),
        }
    }

    pub(super) fn answered(
        &mut self,
        now: Instant,
        image: &Image,
        (conn, correlation): Requester,
        response: &Response,
    ) -> Answered {
        let mut answered = Answered::default();
        let Some((_, errand)) = self.channels.answered(conn, correlation) else { return answered };
        match (&errand, response) {
            (PeerRequest::Markers(numbers), Response::WriteTxnMarkers(answer))
                if answer.markers.len() == numbers.len() =>
            {
                let answers = numbers.iter().zip(&answer.markers);
                let settled =
                    answers.filter_map(|(number, it)| self.marker_answered(now, *number, it));
                answered.delivered = settled.collect();
            }
            (PeerRequest::Enrolment(number), Response::AddPartitionsToTxn(answer)) => {
                answered.enrolled = self.enrolments.answered(now, image, *number, answer);
            }
            // The answer does not fit the request: it counts as none.
            (PeerRequest::Markers(_) | PeerRequest::Enrolment(_), _) => self.lost(now, &errand),
        }
        answered
    }
}

impl Room for Transactions {
    fn deadline(&self) -> Option<Instant> {
        earliest([self.deliveries.due(), self.enrolments.deadline(), self.channels.deadline()])
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.enrolments.hang_up(conn);
    }
}

/// DescribeProducers: what the log of a partition knows of its producers (KIP-664).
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
