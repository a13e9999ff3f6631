//! What only the user can decide about the topics.

use std::fmt::{self, Display, Formatter};

/// A doubt about the topics, which keeps a test from holding. Its text names the option.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Question {
    /// A consumer may wait for a pattern that no known name matches.
    Pattern { group: Option<String> },
    /// The application reads a topic whose inputs had no output.
    Untested { topic: String, inputs: Vec<String> },
    /// The application has named a topic too late for it to get inputs.
    Late { topic: String, inputs: Vec<String> },
    /// The only output of some inputs may hold rejected or postponed records.
    MayBeDeadLetters { origin: String, topic: String },
    /// The inputs reach only a topic for failures or monitoring.
    NoResult { topic: String },
}

impl Display for Question {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Question::Pattern { group } => {
                match group {
                    Some(group) => write!(f, "the group {group:?}")?,
                    None => f.write_str("the application")?,
                }
                f.write_str(
                    " found no topic to read, and may subscribe by pattern; name each input topic \
                     with --input",
                )
            }
            Question::Untested { topic, inputs } => write!(
                f,
                "the application also reads {topic}, but no input there had an output; describe \
                 its records in [test.topic.{topic:?}], fill it with --preload {topic}=FILE, or \
                 leave it out with --input {}",
                inputs.join(",")
            ),
            Question::Late { topic, inputs } => write!(
                f,
                "the application also asks for {topic}, which got no inputs; pass --input \
                 {0},{topic}, or leave it out with --input {0}",
                inputs.join(",")
            ),
            Question::MayBeDeadLetters { origin, topic } => write!(
                f,
                "the inputs of {origin} reach only {topic}, which may be for dead letters or \
                 retries; if it is the output, pass --output {topic}, and otherwise give valid \
                 inputs"
            ),
            Question::NoResult { topic } => write!(
                f,
                "the application wrote to {topic}, which seems to be for errors or monitoring, and \
                 no input had another result; give valid inputs, or pass --output {topic} if that \
                 is the output"
            ),
        }
    }
}
