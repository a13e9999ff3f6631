//! Handles each kind of stop of a traced thread.

use std::io;
use std::mem::take;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Arc;

use super::arch::{self, Access as _, Registers, Stop, Stopped, Tracker as _};
use super::call::{Call, Treatment, failure, is_interruption};
use super::filter::{Kind, kind_of};
use super::sockets::SocketCall;
use super::state::{INACCESSIBLE, Insertion, Process, State};
use super::sys::{self, Request, Waited};
use super::wait::Wait;
use super::{procfs, read, writes};

/// The signal of a stop at the end of a system call.
const SYSCALL_STOP: i32 = libc::SIGTRAP | 0x80;
const UNTRAPPED_COUNTER: &str = "a seccomp filter that forbids prctl(PR_SET_TSC)";
const FAULT_SIGNALS: [i32; 5] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGILL, libc::SIGFPE, libc::SIGTRAP];

/// How a stopped thread goes on.
struct Resume {
    request: Request,
    signal: i32,
}

const CONTINUE: Resume = Resume { request: Request::Continue, signal: 0 };
const CONTINUE_TO_EXIT: Resume = Resume { request: Request::ContinueToExit, signal: 0 };

/// The kernel lets a traced PID 1 survive a fault, which it would then repeat forever. The same
/// signal from a process has no positive code, and PID 1 ignores it.
fn is_fatal_fault_of_init(thread: i32, signal: i32) -> io::Result<bool> {
    Ok(FAULT_SIGNALS.contains(&signal)
        && procfs::is_init(thread)
        && !procfs::handles(thread, signal)?
        && sys::signal_code(thread)? > 0)
}

impl State {
    pub fn handle(&mut self, Waited { thread: id, status }: Waited) {
        if !libc::WIFSTOPPED(status) {
            self.threads.remove(&id);
            let fatal_signal = self.processes.remove(&id).and_then(|process| process.fatal_signal);
            self.servers.processes.remove(&id);
            self.observers.remove(&id);
            if let Some(slot) = self.statuses.remove(&id) {
                let _ = slot.set(ExitStatus::from_raw(fatal_signal.unwrap_or(status)));
            }
            return;
        }
        let event = status >> 16;
        let signal = libc::WSTOPSIG(status);
        let resume = self.handle_stop(id, event, signal).unwrap_or_else(|_| {
            // SIGKILL ends a stop at any moment.
            if sys::is_stopped(id) {
                self.reject(id, INACCESSIBLE);
            }
            if event == 0 && signal != SYSCALL_STOP {
                Resume { signal, ..CONTINUE }
            } else {
                CONTINUE
            }
        });
        let _ = sys::ptrace(resume.request, id, resume.signal);
    }

    fn handle_stop(&mut self, id: i32, event: i32, signal: i32) -> io::Result<Resume> {
        if event == libc::PTRACE_EVENT_EXEC {
            return self.replace_program(id).map(|()| CONTINUE);
        }
        self.add_thread(id)?;
        if self.threads.get_mut(&id).is_some_and(|thread| take(&mut thread.is_new_command)) {
            self.trap_counter(id)?;
        }
        match event {
            libc::PTRACE_EVENT_SECCOMP => {
                let registers = self.registers(id, Stop::Entry)?;
                return self.enter_call(id, &registers);
            }
            libc::PTRACE_EVENT_STOP => {
                let is_paused = signal != libc::SIGTRAP;
                self.threads.entry(id).and_modify(|thread| thread.is_paused = is_paused);
                if is_paused {
                    return Ok(Resume { request: Request::Listen, signal: 0 });
                }
                let registers = self.registers(id, Stop::Event)?;
                self.end_wait(id, &registers, None)?;
            }
            0 if signal == SYSCALL_STOP => {
                let registers = self.registers(id, Stop::Exit)?;
                self.exit_call(id, &registers)?;
            }
            0 => return self.deliver(id, signal),
            _ => {
                let new = sys::event_thread(id)?;
                // A new thread counts as busy from now on. An error shows again at its first stop.
                drop(self.add_thread(new));
                self.compare_namespaces(new, id);
            }
        }
        Ok(CONTINUE)
    }

