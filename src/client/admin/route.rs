//! Routes admin requests. Splits a request that goes to several brokers and merges the responses.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::metadata::Metadata;
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, TopicName, TopicRef};
use crate::message::coordinator::CoordinatorKind;
use crate::message::offsets::{
    DeleteRecordsResponse, ListOffsetsResponse, OffsetForLeaderEpochResponse,
};
use crate::message::transaction::{
    DescribeProducersResponse, WriteTxnMarkersResponse, WrittenMarker,
};
use crate::message::{Request, Response};

/// Returns the group or transactional id whose coordinator handles the request, or `None` if it
/// needs no coordinator. Only the first id in the request is used.
pub(super) fn coordinated(request: &Request) -> Option<(CoordinatorKind, Arc<str>)> {
    let group = if let Request::DescribeGroups(request) = request {
        request.groups.first()
    } else if let Request::ConsumerGroupDescribe(request) = request {
        request.groups.first()
    } else if let Request::DeleteGroups(request) = request {
        request.groups.first()
    } else if let Request::OffsetFetch(request) = request {
        request.groups.first().map(|entry| &entry.group)
    } else if let Request::OffsetCommit(request) = request {
        Some(&request.committer.group)
    } else if let Request::DescribeTransactions(request) = request {
        let id = request.transactional_ids.first()?;
        return Some((CoordinatorKind::Transaction, Arc::clone(id)));
    } else {
        None
    };
    Some((CoordinatorKind::Group, Arc::clone(group?)))
}

/// Returns whether the request goes to every broker. Each broker lists only the groups or
/// transactions that it coordinates.
pub(super) fn is_for_all_brokers(request: &Request) -> bool {
    matches!(request, Request::ListGroups(_) | Request::ListTransactions(_))
}

/// Returns the partitions of a request that is routed to partition leaders.
pub(super) fn led_partitions(request: &Request) -> Option<Vec<(TopicName, i32)>> {
    let named = |topic: &TopicRef, partition: i32| match topic {
        TopicRef::Name(name) => Some((name.clone(), partition)),
        TopicRef::Id(_) => None,
    };
    if let Request::ListOffsets(request) = request {
        request.partitions.iter().map(|entry| named(&entry.topic, entry.partition)).collect()
    } else if let Request::DeleteRecords(request) = request {
        request.partitions.iter().map(|entry| named(&entry.topic, entry.partition)).collect()
    } else if let Request::OffsetForLeaderEpoch(request) = request {
        request.partitions.iter().map(|entry| named(&entry.topic, entry.partition)).collect()
    } else if let Request::DescribeProducers(request) = request {
        Some(request.partitions.clone())
    } else if let Request::WriteTxnMarkers(request) = request {
        let [marker] = &request.markers[..] else { return None };
        marker.partitions.iter().map(|(topic, partition)| named(topic, *partition)).collect()
    } else {
        None
    }
}

/// Returns a copy of the request with only the partitions at `indexes`.
pub(super) fn part(request: &Request, indexes: &[usize]) -> Request {
    fn pick<T: Clone>(all: &[T], indexes: &[usize]) -> Vec<T> {
        indexes.iter().map(|index| all[*index].clone()).collect()
    }
    let mut request = request.clone();
    if let Request::ListOffsets(request) = &mut request {
        request.partitions = pick(&request.partitions, indexes);
    } else if let Request::DeleteRecords(request) = &mut request {
        request.partitions = pick(&request.partitions, indexes);
    } else if let Request::OffsetForLeaderEpoch(request) = &mut request {
        request.partitions = pick(&request.partitions, indexes);
    } else if let Request::DescribeProducers(request) = &mut request {
        request.partitions = pick(&request.partitions, indexes);
    } else if let Request::WriteTxnMarkers(request) = &mut request {
        for marker in &mut request.markers {
            marker.partitions = pick(&marker.partitions, indexes);
        }
    }
    request
}

/// Adds the known leader epochs to a ListOffsets request. Otherwise a former leader that has not
/// detected its replacement could respond.
pub(super) fn fence(request: &mut Request, known: &Metadata) {
    let Request::ListOffsets(request) = request else { return };
    for entry in &mut request.partitions {
        if let TopicRef::Name(topic) = &entry.topic
            && entry.current_leader_epoch == LeaderEpoch::NONE
        {
            entry.current_leader_epoch = known.epoch(topic, entry.partition).epoch;
        }
    }
}

