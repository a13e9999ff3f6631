//! Fault kinds and their counters.

use strum::{IntoStaticStr, VariantArray};

/// A kind of fault. A fault is counted when it takes effect, not when it is requested. The world
/// counts most faults. The caller counts those that only show in cluster metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum Fault {
    /// A message was lost, but later ones on its connection still arrive. TCP does not do this.
    Loss,
    /// A connection failed in one direction. All messages were lost until both ends saw it close.
    Break,
    /// A message was delivered a second time.
    Duplicate,
    /// A message arrived after one that was sent later on its connection.
    Reorder,
    /// A message was delayed beyond the normal latency, and later ones on its connection waited.
    Delay,
    /// A message was delayed beyond the normal latency because its link lags.
    Lag,
    /// A bit of a record batch flipped in transit.
    Corrupt,
    /// A message waited in a clogged link until it was unclogged.
    Clog,
    /// A message or a connection attempt hit a blocked link.
    Block,
    /// An open connection was reset. Both ends see it close, and messages in flight are lost.
    Reset,
    /// A message was delivered after its sender had closed the connection or crashed.
    OldConnection,
    /// A selected message was held back.
    Hold,
    /// A process crashed. Its writes remain in the page cache.
    Crash,
    /// A machine lost power: a crash that can also lose unflushed writes.
    PowerLoss,
    /// A process halted itself because its disk failed.
    Halt,
    /// A process was suspended, as in a long GC pause. Counted when it resumes.
    Pause,
    /// A process lost its disk.
    Wipe,
    /// A process restarted with a different configuration.
    Reconfigure,
    /// A power loss lost at least one unflushed write.
    LostWrites,
    /// A power loss kept a write that was not acknowledged as flushed.
    UnackedWrite,
    /// A power loss kept only a part of the last write.
    TornWrite,
    /// A crash kept only a part of a file that was being replaced in place.
    TornFile,
    /// A write or a flush failed with EIO.
    DiskError,
    /// A write failed because the disk is full.
    DiskFull,
    /// A flush, save or load waited for a stalled disk.
    DiskStall,
    /// A flush, save or load took longer than the normal latency.
    DiskSlow,
    /// A bit of a stored batch flipped.
    BitRot,
    /// A process read a wall clock with a constant offset.
    ClockSkew,
    /// A process read clocks that run too fast or too slow.
    ClockDrift,
    /// A wall clock jumped.
    ClockJump,
    /// A process read frozen clocks.
    ClockFreeze,
    /// A broker, an application or a group member completed a controlled shutdown.
    Shutdown,
    /// A reassignment completed and changed the replicas of a partition.
    Reassign,
    /// A requested election changed the leader of a partition.
    Elect,
    /// A topic was deleted and recreated with the same name.
    Churn,
    /// A topic got more partitions.
    Grow,
    /// The settings of a topic changed.
    Configure,
    /// A DeleteRecords request deleted records.
    Trim,
    /// An admin tool sent a request.
    Tool,
    /// The end of a stopped broker's log was cut off, although it was durable.
    CutLog,
    /// The directory entry of a stopped broker's log was lost, and with it the whole log.
    LostLog,
}

impl Fault {
    pub const ALL: &'static [Fault] = Fault::VARIANTS;

    /// Returns the name that reports and scenarios use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    #[expect(clippy::as_conversions, reason = "a cast is the only way to get a variant's index")]
    const fn index(self) -> usize {
        self as usize
    }
}

/// How often each fault took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultCounts([u64; Fault::ALL.len()]);

impl Default for FaultCounts {
    fn default() -> Self {
        FaultCounts([0; Fault::ALL.len()])
    }
}

impl FaultCounts {
    #[must_use]
    pub fn get(&self, fault: Fault) -> u64 {
        self.0[fault.index()]
    }

    /// Returns the counts of all kinds in a fixed order, including zeros.
    pub fn iter(&self) -> impl Iterator<Item = (Fault, u64)> + '_ {
        Fault::ALL.iter().map(|fault| (*fault, self.get(*fault)))
    }

    pub(super) fn count(&mut self, fault: Fault) {
        self.0[fault.index()] += 1;
    }
}
