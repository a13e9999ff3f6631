//! Applies actions to disks.

use seedlog::ids::LogId;
use seedlog::machine::{FileKey, LogName};
use seedlog_cluster::cluster::{Cluster, Process, Timer};
use seedlog_cluster::scenario::script::{DiskAct, Part};
use seedlog_world::{DiskFaults, ProcessId, World};

use super::{Watch, processes};

/// The default disk settings, and how often each disk has been formatted.
#[derive(Clone, Debug)]
pub struct Disks {
    baseline: DiskFaults,
    formatted: Vec<u64>,
}

impl Disks {
    #[must_use]
    pub fn new(baseline: DiskFaults, cluster: &Cluster) -> Self {
        Disks { baseline, formatted: vec![0; cluster.everybody().count()] }
    }

    pub fn act(
        &self,
        process: ProcessId,
        act: &DiskAct,
        world: &mut World<Process>,
        watch: &mut Watch,
    ) {
        match act {
            DiskAct::Error => world.fail_disk(process, None),
            DiskAct::Full => world.fill_disk(process, true),
            DiskAct::Ok => self.heal(process, world),
            DiskAct::Stall(time) => {
                world.stall_disk(process, true);
                let at = world.now() + *time;
                Timer::DiskResumes(process).set(world, at);
            }
            DiskAct::Slow(time) => {
                let flush = *time;
                let save = *time;
                let load = *time;
                world.set_disk(process, DiskFaults { flush, save, load, ..self.baseline.clone() });
            }
            DiskAct::Rot(part) => {
                if let Some(log) = log_with_records(process, part.as_ref(), world) {
                    world.rot(process, log, None);
                }
            }
            DiskAct::Cut(part) | DiskAct::Unlink(part) => {
                processes::crash(process, world, watch);
                let log = log_with_records(process, part.as_ref(), world);
                let Some((node, log)) = watch.cluster.node(process).zip(log) else { return };
                let is_gone = matches!(act, DiskAct::Unlink(_));
                if is_gone {
                    world.unlink_log(process, log);
                } else {
                    world.cut_log(process, log);
                }
                // The reference models assume that durable records stay.
                watch.conformance = None;
                if let Some(checkers) = &mut watch.checkers {
                    checkers.log_damaged(node, log, is_gone);
                }
            }
        }
    }

    pub fn heal(&self, process: ProcessId, world: &mut World<Process>) {
        if world.disk(process).has_overflowed() {
            world.set_capacity(process, None);
        }
        world.fill_disk(process, false);
        world.stall_disk(process, false);
        world.set_disk(process, self.baseline.clone());
    }

    /// Replaces a disk with an empty one. It gets a new directory ID, so the quorum treats the
    /// server as a different voter (KIP-853).
    pub fn replace(&mut self, process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
        world.wipe(process, watch);
        let index = usize::try_from(process.0).expect("a u32 fits usize");
        self.formatted[index] += 1;
        let format = watch.cluster.format(world.seed(), process, self.formatted[index]);
        if let Some(format) = format {
            world.format(process, FileKey::MetaProperties, format);
        }
    }
}

/// Returns a non-empty log of `part`, or of any partition if `part` is `None`.
fn log_with_records(
    process: ProcessId,
    part: Option<&Part>,
    world: &World<Process>,
) -> Option<LogId> {
    let disk = world.disk(process);
    let matches = |name: &LogName| match (name, part) {
        (LogName::Metadata, _) => false,
        (LogName::Partition { .. }, None) => true,
        (LogName::Partition { topic, id }, Some(part)) => {
            *topic == part.topic && id.partition == part.partition
        }
    };
    let mut logs = disk.logs().filter(|(_, name)| matches(name));
    logs.find(|(log, _)| disk.batches(*log).next().is_some()).map(|(log, _)| log)
}
