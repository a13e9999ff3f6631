//! A client's connections, and the metadata that says where to connect.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::{Backoff, Channels};
use crate::client::metadata::{Heard, Metadata};
use crate::ids::{ConnId, CorrelationId, Endpoint, NodeId, TopicName, TopicRef};
use crate::machine::{Effects, Input};
use crate::message::metadata::MetadataRequest;
use crate::message::{Request, Response};
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};

/// Settings that all clients share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetworkConfig {
    /// The connection space: it separates the clients of one process (see [`ConnId::outbound`]).
    pub space: u8,
    pub request_timeout: Duration,
    pub metadata_max_age: Duration,
    pub retry: Backoff,
    pub reconnect: Backoff,
    pub auto_create_topics: bool,
}

/// The node id that stands for a second connection to the same broker. Java's consumers number the
/// connection to their coordinator in the same way. A broker serves one request of a connection at
/// a time, and a fetch may wait for long.
pub(crate) const fn apart(node: NodeId) -> NodeId {
    NodeId(i32::MAX - node.0)
}

/// The address of a broker, also for the node id of its second connection.
fn endpoint_of(metadata: &Metadata, node: NodeId) -> Option<&Endpoint> {
    metadata.brokers.get(&node).or_else(|| metadata.brokers.get(&apart(node)))
}

/// Connections to brokers. The client gives a `T` with each request, and gets it back with the
/// answer.
#[derive(Clone, Debug)]
pub(crate) struct Network<T> {
    config: NetworkConfig,
    bootstrap: Arc<[Endpoint]>,
    pub metadata: Metadata,
    channels: Channels<NodeId, Tag<T>>,
    /// The topics that the client wants metadata of, sorted.
    topics: Vec<TopicName>,
    /// How many topics were ever added: until now, and until the last answered metadata request was
    /// sent.
    wants: (u64, u64),
    refresh: Refresh,
}

#[derive(Clone, Debug)]
enum Tag<T> {
    /// A metadata request, with the number of topics that were ever added before it was sent.
    Metadata(u64),
    Owner(T),
}

#[derive(Clone, Debug)]
struct Refresh {
    wanted: bool,
    in_flight: bool,
    not_before: Instant,
    /// Answers in a row that have changed nothing.
    fruitless: u32,
    /// When the metadata is too old (`metadata.max.age.ms`).
    due: Instant,
    /// The broker to which a connection is being opened for a metadata request.
    dialled: Option<NodeId>,
    /// A broker whose answers have changed nothing several times. It may be cut off from the
    /// cluster, so others are asked first.
    stale: Option<NodeId>,
}

/// What an input means for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum News<T> {
    /// Nothing: it was about connections or metadata.
    Nothing,
    /// These requests will have no answer: their connection broke, or their time is up. Oldest
    /// first.
    Failed(Vec<T>),
    Answer(NodeId, T, Arc<Response>),
}

impl<T> Network<T> {
    pub fn new(bootstrap: Arc<[Endpoint]>, config: NetworkConfig) -> Self {
        assert!(!bootstrap.is_empty(), "a client has somebody to ask");
        Network {
            config,
            bootstrap,
            metadata: Metadata::default(),
            channels: Channels::new(config.space, config.reconnect),
            topics: Vec::new(),
            wants: (0, 0),
            refresh: Refresh {
                wanted: true,
                in_flight: false,
                not_before: Instant::ZERO,
                fruitless: 0,
                due: Instant::FAR,
                dialled: None,
                stale: None,
            },
        }
    }

    /// Includes a topic in all metadata requests from now on.
    pub fn want(&mut self, topic: &TopicName) {
        if let Err(index) = self.topics.binary_search(topic) {
            self.topics.insert(index, topic.clone());
            self.wants.0 += 1;
            self.refresh.wanted = true;
            self.refresh.not_before = Instant::ZERO;
            self.refresh.fruitless = 0;
        }
    }

    /// Drops all other topics from the metadata requests.
    pub fn retain(&mut self, keep: impl Fn(&TopicName) -> bool) {
        self.topics.retain(keep);
    }

    /// Whether a broker has answered for all wanted topics. If so, a topic that the metadata lacks
    /// does not exist.
    pub fn has_all_topics(&self) -> bool {
        self.wants.0 == self.wants.1
    }

    /// Asks for metadata as soon as the backoff allows.
    pub fn request_refresh(&mut self) {
        self.refresh.wanted = true;
    }

    /// Takes over a leader epoch that came with an offset ([`Metadata::note_epoch`]), and refreshes
    /// the metadata if the epoch is new.
    pub fn note_epoch(&mut self, topic: &TopicName, partition: i32, heard: Heard) {
        if self.metadata.note_epoch(topic, partition, heard) {
            self.request_refresh();
        }
    }

