//! Observes servers: their starts and stops, disks, responses and events.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::config::ExtraSettings;
use seedlog::event::{Event, RaftRole};
use seedlog::ids::{
    BrokerEpoch, ConnId, CorrelationId, LogId, NodeId, Offset, PartitionId, TopicId,
};
use seedlog::log::decode_offset;
use seedlog::machine::{Effect, FileKey, LogName, Survived};
use seedlog::message::Response;
use seedlog::metadata::LocalNode;
use seedlog::raft::snapshot_point;
use seedlog::time::Timestamp;

use super::Checkers;
use super::known_issue::KnownIssue;
use super::partition::Partition;
use super::shadow::{RecoveredLog, ShadowBatch};
use crate::transaction::late_marker::Leader;

/// The checkers' state for one server.
#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    pub(super) running: bool,
    /// The broker epoch of the running incarnation.
    pub(super) registered: Option<BrokerEpoch>,
    pub(super) logs: BTreeMap<LogId, ShadowName>,
    /// The metadata offset that the server has applied.
    pub(super) applied: Offset,
    /// The latest time that the server's wall clock has shown.
    pub(super) latest_time: Option<Timestamp>,
    /// The static settings of the latest incarnation.
    pub(super) settings: ExtraSettings,
}

/// The log that a handle refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ShadowName {
    Metadata,
    Partition(PartitionId),
}

impl From<&LogName> for ShadowName {
    fn from(name: &LogName) -> Self {
        match name {
            LogName::Metadata => ShadowName::Metadata,
            LogName::Partition { id, .. } => ShadowName::Partition(*id),
        }
    }
}

impl Checkers {
    /// Observes the static settings of a server that is about to start.
    pub fn configured(&mut self, node: NodeId, settings: &ExtraSettings) {
        self.nodes.entry(node).or_default().settings.clone_from(settings);
    }

    /// Applies the static settings of a new active controller, which decide about ISRs and
    /// elections wherever no topic or dynamic setting overrides them.
    fn activated(&mut self, node: NodeId) {
        let given = self.nodes.get(&node).map(|it| it.settings.clone()).unwrap_or_default();
        self.image = std::mem::take(&mut self.image).at(&Arc::new(LocalNode { node, given }));
    }

    /// Observes the start of a server, with the contents of its disk.
    pub fn started(&mut self, node: NodeId, disk_state: &Survived) {
        let state = self.nodes.entry(node).or_default();
        state.running = true;
        state.registered = None;
        state.applied = Offset::NONE;
        state.logs = disk_state
            .logs
            .iter()
            .map(|log| (log.log, ShadowName::from(&*log.name)))
            .collect_tree();
        let snapshot = disk_state.file(FileKey::Snapshot).cloned().and_then(snapshot_point);
        let clean = disk_state.file(FileKey::CleanShutdown).is_some();
        for log in &disk_state.logs {
            match ShadowName::from(&*log.name) {
                ShadowName::Metadata => {
                    let kept = RecoveredLog::read(&log.chunks, self.quorum.held(node)).log;
                    self.quorum.recover(node, kept, snapshot.map(|point| point.offset));
                    let mut last = log.chunks.last().into_iter().flat_map(seedlog::record::batches);
                    if last.any(|batch| batch.is_err()) {
                        self.quorum.found_torn(node);
                    }
                }
                ShadowName::Partition(id) => self.with_partition(id, |partition, cx, checks| {
                    let mut recovered = RecoveredLog::read(&log.chunks, partition.held(node));
                    if clean && let Some(old) = partition.held(node) {
                        recovered.keep_uncut(old, &log.chunks);
                    }
                    let begins = disk_state.file(FileKey::LogStart(log.log));
                    let begins = begins.and_then(|file| decode_offset(file)).unwrap_or_default();
                    partition.recover(node, recovered, begins, cx, checks);
                }),
            }
        }
    }

    /// Observes that a server crashed, shut down or lost power.
    pub fn stopped(&mut self, node: NodeId) {
        let state = self.nodes.entry(node).or_default();
        state.running = false;
        state.registered = None;
    }

    /// Observes that a server's disk was wiped.
    pub fn wiped(&mut self, node: NodeId) {
        let logs = std::mem::take(&mut self.nodes.entry(node).or_default().logs);
        for name in logs.into_values() {
            match name {
                ShadowName::Metadata => self.quorum.wiped(node),
                ShadowName::Partition(id) => {
                    self.with_partition(id, |partition, cx, checks| {
                        partition.removed(node, true, cx, checks);
                    });
                    self.forget_if_gone(id);
                }
            }
        }
    }

    /// Observes that a stopped broker's log lost durable records, or all of them if `is_gone`.
    pub fn log_damaged(&mut self, node: NodeId, log: LogId, is_gone: bool) {
        let Some(ShadowName::Partition(id)) = self.name(node, log) else { return };
        self.damaged.insert((id, node));
        if is_gone {
            self.nodes.entry(node).or_default().logs.remove(&log);
            self.with_partition(id, |partition, cx, checks| {
                partition.removed(node, true, cx, checks);
            });
        }
    }

