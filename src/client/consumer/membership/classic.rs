//! A member of the classic protocol: it joins, syncs, and sends heartbeats until the next
//! rebalance.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::embedded::{self, PROTOCOL_TYPE, Subscription};
use super::holding::{Holding, Partitions};
use super::{Context, Outgoing, Sent, What, error_of, is_passing, leader};
use crate::client::consumer::assignor::{Counts, Partition};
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
    /// The member id; empty until the coordinator has given one.
    member: Arc<str>,
    /// -1 while the member is in no generation.
    generation: i32,
    state: State,
    /// The member joins again as soon as it may.
    rejoin: bool,
    /// The generation that assigned the partitions which the member holds.
    holds_since: i32,
    /// The member has claimed these partitions in every generation since, up to this one.
    claimed_until: i32,
    /// For the sticky assignor: the last assignment, and its generation.
    memory: Option<(Vec<Partition>, i32)>,
    /// If the member leads: how many partitions each topic had when it assigned them.
    led_by: Option<Counts>,
    /// If the member leads: the topics of all members.
    extra_topics: Vec<TopicName>,
    beat: Beat,
    not_before: Instant,
    failures: u32,
    round: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Joins as soon as the application knows which partitions are lost.
    Joining,
    JoinSent,
    /// The member leads, and waits for metadata of all topics that the members want.
    Assigning(Vec<JoinedMember>),
    Syncing(Vec<(Arc<str>, Bytes)>),
    SyncSent,
    /// Has an assignment. Takes it once the application has given up what is not in it.
    Reconciling(Partitions),
    Stable,
    /// The member does not join again until the application subscribes anew.
    Failed(ErrorCode),
}

/// When the next heartbeat is due.
#[derive(Clone, Copy, Debug)]
struct Beat {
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
            memory: None,
            led_by: None,
            extra_topics: Vec::new(),
            beat: Beat { at: now, in_flight: false, failures: 0 },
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

