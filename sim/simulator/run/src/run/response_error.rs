//! Extracts the error code from a response to an application's client.

use seedlog::error::ErrorCode;
use seedlog::message::Response;
use seedlog::message::error_response::error_of;

/// Returns the first error in a response to a group member or a producer.
#[must_use]
pub fn refused(response: &Response) -> Option<ErrorCode> {
    if let Response::Produce(body) = response {
        first(body.partitions.iter().map(|partition| partition.error))
    } else if let Response::Fetch(body) = response {
        first([body.error].into_iter().chain(body.partitions.iter().map(|each| each.error)))
    } else if let Response::FindCoordinator(body) = response {
        first(body.coordinators.iter().map(|found| found.error))
    } else if let Response::JoinGroup(body) = response {
        first([body.error])
    } else if let Response::SyncGroup(body) = response {
        first([body.error])
    } else if let Response::Heartbeat(body) = response {
        first([body.error])
    } else if let Response::ConsumerGroupHeartbeat(body) = response {
        first([body.error])
    } else if let Response::OffsetCommit(body) = response {
        first(body.partitions.iter().map(|(_, _, error)| *error))
    } else if let Response::OffsetFetch(body) = response {
        let of = body.groups.iter().flat_map(|group| {
            let partitions = group.partitions.iter().map(|partition| partition.error);
            [group.error].into_iter().chain(partitions)
        });
        first(of)
    } else if let Response::TxnOffsetCommit(body) = response {
        first(body.partitions.iter().map(|(_, _, error)| *error))
    } else if let Response::AddPartitionsToTxn(body) = response {
        let of = body.transactions.iter().flat_map(|(_, partitions)| partitions);
        first([body.error].into_iter().chain(of.map(|(_, _, error)| *error)))
    } else if let Response::AddOffsetsToTxn(body) = response {
        first([body.error])
    } else if let Response::EndTxn(body) = response {
        first([body.error])
    } else {
        first([error_of(response)])
    }
}

fn first(errors: impl IntoIterator<Item = ErrorCode>) -> Option<ErrorCode> {
    errors.into_iter().find(|error| !error.is_ok())
}
