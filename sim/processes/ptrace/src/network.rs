//! The addresses in socket calls, and the settings of a network namespace.

use std::ffi::OsStr;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

pub const MAX_ADDRESS_SIZE: usize = size_of::<libc::sockaddr_storage>();

/// With these, TCP delivers bytes at once, whatever real time has passed.
pub const TCP_SETTINGS: [[&str; 2]; 6] = [
    ["/proc/sys/net/ipv4/tcp_rmem", "4096 33554432 33554432"],
    ["/proc/sys/net/ipv4/tcp_wmem", "4096 33554432 33554432"],
    ["/proc/sys/net/ipv4/tcp_congestion_control", "reno"],
    ["/proc/sys/net/ipv4/tcp_autocorking", "0"],
    ["/proc/sys/net/ipv4/tcp_slow_start_after_idle", "0"],
    // A closed connection would keep its port for a real minute.
    ["/proc/sys/net/ipv4/tcp_max_tw_buckets", "0"],
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    Internet(SocketAddr),
    /// A Unix socket in the file system.
    Path(PathBuf),
    /// A Unix socket without a file. Its name has `@` for each zero, as in `/proc/net/unix`.
    Abstract(PathBuf),
}

impl Address {
    /// Decodes a `struct sockaddr`. Returns `None` for another family, or a socket without a name.
    pub fn decode(bytes: &[u8]) -> Option<Address> {
        let (family, rest) = bytes.split_first_chunk()?;
        let host = match i32::from(u16::from_ne_bytes(*family)) {
            libc::AF_INET => IpAddr::from(*rest.get(2..)?.first_chunk::<4>()?),
            libc::AF_INET6 => IpAddr::from(*rest.get(6..)?.first_chunk::<16>()?),
            libc::AF_UNIX if *rest.first()? == 0 => {
                let name = rest.iter().map(|&byte| if byte == 0 { b'@' } else { byte });
                return Some(Address::Abstract(OsStr::from_bytes(&Vec::from_iter(name)).into()));
            }
            libc::AF_UNIX => {
                let path = rest.split(|byte| *byte == 0).next()?;
                return Some(Address::Path(OsStr::from_bytes(path).into()));
            }
            _ => return None,
        };
        Some(Address::Internet(SocketAddr::new(host, u16::from_be_bytes(*rest.first_chunk()?))))
    }
}
