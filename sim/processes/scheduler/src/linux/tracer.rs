//! The main loop, which runs one thread at a time.

use std::fmt::Arguments;
use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use seedlog_ptrace::procfs;
use seedlog_ptrace::sys::{Request, event_thread, ptrace, signal_code};

use super::arch::{BLOCKED_COUNTER, Registers};
use super::calls::{LISTENER_MARK, Outcome, may_need_listener, work_of};
use super::state::Tracer;
use super::thread::Progress;
use super::tracee::Place;
use super::watchdog::{self, Stop};
use super::{clock, sys};
use crate::Error;
use crate::policy::{Class, START, STEP, Work};

const FAULT_SIGNALS: [i32; 5] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    Continues,
    Ends,
}

impl Turn {
    const fn ends_if(condition: bool) -> Turn {
        if condition { Turn::Ends } else { Turn::Continues }
    }
}

impl Tracer {
    /// Runs until the harness has exited, and kills all other processes.
    pub fn run(mut self) -> Result<(), Error> {
        let _alarm = watchdog::start()?;
        let result = self.run_harness();
        while let Some(process) = self.processes.keys().next_back().copied() {
            self.kill_process(process);
        }
        let status = result?;
        if status.success() { Ok(()) } else { Err(Error::Ended(status.to_string())) }
    }

    fn run_harness(&mut self) -> Result<ExitStatus, Error> {
        loop {
            if let Some(status) = self.harness_status {
                return Ok(ExitStatus::from_raw(status));
            }
            self.wake_ready_threads();
            match self.policy.choose() {
                Some(timer @ ..0) => self.expire_timer(timer),
                Some(thread) => self.run_turn(thread)?,
                None => self.pass_time()?,
            }
        }
    }

    /// Gives a thread's process the current time.
    pub fn write_clock(&mut self, id: i32) {
        let thread = &self.threads[&id];
        let process = &self.processes[&thread.process];
        let page = process.inherited.page;
        let now = self.now();
        if thread.class != Class::Harness {
            return self.readings.begin_turn(now, process);
        }
        let has_outside_server = !self.usage.outside_servers.is_empty();
        let has_unsupported_use = self.usage.unsupported.is_some();
        let words = [
            now,
            0,
            self.wall_time(),
            0,
            i64::MAX,
            self.skipped,
            has_outside_server.into(),
            has_unsupported_use.into(),
        ];
        let process = self.process_of(id);
        if std::mem::replace(&mut process.clock_words, words) != words {
            process.memory.set_words(page, words);
        }
    }

    fn run_turn(&mut self, id: i32) -> io::Result<()> {
        let process = self.thread(id).process;
        if id == self.harness {
            self.driver_ran_at = self.now();
        }
        self.spinning.remove(&id);
        let was_retrying = self.retrying.remove(&id);
        self.check_watches(id);
        self.unwatch(id);
        self.write_clock(id);
        let result = self.run_calls(id);
        if process != self.harness
            && let Some(process) = self.processes.get(&process)
        {
            self.readings.end_turn(process);
        }
        let has_only_retried = was_retrying && self.retrying.contains(&id);
        if process != self.harness && !has_only_retried {
            self.wake_retrying_threads(id);
        }
        if result.is_err() {
            // Any request fails for a process that was killed from outside.
            self.reap_killed_processes();
        }
        if self.processes.contains_key(&process) { result } else { Ok(()) }
    }

    /// Notes whether the wait of a thread is over, so that its descriptors need no new copies. That
    /// is certain only if no other thread of its process has run, and may have closed them.
    fn check_watches(&mut self, id: i32) {
        let is_undisturbed = std::mem::replace(&mut self.process_of(id).last_thread, id) == id;
        let thread = self.thread(id);
        let mut interests =
            Vec::from_iter(thread.watches.iter().map(|it| sys::interest(&it.file, it.events)));
        thread.progress.is_ready = is_undisturbed
            && !interests.is_empty()
            && !thread.progress.has_watched_in_vain
            && sys::poll(&mut interests, 0);
    }

    fn run_calls(&mut self, id: i32) -> io::Result<()> {
        while self.settle_call(id)? == Turn::Continues && self.resume(id)? == Turn::Continues {}
        Ok(())
    }

    /// Writes a line about a thread of a command to the debug log.
    pub fn log(&mut self, id: i32, text: Arguments<'_>) {
        if let Some(log) = &mut self.log
            && let Some(thread) = self.threads.get(&id).filter(|it| it.class != Class::Harness)
        {
            let steps = (self.policy.now() - START) / STEP;
            let name = thread.key >> 40;
            let _ = writeln!(log, "{}.{} ms thread {name:06x} {text}", steps / 10, steps % 10);
        }
    }

