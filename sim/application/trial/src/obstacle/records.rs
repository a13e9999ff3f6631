//! The rules about topics, and about the form of the records.

use seedlog::ids::TopicName;
use seedlog::message::Api;
use seedlog_judge::trial::End;

use super::{Advice, Facts, ObstacleKind, Step, Symptom};
use crate::rules::Rule;
use crate::undecided::ReasonId;

/// Returns whether a topic is neither a source of inputs nor a place for results.
fn is_auxiliary(topic: &str) -> bool {
    topic.starts_with('_')
        || Rule::DeadLetterName.matches(topic)
        || Rule::StateTopic.matches(topic)
        || Rule::RetryName.matches(topic)
}

impl Facts<'_> {
    fn valid_input(&self, purpose: &str) -> Step {
        self.given.suggest(purpose, "value", "JSON").unwrap_or_else(|| {
            Step::plain(format!("{purpose}, change the fields that the inputs have now"))
        })
    }

    /// Such a service reads its own results, and its errors are then about those.
    pub(super) fn output_in_input(&self) -> Option<Advice> {
        let mut topics = self.run.history.batches.iter().map(|batch| &batch.to.topic);
        let topic = topics.next().filter(|topic| self.test.is_input(topic))?;
        let lacks_output =
            matches!(&self.run.end, End::Stalled(reason) if reason.id == ReasonId::NoOutput);
        let step = Step::plain(format!(
            "the test cannot tell results in {topic} from inputs; configure another topic for \
             them; if those records are retries, give it a valid input"
        ));
        (lacks_output && topics.all(|other| other == topic)).then(|| ObstacleKind::Input.with(step))
    }

    pub(super) fn rejected_input(&self) -> Option<Advice> {
        let given = &self.given;
        let symptom =
            self.symptom().filter(|symptom| symptom.is_about_input() && self.has_read())?;
        let step = match symptom {
            Symptom::LongKey | Symptom::IntegerKey => {
                let key = if symptom == Symptom::LongKey { "{key:int64}" } else { "{key:int32}" };
                let step = given.suggest("if its keys are binary numbers", "key", key);
                step.or_else(|| Some(Step::plain(format!("write a binary number like {key}"))))
            }
            Symptom::TypeHeader => {
                let class = self.project.listener_type().unwrap_or_else(|| "CLASS".into());
                let header = format!("__TypeId__={class}");
                let step = given.suggest("to name the class of its listener", "header", &header);
                step.or_else(|| Some(Step::plain("set __TypeId__ to the full name of the class")))
            }
            Symptom::Header => given.suggest("if the inputs lack a header", "header", "NAME=VALUE"),
            Symptom::Binary => {
                given.suggest("if it expects Avro or Protobuf", "schema", "FILE").or_else(|| {
                    Some(Step::plain("check that it reads keys and values with these schemas"))
                })
            }
            Symptom::Uuid => Some(self.valid_input("to write {uuid} where it needs a UUID")),
            Symptom::Undecodable
            | Symptom::Field
            | Symptom::PortInUse
            | Symptom::UnreachableBroker
            | Symptom::Unreachable
            | Symptom::MissingTable
            | Symptom::MissingVariable => None,
        };
        let step = step.unwrap_or_else(|| self.valid_input("to send an input that it accepts"));
        Some(ObstacleKind::Input.with(step))
    }

    /// Clients also ask for things that need not exist, so the application must have complained.
    pub(super) fn missing_schema(&self) -> Option<Advice> {
        let path = self.run.observations.missing_schema.as_ref()?;
        let error = self.error.as_ref()?.text.to_lowercase();
        if !(path.starts_with("/subjects/") || path.starts_with("/schemas/"))
            || !(error.contains("404") || error.contains("not found"))
        {
            return None;
        }
        let purpose = format!("the schema registry did not have {path}; to register it");
        let step = self.given.suggest(&purpose, "schema", "TOPIC=FILE");
        let step = step
            .unwrap_or_else(|| Step::plain(format!("{purpose}, add TOPIC=FILE to the schemas")));
        Some(ObstacleKind::MissingSchema.with(step))
    }

    fn has_records(&self, topic: &TopicName) -> bool {
        let mut logs = self.run.history.logs.iter();
        logs.any(|(partition, log)| partition.topic == *topic && log.end > 0)
    }

    /// Returns the topics of some requests that the test does not name.
    fn other_topics(&self, api: Api) -> impl Iterator<Item = &TopicName> {
        let history = &self.run.history;
        let requests = history.requests.keys().filter(move |kind| kind.api == api);
        let subscriptions = history.subscriptions.iter().filter(move |_| api == Api::Fetch);
        subscriptions.chain(requests.flat_map(|kind| &kind.topic)).filter(|topic| {
            !(is_auxiliary(topic) || self.test.is_input(topic) || self.test.outputs.contains(topic))
        })
    }

    pub(super) fn other_topic(&self) -> Option<Advice> {
        let history = &self.run.history;
        let written = self.other_topics(Api::Produce).find(|topic| history.has_tokens(topic));
        let empty = self.other_topics(Api::Fetch).find(|topic| !self.has_records(topic));
        let empty = empty.map(|topic| topic.escape_debug().to_string());
        let step = match (written, empty) {
            _ if self.test.outputs.iter().any(|topic| self.has_records(topic)) => None,
            (Some(topic), _) => self.given.suggest("if that is its output", "output", topic),
            (None, Some(topic)) if !self.has_read() => {
                self.given.suggest("to use the topic that it reads", "input", &topic)
            }
            (None, Some(topic)) if self.error.is_none() => {
                let purpose = format!("it also reads {topic}; if it needs records there");
                self.given.suggest(&purpose, "preload", &format!("{topic}=FILE"))
            }
            (None, _) if self.has_read() => None,
            (None, _) => {
                let mut absent = history.absent_topics.iter();
                let topic =
                    absent.find(|topic| !history.logs.keys().any(|log| log.topic == **topic))?;
                Some(Step::plain(format!(
                    "if it needs the topic {}, declare that in [[topics]] of a test file",
                    topic.escape_debug()
                )))
            }
        };
        Some(ObstacleKind::Topics.with(step?))
    }

    pub(super) fn no_token(&self) -> Advice {
        const PURPOSE: &str = "to put the token in a field that reaches the output";
        let step = self.given.suggest(PURPOSE, "token-field", "FIELD");
        let step = step.filter(|_| self.test.spec.value.is_none());
        let step =
            step.unwrap_or_else(|| Step::plain("put {token} in a field that reaches the output"));
        let other = match self.test.outputs.first() {
            Some(topic) => {
                self.given.suggest("if it is encoded", "schema", &format!("{topic}=FILE"))
            }
            None => self.given.suggest("for totals", "claim", "changed=0"),
        };
        ObstacleKind::NoToken.with(step.otherwise(other))
    }

    pub(super) fn ignored_input(&self) -> Option<Advice> {
        let history = &self.run.history;
        let outputs = self.test.outputs.iter().filter(|topic| !Rule::DeadLetterName.matches(topic));
        if !self.has_read()
            || history.inputs().iter().any(|trace| trace.has_rows())
            || outputs.clone().any(|topic| history.has_tokens(topic))
            || history.check_failure().is_some()
        {
            return None;
        } else if outputs.clone().any(|topic| self.has_records(topic)) {
            return Some(self.no_token());
        }
        Some(ObstacleKind::Input.with(self.valid_input(match self.error {
            _ if self.test.transport.needs_server() => "if the route and the headers are right",
            Some(_) => "if the inputs cause that error",
            None => "if it skips such inputs or waits because of them",
        })))
    }
}
