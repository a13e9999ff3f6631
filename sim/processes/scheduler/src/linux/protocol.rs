//! What the harness and the tracer tell each other.
//!
//! A request is a system call with the kind, two values, and the address and the length of a buffer
//! for the response. Its result is the length of the response.

/// The filter stops at this call, and every seccomp profile allows it.
pub const CALL: i64 = libc::SYS_sched_get_priority_max;

/// Waits until all other threads do. The values are the interval of the servers' timeouts, and
/// [`RESTING`], [`STALLED`], [`DEBUGGED`] or 0. The response is empty if no time may be skipped,
/// and else has the times until the two deadlines, or zeros.
pub const AWAIT_IDLE: u64 = 0x5eed_0001;
pub const RESTING: u64 = 1;
pub const STALLED: u64 = 2;
pub const DEBUGGED: u64 = 3;
/// Declares that the application has made progress.
pub const PROGRESS: u64 = 0x5eed_0002;
/// Declares that the next command of the calling thread is a server.
pub const PREPARE_SERVER: u64 = 0x5eed_0003;
/// The response is the usage, in JSON.
pub const USAGE: u64 = 0x5eed_0005;
/// The response is the ID of the application's thread that has last written to a socket, or 0.
pub const LAST_SENDER: u64 = 0x5eed_0006;

pub const MAX_RESPONSE: usize = 1 << 16;
