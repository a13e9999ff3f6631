//! The options that decide which writes are judged.

use std::collections::BTreeSet;

use seedlog_sim_run::run::shell_word;

use super::Subject;
use crate::call::TableName;
use crate::claim::{Claim, Kind};
use crate::history::Destination;

#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The destinations of `--output` and `--check`.
    pub named: BTreeSet<Destination>,
    pub claims: Vec<Claim>,
    pub processes: Vec<String>,
    /// The HTTP services with a server of the user, which `--check` can query.
    pub mocks: Vec<String>,
    pub ignored: Ignored,
}

/// The values of the `--ignore-*` options.
#[derive(Clone, Debug, Default)]
pub struct Ignored {
    pub topics: Vec<String>,
    pub tables: Vec<String>,
    pub calls: Vec<String>,
    pub processes: Vec<String>,
    pub fields: Vec<String>,
}

impl Ignored {
    pub fn has_table(&self, qualified_name: &str) -> bool {
        TableName::parse(qualified_name).is_among(&self.tables)
    }
}

impl Scope {
    pub fn claims(&self, kind: Kind) -> bool {
        kind.bound(&self.claims).is_some()
    }

    pub fn has_check(&self) -> bool {
        self.named.contains(&Destination::Sink)
    }

    pub fn waives_output(&self, destination: &Destination) -> bool {
        self.waives(&Subject::Output(destination.clone()))
    }

    pub fn waives(&self, subject: &Subject) -> bool {
        let has_call = |call: &str| {
            self.ignored.calls.iter().any(|given| {
                Vec::from_iter(given.split_whitespace()).join(" ").eq_ignore_ascii_case(call)
            })
        };
        match subject {
            Subject::Output(Destination::Topic(topic)) => {
                self.ignored.topics.iter().any(|name| **name == **topic)
            }
            Subject::Output(Destination::Table(table)) => self.ignored.has_table(table),
            Subject::Output(Destination::Route(route)) => {
                has_call(&route.dependency) || has_call(&format!("{} {route}", route.dependency))
            }
            Subject::Output(Destination::Sink) => false,
            Subject::Store(name) => has_call(name),
            Subject::Process(name) => self.ignored.processes.contains(name),
        }
    }
}

impl Subject {
    /// Returns the option that waives it, as it is written in a shell.
    pub fn waiver(&self) -> String {
        let option = |name: &str, value: &str| format!("--ignore-{name} {}", shell_word(value));
        match self {
            Subject::Output(Destination::Topic(topic)) => option("topic", topic),
            Subject::Output(Destination::Table(table)) => option("table", table),
            Subject::Output(Destination::Route(route)) => {
                option("call", &format!("{} {route}", route.dependency))
            }
            Subject::Output(Destination::Sink) => String::new(),
            Subject::Store(name) => option("call", name),
            Subject::Process(name) => option("process", name),
        }
    }
}
