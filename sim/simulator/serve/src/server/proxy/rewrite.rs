//! What the proxy changes in messages that no rule matches. All others pass byte for byte.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::ids::{Endpoint, NodeId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};

use crate::session::exchange::endpoints;

/// Returns the request for the broker, if it differs. Transactional IDs get a prefix.
#[expect(clippy::wildcard_enum_match_arm, reason = "other requests are not changed")]
pub fn request(original: &Request, prefix: &str) -> Option<Request> {
    let mut request = original.clone();
    let ids: Vec<&mut Arc<str>> = match &mut request {
        // Rules need every partition in each fetch. A broker may always decline a session.
        Request::Fetch(fetch) => return fetch.session.take().map(|_| request),
        Request::Produce(it) => it.transactional_id.iter_mut().collect(),
        Request::InitProducerId(it) => it.transactional_id.iter_mut().collect(),
        Request::AddPartitionsToTxn(it) => {
            it.transactions.iter_mut().map(|added| &mut added.transactional_id).collect()
        }
        Request::AddOffsetsToTxn(it) => vec![&mut it.transactional_id],
        Request::TxnOffsetCommit(it) => vec![&mut it.transactional_id],
        Request::EndTxn(it) => vec![&mut it.transactional_id],
        Request::DescribeTransactions(it) => it.transactional_ids.iter_mut().collect(),
        Request::FindCoordinator(it) if it.kind == Some(CoordinatorKind::Transaction) => {
            it.keys.iter_mut().collect()
        }
        _ => return None,
    };
    let mut is_changed = false;
    // Some clients send an empty ID instead of none.
    for id in ids.into_iter().filter(|id| !id.is_empty()) {
        *id = format!("{prefix}{id}").into();
        is_changed = true;
    }
    is_changed.then_some(request)
}

/// Returns the response for the client, if it differs. Fails with a broker that has no address.
#[expect(clippy::wildcard_enum_match_arm, reason = "other responses are not changed")]
pub fn response(
    original: &Response,
    prefix: &str,
    addresses: &BTreeMap<NodeId, Endpoint>,
) -> Result<Option<Response>, NodeId> {
    let mut response = original.clone();
    let strip = |id: &mut Arc<str>| match id.strip_prefix(prefix) {
        Some(rest) => {
            *id = rest.into();
            true
        }
        None => false,
    };
    match &mut response {
        // A hint at a new leader comes with its real address (KIP-951), which encoding omits.
        Response::Produce(it) => it.partitions.iter_mut().for_each(|it| it.current_leader = None),
        Response::Fetch(it) => it.partitions.iter_mut().for_each(|it| it.current_leader = None),
        Response::FindCoordinator(found) => {
            for coordinator in &mut found.coordinators {
                strip(&mut coordinator.key);
            }
        }
        Response::DescribeTransactions(described) => {
            described.transactions.retain_mut(|it| strip(&mut it.transactional_id));
        }
        Response::ListTransactions(list) => list.transactions.retain_mut(|(id, ..)| strip(id)),
        Response::DescribeCluster(cluster) => cluster.brokers.retain(|broker| !broker.fenced),
        Response::Metadata(_) => {}
        _ => return Ok(None),
    }
    for (node, endpoint) in endpoints(&mut response) {
        if node != NodeId::NONE {
            endpoint.clone_from(addresses.get(&node).ok_or(node)?);
        }
    }
    Ok((response != *original).then_some(response))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode;
    use seedlog::message::coordinator::{FindCoordinatorResponse, FoundCoordinator};

    use super::*;
    use crate::rule::requests::init_producer;

    #[test]
    fn only_a_transactional_id_gets_the_prefix() {
        let renamed = |id: Option<&str>| request(&init_producer(id.map(Into::into)), "test-");
        assert_eq!(renamed(Some("billing")), Some(init_producer(Some("test-billing".into()))));
        assert_eq!((renamed(Some("")), renamed(None)), (None, None));
    }

    #[test]
    fn a_client_never_gets_the_address_of_a_broker() {
        let endpoint = |port| Endpoint { host: "127.0.0.1".into(), port };
        let found = |key: &str, node, port| {
            let key = key.into();
            let error = ErrorCode::None;
            let endpoint = Some(endpoint(port));
            let coordinators = vec![FoundCoordinator { key, error, node: NodeId(node), endpoint }];
            Response::FindCoordinator(FindCoordinatorResponse { coordinators })
        };
        let addresses = [(NodeId(1), endpoint(5000))].into();
        let rewritten = |node| response(&found("test-billing", node, 9092), "test-", &addresses);
        assert_eq!(rewritten(1), Ok(Some(found("billing", 1, 5000))));
        assert_eq!(rewritten(2), Err(NodeId(2)));
    }
}
