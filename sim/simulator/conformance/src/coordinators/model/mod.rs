//! The reference model of one group. It uses the coordinator's data types, but none of its logic.
//!
//! Where the coordinator has a choice, such as a new member id or a target assignment, the model
//! adopts that choice and only checks that it is valid.

mod classic;
mod consumer;
mod embedded;
mod migration;
mod mixed;
mod offsets;
mod reconcile;
mod rounds;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::config::BrokerConfig;
use seedlog::coordinator::Requester;
use seedlog::coordinator::group::view::{
    ClassicGroup, ConsumerGroup, CoordinatorView, Group, Kind, MemberState, Offsets, Timer, Waiting,
};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, TopicId};
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;
use seedlog::time::{Duration, Instant, Now};

pub use self::classic::require;
pub use self::offsets::{existing, has_live_topic};
pub use self::reconcile::{assignor, by_topic, name_of, stale};
pub use self::rounds::subscription;
use super::{ShardStep, refused};

pub type Partitions = BTreeSet<(TopicId, i32)>;
type Id = Arc<str>;
/// The result of a request. `Ok(None)` means that it waits for other members.
type Outcome = Result<Option<Response>, ErrorCode>;

pub struct Model<'a> {
    pub name: &'a Id,
    ctx: ShardStep<'a>,
    now: Now,
    config: &'a BrokerConfig,
    image: &'a Image,
    /// The coordinator after the step.
    after: CoordinatorView<'a>,
    /// Empty while the group uses KIP-848.
    classic: ClassicGroup,
    consumer: Option<ConsumerGroup>,
    offsets: Offsets,
    had_offsets: bool,
    /// The offset after the group's last record, or the log end offset if the group does not exist.
    end: Offset,
    timers: BTreeMap<Timer, Instant>,
    /// The assignments of classic generations that are not committed yet.
    assigning: BTreeMap<(Offset, u64), Waiting>,
    /// The member id that the coordinator generated in this step.
    new_id: Id,
    /// The expected responses to requests that were waiting for other members.
    pub responses: Vec<(Requester, Response)>,
    /// The offset that must be committed before this step's request gets its response.
    pub depends_on: Offset,
    pub has_written: bool,
    /// Whether a choice of the coordinator is no longer observable after the step.
    pub is_untracked: bool,
    mismatch: Option<String>,
}

/// Returns `None` if a timer does not belong to group `name`, and otherwise the member that it is
/// for, if any.
fn owner<'a>(timer: &'a Timer, name: &str) -> Option<Option<&'a Id>> {
    match timer {
        Timer::Expire | Timer::Write(..) => None,
        Timer::Join(group)
        | Timer::Sync(group)
        | Timer::Patterns(group)
        | Timer::Assigned(group) => (**group == *name).then_some(None),
        Timer::Session(group, id) | Timer::Revoke(group, id) => {
            (**group == *name).then_some(Some(id))
        }
    }
}

fn assigning(inside: CoordinatorView<'_>, name: &Id) -> BTreeMap<(Offset, u64), Waiting> {
    let is_for_group =
        |it: &Waiting| matches!(it, Waiting::Assigned { group, .. } if group == name);
    inside
        .waiting
        .iter()
        .filter(|(_, it)| is_for_group(it))
        .map(|(key, it)| (*key, it.clone()))
        .collect_tree()
}

fn ids(group: &Group) -> Vec<&Id> {
    match &group.kind {
        Kind::Classic(classic) => classic.members.keys().chain(&classic.pending).collect(),
        Kind::Consumer(consumer) => consumer.members.keys().collect(),
    }
}

fn differs<T: PartialEq + Debug>(label: &str, found: T, expected: T) -> Option<String> {
    (found != expected).then(|| format!("it has {label} {found:?}; expected {expected:?}"))
}

