//! A member of the classic protocol. It joins, syncs, and sends heartbeats until the next
//! rebalance.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::embedded::{self, PROTOCOL_TYPE, Subscription};
use super::ownership::{Ownership, Partitions};
use super::{Context, Outgoing, RequestKind, Sent, error_of, is_passing, leader};
use crate::client::consumer::assignor::{Counts, Partition};
use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::ids::TopicName;
use crate::message::group::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, JoinedMember, LeaveGroupRequest,
    LeavingMember, SyncGroupRequest, SyncGroupResponse,
};
use crate::message::{Request, Response};
use crate::op::GroupMetadata;
use crate::time::{Instant, earliest};

#[derive(Clone, Debug)]
pub(super) struct Classic {
    topics: Vec<TopicName>,
    /// The member id. Empty until the coordinator assigns one.
    member: Arc<str>,
    /// The current generation, or -1 if there is none.
    generation: i32,
    state: State,
    /// Whether the member must rejoin as soon as possible.
    rejoin: bool,
    /// The generation in which the member's partitions were assigned.
    holds_since: i32,
    /// The last of the consecutive generations in which the member claimed these partitions.
    claimed_until: i32,
    /// When the last JoinGroup request was sent.
    join_sent_at: Instant,
    /// When the member asked to join the generation `holds_since`. Later rebalances began after it.
    holds_after: Instant,
    /// For the sticky assignor: the last assignment and its generation.
    memory: Option<(Vec<Partition>, i32)>,
    /// For the group leader: the partition count of each topic at the time of the assignment.
    led_by: Option<Counts>,
    /// For the group leader: the topics of all members.
    extra_topics: Vec<TopicName>,
    heartbeat: HeartbeatState,
    not_before: Instant,
    failures: u32,
    round: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Ready to join once the application has been notified of lost partitions.
    Joining,
    JoinSent,
    /// The member is the group leader and is waiting for the metadata of all subscribed topics.
    Assigning(Vec<JoinedMember>),
    Syncing(Vec<(Arc<str>, Bytes)>),
    SyncSent,
    /// The member has an assignment, and applies it once the application has released the revoked
    /// partitions.
    Reconciling(Partitions),
    Stable,
    /// The member does not rejoin until the application subscribes again.
    Failed(ErrorCode),
}

/// The heartbeat schedule.
#[derive(Clone, Copy, Debug)]
struct HeartbeatState {
    at: Instant,
    in_flight: bool,
    failures: u32,
}

impl Classic {
    pub fn new(topics: Vec<TopicName>, round: u64, now: Instant) -> Self {
        Classic {
            topics,
            member: Arc::default(),
            generation: -1,
            state: State::Joining,
            rejoin: false,
            holds_since: -1,
            claimed_until: -1,
            join_sent_at: Instant::ZERO,
            holds_after: Instant::ZERO,
            memory: None,
            led_by: None,
            extra_topics: Vec::new(),
            heartbeat: HeartbeatState { at: now, in_flight: false, failures: 0 },
            not_before: now,
            failures: 0,
            round,
        }
    }

    pub fn resubscribe(&mut self, topics: Vec<TopicName>) {
        self.rejoin |= self.topics != topics;
        self.topics = topics;
    }

    pub fn extra_topics(&self) -> &[TopicName] {
        &self.extra_topics
    }

    pub fn failure(&self) -> Option<ErrorCode> {
        if let State::Failed(error) = self.state { Some(error) } else { None }
    }

    pub fn commit_identity(&self) -> Result<(&Arc<str>, i32), ErrorCode> {
        match self.state {
            State::Reconciling(_) | State::Stable => Ok((&self.member, self.generation)),
            State::Joining
            | State::JoinSent
            | State::Assigning(_)
            | State::Syncing(_)
            | State::SyncSent => Err(ErrorCode::RebalanceInProgress),
            State::Failed(error) => Err(error),
        }
    }

    pub fn drive(&mut self, ctx: &Context<'_>, ownership: &mut Ownership) {
        if let State::Reconciling(target) = &self.state
            && ownership.is_settled()
        {
            let target = target.clone();
            self.memory = Some((target.iter().cloned().collect(), self.generation));
            // A replaced coordinator can repeat a generation, but cannot store a new one.
            if self.holds_since != self.generation {
                self.holds_after = self.join_sent_at;
            }
            self.holds_since = self.generation;
            ownership.grant(target, ctx.metadata_of(&self.member, self.generation));
            self.state = State::Stable;
        }
        if self.state == State::Stable {
            let outdated = |counts| leader::is_outdated(counts, &self.extra_topics, ctx);
            self.rejoin |= self.led_by.as_ref().is_some_and(outdated);
        }
        if self.state == State::Stable && self.rejoin {
            // An eager assignor revokes all partitions before the member joins. A cooperative one
            // revokes only those that move (KIP-429).
            if !ctx.assignor().is_cooperative() && ownership.is_settled() {
                let all = ownership.owned().clone();
                ownership.give_up(&all);
            }
            if ownership.is_settled() {
                self.state = State::Joining;
            }
        }
        if let State::Assigning(members) = &self.state
            && ctx.has_all_topics
        {
            let (assignments, counts) = leader::assign(members, ctx);
            self.led_by = Some(counts);
            self.state = State::Syncing(assignments);
        }
    }

