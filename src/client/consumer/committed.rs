//! Fetches the group's committed offsets, for newly assigned partitions and for
//! [`crate::op::Op::Committed`].

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::Consumer;
use crate::client::consumer::assignor::Partition;
use crate::client::consumer::fetcher::RequestTag;
use crate::client::consumer::position::{self, AssignedPartition, State};
use crate::client::errors::is_retriable;
use crate::error::ErrorCode;
use crate::ids::{CallId, LeaderEpoch, NodeId, Offset, TopicRef};
use crate::machine::{Effect, Effects};
use crate::message::commit::{
    FetchedOffset, OffsetFetchGroup, OffsetFetchRequest, OffsetFetchResponse,
};
use crate::message::{Request, Response};
use crate::op::{Outcome, Position};
use crate::time::{Instant, earliest};

/// A pending [`crate::op::Op::Committed`] call.
#[derive(Clone, Debug)]
pub(crate) struct Lookup {
    pub call: CallId,
    pub partitions: Vec<Partition>,
    pub until: Instant,
    pub in_flight: bool,
    pub not_before: Instant,
    pub failures: u32,
}

impl Consumer {
    /// Handles [`crate::op::Op::Committed`].
    pub(super) fn look_up(
        &mut self,
        now: Instant,
        call: CallId,
        partitions: &[Partition],
    ) -> Result<(), ErrorCode> {
        let until = now + self.setup.config.api_timeout;
        let group = self.group.as_mut().ok_or(ErrorCode::InvalidGroupId)?;
        let partitions = partitions.to_vec();
        let not_before = now;
        let lookup = Lookup { call, partitions, until, in_flight: false, not_before, failures: 0 };
        group.lookups.push(lookup);
        Ok(())
    }

    /// Returns the slots that need their committed offsets. They are fetched together, so the
    /// result is empty while any of them is backing off.
    fn uncommitted(&self, now: Instant) -> Vec<usize> {
        let waits = |index: &usize| {
            let slot = &self.slots[*index];
            slot.state == State::AwaitingCommitted && !slot.in_flight
        };
        let waiting: Vec<usize> = self.active.iter().copied().filter(waits).collect();
        let may_send = waiting.iter().all(|index| self.slots[*index].not_before <= now);
        if may_send { waiting } else { Vec::new() }
    }

    /// Returns whether an OffsetFetch request is due. Fails calls that have timed out.
    pub(super) fn wants_committed(&mut self, now: Instant, out: &mut Effects) -> bool {
        let waits = !self.uncommitted(now).is_empty();
        let Some(group) = &mut self.group else { return false };
        for late in group.lookups.extract_if(.., |lookup| lookup.until <= now) {
            let outcome = Outcome::Failed(ErrorCode::RequestTimedOut);
            out.push(Effect::Return { call: late.call, outcome });
        }
        let ready = |lookup: &Lookup| !lookup.in_flight && lookup.not_before <= now;
        waits || group.lookups.iter().any(ready)
    }

    /// Returns the next wake-up for fetching offsets. Requests that are already due are waiting for
    /// the coordinator and need no timer.
    pub(super) fn committed_deadline(&self, now: Instant) -> Option<Instant> {
        let slots = self
            .active_slots()
            .filter(|slot| slot.state == State::AwaitingCommitted && !slot.in_flight);
        let slots = slots.map(|slot| slot.not_before).max().filter(|at| *at > now);
        let lookups = self.group.iter().flat_map(|group| &group.lookups);
        let lookups = lookups.map(|lookup| {
            let waits = lookup.in_flight || lookup.not_before <= now;
            if waits { lookup.until } else { lookup.until.min(lookup.not_before) }
        });
        earliest([slots, lookups.min()])
    }

    pub(super) fn fetch_committed(&mut self, now: Instant, node: NodeId, out: &mut Effects) {
        let waiting = self.uncommitted(now);
        if !waiting.is_empty() {
            let mut partitions = Vec::new();
            let mut of = Vec::new();
            for index in waiting {
                let slot = &mut self.slots[index];
                slot.in_flight = true;
                partitions.push((slot.topic.clone(), slot.partition));
                of.push(slot.position_version);
            }
            let request = self.offset_fetch(&partitions);
            self.network.send(now, node, request, RequestTag::Committed(of), out);
        }
        let Some(group) = &mut self.group else { return };
        let mut requested = Vec::new();
        for lookup in &mut group.lookups {
            if !lookup.in_flight && lookup.not_before <= now {
                lookup.in_flight = true;
                requested.push((lookup.call, lookup.partitions.clone()));
            }
        }
        for (call, partitions) in requested {
            let request = self.offset_fetch(&partitions);
            self.network.send(now, node, request, RequestTag::Lookup(call), out);
        }
    }

    fn offset_fetch(&self, partitions: &[Partition]) -> Request {
        let group = self.group.as_ref().expect("fetching offsets requires a group");
        let partitions =
            partitions.iter().map(|(topic, partition)| (TopicRef::Name(topic.clone()), *partition));
        Request::OffsetFetch(OffsetFetchRequest {
            groups: [OffsetFetchGroup {
                group: group.id.clone(),
                member: group.membership.as_ref().and_then(|membership| membership.fetches_as()),
                partitions: Some(partitions.collect()),
            }]
            .into(),
            // KIP-447: a transaction of the partition's previous owner may still commit an offset.
            require_stable: true,
        })
    }

