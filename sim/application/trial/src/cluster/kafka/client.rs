//! A blocking Kafka client for the test's own requests.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicRef};
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::metadata::{MetadataRequest, TopicInfo};
use seedlog::message::{Api, Request, Response};
use seedlog_run::run::refused;
use seedlog_serve::requests::COORDINATOR_NOT_READY;
use seedlog_wire::{self as wire, Versions};

use super::error::KafkaError;
use crate::history::Name;

const CLIENT_ID: &str = "seedlog-sim-test";
/// How long a request may take, and how long it is retried.
pub const TIMEOUT: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Brokers close idle connections.
const MAX_IDLE: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(30);
/// How often a read checks for Ctrl-C.
const READ_INTERVAL: Duration = Duration::from_secs(2);
const MAX_RESPONSE: usize = 100 << 20;
/// The newest versions that name their topics, and that precede the transactions of KIP-890.
const MAX_VERSIONS: [(Api, i16); 3] = [(Api::Produce, 11), (Api::Fetch, 12), (Api::EndTxn, 3)];

/// Returns the body of a response whose API is known.
macro_rules! body {
    ($api:ident, $response:expr) => {{
        let seedlog::message::Response::$api(body) = $response else {
            unreachable!("a response has the API of its request")
        };
        body
    }};
}
pub(super) use body;

pub struct Connection {
    pub address: SocketAddr,
    stream: TcpStream,
    versions: Versions,
    used: Instant,
}

/// Fills a buffer. After Ctrl-C, it does not wait for a broker that is silent.
fn fill(mut stream: &TcpStream, mut buffer: &mut [u8], stop: &dyn Fn() -> bool) -> io::Result<()> {
    while !buffer.is_empty() {
        match stream.read(buffer) {
            Ok(0) => return Err(io::Error::other("it closed the connection")),
            Ok(count) => buffer = &mut buffer[count..],
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            Err(_) if stop() => return Err(io::Error::other("it does not respond")),
            Err(_) => {}
        }
    }
    Ok(())
}

fn receive(stream: &TcpStream, limit: Duration, is_interrupted: fn() -> bool) -> io::Result<Bytes> {
    let started_at = Instant::now();
    let mut prefix = [0; 4];
    let stop = || started_at.elapsed() >= limit || is_interrupted();
    fill(stream, &mut prefix, &stop)?;
    let length = usize::try_from(i32::from_be_bytes(prefix)).ok().filter(|it| *it <= MAX_RESPONSE);
    let mut frame = vec![0; length.ok_or(io::Error::other("it speaks another protocol"))?];
    fill(stream, &mut frame, &stop)?;
    Ok(frame.into())
}

impl Connection {
    pub fn open(address: SocketAddr, is_interrupted: fn() -> bool) -> io::Result<Connection> {
        let mut stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(READ_INTERVAL))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.write_all(&wire::encode_versions_request(false).map_err(io::Error::other)?)?;
        let frame = receive(&stream, CONNECT_TIMEOUT, is_interrupted)?;
        // The correlation ID, the error code and the upper half of the number of APIs.
        if !frame.starts_with(&[0; 8]) {
            return Err(io::Error::other("it speaks another protocol"));
        }
        let mut versions =
            wire::decode_versions_response(frame, false).map_err(io::Error::other)?;
        if !versions.supports(Api::DescribeTransactions) {
            return Err(io::Error::other("it is not a broker of Kafka 3.0 or newer"));
        }
        for (api, version) in MAX_VERSIONS {
            versions.limit(api, version).map_err(io::Error::other)?;
        }
        Ok(Connection { address, stream, versions, used: Instant::now() })
    }

    /// Sends a request without waiting for its response, and returns its version.
    pub fn send(&mut self, request: &Request) -> io::Result<i16> {
        let encoded = wire::encode_request(&self.versions, 0, CLIENT_ID, request);
        let (frame, version) = encoded.map_err(io::Error::other)?;
        self.used = Instant::now();
        self.stream.write_all(&frame).map(|()| version)
    }

    pub fn call(
        &mut self,
        request: &Request,
        is_interrupted: fn() -> bool,
    ) -> io::Result<Response> {
        let version = self.send(request)?;
        let frame = receive(&self.stream, TIMEOUT, is_interrupted)?;
        wire::decode_response(request, version, frame).map_err(io::Error::other)
    }
}

