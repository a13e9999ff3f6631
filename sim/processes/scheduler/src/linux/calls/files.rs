//! The times of files.
//!
//! A file that has changed during the run has the simulated time of its last write, and a directory
//! that of the last change to its entries. If the tracer has seen no such call, it has the time at
//! which a command first read its times.

use std::fs;
use std::mem::offset_of;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sys::stat::fstat;
use seedlog_ptrace::call::Call;
use seedlog_ptrace::numbers;
use seedlog_ptrace::procfs::{Memory, read_path};
use seedlog_ptrace::time::{Format, SECOND};

use super::{Handled, Outcome, read_words};
use crate::platform::filter::CHANGING;
use crate::platform::state::{FileId, Tracer};
use crate::platform::sys::{self, from_size};
use crate::policy::Class;

/// The positions of fields in `struct statx`, in words.
const STATX_INODE: usize = 4;
const STATX_TIMES: [usize; 4] = [8, 10, 12, 14];
const STATX_DEVICE: usize = 17;
const STAT_TIMES: [usize; 3] = [
    offset_of!(libc::stat, st_atime) / 8,
    offset_of!(libc::stat, st_mtime) / 8,
    offset_of!(libc::stat, st_ctime) / 8,
];

/// The position of a path among the arguments of a call.
#[derive(Clone, Copy)]
pub enum PathArgument {
    Plain(usize),
    /// The argument before it is the descriptor of a directory.
    At(usize),
}

/// Returns the flags of `open` or `openat`.
fn open_flags(call: &Call) -> i32 {
    match (call.number, call.ints()) {
        (numbers::OPEN, [_path, flags, ..]) => flags,
        (_, [_directory, _path, flags, ..]) => flags,
    }
}

/// Returns the directory entries that a call creates, replaces or removes.
pub fn changed_entries(call: &Call) -> &'static [PathArgument] {
    use PathArgument::{At, Plain};
    match call.number {
        numbers::OPEN if open_flags(call) & CHANGING != 0 => &[Plain(0)],
        libc::SYS_openat if open_flags(call) & CHANGING != 0 => &[At(1)],
        numbers::MKDIR | numbers::RMDIR | numbers::UNLINK => &[Plain(0)],
        libc::SYS_mkdirat | libc::SYS_unlinkat => &[At(1)],
        numbers::LINK | numbers::SYMLINK => &[Plain(1)],
        libc::SYS_linkat => &[At(3)],
        libc::SYS_symlinkat => &[At(2)],
        numbers::RENAME => &[Plain(0), Plain(1)],
        libc::SYS_renameat | libc::SYS_renameat2 => &[At(1), At(3)],
        _ => &[],
    }
}

impl Tracer {
    /// Returns whether a call asks about an open file whose times are all from before the run. Its
    /// result then needs no change, and the thread no second stop.
    fn is_about_old_file(&mut self, id: i32, call: &Call) -> bool {
        let [_directory, path, ..] = call.arguments;
        let has_empty_path = |flags: i32| {
            let mut first = [1];
            flags & libc::AT_EMPTY_PATH != 0
                && self.memory(id).read(path, &mut first).is_some()
                && first == [0]
        };
        let is_open = match (call.number, call.ints()) {
            (libc::SYS_newfstatat, [_directory, _path, _buffer, flags, ..]) => {
                has_empty_path(flags)
            }
            (libc::SYS_statx, [_directory, _path, flags, ..]) => has_empty_path(flags),
            (number, _) => number == libc::SYS_fstat,
        };
        let handle = self.process_of(id).handle.as_ref().filter(|_| is_open);
        let copy = handle.and_then(|handle| sys::copy_descriptor(handle, call.descriptor()).ok());
        copy.and_then(|copy| fstat(&copy).ok()).is_some_and(|file| {
            file.st_atime.max(file.st_mtime).max(file.st_ctime) < self.real_wall_start / SECOND
        })
    }

