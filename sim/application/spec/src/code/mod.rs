//! Finds the lines of an application's log that belong to a failure, and the place in its code.
//!
//! `sources` finds the files that a line mentions in the user's project.
//! `logged` picks the lines for one input. `threads` reads the thread dump of a hang, and `sender`
//! one that was taken at a request. `program` finds the source for the lines that the probes have
//! recorded, and `lines` the places that those show. `changes` has the lines that a commit changes.

mod changes;
mod lines;
mod logged;
mod program;
mod sender;
mod sources;
#[cfg(test)]
mod tests;
mod threads;

use seedlog_judge::trial::Finished;
pub use seedlog_lines::Place;
use serde::{Deserialize, Serialize};

pub use self::changes::{Changes, GitError};
pub use self::lines::{InvolvedLine, Part, involved_lines};
pub use self::logged::{Logged, TrialLog};
pub use self::program::Listing;
pub use self::sender::{Origin, Sender};
pub use self::sources::{Excerpt, Sources, repository_of};
pub use self::threads::{Threads, starts_stack};
use crate::logged_error::frames;

/// What is known about the code of a finding, besides its log.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Code {
    pub senders: Vec<Sender>,
    #[serde(default)]
    pub lines: Vec<InvolvedLine>,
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
