//! Errors in starting nodes and clusters.

use std::io;

use seedlog::ids::Endpoint;

use crate::error::{SettingError, StorageError};

/// Why a node or a cluster cannot start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    #[doc(hidden)]
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[doc(hidden)]
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[doc(hidden)]
    #[error("cannot find free ports for the controllers")]
    NoControllerPorts,
    #[doc(hidden)]
    #[error("cannot find {count} consecutive free ports")]
    NoBrokerPorts { count: u16 },
    #[doc(hidden)]
    #[error("{name} failed to start")]
    ProcessFailed { name: String },
    #[doc(hidden)]
    #[error(transparent)]
    Signal(io::Error),
    #[doc(hidden)]
    #[error("{at}: {source}")]
    Bind { at: Endpoint, source: io::Error },
    #[doc(hidden)]
    #[error(
        "authorizer.class.name requires super.users; list the nodes' own principals as \
         User:NAME, or User:ANONYMOUS if they do not authenticate"
    )]
    NoSuperUsers,
    #[doc(hidden)]
    #[error("timed out waiting for the brokers to start")]
    StartupTimeout,
}

/// Lets `?` return the error from a `main` that also calls `Service::run`.
impl From<NodeError> for String {
    fn from(error: NodeError) -> String {
        error.to_string()
    }
}
