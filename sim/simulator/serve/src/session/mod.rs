//! One served cluster: a run of the simulator, and the connections of its external clients.
//!
//! - `connection` relays each `exchange`, and `rules` applies the rules to it.
//! - `command` executes commands. Those that take time are a `procedure`, and `plan` has the steps
//!   of each named fault.
//! - `report` and `state` only read.

mod clients;
mod command;
mod connection;
mod error;
pub(crate) mod exchange;
mod plan;
mod procedure;
mod report;
mod rules;
mod state;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{CorrelationId, Endpoint, NodeId};
use seedlog::machine::{self, Machine as _};
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant, Timestamp};
use seedlog_cluster::cluster::{Process, Timer};
use seedlog_cluster::scenario::script::Role;
use seedlog_run::execute::{caught, panicked};
use seedlog_run::run::{Arrival, Diagram, Report, Run};
use seedlog_world::{Lifecycle, ProcessId};

use crate::rule::{self, Control, Rule};
use crate::setup::Setup;
use crate::traffic::{Floors, Traffic, checkers};
pub use clients::ClientSoftware;
use clients::Clients;
use connection::Connection;
use procedure::Procedure;
pub use report::SessionReport;

/// The time between two comparisons of the traffic with the logs.
const RECONCILE_INTERVAL: Duration = Duration::from_millis(500);

/// Something that reaches a session from outside. The caller chooses the numbers of connections
/// and commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A client connected to the broker with this number, counted from 1. `client` replaces the
    /// client ID of its requests.
    Open {
        conn: u32,
        broker: u32,
        client: Option<Arc<str>>,
    },
    /// A client sent a frame, here without its length prefix.
    Frame {
        conn: u32,
        frame: Bytes,
    },
    Close {
        conn: u32,
    },
    Command {
        id: u32,
        text: String,
    },
}

/// Something that the caller of a session must pass on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// The response to the oldest unanswered frame. It is empty if that request has no response.
    Reply {
        conn: u32,
        bytes: Bytes,
    },
    Close {
        conn: u32,
    },
    /// A command has taken effect or has failed.
    Done {
        id: u32,
        result: Result<String, String>,
    },
    /// A line for the operator.
    Notice(String),
    /// What happened to a request, if the session is observed.
    Observed(Observed, Stage),
}

/// A request of an external client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The time of the stage, and the time at which the client sent the request.
    pub at: Instant,
    pub sent: Instant,
    pub id: (u32, CorrelationId),
    pub client: Arc<str>,
    pub request: Arc<Request>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    Sent,
    /// A broker responded. The client may never learn of it.
    Responded(Arc<Response>),
    /// The client received a response.
    Delivered(Arc<Response>),
    /// The rule with this name fired at the request or its response, which involves this broker.
    Fired(String, ProcessId),
}

/// A simulated cluster with external clients.
pub struct Session {
    pub run: Run,
    /// The addresses that responses name for the brokers. They do not affect the run.
    pub addresses: BTreeMap<NodeId, Endpoint>,
    /// The addresses for the clients that have their own ports.
    pub client_addresses: BTreeMap<Arc<str>, BTreeMap<NodeId, Endpoint>>,
    /// Whether the outputs include [`Output::Observed`].
    pub is_observed: bool,
    /// Why a broker first closed a connection that did not speak its protocol.
    pub protocol_error: Option<String>,
    /// Whether Fetch responses lack the records with [`crate::SUPERSEDED_KEY`].
    pub emulates_compaction: bool,
    clients: Clients,
    connections: BTreeMap<u32, Connection>,
    /// The connections that may be able to pass on a message, and when.
    wakeups: BTreeSet<(Instant, u32)>,
    rules: Vec<Rule>,
    /// The names of the holds that `hold` actions have created.
    holds: BTreeSet<String>,
    procedures: Vec<Procedure>,
    /// The number of requests that procedures have sent.
    calls: u64,
    traffic: Traffic,
    reconciled_at: Instant,
    /// The number of violations that were announced.
    reported_violations: usize,
    outputs: Vec<Output>,
    /// The report of the panic that ended the session.
    panic: Option<Box<Report>>,
}

