//! Hosts one coordinator for each internal topic partition that this broker leads, and routes
//! requests to the coordinators.

mod find;
mod gather;
mod host;
mod route;

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

pub(super) use crate::broker::coordination::find::{find, missing_topic};

use crate::broker::component::Component;
use crate::broker::coordination::gather::SplitRequests;
use crate::broker::coordination::host::{Host, Writer};
use crate::broker::coordination::route::Route;
use crate::broker::partitions::Replicas;
use crate::broker::producer_ids::ProducerIds;
use crate::broker::transaction::{
    VerificationResult, VerificationTarget, Verifications, is_verified,
};
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::transaction::{MarkerOutcome, PendingMarker, TransactionCoordinator};
use crate::coordinator::{Context, Requester, kind_of, refuse, shard_of};
use crate::error::ErrorCode;
use crate::ids::{ConnId, Offset, PartitionId, TopicName};
use crate::machine::Effects;
use crate::message::Request;
use crate::message::coordinator::CoordinatorKind;
use crate::metadata::Image;
use crate::time::{Instant, earliest};

/// All coordinators of a broker.
#[derive(Clone, Debug)]
pub(super) struct Coordinators {
    groups: Host<GroupCoordinator>,
    transactions: Host<TransactionCoordinator>,
    splits: SplitRequests,
}

impl Coordinators {
    pub(super) fn new() -> Self {
        Coordinators {
            groups: Host::new(),
            transactions: Host::new(),
            splits: SplitRequests::default(),
        }
    }

    /// Starts a step by clearing the list of coordinators that were called.
    pub(super) fn begin(&mut self) {
        self.groups.begin();
        self.transactions.begin();
    }

    /// Takes the markers that the transaction coordinators need written to data partitions.
    pub(super) fn take_markers(&mut self) -> Vec<PendingMarker> {
        self.transactions.take(TransactionCoordinator::take_markers)
    }

    /// Merges the responses to requests that were split among coordinators.
    pub(super) fn settle(&mut self, out: &mut Effects) {
        self.splits.settle(out);
    }
}

impl Component for Coordinators {
    fn deadline(&self) -> Option<Instant> {
        earliest([self.groups.deadline(), self.transactions.deadline()])
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.groups.hang_up(conn);
        self.transactions.hang_up(conn);
        self.splits.hang_up(conn);
    }

    fn check(&self) {
        self.groups.check();
        self.transactions.check();
    }
}

/// What coordinators use besides their own state: their partition's log and producer ids.
#[derive(Debug)]
pub(super) struct Resources<'a> {
    pub replicas: Replicas<'a>,
    pub ids: &'a mut ProducerIds,
}

impl Resources<'_> {
    /// Returns the context and log writer for a partition's coordinator. Returns `None` unless the
    /// partition belongs to an internal topic and this broker hosts it.
    fn of_partition(
        &mut self,
        id: PartitionId,
    ) -> Option<(CoordinatorKind, Context<'_>, Writer<'_>)> {
        let Replicas { now, node, partitions } = &mut self.replicas;
        let kind = kind_of(node.image(), id)?;
        let replica = partitions.touch(id)?;
        let writer = Writer { replica, ctx: node.for_replicas(*now), ids: self.ids };
        Some((kind, node.for_coordinators(*now), writer))
    }
}

impl Coordinators {
    /// Returns a group's committed offset for a partition, if this broker coordinates the group.
    pub(super) fn committed(
        &self,
        image: &Image,
        group: &str,
        topic: &TopicName,
        partition: i32,
    ) -> Option<Offset> {
        let shard = shard_of(image, CoordinatorKind::Group, group)?;
        self.groups.active(shard)?.committed(group, topic, partition)
    }

    pub(super) fn of_groups(&self, id: PartitionId) -> Option<&GroupCoordinator> {
        self.groups.active(id)
    }

    pub(super) fn of_transactions(&self, id: PartitionId) -> Option<&TransactionCoordinator> {
        self.transactions.active(id)
    }

    /// Routes a request to its coordinator or coordinators.
    pub(super) fn request(
        &mut self,
        resources: &mut Resources<'_>,
        verifications: &mut Verifications,
        client: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        match route::route(request) {
            None => refuse(client, request, ErrorCode::InvalidRequest, out),
            Some(Route::Key(kind, key)) => {
                self.for_key(resources, verifications, client, (kind, &key, request), out);
            }
            Some(Route::Keys(kind, parts)) => match &*parts {
                [] => refuse(client, request, ErrorCode::None, out),
                [(key, _)] => {
                    self.for_key(resources, verifications, client, (kind, key, request), out)
                }
                several => {
                    let clients = self.splits.begin(client, several.len());
                    for (client, (key, part)) in clients.zip(parts) {
                        let part = &Arc::new(part);
                        self.for_key(resources, verifications, client, (kind, &key, part), out);
                    }
                }
            },
            Some(Route::All(kind)) => self.for_all(resources, client, kind, request, out),
        }
    }

