//! The instances that share the `{http-port}` of an isolated command, as behind a load balancer.

use std::net::SocketAddr;

use crate::instance::Instance;

/// A running instance that accepts connections.
#[derive(Clone, Debug)]
pub struct Server {
    pub instance: Instance,
    pub address: SocketAddr,
}

#[derive(Default)]
pub struct Rotation {
    /// It is that of the first instance, and stays the same across restarts.
    port: Option<u16>,
    servers: Vec<Server>,
    connections: usize,
}

impl Rotation {
    /// Follows the running instances, and returns their common port.
    pub fn update(&mut self, servers: &[Server]) -> Option<u16> {
        self.servers = servers.to_vec();
        self.port = self.port.or(servers.first().map(|server| server.address.port()));
        self.port
    }

    /// Returns the instances to try for the next connection, if that is to their common port.
    pub fn next(&mut self, port: u16) -> Option<Vec<Server>> {
        self.port.filter(|common| *common == port)?;
        self.connections += 1;
        let mut servers = self.servers.clone();
        servers.rotate_left(self.connections.checked_rem(self.servers.len()).unwrap_or(0));
        Some(servers)
    }
}
