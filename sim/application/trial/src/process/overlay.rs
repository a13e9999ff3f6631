//! A working directory in which templates take the place of the application's own files.
//!
//! It consists of symbolic links, so the real directory does not change.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use seedlog_isolation::below;

use super::{Parameters, ProcessError};
use crate::spec::Test;

/// The parents that are linked too, for paths such as `../venv/bin/python`.
const PARENTS: usize = 3;
/// A larger directory, such as `/tmp`, is not a part of the project.
const MAX_PARENT_ENTRIES: usize = 500;

/// Returns a working directory, or its place in a copy that stands for `/`.
pub fn in_copy(copy: Option<&PathBuf>, directory: &Path) -> PathBuf {
    let place = copy.and_then(|copy| Some(below(copy, &directory.canonicalize().ok()?)));
    place.unwrap_or_else(|| directory.into())
}

/// Returns the working directory of the application, and creates it if the trial needs its own.
pub fn working_directory(test: &Test, parameters: &Parameters) -> Result<PathBuf, ProcessError> {
    let mut files = BTreeMap::new();
    for template in &test.templates {
        if let Some(path) = &template.path {
            files.insert(path.clone(), parameters.directory.join(&template.name));
        }
    }
    let real = &parameters.working_directory(&test.application_directory);
    if files.is_empty() {
        return Ok(real.clone());
    }
    create(real, &parameters.temporary.join("overlay"), &files)
        .map_err(|error| ProcessError::Overlay { path: real.clone(), source: error })
}

/// `files` has the file to which each relative path leads.
fn create(real: &Path, root: &Path, files: &BTreeMap<PathBuf, PathBuf>) -> io::Result<PathBuf> {
    let real = real.canonicalize()?;
    let overlay = below(root, &real);
    if root.exists() {
        return Ok(overlay);
    }
    // All directories come before the first link, so that nothing is created through one.
    let directories = files.keys().flat_map(|path| path.ancestors().skip(1));
    for directory in directories.clone() {
        fs::create_dir_all(overlay.join(directory))?;
    }
    for (path, file) in files {
        symlink(file, overlay.join(path))?;
    }
    for directory in directories.filter(|directory| real.join(directory).is_dir()) {
        link_entries(&real.join(directory), &overlay.join(directory))?;
    }
    link_parents(&real, &overlay)?;
    Ok(overlay)
}

/// Gives the parents of a copy the entries of those of its original.
pub fn link_parents(real: &Path, copy: &Path) -> io::Result<()> {
    for (parent, copy) in real.ancestors().zip(copy.ancestors()).skip(1).take(PARENTS) {
        if parent.read_dir().is_ok_and(|mut entries| entries.nth(MAX_PARENT_ENTRIES).is_none()) {
            link_entries(parent, copy)?;
        }
    }
    Ok(())
}

fn link_entries(real: &Path, copy: &Path) -> io::Result<()> {
    for entry in real.read_dir()? {
        let entry = entry?;
        let link = copy.join(entry.file_name());
        if link.symlink_metadata().is_err() {
            symlink(entry.path(), link)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Workspace;

    #[test]
    fn a_template_hides_a_file_and_does_not_change_it() {
        let workspace = Workspace::new(|| false).unwrap();
        let base = &workspace.directory;
        fs::create_dir_all(base.join("app/config")).unwrap();
        for name in ["app/config/a", "app/config/b", "rendered"] {
            fs::write(base.join(name), name).unwrap();
        }
        let files = ["config/a", "new/c"].map(|path| (path.into(), base.join("rendered")));
        let overlay = create(&base.join("app"), &base.join("overlay"), &files.into()).unwrap();
        let paths = ["config/a", "new/c", "../rendered", "config/b"];
        let found = paths.map(|path| fs::read_to_string(overlay.join(path)).unwrap());
        assert_eq!(found, ["rendered", "rendered", "rendered", "app/config/b"]);
        fs::remove_dir_all(base.join("overlay")).unwrap();
        assert_eq!(fs::read_to_string(base.join("app/config/a")).unwrap(), "app/config/a");
        assert!(!base.join("app/new").exists());
    }
}
