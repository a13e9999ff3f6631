//! The seccomp filters of isolated processes.

use std::io;
use std::os::fd::OwnedFd;

use libc::{BPF_JEQ, BPF_JGE, BPF_JSET, BPF_RET, sock_filter};
use seedlog_ptrace::bpf::{Program, allow, fail, load_low, statement};
use seedlog_ptrace::numbers;

use super::changes::{ATTRIBUTE_CALLS, ENTRY_CALLS, OPEN_CALLS, WRITING};
use super::identity::ID_CALLS;
use super::sys::{self, UNFILTERED};

pub struct Filter(Vec<sock_filter>);

fn notify() -> sock_filter {
    statement(BPF_RET, libc::SECCOMP_RET_USER_NOTIF)
}

/// Begins a block that returns an action if an argument passes a test.
fn on_argument(index: usize, test: u32, value: i32, action: sock_filter) -> Program {
    let index = u32::try_from(index).expect("a call has six arguments");
    Program::default().then(load_low(index)).when(test, value.cast_unsigned(), &[action])
}

/// Begins a block for a send. With Fast Open, it would connect without `connect`.
fn on_send(flags: usize) -> Program {
    on_argument(flags, BPF_JSET, libc::MSG_FASTOPEN, fail(libc::EOPNOTSUPP))
}

fn notify_of(program: Program, numbers: impl IntoIterator<Item = i64>) -> Program {
    numbers.into_iter().fold(program, |program, number| program.on_call(number, &[notify()]))
}

/// Returns what every filter begins with.
fn connections() -> Program {
    let program = Program::for_native_calls(statement(BPF_RET, libc::SECCOMP_RET_KILL_PROCESS));
    notify_of(program, [libc::SYS_connect, libc::SYS_listen, libc::SYS_getpeername])
        .keep_dumpable()
        // A ring makes calls that no filter sees.
        .on_call(libc::SYS_io_uring_setup, &[fail(libc::ENOSYS)])
}

/// Adds the calls with which a command could reach the machine's Unix sockets, files or processes.
fn with_machine_access(mut program: Program) -> Program {
    let send_to = on_send(3).then(load_low(5)).when(BPF_JGE, 1, &[notify()]).then(allow());
    let send_message = on_send(2).then(load_low(3)).when(BPF_JEQ, UNFILTERED, &[allow()]);
    for (number, flags) in OPEN_CALLS {
        let block = on_argument(flags, BPF_JSET, WRITING, notify()).then(allow());
        program = program.on_call(number, &block.0);
    }
    let others = [libc::SYS_bind, libc::SYS_kill, libc::SYS_pidfd_send_signal];
    notify_of(program, ENTRY_CALLS.iter().map(|call| call.number).chain(others))
        .on_call(libc::SYS_sendto, &send_to.0)
        .on_call(libc::SYS_sendmsg, &send_message.then(notify()).0)
        .on_call(libc::SYS_sendmmsg, &on_send(3).then(notify()).0)
        // Programs then use `openat`, as on an older kernel.
        .on_call(libc::SYS_openat2, &[fail(libc::ENOSYS)])
}

/// Refuses the only family that a network namespace does not confine.
fn without_vsock(program: Program) -> Program {
    let block = on_argument(0, BPF_JEQ, libc::AF_VSOCK, fail(libc::EAFNOSUPPORT));
    program.on_call(libc::SYS_socket, &block.then(allow()).0)
}

impl Filter {
    fn of(program: Program) -> Filter {
        Filter(program.then(allow()).0)
    }

    pub fn in_namespaces() -> Filter {
        Filter::of(without_vsock(with_machine_access(connections())))
    }

    pub fn without_namespaces() -> Filter {
        let mut socket = on_argument(0, BPF_JEQ, libc::AF_INET, notify());
        socket = socket.when(BPF_JEQ, libc::AF_INET6.cast_unsigned(), &[notify()]);
        for family in [libc::AF_UNIX, libc::AF_NETLINK, libc::AF_ALG] {
            socket = socket.when(BPF_JEQ, family.cast_unsigned(), &[allow()]);
        }
        // These may return the source of a DNS response, which resolvers check. Clients that
        // receive everything with `recvmsg` pass this flag, and resolvers do not.
        let receive_from = on_argument(4, BPF_JGE, 1, notify()).then(allow());
        let receive_message = on_argument(2, BPF_JSET, libc::MSG_DONTWAIT, allow()).then(notify());
        let mut program = with_machine_access(connections())
            .on_call(libc::SYS_socket, &socket.then(fail(libc::EAFNOSUPPORT)).0)
            .on_call(libc::SYS_recvfrom, &receive_from.0)
            .on_call(libc::SYS_recvmsg, &receive_message.0);
        for number in [numbers::SETXATTRAT, numbers::REMOVEXATTRAT, numbers::FILE_SETATTR] {
            program = program.on_call(number, &[fail(libc::ENOSYS)]);
        }
        let attributes = ATTRIBUTE_CALLS.iter().map(|call| call.number);
        Filter::of(notify_of(program, attributes.chain([libc::SYS_getsockname])))
    }

    /// A container has no sockets, files or processes but its own.
    pub fn for_container(is_root: bool) -> Filter {
        let program = without_vsock(connections())
            .on_call(libc::SYS_sendto, &on_send(3).then(allow()).0)
            .on_call(libc::SYS_sendmsg, &on_send(2).then(allow()).0);
        if !is_root {
            return Filter::of(program);
        }
        // This call precedes a switch of users.
        let program = program.on_call(libc::SYS_setgroups, &[fail(0)]);
        Filter::of(notify_of(program, ID_CALLS.iter().map(|call| call.number)))
    }

    /// Applies the filter to the calling process, and returns its listener.
    pub fn install(&self) -> io::Result<OwnedFd> {
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // Since Linux 5.19, signals can be kept from interrupting a call that is being handled.
        sys::install_filter(&self.0, flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
            .or_else(|_| sys::install_filter(&self.0, flags))
    }
}
