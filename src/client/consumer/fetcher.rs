//! Sends Fetch, ListOffsets and OffsetForLeaderEpoch requests to leaders, and handles the
//! responses. A leader may direct the fetches to a follower in the consumer's rack (KIP-392).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::Consumer;
use crate::client::consumer::buffer::ReadOptions;
use crate::client::consumer::membership::Sent;
use crate::client::consumer::position::{
    AssignedPartition, LeaderRequest, Position, ReadReplica, State,
};
use crate::client::errors::{is_retriable, is_stale_metadata};
use crate::client::metadata::reference;
use crate::config::{IsolationLevel, OffsetReset};
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event, ResetNote};
use crate::ids::{CallId, LeaderEpoch, NodeId, Offset, TopicRef};
use crate::machine::Effects;
use crate::message::fetch::{FetchPartition, FetchRequest, FetchedPartition, Isolation};
use crate::message::offsets::{
    EpochEnd, EpochPartition, ListOffsetsPartition, ListOffsetsRequest, ListedOffset,
    OffsetForLeaderEpochRequest, OffsetSpec,
};
use crate::message::{Request, Response};
use crate::time::{Instant, earliest};

/// The tag of an in-flight request. Partitions are identified by their position version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestTag {
    Records {
        node: NodeId,
        of: Vec<(u64, Position)>,
    },
    Offsets(Vec<u64>),
    EpochEnds(Vec<(u64, Position)>),
    /// FindCoordinator for the group.
    Coordinator,
    /// A request of the group membership protocol.
    Member(Sent),
    Commit,
    /// OffsetFetch for newly assigned partitions.
    Committed(Vec<u64>),
    /// OffsetFetch for an application's call.
    Lookup(CallId),
    Leave,
}

/// The requests to send to one broker.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeRequests {
    node: NodeId,
    /// Whether a fetch is due even without `records`, because the session has idle partitions.
    needs_fetch: bool,
    records: Vec<(usize, Position, LeaderEpoch)>,
    offsets: Vec<(usize, OffsetSpec, LeaderEpoch)>,
    epoch_ends: Vec<(usize, Position, LeaderEpoch)>,
}

impl NodeRequests {
    /// Returns the entry for `node` in a list sorted by broker, inserting it if needed.
    fn to(node: NodeId, all: &mut Vec<NodeRequests>) -> &mut NodeRequests {
        let index = all.binary_search_by_key(&node, |it| it.node).unwrap_or_else(|index| {
            all.insert(index, NodeRequests { node, ..NodeRequests::default() });
            index
        });
        &mut all[index]
    }

    fn is_empty(&self) -> bool {
        !self.needs_fetch && self.offsets.is_empty() && self.epoch_ends.is_empty()
    }

    fn clear(&mut self) {
        self.needs_fetch = false;
        self.records.clear();
        self.offsets.clear();
        self.epoch_ends.clear();
    }

    fn add(&mut self, index: usize, request: LeaderRequest, epoch: LeaderEpoch) {
        match request {
            LeaderRequest::Records(position) => {
                self.needs_fetch = true;
                self.records.push((index, position, epoch));
            }
            LeaderRequest::Offset(spec) => self.offsets.push((index, spec, epoch)),
            LeaderRequest::EpochEnd(position) => self.epoch_ends.push((index, position, epoch)),
        }
    }
}

impl Consumer {
    /// Sends the requests that the partitions need. Returns when the next one is due, unless a
    /// response arrives first.
    pub(super) fn send_requests(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let mut next = self.gather_requests(now);
        let mut nodes = core::mem::take(&mut self.node_requests);
        for node_requests in nodes.iter_mut().filter(|it| !it.is_empty()) {
            let node = node_requests.node;
            if self.network.ready(now, node, out) {
                self.send_to_node(now, node, node_requests, out);
            } else {
                next = earliest([next, self.network.ready_at(now, node)]);
            }
            node_requests.clear();
        }
        self.node_requests = nodes;
        next
    }

