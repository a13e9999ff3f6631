//! The connections that commands have tried apart from those to placeholders.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use super::{History, Name};
use crate::undecided::{ReasonId, UndecidedReason};

/// Limits the list for an application that takes its addresses from the inputs.
const MAX_ATTEMPTS_PER_OUTCOME: usize = 32;

/// An address as the application knows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[non_exhaustive]
pub struct HostPort {
    /// A name in lower case, or an IP address. All loopback addresses are `localhost`.
    pub host: String,
    /// It is 0 for the file name of a Unix socket, and for a name that was only looked up.
    pub port: u16,
}

impl HostPort {
    pub const LOCALHOST: &str = "localhost";

    #[must_use]
    pub fn new(host: &str, port: u16) -> HostPort {
        let name = host.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        let host = match name.parse().map(|address: std::net::IpAddr| address.to_canonical()) {
            Ok(address) if address.is_loopback() || address.is_unspecified() => {
                HostPort::LOCALHOST.into()
            }
            Ok(address) => address.to_string(),
            Err(_) => name.replace(|character: char| !character.is_ascii_graphic(), "?"),
        };
        HostPort { host, port }
    }

    /// Parses a text such as `db:5432`.
    #[must_use]
    pub fn parse(text: &str) -> Option<HostPort> {
        let (host, port) = text.rsplit_once(':')?;
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-:[]".contains(&byte);
        let is_host = !host.is_empty() && host.bytes().all(is_legal);
        is_host.then_some(HostPort::new(host, port.parse().ok()?))
    }

    #[must_use]
    pub fn is_local(&self) -> bool {
        self.host == HostPort::LOCALHOST
    }
}

impl From<std::net::SocketAddr> for HostPort {
    fn from(address: std::net::SocketAddr) -> HostPort {
        HostPort::new(&address.ip().to_string(), address.port())
    }
}

impl Display for HostPort {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let HostPort { host, port } = self;
        if *port == 0 {
            f.write_str(host)
        } else if host.contains(':') {
            write!(f, "[{host}]:{port}")
        } else {
            write!(f, "{host}:{port}")
        }
    }
}

/// A server of a trial.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[non_exhaustive]
pub enum TrialServer {
    Kafka,
    Registry,
    /// A store by the name of its product, or a service of `--http` or `--tcp`.
    Dependency(Name),
    Process(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub enum ConnectionOutcome {
    Forwarded(TrialServer),
    /// It was refused, and has a purpose that is no output, such as `telemetry`.
    Exempt(#[serde(deserialize_with = "static_text")] StaticText),
    /// It was refused, and `--host` says to ignore it.
    Waived,
    /// It was refused, and the outputs may depend on it.
    Refused,
}

impl Display for ConnectionOutcome {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forwarded(TrialServer::Kafka) => f.write_str("led to Kafka"),
            Self::Forwarded(TrialServer::Registry) => f.write_str("led to Schema Registry"),
            Self::Forwarded(TrialServer::Dependency(name)) => write!(f, "led to {name}"),
            Self::Forwarded(TrialServer::Process(name)) => write!(f, "led to process {name}"),
            Self::Exempt(purpose) => write!(f, "refused as {purpose}"),
            Self::Waived => f.write_str("refused, and ignored by --host"),
            Self::Refused => f.write_str("refused"),
        }
    }
}

/// The first line of an HTTP request, without its query.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[non_exhaustive]
pub struct RequestLine {
    pub method: String,
    pub path: String,
}

impl RequestLine {
    #[must_use]
    pub const fn new(method: String, path: String) -> RequestLine {
        RequestLine { method, path }
    }
}

/// Serde would try to borrow a field that is written as a reference.
type StaticText = &'static str;

/// Leaks the text, which is bounded because a trial has few connections.
fn static_text<'de, D: serde::Deserializer<'de>>(from: D) -> Result<StaticText, D::Error> {
    Ok(String::deserialize(from)?.leak())
}

/// The connections of one process to one address that had the same outcome.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Connection {
    /// `None` for `--reset`, `--check` and `--send-command`.
    pub process: Option<String>,
    pub to: HostPort,
    /// The protocol, such as `HTTP`.
    #[serde(deserialize_with = "static_text")]
    pub kind: StaticText,
    pub request: Option<RequestLine>,
    pub outcome: ConnectionOutcome,
    /// It is false only in older recordings.
    pub is_isolated: bool,
    /// The options that would give it a server of the test.
    pub next_step: String,
}

