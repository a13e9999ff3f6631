//! Serves DNS, and learns where other UDP datagrams were sent.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use libc::POLLIN;
use seedlog_clock::lock;
use socket2::{Domain, Protocol, Socket, Type};

use super::context::Context;
use super::dns::Query;
use super::loopback::Loopback;
use super::sys;

pub const DNS_PORT: u16 = 53;
const MAX_PACKET: usize = 1500;
const ICMP_HEADER_SIZE: usize = 8;
/// The type and the code of "port unreachable".
const UNREACHABLE_V4: [u8; 2] = [3, 3];
const UNREACHABLE_V6: [u8; 2] = [1, 4];

pub struct Datagrams {
    dns: UdpSocket,
    /// In a namespace, these get the ICMP errors of IPv4 and IPv6, if the system allows that.
    icmp: [Option<Socket>; 2],
    /// Without one, sockets are connected to this one instead of another server.
    sink: Option<UdpSocket>,
}

fn ipv4_payload(packet: &[u8]) -> Option<&[u8]> {
    packet.get(usize::from(packet.first()? & 0xf) * 4..)
}

fn destination(host: IpAddr, udp_header: &[u8]) -> Option<SocketAddr> {
    Some(SocketAddr::new(host, u16::from_be_bytes(*udp_header.get(2..)?.first_chunk()?)))
}

/// An error quotes the packet that has caused it. Only ICMPv4 arrives with its own IP header.
fn unreachable_address(packet: &[u8]) -> Option<SocketAddr> {
    if packet.starts_with(&UNREACHABLE_V6) {
        let quoted = packet.get(ICMP_HEADER_SIZE..)?;
        let (host, udp_header) = quoted.get(24..)?.split_first_chunk::<16>()?;
        return destination(IpAddr::from(*host), udp_header);
    }
    let error = ipv4_payload(packet).filter(|icmp| icmp.starts_with(&UNREACHABLE_V4))?;
    let quoted = error.get(ICMP_HEADER_SIZE..)?;
    let udp_header = ipv4_payload(quoted)?;
    // A resolver may close its socket before the last response arrives.
    if udp_header.starts_with(&DNS_PORT.to_be_bytes()) {
        return None;
    }
    destination(IpAddr::from(*quoted.get(16..)?.first_chunk::<4>()?), udp_header)
}

fn report_error(context: &Context, mut icmp: &Socket) {
    let mut packet = [0; MAX_PACKET];
    if let Ok(length) = icmp.read(&mut packet)
        && let Some(address) = unreachable_address(&packet[..length])
    {
        context.router.dropped_datagram(&context.names.destination(address));
    }
}

fn report_datagram(context: &Context, sink: &UdpSocket) -> Option<()> {
    let (_, sender) = sink.recv_from(&mut [0]).ok()?;
    let socket = context.loopback.as_ref()?.datagram_socket_at(sender.port())?;
    let address = *lock(&context.peers).get(&socket)?;
    context.router.dropped_datagram(&context.names.destination(address));
    Some(())
}

fn bind(port: u16) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
    socket.set_nonblocking(true).map(|()| socket)
}

impl Datagrams {
    pub fn on_loopback() -> io::Result<(Datagrams, Loopback)> {
        let dns = bind(0)?;
        let sink = bind(0)?;
        let loopback = Loopback::new(dns.local_addr()?.port(), sink.local_addr()?.port());
        Ok((Datagrams { dns, icmp: [None, None], sink: Some(sink) }, loopback))
    }

    pub fn in_namespace() -> io::Result<Datagrams> {
        let icmp = [
            Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(Protocol::ICMPV4)).ok(),
            Socket::new(Domain::IPV6, Type::RAW.nonblocking(), Some(Protocol::ICMPV6)).ok(),
        ];
        Ok(Datagrams { dns: bind(DNS_PORT)?, icmp, sink: None })
    }

    fn answer_query(&self, context: &Context) {
        let mut packet = [0; MAX_PACKET];
        if let Ok((length, client)) = self.dns.recv_from(&mut packet)
            && let Some(query) = Query::parse(&packet[..length])
        {
            if query.is_for_service() {
                context.router.service_lookup(&query.name);
            }
            let _ = self.dns.send_to(&query.response(&context.names), client);
        }
    }

    pub fn serve(&self, context: &Context) -> io::Result<()> {
        let icmp = self.icmp.each_ref().map(|socket| {
            socket.as_ref().map_or(sys::NO_INTEREST, |socket| sys::interest(socket, POLLIN))
        });
        let sink = self.sink.as_ref().map_or(sys::NO_INTEREST, |sink| sys::interest(sink, POLLIN));
        let interests = [sys::interest(&self.dns, POLLIN), icmp[0], icmp[1], sink];
        while context.wait(interests, None)?.is_some() {
            let _hold = context.clock.hold();
            self.icmp.iter().flatten().for_each(|socket| report_error(context, socket));
            self.sink.as_ref().and_then(|sink| report_datagram(context, sink));
            self.answer_query(context);
        }
        Ok(())
    }
}