    /// Collects the requests that are due for each broker. Returns when the next partition backoff
    /// ends.
    fn gather_requests(&mut self, now: Instant) -> Option<Instant> {
        let mut next = None;
        let mut lacks_leader = false;
        let version = self.network.metadata.version();
        if core::mem::replace(&mut self.metadata_version, version) != version {
            self.wake_all();
        }
        for (node, session) in &self.sessions {
            if session.has_idle() && !self.fetching.contains(node) {
                NodeRequests::to(*node, &mut self.node_requests).needs_fetch = true;
            }
        }
        let metadata = &self.network.metadata;
        for &index in &self.active {
            let slot = &mut self.slots[index];
            let Some((leader, topic)) = slot.leader(metadata) else {
                if let Some(error) = metadata.refusal(&slot.topic) {
                    slot.state = State::Failed(error);
                    slot.buffer.clear();
                }
                lacks_leader = true;
                continue;
            };
            let Some(request) = slot.next_request(leader, topic) else { continue };
            let is_fetch = matches!(request, LeaderRequest::Records(_));
            let node =
                if is_fetch { slot.fetch_target(now, leader, metadata) } else { leader.node };
            if slot.not_before > now {
                next = earliest([next, Some(slot.not_before)]);
            } else if !(is_fetch && self.fetching.contains(&node)) {
                NodeRequests::to(node, &mut self.node_requests).add(index, request, leader.epoch);
            }
        }
        if lacks_leader {
            self.network.request_refresh();
        }
        next
    }

    fn send_to_node(
        &mut self,
        now: Instant,
        node: NodeId,
        node_requests: &NodeRequests,
        out: &mut Effects,
    ) {
        if !node_requests.offsets.is_empty() {
            self.send_list_offsets(now, node, &node_requests.offsets, out);
        }
        if !node_requests.epoch_ends.is_empty() {
            self.fetch_epoch_ends(now, node, &node_requests.epoch_ends, out);
        }
        if node_requests.needs_fetch {
            self.send_fetch(now, node, &node_requests.records, out);
        }
    }

    /// Marks a slot as having a request in flight. Returns its topic and partition for the request,
    /// and its position version for matching the response.
    fn start_request(&mut self, index: usize) -> (TopicRef, i32, u64) {
        let slot = &mut self.slots[index];
        slot.in_flight = true;
        (TopicRef::Name(slot.topic.clone()), slot.partition, slot.position_version)
    }

    fn isolation(&self) -> Isolation {
        match self.setup.config.isolation_level {
            IsolationLevel::ReadUncommitted => Isolation::ReadUncommitted,
            IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
        }
    }

    fn send_fetch(
        &mut self,
        now: Instant,
        node: NodeId,
        node_requests: &[(usize, Position, LeaderEpoch)],
        out: &mut Effects,
    ) {
        let mut partitions = Vec::with_capacity(node_requests.len());
        let mut of = Vec::with_capacity(node_requests.len());
        let max_bytes = self.setup.config.max_partition_fetch_bytes;
        // Rotate the order, because a size limit may leave the last partitions without records.
        let (last, first) = node_requests.split_at(self.turn % node_requests.len().max(1));
        for &(index, position, epoch) in first.iter().chain(last) {
            let slot = &mut self.slots[index];
            slot.in_flight = true;
            let partition = slot.partition;
            let position_version = slot.position_version;
            let topic = reference(position.topic, &slot.topic);
            of.push((position_version, position));
            partitions.push(FetchPartition {
                topic,
                partition,
                current_leader_epoch: epoch,
                fetch_offset: position.fetch_offset(),
                last_fetched_epoch: LeaderEpoch::NONE,
                log_start_offset: Offset::NONE,
                max_bytes,
            });
        }
        self.turn = self.turn.wrapping_add(1);
        self.fetching.push(node);
        let session = self.sessions.entry(node).or_default().reduce(&mut partitions);
        let config = &self.setup.config;
        let request = Request::Fetch(FetchRequest {
            replica: None,
            max_wait: config.fetch_max_wait,
            min_bytes: config.fetch_min_bytes,
            max_bytes: config.fetch_max_bytes,
            isolation: self.isolation(),
            partitions,
            rack: (!config.client_rack.is_empty()).then(|| Arc::clone(&config.client_rack)),
            client_id: Some(Arc::clone(&self.setup.client_id)),
            session: Some(session),
        });
        // If `fetch.max.wait.ms` is at least the request timeout, wait for their sum, as librdkafka
        // does.
        let mut timeout = config.request_timeout;
        if config.fetch_max_wait >= timeout {
            timeout += config.fetch_max_wait;
        }
        let tag = RequestTag::Records { node, of };
        self.network.send_within(now + timeout, node, request, tag, out);
    }

