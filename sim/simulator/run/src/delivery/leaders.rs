//! Tracks the recent leaders and ISR sizes of each partition.

use seedlog::event::IsrView;
use seedlog::ids::{LeaderEpoch, PartitionId};
use seedlog::time::{Duration, Instant};
use seedlog_world::ProcessId;

use super::{DeliveryReport, Period, push_bounded};

/// The ISR of a partition as its leader saw it.
#[derive(Clone, Copy, Debug)]
pub struct InSync {
    since: Instant,
    epoch: LeaderEpoch,
    committed: usize,
    /// The number of replicas that the leader waits for.
    pub maximal: usize,
    /// The leader's effective `min.insync.replicas`.
    min: usize,
}

/// The number of recent changes kept for each partition.
const CHANGES: usize = 256;

impl DeliveryReport {
    pub(super) fn leader_started(&mut self, id: PartitionId, leader: ProcessId, now: Instant) {
        push_bounded(self.leaders.entry(id).or_default(), (now, leader), CHANGES);
    }

    pub(super) fn isr_changed(
        &mut self,
        id: PartitionId,
        view: &IsrView,
        min: usize,
        now: Instant,
    ) {
        let changes = self.in_sync.entry(id).or_default();
        if changes.back().is_none_or(|last| last.epoch <= view.leader_epoch) {
            let committed = view.committed.len();
            let maximal = view.maximal.len();
            let epoch = view.leader_epoch;
            push_bounded(changes, InSync { since: now, epoch, committed, maximal, min }, CHANGES);
        }
    }

    pub(super) fn leader_at(&self, id: PartitionId, when: Instant) -> Option<ProcessId> {
        let leaders = self.leaders.get(&id)?;
        leaders.iter().rfind(|(since, _)| *since <= when).map(|(_, process)| *process)
    }

    pub(super) fn in_sync_at(&self, id: PartitionId, when: Instant) -> Option<&InSync> {
        self.in_sync.get(&id)?.iter().rfind(|isr| isr.since <= when)
    }

    /// Returns for how much of an interval the ISR was below `min.insync.replicas`, and the value
    /// of that setting. Returns `None` if it never was.
    pub(super) fn below_min_isr(
        &self,
        id: PartitionId,
        period: Period,
    ) -> Option<(Duration, usize)> {
        let changes = self.in_sync.get(&id)?;
        let ends = changes.iter().skip(1).map(|next| next.since).chain([period.to]);
        let below = changes.iter().zip(ends).filter_map(|(isr, until)| {
            let time = period.overlap(isr.since, Some(until));
            (isr.committed < isr.min && !time.is_zero()).then_some((time, isr.min))
        });
        below.reduce(|(sum, _), (time, min)| (sum + time, min))
    }
}
