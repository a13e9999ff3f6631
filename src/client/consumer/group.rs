//! Schedules the consumer's requests to its group coordinator and handles the responses.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::consumer::commit::Commit;
use crate::client::consumer::committed::{Lookup, offsets};
use crate::client::consumer::fetcher::RequestTag;
use crate::client::consumer::membership::ownership::Ownership;
use crate::client::consumer::membership::{Context, Membership, error_of};
use crate::client::consumer::{Consumer, GroupSetup};
use crate::client::coordinator::{Coordinator, Reach, is_coordinator_error};
use crate::collections::CompactSort as _;
use crate::error::ErrorCode;
use crate::ids::{CallId, NodeId, TopicName};
use crate::machine::{Effect, Effects};
use crate::message::coordinator::CoordinatorKind;
use crate::message::{Request, Response};
use crate::op::Outcome;
use crate::time::{Instant, earliest};

/// The consumer's group state.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub id: Arc<str>,
    pub coordinator: Coordinator,
    /// `None` unless the consumer is subscribed.
    pub membership: Option<Membership>,
    /// The number of subscribe calls so far.
    subscriptions: u64,
    /// The coordinator that last confirmed this member's assignment
    /// ([`Membership::should_confirm`]).
    confirmed: Option<NodeId>,
    pub ownership: Ownership,
    pub commits: VecDeque<Commit>,
    pub lookups: Vec<Lookup>,
    /// When the next auto-commit is due.
    pub auto_at: Instant,
    /// The request to leave the group, until it is sent.
    leave_request: Option<Request>,
    leaving: Option<Leaving>,
}

/// A pending unsubscribe or close call.
#[derive(Clone, Copy, Debug)]
struct Leaving {
    call: CallId,
    until: Instant,
    closes: bool,
    /// Whether the member has left and is waiting for the coordinator's response.
    leave_sent: bool,
}

impl Group {
    pub fn new(setup: &GroupSetup, retry: Backoff) -> Self {
        Group {
            id: setup.id.clone(),
            coordinator: Coordinator::new(CoordinatorKind::Group, setup.id.clone(), retry)
                .dedicated(),
            membership: None,
            subscriptions: 0,
            confirmed: None,
            ownership: Ownership::default(),
            commits: VecDeque::new(),
            lookups: Vec::new(),
            auto_at: Instant::ZERO,
            leave_request: None,
            leaving: None,
        }
    }

    pub fn is_leaving(&self) -> bool {
        self.leaving.is_some()
    }

    pub fn is_closing(&self) -> bool {
        self.leaving.is_some_and(|leaving| leaving.closes)
    }

    pub fn fail_lookups(&mut self, error: ErrorCode, out: &mut Effects) {
        for lookup in self.lookups.drain(..) {
            out.push(Effect::Return { call: lookup.call, outcome: Outcome::Failed(error) });
        }
    }
}

/// The requests that are ready to be sent to the coordinator.
struct Ready {
    commit: bool,
    /// An OffsetFetch request.
    committed: bool,
    heartbeat: bool,
}

impl Consumer {
    /// Returns the membership context and the group.
    pub(super) fn context(&mut self, now: Instant) -> Option<(Context<'_>, &mut Group)> {
        let group = self.group.as_mut()?;
        let setup = &self.setup;
        let ctx = Context {
            now,
            setup,
            group: setup.group.as_ref()?,
            metadata: &self.network.metadata,
            has_all_topics: self.network.has_all_topics(),
            has_resubscribed: group.subscriptions > 1,
            rng: &mut self.rng,
            rounds: &mut self.rounds,
            member: &mut self.member,
        };
        Some((ctx, group))
    }

