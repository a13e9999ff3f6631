//! Decides which topics are the inputs and the outputs of an application. It has no I/O.
//!
//! A `first_run` describes one start, with the `flow` of the inputs of each topic. `plan` says what
//! the next start needs, which may be `guesses` for a pattern. `choice` gives each topic its role,
//! and has a `question` for each doubt. Behavior decides where it can, and `names` support it.

mod choice;
mod first_run;
mod flow;
mod guesses;
mod plan;
mod question;
#[cfg(test)]
mod tests;

pub use choice::{DiscoveredRole, Given, TopicChoice, TopicsSeen};
pub use first_run::{Exit, FirstRun, StubCall};
pub use flow::Flow;
pub use guesses::Guesses;
pub use plan::{MAX_STARTS, Plan};
pub use question::Question;
