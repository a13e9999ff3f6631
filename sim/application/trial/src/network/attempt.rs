//! The connections that isolated commands have tried, and where each led.

use std::fmt::{self, Display, Formatter};

use seedlog_stores::{Product, product_named};

use crate::history::{Connection, ConnectionOutcome, HostPort, RequestLine};

/// What a client expects, as its first bytes or the port show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServerKind {
    Kafka,
    Registry,
    Store(&'static Product),
    Http,
    Tls,
    /// A protocol that the test cannot serve, such as AMQP.
    Other(&'static str),
    Unknown,
}

impl ServerKind {
    pub const OTLP: ServerKind = ServerKind::Other("OTLP");
    pub const UDP: ServerKind = ServerKind::Other("UDP");
    pub const UNIX_SOCKET: ServerKind = ServerKind::Other("Unix socket");
    pub const SRV_LOOKUP: ServerKind = ServerKind::Other("DNS SRV lookup");

    fn named(name: &'static str) -> ServerKind {
        let plain = [Self::Kafka, Self::Registry, Self::Http, Self::Tls, Self::Unknown];
        let known = plain.into_iter().find(|kind| kind.name() == name);
        known.or(product_named(name).map(Self::Store)).unwrap_or(Self::Other(name))
    }

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ServerKind::Kafka => "Kafka",
            ServerKind::Registry => "Schema Registry",
            ServerKind::Store(product) => product.name,
            ServerKind::Http => "HTTP",
            ServerKind::Tls => "TLS",
            ServerKind::Other(name) => name,
            ServerKind::Unknown => "unknown protocol",
        }
    }
}

/// The connections of one process to one address that had the same outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionAttempt {
    /// `None` for `--reset`, `--check` and `--send-command`.
    pub process: Option<String>,
    pub to: HostPort,
    pub kind: ServerKind,
    pub request: Option<RequestLine>,
    pub outcome: ConnectionOutcome,
}

impl ConnectionAttempt {
    /// Returns an attempt without a process or a request.
    #[must_use]
    pub const fn new(to: HostPort, kind: ServerKind, outcome: ConnectionOutcome) -> Self {
        ConnectionAttempt { process: None, to, kind, request: None, outcome }
    }

    /// Returns whether it keeps the test from having a verdict.
    #[must_use]
    pub fn is_obstacle(&self) -> bool {
        self.outcome == ConnectionOutcome::Refused
    }

    /// Adds it to a list, unless that has one with the same process, address and outcome.
    #[doc(hidden)]
    pub fn add_to(&self, all: &mut Vec<ConnectionAttempt>) {
        let known = Vec::from_iter(all.iter().map(ConnectionAttempt::recorded));
        if self.recorded().is_new_in(&known) {
            all.push(self.clone());
        }
    }

    /// Returns the option that accepts its refusal.
    #[must_use]
    pub fn waiver(&self) -> String {
        self.recorded().waiver()
    }

    /// Returns a name for a stub or a proxy of its server.
    #[must_use]
    pub fn service_name(&self) -> String {
        let mut labels = self.to.host.split('.').filter(|label| !["api", "www"].contains(label));
        let is_name = |label: &&str| label.starts_with(char::is_alphabetic) && !label.contains(':');
        match labels.next().filter(is_name) {
            Some(label) if !self.to.is_local() => label.into(),
            Some(_) | None => format!("api-{}", self.to.port),
        }
    }

    /// Says which options would give it a server.
    #[must_use]
    pub fn next_step(&self) -> String {
        let name = self.service_name();
        let to = &self.to;
        match self.kind {
            kind if kind == ServerKind::UDP || to.port == 0 => {
                "configure a host and a TCP port instead".into()
            }
            ServerKind::Kafka => format!("pass --host {to}=kafka"),
            ServerKind::Registry => format!("pass --host {to}=registry"),
            ServerKind::Store(product) => format!("pass --{}", product.option),
            ServerKind::Http | ServerKind::Tls => {
                format!("for an HTTP stub, pass --http {name} --host {to}={name}")
            }
            ServerKind::Other(_) | ServerKind::Unknown => format!(
                "start such a server, and pass --tcp {name}=localhost:PORT --host {to}={name}"
            ),
        }
    }
}

/// Prints a text such as `payments:8080 (HTTP POST /charges)`.
impl Display for ConnectionAttempt {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.recorded().fmt(f)
    }
}

impl ConnectionAttempt {
    /// Returns it as a history has it.
    pub fn recorded(&self) -> Connection {
        Connection {
            process: self.process.clone(),
            to: self.to.clone(),
            kind: self.kind.name(),
            request: self.request.clone(),
            outcome: self.outcome.clone(),
            is_isolated: true,
            next_step: self.next_step(),
        }
    }

    pub fn of(connection: &Connection) -> ConnectionAttempt {
        let Connection { process, to, kind, request, outcome, .. } = connection.clone();
        ConnectionAttempt { process, to, kind: ServerKind::named(kind), request, outcome }
    }
}
