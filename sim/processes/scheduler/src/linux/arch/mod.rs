//! Everything that depends on the architecture: the registers, the processor's counter, and the
//! stub that replaces the functions of the vDSO.
#![expect(unsafe_code, reason = "it has assembly, and accesses registers with ptrace")]

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
mod native;

use std::io;
use std::sync::LazyLock;

use libc::{c_int, c_long, user_regs_struct};
use seedlog_ptrace::sys::check;
use seedlog_ptrace::vdso::{Patch, STUB_SIZE};

pub use self::native::{BLOCKED_COUNTER, BREAKPOINT, TRAP_FEATURE_QUERIES};

/// Where the stub has an instruction that makes a system call.
pub const STUB_CALL: u64 = 240;
/// One bit for each clock ID that counts from 1970.
pub const WALL_CLOCKS: u32 = 0b1001_0010_0001;

// SAFETY: The assembly of each architecture defines this many read-only bytes.
unsafe extern "C" {
    #[link_name = "seedlog_scheduler_stub"]
    safe static STUB: [u8; STUB_SIZE];
}

/// The data of the stub is the address of the clock page.
pub static PATCH: LazyLock<Option<Patch>> =
    LazyLock::new(|| Patch::new(&STUB, native::FUNCTIONS, native::OPTIONAL_FUNCTIONS));

/// A copy of the registers of a stopped thread.
#[derive(Clone, Copy)]
pub struct Registers(user_regs_struct);

impl Registers {
    pub fn read(thread: i32) -> io::Result<Registers> {
        let set = c_long::from(libc::NT_PRSTATUS);
        // SAFETY: The struct consists of integers, and the request writes at most its size.
        unsafe {
            let mut values: user_regs_struct = std::mem::zeroed();
            let iov_len = size_of_val(&values);
            let mut buffer = libc::iovec { iov_base: (&raw mut values).cast(), iov_len };
            check(libc::ptrace(libc::PTRACE_GETREGSET, thread, set, &raw mut buffer))?;
            Ok(Registers(values))
        }
    }

    pub const fn to_bytes(self) -> [u8; size_of::<user_regs_struct>()] {
        // SAFETY: The struct consists of words, and so has no padding.
        unsafe { std::mem::transmute(self.0) }
    }

    pub fn write(&self, thread: i32) -> io::Result<()> {
        write_set(thread, libc::NT_PRSTATUS, &self.0)
    }
}

fn write_set<T>(thread: i32, set: c_int, values: &T) -> io::Result<()> {
    let iov_base = std::ptr::from_ref(values).cast_mut().cast();
    let mut buffer = libc::iovec { iov_base, iov_len: size_of::<T>() };
    let set = c_long::from(set);
    // SAFETY: The request only reads the values, and at most their size.
    check(unsafe { libc::ptrace(libc::PTRACE_SETREGSET, thread, set, &raw mut buffer) }).map(drop)
}
