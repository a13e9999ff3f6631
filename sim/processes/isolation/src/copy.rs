//! Copies files as a command would find them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;

pub fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(file) if file.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Copies a file with its time, a link, or a directory without its entries.
///
/// # Errors
/// Fails if the original cannot be read, or the copy cannot be written.
pub fn copy_entry(from: &Path, to: &Path) -> io::Result<()> {
    let original = from.symlink_metadata()?;
    if original.is_dir() && to.symlink_metadata().is_ok_and(|file| file.is_dir()) {
        return Ok(());
    }
    remove(to)?;
    if original.is_dir() {
        fs::create_dir_all(to)
    } else if original.is_symlink() {
        symlink(fs::read_link(from)?, to)
    } else if original.is_file() {
        fs::copy(from, to)?;
        // Build tools and caches compare the times of files.
        File::open(to)?.set_modified(original.modified()?)
    } else {
        Err(io::ErrorKind::Unsupported.into())
    }
}
