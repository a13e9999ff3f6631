//! Crashes in the middle of a step: before a chosen write, and with a chosen disk image.

use seedlog::machine::{Effect, Effects};

use super::disk::ProcessEnd;
use super::fault::Fault;
use super::observer::{Lifecycle, Observer};
use super::{Node, ProcessId, World};

/// The point at which a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashPoint {
    /// The crash happens before this disk write, counted from 0 across all processes.
    pub write: u64,
    /// The index of the disk state that the crash leaves behind. It is below [`Crashed::images`].
    pub image: u64,
}

/// A crash point that was reached.
#[derive(Clone, Debug)]
pub struct Crashed {
    pub process: ProcessId,
    /// The first effect that was not applied.
    pub before: Effect,
    pub has_lost_power: bool,
    /// The number of possible disk images, saturating at [`u64::MAX`].
    pub images: u64,
}

/// Returns whether an effect changes the content or the durability of a disk.
pub(super) fn is_write(effect: &Effect) -> bool {
    use Effect::{Append, Create, Delete, Flush, Remove, Rewrite, Save, Trim, Truncate};
    matches!(effect, Create { .. } | Append { .. } | Flush { .. } | Truncate { .. } | Trim { .. })
        || matches!(effect, Rewrite { .. } | Remove { .. } | Save { .. } | Delete { .. })
}

impl<N: Node> World<N> {
    /// Returns the number of disk writes so far.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.writes
    }

    /// Crashes the process that reaches this write, just before the write.
    pub fn crash_at(&mut self, point: CrashPoint) {
        self.crash_point = Some(point);
    }

    #[must_use]
    pub fn crashed(&self) -> Option<&Crashed> {
        self.crashed.as_deref()
    }

    /// Returns whether the crash point dropped some effects of the current step. Observers then see
    /// only the effects before the crash.
    #[must_use]
    pub fn is_cut_short(&self) -> bool {
        self.is_cut_short
    }

    /// Drops the effects in `out` from the crash point on, if `out` contains it. Returns the first
    /// dropped effect and the index of the disk image.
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

    pub(super) fn crash_in_step(
        &mut self,
        process: ProcessId,
        before: Effect,
        number: u64,
        observer: &mut impl Observer<N>,
    ) {
        self.crash_point = None;
        self.is_cut_short = false;
        let now = self.time;
        let (disk, profile) = self.disk_and_faults(process);
        let (mut image, images) = disk.image(number, now, profile);
        let disk_images = disk.end(now, image.end, profile, &mut image);
        let has_lost_power = image.end != ProcessEnd::Process;
        let (fault, how) = match has_lost_power {
            true => (Fault::PowerLoss, Lifecycle::PowerLost),
            false => (Fault::Crash, Lifecycle::Crashed),
        };
        disk_images.into_iter().chain([fault]).for_each(|fault| self.faults.count(fault));
        self.end_machine(process, how);
        self.processes[process.index()].is_powered_off = has_lost_power;
        self.crashed = Some(Box::new(Crashed { process, before, has_lost_power, images }));
        self.notify_lifecycle(process, how, observer);
    }
}
