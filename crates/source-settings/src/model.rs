//! What a scan takes and returns.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use crate::files::Ecosystem;
use crate::key::{Key, Role};
use crate::library::Library;

/// A file. It may hold a password, so it does not implement `Debug`.
pub struct Input {
    pub name: String,
    pub text: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub file: String,
    pub line: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    pub major: u32,
    pub minor: u32,
}

/// What a build or lock file says about the version of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeclaredVersion {
    /// `None` if the file has versions with different defaults.
    pub version: Option<Version>,
    pub place: Place,
}

/// A line that may create a topic which loses records.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicRisk {
    /// `replicas`, or the name of a topic setting.
    pub setting: &'static str,
    /// `None` if the value is computed.
    pub value: Option<&'static str>,
    /// Whether it is a command that Docker runs against `localhost`.
    pub is_local: bool,
    pub place: Place,
}

/// Why the value of a setting is not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// The value is not a literal or a constant.
    Computed,
    /// The whole configuration comes from somewhere that cannot be followed.
    External,
    /// Branches, callers or deployments give different values.
    Varies,
    /// A setting cannot be connected with a client.
    Scope,
    /// The default depends on the version, which is not known.
    Version,
    /// The consumer has no group, so its code decides where it resumes.
    NoGroup,
    /// A library is a dependency, but no call that creates a client was found.
    NoConstructor,
    UnknownLibrary,
    /// This line has a weak value, but it is not certain that it applies.
    PossiblyWeak,
    /// The code never learns whether a record was written.
    Unconfirmed,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Written(String),
    /// The default of the library. Its place is where the client is created.
    Default(String),
    Unknown(Doubt),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    pub value: Value,
    pub place: Place,
}

/// How a client relates to the configuration files of a framework.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    Independent,
    /// Its settings override those of the files.
    Inherits,
    /// It stands for a dependency, and is not needed if the module has such files.
    Fallback,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Client {
    /// The directory of the nearest build file.
    pub module: String,
    pub ecosystem: Ecosystem,
    pub library: &'static Library,
    pub version: Option<Version>,
    /// The line that gives the version.
    pub version_place: Option<Place>,
    /// The name of the dependency, if its library is not known.
    pub(crate) package: Option<String>,
    /// The defaults of the library. If its version is not known, they are those of an old one.
    pub defaults: BTreeMap<Key, String>,
    pub role: Role,
    pub place: Place,
    /// A key that is absent has the default of the library's preset.
    pub settings: BTreeMap<Key, Setting>,
    pub relation: Relation,
    /// Whether it is a Spring bean, which takes the place of the framework's own client.
    pub is_bean: bool,
}

#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Findings {
    pub clients: Vec<Client>,
    /// The configuration files whose delivery settings were all traced to these clients.
    pub traced_files: BTreeSet<String>,
    pub topic_risks: Vec<TopicRisk>,
}

impl Value {
    pub fn text(&self) -> Option<&str> {
        match self {
            Value::Written(text) | Value::Default(text) => Some(text),
            Value::Unknown(_) => None,
        }
    }
}

impl Setting {
    /// Returns whether this is `acks=0` or `acks=1`.
    pub(crate) fn is_weak(&self, key: Key) -> bool {
        key == Key::Acks && matches!(self.value.text(), Some("0" | "1"))
    }

    pub(crate) fn unknown(doubt: Doubt, place: Place) -> Self {
        Self { value: Value::Unknown(doubt), place }
    }
}

impl Display for Place {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

impl Display for Version {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}
