//! Decides what happens to each system call.
//!
//! A handler runs again whenever its thread is woken, until the call has a result.

mod control;
mod files;
mod futex;
mod listener;
mod poll;
mod retry;
mod signals;
mod sockets;
mod system;
mod timers;
mod transfer;
mod wait;

use std::io;

use seedlog_ptrace::call::{Call, failure};
use seedlog_ptrace::numbers;
use seedlog_ptrace::procfs::Memory;

use self::files::PathArgument;
pub use self::listener::{LISTENER_MARK, may_need_listener};
use super::protocol;
use super::state::Tracer;
use crate::policy::{Class, STEP, Work};

/// `futex_wake`, `futex_wait` and `futex_requeue`.
const FIRST_FUTEX2_CALL: i64 = 454;
const LAST_FUTEX2_CALL: i64 = 456;

#[derive(Clone, Copy, Debug)]
pub enum Outcome {
    /// The kernel runs the call, which will not block.
    Run,
    Return(i64),
    /// The turn ends. The policy knows when the thread continues.
    Wait,
}

type Handled = io::Result<Outcome>;

const SUCCESS: Outcome = Outcome::Return(0);

fn fail(error: i32) -> Outcome {
    Outcome::Return(failure(error))
}

fn invalid_argument() -> io::Error {
    io::Error::from_raw_os_error(libc::EINVAL)
}

fn invalid_address() -> io::Error {
    io::Error::from_raw_os_error(libc::EFAULT)
}

fn read_words<const N: usize>(memory: &Memory, address: u64) -> io::Result<[i64; N]> {
    memory.words(address).ok_or_else(invalid_address)
}

fn read_bytes(memory: &Memory, address: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    memory.read(address, &mut bytes).ok_or_else(invalid_address)?;
    Ok(bytes)
}

fn read_int(memory: &Memory, address: u64) -> io::Result<i32> {
    let mut bytes = [0; 4];
    memory.read(address, &mut bytes).ok_or_else(invalid_address)?;
    Ok(i32::from_ne_bytes(bytes))
}

fn write_bytes(memory: &Memory, address: u64, bytes: &[u8]) -> io::Result<()> {
    memory.write(address, bytes).map_err(|_| invalid_address())
}

pub const fn work_of(number: i64) -> Work {
    match number {
        libc::SYS_read
        | libc::SYS_write
        | libc::SYS_pread64
        | libc::SYS_pwrite64
        | libc::SYS_unlinkat
        | libc::SYS_openat
        | numbers::OPEN
        | numbers::STAT
        | numbers::LSTAT
        | libc::SYS_fstat
        | libc::SYS_newfstatat
        | libc::SYS_statx => Work::File,
        _ => Work::Call,
    }
}

/// Returns the feature that a call uses, if that would show the real time or leave the scheduler.
fn unsupported_feature(call: &Call) -> Option<&'static str> {
    let [flags, ..] = call.ints();
    match call.number {
        libc::SYS_io_submit => Some("Linux AIO"),
        libc::SYS_adjtimex | libc::SYS_clock_adjtime => Some("adjtimex"),
        libc::SYS_ptrace => Some("ptrace"),
        libc::SYS_setns => Some("setns"),
        libc::SYS_unshare if flags & libc::CLONE_NEWNET != 0 => Some("network namespaces"),
        _ => None,
    }
}

impl Tracer {
    pub fn handle_call(&mut self, id: i32, call: Call) -> Handled {
        let now = self.now();
        let progress = &mut self.thread(id).progress;
        progress.started.get_or_insert(now);
        if let Some(result) = progress.result {
            return Ok(Outcome::Return(result));
        } else if let Some(new) = progress.new_descriptor.take() {
            return Ok(match self.add_descriptor(id, &new) {
                Ok(number) => Outcome::Return(number.cast_signed()),
                Err(error) => fail(error.raw_os_error().ok_or(error)?),
            });
        } else if std::mem::take(&mut progress.needs_listener) && self.concerns_listener(id, call) {
            return Ok(self.notify_listener(id));
        }
        self.dispatch(id, call).or_else(|error| match error.raw_os_error() {
            // The kernel would have found the same mistake in the arguments.
            Some(number @ (libc::EBADF | libc::EFAULT | libc::EINVAL | libc::ENOTSOCK)) => {
                Ok(fail(number))
            }
            _ => Err(io::Error::other(format!("system call {}: {error}", call.number))),
        })
    }

