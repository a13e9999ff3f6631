//! The reasons why `sim check` ends without a report.

use std::path::PathBuf;

use seedlog_cluster::scenario;
use seedlog_cluster::scenario::deployment::AssumptionError;
use seedlog_commands::command::output::FileError;

#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    #[error("{flag}: expected NAME=VALUE")]
    Assignment { flag: &'static str },
    #[error("--assume: {0}")]
    Assumption(#[from] AssumptionError),
    #[error(transparent)]
    Claim(scenario::Error),
    /// A file cannot be read, or its settings conflict. In a directory, the check continues.
    #[error(transparent)]
    Settings(scenario::Error),
    #[error("--application: chooses among those of a directory; name one")]
    ApplicationWithoutDirectory,
    #[error("--application: there is no {name:?}; {hint}")]
    UnknownApplication { name: String, hint: String },
    #[error("--topic: no file describes {name:?} for these clients; {hint}")]
    UnknownTopic { name: String, hint: String },
    #[error("--exclude: {0}; write the pattern as in .gitignore")]
    Exclude(ignore::Error),
    #[error("{0}; make it readable, or skip it with --exclude")]
    Walk(ignore::Error),
    #[error(
        "{}: no Kafka configuration was found outside ignored files, build output, dependencies \
         and tests; name the file that has it, or run the application with `sim test`",
        .0.display()
    )]
    NothingFound(PathBuf),
    #[error("--write: a directory has many scenarios; name a directory for them")]
    OneScenarioOfDirectory,
    #[error("--write {}: cannot be created: {source}; choose another directory", path.display())]
    CreateDirectory { path: PathBuf, source: std::io::Error },
    #[error(transparent)]
    File(#[from] FileError),
    #[error("interrupted")]
    Interrupted,
}

impl CheckError {
    /// Turns an error in the `[claims]` of a generated scenario into an error in `--claim`.
    pub fn of_claim(error: &scenario::Error) -> Option<CheckError> {
        let key = error.key.strip_prefix("claims.")?.into();
        Some(CheckError::Claim(scenario::Error { place: "--claim".into(), key, ..error.clone() }))
    }
}
