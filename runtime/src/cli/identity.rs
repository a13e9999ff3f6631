//! Who a node is, where it is found and what it keeps: by its arguments, or else by what Kafka's
//! own `server.properties` says of it.

use std::path::PathBuf;
use std::sync::Arc;

use clap::{Args, value_parser};
use seedlog::config::{BrokerConfig, Voter};
use seedlog::ids::{Endpoint, NodeId};
use seedlog_wire::Role;

use super::settings::{SettingsArgs, without_effect};
use crate::address::endpoint;
use crate::security::{Acceptor, Connectors, Limits, Listener, listeners};
use crate::server::{self, voter};
use crate::settings::{Settings, VOTERS};

/// What every node is told.
#[derive(Args)]
pub struct NodeArgs {
    /// The node's number: no other node of the cluster has it, be it a broker or a controller
    /// (node.id).
    #[arg(long, value_parser = value_parser!(i32).range(0..))]
    id: Option<i32>,
    /// All controllers of the cluster, the same for every node: ID@HOST:PORT,..
    /// (controller.quorum.voters).
    #[arg(long, value_parser = voters)]
    voters: Option<Arc<[Voter]>>,
    /// The node's own directory; made if it is not there (log.dirs).
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Where to serve /healthz, /readyz and /metrics over HTTP.
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    pub http: Option<Endpoint>,
    /// Writes down what the node is given and does, for `sim replay`, with the records and all else
    /// that clients send. It goes on in a recording that is there.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    /// Listens where others than this machine reach it, and asks nobody who he is.
    #[arg(long)]
    allow_anyone: bool,
    #[command(flatten)]
    settings: SettingsArgs,
    /// By `seedlog up`, which has told already what settings have no effect.
    #[arg(long, hide = true)]
    told: bool,
    /// Of `seedlog up`: a directory that goes if that ends without removing it.
    #[arg(long, hide = true)]
    pub temporary: Option<PathBuf>,
}

/// A node that knows all that it has to.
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
        if !self.told {
            without_effect(&config, &settings);
        }
        Ok(Identity {
            id: NodeId(given(self.id, id, "--id N", "node.id")?),
            voters: given(self.voters.clone(), listed, "--voters ID@HOST:PORT,..", VOTERS)?,
            data: given(self.data.clone(), data, "--data DIR", "log.dirs")?,
            config,
            settings,
        })
    }

    /// Refuses a listener that anyone may use from anywhere, unless that is wanted.
    pub fn check_open(&self, settings: &Settings, open: &[Listener]) -> Result<(), String> {
        let mut open = open.iter().filter(|_| !self.allow_anyone);
        open.try_for_each(|listener| listeners::check_open(settings, listener))
    }
}

impl Identity {
    /// The ways to the other nodes; to brokers as they come to each other, if this is one.
    pub fn connectors(&self, brokers: Option<&Listener>) -> Result<Connectors, String> {
        let controllers = self.voters.iter().map(|voter| voter.endpoint.clone()).collect();
        Connectors::of_node(&self.settings, brokers, controllers)
    }

    /// A door for each listener, in their order. The nodes' own always has room, if clients have
    /// another.
    pub fn acceptors(
        &self,
        open: &[Listener],
        role: Role,
        of_nodes: usize,
    ) -> Result<Vec<Acceptor>, String> {
        let limits = Arc::new(Limits::read(&self.settings)?);
        let acceptors = open.iter().enumerate().map(|(at, listener)| {
            let of_nodes = open.len() > 1 && at == of_nodes;
            Acceptor::new(&self.settings, listener, role, &limits, of_nodes)
        });
        acceptors.collect()
    }
}

/// An argument, or what the settings say in its place.
fn given<T>(
    argument: Option<T>,
    setting: Option<T>,
    option: &str,
    name: &str,
) -> Result<T, String> {
    let missing = || format!("say {option}, or {name} in the file of --config");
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
            return Err(format!("controller {} is there twice", voter.key.node));
        }
    }
    Ok(voters.into())
}

fn number(text: &str) -> Result<i32, String> {
    text.parse().map_err(|_| format!("{text:?}: expected a number"))
}

fn directory(list: &str) -> Result<PathBuf, String> {
    let one = (!list.contains(',')).then(|| list.into());
    one.ok_or_else(|| format!("{list:?}: a node here has one directory"))
}
