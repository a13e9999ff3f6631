//! The interface between a process and its driver. A process is a [`Machine`] that receives
//! [`Input`]s and emits [`Effect`]s.
//!
//! The driver (the simulator or the tokio runtime) delivers inputs one at a time and executes the
//! effects in order. That order is the happens-before relation that crash faults test.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::access::Peer;
use crate::event::Event;
use crate::ids::{CallId, ConnId, CorrelationId, Endpoint, LogId, LogPoint, Offset, PartitionId};
use crate::message::{Request, Response};
use crate::op::{Op, Outcome};
use crate::time::{Instant, Now};

/// A broker, controller or client process. It is plain data: cloning it forks the process, and
/// dropping it is a crash.
pub trait Machine: Clone {
    /// Processes one input without blocking. An invalid request gets an error response. A violated
    /// invariant causes a panic.
    fn step(&mut self, now: Now, input: Input, out: &mut Effects);

    /// Returns when to deliver the next [`Input::Wake`]. Delivering it early is harmless.
    fn deadline(&self) -> Option<Instant>;

    /// Returns whether the process accepts connections. The driver refuses them while this is
    /// `false`.
    fn listens(&self) -> bool {
        true
    }
}

/// An event that the driver delivers to a process.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// The deadline has passed. May also arrive early, and is the first input of a new process.
    Wake,
    /// A connection requested with `Connect` is established.
    Opened { conn: ConnId },
    /// A connection was closed by either side, or a `Connect` failed.
    Closed { conn: ConnId },
    /// A request on a connection that the driver accepted.
    Request { from: ConnId, correlation: CorrelationId, request: Arc<Request> },
    /// The response to a request that the process sent.
    Response { conn: ConnId, correlation: CorrelationId, response: Arc<Response> },
    /// Everything appended to `log` below `upto` is durable.
    Flushed { log: LogId, upto: LogPoint },
    /// The last `Save` of the file is durable.
    Saved { file: FileKey },
    /// The result of a `Load`: whole batches, starting with the one that contains `from`.
    Loaded { log: LogId, from: Offset, batches: Arc<[Bytes]> },
    /// An I/O error (EIO, disk full) occurred on this log. Later appends to it are unreliable.
    Lost { log: LogId },
    /// An I/O error occurred on this file. It contains either the old or the new content.
    LostFile { file: FileKey },
    /// An application calls a client process.
    Call { call: CallId, op: Arc<Op> },
    /// Identifies the peer of an accepted connection. Arrives before the connection's first
    /// request, and again if the identity changes. A connection without this input is internal to
    /// the cluster and has all permissions.
    Identified { from: ConnId, who: Arc<Peer> },
}

/// An action that a process requests from its driver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Opens a connection. The process chooses the id ([`ConnId::outbound`]).
    Connect { conn: ConnId, to: Endpoint },
    /// Closes a connection. No `Closed` follows for it.
    Close { conn: ConnId },
    /// Sends a request on an open outbound connection.
    Send { conn: ConnId, correlation: CorrelationId, request: Arc<Request> },
    /// Sends a response. The driver immediately resolves any [`crate::message::Records::Stored`] in
    /// it.
    Respond { to: ConnId, correlation: CorrelationId, response: Arc<Response> },
    /// Completes a request that has no response, so the driver may deliver the connection's next
    /// request.
    Served { to: ConnId, correlation: CorrelationId },
    /// Creates an empty log, or reuses one that recovery found. Immediately durable.
    Create { log: LogId, name: Arc<LogName> },
    /// Appends one batch to the page cache. It survives a process crash, but may not survive a
    /// power loss.
    Append { log: LogId, base: Offset, batch: Bytes },
    /// Makes everything appended so far durable. Completes with an [`Input::Flushed`] that carries
    /// `upto`.
    Flush { log: LogId, upto: LogPoint },
    /// Removes all batches whose base offset is at or above `to`, and any torn bytes after them.
    Truncate { log: LogId, to: Offset },
    /// Removes all batches that end below `to`. Becomes durable lazily, and only after previously
    /// saved files, which hold the state derived from those batches.
    Trim { log: LogId, to: Offset },
    /// Replaces the bytes of a range of whole, sealed batches: `from <= base offset < to`
    /// (compaction).
    Rewrite { log: LogId, from: Offset, to: Offset, batches: Arc<[Bytes]> },
    /// Removes a log and its files.
    Remove { log: LogId },
    /// Atomically replaces a small file. Completes with [`Input::Saved`].
    Save { file: FileKey, value: Bytes },
    /// Removes a small file.
    Delete { file: FileKey },
    /// Reads stored batches. Completes with [`Input::Loaded`].
    Load { log: LogId, from: Offset, max_bytes: u32 },
    /// Returns the result of an application call.
    Return { call: CallId, outcome: Outcome },
    /// Reports an event to the simulator's checks. The runtime writes it to its trace.
    Note(Event),
    /// Stops the process as if it had crashed, because its disk failed or another process took its
    /// id.
    Halt,
    /// Starts a new segment for later appends. Used by drivers that store each segment in its own
    /// file and delete whole files.
    Roll { log: LogId },
}

