//! A KIP-848 member sends heartbeats on time, with its epoch and with only the fields that its
//! coordinator may not have. It revokes partitions before it accepts new ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{TopicId, TopicName};
use seedlog::message::consumer_group::TopicPartitions;
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant};
use seedlog::tuning::MAX_INCREMENTAL_HEARTBEATS;

use super::Reply;
use super::member::{Member, MemberStage};
use super::ownership::Partitions;
use super::view::View;
use crate::clients::context::{Bound, ClientContext, Retry, is_transient};
use crate::clients::links::InFlight;

/// The member state that is specific to KIP-848.
#[derive(Clone, Default)]
pub struct Reports {
    /// The target assignment, until it is fully reconciled.
    target: Option<TopicPartitions>,
    /// The ids of the topics with owned partitions.
    ids: BTreeMap<TopicName, TopicId>,
    sent: Option<Report>,
    acknowledged: Option<Report>,
    /// The number of heartbeats since the last one with all fields.
    partial_heartbeats: u32,
    /// The partitions listed in the in-flight heartbeat, if it requests the full assignment.
    checked: Option<TopicPartitions>,
    /// Whether the member has since found another coordinator, and so may have discarded the
    /// acknowledged state.
    pub has_new_coordinator: bool,
}

#[derive(Clone, PartialEq, Eq)]
struct Report {
    epoch: i32,
    topics: BTreeSet<TopicName>,
    owned: Partitions,
    /// Partitions that are assigned but not owned yet. The member lists these too, or the
    /// coordinator would reassign them.
    unowned: Vec<(TopicId, i32)>,
}

impl Member {
    fn held_name(&self, id: TopicId) -> Option<&TopicName> {
        self.reports.ids.iter().find(|(_, held)| **held == id).map(|(name, _)| name)
    }

    fn name(&self, id: TopicId, view: &View) -> Option<&TopicName> {
        let has_id = |name: &&TopicName| view.topic(name).is_some_and(|it| it.id == id);
        self.held_name(id).or_else(|| self.topics.iter().find(has_id))
    }

    /// Returns whether a subscribed or assigned topic is missing from the metadata.
    pub fn lacks_topic(&self, view: &View) -> bool {
        self.topics.iter().any(|topic| view.topic(topic).is_none())
            || self.reports.target.iter().flatten().any(|(id, _)| self.name(*id, view).is_none())
    }

    pub(super) fn reconciles(&mut self, view: &View) {
        let target = self.reports.target.as_ref().filter(|_| self.ownership.is_settled());
        let Some(target) = target else { return };
        let mut named = Partitions::new();
        let mut ids = BTreeMap::new();
        for (id, partitions) in target {
            let Some(name) = self.name(*id, view) else { continue };
            named.extend(partitions.iter().map(|at| (name.clone(), *at)));
            ids.insert(name.clone(), *id);
        }
        let is_whole = ids.len() == target.len();
        self.ownership.keeps(&named);
        if self.ownership.is_settled() && (is_whole || named != self.ownership.owned) {
            self.reports.target.take_if(|_| is_whole);
            self.reports.ids = ids;
            self.set_owned(named);
        }
    }

    fn unowned(&self) -> Vec<(TopicId, i32)> {
        let is_held = |(id, at): &(TopicId, i32)| {
            self.held_name(*id).is_some_and(|it| self.ownership.owned.contains(&(it.clone(), *at)))
        };
        let target = self.reports.target.iter().flatten();
        let all = target.flat_map(|(id, partitions)| partitions.iter().map(|at| (*id, *at)));
        all.filter(|it| !is_held(it)).collect()
    }

    /// Returns when the next heartbeat is due. A change is sent immediately, unless the last
    /// heartbeat failed.
    pub(super) fn heartbeat_deadline(&self, bound: Bound) -> Option<Instant> {
        let joins = self.stage == MemberStage::Out && self.ownership.is_settled();
        let is_known = bound == Bound::Earliest || !self.reports.has_new_coordinator;
        let has_news = self.reports.acknowledged.as_ref().is_some_and(|it| {
            it.owned != self.ownership.owned
                || it.topics != self.topics
                || it.unowned != self.unowned()
        });
        let deadline = if has_news && is_known { Instant::ZERO } else { bound.of(self.heartbeats) };
        ((joins || self.stage == MemberStage::Stable) && self.heartbeat_in_flight.is_none())
            .then_some(deadline)
    }

