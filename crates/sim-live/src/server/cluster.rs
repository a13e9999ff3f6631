//! The thread of one cluster, which paces its session by the wall clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, atomic::AtomicU32};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use seedlog::ids::{Endpoint, NodeId};
use seedlog::time::{Instant, Timestamp, millis};
use seedlog_sim_cluster::scenario::script::Condition;
use seedlog_sim_run::run::shell_word;
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::socket::{self, Port, SocketEvent};
use crate::recording::Recorder;
use crate::session::{Input, Output, Session, SessionReport};
use crate::setup::Setup;

/// The shortest sleep. Events that are closer together are delivered in one go.
const MIN_SLEEP: Duration = Duration::from_micros(200);
/// The sleep while nobody waits for the cluster, which then catches up in one go.
const IDLE_SLEEP: Duration = Duration::from_millis(250);
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of different notices that a cluster prints.
const MAX_NOTICES: usize = 1_000;

pub enum Message {
    Socket(SocketEvent),
    Command(String, oneshot::Sender<Result<String, String>>),
    /// Responds with whether the condition became true in time.
    Wait(String, Duration, oneshot::Sender<Result<bool, String>>),
    State(oneshot::Sender<Value>),
    Report(oneshot::Sender<SessionReport>),
    /// Ends the thread. The tasks of its ports end afterward.
    Stop(oneshot::Sender<(SessionReport, Vec<JoinHandle<()>>)>),
}

impl From<SocketEvent> for Message {
    fn from(event: SocketEvent) -> Self {
        Message::Socket(event)
    }
}

/// Where a cluster listens and records.
pub struct Placement {
    /// The prefix of its notices.
    pub label: String,
    pub host: IpAddr,
    pub advertised: Arc<str>,
    /// The port of the first broker. With 0, every broker gets a free port.
    pub port: u16,
    pub record: Option<PathBuf>,
}

/// The handle of a running cluster.
#[derive(Clone)]
pub struct Cluster {
    pub bootstrap: String,
    mailbox: mpsc::Sender<Message>,
}

impl Cluster {
    /// Boots a cluster on a new thread.
    pub async fn start(setup: Setup, placement: Placement) -> Result<Cluster, String> {
        let ((mailbox, inbox), (ready, started)) = (mpsc::channel(), oneshot::channel());
        let (runtime, own) = (Handle::current(), mailbox.clone());
        let spawned = std::thread::Builder::new().name("cluster".into()).spawn(move || {
            let _context = runtime.enter();
            match Driver::boot(&setup, placement, own) {
                Ok(driver) if ready.is_closed() => drop(driver),
                Ok(driver) => {
                    let _ = ready.send(Ok(driver.bootstrap()));
                    driver.run(&inbox);
                }
                Err(why) => drop(ready.send(Err(why))),
            }
        });
        spawned.map_err(|error| format!("cannot start a thread: {error}"))?;
        let bootstrap = started.await.map_err(|_| "the cluster panicked while it booted")??;
        Ok(Cluster { bootstrap, mailbox })
    }

    /// Sends a message, and returns the response. Returns `None` if the cluster has stopped.
    pub async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (sender, response) = oneshot::channel();
        self.mailbox.send(message(sender)).ok()?;
        response.await.ok()
    }

    /// Stops the cluster, and returns its final report once its ports are free.
    pub async fn stop(&self) -> Option<SessionReport> {
        let (report, ports) = self.ask(Message::Stop).await?;
        for port in ports {
            port.abort();
            let _ = port.await;
        }
        Some(report)
    }
}

struct Waiter {
    condition: Condition,
    deadline: Instant,
    response: oneshot::Sender<Result<bool, String>>,
}

struct Driver {
    session: Session,
    placement: Placement,
    mailbox: mpsc::Sender<Message>,
    /// The same moment on the real clock and on the simulated one.
    origin: (std::time::Instant, Instant),
    /// The time to which the session has advanced.
    now: Instant,
    ports: BTreeMap<u32, (watch::Sender<bool>, JoinHandle<()>)>,
    connections: Arc<AtomicU32>,
    sockets: BTreeMap<u32, UnboundedSender<Bytes>>,
    commands: BTreeMap<u32, oneshot::Sender<Result<String, String>>>,
    next_command: u32,
    waiters: Vec<Waiter>,
    recorder: Option<Recorder>,
    next_checkpoint: Instant,
    notices: BTreeSet<String>,
}

