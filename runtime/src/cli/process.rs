//! `seedlog controller` and `seedlog broker`, which each run one node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use seedlog::ids::{Endpoint, Listeners};
use seedlog_wire::Role;
use tokio::net::TcpListener;

use super::control::{ControlInput, End};
use super::error::Error;
use super::identity::{Identity, NodeArgs};
use super::settings::settings_help;
use super::terminal::{print, warn_if_slow};
use crate::address::{LOOPBACK, endpoint};
use crate::cli::error::CommandError;
use crate::disk::{Disk, Files};
use crate::error::{NodeError, SettingError};
use crate::mailbox::Clock;
use crate::node::Network;
use crate::quorum::{self, ControllerDirectories};
use crate::security::listeners::{self, Arguments};
use crate::security::{Acceptor, Listener, warn_about_unused};
use crate::server::{Ended, NodeContext, Running, stop_reason};
use crate::socket::{self, ConnectionContext, bind};
use crate::{descriptors, http, log};

/// How often a starting broker is polled for readiness.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long to wait for the other nodes to exit after the parent process has died.
const CLEANUP_DELAY: Duration = Duration::from_millis(300);

const CONTROLLER_HELP: &str = "\
Controllers store the cluster metadata: brokers, topics and partition leaders. One is enough for
development. A quorum of three tolerates one failure.

Example:
  seedlog controller --id 101 --voters 101@127.0.0.1:9191 --data ./controller

SIGTERM, Ctrl-C or `quit` on stdin shuts the controller down. `status` on stdin prints its role in
the quorum. After a shutdown or a crash, restart it with the same --data to recover its state.";

const BROKER_HELP: &str = "\
Brokers store records and serve clients. They need a controller (see `seedlog controller --help`).

Example with two brokers:
  seedlog broker --id 1 --listen 127.0.0.1:9092 --voters 101@127.0.0.1:9191 --data ./broker-1
  seedlog broker --id 2 --listen 127.0.0.1:9093 --voters 101@127.0.0.1:9191 --data ./broker-2

Kafka's own configuration files work too. With process.roles=broker,controller, the process also
runs the controller:
  seedlog broker --config config/server.properties

The broker prints `bootstrap:` and its address when it is ready. SIGTERM, Ctrl-C or `quit` on stdin
starts a controlled shutdown, which moves leadership to other brokers. `status` on stdin prints the
partitions it leads. After a shutdown or a crash, restart it with the same --data to recover.";

#[derive(Args)]
#[command(after_help = CONTROLLER_HELP)]
#[command(after_long_help = format!("{CONTROLLER_HELP}\n\n{}", settings_help()))]
pub struct ControllerArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Address to listen on (default: this controller's address in --voters).
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    listen: Option<Endpoint>,
    /// Assume that all brokers are restarting too, as after a power failure. They can then register
    /// without waiting for their old sessions to expire.
    #[arg(long)]
    with_brokers: bool,
}

#[derive(Args)]
#[command(after_help = BROKER_HELP)]
#[command(after_long_help = format!("{BROKER_HELP}\n\n{}", settings_help()))]
pub struct BrokerArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Address to listen on (setting: listeners; default: 127.0.0.1:9092).
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    listen: Option<Endpoint>,
    /// Address that clients and other brokers connect to (setting: advertised.listeners; default:
    /// the listen address).
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    advertise: Option<Endpoint>,
    /// Address for clients only, while brokers use --advertise. `seedlog up` passes it.
    #[arg(long, hide = true, value_parser = endpoint)]
    advertise_to_clients: Option<Endpoint>,
}

impl Identity {
    /// Opens a data directory and builds the context of one node.
    fn open(
        &self,
        data: &Path,
        connections: ConnectionContext,
        record: Option<PathBuf>,
    ) -> Result<(Disk, NodeContext), NodeError> {
        let context = NodeContext {
            voters: Arc::clone(&self.voters),
            config: self.config.clone(),
            network: Network::Sockets(Arc::new(connections)),
            clock: Clock::start(),
            record,
        };
        Ok((Disk::Files(Box::new(Files::open(data)?)), context))
    }

