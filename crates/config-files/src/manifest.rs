//! What the readers of deployment files get and return.

use std::sync::Arc;

use crate::found::Found;
use crate::location::{Addition, Pair};
use crate::model::Note;
use crate::yaml::Node;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ManifestKind {
    /// YAML or JSON.
    Yaml,
    DotEnv,
    Terraform,
}

/// A file that describes containers, clusters or topics.
#[derive(Clone)]
pub struct Manifest {
    pub file: Arc<str>,
    pub kind: ManifestKind,
    pub text: String,
    /// Empty unless the file is YAML.
    pub documents: Arc<[Node]>,
    /// What the YAML parser skipped.
    pub notes: Vec<Note>,
    /// The only containers or clusters to read.
    pub parts: Option<Vec<String>>,
}

/// The environment of a container that is not a broker, or the content of a `.env` file.
#[derive(Clone, Default)]
pub struct VariableSet {
    /// The files that it comes from, the main one first.
    pub names: Vec<String>,
    /// The name of the container.
    pub part: Option<String>,
    /// A later one replaces an earlier one. An unknown value is `${NAME}`.
    pub pairs: Vec<Pair>,
    /// The options of its command that have the name of a client setting, under that name.
    pub arguments: Vec<Pair>,
    pub notes: Vec<Note>,
    /// How to add a variable. `{name}` in its key is the whole name.
    pub addition: Addition,
}

impl VariableSet {
    /// Returns what tells it from other sets.
    pub fn label(&self) -> Option<String> {
        self.part.as_ref().map(|name| format!("container {name}")).or(self.names.first().cloned())
    }
}

/// A file in a ConfigMap.
#[derive(Clone)]
pub struct Embedded {
    /// Its key, such as `application.yml`.
    pub name: String,
    pub file: Arc<str>,
    /// The line of `file` that has the first line of the text.
    pub first_line: u32,
    pub text: String,
}

/// The content of all manifests.
#[derive(Clone, Default)]
pub struct Deployed {
    /// Clusters and topics.
    pub found: Vec<Found>,
    pub variables: Vec<VariableSet>,
    pub embedded: Vec<Embedded>,
}
