//! What members of both protocols have in common. One whose application does not poll in time
//! leaves its group (KIP-62).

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
use super::holding::{Holding, Partitions};
use super::view::View;
use crate::clients::turn::{Bound, Retry};

#[derive(Clone, Default)]
pub struct Member {
    pub config: Arc<ConsumerConfig>,
    pub group: Option<GroupSetup>,
    /// Its subscription; empty if it has none.
    pub topics: BTreeSet<TopicName>,
    /// How often it has subscribed.
    pub subscriptions: u64,
    pub holding: Holding,
    pub stage: Stage,
    pub id: Arc<str>,
    /// Or its member epoch.
    pub generation: i32,
    /// The heartbeat whose answer counts.
    pub beating: Option<CorrelationId>,
    pub beats: Retry,
    pub round: Round,
    pub reports: Reports,
    /// When its application has to poll again.
    pub poll_by: Option<Instant>,
    /// Since when its application works, if nothing becomes due meanwhile.
    silent: Option<Instant>,
}

/// Those between `Out` and `Stable` are of the classic protocol.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Stage {
    /// It joins when it can.
    Out,
    Joining(CorrelationId),
    /// It leads, and waits for the metadata of what the members want.
    Assigning(Vec<JoinedMember>),
    /// With what it has to assign; none if that is up to an assignor of the application's.
    Joined(Option<Assignments>),
    Syncing(CorrelationId),
    /// It takes these once its application has given the others up.
    Reconciling(Partitions),
    Stable,
    /// It has not subscribed, or has left for want of a poll.
    #[default]
    Away,
    /// Only a new subscription helps it.
    Failed(ErrorCode),
}

/// How a member tells its coordinator that it leaves.
#[derive(Clone, PartialEq, Eq)]
pub enum Farewell {
    LeaveGroup(Arc<str>),
    /// With this member epoch.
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

    /// The topics of which it needs metadata.
    pub fn needs(&self) -> impl Iterator<Item = &TopicName> {
        self.topics.iter().chain(&self.round.wanted)
    }

    /// It forgets its membership.
    fn begins(&mut self, stage: Stage) {
        let generation = if self.is_classic() { -1 } else { 0 };
        let Member { config, group, topics, subscriptions, holding, .. } = std::mem::take(self);
        let new = Member::new(config, group);
        *self = Member { topics, subscriptions, holding, stage, generation, ..new };
    }

    pub fn subscribes(&mut self, topics: BTreeSet<TopicName>, now: Instant) {
        self.round.must_rejoin |= topics != self.topics;
        if !self.is_subscribed() || matches!(self.stage, Stage::Failed(_)) {
            self.begins(Stage::Out);
            self.poll_by = Some(now + self.config.max_poll_interval);
        }
        (self.topics, self.subscriptions) = (topics, self.subscriptions + 1);
    }

    pub fn unsubscribes(&mut self) -> Option<Farewell> {
        let farewell = self.farewell();
        self.begins(Stage::Away);
        self.topics.clear();
        self.holding.is_dropped();
        farewell
    }

    /// A static member keeps its place (KIP-345).
    fn farewell(&self) -> Option<Farewell> {
        let is_static = self.named().instance.is_some();
        if matches!(self.stage, Stage::Away | Stage::Failed(_)) {
            None
        } else if self.is_classic() {
            (!is_static && !self.id.is_empty()).then(|| Farewell::LeaveGroup(Arc::clone(&self.id)))
        } else {
            Some(Farewell::Heartbeat(if is_static { -2 } else { -1 }))
        }
    }

    pub fn is_polled(&mut self) {
        self.holding.is_polled();
        (self.poll_by, self.silent) = (None, None);
        if self.stage == Stage::Away && self.is_subscribed() {
            self.begins(Stage::Out);
        }
    }

    /// A poll is answered.
    pub fn lets_work(&mut self, now: Instant) {
        let config = &self.config;
        self.poll_by = self.is_subscribed().then(|| now + config.max_poll_interval);
        self.silent = (!config.heartbeat_while_working).then_some(now);
    }

    /// Takes the steps that need no answer.
    pub fn goes_on(&mut self, view: &View, now: Instant) -> Option<Farewell> {
        if self.poll_by.is_some_and(|at| at <= now) {
            let farewell = self.farewell();
            self.begins(Stage::Away);
            self.holding.loses();
            return farewell;
        }
        if self.is_classic() {
            self.goes_round(view)
        } else {
            self.reconciles(view)
        }
        None
    }

    /// When its next request is due.
    pub fn due(&self, bound: Bound) -> Option<Instant> {
        let due = if self.is_classic() { self.round_due(bound) } else { self.report_due(bound) };
        due.filter(|at| self.silent.is_none_or(|since| *at <= since))
    }

    /// As it names itself now.
    pub fn named(&self) -> GroupMetadata {
        let setup = self.group.as_ref();
        GroupMetadata {
            group: setup.map(|it| Arc::clone(&it.id)).unwrap_or_default(),
            member: Arc::clone(&self.id),
            instance: setup.and_then(|it| it.instance.clone()),
            generation: self.generation,
        }
    }

    pub fn has_place(&self) -> bool {
        matches!(self.stage, Stage::Stable | Stage::Reconciling(_))
    }

    /// Why it cannot commit now.
    pub fn hindrance(&self) -> Option<ErrorCode> {
        if let Stage::Failed(error) = self.stage {
            Some(error)
        } else if self.stage == Stage::Away {
            self.is_subscribed().then_some(ErrorCode::UnknownMemberId)
        } else {
            (!self.has_place()).then_some(ErrorCode::RebalanceInProgress)
        }
    }

    /// The group assigns it just these.
    pub fn takes(&mut self, partitions: Partitions) {
        (self.holding.owned, self.holding.news) = (partitions, Some(self.named()));
    }
}