impl Driver {
    fn boot(
        setup: &Setup,
        placement: Placement,
        mailbox: mpsc::Sender<Message>,
    ) -> Result<Driver, String> {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let (wall, began) = (Timestamp(millis(wall)), std::time::Instant::now());
        let session = Session::boot(setup, wall, false)?;
        let now = session.run.world.now();
        let mut driver = Driver {
            session,
            placement,
            mailbox,
            origin: (began, now),
            now,
            ports: BTreeMap::new(),
            connections: Arc::default(),
            sockets: BTreeMap::new(),
            commands: BTreeMap::new(),
            next_command: 0,
            waiters: Vec::new(),
            recorder: None,
            next_checkpoint: now,
            notices: BTreeSet::new(),
        };
        for broker in 1..=driver.session.run.scenario.cluster.brokers {
            driver.open_port(broker, driver.placement.port)?;
        }
        if let Some(path) = &driver.placement.record {
            let created = Recorder::create(path, setup, wall);
            let hint = "choose a file in a writable directory";
            let unwritable =
                |error| format!("{}: cannot be written: {error}; {hint}", path.display());
            driver.recorder = Some(created.map_err(unwritable)?);
        }
        Ok(driver)
    }

    /// Listens for a broker. `first` is the port of the first broker, or 0 for a free port.
    fn open_port(&mut self, broker: u32, first: u16) -> Result<(), String> {
        let port = if first == 0 { Ok(0) } else { u16::try_from(u32::from(first) + broker - 1) };
        let port = port.map_err(|_| {
            format!("port {first} leaves no room for b{broker}; choose a lower one")
        })?;
        let address = SocketAddr::new(self.placement.host, port);
        let failed = |error| socket::bind_error(address, &error, "--port (0 picks free ports)");
        let listener = socket::listen(address).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let endpoint =
            Endpoint { host: Arc::clone(&self.placement.advertised), port: address.port() };
        self.session.addresses.insert(NodeId(broker.cast_signed()), endpoint);
        let (sender, is_up) = watch::channel(true);
        let (mailbox, count) = (self.mailbox.clone(), Arc::clone(&self.connections));
        let task = tokio::spawn(Port { broker, address, is_up, mailbox, count }.serve(listener));
        self.ports.insert(broker, (sender, task));
        Ok(())
    }

    fn bootstrap(&self) -> String {
        let each = self.session.addresses.values().map(|Endpoint { host, port }| {
            match host.contains(':') {
                true => format!("[{host}]:{port}"),
                false => format!("{host}:{port}"),
            }
        });
        each.collect::<Vec<_>>().join(",")
    }

    fn wall_time(&self) -> Instant {
        self.origin.1 + self.origin.0.elapsed()
    }

