//! Safe wrappers of system calls.
#![expect(unsafe_code, reason = "the standard library lacks these calls")]

use std::ffi::{CStr, CString, c_int, c_long, c_ulong, c_void};
use std::io::{self, Write as _};
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::ptr::{null_mut, without_provenance_mut};
use std::time::Duration;

use libc::{iovec, pollfd, seccomp_notif, seccomp_notif_resp, sock_filter, syscall};

const CHILD_STACK_SIZE: usize = 256 * 1024;
const OPEN_TREE_CLONE: c_int = 1;
const MOVE_MOUNT_F_EMPTY_PATH: c_int = 0x04;
const MOVE_MOUNT_T_SYMLINKS: c_int = 0x10;
const MOUNT_ATTR_RDONLY: u64 = 1;
const LANDLOCK_CREATE_RULESET_VERSION: c_int = 1;
const LANDLOCK_RULE_PATH_BENEATH: c_int = 1;
/// The filter passes `sendmsg` if its unused fourth argument is this. A command can then send the
/// listener of that filter, which nothing serves yet.
pub const UNFILTERED: u32 = 0x5eed_106f;
pub const NO_INTEREST: pollfd = pollfd { fd: -1, events: 0, revents: 0 };

fn check(result: impl Into<c_long>) -> io::Result<c_long> {
    let result = result.into();
    if result == -1 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

pub fn c_string(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

/// Repeats a call while signals interrupt it.
pub fn retry<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// # Safety
/// The result must be that of a call that returns a new descriptor.
unsafe fn descriptor(result: c_long) -> io::Result<OwnedFd> {
    let number = c_int::try_from(check(result)?).expect("a descriptor is an int");
    // SAFETY: It has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(number) })
}

/// A child that has exited. It stays in `/proc` until this is dropped.
pub struct Zombie(pub c_int);

impl Drop for Zombie {
    fn drop(&mut self) {
        // SAFETY: The call writes nothing for a null pointer.
        let _ = retry(|| check(unsafe { libc::waitpid(self.0, null_mut(), libc::__WALL) }));
    }
}

pub struct Finished<T> {
    pub value: T,
    pub child: Zombie,
}

/// Runs a function in a child process that shares the memory and the descriptors of this one,
/// because a process with threads cannot change its user namespace. The function must not allocate
/// or lock: it would wait forever if this process were killed.
pub fn in_child<T>(mut function: impl FnMut() -> io::Result<T>) -> io::Result<Finished<T>> {
    extern "C" fn start(argument: *mut c_void) -> c_int {
        // SAFETY: This is the pointer to `run`, whose thread is suspended.
        unsafe { (*argument.cast::<&mut dyn FnMut()>())() };
        0
    }
    // A seccomp profile may kill the child.
    let mut result = Err(io::Error::from_raw_os_error(libc::EPERM));
    let mut run: &mut dyn FnMut() = &mut || result = function();
    let mut stack = Vec::<u128>::with_capacity(CHILD_STACK_SIZE / size_of::<u128>());
    let top = stack.spare_capacity_mut().as_mut_ptr_range().end;
    let flags = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_FILES;
    // SAFETY: The child has an aligned stack of its own and runs no signal handlers. This thread is
    // suspended until the child exits, so the child can use its borrows and thread-local values.
    let child = unsafe {
        let mut all = zeroed();
        let mut previous = zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut previous);
        let id = libc::clone(start, top.cast(), flags, (&raw mut run).cast());
        let child = check(id).map(|_| Zombie(id));
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const previous, null_mut());
        child?
    };
    Ok(Finished { value: result?, child })
}

/// The function runs after a fork, so it must not allocate or lock.
pub fn before_exec(
    command: &mut Command,
    function: impl FnMut() -> io::Result<()> + Send + Sync + 'static,
) {
    // SAFETY: The callers make nothing but system calls.
    unsafe { command.pre_exec(function) };
}

pub fn user_id() -> u32 {
    // SAFETY: The call has no arguments.
    unsafe { libc::geteuid() }
}

pub fn group_id() -> u32 {
    // SAFETY: The call has no arguments.
    unsafe { libc::getegid() }
}

pub fn unshare(kind: c_int) -> io::Result<()> {
    // SAFETY: The argument is a number.
    check(unsafe { libc::unshare(kind) }).map(drop)
}

