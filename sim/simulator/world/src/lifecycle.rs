//! Process, clock and disk faults. Each takes effect immediately, between two steps.

use std::sync::Arc;

use seedlog::machine::FileKey;
use seedlog::time::Instant;

use super::clock::Clock;
use super::connection::{EndState, Side};
use super::digest::DigestStep;
use super::disk::{Disk, PowerLoss, ProcessEnd};
use super::event::Event;
use super::fault::Fault;
use super::observer::{Lifecycle, Observer};
use super::process::Alarm;
use super::{Node, ProcessId, World};

/// Process faults.
impl<N: Node> World<N> {
    /// Starts a stopped process from the contents of its disk.
    ///
    /// # Panics
    /// If the process is up.
    pub fn start(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        assert!(!self.is_up(process), "cannot start a running process");
        let slot = &mut self.processes[process.index()];
        slot.incarnation += 1;
        slot.is_powered_off = false;
        if std::mem::take(&mut slot.is_reconfigured) && slot.incarnation > 1 {
            self.faults.count(Fault::Reconfigure);
        }
        let id = u64::from(process.0);
        let incarnation = u64::from(slot.incarnation);
        let seed = self.seed.bytes("process", id, incarnation);
        let now = slot.clock.read(self.time);
        let mut out = std::mem::take(&mut self.out);
        let node = N::start(&slot.config, seed, now, slot.disk.disk_state(), &mut out);
        let node = (self.after_start)(node);
        if self.self_checks.is_some() {
            node.check();
        }
        slot.node = Some(node);
        let token = slot.alarm.token.wrapping_add(1);
        slot.alarm = Alarm { at: Some(self.time), token, is_first: true, deadline: None };
        self.push(self.time, Event::Wake { process, token });
        self.notify_lifecycle(process, Lifecycle::Started, observer);
        self.apply_effects(process, DigestStep::default(), out, observer);
    }

    /// Kills a process if it is up. Its page cache survives, and peers see their connections close.
    pub fn crash(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        if self.is_up(process) {
            self.end(process, Lifecycle::Crashed, observer);
        }
    }

    /// Ends a process normally, as when an application closes its client. Observers see it as
    /// halted.
    pub fn quit(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        if self.is_up(process) {
            self.end_machine(process, Lifecycle::Halted);
            self.end_disk(process, ProcessEnd::Process);
            self.notify_lifecycle(process, Lifecycle::Halted, observer);
        }
    }

    /// Cuts the power of a process, whether it is up or down. Peers are not notified. Their
    /// connections hang until they send on them after the machine is back.
    pub fn power_loss(
        &mut self,
        process: ProcessId,
        keeps: PowerLoss,
        observer: &mut impl Observer<N>,
    ) {
        self.faults.count(Fault::PowerLoss);
        self.end_machine(process, Lifecycle::PowerLost);
        self.end_disk(process, ProcessEnd::Power(keeps));
        self.processes[process.index()].is_powered_off = true;
        self.notify_lifecycle(process, Lifecycle::PowerLost, observer);
    }

    /// Pauses a process if it is up. Its inputs are queued.
    pub fn pause(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        let slot = &mut self.processes[process.index()];
        if slot.node.is_some() && !slot.is_paused {
            slot.is_paused = true;
            self.notify_lifecycle(process, Lifecycle::Paused, observer);
        }
    }

    /// Resumes a paused process, which then handles its queued inputs. Its clocks kept running.
    pub fn resume(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        let slot = &mut self.processes[process.index()];
        if !slot.is_paused {
            return;
        }
        slot.is_paused = false;
        let incarnation = slot.incarnation;
        let waits = !slot.inbox.is_empty();
        if slot.alarm.is_first {
            slot.alarm.at = Some(self.time);
            let token = slot.alarm.token;
            self.push(self.time, Event::Wake { process, token });
        }
        self.arm(process);
        if waits {
            self.push(self.time, Event::Inbox { process, incarnation });
        }
        self.faults.count(Fault::Pause);
        self.notify_lifecycle(process, Lifecycle::Resumed, observer);
    }

