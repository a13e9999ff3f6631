//! Signals. The kernel queues and delivers them, and the tracer decides which thread takes each.
//!
//! SIGSTOP is never delivered. A process is paused while it is pending, and SIGCONT discards it.

use std::fs::File;
use std::io::{self, Write as _};

use seedlog_ptrace::call::Call;
use seedlog_ptrace::numbers;
use seedlog_ptrace::time::Format;

use super::wait::Waiting;
use super::{Handled, Outcome, fail, invalid_argument, read_bytes, read_words, write_bytes};
use crate::platform::descriptors::{Substituted, drain};
use crate::platform::process::Status;
use crate::platform::state::{SignalFile, Tracer};
use crate::platform::sys::{self, from_size};
use crate::platform::tracee::new_call;
use crate::policy::Precision;

const IGNORED_BY_DEFAULT: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGURG) | bit(libc::SIGWINCH) | bit(libc::SIGCONT);
/// The size of `siginfo_t`, and of `struct signalfd_siginfo`.
const INFO_SIZE: usize = 128;

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

fn pending(status: &Status) -> u64 {
    status.signals("SigPnd") | status.signals("ShdPnd")
}

/// Converts a `siginfo_t` to a `struct signalfd_siginfo`, with the sender and a child's status.
fn to_signalfd_info(info: &[u8]) -> [u8; INFO_SIZE] {
    let mut converted = [0; INFO_SIZE];
    converted[..12].copy_from_slice(&info[..12]);
    converted[12..20].copy_from_slice(&info[16..24]);
    converted[40..44].copy_from_slice(&info[24..28]);
    converted
}

impl Tracer {
    /// Returns the signals that would end the wait of a thread.
    fn effective_signals(&self, id: i32, status: &Status) -> u64 {
        let thread = &self.threads[&id];
        let by_default =
            if self.processes[&thread.process].is_init { u64::MAX } else { IGNORED_BY_DEFAULT };
        let ignored = status.signals("SigIgn") | by_default & !status.signals("SigCgt");
        let blocked =
            thread.progress.mask.or_else(|| sys::signal_mask(id).ok()).unwrap_or(u64::MAX);
        thread.progress.awaited_signals | !(blocked | ignored | bit(libc::SIGSTOP))
    }

    /// Returns whether a signal ends the wait that a thread is about to begin.
    pub(super) fn has_signal(&mut self, id: i32) -> bool {
        std::mem::take(&mut self.thread(id).may_have_signal)
            && Status::read(id)
                .is_ok_and(|status| pending(&status) & self.effective_signals(id, &status) != 0)
    }

    /// Records the mask at an address as that of a wait. It may unblock a pending signal.
    pub(super) fn replace_signal_mask(&mut self, id: i32, address: u64) -> io::Result<()> {
        if address != 0 {
            let [mask] = read_words(&self.memory(id), address)?;
            let thread = self.thread(id);
            thread.progress.mask = Some(mask.cast_unsigned());
            thread.may_have_signal = true;
        }
        Ok(())
    }

    /// Interrupts a thread if it takes some of these signals, and returns the others.
    fn offer_signals(&mut self, id: i32, signals: u64, status: &Status) -> u64 {
        let taken = if signals == 0 { 0 } else { signals & self.effective_signals(id, status) };
        let thread = self.thread(id);
        thread.may_have_signal |= taken != 0;
        if taken == 0 || thread.progress.is_suspended {
            return signals;
        }
        self.policy.run_next(id);
        signals & !taken
    }

    fn update_signal_files(&self, process: i32, pending: u64) {
        for file in &self.signal_files {
            let mut writer = &file.substitute.writer;
            if file.process == process && file.mask & pending != 0 && sys::unread_bytes(writer) == 0
            {
                let _ = writer.write(&[0]);
            }
        }
    }

    /// Acts on the pending signals of a process. As in the kernel, its first thread is preferred.
    pub fn deliver_signals(&mut self, id: i32) {
        self.deliver_signals_to(id, id);
    }

    /// Does the same, but prefers another thread. `kill` does that if it gets the ID of one.
    fn deliver_signals_to(&mut self, id: i32, preferred: i32) {
        // A signal may be for a process that has exited since.
        let (Some(process), Ok(status)) = (self.processes.get_mut(&id), Status::read(id)) else {
            return;
        };
        let mut threads = process.threads.clone();
        threads.sort_by_key(|thread| *thread != preferred);
        let is_paused = pending(&status) & bit(libc::SIGSTOP) != 0;
        let has_changed = std::mem::replace(&mut process.is_paused, is_paused) != is_paused;
        let mut signals = status.signals("ShdPnd");
        for thread in threads {
            if has_changed {
                self.policy.set_paused(thread, is_paused);
            }
            signals = self.offer_signals(thread, signals, &status);
        }
        self.update_signal_files(id, pending(&status));
    }

    pub(super) fn deliver_thread_signals(&mut self, id: i32) {
        let (Some(thread), Ok(status)) = (self.threads.get(&id), Status::read(id)) else { return };
        let process = thread.process;
        self.offer_signals(id, status.signals("SigPnd"), &status);
        self.update_signal_files(process, pending(&status));
        if pending(&status) & bit(libc::SIGSTOP) != 0 {
            self.deliver_signals(process);
        }
    }

