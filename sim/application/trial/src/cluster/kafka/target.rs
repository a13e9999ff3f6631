//! The cluster that `--kafka` names, and what all its trials share.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;

use seedlog::ids::{Endpoint, NodeId};
use seedlog::message::Request;
use seedlog::message::admin::{ConfigResource, DescribeConfigsRequest};

use super::client::{Connection, body, metadata_request};
use super::error::{KafkaError, TargetError};
use crate::fault::Action;
use crate::process::lock;
use crate::spec::{KafkaOptions, resolve};

#[derive(Default)]
pub struct Status {
    /// The timeout that the running trial waits for.
    pub waiting: Option<String>,
    /// The topics and groups that the test has created and not deleted, such as `topic "orders"`.
    pub created: Vec<String>,
    pub has_created: bool,
    /// Why some of them could not be deleted.
    pub cleanup_error: Option<KafkaError>,
}

pub struct Target {
    pub bootstrap: Vec<SocketAddr>,
    pub brokers: BTreeMap<NodeId, SocketAddr>,
    pub status: Mutex<Status>,
    pub is_interrupted: fn() -> bool,
    has_transactions: bool,
}

/// Connects to the first of some addresses that has a broker.
fn connect(
    addresses: &[SocketAddr],
    is_interrupted: fn() -> bool,
) -> Result<Connection, TargetError> {
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in addresses {
        match Connection::open(*address, is_interrupted) {
            Ok(connection) => return Ok(connection),
            Err(error) => failure = error,
        }
    }
    Err(failure.into())
}

/// Returns how many brokers a transaction coordinator needs, if a broker tells that.
fn brokers_for_transactions(
    connection: &mut Connection,
    node: NodeId,
    is_interrupted: fn() -> bool,
) -> Option<usize> {
    let names = ["transaction.state.log.replication.factor", "transaction.state.log.min.isr"];
    let resources = vec![(ConfigResource::Broker(Some(node)), Some(names.map(Into::into).into()))];
    let request = Request::DescribeConfigs(DescribeConfigsRequest { resources });
    let response = connection.call(&request, is_interrupted).ok()?;
    let configs = body!(DescribeConfigs, response).resources.pop()?.configs;
    configs.iter().filter_map(|config| config.value.parse().ok()).max()
}

impl Target {
    /// Finds the brokers. It contacts none that the options do not allow.
    pub fn connect(
        options: &KafkaOptions,
        is_interrupted: fn() -> bool,
    ) -> Result<Target, TargetError> {
        let KafkaOptions { bootstrap, allows_remote } = options;
        let mut addresses = Vec::new();
        for server in bootstrap.split(',') {
            let server = server.trim().trim_start_matches("PLAINTEXT://");
            addresses.extend(resolve(server, "localhost:9092", *allows_remote)?);
        }
        let failed = |reason| TargetError::Bootstrap {
            bootstrap: bootstrap.into(),
            source: Box::new(reason),
        };
        let mut connection = connect(&addresses, is_interrupted).map_err(failed)?;
        let response = connection.call(&metadata_request(Vec::new()), is_interrupted);
        let metadata = body!(Metadata, response.map_err(|error| failed(error.into()))?);
        let mut brokers = BTreeMap::new();
        let mut needed = None;
        for broker in metadata.brokers {
            let Endpoint { host, port } = &broker.endpoint;
            let server = format!("{}:{port}", host.escape_debug());
            let failed = |reason| TargetError::Advertised {
                node: broker.node,
                server: server.clone(),
                source: Box::new(reason),
            };
            let addresses = resolve(&server, "localhost:9092", *allows_remote)
                .map_err(|error| failed(error.into()))?;
            let mut connection = connect(&addresses, is_interrupted).map_err(failed)?;
            needed =
                needed.max(brokers_for_transactions(&mut connection, broker.node, is_interrupted));
            brokers.insert(broker.node, connection.address);
        }
        if brokers.is_empty() {
            return Err(failed(TargetError::NoBrokers));
        }
        Ok(Target {
            bootstrap: addresses,
            has_transactions: needed.is_some_and(|needed| needed <= brokers.len()),
            brokers,
            status: Mutex::default(),
            is_interrupted,
        })
    }

    /// Returns why a kind of fault cannot be injected, if it cannot.
    pub fn unsupported_reason(&self, action: Action) -> Option<&'static str> {
        if action.moves_leaders() {
            Some("a proxy cannot crash a broker or move a leader")
        } else if action == Action::Retention {
            Some("a test deletes no records on a real cluster")
        } else if action.is_setting() {
            Some("a test changes no settings of a real cluster")
        } else if action == Action::SlowBroker && self.brokers.len() == 1 {
            Some("it needs at least two brokers")
        } else if matches!(action, Action::CommittedTransactions | Action::AbortedTransactions)
            && !self.has_transactions
        {
            Some("the settings transaction.state.log.* need more brokers, or cannot be read")
        } else {
            None
        }
    }

    /// Lists what the test has on the cluster, if it has anything.
    pub fn created(&self) -> Option<String> {
        Some(lock(&self.status).created.join(", ")).filter(|list| !list.is_empty())
    }
}