    /// Empties the disk of a stopped process.
    ///
    /// # Panics
    /// If the process is up.
    pub fn wipe(&mut self, process: ProcessId, observer: &mut impl Observer<N>) {
        assert!(!self.is_up(process), "cannot wipe the disk of a running process");
        let slot = &mut self.processes[process.index()];
        slot.disk = Arc::new(Disk::blank(&slot.disk));
        self.faults.count(Fault::Wipe);
        self.notify_lifecycle(process, Lifecycle::Wiped, observer);
    }

    /// Sets the configuration for the next start of the process.
    pub fn reconfigure(&mut self, process: ProcessId, config: N::Config) {
        let slot = &mut self.processes[process.index()];
        slot.config = config;
        slot.is_reconfigured = true;
    }

    /// Ends a process that crashed or halted itself. The machine keeps its power.
    pub(super) fn end(
        &mut self,
        process: ProcessId,
        how: Lifecycle,
        observer: &mut impl Observer<N>,
    ) {
        match how {
            Lifecycle::Halted if self.disk(process).file(FileKey::CleanShutdown).is_some() => {}
            Lifecycle::Halted => self.faults.count(Fault::Halt),
            Lifecycle::Started
            | Lifecycle::Crashed
            | Lifecycle::PowerLost
            | Lifecycle::Paused
            | Lifecycle::Resumed
            | Lifecycle::Wiped => self.faults.count(Fault::Crash),
        }
        self.end_machine(process, how);
        self.end_disk(process, ProcessEnd::Process);
        self.notify_lifecycle(process, how, observer);
    }

    /// Drops the state machine and its timers, and closes its ends of all connections.
    pub(super) fn end_machine(&mut self, process: ProcessId, how: Lifecycle) {
        let slot = &mut self.processes[process.index()];
        slot.node = None;
        slot.is_paused = false;
        slot.inbox.clear();
        Arc::make_mut(&mut slot.disk).fenced.clear();
        slot.alarm = Alarm { token: slot.alarm.token.wrapping_add(1), ..Alarm::default() };
        slot.clear_outbound();
        if how != Lifecycle::Halted {
            self.lose_delayed(process);
        }
        for (name, side) in self.connections.of(process) {
            // The connection may already be freed, because a process can be connected to itself.
            let Some(connection) = self.connections.get_mut(name) else { continue };
            connection.end_mut(side).state = EndState::Closed;
            if connection.end(Side::Server).state == EndState::Opening {
                self.connections.free(name);
            } else if how != Lifecycle::PowerLost {
                self.send_fin(name, side);
            }
            self.connections.free_if_closed(name);
        }
    }

    fn end_disk(&mut self, process: ProcessId, end: ProcessEnd) {
        let now = self.time;
        let (disk, profile, mut rng) = self.disk_and_rng(process);
        for fault in disk.end(now, end, profile, &mut rng) {
            self.faults.count(fault);
        }
    }

    pub(super) fn notify_lifecycle(
        &mut self,
        process: ProcessId,
        change: Lifecycle,
        observer: &mut impl Observer<N>,
    ) {
        self.digest.absorb(&(self.time, process.0, change));
        observer.lifecycle(self, process, change);
    }
}

/// Clock faults.
impl<N: Node> World<N> {
    /// Sets the wall-clock time, in milliseconds, that corresponds to time zero on all processes.
    /// The default is [`EPOCH_MS`](super::EPOCH_MS).
    pub fn set_epoch(&mut self, epoch_ms: i64) {
        self.processes.iter_mut().for_each(|slot| slot.clock.epoch_ms = epoch_ms);
    }

    /// Sets the offset of the wall clock from the true time, in milliseconds.
    pub fn skew_clock(&mut self, process: ProcessId, ms: i64) {
        self.set_clock(process, |clock, now| clock.skew(now, ms));
    }

    /// Moves the wall clock by `ms` milliseconds.
    pub fn jump_clock(&mut self, process: ProcessId, ms: i64) {
        self.set_clock(process, |clock, now| clock.jump(now, ms));
    }