    fn registers(&mut self, id: i32, stop: Stop) -> io::Result<Registers> {
        let thread = self.threads.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        let memory = &self.processes.get(&thread.process).ok_or(io::ErrorKind::NotFound)?.memory;
        let wait = thread.wait.filter(|_| stop == Stop::Event && thread.is_interrupted);
        let interrupted = wait.map(|wait| wait.call);
        thread.cpu.registers(&Stopped { thread: id, stop, memory, interrupted })
    }

    /// Handles `execve`, after which the calling thread has the ID of its process.
    fn replace_program(&mut self, id: i32) -> io::Result<()> {
        self.threads.remove(&sys::event_thread(id)?);
        self.threads.remove(&id);
        let old = self.processes.remove(&id);
        self.add_thread(id)?;
        if let Some(old) = old
            && let Some(new) = self.processes.get_mut(&id)
        {
            new.timers = old.timers.after_exec();
            new.traps_counter = old.traps_counter;
        }
        self.trap_counter(id)
    }

    /// Prepares a process that is stopped before the first instruction of its program.
    fn trap_counter(&self, id: i32) -> io::Result<()> {
        let process = self.processes.get(&id).ok_or(io::ErrorKind::NotFound)?;
        if process.traps_counter && arch::can_trap_counter() {
            arch::trap_counter_after_exec(id, process.vdso.stub)?;
        }
        Ok(())
    }

    fn deliver(&mut self, id: i32, signal: i32) -> io::Result<Resume> {
        let registers = self.registers(id, Stop::Signal)?;
        let process_id = self.threads[&id].process;
        let process = &self.processes[&process_id];
        if signal == libc::SIGSEGV && registers.emulate_counter(&process.memory, self.now())? {
            // The kernel removes the handler of a signal that a fault raises while it is blocked.
            if process.handles_faults && !procfs::handles(id, signal)? {
                self.reject(id, arch::BLOCKED_COUNTER);
            }
            return Ok(CONTINUE);
        } else if signal == libc::SIGTRAP && registers.skip_failed_trap(&process.memory)? {
            self.reject(id, UNTRAPPED_COUNTER);
            return Ok(CONTINUE);
        } else if is_fatal_fault_of_init(id, signal)? {
            let process = self.processes.entry(process_id);
            process.and_modify(|process| process.fatal_signal = Some(signal));
            sys::kill(process_id, libc::SIGKILL);
        }
        self.end_wait(id, &registers, Some(signal))?;
        let thread = self.threads.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        thread.cpu.prepare_signal(&registers, signal)?;
        Ok(Resume { signal, ..CONTINUE })
    }

    /// Sets the result of a wait that was interrupted, by the tracer or by a signal.
    fn end_wait(&mut self, id: i32, registers: &Registers, signal: Option<i32>) -> io::Result<()> {
        let now = self.now();
        let thread = self.threads.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        let memory = &self.processes.get(&thread.process).ok_or(io::ErrorKind::NotFound)?.memory;
        let is_by_tracer = signal.is_none() && take(&mut thread.is_interrupted);
        let call = registers.call();
        let result = registers.result();
        if call.number < 0 || !is_interruption(result) {
            return Ok(());
        }
        let wait = thread.wait.filter(|wait| call.continues(&wait.call));
        // Only the tracer's own interruption is known to hit the same read of a socket.
        if let Some(wait) = wait.filter(|wait| wait.sleeps.is_none() || is_by_tracer) {
            // After any other stop, the kernel first has to look for an event.
            if is_by_tracer && wait.deadline <= now {
                thread.wait = None;
                return registers.set_result(wait.expire(memory));
            }
            wait.write_remaining(memory, now);
            thread.check_at = Some(wait.deadline);
        }
        // Without a tracer, neither its late interruption nor an ignored signal would end the call.
        if result == failure(libc::EINTR)
            && signal.map_or(Ok(is_by_tracer), |signal| procfs::ignores(id, signal))?
        {
            thread.restarted = wait;
            thread.cpu.restart_call(registers)?;
        } else if let Some(signal) = signal
            && thread.restarted.is_some()
            && !procfs::ignores(id, signal)?
        {
            thread.restarted = None;
        }
        if let Some(time) = thread.check_at {
            self.wake_by(time);
        }
        Ok(())
    }

