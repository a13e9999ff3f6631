//! Renames files where only the overlay would make that fail with `EXDEV`.
//!
//! In a user namespace, overlayfs cannot rename a directory of its lower layer. It also puts files
//! of one file system on different mounts, such as the temporary and the working directory.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use super::files::Files;
use crate::copy::copy_entry;
use crate::files::below;

/// The name beside its destination at which a tree is assembled.
const DRAFT: &str = ".seedlog-rename";

/// Returns the file system that a path has without the overlay.
fn device(path: &Path) -> Option<u64> {
    path.ancestors().skip(1).find_map(|parent| parent.metadata().ok()).map(|parent| parent.dev())
}

/// Renames where that works, so that a file which is open stays the same.
fn move_tree(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => copy_entry(from, to)?,
        result => return result,
    }
    let original = from.symlink_metadata()?;
    if !original.is_dir() {
        return fs::remove_file(from);
    }
    for entry in from.read_dir()?.collect::<io::Result<Vec<_>>>()? {
        move_tree(&entry.path(), &to.join(entry.file_name()))?;
    }
    fs::set_permissions(to, original.permissions())?;
    fs::remove_dir(from)
}

/// Returns whether the kernel may refuse a rename that would work without the overlay.
pub fn needs_help(files: &Files, from: &Path, to: &Path) -> bool {
    let is_lower_directory = from.symlink_metadata().is_ok_and(|file| file.is_dir());
    files.overlay().is_some()
        && (is_lower_directory || files.mount_of(from) != files.mount_of(to))
        && device(from) == device(to)
        && !to.starts_with(from)
}

pub fn rename(files: &Files, from: &Path, to: &Path) -> io::Result<()> {
    let [from, to] = [from, to].map(|path| below(files.root(), path));
    match fs::rename(&from, &to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
        result => return result,
    }
    // The destination is replaced at once, and only if the kernel allows that.
    let draft = to.with_file_name(DRAFT);
    move_tree(&from, &draft)?;
    fs::rename(&draft, &to).inspect_err(|_| drop(move_tree(&draft, &from)))
}
