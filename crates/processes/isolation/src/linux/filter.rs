//! The seccomp filter of isolated processes.
//!
//! A notification takes precedence over a stop for a tracer, so the simulated clock does not see
//! these calls.

use std::io;
use std::os::fd::OwnedFd;

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_JSET, BPF_LD, BPF_RET, sock_filter};

use super::identity::ID_CALLS;
use super::sys;

const AUDIT_ARCH: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };
const X32_SYSCALL_BIT: u32 = 0x4000_0000;
/// The offsets of the fields of `struct seccomp_data`.
const NUMBER: u32 = 0;
const ARCHITECTURE: u32 = 4;
const ARGUMENTS: u32 = 16;

type Block = Vec<sock_filter>;

pub struct Filter(Block);

fn instruction(code: u32, value: u32) -> sock_filter {
    sock_filter { code: u16::try_from(code).expect("a code has 16 bits"), jt: 0, jf: 0, k: value }
}

fn finish(action: u32) -> Block {
    vec![instruction(BPF_RET, action)]
}

fn fail(error: i32) -> Block {
    finish(libc::SECCOMP_RET_ERRNO | error.cast_unsigned())
}

/// Runs a block if a field passes a test.
fn when(field: u32, test: u32, value: u32, block: &[sock_filter]) -> Block {
    let jf = u8::try_from(block.len()).expect("a block is short");
    let jump = sock_filter { jf, ..instruction(BPF_JMP | test, value) };
    [&[instruction(BPF_LD | BPF_ABS, field), jump], block].concat()
}

fn on_call(number: i64, block: &[sock_filter]) -> Block {
    when(NUMBER, BPF_JEQ, u32::try_from(number).expect("the number is positive"), block)
}

fn on_argument(index: u32, test: u32, value: i32, block: &[sock_filter]) -> Block {
    when(ARGUMENTS + 8 * index, test, value.cast_unsigned(), block)
}

impl Filter {
    pub fn new() -> Filter {
        Filter::with(Block::new())
    }

    /// Returns the filter for root in a container.
    pub fn for_root() -> Filter {
        let notify = finish(libc::SECCOMP_RET_USER_NOTIF);
        let calls = ID_CALLS.iter().flat_map(|call| on_call(call.number, &notify));
        // It precedes a switch of users. The error number 0 makes it succeed without running.
        Filter::with(calls.chain(on_call(libc::SYS_setgroups, &fail(0))).collect())
    }

    fn with(further_calls: Block) -> Filter {
        let notify = finish(libc::SECCOMP_RET_USER_NOTIF);
        let unsupported = fail(libc::EOPNOTSUPP);
        let unknown_family = fail(libc::EAFNOSUPPORT);
        let native = [
            when(NUMBER, BPF_JGE, X32_SYSCALL_BIT, &fail(libc::ENOSYS)),
            on_call(libc::SYS_connect, &notify),
            on_call(libc::SYS_listen, &notify),
            on_call(libc::SYS_getpeername, &notify),
            // These would connect without `connect`.
            on_call(libc::SYS_io_uring_setup, &fail(libc::ENOSYS)),
            on_call(libc::SYS_sendmsg, &on_argument(2, BPF_JSET, libc::MSG_FASTOPEN, &unsupported)),
            on_call(libc::SYS_sendto, &on_argument(3, BPF_JSET, libc::MSG_FASTOPEN, &unsupported)),
            // The address may be that of a Unix socket.
            on_call(libc::SYS_sendto, &on_argument(5, BPF_JGE, 1, &notify)),
            // A network namespace does not confine this family.
            on_call(libc::SYS_socket, &on_argument(0, BPF_JEQ, libc::AF_VSOCK, &unknown_family)),
            further_calls,
            finish(libc::SECCOMP_RET_ALLOW),
        ];
        let native = when(ARCHITECTURE, BPF_JEQ, AUDIT_ARCH, &native.concat());
        Filter([native, finish(libc::SECCOMP_RET_KILL_PROCESS)].concat())
    }

    /// Applies the filter to the calling process, and returns its listener.
    pub fn install(&self) -> io::Result<OwnedFd> {
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // Since Linux 5.19, signals can be kept from interrupting a call that is being handled.
        sys::install_filter(&self.0, flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
            .or_else(|_| sys::install_filter(&self.0, flags))
    }
}
