//! The client that prepares a served cluster and writes its inputs.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::{Request, Response};
use seedlog::time::Instant;
use seedlog_cluster::scenario::script::Part;
use seedlog_run::run::refused;
use seedlog_serve::Input as Command;
use seedlog_serve::server::Driver;
use seedlog_wire::{self as wire, Versions};

use super::producer::{CLIENT, Call, Recipient, TIMEOUT, commit_at_start};
use crate::history::{Partition, Reader};

/// An ApiVersions response. These versions name their topics, and precede KIP-890.
const VERSIONS: &[u8] = &[
    0, 0, 0, 0, 0, 0, 0, 0, 0, 7, // The header, and the number of APIs
    0, 0, 0, 0, 0, 11, // Produce
    0, 8, 0, 0, 0, 9, // OffsetCommit
    0, 10, 0, 0, 0, 4, // FindCoordinator
    0, 21, 0, 0, 0, 2, // DeleteRecords
    0, 22, 0, 0, 0, 4, // InitProducerId
    0, 24, 0, 0, 0, 3, // AddPartitionsToTxn
    0, 26, 0, 0, 0, 3, // EndTxn
];
pub const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The unfinished requests for one recipient, which are sent one at a time.
#[derive(Default)]
struct Queue {
    requests: VecDeque<Request>,
    /// It stays open until a request fails.
    connection: Option<u32>,
    /// The version of the request that awaits its response.
    in_flight: Option<i16>,
    next_attempt: Instant,
}

impl Queue {
    fn disconnect(&mut self, driver: &mut Driver) {
        self.in_flight = None;
        if let Some(conn) = self.connection.take() {
            driver.input(Command::Close { conn });
        }
    }
}

pub struct Feeder {
    versions: Versions,
    queues: BTreeMap<Recipient, Queue>,
}

fn broker_of(recipient: &Recipient, driver: &Driver) -> Option<u32> {
    let view = driver.session.run.view();
    match recipient {
        Recipient::AnyBroker => Some(1),
        Recipient::Leader(Partition { topic, index }) => {
            let state = view.partition(&Part { topic: topic.clone(), partition: *index })?;
            state.leader.0.try_into().ok()
        }
        Recipient::Coordinator(kind, key) => Some(view.coordinator(*kind, key)?.0 + 1),
    }
}

impl Feeder {
    /// Creates the coordinators, for which a client would wait a second, and commits offset 0 for
    /// each group and topic, so that the application resumes as one that has run before.
    pub fn new<'a>(driver: &Driver, readers: impl Iterator<Item = &'a Reader>) -> Feeder {
        let versions = wire::decode_versions_response(Bytes::from_static(VERSIONS), false);
        let versions = versions.expect("the constant is a valid response");
        let mut feeder = Feeder { versions, queues: BTreeMap::new() };
        for kind in [CoordinatorKind::Group, CoordinatorKind::Transaction] {
            let request = FindCoordinatorRequest { kind: Some(kind), keys: vec![CLIENT.into()] };
            feeder
                .add(Call { to: Recipient::AnyBroker, request: Request::FindCoordinator(request) });
        }
        for Reader { group, topic, .. } in readers {
            let partitions = driver.session.run.view().partitions_of(topic);
            let indexes = partitions.iter().map(|part| part.partition);
            if let Some(request) = commit_at_start(group, topic, indexes) {
                let to = Recipient::Coordinator(CoordinatorKind::Group, group.clone());
                feeder.add(Call { to, request });
            }
        }
        feeder
    }

    pub fn add(&mut self, call: Call) {
        self.queues.entry(call.to).or_default().requests.push_back(call.request);
    }

    pub fn is_done(&self) -> bool {
        self.queues.values().all(|queue| queue.requests.is_empty())
    }

    /// Makes the attempts that are due.
    pub fn poll(&mut self, driver: &mut Driver) {
        let now = driver.now().0;
        for (recipient, queue) in &mut self.queues {
            if queue.requests.is_empty() || now < queue.next_attempt {
                continue;
            } else if queue.in_flight.is_some() {
                queue.disconnect(driver);
            }
            if queue.connection.is_none() {
                queue.connection =
                    broker_of(recipient, driver).map(|broker| driver.connect(broker));
            }
            let Some(conn) = queue.connection else { continue };
            let encoded = wire::encode_request(&self.versions, 0, CLIENT, &queue.requests[0]);
            let (frame, version) = encoded.expect("the request fits its version");
            driver.input(Command::Frame { conn, frame: frame.slice(4..) });
            queue.in_flight = Some(version);
            queue.next_attempt = now + TIMEOUT;
        }
    }

    /// Handles a frame on a connection, or its close. Returns the response if it has no error.
    pub fn finish(
        &mut self,
        driver: &mut Driver,
        conn: u32,
        frame: Option<Bytes>,
    ) -> Option<Response> {
        let queue = self.queues.values_mut().find(|queue| queue.connection == Some(conn))?;
        let response = frame.zip(queue.in_flight.take()).and_then(|(frame, version)| {
            wire::decode_response(queue.requests.front()?, version, frame.slice(4..)).ok()
        });
        let response = response.filter(|response| refused(response).is_none());
        if response.is_some() {
            queue.requests.pop_front();
            queue.next_attempt = Instant::ZERO;
        } else {
            queue.disconnect(driver);
            queue.next_attempt = driver.now().0 + RETRY_DELAY;
        }
        response
    }
}
