//! Safe wrappers of system calls, and conversions of their arguments.
//!
//! Each pointer that is passed to the kernel refers to a live value of the type that the manual
//! page of the call names.
#![expect(unsafe_code, reason = "the standard library lacks these system calls")]

use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd as _, OwnedFd, RawFd};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::{NonNull, null, null_mut};
use std::sync::atomic::{AtomicBool, AtomicI64};

use libc::{c_int, c_long, c_ulong, pollfd, sock_filter, syscall};
use seedlog_ptrace::sys::{Waited, check};
use seedlog_ptrace::time::{MILLISECOND, Nanos, SECOND};

const PANIC_EXIT_CODE: c_int = 101;
/// The position of `tcpi_unacked` in `struct tcp_info`, in units of an int.
const TCP_INFO_UNACKED: usize = 6;
const SIOCOUTQNSD: c_ulong = 0x894b;

pub fn to_size(value: u64) -> usize {
    usize::try_from(value).expect("the system has 64 bits")
}

pub fn from_size(size: usize) -> u64 {
    u64::try_from(size).expect("the system has 64 bits")
}

pub fn from_int(value: c_int) -> u64 {
    i64::from(value).cast_unsigned()
}

fn int(result: c_long) -> io::Result<c_int> {
    c_int::try_from(check(result)?).map_err(io::Error::other)
}

/// # Safety
/// `result` is that of a call which returns a new descriptor.
unsafe fn descriptor(result: c_long) -> io::Result<OwnedFd> {
    // SAFETY: A new descriptor has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(int(result)?) })
}

/// Runs a function in a copy of this process, which is killed if the calling thread ends. No other
/// thread may hold a lock that the function needs.
pub fn fork(function: impl FnOnce()) -> io::Result<i32> {
    // SAFETY: The child only runs the function, and then exits without destructors or handlers.
    unsafe {
        let child = int(libc::fork().into())?;
        if child == 0 {
            libc::prctl(libc::PR_SET_PDEATHSIG, from_int(libc::SIGKILL));
            let result = catch_unwind(AssertUnwindSafe(function));
            libc::_exit(if result.is_ok() { 0 } else { PANIC_EXIT_CODE });
        }
        Ok(child)
    }
}

/// Makes an inherited descriptor refer to another file. Unlike `close`, this keeps it valid.
pub fn redirect(number: RawFd, target: &impl AsRawFd) {
    // SAFETY: The arguments are numbers.
    unsafe { libc::dup3(target.as_raw_fd(), number, libc::O_CLOEXEC) };
}

/// Removes the handlers that this process has inherited, so that they do not depend on its parent.
pub fn reset_signals() {
    for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM, libc::SIGCHLD] {
        // SAFETY: The default action runs no code.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
}

/// What the parent, the tracer and the harness tell each other without a system call.
pub struct SharedValues {
    pub is_aborted: AtomicBool,
    /// The time to which the driver has skipped since its last stop, or 0.
    pub skipped_to: AtomicI64,
}

/// The first words of a command's clock page.
pub type ClockWords = [AtomicI64; 5];

/// A type that fits in a page, and that another process may change at any time.
///
/// # Safety
/// It consists of atomic values, and zeros are valid for them.
pub unsafe trait Shareable {}

// SAFETY: Its fields are atomic numbers and flags.
unsafe impl Shareable for SharedValues {}
// SAFETY: Likewise.
unsafe impl Shareable for ClockWords {}

/// Memory that several processes share.
pub struct SharedPage<T = SharedValues>(NonNull<T>);

// SAFETY: It owns its mapping, and accesses it only atomically.
unsafe impl<T: Shareable> Send for SharedPage<T> {}
// SAFETY: Likewise.
unsafe impl<T: Shareable> Sync for SharedPage<T> {}

impl<T: Shareable> SharedPage<T> {
    /// Returns a page that forks inherit.
    pub fn new() -> io::Result<SharedPage<T>> {
        SharedPage::map(libc::MAP_ANONYMOUS, -1)
    }

    /// Gives an empty file a size of at least a `T`, and maps it.
    pub fn of_file(file: &File, size: u64) -> io::Result<SharedPage<T>> {
        file.set_len(size.max(from_size(size_of::<T>())))?;
        SharedPage::map(0, file.as_raw_fd())
    }

