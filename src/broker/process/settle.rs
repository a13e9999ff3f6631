//! The end of a step: propagates the step's changes and completes the delayed requests that waited
//! for them.

use alloc::vec::Vec;

use crate::broker::coordination::Resources;
use crate::broker::metadata_log::Changes;
use crate::broker::partitions::Replicas;
use crate::broker::process::Broker;
use crate::broker::recovery::remove_log;
use crate::broker::transaction::markers;
use crate::broker::{fetch, lookup, offsets, produce};
use crate::coordinator::kind_of;
use crate::coordinator::transaction::{MarkerOutcome, PendingMarker};
use crate::format;
use crate::ids::PartitionId;
use crate::machine::{Effect, Effects};
use crate::message::coordinator::CoordinatorKind;
use crate::metadata::Image;
use crate::raft::RaftEvent;
use crate::replica::Changes as Moved;
use crate::time::Now;

impl Broker {
    /// Propagates the effects of an input to all components, until no work remains.
    pub(super) fn settle(&mut self, now: Now, out: &mut Effects) {
        loop {
            self.fetchers.report_lost(&mut Replicas::new(now, &self.node, &mut self.partitions));
            self.follow_metadata(now, out);
            self.settle_partitions(now, out);
            self.fetchers.run(&Replicas::new(now, &self.node, &mut self.partitions), out);
            self.controller.run(now, &mut self.node, &self.partitions, out);
            let markers = self.coordinators.take_markers();
            let is_idle = markers.is_empty() && !self.transactions.is_ready(now.mono);
            let is_settled = is_idle || self.settle_transactions(now, markers, out);
            self.coordinators.settle(out);
            if is_settled {
                return;
            }
        }
    }

    /// Sends the markers and AddPartitionsToTxn requests that are due. Returns `false` if another
    /// round of settling is needed.
    #[inline(never)]
    fn settle_transactions(
        &mut self,
        now: Now,
        markers: Vec<PendingMarker>,
        out: &mut Effects,
    ) -> bool {
        let gone = self.transactions.deliver(now.mono, &self.node, markers, out);
        // A marker for a deleted partition completes immediately. That may complete its transaction
        // and append a record, which must then wake delayed follower fetches.
        let is_settled = gone.is_empty();
        self.delivered(now, gone.into_iter().map(|it| (it, MarkerOutcome::Written)), out);
        self.transactions.verify(now.mono, &self.node, out);
        is_settled
    }

    /// Passes the results of marker writes to the coordinators that requested them.
    pub(super) fn delivered(
        &mut self,
        now: Now,
        markers: impl IntoIterator<Item = (PendingMarker, MarkerOutcome)>,
        out: &mut Effects,
    ) {
        let Broker { node, partitions, controller, coordinators, .. } = self;
        let replicas = Replicas::new(now, node, partitions);
        let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
        for (marker, delivery) in markers {
            coordinators.delivered(resources, &marker, delivery, out);
        }
    }

    /// Applies newly committed metadata and acts on it.
    fn follow_metadata(&mut self, now: Now, out: &mut Effects) {
        let defects = self.node.setup.server.defects;
        while let Some(event) = self.raft.next_event() {
            let Broker { node, controller, partitions, .. } = self;
            let before = node.metadata.digest();
            match event {
                RaftEvent::Committed { last, batch, .. } => node.metadata.commit(&batch, last, out),
                RaftEvent::LoadSnapshot { point, state } => {
                    let image = Image::decode(&state, defects)
                        .expect("a snapshot contains an image that a controller encoded");
                    node.metadata.load(point.offset, image, out);
                }
                RaftEvent::Following { leader, .. } => {
                    controller.follow(now, leader, node, partitions, out);
                }
                RaftEvent::Leading { .. } | RaftEvent::Resigned { .. } => {
                    panic!("a broker only observes the metadata quorum")
                }
            }
            if node.metadata.digest() != before {
                self.sessions.invalidate();
            }
        }
        let metadata = &mut self.node.metadata;
        let image = metadata.image();
        self.raft.snapshot_if_due(now, metadata.applied().next(), || image.encode(defects), out);
        if !metadata.has_changes() || self.shutdown.is_leaving() {
            return;
        }
        // The controller would reject every further heartbeat. The broker registers again after a
        // restart.
        if self.is_replaced() {
            return out.push(Effect::Halt);
        }
        let metadata = &mut self.node.metadata;
        let node = self.node.setup.server.node;
        let epoch = self.node.lifecycle.epoch();
        if !self.node.lifecycle.is_registered() || !metadata.knows(node, epoch) {
            return;
        }
        metadata.note_fenced(node, epoch, out);
        let first = !metadata.is_published();
        if let Some(changes) = metadata.take_changes() {
            self.publish(now, &changes, out);
        }
        if first {
            // Fix the checkpoint now. Only the saved leader epochs show that it is wrong, and the
            // next truncation overwrites them.
            if self.partitions.found.is_checkpoint_invalid {
                self.partitions.checkpoint(out);
            }
            if let Some(id) = &self.node.image().cluster_id {
                format::save_cluster_id(id, self.raft.key(), out);
            }
            // Remove logs that are no longer needed before the broker serves clients.
            core::mem::take(&mut self.partitions.found).remove_strays(out);
            // The controller can unfence this broker as soon as a heartbeat reports that it has
            // caught up.
            self.node.lifecycle.heartbeat_now(now.mono);
        }
    }

