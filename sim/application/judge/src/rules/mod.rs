//! The named rules by which the model gives roles, and every word list of the judge.

pub mod checks;
pub mod fields;
pub mod frameworks;
pub mod names;
#[cfg(test)]
mod tests;

use crate::text::split_name;

macro_rules! rules {
    ($($name:ident: $reason:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
        #[strum(serialize_all = "kebab-case")]
        pub enum Rule {
            $(#[doc = $reason] $name,)*
        }

        impl Rule {
            pub const ALL: &[Rule] = &[$(Rule::$name),*];

            pub const fn reason(self) -> &'static str {
                match self { $(Rule::$name => $reason,)* }
            }
        }
    };
}

rules! {
    NamedOutput:
        "`--output` names the topic.";
    InputTopic:
        "The test writes the inputs to it.";
    IgnoredTopic:
        "`--ignore-topic` names it.";
    TokensInTopic:
        "Both runs without faults wrote the same number of records there for each input.";
    ConsumedTopic:
        "The application consumes what it wrote there, and may remove duplicates later.";
    UncountableTopic:
        "It has no tokens, or not the same ones in both runs.";
    StateTopic:
        "Stream processors name a changelog after their group, and create or read it. Its loss \
         would show in the outputs.";
    FrameworkTopic:
        "A framework keeps offsets or heartbeats under this name, and at most half of the \
         inputs reach it.";
    DeadLetterName:
        "Frameworks give such names to dead-letter topics. It replaces an output after a failure, \
         or if it is an exact copy of the input.";
    FailureName:
        "The name says that it keeps failed inputs, and not a log of them. It replaces an \
         output after a failure, or if it is an exact copy of the input.";
    RetryName:
        "An input must continue from a retry topic, so something has to read it.";
    RejectionName:
        "It may get the inputs that the application rejects, so discovery does not choose it as \
         an output.";
    MonitoringName:
        "Logs and metrics are not results, so discovery does not choose it as an output.";
    ResultName:
        "Unchanged copies of the inputs are results under this name, and not dead letters.";
    OutboxName:
        "Its rows are only passed on, so the default claims allow duplicates there, as in a topic.";
    KeepsTokens:
        "Most inputs keep their rows, so those can be counted.";
    DeletedRows:
        "The rows are deleted again, as in an outbox. Their loss would show in the outputs.";
    SharedRows:
        "The rows have no tokens, or later inputs overwrite them.";
    LatestRows:
        "Each input replaces one row, which must end with the last input for it.";
    PreparedRows:
        "Steps of the test write the rows, and the application only reads them.";
    LockRows:
        "The rows are written on a condition and deleted again, and nothing polls them.";
    ExpiringLock:
        "The rows expire or are deleted again, and nothing polls them.";
    ExpiringMarker:
        "The rows expire, have at most one value of 50 bytes, and are looked up before the \
         work.";
    ExpiringCache:
        "The rows expire within about an hour or are filled after a miss, and their inputs have \
         another output.";
    FrameworkTable:
        "Migration tools, schedulers and ID generators use this name.";
    ConstantField:
        "It is the same whenever an input is repeated, so any trial can compare it.";
    StatefulField:
        "It is the same in both runs, but depends on earlier inputs.";
    UnstableField:
        "It varies without faults, so its value is not compared.";
    StatusField:
        "A row is finished once its status has a final value, as seen in the runs without faults.";
    RetryField:
        "It says how a row was processed, so a retry may change it.";
    WindowField:
        "It may be the bound of a window, which tells the totals of one key apart.";
    IdField:
        "A unique value in it may identify the input in later writes.";
    ErrorField:
        "A record that sets it reports an error, so discovery does not count it as a result.";
    LogFile:
        "Most lines with tokens have a log level, or it is plain text with the name of a log.";
}

impl Rule {
    pub fn id(self) -> &'static str {
        self.into()
    }

    /// Returns whether a name meets its condition on names. A rule without one matches no name.
    pub fn matches(self, name: &str) -> bool {
        self.name_condition().is_some_and(|condition| condition(name))
    }

    pub fn name_condition(self) -> Option<fn(&str) -> bool> {
        Some(match self {
            Rule::StateTopic => frameworks::is_state_topic,
            Rule::FrameworkTopic => frameworks::is_topic,
            Rule::FrameworkTable => frameworks::is_table,
            Rule::DeadLetterName => names::is_dead_letter,
            Rule::FailureName => {
                |name| has_word(name, names::FAILURE_WORDS) && !has_word(name, names::LOG_WORDS)
            }
            Rule::RetryName => names::is_retry,
            Rule::RejectionName => |name| {
                names::is_for_retries(name)
                    || has_word(name, names::FAILURE_WORDS)
                    || has_word(name, names::REJECTION_WORDS)
            },
            Rule::MonitoringName => |name| has_word(name, names::MONITORING_WORDS),
            Rule::ResultName => |name| has_word(name, names::RESULT_WORDS),
            Rule::OutboxName => |name| has_word(name, &["outbox", "queue"]),
            Rule::StatusField => |name| has_word(name, fields::STATUS_WORDS),
            Rule::RetryField => |name| has_word(name, fields::RETRY_WORDS),
            Rule::WindowField => |name| has_word(name, &fields::WINDOW_WORDS),
            Rule::IdField => fields::is_id_name,
            Rule::ErrorField => |name| has_word(name, fields::ERROR_FIELDS),
            Rule::LogFile => names::is_log_file,
            Rule::NamedOutput
            | Rule::InputTopic
            | Rule::IgnoredTopic
            | Rule::TokensInTopic
            | Rule::ConsumedTopic
            | Rule::UncountableTopic
            | Rule::KeepsTokens
            | Rule::DeletedRows
            | Rule::SharedRows
            | Rule::LatestRows
            | Rule::PreparedRows
            | Rule::LockRows
            | Rule::ExpiringLock
            | Rule::ExpiringMarker
            | Rule::ExpiringCache
            | Rule::ConstantField
            | Rule::StatefulField
            | Rule::UnstableField => return None,
        })
    }
}

/// Splits a name such as `value.orderId` into words in lower case.
fn words(path: &str) -> Vec<String> {
    split_name(path, |character| " ._-:/[]".contains(character))
}

fn has_word(path: &str, candidates: &[&str]) -> bool {
    words(path).iter().any(|word| candidates.contains(&word.as_str()))
}