    fn dispatch(&mut self, id: i32, call: Call) -> Handled {
        match call.number {
            libc::SYS_futex => self.futex(id, call),
            libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_preadv2
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg
            | libc::SYS_recvmmsg
            | libc::SYS_accept
            | libc::SYS_accept4 => self.read(id, call),
            libc::SYS_write
            | libc::SYS_writev
            | libc::SYS_sendto
            | libc::SYS_sendmsg
            | libc::SYS_pwrite64
            | libc::SYS_pwritev
            | libc::SYS_pwritev2
            | libc::SYS_ftruncate
            | libc::SYS_fallocate
            | numbers::SENDFILE => self.write(id, call),
            libc::SYS_splice | libc::SYS_tee => self.splice(id, call),
            numbers::POLL | libc::SYS_ppoll => self.poll(id, call),
            numbers::SELECT | libc::SYS_pselect6 => self.select(id, call),
            numbers::EPOLL_WAIT | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => {
                self.epoll_wait(id, call)
            }
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep => self.sleep(id, call),
            libc::SYS_sched_yield => Ok(self.yield_turn(id)),
            libc::SYS_wait4 | libc::SYS_waitid => self.wait_for_child(id, call),
            libc::SYS_flock | libc::SYS_fcntl => self.lock_file(id, call),
            libc::SYS_semop | libc::SYS_semtimedop => self.change_semaphores(id, call),
            libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => self.use_message_queue(id, call),
            libc::SYS_kill
            | libc::SYS_tkill
            | libc::SYS_tgkill
            | libc::SYS_rt_sigqueueinfo
            | libc::SYS_rt_tgsigqueueinfo
            | libc::SYS_pidfd_send_signal => self.send_signal(id, call),
            numbers::PAUSE | libc::SYS_rt_sigsuspend | libc::SYS_rt_sigtimedwait => {
                self.wait_for_signal(id, call)
            }
            libc::SYS_bind => self.bind(id, call),
            libc::SYS_connect if self.delays_send(id) => Ok(Outcome::Wait),
            libc::SYS_connect => self.connect(id, call),
            libc::SYS_setsockopt => Ok(self.set_socket_option(id, call)),
            libc::SYS_getrandom => {
                let [buffer, length, ..] = call.arguments;
                self.read_entropy(id, buffer, length)
            }
            // No fault of a test loses what the kernel has cached.
            libc::SYS_fsync | libc::SYS_fdatasync => Ok(SUCCESS),
            _ if self.thread(id).class == Class::Harness => self.dispatch_for_harness(id, call),
            _ => self.dispatch_for_command(id, call),
        }
    }

    fn dispatch_for_harness(&mut self, id: i32, call: Call) -> Handled {
        match call.number {
            protocol::CALL => self.control(id, call),
            libc::SYS_seccomp => self.install_listener(id, call),
            libc::SYS_ioctl => self.use_listener(id, call),
            _ => Ok(Outcome::Run),
        }
    }

    fn dispatch_for_command(&mut self, id: i32, call: Call) -> Handled {
        match call.number {
            numbers::STAT
            | numbers::LSTAT
            | libc::SYS_fstat
            | libc::SYS_newfstatat
            | libc::SYS_statx => self.stat(id, call),
            numbers::OPEN | libc::SYS_openat => self.write_path(id, call),
            _ if !files::changed_entries(&call).is_empty() => self.write_path(id, call),
            libc::SYS_clock_gettime | libc::SYS_gettimeofday | numbers::TIME => {
                Ok(self.read_time(id, call))
            }
            libc::SYS_times | libc::SYS_getrusage | libc::SYS_sysinfo => self.read_usage(id, call),
            libc::SYS_sched_getaffinity | libc::SYS_getcpu => self.describe_cpus(id, call),
            libc::SYS_sched_setaffinity => Ok(SUCCESS),
            libc::SYS_mmap => self.map_stack(id, call),
            libc::SYS_pread64 | libc::SYS_preadv if self.thread(id).class != Class::Server => {
                self.read(id, call)
            }
            libc::SYS_utimensat => Ok(self.touch(id, call, PathArgument::At(1))),
            libc::SYS_truncate => Ok(self.touch(id, call, PathArgument::Plain(0))),
            numbers::ALARM | libc::SYS_setitimer | libc::SYS_getitimer => self.use_alarm(id, call),
            libc::SYS_timer_create => self.create_posix_timer(id, call),
            libc::SYS_timerfd_create => self.create_timer_file(id, call),
            libc::SYS_timer_settime
            | libc::SYS_timer_gettime
            | libc::SYS_timer_delete
            | libc::SYS_timerfd_settime
            | libc::SYS_timerfd_gettime => self.use_timer(id, call),
            numbers::SIGNALFD | libc::SYS_signalfd4 => self.create_signal_file(id, call),
            libc::SYS_rt_sigaction => self.set_fault_handler(id, call),
            // They fail as on an older kernel, so that programs use other calls.
            libc::SYS_rseq
            | libc::SYS_io_uring_setup
            | libc::SYS_futex_waitv
            | FIRST_FUTEX2_CALL..=LAST_FUTEX2_CALL => Ok(fail(libc::ENOSYS)),
            _ => {
                unsupported_feature(&call)
                    .into_iter()
                    .for_each(|feature| self.note_unsupported(id, feature));
                Ok(Outcome::Run)
            }
        }
    }

    /// A thread that yields usually waits for one that is delayed. The harness only does so in its
    /// locks, before it blocks.
    fn yield_turn(&mut self, id: i32) -> Outcome {
        let thread = self.thread(id);
        if thread.class == Class::Harness {
            return SUCCESS;
        }
        thread.progress.result = Some(0);
        self.policy.delay(id, STEP);
        Outcome::Wait
    }
}
