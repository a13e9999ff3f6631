//! The faults that a world can deliver, and how often it really did.

use strum::{IntoStaticStr, VariantArray};

/// A kind of fault. One is counted when it really happens to something, not when it is asked for:
/// by the world, or by the run where only the cluster's metadata shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum Fault {
    /// A message vanished; later ones on its connection still arrive (harsher than TCP).
    Loss,
    /// A connection went dead one way: a message and all that followed vanished, until both ends
    /// were told that it is gone.
    Break,
    /// A message was delivered a second time.
    Duplicate,
    /// A message arrived after one that was sent later on its connection.
    Reorder,
    /// A message took longer than the network's usual delay; what follows on its connection waits.
    Delay,
    /// A message took longer than the network's usual delay because its link lags.
    Lag,
    /// A bit of a record batch flipped on its way.
    Corrupt,
    /// A message waited in a clogged link and went on when it was unclogged.
    Clog,
    /// A message, or the attempt to connect, met a blocked link.
    Block,
    /// An open connection was reset: both ends are told, what is under way is gone.
    Reset,
    /// A message was delivered after its sender had closed the connection, or died.
    OldConnection,
    /// A chosen message was kept back.
    Hold,
    /// A process died; what it wrote is in the page cache.
    Crash,
    /// A machine lost its power: a crash that also attacks what was not flushed.
    PowerLoss,
    /// A process stopped itself, and not because it was shut down: its disk failed.
    Halt,
    /// A process stood still, as in a long garbage collection; counted at resumption.
    Pause,
    /// A process lost its disk.
    Wipe,
    /// A process started with another config than it had before.
    Reconfigure,
    /// A power loss lost at least one write that was not flushed.
    LostWrites,
    /// A power loss kept a write that was not acknowledged as flushed.
    UnackedWrite,
    /// A power loss kept only a part of the last write.
    TornWrite,
    /// A crash kept only a part of a file that was being replaced in place.
    TornFile,
    /// The disk refused a write or a flush (EIO).
    DiskError,
    /// The disk refused a write because it is full.
    DiskFull,
    /// A flush, save or load waited in a stalled disk.
    DiskStall,
    /// A flush, save or load took longer than disks usually take.
    DiskSlow,
    /// A bit of a stored batch flipped.
    BitRot,
    /// A process read a wall clock that is off by a constant.
    ClockSkew,
    /// A process read clocks that run too fast or too slow.
    ClockDrift,
    /// A wall clock jumped.
    ClockJump,
    /// A process read clocks that stand still.
    ClockFreeze,
    /// A broker, an application or a member of a group completed a controlled shutdown.
    Shutdown,
    /// A reassignment is complete, and the partition has other replicas than before.
    Reassign,
    /// An election that was asked for gave a partition another leader.
    Elect,
    /// A topic was deleted and another of its name was made.
    Churn,
    /// A topic got more partitions.
    Grow,
    /// The settings of a topic changed.
    Configure,
    /// A DeleteRecords request deleted records.
    Trim,
    /// An operator's tool made a request.
    Tool,
}

impl Fault {
    pub const ALL: &'static [Fault] = Fault::VARIANTS;

    /// The name that reports and scenarios use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    #[expect(clippy::as_conversions, reason = "nothing else gives a variant's place")]
    const fn index(self) -> usize {
        self as usize
    }
}

/// How often each fault was delivered.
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

    /// All kinds in a fixed order, those that never happened too.
    pub fn iter(&self) -> impl Iterator<Item = (Fault, u64)> + '_ {
        Fault::ALL.iter().map(|fault| (*fault, self.get(*fault)))
    }

    pub(super) fn count(&mut self, fault: Fault) {
        self.0[fault.index()] += 1;
    }
}