    fn run(mut self, inbox: &mpsc::Receiver<Message>) {
        loop {
            let next = self
                .session
                .next_event()
                .filter(|_| !self.session.is_idle() || !self.waiters.is_empty());
            let next =
                next.into_iter().chain(self.waiters.iter().map(|waiter| waiter.deadline)).min();
            let sleep = next
                .map_or(IDLE_SLEEP, |at| at.since(self.wall_time()).clamp(MIN_SLEEP, IDLE_SLEEP));
            let message = inbox.recv_timeout(sleep);
            self.now = self.wall_time();
            self.advance();
            match message {
                Ok(Message::Stop(response)) => return self.stop(response),
                Ok(message) => self.handle(message),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            self.advance();
            if self.now >= self.next_checkpoint {
                self.next_checkpoint = self.now + CHECKPOINT_INTERVAL;
                self.record(|recorder, driver| {
                    recorder.checkpoint(driver.now, &driver.session, false)
                });
            }
        }
    }

    /// Advances the session to `self.now`, and passes on its outputs.
    fn advance(&mut self) {
        let (waiters, mut met) = (&mut self.waiters, Vec::new());
        let mut observe = |session: &Session| {
            met.extend(waiters.extract_if(.., |waiter| session.is_true(&waiter.condition)));
        };
        self.session.advance(self.now, &mut observe);
        observe(&self.session);
        self.update_ports();
        met.into_iter().for_each(|waiter| drop(waiter.response.send(Ok(true))));
        let is_over = |it: &mut Waiter| it.deadline <= self.now || it.response.is_closed();
        self.waiters
            .extract_if(.., is_over)
            .for_each(|waiter| drop(waiter.response.send(Ok(false))));
        for output in self.session.take_outputs() {
            match output {
                Output::Reply { conn, bytes } => {
                    drop(self.sockets.get(&conn).map(|it| it.send(bytes)))
                }
                Output::Close { conn } => drop(self.sockets.remove(&conn)),
                Output::Done { id, result } => {
                    drop(self.commands.remove(&id).map(|it| it.send(result)))
                }
                Output::Notice(text) => self.notice(text),
            }
        }
        if self.session.has_panicked() {
            self.commands.clear();
        }
    }

    /// Makes the port of each broker accept connections exactly while the broker does.
    fn update_ports(&mut self) {
        let mut added = Vec::new();
        for (broker, is_up) in self.session.listening() {
            match self.ports.get(&broker) {
                Some((port, _)) => {
                    port.send_if_modified(|old| std::mem::replace(old, is_up) != is_up);
                }
                None => added.extend(is_up.then_some(broker)),
            }
        }
        for broker in added {
            if let Err(why) =
                self.open_port(broker, self.placement.port).or_else(|_| self.open_port(broker, 0))
            {
                self.notice(why);
            }
        }
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Socket(SocketEvent::Open { conn, broker, replies }) => {
                self.sockets.insert(conn, replies);
                self.input(Input::Open { conn, broker });
            }
            Message::Socket(SocketEvent::Frame { conn, frame }) => {
                self.input(Input::Frame { conn, frame })
            }
            Message::Socket(SocketEvent::Close { conn, why }) => {
                why.into_iter().for_each(|why| self.notice(why));
                if self.sockets.remove(&conn).is_some() {
                    self.input(Input::Close { conn });
                }
            }
            Message::Command(text, response) => {
                self.next_command = self.next_command.wrapping_add(1);
                self.commands.insert(self.next_command, response);
                self.input(Input::Command { id: self.next_command, text });
            }
            Message::Wait(text, timeout, response) => match self.session.parse_condition(&text) {
                Ok(condition) => {
                    self.waiters.push(Waiter { condition, deadline: self.now + timeout, response })
                }
                Err(why) => drop(response.send(Err(why))),
            },
            Message::State(response) => drop(response.send(self.session.state())),
            Message::Report(response) => drop(response.send(self.report())),
            Message::Stop(_) => {}
        }
    }

    fn input(&mut self, input: Input) {
        self.record(|recorder, driver| recorder.input(driver.now, &input));
        self.session.input(self.now, input);
    }

    /// Writes to the recording. After an error, the cluster continues without one.
    fn record(&mut self, write: impl FnOnce(&mut Recorder, &Driver) -> std::io::Result<()>) {
        let Some(mut recorder) = self.recorder.take() else { return };
        match write(&mut recorder, self) {
            Ok(()) => self.recorder = Some(recorder),
            Err(error) => self.notice(format!("the recording ends here: {error}")),
        }
    }

    fn report(&mut self) -> SessionReport {
        let path = self.placement.record.as_ref().map(|it| shell_word(&it.display().to_string()));
        self.session.report(&path.map(|path| format!("sim replay {path}")).unwrap_or_default())
    }

    /// Prints a line unless it was printed before, because a misconfigured client retries forever.
    fn notice(&mut self, text: String) {
        if self.notices.len() < MAX_NOTICES && self.notices.insert(text.clone()) {
            // A closed stderr must not stop the cluster.
            let line = format!("sim: {}{text}\n", self.placement.label);
            let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
        }
    }

    fn stop(mut self, response: oneshot::Sender<(SessionReport, Vec<JoinHandle<()>>)>) {
        self.record(|recorder, driver| recorder.checkpoint(driver.now, &driver.session, true));
        let report = self.report();
        let _ = response.send((report, self.ports.into_values().map(|(_, task)| task).collect()));
    }
}