pub fn enter(namespace: &impl AsRawFd) -> io::Result<()> {
    // SAFETY: The arguments are numbers.
    check(unsafe { libc::setns(namespace.as_raw_fd(), 0) }).map(drop)
}

/// For a new file system, `source` is its type.
pub fn mount(source: &CStr, target: &CStr, flags: c_ulong) -> io::Result<()> {
    mount_with(source, target, flags, c"")
}

pub fn mount_with(source: &CStr, target: &CStr, flags: c_ulong, options: &CStr) -> io::Result<()> {
    let source = source.as_ptr();
    let options = options.as_ptr().cast();
    // SAFETY: The call reads terminated strings.
    check(unsafe { libc::mount(source, target.as_ptr(), source, flags, options) }).map(drop)
}

/// Returns a bind mount that is not attached yet.
pub fn clone_tree(source: &CStr) -> io::Result<OwnedFd> {
    let flags = OPEN_TREE_CLONE | libc::O_CLOEXEC | libc::AT_RECURSIVE;
    // SAFETY: The call reads a terminated string, and returns a new descriptor.
    unsafe { descriptor(syscall(libc::SYS_open_tree, libc::AT_FDCWD, source.as_ptr(), flags)) }
}

pub fn attach_tree(tree: &OwnedFd, target: &CStr) -> io::Result<()> {
    let flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_SYMLINKS;
    let tree = tree.as_raw_fd();
    // SAFETY: The call reads terminated strings.
    check(unsafe {
        syscall(libc::SYS_move_mount, tree, c"".as_ptr(), libc::AT_FDCWD, target.as_ptr(), flags)
    })
    .map(drop)
}

/// Changes whether a mount is read-only. With `AT_RECURSIVE`, that includes the mounts below it.
pub fn set_read_only(target: &CStr, flags: c_int, is_read_only: bool) -> io::Result<()> {
    // A `struct mount_attr` begins with the attributes to set, and those to clear.
    let mut attributes = [0_u64; 4];
    attributes[usize::from(!is_read_only)] = MOUNT_ATTR_RDONLY;
    let size = size_of_val(&attributes);
    // SAFETY: The call reads a terminated string, and this many bytes.
    check(unsafe {
        syscall(libc::SYS_mount_setattr, libc::AT_FDCWD, target.as_ptr(), flags, &attributes, size)
    })
    .map(drop)
}

/// Gives the calling process a host name of its own.
pub fn set_private_host_name(name: &str) -> io::Result<()> {
    unshare(libc::CLONE_NEWUTS)?;
    // SAFETY: The call reads this many bytes.
    check(unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) }).map(drop)
}

/// The old root is then out of reach.
pub fn make_current_directory_root() -> io::Result<()> {
    // SAFETY: The call reads terminated strings.
    check(unsafe { syscall(libc::SYS_pivot_root, c".".as_ptr(), c".".as_ptr()) })?;
    unmount(c".")
}

/// Returns in a copy of this forked process, which has the same parent, leads a session, and is
/// PID 1 of a new namespace. This process writes the ID of that copy to a socket, and exits.
pub fn continue_as_init(mut socket: &UnixStream) -> io::Result<()> {
    unshare(libc::CLONE_NEWPID)?;
    let flags = c_long::from(libc::CLONE_PARENT | libc::SIGCHLD);
    // SAFETY: Without a stack, the call is a fork. This process has one thread.
    let id = check(unsafe { syscall(libc::SYS_clone, flags, 0_u64, 0_u64, 0_u64, 0_u64) })?;
    if let Ok(id @ 1..) = u32::try_from(id) {
        let _ = socket.write_all(&id.to_ne_bytes());
        // SAFETY: The argument is a number.
        unsafe { libc::_exit(0) };
    }
    // SAFETY: The call has no arguments.
    check(unsafe { libc::setsid() }).map(drop)
}

pub fn unmount(target: &CStr) -> io::Result<()> {
    // SAFETY: The call reads a terminated string.
    check(unsafe { libc::umount2(target.as_ptr(), libc::MNT_DETACH) }).map(drop)
}

/// A process without capabilities must do this before it restricts itself.
pub fn forbid_new_privileges() -> io::Result<()> {
    // SAFETY: The arguments are numbers.
    check(unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64) }).map(drop)
}

