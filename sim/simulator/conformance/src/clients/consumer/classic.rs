//! A classic protocol member joins when needed, syncs, and sends heartbeats on time, always with
//! its assigned member id and generation.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::config::AssignmentStrategy;
use seedlog::error::ErrorCode;
use seedlog::ids::TopicName;
use seedlog::message::group::{JoinGroupResponse, SyncGroupResponse};
use seedlog::message::{Request, Response};
use seedlog::time::Instant;

use super::Reply;
use super::assignments::{self, Counts};
use super::embedded::{Assignment, Subscription};
use super::member::{Member, MemberStage};
use super::ownership::Partitions;
use super::view::View;
use crate::clients::context::{Bound, ClientContext, Retry, is_transient};
use crate::clients::links::InFlight;

/// The member state that is specific to the classic protocol.
#[derive(Clone, Default)]
pub struct Round {
    /// The backoff of JoinGroup and SyncGroup.
    retry: Retry,
    pub must_rejoin: bool,
    /// The generation in which the owned partitions were assigned.
    holds_since: Option<i32>,
    /// The last generation in which the coordinator has certainly received the member's claim to
    /// them.
    claimed_until: Option<i32>,
    /// When the last JoinGroup request was sent.
    join_sent_at: Instant,
    /// When the member asked to join the generation `holds_since`.
    holds_after: Instant,
    /// The last assignment and its generation.
    memory: Option<(Partitions, i32)>,
    /// For the group leader: the topics of all members, and their partition counts at assignment
    /// time.
    pub group_topics: BTreeSet<TopicName>,
    counts: Option<Counts>,
}

fn loses_membership(error: ErrorCode) -> bool {
    use ErrorCode::{GroupIdNotFound, IllegalGeneration, UnknownMemberId};
    matches!(error, UnknownMemberId | IllegalGeneration | GroupIdNotFound)
}

impl Member {
    /// Returns the assignment strategy, or `None` if the application has a custom assignor.
    fn strategy(&self) -> Option<AssignmentStrategy> {
        let is_known = self.group.as_ref().is_some_and(|it| it.assignor.is_none());
        is_known.then_some(self.config.partition_assignment_strategy)
    }

