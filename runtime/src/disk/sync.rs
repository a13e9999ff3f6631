//! Reads small files, and makes files and directories durable.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use crate::descriptors::retrying;

/// Returns the contents of a file, or `None` if it does not exist.
pub fn read_if_exists(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match retrying(|| std::fs::read(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Syncs a file or a directory.
pub fn sync(path: &Path) -> io::Result<()> {
    retrying(|| File::open(path))?.sync_all()
}

/// Syncs the whole file system of an open file. Returns `false` if that failed or is unsupported.
pub fn sync_volume(_file: &File) -> bool {
    #[cfg(target_os = "linux")]
    return nix::unistd::syncfs(_file).is_ok();
    #[cfg(not(target_os = "linux"))]
    false
}

/// Replaces a file atomically. After a crash, it has either the old or the new contents.
pub fn save(path: &Path, value: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = retrying(|| File::create(&new))?;
    file.write_all(value)?;
    file.sync_data()?;
    std::fs::rename(&new, path)?;
    path.parent().map_or(Ok(()), sync)
}

/// Creates a directory with its parents, durably.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = dir.ancestors().take_while(|dir| !dir.exists()).count();
    std::fs::create_dir_all(&dir)?;
    dir.ancestors().skip(1).take(missing).try_for_each(sync)
}
