//! Sees each connection and each written file of a traced application before it happens.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use seedlog_clock::{Clock, Observer};

use super::policy::{Decision, Policy};
use crate::history::{Connection, ConnectionOutcome, History, HostPort};
use crate::network::{ServerKind, kind_by_port};
use crate::process::{COMMAND_TIMEOUT, Parameters, Peer, Script, is_internal_file, lock};
use crate::trial::error::{Bypass, Client};

/// Limits the list for an application that writes a file for each input.
const MAX_FILES: usize = 20_000;

fn peer_of(peer: &seedlog_clock::Peer) -> Peer {
    if let seedlog_clock::Peer::Internet(address) = peer {
        Peer::Tcp(*address)
    } else {
        Peer::Unix(peer.to_string().into())
    }
}

/// The first connection to a server.
struct Attempt {
    process: String,
    decision: Decision,
}

impl Attempt {
    fn connection(&self, peer: &Peer, outcome: ConnectionOutcome) -> Connection {
        let mut to = HostPort::new("", 0);
        match peer {
            Peer::Tcp(address) => {
                to.host = address.ip().to_string();
                to.port = address.port();
            }
            Peer::Unix(_) => to.host = peer.to_string(),
        }
        let kind = peer
            .address()
            .and_then(|address| kind_by_port(address.port()))
            .unwrap_or(ServerKind::Unknown);
        let next_step = if let ServerKind::Store(product) = kind {
            format!(
                "for a private server, pass {}, and make it connect to {{{}}}",
                product.usage, product.option
            )
        } else if kind == ServerKind::Kafka {
            "make it connect to {bootstrap}, or pass --isolate".into()
        } else {
            "pass --http NAME for a stub or --tcp NAME=HOST:PORT for a proxy, and make it connect \
             to {NAME}"
                .into()
        };
        Connection {
            process: Some(self.process.clone()),
            to,
            kind: kind.name(),
            request: None,
            outcome,
            is_isolated: false,
            next_step,
        }
    }
}

/// What the instances of one trial have tried.
pub struct Gate {
    pub is_traced: bool,
    /// `None` in a private network, which decides by itself.
    policy: Option<Arc<Policy>>,
    attempts: Mutex<BTreeMap<Peer, Attempt>>,
    pub files: Mutex<BTreeSet<PathBuf>>,
}

impl Gate {
    pub fn new(clock: &Clock, policy: Option<Arc<Policy>>) -> Arc<Gate> {
        Arc::new(Gate {
            is_traced: clock.is_traced(),
            policy,
            attempts: Mutex::default(),
            files: Mutex::default(),
        })
    }

    pub fn observer(self: &Arc<Gate>, process: &str) -> Arc<dyn Observer> {
        Arc::new(ProcessObserver { gate: self.clone(), process: process.into() })
    }

    pub fn undeclared(&self) -> Vec<Peer> {
        let attempts = lock(&self.attempts);
        let refused =
            attempts.iter().filter(|(_, attempt)| matches!(attempt.decision, Decision::Undeclared));
        refused.map(|(peer, _)| peer.clone()).collect()
    }

    /// Adds the attempts to a history. Fails if one has tried to bypass a proxy.
    pub fn record(&self, history: &mut History) -> Result<(), Bypass> {
        for (peer, attempt) in &*lock(&self.attempts) {
            let outcome = match &attempt.decision {
                Decision::Harmless => continue,
                Decision::Allowed { name, reason } => {
                    history.direct_servers.insert(name.clone(), *reason);
                    continue;
                }
                Decision::Exempt(purpose) => ConnectionOutcome::Exempt(purpose),
                Decision::Undeclared => ConnectionOutcome::Refused,
                Decision::Bypass(server) => {
                    let client = Client::Refused { process: attempt.process.clone() };
                    return Err(Bypass { server: server.clone(), client, peer: peer.clone() });
                }
            };
            attempt.connection(peer, outcome).add_to(&mut history.connections);
        }
        Ok(())
    }
}

struct ProcessObserver {
    gate: Arc<Gate>,
    process: String,
}

impl Observer for ProcessObserver {
    fn allows_connection(&self, peer: &seedlog_clock::Peer) -> bool {
        let Some(policy) = &self.gate.policy else { return true };
        let peer = peer_of(peer);
        let known = lock(&self.gate.attempts).get(&peer).map(|attempt| attempt.decision.clone());
        let decision = known.unwrap_or_else(|| policy.decide(&peer));
        // A server may start at that address later.
        if matches!(decision, Decision::Harmless) {
            return true;
        }
        let is_allowed = matches!(decision, Decision::Allowed { .. });
        lock(&self.gate.attempts)
            .entry(peer)
            .or_insert(Attempt { process: self.process.clone(), decision });
        is_allowed
    }

    fn writes_file(&self, path: &Path) {
        let mut files = lock(&self.gate.files);
        if files.len() < MAX_FILES && !is_internal_file(path) {
            files.insert(path.into());
        }
    }
}

#[derive(Default)]
struct PeerList(Mutex<Vec<Peer>>);

impl Observer for PeerList {
    fn allows_connection(&self, peer: &seedlog_clock::Peer) -> bool {
        lock(&self.0).push(peer_of(peer));
        true
    }

    fn writes_file(&self, _: &Path) {}
}

/// Runs a command once, and returns the servers that it connects to.
pub fn servers_of(script: &Script<'_>) -> Option<Vec<Peer>> {
    let peers = Arc::new(PeerList::default());
    let parameters = Parameters {
        clock: Clock::traced().ok()?,
        observer: Some(peers.clone()),
        ..script.parameters.clone()
    };
    let script = Script { parameters, ..*script };
    let mut group = script.start().ok()?;
    let started = Instant::now();
    while group.output().is_none()
        && started.elapsed() < COMMAND_TIMEOUT
        && !(script.workspace.is_interrupted)()
    {
        std::thread::sleep(Duration::from_millis(5));
    }
    Some(lock(&peers.0).clone())
}
