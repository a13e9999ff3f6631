//! The threads and the processes of a clock, and their deadlines.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitStatus;
use std::sync::{Arc, OnceLock};

use super::arch::{self, Cpu, Registers};
use super::call::Call;
use super::files::FileTimes;
use super::filter::NAMESPACES;
use super::procfs::{self, Activity, Memory, Position, StatFile, SyscallFile};
use super::servers::Servers;
use super::sockets::Sockets;
use super::sys::{self, Alarm, Request};
use super::time::{self, Format, MICROSECOND, MILLISECOND, NEVER, Nanos, Setting};
use super::timerfd::Timerfds;
use super::timers::Timers;
use super::vdso::{self, Patched};
use super::wait::Wait;
use crate::{Observer, Unsupported};

/// The tracer misses a signal that comes just before it waits, so its alarm repeats.
const ALARM_INTERVAL: Nanos = MILLISECOND;
/// The limits of the time until a thread is examined again that was running at its deadline.
const MIN_RECHECK: Nanos = 100 * MICROSECOND;
const MAX_RECHECK: Nanos = 20 * MILLISECOND;
/// The time in which the kernel wakes the reader of an expired timerfd.
const TIMERFD_LATENCY: Nanos = 200 * MICROSECOND;
pub const INACCESSIBLE: &str = "a process that cannot be inspected (32-bit or not dumpable)";

pub struct Process {
    pub memory: Memory,
    pub vdso: Patched,
    pub timers: Timers,
    /// Whether it has set a handler for SIGSEGV.
    pub handles_faults: bool,
    /// The signal in place of which the tracer has killed it.
    pub fatal_signal: Option<i32>,
    /// Whether its reads of the counter are emulated. A process inherits this from its parent.
    pub traps_counter: bool,
}

/// How far a thread is with a call that the tracer has put before its own.
pub enum Insertion {
    Running(Box<Registers>),
    Done { original: Call, result: i64 },
}

pub struct Thread {
    pub process: i32,
    pub is_server: bool,
    pub stat: StatFile,
    pub syscall: SyscallFile,
    pub wait: Option<Wait>,
    /// When the tracer has to end the wait, unless the kernel does so on time.
    pub check_at: Option<Nanos>,
    /// A wait whose call starts again, and must keep its deadline.
    pub restarted: Option<Wait>,
    pub is_interrupted: bool,
    /// Whether a signal such as SIGSTOP has stopped it.
    pub is_paused: bool,
    pub insertion: Option<Insertion>,
    /// Whether the tracer has attached to it, and has not seen it stop yet.
    pub is_new_command: bool,
    pub cpu: Cpu,
}

impl Thread {
    /// Returns when a skip has to end its wait, given the next wake-up of the servers.
    pub fn deadline(&self, wake_up: Nanos) -> Option<Nanos> {
        let deadline = self.wait?.deadline;
        Some(if self.is_server { deadline.max(wake_up) } else { deadline })
    }

    /// Forgets the wait if it has ended. Returns whether the thread is blocked in it.
    pub fn confirm_wait(&mut self, id: i32) -> io::Result<bool> {
        let Some(wait) = self.wait.take() else { return Ok(false) };
        let is_blocked = match self.syscall.position()? {
            Position::Running => false,
            Position::Elsewhere
                if arch::HIDES_CALL_IN_STOP && self.stat.activity() != Activity::Asleep =>
            {
                false
            }
            Position::InCall(call)
                if call.continues(&wait.call)
                    && (wait.sleeps.is_none() || wait.sleeps == procfs::sleeps(id)) =>
            {
                true
            }
            Position::InCall(_) | Position::Elsewhere => return Ok(false),
        };
        self.wait = Some(wait);
        Ok(is_blocked)
    }
}

#[derive(Default)]
pub struct State {
    /// The time that was skipped.
    pub offset: Nanos,
    pub threads: BTreeMap<i32, Thread>,
    pub processes: BTreeMap<i32, Process>,
    /// The tracked threads of this process, including the tracer.
    pub tracked: BTreeMap<i32, StatFile>,
    pub statuses: BTreeMap<i32, Arc<OnceLock<ExitStatus>>>,
    pub files: FileTimes,
    pub timerfds: Timerfds,
    pub servers: Servers,
    pub sockets: Sockets,
    /// A process inherits the observer of its parent.
    pub observers: BTreeMap<i32, Arc<dyn Observer>>,
    pub keeps_real_time: bool,
    pub unsupported: Option<Unsupported>,
    /// The thread that was last found busy.
    pub last_busy: i32,
    pub busy_until: Nanos,
    pub alarm: Option<Alarm>,
    alarm_at: Nanos,
}

impl State {
    pub fn now(&self) -> Nanos {
        time::read(libc::CLOCK_MONOTONIC) + self.offset
    }

