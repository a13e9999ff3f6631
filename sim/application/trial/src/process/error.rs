//! Why a command cannot be prepared or run.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use super::{COMMAND_TIMEOUT, describe};

#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("cannot create {}: {source}; set TMPDIR", path.display())]
    Workspace { path: PathBuf, source: io::Error },
    #[error("cannot run /bin/sh: {source}")]
    Shell { source: io::Error },
    #[error("cannot write {}: {source}", path.display())]
    Write { path: PathBuf, source: io::Error },
    #[error("cannot run {program:?}{}: {source}; check the command", location(directory))]
    Spawn { program: String, directory: PathBuf, source: io::Error },
    #[error("{name}: cannot {} in its container: {source}", step.action())]
    Container { name: String, step: seedlog_isolation::Step, source: io::Error },
    #[error(
        "{name}: cannot run {program:?} in its image: {source}; check that the image has that \
         program, and the interpreter or the C library that it needs"
    )]
    Entrypoint { name: String, program: String, source: io::Error },
    #[error(transparent)]
    Command(#[from] crate::spec::InvalidContainer),
    #[error("{name}: the command {reason}{last_output}")]
    Failed { name: String, reason: CommandFailure, last_output: String },
    #[error("cannot create {}: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error("template: cannot link the files of {}: {source}; check its PATH", path.display())]
    Overlay { path: PathBuf, source: io::Error },
    #[error("cannot isolate a command: {0}")]
    Isolation(#[from] seedlog_isolation::Unavailable),
    #[error("setup: cannot give the trials the files that it has changed: {0}")]
    SetupFiles(io::Error),
    #[error("cannot copy the working directory for a trial: {0}")]
    WorkingCopy(io::Error),
    #[error("no port is free for the application")]
    NoFreePort,
}

/// Why a command that has started has no result.
#[derive(Debug, thiserror::Error)]
pub enum CommandFailure {
    #[error("{}", describe(*.0))]
    Exited(ExitStatus),
    #[error("was interrupted")]
    Interrupted,
    #[error("did not end within {} s", COMMAND_TIMEOUT.as_secs())]
    TimedOut,
}

fn location(directory: &Path) -> String {
    if directory == Path::new(".") { String::new() } else { format!(" in {}", directory.display()) }
}
