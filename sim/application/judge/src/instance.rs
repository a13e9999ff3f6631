//! The names of instances.

use std::borrow::Borrow;
use std::fmt::{self, Display, Formatter};
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The name of a group, a table, a dependency or a transactional ID.
pub type Name = Arc<str>;

/// One start of a process, such as `billing#2`. Instances are ordered by their names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instance {
    name: Name,
    process_length: usize,
}

impl Instance {
    /// `start` counts the instances of the process from 1.
    pub fn new(process: &str, start: usize) -> Instance {
        Instance { name: format!("{process}#{start}").into(), process_length: process.len() }
    }

    /// Returns the instance for the label of a listener, which the cluster has only as text.
    pub fn from_label(name: &Name) -> Instance {
        Instance { name: name.clone(), process_length: name.find('#').unwrap_or(name.len()) }
    }

    pub fn process(&self) -> &str {
        &self.name[..self.process_length]
    }

    /// Returns the name under which the cluster knows it.
    pub const fn name(&self) -> &Name {
        &self.name
    }
}

#[cfg(any(test, feature = "fixtures"))]
impl From<&str> for Instance {
    fn from(name: &str) -> Instance {
        Instance::from_label(&name.into())
    }
}

impl Deref for Instance {
    type Target = str;

    fn deref(&self) -> &str {
        &self.name
    }
}

impl Borrow<str> for Instance {
    fn borrow(&self) -> &str {
        &self.name
    }
}

impl Display for Instance {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl Serialize for Instance {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.name)
    }
}

impl<'de> Deserialize<'de> for Instance {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Instance, D::Error> {
        Ok(Instance::from_label(&Name::deserialize(from)?))
    }
}
