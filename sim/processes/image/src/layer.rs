//! Unpacks one layer. No path with `..` is used, and no link is followed.

use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use tar::{Entry, EntryType};

use crate::archive::normalize;
use crate::error::{Error, MAX_ENTRIES, MAX_IMAGE_BYTES};
use crate::tree::remove;

/// What the layers of an image have had so far.
#[derive(Default)]
pub struct Usage {
    bytes: u64,
    entries: u64,
}

struct Unpacker<'a> {
    number: usize,
    directory: &'a Path,
}

impl Unpacker<'_> {
    fn failure(&self, source: io::Error) -> Error {
        Error::Layer { number: self.number, source }
    }

    /// Returns where an entry goes, and creates its parents.
    fn place(&self, name: &Path) -> Result<PathBuf, Error> {
        let outside = || Error::Outside { number: self.number, path: name.into() };
        let mut path = self.directory.to_owned();
        for part in &normalize(name).ok_or_else(outside)? {
            match path.symlink_metadata() {
                Ok(parent) if parent.is_dir() => {}
                Ok(_) => return Err(outside()),
                Err(_) => fs::create_dir(&path).map_err(|error| self.failure(error))?,
            }
            path.push(part);
        }
        Ok(path)
    }

    fn add(&self, entry: &mut Entry<'_, impl Read>) -> Result<(), Error> {
        let name = entry.path().map_err(|error| self.failure(error))?;
        let path = self.place(&name)?;
        let link = entry.link_name().map_err(|error| self.failure(error))?;
        let mut link = link.unwrap_or_default().into_owned();
        if entry.header().entry_type() == EntryType::Link {
            link = self.place(&link)?;
        }
        if path == self.directory {
            return Ok(());
        }
        create(entry, &path, &link).map_err(|error| self.failure(error))
    }
}

/// The owner can always read a file, and change a directory, so that the cache stays usable.
fn create(entry: &mut Entry<'_, impl Read>, path: &Path, link: &Path) -> io::Result<()> {
    let kind = entry.header().entry_type();
    let mode = entry.header().mode().unwrap_or(0o755);
    let is_directory = path.symlink_metadata().is_ok_and(|existing| existing.is_dir());
    if !(kind.is_dir() && is_directory) {
        remove(path)?;
    }
    if kind.is_dir() {
        fs::create_dir_all(path)?;
        fs::set_permissions(path, Permissions::from_mode(mode & 0o1777 | 0o700))?;
    } else if kind.is_symlink() {
        symlink(link, path)?;
    } else if kind.is_hard_link() {
        fs::hard_link(link, path)?;
    } else if kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse() {
        let mut file = File::create_new(path)?;
        io::copy(entry, &mut file)?;
        file.set_permissions(Permissions::from_mode(mode & 0o777 | 0o400))?;
        // Python and the JVM compare this time with that in their caches.
        let modified = Duration::from_secs(entry.header().mtime().unwrap_or(0));
        file.set_modified(UNIX_EPOCH.checked_add(modified).unwrap_or(UNIX_EPOCH))?;
    }
    Ok(())
}

/// Unpacks a tar stream into a new directory. Whiteouts stay files, and devices are left out.
pub fn unpack(
    stream: impl Read,
    number: usize,
    directory: &Path,
    usage: &mut Usage,
) -> Result<(), Error> {
    let unpacker = Unpacker { number, directory };
    fs::create_dir(directory).map_err(Error::writing(directory))?;
    let mut archive = tar::Archive::new(stream);
    for entry in archive.entries().map_err(|error| unpacker.failure(error))? {
        let mut entry = entry.map_err(|error| unpacker.failure(error))?;
        usage.entries += 1;
        usage.bytes = usage.bytes.saturating_add(entry.size());
        if usage.bytes > MAX_IMAGE_BYTES || usage.entries > MAX_ENTRIES {
            return Err(Error::TooLarge);
        }
        unpacker.add(&mut entry)?;
    }
    Ok(())
}
