//! D11: a coordinator puts out whoever is silent or late and nobody else, and acts for a member or
//! a producer only in its present epoch.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::config::ConsumerConfig;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::event::{Event, GroupNote, TransactionNote, TransactionState};
use seedlog::ids::{LeaderEpoch, PartitionEpoch};
use seedlog::machine::Input;
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::{Duration, Instant, Timestamp};

use super::answers::min_isr;
use super::calm::error_of;
use super::court::{Answer, Court, Step};
use super::requests::Requests;
use crate::scenario::Scenario;

/// The groups and transactions of a broker, as it has noted them last.
#[derive(Clone, Default)]
pub struct Coordinators {
    groups: BTreeMap<Arc<str>, Group>,
    /// Each with the time at which it began, if that was here.
    transactions: BTreeMap<Arc<str>, (Arc<TransactionNote>, Option<Timestamp>)>,
}

#[derive(Clone)]
struct Group {
    note: Arc<GroupNote>,
    members: BTreeMap<Arc<str>, Member>,
}

#[derive(Clone, Copy, Default)]
struct Member {
    heard: Instant,
    /// When a heartbeat was accepted, if nothing has been asked of the member since.
    accepted: Option<Instant>,
    /// It speaks KIP-848, of which notes tell every change.
    is_new: bool,
    has_expired: bool,
}

/// The group and the member that a request comes from.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others come from no member")]
fn sender(request: &Request) -> Option<(&Arc<str>, &Arc<str>)> {
    match request {
        Request::JoinGroup(it) => Some((&it.group, &it.member)),
        Request::SyncGroup(it) => Some((&it.group, &it.member)),
        Request::Heartbeat(it) => Some((&it.group, &it.member)),
        Request::LeaveGroup(it) => Some((&it.group, &it.members.first()?.member)),
        Request::ConsumerGroupHeartbeat(it) => Some((&it.group, &it.member)),
        Request::OffsetCommit(it) => Some((&it.committer.group, &it.committer.member)),
        Request::TxnOffsetCommit(it) => Some((&it.committer.group, &it.committer.member)),
        _ => None,
    }
}

fn settings<'a>(scenario: &'a Scenario, group: &str) -> &'a ConsumerConfig {
    scenario
        .apps
        .iter()
        .find(|app| *app.group == *group)
        .map_or(&scenario.consumer, |app| &app.consumer)
}

/// If the broker still coordinates a key in that epoch and can write: since which change of its
/// ISR.
fn writes(
    broker: &Broker,
    kind: CoordinatorKind,
    key: &str,
    epoch: LeaderEpoch,
) -> Option<PartitionEpoch> {
    let own = broker.replica(shard_of(broker.image(), kind, key)?)?;
    let isr =
        own.isr_view().filter(|isr| isr.leader_epoch == epoch && !broker.is_shutting_down())?;
    (isr.committed.len() >= min_isr(own)).then_some(isr.partition_epoch)
}

impl Coordinators {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        broker: &Broker,
        requests: &Requests,
        court: &mut Court<'_>,
    ) {
        for note in step.notes() {
            if let Event::Group(note) = note {
                let old = self
                    .groups
                    .remove(&note.group)
                    .filter(|old| old.note.coordinator_epoch == note.coordinator_epoch);
                let mut members = old.map(|old| old.members).unwrap_or_default();
                members.retain(|id, member| {
                    member.accepted.is_some() || note.members.iter().any(|it| it.member == *id)
                });
                self.groups.insert(note.group.clone(), Group { note: Arc::clone(note), members });
            } else if let Event::Transaction(note) = note
                && !note.committed
            {
                self.moves(note, step, court);
            }
        }
        for answer in &step.answers {
            if let Some((name, id)) = sender(&answer.request)
                && let Some(group) = self.groups.get_mut(name)
                && writes(broker, CoordinatorKind::Group, name, group.note.coordinator_epoch)
                    .is_some()
            {
                group.answers(id, answer, step, court);
            }
        }
        let waiting = step.is_audit.then(|| requests.waiting().map(|(_, request)| request));
        for request in step.begun.iter().chain(waiting.into_iter().flatten()) {
            let Some((group, id)) =
                sender(request).and_then(|(name, id)| Some((self.groups.get_mut(name)?, id)))
            else {
                continue;
            };
            let member = group.members.entry(id.clone()).or_default();
            (member.heard, member.has_expired) = (step.now.mono, false);
            member.is_new |= matches!(**request, Request::ConsumerGroupHeartbeat(_));
            member.accepted.take_if(|at| {
                *at < step.now.mono && !matches!(**request, Request::OffsetCommit(_))
            });
        }
        if step.is_audit {
            self.groups.values_mut().for_each(|group| group.audit(step, broker, court));
        }
    }

    fn moves(&mut self, note: &Arc<TransactionNote>, step: &Step<'_>, court: &mut Court<'_>) {
        let (id, to) = (&note.transactional_id, note.to);
        let old = self
            .transactions
            .remove(id)
            .filter(|(old, _)| old.coordinator_epoch == note.coordinator_epoch);
        let began = match note.from == TransactionState::Ongoing {
            true => old.as_ref().and_then(|(_, began)| *began),
            false => Some(step.now.wall),
        };
        self.transactions.insert(id.clone(), (Arc::clone(note), began));
        let Some((old, _)) = old.filter(|(old, _)| old.to.decision().is_none()) else { return };
        let session = (old.producer_id, old.producer_epoch);
        let may = match (step.input, &step.begun[..]) {
            (Input::Request { request, .. }, [_]) if let Request::EndTxn(end) = &**request => {
                (end.producer_id, end.producer_epoch) == session
                    && to.decision() == Some(end.commit)
            }
            (Input::Request { request, .. }, [_])
                if let Request::AddPartitionsToTxn(add) = &**request =>
            {
                add.transactions
                    .iter()
                    .any(|it| (it.producer_id, it.producer_epoch) == session && !it.verify_only)
            }
            (Input::Wake, []) if note.from == TransactionState::Ongoing => {
                let timeouts =
                    step.scenario.apps.iter().map(|app| app.producer.transaction_timeout);
                let shortest =
                    timeouts.fold(step.scenario.producer.transaction_timeout, Duration::min);
                began.is_none_or(|began| began.saturating_add(shortest) <= step.now.wall)
            }
            _ => return,
        };
        rule!(
            court,
            JustCoordinator,
            may,
            "has no cause to move the transaction of {id} to {}",
            to.name()
        );
    }
}

