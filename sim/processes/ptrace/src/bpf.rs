//! Builds seccomp filters.

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_RET, sock_filter};

use crate::numbers::{AUDIT_ARCH, FIRST_FOREIGN_CALL};

pub fn statement(code: u32, value: u32) -> sock_filter {
    sock_filter { code: u16::try_from(code).expect("a code has 16 bits"), jt: 0, jf: 0, k: value }
}

/// Loads a field of `struct seccomp_data`.
pub fn load(offset: u32) -> sock_filter {
    statement(BPF_LD | BPF_ABS, offset)
}

pub fn load_low(argument: u32) -> sock_filter {
    load(16 + 8 * argument)
}

pub fn allow() -> sock_filter {
    statement(BPF_RET, libc::SECCOMP_RET_ALLOW)
}

pub fn stop() -> sock_filter {
    statement(BPF_RET, libc::SECCOMP_RET_TRACE)
}

/// Makes a call fail. With the error number 0, it succeeds without running.
pub fn fail(error: i32) -> sock_filter {
    statement(BPF_RET, libc::SECCOMP_RET_ERRNO | error.cast_unsigned())
}

#[derive(Default)]
pub struct Program(pub Vec<sock_filter>);

impl Program {
    /// Begins a filter that returns `foreign` for another ABI, and else loads the call's number.
    pub fn for_native_calls(foreign: sock_filter) -> Program {
        let architecture = statement(BPF_JMP | BPF_JEQ, AUDIT_ARCH);
        let program = Program::default()
            .then(load(4))
            .then(sock_filter { jt: 1, ..architecture })
            .then(foreign)
            .then(load(0));
        match FIRST_FOREIGN_CALL {
            Some(number) => program.when(BPF_JGE, number, &[foreign]),
            None => program,
        }
    }

    pub fn then(mut self, instruction: sock_filter) -> Program {
        self.0.push(instruction);
        self
    }

    /// Adds a block that runs if the loaded value passes a test. The block must return.
    pub fn when(mut self, test: u32, value: u32, block: &[sock_filter]) -> Program {
        let jf = u8::try_from(block.len()).expect("a block is short");
        self.0.push(sock_filter { jf, ..statement(BPF_JMP | test, value) });
        self.0.extend(block);
        self
    }

    /// Adds a block for a call, unless this architecture lacks the call.
    pub fn on_call(self, number: i64, block: &[sock_filter]) -> Program {
        match u32::try_from(number) {
            Ok(number) => self.when(BPF_JEQ, number, block),
            Err(_) => self,
        }
    }

    /// Ignores `prctl(PR_SET_DUMPABLE, 0)`, which would hide the memory and the descriptors of a
    /// process from the one that handles its calls.
    pub fn keep_dumpable(self) -> Program {
        let option = libc::PR_SET_DUMPABLE.cast_unsigned();
        let block = Program::default().then(load_low(0)).when(BPF_JEQ, option, &[fail(0)]);
        self.on_call(libc::SYS_prctl, &block.then(allow()).0)
    }
}
