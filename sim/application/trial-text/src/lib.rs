//! Converts a trial of `sim test` to the text that a recording has, and back.
//!
//! RON generates much code for a trial, and only recordings need it. In a crate of its own, that
//! code is not optimized. This crate has no stable API.

use seedlog_judge::history::ObservationLog;
use seedlog_judge::trial::Finished;
use serde::{Deserialize, Serialize};

#[derive(Deserialize, Serialize)]
enum Line<T> {
    Trial(T),
}

/// # Errors
/// Fails if a path is not UTF-8.
pub fn to_line(trial: &Finished<ObservationLog>) -> Result<String, ron::Error> {
    ron::to_string(&Line::Trial(trial))
}

/// Returns `None` if the line has something else than a trial.
#[must_use]
pub fn from_line(line: &str) -> Option<Result<Finished<ObservationLog>, ron::error::SpannedError>> {
    line.starts_with("Trial").then(|| ron::from_str(line).map(|Line::Trial(trial)| trial))
}
