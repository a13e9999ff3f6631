//! Scenarios that come with the command, each under a name: to run, or to begin with.

use std::path::Path;

use super::read::suggestion;
use super::text::{Error, claim, read_file};

/// One of them.
#[derive(Debug, PartialEq, Eq)]
pub struct Starter {
    pub name: &'static str,
    /// The whole file, with what it teaches.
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
    /// All, in the order in which somebody new may want them.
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

    /// # Errors
    /// That there is none of that name, with those that are like it.
    pub fn named(name: &str) -> Result<&'static Starter, Error> {
        let known: Vec<&str> = Starter::ALL.iter().map(|starter| starter.name).collect();
        Starter::ALL.iter().find(|starter| starter.name == name).ok_or_else(|| Error {
            place: name.into(),
            key: String::new(),
            what: "neither a file nor a scenario of `sim` has that name".into(),
            cure: format!("{} (`sim new` tells what each is)", suggestion(name, &known)),
        })
    }

    /// The file that it is written to if nobody names another.
    #[must_use]
    pub fn file(&self) -> String {
        format!("{}.toml", self.name)
    }

    #[must_use]
    pub fn claim(&self) -> String {
        claim(self.text)
    }
}

/// The text of a scenario that a user named: a file's, or a starter's where no file has that name.
///
/// # Errors
/// Why there is none.
pub fn read_scenario(path: &Path) -> Result<String, Error> {
    let name = path.to_str().filter(|name| !name.contains(['/', '\\', '.']) && *name != "-");
    match name {
        Some(name) if !path.exists() || path.is_dir() => Ok(Starter::named(name)?.text.to_owned()),
        Some(_) | None => {
            let is_its = |starter: &&Starter| path == Path::new(&starter.file());
            let cure = match Starter::ALL.iter().find(is_its) {
                Some(starter) => format!("`sim new {}` writes it", starter.name),
                None => "name a scenario file, or one that `sim new` lists".into(),
            };
            read_file(path, &cure)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_is_a_starter_that_begins_with_its_claim() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/starters");
        let entries = std::fs::read_dir(folder).expect("the starters are there");
        let mut files: Vec<String> = entries
            .map(|entry| entry.expect("an entry reads").file_name().to_string_lossy().into_owned())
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
