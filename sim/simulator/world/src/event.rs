//! The events in a world's queue.

use std::sync::Arc;

use seedlog::ids::{CallId, LogId, LogPoint};
use seedlog::machine::{FileKey, Input};
use seedlog::op::Op;

use super::ProcessId;
use super::connection::{ConnectionRef, Message, Side};

#[derive(Clone, Debug, Default)]
pub(super) enum Event {
    /// The placeholder that remains in the queue when an event is taken out.
    #[default]
    Taken,
    /// The deadline of a process. It is ignored if its token is outdated, because the deadline has
    /// moved.
    Wake { process: ProcessId, token: u32 },
    /// A message from `sender` arrives at the other end of its connection.
    Message {
        connection: ConnectionRef,
        sender: Side,
        is_copy: bool,
        /// The zero-based sequence number of the message in its direction.
        number: u32,
        message: Message,
    },
    /// A connection attempt reaches the server. Lost attempts are retried a few times.
    Dial { connection: ConnectionRef, attempt: u32 },
    /// The client learns that the server accepted the connection.
    Opened { connection: ConnectionRef },
    /// The connection attempt was refused or timed out.
    Refused { connection: ConnectionRef },
    /// A broken connection is closed at both ends.
    Broken { connection: ConnectionRef },
    /// An application calls its client.
    Call { process: ProcessId, call: CallId, op: Arc<Op> },
    /// The disk has flushed a log.
    Flushed {
        process: ProcessId,
        incarnation_id: IncarnationId,
        log: LogId,
        upto: LogPoint,
        writes: u64,
    },
    /// The disk has saved a file.
    Saved { process: ProcessId, incarnation_id: IncarnationId, file: FileKey },
    /// Any other input for one incarnation of a process. It is dropped if that incarnation has
    /// ended.
    Input { process: ProcessId, incarnation: u32, input: Box<Input> },
    /// A resumed process handles the next input that arrived during its pause.
    Inbox { process: ProcessId, incarnation: u32 },
    /// An event of the caller. See [`World::control`](super::World::control).
    Control(u64),
}

/// The incarnation of a process, and of its disk, that an event belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IncarnationId {
    pub(super) incarnation: u32,
    /// Incremented by each power loss or wipe, which cancels pending disk operations.
    pub(super) disk: u32,
}

const _: () =
    assert!(size_of::<Event>() <= 48, "events must stay small, because the queue copies them");
