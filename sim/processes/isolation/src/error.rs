//! Why a system has no namespaces for isolation.

use std::io;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    #[error("isolation needs Linux on x86-64 or ARM64: use a Linux container or virtual machine")]
    Platform,
    #[error("isolation needs Linux 5.12 or later with seccomp: use a newer kernel")]
    Kernel,
    #[error(
        "a seccomp profile, such as Docker's default, forbids namespaces: start the container with \
         `--security-opt seccomp=unconfined --security-opt apparmor=unconfined`"
    )]
    Seccomp,
    #[error(
        "AppArmor restricts user namespaces, as is the default since Ubuntu 24.04: run `sudo \
         sysctl kernel.apparmor_restrict_unprivileged_userns=0`, or install seedlog's profile \
         packaging/apparmor-profile, which allows them only for this program"
    )]
    AppArmorSetting,
    #[error(
        "the AppArmor profile `{0}` forbids namespaces: allow `userns` and `mount` in it, or start \
         the container with `--security-opt apparmor=unconfined`"
    )]
    AppArmorProfile(String),
    #[error(
        "the setting {name} prevents namespaces: run `sudo sysctl {name}={needed}` on the host"
    )]
    Setting { name: &'static str, needed: u32 },
    #[error(
        "another program already intercepts the system calls of this one: run outside that \
         sandbox, or on WSL 2, set `networkingMode=nat`"
    )]
    Intercepted,
    #[error(
        "an image needs its own /proc, and parts of this one are masked: start the container with \
         `--security-opt systempaths=unconfined`"
    )]
    MaskedProc,
    #[error("overlayfs is not available: use Linux 5.12 or later, and run `sudo modprobe overlay`")]
    Overlay,
    #[error(
        "the file system of the temporary directory cannot hold a writable layer: set TMPDIR to a \
         directory on ext4, XFS, Btrfs or tmpfs, such as a volume of your container"
    )]
    WritableLayer,
    #[error("cannot {action} for isolation: {error}")]
    Other { action: &'static str, error: io::Error },
}
