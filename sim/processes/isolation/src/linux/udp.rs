//! Sends the UDP datagrams of a network without a namespace.
//!
//! Those for port 53 go to the network's own name server, and those for its own sockets to them.
//! All others are reported and dropped.

use std::io::{self, Read as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use seedlog_clock::lock;
use socket2::Socket;

use super::call::{Call, Response, number_of};
use super::context::Context;
use super::datagrams::DNS_PORT;
use super::gateway::{has_begun, in_family_of, redirect};
use super::loopback::{Known, Loopback};
use super::message::Message;
use super::sys;

const MAX_DATAGRAM: usize = 1 << 16;
/// How long a blocking resolver may have to wait for the network's name server.
const RESPONSE_TIME: Duration = Duration::from_secs(1);

/// A call with a UDP socket.
pub struct Udp<'a> {
    pub context: &'a Context,
    pub loopback: &'a Loopback,
    pub call: &'a Call,
    pub name: &'a Path,
    pub known: Known,
}

impl Udp<'_> {
    fn socket(&self) -> io::Result<&Socket> {
        self.known.copy.as_deref().ok_or(io::Error::other("a UDP socket has lost its creator"))
    }

    /// Returns the actual port of a destination, if that is in the network.
    fn port_of(&self, address: SocketAddr) -> Option<u16> {
        if address.port() == DNS_PORT {
            self.loopback.change(self.name, |known| known.name_server = Some(address));
            return Some(self.loopback.dns_port);
        }
        let is_local = self.context.names.destination(address).is_local();
        self.loopback.actual_datagram_port(address.port()).filter(|_| is_local)
    }

    /// Only a datagram is reported. Programs also connect a socket just to learn their own address.
    pub fn connect(&self, address: SocketAddr) -> io::Result<Response> {
        let port = self.port_of(address).unwrap_or(self.loopback.sink_port);
        let response = redirect(self.socket()?, in_family_of(address, Ipv4Addr::LOCALHOST, port));
        if has_begun(response) {
            lock(&self.context.peers).insert(self.name.into(), address);
        }
        Ok(response)
    }

    /// Sends one datagram. `address` is `None` for a connected socket.
    pub fn send(&self, message: &Message, address: Option<SocketAddr>) -> io::Result<Response> {
        let bytes = message.read(self.call, MAX_DATAGRAM)?;
        let sent = match address.map(|address| (address, self.port_of(address))) {
            None => self.socket()?.send(&bytes),
            Some((address, Some(port))) => {
                let actual = in_family_of(address, Ipv4Addr::LOCALHOST, port);
                self.socket()?.send_to(&bytes, &actual.into())
            }
            Some((address, None)) => {
                self.context.router.dropped_datagram(&self.context.names.destination(address));
                Ok(bytes.len())
            }
        };
        match sent {
            Ok(length) => message.finish_send(self.call, length),
            Err(error) => Ok(Response::Fail(number_of(&error))),
        }
    }

    /// Receives a DNS response, and names the server that the query was meant for as its source.
    pub fn receive(&self) -> io::Result<Response> {
        let Some(name_server) = self.known.name_server else { return Ok(Response::Continue) };
        let message = Message::of(self.call, 0)?;
        let mut socket = self.socket()?;
        if message.flags & libc::MSG_PEEK != 0 || message.address.address == 0 {
            return Ok(Response::Continue);
        }
        let may_wait = message.flags & libc::MSG_DONTWAIT == 0 && !socket.nonblocking()?;
        let mut interests = [sys::interest(socket, libc::POLLIN)];
        sys::poll(&mut interests, Some(if may_wait { RESPONSE_TIME } else { Duration::ZERO }))?;
        if interests[0].revents == 0 {
            return Ok(if may_wait { Response::Continue } else { Response::Fail(libc::EAGAIN) });
        }
        let source = socket.peek_sender().ok().and_then(|source| source.as_socket());
        if source.is_none_or(|source| source.port() != self.loopback.dns_port) {
            return Ok(Response::Continue);
        }
        let mut bytes = vec![0; MAX_DATAGRAM];
        let length = socket.read(&mut bytes)?;
        message.finish_receive(self.call, &bytes[..length], name_server)
    }
}
