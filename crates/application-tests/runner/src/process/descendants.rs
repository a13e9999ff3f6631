//! Finds the descendants of a command in `/proc`, and reads what they do.
//!
//! A process can leave its process group, lose its parent and clear its environment, but it keeps
//! its resource limits. Each command therefore gets a unique soft `RLIMIT_LOCKS` as its mark. Linux
//! has not enforced that limit since version 2.4.25, and shows it in `/proc/PID/limits`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry};
use std::io::{self, BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::{Pid, User};
use seedlog::collections::CollectTree as _;
use seedlog_clock::{Clock, FindSibling, Observer};
use seedlog_isolation::parse_proc_address;
use seedlog_stores::lock_spawning;

use super::lock;
use super::parent::{self, Query};

/// The number of marks of one workspace. They differ in their last seven digits.
const MAX_TAGS: u64 = 10_000_000;
const MAX_SALT: u64 = 100_000;
/// The unit of the times in `/proc/PID/stat`.
const TICK_MILLIS: u64 = 10;
const TCP_ESTABLISHED: &str = "01";
const TCP_SYN_SENT: &str = "02";
const TCP_LISTEN: &str = "0A";
/// The flags of a listening socket in `/proc/net/unix`.
const UNIX_LISTEN: &str = "00010000";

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
        clock: &Clock,
        observer: Option<Arc<dyn Observer>>,
        find_sibling: FindSibling<'_>,
    ) -> io::Result<Spawned> {
        let number = self.started.fetch_add(1, Ordering::Relaxed) % MAX_TAGS;
        let tag = ProcessTag(self.prefix() * MAX_TAGS + number);
        let _spawning = lock_spawning();
        let previous = replace_limit(tag.0);
        let is_marked = ProcessTag::of(Pid::this()) == Some(tag);
        let child = clock.spawn_sibling(command, observer, find_sibling);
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

/// Returns the distinct remote addresses of the outgoing TCP connections.
pub fn peers(processes: &[Process]) -> Vec<SocketAddr> {
    let sockets = sockets(processes, &[TCP_ESTABLISHED, TCP_SYN_SENT]);
    let listening = listening_ports(processes);
    let outgoing = sockets.iter().filter(|it| !listening.contains(&it.local.port()));
    outgoing.map(|it| it.remote).collect_tree::<BTreeSet<_>>().into_iter().collect()
}

pub fn listening_ports(processes: &[Process]) -> BTreeSet<u16> {
    sockets(processes, &[TCP_LISTEN]).iter().map(|socket| socket.local.port()).collect_tree()
}

/// Returns the digits that the marks of all trackers of this process start with.
fn own_prefix() -> u64 {
    1_000_000 + u64::from(std::process::id())
}

/// The process that listens on a socket of this machine.
#[derive(PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, serde::Serialize)]
pub enum Listener {
    /// This process, or one of its commands.
    Own,
    /// For a process of another user, `program` is the name of that user, such as `postgres`.
    Other { program: String },
}

impl Listener {
    /// Finds the process that has a socket, among those that this user may examine.
    fn of(inode: u32) -> Option<Listener> {
        let others = entries("/proc").filter_map(|entry| number_of(&entry).map(Pid::from_raw));
        let mut ids = [Pid::this()].into_iter().chain(others);
        let owner = ids.find(|id| socket_inodes(Process::read(*id).as_slice()).contains(&inode))?;
        let is_command =
            ProcessTag::of(owner).is_some_and(|tag| tag.0 / MAX_TAGS / MAX_SALT == own_prefix());
        if owner == Pid::this() || is_command {
            return Some(Listener::Own);
        }
        Some(Listener::Other { program: Process::read(owner)?.program()? })
    }

    fn of_user(id: u32) -> Listener {
        let user = User::from_uid(id.into()).ok().flatten();
        Listener::Other { program: user.map(|user| user.name).unwrap_or_default() }
    }
}

pub fn tcp_listener(port: u16) -> Option<Listener> {
    if let Some(listener) = parent::ask(&Query::TcpListener(port)) {
        return listener;
    }
    let find = || all_sockets(&[TCP_LISTEN]).into_iter().find(|socket| socket.local.port() == port);
    let Socket { inode, user, .. } = find()?;
    // A socket also has no process if it was closed during the search.
    Listener::of(inode).or_else(|| (find()?.inode == inode).then(|| Listener::of_user(user)))
}

/// A relative path may stand for several sockets. It is the test's own only if all of them are.
pub fn unix_listener(path: &Path) -> Option<Listener> {
    if let Some(listener) = parent::ask(&Query::UnixListener(path.into())) {
        return listener;
    }
    let may_be_same = |bound: &Path| {
        if path.is_relative() || bound.is_relative() {
            return path.file_name() == bound.file_name();
        }
        path.canonicalize().is_ok_and(|path| bound.canonicalize().is_ok_and(|bound| bound == path))
    };
    let table = fs::read("/proc/net/unix").ok()?;
    let table = String::from_utf8_lossy(&table);
    let inodes = table.lines().filter_map(|line| {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, _, _, UNIX_LISTEN, _, _, inode, ref bound @ ..] = fields[..] else { return None };
        inode.parse().ok().filter(|_| may_be_same(Path::new(&bound.join(" "))))
    });
    let of_owner = || Listener::of_user(path.metadata().map_or(0, |file| file.uid()));
    inodes.map(|inode| Listener::of(inode).unwrap_or_else(of_owner)).max()
}

