//! Why time cannot be skipped.

use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a system has no simulated clock.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    #[error("the simulated clock needs Linux on x86-64 or ARM64")]
    Platform,
    #[error("this system does not permit tracing a child process with ptrace and seccomp ({0})")]
    Tracing(#[source] io::Error),
    #[error("the clock functions of this kernel (the vDSO) cannot be replaced")]
    Vdso,
    #[error(
        "Linux {kernel} cannot trap reads of the processor's counter; on ARM64, the simulated \
         clock needs Linux 6.12 or newer"
    )]
    #[non_exhaustive]
    Counter { kernel: String },
}

/// A process has used time in a way that is not simulated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{program} uses {feature}, which the simulated clock does not support")]
#[non_exhaustive]
pub struct Unsupported {
    pub program: String,
    pub feature: &'static str,
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Peer {
    Internet(SocketAddr),
    Unix(PathBuf),
}

impl Display for Peer {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Peer::Internet(address) => address.fmt(f),
            Peer::Unix(path) => path.to_string_lossy().escape_debug().fmt(f),
        }
    }
}
