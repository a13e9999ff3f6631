//! Why no test file is written, or why one cannot be used yet.

use std::path::PathBuf;

use seedlog_runner::FirstRunError;

use crate::draft::MARK;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("{0} exists; run it with `sim test`, or remove it to start again")]
    Exists(PathBuf),
    #[error("{path}: cannot be written: {error}")]
    Write { path: PathBuf, error: std::io::Error },
    #[error("--compose: {0}")]
    Compose(#[from] crate::compose::ComposeError),
    #[error("--tests: the command cannot be run: {0}")]
    Tests(String),
    #[error(transparent)]
    Run(#[from] FirstRunError),
    #[error("{path}:{line}: complete this line as the comment above it says, and remove {MARK}")]
    Unedited { path: PathBuf, line: usize },
}