    fn map(flags: c_int, file: RawFd) -> io::Result<SharedPage<T>> {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: The kernel chooses a free address.
        let address =
            unsafe { libc::mmap(null_mut(), 1, access, libc::MAP_SHARED | flags, file, 0) };
        let page = NonNull::new(address.cast()).filter(|_| address != libc::MAP_FAILED);
        page.map(SharedPage).ok_or_else(io::Error::last_os_error)
    }

    pub const fn get(&self) -> &T {
        // SAFETY: The page is mapped until the drop, and starts with zeros.
        unsafe { self.0.as_ref() }
    }
}

impl<T> Drop for SharedPage<T> {
    fn drop(&mut self) {
        // SAFETY: Nothing borrows the page.
        unsafe { libc::munmap(self.0.as_ptr().cast(), 1) };
    }
}

pub fn unshare(flags: c_int) -> io::Result<()> {
    // SAFETY: The argument is a number.
    check(unsafe { libc::unshare(flags) }).map(drop)
}

/// `kind` is a file system, or the source of a bind mount.
pub fn mount(kind: &CStr, target: &CStr, flags: c_ulong, options: &CStr) -> io::Result<()> {
    let kind = kind.as_ptr();
    // SAFETY: The kernel only reads the strings.
    check(unsafe { libc::mount(kind, target.as_ptr(), kind, flags, options.as_ptr().cast()) })
        .map(drop)
}

/// Sets a property of a network interface. `value` is the union of `struct ifreq`.
pub fn configure_interface(
    socket: &impl AsRawFd,
    request: c_ulong,
    name: &str,
    value: &[u8],
) -> io::Result<()> {
    let mut bytes = [0_u8; size_of::<libc::ifreq>()];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    bytes[libc::IFNAMSIZ..][..value.len()].copy_from_slice(value);
    // SAFETY: The callers' requests only read the struct.
    check(unsafe { syscall(libc::SYS_ioctl, socket.as_raw_fd(), request, bytes.as_ptr()) })
        .map(drop)
}

/// Returns the cores on which this thread may run. The current one is first.
pub fn allowed_cores() -> Vec<usize> {
    // SAFETY: Zeros are an empty set, and each index is within it.
    unsafe {
        let mut set: libc::cpu_set_t = zeroed();
        libc::sched_getaffinity(0, size_of_val(&set), &raw mut set);
        let current = usize::try_from(libc::sched_getcpu()).unwrap_or(0);
        let count = size_of_val(&set) * 8;
        let cores = (0..count).map(|offset| (current + offset) % count);
        cores.filter(|core| libc::CPU_ISSET(*core, &set)).collect()
    }
}

/// Keeps this process and its descendants on one core, where a woken thread preempts no other.
pub fn pin_to(core: usize) {
    // SAFETY: Zeros are valid for both structs, and the kernel only reads them.
    unsafe {
        let mut set: libc::cpu_set_t = zeroed();
        libc::CPU_SET(core, &mut set);
        libc::sched_setaffinity(0, size_of_val(&set), &raw const set);
        let parameters: libc::sched_param = zeroed();
        syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_BATCH, &raw const parameters);
    }
}

pub fn disable_address_randomization() -> io::Result<()> {
    // SAFETY: The argument is a number.
    check(unsafe { libc::personality(from_int(libc::ADDR_NO_RANDOMIZE)) }).map(drop)
}

/// Returns whether reads of the processor's counter can be trapped.
pub fn can_trap_counter() -> bool {
    let mut mode: c_int = 0;
    // SAFETY: The call writes one int.
    unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) == 0 }
}

/// Makes this process the parent of the descendants that lose theirs.
pub fn adopt_orphans() {
    // SAFETY: The arguments are numbers.
    unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1_u64) };
}

pub fn trap_counter() {
    // SAFETY: The arguments are numbers.
    unsafe { libc::prctl(libc::PR_SET_TSC, from_int(libc::PR_TSC_SIGSEGV)) };
}

