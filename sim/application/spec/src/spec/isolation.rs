//! How a test that has started keeps its commands from the user's servers and files.

use std::path::PathBuf;

use seedlog_isolation::Method;

use super::{DirectServers, SpecError, Test};

#[derive(Clone)]
pub struct Isolation {
    pub method: Method,
    pub direct: DirectServers,
    /// The paths of `--writable`, without links.
    pub writable: Vec<PathBuf>,
    /// Those of the application and of the scripts, without links.
    pub working_directories: Vec<PathBuf>,
}

impl Isolation {
    pub fn new(test: &Test, method: Method) -> Result<Isolation, SpecError> {
        let writable = test.spec.writable.iter().map(|given| {
            let path = test.directory.join(given);
            path.canonicalize().map_err(|source| SpecError::Writable { path, source })
        });
        let directories = [&test.directory, &test.application_directory];
        let mut working_directories =
            Vec::from_iter(directories.into_iter().flat_map(|path| path.canonicalize()));
        working_directories.dedup();
        Ok(Isolation {
            method,
            direct: DirectServers::default(),
            writable: writable.collect::<Result<_, _>>()?,
            working_directories,
        })
    }

    pub const fn has_namespaces(&self) -> bool {
        matches!(self.method, Method::Namespaces { .. })
    }
}
