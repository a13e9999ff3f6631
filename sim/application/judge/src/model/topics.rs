//! Gives each topic its role.

use seedlog::ids::TopicName;
use seedlog::message::Api;

use super::Choice;
use crate::history::{Destination, History};
use crate::outcome::Competition;
use crate::rules::Rule;
use crate::scope::Scope;

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum TopicRole {
    Input,
    Output,
    /// The application writes and consumes it, so only a loss counts.
    #[strum(serialize = "step")]
    Intermediate,
    State,
    Bookkeeping,
    Ignored,
    Unknown,
}

/// What a topic or a table is meant for if an input reaches it instead of an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Diversion {
    DeadLetters,
    Retries,
    /// Unlike dead letters, these may be events that the application has to handle.
    Failures,
}

pub fn diversion(name: &str) -> Option<Choice<Diversion>> {
    let choices = [
        Choice::new(Diversion::DeadLetters, Rule::DeadLetterName),
        Choice::new(Diversion::Retries, Rule::RetryName),
        Choice::new(Diversion::Failures, Rule::FailureName),
    ];
    choices.into_iter().find(|choice| choice.rule.matches(name))
}

/// Returns whether the application takes work from a topic, and not only its own state.
fn is_consumed(history: &History, topic: &TopicName) -> bool {
    history.subscriptions.contains(topic)
        || history.offsets.keys().any(|reader| reader.topic == *topic)
}

/// Returns whether a topic has the state of a stream processor. Kafka Streams and Faust name it
/// after their group, and Quix Streams puts that after a prefix. They all create or read it.
fn is_state(history: &History, topic: &TopicName) -> bool {
    let creates_topics = history.requests.keys().any(|kind| kind.api == Api::CreateTopics);
    Rule::StateTopic.matches(topic)
        && (creates_topics || history.is_read(topic))
        && history.offsets.keys().any(|reader| {
            topic.split_once(&*reader.group).is_some_and(|(_, rest)| rest != "-changelog")
        })
}

/// Returns whether a topic belongs to a framework. Its name is not enough if most inputs reach it.
fn is_bookkeeping(history: &History, topic: &str) -> bool {
    let inputs = history.inputs().iter().filter(|trace| trace.outputs_in(topic).next().is_some());
    Rule::FrameworkTopic.matches(topic) && 2 * inputs.count() <= history.inputs().len()
}

/// Returns the role of a topic that a framework writes for its own use.
pub fn internal_role(history: &History, topic: &TopicName) -> Option<Choice<TopicRole>> {
    if is_bookkeeping(history, topic) {
        return Some(Choice::new(TopicRole::Bookkeeping, Rule::FrameworkTopic));
    }
    is_state(history, topic).then_some(Choice::new(TopicRole::State, Rule::StateTopic))
}

fn is_countable(
    runs: [&History; 2],
    count: usize,
    scope: &Scope,
    competition: &Competition,
    topic: &TopicName,
) -> bool {
    let [one, other] = runs.map(|run| {
        Vec::from_iter(run.inputs().iter().map(|trace| trace.outputs_in(topic).count()))
    });
    let destination = Destination::Topic(topic.clone());
    (0..count).all(|input| {
        one[input] == other[input]
            || competition.allows_difference(scope, runs, [input; 2], &destination)
    }) && other.iter().any(|records| *records > 0)
}

pub fn role_of(
    runs: [&History; 2],
    count: usize,
    scope: &Scope,
    competition: &Competition,
    topic: &TopicName,
) -> Choice<TopicRole> {
    let history = runs[1];
    let destination = Destination::Topic(topic.clone());
    let is_countable = is_countable(runs, count, scope, competition, topic);
    if scope.named.contains(&destination) {
        Choice::new(TopicRole::Output, Rule::NamedOutput)
    } else if scope.waives_output(&destination) {
        Choice::new(TopicRole::Ignored, Rule::IgnoredTopic)
    } else if let Some(choice) = internal_role(history, topic) {
        choice
    } else if is_countable && is_consumed(history, topic) {
        Choice::new(TopicRole::Intermediate, Rule::ConsumedTopic)
    } else if is_countable {
        Choice::new(TopicRole::Output, Rule::TokensInTopic)
    } else if history.inputs().iter().any(|trace| trace.partition.topic == *topic) {
        Choice::new(TopicRole::Input, Rule::InputTopic)
    } else {
        Choice::new(TopicRole::Unknown, Rule::UncountableTopic)
    }
}
