//! A member of the KIP-848 protocol: it sends heartbeats, and the answers bring its assignment.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::holding::{Holding, Partitions};
use super::{Context, Outgoing, Sent, What, error_of, is_passing};
use crate::client::metadata::Metadata;
use crate::config::Setting as _;
use crate::error::ErrorCode;
use crate::ids::{TopicId, TopicName};
use crate::message::consumer_group::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use crate::message::{Request, Response};
use crate::time::{Duration, Instant};

/// The member epoch that says: this member leaves for good.
const LEAVE: i32 = -1;
/// The member epoch that says: this static member leaves and will be back.
const AWAY: i32 = -2;
/// After this many brief heartbeats one carries all fields, and so asks for the whole assignment.
/// The coordinator tells a change only once, and may have told it to a late heartbeat whose answer
/// nobody reads. Within one epoch nothing else shows that, and the new partitions would lie idle.
const BRIEF_IN_A_ROW: u32 = 9;

#[derive(Clone, Debug)]
pub(super) struct Consumer848 {
    /// Shared with what was reported: every step compares them, and an `Arc` equals itself at once.
    topics: Arc<Vec<TopicName>>,
    /// The member id, which the client makes once for all its memberships, as Kafka's does. So a
    /// delayed request to leave, sent by one membership, may end the next one.
    member: Arc<str>,
    /// The member epoch; 0 while the member joins.
    epoch: i32,
    state: State,
    /// The newest assignment, until the member has all of it.
    target: Option<TopicPartitions>,
    /// The ids of the topics whose partitions the member holds.
    ids: BTreeMap<TopicName, TopicId>,
    /// What the coordinator has last acknowledged; none: the next heartbeat must carry all fields.
    reported: Option<Reported>,
    in_flight: Option<Reported>,
    /// Heartbeats since the last one that carried all fields.
    brief_beats: u32,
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
    /// [`Consumer848::untaken`]
    untaken: Vec<(TopicId, i32)>,
    topics: Arc<Vec<TopicName>>,
    /// The heartbeat checks the assignment: [`BRIEF_IN_A_ROW`].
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
            brief_beats: 0,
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

    pub fn standing(&self) -> Result<(&Arc<str>, i32), ErrorCode> {
        match self.state {
            State::Member => Ok((&self.member, self.epoch)),
            State::Joining => Err(ErrorCode::RebalanceInProgress),
            State::Failed(error) => Err(error),
        }
    }

    /// Moves the member towards its assignment: it gives partitions up first, and takes the new
    /// ones after that.
    pub fn drive(&mut self, ctx: &Context<'_>, holding: &mut Holding) {
        let Some(target) = &self.target else { return };
        if self.state != State::Member || !holding.is_settled() {
            return;
        }
        let (partitions, ids) = self.named(target, ctx.metadata);
        let leaving: Partitions = holding.owned().difference(&partitions).cloned().collect();
        if !leaving.is_empty() {
            holding.give_up(&leaving);
        }
        if !holding.is_settled() {
            return;
        }
        let complete = ids.len() == target.len();
        if complete {
            self.target = None;
        } else if partitions == **holding.owned() {
            return;
        }
        self.ids = ids;
        holding.grant(partitions, ctx.metadata_of(&self.member, self.epoch));
    }

    /// The assignment by topic names, and the ids of these topics. Topics that the metadata lacks
    /// are left out.
    fn named(
        &self,
        target: &TopicPartitions,
        metadata: &Metadata,
    ) -> (Partitions, BTreeMap<TopicName, TopicId>) {
        let (mut partitions, mut ids) = (Partitions::new(), BTreeMap::new());
        for (id, list) in target {
            let Some(name) = self.name_of(*id, metadata) else { continue };
            partitions.extend(list.iter().map(|partition| (name.clone(), *partition)));
            ids.insert(name.clone(), *id);
        }
        (partitions, ids)
    }

    fn name_of(&self, id: TopicId, metadata: &Metadata) -> Option<&TopicName> {
        let is_it = |name: &&TopicName| metadata.topic(name).is_some_and(|topic| topic.id == id);
        self.held_name(id).or_else(|| self.topics.iter().find(is_it))
    }

