//! A node's ID, controller quorum and data directory, from flags or from `server.properties`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use seedlog::config::known::items;
use seedlog::config::{BrokerConfig, Voter};
use seedlog::ids::{Endpoint, NodeId};
use seedlog::message::overview::DescribeQuorumRequest;
use seedlog::message::{Request, Response};
use seedlog_wire::Role;

use super::outputs::{check_data, check_recording};
use super::settings::{SettingsArgs, warn_about_ignored};
use crate::address::{endpoint, endpoints};
use crate::error::SettingError;
use crate::security::listeners::{ADVERTISED, LISTENERS, addresses, is_loopback};
use crate::security::{Acceptor, Connectors, Limits, Listener, validate};
use crate::server::{self, voter};
use crate::settings::{Settings, VOTERS};
use crate::socket::{self, ConnectionContext};

const ROLES: &str = "process.roles";

/// The setting with the addresses of controllers, which can replace the list of voters.
const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";

/// The pause between attempts to ask the controllers for the voters.
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(200);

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
    #[arg(long)]
    pub allow_unauthenticated: bool,
    #[command(flatten)]
    settings: SettingsArgs,
    /// Do not warn about settings that have no effect. `seedlog up` has already done so.
    #[arg(long, hide = true)]
    pub no_setting_warnings: bool,
    /// Temporary directory to remove if the parent `seedlog up` exits without removing it.
    #[arg(long, hide = true)]
    pub temporary: Option<PathBuf>,
}

/// The resolved configuration of a node.
pub struct Identity {
    pub id: NodeId,
    /// Empty until [`Identity::discover`] has found them, if only their addresses are configured.
    pub voters: Arc<[Voter]>,
    pub data: PathBuf,
    pub config: BrokerConfig,
    pub settings: Settings,
}

impl NodeArgs {
    pub fn identity(&self, role: Role) -> Result<Identity, SettingError> {
        let mut settings = self.settings.load()?;
        let ids = (settings.take("node.id"), settings.take("broker.id"));
        let id = ids.0.or(ids.1).map(|given| given.parse(number)).transpose()?;
        let listed = settings.take(VOTERS).filter(|given| !given.value.is_empty());
        let listed = listed.map(|given| given.parse(voters)).transpose()?;
        let dirs = (settings.take("log.dirs"), settings.take("log.dir"));
        let data = dirs.0.or(dirs.1).map(|given| given.parse(directory)).transpose()?;
        let mut config = server::defaults();
        settings.apply(&mut config)?;
        validate(&settings, role)?;
        if !self.no_setting_warnings {
            let used = if self.voters.is_none() && listed.is_none() {
                &[ROLES, BOOTSTRAP][..]
            } else {
                &[ROLES]
            };
            warn_about_ignored(&config, &settings, used);
        }
        let id = NodeId(given(self.id, id, "--id N", "node.id")?);
        let voters = match self.voters.clone().or(listed) {
            Some(voters) => Some(voters),
            None => bootstrap_voters(&settings, id, role)?,
        };
        let identity = Identity {
            id,
            voters: given(voters, None, "--voters ID@HOST:PORT,..", VOTERS)?,
            data: given(self.data.clone(), data, "--data DIR", "log.dirs")?,
            config,
            settings,
        };
        if let Some(path) = &self.record {
            check_recording(path, self.settings.config.as_deref())?;
        }
        if role == Role::Broker && identity.is_combined() {
            check_data(&identity.data.join(format!("controller-{id}")))?;
            check_data(&identity.data.join(format!("broker-{id}")))?;
        } else {
            check_data(&identity.data)?;
        }
        Ok(identity)
    }
}

fn has_role(settings: &Settings, role: &str) -> bool {
    settings.get(ROLES).is_some_and(|given| items(&given.value).any(|listed| listed == role))
}

/// Returns the addresses in `controller.quorum.bootstrap.servers`.
fn bootstrap(settings: &Settings) -> Result<Option<Arc<[Endpoint]>>, SettingError> {
    let given = settings.get(BOOTSTRAP).filter(|given| !given.value.is_empty());
    given.map(|given| given.parse(endpoints)).transpose()
}

