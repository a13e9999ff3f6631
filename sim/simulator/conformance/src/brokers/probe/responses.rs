//! Generates the responses that a broker under test receives from other servers, including
//! responses that no correct server sends.

use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, ProducerId};
use seedlog::message::cluster::{
    AllocateProducerIdsResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse,
};
use seedlog::message::fetch::{FetchRequest, FetchResponse, FetchedPartition};
use seedlog::message::transaction::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse, WrittenMarker,
};
use seedlog::message::{Request, Response, error_response};

use super::Probe;

impl Probe {
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other requests get an error response")]
    pub(super) fn respond(&mut self, request: &Request) -> Option<Response> {
        let error = self.rng.pick(&[ErrorCode::None, ErrorCode::None, ErrorCode::NotController]);
        Some(match request {
            Request::Fetch(fetch) => self.failed_fetch(fetch),
            Request::AddPartitionsToTxn(add) => self.add_partitions_response(add),
            Request::WriteTxnMarkers(write) => self.markers_response(write),
            Request::BrokerRegistration(_) => {
                // The metadata contains no registration with any of these epochs.
                let epoch = BrokerEpoch(self.rng.pick(&[-2, 0, i64::MAX]));
                Response::BrokerRegistration(BrokerRegistrationResponse { error, epoch })
            }
            Request::BrokerHeartbeat(_) => Response::BrokerHeartbeat(BrokerHeartbeatResponse {
                error,
                caught_up: true,
                fenced: self.rng.chance(1, 2),
                should_shutdown: self.rng.chance(1, 2),
            }),
            Request::AllocateProducerIds(_) => {
                let (first, count) = self.rng.pick(&[(0, 1), (1 << 40, 2), (1 << 40, 0), (-1, 2)]);
                let first = ProducerId(first);
                Response::AllocateProducerIds(AllocateProducerIdsResponse { error, first, count })
            }
            _ => {
                let error =
                    self.rng.pick(&[ErrorCode::NotController, ErrorCode::UnknownServerError]);
                error_response::controlled(request, error)?
            }
        })
    }

    /// Returns a Fetch response that has a top-level error or omits a partition.
    fn failed_fetch(&mut self, fetch: &FetchRequest) -> Response {
        let omits_one = self.rng.chance(1, 2);
        let error = if omits_one { ErrorCode::None } else { ErrorCode::UnknownServerError };
        let requested = fetch.partitions.iter().skip(usize::from(omits_one));
        let partitions =
            requested.map(|part| FetchedPartition::refused(part, ErrorCode::None)).collect();
        Response::Fetch(FetchResponse { error, ..FetchResponse::of(partitions) })
    }

    fn add_partitions_response(&mut self, request: &AddPartitionsToTxnRequest) -> Response {
        let errors = [
            ErrorCode::ConcurrentTransactions,
            ErrorCode::InvalidProducerIdMapping,
            ErrorCode::ProducerFenced,
            ErrorCode::TransactionAbortable,
            ErrorCode::NotCoordinator,
        ];
        let mut transactions = Vec::new();
        for added in &request.transactions {
            let outcomes = added.partitions.iter().map(|(topic, partition)| {
                let error = self.rng.pick(&errors);
                (topic.clone(), *partition, self.rng.pick(&[error, ErrorCode::None]))
            });
            transactions.push((added.transactional_id.clone(), outcomes.collect()));
        }
        let fails = self.rng.chance(1, 8);
        let error = if fails { ErrorCode::ClusterAuthorizationFailed } else { ErrorCode::None };
        Response::AddPartitionsToTxn(AddPartitionsToTxnResponse { error, transactions })
    }

    fn markers_response(&mut self, request: &WriteTxnMarkersRequest) -> Response {
        let errors = [
            ErrorCode::None,
            ErrorCode::NotLeaderOrFollower,
            ErrorCode::UnknownTopicOrPartition,
            ErrorCode::TransactionCoordinatorFenced,
        ];
        let omits_one = self.rng.chance(1, 4);
        let markers = request.markers.iter().skip(usize::from(omits_one)).map(|marker| {
            let error = self.rng.pick(&errors);
            let partitions = marker.partitions.iter().map(|it| (it.0.clone(), it.1, error));
            WrittenMarker { producer_id: marker.producer_id, partitions: partitions.collect() }
        });
        Response::WriteTxnMarkers(WriteTxnMarkersResponse { markers: markers.collect() })
    }
}
