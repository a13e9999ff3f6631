//! Gives commands one address for all instances, so that a client can retry across a restart.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::sync::{Arc, Mutex};
use std::thread;

use seedlog_clock::lock;
use seedlog_proxy::{
    Address, Decision, Framing, Interceptor, Link, Proxy, Request, Response, ServerClock, Session,
    Socket,
};

use super::Server;
use crate::process::{Parameters, port};

/// The running instances, which get the connections in turn.
#[derive(Default)]
struct Targets(Mutex<Vec<SocketAddr>>);

fn relay(from: &Socket, to: &Socket) {
    let mut bytes = Vec::new();
    while from.read(&mut bytes) > 0 && to.write(&bytes).is_ok() {
        bytes.clear();
    }
    to.shutdown(Shutdown::Write);
}

impl Framing for Targets {
    fn serve(&self, link: &Link, _: &mut dyn Session) -> io::Result<()> {
        let mut targets = lock(&self.0);
        if targets.is_empty() {
            return Ok(());
        }
        targets.rotate_left(1);
        let address = Address::Tcp(targets.clone());
        drop(targets);
        let server = link.connect(&address)?;
        thread::scope(|scope| {
            thread::Builder::new().spawn_scoped(scope, || relay(&server, &link.client))?;
            relay(&link.client, &server);
            Ok(())
        })
    }
}

/// The traffic is neither recorded nor disturbed.
struct Unobserved;

impl Interceptor for Unobserved {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(Unobserved))
    }
}

impl Session for Unobserved {
    fn request(&mut self, _: &Request) -> Decision {
        Decision::Forward
    }

    fn response(&mut self, _: &Response) -> bool {
        true
    }

    fn problem(&mut self, _: &str) {}
}

#[derive(Default)]
pub struct Balancer {
    targets: Arc<Targets>,
    has_seen_server: bool,
    /// There is none for UDP, or in a private network, whose router has the rotation.
    proxy: Option<Proxy>,
}

impl Balancer {
    /// Follows the running instances, and sets `{http-port}` for the next command.
    pub fn update(&mut self, servers: &[Server], parameters: &mut Parameters) {
        if parameters.network.is_some() {
            parameters.http_port = lock(&parameters.rotation).update(servers);
            return;
        }
        let direct = servers.first().map(|server| server.address.port());
        if let Some(first) = direct
            && !std::mem::replace(&mut self.has_seen_server, true)
            && port::open_address(first).is_some()
        {
            self.proxy = Proxy::start(
                self.targets.clone(),
                Arc::new(Unobserved),
                &parameters.clock,
                ServerClock::Shared,
            )
            .ok();
        }
        let mut targets = lock(&self.targets.0);
        if targets.len() != servers.len()
            || !servers.iter().all(|server| targets.contains(&server.address))
        {
            *targets = servers.iter().map(|server| server.address).collect();
        }
        parameters.http_port = self.proxy.as_ref().map(|proxy| proxy.address().port()).or(direct);
    }
}