    /// Makes both clocks gain `ppm` microseconds per second, or lose them if it is negative.
    ///
    /// # Panics
    /// If the clocks would stop or run backward.
    pub fn drift_clock(&mut self, process: ProcessId, ppm: i32) {
        self.set_clock(process, |clock, now| clock.drift(now, ppm));
    }

    /// Stops both clocks, or resumes them from where they stopped.
    pub fn freeze_clock(&mut self, process: ProcessId, frozen: bool) {
        self.set_clock(process, |clock, now| clock.freeze(now, frozen));
    }

    /// Ends drift, skew and freeze. The wall clock shows the true time again.
    pub fn heal_clock(&mut self, process: ProcessId) {
        self.set_clock(process, Clock::heal);
    }

    fn set_clock(&mut self, process: ProcessId, set: impl FnOnce(&mut Clock, Instant)) {
        set(&mut self.processes[process.index()].clock, self.time);
        self.rearm(process);
    }
}

/// Disk faults.
impl<N: Node> World<N> {
    /// Overrides the disk settings of one process.
    pub fn set_disk(&mut self, process: ProcessId, faults: super::DiskFaults) {
        self.processes[process.index()].disk_faults = Some(Arc::new(faults));
    }

    /// Stalls or resumes a disk. While it is stalled, no flush, save or load completes.
    pub fn stall_disk(&mut self, process: ProcessId, stalled: bool) {
        let disk = Arc::make_mut(&mut self.processes[process.index()].disk);
        disk.is_stalled = stalled;
        if !stalled {
            for event in std::mem::take(&mut disk.waiting) {
                self.push(self.time, event);
            }
        }
    }

    /// Sets whether the disk is full. Every write to a full disk fails.
    pub fn fill_disk(&mut self, process: ProcessId, full: bool) {
        Arc::make_mut(&mut self.processes[process.index()].disk).is_full = full;
    }

    /// Sets the space for the logs of a process, in bytes. An append that exceeds it fails as on a
    /// full disk. `None` means no limit.
    pub fn set_capacity(&mut self, process: ProcessId, capacity: Option<u64>) {
        let disk = Arc::make_mut(&mut self.processes[process.index()].disk);
        disk.capacity = capacity;
        disk.has_overflowed = false;
    }

    /// Fails the next write or flush of `log` with EIO. If `log` is `None`, any file or log
    /// matches.
    pub fn fail_disk(&mut self, process: ProcessId, log: Option<seedlog::ids::LogId>) {
        Arc::make_mut(&mut self.processes[process.index()].disk).fails.push(log);
    }

    /// Flips a random bit in the stored batch that begins at `base`, or in a random batch if `base`
    /// is `None`. Returns false if there is no such batch.
    pub fn rot(
        &mut self,
        process: ProcessId,
        log: seedlog::ids::LogId,
        base: Option<seedlog::ids::Offset>,
    ) -> bool {
        let (disk, _, mut rng) = self.disk_and_rng(process);
        let is_corrupted = disk.rot(log, base, &mut rng);
        if is_corrupted {
            self.faults.count(Fault::BitRot);
        }
        is_corrupted
    }

    /// Cuts off the end of a log of a stopped process. Returns false if the log is empty.
    ///
    /// # Panics
    /// If the process is up.
    pub fn cut_log(&mut self, process: ProcessId, log: seedlog::ids::LogId) -> bool {
        assert!(!self.is_up(process), "cannot cut a log of a running process");
        let (disk, _, mut rng) = self.disk_and_rng(process);
        let is_cut = disk.cut(log, &mut rng);
        if is_cut {
            self.faults.count(Fault::CutLog);
        }
        is_cut
    }

    /// Loses the directory entry of a log of a stopped process.
    ///
    /// # Panics
    /// If the process is up.
    pub fn unlink_log(&mut self, process: ProcessId, log: seedlog::ids::LogId) {
        assert!(!self.is_up(process), "cannot remove a log of a running process");
        self.disk_and_faults(process).0.unlink(log);
        self.faults.count(Fault::LostLog);
    }
}