    /// Observes that a server's log was flushed up to an offset.
    pub fn flushed(&mut self, node: NodeId, log: LogId, end: Offset) {
        if self.name(node, log) == Some(ShadowName::Metadata) {
            self.quorum.flushed(node, end);
        }
    }

    pub(super) fn name(&self, node: NodeId, log: LogId) -> Option<ShadowName> {
        self.nodes.get(&node)?.logs.get(&log).copied()
    }

    /// Observes a server's wall clock time at one of its steps.
    pub fn clock_read(&mut self, node: NodeId, time: Timestamp) {
        if let Some(state) = self.nodes.get_mut(&node) {
            state.latest_time = state.latest_time.max(Some(time));
        }
    }

    /// Observes the effects of a server's step before they are carried out.
    pub fn effects(&mut self, node: NodeId, effects: &[Effect]) {
        for effect in effects {
            self.effect(node, effect);
        }
    }

    fn effect(&mut self, node: NodeId, effect: &Effect) {
        match effect {
            Effect::Create { log, name } => {
                let name = ShadowName::from(&**name);
                self.nodes.entry(node).or_default().logs.insert(*log, name);
            }
            Effect::Append { log, batch, .. } => self.appended(node, *log, batch),
            Effect::Truncate { log, to } => match self.name(node, *log) {
                Some(ShadowName::Metadata) => self.quorum.truncated(node, *to),
                Some(ShadowName::Partition(id)) => {
                    self.with_partition(id, |partition, cx, checks| {
                        partition.truncated(node, *to, cx, checks);
                        partition.check_candidates(cx, checks);
                    })
                }
                None => {}
            },
            Effect::Trim { log, to } => match self.name(node, *log) {
                Some(ShadowName::Metadata) => self.quorum.trimmed(node, *to),
                Some(ShadowName::Partition(id)) => {
                    self.shortened(id, |partition| partition.trimmed(node, *to));
                }
                None => {}
            },
            // `Trim` covers only whole batches. A log may start inside a batch that stays on disk.
            Effect::Save { file: FileKey::LogStart(log), value } => {
                if let (Some(ShadowName::Partition(id)), Some(start)) =
                    (self.name(node, *log), decode_offset(value))
                {
                    self.shortened(id, |partition| partition.begins(node, start));
                }
            }
            Effect::Rewrite { log, from, to, batches } => {
                self.compacted(node, *log, *from, *to, batches);
            }
            Effect::Flush { log, upto: end }
                if self.name(node, *log) == Some(ShadowName::Metadata) =>
            {
                self.quorum.flush_requested(node, end.offset);
            }
            Effect::Remove { log } => self.removed(node, *log),
            Effect::Send { request, .. } => self.transactions.markers.sent(request),
            Effect::Note(event) => self.noted(node, event),
            Effect::Respond { to, correlation, response } => {
                self.on_response(node, *to, *correlation, response);
            }
            Effect::Connect { .. }
            | Effect::Close { .. }
            | Effect::Roll { .. }
            | Effect::Served { .. }
            | Effect::Flush { .. }
            | Effect::Save { .. }
            | Effect::Delete { .. }
            | Effect::Load { .. }
            | Effect::Return { .. }
            | Effect::Halt => {}
        }
    }

    /// Applies a deletion at the start of a replica's log, and forgets what no replica has.
    fn shortened(&mut self, id: PartitionId, by: impl FnOnce(&mut Partition)) {
        let topic = self.image.topics.get(&id.topic);
        let is_watched = topic.is_some_and(|topic| self.applications.watches(&topic.name));
        let seen = if is_watched { self.transactions.shown(id) } else { Offset(i64::MAX) };
        let start = self.with_partition(id, |partition, _around, _tally| {
            by(partition);
            partition.forget(seen);
            partition.committed.start()
        });
        self.history.trimmed(id, start);
        self.transactions.trimmed(id, start);
    }

    fn on_response(
        &mut self,
        node: NodeId,
        to: ConnId,
        correlation: CorrelationId,
        response: &Response,
    ) {
        if let Response::Fetch(response) = response {
            self.on_fetch_response(node, response);
        } else if let Response::Produce(response) = response {
            self.on_produce_response(node, to, correlation, response);
        } else if let Response::InitProducerId(response) = response
            && response.error.is_ok()
        {
            self.on_init_producer_id(response.producer_id, response.producer_epoch);
        } else if let Response::AddPartitionsToTxn(_)
        | Response::AddOffsetsToTxn(_)
        | Response::EndTxn(_) = response
        {
            self.on_coordinator_response((node, to, correlation), response);
        } else if let Response::OffsetFetch(_)
        | Response::OffsetCommit(_)
        | Response::TxnOffsetCommit(_)
        | Response::ConsumerGroupHeartbeat(_)
        | Response::JoinGroup(_)
        | Response::SyncGroup(_) = response
        {
            self.on_group_response(node, to, correlation, response);
        }
    }

