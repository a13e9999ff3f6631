//! The namespaces that give every run the same process IDs, ports and paths.
//!
//! They do not isolate anything. The harness does that for each command.

use std::ffi::CString;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::{fs, io};

use nix::unistd::{getegid, geteuid};
use seedlog_ptrace::network::TCP_SETTINGS;

use super::sys;
use crate::Settings;

/// Most systems have one of these as an empty directory, so a mount there hides nothing.
const MOUNT_POINTS: [&str; 4] = ["/media", "/srv", "/mnt", "/dev/mqueue"];

pub struct Namespaces {
    pub fixed_path: Option<&'static Path>,
    pub has_private_network: bool,
}

fn start_loopback() -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    sys::configure_interface(&socket, libc::SIOCSIFFLAGS, "lo", &libc::IFF_UP.to_ne_bytes())?;
    for [path, value] in TCP_SETTINGS {
        // In a container, these files may be read-only.
        let _ = fs::write(path, value);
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
        // Root needs none, and would lose its access to the files of other users.
        if !user.is_root() {
            sys::unshare(libc::CLONE_NEWUSER)?;
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
            fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
        }
        sys::unshare(libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWIPC)?;
        sys::mount(c"none", c"/", libc::MS_REC | libc::MS_SLAVE, c"")?;
        if !settings.uses_host_network {
            sys::unshare(libc::CLONE_NEWNET)?;
            start_loopback()?;
        }
        Ok(Namespaces {
            fixed_path: settings.directory.as_deref().and_then(mount_at_fixed_path),
            has_private_network: !settings.uses_host_network,
        })
    }

    /// Makes `/proc` show the PID namespace of the calling process.
    pub fn mount_proc() -> io::Result<()> {
        sys::mount(c"proc", c"/proc", libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC, c"")?;
        // A script outside the run may use the ID in a PID file. It should then name no process.
        let _ = fs::write("/proc/sys/kernel/ns_last_pid", "3000000");
        Ok(())
    }
}