    /// Handles the call at which a thread has stopped, if there is one.
    fn settle_call(&mut self, id: i32) -> io::Result<Turn> {
        let tracee = &self.thread(id).tracee;
        if tracee.place == Place::Code {
            return Ok(Turn::Continues);
        }
        let call = tracee.call();
        let outcome = self.handle_call(id, call)?;
        self.log(id, format_args!("call {}: {outcome:?}", call.number));
        match outcome {
            Outcome::Run => self.thread(id).tracee.allow()?,
            Outcome::Return(result) => self.thread(id).tracee.finish(result)?,
            Outcome::Wait => return Ok(Turn::Ends),
        }
        Ok(Turn::Continues)
    }

    /// Runs a thread until its next system call.
    fn resume(&mut self, id: i32) -> io::Result<Turn> {
        let mut signal = 0;
        loop {
            let status = match self.thread(id).pending_status.take() {
                Some(status) => status,
                None => {
                    ptrace(Request::Continue, id, signal)?;
                    match self.await_stop(id)? {
                        Stop::Status(status) => status,
                        Stop::Postponed => return Ok(Turn::Ends),
                    }
                }
            };
            self.follow_skip();
            signal = 0;
            match status >> 16 {
                event if !libc::WIFSTOPPED(status) || event == libc::PTRACE_EVENT_EXIT => {
                    self.handle_exit(id, status);
                    return Ok(Turn::Ends);
                }
                libc::PTRACE_EVENT_SECCOMP => return self.enter_call(id),
                libc::PTRACE_EVENT_EXEC => return self.handle_exec(id).map(|()| Turn::Ends),
                libc::PTRACE_EVENT_VFORK => return self.handle_vfork(id).map(|()| Turn::Ends),
                libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => drop(self.add_child(id)?),
                0 if libc::WSTOPSIG(status) == libc::SIGSEGV && self.emulate_counter(id)? => {
                    return Ok(Turn::ends_if(self.policy.charge(id, Work::Call)));
                }
                0 if libc::WSTOPSIG(status) == libc::SIGSEGV && self.emulate_query(id)? => {}
                0 if libc::WSTOPSIG(status) == libc::SIGTRAP && self.pass_breakpoint(id)? => {}
                0 => {
                    signal = libc::WSTOPSIG(status);
                    self.log(id, format_args!("signal {signal}"));
                    if self.is_fatal_fault_of_init(id, signal)? {
                        let process = self.thread(id).process;
                        self.kill_process(process);
                        return Ok(Turn::Ends);
                    }
                }
                _ => {}
            }
        }
    }

    fn enter_call(&mut self, id: i32) -> io::Result<Turn> {
        let has_listener = self.process_of(id).inherited.listener.is_some();
        let thread = self.thread(id);
        thread.tracee.enter()?;
        let number = thread.tracee.call().number;
        let needs_listener =
            has_listener && may_need_listener(number) && event_thread(id)? == LISTENER_MARK;
        thread.progress = Progress { needs_listener, ..Progress::default() };
        Ok(Turn::ends_if(self.policy.charge(id, work_of(number))))
    }

    /// Executes the instruction at which a thread has faulted, if it reads the counter.
    fn emulate_counter(&mut self, id: i32) -> io::Result<bool> {
        let process = self.process_of(id);
        let now = clock::read(libc::CLOCK_MONOTONIC, &process.memory, process.inherited.page);
        let registers = Registers::read(id)?.after_counter(&process.memory, now);
        self.finish_instruction(id, registers)
    }

    /// Does the same if it asks for the features of the processor. That takes no simulated time,
    /// because not every processor lets it fault.
    fn emulate_query(&mut self, id: i32) -> io::Result<bool> {
        let registers = Registers::read(id)?.after_feature_query(&self.process_of(id).memory);
        self.finish_instruction(id, registers)
    }

    fn finish_instruction(&mut self, id: i32, registers: Option<Registers>) -> io::Result<bool> {
        let Some(registers) = registers else { return Ok(false) };
        // The kernel removes the handler of a signal that a fault raises while it is blocked.
        if self.process_of(id).inherited.handles_faults && !procfs::handles(id, libc::SIGSEGV)? {
            self.note_unsupported(id, BLOCKED_COUNTER);
        }
        registers.write(id).map(|()| true)
    }

    /// The kernel lets a traced PID 1 survive a fault, which it would then repeat forever.
    fn is_fatal_fault_of_init(&mut self, id: i32, signal: i32) -> io::Result<bool> {
        Ok(self.process_of(id).is_init
            && FAULT_SIGNALS.contains(&signal)
            && !procfs::handles(id, signal)?
            && signal_code(id)? > 0)
    }
}
