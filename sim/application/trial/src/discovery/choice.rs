//! Gives each topic its role.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use serde_json::{Value, json};

use super::first_run::{FirstRun, TopicKind, TopicUse, is_internal};
use super::flow::Flow;
use super::plan::Plan;
use super::question::Question;
use crate::history::History;
use crate::obstacle::{Obstacle, ObstacleKind, Step};
use crate::rules::{Rule, names};
use crate::undecided::ReasonId;

/// What the options say about the topics.
#[derive(Clone, Debug, Default)]
pub struct Given {
    /// The values of `--input`, or `None` if the inputs must be discovered.
    pub inputs: Option<Vec<String>>,
    pub outputs: Vec<String>,
    pub preloaded: Vec<String>,
    pub ignored: Vec<String>,
    pub has_check: bool,
}

/// Returns whether a list of values such as `orders:6` has a topic.
pub(super) fn has_topic(values: &[String], topic: &str) -> bool {
    values.iter().any(|value| value.split(':').next() == Some(topic))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum DiscoveredRole {
    Input,
    Output,
    /// The application writes and consumes it.
    Intermediate,
    /// It is for retries, dead letters or errors.
    Failures,
    /// The application looks records up in it. It stays empty.
    Reference,
    Preloaded,
    /// The state or the bookkeeping of a framework.
    Internal,
    /// It is for monitoring, and is written without inputs. Or `--ignore-topic` names it.
    Ignored,
    /// The application reads it, and it gets no inputs.
    Untested,
    Other,
}

impl DiscoveredRole {
    fn label(self) -> &'static str {
        if self == DiscoveredRole::Failures {
            "retries or errors"
        } else if self == DiscoveredRole::Reference {
            "reference data (left empty)"
        } else {
            self.into()
        }
    }
}

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TopicChoice {
    /// The values of `--input`, `--output` and `--ignore-topic`.
    pub inputs: Vec<String>,
    pub outputs: Vec<String>,
    pub ignored: Vec<String>,
    /// The other topics that must exist.
    pub declared: Vec<String>,
    pub roles: BTreeMap<String, DiscoveredRole>,
    pub questions: Vec<Question>,
    /// Whether a test can go on with these topics.
    pub is_usable: bool,
    has_chosen_inputs: bool,
}

/// What all trials of a test have done with topics.
#[derive(Clone, Debug, Default)]
pub struct TopicsSeen {
    requested: BTreeSet<String>,
    written: BTreeSet<String>,
}

impl TopicsSeen {
    pub fn add(&mut self, history: &History) {
        let named = history.traffic.topics.keys().filter(|topic| {
            (history.is_read(topic) || history.absent_topics.contains(*topic))
                && !is_internal(history, topic)
        });
        self.requested.extend(named.map(ToString::to_string));
        let batches = history.batches.iter().filter(|batch| batch.has_tokens);
        let written = BTreeSet::from_iter(batches.map(|batch| &batch.to.topic));
        self.written.extend(written.into_iter().map(ToString::to_string));
        let unread = history.requests.keys().flat_map(|kind| &kind.topic);
        self.written
            .extend(unread.filter(|topic| !history.is_read(topic)).map(ToString::to_string));
    }
}

/// The facts from which the roles follow.
#[derive(Clone, Copy)]
pub(super) struct Evidence<'a> {
    pub given: &'a Given,
    pub run: &'a FirstRun,
}

