//! A crash within a step: before one of its writes, and with a chosen image of the disk.

use seedlog::machine::{Effect, Effects};

use super::disk::ProcessEnd;
use super::fault::Fault;
use super::observer::{Lifecycle, Observer};
use super::{Node, ProcessId, World};

/// Where a process is to die.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    /// Before this effect on a disk, counted from 0 over all processes.
    pub write: u64,
    /// What its disk keeps: one of [`Crashed::images`].
    pub image: u64,
}

/// A crash point that was reached.
#[derive(Clone, Debug)]
pub struct Crashed {
    pub process: ProcessId,
    /// The first effect that did not happen.
    pub before: Effect,
    pub has_lost_power: bool,
    /// How many images its disk could have been left with; [`u64::MAX`] if there are more.
    pub images: u64,
}

/// Whether an effect changes what a disk has or keeps.
pub(super) fn is_write(effect: &Effect) -> bool {
    use Effect::{Append, Create, Delete, Flush, Remove, Rewrite, Save, Trim, Truncate};
    matches!(effect, Create { .. } | Append { .. } | Flush { .. } | Truncate { .. } | Trim { .. })
        || matches!(effect, Rewrite { .. } | Remove { .. } | Save { .. } | Delete { .. })
}

impl<N: Node> World<N> {
    /// The effects on disks so far.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.writes
    }

    /// The process that comes to that write dies before it.
    pub fn crash_at(&mut self, point: CrashPoint) {
        self.crash_point = Some(point);
    }

    #[must_use]
    pub fn crashed(&self) -> Option<&Crashed> {
        self.crashed.as_deref()
    }

    /// Whether the effects that observers are shown now end at the crash point.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.is_cut_short
    }

    /// Drops the effects from the crash point on, if it is among them. Gives the first of them, and
    /// the image.
    pub(super) fn cut_short(&mut self, out: &mut Effects) -> Option<(Effect, u64)> {
        let CrashPoint { write, image } = self.crash_point?;
        let mut writes = out.as_slice().iter().enumerate().filter(|(_, effect)| is_write(effect));
        let (at, _) = writes.nth(usize::try_from(write.checked_sub(self.writes)?).ok()?)?;
        let mut effects: Vec<Effect> = out.drain().take(at + 1).collect();
        let first = effects.pop()?;
        effects.into_iter().for_each(|effect| out.push(effect));
        self.is_cut_short = true;
        Some((first, image))
    }

    pub(super) fn die(
        &mut self,
        process: ProcessId,
        (before, number): (Effect, u64),
        observer: &mut impl Observer<N>,
    ) {
        (self.crash_point, self.is_cut_short) = (None, false);
        let now = self.time;
        let (disk, profile) = self.disk_and_faults(process);
        let (mut image, images) = disk.image(number, now, profile);
        let of_disk = disk.end(now, image.end, profile, &mut image);
        let has_lost_power = image.end != ProcessEnd::Process;
        let (fault, how) = match has_lost_power {
            true => (Fault::PowerLoss, Lifecycle::PowerLost),
            false => (Fault::Crash, Lifecycle::Crashed),
        };
        of_disk.into_iter().chain([fault]).for_each(|fault| self.faults.count(fault));
        self.end_machine(process, how);
        self.processes[process.index()].is_dark = has_lost_power;
        self.crashed = Some(Box::new(Crashed { process, before, has_lost_power, images }));
        self.tell(process, how, observer);
    }
}
