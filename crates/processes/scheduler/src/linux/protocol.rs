//! What the harness and the tracer tell each other.
//!
//! A request is a system call with the kind, two values, and the address and the length of a buffer
//! for the response. Its result is the length of the response.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// The filter stops at this call, and every seccomp profile allows it.
pub const CALL: i64 = libc::SYS_sched_get_priority_max;

/// Waits until all other threads do. The values are the interval of the servers' timeouts, and
/// [`RESTING`], [`STALLED`], [`DEBUGGED`] or 0. The response is empty if no time may be skipped,
/// and else has the times until the two deadlines, or zeros.
pub const AWAIT_IDLE: u64 = 0x5eed_0001;
pub const RESTING: u64 = 1;
pub const STALLED: u64 = 2;
pub const DEBUGGED: u64 = 3;
/// The values are whether the next command is a server, and the number of its observer, or 0.
pub const PREPARE_COMMAND: u64 = 0x5eed_0003;
/// Waits for an [`Attempt`], in JSON. The value is whether the previous one is allowed.
pub const NEXT_ATTEMPT: u64 = 0x5eed_0004;
/// The response is the usage, in JSON.
pub const USAGE: u64 = 0x5eed_0005;
/// The response is the ID of the application's thread that has last written to a socket, or 0.
pub const LAST_SENDER: u64 = 0x5eed_0006;

pub const MAX_RESPONSE: usize = 1 << 16;

/// What a command is about to do. Paths are bytes, because they need not be UTF-8.
#[derive(Deserialize, Serialize)]
pub enum Access {
    Internet(SocketAddr),
    UnixSocket(Vec<u8>),
    File(Vec<u8>),
}

#[derive(Deserialize, Serialize)]
pub struct Attempt {
    pub observer: u64,
    pub access: Access,
}