    /// Acts on changes to the metadata image.
    #[cold]
    fn publish(&mut self, now: Now, changes: &Changes, out: &mut Effects) {
        self.partitions.update_configs(&self.node, changes);
        let partitions = if changes.all {
            self.partitions.with_all_of(self.node.image())
        } else {
            changes.partitions.clone()
        };
        for id in partitions {
            self.update_replica(now, id, out);
        }
        if changes.topics_removed || changes.all {
            let Broker { node, partitions, controller, coordinators, .. } = self;
            let replicas = Replicas::new(now, node, partitions);
            let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
            coordinators.topics_deleted(resources, out);
        }
    }

    /// Creates, updates or removes a partition's replica to match the image.
    fn update_replica(&mut self, now: Now, id: PartitionId, out: &mut Effects) {
        let Broker { node, partitions, .. } = self;
        let assigned = node.image().partition(id);
        match assigned.filter(|state| state.replicas.contains(&node.id())) {
            Some(state) => {
                let leader = Replicas::new(now, node, partitions).apply_metadata(id, state, out);
                self.fetchers.follow(id, leader, out);
            }
            None => self.evict(now, id, out),
        }
    }

    /// Removes a replica that is no longer assigned to this broker: completes its delayed requests
    /// and deletes its log.
    fn evict(&mut self, now: Now, id: PartitionId, out: &mut Effects) {
        let Some(replica) = self.partitions.touch(id) else { return };
        replica.stop(out);
        self.fetchers.follow(id, None, out);
        self.settle_partitions(now, out);
        self.partitions.stop_reporting(id, out);
        let replica = self.partitions.remove(id).expect("the replica was found above");
        self.coordinators.evict(id, out);
        remove_log(replica.log().id(), out);
    }

    /// Collects the changes of the touched replicas and completes the requests that waited for
    /// them.
    fn settle_partitions(&mut self, now: Now, out: &mut Effects) {
        while let Some((replica, changes)) = self.partitions.next_changed() {
            let id = replica.id();
            if changes.fetch
                && let Some(leader) = replica.follows()
            {
                self.fetchers.wake(leader, id);
            }
            if changes.proposal
                && let Some(proposal) = replica.isr_proposal(&self.node.for_replicas(now))
            {
                self.controller.isr_changes.propose(now.mono, proposal);
            }
            self.moved(now, id, changes, out);
        }
    }

    #[inline(never)]
    fn moved(&mut self, now: Now, id: PartitionId, changes: Moved, out: &mut Effects) {
        let Broker { partitions, sessions, fetches, .. } = self;
        sessions.changed(id, partitions, |client, part| fetch::extend(fetches, client, id, part));
        let Broker { node, partitions, controller, coordinators, .. } = self;
        let replicas = Replicas::new(now, node, partitions);
        if changes.role || changes.high_watermark || changes.proposal {
            if !self.produces.is_empty() {
                produce::moved(&replicas, &mut self.produces, id, out);
            }
            if !self.markers.is_empty() {
                markers::moved(&replicas, &mut self.markers, id, out);
            }
        }
        if changes.role || changes.high_watermark || changes.end_offset {
            fetch::moved(&replicas, &mut self.fetches, id, changes.role, out);
        }
        let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
        if changes.role {
            if resources.replicas.get(id).leads() {
                self.transactions.verifications.began_to_lead(id);
            }
            if kind_of(node.image(), id) == Some(CoordinatorKind::Transaction) {
                self.transactions.forget_markers(id.partition);
            }
            coordinators.role_changed(resources, id, out);
        }
        if changes.high_watermark {
            coordinators.high_watermark_moved(resources, id, out);
        }
        if changes.start_offset || changes.role {
            offsets::moved(&resources.replicas, &mut self.deletions, id, out);
        }
    }

    /// Completes the delayed requests that are past their deadline.
    pub(super) fn expire(&mut self, now: Now, out: &mut Effects) {
        produce::expire(&mut self.produces, now.mono, out);
        let replicas = &Replicas::new(now, &self.node, &mut self.partitions);
        fetch::expire(replicas, &mut self.fetches, out);
        offsets::expire(&mut self.deletions, now.mono, out);
        lookup::expire(&mut self.lookups, now.mono, out);
        self.controller.expire(now, out);
        self.transactions.expire(now.mono, &mut self.node.rng, out);
        markers::expire(&mut self.markers, now.mono, out);
        let late = self.transactions.verifications.expire(now.mono);
        self.on_verified(now, late, out);
    }
}
