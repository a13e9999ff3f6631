//! The invariants of a test file, as far as the verdict depends on them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::call::TableName;
use crate::history::Destination;

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr, Deserialize, Serialize)]
#[strum(serialize_all = "kebab-case")]
pub enum Condition {
    Never,
    NeverAtRest,
    Sometimes,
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
