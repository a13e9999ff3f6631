//! What `/proc` shows of a process or a thread.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use super::call::Call;

const PAGE_SIZE: u64 = 4_096;

/// Returns a value of a file with lines such as `Tgid: 7`.
pub fn field<T: FromStr>(path: &str, name: &str) -> io::Result<T> {
    let bytes = fs::read(path)?;
    let text = String::from_utf8_lossy(&bytes);
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.and_then(|value| value.trim().parse().ok()).ok_or(io::ErrorKind::InvalidData.into())
}

fn is_in_set(thread: i32, set: &str, signal: i32) -> io::Result<bool> {
    let mask: String = field(&format!("/proc/{thread}/status"), set)?;
    let mask = u64::from_str_radix(&mask, 16).map_err(io::Error::other)?;
    Ok(mask >> (signal - 1) & 1 == 1)
}

/// Returns whether a process has a handler for a signal.
pub fn handles(thread: i32, signal: i32) -> io::Result<bool> {
    is_in_set(thread, "SigCgt", signal)
}

/// Returns an ID from a line such as `NSpid`, as the thread's own PID namespace has it.
fn inner_id(thread: i32, name: &str) -> Option<i32> {
    let ids: String = field(&format!("/proc/{thread}/status"), name).ok()?;
    ids.split_whitespace().next_back()?.parse().ok()
}

/// Returns the thread of a process that has some ID in its own PID namespace.
pub fn outer_thread(process: i32, inner: i32) -> Option<i32> {
    let entries = fs::read_dir(format!("/proc/{process}/task")).ok()?.flatten();
    let mut threads = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    threads.find(|thread| inner_id(*thread, "NSpid") == Some(inner))
}

/// Returns whether two processes are known to have different namespaces of some kind.
pub fn namespaces_differ(kind: &str, one: i32, other: i32) -> bool {
    let namespace = |process| fs::read_link(format!("/proc/{process}/ns/{kind}")).ok();
    namespace(one).zip(namespace(other)).is_some_and(|(one, other)| one != other)
}

pub fn kernel_release() -> String {
    let release = fs::read_to_string("/proc/sys/kernel/osrelease");
    release.map_or_else(|_| "of an unknown version".into(), |release| release.trim_end().into())
}

pub fn program(process: i32) -> String {
    let name = fs::read(format!("/proc/{process}/comm")).unwrap_or_else(|_| "a process".into());
    String::from_utf8_lossy(&name).trim_end().escape_debug().to_string()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// It runs, or waits for a CPU or a disk.
    Busy,
    /// It is blocked, or has exited.
    Asleep,
    Stopped,
}

pub struct StatFile(File);

impl StatFile {
    pub fn open(thread: i32) -> io::Result<StatFile> {
        File::open(format!("/proc/{thread}/task/{thread}/stat")).map(StatFile)
    }

    pub fn activity(&self) -> Activity {
        // The state follows the name, which is in parentheses and has at most 15 bytes.
        let mut text = [0; 40];
        let Ok(1..) = self.0.read_at(&mut text, 0) else { return Activity::Asleep };
        let name_end = text.iter().rposition(|byte| *byte == b')');
        match name_end.and_then(|end| text.get(end + 2)) {
            Some(b'S' | b'Z' | b'X') => Activity::Asleep,
            Some(b't' | b'T') => Activity::Stopped,
            _ => Activity::Busy,
        }
    }
}

#[derive(Debug)]
pub enum Position {
    Running,
    InCall(Call),
    Elsewhere,
}

pub struct SyscallFile(File);

impl SyscallFile {
    pub fn open(thread: i32) -> io::Result<SyscallFile> {
        File::open(format!("/proc/{thread}/task/{thread}/syscall")).map(SyscallFile)
    }

    pub fn position(&self) -> io::Result<Position> {
        let mut text = [0; 192];
        let length = self.0.read_at(&mut text, 0)?;
        if text.starts_with(b"running") {
            return Ok(Position::Running);
        }
        Ok(parse_call(&text[..length]).map_or(Position::Elsewhere, Position::InCall))
    }
}

fn parse_call(text: &[u8]) -> Option<Call> {
    let mut words = str::from_utf8(text).ok()?.split_ascii_whitespace();
    let mut call = Call { number: words.next()?.parse().ok()?, arguments: [0; 6] };
    for argument in &mut call.arguments {
        *argument = u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok()?;
    }
    Some(call)
}

/// Reads a path from the memory of a process. It reads page by page, because the page after the
/// end of the path may not be mapped.
pub fn read_path(address: u64, read: impl Fn(u64, &mut [u8]) -> Option<()>) -> Option<PathBuf> {
    let next_page = (address | (PAGE_SIZE - 1)).checked_add(1)?;
    let mut bytes = vec![0; usize::try_from(next_page - address).ok()?];
    read(address, &mut bytes)?;
    if !bytes.contains(&0) {
        let mut rest = vec![0; usize::try_from(PAGE_SIZE).ok()?];
        read(next_page, &mut rest)?;
        bytes.extend(rest);
    }
    Some(OsStr::from_bytes(bytes.split(|byte| *byte == 0).next()?).into())
}

/// The memory of a process. Whether read-only pages can be written depends on the kernel.
pub struct Memory(File);

impl Memory {
    pub fn open(process: i32) -> io::Result<Memory> {
        File::options().read(true).write(true).open(format!("/proc/{process}/mem")).map(Memory)
    }

    pub fn read(&self, address: u64, bytes: &mut [u8]) -> Option<()> {
        self.0.read_exact_at(bytes, address).ok()
    }

    pub fn write(&self, address: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, address)
    }

    pub fn words<const N: usize>(&self, address: u64) -> Option<[i64; N]> {
        let mut bytes = [[0; 8]; N];
        self.read(address, bytes.as_flattened_mut())?;
        Some(bytes.map(i64::from_ne_bytes))
    }

    /// Does nothing for a null pointer, or another that is invalid.
    pub fn set_words<const N: usize>(&self, address: u64, words: [i64; N]) {
        if address != 0 {
            let _ = self.write(address, words.map(i64::to_ne_bytes).as_flattened());
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Descriptor {
    pub process: i32,
    pub number: i32,
}

impl Descriptor {
    /// Returns what it refers to, such as `socket:[8712]`.
    pub fn target(self) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{}/fd/{}", self.process, self.number)).ok()
    }

    pub fn refers_to(self, target: &Path) -> bool {
        self.target().is_some_and(|found| found == target)
    }

    /// Finds the descriptors with some target, wherever `dup` or `fork` has put them.
    pub fn find(processes: &[i32], target: &Path) -> Vec<Descriptor> {
        let mut found = Vec::new();
        for &process in processes {
            let entries = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten();
            let numbers =
                entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
            found.extend(numbers.map(|number| Descriptor { process, number }));
        }
        found.retain(|descriptor| descriptor.refers_to(target));
        found
    }
}
