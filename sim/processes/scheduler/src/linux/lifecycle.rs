//! Follows the starts and the ends of threads, processes and programs.
//!
//! A killed thread stops once more before it exits. The tracer releases one at a time, so files and
//! sockets close in the same order in every run.

use std::io;
use std::path::Path;
use std::rc::Rc;

use seedlog_ptrace::procfs::{self, Memory};
use seedlog_ptrace::sys::{Request, event_thread, is_stopped, kill, ptrace, signal_code, wait};
use seedlog_ptrace::vdso::auxiliary_value;

use super::arch::{PATCH, STUB_CALL, TRAP_FEATURE_QUERIES};
use super::clock;
use super::process::{Inherited, Process, Status, is_native};
use super::state::Tracer;
use super::sys::{self, from_int};
use super::thread::Thread;
use super::tracee::Tracee;
use crate::policy::{Class, Precision, Work};

const OPTIONS: i32 = libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACEEXIT
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;
/// The `si_code` of the stop before an exit.
const EXITING: i32 = libc::SIGTRAP | libc::PTRACE_EVENT_EXIT << 8;
/// The size of the random bytes that the kernel gives to a new program.
const AT_RANDOM_SIZE: usize = 16;
/// The position of a byte that is zero in every ELF header.
const ELF_PADDING: u64 = 15;

