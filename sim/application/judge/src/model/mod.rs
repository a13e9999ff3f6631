//! The role of each topic, table and field, with the rule that chose it.
//!
//! The model is derived from two runs without faults. What only a fault brings, such as a
//! dead-letter topic, gets its role by the same rules when the verdict looks it up.

mod tables;
#[cfg(test)]
mod tests;
mod topics;
mod transient;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use seedlog::collections::CollectTree as _;
use seedlog::ids::TopicName;

pub use self::tables::{Role, Roles, sinks};
pub use self::topics::{Diversion, TopicRole, diversion};
pub use self::transient::has_only_expiring_flags;
use crate::call::TableName;
use crate::fields::field_name;
use crate::history::{Destination, History, Name};
use crate::outcome::Competition;
use crate::overwrites::LatestRows;
use crate::rules::Rule;
use crate::scope::Scope;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice<R> {
    pub role: R,
    pub rule: Rule,
}

impl<R: Into<&'static str>> Choice<R> {
    pub const fn new(role: R, rule: Rule) -> Choice<R> {
        Choice { role, rule }
    }

    pub fn of(self, subject: String) -> Assignment {
        Assignment { subject, role: self.role.into(), rule: self.rule }
    }
}

/// A choice as reports list it.
#[derive(Clone, Debug)]
pub struct Assignment {
    pub subject: String,
    pub role: &'static str,
    pub rule: Rule,
}

impl Display for Assignment {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        // These are the words of the `topics` row. JSON keeps the released ones.
        let role = if self.rule == Rule::ConsumedTopic {
            "intermediate"
        } else if matches!(self.rule, Rule::StateTopic | Rule::FrameworkTopic) {
            "internal"
        } else {
            self.role
        };
        write!(f, "{}: {role} ({})", self.subject, self.rule.id())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum FieldRole {
    Compared,
    NotCompared,
    Status,
    /// It says how a row was processed.
    Metadata,
    Window,
    Id,
}

#[derive(Clone, Debug)]
pub struct Model {
    pub topics: BTreeMap<TopicName, Choice<TopicRole>>,
    pub tables: Roles,
    pub competition: Competition,
    pub latest: BTreeMap<Name, LatestRows>,
    /// The fields of each output by their paths. `content` adds them when it has compared the runs.
    pub fields: BTreeMap<Destination, BTreeMap<String, Choice<FieldRole>>>,
}

/// Returns whether a topic or a table is meant for dead letters. That alone excuses no output.
pub fn is_for_dead_letters(name: &str) -> bool {
    diversion(name).is_some_and(|choice| choice.role == Diversion::DeadLetters)
}

impl Model {
    /// The first pass of each run has `count` inputs.
    pub fn new(runs: [&History; 2], count: usize, scope: &Scope) -> Model {
        let records = runs[1].inputs().iter().flat_map(|trace| &trace.records);
        let mut names = BTreeSet::from_iter(records.map(|record| &record.partition.topic));
        names.extend(runs[1].batches.iter().map(|batch| &batch.to.topic));
        names.extend(scope.named.iter().filter_map(Destination::topic));
        let competition = Competition::new(runs, count);
        let topics = names
            .into_iter()
            .map(|name| (name.clone(), topics::role_of(runs, count, scope, &competition, name)))
            .collect_tree();
        let mut tables = tables::of(runs[1]);
        let mut latest = BTreeMap::new();
        for (name, choice) in &mut tables {
            if choice.rule == Rule::SharedRows
                && let Some(rows) = LatestRows::learn(runs[1], name)
            {
                choice.rule = Rule::LatestRows;
                latest.insert(name.clone(), rows);
            }
        }
        Model { topics, tables, competition, latest, fields: BTreeMap::new() }
    }

    /// Returns the role of any topic. `normal` is a run without faults.
    pub fn topic(&self, normal: &History, topic: &TopicName) -> TopicRole {
        let choice =
            self.topics.get(topic).copied().or_else(|| topics::internal_role(normal, topic));
        choice.map_or(TopicRole::Unknown, |choice| choice.role)
    }

    /// Returns the role of a table. One that was always empty is known only without its schema.
    pub fn table(&self, table: &str) -> Option<Role> {
        if let Some(choice) = self.tables.get(table) {
            return Some(choice.role);
        }
        Some(self.tables.get(table.rsplit('.').next()?)?.role).filter(|role| *role == Role::Emptied)
    }

    pub fn topics_with(&self, role: TopicRole) -> impl Iterator<Item = Destination> {
        let matching = self.topics.iter().filter(move |(_, choice)| choice.role == role);
        matching.map(|(topic, _)| Destination::Topic(topic.clone()))
    }

    pub fn tables_with(&self, role: Role) -> impl Iterator<Item = &Name> {
        self.tables.iter().filter(move |(_, choice)| choice.role == role).map(|(name, _)| name)
    }

    /// Returns the destinations that all claims are about. A table that keeps tokens in only one
    /// run is among them, so that the difference is noticed.
    pub fn outputs(&self, runs: [&History; 2], scope: &Scope) -> BTreeSet<Destination> {
        let mut outputs: BTreeSet<Destination> = runs.into_iter().flat_map(sinks).collect_tree();
        outputs.retain(|destination| !scope.waives_output(destination));
        outputs.extend(scope.named.iter().cloned());
        outputs.extend(self.topics_with(TopicRole::Output));
        outputs
    }

    pub fn assignments(&self) -> Vec<Assignment> {
        let mut all = Vec::new();
        all.extend(self.topics.iter().map(|(name, choice)| choice.of(format!("topic {name}"))));
        all.extend(
            self.tables.iter().map(|(name, choice)| choice.of(TableName::parse(name).to_string())),
        );
        for (destination, fields) in &self.fields {
            all.extend(fields.iter().map(|(path, choice)| {
                choice.of(format!("field {} in {destination}", field_name(path)))
            }));
        }
        all
    }
}