    fn enter_call(&mut self, id: i32, registers: &Registers) -> io::Result<Resume> {
        match self.choose_treatment(id, registers.call()).ok_or(io::ErrorKind::NotFound)? {
            Treatment::Run => {}
            Treatment::RunAndStop => return Ok(CONTINUE_TO_EXIT),
            Treatment::Return(result) => registers.skip_call(result)?,
            Treatment::Precede(call) => {
                registers.replace_call(call)?;
                let insertion = Insertion::Running(Box::new(*registers));
                self.threads.entry(id).and_modify(|thread| thread.insertion = Some(insertion));
                return Ok(CONTINUE_TO_EXIT);
            }
            Treatment::Unsupported(feature) => self.reject(id, feature),
        }
        Ok(CONTINUE)
    }

    fn choose_treatment(&mut self, id: i32, call: Call) -> Option<Treatment> {
        let now = self.now();
        let thread = self.threads.get_mut(&id)?;
        let process = thread.process;
        let Process { memory, vdso, timers, .. } = self.processes.get_mut(&process)?;
        let restarted = thread.restarted.take().filter(|wait| wait.call == call);
        thread.wait = None;
        thread.check_at = None;
        let observer = self.observers.get(&process).map(Arc::as_ref);
        if let Some(observer) = observer
            && let Some(path) = writes::written_path(process, &call, memory)
        {
            observer.writes_file(&path);
        }
        let treatment = match kind_of(call.number) {
            Kind::Rename => Treatment::Run,
            Kind::Wait => {
                thread.wait = restarted.or_else(|| Wait::begin(call, memory, now));
                let late = thread.wait.filter(|wait| wait.is_absolute && self.offset > 0);
                thread.check_at = restarted.or(late).map(|wait| wait.deadline);
                if thread.is_server {
                    thread.check_at = thread.check_at.map(|at| self.servers.postpone(at, now));
                }
                let needs_exit = thread.wait.is_some_and(|wait| wait.updates_timeout());
                if needs_exit { Treatment::RunAndStop } else { Treatment::Run }
            }
            Kind::Read => read::enter(&call, memory, self.offset),
            Kind::File => self.files.enter(&call, memory),
            Kind::Timer => timers.enter(&call, memory, now).unwrap_or(Treatment::Run),
            Kind::Timerfd => {
                self.timerfds.enter(process, &call, memory, self.offset).unwrap_or(Treatment::Run)
            }
            Kind::Socket => {
                let no_delay = match thread.insertion.take() {
                    Some(Insertion::Done { original, result }) if original == call => Some(result),
                    _ => None,
                };
                let nonzero = vdso.base;
                self.sockets.enter(&SocketCall {
                    process,
                    call,
                    memory,
                    nonzero,
                    no_delay,
                    observer,
                })
            }
            Kind::FaultHandler => Treatment::RunAndStop,
            Kind::Absent => Treatment::Return(failure(libc::ENOSYS)),
            Kind::Unsupported(feature) => Treatment::Unsupported(feature),
        };
        if let Some(time) = thread.check_at.into_iter().chain(timers.deadline()).min() {
            self.wake_by(time);
        }
        Some(treatment)
    }

    fn exit_call(&mut self, id: i32, registers: &Registers) -> io::Result<()> {
        let now = self.now();
        let thread = self.threads.get_mut(&id).ok_or(io::ErrorKind::NotFound)?;
        let process = self.processes.get_mut(&thread.process).ok_or(io::ErrorKind::NotFound)?;
        let call = registers.call();
        let result = registers.result();
        if let Some(Insertion::Running(saved)) = thread.insertion.take() {
            thread.insertion = Some(Insertion::Done { original: saved.call(), result });
            return saved.repeat_call();
        }
        match kind_of(call.number) {
            Kind::Wait => {
                thread.wait.iter().for_each(|wait| wait.write_remaining(&process.memory, now));
                thread.wait.take_if(|_| !is_interruption(result));
            }
            Kind::Socket => self.sockets.exit(thread.process, &call, result),
            _ if result < 0 => {}
            Kind::Read => {
                registers.set_result(read::exit(&call, result, &process.memory, self.offset))?;
            }
            Kind::File => self.files.exit(&call, &process.memory),
            Kind::Timer => process.timers.add(thread.process, &call, &process.memory),
            Kind::FaultHandler => process.handles_faults = procfs::handles(id, libc::SIGSEGV)?,
            Kind::Rename | Kind::Timerfd | Kind::Absent | Kind::Unsupported(_) => {}
        }
        self.end_wait(id, registers, None)
    }
}
