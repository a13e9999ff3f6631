//! The error types of commands.

use std::io;
use std::path::PathBuf;

use seedlog::error::ErrorCode;

use crate::cli::line::LineError;
use crate::error::{NodeError, SettingError};

/// Why a command failed. The variant determines the exit code.
pub enum Error {
    /// The arguments or settings are invalid. Printed with the usage line; the exit code is 2.
    Usage(SettingError),
    /// The command failed while running. The exit code is 1.
    Failed(Box<dyn std::error::Error + Send + Sync>),
}

impl<E: std::error::Error + Send + Sync + 'static> From<E> for Error {
    fn from(error: E) -> Self {
        Error::Failed(Box::new(error))
    }
}

/// Why a server or client command stopped.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Signal(io::Error),
    #[error(
        "cannot reach `seedlog up --port {port}` ({}: {source}); check that it is running as the \
         same user",
        .path.display()
    )]
    ConsoleUnreachable { port: u16, path: PathBuf, source: io::Error },
    #[error("the cluster did not respond for {seconds} s")]
    ConsoleTimeout { seconds: u64 },
    #[error("{reply}")]
    ConsoleRefused { reply: String },
    #[error("the cluster exited before it responded")]
    ClusterExited,
    #[error("no broker responded; check --bootstrap and that the cluster is running")]
    NoBroker,
    #[error("cannot read topic {topic:?}: {code}")]
    UnreadableTopic { topic: String, code: ErrorCode },
    #[error("cannot continue reading topic {topic}: {reason}")]
    PollFailed { topic: String, reason: String },
    #[error("{outcome:?}")]
    UnexpectedOutcome { outcome: Box<seedlog::op::Outcome> },
    #[error("{source}; all earlier lines were sent")]
    InvalidInput { source: LineError },
    #[error("{failed} records were not acknowledged{reason}")]
    Unacknowledged { failed: u64, reason: String },
    #[error("the node stopped: {reason}{hint}")]
    NodeStopped { reason: String, hint: &'static str },
    #[error("the controller stopped: {reason}")]
    ControllerStopped { reason: String },
}