    #[cold]
    fn send_list_offsets(
        &mut self,
        now: Instant,
        node: NodeId,
        node_requests: &[(usize, OffsetSpec, LeaderEpoch)],
        out: &mut Effects,
    ) {
        let mut partitions = Vec::new();
        let mut of = Vec::new();
        for &(index, spec, current_leader_epoch) in node_requests {
            let (topic, partition, position_version) = self.start_request(index);
            of.push(position_version);
            self.note_reset(index, spec, Offset::NONE, out);
            partitions.push(ListOffsetsPartition { topic, partition, current_leader_epoch, spec });
        }
        let isolation = self.isolation();
        let request = Request::ListOffsets(ListOffsetsRequest { isolation, partitions });
        self.network.send(now, node, request, RequestTag::Offsets(of), out);
    }

    #[cold]
    fn fetch_epoch_ends(
        &mut self,
        now: Instant,
        node: NodeId,
        node_requests: &[(usize, Position, LeaderEpoch)],
        out: &mut Effects,
    ) {
        let mut partitions = Vec::new();
        let mut of = Vec::new();
        for &(index, position, current_leader_epoch) in node_requests {
            let (topic, partition, position_version) = self.start_request(index);
            of.push((position_version, Position { validated: current_leader_epoch, ..position }));
            let leader_epoch = position.epoch;
            partitions.push(EpochPartition {
                topic,
                partition,
                current_leader_epoch,
                leader_epoch,
            });
        }
        let request = Request::OffsetForLeaderEpoch(OffsetForLeaderEpochRequest {
            replica: None,
            partitions,
        });
        self.network.send(now, node, request, RequestTag::EpochEnds(of), out);
    }

    pub(super) fn on_response(
        &mut self,
        now: Instant,
        node: NodeId,
        tag: RequestTag,
        response: &Response,
        out: &mut Effects,
    ) {
        if let (RequestTag::Records { node, of }, Response::Fetch(response)) = (&tag, response)
            && response.error.is_ok()
        {
            return self.on_fetch_response(now, *node, of, response, out);
        }
        let of = tag.position_versions();
        if let (RequestTag::Offsets(of), Response::ListOffsets(response)) = (&tag, response) {
            for (position_version, result) in of.iter().zip(&response.partitions) {
                self.on_offsets(now, *position_version, result, out);
            }
        } else if let (RequestTag::EpochEnds(of), Response::OffsetForLeaderEpoch(response)) =
            (&tag, response)
        {
            for ((position_version, position), result) in of.iter().zip(&response.partitions) {
                self.validated(now, *position_version, *position, result, out);
            }
        } else if tag.is_coordinators() {
            self.on_group_response(now, node, &tag, response, out);
        } else {
            self.on_no_response(now, [tag].into());
        }
        self.left_out(now, of.into_iter());
    }

    /// Fails the partitions that a response omitted.
    pub(super) fn left_out(&mut self, now: Instant, position_versions: impl Iterator<Item = u64>) {
        for position_version in position_versions {
            if let Some(index) =
                self.slot(position_version).filter(|index| self.slots[*index].in_flight)
            {
                self.failed(now, index, ErrorCode::NetworkException);
            }
        }
    }

    /// Schedules retries of requests that received no response or an invalid one.
    pub(super) fn on_no_response(&mut self, now: Instant, requests: Vec<RequestTag>) {
        for tag in requests {
            if let RequestTag::Records { node, .. } = &tag {
                self.fetching.retain(|other| other != node);
                self.end_session(*node);
            }
            self.on_group_no_response(now, &tag);
            for position_version in tag.position_versions() {
                if let Some(index) = self.slot(position_version) {
                    self.failed(now, index, ErrorCode::NetworkException);
                }
            }
        }
    }

    pub(super) fn slot(&self, position_version: u64) -> Option<usize> {
        // Versions ascend with the index, until partitions are reassigned or repositioned.
        let found =
            self.slots.binary_search_by_key(&position_version, |slot| slot.position_version).ok();
        found.or_else(|| {
            self.slots.iter().position(|slot| slot.position_version == position_version)
        })
    }

