//! What the readers return.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

use crate::location::Locations;
pub use crate::origin::{Origin, Scope};

/// What a file's values depend on besides its content.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// The active profiles, or environments. They replace those that the files activate.
    pub profiles: Vec<String>,
    /// The environment variables of the application. Those of this process are never read.
    pub variables: BTreeMap<String, String>,
}

/// A file to read. It may hold a password, so `Debug` shows only its name.
#[derive(Clone)]
pub struct Input {
    pub name: String,
    pub bytes: Arc<[u8]>,
    /// The only containers or clusters of the file to read, by [`Content::part`]. `None` means all.
    pub parts: Option<Vec<String>>,
}

impl Debug for Input {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Debug::fmt(&self.name, f)
    }
}

/// Returns the content of a file that another refers to, or `None` if it does not exist.
pub type Loader<'a> = &'a dyn Fn(&str) -> Result<Option<Vec<u8>>, Error>;

/// The reason why a file cannot be read.
#[derive(Clone, Debug, PartialEq)]
pub struct Error {
    pub file: String,
    pub line: Option<u32>,
    pub message: String,
    pub fix: String,
}

/// The program that reads a configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Format {
    /// Java properties, or the configuration of librdkafka or kcat.
    #[default]
    Properties,
    Spring,
    Quarkus,
    Micronaut,
    DotNet,
    Connect,
    /// Variables in a Compose file, a `.env` file or a Kubernetes manifest.
    Environment,
    Strimzi,
    Helm,
    Terraform,
    /// The output of `kafka-topics --describe` or `kafka-configs --describe`.
    Describe,
}

/// The effective value of one setting.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub scope: Scope,
    pub name: String,
    pub value: Value,
    pub origin: Origin,
}

/// The value of a setting, with placeholders resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(String),
    /// The value is or may contain a credential, and was discarded.
    Secret,
    /// The value depends on this variable, which has no value and no default.
    Unresolved(String),
}

/// A topic that the file names.
#[derive(Clone, Debug, PartialEq)]
pub struct Topic {
    pub name: String,
    pub partitions: Option<u32>,
    pub replicas: Option<u32>,
    /// The broker ids of each partition as written. Empty unless the file lists every partition.
    pub assignments: Vec<Vec<i32>>,
    /// Where its replica count is, or else its name.
    pub origin: Origin,
}

impl Topic {
    /// Returns a topic whose partitions and replicas are not known.
    pub fn named(name: &str, origin: Origin) -> Self {
        let name = name.to_owned();
        Self { name, partitions: None, replicas: None, assignments: Vec::new(), origin }
    }
}

/// The nodes of a cluster that the file describes.
#[derive(Clone, Debug, PartialEq)]
pub struct Brokers {
    pub count: Option<u32>,
    pub has_racks: bool,
    /// If a broker that is replaced loses its data, the change that prevents that.
    pub ephemeral: Option<Edit>,
}

/// Something that was skipped or interpreted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Note {
    pub origin: Origin,
    /// The key, if it was not read and may affect delivery. It is empty if it cannot be quoted.
    pub unread: Option<String>,
    pub text: String,
}

/// The Kafka settings of one file, or of the files that a framework merges. An application with
/// several channels, and a file with several containers or clusters, gives one for each.
#[derive(Clone, Debug, PartialEq)]
pub struct ConfigFile {
    /// The files that were read for it, the main one first.
    pub names: Vec<String>,
    pub format: Format,
    /// What tells it from the others of the same files, such as `binding orders-out-0`. Each client
    /// or cluster that has this is checked separately.
    pub part: Option<String>,
    /// The clients that it has even if no entry has their scope.
    pub roles: BTreeSet<Scope>,
    /// One entry for each scope and name.
    pub entries: Vec<Entry>,
    /// The topics that it describes, or that its clients use.
    pub topics: Vec<Topic>,
    pub brokers: Option<Brokers>,
    pub notes: Vec<Note>,
    /// What the reader had to assume, such as how the framework commits.
    pub assumptions: Vec<String>,
    /// The profiles that the files have, and that are not active.
    pub other_profiles: BTreeSet<String>,
    /// Why its brokers seem to be for development, as a clause.
    pub development: Option<&'static str>,
    pub(crate) client_version: Option<Origin>,
    pub(crate) locations: Locations,
}

/// The names of the ConfigMaps and Secrets of a manifest.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ConfigMaps {
    pub defined: BTreeSet<String>,
    /// Those that it refers to, and does not define.
    pub missing: BTreeSet<String>,
}

/// A change to a file. For [`Format::Describe`], and for anything that the file cannot express,
/// the text is a command or a `name=value` pair instead.
#[derive(Clone, Debug, PartialEq)]
pub struct Edit {
    pub file: String,
    /// The first line of the setting to replace, or `None` to add the text.
    pub line: Option<u32>,
    /// One line, without indentation.
    pub text: String,
    /// The path of the mapping that gets an addition, such as `spring.kafka.producer`.
    pub under: Option<String>,
}

/// Something that a file of a repository contributes.
#[derive(Clone, Debug, PartialEq)]
pub struct Content {
    pub kind: ContentKind,
    /// The name of the container or the cluster, for [`Input::parts`].
    pub part: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ContentKind {
    /// A file with Kafka settings that this framework merges with the others of its application.
    Framework(Format),
    /// A file of a framework without Kafka settings. It may have profiles, imports or variables.
    Companion,
    /// Kafka's own names, which the caller can classify.
    Plain,
    /// The variables of a container that is not a broker, or of a `.env` file.
    Variables {
        has_kafka: bool,
        image: Option<String>,
        build_directory: Option<String>,
    },
    Cluster,
    Topics,
}

/// The size of the largest file that is read.
pub const MAX_BYTES: usize = 16 << 20;

pub(crate) const SUPPORTED: &str = "use Kafka or librdkafka properties; a file of Spring Boot, \
    Quarkus, Micronaut, .NET or Kafka Connect; a Compose, Kubernetes, Helm or Terraform file; or \
    the output of kafka-topics --describe or kafka-configs --describe";

impl Format {
    /// Returns the name of the format for messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Properties => "properties",
            Self::Spring => "Spring Boot",
            Self::Quarkus => "Quarkus",
            Self::Micronaut => "Micronaut",
            Self::DotNet => ".NET settings",
            Self::Connect => "Kafka Connect",
            Self::Environment => "environment variables",
            Self::Strimzi => "Strimzi resources",
            Self::Helm => "Helm values",
            Self::Terraform => "Terraform",
            Self::Describe => "--describe output",
        }
    }
}

impl Error {
    pub(crate) fn new(
        line: Option<u32>,
        message: impl Into<String>,
        fix: impl Into<String>,
    ) -> Self {
        Self { file: String::new(), line, message: message.into(), fix: fix.into() }
    }

    pub(crate) fn at(origin: &Origin, message: impl Into<String>, fix: impl Into<String>) -> Self {
        match origin {
            Origin::Line { file, line } => Self::new(Some(*line), message, fix).in_file(file),
            Origin::Variable(_) | Origin::Default(_) => {
                Self::new(None, message, fix).in_file(&origin.to_string())
            }
        }
    }

    /// Names the file, unless the error has one.
    pub(crate) fn in_file(self, name: &str) -> Self {
        if self.file.is_empty() { Self { file: name.to_owned(), ..self } } else { self }
    }
}
