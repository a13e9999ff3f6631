//! The built-in scenarios, which can be run by name or written to a file with `sim new`.

use std::path::Path;

use super::include;
use super::read::suggestion;
use super::text::{Error, claim, read_file};

/// A built-in scenario.
#[derive(Debug, PartialEq, Eq)]
pub struct Starter {
    pub name: &'static str,
    /// The text of the file, including its comments.
    pub text: &'static str,
}

macro_rules! starters {
    ($($name:literal)*) => {
        &[$(Starter {
            name: $name,
            text: include_str!(concat!("../../starters/", $name, ".toml")),
        },)*]
    };
}

impl Starter {
    /// All starters, in the order in which `sim new` lists them.
    pub const ALL: &'static [Starter] = starters! {
        "consumer-crash"
        "stuck-consumer"
        "exactly-once"
        "broker-failover"
        "rolling-restart"
        "planned-election"
        "slow-network"
        "network-partition"
        "full-disk"
        "lost-disk"
    };

    /// Returns the starter with this name.
    ///
    /// # Errors
    /// If there is none. The error suggests similar names.
    pub fn named(name: &str) -> Result<&'static Starter, Error> {
        let known: Vec<&str> = Starter::ALL.iter().map(|starter| starter.name).collect();
        Starter::ALL.iter().find(|starter| starter.name == name).ok_or_else(|| {
            let fix = format!("{} (`sim new` describes each one)", suggestion(name, &known));
            Error::new(name, "", "no such file or built-in scenario", &fix)
        })
    }

    /// Returns the default file name for `sim new`.
    #[must_use]
    pub fn file(&self) -> String {
        format!("{}.toml", self.name)
    }

    #[must_use]
    pub fn claim(&self) -> String {
        claim(self.text)
    }
}

/// Returns the text of the file at `path`, or of the starter with that name if there is no such
/// file. The settings of included files are copied into the text.
///
/// # Errors
/// If a file cannot be read, or there is no such starter.
pub fn read_scenario(path: &Path) -> Result<String, Error> {
    include::self_contained(&path.display().to_string(), read_source(path)?)
}

/// Returns the text of a scenario file or a starter, as it is written.
pub(super) fn read_source(path: &Path) -> Result<String, Error> {
    let name = path.to_str().filter(|name| !name.contains(['/', '\\', '.']) && *name != "-");
    match name {
        Some(name) if !path.exists() || path.is_dir() => Ok(Starter::named(name)?.text.to_owned()),
        Some(_) | None => {
            let is_its = |starter: &&Starter| path == Path::new(&starter.file());
            let fix = match Starter::ALL.iter().find(is_its) {
                Some(starter) => format!("create it with `sim new {}`", starter.name),
                None => "name a scenario file, or a built-in scenario that `sim new` lists".into(),
            };
            read_file(path, &fix)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_is_a_starter_that_begins_with_its_claim() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/starters");
        let entries = std::fs::read_dir(folder).expect("the starters directory exists");
        let mut files: Vec<String> = entries
            .map(|entry| {
                entry.expect("the entry is readable").file_name().to_string_lossy().into_owned()
            })
            .collect();
        files.sort_unstable();
        let mut known: Vec<String> = Starter::ALL.iter().map(Starter::file).collect();
        known.sort_unstable();
        assert_eq!(files, known);
        for starter in Starter::ALL {
            assert!(starter.claim().ends_with('.'), "{}: {:?}", starter.name, starter.claim());
        }
    }
}
