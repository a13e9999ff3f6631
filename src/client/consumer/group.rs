//! The consumer's side of its group: which requests go to the coordinator and when, and what the
//! answers change.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::consumer::commit::Commit;
use crate::client::consumer::committed::{Lookup, offsets};
use crate::client::consumer::fetcher::Asked;
use crate::client::consumer::membership::holding::Holding;
use crate::client::consumer::membership::{Context, Membership, error_of};
use crate::client::consumer::{Consumer, GroupSetup};
use crate::client::coordinator::{Coordinator, Reach, is_elsewhere};
use crate::error::ErrorCode;
use crate::ids::{CallId, NodeId, TopicName};
use crate::machine::{Effect, Effects};
use crate::message::coordinator::CoordinatorKind;
use crate::message::{Request, Response};
use crate::op::Outcome;
use crate::time::{Instant, earliest};

/// Everything that a consumer keeps about its group.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub id: Arc<str>,
    pub coordinator: Coordinator,
    /// None unless the consumer has subscribed.
    pub membership: Option<Membership>,
    /// How often it has subscribed.
    subscriptions: u64,
    /// The coordinator that has last confirmed this member's partitions
    /// ([`Membership::shall_confirm`]).
    confirmed: Option<NodeId>,
    pub holding: Holding,
    pub commits: VecDeque<Commit>,
    pub lookups: Vec<Lookup>,
    /// When the next auto-commit is due.
    pub auto_at: Instant,
    /// The request with which a former member leaves, until it is sent.
    leave_request: Option<Request>,
    leaving: Option<Leaving>,
}

/// A call to unsubscribe or to close.
#[derive(Clone, Copy, Debug)]
struct Leaving {
    call: CallId,
    until: Instant,
    closes: bool,
    /// The member has left, and waits for the coordinator's answer.
    farewell_sent: bool,
}