/// Returns the voters that the bootstrap addresses imply: this node if it is the only controller,
/// and none if it is a broker, which has to ask for them.
fn bootstrap_voters(
    settings: &Settings,
    id: NodeId,
    role: Role,
) -> Result<Option<Arc<[Voter]>>, SettingError> {
    let Some(all) = bootstrap(settings)? else { return Ok(None) };
    if role == Role::Broker && !has_role(settings, "controller") {
        return Ok(Some([].into()));
    }
    let listeners =
        [LISTENERS, ADVERTISED].map(|setting| addresses(settings, setting, Role::Controller));
    let listeners = listeners.into_iter().collect::<Result<Vec<_>, _>>()?.concat();
    match &*all {
        [only]
            if listeners
                .iter()
                .any(|(_, at)| at == only || (at.port == only.port && is_loopback(only))) =>
        {
            Ok(Some([voter(id, only.clone())].into()))
        }
        _ => Err(SettingError::DynamicQuorum),
    }
}

impl Identity {
    /// Returns whether this node is one of the controllers.
    pub fn is_voter(&self) -> bool {
        self.voters.iter().any(|voter| voter.key.node == self.id)
    }

    /// Returns whether `process.roles` has both roles.
    pub fn is_combined(&self) -> bool {
        has_role(&self.settings, "broker") && has_role(&self.settings, "controller")
    }

    /// Asks the controllers for the voters if only their addresses are configured, and waits until
    /// one responds.
    pub async fn discover(&mut self) -> Result<(), SettingError> {
        let addresses = bootstrap(&self.settings)?.filter(|_| self.voters.is_empty());
        let Some(addresses) = addresses else { return Ok(()) };
        let connectors = Connectors::of_node(&self.settings, None, addresses.to_vec())?;
        let context = ConnectionContext { connectors, ..ConnectionContext::default() };
        let request = Request::DescribeQuorum(DescribeQuorumRequest);
        for address in addresses.iter().cycle() {
            let reason = match socket::request(address, &context, &request).await {
                Ok(Response::DescribeQuorum(quorum)) if quorum.error.is_ok() => {
                    self.voters = quorum.nodes.into_iter().map(|(id, at)| voter(id, at)).collect();
                    break;
                }
                Ok(Response::DescribeQuorum(quorum)) => quorum.error.to_string(),
                Ok(_) => "unexpected response".to_owned(),
                Err(error) => error.to_string(),
            };
            context.warn(
                address.clone(),
                format!("{reason}; waiting for a controller in {BOOTSTRAP}"),
            );
            tokio::time::sleep(DISCOVERY_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the connectors to other nodes. On a broker, `brokers` is the inter-broker listener.
    pub fn connectors(&self, brokers: Option<&Listener>) -> Result<Connectors, SettingError> {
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
    ) -> Result<Vec<Acceptor>, SettingError> {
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
) -> Result<T, SettingError> {
    let missing = || SettingError::Missing { option: option.to_string(), name: name.to_string() };
    argument.or(setting).ok_or_else(missing)
}

fn voters(list: &str) -> Result<Arc<[Voter]>, SettingError> {
    let parse = |text: &str| {
        let (id, at) = text.trim().split_once('@')?;
        let id = id.parse().ok().filter(|id| *id >= 0)?;
        Some(voter(NodeId(id), endpoint(at).ok()?))
    };
    let to_error = |text: &str| SettingError::InvalidVoter { text: text.to_string() };
    let voters = list.split(',').map(|text| parse(text).ok_or_else(|| to_error(text)));
    let voters = voters.collect::<Result<Vec<Voter>, SettingError>>()?;
    for (at, voter) in voters.iter().enumerate() {
        if voters[..at].iter().any(|other| other.key.node == voter.key.node) {
            return Err(SettingError::DuplicateVoter { node: voter.key.node });
        }
    }
    Ok(voters.into())
}

fn number(text: &str) -> Result<i32, SettingError> {
    text.parse().map_err(|_| SettingError::InvalidNodeId { text: text.to_string() })
}

fn directory(list: &str) -> Result<PathBuf, SettingError> {
    let one = (!list.contains(',')).then(|| list.into());
    one.ok_or_else(|| SettingError::SeveralLogDirectories { list: list.to_string() })
}
