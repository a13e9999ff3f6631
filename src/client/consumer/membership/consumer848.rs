//! A member of the KIP-848 protocol. It sends heartbeats, and the responses carry its assignment.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::ownership::{Ownership, Partitions};
use super::{Context, Outgoing, RequestKind, Sent, error_of, is_passing};
use crate::client::metadata::Metadata;
use crate::collections::CollectTree as _;
use crate::config::Setting as _;
use crate::error::ErrorCode;
use crate::ids::{TopicId, TopicName};
use crate::message::consumer_group::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use crate::message::{Request, Response};
use crate::time::{Duration, Instant};
use crate::tuning::MAX_INCREMENTAL_HEARTBEATS;

/// The member epoch with which a member leaves permanently.
const LEAVE_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;

#[derive(Clone, Debug)]
pub(super) struct Consumer848 {
    /// Shared with `reported`. Every step compares the two, which is fast for the same `Arc`.
    topics: Arc<Vec<TopicName>>,
    /// The member id. Like Kafka's client, the consumer generates it once for all its memberships.
    /// A delayed leave request from one membership may therefore end the next one.
    member: Arc<str>,
    /// The member epoch, or 0 while the member is joining.
    epoch: i32,
    state: State,
    /// The latest assignment, until it is fully applied.
    target: Option<TopicPartitions>,
    /// The ids of the topics whose partitions the member owns.
    ids: BTreeMap<TopicName, TopicId>,
    /// The state that the coordinator last acknowledged. With `None`, the next heartbeat is a full
    /// one.
    reported: Option<Reported>,
    in_flight: Option<Reported>,
    /// The number of heartbeats since the last full one.
    partial_heartbeats: u32,
    interval: Duration,
    at: Instant,
    failures: u32,
    round: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    Joining,
    Member,
    /// The member sends nothing until the application subscribes again.
    Failed(ErrorCode),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Reported {
    epoch: i32,
    owned: Arc<Partitions>,
    /// See [`Consumer848::unapplied`].
    unapplied: Vec<(TopicId, i32)>,
    topics: Arc<Vec<TopicName>>,
    /// Whether this is a periodic full heartbeat (see [`MAX_INCREMENTAL_HEARTBEATS`]).
    is_check: bool,
}

impl Consumer848 {
    pub fn new(topics: Vec<TopicName>, round: u64, now: Instant, member: Arc<str>) -> Self {
        Consumer848 {
            topics: Arc::new(topics),
            member,
            epoch: 0,
            state: State::Joining,
            target: None,
            ids: BTreeMap::new(),
            reported: None,
            in_flight: None,
            partial_heartbeats: 0,
            interval: Duration::ZERO,
            at: now,
            failures: 0,
            round,
        }
    }

    pub fn resubscribe(&mut self, topics: Vec<TopicName>) {
        self.topics = Arc::new(topics);
    }

    pub fn failure(&self) -> Option<ErrorCode> {
        if let State::Failed(error) = self.state { Some(error) } else { None }
    }

    pub fn commit_identity(&self) -> Result<(&Arc<str>, i32), ErrorCode> {
        match self.state {
            State::Member => Ok((&self.member, self.epoch)),
            State::Joining => Err(ErrorCode::RebalanceInProgress),
            State::Failed(error) => Err(error),
        }
    }

    /// Reconciles the member with its assignment. It revokes partitions first and then adds the new
    /// ones.
    pub fn drive(&mut self, ctx: &Context<'_>, ownership: &mut Ownership) {
        let Some(target) = &self.target else { return };
        if self.state != State::Member || !ownership.is_settled() {
            return;
        }
        let (partitions, ids) = self.named(target, ctx.metadata);
        let leaving: Partitions = ownership.owned().difference(&partitions).cloned().collect_tree();
        if !leaving.is_empty() {
            ownership.give_up(&leaving);
        }
        if !ownership.is_settled() {
            return;
        }
        let complete = ids.len() == target.len();
        if complete {
            self.target = None;
        } else if partitions == **ownership.owned() {
            return;
        }
        self.ids = ids;
        ownership.grant(partitions, ctx.metadata_of(&self.member, self.epoch));
    }

    /// Returns the assignment by topic name, and the ids of those topics. Omits topics that are
    /// missing from the metadata.
    fn named(
        &self,
        target: &TopicPartitions,
        metadata: &Metadata,
    ) -> (Partitions, BTreeMap<TopicName, TopicId>) {
        let mut partitions = Partitions::new();
        let mut ids = BTreeMap::new();
        for (id, list) in target {
            let Some(name) = self.name_of(*id, metadata) else { continue };
            partitions.extend(list.iter().map(|partition| (name.clone(), *partition)));
            ids.insert(name.clone(), *id);
        }
        (partitions, ids)
    }