    /// Starts this node's controller, and returns it with its listeners.
    async fn start_controller(
        &self,
        arguments: &Arguments,
        data: &Path,
        record: Option<PathBuf>,
        with_brokers: bool,
    ) -> Result<(Running, Vec<Listener>), Error> {
        let id = self.id;
        let Some(voter) = self.voters.iter().find(|voter| voter.key.node == id) else {
            return Err(Error::Usage(SettingError::NotAVoter { id }));
        };
        let prepare = || {
            let all = listeners::read(
                &self.settings,
                Role::Controller,
                arguments,
                voter.endpoint.clone(),
            )?;
            let acceptors = self.acceptors(&all, Role::Controller, 0)?;
            Ok((all, acceptors, self.connectors(None)?))
        };
        let (all, mut acceptors, connectors) = prepare().map_err(Error::Usage)?;
        let connections = ConnectionContext { connectors, ..ConnectionContext::default() };
        let (disk, context) = self.open(data, connections, record)?;
        let directory: Arc<str> = quorum::directory_id(data)?.into();
        for acceptor in &mut acceptors {
            acceptor.server.directory = Some(Arc::clone(&directory));
        }
        let listening = open(&all).await?;
        let running = context.controller(voter, disk, with_brokers)?;
        accept(listening, acceptors, &running);
        Ok((running, all))
    }
}

/// Removes the temporary directory if the parent died, after giving the other nodes time to exit.
fn clean_up(temporary: Option<PathBuf>, end: &End) {
    if let (Some(dir), End::Orphaned) = (temporary, end) {
        std::thread::sleep(CLEANUP_DELAY);
        let _ = std::fs::remove_dir_all(dir);
    }
}

fn serve_http(listener: Option<TcpListener>, node: &Running) {
    if let Some(listener) = listener {
        tokio::spawn(http::serve(listener, node.handle.clone()));
    }
}

/// Binds all listeners of a node.
async fn open(listeners: &[Listener]) -> Result<Vec<TcpListener>, NodeError> {
    let mut open = Vec::new();
    for listener in listeners {
        open.push(bind(&listener.at).await?);
    }
    Ok(open)
}

fn accept(open: Vec<TcpListener>, acceptors: Vec<Acceptor>, node: &Running) {
    for (listener, acceptor) in open.into_iter().zip(acceptors) {
        tokio::spawn(socket::accept(listener, node.handle.clone(), acceptor));
    }
}

/// Formats the addresses of listeners. Includes their names if there are several.
fn addresses(all: &[Listener], address: fn(&Listener) -> &Endpoint) -> String {
    let one = |listener: &Listener| match all {
        [_] => address(listener).to_string(),
        _ => format!("{}://{}", listener.name, address(listener)),
    };
    all.iter().map(one).collect::<Vec<_>>().join(",")
}

pub async fn controller(args: ControllerArgs) -> Result<(), Error> {
    let ControllerArgs { node, listen, with_brokers } = args;
    descriptors::raise_limit();
    let identity = node.identity(Role::Controller).map_err(Error::Usage)?;
    let id = identity.id;
    let allow_unauthenticated = node.allow_unauthenticated;
    log::set_node_name(format!("controller {id}"));
    let arguments = Arguments { listen, advertise: None, allow_unauthenticated };
    let http_listener = http::bind(node.http.as_ref()).await?;
    let (mut running, all) =
        identity.start_controller(&arguments, &identity.data, node.record, with_brokers).await?;
    serve_http(http_listener, &running);
    print(format!("controller {id} listens on {}\n", addresses(&all, |listener| &listener.at)));
    let end = supervise(&mut running, None).await?;
    running.stop();
    running.stopped().await;
    clean_up(node.temporary, &end);
    Ok(())
}

