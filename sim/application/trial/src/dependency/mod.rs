//! The systems besides Kafka that the application uses.
//!
//! Each instance has a proxy for each of them. `request` describes what passes through, `session`
//! records it, and `rules` holds or fails it.
//! `traffic` has what the sessions share, and `bulk` divides an HTTP request into items. `stores`
//! prepares the databases of a test, and `tables` runs and reads those of a trial. `commits` wait
//! for the queries of invariants.

mod bulk;
mod commits;
mod fields;
mod paths;
mod request;
mod rules;
mod safety;
mod same_user;
mod session;
mod stores;
mod tables;
mod tcp;
#[cfg(test)]
mod tests;
mod traffic;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use seedlog_clock::Clock;
use seedlog_postgres::Scope;
use seedlog_proxy::{Address, Framing, Proxy, ServerClock, Upstream};
use seedlog_stores::Placeholders;

pub use self::commits::{ApiCall, CommitGate, Waiting};
pub use self::fields::of_response as response_fields;
use self::request::Classifier;
pub use self::rules::{ProxyAction, rule_for_other_handler};
pub use self::safety::{Unsafe, check_original};
use self::same_user::SameUser;
use self::session::Endpoint;
pub use self::stores::{PreparedStore, postgres_server, prepare_stores};
pub use self::tables::TrialStores;
use self::traffic::Traffic;
pub use self::traffic::{HeldCall, Usage};
use crate::call::Protocol;
use crate::cluster::Firing;
use crate::event::EventKind;
use crate::fault::Fault;
use crate::history::{History, Name, Observation};
use crate::inputs::Inputs;
use crate::instance::Instance;
use crate::spec::{Backend, Inspection, Service, Test};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the application cannot be connected to a dependency.
#[derive(Debug, thiserror::Error)]
pub enum DependencyError {
    #[error("{name}: cannot connect to {last}; start that server first")]
    Unreachable { name: Name, last: SocketAddr },
    #[error("cannot start a proxy for {name}: {source}")]
    Proxy { name: String, source: std::io::Error },
}

/// Fails if a server of `--http` or `--tcp` accepts no connection.
pub fn check_services(test: &Test) -> Result<(), DependencyError> {
    for Service { name, backend } in &test.services {
        if let Backend::Mock { addresses, .. } | Backend::Tcp(addresses) = backend
            && let Some(last) = addresses.last()
            && addresses.iter().all(|it| TcpStream::connect_timeout(it, CONNECT_TIMEOUT).is_err())
        {
            return Err(DependencyError::Unreachable { name: name.clone(), last: *last });
        }
    }
    Ok(())
}

/// Gives a proxy a connection that was accepted elsewhere.
pub type Acceptor = Arc<dyn Fn(TcpStream) + Send + Sync>;

/// The two ways in which a client reaches a proxy.
#[derive(Clone)]
pub struct Entrance {
    pub address: SocketAddr,
    pub acceptor: Acceptor,
}

struct Dependency {
    classifier: Arc<Classifier>,
    framing: Arc<dyn Framing>,
    server_clock: ServerClock,
    scope: Option<Arc<Scope>>,
    /// Only a store has its own.
    placeholders: Option<Placeholders>,
}

impl Dependency {
    fn of_store(server: &tables::Server, test: &Test, inputs: &Inputs) -> Dependency {
        let mut framing = server.store.framing();
        if !server.store.checks_logins() && (test.is_isolated() || !test.spec.allow_remote) {
            framing = Arc::new(SameUser(framing));
        }
        Dependency {
            classifier: Classifier::new(server.product.name, Protocol::Store, test, inputs),
            framing,
            server_clock: server.store.server_clock(),
            scope: server.store.scope(),
            placeholders: Some(server.store.placeholders()),
        }
    }

    fn of_service(service: &Service, test: &Test, inputs: &Inputs) -> Dependency {
        let Service { name, backend } = service;
        let is_tcp = matches!(backend, Backend::Tcp(_));
        let protocol = if is_tcp { Protocol::Tcp } else { Protocol::Http };
        let classifier = Classifier::new(name, protocol, test, inputs);
        let upstream = match backend.clone() {
            Backend::Stub => {
                let classifier = classifier.clone();
                Upstream::Stub(Arc::new(move |request| classifier.respond(request)))
            }
            Backend::Mock { addresses, host, base_path } => {
                Upstream::Http { address: Address::Tcp(addresses), host, base_path }
            }
            Backend::Tcp(addresses) => Upstream::Tcp(Address::Tcp(addresses)),
        };

        Dependency {
            classifier,
            framing: upstream.into_framing(),
            server_clock: ServerClock::Own,
            scope: None,
            placeholders: None,
        }
    }

    /// Returns the values of its placeholders for the proxy at an address.
    fn values(&self, address: SocketAddr) -> BTreeMap<String, String> {
        if let Some(placeholders) = &self.placeholders {
            let values = placeholders(address).into_iter();
            return values.map(|(name, value)| (name.into(), value)).collect_tree();
        }
        let name = &self.classifier.name;
        let scheme = if self.classifier.protocol == Protocol::Http { "http://" } else { "" };
        BTreeMap::from([
            (name.to_string(), format!("{scheme}{address}")),
            (format!("{name}-host"), address.ip().to_string()),
            (format!("{name}-port"), address.port().to_string()),
        ])
    }
}

struct Listener {
    endpoint: Arc<Endpoint>,
    proxy: Proxy,
}

/// The proxies of one trial.
pub struct Proxies {
    dependencies: Vec<Dependency>,
    traffic: Arc<Traffic>,
    listeners: RefCell<Vec<Listener>>,
}

