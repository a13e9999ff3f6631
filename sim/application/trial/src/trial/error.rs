//! Why a trial ends early.

use std::path::PathBuf;

use seedlog_stores::{StoreError, StoreErrorKind};

use crate::cluster::ClusterError;
use crate::dependency::{DependencyError, Unsafe};
use crate::fault::InvalidFault;
use crate::history::Name;
use crate::inputs::InputError;
use crate::process::{Client, ProcessError};
use crate::queries::BadQuery;

#[derive(Debug)]
pub enum Stop {
    /// The trial has no result, and the test goes on.
    Stalled(Stall),
    /// The search no longer needs the trial, or the budget is spent.
    Aborted,
    /// The test cannot go on.
    Fatal(Fatal),
}

impl From<Stall> for Stop {
    fn from(stall: Stall) -> Stop {
        Stop::Stalled(stall)
    }
}

impl From<Fatal> for Stop {
    fn from(fatal: Fatal) -> Stop {
        Stop::Fatal(fatal)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stall {
    NoCoordinators,
    SinkNotEmpty,
    NoProgress,
    NeverIdle,
    KeepsExiting,
    Invariant,
    /// Inputs stay in this table.
    Queued(Name),
    /// This instance tried to commit a transaction that the test had aborted.
    AbortedTooEarly(Name),
    /// The logs or the tables could not be read, for this reason.
    Unreadable(String),
}

impl From<ClusterError> for Stall {
    fn from(error: ClusterError) -> Stall {
        Stall::Unreadable(error.to_string())
    }
}

impl From<StoreError> for Stall {
    fn from(error: StoreError) -> Stall {
        Stall::Unreadable(error.to_string())
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Fatal {
    #[error("cannot create {}: {source}", path.display())]
    Directory { path: PathBuf, source: std::io::Error },
    #[error("{}: the command {reason}", client.name().trim_start_matches('-'))]
    Preparation { client: Client, reason: String },
    #[error("volume {volume}: cannot copy its files: {source}")]
    Volume { volume: String, source: std::io::Error },
    #[error(
        "{owner}: its image switches from root to the user or group ID {id}, and a test has only \
         one user; start it as that user with --user, and if its entry point needs root, replace \
         that with --entrypoint"
    )]
    OtherUser { owner: Name, id: u32 },
    #[error("{0}")]
    Step(String),
    #[error(transparent)]
    Query(#[from] Box<BadQuery>),
    #[error("a private network has failed: {0}")]
    Network(std::io::Error),
    #[error(transparent)]
    Fault(#[from] InvalidFault),
    #[error(transparent)]
    Unsafe(#[from] Unsafe),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Dependency(#[from] DependencyError),
    #[error(transparent)]
    Input(#[from] InputError),
    #[error(transparent)]
    Command(#[from] ProcessError),
    #[error("the simulated clock has failed, and --clock real may work: {0}")]
    Scheduler(#[from] seedlog_scheduler::Error),
    #[error(transparent)]
    Forwarded(#[from] Forwarded),
}

/// An error from the process of a trial.
#[derive(Debug, thiserror::Error, serde::Deserialize, serde::Serialize)]
#[error("{message}")]
pub struct Forwarded {
    message: String,
    is_harmful: bool,
    may_be_due_to_clock: bool,
}

impl Fatal {
    /// Returns whether the user's own systems may have been changed.
    pub const fn is_harmful(&self) -> bool {
        matches!(self, Fatal::Unsafe(_) | Fatal::Forwarded(Forwarded { is_harmful: true, .. }))
    }

    pub fn may_be_due_to_clock(&self) -> bool {
        matches!(self, Fatal::Store(error) if error.kind() == StoreErrorKind::Start)
            || matches!(self, Fatal::Dependency(_) | Fatal::Scheduler(_))
            || matches!(self, Fatal::Forwarded(error) if error.may_be_due_to_clock)
    }

    pub fn forward(self) -> Forwarded {
        Forwarded {
            message: self.to_string(),
            is_harmful: self.is_harmful(),
            may_be_due_to_clock: self.may_be_due_to_clock(),
        }
    }
}
