//! The reference model of a consumer. From the calls and responses so far, it computes the outcome
//! of each call and the content of each request. Only retry times are ranges, because of jitter.

mod assignments;
mod classic;
mod commits;
mod consumer848;
pub mod embedded;
mod fetch_state;
mod group;
mod lookups;
mod member;
mod ownership;
mod polls;
mod positions;
pub mod view;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::client::consumer::ConsumerSetup;
use seedlog::collections::CollectTree as _;
use seedlog::config::ConsumerConfig;
use seedlog::error::ErrorCode;
use seedlog::ids::{
    CallId, ConnId, CorrelationId, LeaderEpoch, NodeId, Offset, TopicId, TopicName,
};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use self::commits::Commit;
use self::fetch_state::FetchState;
use self::group::{Coordinator, Leaving, is_membership_request};
use self::lookups::Lookup;
use self::member::{LeaveRequest, Member};
use self::polls::Poll;
use self::view::View;
use super::context::{ClientContext, ClientEvent, Partition};
use super::links::{InFlight, Links};
use crate::stabilization::error_of;

#[derive(Clone, Default)]
pub struct Consumer {
    config: Arc<ConsumerConfig>,
    pub view: View,
    readings: BTreeMap<Partition, FetchState>,
    /// The number of fetches and non-empty polls so far. Each one rotates the partition order.
    rotation: usize,
    /// The newest leader epoch and the highest offset of the records returned to the application.
    delivered: BTreeMap<Partition, (TopicId, LeaderEpoch, Offset)>,
    /// The connection used for each leader.
    lines: BTreeMap<NodeId, ConnId>,
    poll: Option<Poll>,
    coordinator: Coordinator,
    pub member: Member,
    commits: VecDeque<Commit>,
    /// The earliest time of the next auto-commit.
    auto_at: Instant,
    lookups: Vec<Lookup>,
    leaving: Option<Leaving>,
    leave_request: Option<LeaveRequest>,
    /// The outcomes that the consumer must return to its application in this step.
    outcomes: VecDeque<(CallId, Outcome)>,
    /// Whether the consumer has finished its group work in this step.
    is_group_done: bool,
    pub is_closed: bool,
}

/// The result of a request.
#[derive(Clone, Copy)]
struct Reply<'a> {
    of: CorrelationId,
    /// `None` if there is no response, or if it belongs to another API.
    response: Option<&'a Response>,
    error: ErrorCode,
}

impl Consumer {
    pub fn new(setup: &ConsumerSetup) -> Self {
        let config = Arc::new(setup.config.clone());
        let member = Member::new(Arc::clone(&config), setup.group.clone());
        Consumer { config, member, ..Consumer::default() }
    }

    pub fn take(&mut self, event: ClientEvent<'_>, links: &Links, ctx: &mut ClientContext<'_, '_>) {
        match event {
            ClientEvent::Called(call, op) => {
                let outcome = self.called(call, op, ctx.now);
                let outcome = outcome.unwrap_or_else(|error| Some(Outcome::Failed(error)));
                self.outcomes.extend(outcome.map(|outcome| (call, outcome)));
            }
            ClientEvent::Returned(call, outcome) => {
                let expected = self.outcomes.pop_front();
                let is_expected =
                    expected.as_ref().is_some_and(|(id, it)| *id == call.id && it == outcome);
                must!(
                    ctx,
                    is_expected,
                    "completed {:?} with {outcome:?}; expected {expected:?}",
                    call.op
                );
            }
            ClientEvent::Sent(flight) => self.sent(flight, ctx),
            _ if self.is_closed => {}
            ClientEvent::Woken => self.advance(links, ctx.now),
            ClientEvent::Response(flight, response) => self.ended(flight, Some(response), ctx),
            ClientEvent::NoResponse(flight) => self.ended(flight, None, ctx),
            ClientEvent::Disconnected => self.view.is_fresh = false,
        }
    }

