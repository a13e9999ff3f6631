//! Sees each connection of a traced command before it happens, and the application's files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use seedlog_clock::{Clock, Observer};

use super::descendants::is_internal_file;
use super::policy::{Decision, Policy, is_same_server};
use super::refusal::{Bypass, Client, Exposure, Refusal, how_to_declare, kind_of};
use super::{Peer, lock};
use crate::history::{Connection, ConnectionOutcome, History, HostPort};

/// Limits the list for an application that writes a file for each input.
const MAX_FILES: usize = 20_000;
/// Set to 0, it keeps a test from tracing the commands that have the real clock.
const TRACE_VARIABLE: &str = "SEEDLOG_TRACE";

/// Returns a real clock that traces its commands, if the system and the user allow that.
pub fn real_clock() -> Clock {
    let may_trace = std::env::var_os(TRACE_VARIABLE).is_none_or(|value| value != "0");
    may_trace.then(Clock::traced).and_then(Result::ok).unwrap_or_default()
}

fn peer_of(peer: &seedlog_clock::Peer) -> Peer {
    if let seedlog_clock::Peer::Internet(address) = peer {
        Peer::Tcp(*address)
    } else {
        Peer::Unix(peer.to_string().into())
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    peer: Peer,
    client: Client,
}

impl Attempt {
    fn connection(&self, outcome: ConnectionOutcome) -> Connection {
        let mut to = HostPort::new("", 0);
        match &self.peer {
            Peer::Tcp(address) => {
                to.host = address.ip().to_string();
                to.port = address.port();
            }
            Peer::Unix(_) => to.host = self.peer.to_string(),
        }
        let kind = kind_of(&self.peer);
        Connection {
            process: Some(self.client.name().into()),
            to,
            kind: kind.name(),
            request: None,
            outcome,
            is_isolated: false,
            next_step: how_to_declare(kind),
        }
    }
}

/// What the commands of one trial have tried.
pub struct Gate {
    /// `None` in a private network, which decides by itself.
    policy: Option<Arc<Policy>>,
    attempts: Mutex<BTreeMap<Attempt, Decision>>,
    pub files: Mutex<BTreeSet<PathBuf>>,
}

impl Gate {
    pub fn new(policy: Option<Arc<Policy>>) -> Arc<Gate> {
        Arc::new(Gate { policy, attempts: Mutex::default(), files: Mutex::default() })
    }

    pub fn observer(self: &Arc<Gate>, client: Client) -> Arc<dyn Observer> {
        Arc::new(ClientObserver { gate: self.clone(), client })
    }

    /// Returns the connections that it has refused.
    pub fn refusals(&self) -> Vec<Refusal> {
        let attempts = lock(&self.attempts);
        let refused = attempts.iter().filter(|(_, decision)| !decision.allows());
        let refusals = refused.map(|(Attempt { peer, client }, decision)| Refusal {
            client: client.clone(),
            peer: peer.clone(),
            possible_stores: if let Decision::Undeclared { possible_stores } = decision {
                possible_stores.clone()
            } else {
                Vec::new()
            },
            is_optional: matches!(decision, Decision::Exempt(_)),
        });
        refusals.collect()
    }

    pub fn has_allowed_server(&self) -> bool {
        lock(&self.attempts).values().any(Decision::allows)
    }

    pub fn has_refused_application(&self) -> bool {
        let mut refusals = self.refusals().into_iter();
        refusals.any(|refusal| refusal.client.is_application() && !refusal.is_optional)
    }

    /// Returns the refused servers that have the application's outputs, because `--check` and
    /// another command both use them.
    pub fn checked_servers(&self) -> Vec<Peer> {
        let mut others = self.refusals();
        let of_check =
            Vec::from_iter(others.extract_if(.., |refusal| refusal.client == Client::Check));
        // Two scripts may take the address of the user's database from the same settings.
        others.retain(|other| other.client.is_application() || other.possible_stores.is_empty());
        let peers = of_check.into_iter().map(|refusal| refusal.peer);
        peers.filter(|peer| others.iter().any(|other| is_same_server(&other.peer, peer))).collect()
    }

    /// Fails if a command has tried to bypass a proxy.
    pub fn check(&self) -> Result<(), Bypass> {
        for (Attempt { peer, client }, decision) in &*lock(&self.attempts) {
            if let Decision::Bypass(server) = decision {
                return Err(Bypass {
                    server: server.clone(),
                    client: client.clone(),
                    peer: peer.clone(),
                    exposure: Exposure::Nothing,
                });
            }
        }
        Ok(())
    }

    /// Adds the application's attempts to a history.
    pub fn record(&self, history: &mut History) {
        for (attempt, decision) in &*lock(&self.attempts) {
            let outcome = match decision {
                _ if !attempt.client.is_application() => continue,
                Decision::Harmless | Decision::Bypass(_) => continue,
                Decision::Allowed { name, reason } => {
                    history.observed.direct_servers.insert(name.clone(), *reason);
                    continue;
                }
                Decision::Exempt(purpose) => ConnectionOutcome::Exempt(purpose),
                Decision::Undeclared { .. } => ConnectionOutcome::Refused,
            };
            attempt.connection(outcome).add_to(&mut history.observed.connections);
        }
    }
}

struct ClientObserver {
    gate: Arc<Gate>,
    client: Client,
}

impl Observer for ClientObserver {
    fn allows_connection(&self, peer: &seedlog_clock::Peer) -> bool {
        let Some(policy) = &self.gate.policy else { return true };
        let attempt = Attempt { peer: peer_of(peer), client: self.client.clone() };
        let known = lock(&self.gate.attempts).get(&attempt).cloned();
        let decision = known.unwrap_or_else(|| policy.decide(&attempt.peer, &self.client));
        // A server may start at that address later, so this decision is not kept.
        if matches!(decision, Decision::Harmless) {
            return true;
        }
        lock(&self.gate.attempts).entry(attempt).or_insert(decision).allows()
            && !policy.is_self_contained
    }

    fn writes_file(&self, path: &Path) {
        let mut files = lock(&self.gate.files);
        if self.client.is_application() && files.len() < MAX_FILES && !is_internal_file(path) {
            files.insert(path.into());
        }
    }
}