impl Evidence<'_> {
    /// Returns the role of a topic that must not get inputs to find that out.
    pub fn known_role(self, name: &str, topic: &TopicUse) -> Option<DiscoveredRole> {
        let Evidence { given, run } = self;
        Some(if has_topic(given.inputs.as_deref().unwrap_or_default(), name) {
            DiscoveredRole::Input
        } else if has_topic(&given.outputs, name) {
            DiscoveredRole::Output
        } else if has_topic(&given.preloaded, name) {
            DiscoveredRole::Preloaded
        } else if has_topic(&given.ignored, name) && (topic.is_written || !run.reads(name)) {
            DiscoveredRole::Ignored
        } else if topic.kind == TopicKind::Internal {
            DiscoveredRole::Internal
        } else if topic.requests.is_created && run.is_own_retry(name) {
            DiscoveredRole::Failures
        } else {
            return None;
        })
    }

    /// Returns whether a topic is kept as a table, and its records trigger nothing.
    fn is_reference(self, topic: &TopicUse, flow: &Flow) -> bool {
        let topics = &self.run.topics;
        let mut written = flow.written.iter().filter_map(|name| topics.get(name));
        let is_changelog = |state: &TopicUse| {
            state.kind == TopicKind::Internal && state.requests.is_compacted && state.has_tokens
        };
        let is_table = written.any(is_changelog)
            || (!topic.has_group() && topics.values().any(TopicUse::has_group));
        is_table
            && self.run.flows.len() > 1
            && !(flow.has_own_results || flow.has_other_effects || flow.diverted > 0)
    }

    fn role(self, name: &str, topic: &TopicUse) -> DiscoveredRole {
        let run = self.run;
        let flow = run.flow(name);
        let is_downstream = run.is_downstream(name);
        if let Some(role) = self.known_role(name, topic) {
            role
        } else if topic.is_periodic
            && Rule::MonitoringName.matches(name)
            && !topic.has_tokens
            && !flow.is_some_and(Flow::has_outputs)
        {
            DiscoveredRole::Ignored
        } else if (topic.kind == TopicKind::Failures && (is_downstream || !run.reads(name)))
            || (run.is_own_retry(name) && !flow.is_some_and(|flow| run.has_final_outputs(flow)))
        {
            DiscoveredRole::Failures
        } else if is_downstream && topic.is_subscribed {
            DiscoveredRole::Intermediate
        } else if is_downstream || !run.reads(name) {
            DiscoveredRole::Other
        } else if flow.is_some_and(|flow| self.is_reference(topic, flow)) {
            DiscoveredRole::Reference
        } else if flow.is_some_and(|flow| flow.has_outputs() || !run.has_outputs()) {
            DiscoveredRole::Input
        } else {
            DiscoveredRole::Untested
        }
    }

    fn pattern_question(self) -> Option<Question> {
        let run = self.run;
        let group = run.groups.iter().find(|(_, reads)| !**reads).map(|(name, _)| name.clone());
        let reads = run.topics.keys().any(|name| run.reads(name));
        // A consumer that assigns its partitions may have a group that it never uses.
        let assigns = run.topics.values().any(|topic| topic.is_fetched && !topic.has_group());
        let is_waiting = if reads { group.is_some() && !assigns } else { run.exit.is_none() };
        let is_consumer = group.is_some() || run.listeners.is_empty();
        (run.may_use_pattern() && is_waiting && is_consumer).then_some(Question::Pattern { group })
    }
}

impl TopicChoice {
    pub fn new(given: &Given, plan: &Plan, run: &FirstRun) -> TopicChoice {
        let evidence = Evidence { given, run };
        let roles =
            run.topics.iter().map(|(name, topic)| (name.clone(), evidence.role(name, topic)));
        let mut choice = TopicChoice {
            inputs: given.inputs.clone().unwrap_or_default(),
            outputs: given.outputs.clone(),
            roles: roles.collect_tree(),
            has_chosen_inputs: given.inputs.is_none(),
            ..TopicChoice::default()
        };
        let mut flows = Vec::from_iter(&run.flows);
        flows.retain(|flow| {
            choice.roles.get(&flow.origin).is_none_or(|role| *role == DiscoveredRole::Input)
        });
        let is_working = flows.iter().any(|flow| flow.has_outputs());
        // The runs without faults can try other inputs, if they know where to look for outputs.
        let can_adapt = (given.has_check || !given.outputs.is_empty())
            && run.inputs.diverted == 0
            && run.exit.is_none();
        choice.is_usable = is_working || (can_adapt && !flows.is_empty());
        if choice.has_chosen_inputs {
            choice.add_inputs(evidence);
        }
        if given.outputs.is_empty() {
            flows.retain(|flow| flow.has_outputs());
            choice.add_outputs(evidence, &flows);
        }
        choice.ignored = choice.with_role(DiscoveredRole::Ignored);
        choice.add_declared(plan, run);
        choice
    }

    fn with_role(&self, wanted: DiscoveredRole) -> Vec<String> {
        let topics = self.roles.iter().filter(|(_, role)| **role == wanted);
        topics.map(|(name, _)| name.clone()).collect()
    }

    fn add_inputs(&mut self, evidence: Evidence<'_>) {
        let run = evidence.run;
        for name in self.with_role(DiscoveredRole::Input) {
            let topic = &run.topics[&name];
            let has_one_partition = !topic.is_subscribed && topic.fetched_partitions == [0].into();
            self.inputs.push(if has_one_partition { format!("{name}:1") } else { name });
        }
        self.questions.extend(evidence.pattern_question());
        for topic in self.with_role(DiscoveredRole::Untested).into_iter().filter(|_| self.is_usable)
        {
            let inputs = self.inputs.clone();
            self.questions.push(match run.flow(&topic) {
                Some(_) => Question::Untested { topic, inputs },
                None => Question::Late { topic, inputs },
            });
        }
    }