    fn name_of(&self, id: TopicId, metadata: &Metadata) -> Option<&TopicName> {
        let is_match = |name: &&TopicName| metadata.topic(name).is_some_and(|topic| topic.id == id);
        self.held_name(id).or_else(|| self.topics.iter().find(is_match))
    }

    fn held_name(&self, id: TopicId) -> Option<&TopicName> {
        self.ids.iter().find(|(_, held)| **held == id).map(|(name, _)| name)
    }

    /// See [`super::Membership::is_confirmed_by`].
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        sent.round == self.round
    }

    /// See [`super::Membership::should_confirm`]. Schedules an immediate heartbeat, unless
    /// heartbeats are failing.
    pub fn should_confirm(&mut self, now: Instant) -> bool {
        if self.failures == 0 {
            self.at = self.at.min(now);
        }
        self.state == State::Member
    }

    /// Makes the next heartbeat a full one, because it goes to another coordinator. The response
    /// then carries the whole assignment. A heartbeat that is due because of a change must stay
    /// due, since `has_changes` cannot detect the change without `reported`.
    pub fn moved(&mut self, deadline: Option<Instant>) {
        self.at = deadline.map_or(self.at, |deadline| deadline.min(self.at));
        self.reported = None;
    }

    /// Returns whether the assignment contains a topic that is missing from the metadata.
    pub fn is_lost(&self, metadata: &Metadata) -> bool {
        let target = self.target.iter().flatten();
        target.into_iter().any(|(id, _)| self.name_of(*id, metadata).is_none())
    }

    fn has_changes(&self, ownership: &Ownership) -> bool {
        let Some(reported) = &self.reported else { return false };
        self.state == State::Member
            && (reported.owned != *ownership.owned()
                || reported.unapplied != self.unapplied(ownership)
                || reported.topics != self.topics)
    }

    /// Returns the assigned partitions that the member has not added yet, because their topic name
    /// is unknown or a revocation comes first. The member reports them as owned. Otherwise the
    /// coordinator could reassign them immediately, and the member could start consuming them
    /// before it receives that change.
    fn unapplied(&self, ownership: &Ownership) -> Vec<(TopicId, i32)> {
        let mut unapplied = Vec::new();
        for (id, partitions) in self.target.iter().flatten() {
            let name = self.held_name(*id);
            let is_held = |at| name.is_some_and(|it| ownership.owned().contains(&(it.clone(), at)));
            unapplied.extend(partitions.iter().filter(|at| !is_held(**at)).map(|at| (*id, *at)));
        }
        unapplied
    }

    /// Returns when the next heartbeat is due, or `None` while the member must not send one.
    fn next_heartbeat(&self, ownership: &Ownership) -> Option<Instant> {
        let ready = match self.state {
            State::Joining => ownership.is_settled(),
            State::Member => true,
            State::Failed(_) => false,
        };
        if !ready || self.in_flight.is_some() {
            return None;
        }
        // Report an ownership change immediately. Other members may be waiting for the partitions.
        Some(if self.has_changes(ownership) && self.failures == 0 {
            Instant::ZERO
        } else {
            self.at
        })
    }

    pub fn wants(&self, now: Instant, ownership: &Ownership) -> bool {
        self.next_heartbeat(ownership).is_some_and(|at| at <= now)
    }

    pub fn deadline(&self, ownership: &Ownership) -> Option<Instant> {
        self.next_heartbeat(ownership)
    }

    pub fn next_request(&mut self, ctx: &Context<'_>, ownership: &Ownership) -> Outgoing {
        assert!(self.wants(ctx.now, ownership), "the caller checked that a request is due");
        let owned = ownership.owned().clone();
        let unapplied = self.unapplied(ownership);
        let is_check =
            self.partial_heartbeats >= MAX_INCREMENTAL_HEARTBEATS && self.target.is_none();
        let topics = self.topics.clone();
        let now = Reported { epoch: self.epoch, owned, unapplied, topics, is_check };
        let reported = self.reported.as_ref().filter(|_| self.state == State::Member && !is_check);
        let config = &ctx.setup.config;
        let all = reported.is_none();
        // A delayed heartbeat can restore an old subscription, and no response reports that. It
        // does change the member epoch, so resend the subscription after an epoch change.
        let may_be_undone = |it: &Reported| ctx.has_resubscribed && it.epoch != now.epoch;
        let request = ConsumerGroupHeartbeatRequest {
            rebalance_timeout: all.then_some(config.rebalance_timeout()),
            subscribed_topics: reported
                .is_none_or(|reported| reported.topics != now.topics || may_be_undone(reported))
                .then(|| self.topics.to_vec()),
            assignor: all.then(|| config.group_remote_assignor.print().into()),
            owned: reported
                .is_none_or(|reported| {
                    reported.owned != now.owned || reported.unapplied != now.unapplied
                })
                .then(|| self.by_id(&now)),
            ..self.heartbeat(ctx, self.epoch)
        };
        self.in_flight = Some(now);
        self.partial_heartbeats = if all { 0 } else { self.partial_heartbeats.saturating_add(1) };
        let request = Request::ConsumerGroupHeartbeat(request);
        let sent = Sent { round: self.round, kind: RequestKind::Heartbeat };
        Outgoing { request, sent, timeout: None }
    }

