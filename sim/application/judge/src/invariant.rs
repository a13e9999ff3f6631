//! The invariants of a test file, as far as the verdict depends on them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::call::TableName;
use crate::history::{Destination, ValueType};

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, Deserialize, Serialize)]
#[strum(serialize_all = "kebab-case")]
pub enum Condition {
    Never,
    NeverAtRest,
    Sometimes,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub enum Values {
    Literal(ValueType),
    Probe(usize),
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Operand {
    pub text: String,
    pub values: Values,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Comparison {
    pub operands: [Operand; 2],
    /// Whether it asks which is greater, and not whether they are equal.
    pub is_ordering: bool,
    /// Whether the operands differ only in the alias of their table.
    pub is_same_column: bool,
    /// Whether no other condition chooses the rows that it is about.
    pub applies_to_all_rows: bool,
}

/// What a query needs in order to test anything. A probe is a further query, which gives a
/// [`Sample`](crate::history::Sample) of one of its parts.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Requirement {
    /// One of the tables must have a row.
    Rows { probe: usize, tables: Vec<String> },
    /// A JSON path must have a value. An optional one only must not be misspelled.
    Field { probe: usize, path: String, is_optional: bool },
    /// Numbers must be compared as numbers.
    Comparable(Comparison),
    /// A `sometimes` query must return nothing while all its tables are empty.
    NoRowWithoutData { probe: usize },
    /// A `sometimes` query must be rewritten, because it has a row for any data.
    OtherForm,
}

/// What the text of a query names.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Mentions {
    /// Its keywords and identifiers, and those that are in the place of a table, in lower case.
    pub words: BTreeSet<String>,
    pub tables: BTreeSet<String>,
    pub literals: BTreeSet<String>,
    /// The literals that it compares with a column `topic`.
    #[serde(default)]
    pub topics: BTreeSet<String>,
    #[serde(default)]
    pub requirements: Vec<Requirement>,
}

impl Mentions {
    /// Returns whether it reads a table, with or without its store and its schema.
    pub fn has_table(&self, table: TableName<'_>) -> bool {
        let local = table.local.to_lowercase();
        self.tables.contains(&format!("{}:{local}", table.product.option))
            || self.tables.contains(&local)
            || local.rsplit_once('.').is_some_and(|(_, name)| self.tables.contains(name))
    }

    /// Returns whether it reads the rows of a built-in table that have a name in some column.
    fn selects(&self, table: &str, column: &str, name: &str) -> bool {
        let prefix = |text: &str| text.split(['%', '*']).next().unwrap_or(text).to_owned();
        self.tables.contains(table)
            && (!self.words.contains(column)
                || self.literals.iter().any(|literal| prefix(literal) == prefix(name)))
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Invariant {
    pub name: String,
    pub condition: Condition,
    /// Whether it runs in the embedded SQLite, and not in the only SQL database.
    pub is_embedded: bool,
    pub mentions: Mentions,
}

impl Invariant {
    /// Returns whether wrong content in a destination can violate it.
    pub fn guards(&self, destination: &Destination) -> bool {
        let mentions = &self.mentions;
        let is_read = match destination {
            Destination::Table(name) => {
                let table = TableName::parse(name);
                if table.product.is_relational() {
                    mentions.has_table(table)
                } else {
                    self.is_embedded
                        && (mentions.has_table(table)
                            || mentions.selects("documents", "collection", table.local)
                            || mentions.selects("keys", "key", table.local))
                }
            }
            Destination::Topic(topic) => {
                self.is_embedded && mentions.selects("records", "topic", topic)
            }
            Destination::Route(route) => {
                self.is_embedded && mentions.selects("calls", "path", &route.object)
            }
            Destination::Sink => false,
        };
        is_read && self.condition != Condition::Sometimes
    }
}
