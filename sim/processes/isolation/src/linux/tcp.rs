//! Makes the calls of `listen` and `connect` in the place of a command.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog_clock::lock;
use socket2::{Domain, Socket};

use super::call::{Call, Response};
use super::context::Context;
use super::listeners::Listener;
use super::{gateway, relay};
use crate::{Destination, Route};

/// Returns the TCP socket of a call, unless it is known to have an address already.
fn socket_of(context: &Context, call: &Call, name: &Path) -> io::Result<Option<Arc<Socket>>> {
    let socket = match &context.loopback {
        Some(loopback) => {
            loopback.get(name).filter(|known| !known.is_datagram).and_then(|known| known.copy)
        }
        None => call.tcp_socket()?.map(Arc::new),
    };
    // With Nagle's algorithm, bytes could be in flight while the simulated clock is idle.
    if let Some(socket) = socket.as_ref().filter(|_| context.clock.is_simulated()) {
        let _ = socket.set_tcp_nodelay(true);
    }
    Ok(socket)
}

pub fn listen(context: &Context, call: &Call) -> io::Result<Response> {
    let name = call.target(0)?;
    let Some(socket) = socket_of(context, call, &name)? else { return Ok(Response::Continue) };
    let mut requested = None;
    if let Some(loopback) = &context.loopback {
        // The kernel would bind it to all interfaces.
        if loopback.get(&name).is_some_and(|known| known.requested.is_none()) {
            let any: SocketAddr = match socket.domain()? {
                Domain::IPV4 => (Ipv4Addr::UNSPECIFIED, 0).into(),
                _ => (Ipv6Addr::UNSPECIFIED, 0).into(),
            };
            if let failure @ Response::Fail(_) = loopback.bind(&name, any, &context.listeners)? {
                return Ok(failure);
            }
        }
        requested = loopback.get(&name).and_then(|known| known.requested);
    }
    if let failure @ Err(_) = socket.listen(call.int(1)) {
        return Ok(Response::of(failure));
    }
    context.loopback.iter().for_each(|loopback| loopback.change(&name, |known| known.copy = None));
    let actual = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData)?;
    context.listeners.add(name, Listener { requested: requested.unwrap_or(actual), actual });
    Ok(Response::SUCCESS)
}

/// A listener on all addresses gets `localhost`, but not the other names. One on 127.0.0.1 also
/// keeps ::1 from the router, because clients try both.
fn own_listener(context: &Context, destination: &Destination) -> io::Result<Option<Listener>> {
    let host = destination.address.ip();
    let mut listeners = context.listeners.at_port(destination.port())?;
    listeners.retain(|listener| destination.is_local() || listener.requested.ip() == host);
    let is_same_family = |listener: &Listener| listener.requested.is_ipv4() == host.is_ipv4();
    Ok(listeners.iter().copied().find(is_same_family).or(listeners.first().copied()))
}

/// A call of `connect` with a TCP socket that has no connection yet.
struct Attempt<'a> {
    context: &'a Arc<Context>,
    call: &'a Call,
    name: PathBuf,
    socket: Arc<Socket>,
    address: SocketAddr,
}

impl Attempt<'_> {
    /// Closes the copy of the socket first, so that the command's `close` ends the connection.
    fn finish(self, response: Response, is_refused: bool) {
        let Attempt { context, call, name, socket, address } = self;
        let is_connected = gateway::has_begun(response) && !is_refused;
        // A script that waits for a server may try again with the same blocking socket.
        let may_try_again = !is_connected && !matches!(response, Response::Fail(libc::EINPROGRESS));
        if let Some(loopback) = context.loopback.as_ref().filter(|_| !may_try_again) {
            loopback.change(&name, |known| {
                known.copy = None;
                known.connect_error = if is_connected { libc::EISCONN } else { libc::ECONNREFUSED };
            });
        }
        if is_connected {
            lock(&context.peers).insert(name, address);
        }
        drop(socket);
        call.respond(response);
    }

    fn connect_to_own(self, listener: Listener) {
        if self.context.loopback.is_none() {
            self.call.respond(Response::Continue);
            return;
        }
        let actual = match listener.actual.ip().to_canonical() {
            std::net::IpAddr::V6(_) if self.address.is_ipv6() => listener.actual,
            std::net::IpAddr::V6(_) => return self.refuse(),
            std::net::IpAddr::V4(host) => {
                gateway::in_family_of(self.address, host, listener.actual.port())
            }
        };
        let response = gateway::redirect(&self.socket, actual);
        self.finish(response, false);
    }

    fn refuse(self) {
        let response = gateway::refuse(&self.socket, self.address);
        self.finish(response, true);
    }

    fn follow(self, route: Route, destination: Destination) -> io::Result<()> {
        let context = self.context;
        if matches!(route, Route::Refuse) {
            self.refuse();
            return Ok(());
        }
        let connected =
            context.gateway.connect(&self.socket, self.address, context.names.own_address)?;
        match (connected.stream, route) {
            (Some(client), Route::Accept(accept)) => accept(client),
            (Some(client), route) => {
                context.spawn(move |context| relay::serve(context, &destination, client, route))?;
            }
            (None, _) => {}
        }
        self.finish(connected.response, false);
        Ok(())
    }
}

/// Responds to `connect` with an Internet address, unless it is for a UDP socket without
/// namespaces.
pub fn connect(context: &Arc<Context>, call: &Call, address: SocketAddr) -> io::Result<()> {
    let name = call.target(0)?;
    // Some clients call `connect` again to learn the result.
    let socket = socket_of(context, call, &name)?.filter(|socket| socket.peer_addr().is_err());
    let Some(socket) = socket else {
        call.respond(context.loopback.as_ref().map_or(Response::Continue, |loopback| {
            Response::Fail(loopback.get(&name).map_or(libc::EISCONN, |known| known.connect_error))
        }));
        return Ok(());
    };
    let destination = context.names.destination(address);
    let attempt = Attempt { context, call, name, socket, address };
    match own_listener(context, &destination)? {
        Some(listener) => match context.router.route_to_own_port(destination.port()) {
            Some(route) => attempt.follow(route, destination)?,
            None => attempt.connect_to_own(listener),
        },
        None => attempt.follow(context.router.route(&destination), destination)?,
    }
    Ok(())
}
