//! The data for the HTML page of a run: every event with the message that caused it, every
//! replica's log, and the states of transactions, groups and accounts.

mod track;

use seedlog::machine::{Effect, Input};
use seedlog::message::Response;
use seedlog::op::Op;
use seedlog_cluster::cluster::{Cluster, Process, Setup};
use seedlog_cluster::scenario::script::ActionClass;
use seedlog_world::{Lifecycle, ProcessId, World};
use serde::ser::Error as _;
use serde::{Serialize, Serializer};

use super::app_timeline::verb;
use super::flight::Flights;
pub use track::{Fact, Replica, Tracks};

/// One event.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// The event number, as `sim trace` prints it.
    #[serde(skip)]
    pub number: u64,
    /// The row label. `12.1` is the first action after event 12.
    pub n: String,
    /// Nanoseconds of simulated time.
    #[serde(rename = "ms", serialize_with = "milliseconds")]
    pub ns: u64,
    /// The process. `None` for a fault or an operator action.
    pub p: Option<u32>,
    pub kind: Kind,
    pub what: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Whether the event led to the violation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub past: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Message,
    Timer,
    Disk,
    Process,
    Fault,
}

impl Row {
    /// Returns whether the row is a fault or a lifecycle change.
    #[must_use]
    pub fn is_news(&self) -> bool {
        matches!(self.kind, Kind::Process | Kind::Fault)
    }
}

/// Records a row for every event.
#[derive(Clone, Debug)]
pub struct Diagram {
    cluster: Cluster,
    pub rows: Vec<Row>,
    flights: Flights,
    pub tracks: Tracks,
}

impl Diagram {
    #[must_use]
    pub fn new(cluster: Cluster) -> Self {
        Diagram {
            cluster,
            rows: Vec::new(),
            flights: Flights::default(),
            tracks: Tracks::default(),
        }
    }

    /// Returns each message as its sending row, receiving row and API name.
    #[must_use]
    pub fn messages(&self) -> Vec<(usize, Option<usize>, &'static str)> {
        self.flights.arrows()
    }

    /// Adds a row for the current event, or for an action after it.
    fn row(&mut self, world: &World<Process>, p: Option<ProcessId>, kind: Kind, text: &str) {
        let number = world.events();
        let n = match self.rows.iter().rev().take_while(|row| row.number == number).count() {
            0 => number.to_string(),
            more => format!("{number}.{more}"),
        };
        let p = p.map(|process| process.0);
        let text = text.to_owned();
        let notes = Vec::new();
        let ns = world.now().as_nanos();
        self.rows.push(Row { number, n, ns, p, kind, what: text, notes, past: false });
    }

    fn at(&self) -> usize {
        self.rows.len().saturating_sub(1)
    }

    /// Adds a row for a fault or repair. Client operations appear in the rows of the clients.
    pub fn action(&mut self, world: &World<Process>, doing: ActionClass, text: &str) {
        match doing {
            ActionClass::Fault => self.row(world, None, Kind::Fault, text),
            ActionClass::Repair => self.row(world, None, Kind::Process, text),
            ActionClass::Operation => {}
        }
    }

    pub fn delivered(&mut self, world: &World<Process>, process: ProcessId, input: &Input) {
        let next = self.rows.len();
        let by = |sent: Option<usize>| {
            let of = sent.and_then(|row| self.rows[row].p).map(ProcessId);
            of.map_or_else(
                || "an unknown process".to_owned(),
                |of| self.cluster.who(of).to_string(),
            )
        };
        let (kind, text) = match input {
            Input::Wake => (Kind::Timer, "timer".to_owned()),
            Input::Opened { .. } => (Kind::Message, "a connection opens".into()),
            Input::Closed { .. } => (Kind::Message, "a connection closes".into()),
            Input::Identified { .. } => (Kind::Message, "a connection is authenticated".into()),
            Input::Request { from, correlation, request } => {
                let sender = self.flights.arrived(next, (process, *from, *correlation), request);
                (Kind::Message, format!("{} request from {}", request.api().name(), by(sender)))
            }
            Input::Response { conn, correlation, response } => {
                let sender = self.flights.returned(next, (process, *conn, *correlation));
                let text = format!("{} response from {}", response.api().name(), by(sender));
                (Kind::Message, format!("{text}{}", refused(response)))
            }
            Input::Flushed { upto: end, .. } => {
                (Kind::Disk, format!("flushed below {}", end.offset))
            }
            Input::Saved { .. } => (Kind::Disk, "a file is saved".into()),
            Input::Loaded { .. } => (Kind::Disk, "records are read from disk".into()),
            Input::Lost { .. } | Input::LostFile { .. } => {
                (Kind::Disk, "a write has failed".into())
            }
            Input::Call { op, .. } => (Kind::Timer, describe_call(op)),
        };
        self.row(world, Some(process), kind, &text);
    }

    pub fn effects(&mut self, world: &World<Process>, process: ProcessId, effects: &[Effect]) {
        let at = self.at();
        for effect in effects {
            if let Effect::Send { conn, correlation, request } = effect {
                self.flights.sent(at, (process, *conn, *correlation), request);
            } else if let Effect::Respond { to, correlation, .. } = effect {
                self.flights.responded(at, (process, *to, *correlation));
            }
        }
        if let (Setup::External, [effect], Some(row)) =
            (world.config(process), effects, self.rows.last_mut())
        {
            row.kind = Kind::Message;
            row.what = relayed(effect);
        }
        self.tracks.effects(at, world, process, effects, &self.cluster);
    }

    pub fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        // A fault already has a row.
        if matches!(change, Lifecycle::Started | Lifecycle::Halted) {
            self.row(world, Some(process), Kind::Process, verb(change));
        }
        self.tracks.lifecycle(self.at(), world, process, change);
    }
}

/// Serializes nanoseconds as milliseconds with three decimal places.
fn milliseconds<S: Serializer>(ns: &u64, to: S) -> Result<S::Ok, S::Error> {
    let text = format!("{}.{:03}", ns / 1_000_000, ns / 1_000 % 1_000);
    text.parse::<serde_json::Number>().map_err(S::Error::custom)?.serialize(to)
}

fn refused(response: &Response) -> String {
    super::response_error::refused(response).map(|error| format!(": {error}")).unwrap_or_default()
}

/// Describes what a client outside the simulation did.
fn relayed(effect: &Effect) -> String {
    if let Effect::Send { request, .. } = effect {
        format!("sends a {} request", request.api().name())
    } else if let Effect::Connect { to, .. } = effect {
        format!("connects to {}", to.host)
    } else {
        "closes a connection".into()
    }
}

/// Describes a call from an application to its client.
fn describe_call(op: &Op) -> String {
    let text = format!("{op:?}");
    let word = text.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default();
    format!("its application calls {}", word.to_lowercase())
}