    fn appended(&mut self, node: NodeId, log: LogId, batch: &bytes::Bytes) {
        let Some(name) = self.name(node, log) else { return };
        let Some(batch) = ShadowBatch::read(batch) else { return };
        match name {
            ShadowName::Metadata => self.quorum.appended(node, batch, &mut self.checks),
            ShadowName::Partition(id) => {
                let is_late = self.is_late_marker(node, id, &batch);
                if is_late && self.checks.issues.excuse(KnownIssue::LateMarker) {
                    self.partitions.values_mut().for_each(|partition| partition.exempt = true);
                }
                let partition = self.partitions.entry(id).or_insert_with(|| Partition::new(id));
                partition.appended(node, batch, &mut self.checks);
            }
        }
    }

    /// Returns whether a batch that is being appended is a case of [`KnownIssue::LateMarker`].
    fn is_late_marker(&mut self, node: NodeId, id: PartitionId, batch: &ShadowBatch) -> bool {
        let event = self.checks.event();
        if !self.transactions.markers.has_arrived(event) {
            return false;
        }
        let expired = self.expired();
        let Some(partition) = self.partitions.get(&id) else { return false };
        let Some(log) = partition.held(node) else { return false };
        let leader = Leader { partition: id, log, restart: partition.restart_of(node), expired };
        let markers = &mut self.transactions.markers;
        markers.escapes_fencing(batch, &leader) || markers.ends_the_next(batch, log)
    }

    fn removed(&mut self, node: NodeId, log: LogId) {
        let name = self.nodes.get_mut(&node).and_then(|state| state.logs.remove(&log));
        if let Some(ShadowName::Partition(id)) = name {
            self.with_partition(id, |partition, cx, checks| {
                partition.removed(node, false, cx, checks);
            });
            self.forget_if_gone(id);
        }
    }

    /// Forgets a partition of a deleted topic once no broker has it on disk.
    pub(super) fn forget_if_gone(&mut self, id: PartitionId) {
        let stored = self.partitions.get(&id).is_some_and(|shadow| !shadow.replicas.is_empty());
        if !stored && !self.image.topics.contains_key(&id.topic) {
            self.partitions.swap_remove(&id);
            self.topic_gone(id.topic);
        }
    }

    pub(super) fn topic_gone(&mut self, topic: TopicId) {
        self.history.removed(topic);
        self.transactions.removed(topic);
    }

    pub(super) fn noted(&mut self, node: NodeId, event: &Event) {
        let Checkers { quorum, checks, .. } = self;
        match event {
            Event::LeaderStarted { partition, leader_epoch, .. } => {
                self.with_partition(*partition, |shadow, cx, checks| {
                    shadow.leader_started(node, *leader_epoch, cx, checks);
                });
            }
            // Replicas of a deleted topic run until they apply the deletion, but their shadow logs
            // are gone.
            Event::HighWatermark { partition, .. } if self.removed.contains(&partition.topic) => {}
            Event::HighWatermark { partition, leader_epoch, offset, leads } => {
                let fresh = self.with_partition(*partition, |shadow, cx, checks| {
                    shadow.high_watermark(node, *leader_epoch, *offset, *leads, cx, checks)
                });
                self.log_committed(*partition, &fresh);
            }
            Event::Isr { partition, view } => {
                self.with_partition(*partition, |shadow, cx, checks| {
                    shadow.isr_view(node, view.clone(), cx, checks);
                });
            }
            Event::Registered { epoch } => {
                self.nodes.entry(node).or_default().registered = Some(*epoch);
                self.check_broker(node);
            }
            Event::Voted { epoch, for_node } => quorum.voted(node, *epoch, *for_node, checks),
            Event::RoleChanged { epoch, role, .. } => {
                quorum.role(node, *epoch, *role, checks);
                if *role == RaftRole::Leader {
                    self.activated(node);
                }
            }
            Event::QuorumHighWatermark { epoch, offset, leads } => {
                let fresh = quorum.high_watermark(node, *epoch, *offset, *leads, checks);
                self.metadata_committed(&fresh);
            }
            Event::Snapshot { point, loaded } => quorum.snapshot(node, *point, *loaded, checks),
            Event::MetadataApplied { offset, state } | Event::StateApplied { offset, state } => {
                quorum.applied(node, *offset, *state, checks);
                if let Event::MetadataApplied { .. } = event {
                    self.nodes.entry(node).or_default().applied = *offset;
                }
            }
            Event::ControllerReplied { offset, .. } => quorum.replied(node, *offset, checks),
            Event::Damaged { what: file_kind } => {
                super::quorum::Quorum::damaged(node, file_kind, checks)
            }
            Event::Transaction(note) => self.on_transaction_note(note),
            Event::Group(note) => self.on_group_note(note),
            Event::OffsetCommitted(note) => self.on_offset_note(note),
            Event::FollowerStarted { .. }
            | Event::ReplicaStopped { .. }
            | Event::Fenced { .. }
            | Event::Application(_)
            | Event::Reset(_)
            | Event::Sometimes(_)
            | Event::Throttled { .. }
            | Event::LogIncomplete { .. }
            | Event::SettingWithoutEffect { .. } => {}
        }
        self.applications.invariants.noted(event, &mut self.checks);
    }
}
