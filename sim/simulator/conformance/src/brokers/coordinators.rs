//! Conformance check D11: only the leader of an internal partition has a coordinator for it. The
//! coordinator starts serving exactly when it has loaded the log and the whole log is committed.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::{LeaderEpoch, LogId, Offset, PartitionId};
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::record;
use seedlog::rng::Rng;
use seedlog_world::Disk;

use super::StepView;
use crate::context::CheckContext;

/// The position of the last byte of a batch's leader epoch, which the checksum does not cover.
const LEADER_EPOCH_END: usize = 15;

#[derive(Clone, Default)]
pub struct Shards {
    /// The internal topic partitions that the broker leads.
    led: Vec<Shard>,
    /// The partitions whose coordinators started serving in this step.
    pub begun: Vec<PartitionId>,
    /// The logs with a read in progress.
    loads: Vec<LogId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Shard {
    id: PartitionId,
    epoch: LeaderEpoch,
    log: LogId,
    is_serving: bool,
}

/// A wrong result that a log read may return instead of the requested batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BadRead {
    Nothing,
    Damaged,
    /// This variant and the next are stale results of earlier reads.
    OtherOffset,
    OtherEpoch,
}

fn serves(broker: &Broker, id: PartitionId) -> bool {
    broker.group_coordinator(id).is_some() || broker.transaction_coordinator(id).is_some()
}

impl Shards {
    pub fn step(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        self.begun.clear();
        if at.step.applies_metadata() {
            self.follow(at, cx);
        }
        if let Input::Loaded { log, .. } = at.step.input
            && let Some(index) = self.loads.iter().position(|it| it == log)
        {
            self.loads.remove(index);
        }
        let loads = at.step.effects.iter();
        self.loads.extend(
            loads.filter_map(
                |it| {
                    if let Effect::Load { log, .. } = it { Some(*log) } else { None }
                },
            ),
        );
        for shard in self.led.iter_mut().filter(|shard| !shard.is_serving) {
            let id = shard.id;
            let log = shard.log;
            let Some(replica) = at.broker.replica(id) else { continue };
            let is_committed = replica.epoch_start() <= Some(replica.high_watermark());
            shard.is_serving = serves(at.broker, id);
            if shard.is_serving {
                self.begun.push(id);
                rule!(
                    cx,
                    JustCoordinator,
                    is_committed,
                    "started a coordinator before {id} was committed"
                );
                continue;
            }
            let waits = !is_committed || self.loads.contains(&log);
            rule!(
                cx,
                JustCoordinator,
                waits,
                "is neither loading {id} nor serving as its coordinator"
            );
            // The coordinator would miss a batch that is appended while it loads.
            let is_append =
                |it: &Effect| matches!(it, Effect::Append { log: to, .. } if *to == log);
            let appends = at.step.effects.iter().any(is_append) && is_group_shard(id, at);
            rule!(
                cx,
                JustCoordinator,
                !appends,
                "appended to {id} before its coordinator was loaded"
            );
        }
    }

    fn follow(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let image = at.broker.image();
        let before = std::mem::take(&mut self.led);
        for (id, _) in image.partitions() {
            if !CoordinatorKind::owns(&image.topics[&id.topic].name) {
                continue;
            }
            let Some(replica) = at.broker.replica(id).filter(|replica| replica.leads()) else {
                let is_allowed = !serves(at.broker, id);
                rule!(
                    cx,
                    JustCoordinator,
                    is_allowed,
                    "has a coordinator for {id}, but is not its leader"
                );
                continue;
            };
            let epoch = replica.leader_epoch();
            let log = replica.log().id();
            let serving = Shard { id, epoch, log, is_serving: true };
            let is_serving = before.contains(&serving);
            let is_allowed = !is_serving || serves(at.broker, id);
            rule!(
                cx,
                JustCoordinator,
                is_allowed,
                "dropped the coordinator of {id} without a leader epoch change"
            );
            self.led.push(Shard { is_serving, ..serving });
        }
    }

    /// Sends a wrong read result to a clone of a broker whose coordinator has started loading. The
    /// clone must halt on corrupt data and must ignore the results of other reads.
    pub fn try_loads(&self, at: StepView<'_>, disk: &Disk, cx: &mut CheckContext<'_>) {
        if self.loads.is_empty() || !at.step.begun.is_empty() {
            return;
        }
        for shard in self.led.iter().filter(|shard| begins_to_lead(shard.id, at)) {
            let Some((from, batch)) = first_read(shard.log, at, disk) else { continue };
            let all =
                [BadRead::Nothing, BadRead::Damaged, BadRead::OtherOffset, BadRead::OtherEpoch];
            let bad_read = all[Rng::from_number(at.now().as_nanos()).index(all.len())];
            let mut copy = at.broker.clone();
            let out = &mut Effects::new();
            copy.step(at.step.now, bad_read.input(shard.log, from, batch), out);
            let is_read = |it: &Effect| matches!(it, Effect::Load { .. });
            let continues = serves(&copy, shard.id) || out.as_slice().iter().any(is_read);
            let must_halt = matches!(bad_read, BadRead::Nothing | BadRead::Damaged);
            let is_right = !continues && out.as_slice().contains(&Effect::Halt) == must_halt;
            let id = shard.id;
            rule!(
                cx,
                JustCoordinator,
                is_right,
                "failed a probe: its clone mishandled a wrong read of {id}: {bad_read:?}"
            );
        }
    }
}

impl BadRead {
    fn input(self, log: LogId, from: Offset, batch: &Bytes) -> Input {
        let flipped = |index: usize| {
            let mut bytes = batch.to_vec();
            bytes[index] ^= 1;
            Arc::from([Bytes::from(bytes)])
        };
        let (from, batches): (Offset, Arc<[Bytes]>) = match self {
            BadRead::Nothing => (from, Arc::from([])),
            BadRead::Damaged => (from, flipped(batch.len() - 1)),
            BadRead::OtherOffset => (Offset::NONE, Arc::from([batch.clone()])),
            BadRead::OtherEpoch => (from, flipped(LEADER_EPOCH_END)),
        };
        Input::Loaded { log, from, batches }
    }
}

fn is_group_shard(id: PartitionId, at: StepView<'_>) -> bool {
    at.broker.image().names.get(CoordinatorKind::Group.topic()) == Some(&id.topic)
}

/// Returns whether the broker became the leader of `id` in this step, unless a compaction is also
/// reading the log.
fn begins_to_lead(id: PartitionId, at: StepView<'_>) -> bool {
    let mut notes = at.step.notes();
    notes.any(|note| matches!(note, Event::LeaderStarted { partition, .. } if *partition == id))
        && at.broker.replica(id).is_some_and(|replica| !replica.log().is_compacting())
}

/// Returns the first batch of the log that the step reads.
fn first_read<'a>(log_id: LogId, at: StepView<'_>, disk: &'a Disk) -> Option<(Offset, &'a Bytes)> {
    let from = at.step.effects.iter().find_map(|effect| {
        let Effect::Load { log, from, .. } = effect else { return None };
        (*log == log_id).then_some(*from)
    })?;
    disk.batches(log_id).find(|(base, batch)| *base == from && record::verify(batch).is_ok())
}
