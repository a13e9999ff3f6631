//! A system call of a traced thread.

/// The kernel's own result for a call that starts again, unless a signal handler runs first.
pub const ERESTARTNOHAND: i32 = 514;
const ERESTARTSYS: i64 = 512;
const ERESTART_RESTARTBLOCK: i64 = 516;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    pub number: i64,
    pub arguments: [u64; 6],
}

/// What the tracer does with a call that is about to begin.
pub enum Treatment {
    Run,
    /// The thread stops again when the call has a result.
    RunAndStop,
    /// The kernel does not run the call, which gets this result.
    Return(i64),
    /// The thread makes another call first.
    Precede(Call),
    Unsupported(&'static str),
}

/// Returns the result of a call that fails with this `errno`.
pub fn failure(errno: i32) -> i64 {
    -i64::from(errno)
}

pub fn is_interruption(result: i64) -> bool {
    result == failure(libc::EINTR) || (-ERESTART_RESTARTBLOCK..=-ERESTARTSYS).contains(&result)
}

impl Call {
    /// Returns an argument of type int. The kernel ignores the upper half of its register.
    pub fn int(&self, index: usize) -> i32 {
        let low = self.arguments[index] & u64::from(u32::MAX);
        u32::try_from(low).unwrap_or(0).cast_signed()
    }

    /// Returns whether it is an earlier call, or the kernel's continuation of it after a stop.
    pub fn continues(&self, earlier: &Call) -> bool {
        self.arguments == earlier.arguments
            && (self.number == earlier.number || self.number == libc::SYS_restart_syscall)
    }
}
