//! Drives one machine: a mailbox, a timer, and the effects of each step carried out in their order.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use seedlog::access::{ScramCredential, ScramMechanism};
use seedlog::event::Event;
use seedlog::ids::{CallId, ConnId, CorrelationId, Endpoint};
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::message::{Records, Response};
use seedlog::op::Outcome;
use seedlog::time::{Instant, Now};
use tokio::sync::mpsc;

use crate::disk::Disk;
use crate::log::{self, warn};
use crate::mailbox::{Clock, Handle, Mail, Mailbox, Peer};
use crate::metrics::Metrics;
use crate::recorder::Recorder;
use crate::socket::{self, ConnectionContext};
use crate::store;

/// Where a node's connections lead.
#[derive(Clone)]
pub enum Network {
    /// To the nodes of this process, by where they listen.
    Process(Arc<Mutex<BTreeMap<Endpoint, Handle>>>),
    /// To sockets.
    Sockets(Arc<ConnectionContext>),
}

/// What others may see of a machine.
pub struct View<M> {
    /// As the log calls it.
    pub name: String,
    /// Whether it serves, and what `status` shows.
    pub status: fn(&M) -> (bool, String),
    pub metrics: fn(&M) -> Metrics,
    pub credential: fn(&M, &str, ScramMechanism) -> Option<ScramCredential>,
}

/// Everything around a machine.
pub struct Node<M> {
    pub mail: Mailbox,
    pub disk: Disk,
    pub network: Network,
    pub clock: Clock,
    pub view: View<M>,
    /// Takes the outcomes of calls.
    pub returns: mpsc::UnboundedSender<(CallId, Outcome)>,
    pub recorder: Recorder,
    peers: BTreeMap<ConnId, Peer>,
    local: VecDeque<Input>,
    halted: bool,
    /// How many came, by API.
    requests: BTreeMap<&'static str, u64>,
}

impl<M: Machine> Node<M> {
    pub fn new(
        mail: Mailbox,
        disk: Disk,
        network: Network,
        clock: Clock,
        view: View<M>,
        returns: mpsc::UnboundedSender<(CallId, Outcome)>,
    ) -> Self {
        Node {
            mail,
            disk,
            network,
            clock,
            view,
            returns,
            recorder: Recorder::default(),
            peers: BTreeMap::new(),
            local: VecDeque::new(),
            halted: false,
            requests: BTreeMap::new(),
        }
    }

