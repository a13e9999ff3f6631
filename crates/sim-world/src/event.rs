//! The events of a world: everything that is still to happen waits in its queue as one of these.

use std::sync::Arc;

use seedlog::ids::{CallId, LogId, LogPoint};
use seedlog::machine::{FileKey, Input};
use seedlog::op::Op;

use super::ProcessId;
use super::connection::{ConnectionRef, Message, Side};

#[derive(Clone, Debug, Default)]
pub(super) enum Event {
    /// An empty place: the queue leaves it where it has taken an event out.
    #[default]
    Taken,
    /// The deadline of a process. If that has moved since, this event has an older token than the
    /// process, and is ignored.
    Wake { process: ProcessId, token: u32 },
    /// A message that `sender` has sent arrives at the other end of its connection.
    Message {
        connection: ConnectionRef,
        sender: Side,
        is_copy: bool,
        /// Messages of one direction are numbered, from 0.
        number: u32,
        message: Message,
    },
    /// A client's attempt to connect reaches the server; it is repeated a few times.
    Dial { connection: ConnectionRef, attempt: u32 },
    /// The server's acceptance reaches the client.
    Opened { connection: ConnectionRef },
    /// The server's refusal reaches the client, or the client gives up.
    Refused { connection: ConnectionRef },
    /// A connection on which nothing arrives any more is given up at both ends.
    Broken { connection: ConnectionRef },
    /// An application calls its client.
    Call { process: ProcessId, call: CallId, op: Arc<Op> },
    /// The disk has flushed a log.
    Flushed { process: ProcessId, life: IncarnationId, log: LogId, upto: LogPoint, writes: u64 },
    /// The disk has saved a file.
    Saved { process: ProcessId, life: IncarnationId, file: FileKey },
    /// Any other input, for one incarnation of a process: if it has died since, nobody gets it.
    Input { process: ProcessId, incarnation: u32, input: Box<Input> },
    /// A process that was paused takes the next of the inputs that came meanwhile.
    Inbox { process: ProcessId, incarnation: u32 },
    /// The run has something to do: see [`World::control`](super::World::control).
    Control(u64),
}

/// Which incarnation of a process, and of its disk, an event belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IncarnationId {
    pub(super) incarnation: u32,
    /// One more after each power loss or wipe, by which a disk forgets what it was about to do.
    pub(super) disk: u32,
}

const _: () = assert!(size_of::<Event>() <= 48, "an event stays small: the queue copies it");
