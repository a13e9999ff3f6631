//! Matches each received message with the event that sent it.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use seedlog::ids::{ConnId, CorrelationId};
use seedlog::message::Request;
use seedlog_world::ProcessId;

/// Identifies a request at one end of its connection.
pub type End = (ProcessId, ConnId, CorrelationId);

/// The rows at which a request and its response were sent and received.
#[derive(Clone, Debug)]
struct Exchange {
    api: &'static str,
    sent: usize,
    received: Option<usize>,
    responded: Option<usize>,
    returned: Option<usize>,
}

/// All messages of a run.
#[derive(Clone, Debug, Default)]
pub struct Flights {
    all: Vec<Exchange>,
    /// Requests by memory address, which is the same at both ends. The `Weak` prevents reuse of the
    /// address.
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
        let flight = Exchange { api, sent: row, received: None, responded: None, returned: None };
        self.senders.insert(end, self.all.len());
        self.requests.insert(address(request), (Arc::downgrade(request), self.all.len()));
        self.all.push(flight);
    }

    /// Records the arrival of a request. Returns the row that sent it.
    pub fn arrived(&mut self, row: usize, end: End, request: &Arc<Request>) -> Option<usize> {
        let (_, flight) = self.requests.get(&address(request))?;
        self.receivers.insert(end, *flight);
        let flight = &mut self.all[*flight];
        flight.received.get_or_insert(row);
        Some(flight.sent)
    }

    pub fn responded(&mut self, row: usize, end: End) {
        if let Some(flight) = self.receivers.get(&end) {
            self.all[*flight].responded.get_or_insert(row);
        }
    }

    /// Records the arrival of a response. Returns the row that sent it.
    pub fn returned(&mut self, row: usize, end: End) -> Option<usize> {
        let flight = &mut self.all[*self.senders.get(&end)?];
        flight.returned.get_or_insert(row);
        flight.responded
    }

    /// Returns each request and response as its sending row, receiving row and API name.
    pub fn arrows(&self) -> Vec<(usize, Option<usize>, &'static str)> {
        let arrows = self.all.iter().flat_map(|flight| {
            let response = flight.responded.map(|sent| (sent, flight.returned, flight.api));
            std::iter::once((flight.sent, flight.received, flight.api)).chain(response)
        });
        arrows.collect()
    }
}
