//! Chooses the server of a trial for a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use seedlog_stores::{Product, S3};

use super::conventions::{
    TELEMETRY_UDP_PORTS, exemption, is_named, is_object_store, is_optional_socket, is_registry,
    kind_by_port, likely_kind,
};
use super::{ConnectionAttempt, FirstPacket, ServerKind};
use crate::history::{ConnectionOutcome, HostPort, TrialServer};
use crate::spec::{Backend, Host, HostTarget, Service, Test};

const DOCKER_HOST: &str = "host.docker.internal";

/// The ports on which each process of a trial has listened.
pub type Listeners = BTreeMap<String, BTreeSet<u16>>;

/// What a client has done so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opening {
    Connecting,
    Sent(FirstPacket),
    /// It waits for the server to speak first.
    Silent,
    /// It has closed the connection at once, without a byte.
    Closed,
}

pub struct Routes {
    hosts: Vec<Host>,
    products: Vec<&'static Product>,
    services: Vec<Service>,
}

impl Routes {
    pub fn new(test: &Test) -> Routes {
        Routes {
            hosts: test.hosts.clone(),
            products: test.products().collect(),
            services: test.services.clone(),
        }
    }

    /// Returns `None` if the route depends on the first bytes of a client that is connecting.
    pub fn decide(
        &self,
        to: &HostPort,
        opening: &Opening,
        listeners: &Listeners,
    ) -> Option<ConnectionAttempt> {
        let FirstPacket { kind, request } = recognize(to, opening);
        let found = self.given(to).or_else(|| {
            let server = self.server(to, kind, listeners).map(ConnectionOutcome::Forwarded);
            let may_be_exempt = !matches!(kind, ServerKind::Store(_));
            let purpose = exemption(to, request.as_ref()).filter(|_| may_be_exempt);
            let purpose = purpose.or((kind == ServerKind::OTLP).then_some("telemetry"));
            server.or(purpose.map(ConnectionOutcome::Exempt))
        });
        let is_open = *opening == Opening::Connecting && kind == ServerKind::Unknown;
        let outcome = match found {
            // Its first bytes show whether it uses TLS.
            Some(ConnectionOutcome::Forwarded(server)) if is_open && self.is_http(&server) => {
                return None;
            }
            Some(outcome) => outcome,
            None if is_open => return None,
            None if *opening == Opening::Closed => ConnectionOutcome::Exempt("a port check"),
            None => ConnectionOutcome::Refused,
        };
        let mut attempt = ConnectionAttempt::new(to.clone(), kind, outcome);
        attempt.request = request;
        Some(attempt)
    }

    pub fn refuse_datagram(&self, to: HostPort) -> ConnectionAttempt {
        let purpose = TELEMETRY_UDP_PORTS.contains(&to.port).then_some("telemetry");
        let purpose = purpose.or_else(|| exemption(&to, None));
        self.refuse(to, ServerKind::UDP, purpose)
    }

    /// Describes an attempt to reach a Unix socket outside the trial, if it is worth listing.
    pub fn refuse_socket(&self, path: &Path, exists: bool) -> Option<ConnectionAttempt> {
        // Node.js pads an abstract name.
        let to = HostPort::new(path.file_name()?.to_string_lossy().trim_end_matches('@'), 0);
        (!is_optional_socket(path, exists)).then(|| self.refuse(to, ServerKind::UNIX_SOCKET, None))
    }

    /// Describes a query for SRV records, unless its client is known to do without them.
    pub fn refuse_lookup(&self, name: &str) -> Option<ConnectionAttempt> {
        let is_optional = ["_grpclb.", "_kerberos"].iter().any(|start| name.starts_with(start));
        (!is_optional).then(|| self.refuse(HostPort::new(name, 0), ServerKind::SRV_LOOKUP, None))
    }

    fn refuse(
        &self,
        to: HostPort,
        kind: ServerKind,
        purpose: Option<&'static str>,
    ) -> ConnectionAttempt {
        let waived = self.given(&to).filter(|outcome| *outcome == ConnectionOutcome::Waived);
        let excused = waived.or(purpose.map(ConnectionOutcome::Exempt));
        let outcome = excused.unwrap_or(ConnectionOutcome::Refused);
        ConnectionAttempt::new(to, kind, outcome)
    }

