//! The member state that both group protocols share. A member leaves its group if the application
//! does not poll in time (KIP-62).

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::client::consumer::GroupSetup;
use seedlog::config::{ConsumerConfig, GroupProtocol};
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, TopicName};
use seedlog::message::group::JoinedMember;
use seedlog::op::GroupMetadata;
use seedlog::time::Instant;

use super::assignments::Assignments;
use super::classic::Round;
use super::consumer848::Reports;
use super::ownership::{Ownership, Partitions};
use super::view::View;
use crate::clients::context::{Bound, Retry};

#[derive(Clone, Default)]
pub struct Member {
    pub config: Arc<ConsumerConfig>,
    pub group: Option<GroupSetup>,
    /// The subscribed topics. Empty if there is no subscription.
    pub topics: BTreeSet<TopicName>,
    /// The number of subscribe calls.
    pub subscriptions: u64,
    pub ownership: Ownership,
    pub stage: MemberStage,
    pub id: Arc<str>,
    /// The generation, or the member epoch with KIP-848.
    pub generation: i32,
    /// The in-flight heartbeat. Responses to other heartbeats are ignored.
    pub heartbeat_in_flight: Option<CorrelationId>,
    pub heartbeats: Retry,
    pub round: Round,
    pub reports: Reports,
    /// The deadline for the application's next poll.
    pub poll_by: Option<Instant>,
    /// When the application started processing, if the member sends no heartbeats during
    /// processing.
    silent: Option<Instant>,
}

/// The stage of a membership. The stages between `Out` and `Stable` belong to the classic protocol.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum MemberStage {
    /// The member joins as soon as it can.
    Out,
    Joining(CorrelationId),
    /// The member is the group leader and is waiting for the metadata of the subscribed topics.
    Assigning(Vec<JoinedMember>),
    /// Holds the expected assignments, or `None` if the application has a custom assignor.
    Joined(Option<Assignments>),
    Syncing(CorrelationId),
    /// The member takes these partitions once the application has released the others.
    Reconciling(Partitions),
    Stable,
    /// The member has not subscribed, or left because the application did not poll in time.
    #[default]
    Inactive,
    /// Only a new subscription clears the error.
    Failed(ErrorCode),
}

/// The request with which a member leaves its group.
#[derive(Clone, PartialEq, Eq)]
pub enum LeaveRequest {
    LeaveGroup(Arc<str>),
    /// A heartbeat with this member epoch.
    Heartbeat(i32),
}

impl Member {
    pub fn new(config: Arc<ConsumerConfig>, group: Option<GroupSetup>) -> Self {
        Member { config, group, ..Member::default() }
    }

    pub fn is_subscribed(&self) -> bool {
        !self.topics.is_empty()
    }

    pub fn is_classic(&self) -> bool {
        self.config.group_protocol == GroupProtocol::Classic
    }

    /// Returns the topics for which the member needs metadata.
    pub fn needs(&self) -> impl Iterator<Item = &TopicName> {
        self.topics.iter().chain(&self.round.group_topics)
    }

    /// Resets the membership and enters `stage`.
    fn begins(&mut self, stage: MemberStage) {
        let generation = if self.is_classic() { -1 } else { 0 };
        let Member { config, group, topics, subscriptions, ownership, .. } = std::mem::take(self);
        let new = Member::new(config, group);
        *self = Member { topics, subscriptions, ownership, stage, generation, ..new };
    }

    pub fn subscribes(&mut self, topics: BTreeSet<TopicName>, now: Instant) {
        self.round.must_rejoin |= topics != self.topics;
        if !self.is_subscribed() || matches!(self.stage, MemberStage::Failed(_)) {
            self.begins(MemberStage::Out);
            self.poll_by = Some(now + self.config.max_poll_interval);
        }
        self.topics = topics;
        self.subscriptions += 1;
    }

    pub fn unsubscribes(&mut self) -> Option<LeaveRequest> {
        let leave_request = self.leave_request();
        self.begins(MemberStage::Inactive);
        self.topics.clear();
        self.ownership.is_dropped();
        leave_request
    }

    /// Returns the expected leave request. A static member keeps its membership (KIP-345).
    fn leave_request(&self) -> Option<LeaveRequest> {
        let is_static = self.named().instance.is_some();
        if matches!(self.stage, MemberStage::Inactive | MemberStage::Failed(_)) {
            None
        } else if self.is_classic() {
            (!is_static && !self.id.is_empty())
                .then(|| LeaveRequest::LeaveGroup(Arc::clone(&self.id)))
        } else {
            Some(LeaveRequest::Heartbeat(if is_static { -2 } else { -1 }))
        }
    }

    pub fn is_polled(&mut self) {
        self.ownership.is_polled();
        self.poll_by = None;
        self.silent = None;
        if self.stage == MemberStage::Inactive && self.is_subscribed() {
            self.begins(MemberStage::Out);
        }
    }

    /// Records that a poll has returned.
    pub fn on_poll_return(&mut self, now: Instant) {
        let config = &self.config;
        self.poll_by = self.is_subscribed().then(|| now + config.max_poll_interval);
        self.silent = (!config.heartbeat_while_working).then_some(now);
    }

    /// Makes the transitions that need no response.
    pub fn advance(&mut self, view: &View, now: Instant) -> Option<LeaveRequest> {
        if self.poll_by.is_some_and(|at| at <= now) {
            let leave_request = self.leave_request();
            self.begins(MemberStage::Inactive);
            self.ownership.loses();
            return leave_request;
        }
        if self.is_classic() {
            self.advance_rebalance(view)
        } else {
            self.reconciles(view)
        }
        None
    }

    /// Returns when the member's next request is due.
    pub fn deadline(&self, bound: Bound) -> Option<Instant> {
        let deadline = if self.is_classic() {
            self.round_deadline(bound)
        } else {
            self.heartbeat_deadline(bound)
        };
        deadline.filter(|at| self.silent.is_none_or(|since| *at <= since))
    }

    /// Returns the member's current identity.
    pub fn named(&self) -> GroupMetadata {
        let setup = self.group.as_ref();
        GroupMetadata {
            group: setup.map(|it| Arc::clone(&it.id)).unwrap_or_default(),
            member: Arc::clone(&self.id),
            instance: setup.and_then(|it| it.instance.clone()),
            generation: self.generation,
        }
    }

    pub fn is_member(&self) -> bool {
        matches!(self.stage, MemberStage::Stable | MemberStage::Reconciling(_))
    }

    /// Returns the error that prevents a commit now, if any.
    pub fn commit_error(&self) -> Option<ErrorCode> {
        if let MemberStage::Failed(error) = self.stage {
            Some(error)
        } else if self.stage == MemberStage::Inactive {
            self.is_subscribed().then_some(ErrorCode::UnknownMemberId)
        } else {
            (!self.is_member()).then_some(ErrorCode::RebalanceInProgress)
        }
    }

    /// Sets the owned partitions to exactly `partitions`.
    pub fn set_owned(&mut self, partitions: Partitions) {
        self.ownership.unreported = Some(self.named());
        self.ownership.owned = partitions;
    }
}
