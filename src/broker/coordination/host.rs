//! Hosts the coordinators of one internal topic, one for each partition that this broker leads.
//!
//! A new leader replays the partition's log from disk, waits until all of it is committed, and only
//! then serves requests. Records above the high watermark may still be lost, and the previous
//! leader may or may not have responded to the requests that wrote them.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::broker::producer_ids::ProducerIds;
use crate::coordinator::{Context, Coordinator, Journal, Requester};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{ConnId, LeaderEpoch, Offset, PartitionId, ProducerId};
use crate::machine::{Effect, Effects};
use crate::message::Request;
use crate::message::coordinator::CoordinatorKind;
use crate::record::{BatchHeader, batches, verify};
use crate::replica::{self, Replica};
use crate::time::{Instant, earliest};

/// The maximum size of one read during loading.
const CHUNK_BYTES: u32 = 1 << 20;

/// All coordinators of one kind.
#[derive(Clone, Debug)]
pub(super) struct Host<C> {
    shards: BTreeMap<PartitionId, Hosted<C>>,
    /// The earliest deadline of all coordinators.
    deadline: Option<Instant>,
    /// The coordinators that this step has called. Their invariants are checked after the step.
    touched: Vec<PartitionId>,
}

/// One partition's coordinator and its loading stage.
#[derive(Clone, Debug)]
struct Hosted<C> {
    epoch: LeaderEpoch,
    stage: LoadStage,
    coordinator: C,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoadStage {
    /// Replaying the log up to `end`. `next` is the next offset to replay.
    Loading {
        next: Offset,
        end: Offset,
    },
    /// The log is replayed. Waiting for the high watermark to reach `end`.
    Replayed {
        end: Offset,
    },
    Serving,
    /// Used only with `Defect::GroupHwAfterDemotion`. This broker is no longer the leader, but the
    /// coordinator still sends responses that wait for the high watermark.
    Demoted,
}

/// A coordinator's write access to its partition's log.
pub(super) struct Writer<'a> {
    pub replica: &'a mut Replica,
    pub ctx: replica::Context<'a>,
    pub ids: &'a mut ProducerIds,
}

impl Journal for Writer<'_> {
    fn append(&mut self, batch: &Bytes, out: &mut Effects) -> Result<Offset, ErrorCode> {
        let appended = self.replica.append_own(&self.ctx, batch, out)?;
        Ok(appended.last)
    }

    fn producer_id(&mut self) -> Option<ProducerId> {
        self.ids.take_now()
    }
}

impl<C: Coordinator> Host<C> {
    pub(super) fn new() -> Self {
        Host { shards: BTreeMap::new(), deadline: None, touched: Vec::new() }
    }

    /// Returns the coordinator of a partition, if it is active.
    pub(super) fn active(&self, id: PartitionId) -> Option<&C> {
        let hosted = self.shards.get(&id).filter(|hosted| hosted.stage == LoadStage::Serving)?;
        Some(&hosted.coordinator)
    }

    /// Returns the leader epoch in which a partition's coordinator was started.
    pub(super) fn epoch(&self, id: PartitionId) -> Option<LeaderEpoch> {
        self.shards.get(&id).map(|hosted| hosted.epoch)
    }

    /// Starts a step by clearing the list of coordinators that were called.
    pub(super) fn begin(&mut self) {
        self.touched.clear();
    }

    /// Starts, replaces or drops the coordinator when the partition's leadership changes.
    pub(super) fn role_changed(
        &mut self,
        ctx: &Context<'_>,
        writer: &mut Writer<'_>,
        out: &mut Effects,
    ) {
        let replica = &*writer.replica;
        let id = replica.id();
        let epoch = replica.leader_epoch();
        let leads = replica.leads();
        let known = self.shards.get(&id);
        if leads && known.is_some_and(|known| known.epoch == epoch) {
            return;
        }
        self.unload(ctx, id, leads, out);
        if leads {
            let next = replica.log().start_offset();
            let end = replica.log().end_offset();
            let coordinator = C::new(id.partition);
            let stage = LoadStage::Loading { next, end };
            self.shards.insert(id, Hosted { epoch, stage, coordinator });
            self.load_next(ctx, writer, out);
        }
    }