impl Session {
    /// Boots a cluster as fast as possible. Its wall clocks then show `now`. With `timeline`, the
    /// run collects the data for a timeline and an HTML page.
    ///
    /// # Errors
    /// Returns a one-line message if the scenario is invalid or the cluster does not boot.
    pub fn boot(setup: &Setup, now: Timestamp, timeline: bool) -> Result<Session, String> {
        let scenario = Arc::new(setup.scenario()?);
        let mut run =
            Run::served(&scenario, setup.seed.unwrap_or(scenario.seed), clients::PROCESSES);
        run.world.set_after_start(with_real_codecs);
        if timeline {
            run.narrate();
            run.watch.diagram = Some(Diagram::new(run.cluster.clone()));
        }
        while !run.has_booted() && !run.is_over() && run.step_until(Instant::FAR) {}
        if !run.has_booted() {
            return Err(run.given_up().unwrap_or("the cluster did not boot").into());
        }
        run.set_wall_clock(now);
        Ok(Session {
            clients: Clients::new(&run.cluster),
            reconciled_at: run.world.now(),
            run,
            addresses: BTreeMap::new(),
            client_addresses: BTreeMap::new(),
            is_observed: false,
            protocol_error: None,
            emulates_compaction: false,
            connections: BTreeMap::new(),
            wakeups: BTreeSet::new(),
            rules: Vec::new(),
            holds: BTreeSet::new(),
            procedures: Vec::new(),
            calls: 0,
            traffic: Traffic::default(),
            reported_violations: 0,
            outputs: Vec::new(),
            panic: None,
        })
    }

    /// Delivers all events that are due by `until`, and calls `observe` after each.
    pub fn advance(&mut self, until: Instant, observe: &mut dyn FnMut(&Session)) {
        self.guarded(|session| {
            while session.run.step_until(until) {
                session.process_pending();
                observe(session);
            }
        });
    }

    /// Advances to `at`, and handles an input. `at` must not be before an earlier `until` or `at`.
    pub fn input(&mut self, at: Instant, input: Input) {
        self.advance(at, &mut |_| {});
        if self.panic.is_some() {
            return self.outputs.push(match input {
                Input::Command { id, .. } => Output::Done { id, result: Err(PANICKED.into()) },
                Input::Open { conn, .. } | Input::Frame { conn, .. } | Input::Close { conn } => {
                    Output::Close { conn }
                }
            });
        }
        self.guarded(|session| {
            session.run.skip_to(at);
            match input {
                Input::Open { conn, broker, client } => session.open(conn, broker, client),
                Input::Frame { conn, frame } => session.receive(conn, frame),
                Input::Close { conn } => session.client_closed(conn),
                Input::Command { id, text } => session.command(id, rule::parse(&text)),
            }
            session.process_pending();
        });
    }

    /// Does what [`Self::input`] does with the text of a control.
    pub(crate) fn control(&mut self, at: Instant, id: u32, control: &Control) {
        self.advance(at, &mut |_| {});
        self.guarded(|session| {
            session.run.skip_to(at);
            session.command(id, Ok(control.to_command()));
            session.process_pending();
        });
    }

    /// Returns what each client has said about itself, if the session is observed.
    pub fn software(&self) -> impl Iterator<Item = (&Arc<str>, &ClientSoftware)> {
        self.clients.known.iter().map(|(id, client)| (id, &client.software))
    }

    pub(crate) const fn has_outputs(&self) -> bool {
        !self.outputs.is_empty()
    }

    /// Removes and returns the outputs so far.
    pub fn take_outputs(&mut self) -> Vec<Output> {
        std::mem::take(&mut self.outputs)
    }

    /// Returns the time of the next event, unless the session has ended in a panic.
    #[must_use]
    pub fn next_event(&self) -> Option<Instant> {
        if self.panic.is_none() { self.run.world.next_at() } else { None }
    }