    fn heartbeat(&self, ctx: &Context<'_>, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group: ctx.group.id.clone(),
            member: self.member.clone(),
            member_epoch,
            instance: ctx.group.instance.clone(),
            rack: None,
            client_id: ctx.setup.client_id.clone(),
            // The broker fills in the host.
            client_host: Arc::default(),
            rebalance_timeout: None,
            subscribed_topics: None,
            subscribed_regex: None,
            assignor: None,
            owned: None,
        }
    }

    fn by_id(&self, report: &Reported) -> TopicPartitions {
        let mut topics: BTreeMap<TopicId, BTreeSet<i32>> = BTreeMap::new();
        for (topic, partition) in report.owned.iter() {
            let id = self.ids.get(topic).expect("every owned topic has a recorded id");
            topics.entry(*id).or_default().insert(*partition);
        }
        for (id, partition) in &report.unapplied {
            topics.entry(*id).or_default().insert(*partition);
        }
        topics.into_iter().map(|(id, partitions)| (id, partitions.into_iter().collect())).collect()
    }

    pub fn on_response(
        &mut self,
        ctx: &mut Context<'_>,
        ownership: &mut Ownership,
        sent: Sent,
        response: &Response,
    ) {
        if sent.round != self.round {
            return;
        }
        let Some(reported) = self.in_flight.take() else { return };
        if let Response::ConsumerGroupHeartbeat(response) = response
            && response.error.is_ok()
        {
            self.reported = Some(reported);
            self.on_heartbeat(ctx, ownership, response);
        } else {
            self.refused(ctx, ownership, error_of(response));
        }
    }

    fn on_heartbeat(
        &mut self,
        ctx: &Context<'_>,
        ownership: &mut Ownership,
        response: &ConsumerGroupHeartbeatResponse,
    ) {
        self.failures = 0;
        self.interval = response.heartbeat_interval.max(Duration::from_millis(1));
        self.at = ctx.now + self.interval;
        self.state = State::Member;
        let moved = response.member_epoch != self.epoch;
        self.epoch = response.member_epoch;
        // If a periodic full heartbeat confirms the current assignment, do not notify the
        // application.
        let checked = self.reported.as_ref().filter(|it| it.is_check).map(|it| self.by_id(it));
        if let Some(target) = &response.assignment
            && checked.as_ref() != Some(target)
        {
            self.target = Some(target.clone());
        }
        if moved {
            ownership.renew(ctx.metadata_of(&self.member, self.epoch));
        }
    }

    fn refused(&mut self, ctx: &mut Context<'_>, ownership: &mut Ownership, error: ErrorCode) {
        let put_out = matches!(error, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch);
        if put_out {
            // The member rejoins without any partitions.
            self.lose(ownership);
            self.at = ctx.now;
        } else if is_passing(error) {
            self.retry_heartbeat(ctx);
        } else {
            // For example UNRELEASED_INSTANCE_ID: another member still uses this
            // `group.instance.id`. As with Kafka's client, the error is fatal and the application
            // must subscribe again.
            self.lose(ownership);
            self.state = State::Failed(error);
        }
    }

    pub fn on_no_response(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        if sent.round == self.round && self.in_flight.take().is_some() {
            self.retry_heartbeat(ctx);
        }
    }

    /// Schedules a retry. The coordinator may or may not have received the heartbeat, so the next
    /// one is a full one.
    fn retry_heartbeat(&mut self, ctx: &mut Context<'_>) {
        self.reported = None;
        self.at = ctx.now + ctx.backoff(self.failures);
        self.failures = self.failures.saturating_add(1);
    }

    fn lose(&mut self, ownership: &mut Ownership) {
        ownership.lose();
        self.round += 1;
        self.epoch = 0;
        self.state = State::Joining;
        self.target = None;
        self.ids.clear();
        self.reported = None;
        self.in_flight = None;
        self.partial_heartbeats = 0;
        self.failures = 0;
    }

    /// See [`super::Membership::leave_request`].
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        let epoch = if ctx.group.instance.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
        match self.state {
            // The coordinator may already have registered a joining member.
            State::Joining | State::Member => {
                Some(Request::ConsumerGroupHeartbeat(self.heartbeat(ctx, epoch)))
            }
            State::Failed(_) => None,
        }
    }
}
