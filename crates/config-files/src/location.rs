//! Where a setting is written, or would be added.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::origin::{Origin, Scope};

/// How keys and values are quoted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syntax {
    #[default]
    Properties,
    Yaml,
    Json,
    /// `NAME=value`, without quotes.
    Variable,
    Hcl,
}

/// How one of Kafka's names becomes a part of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spelling {
    /// `linger.ms`
    #[default]
    Dotted,
    /// `LINGER_MS`
    Upper,
    /// `LingerMs`. The values of enums are written in that way too.
    Pascal,
}

/// Where and how a setting is written. It has no part of the value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Location {
    pub origin: Origin,
    pub syntax: Syntax,
    /// The text before the value, without indentation. Empty if the line cannot be replaced.
    pub prefix: String,
    /// The text after the value, such as a comma.
    pub suffix: String,
    /// Whether a number or a boolean needs quotes too.
    pub is_string: bool,
    /// Decides how the value of an enum is written.
    pub spelling: Spelling,
    /// The `${NAME:` of each placeholder around the value.
    pub placeholder: Vec<String>,
    /// The broker that `kafka-configs` listed the setting for.
    pub broker: Option<u32>,
    /// Whether unquoted YAML text continues on the next line, which is usually a mistake.
    pub is_folded: bool,
    /// The key to set if the line cannot be replaced.
    pub path: Option<KeyPath>,
}

/// A key, and the path of the mapping that has it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyPath {
    pub under: String,
    pub key: String,
}

impl Location {
    /// Returns a location that cannot be edited.
    pub fn of(origin: Origin) -> Self {
        Self { origin, ..Self::default() }
    }

    pub fn new(file: &Arc<str>, line: u32, syntax: Syntax, prefix: &str) -> Self {
        let origin = Origin::Line { file: file.clone(), line };
        Self { syntax, prefix: prefix.to_owned(), ..Self::of(origin) }
    }

    /// Returns the line, or 0 if the location is not in a file.
    pub fn line(&self) -> u32 {
        if let Origin::Line { line, .. } = self.origin { line } else { 0 }
    }

    pub fn file(&self) -> Option<&str> {
        if let Origin::Line { file, .. } = &self.origin { Some(file) } else { None }
    }
}

/// A key and its value as written. It may hold a password, so it does not implement `Debug`.
#[derive(Clone)]
pub struct Pair {
    pub key: String,
    pub value: String,
    pub location: Location,
}

impl Pair {
    /// Returns the letters and digits of each name that a placeholder in the value refers to.
    pub fn references(&self) -> impl Iterator<Item = String> {
        self.value.split('$').skip(1).map(|rest| {
            let name = rest
                .trim_start_matches('{')
                .trim_start_matches("env:")
                .chars()
                .take_while(|c| !":}".contains(*c));
            name.filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
        })
    }
}

/// How to add a setting that has no line to replace.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Addition {
    /// The only scope that this is for.
    pub scope: Option<Scope>,
    /// The only setting that this is for.
    pub name: Option<String>,
    pub file: String,
    pub syntax: Syntax,
    /// The path of the mapping. In properties, it becomes the start of the key.
    pub under: String,
    /// The key, in which `{name}` is the setting. If it has `{value}`, it is the whole line.
    pub key: String,
    pub spelling: Spelling,
    /// Whether a number or a boolean needs quotes too.
    pub is_string: bool,
}

impl Addition {
    pub fn new(file: &str, syntax: Syntax, under: &str, key: &str) -> Self {
        Self { file: file.into(), syntax, under: under.into(), key: key.into(), ..Self::default() }
    }
}

/// What is needed to edit a configuration.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Locations {
    pub settings: BTreeMap<(Scope, String), Location>,
    /// How the replica count of each topic is written.
    pub replicas: BTreeMap<String, Location>,
    /// The first one that matches is used.
    pub additions: Vec<Addition>,
    /// The key of the embedded file that gets the additions to each manifest.
    pub embedded: BTreeMap<String, String>,
}