    /// Returns whether the member is in a generation and must send heartbeats.
    fn must_heartbeat(&self) -> bool {
        match self.state {
            State::Assigning(_)
            | State::Syncing(_)
            | State::SyncSent
            | State::Reconciling(_)
            | State::Stable => true,
            State::Joining | State::JoinSent | State::Failed(_) => false,
        }
    }

    /// See [`super::Membership::is_confirmed_by`]. JoinGroup confirms nothing, because a generation
    /// is written to the log only together with its assignment.
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        sent.round == self.round
            && match sent.kind {
                RequestKind::Join => false,
                RequestKind::Sync => true,
                RequestKind::Heartbeat => self.commit_identity().is_ok(),
            }
    }

    /// See [`super::Membership::should_confirm`]. Schedules an immediate heartbeat, unless
    /// heartbeats are failing or the member must rejoin: a rebalancing group confirms no heartbeat.
    /// A member without a generation has nothing to confirm.
    pub fn should_confirm(&mut self, now: Instant) -> bool {
        if self.commit_identity().is_ok() && self.heartbeat.failures == 0 && !self.rejoin {
            self.heartbeat.at = self.heartbeat.at.min(now);
        }
        self.generation >= 0
    }

    fn is_to_send(&self, ownership: &Ownership) -> bool {
        match self.state {
            State::Joining => ownership.is_settled(),
            State::Syncing(_) => true,
            State::JoinSent
            | State::Assigning(_)
            | State::SyncSent
            | State::Reconciling(_)
            | State::Stable
            | State::Failed(_) => false,
        }
    }

    fn is_heartbeat_ready(&self, now: Instant) -> bool {
        self.must_heartbeat() && !self.heartbeat.in_flight && self.heartbeat.at <= now
    }

    pub fn wants(&self, now: Instant, ownership: &Ownership) -> bool {
        (self.is_to_send(ownership) && self.not_before <= now) || self.is_heartbeat_ready(now)
    }

    pub fn deadline(&self, ownership: &Ownership) -> Option<Instant> {
        let step = self.is_to_send(ownership).then_some(self.not_before);
        let heartbeat =
            (self.must_heartbeat() && !self.heartbeat.in_flight).then_some(self.heartbeat.at);
        earliest([step, heartbeat])
    }

    pub fn next_request(&mut self, ctx: &Context<'_>, ownership: &Ownership) -> Outgoing {
        let ready = self.is_to_send(ownership) && self.not_before <= ctx.now;
        if ready && matches!(self.state, State::Joining) {
            self.state = State::JoinSent;
            return self.join_request(ctx, ownership);
        }
        if ready && let State::Syncing(assignments) = &mut self.state {
            let assignments = core::mem::take(assignments);
            self.state = State::SyncSent;
            return self.sync_request(ctx, assignments);
        }
        assert!(self.is_heartbeat_ready(ctx.now), "the caller checked that a request is due");
        self.heartbeat = HeartbeatState {
            at: ctx.now + ctx.setup.config.heartbeat_interval,
            in_flight: true,
            failures: self.heartbeat.failures,
        };
        let request = Request::Heartbeat(HeartbeatRequest {
            group: ctx.group.id.clone(),
            generation: self.generation,
            member: self.member.clone(),
            instance: ctx.group.instance.clone(),
        });
        let sent = Sent { round: self.round, kind: RequestKind::Heartbeat };
        Outgoing { request, sent, timeout: None }
    }

    fn join_request(&mut self, ctx: &Context<'_>, ownership: &Ownership) -> Outgoing {
        self.rejoin = false;
        self.join_sent_at = ctx.now;
        self.round += 1;
        self.heartbeat.in_flight = false;
        let config = &ctx.setup.config;
        let assignor = ctx.assignor();
        let memory = self.memory.as_ref().filter(|_| assignor.remembers());
        let subscription = Subscription {
            topics: self.topics.clone(),
            owned: ownership.owned().iter().cloned().collect(),
            generation: self.holds_since,
            user_data: memory.map(|(had, since)| embedded::encode_memory(had, *since)),
        };
        let request = Request::JoinGroup(JoinGroupRequest {
            group: ctx.group.id.clone(),
            member: self.member.clone(),
            instance: ctx.group.instance.clone(),
            client_id: ctx.setup.client_id.clone(),
            // The broker fills in the host.
            client_host: Arc::default(),
            session_timeout: config.session_timeout,
            rebalance_timeout: config.rebalance_timeout(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: [(assignor.name().into(), subscription.encode())].into(),
            knows_member_id_required: true,
        });
        let sent = Sent { round: self.round, kind: RequestKind::Join };
        Outgoing { request, sent, timeout: Some(config.join_timeout()) }
    }

    fn sync_request(&self, ctx: &Context<'_>, assignments: Vec<(Arc<str>, Bytes)>) -> Outgoing {
        let config = &ctx.setup.config;
        let request = Request::SyncGroup(SyncGroupRequest {
            group: ctx.group.id.clone(),
            generation: self.generation,
            member: self.member.clone(),
            instance: ctx.group.instance.clone(),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol: Some(ctx.assignor().name().into()),
            assignments,
        });
        let sent = Sent { round: self.round, kind: RequestKind::Sync };
        Outgoing { request, sent, timeout: Some(config.join_timeout()) }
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
        let error = error_of(response);
        if sent.kind == RequestKind::Heartbeat {
            self.heartbeat.in_flight = false;
            return self.on_heartbeat(ctx, ownership, error);
        }
        if let Response::JoinGroup(response) = response
            && sent.kind == RequestKind::Join
            && (error.is_ok() || error == ErrorCode::MemberIdRequired)
        {
            self.on_join_response(ctx, ownership, response);
        } else if let Response::SyncGroup(response) = response
            && sent.kind == RequestKind::Sync
            && error.is_ok()
        {
            self.on_sync_response(ownership, response);
        } else {
            let error = if error.is_ok() { ErrorCode::NetworkException } else { error };
            self.round_failed(ctx, ownership, error);
        }
    }

    pub fn on_no_response(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        if sent.round != self.round {
            return;
        }
        match sent.kind {
            RequestKind::Heartbeat => {
                self.heartbeat.in_flight = false;
                self.retry_heartbeat(ctx);
            }
            RequestKind::Join | RequestKind::Sync => self.rejoin_after_failover(ctx),
        }
    }

    fn on_join_response(
        &mut self,
        ctx: &Context<'_>,
        ownership: &mut Ownership,
        response: &JoinGroupResponse,
    ) {
        self.member.clone_from(&response.member);
        if response.error == ErrorCode::MemberIdRequired {
            // KIP-394: rejoin with the member id that was just assigned.
            self.state = State::Joining;
            return;
        }
        if response.protocol.as_deref() != Some(ctx.assignor().name()) {
            return self.fail(ownership, ErrorCode::InconsistentGroupProtocol);
        }
        if !ownership.owned().is_empty() && self.has_missed_round(ctx, response) {
            return self.lose(ownership, ErrorCode::IllegalGeneration);
        }
        self.generation = response.generation;
        self.claimed_until = response.generation;
        self.failures = 0;
        self.not_before = ctx.now;
        self.heartbeat = HeartbeatState {
            at: ctx.now + ctx.setup.config.heartbeat_interval,
            in_flight: false,
            failures: 0,
        };
        self.led_by = None;
        self.extra_topics.clear();
        if response.leader != self.member {
            self.state = State::Syncing(Vec::new());
            return;
        }
        self.extra_topics = leader::topics(&response.members);
        if response.skip_assignment {
            // KIP-814: a static leader has restarted, and its last assignment is still valid.
            self.led_by = Some(leader::counts(&response.members, ctx));
            self.state = State::Syncing(Vec::new());
        } else {
            self.state = State::Assigning(response.members.clone());
        }
    }

    /// Returns whether a static member skipped a generation. A static member that joins too late
    /// stays in the group (KIP-345), but its partitions may be reassigned. If it kept them
    /// (KIP-429), it would continue from its old positions and commit them in the new generation. A
    /// KIP-848 group, which has no leader, is exempt: its epochs can skip, and it never moves a
    /// partition that the member has not released.
    ///
    /// A number is also skipped if a response was lost or the coordinator changed. A rebalance ends
    /// without the member only after the rebalance timeout, so an earlier gap is harmless. Half of
    /// that time allows for clocks that run at different rates.
    fn has_missed_round(&self, ctx: &Context<'_>, response: &JoinGroupResponse) -> bool {
        let skipped_generation = response.generation > self.claimed_until.saturating_add(1);
        let is_late = ctx.now.since(self.holds_after) >= ctx.setup.config.rebalance_timeout() / 2;
        skipped_generation && is_late && ctx.group.instance.is_some() && !response.leader.is_empty()
    }

    fn on_sync_response(&mut self, ownership: &mut Ownership, response: &SyncGroupResponse) {
        let Ok(assigned) = embedded::decode_assignment(&response.assignment) else {
            return self.fail(ownership, ErrorCode::InconsistentGroupProtocol);
        };
        let mut target: Partitions = assigned.into_iter().collect_tree();
        let given = target.len();
        target.retain(|(topic, _)| self.topics.contains(topic));
        let leaving: Partitions = ownership.owned().difference(&target).cloned().collect_tree();
        // KIP-429: revoked partitions are assigned in the next rebalance, so this member must
        // rejoin. It also rejoins if the leader assigned a topic that it no longer subscribes to.
        self.rejoin |= !leaving.is_empty() || target.len() < given;
        self.rejoin |= embedded::is_interim(&response.assignment);
        ownership.give_up(&leaving);
        self.state = State::Reconciling(target);
    }

    /// Handles a Heartbeat response.
    fn on_heartbeat(&mut self, ctx: &mut Context<'_>, ownership: &mut Ownership, error: ErrorCode) {
        if error.is_ok() {
            self.heartbeat.failures = 0;
        } else if error == ErrorCode::RebalanceInProgress {
            self.heartbeat.failures = 0;
            // While the member is joining or syncing, the response to that request takes
            // precedence.
            self.rejoin |= matches!(self.state, State::Stable | State::Reconciling(_));
        } else if is_put_out(error) {
            self.lose(ownership, error);
        } else if is_passing(error) {
            self.retry_heartbeat(ctx);
        } else {
            self.fail(ownership, error);
        }
    }

    /// Handles a JoinGroup or SyncGroup error. Rejoins after a backoff unless the error is fatal.
    fn round_failed(&mut self, ctx: &mut Context<'_>, ownership: &mut Ownership, error: ErrorCode) {
        if is_put_out(error) {
            self.lose(ownership, error);
            self.join_later(ctx);
        } else if error == ErrorCode::RebalanceInProgress {
            // The member keeps its partitions and the generation that assigned them (KAFKA-13419).
            self.join_later(ctx);
        } else if is_passing(error) {
            self.rejoin_after_failover(ctx);
        } else {
            self.fail(ownership, error);
        }
    }

    /// See [`super::Membership::refused`]. The error is ignored while the member is joining or
    /// syncing. The generation may already have changed, which that response will report.
    pub fn refused(&mut self, by: &GroupMetadata, error: ErrorCode, ownership: &mut Ownership) {
        let current = by.member == self.member && by.generation == self.generation;
        if !current || !matches!(self.state, State::Stable | State::Reconciling(_)) {
            return;
        }
        if is_put_out(error) {
            self.lose(ownership, error);
        } else if error == ErrorCode::FencedInstanceId {
            self.fail(ownership, error);
        } else if error == ErrorCode::RebalanceInProgress {
            self.rejoin = true;
        }
    }

    /// Handles removal from the group: the member loses its partitions and rejoins.
    fn lose(&mut self, ownership: &mut Ownership, error: ErrorCode) {
        ownership.lose();
        if error != ErrorCode::IllegalGeneration {
            self.member = Arc::default();
        }
        self.generation = -1;
        self.holds_since = -1;
        self.round += 1;
        self.heartbeat.in_flight = false;
        self.state = State::Joining;
    }

    fn fail(&mut self, ownership: &mut Ownership, error: ErrorCode) {
        self.lose(ownership, ErrorCode::UnknownMemberId);
        self.state = State::Failed(error);
    }

    fn join_later(&mut self, ctx: &mut Context<'_>) {
        self.round += 1;
        self.state = State::Joining;
        self.not_before = ctx.now + ctx.backoff(self.failures);
        self.failures = self.failures.saturating_add(1);
    }

    /// Schedules a rejoin that may reach a different coordinator. That coordinator has only the
    /// generations that had an assignment, and reuses the numbers of later ones.
    fn rejoin_after_failover(&mut self, ctx: &mut Context<'_>) {
        self.claimed_until = self.holds_since;
        self.join_later(ctx);
    }

    fn retry_heartbeat(&mut self, ctx: &mut Context<'_>) {
        self.heartbeat.at = ctx.now + ctx.backoff(self.heartbeat.failures);
        self.heartbeat.failures = self.heartbeat.failures.saturating_add(1);
    }

    /// See [`super::Membership::leave_request`].
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        if self.member.is_empty() || ctx.group.instance.is_some() {
            return None;
        }
        let member = LeavingMember { member: self.member.clone(), instance: None };
        let group = ctx.group.id.clone();
        Some(Request::LeaveGroup(LeaveGroupRequest { group, members: [member].into() }))
    }
}

/// Returns whether the coordinator no longer recognizes the group, the member or its generation.
fn is_put_out(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::GroupIdNotFound
    )
}
