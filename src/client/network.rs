//! A client's connections to brokers, and its metadata refresh.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::{Backoff, Channels};
use crate::client::metadata::{Metadata, ObservedEpoch};
use crate::ids::{ConnId, CorrelationId, Endpoint, NodeId, TopicName, TopicRef};
use crate::machine::{Effects, Input};
use crate::message::metadata::MetadataRequest;
use crate::message::{Request, Response};
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};

/// Settings that all clients share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkConfig {
    /// The connection space, which separates the clients of one process (see [`ConnId::outbound`]).
    pub space: u8,
    pub request_timeout: Duration,
    pub metadata_max_age: Duration,
    pub retry: Backoff,
    pub reconnect: Backoff,
    pub auto_create_topics: bool,
}

/// Returns the synthetic node id of a second connection to the same broker. The Java consumer
/// numbers its coordinator connection the same way. It is needed because a broker handles one
/// request per connection at a time, and a fetch can wait for a long time.
pub(crate) const fn dedicated(node: NodeId) -> NodeId {
    NodeId(i32::MAX - node.0)
}

/// Returns the address of a broker. Also accepts the synthetic node id of a second connection.
fn endpoint_of(metadata: &Metadata, node: NodeId) -> Option<&Endpoint> {
    metadata.brokers.get(&node).or_else(|| metadata.brokers.get(&dedicated(node)))
}

/// Connections to brokers. The client tags each request with a `T`, which is returned with the
/// response.
#[derive(Clone, Debug)]
pub(crate) struct Network<T> {
    config: NetworkConfig,
    bootstrap: Arc<[Endpoint]>,
    pub metadata: Metadata,
    channels: Channels<NodeId, Tag<T>>,
    /// The topics to include in Metadata requests, sorted.
    topics: Vec<TopicName>,
    /// The total number of topics added: so far, and when the last completed Metadata request was
    /// sent.
    wants: (u64, u64),
    refresh: Refresh,
}

#[derive(Clone, Debug)]
enum Tag<T> {
    /// A Metadata request, with the total number of topics added before it was sent.
    Metadata(u64),
    Owner(T),
}

#[derive(Clone, Debug)]
struct Refresh {
    needed: bool,
    in_flight: bool,
    not_before: Instant,
    /// The number of consecutive responses that changed nothing.
    attempts: u32,
    /// When the metadata expires (`metadata.max.age.ms`).
    expires: Instant,
    /// The broker to which a connection is being opened for a metadata request.
    dialled: Option<NodeId>,
    /// A broker whose responses repeatedly changed nothing, or that does not respond. It may be
    /// isolated from the cluster, so other brokers are preferred.
    stale: Option<NodeId>,
    /// When the first Metadata request since the last response was sent.
    waiting_since: Option<Instant>,
    /// When the client began to look for any broker, if it has not heard from one since.
    searching_since: Option<Instant>,
}

/// After this long without a Metadata response, a broker that times out is avoided. A hung broker
/// still accepts connections, and could otherwise get every request.
const UNRESPONSIVE: Duration = Duration::from_secs(50);

/// After this long without reaching any broker, the bootstrap servers are tried first. While
/// connections time out, some known broker is always past its backoff, and would get every attempt.
/// This is the default of Kafka's `metadata.recovery.rebootstrap.trigger.ms`.
const REBOOTSTRAP: Duration = Duration::from_secs(300);

/// The result of an input that the client must handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NetworkEvent<T> {
    /// The input only affected connections or metadata.
    Nothing,
    /// These requests timed out or lost their connection. The oldest is first.
    Failed(Vec<T>),
    Response(NodeId, T, Arc<Response>),
}

impl<T> Network<T> {
    pub fn new(bootstrap: Arc<[Endpoint]>, config: NetworkConfig) -> Self {
        assert!(!bootstrap.is_empty(), "the bootstrap list must not be empty");
        Network {
            config,
            bootstrap,
            metadata: Metadata::default(),
            channels: Channels::new(config.space, config.reconnect),
            topics: Vec::new(),
            wants: (0, 0),
            refresh: Refresh {
                needed: true,
                in_flight: false,
                not_before: Instant::ZERO,
                attempts: 0,
                expires: Instant::FAR,
                dialled: None,
                stale: None,
                waiting_since: None,
                searching_since: None,
            },
        }
    }