    pub(super) fn stat(&mut self, id: i32, call: Call) -> Handled {
        if self.thread(id).class == Class::Server || self.is_about_old_file(id, &call) {
            return Ok(Outcome::Run);
        }
        let result = self.thread(id).tracee.execute(call)?;
        let memory = &self.memory(id);
        let buffer = match (call.number, call.arguments) {
            (libc::SYS_statx, [_directory, _path, _flags, _mask, buffer, _]) => buffer,
            (libc::SYS_newfstatat, [_directory, _path, buffer, ..]) => buffer,
            (_, [_file, buffer, ..]) => buffer,
        };
        if result == 0 && call.number == libc::SYS_statx {
            let words: [i64; 18] = read_words(memory, buffer)?;
            let halves = [words[STATX_DEVICE] & i64::from(u32::MAX), words[STATX_DEVICE] >> 32];
            let [major, minor] = halves.map(|half| u32::try_from(half).unwrap_or(0));
            let file = FileId {
                device: libc::makedev(major, minor),
                inode: words[STATX_INODE].cast_unsigned(),
            };
            self.replace_times(memory, buffer, &words, &STATX_TIMES, file);
        } else if result == 0 {
            let words: [i64; 16] = read_words(memory, buffer)?;
            let file = FileId { device: words[0].cast_unsigned(), inode: words[1].cast_unsigned() };
            self.replace_times(memory, buffer, &words, &STAT_TIMES, file);
        }
        Ok(Outcome::Return(result))
    }

    /// Replaces the times in a struct that the kernel has set during the run.
    fn replace_times(
        &mut self,
        memory: &Memory,
        address: u64,
        words: &[i64],
        positions: &[usize],
        file: FileId,
    ) {
        let now = self.wall_time();
        for &position in positions {
            let time = Format::Timespec.decode([words[position], words[position + 1]]).unwrap_or(0);
            if time >= self.real_wall_start && time <= sys::read_clock(libc::CLOCK_REALTIME) {
                let simulated = *self.file_times.entry(file).or_insert(now);
                memory.set_words(
                    address + 8 * from_size(position),
                    Format::Timespec.encode(simulated),
                );
            }
        }
    }

    /// Returns a path that leads the tracer to the same file as it does a thread.
    fn path_of(&self, id: i32, call: &Call, argument: PathArgument) -> PathBuf {
        let (PathArgument::Plain(index) | PathArgument::At(index)) = argument;
        let memory = self.memory(id);
        let path = read_path(call.arguments[index], |address, bytes| memory.read(address, bytes));
        let path = path.unwrap_or_default();
        let directory = match argument {
            PathArgument::At(_) => call.ints()[index - 1],
            PathArgument::Plain(_) => libc::AT_FDCWD,
        };
        let start = match directory {
            _ if path.is_absolute() => format!("/proc/{id}/root"),
            libc::AT_FDCWD => format!("/proc/{id}/cwd"),
            _ => format!("/proc/{id}/fd/{directory}"),
        };
        // Joining an empty path would add a slash, which only a directory can have.
        let relative = path.strip_prefix("/").unwrap_or(&path);
        Path::new(&start).components().chain(relative.components()).collect()
    }

    fn set_file_time(&mut self, path: &Path) {
        if let Ok(file) = fs::metadata(path) {
            self.file_times
                .insert(FileId { device: file.dev(), inode: file.ino() }, self.wall_time());
        }
    }

    /// Handles a call that opens a file for writing, or changes the entries of a directory.
    pub(super) fn write_path(&mut self, id: i32, call: Call) -> Handled {
        if self.thread(id).class == Class::Server {
            return Ok(Outcome::Run);
        }
        let arguments = changed_entries(&call).iter();
        let paths = Vec::from_iter(arguments.map(|argument| self.path_of(id, &call, *argument)));
        let Some(last) = paths.last() else { return Ok(Outcome::Run) };
        let is_open = matches!(call.number, numbers::OPEN | libc::SYS_openat);
        if is_open && let Ok(file) = fs::metadata(last) {
            // A health check may look at the time of a file that is only touched.
            if file.is_file() && open_flags(&call) & libc::O_TRUNC != 0 {
                self.set_file_time(last);
            }
            return Ok(Outcome::Run);
        }
        let result = self.thread(id).tracee.execute(call)?;
        if result >= 0 {
            paths.iter().filter_map(|path| path.parent()).for_each(|it| self.set_file_time(it));
            // The new file may have the inode of a removed one.
            if is_open || matches!(call.number, numbers::MKDIR | libc::SYS_mkdirat) {
                self.set_file_time(last);
            }
        }
        Ok(Outcome::Return(result))
    }

    /// Handles a call that sets the time of an existing file to the present.
    pub(super) fn touch(&mut self, id: i32, call: Call, path: PathArgument) -> Outcome {
        self.set_file_time(&self.path_of(id, &call, path));
        Outcome::Run
    }
}
