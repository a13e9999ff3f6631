//! Protects a broker's data from controllers that have lost theirs.
//!
//! A broker deletes the logs that are not in the cluster metadata. If a controller starts with an
//! empty or wrong directory, that would be all logs. So each controller directory has an ID, and
//! brokers remember these IDs. A minority of controllers may lose their directories, because they
//! catch up from the others.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use seedlog::config::Voter;
use seedlog::ids::{Endpoint, NodeId};

use crate::disk::save;
use crate::entropy::random_bytes;
use crate::error::StorageError;

/// The controller directory IDs that a broker has seen.
pub struct ControllerDirectories {
    voters: Vec<(Endpoint, NodeId)>,
    file: PathBuf,
    seen: Mutex<KnownDirectories>,
}

#[derive(Default)]
struct KnownDirectories {
    directories: BTreeMap<NodeId, String>,
    /// The controllers whose directory ID has been confirmed since this process started.
    same: BTreeSet<NodeId>,
}

/// Returns the ID of a controller's directory, creating it on the first start.
pub fn directory_id(data: &Path) -> Result<String, StorageError> {
    let file = data.join("directory-id");
    let failed = |error| StorageError::Io { path: file.to_path_buf(), source: error };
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

impl ControllerDirectories {
    /// Loads the IDs stored in a broker's data directory.
    pub fn open(voters: &[Voter], data: &Path) -> Result<ControllerDirectories, StorageError> {
        let file = data.join("controllers");
        let text = match std::fs::read_to_string(&file) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            Err(error) => return Err(StorageError::Io { path: file.to_path_buf(), source: error }),
        };
        let line = |line: &str| {
            let (node, id) = line.split_once(' ')?;
            Some((NodeId(node.parse().ok()?), id.to_owned()))
        };
        let seen = KnownDirectories {
            directories: text.lines().filter_map(line).collect(),
            ..KnownDirectories::default()
        };
        let voters = voters.iter().map(|voter| (voter.endpoint.clone(), voter.key.node));
        Ok(ControllerDirectories { voters: voters.collect(), file, seen: Mutex::new(seen) })
    }

    /// Returns whether this is the address of a controller.
    pub fn has(&self, at: &Endpoint) -> bool {
        self.voters.iter().any(|(voter, _)| voter == at)
    }

    /// Checks and stores the directory ID that a controller reported.
    ///
    /// # Errors
    /// Returns an error if the ID has changed and the controller cannot be trusted.
    pub fn verify(&self, at: &Endpoint, id: &str) -> Result<(), StorageError> {
        let Some((_, node)) = self.voters.iter().find(|(voter, _)| voter == at) else {
            return Ok(());
        };
        let mut seen = self.seen.lock().expect("the lock should not be poisoned");
        let KnownDirectories { directories, same } = &mut *seen;
        let known = directories.get(node);
        if known.is_some_and(|known| known == id) {
            same.insert(*node);
            return Ok(());
        }
        same.remove(node);
        let is_trusted = match known {
            Some(_) => same.len() > self.voters.len() / 2,
            None => {
                let is_known = |(_, voter): &(Endpoint, NodeId)| directories.contains_key(voter);
                directories.is_empty() || self.voters.iter().any(is_known)
            }
        };
        if !is_trusted {
            return Err(StorageError::ControllerReplaced { node: *node, path: self.file.clone() });
        }
        if known.is_none() {
            same.insert(*node);
        }
        directories.insert(*node, id.to_owned());
        let lines = directories.iter().map(|(node, id)| format!("{node} {id}\n"));
        let text = lines.collect::<String>();
        save(&self.file, text.as_bytes())
            .map_err(|error| StorageError::Io { path: self.file.to_path_buf(), source: error })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::voter;

    fn at(port: u16) -> Endpoint {
        Endpoint { host: "here".into(), port }
    }

    /// Returns whether each reported directory is accepted. Each slice is one run of the broker.
    fn accepted(name: &str, voters: u16, starts: &[&[(u16, &str)]]) -> Vec<bool> {
        let data = std::env::temp_dir().join(format!("seedlog-{name}-{}", std::process::id()));
        std::fs::create_dir(&data).expect("the directory should be created");
        let voters: Vec<Voter> =
            (1..=voters).map(|port| voter(NodeId(port.into()), at(port))).collect();
        let mut taken = Vec::new();
        for start in starts {
            let known = ControllerDirectories::open(&voters, &data).expect("I/O should succeed");
            taken.extend(start.iter().map(|(port, id)| known.verify(&at(*port), id).is_ok()));
        }
        std::fs::remove_dir_all(&data).expect("it should exist");
        taken
    }

    #[test]
    fn a_controller_with_a_different_directory_is_rejected() {
        let taken = accepted("one", 1, &[&[(1, "a"), (1, "a"), (1, "b")], &[(1, "b"), (1, "a")]]);
        assert_eq!(taken, [true, true, false, false, true]);
    }

    #[test]
    fn of_three_controllers_one_may_lose_its_directory() {
        let first = &[(1, "a"), (2, "b"), (3, "c")][..];
        let taken =
            accepted("three", 3, &[first, &[(1, "x"), (2, "b"), (1, "x"), (3, "c"), (1, "x")]]);
        assert_eq!(taken, [true, true, true, false, true, false, true, true]);
        let taken = accepted("all", 3, &[first, &[(1, "x"), (2, "y"), (3, "z")]]);
        assert_eq!(taken, [true, true, true, false, false, false]);
    }
}
