//! Detects replaced coordinators that accept a request from stale in-memory state.
//!
//! A coordinator writes nothing for a request that changes nothing, so it does not detect that it
//! is no longer the leader. Before KIP-890, all transactions of a producer share one epoch, so it
//! treats a request for a later transaction as a retry.

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::coordinator::shard_of;
use seedlog::ids::{ConnId, CorrelationId, NodeId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::transaction::TransactionVersion;
use seedlog::message::{Request, Response};

use crate::{Checkers, KnownIssue, is_fuzz_client};

/// The number of pending requests that are remembered.
const MAX_REQUESTS: usize = 64;

/// Identifies a request by broker, connection and correlation ID.
type Address = (NodeId, ConnId, CorrelationId);

/// Pending coordinator requests of transaction version 1.
#[derive(Clone, Debug, Default)]
pub struct OldRequests(VecDeque<(Address, Arc<Request>)>);

impl OldRequests {
    pub fn arrived(&mut self, address: Address, request: &Arc<Request>) {
        let is_old = if let Request::AddPartitionsToTxn(add) = &**request {
            add.transactions.iter().all(|one| one.by_client || one.verify_only)
        } else if let Request::EndTxn(end) = &**request {
            end.version == TransactionVersion::V1
        } else {
            matches!(**request, Request::AddOffsetsToTxn(_))
        };
        if is_old {
            self.0.push_back((address, Arc::clone(request)));
            self.0.drain(..self.0.len().saturating_sub(MAX_REQUESTS));
        }
    }

    fn take(&mut self, address: Address) -> Option<Arc<Request>> {
        let index = self.0.iter().rposition(|(known, _)| *known == address)?;
        self.0.remove(index).map(|(_, request)| request)
    }
}

impl Checkers {
    /// Detects [`KnownIssue::ReplacedCoordinator`]: a coordinator adds partitions to a transaction
    /// that its successor has decided, or acknowledges an EndTxn although its successor has
    /// continued with that producer.
    pub(crate) fn on_coordinator_response(&mut self, address: Address, response: &Response) {
        let Some(request) = self.transactions.old_requests.take(address) else { return };
        let log = &self.transactions.coordinators;
        let decided_in = |producer, epoch| log.decision(producer, epoch).map(|it| it.written_in);
        let (id, overtaken_in) = match (&*request, response) {
            (Request::AddPartitionsToTxn(add), Response::AddPartitionsToTxn(reply))
                if let [add] = &add.transactions[..]
                    && reply.transactions.iter().flat_map(|it| &it.1).any(|it| it.2.is_ok()) =>
            {
                (&add.transactional_id, decided_in(add.producer_id, add.producer_epoch))
            }
            (Request::AddOffsetsToTxn(add), Response::AddOffsetsToTxn(reply))
                if reply.error.is_ok() =>
            {
                (&add.transactional_id, decided_in(add.producer_id, add.producer_epoch))
            }
            (Request::EndTxn(end), Response::EndTxn(reply)) if reply.error.is_ok() => {
                (&end.transactional_id, log.written_in(&end.transactional_id))
            }
            (_, _) => return,
        };
        let shard = shard_of(&self.image, CoordinatorKind::Transaction, id);
        let Some(shard) = shard.and_then(|shard| self.partitions.get(&shard)) else { return };
        let (node, ..) = address;
        // Fuzzing clients have no records that this could affect.
        let is_harmful = overtaken_in > shard.last_led_by(node) && !is_fuzz_client(id);
        if is_harmful && self.checks.issues.excuse(KnownIssue::ReplacedCoordinator) {
            self.partitions.values_mut().for_each(|partition| partition.exempt = true);
        }
    }
}
