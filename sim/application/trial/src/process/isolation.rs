//! The files as isolated commands see them, and the changes that were refused.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog_isolation::{FileRules, Files};
use seedlog_lines::PROBE_DIRECTORY;
use seedlog_scheduler::controller;

use super::{ProcessError, Workspace};
use crate::history::RefusedWrite;
use crate::spec::{Isolation, Test};

/// The directory of a workspace that has links to what commands have created outside it.
pub(super) const CREATED: &str = "created";
/// Every JVM writes its counters to a file of its own, every `npm start` writes a log, and Python
/// caches its bytecode. All work without these files, as libuuid does without its state.
const OPTIONAL_CACHES: [&str; 5] = [
    "/.npm/_logs/",
    "/.npm/_update-notifier-last-checked/",
    "/hsperfdata_",
    "/__pycache__/",
    "/var/lib/libuuid/",
];

fn is_optional_cache(file: &Path) -> bool {
    let text = format!("{}/", file.display());
    file.ends_with(".npm") || OPTIONAL_CACHES.iter().any(|part| text.contains(part))
}

/// Returns whether a file belongs to the system, to a runtime or to the probes.
pub fn is_internal_file(file: &Path) -> bool {
    let is_virtual = ["/proc", "/sys", "/dev"].iter().any(|root| file.starts_with(root));
    let is_of_probes = file.iter().any(|name| name == PROBE_DIRECTORY);
    (is_virtual && !file.starts_with("/dev/shm"))
        || !file.is_absolute()
        || is_optional_cache(file)
        || is_of_probes
}

/// Describes a change that was refused, unless its program is known to do without it.
pub fn refused_write(path: &Path) -> Option<RefusedWrite> {
    let writable = path.ancestors().find(|ancestor| ancestor.exists())?;
    let text = |path: &Path| path.to_string_lossy().replace(char::is_control, "?");
    // A runtime only tunes its own process there, as the JVM does with `coredump_filter`.
    let is_optional = is_optional_cache(path) || path.starts_with("/proc");
    (!is_optional).then(|| RefusedWrite { path: text(path), writable: text(writable) })
}

impl Workspace {
    /// Returns the files of some commands, as the setup has left them. `layers` gets their changes.
    pub fn files(
        &self,
        test: &Test,
        isolation: &Isolation,
        layers: PathBuf,
    ) -> Result<Arc<Files>, ProcessError> {
        let private = controller().and_then(|scheduler| scheduler.fixed_path());
        let rules = FileRules {
            layers,
            own: private.map(PathBuf::from).into_iter().chain([self.directory.clone()]).collect(),
            writable: isolation.writable.clone(),
            sockets: isolation.direct.sockets.iter().map(|socket| socket.path.clone()).collect(),
            working_directories: isolation.working_directories.clone(),
            created: self.directory.join(CREATED),
        };
        let files = Files::new(isolation.method, rules)?;
        files.restore(&test.fixtures.files).map_err(ProcessError::SetupFiles)?;
        Ok(Arc::new(files))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_write_to_a_device_is_reported_and_one_to_a_cache_is_not() {
        assert!(refused_write(Path::new("/dev/ttyUSB0")).is_some());
        assert!(refused_write(Path::new("/app/__pycache__/app.pyc")).is_none());
    }
}
