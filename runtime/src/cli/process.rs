//! `seedlog controller` and `seedlog broker`: one node of a cluster as a process of its own.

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
use crate::quorum::{self, Known};
use crate::security::listeners::{self, Arguments};
use crate::security::{Acceptor, Listener, open_files};
use crate::server::{Ended, NodeContext, Running, why};
use crate::socket::{self, ConnectionContext, bind};
use crate::{http, log};

/// How often a broker is asked whether it serves yet.
const LOOK: Duration = Duration::from_millis(10);

/// How long nodes take to end when whoever has started them is gone.
const CLEANUP_DELAY: Duration = Duration::from_millis(300);

const CONTROLLER_HELP: &str = "\
A controller keeps what the cluster knows of itself: its brokers, topics and leaders. One is \
enough to begin with; of three, one may fail.

    seedlog controller --id 101 --voters 101@127.0.0.1:9191 --data ./controller

It ends in order at SIGTERM, Ctrl-C, or `quit` on its input, and `status` there says whom it \
follows. Started again with the same directory, it goes on where it was, whatever has ended it.";

const BROKER_HELP: &str = "\
A broker keeps records and serves clients. These two and a controller (`seedlog controller \
--help`) are a cluster:

    seedlog broker --id 1 --listen 127.0.0.1:9092 --voters 101@127.0.0.1:9191 --data ./broker-1
    seedlog broker --id 2 --listen 127.0.0.1:9093 --voters 101@127.0.0.1:9191 --data ./broker-2

It prints `bootstrap:` once it serves. At SIGTERM, Ctrl-C, or `quit` on its input, it hands over \
what it leads, and ends; `status` there says what it leads. Started again with the same directory, \
it has its records still, whatever has ended it.";

#[derive(Args)]
#[command(after_help = CONTROLLER_HELP)]
#[command(after_long_help = format!("{CONTROLLER_HELP}\n\n{}", settings_help()))]
pub struct ControllerArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Where to listen, if not where --voters says that others find it.
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    listen: Option<Endpoint>,
    /// All brokers start with it, as after a power cut: those that it remembers are gone, and may
    /// register anew at once.
    #[arg(long)]
    with_brokers: bool,
}

#[derive(Args)]
#[command(after_help = BROKER_HELP)]
#[command(after_long_help = format!("{BROKER_HELP}\n\n{}", settings_help()))]
pub struct BrokerArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Where to listen; 127.0.0.1:9092 if nothing is said (listeners).
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    listen: Option<Endpoint>,
    /// Where clients and other brokers find it, if not there (advertised.listeners).
    #[arg(long, value_name = "HOST:PORT", value_parser = endpoint)]
    advertise: Option<Endpoint>,
}

impl Identity {
    /// The disk, and what is around the node.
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

/// Removes what nobody is left to remove, once all others have ended for the same reason.
fn leave(temporary: Option<PathBuf>, end: &End) {
    if let (Some(room), End::Orphaned) = (temporary, end) {
        std::thread::sleep(CLEANUP_DELAY);
        let _ = std::fs::remove_dir_all(room);
    }
}

fn serve_pages(listener: Option<TcpListener>, node: &Running) {
    if let Some(listener) = listener {
        tokio::spawn(http::serve(listener, node.handle.clone()));
    }
}

/// Opens all listeners of a node.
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

/// The addresses of listeners; with their names, if there are several.
fn addresses(all: &[Listener], address: fn(&Listener) -> &Endpoint) -> String {
    let one = |listener: &Listener| match all {
        [_] => address(listener).to_string(),
        _ => format!("{}://{}", listener.name, address(listener)),
    };
    all.iter().map(one).collect::<Vec<_>>().join(",")
}

pub async fn controller(args: ControllerArgs) -> Result<(), Error> {
    let ControllerArgs { node, listen, with_brokers } = args;
    open_files();
    let identity = node.identity().map_err(Error::Usage)?;
    let id = identity.id;
    log::speak_as(format!("controller {id}"));
    let Some(own) = identity.voters.iter().find(|voter| voter.key.node == id).cloned() else {
        let message = format!("--voters does not name this controller: it needs {id}@HOST:PORT");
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
    let pages = http::bind(node.http.as_ref()).await?;
    let mut running = context.controller(&own, disk, with_brokers)?;
    accept(listening, acceptors, &running);
    serve_pages(pages, &running);
    print(format!("controller {id} listens on {}\n", addresses(&all, |listener| &listener.at)));
    let end = attend(&mut running, None).await?;
    running.stop();
    running.stopped().await;
    leave(node.temporary, &end);
    Ok(())
}

pub async fn broker(args: BrokerArgs) -> Result<(), Error> {
    let BrokerArgs { node, listen, advertise } = args;
    open_files();
    let identity = node.identity().map_err(Error::Usage)?;
    let id = identity.id;
    log::speak_as(format!("broker {id}"));
    if identity.voters.iter().any(|voter| voter.key.node == id) {
        return Err(Error::Usage(format!("--id {id}: a controller has that number")));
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
    let controllers = Some(Known::open(&identity.voters, &identity.data)?);
    let connections = ConnectionContext { connectors, controllers, ..ConnectionContext::default() };
    let (mut disk, context) = identity.open(connections, node.record)?;
    let listening = open(&all).await?;
    let pages = http::bind(node.http.as_ref()).await?;
    let ready = format!("bootstrap: {}\n", addresses(&all, |listener| &listener.found));
    let found = |listener: &Listener| (Arc::clone(&listener.name), listener.found.clone());
    let mut others: Vec<_> = all.iter().map(found).collect();
    let (_, own) = others.remove(of_brokers);
    let mut running = context.broker(id, (own, Listeners(others.into())), &mut disk)?;
    accept(listening, acceptors, &running);
    serve_pages(pages, &running);
    let end = attend(&mut running, Some(ready)).await?;
    match end {
        End::Requested => running.close(),
        End::Orphaned => running.stop(),
    }
    running.stopped().await;
    leave(node.temporary, &end);
    Ok(())
}

/// Answers what the node is asked until it has to end. Says that it is ready once it serves.
async fn attend(running: &mut Running, mut ready: Option<String>) -> Result<End, String> {
    let mut control = ControlInput::listen()?;
    let mut look = tokio::time::interval(LOOK);
    let slow_start = warn_if_slow("the broker does not serve");
    tokio::pin!(slow_start);
    loop {
        let answer = tokio::select! {
            asked = control.asked() => match asked {
                Ok(()) => Some(running.status().await.1 + "\n"),
                Err(end) => return Ok(end),
            },
            ended = &mut running.node => {
                let ended = ended.ok();
                let cure = match ended {
                    Some(Ended { is_replaced: true, .. }) => "; start it again if that one is gone",
                    Some(_) => "; start it again once that works",
                    None => "",
                };
                return Err(format!("it has stopped: {}{cure}", why(ended.as_ref())));
            }
            () = &mut slow_start, if ready.is_some() => None,
            _ = look.tick(), if ready.is_some() => {
                if running.status().await.0 { ready.take() } else { None }
            }
        };
        if answer.is_some_and(|answer| !print(answer)) {
            return Ok(End::Orphaned);
        }
    }
}
