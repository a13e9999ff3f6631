//! Extracts the keys from coordinator requests, and the errors from their responses.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};

/// Returns the groups or transactional ids in a request, or `None` if it is not for a coordinator.
#[must_use]
#[expect(clippy::wildcard_enum_match_arm, reason = "other requests are not for a coordinator")]
pub fn subject(request: &Request) -> Option<(CoordinatorKind, Vec<&Arc<str>>)> {
    use CoordinatorKind::{Group, Transaction};
    Some(match request {
        Request::JoinGroup(it) => (Group, vec![&it.group]),
        Request::SyncGroup(it) => (Group, vec![&it.group]),
        Request::Heartbeat(it) => (Group, vec![&it.group]),
        Request::LeaveGroup(it) => (Group, vec![&it.group]),
        Request::ConsumerGroupHeartbeat(it) => (Group, vec![&it.group]),
        Request::OffsetCommit(it) => (Group, vec![&it.committer.group]),
        Request::TxnOffsetCommit(it) => (Group, vec![&it.committer.group]),
        Request::OffsetDelete(it) => (Group, vec![&it.group]),
        Request::OffsetFetch(it) => (Group, it.groups.iter().map(|it| &it.group).collect()),
        Request::DescribeGroups(it) => (Group, it.groups.iter().collect()),
        Request::ConsumerGroupDescribe(it) => (Group, it.groups.iter().collect()),
        Request::DeleteGroups(it) => (Group, it.groups.iter().collect()),
        Request::ListGroups(_) => (Group, Vec::new()),
        Request::InitProducerId(it) => (Transaction, vec![it.transactional_id.as_ref()?]),
        Request::AddOffsetsToTxn(it) => (Transaction, vec![&it.transactional_id]),
        Request::EndTxn(it) => (Transaction, vec![&it.transactional_id]),
        Request::AddPartitionsToTxn(it) => {
            (Transaction, it.transactions.iter().map(|it| &it.transactional_id).collect())
        }
        Request::DescribeTransactions(it) => (Transaction, it.transactional_ids.iter().collect()),
        Request::ListTransactions(_) => (Transaction, Vec::new()),
        _ => return None,
    })
}

/// Returns the error code of each part of a coordinator's response.
#[must_use]
#[expect(clippy::wildcard_enum_match_arm, reason = "other responses are not from a coordinator")]
pub fn errors(response: &Response) -> Vec<ErrorCode> {
    match response {
        Response::JoinGroup(it) => vec![it.error],
        Response::SyncGroup(it) => vec![it.error],
        Response::Heartbeat(it) => vec![it.error],
        Response::LeaveGroup(it) => vec![it.error],
        Response::ConsumerGroupHeartbeat(it) => vec![it.error],
        Response::OffsetCommit(it) => it.partitions.iter().map(|it| it.2).collect(),
        Response::TxnOffsetCommit(it) => it.partitions.iter().map(|it| it.2).collect(),
        Response::OffsetDelete(it) => vec![it.error],
        Response::OffsetFetch(it) => it.groups.iter().map(|it| it.error).collect(),
        Response::DescribeGroups(it) => it.groups.iter().map(|it| it.error).collect(),
        Response::ConsumerGroupDescribe(it) => it.groups.iter().map(|it| it.error).collect(),
        Response::DeleteGroups(it) => it.groups.iter().map(|it| it.1).collect(),
        Response::ListGroups(it) => vec![it.error],
        Response::InitProducerId(it) => vec![it.error],
        Response::AddOffsetsToTxn(it) => vec![it.error],
        Response::EndTxn(it) => vec![it.error],
        Response::AddPartitionsToTxn(it) => {
            it.transactions.iter().flat_map(|it| &it.1).map(|it| it.2).collect()
        }
        Response::DescribeTransactions(it) => it.transactions.iter().map(|it| it.error).collect(),
        Response::ListTransactions(it) => vec![it.error],
        _ => Vec::new(),
    }
}