    fn add_outputs(&mut self, Evidence { given, run }: Evidence<'_>, flows: &[&Flow]) {
        let mut outputs = BTreeSet::new();
        for flow in flows {
            let results = |role: DiscoveredRole| {
                Vec::from_iter(
                    flow.results.iter().filter(|name| self.roles.get(*name) == Some(&role)),
                )
            };
            let mut last = results(DiscoveredRole::Other);
            let is_all_copied =
                flow.copied == flow.sent && !last.iter().any(|name| Rule::ResultName.matches(name));
            let is_doubtful = match last.len() {
                _ if flow.has_other_effects || given.has_check => false,
                0 => true,
                1 => flow.diverted == 0 && (is_all_copied || flow.has_logged_errors(&run.log)),
                _ => false,
            };
            if is_doubtful && last.is_empty() {
                last = results(DiscoveredRole::Intermediate);
            }
            self.questions.extend(last.first().filter(|_| is_doubtful).map(|topic| {
                Question::MayBeDeadLetters { origin: flow.origin.clone(), topic: (*topic).clone() }
            }));
            outputs.extend(last.into_iter().cloned());
        }
        self.roles.extend(outputs.iter().map(|name| (name.clone(), DiscoveredRole::Output)));
        self.outputs = outputs.into_iter().collect();
        self.is_usable &= !self.outputs.is_empty()
            || given.has_check
            || flows.iter().any(|flow| flow.has_other_effects);
        if !self.is_usable {
            let mut written = run.flows.iter().flat_map(|flow| &flow.written);
            let topic = written.rfind(|name| {
                let kind = run.topics.get(*name).map(|topic| topic.kind);
                matches!(kind, Some(TopicKind::Failures | TopicKind::Monitoring))
            });
            self.questions.extend(topic.map(|topic| Question::NoResult { topic: topic.clone() }));
        }
    }

    fn add_declared(&mut self, plan: &Plan, run: &FirstRun) {
        use DiscoveredRole::{Input, Internal, Output, Preloaded};
        for (name, topic) in &run.topics {
            let is_needed = run.reads(name) || topic.is_missing || plan.has_topic(name);
            let exists = matches!(self.roles[name], Input | Output | Preloaded | Internal);
            if is_needed && !exists && !topic.requests.is_created {
                self.declared.push(name.clone());
            }
        }
        let unnamed = plan.checked.iter().filter(|name| !self.roles.contains_key(*name));
        self.declared.extend(unnamed.cloned());
    }

    /// Updates the questions with what the trials have shown.
    pub fn review(&mut self, seen: &TopicsSeen) {
        if !self.has_chosen_inputs {
            return;
        }
        // A fault has made the application send inputs there.
        self.questions.retain(|question| {
            let Question::Untested { topic, .. } = question else { return true };
            if seen.written.contains(topic) {
                self.roles.insert(topic.clone(), DiscoveredRole::Failures);
            }
            !seen.written.contains(topic)
        });
        for topic in seen.requested.difference(&seen.written) {
            let is_known = self.roles.get(topic).is_some_and(|role| *role != DiscoveredRole::Other);
            if !is_known && !names::is_retry_of(topic, self.inputs.iter().map(String::as_str)) {
                let inputs = self.inputs.clone();
                self.roles.insert(topic.clone(), DiscoveredRole::Untested);
                self.questions.push(Question::Late { topic: topic.clone(), inputs });
            }
        }
    }

    /// Adds what the topics show to the obstacle of a run, unless that has another cause.
    pub fn explain(&self, run: &FirstRun, obstacle: &mut Obstacle) {
        use ObstacleKind::{Input, NoToken, Topics, Unknown};
        if run.exit.is_some() || !matches!(obstacle.kind, Input | NoToken | Topics | Unknown) {
            return;
        }
        let question = self.questions.iter().rfind(|question| {
            matches!(question, Question::NoResult { .. }) || run.flows.is_empty()
        });
        if let Some(question) = question {
            obstacle.id = question.id();
            obstacle.seen = question.seen();
            if obstacle.kind != Input || obstacle.error.is_none() {
                obstacle.kind = if run.flows.is_empty() { Topics } else { Input };
                obstacle.step = Step::plain(question.step());
            }
        } else if self.has_chosen_inputs
            && run.has_connected
            && !run.topics.keys().any(|name| run.reads(name))
        {
            obstacle.id = ReasonId::NoTopicRead;
            obstacle.seen = "the application connected to Kafka, and read no topic".into();
        } else if obstacle.error.is_none() && run.flows.len() > 1 {
            obstacle.step = obstacle.step.clone().otherwise(self.hint().map(Step::plain));
        }
    }

    /// Returns how the choice may have caused a failure without faults.
    pub fn hint(&self) -> Option<String> {
        let empty =
            [DiscoveredRole::Reference, DiscoveredRole::Untested].map(|role| self.with_role(role));
        if let Some(topic) = empty.iter().flatten().next() {
            return Some(format!("if it looks records up in {topic}, pass --preload {topic}=FILE"));
        }
        (self.has_chosen_inputs && self.inputs.len() > 1).then(|| {
            let topics = self.inputs.join(", ");
            format!("if one of {topics} has reference data, pass --preload TOPIC=FILE")
        })
    }

    /// Returns a line such as `input orders; output invoices`.
    pub fn summary(&self) -> Option<String> {
        let roles = BTreeSet::from_iter(self.roles.values().copied()).into_iter();
        let parts =
            roles.map(|role| format!("{} {}", role.label(), self.with_role(role).join(", ")));
        parts.reduce(|line, part| format!("{line}; {part}"))
    }

    pub fn json(&self) -> Value {
        let topics = self.roles.iter();
        topics.map(|(name, role)| json!({ "name": name, "role": <&str>::from(role) })).collect()
    }
}
