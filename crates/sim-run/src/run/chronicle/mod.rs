//! A run in Kafka's words: who came and went, who led, what was written, acknowledged, cut and
//! decided.
//!
//! - `faults`, `network`, `logs`, `notes`, `messages` and `clients` put single events into words
//!   (`told`);
//! - `subject` finds those that concern a broken promise, `join` makes one line of those that
//!   belong together, and `choose` keeps the lines that say most.

mod choose;
mod clients;
mod faults;
mod join;
mod logs;
mod messages;
mod network;
mod notes;
mod subject;
mod told;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::Event;
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::Instant;
use seedlog_sim_cluster::cluster::{Cluster, Process};
use seedlog_sim_cluster::scenario::script::{Action, Doing};
use seedlog_sim_world::{Lifecycle, ProcessId, World};

use super::flight::{End, Flights};
use super::line::{Line, Moment};
use crate::delivery::seconds;
use crate::workload::ClientEvent;
pub use choose::{Part, Question};
pub(super) use clients::moved;
use logs::{Logs, Server};
use network::Network;
pub(super) use notes::members;
use told::{About, Told, Weight};

/// A request that was under way for so many milliseconds may have been overtaken by events.
const LATE_MS: i64 = 200;

/// Keeps words for every event that has a name among the users of Kafka.
#[derive(Clone, Debug)]
pub struct Chronicle {
    cluster: Cluster,
    entries: Vec<Entry>,
    /// How many entries there were when the cluster began to serve.
    booted: usize,
    /// Every step of a process: `flights` names them by their places.
    steps: Vec<(ProcessId, Moment)>,
    flights: Flights,
    /// Requests without an answer yet, and whose they are.
    open: BTreeMap<End, (Arc<Request>, ProcessId)>,
    /// What brokers were asked to write: a second time is a retry.
    produced: BTreeSet<String>,
    /// The partitions in which coordinators keep groups and transactions.
    shards: BTreeMap<About, String>,
    network: Network,
    logs: Logs,
    held: faults::Held,
    faults: Vec<Line>,
}

#[derive(Clone, Debug)]
struct Entry {
    line: Line,
    /// None: no step of a process.
    process: Option<ProcessId>,
    about: About,
    weight: Weight,
    shape: told::Shape,
}

