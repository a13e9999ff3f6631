//! A node's ID, controller quorum and data directory, from flags or from `server.properties`.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, value_parser};
use seedlog::config::{BrokerConfig, Voter};
use seedlog::ids::{Endpoint, NodeId};
use seedlog_wire::Role;

use super::settings::{SettingsArgs, warn_about_ignored};
use crate::address::endpoint;
use crate::security::{Acceptor, Connectors, Limits, Listener, listeners};
use crate::server::{self, voter};
use crate::settings::{Settings, VOTERS};

/// Options shared by brokers and controllers.
#[derive(Args)]
pub struct NodeArgs {
    /// Node ID, unique among all brokers and controllers (setting: node.id).
    #[arg(long, value_parser = value_parser!(i32).range(0..))]
    id: Option<i32>,
    /// All controllers, as a comma-separated list of ID@HOST:PORT. Use the same list on every node
    /// (setting: controller.quorum.voters).
    #[arg(long, value_parser = voters)]
    voters: Option<Arc<[Voter]>>,
    /// Data directory, created if it does not exist (setting: log.dirs).
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Serve /healthz, /readyz and /metrics over HTTP on this address.
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    pub http: Option<Endpoint>,
    /// Record the node's inputs and effects for `sim replay`. The file contains everything that
    /// clients send, including records. An existing recording is appended to.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    /// Allow unauthenticated listeners on non-loopback addresses.
    #[arg(long, alias = "allow-anyone")]
    allow_unauthenticated: bool,
    #[command(flatten)]
    settings: SettingsArgs,
    /// Do not warn about settings that have no effect. `seedlog up` has already done so.
    #[arg(long, hide = true, alias = "told")]
    no_setting_warnings: bool,
    /// Temporary directory to remove if the parent `seedlog up` exits without removing it.
    #[arg(long, hide = true)]
    pub temporary: Option<PathBuf>,
}

/// The resolved configuration of a node.
pub struct Identity {
    pub id: NodeId,
    pub voters: Arc<[Voter]>,
    pub data: PathBuf,
    pub config: BrokerConfig,
    pub settings: Settings,
}

impl NodeArgs {
    pub fn identity(&self) -> Result<Identity, String> {
        let mut settings = self.settings.gather()?;
        let own = (settings.take("node.id"), settings.take("broker.id"));
        let id = own.0.or(own.1).map(|given| given.parse(number)).transpose()?;
        let listed = settings.take(VOTERS);
        let listed = listed.map(|given| given.parse(voters)).transpose()?;
        let own = (settings.take("log.dirs"), settings.take("log.dir"));
        let data = own.0.or(own.1).map(|given| given.parse(directory)).transpose()?;
        let mut config = server::defaults();
        settings.apply(&mut config)?;
        if !self.no_setting_warnings {
            warn_about_ignored(&config, &settings);
        }
        Ok(Identity {
            id: NodeId(given(self.id, id, "--id N", "node.id")?),
            voters: given(self.voters.clone(), listed, "--voters ID@HOST:PORT,..", VOTERS)?,
            data: given(self.data.clone(), data, "--data DIR", "log.dirs")?,
            config,
            settings,
        })
    }

    /// Rejects unauthenticated non-loopback listeners, unless `--allow-unauthenticated` is set.
    pub fn check_open(&self, settings: &Settings, open: &[Listener]) -> Result<(), String> {
        let mut open = open.iter().filter(|_| !self.allow_unauthenticated);
        open.try_for_each(|listener| listeners::check_open(settings, listener))
    }
}

impl Identity {
    /// Returns the connectors to other nodes. On a broker, `brokers` is the inter-broker listener.
    pub fn connectors(&self, brokers: Option<&Listener>) -> Result<Connectors, String> {
        let controllers = self.voters.iter().map(|voter| voter.endpoint.clone()).collect();
        Connectors::of_node(&self.settings, brokers, controllers)
    }

    /// Returns an acceptor for each listener, in order. If there are several listeners, the
    /// inter-node listener at index `inter_node` is exempt from the total connection limit.
    pub fn acceptors(
        &self,
        open: &[Listener],
        role: Role,
        inter_node: usize,
    ) -> Result<Vec<Acceptor>, String> {
        let limits = Arc::new(Limits::read(&self.settings)?);
        let acceptors = open.iter().enumerate().map(|(at, listener)| {
            let inter_node = open.len() > 1 && at == inter_node;
            Acceptor::new(&self.settings, listener, role, &limits, inter_node)
        });
        acceptors.collect()
    }
}

/// Returns the value of a flag, or else that of the equivalent setting.
fn given<T>(
    argument: Option<T>,
    setting: Option<T>,
    option: &str,
    name: &str,
) -> Result<T, String> {
    let missing = || format!("missing {option}; pass it, or set {name} in the --config file");
    argument.or(setting).ok_or_else(missing)
}

fn voters(list: &str) -> Result<Arc<[Voter]>, String> {
    let parse = |text: &str| {
        let (id, at) = text.trim().split_once('@')?;
        let id = id.parse().ok().filter(|id| *id >= 0)?;
        Some(voter(NodeId(id), endpoint(at).ok()?))
    };
    let wrong = |text| format!("{text:?}: expected ID@HOST:PORT");
    let voters = list.split(',').map(|text| parse(text).ok_or_else(|| wrong(text)));
    let voters = voters.collect::<Result<Vec<Voter>, String>>()?;
    for (at, voter) in voters.iter().enumerate() {
        if voters[..at].iter().any(|other| other.key.node == voter.key.node) {
            return Err(format!("controller {} is listed twice", voter.key.node));
        }
    }
    Ok(voters.into())
}

fn number(text: &str) -> Result<i32, String> {
    text.parse().map_err(|_| format!("{text:?}: expected a number"))
}

fn directory(list: &str) -> Result<PathBuf, String> {
    let one = (!list.contains(',')).then(|| list.into());
    one.ok_or_else(|| format!("{list:?}: only one log directory per node is supported"))
}
