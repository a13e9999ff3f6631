//! The files as the commands of one trial see them.

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::{fs, io};

use seedlog_clock::lock;

use super::diagnosis::{Failure, during};
use super::namespaces::UserNamespace;
use super::overlay::Overlay;
use super::{landlock, saved};
use crate::files::below;
use crate::{FileRules, Method, SavedFiles, Unavailable};

/// Programs use these by their paths, whatever `TMPDIR` says.
const TEMPORARY_DIRECTORIES: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];
/// Writing to these changes no data.
const DEVICES: [&str; 8] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
    "/dev/ptmx",
    "/dev/pts",
];

pub(super) enum Protection {
    Overlay {
        user: Arc<UserNamespace>,
        overlay: Overlay,
    },
    /// It has a Landlock ruleset if the kernel supports that.
    Refusal(Option<OwnedFd>),
}

/// The overlay is removed when the last command and this value are gone.
pub struct Files {
    rules: FileRules,
    pub(super) protection: Protection,
    /// The Unix sockets that the commands have bound.
    sockets: Mutex<BTreeSet<PathBuf>>,
}

fn is_below_any<P: AsRef<Path>>(path: &Path, directories: &[P]) -> bool {
    directories.iter().any(|directory| path.starts_with(directory))
}

/// Returns whether a path stands for a pipe, a removed file, a setting of a process or the like.
fn holds_no_data(path: &Path) -> bool {
    let process = path.strip_prefix("/proc").ok().and_then(|rest| rest.iter().next()?.to_str());
    !path.is_absolute()
        || process.is_some_and(|name| name.parse::<u32>().is_ok())
        || is_below_any(path, &DEVICES)
        || (path.to_string_lossy().ends_with(" (deleted)") && path.symlink_metadata().is_err())
}

fn protect(method: Method, rules: &FileRules) -> Result<Protection, Failure> {
    if let Method::Namespaces { is_in_memory } = method {
        let user = Arc::new(UserNamespace::create()?);
        let overlay = Overlay::mount(&user, rules, is_in_memory);
        return Ok(Protection::Overlay {
            user,
            overlay: overlay.map_err(during("mount an overlay"))?,
        });
    }
    fs::create_dir_all(&rules.created).map_err(during("create a directory"))?;
    let system = TEMPORARY_DIRECTORIES.iter().chain(&DEVICES).chain(&["/proc"]).map(Path::new);
    let named = rules.own.iter().chain(&rules.writable).map(PathBuf::as_path);
    landlock::ruleset(named.chain(system)).map(Protection::Refusal).map_err(during("use Landlock"))
}

impl Files {
    /// # Errors
    /// Fails if the system does not allow the method, or has reached one of its limits.
    pub fn new(method: Method, rules: FileRules) -> Result<Files, Unavailable> {
        let protection = protect(method, &rules).map_err(Failure::explain)?;
        Ok(Files { rules, protection, sockets: Mutex::default() })
    }

    pub(super) const fn overlay(&self) -> Option<&Overlay> {
        match &self.protection {
            Protection::Overlay { overlay, .. } => Some(overlay),
            Protection::Refusal(_) => None,
        }
    }

    /// Returns the directory in which this process sees what the commands see in `/`.
    #[must_use]
    pub fn root(&self) -> &Path {
        self.overlay().map_or(Path::new("/"), |overlay| &overlay.root)
    }

    /// Returns whether other trials see an allowed change to a file.
    #[must_use]
    pub fn outlasts_trial(&self, path: &Path) -> bool {
        let is_kept = self.overlay().is_none() || is_below_any(path, &self.rules.writable);
        is_kept && !is_below_any(path, &self.rules.own)
    }

    /// Copies the changes so far to a new directory.
    ///
    /// # Errors
    /// Fails if a file cannot be copied.
    pub fn save(&self, directory: &Path) -> io::Result<SavedFiles> {
        self.overlay().map_or(Ok(SavedFiles::default()), |overlay| saved::save(overlay, directory))
    }

    /// Repeats some changes, before any command runs.
    ///
    /// # Errors
    /// Fails if a file cannot be copied.
    pub fn restore(&self, saved: &SavedFiles) -> io::Result<()> {
        self.overlay().map_or(Ok(()), |overlay| saved::restore(overlay, saved))
    }

    /// Returns the directory of the overlay or the other mount of the test that has a path.
    pub(super) fn mount_of(&self, path: &Path) -> Option<&PathBuf> {
        let overlay = self.overlay()?;
        let targets = overlay.layers.iter().map(|layer| &layer.target).chain(&overlay.empty);
        let mounts = targets.chain(&self.rules.own).chain(&self.rules.writable);
        mounts.filter(|mount| path.starts_with(mount)).max()
    }

    pub(super) fn exists(&self, path: &Path) -> bool {
        below(self.root(), path).symlink_metadata().is_ok()
    }

    pub(super) fn add_socket(&self, path: PathBuf) {
        lock(&self.sockets).insert(path);
    }

    pub(super) fn has_bound(&self, path: &Path) -> bool {
        lock(&self.sockets).contains(path)
    }

    pub(super) fn has_socket(&self, path: &Path) -> bool {
        is_below_any(path, &self.rules.own) || self.has_bound(path)
    }

    /// Returns whether a path is in an entry of a temporary directory that a command of the test
    /// has created, or is about to create.
    fn is_created_by_test(&self, path: &Path, may_create: bool) -> bool {
        let is_entry = |entry: &&Path| {
            TEMPORARY_DIRECTORIES
                .iter()
                .any(|directory| entry.parent() == Some(Path::new(directory)))
        };
        let Some(entry) = path.ancestors().find(is_entry) else { return false };
        // A shell removes these entries, and would drop a line feed at the end of a name.
        let Some(text) = entry.to_str().filter(|text| !text.contains('\n')) else { return false };
        let link = self.rules.created.join(text.replace('%', "%25").replace('/', "%2F"));
        if may_create && entry == path && entry.symlink_metadata().is_err() {
            // Another trial may have created the link.
            let _ = symlink(entry, &link);
        }
        fs::read_link(link).is_ok()
    }

    /// Returns whether a change would be harmless, and would work.
    pub(super) fn allows(&self, path: &Path, may_create: bool, changes_file: bool) -> bool {
        is_below_any(path, &self.rules.own)
            || is_below_any(path, &self.rules.writable)
            || holds_no_data(path)
            || match self.overlay() {
                Some(overlay) => overlay.can_take(path, changes_file),
                None => self.is_created_by_test(path, may_create),
            }
    }
}