    /// Includes a topic in all metadata requests from now on.
    pub fn want(&mut self, topic: &TopicName) {
        if let Err(index) = self.topics.binary_search(topic) {
            self.topics.insert(index, topic.clone());
            self.wants.0 += 1;
            self.refresh.needed = true;
            self.refresh.not_before = Instant::ZERO;
            self.refresh.attempts = 0;
        }
    }

    /// Removes the topics for which `keep` returns `false` from future Metadata requests.
    pub fn retain(&mut self, keep: impl Fn(&TopicName) -> bool) {
        self.topics.retain(keep);
    }

    /// Returns whether a Metadata response has covered all requested topics. If so, a topic that is
    /// missing from the metadata does not exist.
    pub fn has_all_topics(&self) -> bool {
        self.wants.0 == self.wants.1
    }

    /// Requests a metadata refresh as soon as the backoff allows.
    pub fn request_refresh(&mut self) {
        self.refresh.needed = true;
    }

    /// Records a leader epoch that came with an offset ([`Metadata::note_epoch`]), and requests a
    /// metadata refresh if the epoch is new.
    pub fn note_epoch(&mut self, topic: &TopicName, partition: i32, seen: ObservedEpoch) {
        if self.metadata.note_epoch(topic, partition, seen) {
            self.request_refresh();
        }
    }

    /// Sends a metadata request if one is due, or opens a connection for it.
    pub fn pump(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        if self.refresh.expires <= now {
            self.refresh.needed = true;
        }
        if !self.refresh.needed || self.refresh.in_flight || self.refresh.not_before > now {
            return;
        }
        let Some(node) = self.any_broker(now, None, rng, out) else { return };
        let topics = self.topics.iter().cloned().map(TopicRef::Name).collect();
        let request = Arc::new(Request::Metadata(MetadataRequest {
            topics: Some(topics),
            allow_auto_topic_creation: self.config.auto_create_topics,
        }));
        let deadline = now + self.config.request_timeout;
        self.channels.send(&node, request, deadline, Tag::Metadata(self.wants.0), out);
        self.refresh.needed = false;
        self.refresh.in_flight = true;
        self.refresh.waiting_since.get_or_insert(now);
        self.refresh.dialled = None;
    }