/// Returns the first error in a response.
#[expect(clippy::wildcard_enum_match_arm, reason = "`refused` covers the other responses")]
pub fn error_in(response: &Response) -> Option<ErrorCode> {
    let errors: Vec<ErrorCode> = match response {
        Response::ListGroups(body) => vec![body.error],
        Response::LeaveGroup(body) => {
            [body.error].into_iter().chain(body.members.iter().map(|(_, error)| *error)).collect()
        }
        Response::DeleteGroups(body) => body.groups.iter().map(|(_, error)| *error).collect(),
        Response::DescribeGroups(body) => body.groups.iter().map(|it| it.error).collect(),
        Response::ConsumerGroupDescribe(body) => body.groups.iter().map(|it| it.error).collect(),
        Response::DescribeTransactions(it) => it.transactions.iter().map(|it| it.error).collect(),
        _ => return refused(response),
    };
    errors.into_iter().find(|error| !error.is_ok())
}

/// Fails if a response has an error. `action` is what the request was for.
pub fn succeeded(response: Response, action: &str) -> Result<Response, KafkaError> {
    error_in(&response).map_or(Ok(response), |error| {
        Err(KafkaError::Rejected { action: action.into(), code: error })
    })
}

pub const fn metadata_request(topics: Vec<TopicRef>) -> Request {
    Request::Metadata(MetadataRequest { topics: Some(topics), allow_auto_topic_creation: false })
}

/// Paces the attempts at something that takes the cluster a moment.
pub struct Backoff {
    started_at: Instant,
    is_interrupted: fn() -> bool,
}

impl Backoff {
    /// Sleeps until the next attempt, or fails with `reason` if the time is up.
    pub fn wait(&self, reason: impl FnOnce() -> KafkaError) -> Result<(), KafkaError> {
        let limit = if (self.is_interrupted)() { READ_INTERVAL } else { TIMEOUT };
        if self.started_at.elapsed() >= limit {
            return Err(reason());
        }
        std::thread::sleep(RETRY_DELAY);
        Ok(())
    }
}

pub struct Client {
    brokers: BTreeMap<NodeId, SocketAddr>,
    connections: BTreeMap<NodeId, Connection>,
    /// Why a broker failed. It is not tried again.
    failures: BTreeMap<NodeId, KafkaError>,
    coordinators: BTreeMap<(CoordinatorKind, Name), NodeId>,
    is_interrupted: fn() -> bool,
}

impl Client {
    pub const fn new(
        brokers: BTreeMap<NodeId, SocketAddr>,
        is_interrupted: fn() -> bool,
    ) -> Client {
        Client {
            brokers,
            connections: BTreeMap::new(),
            failures: BTreeMap::new(),
            coordinators: BTreeMap::new(),
            is_interrupted,
        }
    }

    /// Returns a client that gives each broker a new chance.
    pub fn reconnected(&self) -> Client {
        let mut client = Client::new(self.brokers.clone(), self.is_interrupted);
        for node in self.brokers.keys() {
            let _ = client.call(*node, &metadata_request(Vec::new()));
        }
        client
    }

    pub fn backoff(&self) -> Backoff {
        Backoff { started_at: Instant::now(), is_interrupted: self.is_interrupted }
    }