impl Connection {
    /// Returns whether it keeps the test from having a verdict.
    pub fn is_obstacle(&self) -> bool {
        self.outcome == ConnectionOutcome::Refused
    }

    /// Returns whether a list has room for it, and none with its process, address and outcome.
    pub fn is_new_in(&self, all: &[Connection]) -> bool {
        let mut alike = all.iter().filter(|known| known.outcome == self.outcome);
        alike.clone().count() < MAX_ATTEMPTS_PER_OUTCOME
            && !alike.any(|known| known.process == self.process && known.to == self.to)
    }

    pub fn add_to(&self, all: &mut Vec<Connection>) {
        if self.is_new_in(all) {
            all.push(self.clone());
        }
    }

    pub fn waiver(&self) -> String {
        if self.is_isolated {
            format!("--host {}=ignore", self.to)
        } else {
            format!("--ignore-call {}", self.to)
        }
    }

    pub const fn refusal_id(&self) -> ReasonId {
        if self.is_isolated { ReasonId::MissingServer } else { ReasonId::UndeclaredServer }
    }

    /// Says that it was refused.
    pub fn refusal(&self) -> String {
        let process =
            self.process.as_deref().unwrap_or("a command of the setup, a step or a check");
        if self.is_isolated {
            return format!("{process} tried {self}, which the test refused");
        }
        format!(
            "{process} tried to connect to the undeclared server {}, which the test refused",
            self.to
        )
    }

    /// Names the options that resolve its refusal.
    pub fn advice(&self) -> String {
        let case = if self.is_isolated {
            "if it gets no output"
        } else {
            "to let thousands of unjudged requests reach it"
        };
        format!("{}; {case}, pass {}", self.next_step, self.waiver())
    }
}

/// Prints a text such as `payments:8080 (HTTP POST /charges)`.
impl Display for Connection {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.to, self.kind)?;
        if let Some(RequestLine { method, path }) = &self.request {
            write!(f, " {method} {path}")?;
        }
        f.write_str(")")
    }
}

/// A change to a file that has failed only because the test protects the user's files.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct RefusedWrite {
    pub path: String,
    /// The value of `--writable` that would allow it.
    pub writable: String,
}

impl RefusedWrite {
    pub const PURPOSE: &str = "if it cannot write in {dir} or $TMPDIR, and may change your files";

    /// Names the option that resolves its refusal.
    pub fn advice(&self) -> String {
        format!("{}, pass --writable {}", RefusedWrite::PURPOSE, self.writable)
    }
}

impl Display for RefusedWrite {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "a command tried to change {}, where the test cannot discard changes", self.path)
    }
}

/// Says what was refused that may have been for an output, and which options resolve that.
pub fn describe_refusals<'a>(
    connections: &'a [Connection],
    writes: &'a BTreeSet<RefusedWrite>,
) -> impl Iterator<Item = UndecidedReason> + 'a {
    let connections = connections.iter().filter(|attempt| attempt.is_obstacle()).map(|attempt| {
        attempt.refusal_id().with(format!("{}; {}", attempt.refusal(), attempt.advice()))
    });
    let writes = writes.iter().map(|write| format!("{write}; {}", write.advice()));
    connections.chain(writes.map(|text| ReasonId::RefusedWrite.with(text)))
}

impl History {
    /// Returns whether the test itself may have kept the application from writing an output.
    pub fn has_refusal(&self) -> bool {
        self.connections.iter().any(Connection::is_obstacle) || !self.refused_writes.is_empty()
    }

    pub fn refusals(&self) -> impl Iterator<Item = UndecidedReason> {
        describe_refusals(&self.connections, &self.refused_writes)
    }
}