    /// Records a use of time that is not simulated, unless the thread has just been killed.
    pub fn reject(&mut self, thread: i32, feature: &'static str) {
        if self.unsupported.is_none() && !procfs::is_exiting(thread) {
            let process = self.threads.get(&thread).map_or(thread, |thread| thread.process);
            self.unsupported = Some(Unsupported { program: procfs::program(process), feature });
        }
    }

    /// Adds a thread and its process unless they are known. The thread must not have run yet.
    pub fn add_thread(&mut self, id: i32) -> io::Result<()> {
        if self.threads.contains_key(&id) {
            return Ok(());
        }
        let process = procfs::field(&format!("/proc/{id}/status"), "Tgid")?;
        let thread = Thread {
            process,
            is_server: self.servers.processes.contains(&process),
            stat: StatFile::open(id)?,
            syscall: SyscallFile::open(id)?,
            wait: None,
            check_at: None,
            restarted: None,
            is_interrupted: false,
            is_paused: false,
            insertion: None,
            is_new_command: false,
            cpu: Cpu::default(),
        };
        if process == id {
            let memory = Memory::open(id)?;
            let vdso = vdso::locate(id)?;
            if !self.keeps_real_time {
                vdso::apply(&vdso, &memory)?;
                memory.write(vdso.data, &self.offset.to_ne_bytes())?;
            }
            let parent = procfs::field(&format!("/proc/{id}/status"), "PPid")?;
            if let Some(observer) = self.observers.get(&parent).cloned() {
                self.observers.insert(id, observer);
            }
            let handles_faults = procfs::handles(id, libc::SIGSEGV)?;
            let timers = Timers::default();
            let traps_counter = !self.keeps_real_time
                && !thread.is_server
                && self.processes.get(&parent).is_none_or(|parent| parent.traps_counter);
            let new =
                Process { memory, vdso, timers, handles_faults, fatal_signal: None, traps_counter };
            self.processes.insert(id, new);
            if self.processes.contains_key(&parent) {
                self.compare_namespaces(id, parent);
            }
        }
        self.threads.insert(id, thread);
        Ok(())
    }

    /// Rejects a thread with other clocks or another network than an older one. This covers the
    /// flags of `clone3`, which a filter cannot read.
    pub fn compare_namespaces(&mut self, id: i32, older: i32) {
        if ["time", "net"].iter().any(|kind| procfs::namespaces_differ(kind, id, older)) {
            self.reject(id, NAMESPACES);
        }
    }

    pub fn timer_deadline(&self) -> Option<Nanos> {
        self.processes.values().filter_map(|process| process.timers.deadline()).min()
    }

    /// Makes sure that the tracer wakes up by some time.
    pub fn wake_by(&mut self, time: Nanos) {
        if time < self.alarm_at {
            self.set_alarm(time);
        }
    }

    fn set_alarm(&mut self, time: Nanos) {
        self.alarm_at = time;
        let setting = Setting { value: (time - self.offset).max(1), interval: ALARM_INTERVAL };
        if let Some(alarm) = &self.alarm {
            alarm.set(setting.encode(Format::Timespec));
        }
    }

    fn next_check(&self) -> Nanos {
        let checks = self.threads.values().filter_map(|thread| thread.check_at);
        checks.chain(self.timer_deadline()).min().unwrap_or(NEVER)
    }

    pub fn skip(&mut self, skipped: Nanos) {
        self.offset += skipped;
        for process in self.processes.values() {
            process.memory.set_words(process.vdso.data, [self.offset]);
        }
        self.files.add_skip(self.offset);
        if self.timerfds.skip(skipped) {
            self.busy_until = self.now() + TIMERFD_LATENCY;
        }
        let wake_up = self.servers.next_wake_up();
        for thread in self.threads.values_mut() {
            thread.check_at = thread.deadline(wake_up);
        }
        // An alarm at zero is a request to the tracer that it has not seen yet.
        if self.alarm_at > 0 {
            self.set_alarm(self.next_check());
        }
    }

    /// Interrupts the waits that are due, and sends the signals of timers. Only the tracer can.
    pub fn expire(&mut self) {
        let now = self.now();
        if now < self.alarm_at {
            return;
        }
        for (id, process) in &mut self.processes {
            process.timers.expire(*id, now);
        }
        let mut inaccessible = Vec::new();
        for (id, thread) in &mut self.threads {
            if thread.check_at.take_if(|at| *at <= now).is_none() || thread.is_paused {
                continue;
            }
            // Another call must not be interrupted: a write would return a part of its length.
            match thread.confirm_wait(*id) {
                Ok(true) if thread.stat.activity() == Activity::Asleep => {
                    thread.is_interrupted = sys::ptrace(Request::Interrupt, *id, 0).is_ok()
                }
                Ok(_) => {
                    let late = thread.wait.map(|wait| now - wait.deadline);
                    thread.check_at = late.map(|late| now + late.clamp(MIN_RECHECK, MAX_RECHECK));
                }
                Err(_) => inaccessible.push(*id),
            }
        }
        inaccessible.into_iter().for_each(|thread| self.reject(thread, INACCESSIBLE));
        self.set_alarm(self.next_check());
    }
}
