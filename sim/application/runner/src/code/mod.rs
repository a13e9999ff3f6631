//! Finds the lines of an application's log that belong to a failure, and the place in its code.
//!
//! `sources` finds the files that a line mentions in the user's project.
//! `logged` picks the lines for one input. `threads` reads the thread dump of a hang, and `sender`
//! one that was taken at a request. A place always comes from what the application has printed.

mod logged;
mod sender;
mod sources;
#[cfg(test)]
mod tests;
mod threads;

use std::fmt::{self, Display, Formatter};

use seedlog_judge::trial::Finished;
use serde::{Deserialize, Serialize};

pub use self::logged::{Logged, TrialLog};
pub use self::sender::{Origin, Sender};
pub use self::sources::{Excerpt, Sources};
pub use self::threads::{Threads, starts_stack};
use crate::logged_error::frames;

/// A line of the user's project. Its path starts at the root of the repository.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Place {
    pub file: String,
    pub line: u32,
}

impl Display for Place {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// What is known about the code of a finding, besides its log.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Code {
    pub senders: Vec<Sender>,
    pub excerpts: Vec<Excerpt>,
}

/// Where the handling of an input has failed.
pub struct FailurePoint {
    pub place: Option<Place>,
    pub call: Option<String>,
}

/// Returns the places in a text of a trial's log, in their order.
fn places_in(trial: &Finished, text: &str) -> Vec<Place> {
    let frames = frames::in_text(text).into_iter();
    let places = frames.filter_map(|frame| {
        let file = trial.observations.sources.get(&frame.path)?.clone();
        Some(Place { file, line: frame.line })
    });
    places.collect()
}