    /// Applies a call, and returns its outcome if it completes immediately.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other calls are not consumer calls")]
    fn called(&mut self, id: CallId, op: &Op, now: Instant) -> Result<Option<Outcome>, ErrorCode> {
        let has_group = self.member.group.is_some();
        let done = |()| Some(Outcome::Done);
        if self.is_closed || self.leaving.is_some_and(|it| it.closes) {
            return Err(ErrorCode::InvalidRequest);
        }
        match op {
            Op::Poll { max_records, timeout } if self.poll.is_none() => {
                self.polls(
                    Poll { call: id, max_records: *max_records, until: now + *timeout },
                    now,
                );
                Ok(None)
            }
            Op::Commit(_) | Op::Committed(_) | Op::Subscribe(_) if !has_group => {
                Err(ErrorCode::InvalidGroupId)
            }
            Op::Commit(positions) => {
                let positions = positions.clone().unwrap_or_else(|| self.polled());
                if positions.is_empty() {
                    return Ok(Some(Outcome::Done));
                }
                self.member.commit_error().map_or(Ok(()), Err)?;
                self.queues(Some(id), positions, now + self.config.api_timeout);
                Ok(None)
            }
            Op::Committed(partitions) => {
                self.looks_up(id, partitions, now);
                Ok(None)
            }
            Op::Subscribe(topics) => self.subscribes(topics, now).map(done),
            Op::Unsubscribe | Op::Close if has_group && self.leaving.is_none() => {
                self.leaves(id, *op == Op::Close, now);
                Ok(None)
            }
            Op::Close if !has_group => {
                self.closes();
                Ok(Some(Outcome::Done))
            }
            Op::Assign(partitions) if !self.member.is_subscribed() => {
                self.auto_at = now + self.config.auto_commit_interval;
                self.reads(partitions.iter().cloned().collect_tree());
                Ok(Some(Outcome::Done))
            }
            Op::Seek { topic, partition, to } => {
                self.reading(topic, *partition)?.seeks(*to).map(done)
            }
            Op::Pause { topic, partition } | Op::Resume { topic, partition } => {
                self.reading(topic, *partition)?.is_paused = matches!(op, Op::Pause { .. });
                Ok(Some(Outcome::Done))
            }
            _ => Err(ErrorCode::InvalidRequest),
        }
    }

    fn reading(&mut self, topic: &TopicName, at: i32) -> Result<&mut FetchState, ErrorCode> {
        self.readings.get_mut(&(topic.clone(), at)).ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    fn closes(&mut self) {
        self.ends_poll(Outcome::Polled(Arc::new([])));
        self.abandons_commits(ErrorCode::NetworkException);
        self.fails_lookups(Instant::FAR, ErrorCode::NetworkException);
        self.is_closed = true;
    }

    /// Applies the consequences of the step's input and of elapsed time, before any request is
    /// sent.
    fn advance(&mut self, links: &Links, now: Instant) {
        self.is_group_done = false;
        self.advance_group(now);
        if !self.is_closed {
            self.delivers(now);
            self.commits_in_time(true, now);
            self.expire_commits(now);
            self.fails_lookups(now, ErrorCode::RequestTimedOut);
            self.seeks_coordinator(links, now);
        }
    }

    fn sent(&mut self, flight: &InFlight, ctx: &mut ClientContext<'_, '_>) {
        if let Request::Metadata(request) = &*flight.request {
            self.end_group_work(ctx);
            self.view.on_request(flight, request, ctx);
        } else if is_for_leader(flight) {
            self.end_group_work(ctx);
            self.on_leader_request(flight, ctx);
        } else {
            self.on_coordinator_request(flight, ctx);
        }
    }

    /// Processes the end of a request, with or without a response.
    fn ended(
        &mut self,
        flight: &InFlight,
        received: Option<&Response>,
        ctx: &ClientContext<'_, '_>,
    ) {
        let response = received.filter(|it| it.api() == flight.request.api());
        let error = response.map_or(Some(ErrorCode::NetworkException), error_of);
        let reply = Reply { of: flight.correlation, response, error: error.unwrap_or_default() };
        if let Request::Metadata(_) = *flight.request {
            self.view.ended(response, ctx);
        } else if is_for_leader(flight) {
            self.leader_ended(reply, ctx);
        } else {
            self.coordinator_ended(flight, reply, ctx);
            if received.is_some()
                && is_membership_request(&flight.request)
                && self.member.is_subscribed()
            {
                self.watches();
            }
        }
    }

    /// Ends the group work of the step, which always precedes requests to leaders.
    fn end_group_work(&mut self, ctx: &mut ClientContext<'_, '_>) {
        if !std::mem::replace(&mut self.is_group_done, true) {
            self.check_group_progress(ctx);
            self.update_leaders(ctx.now);
        }
    }

    pub fn settled(&mut self, links: &Links, ctx: &mut ClientContext<'_, '_>) {
        let unreported = self.outcomes.pop_front();
        must!(ctx, unreported.is_none(), "did not return {unreported:?} to its application");
        if self.is_closed {
            return must!(ctx, ctx.wake == Instant::FAR, "scheduled a wake-up after it was closed");
        }
        if let Some(poll) = self.poll {
            ctx.must_wake_by(poll.until, "complete a poll");
        }
        self.end_group_work(ctx);
        self.check_fetch_progress(links, ctx);
        self.view.settled(ctx);
    }

    pub fn is_polled(&self) -> bool {
        self.poll.is_some()
    }

    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.readings.keys()
    }
}

fn is_for_leader(flight: &InFlight) -> bool {
    matches!(flight.request.api(), Api::Fetch | Api::ListOffsets | Api::OffsetForLeaderEpoch)
}