/// Waits until a thread has stopped. Another wait may have taken the status of that stop.
fn await_first_stop(id: i32) -> io::Result<()> {
    while !is_stopped(id) {
        match wait(id) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    // A later wait for any thread must not find it.
    sys::try_wait(id);
    Ok(())
}

/// Lets an exiting thread finish, and returns its status.
fn await_exit(id: i32) -> Option<i32> {
    loop {
        let _ = ptrace(Request::Continue, id, 0);
        match wait(id) {
            Ok(waited) if !libc::WIFSTOPPED(waited.status) => return Some(waited.status),
            Err(error) if error.kind() != io::ErrorKind::Interrupted => return None,
            Ok(_) | Err(_) => {}
        }
    }
}

impl Tracer {
    /// Traces the harness, which waits for `start`.
    pub fn attach(&mut self, start: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let id = self.harness;
        ptrace(Request::Seize, id, OPTIONS)?;
        start()?;
        await_first_stop(id)?;
        let inherited = Inherited { page: clock::own_page_address(), ..Inherited::default() };
        self.processes.insert(id, Process::new(id, inherited)?);
        self.add_thread(id, id, Class::Harness, 0)
    }

    fn add_thread(&mut self, id: i32, process: i32, class: Class, key: u64) -> io::Result<()> {
        let thread = Thread::new(Tracee::new(id)?, process, class, key, self.entropy_seed);
        self.threads.insert(id, thread);
        self.process_of(id).threads.push(id);
        self.policy.add(id, class, key);
        self.policy.wake(id);
        Ok(())
    }

    /// Adds the thread or the process that a thread has just created, and returns its ID.
    pub fn add_child(&mut self, parent: i32) -> io::Result<i32> {
        let child = event_thread(parent)?;
        await_first_stop(child)?;
        let Thread { process, class, .. } = *self.thread(parent);
        if Path::new(&format!("/proc/{process}/task/{child}")).exists() {
            let key = self.thread(parent).thread_keys.draw();
            return self.add_thread(child, process, class, key).map(|()| child);
        }
        let mut inherited = self.process_of(parent).inherited.clone();
        if process == self.harness {
            inherited.is_server = std::mem::take(&mut self.thread(parent).starts_server);
        } else if class != Class::Harness && procfs::namespaces_differ("net", parent, child) {
            self.note_unsupported(process, "network namespaces");
        }
        self.processes.insert(child, Process::new(child, inherited)?);
        let key = self.thread(parent).process_keys.draw();
        self.add_thread(child, child, class, key).map(|()| child)
    }

    /// The parent continues when the child runs a program or exits.
    pub fn handle_vfork(&mut self, parent: i32) -> io::Result<()> {
        let child = self.add_child(parent)?;
        self.process_of(child).vfork_parent = Some(parent);
        self.thread(parent).progress.is_suspended = true;
        self.policy.wait(parent, None, Precision::Exact);
        Ok(())
    }

    /// Handles `execve`, after which the calling thread is the only one, and has the process's ID.
    pub fn handle_exec(&mut self, caller: i32) -> io::Result<()> {
        let id = self.thread(caller).process;
        let key = self.thread(caller).process_keys.draw();
        let process = self.process_of(caller);
        let class = if process.inherited.is_server { Class::Server } else { Class::Application };
        process.inherited.handles_faults = false;
        process.memory = Rc::new(Memory::open(id)?);
        let vfork_parent = process.vfork_parent.take();
        for thread in process.threads.clone() {
            self.forget_thread(thread);
        }
        vfork_parent.into_iter().for_each(|parent| self.release(parent, None));
        self.delete_posix_timers(id);
        if !is_native(id) {
            self.note_unsupported(id, "32-bit system calls");
            self.kill_process(id);
            return Ok(());
        }
        self.add_thread(id, id, class, key)?;
        self.prepare_program(id, class)?;
        self.set_breakpoints(id)?;
        let program = procfs::program(id);
        self.log(id, format_args!("runs {program}"));
        self.policy.charge(id, Work::Start);
        Ok(())
    }

    /// Gives a new program its random bytes and its clock.
    fn prepare_program(&mut self, id: i32, class: Class) -> io::Result<()> {
        let memory = self.memory(id);
        let thread = self.thread(id);
        memory
            .write(auxiliary_value(id, libc::AT_RANDOM)?, &thread.entropy.bytes(AT_RANDOM_SIZE))?;
        let patch = PATCH.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let vdso = patch.locate(id)?;
        patch.apply(id, &vdso)?;
        // They read it very often, with SIGSEGV blocked, and only for statistics.
        let is_mysql = class == Class::Server
            && ["mysqld", "mariadbd"].contains(&procfs::program(id).as_str());
        let mode = if is_mysql { libc::PR_TSC_ENABLE } else { libc::PR_TSC_SIGSEGV };
        let mut has_set_mode = false;
        let empty_text = auxiliary_value(id, libc::AT_SYSINFO_EHDR)? + ELF_PADDING;
        let (page, shared) = thread.tracee.before_program(vdso.stub + STUB_CALL, |tracee| {
            has_set_mode =
                tracee.require(libc::SYS_prctl, &[libc::PR_SET_TSC, mode].map(from_int)).is_ok();
            if let Some((number, arguments)) = TRAP_FEATURE_QUERIES.filter(|_| !is_mysql) {
                _ = tracee.require(number, &arguments);
            }
            clock::map_page(id, tracee, empty_text)
        })?;
        // On x86-64, a new program keeps the mode of the old one.
        if !has_set_mode && cfg!(target_arch = "aarch64") {
            self.note_unsupported(id, "a seccomp filter that forbids prctl(PR_SET_TSC)");
        }
        let inherited = &mut self.process_of(id).inherited;
        inherited.page = page;
        inherited.shared_page = shared.map(Rc::new);
        vdso.set_data(id, page)
    }

    pub fn forget_thread(&mut self, id: i32) {
        self.unwatch(id);
        self.process_of(id).threads.retain(|other| *other != id);
        self.futex_waiters.retain(|waiter| waiter.thread != id);
        self.notifications.retain(|notification| notification.thread != id);
        self.blocked.remove(&id);
        self.spinning.remove(&id);
        self.retrying.remove(&id);
        self.policy.remove(id);
        self.threads.remove(&id);
    }

    /// Handles the end of the running thread, which may be that of its process.
    pub fn handle_exit(&mut self, id: i32, status: i32) {
        let thread = self.thread(id);
        let process = thread.process;
        let is_own_exit = libc::WIFSTOPPED(status) && thread.tracee.call().number == libc::SYS_exit;
        if !is_own_exit || self.process_of(id).threads.len() == 1 {
            self.reap_process(process);
            return self.reap_killed_processes();
        } else if id == process {
            // The kernel reports the exit of the first thread only after those of the others.
            let _ = ptrace(Request::Continue, id, 0);
            while Status::read(id).is_ok_and(|status| !status.field("State").starts_with('Z')) {
                sys::pause();
            }
            self.process_of(id).handle = None;
        } else {
            await_exit(id);
        }
        self.forget_thread(id);
        self.wake_changed_futexes(|waiter| waiter.process == process);
    }

    pub fn kill_process(&mut self, id: i32) {
        kill(id, libc::SIGKILL);
        self.reap_process(id);
    }

    /// Lets all threads of a process exit. Nothing else runs until it is gone.
    fn reap_process(&mut self, id: i32) {
        let Some(process) = self.processes.get(&id) else { return };
        let threads = process.threads.clone();
        if process.is_init {
            // Its exit waits for the other processes of its namespace.
            let others = self.processes.iter().filter(|(other, process)| {
                **other != id && process.is_nested && !procfs::namespaces_differ("pid", id, **other)
            });
            for other in Vec::from_iter(others.map(|(other, _)| *other).rev()) {
                self.kill_process(other);
            }
        }
        let parent = Status::read(id).ok().and_then(|status| status.field("PPid").parse().ok());
        for thread in threads.into_iter().rev() {
            self.forget_thread(thread);
            if thread != id {
                await_exit(thread);
            }
        }
        let status = await_exit(id);
        if id == self.harness {
            self.harness_status = Some(status.unwrap_or(libc::SIGKILL));
        }
        if let Some(parent) = self.processes.remove(&id).and_then(|process| process.vfork_parent) {
            self.release(parent, None);
        }
        self.delete_timers(id);
        self.signal_files.retain(|file| file.process != id);
        self.wake_changed_futexes(|_| true);
        parent.into_iter().for_each(|parent| self.notify_parent(parent));
    }

    fn notify_parent(&mut self, id: i32) {
        let Some(parent) = self.processes.get(&id) else { return };
        for thread in &parent.threads {
            if self.threads[thread].progress.awaits_child {
                self.policy.wake(*thread);
            }
        }
        if id != self.harness && !self.is_killed(id) {
            self.deliver_signals(id);
        }
    }

    fn is_killed(&self, process: i32) -> bool {
        let Some(thread) = self.processes[&process].threads.first() else { return true };
        match signal_code(*thread) {
            Ok(code) => code == EXITING,
            Err(_) => !self.blocked.contains(thread),
        }
    }

    /// Reaps the processes that have got SIGKILL.
    pub fn reap_killed_processes(&mut self) {
        while let Some(id) = self.processes.keys().copied().rfind(|id| self.is_killed(*id)) {
            self.kill_process(id);
        }
    }
}