    /// Sends a metadata request if one is due, or opens a connection for it.
    pub fn pump(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        if self.refresh.due <= now {
            self.refresh.wanted = true;
        }
        if !self.refresh.wanted || self.refresh.in_flight || self.refresh.not_before > now {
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
        self.refresh.wanted = false;
        self.refresh.in_flight = true;
        self.refresh.dialled = None;
    }

    /// The connected broker with the fewest requests in flight. If there is none, opens a
    /// connection to a known broker, or else to one of the bootstrap list (KIP-1102). `but`, and a
    /// broker that seems cut off, are used only until another one is connected.
    pub fn any_broker(
        &mut self,
        now: Instant,
        but: Option<NodeId>,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> Option<NodeId> {
        let is_last = |node| Some(node) == but || Some(node) == self.refresh.stale;
        let open = self.candidates().filter(|(node, _)| self.channels.is_open(node));
        let best = open.min_by_key(|(node, _)| (is_last(*node), self.channels.in_flight(node)));
        let best = best.map(|(node, _)| node);
        if best.is_none_or(is_last) {
            self.dial_any(now, rng, out);
        }
        best
    }

    /// Opens a connection to another broker, unless one is being opened for this already.
    fn dial_any(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        if self.refresh.dialled.is_some_and(|node| self.channels.is_dialling(&node)) {
            return;
        }
        let known = self.metadata.brokers.len();
        for (first, count) in [(0, known), (known, self.bootstrap.len())] {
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

    /// Known brokers first, then the bootstrap list.
    fn candidates(&self) -> impl Iterator<Item = (NodeId, &Endpoint)> {
        let known = self.metadata.brokers.iter().map(|(node, endpoint)| (*node, endpoint));
        let bootstrap = self.bootstrap.iter().enumerate().map(|(index, endpoint)| {
            let index = i32::try_from(index).expect("a bootstrap list is short");
            // -1 is `NodeId::NONE`.
            (NodeId(-2 - index), endpoint)
        });
        known.chain(bootstrap)
    }

    /// Whether a request can be sent to that broker now. If not, connects to it, unless it must
    /// back off.
    pub fn ready(&mut self, now: Instant, node: NodeId, out: &mut Effects) -> bool {
        match endpoint_of(&self.metadata, node) {
            Some(endpoint) => self.channels.ready(now, &node, endpoint, out),
            None => false,
        }
    }

    /// Whether the broker's address is known.
    pub fn knows(&self, node: NodeId) -> bool {
        endpoint_of(&self.metadata, node).is_some()
    }

    /// When [`Self::ready`] may connect again, if it must back off.
    pub fn blocked_until(&self, node: NodeId) -> Option<Instant> {
        self.channels.blocked_until(&node)
    }

    /// How many requests to the broker have no answer yet.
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

    /// As [`Self::send`], but the answer must come by that time.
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

    /// Sends a request that has no answer.
    pub fn send_one_way(&mut self, node: NodeId, request: Request, out: &mut Effects) {
        self.channels.send_one_way(&node, Arc::new(request), out);
    }

    /// Takes any input but a call. Gives what it means for the client.
    pub fn take(
        &mut self,
        now: Instant,
        input: Input,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> News<T> {
        match input {
            Input::Wake => News::Failed(self.expire(now, rng, out)),
            Input::Opened { conn } => {
                self.channels.opened(conn);
                News::Nothing
            }
            Input::Closed { conn } => match self.channels.closed(now, conn, rng) {
                Some((_, tags)) => News::Failed(self.failed(now, tags, rng)),
                None => News::Nothing,
            },
            Input::Response { conn, correlation, response } => {
                self.answered(now, conn, correlation, response, rng)
            }
            // A client serves nobody and has no disk.
            Input::Call { .. }
            | Input::Request { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Identified { .. } => News::Nothing,
        }
    }

    /// Closes connections with overdue requests. Gives the client's requests among those that have
    /// failed.
    fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) -> Vec<T> {
        let mut failed = Vec::new();
        for (_, tags) in self.channels.expire(now, rng, out) {
            failed.extend(self.failed(now, tags, rng));
        }
        failed
    }

    /// A connection broke. Its broker may be gone, and its partitions may have new leaders, so the
    /// metadata is refreshed.
    fn failed(&mut self, now: Instant, tags: Vec<Tag<T>>, rng: &mut Rng) -> Vec<T> {
        self.refresh.wanted = true;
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
        self.refresh.not_before = now + self.config.retry.after(self.refresh.fruitless, rng);
        self.refresh.fruitless = self.refresh.fruitless.saturating_add(1);
    }

    fn answered(
        &mut self,
        now: Instant,
        conn: ConnId,
        correlation: CorrelationId,
        response: Arc<Response>,
        rng: &mut Rng,
    ) -> News<T> {
        match self.channels.answered(conn, correlation) {
            None => News::Nothing,
            Some((node, Tag::Owner(tag))) => News::Answer(node, tag, response),
            Some((node, Tag::Metadata(wants))) => {
                self.wants.1 = wants;
                self.refresh.in_flight = false;
                self.refresh.due = now + self.config.metadata_max_age;
                if let Response::Metadata(metadata) = &*response
                    && self.metadata.update(metadata)
                {
                    self.refresh.fruitless = 0;
                    self.refresh.stale = None;
                } else if self.refresh.fruitless > 1 {
                    self.refresh.stale = Some(node);
                }
                // The next request waits a little even if this answer was news: other brokers may
                // not know it yet.
                self.back_off(now, rng);
                self.refresh.wanted |= self.metadata.brokers.is_empty();
                News::Nothing
            }
        }
    }

    /// Closes all connections.
    pub fn shut_down(&mut self, out: &mut Effects) {
        self.channels.close_all(out);
        self.refresh.wanted = false;
        self.refresh.due = Instant::FAR;
    }

    /// When the network needs a wake-up, for a timeout or for [`Self::pump`].
    pub fn deadline(&self) -> Option<Instant> {
        let timeouts = self.channels.deadline();
        if self.refresh.in_flight {
            return timeouts;
        }
        if !self.refresh.wanted {
            let due = (self.refresh.due != Instant::FAR).then_some(self.refresh.due);
            return earliest([timeouts, due]);
        }
        earliest([timeouts, self.refresh_at()])
    }

    /// When a wanted refresh can go on; none while a connection for it is being opened.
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
