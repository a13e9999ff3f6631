//! The error type of the tool.

use std::io;
use std::path::PathBuf;

/// Why a command of `cargo mutation` failed.
#[derive(Debug, thiserror::Error)]
pub enum HuntError {
    #[error(transparent)]
    Scenario(#[from] seedlog_sim::scenario::Error),
    /// The `sim` command failed. Its API reports the reason as text.
    #[error("{0}")]
    Sim(String),
    #[error("expected I/N, such as 2/8")]
    InvalidShard,
    #[error("{source}; start this with `cargo mutation`")]
    NoCatalog { source: Box<HuntError> },
    #[error("only `run` and `trace` can be used with a mutant")]
    UnsupportedCommand,
    #[error("{}: {source}", .path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{file}: {source}")]
    Parse { file: String, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("{name:?} matches no mutant; see `cargo mutation list`")]
    UnknownMutant { name: String },
    #[error("{file}: is not another shard of the sweep in {first}")]
    OtherSweep { file: String, first: String },
    #[error("no killed mutant in {file} exists in the core; run `cargo mutation sweep`")]
    NoKilledMutant { file: &'static str },
    #[error("cannot start a thread: {source}; try fewer --jobs")]
    Thread { source: io::Error },
}
