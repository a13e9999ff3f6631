//! The systems besides Kafka that the application uses.
//!
//! Each instance has a proxy for each of them. `request` describes what passes through, `session`
//! records it, and `rules` holds or fails it. `order` decides which of several requests is first.
//! `database` reads the tables of a trial.

mod database;
mod fields;
mod order;
mod paths;
mod request;
mod rules;
mod safety;
mod session;
mod tcp;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use seedlog::time::Instant;
use seedlog_clock::Clock;
use seedlog_postgres::Server;
use seedlog_proxy::{Address, Proxy, ServerClock, Upstream};

pub use self::database::{TableReader, start_server};
pub use self::fields::of_response as response_fields;
use self::order::Order;
use self::request::Classifier;
pub use self::rules::ProxyAction;
pub use self::safety::Unsafe;
pub use self::session::Usage;
use self::session::{Endpoint, Traffic};
use crate::call::{POSTGRES, Protocol};
use crate::clock::Schedule;
use crate::cluster::Firing;
use crate::event::{EventKind, Instance};
use crate::fault::Fault;
use crate::history::{History, Name};
use crate::inputs::Inputs;
use crate::spec::{Backend, Service, Test};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if a server of `--http` or `--tcp` accepts no connection.
pub fn check_services(test: &Test) -> Result<(), String> {
    for Service { name, backend } in &test.services {
        if let Backend::Mock { addresses, .. } | Backend::Tcp(addresses) = backend
            && let Some(last) = addresses.last()
            && addresses.iter().all(|it| TcpStream::connect_timeout(it, CONNECT_TIMEOUT).is_err())
        {
            return Err(format!("{name}: cannot connect to {last}; start that server first"));
        }
    }
    Ok(())
}

struct Dependency {
    classifier: Arc<Classifier>,
    upstream: Upstream,
    server_clock: ServerClock,
}

struct Listener {
    endpoint: Arc<Endpoint>,
    proxy: Proxy,
}

/// The proxies of one trial.
pub struct Proxies<'a> {
    postgres: Option<&'a Server>,
    dependencies: Vec<Dependency>,
    traffic: Arc<Traffic>,
    listeners: RefCell<Vec<Listener>>,
}