pub async fn broker(args: BrokerArgs) -> Result<(), Error> {
    let BrokerArgs { node, listen, advertise, advertise_to_clients } = args;
    descriptors::raise_limit();
    let mut identity = node.identity(Role::Broker).map_err(Error::Usage)?;
    let id = identity.id;
    let allow_unauthenticated = node.allow_unauthenticated;
    log::set_node_name(format!("broker {id}"));
    let prepare = || {
        let arguments = Arguments { listen, advertise, allow_unauthenticated };
        let default = Endpoint { host: LOOPBACK.into(), port: 9092 };
        let all = listeners::read(&identity.settings, Role::Broker, &arguments, default)?;
        let of_brokers = listeners::of_brokers(&identity.settings, &all)?;
        let acceptors = identity.acceptors(&all, Role::Broker, of_brokers)?;
        Ok((all, of_brokers, acceptors))
    };
    let (all, of_brokers, acceptors) = prepare().map_err(Error::Usage)?;
    if !node.no_setting_warnings {
        warn_about_unused(&identity.settings, &all);
    }
    identity.discover().await.map_err(Error::Usage)?;
    let connectors = identity.connectors(Some(&all[of_brokers])).map_err(Error::Usage)?;
    let (data, mut controller) =
        start_embedded_controller(&identity, allow_unauthenticated).await?;
    let controllers = Some(ControllerDirectories::open(&identity.voters, &data)?);
    let connections = ConnectionContext { connectors, controllers, ..ConnectionContext::default() };
    let (mut disk, context) = identity.open(&data, connections, node.record)?;
    let listening = open(&all).await?;
    let http_listener = http::bind(node.http.as_ref()).await?;
    let ready = format!("bootstrap: {}\n", addresses(&all, |listener| &listener.advertised));
    let found = |listener: &Listener| (Arc::clone(&listener.name), listener.advertised.clone());
    let mut others: Vec<_> = all.iter().map(found).collect();
    let (name, advertised) = others.remove(of_brokers);
    others.extend(advertise_to_clients.map(|at| (name, at)));
    let mut running = context.broker(id, advertised, Listeners(others.into()), &mut disk)?;
    accept(listening, acceptors, &running);
    serve_http(http_listener, &running);
    let end = tokio::select! {
        end = supervise(&mut running, Some(ready)) => end?,
        Some(ended) = async { Some((&mut controller.as_mut()?.node).await.ok()) } => {
            let reason = stop_reason(ended.as_ref()).to_string();
            return Err(CommandError::ControllerStopped { reason }.into());
        }
    };
    match end {
        End::Requested => running.close(),
        End::Orphaned => running.stop(),
    }
    running.stopped().await;
    if let Some(controller) = controller {
        controller.stop();
        controller.stopped().await;
    }
    clean_up(node.temporary, &end);
    Ok(())
}

/// Starts the controller of a node that has both roles. Returns the broker's data directory, and
/// the controller if there is one.
async fn start_embedded_controller(
    identity: &Identity,
    allow_unauthenticated: bool,
) -> Result<(PathBuf, Option<Running>), Error> {
    let Identity { id, data, .. } = identity;
    if !identity.is_voter() {
        return Ok((data.clone(), None));
    }
    if !identity.is_combined() {
        return Err(Error::Usage(SettingError::BrokerHasVoterId { id: *id }));
    }
    let arguments = Arguments { allow_unauthenticated, ..Arguments::default() };
    let dir = data.join(format!("controller-{id}"));
    let (controller, _) = identity.start_controller(&arguments, &dir, None, false).await?;
    Ok((data.join(format!("broker-{id}")), Some(controller)))
}

/// Handles stdin commands until shutdown. Prints the text in `ready` as soon as the node accepts
/// requests.
async fn supervise(running: &mut Running, mut ready: Option<String>) -> Result<End, CommandError> {
    let mut control = ControlInput::listen()?;
    let mut ready_poll = tokio::time::interval(READY_POLL_INTERVAL);
    let slow_start = warn_if_slow("the broker is not ready");
    tokio::pin!(slow_start);
    loop {
        let output = tokio::select! {
            input = control.next_status_request() => match input {
                Ok(format) => Some(format.line(running.status().await)),
                Err(end) => return Ok(end),
            },
            ended = &mut running.node => {
                let ended = ended.ok();
                let hint = match ended {
                    Some(Ended { is_replaced: true, .. }) => "; stop that process first",
                    Some(_) => "; restart the node after fixing the disk",
                    None => "",
                };
                let reason = stop_reason(ended.as_ref()).to_string();
                return Err(CommandError::NodeStopped { reason, hint });
            }
            () = &mut slow_start, if ready.is_some() => None,
            _ = ready_poll.tick(), if ready.is_some() => {
                if running.status().await.is_ready { ready.take() } else { None }
            }
        };
        if output.is_some_and(|output| !print(output)) {
            return Ok(End::Orphaned);
        }
    }
}