    pub(super) fn subscribe(
        &mut self,
        now: Instant,
        topics: &[TopicName],
    ) -> Result<(), ErrorCode> {
        let mut topics = topics.to_vec();
        topics.compact_sort();
        topics.dedup();
        let assigned = !self.slots.is_empty();
        let auto_at = now + self.setup.config.auto_commit_interval;
        let (mut ctx, group) = self.context(now).ok_or(ErrorCode::InvalidGroupId)?;
        if topics.is_empty() || group.is_leaving() {
            return Err(ErrorCode::InvalidRequest);
        }
        match &mut group.membership {
            Some(membership) if membership.failure().is_none() => membership.resubscribe(topics),
            Some(_) => group.membership = Some(Membership::new(&mut ctx, topics)),
            // The application assigned partitions manually. As in Kafka, it must unassign them
            // first.
            None if assigned => return Err(ErrorCode::InvalidRequest),
            None => {
                group.auto_at = auto_at;
                group.membership = Some(Membership::new(&mut ctx, topics));
            }
        }
        group.subscriptions += 1;
        self.watch_topics();
        Ok(())
    }

    /// Starts leaving the group. The call returns when the coordinator responds or the request
    /// times out.
    pub(super) fn leave(
        &mut self,
        now: Instant,
        call: CallId,
        closes: bool,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        if self.group.as_ref().is_some_and(Group::is_leaving) {
            return Err(ErrorCode::InvalidRequest);
        }
        let until = now + self.setup.config.request_timeout;
        if closes {
            self.commit_for_itself(now, until);
        }
        if let Some(poll) = self.poll.take() {
            let outcome = Outcome::Polled(Arc::new([]));
            out.push(Effect::Return { call: poll.call, outcome });
        }
        let leaving = Leaving { call, until, closes, leave_sent: false };
        let group = self.group.as_mut().expect("leaving requires a group");
        group.leaving = Some(leaving);
        if !closes {
            self.set_partitions(&[]);
        }
        Ok(())
    }

    /// Advances the membership or the leave as far as possible without a coordinator response.
    pub(super) fn step_group(&mut self, now: Instant, out: &mut Effects) {
        if self.group.as_ref().is_some_and(Group::is_leaving) {
            self.end_membership(now, out);
        } else {
            self.drive(now);
        }
    }

    /// Sends the requests that are due. Returns when the next one is due, unless a response arrives
    /// first.
    pub(super) fn drive_group(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let membership = self.group.as_mut()?.membership.as_mut();
        if membership.is_some_and(|member| member.wants_metadata(&self.network.metadata)) {
            self.network.request_refresh();
        }
        let blocked = self.send_to_coordinator(now, out);
        let group = self.group.as_ref()?;
        let leaving = group.leaving.map(|leaving| leaving.until);
        let membership = group.membership.as_ref().filter(|_| leaving.is_none());
        // The last commit for the revoked partitions has just failed, so the member can continue.
        if membership.is_some() && group.ownership.is_acknowledged() && group.commits.is_empty() {
            return Some(now);
        }
        let ends = leaving.or(membership.and_then(Membership::poll_by));
        let membership = membership.and_then(|member| member.deadline(&group.ownership));
        let deadlines =
            [group.commit_deadline(now), self.committed_deadline(now), membership, ends];
        let deadlines = deadlines.into_iter().flatten();
        // While the coordinator is unreachable, requests that are already due wait for the
        // connection and need no timer.
        match blocked {
            Blocked::No => deadlines.min(),
            Blocked::Until(at) => earliest([deadlines.filter(|time| *time > now).min(), at]),
        }
    }

    /// Advances the membership as far as possible without a response, then updates the slots to
    /// match its partitions.
    fn drive(&mut self, now: Instant) {
        let Some((ctx, group)) = self.context(now) else { return };
        let Some(membership) = &mut group.membership else { return };
        let leave_request = membership.drive(&ctx, &mut group.ownership);
        group.leave_request = leave_request.or(group.leave_request.take());
        // The member keeps revoked partitions until the last commit for them completes.
        if group.ownership.is_acknowledged() && group.commits.is_empty() {
            group.ownership.release();
            membership.drive(&ctx, &mut group.ownership);
        }
        self.hold();
    }