    fn held_name(&self, id: TopicId) -> Option<&TopicName> {
        self.ids.iter().find(|(_, held)| **held == id).map(|(name, _)| name)
    }

    /// [`super::Membership::is_confirmed_by`].
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        sent.round == self.round
    }

    /// [`super::Membership::shall_confirm`]: a heartbeat goes out at once, unless the last ones
    /// have failed.
    pub fn shall_confirm(&mut self, now: Instant) -> bool {
        if self.failures == 0 {
            self.at = self.at.min(now);
        }
        self.state == State::Member
    }

    /// The next heartbeat goes to another coordinator, so it carries all fields, and the answer
    /// brings the whole assignment. A heartbeat that is due because of a change stays due: without
    /// `reported`, `is_news` no longer sees the change.
    pub fn moved(&mut self, due: Option<Instant>) {
        self.at = due.map_or(self.at, |due| due.min(self.at));
        self.reported = None;
    }

    /// Whether the assignment names a topic that the metadata lacks.
    pub fn is_lost(&self, metadata: &Metadata) -> bool {
        let target = self.target.iter().flatten();
        target.into_iter().any(|(id, _)| self.name_of(*id, metadata).is_none())
    }

    fn is_news(&self, holding: &Holding) -> bool {
        let Some(reported) = &self.reported else { return false };
        self.state == State::Member
            && (reported.owned != *holding.owned()
                || reported.untaken != self.untaken(holding)
                || reported.topics != self.topics)
    }

    /// The partitions that are assigned and that the member has yet to take, as it cannot name
    /// their topic or gives others up first. It reports them as its own: the coordinator may give
    /// away at once what a heartbeat lacks, and the member may take them before it hears of that.
    fn untaken(&self, holding: &Holding) -> Vec<(TopicId, i32)> {
        let mut untaken = Vec::new();
        for (id, partitions) in self.target.iter().flatten() {
            let name = self.held_name(*id);
            let is_held = |at| name.is_some_and(|it| holding.owned().contains(&(it.clone(), at)));
            untaken.extend(partitions.iter().filter(|at| !is_held(**at)).map(|at| (*id, *at)));
        }
        untaken
    }

    /// When the next heartbeat is due; none while the member must not send one.
    fn due(&self, holding: &Holding) -> Option<Instant> {
        let ready = match self.state {
            State::Joining => holding.is_settled(),
            State::Member => true,
            State::Failed(_) => false,
        };
        if !ready || self.in_flight.is_some() {
            return None;
        }
        // A change of what the member holds goes out at once: others may wait for these partitions.
        Some(if self.is_news(holding) && self.failures == 0 { Instant::ZERO } else { self.at })
    }

    pub fn wants(&self, now: Instant, holding: &Holding) -> bool {
        self.due(holding).is_some_and(|at| at <= now)
    }

    pub fn deadline(&self, holding: &Holding) -> Option<Instant> {
        self.due(holding)
    }

    pub fn ask(&mut self, ctx: &Context<'_>, holding: &Holding) -> Outgoing {
        assert!(self.wants(ctx.now, holding), "somebody looked whether something is wanted");
        let (owned, untaken) = (holding.owned().clone(), self.untaken(holding));
        let is_check = self.brief_beats >= BRIEF_IN_A_ROW && self.target.is_none();
        let topics = self.topics.clone();
        let now = Reported { epoch: self.epoch, owned, untaken, topics, is_check };
        let reported = self.reported.as_ref().filter(|_| self.state == State::Member && !is_check);
        let config = &ctx.setup.config;
        let all = reported.is_none();
        // A late heartbeat may bring an old subscription back, and no answer says so. But that
        // moves the member's epoch.
        let may_be_undone = |it: &Reported| ctx.has_resubscribed && it.epoch != now.epoch;
        let request = ConsumerGroupHeartbeatRequest {
            rebalance_timeout: all.then_some(config.rebalance_timeout()),
            subscribed_topics: reported
                .is_none_or(|reported| reported.topics != now.topics || may_be_undone(reported))
                .then(|| self.topics.to_vec()),
            assignor: all.then(|| config.group_remote_assignor.print().into()),
            owned: reported
                .is_none_or(|reported| {
                    reported.owned != now.owned || reported.untaken != now.untaken
                })
                .then(|| self.by_id(&now)),
            ..self.heartbeat(ctx, self.epoch)
        };
        self.in_flight = Some(now);
        self.brief_beats = if all { 0 } else { self.brief_beats.saturating_add(1) };
        let request = Request::ConsumerGroupHeartbeat(request);
        let sent = Sent { round: self.round, what: What::Beat };
        Outgoing { request, sent, patience: None }
    }

    fn heartbeat(&self, ctx: &Context<'_>, member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group: ctx.group.id.clone(),
            member: self.member.clone(),
            member_epoch,
            instance: ctx.group.instance.clone(),
            rack: None,
            client_id: ctx.setup.client_id.clone(),
            // The broker fills it in.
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
            let id = self.ids.get(topic).expect("what is held was given by its topic's id");
            topics.entry(*id).or_default().insert(*partition);
        }
        for (id, partition) in &report.untaken {
            topics.entry(*id).or_default().insert(*partition);
        }
        topics.into_iter().map(|(id, partitions)| (id, partitions.into_iter().collect())).collect()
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
        let Some(reported) = self.in_flight.take() else { return };
        if let Response::ConsumerGroupHeartbeat(response) = response
            && response.error.is_ok()
        {
            self.reported = Some(reported);
            self.heard(ctx, holding, response);
        } else {
            self.refused(ctx, holding, error_of(response));
        }
    }

    fn heard(
        &mut self,
        ctx: &Context<'_>,
        holding: &mut Holding,
        response: &ConsumerGroupHeartbeatResponse,
    ) {
        self.failures = 0;
        self.interval = response.heartbeat_interval.max(Duration::from_millis(1));
        self.at = ctx.now + self.interval;
        self.state = State::Member;
        let moved = response.member_epoch != self.epoch;
        self.epoch = response.member_epoch;
        // The application hears nothing of a check that finds what the member has.
        let checked = self.reported.as_ref().filter(|it| it.is_check).map(|it| self.by_id(it));
        if let Some(target) = &response.assignment
            && checked.as_ref() != Some(target)
        {
            self.target = Some(target.clone());
        }
        if moved {
            holding.renew(ctx.metadata_of(&self.member, self.epoch));
        }
    }

    fn refused(&mut self, ctx: &mut Context<'_>, holding: &mut Holding, error: ErrorCode) {
        let put_out = matches!(error, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch);
        if put_out {
            // The member joins again, and holds nothing.
            self.lose(holding);
            self.at = ctx.now;
        } else if is_passing(error) {
            self.beat_later(ctx);
        } else {
            // For example UNRELEASED_INSTANCE_ID: another member has this `group.instance.id` and
            // has not left. Kafka's client gives up, too: the application has to subscribe again.
            self.lose(holding);
            self.state = State::Failed(error);
        }
    }

    pub fn unanswered(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        if sent.round == self.round && self.in_flight.take().is_some() {
            self.beat_later(ctx);
        }
    }

    /// The coordinator may or may not have got the heartbeat, so the next one carries all fields.
    fn beat_later(&mut self, ctx: &mut Context<'_>) {
        self.reported = None;
        self.at = ctx.now + ctx.backoff(self.failures);
        self.failures = self.failures.saturating_add(1);
    }

    fn lose(&mut self, holding: &mut Holding) {
        holding.lose();
        self.round += 1;
        self.epoch = 0;
        self.state = State::Joining;
        self.target = None;
        self.ids.clear();
        self.reported = None;
        self.in_flight = None;
        self.brief_beats = 0;
        self.failures = 0;
    }

    /// [`super::Membership::leave_request`].
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        let epoch = if ctx.group.instance.is_some() { AWAY } else { LEAVE };
        match self.state {
            // The coordinator may know a joining member already.
            State::Joining | State::Member => {
                Some(Request::ConsumerGroupHeartbeat(self.heartbeat(ctx, epoch)))
            }
            State::Failed(_) => None,
        }
    }
}
