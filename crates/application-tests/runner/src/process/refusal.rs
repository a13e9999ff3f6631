//! The connections that stop a test, with their fixes.

use std::fmt::{self, Display, Formatter};

use seedlog_sim_judge::tokens::token;
use seedlog_stores::Product;

use super::Peer;
use crate::history::Name;
use crate::network::{ServerKind, kind_by_port};

/// A command of the user.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Client {
    /// The process of the application that has this name.
    Application(String),
    Setup,
    Reset,
    Check,
    Send,
    Step,
    /// The command that builds the records of a step.
    Generator,
}

impl Client {
    pub const fn is_application(&self) -> bool {
        matches!(self, Client::Application(_))
    }

    pub fn name(&self) -> &str {
        match self {
            Client::Application(process) => process,
            Client::Setup => "--setup",
            Client::Reset => "--reset",
            Client::Check => "--check",
            Client::Send => "--send-command",
            Client::Step | Client::Generator => "the command of a step",
        }
    }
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

/// What may have reached a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exposure {
    /// The connection was refused.
    Nothing,
    /// What the application does before any trial has sent an input.
    Startup,
    Inputs,
    /// The requests of another command.
    Command,
}

/// A command has connected to a server without its proxy, or has tried to.
#[derive(Debug, thiserror::Error)]
pub struct Bypass {
    pub server: UserServer,
    pub client: Client,
    pub peer: Peer,
    pub exposure: Exposure,
}

impl Display for Bypass {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Bypass { server, client, peer, exposure } = self;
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
        let verb = if *exposure == Exposure::Nothing { "tried to connect" } else { "connected" };
        write!(f, "{option}: {} {verb} to {peer} without the proxy", client.name())?;
        let harm = format!("may have changed {data} there");
        match exposure {
            Exposure::Nothing => f.write_str(", which the test refused")?,
            Exposure::Startup => write!(f, "; no input was sent, so only its startup {harm}")?,
            Exposure::Inputs => write!(f, ", and {harm} (inputs have IDs from {} on)", token(0))?,
            Exposure::Command => write!(f, ", and {harm}")?,
        }
        write!(f, "; every connection must use {{{address}}}, as in --env 'NAME={{{address}}}'")?;
        if matches!(server, UserServer::OtherStore(_)) {
            write!(f, ", or be allowed with --ignore-call {peer}")?;
        }
        Ok(())
    }
}

/// A command has tried to connect to a server that the test does not know.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{} tried to connect to the undeclared server {peer}, which the test refused; {}; to let it \
     read and change the data there, pass --ignore-call {peer}",
    client.name(),
    self.fix()
)]
pub struct Refusal {
    pub client: Client,
    pub peer: Peer,
    /// The stores of the test of which it may be a second server.
    pub possible_stores: Vec<&'static Product>,
    /// Whether commands usually work without this server.
    pub is_optional: bool,
}

impl Refusal {
    fn fix(&self) -> String {
        if self.client == Client::Generator {
            return "build the records without a server other than {registry}".into();
        } else if self.possible_stores.is_empty() {
            return how_to_declare(kind_of(&self.peer));
        }
        let stores = self.possible_stores.iter().map(|product| format!("{{{}}}", product.option));
        format!("for a store of the test, connect to {}", Vec::from_iter(stores).join(" or "))
    }
}

/// Returns the kind of server that usually has the port of a peer.
pub fn kind_of(peer: &Peer) -> ServerKind {
    peer.address().and_then(|address| kind_by_port(address.port())).unwrap_or(ServerKind::Unknown)
}

pub fn how_to_declare(kind: ServerKind) -> String {
    if let ServerKind::Store(Product { usage, option, .. }) = kind {
        format!("for a private server, pass {usage}, and make it connect to {{{option}}}")
    } else if kind == ServerKind::Kafka {
        "make it connect to {bootstrap}, or pass --isolate".into()
    } else {
        "pass --http NAME for a stub or --tcp NAME=HOST:PORT for a proxy, and make it connect to \
         {NAME}"
            .into()
    }
}