    pub fn is_http(&self, server: &TrialServer) -> bool {
        match server {
            TrialServer::Registry => true,
            TrialServer::Dependency(name) => {
                self.services.iter().any(|service| service.name == *name && is_http(service))
                    || (self.products.contains(&&S3) && **name == *S3.name)
            }
            TrialServer::Kafka | TrialServer::Process(_) | _ => false,
        }
    }

    /// Returns the process that an address belongs to. A port alone is not enough for another
    /// host, because unrelated services use the same ports.
    pub fn process_at(to: &HostPort, listeners: &Listeners) -> Option<TrialServer> {
        let is_local = to.is_local() || to.host == DOCKER_HOST;
        let (process, _) = listeners.iter().find(|(process, ports)| {
            ports.contains(&to.port) && (is_local || is_named(to, process))
        })?;
        Some(TrialServer::Process(process.clone()))
    }

    /// Applies `--host`.
    fn given(&self, to: &HostPort) -> Option<ConnectionOutcome> {
        let matches = |host: &&Host| HostPort::new(&host.name, host.port.unwrap_or(to.port)) == *to;
        Some(ConnectionOutcome::Forwarded(match &self.hosts.iter().find(matches)?.target {
            HostTarget::Kafka => TrialServer::Kafka,
            HostTarget::Registry => TrialServer::Registry,
            HostTarget::Store(product) => TrialServer::Dependency(product.name.into()),
            HostTarget::Service(name) => TrialServer::Dependency(name.clone()),
            HostTarget::Process(name) => TrialServer::Process(name.to_string()),
            HostTarget::Ignore => return Some(ConnectionOutcome::Waived),
        }))
    }

    fn server(
        &self,
        to: &HostPort,
        kind: ServerKind,
        listeners: &Listeners,
    ) -> Option<TrialServer> {
        if let Some(service) = self.services.iter().find(|service| serves(service, to, kind)) {
            return Some(TrialServer::Dependency(service.name.clone()));
        }
        let by_kind = match kind {
            ServerKind::Kafka => Some(TrialServer::Kafka),
            ServerKind::Registry => Some(TrialServer::Registry),
            ServerKind::Store(product) => {
                let is_in_test = self.products.contains(&product);
                is_in_test.then(|| TrialServer::Dependency(product.name.into()))
            }
            _ if self.products.contains(&&S3) && is_object_store(to) => {
                Some(TrialServer::Dependency(S3.name.into()))
            }
            ServerKind::Http | ServerKind::Tls | ServerKind::Other(_) | ServerKind::Unknown => None,
        };
        by_kind.or_else(|| Routes::process_at(to, listeners))
    }
}

const fn is_http(service: &Service) -> bool {
    !matches!(service.backend, Backend::Tcp(_))
}

/// Returns whether an address is that of the user's server for a service, or has its name.
fn serves(service: &Service, to: &HostPort, kind: ServerKind) -> bool {
    let may_be_http = matches!(kind, ServerKind::Http | ServerKind::Tls | ServerKind::Unknown);
    let addresses = match &service.backend {
        Backend::Stub => &[][..],
        Backend::Mock { addresses, base_path, .. } if base_path.is_empty() => addresses,
        // Its proxy would add the path a second time.
        Backend::Mock { .. } => &[],
        Backend::Tcp(addresses) => addresses,
    };
    addresses.iter().any(|address| HostPort::from(*address) == *to)
        || (is_named(to, &service.name) && (may_be_http || !is_http(service)))
}

/// Combines what a client has sent with the conventions for its address.
fn recognize(to: &HostPort, opening: &Opening) -> FirstPacket {
    let packet = match opening {
        Opening::Sent(packet) => packet.clone(),
        Opening::Connecting | Opening::Silent | Opening::Closed => FirstPacket::UNKNOWN,
    };
    let kind = if *opening == Opening::Connecting {
        kind_by_port(to.port)
    } else if packet.kind == ServerKind::Http {
        is_registry(to, packet.request.as_ref()).then_some(ServerKind::Registry)
    } else if packet.kind == ServerKind::Tls || !matches!(opening, Opening::Sent(_)) {
        likely_kind(to)
    } else {
        None
    };
    FirstPacket { kind: kind.unwrap_or(packet.kind), ..packet }
}
