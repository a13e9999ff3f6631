//! Handles the calls of one command and its descendants.

use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use libc::POLLIN;
use seedlog_clock::lock;
use seedlog_ptrace::network::Address;
use seedlog_ptrace::procfs;

use super::call::{Call, Response};
use super::context::Context;
use super::identity::Identity;
use super::message::Message;
use super::udp::Udp;
use super::{changes, sys, tcp, unix};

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

/// Passes a call on if it is for a UDP socket in a network without a namespace.
fn with_udp(
    context: &Context,
    call: &Call,
    handle: impl FnOnce(&Udp<'_>) -> io::Result<Response>,
) -> io::Result<Option<Response>> {
    let Some(loopback) = &context.loopback else { return Ok(None) };
    let name = &call.target(0)?;
    let Some(known) = loopback.get(name).filter(|known| known.is_datagram) else { return Ok(None) };
    handle(&Udp { context, loopback, call, name, known }).map(Some)
}

fn handle(context: &Arc<Context>, call: &Call, identity: Option<&Identity>) -> io::Result<()> {
    let response = match call.number() {
        _ if let Some(response) = identity.and_then(|identity| identity.decide(call)) => response,
        _ if let Some(response) = changes::decide(context, call) => response?,
        libc::SYS_socket if let Some(loopback) = &context.loopback => return loopback.create(call),
        libc::SYS_bind => bind(context, call)?,
        libc::SYS_listen => tcp::listen(context, call)?,
        libc::SYS_connect => match call.read_address(call.address_argument(1))? {
            Some(Address::Internet(address)) => {
                match with_udp(context, call, |udp| udp.connect(address))? {
                    Some(response) => response,
                    None => return tcp::connect(context, call, address),
                }
            }
            // A container has no Unix sockets but its own.
            address => reach(context, call, address.filter(|_| identity.is_none()))?,
        },
        libc::SYS_getpeername | libc::SYS_getsockname => return_address(context, call)?,
        libc::SYS_sendto | libc::SYS_sendmsg | libc::SYS_sendmmsg => send(context, call)?,
        libc::SYS_recvfrom | libc::SYS_recvmsg => {
            with_udp(context, call, |udp| udp.receive())?.unwrap_or(Response::Continue)
        }
        libc::SYS_kill | libc::SYS_pidfd_send_signal => signal(context, call),
        _ => Response::Fail(libc::ENOSYS),
    };
    call.respond(response);
    Ok(())
}

/// Decides on an address that may be that of a Unix socket.
fn reach(context: &Context, call: &Call, address: Option<Address>) -> io::Result<Response> {
    match address {
        Some(Address::Path(path)) => unix::connect_to_path(context, call, &path),
        Some(Address::Abstract(name)) => Ok(unix::connect_to_name(context, &name)),
        Some(Address::Internet(_)) | None => Ok(Response::Continue),
    }
}

fn bind(context: &Context, call: &Call) -> io::Result<Response> {
    match (call.read_address(call.address_argument(1))?, &context.loopback) {
        (Some(Address::Path(path)), _) => unix::bind_path(context, call, &path),
        (Some(Address::Abstract(name)), _) => unix::bind_name(context, call, name),
        (Some(Address::Internet(address)), Some(loopback)) => {
            loopback.bind(&call.target(0)?, address, &context.listeners)
        }
        (Some(Address::Internet(_)) | None, _) => Ok(Response::Continue),
    }
}

fn send(context: &Context, call: &Call) -> io::Result<Response> {
    let mut messages = Vec::new();
    for index in 0..Message::count(call) {
        messages.push(Message::of(call, index)?);
    }
    if messages.iter().all(|message| message.address.address == 0) {
        return Ok(Response::Continue);
    }
    let first = &messages[0];
    let sent = with_udp(context, call, |udp| match call.read_address(first.address)? {
        Some(Address::Internet(address)) => udp.send(first, Some(address)),
        None if first.address.address == 0 => udp.send(first, None),
        Some(_) | None => Ok(Response::Fail(libc::EAFNOSUPPORT)),
    })?;
    if let Some(response) = sent {
        return Ok(response);
    }
    for message in &messages {
        if let refusal @ Response::Fail(_) =
            reach(context, call, call.read_address(message.address)?)?
        {
            return Ok(refusal);
        }
    }
    Ok(Response::Continue)
}

/// Returns the address that a socket has requested, if it has got another.
fn return_address(context: &Context, call: &Call) -> io::Result<Response> {
    let name = call.target(0)?;
    let address = match &context.loopback {
        Some(loopback) if call.number() == libc::SYS_getsockname => {
            let known = loopback.get(&name);
            // A connection gives a socket a specific address.
            known
                .and_then(|known| known.requested)
                .filter(|_| !lock(&context.peers).contains_key(&name))
        }
        Some(_) | None => lock(&context.peers).get(&name).copied(),
    };
    let Some(address) = address else { return Ok(Response::Continue) };
    call.write_address(call.argument(1), call.argument(2), address).map(|()| Response::SUCCESS)
}

/// Other processes do not seem to exist, as if the command had a PID namespace.
fn signal(context: &Context, call: &Call) -> Response {
    let target = if call.number() == libc::SYS_kill {
        call.int(0)
    } else {
        let path = format!("/proc/{}/fdinfo/{}", call.thread(), call.int(0));
        procfs::field(&path, "Pid").unwrap_or(0).max(0)
    };
    let is_allowed = match target {
        _ if call.int(1) == 0 => true,
        // These stand for the caller's own process group, and for all processes.
        0 => true,
        -1 => false,
        _ => context.router.allows_signal(target.unsigned_abs()),
    };
    if is_allowed { Response::Continue } else { Response::Fail(libc::ESRCH) }
}
