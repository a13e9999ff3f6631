//! The options that decide which writes are judged.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use seedlog_catalog::text::shell_word;
use serde::{Deserialize, Serialize};

use crate::call::TableName;
use crate::claim::{Claim, Kind};
use crate::history::{Destination, Name};
use crate::intent::Intent;
use crate::invariant::{Condition, Invariant};
use crate::rules::Rule;

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Scope {
    /// The destinations of `--output` and `--check`.
    pub named: BTreeSet<Destination>,
    pub claims: Vec<Claim>,
    pub processes: Vec<String>,
    /// The HTTP services with a server of the user, which `--check` can query.
    pub mocks: Vec<String>,
    pub ignored: Ignored,
    pub has_reset: bool,
    /// The files and SQLite tables that are the sink, if there is no `--check`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output_files: Vec<String>,
    /// A command of the application that starts a container, such as `docker run`.
    pub container_command: Option<String>,
    #[serde(default)]
    pub invariants: Vec<Invariant>,
    /// The groups of outputs of which an input must have exactly one.
    #[serde(default)]
    pub one_of: Vec<Vec<String>>,
    /// Whether every instance is meant to get every record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accepts_broadcast: bool,
    /// The error statuses that the stubs give to some inputs.
    #[serde(default)]
    pub chosen_statuses: BTreeSet<u16>,
    /// The bound of the claim `recovery`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_recovery: Option<Duration>,
    #[serde(default)]
    pub intent: Intent,
}

/// The values of the `--ignore-*` options.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Ignored {
    pub topics: Vec<String>,
    pub tables: Vec<String>,
    pub calls: Vec<String>,
    pub processes: Vec<String>,
    pub fields: Vec<String>,
    pub files: Vec<String>,
    pub errors: Vec<String>,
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

    /// Returns whether an input must not reach a destination more often than without faults.
    pub fn forbids_duplicates_in(&self, destination: &Destination) -> bool {
        self.claims(Kind::Duplicated) || self.is_repetition_harmful(destination)
    }

    /// Returns whether the default claims forbid it. Duplicates in a topic are at-least-once
    /// delivery, and so are those in an outbox or a queue, which are only passed on.
    pub fn is_repetition_harmful(&self, destination: &Destination) -> bool {
        let is_outbox = (destination.table())
            .is_some_and(|table| Rule::OutboxName.matches(TableName::parse(table).local));
        self.intent.forbids_harm
            && destination.topic().is_none()
            && !is_outbox
            && !destination.is_among(&self.intent.allowed_duplicates)
    }

    /// Returns whether any invariant can be violated.
    pub fn has_invariants(&self) -> bool {
        self.invariants.iter().any(|invariant| invariant.condition != Condition::Sometimes)
    }

    /// Returns the first invariant that reads a destination.
    pub fn guard_of(&self, destination: &Destination) -> Option<&Invariant> {
        self.invariants.iter().find(|invariant| invariant.guards(destination))
    }

    /// Returns whether one invariant reads two destinations, so that it can compare them.
    pub fn guards_both(&self, one: &Destination, other: &Destination) -> bool {
        self.invariants.iter().any(|invariant| invariant.guards(one) && invariant.guards(other))
    }

    /// Returns the index of the `one-of` group that names a destination.
    pub fn group_of(&self, destination: &Destination) -> Option<usize> {
        self.one_of.iter().position(|names| destination.is_among(names))
    }

    pub fn has_check(&self) -> bool {
        self.named.contains(&Destination::Sink) && self.output_files.is_empty()
    }

    pub fn is_output_file(&self, path: &str) -> bool {
        let mut files = self.output_files.iter().flat_map(|output| output.split('#').next());
        files.any(|file| matches_pattern(file, path) || matches_pattern(path, file))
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
            Subject::File(path) => self.ignored.files.iter().any(|given| names_file(given, path)),
            Subject::Process(name) => self.ignored.processes.contains(name),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Output(Destination),
    /// A server of `--tcp`, or the address of one without a proxy.
    Store(Name),
    Process(String),
    File(String),
}

impl Display for Subject {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Output(Destination::Topic(topic)) => write!(f, "topic {topic}"),
            Subject::Output(destination) => destination.fmt(f),
            Subject::Store(name) => write!(f, "server {name}"),
            Subject::File(path) => write!(f, "file {path}"),
            Subject::Process(name) => write!(f, "process {name}"),
        }
    }
}

impl Subject {
    pub const fn destination(&self) -> Option<&Destination> {
        if let Subject::Output(destination) = self { Some(destination) } else { None }
    }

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
            Subject::File(path) => option("file", path),
            Subject::Process(name) => option("process", name),
        }
    }
}

/// Returns whether the user has named a file by its path, its name, or a directory that has it.
fn names_file(given: &str, path: &str) -> bool {
    let given = given.trim_start_matches("./").trim_end_matches('/');
    let mut directories = path.match_indices('/').map(|(end, _)| &path[..end]);
    matches_pattern(given, path)
        || path.rsplit('/').next().is_some_and(|name| matches_pattern(given, name))
        || directories.any(|directory| matches_pattern(given, directory))
}

/// `*` stands for any text.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    inner
        .and_then(|inner| {
            middle.split('*').try_fold(inner, |text, part| Some(text.split_once(part)?.1))
        })
        .is_some()
}