    /// Clears the in-flight flag of the slot at this version and returns its index. Returns `None`
    /// if the partition was reassigned or repositioned since the request.
    pub(super) fn release_slot(&mut self, position_version: u64) -> Option<usize> {
        let index = self.slot(position_version)?;
        self.slots[index].in_flight = false;
        Some(index)
    }

    /// Handles a failed request for a slot. Schedules a retry at the leader, or marks the slot as
    /// failed if the error is not retriable.
    pub(super) fn failed(&mut self, now: Instant, index: usize, error: ErrorCode) {
        if is_stale_metadata(error) {
            self.network.request_refresh();
        }
        let failures = self.slots[index].failures;
        let wait = self.backoff().after(failures, &mut self.rng);
        let slot = &mut self.slots[index];
        slot.in_flight = false;
        slot.read_replica = None;
        if is_retriable(error) || error == ErrorCode::UnknownServerError {
            slot.failures = failures.saturating_add(1);
            slot.not_before = now + wait;
        } else {
            slot.state = State::Failed(error);
        }
    }

    pub(super) fn fetched(
        &mut self,
        now: Instant,
        position_version: u64,
        requested: Position,
        result: &FetchedPartition,
        out: &mut Effects,
    ) {
        let Some(index) = self.release_slot(position_version) else { return };
        let reading = ReadOptions {
            isolation: self.isolation(),
            check_crcs: self.setup.config.check_crcs,
            defects: self.setup.defects,
        };
        let slot = &mut self.slots[index];
        if slot.position() != Some(requested) || slot.partition != result.partition {
            return;
        }
        // A follower may lack records that the leader has, so only the leader can cause a reset.
        if result.error == ErrorCode::OffsetOutOfRange && slot.read_replica.is_some() {
            return self.failed(now, index, ErrorCode::OffsetNotAvailable);
        }
        if result.error == ErrorCode::OffsetOutOfRange {
            out.note(Event::Sometimes(CoveragePoint::ConsumerReset));
            return self.reset(index, ErrorCode::OffsetOutOfRange);
        }
        if !result.error.is_ok() {
            return self.on_fetch_error(now, index, result);
        }
        if let Some(node) = result.preferred_read_replica {
            if !self.network.metadata.brokers.contains_key(&node) {
                return self.failed(now, index, ErrorCode::ReplicaNotAvailable);
            }
            // The preference lasts for at least one fetch, even with `metadata.max.age.ms=0`.
            let config = &self.setup.config;
            let until = now + config.metadata_max_age.max(config.fetch_max_wait);
            slot.read_replica = Some(ReadReplica { node, epoch: requested.validated, until });
            return;
        }
        slot.failures = 0;
        slot.end = match reading.isolation {
            Isolation::ReadUncommitted => result.high_watermark,
            Isolation::ReadCommitted => result.last_stable_offset,
        };
        if let Some((offset, _)) = requested.divergence {
            if result.high_watermark > offset {
                slot.rewind_to_divergence(self.setup.config.auto_offset_reset, out);
            }
            if slot.position().is_none_or(|at| at.divergence.is_some()) {
                return;
            }
        }
        if result.records.chunks().is_empty() && slot.buffer.is_empty() {
            return;
        }
        if slot.read_replica.is_some() {
            out.note(Event::Sometimes(CoveragePoint::FollowerRead));
        }
        let offset = requested.fetch_offset();
        slot.buffer.fill(offset, result.records.chunks(), &result.aborted, reading);
        if let Some(reached) = slot.buffer.skip_hidden() {
            slot.advance_to(reached);
        }
    }

    /// Handles a partition error in a Fetch response, which may name the new leader (KIP-951).
    fn on_fetch_error(&mut self, now: Instant, index: usize, result: &FetchedPartition) {
        let AssignedPartition { topic, partition, .. } = &self.slots[index];
        let news = result.current_leader.is_some_and(|(node, epoch)| {
            self.network.metadata.hint(topic, *partition, node, epoch)
        });
        self.failed(now, index, result.error);
        if news {
            self.slots[index].not_before = now;
        }
    }

