//! Applies the disk effects of processes, and delivers their completions.

use std::sync::Arc;

use seedlog::ids::{LogId, LogPoint};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::{Records, Response};
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::chance::{DecisionRng, Subject};
use super::disk::{Disk, DiskFaults};
use super::event::{Event, IncarnationId};
use super::fault::Fault;
use super::{Node, ProcessId, World};
use crate::value::{Draw as _, Span};

impl<N: Node> World<N> {
    /// Applies an effect to the process's disk.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the caller passes only disk effects")]
    #[inline(never)]
    pub(super) fn store(&mut self, process: ProcessId, effect: Effect) {
        let now = self.time;
        let (disk, faults) = self.disk_and_faults(process);
        match effect {
            Effect::Append { log, .. } | Effect::Flush { log, .. }
                if disk.fenced.contains(&log) => {}
            Effect::Append { log, base, batch } => {
                let Some(fault) = self.write_fault(process, Some(log), true) else {
                    let (disk, faults) = self.disk_and_faults(process);
                    disk.append(now, log, base, batch, faults);
                    if disk.capacity.is_some_and(|capacity| disk.used() > capacity) {
                        self.overflow(process, log);
                    }
                    return;
                };
                if fault == Fault::DiskError {
                    self.write_partially(process, log, base, &batch);
                }
                self.report_failed_write(process, log);
            }
            Effect::Flush { log, upto } => self.flush(process, log, upto),
            Effect::Save { file, value } => self.save(process, file, value),
            Effect::Load { log, from, max_bytes } => {
                let batches = disk.load(log, from, max_bytes);
                let load = faults.load;
                let time = self.draw(process, load, self.disk_faults.load);
                let at = self.disk_and_faults(process).0.busy(now, time);
                let incarnation = self.incarnation(process);
                let input = Box::new(Input::Loaded { log, from, batches });
                self.push(at, Event::Input { process, incarnation, input });
            }
            Effect::Create { log, name } => disk.create(log, name),
            Effect::Truncate { log, to } => disk.truncate(now, log, to),
            Effect::Trim { log, to } => disk.trim(now, log, to),
            Effect::Rewrite { log, from, to, batches } => disk.rewrite(log, from, to, &batches),
            Effect::Remove { log } => disk.remove(log),
            Effect::Delete { file } => disk.delete(file),
            other => unreachable!("{other:?} is not a disk effect"),
        }
    }

    /// Reports that an append has exceeded the disk's capacity. The batch is still stored: the
    /// process may acknowledge it in the same step, whereas Kafka would see the error first.
    #[cold]
    fn overflow(&mut self, process: ProcessId, log: LogId) {
        self.disk_and_faults(process).0.has_overflowed = true;
        self.faults.count(Fault::DiskFull);
        self.push_input(process, Input::Lost { log });
    }

    /// Reports a failed log write to the process. Later writes to that log are dropped until the
    /// process receives the report.
    fn report_failed_write(&mut self, process: ProcessId, log: LogId) {
        self.disk_and_faults(process).0.fenced.push(log);
        self.push_input(process, Input::Lost { log });
    }

    pub(super) fn disk_and_faults(&mut self, process: ProcessId) -> (&mut Disk, &DiskFaults) {
        let slot = &mut self.processes[process.index()];
        (Arc::make_mut(&mut slot.disk), slot.disk_faults.as_ref().unwrap_or(&self.disk_faults))
    }

    fn disk_rng(&mut self, process: ProcessId) -> &mut Rng {
        let slot = &mut self.processes[process.index()];
        let moment = if self.has_timed_delays { self.time.as_nanos() } else { 0 };
        slot.disk_stream.get(|| self.delays.stream("disk", u64::from(process.0), moment))
    }

    /// Returns the disk, its settings, and the random source for the outcome of a disk fault.
    pub(super) fn disk_and_rng(
        &mut self,
        process: ProcessId,
    ) -> (&mut Disk, &DiskFaults, DecisionRng<'_>) {
        let moment = if self.has_timed_delays { self.time.as_nanos() } else { 0 };
        let World { processes, disk_faults, delays, chance_log, .. } = self;
        let slot = &mut processes[process.index()];
        let rng = slot.disk_stream.get(|| delays.stream("disk", u64::from(process.0), moment));
        let faults = slot.disk_faults.as_ref().unwrap_or(disk_faults);
        (
            Arc::make_mut(&mut slot.disk),
            faults,
            chance_log.decision_rng(Subject::Disk(process), rng),
        )
    }

    /// Draws the latency of an operation, and counts a fault if it exceeds `normal`.
    fn draw(&mut self, process: ProcessId, span: Span, normal: Span) -> Duration {
        let time = span.draw(self.disk_rng(process));
        if time > normal.high() {
            self.faults.count(Fault::DiskSlow);
        }
        time
    }

    fn push_input(&mut self, process: ProcessId, input: Input) {
        let incarnation = self.incarnation(process);
        let input = Box::new(input);
        self.push(self.time, Event::Input { process, incarnation, input });
    }

    /// Returns the fault that makes this write or flush fail, if there is one.
    fn write_fault(
        &mut self,
        process: ProcessId,
        log: Option<LogId>,
        is_write: bool,
    ) -> Option<Fault> {
        let (disk, faults) = self.disk_and_faults(process);
        let error = faults.error;
        let scripted = disk.fails.iter().position(|fails| fails.is_none() || *fails == log);
        let fault = if is_write && disk.is_full {
            Fault::DiskFull
        } else if let Some(index) = scripted {
            disk.fails.remove(index);
            Fault::DiskError
        } else if error.numerator > 0 && error.draw(self.disk_rng(process)) {
            Fault::DiskError
        } else {
            return None;
        };
        self.faults.count(fault);
        Some(fault)
    }