impl<'a> Model<'a> {
    pub(super) fn of(
        name: &'a Id,
        ctx: ShardStep<'a>,
        before: CoordinatorView<'_>,
        after: CoordinatorView<'a>,
    ) -> Self {
        let known = before.groups.get(name);
        let group = known.map(|group| Group::clone(group)).unwrap_or_default();
        let old = ids(&group);
        let now = after.groups.get(name).map(|group| ids(group)).unwrap_or_default();
        let new_id = now.into_iter().find(|id| !old.contains(id)).cloned();
        let assigning = assigning(before, name);
        let is_for_group = |timer: &Timer| {
            matches!(timer, Timer::Write(end, number) if assigning.contains_key(&(*end, *number)))
                || *timer == Timer::Expire
                || owner(timer, name).is_some()
        };
        let timers = before.timers.iter().filter(|(timer, _)| is_for_group(timer));
        let timers = timers.map(|(timer, at)| (timer.clone(), *at)).collect_tree();
        let (classic, consumer) = match group.kind {
            Kind::Classic(classic) => (classic, None),
            Kind::Consumer(consumer) => (ClassicGroup::default(), Some(consumer)),
        };
        Model {
            name,
            ctx,
            now: ctx.step.now,
            config: &ctx.step.scenario.broker,
            image: ctx.broker.image(),
            after,
            classic,
            consumer,
            offsets: group.offsets,
            had_offsets: group.had_offsets,
            end: known.map_or(before.end, |group| group.end),
            timers,
            assigning,
            new_id: new_id.unwrap_or_else(|| "(a new id)".into()),
            responses: Vec::new(),
            depends_on: Offset::ZERO,
            has_written: false,
            is_untracked: false,
            mismatch: None,
        }
    }

    /// Adopts an id from a response as the new member id, unless it is already in use.
    pub fn learn_id(&mut self, id: &Id) {
        if !id.is_empty() && !self.has(id) {
            self.new_id = id.clone();
        }
    }

    fn has(&self, id: &str) -> bool {
        self.classic.members.contains_key(id)
            || self.classic.pending.contains(id)
            || self.consumer.as_ref().is_some_and(|group| group.members.contains_key(id))
    }

    fn exists(&self) -> bool {
        let ClassicGroup { members, pending, generation, .. } = &self.classic;
        let is_used = !members.is_empty() || !pending.is_empty() || *generation != 0;
        is_used || self.had_offsets || self.consumer.is_some()
    }

    fn is_mixed(&self) -> bool {
        self.consumer.as_ref().is_some_and(|group| !group.members.is_empty())
    }

    fn set(&mut self, timer: Timer, after: Duration) {
        self.timers.insert(timer, self.now.mono + after);
    }

    fn session(&self, id: &Id) -> Timer {
        Timer::Session(self.name.clone(), id.clone())
    }

    fn revoke(&self, id: &Id) -> Timer {
        Timer::Revoke(self.name.clone(), id.clone())
    }

