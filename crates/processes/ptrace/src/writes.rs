//! Finds the file that a system call is about to write.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use super::call::Call;
use super::numbers;
use super::procfs::{Descriptor, Memory};

pub const WRITING: i32 = libc::O_WRONLY | libc::O_RDWR;
const PAGE_SIZE: u64 = 4_096;

/// Reads a path page by page, because the page after its end may not be mapped.
pub fn read_path(memory: &Memory, address: u64) -> Option<PathBuf> {
    let next_page = (address | (PAGE_SIZE - 1)).checked_add(1)?;
    let mut bytes = vec![0; usize::try_from(next_page - address).ok()?];
    memory.read(address, &mut bytes)?;
    if !bytes.contains(&0) {
        let mut rest = vec![0; usize::try_from(PAGE_SIZE).ok()?];
        memory.read(next_page, &mut rest)?;
        bytes.extend(rest);
    }
    Some(OsStr::from_bytes(bytes.split(|byte| *byte == 0).next()?).into())
}

/// Makes a path absolute. `directory` is a descriptor of the process, or `AT_FDCWD`.
pub fn resolve(process: i32, directory: i32, path: PathBuf) -> Option<PathBuf> {
    if path.is_absolute() {
        Some(path)
    } else if directory == libc::AT_FDCWD {
        Some(std::fs::read_link(format!("/proc/{process}/cwd")).ok()?.join(path))
    } else {
        Some(Descriptor { process, number: directory }.target()?.join(path))
    }
}

pub fn written_path(process: i32, call: &Call, memory: &Memory) -> Option<PathBuf> {
    let path_at = |index: usize| read_path(memory, call.arguments[index]);
    match call.number {
        numbers::OPEN if call.int(1) & WRITING != 0 => {
            resolve(process, libc::AT_FDCWD, path_at(0)?)
        }
        libc::SYS_openat if call.int(2) & WRITING != 0 => {
            resolve(process, call.int(0), path_at(1)?)
        }
        numbers::RENAME => resolve(process, libc::AT_FDCWD, path_at(1)?),
        libc::SYS_renameat | libc::SYS_renameat2 => resolve(process, call.int(2), path_at(3)?),
        _ => None,
    }
}