    pub fn standing(&self) -> Result<(&Arc<str>, i32), ErrorCode> {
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

    pub fn drive(&mut self, ctx: &Context<'_>, holding: &mut Holding) {
        if let State::Reconciling(target) = &self.state
            && holding.is_settled()
        {
            let target = target.clone();
            self.memory = Some((target.iter().cloned().collect(), self.generation));
            self.holds_since = self.generation;
            holding.grant(target, ctx.metadata_of(&self.member, self.generation));
            self.state = State::Stable;
        }
        if self.state == State::Stable {
            let outdated = |counts| leader::is_outdated(counts, &self.extra_topics, ctx);
            self.rejoin |= self.led_by.as_ref().is_some_and(outdated);
        }
        if self.state == State::Stable && self.rejoin {
            // An eager assignor takes all partitions away before the member joins; a cooperative
            // one only those that move (KIP-429).
            if !ctx.assignor().is_cooperative() && holding.is_settled() {
                let all = holding.owned().clone();
                holding.give_up(&all);
            }
            if holding.is_settled() {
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

    /// Whether the member is in a generation, and so must send heartbeats.
    fn beats(&self) -> bool {
        match self.state {
            State::Assigning(_)
            | State::Syncing(_)
            | State::SyncSent
            | State::Reconciling(_)
            | State::Stable => true,
            State::Joining | State::JoinSent | State::Failed(_) => false,
        }
    }

    /// [`super::Membership::is_confirmed_by`]: JoinGroup does not count, for the log gets a
    /// generation only with its assignment.
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        sent.round == self.round
            && match sent.what {
                What::Join => false,
                What::Sync => true,
                What::Beat => self.standing().is_ok(),
            }
    }

    /// [`super::Membership::shall_confirm`]: a heartbeat goes out at once, unless the last ones
    /// have failed, or the member is to join again: a group that rebalances confirms no heartbeat,
    /// however often it is asked. A member without a generation holds nothing to confirm.
    pub fn shall_confirm(&mut self, now: Instant) -> bool {
        if self.standing().is_ok() && self.beat.failures == 0 && !self.rejoin {
            self.beat.at = self.beat.at.min(now);
        }
        self.generation >= 0
    }

    fn is_to_send(&self, holding: &Holding) -> bool {
        match self.state {
            State::Joining => holding.is_settled(),
            State::Syncing(_) => true,
            State::JoinSent
            | State::Assigning(_)
            | State::SyncSent
            | State::Reconciling(_)
            | State::Stable
            | State::Failed(_) => false,
        }
    }

    fn is_beat_due(&self, now: Instant) -> bool {
        self.beats() && !self.beat.in_flight && self.beat.at <= now
    }

    pub fn wants(&self, now: Instant, holding: &Holding) -> bool {
        (self.is_to_send(holding) && self.not_before <= now) || self.is_beat_due(now)
    }

    pub fn deadline(&self, holding: &Holding) -> Option<Instant> {
        let step = self.is_to_send(holding).then_some(self.not_before);
        let beat = (self.beats() && !self.beat.in_flight).then_some(self.beat.at);
        earliest([step, beat])
    }

    pub fn ask(&mut self, ctx: &Context<'_>, holding: &Holding) -> Outgoing {
        let ready = self.is_to_send(holding) && self.not_before <= ctx.now;
        if ready && matches!(self.state, State::Joining) {
            self.state = State::JoinSent;
            return self.ask_join(ctx, holding);
        }
        if ready && let State::Syncing(assignments) = &mut self.state {
            let assignments = core::mem::take(assignments);
            self.state = State::SyncSent;
            return self.ask_sync(ctx, assignments);
        }
        assert!(self.is_beat_due(ctx.now), "somebody looked whether something is wanted");
        self.beat = Beat {
            at: ctx.now + ctx.setup.config.heartbeat_interval,
            in_flight: true,
            failures: self.beat.failures,
        };
        let request = Request::Heartbeat(HeartbeatRequest {
            group: ctx.group.id.clone(),
            generation: self.generation,
            member: self.member.clone(),
            instance: ctx.group.instance.clone(),
        });
        let sent = Sent { round: self.round, what: What::Beat };
        Outgoing { request, sent, patience: None }
    }

    fn ask_join(&mut self, ctx: &Context<'_>, holding: &Holding) -> Outgoing {
        self.rejoin = false;
        self.round += 1;
        self.beat.in_flight = false;
        let (config, assignor) = (&ctx.setup.config, ctx.assignor());
        let memory = self.memory.as_ref().filter(|_| assignor.remembers());
        let subscription = Subscription {
            topics: self.topics.clone(),
            owned: holding.owned().iter().cloned().collect(),
            generation: self.holds_since,
            user_data: memory.map(|(had, since)| embedded::encode_memory(had, *since)),
        };
        let request = Request::JoinGroup(JoinGroupRequest {
            group: ctx.group.id.clone(),
            member: self.member.clone(),
            instance: ctx.group.instance.clone(),
            client_id: ctx.setup.client_id.clone(),
            // The broker fills it in.
            client_host: Arc::default(),
            session_timeout: config.session_timeout,
            rebalance_timeout: config.rebalance_timeout(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: [(assignor.name().into(), subscription.encode())].into(),
            knows_member_id_required: true,
        });
        let sent = Sent { round: self.round, what: What::Join };
        Outgoing { request, sent, patience: Some(config.join_timeout()) }
    }

    fn ask_sync(&self, ctx: &Context<'_>, assignments: Vec<(Arc<str>, Bytes)>) -> Outgoing {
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
        let sent = Sent { round: self.round, what: What::Sync };
        Outgoing { request, sent, patience: Some(config.join_timeout()) }
    }

    pub fn answered(
        &mut self,
        ctx: &mut Context<'_>,
        holding: &mut Holding,
        sent: Sent,
        response: &Response,
    ) {
        if sent.round != self.round {
            return;
        }
        let error = error_of(response);
        if sent.what == What::Beat {
            self.beat.in_flight = false;
            return self.heard(ctx, holding, error);
        }
        if let Response::JoinGroup(response) = response
            && sent.what == What::Join
            && (error.is_ok() || error == ErrorCode::MemberIdRequired)
        {
            self.joined(ctx, holding, response);
        } else if let Response::SyncGroup(response) = response
            && sent.what == What::Sync
            && error.is_ok()
        {
            self.synced(holding, response);
        } else {
            let error = if error.is_ok() { ErrorCode::NetworkException } else { error };
            self.refused_round(ctx, holding, error);
        }
    }

    pub fn unanswered(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        if sent.round != self.round {
            return;
        }
        match sent.what {
            What::Beat => {
                self.beat.in_flight = false;
                self.beat_later(ctx);
            }
            What::Join | What::Sync => self.join_elsewhere(ctx),
        }
    }

    fn joined(&mut self, ctx: &Context<'_>, holding: &mut Holding, response: &JoinGroupResponse) {
        self.member.clone_from(&response.member);
        if response.error == ErrorCode::MemberIdRequired {
            // KIP-394: the member joins again under the id that it has just got.
            self.state = State::Joining;
            return;
        }
        if response.protocol.as_deref() != Some(ctx.assignor().name()) {
            return self.fail(holding, ErrorCode::InconsistentGroupProtocol);
        }
        if !holding.owned().is_empty() && self.has_missed_round(ctx, response) {
            return self.lose(holding, ErrorCode::IllegalGeneration);
        }
        self.generation = response.generation;
        self.claimed_until = response.generation;
        self.failures = 0;
        self.not_before = ctx.now;
        self.beat = Beat {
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
            // KIP-814: a static leader is back after a restart, and its last assignment still
            // stands.
            self.led_by = Some(leader::counts(&response.members, ctx));
            self.state = State::Syncing(Vec::new());
        } else {
            self.state = State::Assigning(response.members.clone());
        }
    }

    /// A static member that joins too late stays in its group (KIP-345), but what it holds may go
    /// to others. If it kept its partitions (KIP-429), it would read on from its old positions, and
    /// commit them in the new generation. A group of KIP-848 has no leader: its epochs may leap,
    /// and it moves nothing that a member has not given up.
    fn has_missed_round(&self, ctx: &Context<'_>, response: &JoinGroupResponse) -> bool {
        let has_leapt = response.generation > self.claimed_until.saturating_add(1);
        has_leapt && ctx.group.instance.is_some() && !response.leader.is_empty()
    }

    fn synced(&mut self, holding: &mut Holding, response: &SyncGroupResponse) {
        let Ok(assigned) = embedded::decode_assignment(&response.assignment) else {
            return self.fail(holding, ErrorCode::InconsistentGroupProtocol);
        };
        let mut target: Partitions = assigned.into_iter().collect();
        let given = target.len();
        target.retain(|(topic, _)| self.topics.contains(topic));
        let leaving: Partitions = holding.owned().difference(&target).cloned().collect();
        // KIP-429: another member gets what this one gives up in the next rebalance, so this one
        // joins again. It does so, too, if the leader has assigned a topic that it no longer wants.
        self.rejoin |= !leaving.is_empty() || target.len() < given;
        self.rejoin |= embedded::is_interim(&response.assignment);
        holding.give_up(&leaving);
        self.state = State::Reconciling(target);
    }

    /// Takes the answer to a heartbeat.
    fn heard(&mut self, ctx: &mut Context<'_>, holding: &mut Holding, error: ErrorCode) {
        if error.is_ok() {
            self.beat.failures = 0;
        } else if error == ErrorCode::RebalanceInProgress {
            self.beat.failures = 0;
            // While the member joins or syncs, the answer to that request says what to do.
            self.rejoin |= matches!(self.state, State::Stable | State::Reconciling(_));
        } else if is_put_out(error) {
            self.lose(holding, error);
        } else if is_passing(error) {
            self.beat_later(ctx);
        } else {
            self.fail(holding, error);
        }
    }

    /// JoinGroup or SyncGroup was refused: joins again later, unless no retry can help.
    fn refused_round(&mut self, ctx: &mut Context<'_>, holding: &mut Holding, error: ErrorCode) {
        if is_put_out(error) {
            self.lose(holding, error);
            self.join_later(ctx);
        } else if error == ErrorCode::RebalanceInProgress {
            // The member keeps its partitions, and the generation in which it got them
            // (KAFKA-13419).
            self.join_later(ctx);
        } else if is_passing(error) {
            self.join_elsewhere(ctx);
        } else {
            self.fail(holding, error);
        }
    }

    /// [`super::Membership::refused`]. While the member joins or syncs the refusal says nothing:
    /// the generation may have changed already, and the answer says so.
    pub fn refused(&mut self, by: &GroupMetadata, error: ErrorCode, holding: &mut Holding) {
        let current = by.member == self.member && by.generation == self.generation;
        if !current || !matches!(self.state, State::Stable | State::Reconciling(_)) {
            return;
        }
        if is_put_out(error) {
            self.lose(holding, error);
        } else if error == ErrorCode::FencedInstanceId {
            self.fail(holding, error);
        } else if error == ErrorCode::RebalanceInProgress {
            self.rejoin = true;
        }
    }

    /// The group has gone on without this member: it has lost its partitions, and joins again.
    fn lose(&mut self, holding: &mut Holding, error: ErrorCode) {
        holding.lose();
        if error != ErrorCode::IllegalGeneration {
            self.member = Arc::default();
        }
        self.generation = -1;
        self.holds_since = -1;
        self.round += 1;
        self.beat.in_flight = false;
        self.state = State::Joining;
    }

    fn fail(&mut self, holding: &mut Holding, error: ErrorCode) {
        self.lose(holding, ErrorCode::UnknownMemberId);
        self.state = State::Failed(error);
    }

    fn join_later(&mut self, ctx: &mut Context<'_>) {
        self.round += 1;
        self.state = State::Joining;
        self.not_before = ctx.now + ctx.backoff(self.failures);
        self.failures = self.failures.saturating_add(1);
    }

    /// The next coordinator may be another. It knows only the generations that had an assignment,
    /// and gives the numbers of later ones out again.
    fn join_elsewhere(&mut self, ctx: &mut Context<'_>) {
        self.claimed_until = self.holds_since;
        self.join_later(ctx);
    }

    fn beat_later(&mut self, ctx: &mut Context<'_>) {
        self.beat.at = ctx.now + ctx.backoff(self.beat.failures);
        self.beat.failures = self.beat.failures.saturating_add(1);
    }

    /// [`super::Membership::leave_request`].
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        if self.member.is_empty() || ctx.group.instance.is_some() {
            return None;
        }
        let member = LeavingMember { member: self.member.clone(), instance: None };
        let group = ctx.group.id.clone();
        Some(Request::LeaveGroup(LeaveGroupRequest { group, members: [member].into() }))
    }
}

/// Whether the coordinator no longer knows the group, the member or its generation.
fn is_put_out(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::GroupIdNotFound
    )
}