    /// Updates the slots to match the partitions that the member owns.
    fn hold(&mut self) {
        let Some(group) = &self.group else { return };
        let owned = group.ownership.owned();
        if self.placed.as_ref().is_some_and(|placed| Arc::ptr_eq(placed, owned)) {
            return;
        }
        let owned = Arc::clone(owned);
        let held = self.slots.iter().map(|slot| (&slot.topic, slot.partition));
        if !held.eq(owned.iter().map(|(topic, partition)| (topic, *partition))) {
            self.set_partitions(&owned.iter().cloned().collect::<Vec<_>>());
        }
        self.placed = Some(owned);
    }

    /// Limits Metadata requests to the topics that the consumer reads, subscribes to or assigns as
    /// group leader.
    pub(super) fn watch_topics(&mut self) {
        let membership = self.group.as_ref().and_then(|group| group.membership.as_ref());
        let subscribed = membership.map_or(&[][..], Membership::topics);
        let extra = membership.map_or(&[][..], Membership::extra_topics);
        let slots = &self.slots;
        for topic in subscribed.iter().chain(extra).chain(slots.iter().map(|slot| &slot.topic)) {
            self.network.want(topic);
        }
        self.network.retain(|topic| {
            subscribed.contains(topic)
                || extra.contains(topic)
                || slots.iter().any(|slot| slot.topic == *topic)
        });
    }

    /// Sends the requests that are due, if the coordinator is reachable.
    fn send_to_coordinator(&mut self, now: Instant, out: &mut Effects) -> Blocked {
        let commit = self.next_commit(now, out);
        let mut committed = self.wants_committed(now, out);
        let Some(group) = &mut self.group else { return Blocked::No };
        let leaving = group.leaving.is_some();
        let membership = group.membership.as_ref().filter(|_| !leaving);
        let heartbeat = membership.is_some_and(|member| member.wants(now, &group.ownership));
        if !(commit || committed || heartbeat || group.leave_request.is_some()) {
            return Blocked::No;
        }
        let reach = group.coordinator.reach(
            now,
            &mut self.network,
            RequestTag::Coordinator,
            &mut self.rng,
            out,
        );
        let Reach::Ready(node) = reach else {
            let Reach::Wait(at) = reach else { return Blocked::No };
            return Blocked::Until(at);
        };
        let mut blocked = Blocked::No;
        let mut heartbeat = heartbeat;
        if group.confirmed != Some(node)
            && let Some(membership) = group.membership.as_mut().filter(|_| !leaving)
        {
            membership.moved(heartbeat.then_some(now));
            if committed && membership.should_confirm(now) {
                committed = false;
                blocked = Blocked::Until(None);
                heartbeat = membership.wants(now, &group.ownership);
            }
        }
        self.send_ready(now, node, Ready { commit, committed, heartbeat }, out);
        blocked
    }

    #[inline(never)]
    fn send_ready(&mut self, now: Instant, node: NodeId, ready: Ready, out: &mut Effects) {
        let Ready { commit, committed, heartbeat } = ready;
        if commit {
            self.send_commit(now, node, out);
        }
        if committed {
            self.fetch_committed(now, node, out);
        }
        let Some((ctx, group)) = self.context(now) else { return };
        let outgoing = match &mut group.membership {
            Some(membership) if heartbeat => Some(membership.next_request(&ctx, &group.ownership)),
            Some(_) | None => None,
        };
        let leave_request = group.leave_request.take();
        if let Some(outgoing) = outgoing {
            let timeout = outgoing.timeout.unwrap_or(self.setup.config.request_timeout);
            let tag = RequestTag::Member(outgoing.sent);
            self.network.send_within(now + timeout, node, outgoing.request, tag, out);
        }
        if let Some(leave_request) = leave_request {
            self.network.send(now, node, leave_request, RequestTag::Leave, out);
        }
    }

