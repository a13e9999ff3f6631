//! Lets a command outside the trials reach its schema registry, and the named servers.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Mutex;

use seedlog_isolation::{Destination, Progress, Route, Router};

use super::{descendants, lock, refused_write};
use crate::history::{HostPort, RefusedWrite};
use crate::network::{exemption, is_log_socket, is_optional_socket, is_update_check};
use crate::spec::DirectServers;

/// The first thing that a command has tried in vain.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Refusal {
    #[error(
        "it tried to connect to {0}, which the test refused; build the records without a server \
         other than {{registry}}, or pass --ignore-call {0}"
    )]
    Server(String),
    #[error("it tried to change {}, which the test refused; {}", .0.path, .0.advice())]
    Write(RefusedWrite),
    #[error("its private network has failed: {0}")]
    Network(String),
}

pub struct DialogRouter {
    pub registry: SocketAddr,
    pub direct: DirectServers,
    pub refusal: Mutex<Option<Refusal>>,
}

impl DialogRouter {
    fn refuse(&self, refusal: Refusal) {
        lock(&self.refusal).get_or_insert(refusal);
    }
}

impl Router for DialogRouter {
    fn route(&self, destination: &Destination) -> Route {
        let to = HostPort::new(&destination.host(), destination.port());
        if to == self.registry.into() {
            return TcpStream::connect(self.registry).map_or(Route::Refuse, Route::Forward);
        } else if let Some(server) = self.direct.server_at(&to, false) {
            return server.connect();
        } else if !is_update_check(&to) && exemption(&to, None).is_none() {
            self.refuse(Refusal::Server(to.to_string()));
        }
        Route::Refuse
    }

    fn inspect(&self, _: &Destination, _: &[u8], _: Progress) -> Route {
        Route::Refuse
    }

    fn allows_socket(&self, path: &Path) -> bool {
        let is_allowed = is_log_socket(path) || self.direct.socket_at(path).is_some();
        if !is_allowed && !is_optional_socket(path, path.exists()) {
            self.refuse(Refusal::Server(path.display().to_string()));
        }
        is_allowed
    }

    fn dropped_datagram(&self, _: &Destination) {}

    fn refused_change(&self, path: &Path) {
        refused_write(path).into_iter().for_each(|write| self.refuse(Refusal::Write(write)));
    }

    fn allows_signal(&self, process: u32) -> bool {
        descendants::may_be_command(process)
    }

    fn failed(&self, error: io::Error) {
        self.refuse(Refusal::Network(error.to_string()));
    }
}
