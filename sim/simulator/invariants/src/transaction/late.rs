//! Detects EndTxn requests that arrive after the producer has begun its next transaction.
//!
//! Before KIP-890, all transactions of a producer share one epoch, so a coordinator cannot
//! distinguish a late request from a current one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::ids::ProducerId;
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;

use crate::is_fuzz_client;

/// The number of remembered requests. A request that more than this many overtake is not detected
/// as late.
const MAX_REQUESTS: usize = 256;

/// The transactions of each producer, inferred from its requests.
#[derive(Clone, Debug, Default)]
pub struct Ends {
    /// How many transactions each producer has begun, and whether it sent EndTxn for the last one.
    begun: BTreeMap<ProducerId, (u64, bool)>,
    /// EndTxn requests, each with the number of the transaction that it was sent for.
    sent: VecDeque<(Arc<Request>, u64)>,
    /// The event and producer of the last EndTxn request that arrived, if it was late.
    late: Option<(u64, ProducerId)>,
}

impl Ends {
    /// Observes a request that a client sends.
    pub fn sent(&mut self, request: &Arc<Request>) {
        if let Request::EndTxn(end) = &**request {
            // Fuzzing clients have no records that a late EndTxn could affect.
            if end.version != TransactionVersion::V1 || is_fuzz_client(&end.transactional_id) {
                return;
            }
            let (number, is_ending) = self.begun.entry(end.producer_id).or_default();
            *is_ending = true;
            self.sent.push_back((Arc::clone(request), *number));
            if self.sent.len() > MAX_REQUESTS {
                self.sent.pop_front();
            }
        } else if let Request::AddPartitionsToTxn(added) = &**request {
            added.transactions.iter().for_each(|one| self.begins(one.producer_id));
        } else if let Request::AddOffsetsToTxn(added) = &**request {
            self.begins(added.producer_id);
        }
    }

    /// Begins a new transaction if this is the producer's first request after an EndTxn.
    fn begins(&mut self, producer: ProducerId) {
        if let Some((number, is_ending @ true)) = self.begun.get_mut(&producer) {
            *number += 1;
            *is_ending = false;
        }
    }

    /// Observes a request that arrives at a broker.
    pub fn arrived(&mut self, event: u64, request: &Arc<Request>) {
        let Request::EndTxn(end) = &**request else { return };
        let mut sent = self.sent.iter();
        let Some((_, number)) = sent.find(|(sent, _)| Arc::ptr_eq(sent, request)) else { return };
        let now = self.begun.get(&end.producer_id).map_or(0, |(number, _)| *number);
        self.late = (*number < now).then_some((event, end.producer_id));
    }

    /// Returns whether a late EndTxn request from this producer arrived in this event.
    #[must_use]
    pub fn is_late(&self, event: u64, producer: ProducerId) -> bool {
        self.late == Some((event, producer))
    }
}
