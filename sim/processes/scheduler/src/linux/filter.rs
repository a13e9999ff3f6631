//! The seccomp filter. It stops a thread at every call that is not known to be harmless.

use libc::{BPF_ALU, BPF_AND, BPF_JEQ, BPF_JSET, sock_filter};
use seedlog_ptrace::bpf::{Program, allow, fail, load_low, statement, stop};
use seedlog_ptrace::numbers;

use crate::Settings;

/// The bits of an `ioctl` request that name its driver, and their value for seccomp.
const IOCTL_TYPE: u32 = 0xff00;
const SECCOMP_IOCTL: u32 = 0x2100;

/// The flags with which opening a file can change a time.
pub const CHANGING: i32 = libc::O_CREAT | libc::O_TRUNC;

/// These are frequent, never wait, and depend on neither time nor chance.
const UNTRACED: &[i64] = &[
    libc::SYS_munmap,
    libc::SYS_mprotect,
    libc::SYS_mremap,
    libc::SYS_madvise,
    libc::SYS_brk,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_close,
    libc::SYS_dup,
    libc::SYS_lseek,
    libc::SYS_copy_file_range,
    libc::SYS_fchmod,
    libc::SYS_fchown,
    libc::SYS_fchownat,
    numbers::ACCESS,
    libc::SYS_faccessat,
    numbers::READLINK,
    libc::SYS_readlinkat,
    libc::SYS_getdents64,
    libc::SYS_getcwd,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_getuid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getegid,
    libc::SYS_prlimit64,
    libc::SYS_set_robust_list,
    libc::SYS_epoll_ctl,
    libc::SYS_getsockname,
    libc::SYS_getpeername,
    libc::SYS_getsockopt,
    libc::SYS_process_vm_readv,
    libc::SYS_process_vm_writev,
    libc::SYS_pidfd_getfd,
];

const STATS: &[i64] =
    &[numbers::STAT, numbers::LSTAT, libc::SYS_fstat, libc::SYS_newfstatat, libc::SYS_statx];

fn stop_if(argument: u32, test: u32, values: &[i32]) -> Vec<sock_filter> {
    let mut program = Program::default().then(load_low(argument));
    for value in values {
        program = program.when(test, value.cast_unsigned(), &[stop()]);
    }
    program.then(allow()).0
}

fn stop_unless(argument: u32, flag: i32) -> Vec<sock_filter> {
    let program = Program::default().then(load_low(argument));
    program.when(BPF_JSET, flag.cast_unsigned(), &[allow()]).then(stop()).0
}

pub fn build(settings: &Settings) -> Vec<sock_filter> {
    let ioctl = Program::default()
        .then(load_low(1))
        .then(statement(BPF_ALU | BPF_AND, IOCTL_TYPE))
        .when(BPF_JEQ, SECCOMP_IOCTL, &[stop()])
        .then(allow());
    let mut program = Program::for_native_calls(fail(libc::ENOSYS))
        .keep_dumpable()
        .on_call(libc::SYS_recvmsg, &stop_unless(2, libc::MSG_DONTWAIT))
        .on_call(libc::SYS_recvfrom, &stop_unless(3, libc::MSG_DONTWAIT))
        .on_call(libc::SYS_mmap, &stop_if(3, BPF_JSET, &[libc::MAP_STACK]))
        .on_call(libc::SYS_openat, &stop_if(2, BPF_JSET, &[CHANGING]))
        .on_call(numbers::OPEN, &stop_if(1, BPF_JSET, &[CHANGING]))
        .on_call(libc::SYS_fcntl, &stop_if(1, BPF_JEQ, &[libc::F_SETLKW, libc::F_OFD_SETLKW]))
        .on_call(libc::SYS_rt_sigaction, &stop_if(0, BPF_JEQ, &[libc::SIGSEGV]))
        .on_call(libc::SYS_ioctl, &ioctl.0)
        .on_call(libc::SYS_wait4, &stop_unless(2, libc::WNOHANG));
    let stats = if settings.has_real_file_times { STATS } else { &[] };
    for number in UNTRACED.iter().chain(stats) {
        program = program.on_call(*number, &[allow()]);
    }
    program.then(stop()).0
}