impl Chronicle {
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Chronicle {
            cluster,
            entries: Vec::new(),
            booted: 0,
            steps: Vec::new(),
            flights: Flights::default(),
            open: BTreeMap::new(),
            produced: BTreeSet::new(),
            shards: BTreeMap::new(),
            network: Network::default(),
            logs: Logs::default(),
            held: faults::Held::new(),
            faults: Vec::new(),
        }
    }

    /// All faults, in order.
    #[must_use]
    pub fn faults(&self) -> &[Line] {
        &self.faults
    }

    /// The cluster serves: of its start, what has come of it is enough.
    pub(super) fn booted(&mut self) {
        self.booted = self.entries.len();
    }

    pub(super) fn healed(&mut self, world: &World<Process>) {
        let what = "faults end: the network delivers again, also what it has held back";
        let weight = if self.held.is_empty() { Weight::Aside } else { Weight::Change };
        let told = About::Everything.says(weight, what.into());
        self.tell(Moment::of(world), None, (!self.faults.is_empty()).then_some(told));
    }

    fn tell(
        &mut self,
        at: Moment,
        process: Option<ProcessId>,
        all: impl IntoIterator<Item = Told>,
    ) {
        for Told { what, about, weight, shape } in all {
            let who = process.map(|it| self.cluster.who(it).to_string()).unwrap_or_default();
            let line = Line { at, who, what, fault: None };
            self.entries.push(Entry { line, process, about, weight, shape });
        }
    }

    /// A fault, its end, or what an operator does. `what` is its line in a script.
    pub fn action(&mut self, world: &World<Process>, action: &Action, what: String) {
        let Some((who, what)) = faults::done(action, &what, &mut self.held) else { return };
        let fault = (action.doing() == Doing::Fault).then_some(self.faults.len());
        let line = Line { at: Moment::of(world), who, what, fault };
        self.faults.extend(fault.map(|_| line.clone()));
        let weight = if fault.is_some() { Weight::Trouble } else { Weight::Usual };
        let (about, shape) = (About::Everything, told::Shape::Line);
        self.entries.push(Entry { line, process: None, about, weight, shape });
    }

    pub fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        let at = Moment::of(world);
        let has_run = self.steps.iter().rev().any(|(of, _)| *of == process);
        self.steps.push((process, at));
        let what = match change {
            Lifecycle::Started if has_run => "starts again",
            Lifecycle::Halted => "stops",
            Lifecycle::Resumed => "goes on",
            // All start at the beginning, and faults have lines of their own.
            Lifecycle::Started
            | Lifecycle::Crashed
            | Lifecycle::PowerLost
            | Lifecycle::Paused
            | Lifecycle::Wiped => return,
        };
        self.tell(at, Some(process), [About::Everything.says(Weight::Change, what.into())]);
        if change == Lifecycle::Started {
            let missed = self.logs.started(Server { world, cluster: &self.cluster, process });
            self.tell(at, Some(process), missed);
        }
    }

    pub fn delivered(&mut self, world: &World<Process>, process: ProcessId, input: &Input) {
        let (at, step) = (Moment::of(world), self.steps.len());
        if let Some((sender, sent)) = self.steps.last().copied() {
            let lost = self.network.lost(world);
            self.tell(sent, Some(sender), lost);
        }
        self.steps.push((process, at));
        let doubled = self.network.doubled(world, input);
        self.tell(at, Some(process), doubled);
        if let Input::Request { from, correlation, request } = input {
            let end = (process, *from, *correlation);
            let Some(sent) = self.flights.arrived(step, end, request) else { return };
            let (sender, sent) = self.steps[sent];
            self.open.insert(end, (Arc::clone(request), sender));
            let told = self.untimely(request, world.name(sender), at.ms() - sent.ms());
            self.tell(at, Some(process), told);
        } else if let Input::Response { conn, correlation, .. } = input {
            self.flights.returned(step, (process, *conn, *correlation));
        } else {
            let told = logs::answered(Server { world, cluster: &self.cluster, process }, input);
            self.tell(at, Some(process), told);
        }
    }

    /// A request that comes late, or once more.
    fn untimely(&mut self, request: &Request, sender: &str, age_ms: i64) -> Vec<Told> {
        let writes = matches!(request, Request::Produce(_));
        if age_ms < LATE_MS && !writes {
            return Vec::new();
        }
        let wishes = messages::wishes(request, &self.cluster).into_iter();
        let told = wishes.filter_map(|(about, wish)| {
            let is_retry =
                writes && !self.produced.insert(wish.clone()) && wish.contains(['#', '(']);
            if age_ms >= LATE_MS {
                let age = seconds(age_ms.unsigned_abs());
                let what = format!("gets a request that {sender} sent {age} ago, {wish}");
                return Some(about.says(Weight::Trouble, what));
            }
            is_retry.then(|| about.says(Weight::Usual, format!("is asked once more {wish}")))
        });
        told.collect()
    }

    pub fn effects(&mut self, world: &World<Process>, process: ProcessId, effects: &[Effect]) {
        let step = self.steps.len().saturating_sub(1);
        self.network.sent(effects);
        for effect in effects {
            let server = Server { world, cluster: &self.cluster, process };
            let told = if let Effect::Send { conn, correlation, request } = effect {
                self.flights.sent(step, (process, *conn, *correlation), request);
                messages::sent(request, &self.cluster)
            } else if let Effect::Respond { to, correlation, response } = effect {
                let end = (process, *to, *correlation);
                self.flights.answered(step, end);
                let Some((request, sender)) = self.open.remove(&end) else { continue };
                messages::answered(&request, response, world.name(sender), &self.cluster)
            } else if let Effect::Note(event) = effect {
                let Some(told) = notes::noted(event, server) else { continue };
                self.shards.extend(shard(event).map(|shard| (told.about.clone(), shard)));
                vec![told]
            } else {
                self.logs.effect(server, effect)
            };
            self.tell(Moment::of(world), Some(process), told);
        }
    }

    pub(super) fn client_did(&mut self, event: &ClientEvent, time: Instant) {
        let at = Moment { time, ..self.steps.last().map_or(Moment::START, |(_, at)| *at) };
        let (who, told) = clients::did(event);
        self.tell(at, who.map(|who| self.cluster.process(who)), told);
    }
}

/// The partition in which a coordinator has written what it notes.
fn shard(event: &Event) -> Option<String> {
    let (kind, number) = if let Event::Transaction(note) = event {
        (CoordinatorKind::Transaction, note.shard)
    } else if let Event::Group(note) = event {
        (CoordinatorKind::Group, note.shard)
    } else {
        return None;
    };
    Some(format!("{}-{number}", kind.topic()))
}