    fn for_key(
        &mut self,
        resources: &mut Resources<'_>,
        verifications: &mut Verifications,
        client: Requester,
        (kind, key, request): (CoordinatorKind, &str, &Arc<Request>),
        out: &mut Effects,
    ) {
        if let Some(error) = key.is_empty().then(|| empty_key_error(kind, request)).flatten() {
            return refuse(client, request, error, out);
        }
        match shard_of(resources.replicas.node.image(), kind, key) {
            Some(id) => match transaction_of(&resources.replicas, id, request) {
                Some(target) => {
                    verifications.add(resources.replicas.now.mono, client, request, target)
                }
                None => self.for_shard(resources, client, id, request, out),
            },
            None => refuse(client, request, ErrorCode::NotCoordinator, out),
        }
    }

    fn for_all(
        &mut self,
        resources: &mut Resources<'_>,
        client: Requester,
        kind: CoordinatorKind,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        let shards: Vec<PartitionId> = match kind {
            CoordinatorKind::Group => self.groups.ids().collect(),
            CoordinatorKind::Transaction => self.transactions.ids().collect(),
        };
        if shards.is_empty() {
            return refuse(client, request, ErrorCode::None, out);
        }
        let clients = self.splits.begin(client, shards.len());
        for (client, id) in clients.zip(shards) {
            self.for_shard(resources, client, id, request, out);
        }
    }

    fn for_shard(
        &mut self,
        resources: &mut Resources<'_>,
        client: Requester,
        id: PartitionId,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        let served = match resources.of_partition(id) {
            None => Err(ErrorCode::NotCoordinator),
            Some((CoordinatorKind::Group, ctx, mut writer)) => {
                self.groups.request(&ctx, &mut writer, client, request, out)
            }
            Some((CoordinatorKind::Transaction, ctx, mut writer)) => {
                self.transactions.request(&ctx, &mut writer, client, request, out)
            }
        };
        if let Err(error) = served {
            refuse(client, request, error, out);
        }
    }

    /// Starts or drops a partition's coordinator after this broker gained or lost leadership.
    pub(super) fn role_changed(
        &mut self,
        resources: &mut Resources<'_>,
        id: PartitionId,
        out: &mut Effects,
    ) {
        let Some((kind, ctx, mut writer)) = resources.of_partition(id) else { return };
        match kind {
            CoordinatorKind::Group => self.groups.role_changed(&ctx, &mut writer, out),
            CoordinatorKind::Transaction => self.transactions.role_changed(&ctx, &mut writer, out),
        }
    }

    /// Notifies the partition's coordinator that the high watermark has advanced.
    pub(super) fn high_watermark_moved(
        &mut self,
        resources: &mut Resources<'_>,
        id: PartitionId,
        out: &mut Effects,
    ) {
        let Some((kind, ctx, mut writer)) = resources.of_partition(id) else { return };
        match kind {
            CoordinatorKind::Group => self.groups.high_watermark_moved(&ctx, &mut writer, out),
            CoordinatorKind::Transaction => {
                self.transactions.high_watermark_moved(&ctx, &mut writer, out)
            }
        }
    }

    /// Passes batches read from disk to the partition's coordinator, if it is loading.
    pub(super) fn loaded(
        &mut self,
        resources: &mut Resources<'_>,
        id: PartitionId,
        from: Offset,
        chunks: &[Bytes],
        out: &mut Effects,
    ) {
        let Some((kind, ctx, mut writer)) = resources.of_partition(id) else { return };
        match kind {
            CoordinatorKind::Group => self.groups.loaded(&ctx, &mut writer, from, chunks, out),
            CoordinatorKind::Transaction => {
                self.transactions.loaded(&ctx, &mut writer, from, chunks, out);
            }
        }
    }

    /// Passes the result of a marker write to the coordinator that requested it, if that
    /// coordinator is still active.
    pub(super) fn delivered(
        &mut self,
        resources: &mut Resources<'_>,
        marker: &PendingMarker,
        delivery: MarkerOutcome,
        out: &mut Effects,
    ) {
        let topic = CoordinatorKind::Transaction.topic();
        let Some(topic) = resources.replicas.node.image().names.get(topic) else { return };
        let id = PartitionId { topic: *topic, partition: marker.shard };
        let at = (marker.topic.clone(), marker.partition);
        let Some((_, ctx, mut writer)) = resources.of_partition(id) else { return };
        let Ok(coordinator) = self.transactions.serving(id) else { return };
        coordinator.delivered(&ctx, &mut writer, &marker.key, &at, delivery, out);
        self.transactions.called(id);
    }

