//! Whether the controllers are those that know what a broker keeps.
//!
//! A broker removes the logs of which its controllers know nothing. If one is started over another
//! directory than before, that would be all of them. So each controller's directory has an id, and
//! a broker remembers them. Of several controllers, one may lose its directory: the others tell it
//! what it has missed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use seedlog::config::Voter;
use seedlog::ids::{Endpoint, NodeId};

use crate::disk::save;
use crate::entropy::random_bytes;

/// What the controllers' directories were when a broker last spoke with them.
pub struct Known {
    voters: Vec<(Endpoint, NodeId)>,
    file: PathBuf,
    met: Mutex<Met>,
}

#[derive(Default)]
struct Met {
    directories: BTreeMap<NodeId, String>,
    /// The controllers that had theirs still, since this process has started.
    same: BTreeSet<NodeId>,
}

/// The id of a controller's directory, which has one from its first start on.
pub fn directory_id(data: &Path) -> Result<String, String> {
    let file = data.join("directory-id");
    let failed = |error| format!("{}: {error}", file.display());
    match std::fs::read_to_string(&file) {
        Ok(id) => Ok(id.trim().to_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let id = uuid::Uuid::from_bytes(random_bytes()).to_string();
            save(&file, format!("{id}\n").as_bytes()).map_err(failed)?;
            Ok(id)
        }
        Err(error) => Err(failed(error)),
    }
}

impl Known {
    /// What a broker remembers in its own directory.
    pub fn open(voters: &[Voter], data: &Path) -> Result<Known, String> {
        let file = data.join("controllers");
        let text = match std::fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => return Err(format!("{}: {error}", file.display())),
        };
        let line = |line: &str| {
            let (node, id) = line.split_once(' ')?;
            Some((NodeId(node.parse().ok()?), id.to_owned()))
        };
        let met = Met { directories: text.lines().filter_map(line).collect(), ..Met::default() };
        let voters = voters.iter().map(|voter| (voter.endpoint.clone(), voter.key.node));
        Ok(Known { voters: voters.collect(), file, met: Mutex::new(met) })
    }

    /// Whether a controller is there.
    pub fn has(&self, at: &Endpoint) -> bool {
        self.voters.iter().any(|(voter, _)| voter == at)
    }

    /// Takes notice of the directory that a controller has.
    ///
    /// # Errors
    /// It is another one than before: what it says must not be followed.
    pub fn meet(&self, at: &Endpoint, id: &str) -> Result<(), String> {
        let Some((_, node)) = self.voters.iter().find(|(voter, _)| voter == at) else {
            return Ok(());
        };
        let mut met = self.met.lock().expect("no panic while held");
        let Met { directories, same } = &mut *met;
        let known = directories.get(node);
        if known.is_some_and(|known| known == id) {
            same.insert(*node);
            return Ok(());
        }
        same.remove(node);
        let is_told = match known {
            Some(_) => same.len() > self.voters.len() / 2,
            None => {
                let is_known = |(_, voter): &(Endpoint, NodeId)| directories.contains_key(voter);
                directories.is_empty() || self.voters.iter().any(is_known)
            }
        };
        if !is_told {
            let file = self.file.display();
            return Err(format!(
                "controller {node} has another directory than before, and knows nothing of the \
                 records that this broker keeps: start it over the directory that it had. If that \
                 is lost, and the records may be removed, remove {file}"
            ));
        }
        if known.is_none() {
            same.insert(*node);
        }
        directories.insert(*node, id.to_owned());
        let lines = directories.iter().map(|(node, id)| format!("{node} {id}\n"));
        let text = lines.collect::<String>();
        save(&self.file, text.as_bytes())
            .map_err(|error| format!("{}: {error}", self.file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::voter;

    fn at(port: u16) -> Endpoint {
        Endpoint { host: "here".into(), port }
    }

    /// What becomes of the directories that are met one after the other, each start on a new line.
    fn meets(name: &str, voters: u16, starts: &[&[(u16, &str)]]) -> Vec<bool> {
        let data = std::env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id()));
        std::fs::create_dir(&data).expect("it is new");
        let voters: Vec<Voter> =
            (1..=voters).map(|port| voter(NodeId(port.into()), at(port))).collect();
        let mut taken = Vec::new();
        for start in starts {
            let known = Known::open(&voters, &data).expect("it reads");
            taken.extend(start.iter().map(|(port, id)| known.meet(&at(*port), id).is_ok()));
        }
        std::fs::remove_dir_all(&data).expect("it is there");
        taken
    }

    #[test]
    fn a_controller_over_another_directory_is_not_followed() {
        let taken = meets("one", 1, &[&[(1, "a"), (1, "a"), (1, "b")], &[(1, "b"), (1, "a")]]);
        assert_eq!(taken, [true, true, false, false, true]);
    }

    #[test]
    fn of_three_controllers_one_may_lose_its_directory() {
        let first = &[(1, "a"), (2, "b"), (3, "c")][..];
        let taken =
            meets("three", 3, &[first, &[(1, "x"), (2, "b"), (1, "x"), (3, "c"), (1, "x")]]);
        assert_eq!(taken, [true, true, true, false, true, false, true, true]);
        let taken = meets("all", 3, &[first, &[(1, "x"), (2, "y"), (3, "z")]]);
        assert_eq!(taken, [true, true, true, false, false, false]);
    }
}