    /// Applies the remains of a write that failed with EIO: nothing, or a prefix of the batch.
    fn write_partially(
        &mut self,
        process: ProcessId,
        log: LogId,
        base: seedlog::ids::Offset,
        batch: &bytes::Bytes,
    ) {
        let now = self.time;
        let (disk, faults, mut rng) = self.disk_and_rng(process);
        let len = if rng.chance(1, 2) { rng.place(batch.len().max(1)) } else { 0 };
        if len > 0 {
            let part = batch.slice(..len);
            disk.append(now, log, base, part, faults);
        }
    }

    fn flush(&mut self, process: ProcessId, log: LogId, upto: LogPoint) {
        if self.write_fault(process, Some(log), false).is_some() {
            self.report_failed_write(process, log);
            return;
        }
        let span = self.disk_and_faults(process).1.flush;
        let time = self.draw(process, span, self.disk_faults.flush);
        let now = self.time;
        let slot = &mut self.processes[process.index()];
        let (at, writes) = Arc::make_mut(&mut slot.disk).flush(now, time, log);
        let incarnation_id = slot.incarnation_id();
        self.push(at, Event::Flushed { process, incarnation_id, log, upto, writes });
    }

    fn save(&mut self, process: ProcessId, file: FileKey, value: bytes::Bytes) {
        if let Some(fault) = self.write_fault(process, None, true) {
            if fault == Fault::DiskError {
                let (disk, _, mut rng) = self.disk_and_rng(process);
                disk.save_failed(file, value, &mut rng);
            }
            self.disk_and_faults(process).0.has_lost_save = true;
            self.push_input(process, Input::LostFile { file });
            return;
        }
        let span = self.disk_and_faults(process).1.save;
        let time = self.draw(process, span, self.disk_faults.save);
        let now = self.time;
        let slot = &mut self.processes[process.index()];
        let at = Arc::make_mut(&mut slot.disk).save(now, time, file, value);
        let incarnation_id = slot.incarnation_id();
        self.push(at, Event::Saved { process, incarnation_id, file });
    }

    /// Completes a flush. The data is durable even if the process has crashed in the meantime.
    pub(super) fn flushed(
        &mut self,
        process: ProcessId,
        incarnation_id: IncarnationId,
        log: LogId,
        upto: LogPoint,
        writes: u64,
    ) -> Option<(ProcessId, Input)> {
        let slot = &mut self.processes[process.index()];
        let present = slot.incarnation_id();
        if present.disk != incarnation_id.disk {
            return None;
        }
        if slot.disk.is_stalled {
            self.faults.count(Fault::DiskStall);
            Arc::make_mut(&mut slot.disk).waiting.push(Event::Flushed {
                process,
                incarnation_id,
                log,
                upto,
                writes,
            });
            return None;
        }
        Arc::make_mut(&mut slot.disk).flushed(log, writes);
        (present == incarnation_id).then_some((process, Input::Flushed { log, upto }))
    }

    /// Completes a save. Saves of an earlier incarnation were resolved when it ended.
    pub(super) fn saved(
        &mut self,
        process: ProcessId,
        incarnation_id: IncarnationId,
        file: FileKey,
    ) -> Option<(ProcessId, Input)> {
        let now = self.time;
        let slot = &mut self.processes[process.index()];
        if slot.incarnation_id() != incarnation_id || slot.node.is_none() {
            return None;
        }
        if slot.disk.is_stalled {
            self.faults.count(Fault::DiskStall);
            Arc::make_mut(&mut slot.disk).waiting.push(Event::Saved {
                process,
                incarnation_id,
                file,
            });
            return None;
        }
        let (disk, faults) = self.disk_and_faults(process);
        disk.saved(now, file, faults);
        Some((process, Input::Saved { file }))
    }

    /// Handles any other input. It is dropped if the process has restarted. A load waits while the
    /// disk is stalled.
    pub(super) fn finished(
        &mut self,
        process: ProcessId,
        incarnation: u32,
        input: Box<Input>,
    ) -> Option<(ProcessId, Input)> {
        let slot = &mut self.processes[process.index()];
        if slot.incarnation != incarnation {
            return None;
        }
        if slot.disk.is_stalled && matches!(*input, Input::Loaded { .. }) {
            self.faults.count(Fault::DiskStall);
            Arc::make_mut(&mut slot.disk).waiting.push(Event::Input {
                process,
                incarnation,
                input,
            });
            return None;
        }
        Some((process, *input))
    }

    /// Replaces the stored ranges in a response with the current bytes on disk. Returns false if
    /// there are none.
    pub(super) fn resolve(&self, process: ProcessId, response: &mut Arc<Response>) -> bool {
        let is_stored = |records: &Records| matches!(records, Records::Stored(_));
        let Response::Fetch(fetched) = response.as_ref() else { return false };
        if !fetched.partitions.iter().any(|partition| is_stored(&partition.records)) {
            return false;
        }
        let disk = &self.processes[process.index()].disk;
        let Response::Fetch(fetched) = Arc::make_mut(response) else { return false };
        for partition in &mut fetched.partitions {
            if let Records::Stored(range) = partition.records {
                partition.records = Records::Inline(disk.read(range.log, range.from, range.to));
            }
        }
        true
    }
}