    fn on_offsets(
        &mut self,
        now: Instant,
        position_version: u64,
        result: &ListedOffset,
        out: &mut Effects,
    ) {
        let Some(index) = self.release_slot(position_version) else { return };
        if !result.error.is_ok() {
            return self.failed(now, index, result.error);
        }
        let slot = &mut self.slots[index];
        let State::Reset(spec) = slot.state else { return };
        slot.failures = 0;
        if result.offset == Offset::NONE {
            // No record has such a recent timestamp, so move to the end of the log.
            slot.state = State::Reset(OffsetSpec::Latest);
            return;
        }
        if let OffsetSpec::At(time) = spec {
            slot.not_older_than = Some(time);
        }
        let offset = result.offset;
        let epoch = result.leader_epoch;
        self.network.note_epoch(&slot.topic, slot.partition, epoch.into());
        self.note_reset(index, spec, offset, out);
        self.slots[index].state =
            State::At(Position { epoch, validated: epoch, ..Position::at(offset) });
    }

    /// Emits an event that shows checkers where an offset reset starts reading.
    fn note_reset(&self, index: usize, spec: OffsetSpec, offset: Offset, out: &mut Effects) {
        let to = match spec {
            OffsetSpec::Earliest => OffsetReset::Earliest,
            OffsetSpec::Latest => OffsetReset::Latest,
            OffsetSpec::MaxTimestamp
            | OffsetSpec::Tiered
            | OffsetSpec::At(_)
            | OffsetSpec::Unknown => return,
        };
        let AssignedPartition { topic, partition, .. } = &self.slots[index];
        let topic = topic.clone();
        let partition = *partition;
        out.note(Event::Reset(Arc::new(ResetNote { topic, partition, to, offset })));
    }

    /// Handles an OffsetForLeaderEpoch result. The new leader's log may end before the position or
    /// diverge from the records already read (KIP-320).
    fn validated(
        &mut self,
        now: Instant,
        position_version: u64,
        requested: Position,
        result: &EpochEnd,
        out: &mut Effects,
    ) {
        let Some(index) = self.release_slot(position_version) else { return };
        if !result.error.is_ok() {
            return self.failed(now, index, result.error);
        }
        let slot = &mut self.slots[index];
        let Some(position) = slot.position().filter(|at| at.offset == requested.offset) else {
            return;
        };
        slot.failures = 0;
        if result.end_offset == Offset::NONE || result.leader_epoch == LeaderEpoch::NONE {
            return self.reset(index, ErrorCode::OffsetOutOfRange);
        }
        let lacks_epoch = position.has_read_previous && result.leader_epoch < position.epoch;
        let divergence = (lacks_epoch || result.end_offset < position.offset)
            .then_some((result.end_offset.min(position.offset), result.leader_epoch));
        slot.state = State::At(Position { validated: requested.validated, divergence, ..position });
        // Only a leader with a later epoch can report a truncation wrongly. Otherwise rewind now.
        if requested.validated <= position.epoch {
            slot.rewind_to_divergence(self.setup.config.auto_offset_reset, out);
        }
    }

    /// Applies `auto.offset.reset` because the position is not in the leader's log.
    fn reset(&mut self, index: usize, error: ErrorCode) {
        let position_version = self.next_position_version();
        let state = self.initial_state(error);
        self.slots[index].move_to(position_version, state);
    }

    pub(super) fn initial_state(&self, error: ErrorCode) -> State {
        match self.setup.config.auto_offset_reset {
            OffsetReset::Earliest => State::Reset(OffsetSpec::Earliest),
            OffsetReset::Latest => State::Reset(OffsetSpec::Latest),
            OffsetReset::None => State::Failed(error),
        }
    }
}

impl RequestTag {
    fn position_versions(&self) -> Vec<u64> {
        match self {
            RequestTag::Offsets(of) | RequestTag::Committed(of) => of.clone(),
            RequestTag::Coordinator
            | RequestTag::Member(_)
            | RequestTag::Commit
            | RequestTag::Lookup(_)
            | RequestTag::Leave => Vec::new(),
            RequestTag::Records { node: _, of } | RequestTag::EpochEnds(of) => {
                of.iter().map(|(position_version, _)| *position_version).collect()
            }
        }
    }

    /// Returns whether this is a group request and not a request to a partition leader.
    fn is_coordinators(&self) -> bool {
        match self {
            RequestTag::Records { .. } | RequestTag::Offsets(_) | RequestTag::EpochEnds(_) => false,
            RequestTag::Coordinator
            | RequestTag::Member(_)
            | RequestTag::Commit
            | RequestTag::Committed(_)
            | RequestTag::Lookup(_)
            | RequestTag::Leave => true,
        }
    }
}
