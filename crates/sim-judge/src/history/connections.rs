//! The connections that isolated commands have tried, and where each led.

use std::fmt::{self, Display, Formatter};

use seedlog_stores::Product;

use super::{History, Name};

/// Limits the list for an application that takes its addresses from the inputs.
const MAX_ATTEMPTS_PER_OUTCOME: usize = 32;

/// An address as the application knows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

/// A server of a trial.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum TrialServer {
    Kafka,
    Registry,
    /// A store by the name of its product, or a service of `--http` or `--tcp`.
    Dependency(Name),
    Process(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectionOutcome {
    Forwarded(TrialServer),
    /// It was refused, and has a purpose that is no output, such as `telemetry`.
    Exempt(&'static str),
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
#[derive(Clone, Debug, PartialEq, Eq)]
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
        let mut alike = all.iter().filter(|known| known.outcome == self.outcome);
        if alike.clone().count() < MAX_ATTEMPTS_PER_OUTCOME
            && !alike.any(|known| known.process == self.process && known.to == self.to)
        {
            all.push(self.clone());
        }
    }

    /// Returns the option that accepts its refusal.
    #[must_use]
    pub fn waiver(&self) -> String {
        format!("--host {}=ignore", self.to)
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
        write!(f, "{} ({}", self.to, self.kind.name())?;
        if let Some(RequestLine { method, path }) = &self.request {
            write!(f, " {method} {path}")?;
        }
        f.write_str(")")
    }
}

impl History {
    /// Returns whether the test itself may have kept the application from writing an output.
    pub fn has_refused_connection(&self) -> bool {
        self.connections.iter().any(ConnectionAttempt::is_obstacle)
    }
}