    /// Records a heartbeat, and returns whether it has the expected fields.
    pub(super) fn on_heartbeat_request(&mut self, flight: &InFlight, is_confirmed: bool) -> bool {
        let Request::ConsumerGroupHeartbeat(heartbeat) = &*flight.request else { return false };
        let topics = self.topics.clone();
        let owned = self.ownership.owned.clone();
        let report = Report { epoch: self.generation, topics, owned, unowned: self.unowned() };
        let has_all = heartbeat.rebalance_timeout.is_some();
        let checks = self.reports.partial_heartbeats >= MAX_INCREMENTAL_HEARTBEATS
            && self.reports.target.is_none();
        let remembers = is_confirmed && !checks && !(self.reports.has_new_coordinator && has_all);
        let known = self.reports.acknowledged.as_ref().filter(|_| remembers);
        // The epoch may have changed because of a delayed heartbeat with an earlier subscription.
        let may_be_undone = |it: &Report| self.subscriptions > 1 && it.epoch != report.epoch;
        let topics = known.is_none_or(|it| it.topics != report.topics || may_be_undone(it));
        let owned = known.is_none_or(|it| it.owned != report.owned || it.unowned != report.unowned);
        let is_right = has_all == known.is_none()
            && heartbeat.assignor.is_some() == has_all
            && heartbeat.subscribed_topics == topics.then(|| self.topics.iter().cloned().collect())
            && heartbeat.owned == owned.then(|| self.by_id(&report))
            && heartbeat.member_epoch == self.generation
            && (self.id.is_empty() || heartbeat.member == self.id);
        self.id = Arc::clone(&heartbeat.member);
        self.heartbeat_in_flight = Some(flight.correlation);
        self.reports.partial_heartbeats =
            if has_all { 0 } else { self.reports.partial_heartbeats + 1 };
        self.reports.checked = checks.then(|| self.by_id(&report));
        self.reports.sent = Some(report);
        is_right
    }

    fn by_id(&self, report: &Report) -> TopicPartitions {
        let ids = &self.reports.ids;
        let owned = report.owned.iter().filter_map(|(name, at)| Some((*ids.get(name)?, *at)));
        let mut topics: BTreeMap<TopicId, BTreeSet<i32>> = BTreeMap::new();
        for (id, at) in owned.chain(report.unowned.iter().copied()) {
            topics.entry(id).or_default().insert(at);
        }
        topics.into_iter().map(|(id, all)| (id, all.into_iter().collect())).collect()
    }

    /// Processes the result of a heartbeat. Returns `true` if it confirms the member's partitions.
    pub(super) fn report_ended(&mut self, reply: Reply<'_>, ctx: &ClientContext<'_, '_>) -> bool {
        let Reply { of, response, error } = reply;
        if self
            .heartbeat_in_flight
            .take_if(|heartbeat_in_flight| *heartbeat_in_flight == of)
            .is_none()
        {
            return false;
        }
        let sent = self.reports.sent.take().filter(|_| error.is_ok());
        self.reports.acknowledged = sent;
        self.reports.has_new_coordinator = false;
        if let (Some(Response::ConsumerGroupHeartbeat(it)), true) = (response, error.is_ok()) {
            self.stage = MemberStage::Stable;
            self.heartbeats =
                Retry::at(ctx.now + it.heartbeat_interval.max(Duration::from_millis(1)));
            if it.assignment.is_some() && it.assignment != self.reports.checked {
                self.reports.target.clone_from(&it.assignment);
            }
            if std::mem::replace(&mut self.generation, it.member_epoch) != it.member_epoch {
                self.ownership.unreported = Some(self.named());
            }
        } else if is_transient(error) {
            self.heartbeats.failed(ctx);
        } else {
            let rejoins =
                matches!(error, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch);
            self.stage = if rejoins { MemberStage::Out } else { MemberStage::Failed(error) };
            self.generation = 0;
            self.heartbeats = Retry::at(ctx.now);
            self.reports = Reports::default();
            self.ownership.loses();
        }
        error.is_ok()
    }
}
