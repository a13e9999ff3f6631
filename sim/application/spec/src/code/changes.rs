//! Asks Git for the current commit, its files, and the lines that differ from an earlier commit.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::Sources;

/// The checkout of a pull request is usually a merge whose first parent is the target branch.
const DEFAULT_BASE: &str = "HEAD^";
/// These override the user's configuration, which could change the form of the output.
const DIFF: [&str; 6] =
    ["diff", "--no-color", "--no-ext-diff", "--no-textconv", "--no-relative", "--no-renames"];

#[derive(Debug, thiserror::Error)]
pub enum GitError {
    #[error("--quick: cannot run git: {0}; install it, or leave out --quick")]
    Start(io::Error),
    #[error(
        "--quick needs a Git repository with a commit in {}; git says: {message}",
        root.display()
    )]
    Failed { root: PathBuf, message: String },
    #[error(
        "--quick: the repository has no common ancestor of {0:?} and HEAD; check the name, and \
         fetch the history of both"
    )]
    NoBase(String),
}

fn git(root: &Path, arguments: &[&str]) -> Result<String, GitError> {
    let mut command = Command::new("git");
    command.arg("-C").arg(root).args(arguments).stdin(Stdio::null());
    let output = command.output().map_err(GitError::Start)?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        let message = Vec::from_iter(errors.split_whitespace()).join(" ");
        return Err(GitError::Failed { root: root.into(), message });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// Returns the new lines of a hunk from its header, such as `@@ -7,2 +8,3 @@`. If the hunk only
/// removes lines, the range is empty, and starts at the line before those.
fn new_lines(header: &str) -> Option<Range<u32>> {
    let lines = header.strip_prefix("@@ ")?.split(' ').nth(1)?.strip_prefix('+')?;
    let (start, count) = lines.split_once(',').unwrap_or((lines, "1"));
    let start: u32 = start.parse().ok()?;
    Some(start..start.saturating_add(count.parse().ok()?))
}

/// The working tree of a repository, and how it differs from a base commit.
pub struct Changes {
    root: PathBuf,
    /// The hash of `HEAD`.
    pub commit: String,
    /// It is `None` for the first commit, and for a clone that has only the last one.
    pub base: Option<String>,
    files: BTreeSet<String>,
}

impl Changes {
    /// The base is the latest common ancestor of `HEAD` and `revision`.
    pub fn new(sources: &Sources, revision: Option<&str>) -> Result<Changes, GitError> {
        let root = sources.root.clone();
        let commit = git(&root, &["rev-parse", "--verify", "HEAD"])?.trim().to_owned();
        let other = revision.unwrap_or(DEFAULT_BASE);
        let base = git(&root, &["merge-base", "--end-of-options", other, "HEAD"]).ok();
        let base = base.map(|hash| hash.trim().to_owned());
        let names = match (&base, revision) {
            (Some(base), _) => {
                git(&root, &[&DIFF[..], &["--name-only", "-z", base, "--"]].concat())?
            }
            (None, Some(revision)) => return Err(GitError::NoBase(revision.into())),
            (None, None) => String::new(),
        };
        let files = names.split_terminator('\0').map(String::from).collect();
        Ok(Changes { root, commit, base, files })
    }

    /// Returns the new lines of each hunk in a file, whose path starts at the root.
    pub fn hunks_in(&self, file: &str) -> Result<Vec<Range<u32>>, GitError> {
        let Some(base) = self.base.as_ref().filter(|_| self.files.contains(file)) else {
            return Ok(Vec::new());
        };
        let path = format!(":(literal){file}");
        let options = ["--text", "--unified=0", "--inter-hunk-context=0", base, "--", &path];
        let diff = git(&self.root, &[&DIFF[..], &options].concat())?;
        Ok(diff.lines().filter_map(new_lines).collect())
    }

    /// Returns the absolute paths of the TOML files that Git tracks.
    pub fn tracked_toml_files(&self) -> Result<Vec<PathBuf>, GitError> {
        let names = git(&self.root, &["ls-files", "-z", "--deduplicate", "--", "*.toml"])?;
        Ok(names.split_terminator('\0').map(|name| self.root.join(name)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_header_of_a_hunk_has_new_lines() {
        assert_eq!(new_lines("@@ -7,2 +8,3 @@ def handle(order):"), Some(8..11));
        assert_eq!(new_lines("@@ -7 +7 @@"), Some(7..8));
        assert_eq!(new_lines("@@ -7,2 +6,0 @@"), Some(6..6));
        assert_eq!(new_lines("+@@ -7 +7 @@"), None);
    }
}
