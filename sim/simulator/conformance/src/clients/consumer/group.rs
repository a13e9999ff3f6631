//! A consumer sends the expected requests, on time, to the coordinator that it looked up. A member
//! fetches committed offsets only from a coordinator that has confirmed its partitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ConnId, NodeId, TopicName};
use seedlog::message::{Api, Request, Response};
use seedlog::op::Outcome;
use seedlog::time::Instant;

use super::member::{LeaveRequest, MemberStage};
use super::{Consumer, Reply};
use crate::clients::context::{Bound, ClientContext, Retry, is_elsewhere, passes};
use crate::clients::links::{InFlight, Links};

#[derive(Clone, Default)]
pub struct Coordinator {
    found: Option<NodeId>,
    /// The destination of the last request.
    line: Option<(ConnId, NodeId)>,
    /// Whether the consumer certainly still has the coordinator that it found, and a connection to
    /// it.
    is_reached: bool,
    /// Whether the consumer may have dropped an unreachable coordinator, which counts as a failed
    /// lookup.
    may_have_failed: bool,
    is_in_flight: bool,
    lookups: Retry,
    /// The last coordinator that confirmed the member's partitions.
    confirmed: Option<NodeId>,
}

/// An unsubscribe or close call in progress.
#[derive(Clone, Copy)]
pub struct Leaving {
    call: CallId,
    until: Instant,
    pub closes: bool,
    /// Whether the commits have finished and the membership has ended.
    has_left: bool,
}

impl Coordinator {
    pub fn is_denied(&mut self, node: NodeId, now: Instant) {
        if self.found.take_if(|found| *found == node).is_some() {
            self.lookups = Retry::at(now);
        }
    }
}

impl Consumer {
    pub(super) fn subscribes(&mut self, to: &[TopicName], now: Instant) -> Result<(), ErrorCode> {
        let is_first = !self.member.is_subscribed();
        if to.is_empty() || self.leaving.is_some() || (is_first && !self.readings.is_empty()) {
            return Err(ErrorCode::InvalidRequest);
        }
        if is_first {
            self.auto_at = now + self.config.auto_commit_interval;
        }
        self.member.subscribes(to.iter().cloned().collect_tree(), now);
        self.watches();
        Ok(())
    }

    pub(super) fn leaves(&mut self, call: CallId, closes: bool, now: Instant) {
        let until = now + self.config.request_timeout;
        if closes {
            self.commits_by_itself(until)
        } else {
            self.reads(BTreeSet::new())
        }
        self.ends_poll(Outcome::Polled(Arc::new([])));
        self.leaving = Some(Leaving { call, until, closes, has_left: false });
    }

    pub(super) fn advance_group(&mut self, now: Instant) {
        if let Some(leaving) = &mut self.leaving {
            if !leaving.has_left && (self.commits.is_empty() || leaving.until <= now) {
                leaving.has_left = true;
                self.leave_request = self.member.unsubscribes();
                leaving.until = if self.leave_request.is_some() { leaving.until } else { now };
            }
            if let Some(leaving) = self.leaving.take_if(|it| it.until <= now) {
                self.leave_request = None;
                if leaving.closes {
                    self.closes();
                }
                self.outcomes.push_back((leaving.call, Outcome::Done));
            }
        } else if self.member.is_subscribed() {
            self.leave_request = self.member.advance(&self.view, now).or(self.leave_request.take());
            if self.may_release() {
                self.member.ownership.releases();
                self.member.advance(&self.view, now);
            }
            if !self.readings.keys().eq(&self.member.ownership.owned) {
                self.reads(self.member.ownership.owned.clone());
            }
        }
    }

    /// Returns whether revoked partitions can be released. They are kept until their last commit
    /// completes.
    fn may_release(&self) -> bool {
        self.member.ownership.is_released() && self.commits.is_empty() && self.leaving.is_none()
    }

    fn is_unconfirmed(&self) -> bool {
        let Coordinator { found, confirmed, .. } = self.coordinator;
        found.is_some() && found != confirmed && self.leaving.is_none()
    }

    /// Returns whether offset fetches must wait for a confirmation. A replaced coordinator has
    /// stale offsets, and cannot confirm an assignment that it missed.
    fn awaits_confirmation(&self) -> bool {
        let member = &self.member;
        let has_generation = member.generation >= 0 && member.stage != MemberStage::Inactive;
        self.is_unconfirmed()
            && if member.is_classic() { has_generation } else { member.is_member() }
    }

