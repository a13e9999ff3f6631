//! What the commands of a trial may do with files.

use std::path::{Path, PathBuf};

/// All paths are absolute, and have no symbolic links.
#[derive(Clone, Debug, Default)]
pub struct FileRules {
    /// A new directory that gets the discarded changes. It is below one of `own`.
    pub layers: PathBuf,
    /// The directories of the test, which its commands and this process share.
    pub own: Vec<PathBuf>,
    /// The user's files and directories whose changes are kept.
    pub writable: Vec<PathBuf>,
    /// The user's Unix sockets to which a router may allow a connection.
    pub sockets: Vec<PathBuf>,
    /// The directories in which the commands start.
    pub working_directories: Vec<PathBuf>,
    /// Without namespaces, commands may add entries to `/tmp`, `/var/tmp` and `/dev/shm`. This
    /// directory gets a symbolic link to each, so that its owner can remove them.
    pub created: PathBuf,
}

/// The changes that some commands have made to an overlay.
#[derive(Debug, Default)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux has an overlay"))]
pub struct SavedFiles {
    /// It stands for `/`, and has the new and the changed files.
    pub(crate) directory: PathBuf,
    /// Their paths. A directory comes before its entries.
    pub(crate) changed: Vec<PathBuf>,
    pub(crate) removed: Vec<PathBuf>,
}

impl SavedFiles {
    #[must_use]
    pub fn changed(&self) -> &[PathBuf] {
        &self.changed
    }
}

/// Returns the place of an absolute path in a directory that stands for `/`.
#[must_use]
pub fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}
