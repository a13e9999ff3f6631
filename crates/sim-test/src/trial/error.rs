//! Why a trial ends early.

use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;

use seedlog_stores::{Product, StoreError};

use crate::cluster::ClusterError;
use crate::dependency::{DependencyError, Unsafe};
use crate::fault::InvalidFault;
use crate::history::Name;
use crate::inputs::InputError;
use crate::process::{Peer, ProcessError};
use crate::queries::BadQuery;

#[derive(Debug)]
pub enum Stop {
    /// The trial has no result, and the test goes on.
    Stalled(Stall),
    /// The search no longer needs the trial, or the budget is spent.
    Aborted,
    /// The test cannot go on.
    Fatal(Fatal),
}

impl From<Stall> for Stop {
    fn from(stall: Stall) -> Stop {
        Stop::Stalled(stall)
    }
}

impl From<Fatal> for Stop {
    fn from(fatal: Fatal) -> Stop {
        Stop::Fatal(fatal)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    NoCoordinators,
    SinkNotEmpty,
    NoProgress,
    NeverIdle,
    KeepsExiting,
    Invariant,
    /// Inputs stay in this table.
    Queued(Name),
    /// This instance tried to commit a transaction that the test had aborted.
    AbortedTooEarly(Name),
    /// The logs or the tables could not be read, for this reason.
    Unreadable(String),
}

impl From<ClusterError> for Stall {
    fn from(error: ClusterError) -> Stall {
        Stall::Unreadable(error.to_string())
    }
}

impl From<StoreError> for Stall {
    fn from(error: StoreError) -> Stall {
        Stall::Unreadable(error.to_string())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    #[error("cannot create {}: {source}", path.display())]
    Directory { path: PathBuf, source: std::io::Error },
    #[error("{}: the command {reason}", option.trim_start_matches('-'))]
    Preparation { option: &'static str, reason: String },
    #[error("volume {volume}: cannot copy its files: {source}")]
    Volume { volume: String, source: std::io::Error },
    #[error(
        "{owner}: its image switches from root to the user or group ID {id}, and a test has only \
         one user; start it as that user with --user, and if its entry point needs root, replace \
         that with --entrypoint"
    )]
    OtherUser { owner: Name, id: u32 },
    #[error("{0}")]
    Step(String),
    #[error(transparent)]
    Query(#[from] Box<BadQuery>),
    #[error(transparent)]
    Clock(#[from] seedlog_clock::Unavailable),
    #[error("--isolate: {0}")]
    Isolation(#[from] seedlog_isolation::Unavailable),
    #[error("--isolate: a private network has failed: {0}")]
    Network(std::io::Error),
    #[error(transparent)]
    Fault(#[from] InvalidFault),
    #[error(transparent)]
    Bypass(#[from] Bypass),
    #[error(transparent)]
    Unsafe(#[from] Unsafe),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Dependency(#[from] DependencyError),
    #[error(transparent)]
    Input(#[from] InputError),
    #[error(transparent)]
    Command(#[from] ProcessError),
}

/// A server of the user that the application may reach only through a proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserServer {
    Kafka,
    /// The server whose database the trials copy.
    Store(&'static Product),
    /// A server of the same product as a private one.
    OtherStore(&'static Product),
    Http(Name),
    Tcp(Name),
}

#[derive(Debug)]
pub enum Client {
    Application {
        process: String,
        /// Whether any trial had sent an input.
        had_inputs: bool,
    },
    /// A process of the application, whose connection did not reach the server.
    Refused { process: String },
    /// The command of this option.
    Script(&'static str),
}

/// A command has connected to a server without its proxy.
#[derive(Debug, thiserror::Error)]
pub struct Bypass {
    pub server: UserServer,
    pub client: Client,
    pub peer: Peer,
}

impl Display for Bypass {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Bypass { server, client, peer } = self;
        let option = match server {
            UserServer::Kafka => "--kafka".into(),
            UserServer::Store(product) | UserServer::OtherStore(product) => {
                format!("--{}", product.option)
            }
            UserServer::Http(name) => format!("--http {name}"),
            UserServer::Tcp(name) => format!("--tcp {name}"),
        };
        let data = match server {
            UserServer::Kafka => "topics or groups",
            UserServer::Store(_) | UserServer::OtherStore(_) => "your own databases",
            UserServer::Http(_) | UserServer::Tcp(_) => "data",
        };
        let address = match server {
            UserServer::Kafka => "bootstrap",
            UserServer::Store(product) | UserServer::OtherStore(product) => product.option,
            UserServer::Http(name) | UserServer::Tcp(name) => name,
        };
        let name = match client {
            Client::Refused { process } | Client::Application { process, .. } => process.as_str(),
            Client::Script(option) => option,
        };
        let is_refused = matches!(client, Client::Refused { .. });
        let verb = if is_refused { "tried to connect" } else { "connected" };
        write!(f, "{option}: {name} {verb} to {peer} without the proxy")?;
        if is_refused {
            f.write_str(", which the test refused")?;
        } else if matches!(client, Client::Script(_)) {
            write!(f, ", and may have changed {data} there")?;
        } else if matches!(client, Client::Application { had_inputs: true, .. }) {
            let first = crate::inputs::token(0);
            write!(f, ", and may have changed {data} there (inputs have IDs from {first} on)")?;
        } else {
            write!(f, "; no input was sent, so only its startup may have changed {data} there")?;
        }
        write!(f, "; every connection must use {{{address}}}, as in --env 'NAME={{{address}}}'")?;
        if let Some(address) =
            peer.address().filter(|_| matches!(server, UserServer::OtherStore(_)))
        {
            write!(f, ", or be allowed with --ignore-call {address}")?;
        }
        Ok(())
    }
}
