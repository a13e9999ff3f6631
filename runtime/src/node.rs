//! Drives one state machine: feeds it messages and timer events, and executes its effects in order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use seedlog::access::{ScramCredential, ScramMechanism};
use seedlog::event::Event;
use seedlog::ids::{CallId, ConnId, CorrelationId, Endpoint};
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::message::overview::DescribeLogDirsResponse;
use seedlog::message::{Records, Response};
use seedlog::op::Outcome;
use seedlog::time::{Instant, Now};
use tokio::sync::mpsc;

use crate::disk::Disk;
use crate::log::{self, warn};
use crate::mailbox::{Clock, Handle, Mailbox, NodeMessage, Peer};
use crate::metrics::Metrics;
use crate::recorder::Recorder;
use crate::socket::{self, ConnectionContext};
use crate::status::Status;
use crate::store;

/// The transport for a node's outbound connections.
#[derive(Clone)]
pub enum Network {
    /// In-memory channels to the nodes of this process, by address.
    Process(Arc<Mutex<BTreeMap<Endpoint, Handle>>>),
    /// TCP sockets.
    Sockets(Arc<ConnectionContext>),
}

/// Functions that inspect a state machine.
pub struct View<M> {
    /// The node's name in the log.
    pub name: String,
    pub status: fn(&M) -> Status,
    pub metrics: fn(&M) -> Metrics,
    pub credential: fn(&M, &str, ScramMechanism) -> Option<ScramCredential>,
}

/// The driver of a state machine, with its disk, network and clock.
pub struct Node<M> {
    pub mailbox: Mailbox,
    pub disk: Disk,
    pub network: Network,
    pub clock: Clock,
    pub view: View<M>,
    /// Receives the outcomes of calls.
    pub outcome_tx: mpsc::UnboundedSender<(CallId, Outcome)>,
    pub recorder: Recorder,
    peers: BTreeMap<ConnId, Peer>,
    local: VecDeque<Input>,
    halted: bool,
    /// The number of requests received, by API.
    requests: BTreeMap<&'static str, u64>,
}

impl<M: Machine> Node<M> {
    pub fn new(
        mailbox: Mailbox,
        disk: Disk,
        network: Network,
        clock: Clock,
        view: View<M>,
        outcome_tx: mpsc::UnboundedSender<(CallId, Outcome)>,
    ) -> Self {
        Node {
            mailbox,
            disk,
            network,
            clock,
            view,
            outcome_tx,
            recorder: Recorder::default(),
            peers: BTreeMap::new(),
            local: VecDeque::new(),
            halted: false,
            requests: BTreeMap::new(),
        }
    }

    /// Runs until the machine halts or the node is stopped. Returns the disk and the machine.
    pub async fn run(
        mut self,
        start: impl FnOnce(Now, &mut Effects) -> M,
        mut inbox: mpsc::UnboundedReceiver<NodeMessage>,
    ) -> (Disk, M) {
        let mut out = Effects::new();
        let now = self.clock.now();
        self.recorder.given(now, None);
        let mut machine = start(now, &mut out);
        self.recorder.record_effects(&out);
        self.execute(&mut out);
        self.local.push_back(Input::Wake);
        while !self.halted {
            if let Some(input) = self.local.pop_front() {
                if let Input::Closed { conn } = &input {
                    self.peers.remove(conn);
                } else if let Input::Request { request, .. } = &input {
                    *self.requests.entry(request.api().name()).or_default() += 1;
                }
                let now = self.clock.now();
                self.recorder.given(now, Some(&input));
                machine.step(now, input, &mut out);
                self.recorder.record_effects(&out);
                self.execute(&mut out);
                continue;
            }
            let deadline = machine.deadline();
            let wake = tokio::time::sleep_until(self.clock.at(deadline.unwrap_or(Instant::FAR)));
            tokio::select! {
                message = inbox.recv() => match message {
                    // Drop input from a connection that has already been closed.
                    Some(NodeMessage::Input(
                        Input::Request { from, .. } | Input::Identified { from, .. },
                    )) if !self.peers.contains_key(&from) => {}
                    Some(NodeMessage::Input(input)) => self.local.push_back(input),
                    Some(NodeMessage::Accepted(_, peer)) if !machine.listens() => disconnect(peer),
                    Some(NodeMessage::Accepted(conn, peer)) => {
                        self.peers.insert(conn, peer);
                    }
                    Some(NodeMessage::Inspect(reply)) => {
                        let _ = reply.send((self.view.status)(&machine));
                    }
                    Some(NodeMessage::GetMetrics(reply)) => {
                        let mut metrics = (self.view.metrics)(&machine);
                        metrics.add_traffic(self.peers.len(), &self.requests);
                        let _ = reply.send(metrics);
                    }
                    Some(NodeMessage::Credential(user, mechanism, reply)) => {
                        let _ = reply.send((self.view.credential)(&machine, &user, mechanism));
                    }
                    Some(NodeMessage::Stop) | None => break,
                },
                () = wake => self.local.push_back(Input::Wake),
            }
        }
        for (_, peer) in std::mem::take(&mut self.peers) {
            disconnect(peer);
        }
        (self.disk, machine)
    }

