//! EndTxn requests that arrive when the producer is already in its next transaction.
//!
//! Before KIP-890 all transactions of a producer had the same epoch, so a coordinator could not
//! tell a late request from a current one.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::ids::ProducerId;
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;

use crate::is_stray;

/// How many requests are remembered. One that is overtaken by more is not recognised as late.
const REMEMBERED: usize = 256;

/// The transactions of each producer, by the requests that it has sent.
#[derive(Clone, Debug, Default)]
pub struct Ends {
    /// How many transactions each has begun, and whether it has asked for the end of the last.
    begun: BTreeMap<ProducerId, (u64, bool)>,
    /// EndTxn requests, each with the number of the transaction that it was meant for.
    sent: VecDeque<(Arc<Request>, u64)>,
    /// The last EndTxn request that arrived, if it was late: in which event, and of which producer.
    late: Option<(u64, ProducerId)>,
}

impl Ends {
    /// A client sends a request.
    pub fn sent(&mut self, request: &Arc<Request>) {
        if let Request::EndTxn(end) = &**request {
            // Strays have no records that a late end could harm.
            if end.version != TransactionVersion::V1 || is_stray(&end.transactional_id) {
                return;
            }
            let (number, asked) = self.begun.entry(end.producer_id).or_default();
            *asked = true;
            self.sent.push_back((Arc::clone(request), *number));
            if self.sent.len() > REMEMBERED {
                self.sent.pop_front();
            }
        } else if let Request::AddPartitionsToTxn(added) = &**request {
            added.transactions.iter().for_each(|one| self.begins(one.producer_id));
        } else if let Request::AddOffsetsToTxn(added) = &**request {
            self.begins(added.producer_id);
        }
    }

    /// The first thing that a producer asks for after an end begins another transaction.
    fn begins(&mut self, producer: ProducerId) {
        if let Some((number, asked @ true)) = self.begun.get_mut(&producer) {
            *number += 1;
            *asked = false;
        }
    }

    /// A request arrives at a broker.
    pub fn arrived(&mut self, event: u64, request: &Arc<Request>) {
        let Request::EndTxn(end) = &**request else { return };
        let mut sent = self.sent.iter();
        let Some((_, number)) = sent.find(|(sent, _)| Arc::ptr_eq(sent, request)) else { return };
        let now = self.begun.get(&end.producer_id).map_or(0, |(number, _)| *number);
        self.late = (*number < now).then_some((event, end.producer_id));
    }

    /// Whether a coordinator decides in this event because of a late request of that producer.
    #[must_use]
    pub fn is_late(&self, event: u64, producer: ProducerId) -> bool {
        self.late == Some((event, producer))
    }
}