    /// Handles the committed offsets of assigned partitions and starts fetching from them.
    pub(super) fn found_committed(&mut self, now: Instant, of: &[u64], response: &Response) {
        // If an open transaction may change any of the offsets, fetch all of them again.
        let is_open = |found: &FetchedOffset| found.error == ErrorCode::UnstableOffsetCommit;
        let result = offsets(response).and_then(|offsets| match offsets.iter().any(is_open) {
            true => Err(ErrorCode::UnstableOffsetCommit),
            false => Ok(offsets),
        });
        for (nth, position_version) in of.iter().enumerate() {
            let Some(index) = self.release_slot(*position_version) else { continue };
            let slot = &self.slots[index];
            let is_match = |found: &&FetchedOffset| {
                found.partition == slot.partition
                    && matches!(&found.topic, TopicRef::Name(name) if *name == slot.topic)
            };
            let found = match &result {
                Ok(offsets) => offsets.get(nth).filter(is_match).ok_or(ErrorCode::NetworkException),
                Err(error) => Err(*error),
            };
            match found {
                Ok(found) if found.error.is_ok() => self.start_at(index, found),
                Ok(found) => self.not_committed(now, index, found.error),
                Err(error) => self.not_committed(now, index, error),
            }
        }
    }

    fn start_at(&mut self, index: usize, found: &FetchedOffset) {
        let AssignedPartition { topic, partition, .. } = &self.slots[index];
        self.network.note_epoch(topic, *partition, found.leader_epoch.into());
        let state = if found.offset == Offset::NONE {
            self.initial_state(ErrorCode::OffsetOutOfRange)
        } else {
            let offset = found.offset;
            let epoch = found.leader_epoch;
            State::At(position::Position { epoch, ..position::Position::at(offset) })
        };
        let slot = &mut self.slots[index];
        slot.failures = 0;
        slot.not_before = Instant::ZERO;
        slot.state = state;
    }

    fn not_committed(&mut self, now: Instant, index: usize, error: ErrorCode) {
        // The member may be fenced. The next heartbeat detects that, so only retry here.
        let between = matches!(
            error,
            ErrorCode::StaleMemberEpoch
                | ErrorCode::UnknownMemberId
                | ErrorCode::IllegalGeneration
                | ErrorCode::FencedInstanceId
        );
        let error = if between { ErrorCode::CoordinatorNotAvailable } else { error };
        self.failed(now, index, error);
    }

    /// Handles the OffsetFetch response for an application's call.
    pub(super) fn on_lookup(
        &mut self,
        now: Instant,
        call: CallId,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some(group) = &mut self.group else { return };
        let Some(index) = group.lookups.iter().position(|lookup| lookup.call == call) else {
            return;
        };
        let result = offsets(response).and_then(|offsets| {
            let partitions = group.lookups[index].partitions.iter();
            partitions.map(|partition| committed_position(offsets, partition)).collect()
        });
        let outcome = match result {
            Ok(positions) => {
                let positions: Vec<Position> = positions;
                // The application may seek to these offsets, so record their leader epochs.
                for found in &positions {
                    self.network.note_epoch(
                        &found.topic,
                        found.partition,
                        found.leader_epoch.into(),
                    );
                }
                Outcome::Committed(Arc::from(positions))
            }
            Err(error) if is_retriable(error) => return self.look_up_later(now, call),
            Err(error) => Outcome::Failed(error),
        };
        group.lookups.remove(index);
        out.push(Effect::Return { call, outcome });
    }

    pub(super) fn look_up_later(&mut self, now: Instant, call: CallId) {
        let backoff = self.backoff();
        let Some(group) = &mut self.group else { return };
        let Some(lookup) = group.lookups.iter_mut().find(|lookup| lookup.call == call) else {
            return;
        };
        lookup.in_flight = false;
        lookup.not_before = now + backoff.after(lookup.failures, &mut self.rng);
        lookup.failures = lookup.failures.saturating_add(1);
    }
}

/// Returns the offsets in an OffsetFetch response for a single group.
pub(super) fn offsets(response: &Response) -> Result<&[FetchedOffset], ErrorCode> {
    let Response::OffsetFetch(OffsetFetchResponse { groups }) = response else {
        return Err(ErrorCode::NetworkException);
    };
    let group = groups.first().ok_or(ErrorCode::NetworkException)?;
    if group.error.is_ok() { Ok(&group.partitions) } else { Err(group.error) }
}

fn committed_position(
    offsets: &[FetchedOffset],
    partition: &Partition,
) -> Result<Position, ErrorCode> {
    let is_match = |found: &&FetchedOffset| {
        found.partition == partition.1
            && matches!(&found.topic, TopicRef::Name(name) if *name == partition.0)
    };
    let found = offsets.iter().find(is_match).ok_or(ErrorCode::NetworkException)?;
    if !found.error.is_ok() {
        return Err(found.error);
    }
    let nothing = found.offset == Offset::NONE;
    Ok(Position {
        topic: partition.0.clone(),
        partition: partition.1,
        offset: found.offset,
        leader_epoch: if nothing { LeaderEpoch::NONE } else { found.leader_epoch },
        metadata: found.metadata.clone().filter(|_| !nothing),
    })
}