    pub(super) fn seeks_coordinator(&mut self, links: &Links, now: Instant) {
        self.view.expire(links, now);
        self.view.is_fresh &= !self.member.lacks_topic(&self.view);
        let coordinator = &mut self.coordinator;
        coordinator.is_reached &= coordinator.line.is_some_and(|(conn, node)| {
            Some(node) == coordinator.found
                && links.is_open(conn)
                && self.view.brokers.contains_key(&node)
        });
        coordinator.may_have_failed |= coordinator.found.is_some() && !coordinator.is_reached;
        let is_reached = coordinator.is_reached;
        self.view.may_be_stale |=
            !is_reached && has_passed(self.next_deadline(Bound::Earliest), now);
        self.member.reports.has_new_coordinator |= self.is_unconfirmed();
        // The member requests the confirmation immediately, unless its last heartbeat failed or the
        // next rebalance will provide one.
        let awaits_round = self.member.is_classic() && self.member.round.must_rejoin;
        let is_urgent = self.member.heartbeats.failures == 0 && !awaits_round;
        if self.is_unconfirmed() && self.member.is_member() && is_urgent {
            if is_reached && has_passed(self.offsets_deadline(Bound::Latest), now) {
                self.member.heartbeats.shorten_to(now);
            } else if has_passed(self.offsets_deadline(Bound::Earliest), now) {
                self.member.heartbeats.earliest = self.member.heartbeats.earliest.min(now);
            }
        }
    }

    fn member_deadline(&self, bound: Bound) -> Option<Instant> {
        self.member.deadline(bound).filter(|_| self.leaving.is_none())
    }

    /// Returns when the next request to the coordinator is due.
    fn next_deadline(&self, bound: Bound) -> Option<Instant> {
        let leave_request = self.leave_request.as_ref().map(|_| Instant::ZERO);
        let all = [
            self.commit_deadline(bound),
            self.offsets_deadline(bound),
            self.member_deadline(bound),
            leave_request,
        ];
        all.into_iter().flatten().min()
    }

    pub(super) fn on_coordinator_request(
        &mut self,
        flight: &InFlight,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        let request = &*flight.request;
        let node = flight.node;
        let now = ctx.now;
        let name = request.api().name();
        let early = Bound::Earliest;
        if let Request::FindCoordinator(_) = request {
            let is_needed = has_passed(self.next_deadline(early), now);
            let coordinator = &mut self.coordinator;
            must!(
                ctx,
                is_needed && !coordinator.is_reached && !coordinator.is_in_flight,
                "sent an unnecessary {name}"
            );
            coordinator.lookups.tries(name, ctx);
            coordinator.found = None;
            coordinator.is_in_flight = true;
            return;
        }
        let coordinator = &mut self.coordinator;
        must!(
            ctx,
            coordinator.found == Some(node),
            "sent {name} to b{node}, which is not the coordinator that it looked up"
        );
        coordinator.line = Some((flight.conn, node));
        coordinator.is_reached = true;
        coordinator.may_have_failed = false;
        let is_right = if let Request::OffsetCommit(it) = request {
            has_passed(self.commit_deadline(early), now) && self.sends_commit(it)
        } else if let Request::OffsetFetch(it) = request {
            !self.awaits_confirmation() && self.on_offset_fetch(flight, it, now)
        } else if let Some(leave_request) = leave_request(request) {
            self.leave_request.take() == Some(leave_request)
        } else if !has_passed(self.member_deadline(early), now) {
            false
        } else if self.member.is_classic() {
            self.member.on_classic_request(flight, ctx)
        } else {
            self.member.on_heartbeat_request(flight, self.coordinator.confirmed == Some(node))
        };
        must!(ctx, is_right, "sent an unexpected request: {request:?}");
    }

