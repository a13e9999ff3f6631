//! What a test has reached in the application's code.

use seedlog_lines::{Place, Reach};
use serde::{Deserialize, Serialize};

/// A type of event that the code has a branch for, and that no input has had.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Untested {
    pub field: String,
    pub value: String,
    pub place: Place,
}

/// What a quick search has done about the lines that a commit has changed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ChangedCode {
    /// The number of cases at the start of the plan that are at requests of that code.
    pub cases: usize,
    /// The number of new lines that any trial has run.
    pub ran: usize,
    pub not_run: Vec<Place>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Reached {
    /// It is false for a plain start, and for the replay of a trial that had none.
    pub has_probes: bool,
    /// Whether any file of the project had probes.
    pub has_lines: bool,
    pub reach: Reach,
    /// The variants of the inputs, as `--event-type` takes them.
    pub event_types: Vec<String>,
    pub untested: Vec<Untested>,
}
