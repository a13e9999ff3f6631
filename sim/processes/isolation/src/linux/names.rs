//! The address of each name in a network.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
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
    /// The domains that resolvers append to a short name, each with a leading dot.
    search_domains: Vec<String>,
}

/// Returns the words of each line of a file in `/etc`, without comments.
fn words_by_line(text: &str) -> impl Iterator<Item = std::str::SplitWhitespace<'_>> {
    text.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace())
}

fn search_domains(resolv_conf: &str) -> Vec<String> {
    let lines = words_by_line(resolv_conf)
        .filter_map(|mut words| matches!(words.next(), Some("search" | "domain")).then_some(words));
    lines.flatten().map(|domain| format!(".{}", domain.trim_matches('.').to_lowercase())).collect()
}

fn first_names(hosts: &str) -> BTreeMap<Ipv4Addr, String> {
    let entries = words_by_line(hosts)
        .filter_map(|mut words| Some((words.next()?.parse().ok()?, words.next()?.to_lowercase())));
    entries.collect()
}

impl Names {
    pub fn in_namespace(number: u16) -> Names {
        let host_name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        Names {
            own_address: Ipv4Addr::from_bits(FIRST_OWN_ADDRESS.to_bits() + u32::from(number)),
            host_name: host_name.trim().to_owned(),
            assigned: Mutex::default(),
            search_domains: Vec::new(),
        }
    }

    /// Returns the names for commands that read the machine's own files in `/etc`.
    pub fn on_machine() -> Names {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        Names {
            own_address: Ipv4Addr::LOCALHOST,
            assigned: first_names(&read("/etc/hosts")).into(),
            search_domains: search_domains(&read("/etc/resolv.conf")),
            ..Names::in_namespace(0)
        }
    }

    fn is_own(&self, host: IpAddr) -> bool {
        let is_on_machine = self.own_address.is_loopback();
        host.is_loopback()
            || host.is_unspecified()
            || host == self.own_address
            || (is_on_machine && !host.is_multicast() && UdpSocket::bind((host, 0)).is_ok())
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
        let short_name = self.search_domains.iter().find_map(|domain| name.strip_suffix(domain));
        let name = short_name.unwrap_or(name);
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
            _ if self.is_own(host) => Some(Destination::LOCALHOST.to_owned()),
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
        let names = Names::in_namespace(0);
        let first = names.resolve("an.test").unwrap();
        let second = names.resolve("c0.test").unwrap();
        assert_eq!(second.to_bits(), first.to_bits() + 1);
        assert_eq!(names.resolve("an.test"), Some(first));
        assert_eq!(names.name_of(second).unwrap(), "c0.test");
    }

    #[test]
    fn the_files_of_the_machine_do_not_change_a_name() {
        let names = Names {
            assigned: first_names("# 198.18.0.7 old\n198.18.0.7 Cache alias # new\n").into(),
            search_domains: search_domains("nameserver 127.0.0.53\nsearch shop.test. test\n"),
            ..Names::in_namespace(0)
        };
        assert_eq!(names.name_of(names.resolve("db.shop.test").unwrap()).unwrap(), "db");
        assert_eq!(names.name_of(Ipv4Addr::new(198, 18, 0, 7)).unwrap(), "cache");
    }
}