    /// Returns the connected broker with the fewest requests in flight. If there is none, connects
    /// to a known broker, or else to a bootstrap server (KIP-1102). `but`, a broker that has
    /// throttled this client, and one that seems isolated are used only until another broker is
    /// connected.
    pub fn any_broker(
        &mut self,
        now: Instant,
        but: Option<NodeId>,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> Option<NodeId> {
        let is_last = |node| {
            Some(node) == but
                || Some(node) == self.refresh.stale
                || self.throttled_until(now, node).is_some()
        };
        let open = self.candidates().filter(|(node, _)| self.channels.is_open(node));
        let best = open.min_by_key(|(node, _)| (is_last(*node), self.channels.in_flight(node)));
        let best = best.map(|(node, _)| node);
        if best.is_none_or(is_last) {
            self.dial_any(now, rng, out);
        }
        best
    }

    /// Connects to another broker, unless such a connection attempt is already in progress.
    fn dial_any(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        if self.refresh.dialled.is_some_and(|node| self.channels.is_dialling(&node)) {
            return;
        }
        let known = self.metadata.brokers.len();
        let mut groups = [(0, known), (known, self.bootstrap.len())];
        if *self.refresh.searching_since.get_or_insert(now) + REBOOTSTRAP <= now {
            groups.reverse();
        }
        for (first, count) in groups {
            let free: Vec<(NodeId, &Endpoint)> = (self.candidates().skip(first).take(count))
                .filter(|(node, _)| !self.channels.is_dialling(node))
                .filter(|(node, _)| !self.channels.is_open(node))
                .filter(|(node, _)| self.channels.blocked_until(node).is_none_or(|at| at <= now))
                .collect();
            if !free.is_empty() {
                let (node, endpoint) = free[rng.index(free.len())];
                let endpoint = endpoint.clone();
                self.channels.ready(now, &node, &endpoint, out);
                self.refresh.dialled = Some(node);
                return;
            }
        }
    }

    /// Returns the known brokers, followed by the bootstrap servers.
    fn candidates(&self) -> impl Iterator<Item = (NodeId, &Endpoint)> {
        let known = self.metadata.brokers.iter().map(|(node, endpoint)| (*node, endpoint));
        let bootstrap = self.bootstrap.iter().enumerate().map(|(index, endpoint)| {
            let index = i32::try_from(index).expect("the bootstrap list length fits in an i32");
            // -1 is `NodeId::NONE`.
            (NodeId(-2 - index), endpoint)
        });
        known.chain(bootstrap)
    }

    /// Returns whether a request can be sent to `node` now. If not, connects to it unless the
    /// reconnect backoff is active.
    pub fn ready(&mut self, now: Instant, node: NodeId, out: &mut Effects) -> bool {
        match endpoint_of(&self.metadata, node) {
            Some(endpoint) => self.channels.ready(now, &node, endpoint, out),
            None => false,
        }
    }

    /// Returns whether the broker's address is known.
    pub fn knows(&self, node: NodeId) -> bool {
        endpoint_of(&self.metadata, node).is_some()
    }

    /// Returns when [`Self::ready`] may connect again, if a reconnect backoff applies.
    pub fn blocked_until(&self, node: NodeId) -> Option<Instant> {
        self.channels.blocked_until(&node)
    }

    /// Returns when [`Self::ready`] stops returning `false` because of a throttle time.
    pub fn throttled_until(&self, now: Instant, node: NodeId) -> Option<Instant> {
        self.channels.throttled_until(now, &node)
    }

    /// Returns when to call [`Self::ready`] again: after a reconnect backoff or a throttle time.
    pub fn ready_at(&self, now: Instant, node: NodeId) -> Option<Instant> {
        self.blocked_until(node).or_else(|| self.throttled_until(now, node))
    }

    /// Returns the number of requests in flight to the broker.
    pub fn in_flight(&self, node: NodeId) -> usize {
        self.channels.in_flight(&node)
    }

    /// Sends a request to a broker that is ready.
    pub fn send(
        &mut self,
        now: Instant,
        node: NodeId,
        request: Request,
        tag: T,
        out: &mut Effects,
    ) {
        self.send_within(now + self.config.request_timeout, node, request, tag, out);
    }

    /// Like [`Self::send`], but with an explicit deadline for the response.
    pub fn send_within(
        &mut self,
        deadline: Instant,
        node: NodeId,
        request: Request,
        tag: T,
        out: &mut Effects,
    ) {
        self.channels.send(&node, Arc::new(request), deadline, Tag::Owner(tag), out);
    }

    /// Sends a request that has no response.
    pub fn send_one_way(&mut self, node: NodeId, request: Request, out: &mut Effects) {
        self.channels.send_one_way(&node, Arc::new(request), out);
    }

    /// Handles any input except a call, and returns what the client must act on.
    pub fn take(
        &mut self,
        now: Instant,
        input: Input,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> NetworkEvent<T> {
        match input {
            Input::Wake => NetworkEvent::Failed(self.expire(now, rng, out)),
            Input::Opened { conn } => {
                self.refresh.searching_since = None;
                self.channels.opened(conn);
                NetworkEvent::Nothing
            }
            Input::Closed { conn } => match self.channels.closed(now, conn, rng) {
                Some((_, tags)) => NetworkEvent::Failed(self.failed(now, tags, rng)),
                None => NetworkEvent::Nothing,
            },
            Input::Response { conn, correlation, response } => {
                self.refresh.searching_since = None;
                self.on_response(now, conn, correlation, response, rng)
            }
            // A client accepts no requests and has no disk.
            Input::Call { .. }
            | Input::Request { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Identified { .. } => NetworkEvent::Nothing,
        }
    }

    /// Closes connections that have a timed-out request. Returns the tags of the client's failed
    /// requests.
    fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) -> Vec<T> {
        let mut failed = Vec::new();
        for (node, tags) in self.channels.expire(now, rng, out) {
            if self.refresh.waiting_since.is_some_and(|since| since + UNRESPONSIVE <= now) {
                self.refresh.stale = Some(node);
            }
            failed.extend(self.failed(now, tags, rng));
        }
        failed
    }

    /// Handles a lost connection and returns the tags of the client's failed requests. Refreshes
    /// the metadata, because the broker may be down and its partitions may have new leaders.
    fn failed(&mut self, now: Instant, tags: Vec<Tag<T>>, rng: &mut Rng) -> Vec<T> {
        self.refresh.needed = true;
        let mut owners = Vec::new();
        for tag in tags {
            match tag {
                Tag::Metadata(_) => {
                    self.refresh.in_flight = false;
                    self.back_off(now, rng);
                }
                Tag::Owner(tag) => owners.push(tag),
            }
        }
        owners
    }

    fn back_off(&mut self, now: Instant, rng: &mut Rng) {
        self.refresh.not_before = now + self.config.retry.after(self.refresh.attempts, rng);
        self.refresh.attempts = self.refresh.attempts.saturating_add(1);
    }

    fn on_response(
        &mut self,
        now: Instant,
        conn: ConnId,
        correlation: CorrelationId,
        response: Arc<Response>,
        rng: &mut Rng,
    ) -> NetworkEvent<T> {
        match self.channels.answered(conn, correlation) {
            None => NetworkEvent::Nothing,
            Some((node, Tag::Owner(tag))) => {
                if !response.throttle_time().is_zero() {
                    self.channels.throttle(now, &node, response.throttle_time());
                }
                NetworkEvent::Response(node, tag, response)
            }
            Some((node, Tag::Metadata(wants))) => {
                self.wants.1 = wants;
                self.refresh.waiting_since = None;
                self.refresh.in_flight = false;
                self.refresh.expires = now + self.config.metadata_max_age;
                if let Response::Metadata(metadata) = &*response
                    && self.metadata.update(metadata)
                {
                    self.refresh.attempts = 0;
                    self.refresh.stale = None;
                } else if self.refresh.attempts > 1 {
                    self.refresh.stale = Some(node);
                }
                // Back off even if the metadata changed: other brokers may not have the change yet.
                self.back_off(now, rng);
                self.refresh.needed |= self.metadata.brokers.is_empty();
                NetworkEvent::Nothing
            }
        }
    }

    /// Closes all connections.
    pub fn shut_down(&mut self, out: &mut Effects) {
        self.channels.close_all(out);
        self.refresh.needed = false;
        self.refresh.expires = Instant::FAR;
    }

    /// Returns the time of the next wake-up, for a request timeout or for [`Self::pump`].
    pub fn deadline(&self) -> Option<Instant> {
        let timeouts = self.channels.deadline();
        if self.refresh.in_flight {
            return timeouts;
        }
        if !self.refresh.needed {
            let expires = (self.refresh.expires != Instant::FAR).then_some(self.refresh.expires);
            return earliest([timeouts, expires]);
        }
        earliest([timeouts, self.refresh_at()])
    }

    /// Returns when a requested refresh can proceed, or `None` while its connection is opening.
    fn refresh_at(&self) -> Option<Instant> {
        if self.candidates().any(|(node, _)| self.channels.is_open(&node)) {
            return Some(self.refresh.not_before);
        }
        if self.refresh.dialled.is_some_and(|node| self.channels.is_dialling(&node)) {
            return None;
        }
        let free = self
            .candidates()
            .filter(|(node, _)| !self.channels.is_dialling(node))
            .map(|(node, _)| self.channels.blocked_until(&node).unwrap_or(Instant::ZERO))
            .min()?;
        Some(free.max(self.refresh.not_before))
    }
}
