//! Faults of disks.

use seedlog_sim_cluster::scenario::script::{Action, DiskAct, ProcessAct};
use seedlog_sim_world::ProcessId;

use super::{PlannedFault, Source, Survivors};

impl Survivors<'_> {
    /// A server that a source aims at: clients have no disk that matters.
    fn target_disk(&self, source: &mut Source) -> Option<ProcessId> {
        let process = self.target(source)?;
        self.view.cluster.node(process).map(|_| process)
    }

    pub(super) fn slow_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let group = self.view.cluster.only(self.target_disk(source)?);
        let slow = DiskAct::Slow(source.settings.amount);
        Some(PlannedFault {
            begin: vec![Action::Disk(group.clone(), slow)],
            end: vec![Action::Disk(group, DiskAct::Ok)],
            ..PlannedFault::default()
        })
    }

    pub(super) fn stall_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target_disk(source)?;
        if !self.may_be_away(process) {
            return None;
        }
        let lasts = source.settings.lasts.expect("a disk does not stall for ever");
        let time = lasts.draw(&mut source.rng);
        let group = self.view.cluster.only(process);
        Some(PlannedFault {
            begin: vec![Action::Disk(group.clone(), DiskAct::Stall(time))],
            end: vec![Action::Disk(group, DiskAct::Ok)],
            away: vec![process],
            loses: None,
        })
    }

    /// The write that fails is lost and the process stops itself, so this is a crash with loss of
    /// data.
    pub(super) fn fail_disk(&self, source: &mut Source, act: DiskAct) -> Option<PlannedFault> {
        let process = self.target_disk(source)?;
        if !self.may_be_away(process) || !self.may_lose(process) {
            return None;
        }
        let group = self.view.cluster.only(process);
        let start = Action::Process(ProcessAct::Start, group.clone());
        Some(PlannedFault {
            begin: vec![Action::Disk(group.clone(), act)],
            end: vec![Action::Disk(group, DiskAct::Ok), start],
            away: vec![process],
            loses: Some(process),
        })
    }

    /// Crashes a process and flips a bit in one of its logs: the recovery at its next start finds
    /// it.
    pub(super) fn rot_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target_disk(source)?;
        if !self.may_be_away(process) || !self.may_lose(process) {
            return None;
        }
        let group = self.view.cluster.only(process);
        let crash = Action::Process(ProcessAct::Crash, group.clone());
        Some(PlannedFault {
            begin: vec![crash, Action::Disk(group.clone(), DiskAct::Rot(None))],
            end: vec![Action::Process(ProcessAct::Start, group)],
            away: vec![process],
            loses: Some(process),
        })
    }
}
