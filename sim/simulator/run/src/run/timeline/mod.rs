//! The cluster timeline: a run described in Kafka terms, such as restarts, leader changes, writes,
//! acknowledgments, truncations and transaction decisions.
//!
//! - `faults`, `network`, `logs`, `notes`, `messages` and `clients` describe single events, with
//!   the types in `description`.
//! - `relevance` finds the entries that concern a violation, `join` merges related entries into one
//!   line, and `choose` keeps the most informative lines.

mod choose;
mod clients;
mod description;
mod faults;
mod join;
mod logs;
mod messages;
mod network;
mod notes;
mod relevance;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::Event;
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::Instant;
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::script::{Action, ActionClass};
use seedlog_world::{Lifecycle, ProcessId, World};

use super::flight::{End, Flights};
use super::line::{Line, Moment};
use crate::delivery::seconds;
use crate::fault::DELAY_PREFIX;
use crate::workload::ClientEvent;
pub use choose::{Part, Query};
pub(super) use clients::moved;
use description::{Description, Detail, Entity, Shape, Weight};
use logs::{Logs, Server};
use network::Network;
pub(super) use notes::{members, offset_committed};

/// A request that was in flight for this many milliseconds is shown as delayed.
const LATE_MS: i64 = 200;

/// Records a description of every event that is meaningful to a Kafka user.
#[derive(Clone, Debug)]
pub struct Timeline {
    cluster: Cluster,
    entries: Vec<Entry>,
    /// The number of entries when the cluster became ready.
    booted: usize,
    /// Every step of every process. `flights` refers to steps by index.
    steps: Vec<(ProcessId, Moment)>,
    flights: Flights,
    /// Requests that await a response, with their senders.
    open: BTreeMap<End, (Arc<Request>, ProcessId)>,
    /// The writes that brokers have received. A repeated write is a retry.
    produced: BTreeSet<String>,
    /// The coordinator partition of each group and transaction.
    shards: BTreeMap<Entity, String>,
    network: Network,
    logs: Logs,
    held: faults::Held,
    faults: Vec<Line>,
}

#[derive(Clone, Debug)]
struct Entry {
    line: Line,
    /// `None` if the entry is not a step of a process.
    process: Option<ProcessId>,
    entity: Entity,
    weight: Weight,
    shape: Shape,
    detail: Option<Detail>,
}

impl Entry {
    /// Creates an entry that is not a step of a process, and may affect anything.
    fn global(line: Line, weight: Weight) -> Entry {
        Entry {
            line,
            process: None,
            entity: Entity::Everything,
            weight,
            shape: Shape::Line,
            detail: None,
        }
    }
}

impl Timeline {
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Timeline {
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

    /// Returns all faults in order.
    #[must_use]
    pub fn faults(&self) -> &[Line] {
        &self.faults
    }

    /// Marks the end of startup. Timelines show only the state that startup produced.
    pub(super) fn booted(&mut self) {
        self.booted = self.entries.len();
    }

    pub(super) fn healed(&mut self, world: &World<Process>) {
        // The delays of an aimed run have ended by now.
        let (weight, text) = match self.held.keys().all(|name| name.starts_with(DELAY_PREFIX)) {
            true => (Weight::Minor, "faults end: the network recovers"),
            false => (
                Weight::Change,
                "faults end: the network recovers and delivers the messages it held back",
            ),
        };
        let described = Entity::Everything.describe(weight, text.into());
        self.push(Moment::of(world), None, (!self.faults.is_empty()).then_some(described));
    }

    fn push(
        &mut self,
        at: Moment,
        process: Option<ProcessId>,
        all: impl IntoIterator<Item = Description>,
    ) {
        for Description { text, entity, weight, shape, detail } in all {
            let name = process.map(|it| self.cluster.who(it).to_string()).unwrap_or_default();
            let line = Line { at, who: name, what: text, fault: None };
            self.entries.push(Entry { line, process, entity, weight, shape, detail });
        }
    }

    /// Records a fault, the end of a fault or an operator action. `text` is its script line.
    pub fn action(&mut self, world: &World<Process>, action: &Action, text: String) {
        let Some((name, text)) = faults::done(action, &text, &mut self.held) else { return };
        let fault = (action.doing() == ActionClass::Fault).then_some(self.faults.len());
        let line = Line { at: Moment::of(world), who: name, what: text, fault };
        self.faults.extend(fault.map(|_| line.clone()));
        let weight = if fault.is_some() { Weight::Anomaly } else { Weight::Routine };
        self.entries.push(Entry::global(line, weight));
    }

    /// Records a fault that is not an action of the scenario language.
    pub fn injected(&mut self, world: &World<Process>, text: &str) {
        let at = Moment::of(world);
        let fault = Some(self.faults.len());
        let line = Line { at, who: String::new(), what: text.into(), fault };
        self.faults.push(line.clone());
        self.entries.push(Entry::global(line, Weight::Anomaly));
    }

    pub fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        let at = Moment::of(world);
        let has_run = self.steps.iter().rev().any(|(of, _)| *of == process);
        self.steps.push((process, at));
        let text = match change {
            Lifecycle::Started if has_run => "restarts",
            Lifecycle::Halted => "stops",
            Lifecycle::Resumed => "resumes",
            // The first start is not informative, and faults have their own lines.
            Lifecycle::Started
            | Lifecycle::Crashed
            | Lifecycle::PowerLost
            | Lifecycle::Paused
            | Lifecycle::Wiped => return,
        };
        self.push(at, Some(process), [Entity::Everything.describe(Weight::Change, text.into())]);
        if change == Lifecycle::Started {
            let missed = self.logs.started(Server { world, cluster: &self.cluster, process });
            self.push(at, Some(process), missed);
        }
    }

