//! The system calls that depend on time, and the seccomp filter that stops a thread at them.

use std::sync::LazyLock;

use libc::{BPF_JEQ, BPF_JGT, BPF_JSET, BPF_RET, sock_filter};
use seedlog_ptrace::bpf::{Program, allow, load, load_low, statement, stop};
use seedlog_ptrace::writes::WRITING;

use self::Condition::{AllClear, Always, AnySet, Equals, Futex, NonNull, NotStub, Positive};
use super::arch::{HIDES_CALL_IN_STOP, STUB_MARK, numbers};
use crate::Role;

pub const SYS_FUTEX_WAIT: i64 = 455;
/// The futex operations whose fourth argument is a timeout.
const TIMED_FUTEX_OPERATIONS: [i32; 5] = [
    libc::FUTEX_WAIT,
    libc::FUTEX_WAIT_BITSET,
    libc::FUTEX_WAIT_REQUEUE_PI,
    libc::FUTEX_LOCK_PI,
    libc::FUTEX_LOCK_PI2,
];
const NOT_A_FILE: i32 = libc::O_DIRECTORY | libc::O_PATH;
/// The first has other clocks, and the second other servers at the same ports.
const UNSUPPORTED_NAMESPACES: i32 = libc::CLONE_NEWTIME | libc::CLONE_NEWNET;
pub const NAMESPACES: &str = "time or network namespaces";

/// The module that handles a call.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Wait,
    Read,
    File,
    Rename,
    Timer,
    Timerfd,
    Socket,
    /// It may change the handler of the signal by which the counter is emulated.
    FaultHandler,
    /// It fails as on a kernel that lacks it, so that programs use the other calls.
    Absent,
    Unsupported(&'static str),
}

/// When a call stops. The numbers are indexes of arguments.
#[derive(Clone, Copy)]
enum Condition {
    Always,
    NonNull(u32),
    Positive(u32),
    Equals(u32, i32),
    AllClear(u32, i32),
    AnySet(u32, i32),
    Futex,
    NotStub,
}

/// The most frequent calls come first.
const CALLS: &[(i64, Condition, Kind)] = &[
    (libc::SYS_clock_gettime, NotStub, Kind::Read),
    (libc::SYS_futex, Futex, Kind::Wait),
    (numbers::POLL, Positive(2), Kind::Wait),
    (numbers::EPOLL_WAIT, Positive(3), Kind::Wait),
    (libc::SYS_epoll_pwait, Positive(3), Kind::Wait),
    (libc::SYS_epoll_pwait2, NonNull(3), Kind::Wait),
    (libc::SYS_ppoll, NonNull(2), Kind::Wait),
    (numbers::SELECT, NonNull(4), Kind::Wait),
    (libc::SYS_pselect6, NonNull(4), Kind::Wait),
    (libc::SYS_nanosleep, Always, Kind::Wait),
    (libc::SYS_clock_nanosleep, Always, Kind::Wait),
    (libc::SYS_futex_waitv, NonNull(3), Kind::Wait),
    (SYS_FUTEX_WAIT, NonNull(4), Kind::Wait),
    (libc::SYS_rt_sigtimedwait, NonNull(2), Kind::Wait),
    (libc::SYS_semtimedop, NonNull(3), Kind::Wait),
    (libc::SYS_mq_timedsend, NonNull(4), Kind::Wait),
    (libc::SYS_mq_timedreceive, NonNull(4), Kind::Wait),
    (libc::SYS_gettimeofday, NonNull(0), Kind::Read),
    (numbers::TIME, Always, Kind::Read),
    (libc::SYS_times, Always, Kind::Read),
    (libc::SYS_sysinfo, Always, Kind::Read),
    (numbers::OPEN, AllClear(1, NOT_A_FILE), Kind::File),
    (libc::SYS_openat, AllClear(2, NOT_A_FILE), Kind::File),
    (libc::SYS_openat2, Always, Kind::File),
    (numbers::STAT, Always, Kind::File),
    (numbers::LSTAT, Always, Kind::File),
    (libc::SYS_fstat, Always, Kind::File),
    (libc::SYS_newfstatat, Always, Kind::File),
    (libc::SYS_statx, Always, Kind::File),
    (numbers::UTIME, NonNull(1), Kind::File),
    (numbers::UTIMES, NonNull(1), Kind::File),
    (numbers::FUTIMESAT, NonNull(2), Kind::File),
    (libc::SYS_utimensat, NonNull(2), Kind::File),
    (numbers::RENAME, Always, Kind::Rename),
    (libc::SYS_renameat, Always, Kind::Rename),
    (libc::SYS_renameat2, Always, Kind::Rename),
    (numbers::ALARM, Always, Kind::Timer),
    (libc::SYS_setitimer, Always, Kind::Timer),
    (libc::SYS_getitimer, Always, Kind::Timer),
    (libc::SYS_timer_create, Always, Kind::Timer),
    (libc::SYS_timer_settime, Always, Kind::Timer),
    (libc::SYS_timer_gettime, Always, Kind::Timer),
    (libc::SYS_timer_getoverrun, Always, Kind::Timer),
    (libc::SYS_timer_delete, Always, Kind::Timer),
    (libc::SYS_timerfd_settime, Always, Kind::Timerfd),
    (libc::SYS_connect, Always, Kind::Socket),
    (libc::SYS_listen, Always, Kind::Socket),
    (libc::SYS_setsockopt, Always, Kind::Socket),
    (libc::SYS_rt_sigaction, Equals(0, libc::SIGSEGV), Kind::FaultHandler),
    (libc::SYS_io_uring_setup, Always, Kind::Absent),
    (libc::SYS_io_submit, Always, Kind::Unsupported("Linux AIO")),
    (libc::SYS_io_getevents, NonNull(4), Kind::Unsupported("Linux AIO")),
    (numbers::IO_PGETEVENTS, NonNull(4), Kind::Unsupported("Linux AIO")),
    (libc::SYS_recvmmsg, NonNull(4), Kind::Unsupported("the timeout of recvmmsg")),
    (libc::SYS_adjtimex, Always, Kind::Unsupported("adjtimex")),
    (libc::SYS_clock_adjtime, Always, Kind::Unsupported("adjtimex")),
    (libc::SYS_ptrace, Always, Kind::Unsupported("ptrace")),
    (libc::SYS_setns, Always, Kind::Unsupported(NAMESPACES)),
    (libc::SYS_unshare, AnySet(0, UNSUPPORTED_NAMESPACES), Kind::Unsupported(NAMESPACES)),
];

