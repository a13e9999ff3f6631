//! What a setting applies to, and where it comes from.

use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

/// What a setting applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The file does not say. The name is as written, with any prefix.
    Flat,
    /// Every client, unless a narrower scope has the same setting.
    Clients,
    Producer,
    Consumer,
    Streams,
    /// Spring's listener container. The names are Spring's, in kebab case.
    Listener,
    Broker,
    Topic(String),
}

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    Line {
        file: Arc<str>,
        line: u32,
    },
    /// One of [`Options::variables`].
    Variable(String),
    /// The default of a framework, an image or a chart, such as `Spring Cloud Stream`.
    Default(&'static str),
}

impl Default for Origin {
    fn default() -> Self {
        Origin::Default("")
    }
}

impl Display for Origin {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Origin::Line { file, line } => write!(f, "{file}:{line}"),
            Origin::Variable(name) => write!(f, "--var {name}"),
            Origin::Default(framework) => write!(f, "default of {framework}"),
        }
    }
}