struct Socket {
    inode: u32,
    user: u32,
    local: SocketAddr,
    remote: SocketAddr,
}

pub fn socket_inodes(processes: &[Process]) -> BTreeSet<u32> {
    let inodes = processes.iter().flat_map(Process::descriptors).filter_map(|descriptor| {
        let target = fs::read_link(descriptor.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    });
    inodes.collect_tree()
}

/// Returns the TCP sockets that are in some states.
fn sockets(processes: &[Process], states: &[&str]) -> Vec<Socket> {
    let inodes = socket_inodes(processes);
    if inodes.is_empty() {
        return Vec::new();
    }
    let mut sockets = all_sockets(states);
    sockets.retain(|socket| inodes.contains(&socket.inode));
    sockets
}

fn all_sockets(states: &[&str]) -> Vec<Socket> {
    let mut sockets = Vec::new();
    for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let Ok(file) = fs::File::open(table) else { continue };
        // The kernel takes long to list all connections. It lists only as much as is read, and the
        // listening sockets first.
        for line in BufReader::with_capacity(128, file).lines().map_while(Result::ok).skip(1) {
            let fields: Vec<&str> = line.split_whitespace().collect();
            if states == [TCP_LISTEN] && fields.get(3) != Some(&TCP_LISTEN) {
                break;
            } else if let [_, local, remote, state, _, _, _, user, _, inode, ..] = fields[..]
                && let Ok(inode) = inode.parse()
                && let Ok(user) = user.parse()
                && states.contains(&state)
                && let Some(local) = parse_proc_address(local)
                && let Some(remote) = parse_proc_address(remote)
            {
                sockets.push(Socket { inode, user, local, remote });
            }
        }
    }
    sockets
}

/// Returns the distinct regular files that are open for writing.
pub fn written_files(processes: &[Process]) -> Vec<PathBuf> {
    let mut files = BTreeSet::new();
    for descriptor in processes.iter().flat_map(Process::descriptors) {
        // The permissions of the link are the access mode of the descriptor.
        let is_written = descriptor.metadata().is_ok_and(|it| it.permissions().mode() & 0o200 != 0);
        let Ok(file) = fs::read_link(descriptor.path()) else { continue };

        if is_written && !is_internal_file(&file) && file.is_absolute() && file.is_file() {
            files.insert(file);
        }
    }
    files.into_iter().collect()
}

/// Returns whether a file belongs to the system or to a runtime. Every JVM writes its counters to a
/// file of its own, every `npm start` writes a log, and Python caches its bytecode.
pub fn is_internal_file(file: &Path) -> bool {
    let text = file.to_string_lossy();
    let is_virtual = ["/proc", "/sys", "/dev"].iter().any(|root| file.starts_with(root));
    (is_virtual && !file.starts_with("/dev/shm"))
        || ["/.npm/_logs/", "/hsperfdata_", "/__pycache__/"].iter().any(|part| text.contains(part))
}
