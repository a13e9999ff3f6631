//! The times of files, and the paths that a command writes.
//!
//! A file that has changed during the run has the simulated time of its last write. If the tracer
//! has seen no write, it has the time at which a command first asked.

use std::fs;
use std::mem::offset_of;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;

use seedlog_ptrace::call::Call;
use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::time::Format;
use seedlog_ptrace::writes::written_path;

use super::{Handled, Outcome, read_words};
use crate::platform::protocol::Access;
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

impl Tracer {
    pub(super) fn stat(&mut self, id: i32, call: Call) -> Handled {
        if self.thread(id).class == Class::Server {
            return Ok(Outcome::Run);
        }
        let result = self.thread(id).tracee.execute(call)?;
        let memory = &self.memory(id);
        if result == 0 && call.number == libc::SYS_statx {
            let words: [i64; 18] = read_words(memory, call.arguments[4])?;
            let halves = [words[STATX_DEVICE] & i64::from(u32::MAX), words[STATX_DEVICE] >> 32];
            let [major, minor] = halves.map(|half| u32::try_from(half).unwrap_or(0));
            let file = FileId {
                device: libc::makedev(major, minor),
                inode: words[STATX_INODE].cast_unsigned(),
            };
            self.replace_times(memory, call.arguments[4], &words, &STATX_TIMES, file);
        } else if result == 0 {
            let address = call.arguments[if call.number == libc::SYS_newfstatat { 2 } else { 1 }];
            let words: [i64; 16] = read_words(memory, address)?;
            let file = FileId { device: words[0].cast_unsigned(), inode: words[1].cast_unsigned() };
            self.replace_times(memory, address, &words, &STAT_TIMES, file);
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

    /// Handles a call that opens a file for writing, or renames one.
    pub(super) fn write_path(&mut self, id: i32, call: Call) -> Outcome {
        if let Some(observer) = self.process_of(id).inherited.command.observer
            && let Some(path) = written_path(id, &call, &self.memory(id))
        {
            // A health check may look at the time of a file that is only touched.
            if let Some(file) = fs::metadata(&path).ok().filter(|file| file.len() == 0) {
                self.file_times
                    .insert(FileId { device: file.dev(), inode: file.ino() }, self.wall_time());
            }
            self.ask_observer(observer, Access::File(path.into_os_string().into_vec()), None);
        }
        Outcome::Run
    }

    /// Handles `utimensat`, with which a command may set the time of a file to the present.
    pub(super) fn touch(&mut self, id: i32, call: Call) -> Outcome {
        let path = match seedlog_ptrace::writes::read_path(&self.memory(id), call.arguments[1]) {
            Some(path) if path.is_absolute() => format!("/proc/{id}/root{}", path.display()),
            Some(path) if call.int(0) == libc::AT_FDCWD => {
                format!("/proc/{id}/cwd/{}", path.display())
            }
            Some(path) => format!("/proc/{id}/fd/{}/{}", call.int(0), path.display()),
            None => format!("/proc/{id}/fd/{}", call.int(0)),
        };
        if let Ok(file) = fs::metadata(path) {
            self.file_times
                .insert(FileId { device: file.dev(), inode: file.ino() }, self.wall_time());
        }
        Outcome::Run
    }
}
