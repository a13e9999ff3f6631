//! Finds the file that a path in a call stands for.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::call::Call;
use super::files::Files;
use crate::files::below;

/// The kernel follows at most this many links.
const MAX_LINKS: usize = 40;

/// What a call does if the last part of its path is a symbolic link.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Last {
    Follow,
    Keep,
}

pub struct Resolver<'a> {
    root: &'a Path,
    call: &'a Call,
}

/// Returns the parts of a path, the first one last.
fn reversed_parts(path: &Path) -> Vec<OsString> {
    path.iter().rev().map(OsString::from).collect()
}

impl<'a> Resolver<'a> {
    pub fn new(files: &'a Files, call: &'a Call) -> Resolver<'a> {
        Resolver { root: files.root(), call }
    }

    /// Returns an absolute path without symbolic links, whether the file exists or not. `directory`
    /// is the argument that has the descriptor at which a relative path starts.
    pub fn resolve(
        &self,
        directory: Option<usize>,
        path: &Path,
        last: Last,
    ) -> io::Result<PathBuf> {
        let own = PathBuf::from(format!("/proc/{}", self.call.thread()));
        let mut resolved = match directory.filter(|index| self.call.int(*index) != libc::AT_FDCWD) {
            _ if path.is_absolute() => PathBuf::new(),
            Some(index) => self.call.target(index)?,
            None => fs::read_link(own.join("cwd"))?,
        };
        let mut rest = reversed_parts(path);
        let mut links = 0;
        while let Some(part) = rest.pop() {
            if part == ".." {
                resolved.pop();
                continue;
            } else if part == "." {
                continue;
            }
            resolved.push(part);
            if resolved == Path::new("/proc/self") || resolved == Path::new("/proc/thread-self") {
                resolved.clone_from(&own);
            } else if (last == Last::Follow || !rest.is_empty())
                && let Ok(target) = fs::read_link(below(self.root, &resolved))
            {
                links += 1;
                if links > MAX_LINKS {
                    return Err(io::Error::from_raw_os_error(libc::ELOOP));
                }
                resolved.pop();
                rest.extend(reversed_parts(&target));
            }
        }
        Ok(resolved)
    }
}
