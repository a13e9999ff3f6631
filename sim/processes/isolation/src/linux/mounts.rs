//! Replaces the configuration of the resolvers, and other files, in a private mount namespace.

use std::ffi::{CStr, CString, OsStr};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::{fs, io};

use super::names::Names;
use super::sys;

/// A tmpfs covers this directory while the files are written, so that none is left on a disk.
const STAGING: &CStr = c"/dev";
/// Without `search`, resolvers append the domain of the host.
pub const RESOLV_CONF: &str = "nameserver 127.0.0.1\nsearch .\noptions ndots:0\n";

struct Replacement {
    staged: &'static CStr,
    target: &'static CStr,
    text: String,
}

/// A file that covers another.
pub struct Binding {
    source: CString,
    target: CString,
}

impl Binding {
    pub fn new(source: &Path, target: &Path) -> io::Result<Binding> {
        Ok(Binding { source: sys::c_string(source)?, target: sys::c_string(target)? })
    }

    /// Must follow [`Mounts::apply`].
    pub fn apply(&self) -> io::Result<()> {
        sys::mount(&self.source, &self.target, libc::MS_BIND)
    }
}

pub struct Mounts([Replacement; 3]);

fn name_services() -> String {
    let original = fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default();
    let others = original.lines().filter(|line| !line.trim_start().starts_with("hosts"));
    Vec::from_iter(others.chain(["hosts: files dns\n"])).join("\n")
}

impl Mounts {
    pub fn new(names: &Names) -> Mounts {
        Mounts([
            Replacement { staged: c"/dev/hosts", target: c"/etc/hosts", text: names.hosts_file() },
            Replacement {
                staged: c"/dev/resolv.conf",
                target: c"/etc/resolv.conf",
                text: RESOLV_CONF.to_owned(),
            },
            Replacement {
                staged: c"/dev/nsswitch.conf",
                target: c"/etc/nsswitch.conf",
                text: name_services(),
            },
        ])
    }

    /// Moves the calling process to a new mount namespace, without allocating. Entering an existing
    /// one would change its working directory.
    pub fn apply(&self) -> io::Result<()> {
        // The namespace belongs to another user namespace, so no mount propagates to the host.
        sys::unshare(libc::CLONE_NEWNS)?;
        sys::mount(c"tmpfs", STAGING, 0)?;
        for file in &self.0 {
            fs::write(OsStr::from_bytes(file.staged.to_bytes()), &file.text)?;
            match sys::mount(file.staged, file.target, libc::MS_BIND) {
                // Without these files, resolvers ask 127.0.0.1.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result?,
            }
        }
        sys::unmount(STAGING)
    }
}