    /// Handles a response from the coordinator or a FindCoordinator response.
    pub(super) fn on_group_response(
        &mut self,
        now: Instant,
        node: NodeId,
        tag: &RequestTag,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some(group) = &mut self.group else { return };
        let error = if matches!(response, Response::OffsetFetch(_)) {
            offsets(response).err().unwrap_or(ErrorCode::None)
        } else {
            error_of(response)
        };
        if is_coordinator_error(error) {
            group.coordinator.forget(node);
        }
        match tag {
            RequestTag::Coordinator => {
                let found =
                    group.coordinator.found(now, response, &mut self.network, &mut self.rng);
                if let Err(error) = found {
                    self.no_coordinator(now, error, out);
                }
            }
            RequestTag::Member(sent) => {
                if let Some((mut ctx, group)) = self.context(now)
                    && let Some(membership) = &mut group.membership
                {
                    if error.is_ok() && membership.is_confirmed_by(*sent) {
                        group.confirmed = Some(node);
                    }
                    membership.on_response(&mut ctx, &mut group.ownership, *sent, response);
                    self.watch_topics();
                }
            }
            RequestTag::Commit => self.committed(now, node, response, out),
            RequestTag::Committed(of) => self.found_committed(now, of, response),
            RequestTag::Lookup(call) => self.on_lookup(now, *call, response, out),
            RequestTag::Leave => self.on_leave_response(now),
            RequestTag::Records { .. } | RequestTag::Offsets(_) | RequestTag::EpochEnds(_) => {
                panic!("leader responses are handled by the fetcher")
            }
        }
    }

    /// Handles a group request that timed out or lost its connection.
    pub(super) fn on_group_no_response(&mut self, now: Instant, tag: &RequestTag) {
        let Some(group) = &mut self.group else { return };
        match tag {
            RequestTag::Coordinator => group.coordinator.on_no_response(now, &mut self.rng),
            RequestTag::Member(sent) => {
                if let Some((mut ctx, group)) = self.context(now)
                    && let Some(membership) = &mut group.membership
                {
                    membership.on_no_response(&mut ctx, *sent);
                }
            }
            RequestTag::Commit => self.on_commit_no_response(now),
            RequestTag::Lookup(call) => self.look_up_later(now, *call),
            RequestTag::Leave => self.on_leave_response(now),
            // The caller marks their slots as failed.
            RequestTag::Committed(_)
            | RequestTag::Records { .. }
            | RequestTag::Offsets(_)
            | RequestTag::EpochEnds(_) => {}
        }
    }

    /// Handles a permanent FindCoordinator error by failing the pending poll and offset lookups.
    fn no_coordinator(&mut self, now: Instant, error: ErrorCode, out: &mut Effects) {
        let Some(group) = &mut self.group else { return };
        group.fail_lookups(error, out);
        self.complete_poll(now, Outcome::Failed(error), out);
    }

    /// Handles the completion or failure of the leave request. It is not retried: if the
    /// coordinator did not receive it, the member's session expires.
    fn on_leave_response(&mut self, now: Instant) {
        let leaving = self.group.as_mut().and_then(|group| group.leaving.as_mut());
        if let Some(leaving) = leaving.filter(|leaving| leaving.leave_sent) {
            leaving.until = now;
        }
    }

    /// Continues leaving the group: waits for the commits, sends the leave request, and completes
    /// the call.
    #[cold]
    fn end_membership(&mut self, now: Instant, out: &mut Effects) {
        let Some((ctx, group)) = self.context(now) else { return };
        let Some(leaving) = &mut group.leaving else { return };
        if !leaving.leave_sent && (group.commits.is_empty() || leaving.until <= now) {
            leaving.leave_sent = true;
            let membership = group.membership.take();
            group.leave_request = membership.and_then(|membership| membership.leave_request(&ctx));
            group.ownership.clear();
            if group.leave_request.is_none() {
                leaving.until = now;
            }
        }
        let leaving = *leaving;
        if !leaving.leave_sent || leaving.until > now {
            return;
        }
        group.leaving = None;
        group.leave_request = None;
        if leaving.closes {
            self.shut_down(out);
        }
        out.push(Effect::Return { call: leaving.call, outcome: Outcome::Done });
    }
}

/// Whether requests are waiting for the coordinator to become reachable.
enum Blocked {
    No,
    Until(Option<Instant>),
}
