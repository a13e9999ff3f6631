//! Emulates the seccomp notifications with which the harness isolates a command.
//!
//! A real notification would block the command in the kernel, without a stop. So its filter is
//! changed to stop it instead, and a substitute takes the place of the listener. The ID of a
//! notification is that of its thread.

use std::io::{Read as _, Write as _};
use std::rc::Rc;

use seedlog_ptrace::call::{Call, failure};
use seedlog_ptrace::numbers::{AUDIT_ARCH, EPOLL_WAIT, POLL};

use super::{Handled, Outcome, SUCCESS, fail, read_bytes, read_int, read_words, write_bytes};
use crate::platform::descriptors::Substituted;
use crate::platform::state::{Notification, Tracer};
use crate::platform::sys::{self, to_size};
use crate::platform::thread::NewDescriptor;
use crate::platform::tracee::new_call;

/// The data of a stop that stands for a notification.
pub const LISTENER_MARK: i32 = 1;
/// The numbers of the `ioctl` requests of a listener.
const RECEIVE: i32 = 0;
const SEND: i32 = 1;
const IS_VALID: i32 = 2;
const ADD_DESCRIPTOR: i32 = 3;
const FLAG_CONTINUE: i32 = 1;

/// Isolation has no interest in waits and reads. They are the most frequent calls, so this saves a
/// request for the data of most stops.
pub const fn may_need_listener(number: i64) -> bool {
    let is_wait = matches!(
        number,
        libc::SYS_futex | POLL | libc::SYS_ppoll | EPOLL_WAIT | libc::SYS_epoll_pwait
    );
    !is_wait && number != libc::SYS_read
}

/// Encodes the instruction of a filter that returns an action.
fn return_instruction(action: u32) -> [u8; 8] {
    (u64::from(action) << 32 | u64::from(libc::BPF_RET)).to_le_bytes()
}

impl Tracer {
    pub(super) fn install_listener(&mut self, id: i32, call: Call) -> Handled {
        let [operation, flags, program, ..] = call.arguments;
        if flags & libc::SECCOMP_FILTER_FLAG_NEW_LISTENER == 0 {
            return Ok(Outcome::Run);
        }
        let memory = self.memory(id);
        let [length, address] = read_words(&memory, program)?.map(i64::cast_unsigned);
        let original = read_bytes(&memory, address, to_size(length & u64::from(u16::MAX)) * 8)?;
        let mut changed = original.clone();
        for instruction in changed.as_chunks_mut().0 {
            if *instruction == return_instruction(libc::SECCOMP_RET_USER_NOTIF) {
                *instruction =
                    return_instruction(libc::SECCOMP_RET_TRACE | LISTENER_MARK.cast_unsigned());
            }
        }
        write_bytes(&memory, address, &changed)?;
        let flags = flags & libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        let install = new_call(call.number, &[operation, flags, program]);
        let result = self.thread(id).tracee.execute(install)?;
        write_bytes(&memory, address, &original)?;
        if result < 0 {
            return Ok(Outcome::Return(result));
        }
        let Substituted { number, substitute } = self.create_substitute(id, libc::O_CLOEXEC)?;
        self.process_of(id).inherited.listener = Some(Rc::new(substitute));
        Ok(Outcome::Return(number))
    }

    /// The listener needs a message only for its address, which a filter cannot read. Some clients
    /// send each request with `sendmsg`, so this saves most notifications.
    pub(super) fn concerns_listener(&self, id: i32, call: Call) -> bool {
        let [_socket, message, ..] = call.arguments;
        call.number != libc::SYS_sendmsg || self.memory(id).words(message) != Some([0])
    }

    pub(super) fn notify_listener(&mut self, id: i32) -> Outcome {
        let listener = self.process_of(id).inherited.listener.clone();
        let Some(listener) = listener.filter(|listener| (&listener.writer).write(&[0]).is_ok())
        else {
            return fail(libc::ENOSYS);
        };
        self.notifications.push(Notification {
            thread: id,
            listener: listener.inode,
            is_received: false,
        });
        self.suspend(id)
    }

    pub(super) fn use_listener(&mut self, id: i32, call: Call) -> Handled {
        let [_, _, address, ..] = call.arguments;
        let [listener, code, ..] = call.ints();
        let request = code & 0xff;
        if request == RECEIVE {
            return self.receive_notification(id, listener, address);
        }
        let memory = self.memory(id);
        let thread = read_int(&memory, address)?;
        let Some(index) = self.notifications.iter().position(|it| it.thread == thread) else {
            return Ok(fail(libc::ENOENT));
        };
        if request == SEND {
            // `struct seccomp_notif_resp` has the ID, a value, a negative error number and flags.
            let [_, value] = read_words(&memory, address)?;
            let error = read_int(&memory, address + 16)?;
            let is_finished = read_int(&memory, address + 20)? & FLAG_CONTINUE == 0;
            self.notifications.remove(index);
            self.release(
                thread,
                is_finished.then(|| if error == 0 { value } else { failure(-error) }),
            );
        } else if request == ADD_DESCRIPTOR {
            // `struct seccomp_notif_addfd` has the ID, flags, the descriptor, its new number and
            // its new flags. The harness always makes that number the result of the call.
            let file = self.copy(id, read_int(&memory, address + 12)?)?;
            let flags = read_int(&memory, address + 20)?;
            self.notifications.remove(index);
            self.thread(thread).progress.new_descriptor = Some(NewDescriptor { file, flags });
            self.release(thread, None);
        } else if request != IS_VALID {
            return Ok(fail(libc::EINVAL));
        }
        Ok(SUCCESS)
    }

    fn receive_notification(&mut self, id: i32, listener: i32, address: u64) -> Handled {
        let listener = self.open(id, listener)?;
        if let Some(mut pipe) = listener.copy.filter(|pipe| sys::unread_bytes(pipe) > 0) {
            pipe.read_exact(&mut [0])?;
        }
        let mut waiting = self.notifications.iter_mut().filter(|it| !it.is_received);
        let Some(notification) = waiting.find(|it| it.listener == listener.id.inode) else {
            return Ok(fail(libc::ENOENT));
        };
        notification.is_received = true;
        let thread = notification.thread;
        let Call { number, arguments } = self.thread(thread).tracee.call();
        // `struct seccomp_notif` has the ID, the thread, the call, its address and its arguments.
        let memory = self.memory(id);
        memory.set_words(
            address,
            [thread.into(), thread.into(), number | i64::from(AUDIT_ARCH) << 32, 0],
        );
        memory.set_words(address + 32, arguments.map(u64::cast_signed));
        Ok(SUCCESS)
    }
}
