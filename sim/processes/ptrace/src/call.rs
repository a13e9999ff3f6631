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
    /// Returns the arguments as ints, of which the kernel ignores the upper half of the register.
    pub fn ints(&self) -> [i32; 6] {
        let low = self.arguments.map(|argument| argument & u64::from(u32::MAX));
        low.map(|half| u32::try_from(half).expect("it has 32 bits").cast_signed())
    }

    /// Returns the first argument of a call that works on an open file.
    pub fn descriptor(&self) -> i32 {
        self.ints()[0]
    }
}