impl<'a> Proxies<'a> {
    pub fn new(
        test: &Test,
        inputs: &Inputs,
        postgres: Option<&'a Server>,
        tables: Option<&TableReader>,
        clock: &Clock,
        schedule: Schedule,
        time_of: impl Fn(std::time::Instant) -> Instant,
    ) -> Proxies<'a> {
        let mut dependencies = Vec::new();
        if let Some(tables) = tables {
            let address = match tables.address.clone() {
                seedlog_postgres::Address::Tcp(addresses) => Address::Tcp(addresses),
                seedlog_postgres::Address::Unix(path) => Address::Unix(path),
            };
            dependencies.push(Dependency {
                classifier: Classifier::new(POSTGRES, Protocol::Postgres, test, inputs),
                upstream: Upstream::Postgres { address, database: tables.database.clone() },
                server_clock: tables.server_clock,
            });
        }
        for Service { name, backend } in &test.services {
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
            dependencies.push(Dependency { classifier, upstream, server_clock: ServerClock::Own });
        }
        let scope = tables.map(|tables| tables.scope.clone());
        let traffic = Arc::new(Traffic::new(scope, clock, schedule, time_of));
        Proxies { postgres, dependencies, traffic, listeners: RefCell::default() }
    }

    /// Starts the proxies of an instance, or of the commands whose calls are not recorded. Returns
    /// the values of their placeholders.
    pub fn listen(&self, instance: Option<&Instance>) -> Result<BTreeMap<String, String>, String> {
        let mut values = BTreeMap::new();
        for Dependency { classifier, upstream, server_clock } in &self.dependencies {
            let endpoint = Arc::new(Endpoint {
                instance: instance.cloned(),
                classifier: classifier.clone(),
                traffic: self.traffic.clone(),
            });
            let proxy = Proxy::start_on(
                upstream.clone(),
                endpoint.clone(),
                &self.traffic.clock,
                *server_clock,
            );
            let proxy = proxy.map_err(|error| {
                format!("cannot start a proxy for {}: {error}", classifier.name)
            })?;
            let is_postgres = classifier.protocol == Protocol::Postgres;
            let name = if is_postgres { "postgres" } else { &classifier.name };
            let mut set =
                |suffix: &str, value| drop(values.insert(format!("{name}{suffix}"), value));
            let address = proxy.address();
            set("-host", address.ip().to_string());
            set("-port", address.port().to_string());
            if let (Upstream::Postgres { database, .. }, Some(server)) = (upstream, self.postgres) {
                let [user, password] = [server.user(), server.password()].map(url_encoded);
                set("", format!("postgresql://{user}:{password}@{address}/{database}"));
                let login = format!("user={user}&password={password}");
                set("-jdbc", format!("jdbc:postgresql://{address}/{database}?{login}"));
                set("-user", server.user().into());
                set("-password", server.password().into());
                set("-database", database.clone());
            } else if classifier.protocol == Protocol::Http {
                set("", format!("http://{address}"));
            } else {
                set("", address.to_string());
            }
            self.listeners.borrow_mut().push(Listener { endpoint, proxy });
        }
        Ok(values)
    }

    /// Fails if a statement was refused because it would reach outside the trial's database.
    pub fn check(&self) -> Result<(), Unsafe> {
        self.traffic.lock().refusal.clone().map_or(Ok(()), Err)
    }

    /// Is like `check`, and also asks the server whether tokens have reached the user's database.
    pub fn check_original(&self) -> Result<(), Unsafe> {
        if let Some(server) = self.postgres
            && let Some(dependency) = self.dependencies.first()
        {
            safety::check_original(server, &dependency.classifier.finder)?;
        }
        self.check()
    }

    pub fn has_address(&self, address: SocketAddr) -> bool {
        self.listeners.borrow().iter().any(|listener| listener.proxy.address() == address)
    }

    pub fn add_rule(&self, name: &str, fault: &Fault) {
        self.traffic.rules.add(name, fault);
    }

    /// Ends a rule, and returns whether it exists.
    pub fn end_rule(&self, name: &str, on_release: ProxyAction) -> bool {
        self.traffic.rules.end(Some(name), on_release)
    }

    /// Closes the connections of a process to a dependency.
    pub fn disconnect(&self, process: &str, dependency: &str) {
        for Listener { endpoint, proxy } in self.listeners.borrow().iter() {
            if endpoint.instance.as_ref().map(Instance::process) == Some(process)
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
        self.traffic.lock().in_flight > 0 || self.has_parked()
    }

    /// Returns whether a request waits for `release_next`.
    pub fn has_parked(&self) -> bool {
        self.traffic.order.as_ref().is_some_and(Order::has_parked)
    }

    /// Lets the parked request that the seed chooses continue. Returns whether there was any.
    pub fn release_next(&self) -> bool {
        self.traffic.order.as_ref().is_some_and(Order::release_next)
    }

    /// Describes each dependency to which an instance has connected.
    pub fn usage(&self) -> BTreeMap<Name, Usage> {
        self.traffic.lock().usage.clone()
    }

    /// Returns why connections could not be used.
    pub fn problems(&self) -> BTreeSet<String> {
        self.traffic.lock().problems.clone()
    }

    /// Returns the most connections to PostgreSQL that were open at a time.
    pub fn max_connections(&self) -> usize {
        let reads_catalog = self.traffic.scope.as_ref().is_some_and(|scope| scope.is_connected());
        self.traffic.lock().max_connections + usize::from(reads_catalog)
    }

    /// Records the new calls, and returns the rules that have fired.
    pub fn poll(&self, history: &mut History, now: Instant) -> Vec<Firing> {
        let firings = self.traffic.rules.take_firings();
        history.database.is_read_by_command = self.traffic.lock().is_read_by_command;
        let changed = std::mem::take(&mut self.traffic.lock().changed);
        for (index, call) in changed {
            history.record_call(index, call, now);
        }
        for event in std::mem::take(&mut self.traffic.lock().events) {
            history.add_event(event.at, &event.instance, event.kind);
        }
        firings
    }
}

impl Drop for Proxies<'_> {
    fn drop(&mut self) {
        self.traffic.rules.end(None, ProxyAction::Discard);
        if let Some(order) = &self.traffic.order {
            order.close();
        }
    }
}

pub fn url_encoded(text: &str) -> String {
    const RESERVED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}
