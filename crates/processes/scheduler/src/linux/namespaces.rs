//! The namespaces that give every run the same process IDs, ports and paths.
//!
//! They do not isolate anything. The files, the user and the machine's addresses stay the same.

use std::ffi::CString;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::{fs, io};

use nix::unistd::{User, getegid, geteuid};

use super::dns::{Relay, name_servers};
use super::sys;
use crate::Settings;

/// With these, TCP delivers bytes at once, whatever real time has passed.
const TCP_SETTINGS: [[&str; 2]; 6] = [
    ["tcp_rmem", "4096 33554432 33554432"],
    ["tcp_wmem", "4096 33554432 33554432"],
    ["tcp_congestion_control", "reno"],
    ["tcp_autocorking", "0"],
    ["tcp_slow_start_after_idle", "0"],
    // A closed connection would keep its port for a real minute.
    ["tcp_max_tw_buckets", "0"],
];

/// Most systems have one of these as an empty directory, so a mount there hides nothing.
const MOUNT_POINTS: [&str; 4] = ["/media", "/srv", "/mnt", "/dev/mqueue"];

pub struct Namespaces {
    pub fixed_path: Option<&'static Path>,
    /// It exists exactly if the network is private.
    pub dns: Option<Relay>,
    /// Where every JVM of this user keeps a file that is named by its process ID.
    java_directory: Option<String>,
}

fn ipv4_value(address: Ipv4Addr) -> Vec<u8> {
    let family = u16::try_from(libc::AF_INET).expect("a family has 16 bits").to_ne_bytes();
    [&family[..], &[0; 2], &address.octets()].concat()
}

/// Starts the loopback interface, and gives it some further addresses.
fn configure_network(addresses: &[Ipv4Addr]) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    sys::configure_interface(&socket, libc::SIOCSIFFLAGS, "lo", &libc::IFF_UP.to_ne_bytes())?;
    for (index, address) in addresses.iter().filter(|address| !address.is_loopback()).enumerate() {
        let alias = &format!("lo:{index}");
        let mask = &ipv4_value(Ipv4Addr::BROADCAST);
        sys::configure_interface(&socket, libc::SIOCSIFADDR, alias, &ipv4_value(*address))?;
        sys::configure_interface(&socket, libc::SIOCSIFNETMASK, alias, mask)?;
    }
    sys::add_default_route(&socket)?;
    for [name, value] in TCP_SETTINGS {
        // In a container, these files may be read-only.
        let _ = fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    }
    Ok(())
}

fn mount_at_fixed_path(directory: &Path) -> Option<&'static Path> {
    let is_empty = |path: &&str| fs::read_dir(path).is_ok_and(|mut all| all.next().is_none());
    let target =
        MOUNT_POINTS.into_iter().filter(|path| !Path::new(path).is_symlink()).find(is_empty)?;
    let source = CString::new(directory.as_os_str().as_encoded_bytes()).ok()?;
    sys::mount(&source, &CString::new(target).ok()?, libc::MS_BIND, c"").ok()?;
    Some(Path::new(target))
}

impl Namespaces {
    /// Moves this process into new namespaces. Its next child is PID 1.
    pub fn enter(settings: &Settings) -> io::Result<Namespaces> {
        let user = geteuid();
        let group = getegid();
        let user_name = User::from_uid(user).ok().flatten().map(|user| user.name);
        let name_servers = name_servers();
        let mut addresses = sys::interface_addresses();
        addresses.sort();
        addresses.dedup();
        addresses.retain(|address| !name_servers.contains(address));
        addresses.extend(&name_servers);
        let upstream = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
        let is_private = !settings.uses_host_network && !name_servers.is_empty();
        // Root needs none, and would lose its access to the files of other users.
        if !user.is_root() {
            sys::unshare(libc::CLONE_NEWUSER)?;
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
            fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
        }
        sys::unshare(libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWIPC)?;
        sys::mount(c"none", c"/", libc::MS_REC | libc::MS_SLAVE, c"")?;
        let mut dns = None;
        if is_private {
            sys::unshare(libc::CLONE_NEWNET)?;
            configure_network(&addresses)?;
            dns = Some(Relay::new(upstream, &name_servers)?);
        }
        Ok(Namespaces {
            fixed_path: settings.directory.as_deref().and_then(mount_at_fixed_path),
            dns,
            java_directory: user_name.map(|name| format!("/tmp/hsperfdata_{name}")),
        })
    }

    /// Makes `/proc` show the PID namespace of the calling process.
    pub fn mount_proc() -> io::Result<()> {
        sys::mount(c"proc", c"/proc", libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC, c"")?;
        // A script outside the run may use the ID in a PID file. It should then name no process.
        let _ = fs::write("/proc/sys/kernel/ns_last_pid", "3000000");
        Ok(())
    }

    /// Keeps a JVM from the files of JVMs outside this run, which may have the same process IDs.
    pub fn prepare_for_java(&mut self) {
        let Some(path) = self.java_directory.take() else { return };
        let _ = fs::create_dir(&path);
        if fs::symlink_metadata(&path).is_ok_and(|file| file.is_dir())
            && let Ok(path) = CString::new(path)
        {
            let _ = sys::mount(c"tmpfs", &path, 0, c"mode=755");
        }
    }
}
