//! Errors in starting nodes and clusters.

use std::io;

use seedlog::ids::Endpoint;

use crate::error::{SettingError, StorageError};

/// Why a node or a cluster cannot start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Setting(#[from] SettingError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("cannot find free ports for the controllers")]
    NoControllerPorts,
    #[error("cannot find {count} consecutive free ports")]
    NoBrokerPorts { count: u16 },
    #[error("{name} failed to start")]
    ProcessFailed { name: String },
    #[error(transparent)]
    Signal(io::Error),
    #[error("{at}: {source}")]
    Bind { at: Endpoint, source: io::Error },
    #[error(
        "authorizer.class.name requires super.users; list the nodes' own principals as \
         User:NAME, or User:ANONYMOUS if they do not authenticate"
    )]
    NoSuperUsers,
}

/// The exported API reports errors as text.
impl From<NodeError> for String {
    fn from(error: NodeError) -> String {
        error.to_string()
    }
}