    pub fn assignor(&self) -> &'static str {
        self.strategy().map_or("custom", assignments::name)
    }

    fn counts(&self, view: &View) -> Counts {
        let count = |it: &TopicName| Some((it.clone(), view.topic(it)?.leaders.len()));
        self.round.group_topics.iter().filter_map(count).collect_tree()
    }

    pub(super) fn advance_rebalance(&mut self, view: &View) {
        if let (MemberStage::Reconciling(target), true) = (&self.stage, self.ownership.is_settled())
        {
            self.round.memory = Some((target.clone(), self.generation));
            if self.round.holds_since != Some(self.generation) {
                self.round.holds_after = self.round.join_sent_at;
            }
            self.round.holds_since = Some(self.generation);
            self.set_owned(target.clone());
            self.stage = MemberStage::Stable;
        }
        if self.stage == MemberStage::Stable {
            let has_changed = |counts: &Counts| {
                let differs = |it| view.topic(it).map(|topic| topic.leaders.len());
                let mut topics = self.round.group_topics.iter();
                topics.any(|it| differs(it).is_some_and(|now| counts.get(it) != Some(&now)))
            };
            self.round.must_rejoin |= self.round.counts.as_ref().is_some_and(has_changed);
            if self.round.must_rejoin && self.ownership.is_settled() {
                // KIP-429: a member keeps its partitions while it rejoins only with a cooperative
                // assignor.
                if self.strategy() != Some(AssignmentStrategy::CooperativeSticky) {
                    self.ownership.keeps(&Partitions::new());
                }
                self.stage = if self.ownership.is_settled() {
                    MemberStage::Out
                } else {
                    MemberStage::Stable
                };
            }
        }
        if let (MemberStage::Assigning(members), false) = (&self.stage, view.is_behind) {
            let counts = self.counts(view);
            let assigned = self.strategy().map(|it| assignments::assign(it, members, &counts));
            self.stage = MemberStage::Joined(assigned);
            self.round.counts = Some(counts);
        }
    }

    fn is_in_generation(&self) -> bool {
        !matches!(
            self.stage,
            MemberStage::Out
                | MemberStage::Joining(_)
                | MemberStage::Inactive
                | MemberStage::Failed(_)
        )
    }

    pub(super) fn round_deadline(&self, bound: Bound) -> Option<Instant> {
        let joins = self.stage == MemberStage::Out && self.ownership.is_settled();
        let step = joins || matches!(self.stage, MemberStage::Joined(_));
        let may_heartbeat = self.is_in_generation() && self.heartbeat_in_flight.is_none();
        let deadlines = [
            step.then(|| bound.of(self.round.retry)),
            may_heartbeat.then(|| bound.of(self.heartbeats)),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Records a request, and returns whether it is the expected one.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other requests belong to the consumer protocol"
    )]
    pub(super) fn on_classic_request(
        &mut self,
        flight: &InFlight,
        ctx: &mut ClientContext<'_, '_>,
    ) -> bool {
        let identity = self.named();
        let names = (&identity.group, &identity.member, &identity.instance);
        let generation = identity.generation;
        match &*flight.request {
            Request::JoinGroup(it) => {
                self.round.retry.tries("JoinGroup", ctx);
                let may_join = self.stage == MemberStage::Out && self.ownership.is_settled();
                self.stage = MemberStage::Joining(flight.correlation);
                self.heartbeat_in_flight = None;
                self.round.must_rejoin = false;
                self.round.join_sent_at = ctx.now;
                let protocols = [(self.assignor().into(), self.subscription().write(3))];
                may_join
                    && (&it.group, &it.member, &it.instance) == names
                    && it.protocols == protocols
            }
            Request::SyncGroup(it) => {
                let stage =
                    std::mem::replace(&mut self.stage, MemberStage::Syncing(flight.correlation));
                let MemberStage::Joined(assigned) = stage else { return false };
                ((&it.group, &it.member, &it.instance), it.generation) == (names, generation)
                    && assigned.is_none_or(|assigned| assigned == it.assignments)
            }
            Request::Heartbeat(it) => {
                self.heartbeats.tries("a heartbeat", ctx);
                let deadline = ctx.now + ctx.settings.consumer.heartbeat_interval;
                self.heartbeats =
                    Retry { failures: self.heartbeats.failures, ..Retry::at(deadline) };
                self.heartbeat_in_flight.replace(flight.correlation).is_none()
                    && self.is_in_generation()
                    && ((&it.group, &it.member, &it.instance), it.generation) == (names, generation)
            }
            _ => false,
        }
    }

    fn subscription(&self) -> Subscription {
        let remembers = self.strategy() == Some(AssignmentStrategy::Sticky);
        Subscription {
            topics: self.topics.clone(),
            memory: self.round.memory.clone().filter(|_| remembers),
            owned: self.ownership.owned.clone(),
            generation: self.round.holds_since.unwrap_or(-1),
        }
    }

    /// Processes the result of a request. Returns `true` if it confirms the member's partitions.
    pub(super) fn on_result(
        &mut self,
        reply: Reply<'_>,
        view: &View,
        ctx: &ClientContext<'_, '_>,
    ) -> bool {
        let Reply { of, response, error } = reply;
        if self
            .heartbeat_in_flight
            .take_if(|heartbeat_in_flight| *heartbeat_in_flight == of)
            .is_some()
        {
            if error.is_ok() || error == ErrorCode::RebalanceInProgress {
                self.heartbeats.failures = 0;
                self.round.must_rejoin |= !error.is_ok() && self.is_member();
            } else if is_transient(error) {
                self.heartbeats.failed(ctx);
            } else {
                self.loses_membership(error);
            }
            return error.is_ok() && self.is_member();
        }
        if self.stage != MemberStage::Joining(of) && self.stage != MemberStage::Syncing(of) {
            return false;
        }
        match (response, error) {
            (Some(Response::JoinGroup(it)), ErrorCode::MemberIdRequired) => {
                self.stage = MemberStage::Out;
                self.id = Arc::clone(&it.member);
            }
            (Some(Response::JoinGroup(it)), ErrorCode::None) => self.has_joined(it, view, ctx),
            (Some(Response::SyncGroup(it)), ErrorCode::None) => {
                self.has_synced(it);
                return true;
            }
            (_refused, _) => {
                self.stage = MemberStage::Out;
                self.heartbeat_in_flight = None;
                self.round.retry.failed(ctx);
                if is_transient(error) {
                    self.round.claimed_until = self.round.holds_since;
                } else if error != ErrorCode::RebalanceInProgress {
                    self.loses_membership(error);
                }
            }
        }
        false
    }

    fn has_joined(
        &mut self,
        response: &JoinGroupResponse,
        view: &View,
        ctx: &ClientContext<'_, '_>,
    ) {
        if response.protocol.as_deref() != Some(self.assignor()) {
            return self.loses_membership(ErrorCode::InconsistentGroupProtocol);
        }
        self.id = Arc::clone(&response.member);
        // KIP-345: the leader may have reassigned the partitions in a rebalance that this member
        // missed. Such a rebalance ends only after the rebalance timeout.
        let skipped_generation =
            response.generation > self.round.claimed_until.unwrap_or(-1).saturating_add(1);
        let is_late = ctx.now.since(self.round.holds_after) >= self.config.rebalance_timeout() / 2;
        let missed_rebalance = skipped_generation && is_late;
        let claims = self.named().instance.is_some() && !self.ownership.owned.is_empty();
        if missed_rebalance && claims && !response.leader.is_empty() {
            return self.loses_membership(ErrorCode::IllegalGeneration);
        }
        self.generation = response.generation;
        self.round.claimed_until = Some(response.generation);
        self.heartbeats = Retry::at(ctx.now + ctx.settings.consumer.heartbeat_interval);
        self.round.retry = Retry::at(ctx.now);
        let leads = response.leader == response.member;
        let members = response.members.iter().filter(|_| leads);
        let subscriptions = members.filter_map(|it| Subscription::read(&it.subscription));
        self.round.group_topics = subscriptions.flat_map(|it| it.topics).collect_tree();
        // KIP-814: a static leader may skip the assignment and keep the previous one.
        self.round.counts = (leads && response.skip_assignment).then(|| self.counts(view));
        self.stage = match leads && !response.skip_assignment {
            true => MemberStage::Assigning(response.members.clone()),
            false => MemberStage::Joined(Some(Vec::new())),
        };
    }

    fn has_synced(&mut self, response: &SyncGroupResponse) {
        let Some(Assignment { partitions, is_interim }) = Assignment::read(&response.assignment)
        else {
            return self.loses_membership(ErrorCode::InconsistentGroupProtocol);
        };
        let subscribed = partitions.iter().filter(|(topic, _)| self.topics.contains(topic));
        let target: Partitions = subscribed.cloned().collect_tree();
        // KIP-429: partitions that are revoked or not subscribed go to another member in the next
        // rebalance.
        let leaves_some = !self.ownership.owned.is_subset(&target) || target != partitions;
        self.round.must_rejoin |= leaves_some || is_interim;
        self.ownership.keeps(&target);
        self.stage = MemberStage::Reconciling(target);
    }

    /// Processes the rejection of a commit from the current generation.
    pub(super) fn commit_refused(&mut self, error: ErrorCode) {
        self.round.must_rejoin |= error == ErrorCode::RebalanceInProgress;
        if loses_membership(error) || error == ErrorCode::FencedInstanceId {
            self.loses_membership(error);
        }
    }

    fn loses_membership(&mut self, error: ErrorCode) {
        self.ownership.loses();
        self.stage =
            if loses_membership(error) { MemberStage::Out } else { MemberStage::Failed(error) };
        self.generation = -1;
        self.round.holds_since = None;
        self.heartbeat_in_flight = None;
        if error != ErrorCode::IllegalGeneration {
            self.id = Arc::default();
        }
    }
}
