//! What only the user can decide about the topics.

use std::fmt::{self, Display, Formatter};

use crate::undecided::ReasonId;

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

impl Question {
    pub const fn id(&self) -> ReasonId {
        match self {
            Question::Pattern { .. } => ReasonId::NoTopicRead,
            Question::Untested { .. } => ReasonId::UntestedTopic,
            Question::Late { .. } => ReasonId::LateTopic,
            Question::MayBeDeadLetters { .. } | Question::NoResult { .. } => {
                ReasonId::OnlyErrorTopic
            }
        }
    }

    pub(super) fn seen(&self) -> String {
        match self {
            Question::Pattern { group: Some(group) } => {
                format!("the group {group:?} found no topic to read, and may subscribe by pattern")
            }
            Question::Pattern { group: None } => {
                "the application listed the topics, and read none".into()
            }
            Question::Untested { topic, .. } => {
                format!("the application also reads {topic}, but no input there had an output")
            }
            Question::Late { topic, .. } => {
                format!("the application also asks for {topic}, which got no inputs")
            }
            Question::MayBeDeadLetters { origin, topic } => format!(
                "the inputs of {origin} reach only {topic}, which may be for dead letters or \
                 retries"
            ),
            Question::NoResult { topic } => {
                format!("the inputs end in {topic}, which seems to be for errors or logs")
            }
        }
    }

    pub(super) fn step(&self) -> String {
        match self {
            Question::Pattern { .. } => "name each input topic with --input".into(),
            Question::Untested { topic, inputs } => format!(
                "describe its records in [test.topic.{topic:?}], fill it with --preload \
                 {topic}=FILE, or leave it out with --input {}",
                inputs.join(",")
            ),
            Question::Late { topic, inputs } => format!(
                "pass --input {0},{topic}, or leave it out with --input {0}",
                inputs.join(",")
            ),
            Question::MayBeDeadLetters { topic, .. } => {
                format!("if it is the output, pass --output {topic}")
            }
            Question::NoResult { topic } => format!(
                "give the inputs a value that the application accepts, or pass --output {topic} \
                 if that is the output"
            ),
        }
    }
}

impl Display for Question {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.seen(), self.step())
    }
}
