//! The commands that start the next version of the application.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::error::SpecError;
use super::{Process, Test, one_or_many};

/// A command, as one string or as a list of words.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Words(#[serde(deserialize_with = "one_or_many")] pub Vec<String>);

impl From<String> for Words {
    fn from(command: String) -> Words {
        Words(vec![command])
    }
}

/// The value of `upgrade` in `[test]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(untagged, expecting = "expected a command, or a table with a command for each process")]
pub enum Upgrade {
    ByProcess(BTreeMap<String, Words>),
    Command(Words),
}

impl From<String> for Upgrade {
    fn from(command: String) -> Upgrade {
        Upgrade::Command(command.into())
    }
}

impl Upgrade {
    pub fn commands_mut(&mut self) -> Vec<&mut Vec<String>> {
        match self {
            Upgrade::Command(words) => vec![&mut words.0],
            Upgrade::ByProcess(all) => all.values_mut().map(|words| &mut words.0).collect(),
        }
    }

    fn command_of(&self, process: &str) -> Option<&[String]> {
        match self {
            Upgrade::Command(words) => Some(&words.0),
            Upgrade::ByProcess(all) => Some(&all.get(process)?.0),
        }
    }

    pub fn check(&self, processes: &[Process]) -> Result<(), SpecError> {
        let exists = |name: &String| processes.iter().any(|process| process.name == *name);
        let is_valid = match self {
            Upgrade::Command(_) => processes.len() == 1,
            Upgrade::ByProcess(all) => all.keys().all(exists),
        };
        let mut commands = processes.iter().filter_map(|process| self.command_of(&process.name));
        if !is_valid {
            Err(SpecError::UpgradeProcess)
        } else if commands.any(|words| words.first().is_none_or(|word| word.trim().is_empty())) {
            Err(SpecError::EmptyUpgrade)
        } else {
            Ok(())
        }
    }
}

impl Test {
    /// Returns the command that starts the next version of a process.
    pub fn upgrade_of(&self, process: &str) -> Option<&[String]> {
        self.spec.upgrade.as_ref()?.command_of(process)
    }
}
