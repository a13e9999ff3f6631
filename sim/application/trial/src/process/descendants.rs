//! Finds the descendants of a command in `/proc`, and reads what they do.
//!
//! A process can leave its process group, lose its parent and clear its environment, but it keeps
//! its resource limits. Each command therefore gets a unique soft `RLIMIT_LOCKS` as its mark. Linux
//! has not enforced that limit since version 2.4.25, and shows it in `/proc/PID/limits`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::DirEntryExt as _;
use std::process::{Child, Command};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use seedlog::collections::CollectTree as _;
use seedlog_clock::FindSibling;
use seedlog_judge::trial::Resources;
use seedlog_stores::lock_spawning;

use super::lock;

/// The number of marks of one workspace. They differ in their last seven digits.
const MAX_TAGS: u64 = 10_000_000;
const MAX_SALT: u64 = 100_000;
/// The unit of the times in `/proc/PID/stat`.
const TICK_MILLIS: u64 = 10;
const TCP_LISTEN: &str = "0A";

/// Whether a command has started without a mark, as when the hard limit is too low.
static LACKS_MARKS: AtomicBool = AtomicBool::new(false);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessTag(u64);

impl ProcessTag {
    fn of(process: Pid) -> Option<ProcessTag> {
        ProcessTag::parse(&limits(process).ok()?)
    }

    fn parse(limits: &str) -> Option<ProcessTag> {
        let values = limits.lines().find_map(|line| line.strip_prefix("Max file locks"))?;
        values.split_whitespace().next()?.parse().ok().map(ProcessTag)
    }
}

pub struct Spawned {
    pub child: seedlog_clock::Child,
    /// `None` if the system does not support marks.
    pub tag: Option<ProcessTag>,
}

/// A process in `/proc`. The inode distinguishes processes that have had the same ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    id: Pid,
    inode: u64,
}

/// Marks the commands of a workspace, and finds their processes.
pub struct Tracker {
    salt: u64,
    started: AtomicU64,
    /// The marks of all processes at the last search, so that each is read only once.
    tags: Mutex<BTreeMap<Entry, Option<ProcessTag>>>,
}

impl Tracker {
    /// Creates a tracker. `salt` distinguishes it from others that have the same process ID.
    pub fn new(salt: u32) -> Tracker {
        static CREATED: AtomicU64 = AtomicU64::new(0);
        let salt = (u64::from(salt) + CREATED.fetch_add(1, Ordering::Relaxed)) % 99_991;
        Tracker { salt, started: AtomicU64::new(0), tags: Mutex::default() }
    }

    /// Returns the digits that all marks start with. A fork of this process has others.
    fn prefix(&self) -> u64 {
        own_prefix() * MAX_SALT + self.salt
    }

    /// Returns a basic regular expression that matches all marks of this tracker.
    pub fn pattern(&self) -> String {
        format!("{}[0-9]\\{{{}\\}} ", self.prefix(), MAX_TAGS.ilog10())
    }

    /// Starts a command with a new mark.
    pub fn spawn(
        &self,
        command: &mut Command,
        find_sibling: FindSibling<'_>,
    ) -> io::Result<Spawned> {
        let number = self.started.fetch_add(1, Ordering::Relaxed) % MAX_TAGS;
        let tag = ProcessTag(self.prefix() * MAX_TAGS + number);
        let _spawning = lock_spawning();
        let previous = replace_limit(tag.0);
        let is_marked = ProcessTag::of(Pid::this()) == Some(tag);
        LACKS_MARKS.fetch_or(!is_marked, Ordering::Relaxed);
        let child = seedlog_clock::Child::start(command, find_sibling);
        if let Some(previous) = previous {
            replace_limit(previous);
        }
        Ok(Spawned { child: child?, tag: is_marked.then_some(tag) })
    }

    /// Returns the live processes that have a mark.
    pub fn processes(&self, tag: ProcessTag) -> Vec<Process> {
        let mut known = lock(&self.tags);
        let mut tags = BTreeMap::new();
        let mut candidates = Vec::new();
        let this = Pid::this();
        for entry in entries("/proc") {
            let Some(id) = number_of(&entry).map(Pid::from_raw) else { continue };
            let entry = Entry { id, inode: entry.ino() };
            let found = if let Some(found) = known.get(&entry) {
                *found
            } else if let Ok(limits) = limits(id) {
                ProcessTag::parse(&limits)
            } else {
                // The error may be temporary, as when there are too many open files.
                continue;
            };
            tags.insert(entry, found);
            if found == Some(tag) && id != this {
                candidates.push(id);
            }
        }
        *known = tags;
        drop(known);
        // The processes may get a signal, so the remembered mark is not enough.
        candidates.retain(|id| ProcessTag::of(*id) == Some(tag));
        candidates.into_iter().filter_map(Process::read).collect()
    }
}

/// Starts a command that belongs to no group.
pub fn spawn_untagged(command: &mut Command) -> io::Result<Child> {
    let _spawning = lock_spawning();
    command.spawn()
}

/// Sets the soft limit of file locks, and returns its previous value.
#[cfg(all(target_os = "linux", target_pointer_width = "64"))]
fn replace_limit(limit: u64) -> Option<u64> {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};
    let (soft, hard) = getrlimit(Resource::RLIMIT_LOCKS).ok()?;
    setrlimit(Resource::RLIMIT_LOCKS, limit, hard).ok()?;
    Some(soft)
}

#[cfg(not(all(target_os = "linux", target_pointer_width = "64")))]
fn replace_limit(_: u64) -> Option<u64> {
    None
}

