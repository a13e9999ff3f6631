//! The address of each name in a network.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Mutex, MutexGuard};

use seedlog_clock::lock;

use crate::Destination;

/// It is private, because libraries that generate IDs look for such an address.
const FIRST_OWN_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 213, 0, 2);
/// RFC 2544 reserves this range for tests, so no configuration has these addresses.
const FIRST_NAME_ADDRESS: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 0);
const NAME_ADDRESSES: u32 = 1 << 17;

pub struct Names {
    pub own_address: Ipv4Addr,
    host_name: String,
    assigned: Mutex<BTreeMap<Ipv4Addr, String>>,
}

impl Names {
    pub fn new(number: u16) -> Names {
        let host_name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        Names {
            own_address: Ipv4Addr::from_bits(FIRST_OWN_ADDRESS.to_bits() + u32::from(number)),
            host_name: host_name.trim().to_owned(),
            assigned: Mutex::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Ipv4Addr, String>> {
        lock(&self.assigned)
    }

    pub fn hosts_file(&self) -> String {
        self.hosts_file_for(&self.host_name)
    }

    pub fn hosts_file_for(&self, host_name: &str) -> String {
        let own_address = self.own_address;
        format!("127.0.0.1 localhost\n::1 localhost ip6-localhost\n{own_address} {host_name}\n")
    }

    /// Returns the address of a name in lower case, unless all are taken. It follows from a hash,
    /// so that it does not depend on the order of the queries.
    pub fn resolve(&self, name: &str) -> Option<Ipv4Addr> {
        if [Destination::LOCALHOST, "localhost.localdomain"].contains(&name) {
            return Some(Ipv4Addr::LOCALHOST);
        } else if name.eq_ignore_ascii_case(&self.host_name) {
            return Some(self.own_address);
        }
        let hash =
            name.bytes().fold(0, |hash, byte| (hash * 31 + u32::from(byte)) % NAME_ADDRESSES);
        let mut assigned = self.lock();
        (hash..hash + NAME_ADDRESSES)
            .map(|index| Ipv4Addr::from_bits(FIRST_NAME_ADDRESS.to_bits() + index % NAME_ADDRESSES))
            .find(|address| assigned.entry(*address).or_insert_with(|| name.to_owned()) == name)
    }

    pub fn name_of(&self, address: Ipv4Addr) -> Option<String> {
        self.lock().get(&address).cloned()
    }

    pub fn destination(&self, address: SocketAddr) -> Destination {
        let host = address.ip().to_canonical();
        let name = match host {
            _ if host.is_loopback() || host.is_unspecified() || host == self.own_address => {
                Some(Destination::LOCALHOST.to_owned())
            }
            IpAddr::V4(host) => self.name_of(host),
            IpAddr::V6(_) => None,
        };
        Destination::new(name, SocketAddr::new(host, address.port()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_the_same_hash_get_different_addresses() {
        let names = Names::new(0);
        let first = names.resolve("an.test").unwrap();
        let second = names.resolve("c0.test").unwrap();
        assert_eq!(second.to_bits(), first.to_bits() + 1);
        assert_eq!(names.resolve("an.test"), Some(first));
        assert_eq!(names.name_of(second).unwrap(), "c0.test");
    }
}