/// Identifies a small file that is always written as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FileKey {
    /// The cluster, node and directory ids (`meta.properties`).
    MetaProperties,
    /// Raft's durable epoch and vote (`quorum-state`).
    QuorumState,
    /// The metadata quorum's newest snapshot.
    Snapshot,
    /// High watermarks of all partitions (`replication-offset-checkpoint`).
    HighWatermarks,
    /// Written by a clean shutdown, removed at start (`.kafka_cleanshutdown`).
    CleanShutdown,
    /// A log's leader epochs (`leader-epoch-checkpoint`).
    LeaderEpochs(LogId),
    /// A log's producer state at some offset (`*.snapshot`).
    Producers(LogId),
    /// The log start offset, if retention or DeleteRecords advanced it
    /// (`log-start-offset-checkpoint`).
    LogStart(LogId),
    /// Marks a log that has lost durable records, until its partition has a leader again. A driver
    /// that detects such a loss adds this file at startup. It is empty, or has the offset of a gap
    /// in the log ([`crate::log::encode_offset`]).
    Incomplete(LogId),
}

impl FileKey {
    /// A driver can pass this to a broker whose disk is new. If the broker was the last leader of a
    /// partition, the longest log then leads without an operator's unclean election.
    pub const NEW_DISK: FileKey = FileKey::Incomplete(LogId(0));

    /// Returns the files that belong to a log.
    #[must_use]
    pub const fn of_log(log: LogId) -> [FileKey; 4] {
        use FileKey::{Incomplete, LeaderEpochs, LogStart, Producers};
        [LeaderEpochs(log), Producers(log), LogStart(log), Incomplete(log)]
    }
}

/// The name of a log. On a real disk, it determines the directory name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LogName {
    /// The metadata quorum's log (`__cluster_metadata-0`).
    Metadata,
    /// A partition's log.
    Partition { topic: crate::ids::TopicName, id: PartitionId },
}

/// The disk contents at startup. They may be incomplete or corrupt after a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survived {
    /// Sorted by key.
    pub files: Vec<(FileKey, Bytes)>,
    /// Sorted by id.
    pub logs: Vec<SurvivedLog>,
}

impl Survived {
    /// Returns the content of a file, or `None` if it does not exist.
    #[must_use]
    pub fn file(&self, key: FileKey) -> Option<&Bytes> {
        let index = self.files.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(&self.files[index].1)
    }
}

/// The contents of one log at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurvivedLog {
    pub log: LogId,
    pub name: Arc<LogName>,
    /// The headers of the log's first batches, with control batches in full
    /// ([`crate::log::essence`]). A driver uses this for batches that are known to be durable, to
    /// avoid reading them again.
    pub headers: Bytes,
    /// The stored bytes of the remaining batches, in order. A batch never spans two chunks. A chunk
    /// holds one or more batches, and may end in a torn batch or contain flipped bits.
    pub chunks: Vec<Bytes>,
}

/// The effects of a step, in order. The driver owns and reuses the buffer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Effects {
    list: Vec<Effect>,
}

impl Effects {
    #[must_use]
    pub const fn new() -> Self {
        Effects { list: Vec::new() }
    }

    #[inline]
    pub fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }

    pub fn note(&mut self, event: Event) {
        self.list.push(Effect::Note(event));
    }

    #[must_use]
    pub fn as_slice(&self) -> &[Effect] {
        &self.list
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.list.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Returns the effects from index `first` on, for modification.
    pub fn since(&mut self, first: usize) -> &mut [Effect] {
        &mut self.list[first..]
    }

    /// Removes and returns the effects that match `predicate`, in order.
    pub fn extract(&mut self, predicate: impl Fn(&Effect) -> bool) -> Vec<Effect> {
        self.list.extract_if(.., |effect| predicate(effect)).collect()
    }

    /// Removes and returns all effects in order, keeping the allocation.
    #[inline]
    pub fn drain(&mut self) -> impl Iterator<Item = Effect> + '_ {
        self.list.drain(..)
    }
}

const _: () = assert!(size_of::<Input>() <= 64, "an input must fit in one cache line");
const _: () = assert!(size_of::<Effect>() <= 64, "an effect must fit in one cache line");