/// Splits a response by partition, and returns the error and the response of each part. ListGroups
/// and ListTransactions responses are a single part.
pub(super) fn split(response: &Response) -> Vec<(ErrorCode, Response)> {
    if let Response::ListOffsets(response) = response {
        let one =
            |result| Response::ListOffsets(ListOffsetsResponse { partitions: [result].into() });
        response.partitions.iter().map(|result| (result.error, one(result.clone()))).collect()
    } else if let Response::DeleteRecords(response) = response {
        let one =
            |result| Response::DeleteRecords(DeleteRecordsResponse { partitions: [result].into() });
        response.partitions.iter().map(|result| (result.error, one(result.clone()))).collect()
    } else if let Response::OffsetForLeaderEpoch(response) = response {
        let one = |result| {
            let partitions = [result].into();
            Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse { partitions })
        };
        response.partitions.iter().map(|result| (result.error, one(result.clone()))).collect()
    } else if let Response::DescribeProducers(response) = response {
        let one = |result| {
            Response::DescribeProducers(DescribeProducersResponse { partitions: [result].into() })
        };
        response.partitions.iter().map(|result| (result.2, one(result.clone()))).collect()
    } else if let Response::WriteTxnMarkers(response) = response {
        let written = response.markers.iter().flat_map(|marker| {
            marker.partitions.iter().map(|partition| {
                let producer_id = marker.producer_id;
                let partitions = [partition.clone()].into();
                let markers = [WrittenMarker { producer_id, partitions }].into();
                (partition.2, Response::WriteTxnMarkers(WriteTxnMarkersResponse { markers }))
            })
        });
        written.collect()
    } else if let Response::ListGroups(part) = response {
        [(part.error, response.clone())].into()
    } else if let Response::ListTransactions(part) = response {
        [(part.error, response.clone())].into()
    } else {
        Vec::new()
    }
}

/// Merges the responses of the parts into one.
pub(super) fn join(parts: Vec<Response>) -> Option<Response> {
    let mut parts = parts.into_iter();
    let mut whole = parts.next()?;
    for part in parts {
        if let (Response::ListOffsets(whole), Response::ListOffsets(part)) = (&mut whole, &part) {
            whole.partitions.extend(part.partitions.iter().cloned());
        } else if let (Response::DeleteRecords(whole), Response::DeleteRecords(part)) =
            (&mut whole, &part)
        {
            whole.partitions.extend(part.partitions.iter().cloned());
        } else if let (
            Response::OffsetForLeaderEpoch(whole),
            Response::OffsetForLeaderEpoch(part),
        ) = (&mut whole, &part)
        {
            whole.partitions.extend(part.partitions.iter().cloned());
        } else if let (Response::DescribeProducers(whole), Response::DescribeProducers(part)) =
            (&mut whole, &part)
        {
            whole.partitions.extend(part.partitions.iter().cloned());
        } else if let (Response::WriteTxnMarkers(whole), Response::WriteTxnMarkers(part)) =
            (&mut whole, &part)
        {
            whole.markers.extend(part.markers.iter().cloned());
        } else if let (Response::ListGroups(whole), Response::ListGroups(part)) =
            (&mut whole, &part)
        {
            whole.groups.extend(part.groups.iter().cloned());
        } else if let (Response::ListTransactions(whole), Response::ListTransactions(part)) =
            (&mut whole, &part)
        {
            whole.transactions.extend(part.transactions.iter().cloned());
        }
    }
    Some(whole)
}

/// Returns the error codes in a response from a coordinator, or in one forwarded from the
/// controller.
pub(super) fn errors(response: &Response) -> Vec<ErrorCode> {
    if let Response::DescribeGroups(response) = response {
        response.groups.iter().map(|group| group.error).collect()
    } else if let Response::ConsumerGroupDescribe(response) = response {
        response.groups.iter().map(|group| group.error).collect()
    } else if let Response::DeleteGroups(response) = response {
        response.groups.iter().map(|(_, error)| *error).collect()
    } else if let Response::OffsetFetch(response) = response {
        response.groups.iter().map(|group| group.error).collect()
    } else if let Response::OffsetCommit(response) = response {
        response.partitions.iter().map(|(_, _, error)| *error).collect()
    } else if let Response::DescribeTransactions(response) = response {
        response.transactions.iter().map(|transaction| transaction.error).collect()
    } else if let Response::CreateTopics(response) = response {
        response.topics.iter().map(|topic| topic.error).collect()
    } else if let Response::DeleteTopics(response) = response {
        response.topics.iter().map(|topic| topic.error).collect()
    } else if let Response::CreatePartitions(response) = response {
        response.topics.iter().map(|(_, error, _)| *error).collect()
    } else if let Response::IncrementalAlterConfigs(response) = response {
        response.resources.iter().map(|(_, error, _)| *error).collect()
    } else if let Response::DescribeConfigs(response) = response {
        response.resources.iter().map(|resource| resource.error).collect()
    } else if let Response::AlterPartitionReassignments(response) = response {
        let of = response.partitions.iter().map(|(_, _, error)| *error);
        of.chain([response.error]).collect()
    } else if let Response::ListPartitionReassignments(response) = response {
        [response.error].into()
    } else if let Response::ElectLeaders(response) = response {
        [response.error].into()
    } else if let Response::DescribeCluster(response) = response {
        [response.error].into()
    } else if let Response::UnregisterBroker(response) = response {
        [response.error].into()
    } else {
        Vec::new()
    }
}
