//! Keeps unmodified processes from the servers and the files of a machine, on Linux and without
//! root.
//!
//! The commands of a trial share its [`Files`], whose changes are discarded or refused. Each is in
//! a [`Network`], where every name resolves to an address of its own. Each TCP connection goes to a
//! [`Router`], unless a process of the network listens at its destination. A command in a
//! [`Container`] has only the files of an image.
//!
//! This prevents accidents. It is no sandbox for hostile code, which could change the arguments of
//! a call after they were checked.
//!
//! This crate is internal. Use the `sim` command.

mod container;
mod copy;
mod descriptors;
mod error;
mod files;
mod router;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "linux/mod.rs"]
mod platform;
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[path = "other.rs"]
mod platform;

use std::path::Path;

pub use container::{Contained, Container, Mount, Step};
pub use copy::copy_entry;
pub use descriptors::close_files_on_exec;
pub use error::Unavailable;
pub use files::{FileRules, SavedFiles, below};
pub use platform::{Files, Network, check_containers};
pub use router::{Acceptor, Destination, Progress, Route, Router};

/// How commands are isolated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Each network is a namespace, and an overlay takes the changes to files.
    Namespaces {
        /// Whether the file system of the temporary directory cannot hold that overlay.
        is_in_memory: bool,
    },
    /// The addresses in system calls are replaced, and changes to files are refused.
    Interception,
}

/// The best method that a system allows.
#[derive(Debug)]
pub struct Support {
    pub method: Method,
    /// Why that is [`Method::Interception`].
    pub namespace_problem: Option<Unavailable>,
}

impl Support {
    /// Tries the methods. It leaves some files in a new directory at `scratch`.
    ///
    /// # Errors
    /// Returns why there are no namespaces if interception does not work either.
    pub fn detect(scratch: &Path) -> Result<Support, Unavailable> {
        match platform::try_namespaces(scratch) {
            Ok(method) => Ok(Support { method, namespace_problem: None }),
            Err(problem) if platform::can_intercept() => {
                Ok(Support { method: Method::Interception, namespace_problem: Some(problem) })
            }
            Err(problem) => Err(problem),
        }
    }
}
