//! Configures a new network namespace through rtnetlink(7).

use std::fs;
use std::io::{self, Read as _};
use std::net::Ipv4Addr;

use seedlog_ptrace::network::TCP_SETTINGS;
use socket2::{Domain, Socket, Type};

const LOOPBACK: u32 = 1;
const ETHERNET: u32 = 100;
const ETHERNET_PEER: u32 = 101;
const VETH_INFO_PEER: u16 = 1;
const HEADER_SIZE: usize = 16;
const INET: u8 = 2;
const INET6: u8 = 10;

/// The requests are encoded in advance, because they are sent without allocating.
pub struct Interfaces {
    start_loopback: Vec<u8>,
    /// Libraries derive IDs from an interface that has a MAC address. Both ends are inside.
    add_ethernet: [Vec<u8>; 4],
    /// For a kernel without veth(4).
    add_address_to_loopback: Vec<u8>,
    route_ipv4: Vec<u8>,
    route_ipv6: Vec<u8>,
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).expect("an attribute is short");
    let mut bytes = [&length.to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn request(kind: u16, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    let length = u32::try_from(HEADER_SIZE + body.len()).expect("a request is short");
    let flags = libc::NLM_F_REQUEST | libc::NLM_F_ACK | libc::NLM_F_CREATE;
    let flags = u16::try_from(flags).expect("the flags have 16 bits");
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &body].concat()
}

/// Encodes an `ifinfomsg` that sets some flags.
fn link(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn start(index: u32) -> Vec<u8> {
    request(libc::RTM_SETLINK, &[&link(index, libc::IFF_UP.cast_unsigned())])
}

fn create_ethernet(address: Ipv4Addr) -> Vec<u8> {
    let peer = attribute(VETH_INFO_PEER, &link(ETHERNET_PEER, 0));
    let info = [attribute(libc::IFLA_INFO_KIND, b"veth"), attribute(libc::IFLA_INFO_DATA, &peer)];
    let info = attribute(libc::IFLA_LINKINFO, &info.concat());
    let name = attribute(libc::IFLA_IFNAME, b"eth0\0");
    let mac = attribute(libc::IFLA_ADDRESS, &[&[2, 0], &address.octets()[..]].concat());
    request(libc::RTM_NEWLINK, &[&link(ETHERNET, 0), &name, &mac, &info])
}

fn add_address(index: u32, address: Ipv4Addr) -> Vec<u8> {
    let local = attribute(libc::IFA_LOCAL, &address.octets());
    request(libc::RTM_NEWADDR, &[&[INET, 32, 0, 0], &index.to_ne_bytes(), &local])
}

/// Makes all addresses of a family local.
fn route_locally(family: u8, attributes: &[u8]) -> Vec<u8> {
    let kind = [libc::RT_TABLE_LOCAL, libc::RTPROT_BOOT, libc::RT_SCOPE_HOST, libc::RTN_LOCAL];
    let device = attribute(libc::RTA_OIF, &LOOPBACK.to_ne_bytes());
    request(libc::RTM_NEWROUTE, &[&[family, 0, 0, 0], &kind, &[0; 4], &device, attributes])
}

fn send(mut socket: &Socket, request: &[u8]) -> io::Result<()> {
    socket.send(request)?;
    let mut response = [0; HEADER_SIZE + 4];
    socket.read_exact(&mut response)?;
    match i32::from_ne_bytes(*response.last_chunk().expect("it ends with the error")) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}

/// These settings belong to the namespace. They are optional, and read-only in most containers.
fn adjust_settings() {
    let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
    // A random port must not hide one that the host has given to a server.
    let _ = fs::write("/proc/sys/net/ipv4/ip_local_port_range", "61000 65530");
    for [path, value] in TCP_SETTINGS {
        let _ = fs::write(path, value);
    }
    // Link-local addresses would appear after a random delay.
    let _ = fs::write("/proc/sys/net/ipv6/conf/default/addr_gen_mode", "1");
    // Fast Open defers the handshake beyond `connect`.
    let _ = fs::write("/proc/sys/net/ipv4/tcp_fastopen", "0");
}

impl Interfaces {
    pub fn new(address: Ipv4Addr) -> Interfaces {
        Interfaces {
            start_loopback: start(LOOPBACK),
            add_ethernet: [
                create_ethernet(address),
                start(ETHERNET_PEER),
                start(ETHERNET),
                add_address(ETHERNET, address),
            ],
            add_address_to_loopback: add_address(LOOPBACK, address),
            route_ipv4: route_locally(INET, &attribute(libc::RTA_PREFSRC, &address.octets())),
            route_ipv6: route_locally(INET6, &[]),
        }
    }

    /// Configures the namespace of the calling process.
    pub fn configure(&self) -> io::Result<()> {
        adjust_settings();
        let socket = Socket::new(Domain::from(libc::AF_NETLINK), Type::RAW, None)?;
        send(&socket, &self.start_loopback)?;
        if self.add_ethernet.iter().any(|request| send(&socket, request).is_err()) {
            send(&socket, &self.add_address_to_loopback)?;
        }
        // The kernel may lack IPv6.
        let _ = send(&socket, &self.route_ipv6);
        send(&socket, &self.route_ipv4)
    }
}
