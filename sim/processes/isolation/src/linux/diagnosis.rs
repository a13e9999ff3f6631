//! Finds out what forbids isolation.

use std::{fs, io};

use super::sys;
use crate::{Step, Unavailable};

const LIMITS: [&str; 3] =
    ["user.max_user_namespaces", "user.max_net_namespaces", "user.max_mnt_namespaces"];
const SUGGESTED_LIMIT: u32 = 15_000;
const UNPRIVILEGED_CLONE: &str = "kernel.unprivileged_userns_clone";
const APPARMOR_RESTRICTION: &str = "kernel.apparmor_restrict_unprivileged_userns";

pub struct Failure {
    action: &'static str,
    error: io::Error,
}

pub fn during(action: &'static str) -> impl Fn(io::Error) -> Failure {
    move |error| Failure { action, error }
}

struct System<'a> {
    is_root: bool,
    /// Returns the text of a file below `/proc`, which is empty if there is none.
    read: &'a dyn Fn(&str) -> String,
}

impl System<'_> {
    fn setting(&self, name: &str) -> Option<u32> {
        (self.read)(&format!("sys/{}", name.replace('.', "/"))).trim().parse().ok()
    }

    fn has_seccomp_filter(&self) -> bool {
        (self.read)("self/status").lines().any(|line| line == "Seccomp:\t2")
    }

    fn lowest_limit(&self) -> Option<Unavailable> {
        let name = LIMITS.into_iter().min_by_key(|name| self.setting(name))?;
        let needed = SUGGESTED_LIMIT;
        (self.setting(name)? < needed).then_some(Unavailable::Setting { name, needed })
    }

    fn restriction(&self) -> Option<Unavailable> {
        if self.has_seccomp_filter() {
            Some(Unavailable::Seccomp)
        } else if !self.is_root && self.setting(UNPRIVILEGED_CLONE) == Some(0) {
            Some(Unavailable::Setting { name: UNPRIVILEGED_CLONE, needed: 1 })
        } else if let Some(name) = (self.read)("self/attr/current").strip_suffix(" (enforce)\n") {
            Some(Unavailable::AppArmorProfile(name.to_owned()))
        } else {
            (self.setting(APPARMOR_RESTRICTION) == Some(1)).then_some(Unavailable::AppArmorSetting)
        }
    }

    fn cause(&self, error: i32) -> Option<Unavailable> {
        match error {
            libc::ENOSPC => self.lowest_limit(),
            libc::EPERM | libc::EACCES => self.restriction(),
            libc::EBUSY if self.has_seccomp_filter() => Some(Unavailable::Intercepted),
            libc::ENOSYS if self.has_seccomp_filter() => Some(Unavailable::Seccomp),
            libc::ENOSYS => Some(Unavailable::Kernel),
            _ => None,
        }
    }
}

impl Failure {
    pub fn explain(self) -> Unavailable {
        let read = |path: &str| fs::read_to_string(format!("/proc/{path}")).unwrap_or_default();
        let system = System { is_root: sys::user_id() == 0, read: &read };
        let cause = self.error.raw_os_error().and_then(|error| system.cause(error));
        cause.unwrap_or(Unavailable::Other { action: self.action, error: self.error })
    }
}

/// Explains the failure of a container on a system that allows private networks.
pub fn explain_step(step: Step, error: io::Error) -> Unavailable {
    match (step, error.raw_os_error()) {
        (Step::Overlay, Some(libc::EINVAL)) => Unavailable::WritableLayer,
        (Step::Overlay, Some(libc::EPERM | libc::ENODEV)) => Unavailable::Overlay,
        (Step::Proc, Some(libc::EPERM)) => Unavailable::MaskedProc,
        _ => Failure { action: step.action(), error }.explain(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(error: i32, file: &str, text: &str) -> String {
        let read = |path: &str| if path.ends_with(file) { text } else { "99999" }.to_owned();
        let cause = System { is_root: false, read: &read }.cause(error);
        cause.map(|cause| cause.to_string()).unwrap_or_default()
    }

    #[test]
    fn each_restriction_has_its_fix() {
        assert!(advice(libc::EPERM, "status", "Seccomp:\t2\n").contains("seccomp=unconfined"));
        assert!(advice(libc::EACCES, "unprivileged_userns", "1\n").contains("userns=0"));
        assert!(advice(libc::EPERM, "userns_clone", "0\n").contains("userns_clone=1"));
        assert!(advice(libc::EACCES, "current", "docker (enforce)\n").contains("`docker`"));
        assert!(advice(libc::ENOSPC, "net_namespaces", "0\n").contains("net_namespaces=15000"));
    }

    #[test]
    fn an_unknown_cause_is_not_guessed() {
        assert_eq!(advice(libc::EPERM, "status", "Seccomp:\t0\n"), "");
        assert_eq!(advice(libc::ENOSPC, "status", "Seccomp:\t2\n"), "");
    }
}
