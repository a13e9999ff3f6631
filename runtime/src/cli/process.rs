//! `seedlog controller` and `seedlog broker`, which each run one node.

use std::path::PathBuf;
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
use crate::address::endpoint;
use crate::disk::{Disk, Files};
use crate::mailbox::Clock;
use crate::node::Network;
use crate::quorum::{self, ControllerDirectories};
use crate::security::listeners::{self, Arguments};
use crate::security::{Acceptor, Listener, raise_open_file_limit};
use crate::server::{Ended, NodeContext, Running, why};
use crate::socket::{self, ConnectionContext, bind};
use crate::{http, log};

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
}

impl Identity {
    /// Opens the data directory and builds the node's context.
    fn open(
        self,
        connections: ConnectionContext,
        record: Option<PathBuf>,
    ) -> Result<(Disk, NodeContext), String> {
        let context = NodeContext {
            voters: self.voters,
            config: self.config,
            network: Network::Sockets(Arc::new(connections)),
            clock: Clock::start(),
            record,
        };
        Ok((Disk::Files(Box::new(Files::open(&self.data)?)), context))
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
async fn open(listeners: &[Listener]) -> Result<Vec<TcpListener>, String> {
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
    raise_open_file_limit();
    let identity = node.identity().map_err(Error::Usage)?;
    let id = identity.id;
    log::set_node_name(format!("controller {id}"));
    let Some(own) = identity.voters.iter().find(|voter| voter.key.node == id).cloned() else {
        let message = format!("this controller is missing from --voters; add {id}@HOST:PORT");
        return Err(Error::Usage(message));
    };
    let prepare = || {
        let (settings, arguments) = (&identity.settings, Arguments { listen, advertise: None });
        let all = listeners::read(settings, Role::Controller, arguments, own.endpoint.clone())?;
        node.check_open(settings, &all)?;
        let acceptors = identity.acceptors(&all, Role::Controller, 0)?;
        Ok((all, acceptors, identity.connectors(None)?))
    };
    let (all, mut acceptors, connectors) = prepare().map_err(Error::Usage)?;
    let data = identity.data.clone();
    let connections = ConnectionContext { connectors, ..ConnectionContext::default() };
    let (disk, context) = identity.open(connections, node.record)?;
    let directory: Arc<str> = quorum::directory_id(&data)?.into();
    for acceptor in &mut acceptors {
        acceptor.server.directory = Some(Arc::clone(&directory));
    }
    let listening = open(&all).await?;
    let http_listener = http::bind(node.http.as_ref()).await?;
    let mut running = context.controller(&own, disk, with_brokers)?;
    accept(listening, acceptors, &running);
    serve_http(http_listener, &running);
    print(format!("controller {id} listens on {}\n", addresses(&all, |listener| &listener.at)));
    let end = supervise(&mut running, None).await?;
    running.stop();
    running.stopped().await;
    clean_up(node.temporary, &end);
    Ok(())
}

pub async fn broker(args: BrokerArgs) -> Result<(), Error> {
    let BrokerArgs { node, listen, advertise } = args;
    raise_open_file_limit();
    let identity = node.identity().map_err(Error::Usage)?;
    let id = identity.id;
    log::set_node_name(format!("broker {id}"));
    if identity.voters.iter().any(|voter| voter.key.node == id) {
        return Err(Error::Usage(format!(
            "--id {id} is the ID of a controller in --voters; choose another"
        )));
    }
    let prepare = || {
        let (settings, arguments) = (&identity.settings, Arguments { listen, advertise });
        let default = Endpoint { host: "127.0.0.1".into(), port: 9092 };
        let all = listeners::read(settings, Role::Broker, arguments, default)?;
        node.check_open(settings, &all)?;
        let of_brokers = listeners::of_brokers(settings, &all)?;
        let acceptors = identity.acceptors(&all, Role::Broker, of_brokers)?;
        let connectors = identity.connectors(Some(&all[of_brokers]))?;
        Ok((all, of_brokers, acceptors, connectors))
    };
    let prepared = prepare().map_err(Error::Usage)?;
    let (all, of_brokers, acceptors, connectors) = prepared;
    let controllers = Some(ControllerDirectories::open(&identity.voters, &identity.data)?);
    let connections = ConnectionContext { connectors, controllers, ..ConnectionContext::default() };
    let (mut disk, context) = identity.open(connections, node.record)?;
    let listening = open(&all).await?;
    let http_listener = http::bind(node.http.as_ref()).await?;
    let ready = format!("bootstrap: {}\n", addresses(&all, |listener| &listener.found));
    let found = |listener: &Listener| (Arc::clone(&listener.name), listener.found.clone());
    let mut others: Vec<_> = all.iter().map(found).collect();
    let (_, own) = others.remove(of_brokers);
    let mut running = context.broker(id, (own, Listeners(others.into())), &mut disk)?;
    accept(listening, acceptors, &running);
    serve_http(http_listener, &running);
    let end = supervise(&mut running, Some(ready)).await?;
    match end {
        End::Requested => running.close(),
        End::Orphaned => running.stop(),
    }
    running.stopped().await;
    clean_up(node.temporary, &end);
    Ok(())
}

/// Handles stdin commands until shutdown. Prints the text in `ready` as soon as the node accepts
/// requests.
async fn supervise(running: &mut Running, mut ready: Option<String>) -> Result<End, String> {
    let mut control = ControlInput::listen()?;
    let mut ready_poll = tokio::time::interval(READY_POLL_INTERVAL);
    let slow_start = warn_if_slow("the broker is not ready");
    tokio::pin!(slow_start);
    loop {
        let output = tokio::select! {
            input = control.next_status_request() => match input {
                Ok(()) => Some(running.status().await.1 + "\n"),
                Err(end) => return Ok(end),
            },
            ended = &mut running.node => {
                let ended = ended.ok();
                let hint = match ended {
                    Some(Ended { is_replaced: true, .. }) => "; stop that process first",
                    Some(_) => "; restart the node after fixing the disk",
                    None => "",
                };
                return Err(format!("the node stopped: {}{hint}", why(ended.as_ref())));
            }
            () = &mut slow_start, if ready.is_some() => None,
            _ = ready_poll.tick(), if ready.is_some() => {
                if running.status().await.0 { ready.take() } else { None }
            }
        };
        if output.is_some_and(|output| !print(output)) {
            return Ok(End::Orphaned);
        }
    }
}