    /// Runs until the machine halts or the node is stopped; gives both disk and machine back.
    pub async fn run(
        mut self,
        start: impl FnOnce(Now, &mut Effects) -> M,
        mut inbox: mpsc::UnboundedReceiver<Mail>,
    ) -> (Disk, M) {
        let mut out = Effects::new();
        let now = self.clock.now();
        self.recorder.given(now, None);
        let mut machine = start(now, &mut out);
        self.recorder.did(&out);
        self.carry_out(&mut out);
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
                self.recorder.did(&out);
                self.carry_out(&mut out);
                continue;
            }
            let deadline = machine.deadline();
            let wake = tokio::time::sleep_until(self.clock.at(deadline.unwrap_or(Instant::FAR)));
            tokio::select! {
                mail = inbox.recv() => match mail {
                    // What was sent on a connection before its end was known is not taken.
                    Some(Mail::Input(Input::Request { from, .. } | Input::Identified { from, .. }))
                        if !self.peers.contains_key(&from) => {}
                    Some(Mail::Input(input)) => self.local.push_back(input),
                    Some(Mail::Accepted(_, peer)) if !machine.listens() => hang_up(peer),
                    Some(Mail::Accepted(conn, peer)) => {
                        self.peers.insert(conn, peer);
                    }
                    Some(Mail::Inspect(answer)) => {
                        let _ = answer.send((self.view.status)(&machine));
                    }
                    Some(Mail::Measure(answer)) => {
                        let mut metrics = (self.view.metrics)(&machine);
                        metrics.add_traffic(self.peers.len(), &self.requests);
                        let _ = answer.send(metrics);
                    }
                    Some(Mail::Credential(user, mechanism, answer)) => {
                        let _ = answer.send((self.view.credential)(&machine, &user, mechanism));
                    }
                    Some(Mail::Stop) | None => break,
                },
                () = wake => self.local.push_back(Input::Wake),
            }
        }
        for (_, peer) in std::mem::take(&mut self.peers) {
            hang_up(peer);
        }
        (self.disk, machine)
    }

    fn carry_out(&mut self, out: &mut Effects) {
        for effect in out.drain() {
            match self.disk.carry_out(effect) {
                Ok(input) => self.local.extend(input),
                Err(effect) => self.carry_out_elsewhere(effect),
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the disk took all others")]
    fn carry_out_elsewhere(&mut self, effect: Effect) {
        match effect {
            Effect::Connect { conn, to } => self.connect(conn, to),
            Effect::Close { conn } => {
                if let Some(peer) = self.peers.remove(&conn) {
                    hang_up(peer);
                }
            }
            Effect::Send { conn, correlation, request } => {
                let sent = match self.peers.get(&conn) {
                    Some(Peer::Node(mail, from)) => {
                        let input = Input::Request { from: *from, correlation, request };
                        mail.send(Mail::Input(input)).is_ok()
                    }
                    Some(Peer::Dialled(requests)) => requests.send((correlation, request)).is_ok(),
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
                if let Some(Peer::Accepted(answers)) = self.peers.get(&to) {
                    let _ = answers.send((correlation, None));
                }
            }
            Effect::Return { call, outcome } => {
                let _ = self.returns.send((call, outcome));
            }
            Effect::Note(Event::SettingWithoutEffect { name }) => log::warn_no_effect(&name, None),
            Effect::Note(Event::Damaged { what }) => warn(format_args!(
                "{}: its {what} is damaged, and others may rely on what it held: put its directory \
                 back from a copy, or begin with a new one for the whole cluster",
                self.view.name
            )),
            Effect::Note(event) => log::note(&self.view.name, &event),
            Effect::Halt => self.halted = true,
            other => panic!("the disk has carried out {other:?}"),
        }
    }

    fn connect(&mut self, conn: ConnId, to: Endpoint) {
        match &self.network {
            Network::Process(nodes) => {
                let target = nodes.lock().expect("no panic while held").get(&to).cloned();
                let Some(target) = target else {
                    self.local.push_back(Input::Closed { conn });
                    return;
                };
                let inbound = target.accept(Peer::Node(self.mail.clone(), conn));
                self.peers.insert(conn, Peer::Node(target.mail, inbound));
                self.local.push_back(Input::Opened { conn });
            }
            Network::Sockets(context) => {
                let (requests, taken) = mpsc::unbounded_channel();
                self.peers.insert(conn, Peer::Dialled(requests));
                let mail = self.mail.clone();
                match context.store.as_ref().filter(|_| to == store::endpoint()) {
                    Some(store) => {
                        tokio::spawn(store::carry(Arc::clone(store), conn, taken, mail));
                    }
                    None => {
                        tokio::spawn(socket::dial(to, conn, Arc::clone(context), taken, mail));
                    }
                }
            }
        }
    }

    fn respond(&self, to: ConnId, correlation: CorrelationId, response: Arc<Response>) {
        let response = self.resolve(response);
        match self.peers.get(&to) {
            Some(Peer::Node(mail, conn)) => {
                let input = Input::Response { conn: *conn, correlation, response };
                let _ = mail.send(Mail::Input(input));
            }
            Some(Peer::Accepted(answers)) => {
                let _ = answers.send((correlation, Some(response)));
            }
            Some(Peer::Dialled(_)) | None => {}
        }
    }

    /// Puts stored batches in the place of their names.
    fn resolve(&self, mut response: Arc<Response>) -> Arc<Response> {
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

/// Tells the other end; sockets learn it when their channel is dropped.
fn hang_up(peer: Peer) {
    if let Peer::Node(mail, conn) = peer {
        let _ = mail.send(Mail::Input(Input::Closed { conn }));
    }
}