    pub(super) fn send_signal(&mut self, id: i32, call: Call) -> Handled {
        let names_both = matches!(call.number, libc::SYS_tgkill | libc::SYS_rt_tgsigqueueinfo);
        let [target, signal] = match call.ints() {
            [_process, thread, signal, ..] if names_both => [thread, signal],
            [target, signal, ..] => [target, signal],
        };
        if signal == 0 {
            return Ok(Outcome::Run);
        }
        let thread = self.thread(id);
        thread.progress.result = Some(thread.tracee.execute(call)?);
        // It continues after the thread that takes the signal.
        self.policy.run_next(id);
        // In another PID namespace, the target has another ID.
        let is_known = !self.process_of(id).is_nested && call.number != libc::SYS_pidfd_send_signal;
        if signal == libc::SIGKILL {
            self.reap_killed_processes();
        } else if names_both || call.number == libc::SYS_tkill {
            let threads = if is_known { vec![target] } else { self.process_of(id).threads.clone() };
            threads.into_iter().for_each(|thread| self.deliver_thread_signals(thread));
        } else if is_known && self.processes.contains_key(&target) {
            self.deliver_signals(target);
        } else if let Some(thread) = self.threads.get(&target).filter(|_| is_known) {
            self.deliver_signals_to(thread.process, target);
        } else {
            for process in Vec::from_iter(self.processes.keys().copied()) {
                self.deliver_signals(process);
            }
        }
        Ok(Outcome::Wait)
    }

    pub(super) fn wait_for_signal(&mut self, id: i32, call: Call) -> Handled {
        let [set, _info, timeout, ..] = call.arguments;
        let mut deadline = None;
        if call.number == libc::SYS_rt_sigsuspend {
            self.replace_signal_mask(id, set)?;
        } else if call.number == libc::SYS_rt_sigtimedwait {
            deadline = self.relative_deadline(id, timeout, Format::Timespec)?;
            let [awaited] = read_words(&self.memory(id), set)?;
            self.thread(id).progress.awaited_signals = awaited.cast_unsigned();
            self.thread(id).may_have_signal = true;
        }
        if self.has_signal(id) {
            return Ok(Outcome::Run);
        }
        let waiting = self.wait_until(id, deadline, Precision::MayBeLate);
        Ok(if waiting == Waiting::Begun { Outcome::Wait } else { fail(libc::EAGAIN) })
    }

    /// Notes whether a process has a handler for SIGSEGV.
    pub(super) fn set_fault_handler(&mut self, id: i32, call: Call) -> Handled {
        let [_signal, action, ..] = call.arguments;
        if action != 0 {
            let [handler] = read_words(&self.memory(id), action)?;
            self.process_of(id).inherited.handles_faults =
                handler.cast_unsigned() > from_size(libc::SIG_IGN);
        }
        Ok(Outcome::Run)
    }

    pub(super) fn create_signal_file(&mut self, id: i32, call: Call) -> Handled {
        let [_, set, ..] = call.arguments;
        let [existing, _, _size, flags, ..] = call.ints();
        let [mask] = read_words(&self.memory(id), set)?.map(i64::cast_unsigned);
        let process = self.thread(id).process;
        let mut result = i64::from(existing);
        if result < 0 {
            let flags = if call.number == numbers::SIGNALFD { 0 } else { flags };
            let Substituted { number, substitute } = self.create_substitute(id, flags)?;
            self.signal_files.push(SignalFile { substitute, process, mask });
            result = number;
        } else {
            let inode = self.open(id, existing)?.id.inode;
            let file = self.signal_files.iter_mut().find(|file| file.substitute.inode == inode);
            file.ok_or_else(invalid_argument)?.mask = mask;
        }
        self.update_signal_files(process, pending(&Status::read(id)?));
        Ok(Outcome::Return(result))
    }

    /// Reads one signal, if a pipe is the substitute of a signalfd and has one.
    pub(super) fn read_signal_file(
        &mut self,
        id: i32,
        inode: u64,
        pipe: &File,
        address: u64,
    ) -> io::Result<Option<Outcome>> {
        let file = self.signal_files.iter().find(|file| file.substitute.inode == inode);
        let Some(&SignalFile { process, mask, .. }) = file.filter(|_| sys::unread_bytes(pipe) > 0)
        else {
            return Ok(None);
        };
        let memory = self.memory(id);
        let timeout = self.zero_timeout(id);
        let set = timeout + 16;
        let info = set + 8;
        memory.set_words(set, [mask.cast_signed()]);
        let take = new_call(libc::SYS_rt_sigtimedwait, &[set, info, timeout, 8]);
        let has_signal = self.thread(id).tracee.execute(take)? > 0;
        drain(pipe);
        if !has_signal {
            return Ok(None);
        }
        self.update_signal_files(process, pending(&Status::read(id)?));
        write_bytes(&memory, address, &to_signalfd_info(&read_bytes(&memory, info, INFO_SIZE)?))?;
        Ok(Some(Outcome::Return(from_size(INFO_SIZE).cast_signed())))
    }
}
