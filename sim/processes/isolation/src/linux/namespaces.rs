//! Creates and enters the user namespace of a trial, and its network namespaces.

use std::fs::{self, File};
use std::io;
use std::sync::Arc;

use super::diagnosis::{Failure, during};
use super::interfaces::Interfaces;
use super::mounts::Mounts;
use super::names::Names;
use super::sys::{self, Zombie};

/// It owns the other namespaces of a trial.
pub struct UserNamespace(File);

pub struct NetworkNamespace {
    pub user: Arc<UserNamespace>,
    network: File,
    pub mounts: Mounts,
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

impl UserNamespace {
    pub fn create() -> Result<UserNamespace, Failure> {
        create_user_namespace().map(UserNamespace).map_err(during("create a user namespace"))
    }

    /// Runs a function with all capabilities in this namespace. It must not allocate or lock.
    pub fn run<T>(&self, mut function: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        Ok(sys::in_child(|| sys::enter(&self.0).and_then(|()| function()))?.value)
    }
}

impl NetworkNamespace {
    /// Also runs a function in the new network, as [`NetworkNamespace::run`] does.
    pub fn create<T>(
        user: Arc<UserNamespace>,
        names: &Names,
        function: impl Fn() -> io::Result<T>,
    ) -> Result<(NetworkNamespace, T), Failure> {
        let interfaces = Interfaces::new(names.own_address);
        let created = user.run(|| {
            sys::unshare(libc::CLONE_NEWNET)?;
            interfaces.configure()?;
            Ok((File::open("/proc/self/ns/net")?, function()?))
        });
        let (network, value) = created.map_err(during("create a network namespace"))?;
        Ok((NetworkNamespace { user, network, mounts: Mounts::new(names) }, value))
    }

    /// Moves the calling process into the network, without allocating.
    pub fn enter(&self) -> io::Result<()> {
        sys::enter(&self.user.0)?;
        sys::enter(&self.network)
    }

    /// Runs a function in the network, where the sockets that it creates stay. It must not allocate
    /// or lock.
    pub fn run<T>(&self, function: impl Fn() -> io::Result<T>) -> io::Result<T> {
        self.user.run(|| sys::enter(&self.network).and_then(|()| function()))
    }
}