/// The calls that an observer needs. In real time, they take the place of `CALLS`.
const OBSERVED_CALLS: &[(i64, Condition)] = &[
    (numbers::OPEN, AnySet(1, WRITING)),
    (libc::SYS_openat, AnySet(2, WRITING)),
    (numbers::RENAME, Always),
    (libc::SYS_renameat, Always),
    (libc::SYS_renameat2, Always),
    (libc::SYS_connect, Always),
    (libc::SYS_listen, Always),
];

/// The waits that an ignored signal ends under a tracer, also without a timeout. To restart one
/// where a later stop hides its arguments, the tracer has to see it begin.
const INTERRUPTIBLE_CALLS: &[(i64, Condition)] = &[
    (libc::SYS_epoll_pwait, NonNull(3)),
    (libc::SYS_epoll_pwait2, Always),
    (libc::SYS_rt_sigtimedwait, Always),
    (libc::SYS_semtimedop, Always),
    (libc::SYS_semop, Always),
];

/// Returns the filter for a kind of process.
pub fn of(role: Role) -> &'static [sock_filter] {
    static APPLICATION: LazyLock<Vec<sock_filter>> = LazyLock::new(|| build(Role::Application));
    static SERVER: LazyLock<Vec<sock_filter>> = LazyLock::new(|| build(Role::Server));
    static REAL_TIME: LazyLock<Vec<sock_filter>> = LazyLock::new(|| build(Role::RealTime));
    match role {
        Role::RealTime => &REAL_TIME,
        Role::Application => &APPLICATION,
        Role::Server => &SERVER,
    }
}

pub fn kind_of(number: i64) -> Kind {
    if INTERRUPTIBLE_CALLS.iter().any(|(known, _)| *known == number) {
        return Kind::Wait;
    }
    let found = CALLS.iter().find(|(known, ..)| *known == number);
    found.map_or(Kind::Unsupported("32-bit system calls"), |(.., kind)| *kind)
}

fn compile(condition: Condition) -> Vec<sock_filter> {
    let program = Program::default();
    let program = match condition {
        Always => program.then(stop()),
        NonNull(argument) => program
            .then(load_low(argument))
            .when(BPF_JGT, 0, &[stop()])
            .then(load(20 + 8 * argument))
            .when(BPF_JGT, 0, &[stop()])
            .then(allow()),
        Positive(argument) => program
            .then(load_low(argument))
            .when(BPF_JEQ, 0, &[allow()])
            .when(BPF_JGT, i32::MAX.cast_unsigned(), &[allow()])
            .then(stop()),
        AllClear(argument, flags) => program
            .then(load_low(argument))
            .when(BPF_JSET, flags.cast_unsigned(), &[allow()])
            .then(stop()),
        AnySet(argument, flags) => program
            .then(load_low(argument))
            .when(BPF_JSET, flags.cast_unsigned(), &[stop()])
            .then(allow()),
        Equals(argument, value) => program
            .then(load_low(argument))
            .when(BPF_JEQ, value.cast_unsigned(), &[stop()])
            .then(allow()),
        NotStub => program.then(load_low(2)).when(BPF_JEQ, STUB_MARK, &[allow()]).then(stop()),
        Futex => {
            let mask = libc::FUTEX_CMD_MASK.cast_unsigned();
            let mut program =
                program.then(load_low(1)).then(statement(libc::BPF_ALU | libc::BPF_AND, mask));
            for operation in TIMED_FUTEX_OPERATIONS {
                program = program.when(BPF_JEQ, operation.cast_unsigned(), &compile(NonNull(3)));
            }
            program.then(allow())
        }
    };
    program.0
}

fn build(role: Role) -> Vec<sock_filter> {
    let mut program = Program::for_native_calls(stop());
    if HIDES_CALL_IN_STOP {
        for (number, condition) in INTERRUPTIBLE_CALLS {
            program = program.on_call(*number, &compile(*condition));
        }
    }
    if role == Role::RealTime {
        for (number, condition) in OBSERVED_CALLS {
            program = program.on_call(*number, &compile(*condition));
        }
        return program.then(allow()).0;
    }
    for (number, condition, kind) in CALLS {
        if role == Role::Server && matches!(kind, Kind::File | Kind::Rename | Kind::FaultHandler) {
            continue;
        }
        program = program.on_call(*number, &compile(*condition));
    }
    if role == Role::Server {
        // The error number 0 makes a call succeed without running.
        let succeed = statement(BPF_RET, libc::SECCOMP_RET_ERRNO);
        for number in [libc::SYS_fsync, libc::SYS_fdatasync] {
            program = program.on_call(number, &[succeed]);
        }
    }
    program.then(allow()).0
}
