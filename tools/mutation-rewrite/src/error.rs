//! The error type of the tool.

use std::io;
use std::path::PathBuf;

/// Why the workspace with the mutants cannot be written, built or run.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    #[error("{}: {source}", .path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("the mutation runner ended with {status}")]
    RunnerKilled { status: std::process::ExitStatus },
    #[error("the rewritten workspace does not build; check that the original does\n{errors}")]
    Build { errors: String },
    #[error("cargo: {source}")]
    Cargo { source: io::Error },
    #[error("{file}:{line}: {source}")]
    Syntax { file: String, line: usize, source: syn::Error },
    #[error("{list}: {source}")]
    InvalidHarmlessList { list: &'static str, source: Box<toml::de::Error> },
    #[error("{list}: {name}: `old` must occur once in src/{file}")]
    StaleHarmlessChange { list: &'static str, name: String, file: String },
}