    /// Returns whether no client or command is waiting and no broker is starting, so that events
    /// need not be on time.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let mut brokers = self.run.cluster.all(Role::Broker);
        self.procedures.is_empty()
            && self.connections.values().all(Connection::is_idle)
            && brokers.all(|broker| self.run.world.node(broker).is_none_or(Process::listens))
    }

    #[must_use]
    pub fn has_panicked(&self) -> bool {
        self.panic.is_some()
    }

    /// Returns the number of each broker that can exist, and whether it accepts connections.
    pub fn listening(&self) -> impl Iterator<Item = (u32, bool)> {
        (1..).zip(self.run.cluster.all(Role::Broker)).map(|(number, broker)| {
            (
                number,
                self.panic.is_none() && self.run.world.node(broker).is_some_and(Process::listens),
            )
        })
    }

    /// Runs `work`. A panic ends the session, and becomes its report.
    fn guarded(&mut self, work: impl FnOnce(&mut Session)) {
        if self.panic.is_some() {
            return;
        }
        let Err(payload) = caught(|| work(self)) else { return };
        let report = panicked(&self.run, &*payload);
        let reason = report.findings.first().map_or("", |finding| &finding.detail);
        self.outputs.push(Output::Notice(format!("{PANICKED}: {reason}")));
        let closed = std::mem::take(&mut self.connections).into_keys();
        self.outputs.extend(closed.map(|conn| Output::Close { conn }));
        self.panic = Some(Box::new(report));
    }

    /// Handles everything that an event or an input has made possible.
    fn process_pending(&mut self) {
        let now = self.run.world.now();
        loop {
            for arrival in self.run.take_arrivals() {
                self.arrived(arrival);
            }
            let mut has_moved = self.poll_procedures();
            while let Some(&(at, conn)) = self.wakeups.first().filter(|(at, _)| *at <= now) {
                self.wakeups.remove(&(at, conn));
                self.pump(conn);
                has_moved = true;
            }
            if !has_moved {
                break;
            }
        }
        if now >= self.reconciled_at + RECONCILE_INTERVAL {
            self.reconciled_at = now;
            self.reconcile();
        }
    }

    fn arrived(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Input(input) => {
                if let machine::Input::Opened { conn }
                | machine::Input::Closed { conn }
                | machine::Input::Response { conn, .. } = input
                {
                    match connection::number_of(conn) {
                        Some(number) => self.relay(number, input),
                        None => self.call_progressed(conn, input),
                    }
                }
            }
            Arrival::Lifecycle(process, change) => self.client_changed(process, change),
            Arrival::Admin(call, outcome) => self.admin_returned(call, &outcome),
        }
    }

    /// Closes the connections of a client that has stopped, or continues those of a resumed one.
    fn client_changed(&mut self, process: ProcessId, change: Lifecycle) {
        let connections =
            self.connections.iter().filter(|(_, connection)| connection.process() == Some(process));
        for conn in connections.map(|(conn, _)| *conn).collect::<Vec<u32>>() {
            match change {
                Lifecycle::Crashed | Lifecycle::PowerLost | Lifecycle::Halted => self.discard(conn),
                Lifecycle::Resumed => self.wake(conn, self.run.world.now()),
                Lifecycle::Started | Lifecycle::Paused | Lifecycle::Wiped => {}
            }
        }
    }

    /// Schedules a connection to be pumped.
    fn wake(&mut self, conn: u32, at: Instant) {
        self.wakeups.insert((at, conn));
        self.wake_at(at);
    }

    /// Makes sure that there is an event at `at`.
    fn wake_at(&mut self, at: Instant) {
        if at > self.run.world.now() {
            Timer::Script.set(&mut self.run.world, at);
        }
    }

    /// Compares the traffic with the logs, and announces new violations.
    fn reconcile(&mut self) {
        let mut in_flight = Floors::default();
        self.connections
            .values()
            .flat_map(Connection::floors)
            .for_each(|floors| in_flight.merge(floors));
        self.traffic.reconcile(&self.run, &in_flight);
        let violations = checkers(&self.run).violations();
        for violation in violations.iter().skip(self.reported_violations) {
            let check = violation.check;
            let detail = self.run.view().name_topics(violation.detail.clone());
            self.outputs
                .push(Output::Notice(format!("invariant {} is violated: {detail}", check.id())));
        }
        self.reported_violations = violations.len();
    }
}

const PANICKED: &str = "the cluster has stopped after a panic, which is a bug in seedlog";

/// Gives a broker the codecs that real clients use.
fn with_real_codecs(process: Process) -> Process {
    if let Process::Broker(broker) = process {
        return Process::Broker(Box::new(broker.with_codecs(seedlog_recording::CODECS)));
    }
    process
}