    fn execute(&mut self, out: &mut Effects) {
        for effect in out.drain() {
            match self.disk.execute(effect) {
                Ok(input) => self.local.extend(input),
                Err(effect) => self.execute_non_disk(effect),
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the disk handles all other effects")]
    fn execute_non_disk(&mut self, effect: Effect) {
        match effect {
            Effect::Connect { conn, to } => self.connect(conn, to),
            Effect::Close { conn } => {
                if let Some(peer) = self.peers.remove(&conn) {
                    disconnect(peer);
                }
            }
            Effect::Send { conn, correlation, request } => {
                let sent = match self.peers.get(&conn) {
                    Some(Peer::Node(mailbox, from)) => {
                        let input = Input::Request { from: *from, correlation, request };
                        mailbox.send(NodeMessage::Input(input)).is_ok()
                    }
                    Some(Peer::Outbound(requests)) => requests.send((correlation, request)).is_ok(),
                    Some(Peer::Accepted(_)) | None => false,
                };
                if !sent {
                    self.local.push_back(Input::Closed { conn });
                }
            }
            Effect::Respond { to, correlation, response } => {
                self.respond(to, correlation, response)
            }
            Effect::Served { to, correlation } => {
                if let Some(Peer::Accepted(responses)) = self.peers.get(&to) {
                    let _ = responses.send((correlation, None));
                }
            }
            Effect::Return { call, outcome } => {
                let _ = self.outcome_tx.send((call, outcome));
            }
            Effect::Note(Event::SettingWithoutEffect { name }) => log::warn_no_effect(&name, None),
            Effect::Note(Event::Damaged { what: message }) => warn(format_args!(
                "{}: the {message} is corrupt, and other nodes may depend on its contents; restore \
                 this node's data directory from a backup, or recreate the whole cluster",
                self.view.name
            )),
            Effect::Note(Event::LogIncomplete { topic, partition, end }) => warn(format_args!(
                "{}: the log of {topic}-{partition} has lost flushed records, and now ends at \
                 offset {end}; they are copied if another replica has them, and if this one was \
                 the last leader, the partition waits until all its replicas are running",
                self.view.name
            )),
            Effect::Note(event) => log::note(&self.view.name, &event),
            Effect::Halt => self.halted = true,
            other => panic!("the disk should have handled {other:?}"),
        }
    }

    fn connect(&mut self, conn: ConnId, to: Endpoint) {
        match &self.network {
            Network::Process(nodes) => {
                let target =
                    nodes.lock().expect("the lock should not be poisoned").get(&to).cloned();
                let Some(target) = target else {
                    self.local.push_back(Input::Closed { conn });
                    return;
                };
                let inbound = target.accept(Peer::Node(self.mailbox.clone(), conn));
                self.peers.insert(conn, Peer::Node(target.mailbox, inbound));
                self.local.push_back(Input::Opened { conn });
            }
            Network::Sockets(context) => {
                let (requests, taken) = mpsc::unbounded_channel();
                self.peers.insert(conn, Peer::Outbound(requests));
                let mailbox = self.mailbox.clone();
                match context.store.as_ref().filter(|_| to == store::endpoint()) {
                    Some(store) => {
                        tokio::spawn(store::forward(Arc::clone(store), conn, taken, mailbox));
                    }
                    None => {
                        tokio::spawn(socket::dial(to, conn, Arc::clone(context), taken, mailbox));
                    }
                }
            }
        }
    }

    fn respond(&self, to: ConnId, correlation: CorrelationId, response: Arc<Response>) {
        let response = self.resolve(response);
        match self.peers.get(&to) {
            Some(Peer::Node(mailbox, conn)) => {
                let input = Input::Response { conn: *conn, correlation, response };
                let _ = mailbox.send(NodeMessage::Input(input));
            }
            Some(Peer::Accepted(responses)) => {
                let _ = responses.send((correlation, Some(response)));
            }
            Some(Peer::Outbound(_)) | None => {}
        }
    }

    /// Adds what only the disk knows to a response: the bytes of stored batches, or the directory.
    fn resolve(&self, mut response: Arc<Response>) -> Arc<Response> {
        if let Response::DescribeLogDirs(log_dirs) = &*response {
            let log_dirs =
                DescribeLogDirsResponse { directory: self.disk.describe(), ..log_dirs.clone() };
            return Arc::new(Response::DescribeLogDirs(log_dirs));
        }
        let stored = |records: &Records| matches!(records, Records::Stored(_));
        let Response::Fetch(fetch) = &*response else { return response };
        if !fetch.partitions.iter().any(|partition| stored(&partition.records)) {
            return response;
        }
        let Response::Fetch(fetch) = Arc::make_mut(&mut response) else { return response };
        for partition in &mut fetch.partitions {
            if let Records::Stored(range) = partition.records {
                partition.records = Records::Inline(self.disk.read(range));
            }
        }
        response
    }
}

/// Closes a connection. An in-process peer gets a message, and a socket task sees its channel
/// close.
fn disconnect(peer: Peer) {
    if let Peer::Node(mailbox, conn) = peer {
        let _ = mailbox.send(NodeMessage::Input(Input::Closed { conn }));
    }
}