pub fn install_filter(filter: &[sock_filter]) -> io::Result<()> {
    let len = u16::try_from(filter.len()).expect("the filter is short");
    let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut() };
    let mode = libc::SECCOMP_SET_MODE_FILTER;
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    // SAFETY: The kernel only reads the program. The other arguments are numbers.
    unsafe {
        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64))?;
        check(syscall(libc::SYS_seccomp, mode, flags, &raw const program)).map(drop)
    }
}

/// Makes a call that the tracer answers. The kernel would reject its first argument.
pub fn call_tracer(request: u64, values: [u64; 2], response: &mut [u8]) -> usize {
    let number = libc::SYS_sched_get_priority_max;
    // SAFETY: The tracer writes at most the given length.
    let length = unsafe {
        syscall(number, request, values[0], values[1], response.as_mut_ptr(), response.len())
    };
    usize::try_from(length).unwrap_or(0)
}

/// Reads a clock of the kernel, and not the simulated one of the vDSO.
pub fn read_clock(clock: c_int) -> Nanos {
    let mut time = [0_i64; 2];
    // SAFETY: The call writes two words.
    unsafe { syscall(libc::SYS_clock_gettime, clock, &raw mut time) };
    time[0] * SECOND + time[1]
}

pub fn real_time() -> Nanos {
    read_clock(libc::CLOCK_MONOTONIC)
}

pub fn cpu_time(process: i32) -> Nanos {
    // This is how clock_getcpuclockid(3) encodes a process.
    read_clock(!process << 3 | 2)
}

/// Returns the stop or the exit of a thread, if it has one.
pub fn try_wait(thread: i32) -> Option<Waited> {
    let mut status = 0;
    // SAFETY: The call writes one int.
    let thread = unsafe { libc::waitpid(thread, &raw mut status, libc::__WALL | libc::WNOHANG) };
    (thread > 0).then_some(Waited { thread, status })
}

pub fn signal_mask(thread: i32) -> io::Result<u64> {
    let mut mask = 0_u64;
    // SAFETY: The request writes eight bytes.
    check(unsafe { libc::ptrace(libc::PTRACE_GETSIGMASK, thread, 8_u64, &raw mut mask) })?;
    Ok(mask)
}

pub fn set_signal_mask(thread: i32, mask: u64) -> io::Result<()> {
    // SAFETY: The request reads eight bytes.
    check(unsafe { libc::ptrace(libc::PTRACE_SETSIGMASK, thread, 8_u64, &raw const mask) })
        .map(drop)
}

pub fn open_process(process: i32) -> io::Result<OwnedFd> {
    // SAFETY: The arguments are numbers, and the call returns a new descriptor.
    unsafe { descriptor(syscall(libc::SYS_pidfd_open, process, 0)) }
}

pub fn copy_descriptor(process: &OwnedFd, number: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: The arguments are numbers, and the call returns a new descriptor.
    unsafe { descriptor(syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), number, 0)) }
}

/// Receives a message that has one descriptor.
pub fn receive_descriptor(socket: &impl AsRawFd) -> io::Result<OwnedFd> {
    let mut control = [0_i64; 3];
    // SAFETY: The kernel writes at most the 20 bytes of a header and one new descriptor.
    unsafe {
        let mut message: libc::msghdr = zeroed();
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = 20;
        check(syscall(
            libc::SYS_recvmsg,
            socket.as_raw_fd(),
            &raw mut message,
            libc::MSG_DONTWAIT,
        ))?;
        if message.msg_controllen == 0 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        descriptor(control[2])
    }
}

/// Sends a message that has one descriptor to the peer of a socket.
pub fn send_descriptor(socket: &impl AsRawFd, file: &impl AsRawFd) -> io::Result<()> {
    let mut control = rights_message(file.as_raw_fd());
    // SAFETY: The kernel only reads the header and these 24 bytes.
    unsafe {
        let mut message: libc::msghdr = zeroed();
        message.msg_control = control.as_mut_ptr().cast();
        message.msg_controllen = 24;
        check(syscall(libc::SYS_sendmsg, socket.as_raw_fd(), &raw const message, 0)).map(drop)
    }
}

