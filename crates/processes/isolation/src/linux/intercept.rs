//! Handles the socket calls of one command and its descendants.

use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;

use libc::POLLIN;
use socket2::Socket;

use super::call::{Address, Call, Response};
use super::context::Context;
use super::identity::Identity;
use super::{gateway, relay, sys, unix};
use crate::{Destination, Route};

/// Receives the listener of the command's filter, and serves it until the processes are gone.
/// A command in a container has an identity.
pub fn serve(
    context: &Arc<Context>,
    command: UnixStream,
    identity: Option<&Identity>,
) -> io::Result<()> {
    if context.wait([sys::interest(&command, POLLIN)], None)?.is_none() {
        return Ok(());
    }
    let Some(listener) = sys::receive_descriptor(command)?.map(Arc::new) else { return Ok(()) };
    while let Some([events]) = context.wait([sys::interest(&listener, POLLIN)], None)?
        && events & libc::POLLHUP == 0
    {
        let _hold = context.clock.hold();
        if events & POLLIN != 0
            && let Some(call) = Call::receive(&listener)?
            && let Err(error) = handle(context, &call, identity).or_else(|error| call.fail(error))
        {
            context.router.failed(error);
        }
    }
    Ok(())
}

fn handle(context: &Arc<Context>, call: &Call, identity: Option<&Identity>) -> io::Result<()> {
    let on_path = |path: &Path| match identity {
        // A container has no sockets but its own.
        Some(_) => Ok(Response::Continue),
        None => unix::decide(context, call, path),
    };
    let response = match call.number() {
        _ if let Some(response) = identity.and_then(|identity| identity.decide(call)) => response,
        libc::SYS_listen => listen(context, call)?,
        libc::SYS_getpeername => get_peer_name(context, call)?,
        libc::SYS_sendto => match call.address(4)? {
            Address::Path(path) => on_path(&path)?,
            Address::Internet(_) | Address::Other => Response::Continue,
        },
        _ => match call.address(1)? {
            Address::Internet(address) => return connect(context, call, address),
            Address::Path(path) => on_path(&path)?,
            Address::Other => Response::Continue,
        },
    };
    call.respond(response);
    Ok(())
}

/// With Nagle's algorithm, bytes could be in flight while the simulated clock is idle.
fn prepare_for_clock(context: &Context, socket: &Socket) {
    if context.clock.is_simulated() {
        let _ = socket.set_tcp_nodelay(true);
    }
}

fn listen(context: &Context, call: &Call) -> io::Result<Response> {
    let Some(socket) = call.tcp_socket()? else { return Ok(Response::Continue) };
    prepare_for_clock(context, &socket);
    // An unbound socket gets its port from this call. The caller's own call repeats any error.
    if socket.listen(call.int(1)).is_ok()
        && let Some(address) = socket.local_addr()?.as_socket()
    {
        context.sockets.add_port(address.port());
        return Ok(Response::Succeed);
    }
    Ok(Response::Continue)
}

fn get_peer_name(context: &Context, call: &Call) -> io::Result<Response> {
    match call.tcp_socket()?.and_then(|socket| context.gateway.original_peer(&socket)) {
        Some(peer) => call.write_peer(peer).map(|()| Response::Succeed),
        None => Ok(Response::Continue),
    }
}

/// A listener on all addresses gets `localhost`, but not the other names. One on 127.0.0.1 also
/// keeps ::1 from the router, because clients try both.
fn is_served_inside(context: &Context, destination: &Destination) -> io::Result<bool> {
    let hosts = context.sockets.hosts_listening_on(destination.port())?;
    Ok(hosts.iter().any(|host| destination.is_local() || *host == destination.address.ip()))
}

fn connect(context: &Arc<Context>, call: &Call, address: SocketAddr) -> io::Result<()> {
    // Some clients call `connect` again to learn the result.
    if let Some(socket) = call.tcp_socket()?.filter(|socket| socket.peer_addr().is_err()) {
        prepare_for_clock(context, &socket);
        if !is_served_inside(context, &context.names.destination(address))? {
            let call = call.clone();
            return context.spawn(move |context| route(context, &call, socket, address));
        }
    }
    call.respond(Response::Continue);
    Ok(())
}

fn route(context: &Context, call: &Call, socket: Socket, address: SocketAddr) -> io::Result<()> {
    let hold = context.clock.hold();
    let destination = context.names.destination(address);
    let route = context.router.route(&destination);
    if matches!(route, Route::Refuse) {
        call.respond(gateway::refuse(socket, address));
        return Ok(());
    }
    let connected = match context.gateway.connect(socket, address, context.names.own_address) {
        Ok(connected) => connected,
        Err(error) => return call.fail(error),
    };
    call.respond(connected.response);
    drop(hold);
    connected.stream.map_or(Ok(()), |client| relay::serve(context, &destination, client, route))
}