    pub fn delivered(&mut self, world: &World<Process>, process: ProcessId, input: &Input) {
        let at = Moment::of(world);
        let step = self.steps.len();
        if let Some((sender, sent)) = self.steps.last().copied() {
            let lost = self.network.lost(world);
            self.push(sent, Some(sender), lost);
        }
        self.steps.push((process, at));
        let duplicated = self.network.duplicated(world, input);
        self.push(at, Some(process), duplicated);
        if let Input::Request { from, correlation, request } = input {
            let end = (process, *from, *correlation);
            let Some(sent) = self.flights.arrived(step, end, request) else { return };
            let (sender, sent) = self.steps[sent];
            self.open.insert(end, (Arc::clone(request), sender));
            let described = self.late_or_retried(request, world.name(sender), at.ms() - sent.ms());
            self.push(at, Some(process), described);
        } else if let Input::Response { conn, correlation, .. } = input {
            self.flights.returned(step, (process, *conn, *correlation));
        } else {
            let described =
                logs::disk_result(Server { world, cluster: &self.cluster, process }, input);
            self.push(at, Some(process), described);
        }
    }

    /// Describes a request that is delayed or retried.
    fn late_or_retried(
        &mut self,
        request: &Request,
        sender: &str,
        age_ms: i64,
    ) -> Vec<Description> {
        let writes = matches!(request, Request::Produce(_));
        if age_ms < LATE_MS && !writes {
            return Vec::new();
        }
        let purposes = messages::purposes(request, &self.cluster).into_iter();
        let described = purposes.filter_map(|purpose| {
            let is_retry = purpose.is_unique_write && !self.produced.insert(purpose.text.clone());
            if age_ms >= LATE_MS {
                let age = seconds(age_ms.unsigned_abs());
                let prefix = format!("receives a request that {sender} sent {age} ago,");
                return Some(purpose.describe(Weight::Anomaly, &prefix));
            }
            is_retry.then(|| purpose.describe(Weight::Routine, "receives a retry of the request"))
        });
        described.collect()
    }

    pub fn effects(&mut self, world: &World<Process>, process: ProcessId, effects: &[Effect]) {
        let step = self.steps.len().saturating_sub(1);
        self.network.sent(effects);
        for effect in effects {
            let server = Server { world, cluster: &self.cluster, process };
            let described = if let Effect::Send { conn, correlation, request } = effect {
                self.flights.sent(step, (process, *conn, *correlation), request);
                messages::sent(request, &self.cluster)
            } else if let Effect::Respond { to, correlation, response } = effect {
                let end = (process, *to, *correlation);
                self.flights.responded(step, end);
                let Some((request, sender)) = self.open.remove(&end) else { continue };
                messages::responded(&request, response, world.name(sender), &self.cluster)
            } else if let Effect::Note(event) = effect {
                let Some(described) = notes::noted(event, server) else { continue };
                self.shards.extend(shard(event).map(|shard| (described.entity.clone(), shard)));
                vec![described]
            } else {
                self.logs.effect(server, effect)
            };
            self.push(Moment::of(world), Some(process), described);
        }
    }

    pub(super) fn client_did(&mut self, event: &ClientEvent, time: Instant) {
        let at = Moment { time, ..self.steps.last().map_or(Moment::START, |(_, at)| *at) };
        let (name, described) = clients::describe_event(event);
        self.push(at, name.map(|name| self.cluster.process(name)), described);
    }
}

/// Returns the coordinator partition that stores the change in a transaction or group event.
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
