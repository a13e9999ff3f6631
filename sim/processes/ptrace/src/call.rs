//! A system call of a traced thread.

const ERESTARTSYS: i64 = 512;
const ERESTART_RESTARTBLOCK: i64 = 516;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    pub number: i64,
    pub arguments: [u64; 6],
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
}
