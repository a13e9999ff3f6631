//! Creates and enters the namespaces of a network.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};

use super::diagnosis::{Failure, during};
use super::filter::Filter;
use super::interfaces::Interfaces;
use super::mounts::Mounts;
use super::names::Names;
use super::sys::{self, Zombie};

pub struct Namespaces {
    user: File,
    network: File,
    mounts: Mounts,
}

/// Maps every ID to itself, so that root keeps its access to the files of other users.
fn map_all_ids(child: &Zombie, file: &str) -> io::Result<()> {
    let mut map = String::new();
    for line in fs::read_to_string(format!("/proc/self/{file}"))?.lines() {
        if let [first, _, count] = Vec::from_iter(line.split_whitespace())[..] {
            map += &format!("{first} {first} {count}\n");
        }
    }
    fs::write(format!("/proc/{}/{file}", child.0), map)
}

fn create_user_namespace() -> io::Result<File> {
    let created = sys::in_child(|| {
        sys::unshare(libc::CLONE_NEWUSER)?;
        File::open("/proc/self/ns/user")
    })?;
    let is_root = sys::user_id() == 0;
    let has_users = is_root && map_all_ids(&created.child, "uid_map").is_ok();
    let has_groups = is_root && map_all_ids(&created.child, "gid_map").is_ok();
    let own_user = format!("{0} {0} 1", sys::user_id());
    let own_group = format!("{0} {0} 1", sys::group_id());
    sys::in_child(|| {
        sys::enter(&created.value)?;
        if !has_users {
            fs::write("/proc/self/uid_map", &own_user)?;
        }
        if !has_groups {
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/gid_map", &own_group)?;
        }
        Ok(())
    })?;
    Ok(created.value)
}

fn create_network_namespace(user: &File) -> io::Result<File> {
    let created = sys::in_child(|| {
        sys::enter(user)?;
        sys::unshare(libc::CLONE_NEWNET)?;
        File::open("/proc/self/ns/net")
    })?;
    Ok(created.value)
}

impl Namespaces {
    /// Also tries what commands need later, because they can report only an error number.
    pub fn create(names: &Names) -> Result<Namespaces, Failure> {
        let user = create_user_namespace().map_err(during("create a user namespace"))?;
        let network =
            create_network_namespace(&user).map_err(during("create a network namespace"))?;
        #[expect(clippy::disallowed_methods, reason = "the call is tried on this process")]
        let this = std::process::id();
        sys::duplicate(this, 0, user.as_raw_fd()).map_err(during("call pidfd_getfd"))?;
        let new = Namespaces { user, network, mounts: Mounts::new(names) };
        let interfaces = Interfaces::new(names.own_address);
        new.run(|| interfaces.configure()).map_err(during("configure the network"))?;
        new.run(|| new.mounts.apply()).map_err(during("mount a private /etc/resolv.conf"))?;
        let filter = Filter::new();
        new.run(|| filter.install()).map_err(during("install a seccomp filter"))?;
        Ok(new)
    }

    fn enter(&self) -> io::Result<()> {
        sys::enter(&self.user)?;
        sys::enter(&self.network)
    }

    /// Runs a function in the network, where the sockets that it creates stay. It must not allocate
    /// or lock.
    pub fn run<T>(&self, function: impl Fn() -> io::Result<T>) -> io::Result<T> {
        Ok(sys::in_child(|| self.enter().and_then(|()| function()))?.value)
    }

    /// Isolates the calling process without allocating. Returns the listener of its filter.
    pub fn confine(&self, filter: &Filter) -> io::Result<OwnedFd> {
        self.enter()?;
        self.mounts.apply()?;
        filter.install()
    }
}