impl Member {
    fn session(&self, group: &str, scenario: &Scenario) -> Duration {
        match self.is_new {
            true => scenario.broker.group_consumer_session_timeout,
            false => settings(scenario, group).session_timeout,
        }
    }
}

impl Group {
    #[expect(clippy::wildcard_enum_match_arm, reason = "only heartbeats are judged")]
    fn answers(
        &mut self,
        id: &Arc<str>,
        answer: &Answer<'_>,
        step: &Step<'_>,
        court: &mut Court<'_>,
    ) {
        let (epoch, instance) = match &*answer.request {
            _ if answer.waited.is_some() || !step.brings(&answer.request) => return,
            Request::Heartbeat(beat) => (beat.generation, &beat.instance),
            Request::ConsumerGroupHeartbeat(beat) => (beat.member_epoch, &beat.instance),
            _ => return,
        };
        let Some(member) = self.members.get_mut(id).filter(|_| epoch > 0) else { return };
        member.is_new |= matches!(*answer.request, Request::ConsumerGroupHeartbeat(_));
        let (group, error) = (&self.note.group, error_of(answer.response));
        let noted = self.note.members.iter().find(|it| it.member == *id);
        let grace = member
            .session(group, step.scenario)
            .min(settings(step.scenario, group).max_poll_interval);
        if error.is_none() {
            let may =
                !member.has_expired && (member.is_new || noted.is_none_or(|it| it.epoch <= epoch));
            rule!(
                court,
                JustCoordinator,
                may,
                "accepts a heartbeat of {id}, whose session or generation is over"
            );
        } else if error == Some(ErrorCode::UnknownMemberId) {
            let may = member.accepted.is_none_or(|at| step.now.mono.since(at) >= grace);
            rule!(
                court,
                JustCoordinator,
                may,
                "has put {id} out of group {group} within its session"
            );
        }
        // Another may take the place of a static member at any time.
        let is_settled = instance.is_none()
            && noted.is_some_and(|it| it.revoking.is_empty() && it.epoch == epoch);
        member.accepted = (error.is_none() && is_settled && member.is_new).then_some(step.now.mono);
    }

    fn audit(&mut self, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
        let GroupNote { group, coordinator_epoch, members, .. } = &*self.note;
        let Some(since) = writes(broker, CoordinatorKind::Group, group, *coordinator_epoch) else {
            return;
        };
        // Notes tell what is committed, and more may have been decided.
        let own = shard_of(broker.image(), CoordinatorKind::Group, group)
            .and_then(|id| broker.replica(id));
        let is_told = own.is_some_and(|own| own.high_watermark() == own.log().end_offset());
        let rebalance = settings(step.scenario, group).max_poll_interval;
        for noted in members.iter() {
            let (id, Some(member)) = (&noted.member, self.members.get_mut(&noted.member)) else {
                continue;
            };
            // A round of the classic protocol begins all sessions anew.
            let round = (!member.is_new).then_some(self.note.generation);
            member.has_expired = !court
                .may_owe((id, member.heard, since, round), member.session(group, step.scenario));
            let is_late =
                !noted.revoking.is_empty() && !court.may_owe((id, noted.epoch, since), rebalance);
            let may = !member.is_new || !is_told || !(member.has_expired || is_late);
            rule!(court, JustCoordinator, may, "keeps {id} in group {group}, whose time is over");
        }
    }
}