fn limits(process: Pid) -> io::Result<String> {
    fs::read_to_string(format!("/proc/{process}/limits"))
}

fn entries(directory: &str) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

fn number_of(entry: &DirEntry) -> Option<i32> {
    entry.file_name().to_str()?.parse().ok()
}

/// A process that has not exited.
pub struct Process {
    pub id: Pid,
    pub parent: Pid,
    pub group: Pid,
    cpu_time: Duration,
}

impl Process {
    /// Reads `/proc/PID/stat`. Returns `None` if the process has exited.
    pub fn read(id: Pid) -> Option<Process> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
        // proc(5) counts the fields from 1, and the first two end with the parenthesis.
        let field = |number: usize| fields.get(number - 3).copied();
        let state = field(3)?;
        let group = field(5)?;
        let threads = field(20)?;
        // The main thread is a zombie if it exits before the others.
        if matches!(state, "Z" | "X") && matches!(threads, "0" | "1") {
            return None;
        }
        let ticks = field(14)?.parse::<u64>().ok()? + field(15)?.parse::<u64>().ok()?;
        let cpu_time = Duration::from_millis(ticks * TICK_MILLIS);
        let parent = Pid::from_raw(field(4)?.parse().ok()?);
        Some(Process { id, parent, group: Pid::from_raw(group.parse().ok()?), cpu_time })
    }

    /// Adds the time that each thread has run or waited for a CPU. If the kernel does not record
    /// that, adds the CPU time of the process.
    pub fn add_busy_times(&self, by_thread: &mut BTreeMap<i32, Duration>) {
        let mut has_statistics = false;
        for thread in entries(&format!("/proc/{}/task", self.id)) {
            let text = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            let nanos: u64 = text.split(' ').take(2).filter_map(|it| it.parse::<u64>().ok()).sum();
            if nanos > 0
                && let Some(id) = number_of(&thread)
            {
                by_thread.insert(id, Duration::from_nanos(nanos));
                has_statistics = true;
            }
        }
        if !has_statistics {
            by_thread.insert(self.id.as_raw(), self.cpu_time);
        }
    }

    pub fn program(&self) -> Option<String> {
        let name = fs::read(format!("/proc/{}/comm", self.id)).ok()?;
        Some(String::from_utf8_lossy(&name).trim_end().escape_debug().to_string())
    }

    /// Returns whether it handles, blocks or ignores a signal.
    pub fn survives(&self, signal: Signal) -> bool {
        is_in_signal_sets(self.id, signal, &["SigCgt", "SigBlk", "SigIgn"])
    }

    fn descriptors(&self) -> impl Iterator<Item = DirEntry> + use<> {
        entries(&format!("/proc/{}/fd", self.id))
    }
}

/// Returns whether a signal is in one of the named sets of `/proc/PID/status`.
#[expect(clippy::as_conversions, reason = "nix has no other way to get the number of a signal")]
pub fn is_in_signal_sets(process: Pid, signal: Signal, names: &[&str]) -> bool {
    let bit = 1 << (signal as i32 - 1);
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let fields = status.lines().filter_map(|line| line.split_once(':'));
    let mut sets = fields.filter(|(name, _)| names.contains(name));
    sets.any(|(_, set)| u128::from_str_radix(set.trim(), 16).is_ok_and(|mask| mask & bit != 0))
}

/// Returns the digits that the marks of all trackers of this process start with.
fn own_prefix() -> u64 {
    1_000_000 + u64::from(std::process::id())
}

/// Returns whether a process may belong to a command that this one has started.
pub fn may_be_command(id: u32) -> bool {
    let process = Pid::from_raw(id.cast_signed());
    // The call then fails by itself, or reaches a process that is already exiting.
    let Some(limits) = limits(process).ok().filter(|text| !text.is_empty()) else { return true };
    let is_own = |tag: ProcessTag| tag.0 / MAX_TAGS / MAX_SALT == own_prefix();
    process != Pid::this()
        && (ProcessTag::parse(&limits).is_some_and(is_own) || LACKS_MARKS.load(Ordering::Relaxed))
}

fn socket_inodes(processes: &[Process]) -> BTreeSet<String> {
    let inodes = processes.iter().flat_map(Process::descriptors).filter_map(|descriptor| {
        let target = fs::read_link(descriptor.path()).ok()?;
        Some(target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())
    });
    inodes.collect_tree()
}

pub fn resources(processes: &[Process]) -> Resources {
    let threads = processes.iter().flat_map(|it| entries(&format!("/proc/{}/task", it.id))).count();
    let descriptors = processes.iter().flat_map(Process::descriptors).count();
    let connections = socket_inodes(processes).len();
    Resources { threads, connections, files: descriptors.saturating_sub(connections) }
}

pub fn listening_ports(processes: &[Process]) -> BTreeSet<u16> {
    let inodes = socket_inodes(processes);
    let mut ports = BTreeSet::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let Ok(file) = fs::File::open(table) else { continue };
        // The kernel takes long to list all connections. It lists only as much as is read, and the
        // listening sockets first.
        for line in BufReader::with_capacity(128, file).lines().map_while(Result::ok).skip(1) {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [_, local, _, TCP_LISTEN, _, _, _, _, _, inode, ..] = fields[..] else { break };
            let port = local.split_once(':').filter(|_| inodes.contains(inode));
            ports.extend(port.and_then(|(_, port)| u16::from_str_radix(port, 16).ok()));
        }
    }
    ports
}
