//! The consumer's fetch sessions (KIP-227), which make the cost of a step independent of the number
//! of idle partitions.
//!
//! A partition that an incremental response omits becomes *idle*: the broker keeps fetching it, and
//! its slot counts as having a request in flight until a response names it. Steps visit only the
//! other slots. Whatever may affect an idle slot, such as a seek or new metadata, wakes all of
//! them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::channel::FetchSessionHandler;
use crate::client::consumer::Consumer;
use crate::client::consumer::position::Position;
use crate::collections::CollectTree as _;
use crate::ids::{NodeId, TopicRef};
use crate::machine::Effects;
use crate::message::fetch::{FetchPartition, FetchResponse, FetchSession, FetchedPartition};
use crate::time::Instant;

type Key = (TopicRef, i32);

/// The session with one broker.
#[derive(Clone, Debug, Default)]
pub(super) struct Session {
    handler: FetchSessionHandler,
    /// The partitions of the session that are not idle. The first ones are those of the request in
    /// flight, in its order.
    active: Vec<Key>,
    /// The index of each idle partition's slot.
    idle: BTreeMap<Key, usize>,
}

impl Session {
    pub fn has_idle(&self) -> bool {
        !self.idle.is_empty()
    }

    /// Reduces the partitions that are not idle to those that the next request must name, and
    /// returns its session fields.
    pub fn reduce(&mut self, all: &mut Vec<FetchPartition>) -> FetchSession {
        if !self.handler.is_open() {
            return self.handler.header(Vec::new());
        }
        let now: Vec<Key> = all.iter().map(FetchPartition::key).collect();
        let mut sorted: Vec<&Key> = now.iter().collect();
        sorted.sort_unstable();
        let mut forgotten = core::mem::take(&mut self.active);
        forgotten.retain(|key| sorted.binary_search(&key).is_err() && self.handler.forget(key));
        self.active = now;
        all.retain(|fetch| self.handler.update(fetch));
        self.handler.header(forgotten)
    }
}

impl Consumer {
    /// Makes all slots active. The next fetch from each broker considers all its partitions again.
    pub(super) fn wake_all(&mut self) {
        if self.active.len() == self.slots.len() {
            return;
        }
        for session in self.sessions.values_mut() {
            for (key, index) in core::mem::take(&mut session.idle) {
                self.slots[index].in_flight = false;
                session.active.push(key);
            }
        }
        self.active = (0..self.slots.len()).collect();
    }

    /// Ends a session, so that the next fetch from its broker is a full one.
    pub(super) fn end_session(&mut self, node: NodeId) {
        self.wake_all();
        if let Some(session) = self.sessions.get_mut(&node) {
            session.handler.reset();
            session.active.clear();
        }
    }

    /// Handles a Fetch response without a top-level error, to a request for the slots in `of`.
    pub(super) fn on_fetch_response(
        &mut self,
        now: Instant,
        node: NodeId,
        of: &[(u64, Position)],
        response: &FetchResponse,
        out: &mut Effects,
    ) {
        self.fetching.retain(|other| *other != node);
        let session = self.sessions.entry(node).or_default();
        let was_open = session.handler.is_open();
        let is_throttled = !response.throttle_time.is_zero();
        session.handler.on_response(response);
        if was_open && session.handler.is_open() && !is_throttled {
            return self.on_incremental_response(now, node, of, response, out);
        }
        if !was_open && session.handler.is_open() {
            session.active = response.partitions.iter().map(FetchedPartition::key).collect();
        }
        if was_open {
            self.wake_all();
        }
        // A throttled fetch is empty, and is sent again after the throttle time.
        let partitions = if was_open { &[][..] } else { &response.partitions };
        for ((position_version, position), fetched) in of.iter().zip(partitions) {
            self.fetched(now, *position_version, *position, fetched, out);
        }
        let left_out =
            of.iter().skip(partitions.len()).map(|(position_version, _)| *position_version);
        if is_throttled {
            left_out.for_each(|position_version| _ = self.release_slot(position_version));
        } else {
            self.left_out(now, left_out);
        }
    }

    /// Handles an incremental response.
    fn on_incremental_response(
        &mut self,
        now: Instant,
        node: NodeId,
        of: &[(u64, Position)],
        response: &FetchResponse,
        out: &mut Effects,
    ) {
        let mut session = self.sessions.remove(&node).expect("the session is open");
        let mut named: BTreeMap<Key, _> =
            response.partitions.iter().map(|it| (it.key(), it)).collect_tree();
        let mut requested = of.iter();
        let mut idle = Vec::new();
        session.active.retain(|key| {
            let Some(&(position_version, position)) = requested.next() else { return true };
            if let Some(fetched) = named.remove(key) {
                self.fetched(now, position_version, position, fetched, out);
                return true;
            }
            let Some(fetched) = session.handler.unchanged(key) else {
                self.left_out(now, [position_version].into_iter());
                return true;
            };
            self.fetched(now, position_version, position, &fetched, out);
            let Some(index) =
                self.slot(position_version).filter(|it| self.may_idle(*it, node, position))
            else {
                return true;
            };
            self.slots[index].in_flight = true;
            session.idle.insert(key.clone(), index);
            idle.push(index);
            false
        });
        idle.sort_unstable();
        self.active.retain(|index| idle.binary_search(index).is_err());
        for (key, fetched) in named {
            let Some(index) = session.idle.remove(&key) else { continue };
            session.active.push(key);
            self.active.insert(self.active.partition_point(|other| *other < index), index);
            let slot = &self.slots[index];
            let position = slot.position().expect("an idle slot has a position");
            self.fetched(now, slot.position_version, position, fetched, out);
        }
        self.sessions.insert(node, session);
    }

    /// Returns whether the next fetch of a slot would be the same as the last one, from `node`.
    fn may_idle(&mut self, index: usize, node: NodeId, last: Position) -> bool {
        let slot = &mut self.slots[index];
        let Some((leader, topic)) = slot.leader(&self.network.metadata) else { return false };
        (leader.node, leader.epoch, topic) == (node, last.validated, last.topic)
            && slot.position() == Some(last)
            // Records for a slot that was woken during a request are dropped, so a slot that the
            // size limit has left behind must be in every request.
            && slot.end <= last.offset
            && slot.buffer.is_empty()
            && slot.read_replica.is_none()
            && !slot.paused
    }

    /// Checks that each slot is either active or idle, and that idle slots need no work.
    pub(super) fn check_sessions(&self) {
        let idle = self.sessions.values().map(|session| session.idle.len()).sum::<usize>();
        assert_eq!(self.active.len() + idle, self.slots.len(), "a slot is active or idle");
        for index in self.sessions.values().filter_map(|session| session.idle.values().next()) {
            let slot = &self.slots[*index];
            assert!(
                slot.in_flight && !slot.paused && slot.position().is_some(),
                "an idle slot changed"
            );
        }
    }
}