pub fn landlock_version() -> io::Result<c_long> {
    let flags = LANDLOCK_CREATE_RULESET_VERSION;
    // SAFETY: With this flag, the call reads no memory.
    check(unsafe { syscall(libc::SYS_landlock_create_ruleset, 0_u64, 0_u64, flags) })
}

/// Returns a Landlock ruleset that denies some rights, apart from where a rule allows them.
pub fn create_ruleset(rights: u64) -> io::Result<OwnedFd> {
    // SAFETY: The call reads one word, and returns a new descriptor.
    unsafe { descriptor(syscall(libc::SYS_landlock_create_ruleset, &raw const rights, 8_u64, 0)) }
}

pub fn add_rule(ruleset: &OwnedFd, file: &impl AsRawFd, rights: u64) -> io::Result<()> {
    let rule = [&rights.to_ne_bytes()[..], &file.as_raw_fd().to_ne_bytes()].concat();
    let kind = LANDLOCK_RULE_PATH_BENEATH;
    // SAFETY: The call reads the 12 bytes of a `struct landlock_path_beneath_attr`.
    check(unsafe {
        syscall(libc::SYS_landlock_add_rule, ruleset.as_raw_fd(), kind, rule.as_ptr(), 0)
    })
    .map(drop)
}

pub fn restrict_self(ruleset: &OwnedFd) -> io::Result<()> {
    // SAFETY: The arguments are numbers.
    check(unsafe { syscall(libc::SYS_landlock_restrict_self, ruleset.as_raw_fd(), 0) }).map(drop)
}

/// Returns the descriptor that receives the notifications of the filter.
pub fn install_filter(filter: &[sock_filter], flags: c_ulong) -> io::Result<OwnedFd> {
    let len = u16::try_from(filter.len()).expect("the filter is short");
    let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut() };
    let mode = libc::SECCOMP_SET_MODE_FILTER;
    let flags = flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
    // SAFETY: The kernel only reads the program, and returns a new descriptor.
    unsafe { descriptor(syscall(libc::SYS_seccomp, mode, flags, &raw const program)) }
}

pub fn receive_notification(listener: &OwnedFd) -> io::Result<seccomp_notif> {
    // SAFETY: The struct consists of integers, and the request fills exactly this type.
    unsafe {
        let mut notification: seccomp_notif = zeroed();
        let request = libc::SECCOMP_IOCTL_NOTIF_RECV;
        check(libc::ioctl(listener.as_raw_fd(), request, &raw mut notification))?;
        Ok(notification)
    }
}

pub fn is_pending(listener: &OwnedFd, id: u64) -> bool {
    // The first number of SECCOMP_IOCTL_NOTIF_ID_VALID, which all versions of Linux accept.
    let request = libc::_IOR::<u64>(b'!'.into(), 2);
    // SAFETY: The request reads exactly this type.
    retry(|| check(unsafe { libc::ioctl(listener.as_raw_fd(), request, &raw const id) })).is_ok()
}

pub fn respond(listener: &OwnedFd, mut response: seccomp_notif_resp) -> io::Result<()> {
    let request = libc::SECCOMP_IOCTL_NOTIF_SEND;
    // SAFETY: The request reads exactly this type.
    retry(|| check(unsafe { libc::ioctl(listener.as_raw_fd(), request, &raw mut response) }))
        .map(drop)
}

/// Gives the process of a call a copy of a descriptor, and returns its number there. `flags` are
/// those of the request, and `open_flags` those of the copy.
pub fn add_descriptor(
    listener: &OwnedFd,
    id: u64,
    source: &impl AsRawFd,
    flags: u32,
    open_flags: u32,
) -> io::Result<c_long> {
    let srcfd = source.as_raw_fd().cast_unsigned();
    let addition =
        libc::seccomp_notif_addfd { id, flags, srcfd, newfd: 0, newfd_flags: open_flags };
    let request = libc::SECCOMP_IOCTL_NOTIF_ADDFD;
    // SAFETY: The request reads exactly this type.
    retry(|| check(unsafe { libc::ioctl(listener.as_raw_fd(), request, &raw const addition) }))
}