    /// Drops the coordinator because this broker is no longer the leader or, if `still_leads` is
    /// true, is the leader in a new epoch.
    fn unload(&mut self, ctx: &Context<'_>, id: PartitionId, still_leads: bool, out: &mut Effects) {
        let Some(hosted) = self.shards.get_mut(&id) else { return };
        // KAFKA-20634: after a demotion, the high watermark covers the next leader's records. It
        // does not show that the records appended here were committed.
        let keeps_coordinator =
            ctx.defects.has(Defect::GroupHwAfterDemotion) && C::KIND == CoordinatorKind::Group;
        if keeps_coordinator && !still_leads && hosted.stage == LoadStage::Serving {
            hosted.stage = LoadStage::Demoted;
            return;
        }
        let hosted = self.shards.remove(&id).expect("the coordinator was found above");
        hosted.coordinator.resign(out);
        self.update_deadline();
    }

    /// Drops the coordinator of a partition that this broker no longer hosts.
    pub(super) fn evict(&mut self, id: PartitionId, out: &mut Effects) {
        if let Some(hosted) = self.shards.remove(&id) {
            hosted.coordinator.resign(out);
            self.update_deadline();
        }
    }

    /// Reads the next chunk of the log, or ends the replay if none is left.
    fn load_next(&mut self, ctx: &Context<'_>, writer: &mut Writer<'_>, out: &mut Effects) {
        let id = writer.replica.id();
        let hosted = self.shards.get_mut(&id).expect("a loading coordinator is hosted");
        let LoadStage::Loading { next, end } = hosted.stage else { return };
        // KAFKA-16030: the whole log must be loaded, because records that are not loaded yet were
        // also acknowledged to clients. The defect ignores this.
        if ctx.defects.has(Defect::LoadPartial) {
            hosted.stage = LoadStage::Replayed { end: Offset::ZERO };
            return self.high_watermark_moved(ctx, writer, out);
        }
        let next = next.max(writer.replica.log().start_offset());
        match writer.replica.log().read(next, end, CHUNK_BYTES, true) {
            Some(range) => {
                hosted.stage = LoadStage::Loading { next: range.from, end };
                let max_bytes = range.bytes;
                out.push(Effect::Load { log: range.log, from: range.from, max_bytes });
            }
            None => {
                hosted.stage = LoadStage::Replayed { end };
                self.high_watermark_moved(ctx, writer, out);
            }
        }
    }

    /// Replays a chunk of the log, if it is the chunk that the coordinator is waiting for.
    pub(super) fn loaded(
        &mut self,
        ctx: &Context<'_>,
        writer: &mut Writer<'_>,
        from: Offset,
        chunks: &[Bytes],
        out: &mut Effects,
    ) {
        let Some(hosted) = self.shards.get_mut(&writer.replica.id()) else { return };
        let LoadStage::Loading { next, end } = hosted.stage else { return };
        if next != from {
            return;
        }
        let mut at = next;
        for parsed in chunks.iter().flat_map(batches) {
            // Halt on corrupt data. Skipping it would drop records that were acknowledged to
            // clients.
            let Ok((header, batch)) = parsed else { return out.push(Effect::Halt) };
            if verify(&batch).is_err() {
                return out.push(Effect::Halt);
            }
            // The data may come from an earlier read, issued by compaction or in an earlier leader
            // epoch.
            if header.base_offset >= end || !writer.replica.log().still_has(&header) {
                if at == next {
                    return;
                }
                break;
            }
            hosted.coordinator.replay(ctx, &batch);
            at = end_of(&header);
        }
        if at == next {
            return out.push(Effect::Halt);
        }
        hosted.stage = LoadStage::Loading { next: at, end };
        self.load_next(ctx, writer, out);
    }

    /// Passes the high watermark to the coordinator. A loading coordinator becomes active once the
    /// log is replayed and fully committed.
    pub(super) fn high_watermark_moved(
        &mut self,
        ctx: &Context<'_>,
        writer: &mut Writer<'_>,
        out: &mut Effects,
    ) {
        let high_watermark = writer.replica.high_watermark();
        let Some(hosted) = self.shards.get_mut(&writer.replica.id()) else { return };
        // A replayed commit or abort decision above the high watermark may still be lost, and the
        // next coordinator may then decide differently.
        let waits = C::KIND != CoordinatorKind::Transaction
            || !ctx.defects.has(Defect::TcLoadUncommittedPrepare);
        match hosted.stage {
            LoadStage::Loading { .. } => return,
            LoadStage::Replayed { end } if high_watermark < end && waits => return,
            LoadStage::Replayed { .. } => {
                hosted.stage = LoadStage::Serving;
                hosted.coordinator.lead(ctx, hosted.epoch, writer, out);
            }
            LoadStage::Serving | LoadStage::Demoted => {}
        }
        let high_watermark = writer.replica.high_watermark();
        hosted.coordinator.committed(ctx, writer, high_watermark, out);
        self.called(writer.replica.id());
    }

