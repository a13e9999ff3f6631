//! Records what the integration tests of an application do, so that `sim init` can learn from it.
//!
//! The tests get the servers of a trial. If they ask for containers, the `docker` API gives them
//! the same servers, for the `images` that it knows. A `tap` records the connections to their own
//! servers, such as a mock of an API or an embedded broker.

mod docker;
mod images;
mod tap;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};

use seedlog_isolation::{Network, Route};
use seedlog_proxy::Exchange;
use seedlog_schemas::Registry;

pub use self::docker::{Engine, Servers, VARIABLES};
pub use self::images::ServerImage;
use self::tap::Tap;
use crate::history::HostPort;
use crate::spec::StoredRecord;

/// The tests of an application.
#[derive(Clone, Debug, Default)]
pub struct IntegrationTests {
    /// A shell command.
    pub command: String,
    /// Whether they start their own servers, and run the application's code themselves.
    /// Otherwise the application is started before them.
    pub has_own_servers: bool,
    /// The stores that start with the SQL of [`IntegrationRun::requested_stores`].
    pub loaded_stores: BTreeSet<&'static str>,
}

/// A record that the tests or the application have written.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenRecord {
    /// It is empty if the request to an embedded broker had only the ID of the topic.
    pub topic: String,
    pub key: Option<Vec<u8>>,
    pub value: Vec<u8>,
    pub headers: Vec<(String, Vec<u8>)>,
}

impl SeenRecord {
    /// Returns `None` for a tombstone, which cannot be an input.
    pub fn new(topic: &str, record: StoredRecord) -> Option<SeenRecord> {
        let StoredRecord { key, value, headers, .. } = record;
        let headers = headers.into_iter().filter_map(|header| Some((header.name, header.value?)));
        Some(SeenRecord { topic: topic.into(), key, value: value?, headers: headers.collect() })
    }
}

/// The content of a database at one moment.
#[derive(Clone, Debug)]
pub struct SeenRows {
    /// The option of the store, such as `postgres`.
    pub store: &'static str,
    /// The topic that had just got its first record, or `None` at the end of the tests.
    pub topic: Option<String>,
    pub sql: String,
}

/// What one run of the tests has shown.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct IntegrationRun {
    /// How the command has ended if it has failed, such as `exited with code 1`.
    pub failure: Option<String>,
    /// Whether the shell has not found a program of the command, or could not start it.
    pub is_not_runnable: bool,
    /// Its output, without secrets.
    pub log: Vec<String>,
    /// Each distinct record, about in the order in which they were written.
    pub records: Vec<SeenRecord>,
    pub registry: Registry,
    pub rows: Vec<SeenRows>,
    /// The calls to the servers that the tests or the application have started.
    pub exchanges: Vec<Exchange>,
    /// The stores that they need and the run did not have, each with the SQL that it should start
    /// with. The run has then ended early.
    pub requested_stores: BTreeMap<&'static str, Option<String>>,
    /// What they could not get, in whole sentences without a period.
    pub problems: Vec<String>,
}

/// The part of a router that only the network of the tests has.
pub struct Observer {
    pub engine: Arc<Engine>,
    pub tap: Tap,
    /// The network keeps its router alive.
    pub network: OnceLock<Weak<Network>>,
}

impl Observer {
    pub fn new(servers: Servers) -> Observer {
        Observer { engine: Engine::new(servers), tap: Tap::default(), network: OnceLock::new() }
    }

    pub fn route(&self, to: &HostPort) -> Option<Route> {
        let engine = self.engine.clone();
        let is_for_engine = to.is_local() && to.port == docker::PORT;
        is_for_engine.then(|| Route::Accept(Box::new(move |client| engine.accept(client))))
    }

    pub fn route_to_own_port(&self, port: u16) -> Option<Route> {
        let server = self.network.get()?.upgrade()?.connect(port).ok()?;
        Some(Route::Accept(self.tap.acceptor(server)))
    }
}