    /// Returns the brokers that have not failed.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.brokers.keys().copied().filter(|node| !self.failures.contains_key(node)).collect()
    }

    /// Returns a broker that has not failed, if there is one.
    pub fn any_node(&self) -> NodeId {
        let node = self.brokers.keys().min_by_key(|node| self.failures.contains_key(node));
        *node.expect("a cluster has a broker")
    }

    pub fn connect(&self, node: NodeId) -> Result<Connection, KafkaError> {
        let address = *self.brokers.get(&node).ok_or(KafkaError::NewBroker { node })?;
        Connection::open(address, self.is_interrupted).map_err(|error| KafkaError::Connect {
            node,
            address,
            source: error.into(),
        })
    }

    pub fn call(&mut self, node: NodeId, request: &Request) -> Result<Response, KafkaError> {
        if let Some(failure) = self.failures.get(&node) {
            return Err(failure.clone());
        }
        let cached = self.connections.remove(&node).filter(|it| it.used.elapsed() < MAX_IDLE);
        let result = cached.map_or_else(|| self.connect(node), Ok).and_then(|mut connection| {
            let response = connection.call(request, self.is_interrupted).map_err(|error| {
                KafkaError::Disconnected { node, address: connection.address, source: error.into() }
            })?;
            self.connections.insert(node, connection);
            Ok(response)
        });
        result.inspect_err(|failure| drop(self.failures.insert(node, failure.clone())))
    }

    /// Sends a request that only one broker handles in a cluster with ZooKeeper.
    pub fn call_controller(&mut self, request: &Request) -> Result<Response, KafkaError> {
        for node in self.nodes() {
            let response = self.call(node, request)?;
            if error_in(&response) != Some(ErrorCode::NotController) {
                return Ok(response);
            }
        }
        self.call(self.any_node(), request)
    }

    /// Returns a topic as one broker knows it, or `None` if it does not exist.
    pub fn topic(&mut self, node: NodeId, name: &Name) -> Result<Option<TopicInfo>, KafkaError> {
        use ErrorCode::{InvalidTopicException, LeaderNotAvailable, UnknownTopicOrPartition};
        let request = metadata_request(vec![TopicRef::Name(name.clone())]);
        match body!(Metadata, self.call(node, &request)?).topics.pop() {
            Some(TopicInfo { error: UnknownTopicOrPartition | InvalidTopicException, .. }) => {
                Ok(None)
            }
            Some(TopicInfo { error, .. }) if !error.is_ok() && error != LeaderNotAvailable => {
                Err(KafkaError::Lookup { name: name.clone(), code: error })
            }
            topic => Ok(topic),
        }
    }

    pub fn coordinator(&mut self, kind: CoordinatorKind, key: &Name) -> Result<NodeId, KafkaError> {
        if let Some(node) = self.coordinators.get(&(kind, key.clone())) {
            return Ok(*node);
        }
        let request = FindCoordinatorRequest { kind: Some(kind), keys: vec![key.clone()] };
        let request = Request::FindCoordinator(request);
        let backoff = self.backoff();
        loop {
            let response = self.call(self.any_node(), &request)?;
            if error_in(&response) != Some(ErrorCode::CoordinatorNotAvailable) {
                let response = succeeded(response, &format!("find the coordinator of {key:?}"))?;
                if let Some(found) = body!(FindCoordinator, response).coordinators.pop() {
                    self.coordinators.insert((kind, key.clone()), found.node);
                    return Ok(found.node);
                }
            }
            let setting = match kind {
                CoordinatorKind::Group => "offsets.topic.replication.factor",
                CoordinatorKind::Transaction => "transaction.state.log.replication.factor",
            };
            backoff.wait(|| KafkaError::NoCoordinator { setting })?;
        }
    }

    /// Sends a request to a coordinator until that is ready for it.
    pub fn call_coordinator(
        &mut self,
        kind: CoordinatorKind,
        key: &Name,
        request: &Request,
    ) -> Result<Response, KafkaError> {
        let backoff = self.backoff();
        loop {
            let node = self.coordinator(kind, key)?;
            let response = self.call(node, request)?;
            let error = error_in(&response).filter(|it| COORDINATOR_NOT_READY.contains(it));
            let Some(error) = error else { return Ok(response) };
            self.coordinators.remove(&(kind, key.clone()));
            backoff.wait(|| KafkaError::CoordinatorNotReady {
                api: request.api().name(),
                key: key.clone(),
                code: error,
            })?;
        }
    }
}
