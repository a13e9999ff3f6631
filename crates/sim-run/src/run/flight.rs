//! Which event sent the message that another one received.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use seedlog::ids::{ConnId, CorrelationId};
use seedlog::message::Request;
use seedlog_sim_world::ProcessId;

/// A request as one end knows it.
pub type End = (ProcessId, ConnId, CorrelationId);

/// A request and its answer, by rows.
#[derive(Clone, Debug)]
struct Flight {
    api: &'static str,
    sent: usize,
    received: Option<usize>,
    answered: Option<usize>,
    returned: Option<usize>,
}

/// All messages of a run.
#[derive(Clone, Debug, Default)]
pub struct Flights {
    all: Vec<Flight>,
    /// By their address: a message is the same in memory at both ends. Kept, so that no other gets
    /// that address.
    requests: BTreeMap<usize, (Weak<Request>, usize)>,
    senders: BTreeMap<End, usize>,
    receivers: BTreeMap<End, usize>,
}

fn address(request: &Arc<Request>) -> usize {
    Arc::as_ptr(request).addr()
}

impl Flights {
    pub fn sent(&mut self, row: usize, end: End, request: &Arc<Request>) {
        let api = request.api().name();
        let flight = Flight { api, sent: row, received: None, answered: None, returned: None };
        self.senders.insert(end, self.all.len());
        self.requests.insert(address(request), (Arc::downgrade(request), self.all.len()));
        self.all.push(flight);
    }

    /// The row that has sent the request that arrives.
    pub fn arrived(&mut self, row: usize, end: End, request: &Arc<Request>) -> Option<usize> {
        let (_, flight) = self.requests.get(&address(request))?;
        self.receivers.insert(end, *flight);
        let flight = &mut self.all[*flight];
        flight.received.get_or_insert(row);
        Some(flight.sent)
    }

    pub fn answered(&mut self, row: usize, end: End) {
        if let Some(flight) = self.receivers.get(&end) {
            self.all[*flight].answered.get_or_insert(row);
        }
    }

    /// The row that has sent the answer that arrives.
    pub fn returned(&mut self, row: usize, end: End) -> Option<usize> {
        let flight = &mut self.all[*self.senders.get(&end)?];
        flight.returned.get_or_insert(row);
        flight.answered
    }

    /// Requests and answers, by the rows of both ends.
    pub fn arrows(&self) -> Vec<(usize, Option<usize>, &'static str)> {
        let arrows = self.all.iter().flat_map(|flight| {
            let answer = flight.answered.map(|sent| (sent, flight.returned, flight.api));
            std::iter::once((flight.sent, flight.received, flight.api)).chain(answer)
        });
        arrows.collect()
    }
}