    /// Models an append. If the log rejects it, nothing changes.
    fn write(&mut self) -> Result<(), ErrorCode> {
        if !self.ctx.can_write() {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        self.has_written = true;
        self.end = self.after.end;
        Ok(())
    }

    /// Returns a response that depends on the group's records, and so must wait until they are
    /// committed.
    fn durable(&mut self, response: Response) -> Outcome {
        self.depends_on = self.end;
        Ok(Some(response))
    }

    /// Removes the group's records. Its offsets are handled separately.
    fn remove_group(&mut self) {
        self.had_offsets &= self.offsets != Offsets::default();
        self.classic = ClassicGroup::default();
        self.consumer = None;
    }

    /// Returns the expected response, or `None` if the request must wait for other members.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests do not change a group")]
    pub fn serve(&mut self, to: Requester, request: &Request) -> Option<Response> {
        let verdict = match request {
            Request::ConsumerGroupHeartbeat(request) => self.consumer_heartbeat(request),
            Request::OffsetCommit(request) => self.offset_commit(request),
            Request::DeleteGroups(_) => self.delete(),
            // A group with an empty id only stores the offsets of old clients.
            _ if self.name.is_empty() => Err(ErrorCode::InvalidGroupId),
            Request::TxnOffsetCommit(request) => self.txn_offset_commit(request),
            Request::OffsetDelete(request) => self.offset_delete(request),
            Request::JoinGroup(request) => self.join(to, request),
            Request::SyncGroup(request) if self.is_mixed() => self.sync_mixed(request),
            Request::SyncGroup(request) => self.sync(to, request),
            Request::Heartbeat(request) if self.is_mixed() => self.heartbeat_mixed(request),
            Request::Heartbeat(request) => self.heartbeat(request),
            Request::LeaveGroup(request) if self.is_mixed() => self.leave_mixed(request),
            Request::LeaveGroup(request) => self.leave(request),
            _ => Ok(None),
        };
        verdict.unwrap_or_else(|error| Some(refused(request, error)))
    }

    /// Fires the expired timers, earliest first.
    pub fn wake(&mut self) {
        loop {
            let first = self.timers.iter().map(|(timer, at)| (*at, timer)).min();
            let Some((_, timer)) = first.filter(|(at, _)| *at <= self.now.mono) else { return };
            let timer = timer.clone();
            self.timers.remove(&timer);
            match timer {
                Timer::Expire => self.expire(),
                Timer::Write(end, number) => self.assignment_timed_out((end, number)),
                Timer::Session(_, id) | Timer::Revoke(_, id) if self.consumer.is_some() => {
                    self.time_out(&id);
                }
                Timer::Session(_, id) => self.session_ended(&id),
                Timer::Join(_) => self.join_timed_out(),
                Timer::Sync(_) => self.sync_timed_out(),
                Timer::Patterns(_) => self.look_up_patterns(),
                Timer::Revoke(..) | Timer::Assigned(_) => {}
            }
        }
    }

    /// Sets the timers of a coordinator that has just loaded the group from the log.
    pub fn lead(&mut self) {
        self.timers.clear();
        self.classic.members.clone().keys().for_each(|id| self.renew(id));
        if self.ctx.can_write() && !self.of_deleted_topics().is_empty() {
            self.mismatch = Some("it kept offsets of deleted topics".into());
        }
        let Some(mut group) = self.consumer.take() else { return };
        for (id, member) in &group.members {
            let classic = member.about.classic.as_ref().map(|it| it.session_timeout);
            self.set(
                self.session(id),
                classic.unwrap_or(self.config.group_consumer_session_timeout),
            );
            if classic.is_none() && member.current.state == MemberState::UnrevokedPartitions {
                self.set(self.revoke(id), member.about.rebalance_timeout);
            }
        }
        reconcile::index(&mut group);
        self.consumer = Some(group);
        self.expect_patterns();
    }

    /// Describes how the coordinator's group differs from the model, if at all.
    pub fn difference(&self) -> Option<String> {
        let found = self.after.groups.get(self.name);
        let none = Arc::default();
        let group = found.unwrap_or(&none);
        let members = match (&group.kind, &self.consumer) {
            (Kind::Classic(found), None) => differs("the group", found, &self.classic),
            (Kind::Consumer(found), Some(expected)) => differs("the group", found, expected),
            (Kind::Classic(_), Some(_)) | (Kind::Consumer(_), None) => {
                Some("it uses the other group protocol".into())
            }
        };
        // The timers of former members have no effect, so they may be removed earlier, but not
        // later.
        let timers = |all: &BTreeMap<Timer, Instant>| -> Vec<(Timer, Instant)> {
            let counts = |it: &Timer| {
                let is_orphan = |id: &Id| !self.has(id) && self.timers.contains_key(it);
                owner(it, self.name).is_some_and(|id| !id.is_some_and(is_orphan))
            };
            all.iter().filter(|(it, _)| counts(it)).map(|(it, at)| (it.clone(), *at)).collect()
        };
        let assigning = assigning(self.after, self.name);
        let assigning: [Vec<_>; 2] = [&assigning, &self.assigning].map(|it| it.values().collect());
        (self.mismatch.clone().or(members))
            .or_else(|| differs("the offsets", &group.offsets, &self.offsets))
            .or_else(|| differs("an entry for the group:", found.is_some(), self.exists()))
            .or_else(|| differs("the timers", timers(self.after.timers), timers(&self.timers)))
            .or_else(|| differs("the uncommitted assignments", &assigning[0], &assigning[1]))
    }
}
