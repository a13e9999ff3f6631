//! Safe wrappers of system calls. Only this module has unsafe code.
//!
//! Each pointer that is passed to the kernel refers to a live value of the type that the manual
//! page of the call names. No function here can change the memory of this process in another way.
#![expect(unsafe_code, reason = "the standard library lacks these system calls")]

use std::io;
use std::mem::zeroed;
use std::ptr::null_mut;

use libc::{c_int, c_long, syscall};

/// A `struct itimerspec`: the seconds and nanoseconds of the interval, and those of the value.
pub type TimerWords = [i64; 4];

pub fn check(result: impl Into<c_long>) -> io::Result<c_long> {
    let result = result.into();
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// The requests of ptrace(2) that take no pointer.
#[derive(Clone, Copy)]
pub enum Request {
    Detach,
    Seize,
    Continue,
    ContinueToExit,
    Interrupt,
}

/// `data` is a signal, or the options of [`Request::Seize`].
pub fn ptrace(request: Request, thread: i32, data: c_int) -> io::Result<()> {
    let request = match request {
        Request::Detach => libc::PTRACE_DETACH,
        Request::Seize => libc::PTRACE_SEIZE,
        Request::Continue => libc::PTRACE_CONT,
        Request::ContinueToExit => libc::PTRACE_SYSCALL,
        Request::Interrupt => libc::PTRACE_INTERRUPT,
    };
    // SAFETY: These requests access no memory of this process.
    check(unsafe { libc::ptrace(request, thread, 0_u64, c_long::from(data)) }).map(drop)
}

/// Writes a word to the memory of a stopped tracee. Unlike `/proc/PID/mem`, this request can write
/// read-only pages on every kernel.
pub fn poke(thread: i32, address: u64, word: u64) -> io::Result<()> {
    // SAFETY: The request accesses no memory of this process.
    check(unsafe { libc::ptrace(libc::PTRACE_POKEDATA, thread, address, word) }).map(drop)
}

/// Returns the `si_code` of the signal that a thread is about to get.
pub fn signal_code(thread: i32) -> io::Result<c_int> {
    // SAFETY: Zeros are valid for the struct, and the request fills exactly this type.
    unsafe {
        let mut info: libc::siginfo_t = zeroed();
        check(libc::ptrace(libc::PTRACE_GETSIGINFO, thread, 0_u64, &raw mut info))?;
        Ok(info.si_code)
    }
}

pub fn is_stopped(thread: i32) -> bool {
    let mut message = 0_u64;
    // SAFETY: The request writes one unsigned long. It fails unless the thread is stopped.
    unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, thread, 0_u64, &raw mut message) == 0 }
}

/// Returns the ID of the thread that a fork has created, or that has called `execve`.
pub fn event_thread(thread: i32) -> io::Result<i32> {
    let mut message = 0_u64;
    // SAFETY: The request writes one unsigned long.
    check(unsafe { libc::ptrace(libc::PTRACE_GETEVENTMSG, thread, 0_u64, &raw mut message) })?;
    i32::try_from(message).map_err(io::Error::other)
}

#[derive(Clone, Copy)]
pub struct Waited {
    pub thread: i32,
    pub status: c_int,
}

/// Waits until a child or tracee of the calling thread stops or exits. The ID -1 means any.
pub fn wait(thread: i32) -> io::Result<Waited> {
    let mut status = 0;
    let options = libc::__WALL | libc::__WNOTHREAD | libc::WUNTRACED;
    // SAFETY: The call writes one int.
    let thread = unsafe { libc::waitpid(thread, &raw mut status, options) };
    check(thread).map(|_| Waited { thread, status })
}

pub fn current_thread() -> i32 {
    // SAFETY: The call has no arguments.
    let id = unsafe { syscall(libc::SYS_gettid) };
    i32::try_from(id).expect("a thread ID is an int")
}

pub fn kill(process: i32, signal: c_int) {
    assert!(process > 0, "other IDs name several processes");
    // SAFETY: The arguments are numbers.
    unsafe { libc::kill(process, signal) };
}

/// Sends a signal to a process, or to one of its threads. `info` is a `siginfo_t`.
pub fn queue_signal(process: i32, thread: Option<i32>, info: &[i32; 32]) {
    let signal = info[0];
    let info = info.as_ptr();
    // SAFETY: The kernel reads at most 128 bytes.
    unsafe {
        match thread {
            Some(thread) => syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, signal, info),
            None => syscall(libc::SYS_rt_sigqueueinfo, process, signal, info),
        };
    }
}

fn unblock(signal: c_int) {
    // SAFETY: Zeros are an empty set.
    unsafe {
        let mut set = zeroed();
        libc::sigaddset(&raw mut set, signal);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, null_mut());
    }
}

/// A timer whose signal makes [`wait`] fail in the thread that has created it.
pub struct Alarm(c_int);

impl Alarm {
    pub fn new() -> io::Result<Alarm> {
        const extern "C" fn ignore(_: c_int) {}
        let signal = libc::SIGRTMAX() - 2;
        let mut id: c_int = 0;
        unblock(signal);
        // SAFETY: Zeros are valid for both structs, and the handler does nothing. The kernel's
        // `timer_t` is an int.
        unsafe {
            let mut action: libc::sigaction = zeroed();
            #[expect(clippy::as_conversions, reason = "the field is the address of a function")]
            let handler = ignore as *const ();
            action.sa_sigaction = handler.expose_provenance();
            check(libc::sigaction(signal, &raw const action, null_mut()))?;
            let mut event: libc::sigevent = zeroed();
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = signal;
            event.sigev_notify_thread_id = current_thread();
            let clock = libc::CLOCK_MONOTONIC;
            check(syscall(libc::SYS_timer_create, clock, &raw const event, &raw mut id))?;
        }
        Ok(Alarm(id))
    }

    /// Sets it to an absolute time.
    pub fn set(&self, words: TimerWords) {
        let flags = libc::TIMER_ABSTIME;
        // SAFETY: The call reads four words, and writes nothing for a null pointer.
        unsafe { syscall(libc::SYS_timer_settime, self.0, flags, &raw const words, 0_u64) };
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        // SAFETY: The argument is a number.
        unsafe { syscall(libc::SYS_timer_delete, self.0) };
    }
}
