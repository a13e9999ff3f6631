//! Combines and copies trees of files, without following links.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

/// A file whose name starts with this deletes the rest of its name from the lower layers.
const WHITEOUT: &[u8] = b".wh.";
/// This file deletes all of its directory from the lower layers.
const OPAQUE: &str = ".wh..wh..opq";
const MAX_COPY_BYTES: u64 = 256 << 20;
const MAX_COPY_ENTRIES: u64 = 50_000;

/// Removes a file or a directory if it exists, also with directories that are not writable.
///
/// # Errors
/// Fails for the files of another user.
pub fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(existing) if existing.is_dir() => {
            fs::set_permissions(path, Permissions::from_mode(0o700))?;
            path.read_dir()?.try_for_each(|entry| remove(&entry?.path()))?;
            fs::remove_dir(path)
        }
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Applies a directory of a layer to that of the lower layers, with hard links.
pub fn apply(layer: &Path, tree: &Path) -> io::Result<()> {
    let is_directory = tree.symlink_metadata().is_ok_and(|existing| existing.is_dir());
    if !is_directory || layer.join(OPAQUE).symlink_metadata().is_ok() {
        remove(tree)?;
        fs::create_dir(tree)?;
        fs::set_permissions(tree, layer.metadata()?.permissions())?;
    }
    let mut added = Vec::new();
    for entry in layer.read_dir()? {
        let entry = entry?;
        match entry.file_name().as_bytes().strip_prefix(WHITEOUT) {
            Some(b"" | b"." | b"..") => {}
            Some(deleted) => remove(&tree.join(OsStr::from_bytes(deleted)))?,
            None => added.push(entry),
        }
    }
    for entry in added {
        let path = tree.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            apply(&entry.path(), &path)?;
        } else {
            remove(&path)?;
            fs::hard_link(entry.path(), path)?;
        }
    }
    Ok(())
}

#[derive(Default)]
struct Copied {
    bytes: u64,
    entries: u64,
}

fn copy(from: &Path, to: &Path, copied: &mut Copied) -> io::Result<()> {
    let metadata = from.symlink_metadata()?;
    copied.entries += 1;
    copied.bytes += metadata.len();
    if copied.bytes > MAX_COPY_BYTES || copied.entries > MAX_COPY_ENTRIES {
        let mebibytes = MAX_COPY_BYTES >> 20;
        let message =
            format!("it is above the limit of {mebibytes} MiB or {MAX_COPY_ENTRIES} files");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    } else if metadata.is_dir() {
        fs::create_dir(to)?;
        fs::set_permissions(to, Permissions::from_mode(metadata.permissions().mode() | 0o700))?;
        for entry in from.read_dir()? {
            let entry = entry?;
            copy(&entry.path(), &to.join(entry.file_name()), copied)?;
        }
    } else if metadata.is_symlink() {
        symlink(from.read_link()?, to)?;
    } else if metadata.is_file() {
        fs::copy(from, to)?;
        File::open(to)?.set_modified(metadata.modified()?)?;
    }
    Ok(())
}

/// Copies a file or a directory with its links and its times of modification.
///
/// # Errors
/// Also fails for more than a volume may have.
pub fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    copy(&from.canonicalize()?, to, &mut Copied::default())
}