impl Proxies {
    pub fn new(
        test: &Test,
        inputs: &Inputs,
        stores: &TrialStores,
        clock: &Clock,
        time_of: impl Fn(std::time::Instant) -> Instant,
    ) -> Proxies {
        let mut dependencies = stores.map(|server| Dependency::of_store(server, test, inputs));
        for service in &test.services {
            dependencies.push(Dependency::of_service(service, test, inputs));
        }
        let traffic = Arc::new(Traffic::new(clock, time_of));
        if let Some(Inspection::Request { request, .. }) = &test.inspection {
            traffic.lock().awaited = Some(request.clone());
        }
        Proxies { dependencies, traffic, listeners: RefCell::default() }
    }

    /// Starts the proxies of an instance, or of the commands whose calls are not recorded. Returns
    /// the values of their placeholders.
    pub fn listen(
        &self,
        instance: Option<&Instance>,
    ) -> Result<BTreeMap<String, String>, DependencyError> {
        let mut values = BTreeMap::new();
        for dependency in &self.dependencies {
            let Dependency { classifier, framing, server_clock, scope, .. } = dependency;
            let endpoint = Arc::new(Endpoint {
                instance: instance.cloned(),
                classifier: classifier.clone(),
                traffic: self.traffic.clone(),
                scope: scope.clone(),
            });
            let proxy =
                Proxy::start(framing.clone(), endpoint.clone(), &self.traffic.clock, *server_clock);
            let proxy = proxy.map_err(|error| DependencyError::Proxy {
                name: classifier.name.to_string(),
                source: error,
            })?;
            values.extend(dependency.values(proxy.address()));
            self.listeners.borrow_mut().push(Listener { endpoint, proxy });
        }
        Ok(values)
    }

    /// Fails if a statement was refused because it would reach outside the trial's database.
    pub fn check(&self) -> Result<(), Unsafe> {
        self.traffic.lock().refusal.clone().map_or(Ok(()), Err)
    }

    /// Returns the proxies that `listen` has started, by their dependencies.
    pub fn entrances(&self, instance: Option<&Instance>) -> BTreeMap<Name, Entrance> {
        let mut entrances = BTreeMap::new();
        for Listener { endpoint, proxy } in self.listeners.borrow().iter() {
            if endpoint.instance.as_ref() == instance {
                let entrance =
                    Entrance { address: proxy.address(), acceptor: Arc::new(proxy.acceptor()) };
                entrances.insert(endpoint.classifier.name.clone(), entrance);
            }
        }
        entrances
    }

    pub fn held_call(&self) -> Option<HeldCall> {
        self.traffic.lock().held.clone()
    }

    pub fn gate(&self) -> &CommitGate {
        &self.traffic.gate
    }

    pub fn add_rule(&self, name: &str, fault: &Fault) {
        if let Some(point) = &fault.call {
            self.traffic.lock().points.insert(name.into(), point.clone());
        }
        self.traffic.rules.add(name, fault);
    }

    /// Ends a rule, and returns whether it exists.
    pub fn end_rule(&self, name: &str, on_release: ProxyAction) -> bool {
        self.traffic.lock().points.remove(name);
        self.traffic.rules.end(Some(name), on_release)
    }

    /// Closes the connections of one process or of all instances to a dependency.
    pub fn disconnect(&self, process: Option<&str>, dependency: &str) {
        for Listener { endpoint, proxy } in self.listeners.borrow().iter() {
            if let Some(instance) = &endpoint.instance
                && process.is_none_or(|process| process == instance.process())
                && *endpoint.classifier.name == *dependency
            {
                proxy.disconnect_all();
            }
        }
    }

    /// Closes the connections of the instances that have had no traffic for some time.
    pub fn close_idle(&self, idle: Duration) {
        for Listener { endpoint, proxy } in self.listeners.borrow().iter() {
            if let Some(instance) = &endpoint.instance
                && proxy.disconnect_idle(idle)
            {
                self.traffic
                    .add_event(instance, EventKind::IdleClosed(endpoint.classifier.name.clone()));
            }
        }
    }

    /// Returns whether a server is still working on a call with tokens.
    pub fn is_busy(&self) -> bool {
        self.traffic.lock().in_flight > 0
    }

    /// Describes each dependency to which an instance has connected.
    pub fn usage(&self) -> BTreeMap<Name, Usage> {
        self.traffic.lock().usage.clone()
    }

    /// Returns why connections could not be used.
    pub fn problems(&self) -> BTreeSet<String> {
        self.traffic.lock().problems.clone()
    }

    /// Returns the most connections at a time to a server that trials may share.
    pub fn max_connections(&self) -> usize {
        let mut scopes = self.dependencies.iter().flat_map(|dependency| &dependency.scope);
        let reads_catalog = scopes.any(|scope| scope.is_connected());
        self.traffic.lock().max_connections + usize::from(reads_catalog)
    }

    /// Records the new calls, and returns the rules that have fired.
    pub fn poll(&self, history: &mut History, now: Instant) -> Vec<Firing> {
        let firings = self.traffic.rules.take_firings();
        history.observed.database.read_by_command.clone_from(&self.traffic.lock().read_by_command);
        history.observed.database.empty_polls.append(&mut self.traffic.lock().empty_polls);
        let changed = std::mem::take(&mut self.traffic.lock().changed);
        for (index, call) in changed {
            history.observe(Observation::Call { at: now, index, call: call.into() });
        }
        for event in std::mem::take(&mut self.traffic.lock().events) {
            history.add_event(event.at, &event.instance, event.kind);
        }
        firings
    }
}

impl Drop for Proxies {
    fn drop(&mut self) {
        self.traffic.rules.end(None, ProxyAction::Discard);
        self.traffic.gate.close();
    }
}