    pub(super) fn coordinator_ended(
        &mut self,
        to: &InFlight,
        reply: Reply<'_>,
        ctx: &ClientContext<'_, '_>,
    ) {
        let request = &*to.request;
        let node = to.node;
        if let Request::FindCoordinator(_) = request {
            return self.finds(reply, ctx);
        } else if let Request::OffsetCommit(_) = request {
            return self.commit_ended(node, reply, ctx);
        } else if is_elsewhere(reply.error) {
            self.coordinator.is_denied(node, ctx.now);
        }
        if let Request::OffsetFetch(_) = request {
            self.offsets_ended(reply, ctx);
        } else if leave_request(request).is_some() {
            if let Some(leaving) = self.leaving.as_mut().filter(|it| it.has_left) {
                leaving.until = ctx.now;
            }
        } else {
            let confirms = match self.member.is_classic() {
                true => self.member.on_result(reply, &self.view, ctx),
                false => self.member.report_ended(reply, ctx),
            };
            self.coordinator.confirmed = confirms.then_some(node).or(self.coordinator.confirmed);
        }
    }

    fn finds(&mut self, Reply { response, error, .. }: Reply<'_>, ctx: &ClientContext<'_, '_>) {
        let coordinator = &mut self.coordinator;
        coordinator.is_in_flight = false;
        if let (Some(Response::FindCoordinator(response)), true) = (response, error.is_ok())
            && let Some(it) = response.coordinators.first().filter(|it| it.node != NodeId::NONE)
        {
            coordinator.found = Some(it.node);
            coordinator.lookups = Retry::default();
            coordinator.is_reached = true;
            coordinator.may_have_failed = false;
            if let Some(endpoint) = &it.endpoint {
                self.view.brokers.entry(it.node).or_insert_with(|| endpoint.clone());
            }
            return;
        }
        coordinator.lookups.failed(ctx);
        if !error.is_ok() && !passes(error) {
            self.fails_lookups(Instant::FAR, error);
            self.complete_poll(Outcome::Failed(error), ctx.now);
        }
    }

    pub(super) fn check_group_progress(&self, ctx: &mut ClientContext<'_, '_>) {
        let coordinator = &self.coordinator;
        let late = Bound::Latest;
        let now = ctx.now;
        self.check_commit_progress(ctx);
        self.lookups.iter().for_each(|it| ctx.must_wake_by(it.until, "time out an offset lookup"));
        match (self.leaving, self.member.poll_by) {
            (Some(leaving), _) => ctx.must_wake_by(leaving.until, "time out leaving its group"),
            (None, Some(at)) => ctx.must_wake_by(at, "leave its group after max.poll.interval.ms"),
            (None, None) => {}
        }
        if self.may_release() {
            ctx.must_wake_by(now, "release revoked partitions");
        }
        if coordinator.is_reached {
            // A heartbeat that is due at the same time as a SyncGroup is sent in a later step.
            let has_synced = ctx.step.sent().any(|it| matches!(it, Request::SyncGroup(_)));
            let may_send = !self.awaits_confirmation();
            let all = [
                self.commit_deadline(late),
                self.offsets_deadline(late).filter(|_| may_send),
                self.member_deadline(late).filter(|_| !has_synced),
                self.leave_request.as_ref().map(|_| now),
            ];
            all.into_iter()
                .flatten()
                .for_each(|at| ctx.sends_by(at, "send a request to its coordinator"));
        } else if let (None, false, Some(_)) =
            (coordinator.found, coordinator.is_in_flight, self.view.line)
            && let Some(deadline) = self.next_deadline(late)
        {
            let longest = coordinator.lookups.earliest + ctx.settings.longest_backoff();
            let pause =
                if coordinator.may_have_failed { longest } else { coordinator.lookups.latest };
            ctx.sends_by(deadline.max(pause), "look up its coordinator");
        }
    }
}

pub fn is_membership_request(request: &Request) -> bool {
    let all = [Api::JoinGroup, Api::SyncGroup, Api::Heartbeat, Api::ConsumerGroupHeartbeat];
    all.contains(&request.api()) && leave_request(request).is_none()
}

fn has_passed(at: Option<Instant>, now: Instant) -> bool {
    at.is_some_and(|at| at <= now)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other request leaves a group")]
fn leave_request(request: &Request) -> Option<LeaveRequest> {
    match request {
        Request::LeaveGroup(it) => {
            Some(LeaveRequest::LeaveGroup(it.members.first()?.member.clone()))
        }
        Request::ConsumerGroupHeartbeat(it) if it.member_epoch < 0 => {
            Some(LeaveRequest::Heartbeat(it.member_epoch))
        }
        _ => None,
    }
}