/// Duplicates a descriptor of another process. The flags are those of pidfd_open(2).
pub fn duplicate(process: u32, flags: u32, number: c_int) -> io::Result<OwnedFd> {
    // SAFETY: The arguments are numbers, and each call returns a new descriptor.
    unsafe {
        let process = descriptor(syscall(libc::SYS_pidfd_open, process, flags))?;
        descriptor(syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), number, 0))
    }
}

#[derive(Clone, Copy)]
pub enum Access {
    Read,
    Write,
}

/// Copies bytes from or to the memory of another process.
pub fn copy_memory(access: Access, thread: u32, address: u64, bytes: &mut [u8]) -> io::Result<()> {
    let number = match access {
        Access::Read => libc::SYS_process_vm_readv,
        Access::Write => libc::SYS_process_vm_writev,
    };
    let address = usize::try_from(address).map_err(io::Error::other)?;
    let local = iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let remote = iovec { iov_base: without_provenance_mut(address), iov_len: bytes.len() };
    // SAFETY: In this process, the call accesses only `bytes`.
    let copied = check(unsafe {
        syscall(number, thread, &raw const local, 1_u64, &raw const remote, 1_u64, 0_u64)
    })?;
    let is_complete = usize::try_from(copied) == Ok(bytes.len());
    if is_complete { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::EFAULT)) }
}

/// A `cmsghdr` of the kernel with one descriptor.
#[repr(C)]
#[derive(Default)]
struct Rights {
    length: usize,
    level: c_int,
    kind: c_int,
    descriptor: c_int,
}

impl Rights {
    const LENGTH: usize = 20;

    /// Calls `sendmsg` or `recvmsg` with one byte.
    fn transfer(&mut self, number: c_long, socket: &UnixStream, flags: c_int) -> io::Result<()> {
        let mut byte = 0_u8;
        let mut data = iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
        // SAFETY: Zeros are a valid header, and its buffers have the given lengths.
        unsafe {
            let mut message: libc::msghdr = zeroed();
            message.msg_iov = &raw mut data;
            message.msg_iovlen = 1;
            message.msg_control = (&raw mut *self).cast();
            message.msg_controllen = 24;
            let socket = socket.as_raw_fd();
            retry(|| check(syscall(number, socket, &raw mut message, flags, UNFILTERED)))?;
            if message.msg_flags & libc::MSG_CTRUNC != 0 {
                return Err(io::Error::from_raw_os_error(libc::EMFILE));
            }
        }
        Ok(())
    }
}

pub fn send_descriptor(socket: &UnixStream, descriptor: &OwnedFd) -> io::Result<()> {
    let mut rights = Rights {
        length: Rights::LENGTH,
        level: libc::SOL_SOCKET,
        kind: libc::SCM_RIGHTS,
        descriptor: descriptor.as_raw_fd(),
    };
    rights.transfer(libc::SYS_sendmsg, socket, libc::MSG_NOSIGNAL)
}

/// Returns `None` if the other end was closed.
pub fn receive_descriptor(socket: UnixStream) -> io::Result<Option<OwnedFd>> {
    let mut rights = Rights::default();
    rights.transfer(libc::SYS_recvmsg, &socket, libc::MSG_CMSG_CLOEXEC)?;
    let is_received = rights.length == Rights::LENGTH && rights.kind == libc::SCM_RIGHTS;
    // SAFETY: The call has created this descriptor.
    is_received.then(|| unsafe { descriptor(rights.descriptor.into()) }).transpose()
}

pub fn interest(descriptor: &impl AsRawFd, events: i16) -> pollfd {
    pollfd { fd: descriptor.as_raw_fd(), events, revents: 0 }
}

pub fn poll(interests: &mut [pollfd], timeout: Option<Duration>) -> io::Result<()> {
    let count = interests.len().try_into().map_err(io::Error::other)?;
    let millis = timeout.map_or(-1, |time| time.as_millis().try_into().unwrap_or(c_int::MAX));
    // SAFETY: The call accesses this many structs.
    retry(|| check(unsafe { libc::poll(interests.as_mut_ptr(), count, millis) })).map(drop)
}

/// Resets a TCP connection at once, even if a forked process has a copy of the descriptor.
pub fn reset(socket: &impl AsRawFd) {
    let unspecified = libc::sockaddr { sa_family: 0, sa_data: [0; 14] };
    // SAFETY: The call reads the 16 bytes of the address.
    unsafe { libc::connect(socket.as_raw_fd(), &raw const unspecified, 16) };
}
