//! Saves the trials of a test, and judges them again without the application.
//!
//! A file has a line with its version, and then one Zstandard frame with an [`Entry`] in RON on
//! each line. It stores what was observed, and what the search chose to run. The model, the
//! verdict and the causes are derived again.

#[cfg(test)]
mod competition_tests;
#[cfg(test)]
mod corpus;
mod judge;
mod search;
mod writer;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use seedlog_recording::Origin;
use serde::{Deserialize, Serialize};

use self::search::SearchRecord;
pub use self::writer::{finish_recording, record_search, start_recording};
use crate::history::{InvalidLog, ObservationLog};
use crate::report::Outcome;
use crate::trial::Finished;

const MAGIC: &str = Origin::Test.magic();
const VERSION: u32 = 1;
const MAX_HEADER_BYTES: u64 = 32;
const MAX_ENTRY_BYTES: u64 = 1 << 30;

/// A line other than that of a trial.
#[derive(Deserialize, Serialize)]
enum Entry {
    Search(Box<SearchRecord>),
    End(Ending),
}

/// What was added to the report after the search.
#[derive(Clone, Deserialize, Serialize)]
struct Ending {
    /// The files of the result, and of each further one.
    files: Vec<Option<ResultFiles>>,
    /// The real cluster.
    kafka: Option<String>,
}

#[derive(Clone, Deserialize, Serialize)]
struct ResultFiles {
    replay: String,
    log: Option<String>,
}

/// A trial recording cannot be written or read.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct RecordingError {
    path: PathBuf,
    #[source]
    problem: Box<Problem>,
}

#[derive(Debug, thiserror::Error)]
enum Problem {
    #[error("cannot be written: {0}; check --record")]
    Write(io::Error),
    #[error("cannot be read: {0}; pass a complete file from `sim test --record`")]
    Read(#[from] io::Error),
    #[error("has the format {0:?}, and this seedlog reads format {VERSION}; upgrade seedlog")]
    Version(String),
    #[error("has a trial of more than 1 GiB; record a test with fewer inputs")]
    TooLarge,
    #[error("is damaged: {0}; record the test again")]
    Syntax(#[from] Box<ron::error::SpannedError>),
    #[error("is damaged: {0}; record the test again")]
    Log(#[from] InvalidLog),
    #[error("is incomplete; record the test again")]
    Incomplete,
}

impl Problem {
    fn at(self, path: &Path) -> RecordingError {
        RecordingError { path: path.into(), problem: Box::new(self) }
    }
}

#[derive(Clone)]
struct Recording {
    trials: BTreeMap<usize, Finished<ObservationLog>>,
    search: SearchRecord,
    ending: Ending,
}

impl Recording {
    fn read(mut file: impl BufRead) -> Result<Recording, Problem> {
        let mut line = String::new();
        (&mut file).take(MAX_HEADER_BYTES).read_line(&mut line)?;
        let version = line.strip_prefix(MAGIC).ok_or(Problem::Incomplete)?.trim();
        if version.parse() != Ok(VERSION) {
            return Err(Problem::Version(version.into()));
        }
        let mut lines = BufReader::new(zstd::Decoder::with_buffer(file)?);
        let mut trials = BTreeMap::new();
        let mut search = None;
        let mut ending = None;
        loop {
            line.clear();
            let mut limited = (&mut lines).take(MAX_ENTRY_BYTES);
            if limited.read_line(&mut line)? == 0 {
                break;
            } else if limited.limit() == 0 {
                return Err(Problem::TooLarge);
            }
            if let Some(trial) = seedlog_trial_text::from_line(&line) {
                let trial = trial.map_err(Box::new)?;
                trials.insert(trial.id, trial);
                continue;
            }
            match ron::from_str(&line).map_err(Box::new)? {
                Entry::Search(record) => search = Some(*record),
                Entry::End(end) => ending = Some(end),
            }
        }
        Ok(Recording {
            trials,
            search: search.ok_or(Problem::Incomplete)?,
            ending: ending.ok_or(Problem::Incomplete)?,
        })
    }

    fn open(path: &Path) -> Result<Recording, Problem> {
        Recording::read(BufReader::new(File::open(path)?))
    }
}

/// Judges the trials in a file. It starts no command.
///
/// # Errors
/// Fails if the file is damaged, or has a later version.
pub fn judge_recording(path: &Path) -> Result<Outcome, RecordingError> {
    Recording::open(path)
        .and_then(|recording| recording.judge(&|_, _| {}))
        .map_err(|problem| problem.at(path))
}