/// Encodes a `struct cmsghdr` that passes a descriptor.
pub fn rights_message(number: RawFd) -> [u64; 3] {
    [20, from_int(libc::SOL_SOCKET) | from_int(libc::SCM_RIGHTS) << 32, from_int(number)]
}

pub fn interest(file: &impl AsRawFd, events: i16) -> pollfd {
    pollfd { fd: file.as_raw_fd(), events, revents: 0 }
}

/// Returns whether any descriptor is ready within some real time.
pub fn poll(interests: &mut [pollfd], timeout: Nanos) -> bool {
    let mut time = [timeout / SECOND, timeout % SECOND];
    loop {
        // SAFETY: The call writes to this many entries, and updates the two words of the time.
        let result = unsafe {
            syscall(
                libc::SYS_ppoll,
                interests.as_mut_ptr(),
                interests.len(),
                &raw mut time,
                null::<u64>(),
                8,
            )
        };
        match check(result) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            _ => return result > 0,
        }
    }
}

pub fn is_ready(file: &impl AsRawFd, events: i16, timeout: Nanos) -> bool {
    poll(&mut [interest(file, events)], timeout)
}

/// Lets the kernel work for a moment.
pub fn pause() {
    poll(&mut [], MILLISECOND / 4);
}

pub struct Epoll(pub OwnedFd);

impl Epoll {
    pub fn new() -> io::Result<Epoll> {
        // SAFETY: The argument is a number, and the call returns a new descriptor.
        unsafe { descriptor(libc::epoll_create1(libc::EPOLL_CLOEXEC).into()) }.map(Epoll)
    }

    fn change(
        &self,
        operation: c_int,
        file: &impl AsRawFd,
        mut event: libc::epoll_event,
    ) -> io::Result<()> {
        // SAFETY: The kernel only reads the event.
        check(unsafe {
            libc::epoll_ctl(self.0.as_raw_fd(), operation, file.as_raw_fd(), &raw mut event)
        })
        .map(drop)
    }

    /// Reports a thread once, when a file has one of some events of `poll`.
    pub fn add(&self, file: &impl AsRawFd, events: i16, thread: i32) -> io::Result<()> {
        let events = u32::from(events.cast_unsigned()) | libc::EPOLLONESHOT.cast_unsigned();
        self.change(libc::EPOLL_CTL_ADD, file, libc::epoll_event { events, u64: from_int(thread) })
    }

    pub fn remove(&self, file: &impl AsRawFd) {
        let _ = self.change(libc::EPOLL_CTL_DEL, file, libc::epoll_event { events: 0, u64: 0 });
    }

    /// Returns the threads whose files are ready, without waiting.
    pub fn take_ready(&self) -> Vec<i32> {
        let mut threads = Vec::new();
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 32];
        loop {
            // SAFETY: The call writes at most this many events.
            let count = unsafe { libc::epoll_wait(self.0.as_raw_fd(), events.as_mut_ptr(), 32, 0) };
            let ready = &events[..usize::try_from(count).unwrap_or(0)];
            threads.extend(ready.iter().filter_map(|event| i32::try_from(event.u64).ok()));
            if ready.len() < events.len() {
                return threads;
            }
        }
    }
}

fn count_bytes(socket: &impl AsRawFd, request: c_ulong) -> u64 {
    let mut count: c_int = 0;
    // SAFETY: The callers' requests write one int.
    unsafe { syscall(libc::SYS_ioctl, socket.as_raw_fd(), request, &raw mut count) };
    from_int(count)
}

pub fn unread_bytes(socket: &impl AsRawFd) -> u64 {
    const FIONREAD: c_ulong = 0x541b;
    count_bytes(socket, FIONREAD)
}

/// Returns whether TCP holds back some bytes. It is false for other protocols.
pub fn has_unsent_bytes(socket: &impl AsRawFd) -> bool {
    count_bytes(socket, SIOCOUTQNSD) > 0
}

pub fn awaits_acknowledgment(socket: &impl AsRawFd) -> bool {
    let mut info = [0_u32; 8];
    let mut length: libc::socklen_t = 32;
    // SAFETY: The call writes at most that length.
    unsafe {
        let info = info.as_mut_ptr().cast();
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info,
            &raw mut length,
        )
    };
    info[TCP_INFO_UNACKED] > 0
}