    /// Passes a request to this partition's coordinator.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR` or `COORDINATOR_LOAD_IN_PROGRESS` if the coordinator is not
    /// active.
    pub(super) fn request(
        &mut self,
        ctx: &Context<'_>,
        writer: &mut Writer<'_>,
        client: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        let id = writer.replica.id();
        self.serving(id)?.request(ctx, writer, client, request, out);
        self.called(id);
        Ok(())
    }

    /// Notifies the coordinator that WriteTxnMarkers has appended a marker to its partition.
    pub(super) fn on_marker(
        &mut self,
        ctx: &Context<'_>,
        writer: &mut Writer<'_>,
        marker: &Bytes,
        offset: Offset,
        out: &mut Effects,
    ) {
        let id = writer.replica.id();
        if let Ok(coordinator) = self.serving(id) {
            coordinator.marker(ctx, writer, marker, offset, out);
            self.called(id);
        }
    }

    /// Runs a coordinator's due timers.
    pub(super) fn wake(&mut self, ctx: &Context<'_>, writer: &mut Writer<'_>, out: &mut Effects) {
        let id = writer.replica.id();
        if let Ok(coordinator) = self.serving(id) {
            coordinator.wake(ctx, writer, out);
            let late = coordinator.deadline().is_some_and(|at| at <= ctx.now.mono);
            assert!(!late, "no coordinator timer is due after a wake-up");
            self.called(id);
        }
    }

    /// Returns the active coordinator of a partition.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR` or `COORDINATOR_LOAD_IN_PROGRESS` if the coordinator is not
    /// active.
    pub(super) fn serving(&mut self, id: PartitionId) -> Result<&mut C, ErrorCode> {
        let hosted = self.shards.get_mut(&id).ok_or(ErrorCode::NotCoordinator)?;
        match hosted.stage {
            LoadStage::Serving => Ok(&mut hosted.coordinator),
            LoadStage::Loading { .. } | LoadStage::Replayed { .. } => {
                Err(ErrorCode::CoordinatorLoadInProgress)
            }
            LoadStage::Demoted => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Calls `take` on each coordinator that this step has called, and concatenates the results.
    pub(super) fn take<T>(&mut self, take: impl Fn(&mut C) -> Vec<T>) -> Vec<T> {
        let mut taken = Vec::new();
        for id in &self.touched {
            if let Some(hosted) = self.shards.get_mut(id) {
                taken.extend(take(&mut hosted.coordinator));
            }
        }
        taken
    }

    /// Returns the partitions that have a coordinator on this broker, active or not.
    pub(super) fn ids(&self) -> impl Iterator<Item = PartitionId> {
        self.shards.keys().copied()
    }

    /// Returns a partition whose coordinator's deadline has passed.
    pub(super) fn expired(&self, now: Instant) -> Option<PartitionId> {
        if self.deadline.is_none_or(|at| at > now) {
            return None;
        }
        let is_expired = |hosted: &Hosted<C>| hosted.deadline().is_some_and(|at| at <= now);
        self.shards.iter().find(|(_, hosted)| is_expired(hosted)).map(|(id, _)| *id)
    }

    /// Returns the earliest deadline of all coordinators.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        for hosted in self.shards.values_mut() {
            hosted.coordinator.hang_up(conn);
        }
        self.update_deadline();
    }

    /// Records that a partition's coordinator was called.
    pub(super) fn called(&mut self, id: PartitionId) {
        self.touched.push(id);
        self.update_deadline();
    }

    /// Recomputes the earliest deadline.
    fn update_deadline(&mut self) {
        let deadlines = self.shards.values().map(Hosted::deadline);
        self.deadline = earliest(deadlines);
    }

    pub(super) fn check(&self) {
        for hosted in self.touched.iter().filter_map(|id| self.shards.get(id)) {
            hosted.coordinator.check();
        }
    }
}

impl<C: Coordinator> Hosted<C> {
    fn deadline(&self) -> Option<Instant> {
        match self.stage {
            LoadStage::Serving => self.coordinator.deadline(),
            LoadStage::Loading { .. } | LoadStage::Replayed { .. } | LoadStage::Demoted => None,
        }
    }
}

fn end_of(header: &BatchHeader) -> Offset {
    header.last_offset().next()
}
