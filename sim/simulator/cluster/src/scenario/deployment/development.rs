//! Tells which brokers and topics of a repository are for development.

use std::path::{Path, PathBuf};

use seedlog_config_files::{ContentKind, Format};

use super::survey::{Found, label, normalized};
use super::{Place, ScanOptions};

const DEVELOPMENT: &str = "dev develop development devcontainer local localhost test tests testing \
    testdata fixtures e2e ci example examples sample samples demo demos quickstart doc docs";
const PRODUCTION: &str = "prod production prd live";

/// Brokers or topics that are not judged, because they seem to be for development.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Development {
    pub name: String,
    pub place: Place,
    /// The evidence, as a clause.
    pub reason: String,
}

/// Returns the word of a list that a path has.
fn word_in(path: &Path, list: &'static str) -> Option<&'static str> {
    let path = path.to_string_lossy().to_lowercase();
    list.split(' ').find(|word| path.split(['/', '\\', '.', '-', '_']).any(|part| part == *word))
}

/// Returns the part of a path that can show its purpose, or `None` if it is always judged.
fn judged_path(name: &str, scan: &ScanOptions) -> Option<PathBuf> {
    let path = normalized(name.as_ref());
    // The directories above the one that the user named say nothing about a file.
    let below = scan.roots.iter().filter_map(|root| path.strip_prefix(normalized(root)).ok());
    let path = below.min_by_key(|rest| rest.as_os_str().len()).unwrap_or(&path);
    let is_named = path.as_os_str().is_empty();
    let is_judged = scan.includes_development || is_named || word_in(path, PRODUCTION).is_some();
    (!is_judged).then(|| path.into())
}

impl Development {
    /// Judges code, a script or an overlay. The names of packages, below `src`, say nothing.
    #[must_use]
    pub fn of_path(name: &str, scan: &ScanOptions) -> Option<Development> {
        let path = judged_path(name, scan)?;
        let outer = PathBuf::from_iter(path.iter().take_while(|directory| *directory != "src"));
        let reason = format!("its path has the word \"{}\"", word_in(&outer, DEVELOPMENT)?);
        Some(Development {
            name: name.into(),
            place: Place { file: name.into(), line: None },
            reason,
        })
    }

    /// Returns a script whose commands are for a broker in a local container.
    pub(super) fn of_local_script(name: &str, scan: &ScanOptions) -> Option<Development> {
        judged_path(name, scan)?;
        let reason = "it runs its commands with Docker, against localhost".into();
        let place = Place { file: name.into(), line: None };
        Some(Development { name: name.into(), place, reason })
    }

    /// `context` is any evidence from other files or containers.
    pub(super) fn of(
        found: &Found,
        scan: &ScanOptions,
        context: Option<&str>,
    ) -> Option<Development> {
        let path = &judged_path(&found.input.name, scan)?;
        // The name of a topic or of its team may have such a word, as in `test-results.yaml`.
        let runs_servers = found.kind != ContentKind::Topics
            || found.files.iter().any(|file| file.content.format == Format::Environment);
        let word = word_in(path, DEVELOPMENT).filter(|word| {
            runs_servers || *word == "dev" || path.iter().any(|directory| directory == *word)
        });
        let reason = match word {
            Some(word) => format!("its path has the word \"{word}\""),
            None => {
                found.files.iter().find_map(|file| file.content.development).or(context)?.into()
            }
        };
        let place = Place { file: found.input.name.clone(), line: None };
        Some(Development { name: label(&found.input), place, reason })
    }
}
