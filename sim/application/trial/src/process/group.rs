//! A running command with its descendants.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{PipeReader, Read as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ChildStdout, ExitStatus};
use std::sync::Mutex;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::libc::SIGXFSZ;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use seedlog_clock::{Child, Clock};
use seedlog_judge::trial::Resources;

use super::descendants::{self, Process, ProcessTag, Spawned};
use super::{Log, Workspace, lock};
use crate::secrets::Secrets;

/// How long to wait for killed processes to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the last lines of a command that has ended.
const LOG_TIMEOUT: Duration = Duration::from_millis(200);
/// The same for the application. The reader needs this long for a pipe full of short lines.
const FULL_LOG_TIMEOUT: Duration = Duration::from_secs(2);
/// How often to look for processes that were forked while their parents were being signaled.
const SIGNAL_ROUNDS: usize = 8;

/// The stdout of a command, which a thread reads.
struct Capture {
    /// Returns `None` if there are more than `limit` bytes.
    reader: JoinHandle<Option<Vec<u8>>>,
    limit: usize,
}

/// The busy time of a group, including that of threads that have exited since they were seen.
#[derive(Default)]
struct BusyTime {
    total: Duration,
    by_thread: BTreeMap<i32, Duration>,
}

/// A command with its descendants. Dropping it kills them.
pub struct Group<'a> {
    workspace: &'a Workspace,
    child: Child,
    /// Once the first process is reaped, its ID may belong to another process.
    is_reaped: bool,
    /// Without a mark, only the process group is known.
    tag: Option<ProcessTag>,
    pub log: Log,
    log_reader: JoinHandle<()>,
    capture: Option<Capture>,
    busy: Mutex<BusyTime>,
}

impl<'a> Group<'a> {
    pub(super) fn new(
        workspace: &'a Workspace,
        Spawned { child, tag }: Spawned,
        output: PipeReader,
        secrets: Secrets,
        clock: Clock,
    ) -> Group<'a> {
        if tag.is_none() {
            workspace.change_groups(|groups| groups.insert(child.id().cast_signed()));
        }
        let log = Log::new(clock);
        let log_reader = thread::spawn({
            let log = log.clone();
            move || log.read(output, &secrets)
        });
        let busy = Mutex::default();
        Group { workspace, child, is_reaped: false, tag, log, log_reader, capture: None, busy }
    }

    pub(super) fn take_stdout(&mut self) -> ChildStdout {
        self.child.take_stdout().expect("stdout is a pipe that has no reader yet")
    }

    /// Starts to read up to `limit` bytes of stdout for [`Group::output`].
    pub(super) fn capture(&mut self, limit: usize) {
        let mut stdout = self.take_stdout().take(u64::try_from(limit + 1).unwrap_or(u64::MAX));
        let reader = thread::spawn(move || {
            let mut bytes = Vec::new();
            let _ = stdout.read_to_end(&mut bytes);
            (bytes.len() <= limit).then_some(bytes)
        });
        self.capture = Some(Capture { reader, limit });
    }

    /// Returns the first process while it runs.
    pub(super) fn first_process(&self) -> Option<Process> {
        Process::read(self.id()).filter(|_| !self.is_reaped)
    }

    fn id(&self) -> Pid {
        Pid::from_raw(self.child.id().cast_signed())
    }

    pub(super) fn processes(&self) -> Vec<Process> {
        self.tag.map(|tag| self.workspace.tracker.processes(tag)).unwrap_or_default()
    }

    /// Sends a signal to all processes, once to each. Returns whether a live process got it.
    pub fn signal(&self, signal: Signal) -> bool {
        if self.tag.is_none() {
            return killpg(self.id(), signal).is_ok();
        }
        let is_group_signaled = !self.is_reaped
            && Process::read(self.id()).is_some()
            && killpg(self.id(), signal).is_ok();
        let mut signaled = BTreeSet::new();
        for _ in 0..SIGNAL_ROUNDS {
            let before = signaled.len();
            for process in self.processes() {
                let has_signal = signaled.contains(&process.id)
                    || (is_group_signaled && process.group == self.id());
                if !has_signal && kill(process.id, signal).is_ok() {
                    signaled.insert(process.id);
                }
            }
            // A process that handles the signal may start others to shut down.
            if signaled.len() == before || !matches!(signal, Signal::SIGKILL | Signal::SIGSTOP) {
                break;
            }
        }
        is_group_signaled || !signaled.is_empty()
    }

    /// Returns the status of the first process once it has exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten();
        self.is_reaped |= status.is_some();
        status
    }

    /// Returns whether the first process or any of its descendants still runs.
    pub fn has_processes(&self) -> bool {
        if self.tag.is_none() {
            return killpg(self.id(), None).is_ok();
        }
        // One search misses a process that forks and exits between the listing and the reading.
        !self.processes().is_empty() || !self.processes().is_empty()
    }

    /// Returns the total time that the threads have run or waited for a CPU. It never decreases.
    pub fn busy_time(&self) -> Option<Duration> {
        self.tag?;
        let mut by_thread = BTreeMap::new();
        for process in self.processes() {
            process.add_busy_times(&mut by_thread);
        }
        let mut busy = lock(&self.busy);
        for (thread, time) in &by_thread {
            let before = busy.by_thread.get(thread).copied().unwrap_or_default();
            busy.total += time.saturating_sub(before);
        }
        busy.by_thread = by_thread;
        Some(busy.total)
    }

    pub fn resources(&self) -> Resources {
        descendants::resources(&self.processes())
    }

    /// Returns the TCP ports on which it listens, unless it is isolated.
    pub fn listening_ports(&self) -> BTreeSet<u16> {
        descendants::listening_ports(&self.processes())
    }

    /// Returns the status of the first process once it has exited, and kills the others.
    pub fn finish(&mut self) -> Option<ExitStatus> {
        let status = self.status()?;
        self.signal(Signal::SIGKILL);
        wait_until(LOG_TIMEOUT, || self.log_reader.is_finished());
        Some(status)
    }

    /// Waits for the last lines of the log, if all processes have ended.
    pub fn await_log(&self) {
        if !self.log_reader.is_finished() && !self.has_processes() {
            wait_until(FULL_LOG_TIMEOUT, || self.log_reader.is_finished());
        }
    }

    /// Returns the status and the stdout of a script once it has ended. If it printed too much, the
    /// status is SIGXFSZ, stdout is empty, and the last line of the log names the limit.
    pub fn output(&mut self) -> Option<(ExitStatus, Vec<u8>)> {
        let status = self.finish()?;
        let Capture { reader, limit } = self.capture.take_if(|it| it.reader.is_finished())?;
        if let Ok(Some(stdout)) = reader.join() {
            return Some((status, stdout));
        }
        self.log.push(format!("the limit is {} MiB; print only the tokens", limit >> 20));
        Some((ExitStatus::from_raw(SIGXFSZ), Vec::new()))
    }
}

impl Drop for Group<'_> {
    fn drop(&mut self) {
        if !self.is_reaped {
            let _ = killpg(self.id(), Signal::SIGKILL);
        }
        self.signal(Signal::SIGKILL);
        let _ = self.child.kill().and_then(|()| self.child.wait());
        self.is_reaped = true;
        if self.tag.is_some() {
            // The next instance may need the ports and the file locks of this one.
            wait_until(EXIT_TIMEOUT, || !self.signal(Signal::SIGKILL) && !self.has_processes());
        }
        self.workspace.change_groups(|groups| groups.remove(&self.id().as_raw()));
    }
}

fn wait_until(timeout: Duration, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + timeout;
    while !is_done() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}
