//! The reasons why a command of this crate ends without a result. Each message is one line.

use std::io;

use seedlog_commands::command::error::{self, ShardError};
pub use seedlog_commands::command::error::{OptionError, RecordingError, ValueError};

use super::output::FileError;
use crate::scenario;

#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Simulator(#[from] error::CommandError),
    #[error(transparent)]
    Trials(#[from] seedlog_runner::RecordingError),
    #[error(transparent)]
    Scenario(#[from] scenario::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Stdout(io::Error),
    #[error(transparent)]
    Option(#[from] OptionError),
    #[error(transparent)]
    Recording(#[from] RecordingError),
    #[error("--shard auto: {0}")]
    Shard(#[from] ShardError),
    #[error(transparent)]
    Init(#[from] seedlog_init::Error),
    #[error(
        "this directory has no {file}; write it with `sim init -- COMMAND`, or name the \
         application after `--`, as in `sim test -- python billing.py`"
    )]
    NoTestFile { file: &'static str },
    #[error(
        "{file} has [[test.process]] tables, so the {replaced} from the command line cannot \
         replace its own; edit the process there and run `sim test`, or name another test file"
    )]
    DefaultHasProcesses { file: &'static str, replaced: &'static str },
    #[error(
        "{id}: no such file or built-in scenario; to look up that identifier, run \
         `sim describe {id}`"
    )]
    ExplainOfIdentifier { id: String },
    /// The public functions of `seedlog_serve` return only a message.
    #[error("{0}")]
    Serve(String),
    #[error(transparent)]
    Server(seedlog_serve::server::ServerError),
    /// The public functions of `seedlog_runner` return only a message.
    #[error("{0}")]
    Test(String),
}