impl Group {
    pub fn new(setup: &GroupSetup, retry: Backoff) -> Self {
        Group {
            id: setup.id.clone(),
            coordinator: Coordinator::new(CoordinatorKind::Group, setup.id.clone(), retry).apart(),
            membership: None,
            subscriptions: 0,
            confirmed: None,
            holding: Holding::default(),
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

impl Consumer {
    /// The group, and the context of its membership.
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
        topics.sort();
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
            // The application has assigned partitions by hand. As in Kafka, it must give these up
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

    /// Begins to leave the group. The call returns when the coordinator has answered, or its time
    /// is up.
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
        let leaving = Leaving { call, until, closes, farewell_sent: false };
        let group = self.group.as_mut().expect("only a group is left");
        group.leaving = Some(leaving);
        if !closes {
            self.place(&[]);
        }
        Ok(())
    }

    /// Does what needs no answer from the coordinator, for the membership or for leaving.
    pub(super) fn step_group(&mut self, now: Instant, out: &mut Effects) {
        if self.group.as_ref().is_some_and(Group::is_leaving) {
            self.end_membership(now, out);
        } else {
            self.drive(now);
        }
    }

    /// Sends the requests that are due. Gives the time of the next one, if no answer comes first.
    pub(super) fn ask_group(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        let membership = self.group.as_mut()?.membership.as_mut();
        if membership.is_some_and(|own| own.wants_metadata(&self.network.metadata)) {
            self.network.request_refresh();
        }
        let blocked = self.ask_coordinator(now, out);
        let group = self.group.as_ref()?;
        let leaving = group.leaving.map(|leaving| leaving.until);
        let membership = group.membership.as_ref().filter(|_| leaving.is_none());
        // The last commit for revoked partitions has just been given up: the member can go on.
        if membership.is_some() && group.holding.is_acknowledged() && group.commits.is_empty() {
            return Some(now);
        }
        let ends = leaving.or(membership.and_then(Membership::poll_by));
        let membership = membership.and_then(|own| own.deadline(&group.holding));
        let own = [group.commit_deadline(now), self.committed_deadline(now), membership, ends];
        let own = own.into_iter().flatten();
        // While the coordinator cannot be reached, requests that are due already set no wake-up:
        // they wait for the connection.
        match blocked {
            Blocked::No => own.min(),
            Blocked::Until(at) => earliest([own.filter(|own| *own > now).min(), at]),
        }
    }

    /// Takes the membership's steps that need no answer. Then makes the slots match the partitions
    /// that the member holds.
    fn drive(&mut self, now: Instant) {
        let Some((ctx, group)) = self.context(now) else { return };
        let Some(membership) = &mut group.membership else { return };
        let leave_request = membership.drive(&ctx, &mut group.holding);
        group.leave_request = leave_request.or(group.leave_request.take());
        // The member keeps revoked partitions until the last commit for them is answered.
        if group.holding.is_acknowledged() && group.commits.is_empty() {
            group.holding.release();
            membership.drive(&ctx, &mut group.holding);
        }
        self.hold();
    }

    /// Makes the slots match the partitions that the member holds.
    fn hold(&mut self) {
        let Some(group) = &self.group else { return };
        let owned = group.holding.owned();
        if self.placed.as_ref().is_some_and(|placed| Arc::ptr_eq(placed, owned)) {
            return;
        }
        let owned = Arc::clone(owned);
        let held = self.slots.iter().map(|slot| (&slot.topic, slot.partition));
        if !held.eq(owned.iter().map(|(topic, partition)| (topic, *partition))) {
            self.place(&owned.iter().cloned().collect::<Vec<_>>());
        }
        self.placed = Some(owned);
    }

    /// Watches the metadata of exactly the topics that the consumer reads, subscribes to or
    /// assigns.
    pub(super) fn watch_topics(&mut self) {
        let membership = self.group.as_ref().and_then(|group| group.membership.as_ref());
        let own = membership.map_or(&[][..], Membership::topics);
        let extra = membership.map_or(&[][..], Membership::extra_topics);
        let slots = &self.slots;
        for topic in own.iter().chain(extra).chain(slots.iter().map(|slot| &slot.topic)) {
            self.network.want(topic);
        }
        self.network.retain(|topic| {
            own.contains(topic)
                || extra.contains(topic)
                || slots.iter().any(|slot| slot.topic == *topic)
        });
    }

    /// Sends the requests that are due, if the coordinator can be reached.
    fn ask_coordinator(&mut self, now: Instant, out: &mut Effects) -> Blocked {
        let commit = self.next_commit(now, out);
        let mut committed = self.wants_committed(now, out);
        let Some(group) = &mut self.group else { return Blocked::No };
        let leaving = group.leaving.is_some();
        let membership = group.membership.as_ref().filter(|_| !leaving);
        let beat = membership.is_some_and(|own| own.wants(now, &group.holding));
        if !(commit || committed || beat || group.leave_request.is_some()) {
            return Blocked::No;
        }
        let reach =
            group.coordinator.reach(now, &mut self.network, Asked::Coordinator, &mut self.rng, out);
        let Reach::Ready(node) = reach else {
            let Reach::Wait(at) = reach else { return Blocked::No };
            return Blocked::Until(at);
        };
        let (mut blocked, mut beat) = (Blocked::No, beat);
        if group.confirmed != Some(node)
            && let Some(membership) = group.membership.as_mut().filter(|_| !leaving)
        {
            membership.moved(beat.then_some(now));
            if committed && membership.shall_confirm(now) {
                committed = false;
                blocked = Blocked::Until(None);
                beat = membership.wants(now, &group.holding);
            }
        }
        self.send_to_coordinator(now, node, (commit, committed, beat), out);
        blocked
    }

    #[inline(never)]
    fn send_to_coordinator(
        &mut self,
        now: Instant,
        node: NodeId,
        (commit, committed, beat): (bool, bool, bool),
        out: &mut Effects,
    ) {
        if commit {
            self.send_commit(now, node, out);
        }
        if committed {
            self.ask_committed(now, node, out);
        }
        let Some((ctx, group)) = self.context(now) else { return };
        let outgoing = match &mut group.membership {
            Some(membership) if beat => Some(membership.ask(&ctx, &group.holding)),
            Some(_) | None => None,
        };
        let leave_request = group.leave_request.take();
        if let Some(outgoing) = outgoing {
            let patience = outgoing.patience.unwrap_or(self.setup.config.request_timeout);
            let asked = Asked::Member(outgoing.sent);
            self.network.send_within(now + patience, node, outgoing.request, asked, out);
        }
        if let Some(leave_request) = leave_request {
            self.network.send(now, node, leave_request, Asked::Farewell, out);
        }
    }

    /// Takes an answer of the coordinator, or the answer to FindCoordinator.
    pub(super) fn group_answered(
        &mut self,
        now: Instant,
        node: NodeId,
        asked: &Asked,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some(group) = &mut self.group else { return };
        let error = if matches!(response, Response::OffsetFetch(_)) {
            offsets(response).err().unwrap_or(ErrorCode::None)
        } else {
            error_of(response)
        };
        if is_elsewhere(error) {
            group.coordinator.forget(node);
        }
        match asked {
            Asked::Coordinator => {
                let found =
                    group.coordinator.found(now, response, &mut self.network, &mut self.rng);
                if let Err(error) = found {
                    self.no_coordinator(now, error, out);
                }
            }
            Asked::Member(sent) => {
                if let Some((mut ctx, group)) = self.context(now)
                    && let Some(membership) = &mut group.membership
                {
                    if error.is_ok() && membership.is_confirmed_by(*sent) {
                        group.confirmed = Some(node);
                    }
                    membership.answered(&mut ctx, &mut group.holding, *sent, response);
                    self.watch_topics();
                }
            }
            Asked::Commit => self.committed(now, node, response, out),
            Asked::Committed(of) => self.found_committed(now, of, response),
            Asked::Lookup(call) => self.looked_up(now, *call, response, out),
            Asked::Farewell => self.farewell_heard(now),
            Asked::Records { .. } | Asked::Offsets(_) | Asked::EpochEnds(_) => {
                panic!("leaders answer that")
            }
        }
    }

    /// A request to the coordinator will have no answer.
    pub(super) fn group_unanswered(&mut self, now: Instant, asked: &Asked) {
        let Some(group) = &mut self.group else { return };
        match asked {
            Asked::Coordinator => group.coordinator.unanswered(now, &mut self.rng),
            Asked::Member(sent) => {
                if let Some((mut ctx, group)) = self.context(now)
                    && let Some(membership) = &mut group.membership
                {
                    membership.unanswered(&mut ctx, *sent);
                }
            }
            Asked::Commit => self.commit_unanswered(now),
            Asked::Lookup(call) => self.look_up_later(now, *call),
            Asked::Farewell => self.farewell_heard(now),
            // The caller marks their slots as failed.
            Asked::Committed(_)
            | Asked::Records { .. }
            | Asked::Offsets(_)
            | Asked::EpochEnds(_) => {}
        }
    }

    /// No broker will coordinate this group, so every call that waits for a coordinator fails.
    fn no_coordinator(&mut self, now: Instant, error: ErrorCode, out: &mut Effects) {
        let Some(group) = &mut self.group else { return };
        group.fail_lookups(error, out);
        self.answer_poll(now, Outcome::Failed(error), out);
    }

    /// The request to leave was answered, or will not be. It is not repeated: if the coordinator
    /// has missed it, the member's session runs out.
    fn farewell_heard(&mut self, now: Instant) {
        let leaving = self.group.as_mut().and_then(|group| group.leaving.as_mut());
        if let Some(leaving) = leaving.filter(|leaving| leaving.farewell_sent) {
            leaving.until = now;
        }
    }

    /// Goes on with leaving: waits for the commits, sends the request to leave, and returns the
    /// call.
    #[cold]
    fn end_membership(&mut self, now: Instant, out: &mut Effects) {
        let Some((ctx, group)) = self.context(now) else { return };
        let Some(leaving) = &mut group.leaving else { return };
        if !leaving.farewell_sent && (group.commits.is_empty() || leaving.until <= now) {
            leaving.farewell_sent = true;
            let membership = group.membership.take();
            group.leave_request = membership.and_then(|membership| membership.leave_request(&ctx));
            group.holding.clear();
            if group.leave_request.is_none() {
                leaving.until = now;
            }
        }
        let leaving = *leaving;
        if !leaving.farewell_sent || leaving.until > now {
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

/// Whether the coordinator is out of reach.
enum Blocked {
    No,
    Until(Option<Instant>),
}