    /// Removes the committed offsets of deleted topics from all groups.
    pub(super) fn topics_deleted(&mut self, resources: &mut Resources<'_>, out: &mut Effects) {
        let hosted: Vec<PartitionId> = self.groups.ids().collect();
        for id in hosted {
            let Some((_, ctx, mut writer)) = resources.of_partition(id) else { continue };
            // The same metadata update may have started a new leader epoch. This coordinator is
            // then about to be replaced and must not write in that epoch. Its successor removes the
            // offsets.
            if self.groups.epoch(id) != Some(writer.replica.leader_epoch()) {
                continue;
            }
            let Ok(coordinator) = self.groups.serving(id) else { continue };
            coordinator.topics_deleted(&ctx, &mut writer, out);
            self.groups.called(id);
        }
    }

    /// Returns whether the partition's group coordinator is active.
    pub(super) fn serves_groups(&self, id: PartitionId) -> bool {
        self.groups.active(id).is_some()
    }

    /// Notifies a partition's coordinator that WriteTxnMarkers has appended a marker.
    pub(super) fn on_marker(
        &mut self,
        resources: &mut Resources<'_>,
        id: PartitionId,
        marker: &Bytes,
        offset: Offset,
        out: &mut Effects,
    ) {
        let Some((kind, ctx, mut writer)) = resources.of_partition(id) else { return };
        match kind {
            CoordinatorKind::Group => self.groups.on_marker(&ctx, &mut writer, marker, offset, out),
            CoordinatorKind::Transaction => {
                self.transactions.on_marker(&ctx, &mut writer, marker, offset, out);
            }
        }
    }

    /// Resumes a TxnOffsetCommit after the transaction coordinator has added or verified its
    /// partition.
    pub(super) fn on_verified(
        &mut self,
        resources: &mut Resources<'_>,
        verified: &VerificationResult,
        out: &mut Effects,
    ) {
        let VerificationResult { client, request, results } = verified;
        let refused = results.values().find(|error| !error.is_ok());
        match (refused, results.keys().next()) {
            (None, Some(id)) => self.for_shard(resources, *client, *id, request, out),
            (Some(ErrorCode::NotEnoughReplicas), _) | (None, None) => {
                refuse(*client, request, ErrorCode::CoordinatorNotAvailable, out);
            }
            (Some(error), _) => refuse(*client, request, *error, out),
        }
    }

    /// Drops the coordinator of a partition that this broker no longer hosts.
    pub(super) fn evict(&mut self, id: PartitionId, out: &mut Effects) {
        self.groups.evict(id, out);
        self.transactions.evict(id, out);
    }

    /// Wakes the coordinators whose deadline has passed.
    pub(super) fn wake(&mut self, resources: &mut Resources<'_>, out: &mut Effects) {
        let now = resources.replicas.now.mono;
        while let Some(id) = self.groups.expired(now).or_else(|| self.transactions.expired(now)) {
            let Some((kind, ctx, mut writer)) = resources.of_partition(id) else { continue };
            match kind {
                CoordinatorKind::Group => self.groups.wake(&ctx, &mut writer, out),
                CoordinatorKind::Transaction => self.transactions.wake(&ctx, &mut writer, out),
            }
        }
    }
}

/// Returns the partition to add or verify at the transaction coordinator, if the request is a
/// TxnOffsetCommit whose transaction has not written to the group's partition yet.
fn transaction_of(
    replicas: &Replicas<'_>,
    id: PartitionId,
    request: &Request,
) -> Option<VerificationTarget> {
    let Request::TxnOffsetCommit(commit) = request else { return None };
    let session = (commit.producer_id, commit.producer_epoch);
    (!is_verified(replicas, id, session)).then(|| VerificationTarget {
        transactional_id: Arc::clone(&commit.transactional_id),
        session,
        version: commit.version,
        partitions: [id].into(),
    })
}

/// Returns the error for a request with an empty group id or transactional id, or `None` if the
/// request allows it. The group with the empty id cannot have members. It can have offsets, because
/// old clients commit them, and it can be described and deleted.
fn empty_key_error(kind: CoordinatorKind, request: &Request) -> Option<ErrorCode> {
    let transactional = kind == CoordinatorKind::Transaction;
    if transactional || matches!(request, Request::ConsumerGroupHeartbeat(_)) {
        return Some(ErrorCode::InvalidRequest);
    }
    let is_allowed = matches!(
        request,
        Request::OffsetCommit(_)
            | Request::OffsetFetch(_)
            | Request::DescribeGroups(_)
            | Request::DeleteGroups(_)
    );
    (!is_allowed).then_some(ErrorCode::InvalidGroupId)
}
