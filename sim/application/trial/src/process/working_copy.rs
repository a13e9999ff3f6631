//! A copy of the working directories, for the commands of a trial that has no overlay.
//!
//! Each trial makes one, so large parts such as `node_modules` are only linked. Changes to those
//! are refused.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use seedlog_isolation::{below, copy_entry};

use super::overlay::link_parents;

/// A larger entry of a working directory is linked.
const MAX_ENTRY: Size = Size { files: 500, bytes: 16 << 20 };
const MAX_TOTAL: Size = Size { files: 5_000, bytes: 64 << 20 };

#[derive(Clone, Copy)]
struct Size {
    files: u32,
    bytes: u64,
}

impl Size {
    /// Returns what remains after a file or a tree, if that fits.
    fn without(self, path: &Path) -> Option<Size> {
        let file = path.symlink_metadata().ok()?;
        let files = self.files.checked_sub(1)?;
        if !file.is_dir() {
            return Some(Size { files, bytes: self.bytes.checked_sub(file.len())? });
        }
        let mut entries = path.read_dir().ok()?;
        entries.try_fold(Size { files, ..self }, |rest, entry| rest.without(&entry.ok()?.path()))
    }
}

/// What cannot be copied, such as a socket or a file of another user, is linked.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if copy_entry(from, to).is_err() {
        return symlink(from, to);
    }
    if to.symlink_metadata()?.is_dir() {
        for entry in from.read_dir()? {
            let name = entry?.file_name();
            copy_tree(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
}

fn copy_entries(from: &Path, to: &Path) -> io::Result<()> {
    let mut entries = from.read_dir()?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut total = MAX_TOTAL;
    for entry in entries {
        let original = entry.path();
        let copy = to.join(entry.file_name());
        if copy.is_symlink() {
            continue;
        }
        // It leads to another working directory, or to a writable path.
        if copy.is_dir() {
            copy_entries(&original, &copy)?;
        } else if !copy.starts_with(&original)
            && let Some(rest) = MAX_ENTRY.without(&original).and_then(|_| total.without(&original))
        {
            total = rest;
            copy_tree(&original, &copy)?;
        } else {
            symlink(original, copy)?;
        }
    }
    Ok(())
}

/// Returns the paths that are not inside another of them.
fn outermost(paths: &[PathBuf]) -> BTreeSet<&PathBuf> {
    let is_inside =
        |inner: &Path| paths.iter().any(|outer| inner != outer && inner.starts_with(outer));
    paths.iter().filter(|path| !is_inside(path)).collect()
}

/// Copies some directories from one directory that stands for `/` to another. The `writable` paths
/// lead to their originals.
pub fn create(
    directories: &[PathBuf],
    writable: &[PathBuf],
    from: &Path,
    to: &Path,
) -> io::Result<()> {
    let mut directories = directories.to_vec();
    directories.retain(|directory| !writable.iter().any(|path| directory.starts_with(path)));
    let writable = outermost(writable);
    // All directories come before the first link, so that nothing is created through one.
    let parents = writable.iter().filter_map(|path| path.parent());
    for directory in parents.chain(directories.iter().map(PathBuf::as_path)) {
        fs::create_dir_all(below(to, directory))?;
    }
    writable.iter().try_for_each(|path| symlink(path, below(to, path)))?;
    for directory in outermost(&directories) {
        copy_entries(&below(from, directory), &below(to, directory))?;
    }
    directories.iter().try_for_each(|directory| link_parents(directory, &below(to, directory)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Workspace;

    #[test]
    fn small_entries_are_copied_and_large_or_writable_ones_are_linked() {
        let workspace = Workspace::new(|| false).unwrap();
        let project = workspace.directory.join("project");
        fs::create_dir_all(project.join("app/data")).unwrap();
        fs::write(project.join("app/data/state"), "old").unwrap();
        fs::write(project.join("beside"), "").unwrap();
        fs::File::create(project.join("app/app.jar"))
            .unwrap()
            .set_len(MAX_ENTRY.bytes + 1)
            .unwrap();
        let root = workspace.directory.join("copy");
        let kept = project.join("app/data/kept");
        fs::create_dir(&kept).unwrap();
        create(&[project.join("app")], std::slice::from_ref(&kept), Path::new("/"), &root).unwrap();
        let copy = below(&root, &project.join("app"));
        fs::write(copy.join("data/state"), "new").unwrap();
        assert_eq!(fs::read_to_string(project.join("app/data/state")).unwrap(), "old");
        fs::write(copy.join("data/kept/lines"), "").unwrap();
        assert!(kept.join("lines").exists());
        assert!(copy.join("app.jar").is_symlink() && copy.join("../beside").exists());
    }
}
