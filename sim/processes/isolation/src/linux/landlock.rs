//! Makes the kernel refuse the writes that an intercepted call would not show. See landlock(7).

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use super::sys;

/// The first version that controls truncation.
const MIN_VERSION: i64 = 3;
/// The rights to write and to truncate a file.
const FILE_RIGHTS: u64 = 1 << 1 | 1 << 14;
/// Those, and the rights to remove, create, link and rename each kind of entry.
const DIRECTORY_RIGHTS: u64 = FILE_RIGHTS | 0x3ff0;

/// Returns a ruleset that allows writes only below some paths, or `None` if the kernel has none.
pub fn ruleset<'a>(writable: impl Iterator<Item = &'a Path>) -> io::Result<Option<OwnedFd>> {
    if !sys::landlock_version().is_ok_and(|version| version >= MIN_VERSION) {
        return Ok(None);
    }
    let ruleset = sys::create_ruleset(DIRECTORY_RIGHTS)?;
    for path in writable {
        let Ok(file) = File::options().read(true).custom_flags(libc::O_PATH).open(path) else {
            continue;
        };
        sys::add_rule(&ruleset, &file, if path.is_dir() { DIRECTORY_RIGHTS } else { FILE_RIGHTS })?;
    }
    Ok(Some(ruleset))
}
