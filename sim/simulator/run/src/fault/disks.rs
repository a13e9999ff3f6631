//! Plans disk faults.

use seedlog_cluster::scenario::script::{Action, DiskAct, ProcessAct};
use seedlog_world::ProcessId;

use super::{PlannedFault, Source, Survivors};

impl Survivors<'_> {
    /// Picks a source's target if it is a server. Client disks hold no relevant state.
    fn target_disk(&self, source: &mut Source) -> Option<ProcessId> {
        let process = self.target(source)?;
        self.view.cluster.node(process).map(|_| process)
    }

    /// Like [`Self::target_disk`], if the fault budget lets that server stop and lose data.
    fn expendable_disk(&self, source: &mut Source) -> Option<ProcessId> {
        self.target_disk(source).filter(|it| self.may_take_down(*it) && self.may_lose_data(*it))
    }

    pub(super) fn slow_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let group = self.view.cluster.only(self.target_disk(source)?);
        let disk = |act| Action::Disk(group.clone(), act);
        Some(PlannedFault::temporary(
            disk(DiskAct::Slow(source.settings.amount)),
            disk(DiskAct::Ok),
        ))
    }

    pub(super) fn stall_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target_disk(source).filter(|it| self.may_take_down(*it))?;
        let lasts = source.settings.lasts.expect("a disk stall is never permanent");
        let time = lasts.draw(&mut source.rng);
        let disk = |act| Action::Disk(self.view.cluster.only(process), act);
        Some(PlannedFault::outage(process, disk(DiskAct::Stall(time)), disk(DiskAct::Ok)))
    }

    /// Plans a disk error. The failed write is lost and the process stops, so this counts as a
    /// crash with data loss.
    pub(super) fn fail_disk(&self, source: &mut Source, act: DiskAct) -> Option<PlannedFault> {
        let process = self.expendable_disk(source)?;
        let group = self.view.cluster.only(process);
        let start = Action::Process(ProcessAct::Start, group.clone());
        Some(PlannedFault {
            begin: vec![Action::Disk(group.clone(), act)],
            end: vec![Action::Disk(group, DiskAct::Ok), start],
            away: vec![process],
            loses: Some(process),
        })
    }

    /// Plans a controlled shutdown, and damage to a log just before the restart.
    pub(super) fn damage_log(&self, source: &mut Source, act: DiskAct) -> Option<PlannedFault> {
        let process = self.expendable_disk(source)?;
        let group = self.view.cluster.only(process);
        Some(PlannedFault {
            begin: vec![Action::Process(ProcessAct::Shutdown, group.clone())],
            end: vec![
                Action::Disk(group.clone(), act),
                Action::Process(ProcessAct::Restart, group),
            ],
            away: vec![process],
            loses: Some(process),
        })
    }

    /// Plans a crash and a bit flip in one of the process's logs. Log recovery finds it at the next
    /// start.
    pub(super) fn corrupt_disk(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.expendable_disk(source)?;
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
