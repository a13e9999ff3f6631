//! WriteTxnMarkers: ends transactions in the partitions that this broker leads, and responds once
//! the markers are replicated.

use alloc::vec::Vec;

use crate::broker::coordination::{Coordinators, Resources};
use crate::broker::partitions::Replicas;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::broker::transaction::Verifications;
use crate::coordinator::respond;
use crate::coordinator::{Requester, kind_of};
use crate::error::ErrorCode;
use crate::ids::{Offset, PartitionId};
use crate::log::Marker;
use crate::machine::Effects;
use crate::message::Response;
use crate::message::coordinator::CoordinatorKind;
use crate::message::transaction::{
    TxnMarker, WriteTxnMarkersRequest, WriteTxnMarkersResponse, WrittenMarker,
};
use crate::time::Instant;

/// Requests whose markers are not all replicated yet.
///
/// A partition's result is REQUEST_TIMED_OUT until the partition is done. Each wait holds the index
/// of the marker, the index of the partition and the required high watermark.
pub(in crate::broker) type WaitingMarkers =
    Purgatory<PartitionId, Vec<WrittenMarker>, (usize, usize, Offset)>;

/// Handles WriteTxnMarkers.
pub(in crate::broker) fn write(
    resources: &mut Resources<'_>,
    written: &mut WaitingMarkers,
    coordinators: &mut Coordinators,
    verifications: &mut Verifications,
    client: Requester,
    request: &WriteTxnMarkersRequest,
    out: &mut Effects,
) {
    let mut markers = Vec::with_capacity(request.markers.len());
    let mut waits = Vec::new();
    for (number, marker) in request.markers.iter().enumerate() {
        let mut partitions = Vec::with_capacity(marker.partitions.len());
        for (index, (topic, partition)) in marker.partitions.iter().enumerate() {
            let found = resources.replicas.find(topic, *partition);
            let appended = found.and_then(|id| {
                let required = append(resources, coordinators, id, marker, out)?;
                verifications.ended(id, (marker.producer_id, marker.producer_epoch));
                match acked(&resources.replicas, id, required) {
                    Some(result) => result,
                    None => {
                        waits.push((id, (number, index, required)));
                        Err(ErrorCode::RequestTimedOut)
                    }
                }
            });
            partitions.push((topic.clone(), *partition, appended.err().unwrap_or_default()));
        }
        markers.push(WrittenMarker { producer_id: marker.producer_id, partitions });
    }
    if waits.is_empty() {
        return send_response(client, markers, out);
    }
    let Replicas { now, node, .. } = &resources.replicas;
    let deadline = now.mono + node.setup.broker.request_timeout;
    written.park(client, deadline, markers, waits);
}

fn acked(
    replicas: &Replicas<'_>,
    id: PartitionId,
    required: Offset,
) -> Option<Result<(), ErrorCode>> {
    match replicas.partitions.get(id) {
        Some(replica) => replica.acked(&replicas.ctx(), required),
        None => Some(Err(ErrorCode::NotLeaderOrFollower)),
    }
}

/// Tries to complete the delayed requests of a partition whose high watermark or leadership
/// changed.
pub(in crate::broker) fn moved(
    replicas: &Replicas<'_>,
    written: &mut WaitingMarkers,
    id: PartitionId,
    out: &mut Effects,
) {
    let done = written.check_and_complete(id, |markers, (number, index, required)| {
        let Some(result) = acked(replicas, id, *required) else { return WaitResult::StopChecking };
        markers[*number].partitions[*index].2 = result.err().unwrap_or_default();
        WaitResult::Complete
    });
    for parked in done {
        send_response(parked.client, parked.request, out);
    }
}

pub(in crate::broker) fn expire(written: &mut WaitingMarkers, now: Instant, out: &mut Effects) {
    while let Some(late) = written.expire(now) {
        send_response(late.client, late.request, out);
    }
}

fn send_response(client: Requester, markers: Vec<WrittenMarker>, out: &mut Effects) {
    respond(client, Response::WriteTxnMarkers(WriteTxnMarkersResponse { markers }), out);
}

/// Appends a marker. Returns the high watermark at which it is committed.
fn append(
    resources: &mut Resources<'_>,
    coordinators: &mut Coordinators,
    id: PartitionId,
    marker: &TxnMarker,
    out: &mut Effects,
) -> Result<Offset, ErrorCode> {
    let groups = kind_of(resources.replicas.node.image(), id) == Some(CoordinatorKind::Group);
    if groups && !coordinators.serves_groups(id) {
        // The group coordinator is not active here, for example because it is loading. As in Kafka,
        // the sender gets a retriable error.
        return Err(ErrorCode::NotLeaderOrFollower);
    }
    let log_marker = Marker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        coordinator_epoch: marker.coordinator_epoch,
        commit: marker.commit,
        version: marker.version,
    };
    let ctx = resources.replicas.ctx();
    let (appended, batch) = resources.replicas.touch(id).append_marker(&ctx, log_marker, out)?;
    if groups && !appended.duplicate {
        coordinators.on_marker(resources, id, &batch, appended.last, out);
    }
    Ok(appended.last.next())
}
