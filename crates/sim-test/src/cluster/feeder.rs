//! The client that prepares a served cluster and writes its inputs.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use seedlog::ids::TopicName;
use seedlog::message::Request;
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::script::Part;
use seedlog_sim_live::Input as Command;
use seedlog_sim_live::server::Driver;
use seedlog_sim_run::run::refused;
use seedlog_wire as wire;

use super::producer::{CLIENT, TIMEOUT, commit_at_start};
use crate::history::{Name, Partition, Reader};

/// An ApiVersions response with the newest versions that name their topics: Produce 12,
/// OffsetCommit 9 and FindCoordinator 4.
const VERSIONS: &[u8] =
    &[0, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 12, 0, 8, 0, 0, 0, 9, 0, 10, 0, 0, 0, 4];
const RETRY_DELAY: Duration = Duration::from_millis(20);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Any,
    Leader(TopicName, i32),
    Coordinator(Name),
}

struct Call {
    to: Target,
    request: Request,
    /// The connection and the version of the current attempt.
    attempt: Option<(u32, i16)>,
    /// When the next attempt begins.
    next_attempt: Instant,
}

#[derive(Default)]
pub struct Feeder {
    /// The unfinished calls. Those with the same target are made in order.
    calls: Vec<Call>,
}

impl Feeder {
    /// Creates the coordinators, for which a client would wait a second, and commits offset 0 for
    /// each group and topic, so that the application resumes as one that has run before.
    pub fn prepare<'a>(&mut self, driver: &Driver, readers: impl Iterator<Item = &'a Reader>) {
        for kind in [CoordinatorKind::Group, CoordinatorKind::Transaction] {
            let request = FindCoordinatorRequest { kind: Some(kind), keys: vec![CLIENT.into()] };
            self.call(Target::Any, Request::FindCoordinator(request));
        }
        for Reader { group, topic, .. } in readers {
            let partitions = driver.session.run.view().partitions_of(topic).into_iter();
            if let Some(request) = commit_at_start(group, topic, partitions.map(|it| it.partition))
            {
                self.call(Target::Coordinator(group.clone()), request);
            }
        }
    }

    fn call(&mut self, to: Target, request: Request) {
        self.calls.push(Call { to, request, attempt: None, next_attempt: Instant::ZERO });
    }

    pub fn is_done(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns when an attempt may be due.
    pub fn deadline(&self, now: Instant) -> Instant {
        if self.is_done() { Instant::FAR } else { now + RETRY_DELAY }
    }

    pub fn produce(&mut self, partition: Partition, request: Request) {
        self.call(Target::Leader(partition.topic, partition.index), request);
    }

    /// Makes the attempts that are due.
    pub fn poll(&mut self, driver: &mut Driver) {
        let (now, mut busy) = (driver.now().0, BTreeSet::new());
        for call in
            self.calls.iter_mut().filter(|it| busy.insert(it.to.clone()) && it.next_attempt <= now)
        {
            if let Some((conn, _)) = call.attempt.take() {
                driver.input(Command::Close { conn });
            }
            let view = driver.session.run.view();
            let broker = match &call.to {
                Target::Any => Some(1),
                Target::Leader(topic, partition) => {
                    let state =
                        view.partition(&Part { topic: topic.clone(), partition: *partition });
                    state.and_then(|state| u32::try_from(state.leader.0).ok())
                }
                Target::Coordinator(group) => {
                    view.coordinator(CoordinatorKind::Group, group).map(|it| it.0 + 1)
                }
            };
            let Some(broker) = broker else { continue };
            let versions = wire::decode_versions_response(Bytes::from_static(VERSIONS), false);
            let encoded =
                versions.and_then(|it| wire::encode_request(&it, 0, CLIENT, &call.request));
            let (frame, version) = encoded.expect("the request fits its version");
            let conn = driver.connect(broker);
            driver.input(Command::Frame { conn, frame: frame.slice(4..) });
            (call.attempt, call.next_attempt) = (Some((conn, version)), now + TIMEOUT);
        }
    }

    /// Handles the response on a connection, or its close.
    pub fn finish(&mut self, driver: &mut Driver, conn: u32, response: Option<Bytes>) {
        let is_its = |call: &Call| call.attempt.is_some_and(|(number, _)| number == conn);
        let Some(index) = self.calls.iter().position(is_its) else { return };
        let call = &mut self.calls[index];
        let version = call.attempt.take().map_or(0, |(_, version)| version);
        let response = response
            .and_then(|it| wire::decode_response(&call.request, version, it.slice(4..)).ok());
        call.next_attempt = driver.now().0 + RETRY_DELAY;
        if response.is_some_and(|response| refused(&response).is_none()) {
            self.calls.remove(index);
        }
        driver.input(Command::Close { conn });
    }
}
