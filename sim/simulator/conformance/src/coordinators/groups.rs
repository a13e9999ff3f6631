//! Compares each step of a group coordinator with the reference model, one group at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::coordinator::group::GroupCoordinator;
use seedlog::coordinator::group::view::{CoordinatorView, Timer, Waiting};
use seedlog::coordinator::{Coordinator as _, Requester};
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, TopicId};
use seedlog::machine::{Effect, Input};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};
use seedlog::record::{BatchHeader, Control};
use seedlog_cluster::cluster::fuzz::{errors, subject};

use super::model::Model;
use super::{Cause, ShardStep, replay, response_to};
use crate::context::CheckContext;
use crate::requests::is_member_request;

#[derive(Clone)]
pub struct GroupShard {
    pub epoch: LeaderEpoch,
    before: GroupCoordinator,
    replayed: GroupCoordinator,
    /// The topics in the broker's metadata at the last update.
    topics: Vec<TopicId>,
}

/// A request that changes groups, with its result.
#[derive(Clone, Copy)]
struct ServedRequest<'a> {
    to: Requester,
    request: &'a Request,
    response: Option<&'a Response>,
    /// The offset that is committed when the response is sent.
    committed: Offset,
}

impl GroupShard {
    /// Checks a coordinator that has just started serving. All session timers restart.
    pub(super) fn begin(
        ctx: ShardStep<'_>,
        now: &GroupCoordinator,
        cx: &mut CheckContext<'_>,
    ) -> Self {
        let inside = now.inside();
        let has_served = ctx.step.begun.iter().any(|request| subject(request).is_some());
        if !has_served {
            for name in inside.groups.keys() {
                let mut model = Model::of(name, ctx, inside, inside);
                model.lead();
                judge(&model, ctx, cx);
            }
        }
        let epoch = ctx.replica.leader_epoch();
        let topics = topics(ctx);
        GroupShard { epoch, before: now.clone(), replayed: now.clone(), topics }
    }

    pub(super) fn step(
        &mut self,
        ctx: ShardStep<'_>,
        now: &GroupCoordinator,
        cx: &mut CheckContext<'_>,
    ) {
        let before = self.before.inside();
        let after = now.inside();
        let has_changed = !Arc::ptr_eq(before.groups, after.groups)
            || !Arc::ptr_eq(before.timers, after.timers)
            || before.end != after.end;
        let is_known = !matches!(ctx.cause, Cause::Unknown);
        if is_known && is_predictable(ctx, cx) {
            check_prediction(ctx, before, after, has_changed, cx);
        }
        if ctx.appended().next().is_some() {
            let old = self.replayed.clone();
            ctx.appended().for_each(|batch| self.replayed.replay(&ctx.context(), batch));
            let old = is_known.then(|| old.inside());
            let replayed = self.replayed.inside();
            let mut names = after.groups.keys().chain(replayed.groups.keys());
            let mismatch =
                names.find_map(|it| Some((it, replay::difference(it, after, replayed, old)?)));
            rule!(
                cx,
                JustCoordinator,
                mismatch.is_none(),
                "has group state that differs from a replay of its log: {mismatch:?}"
            );
        }
        if ctx.step.applies_metadata() {
            self.follow_topics(ctx, after, cx);
        }
        if let Input::Closed { conn } = ctx.step.input {
            let is_match = |it: &Waiting| matches!(it, Waiting::Answer { to, .. } if to.0 == *conn);
            let forgets = !after.waiting.values().any(is_match);
            rule!(cx, JustCoordinator, forgets, "kept a pending response for a closed connection");
        }
        if ctx.step.is_audit {
            let interval = ctx.step.scenario.broker.offsets_retention_check_interval;
            let next = after.timers.get(&Timer::Expire);
            let is_scheduled = next.is_some_and(|at| *at <= ctx.step.now.mono + interval);
            rule!(
                cx,
                JustCoordinator,
                is_scheduled,
                "did not schedule the offset expiration check in time"
            );
        }
        if has_changed {
            self.before = now.clone();
        }
    }

    /// Checks that the offsets of a deleted topic are deleted too.
    fn follow_topics(
        &mut self,
        ctx: ShardStep<'_>,
        after: CoordinatorView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let image = ctx.broker.image();
        let node = ctx.context().node;
        let mut known = std::mem::replace(&mut self.topics, topics(ctx));
        known.retain(|topic| !image.topics.contains_key(topic));
        let is_current = image.brokers.get(&node).is_some_and(|it| it.epoch == ctx.broker.epoch());
        if known.is_empty() || !is_current || !ctx.can_write() || ctx.broker.is_shutting_down() {
            return;
        }
        for name in after.groups.keys() {
            let left = Model::of(name, ctx, after, after).of_deleted_topics();
            rule!(
                cx,
                JustCoordinator,
                left.is_empty(),
                "kept offsets of {name} for the deleted partitions {left:?}"
            );
        }
    }
}

/// Returns whether the model applies. After a log loses committed records, two members may own one
/// partition, and the protocol does not define that case.
fn is_predictable(ctx: ShardStep<'_>, cx: &CheckContext<'_>) -> bool {
    !cx.checkers.has_lost_records(ctx.replica.id())
}

fn topics(ctx: ShardStep<'_>) -> Vec<TopicId> {
    ctx.broker.image().topics.keys().copied().collect()
}

fn check_prediction(
    ctx: ShardStep<'_>,
    before: CoordinatorView<'_>,
    after: CoordinatorView<'_>,
    has_changed: bool,
    cx: &mut CheckContext<'_>,
) {
    let served = served_request(ctx, before, after);
    let named = served.map(|it| ctx.keys(CoordinatorKind::Group, it.request)).unwrap_or_default();
    let is_woken = matches!(ctx.step.input, Input::Wake)
        && before.timers.values().any(|at| *at <= ctx.step.now.mono);
    if !has_changed && !is_woken && named.is_empty() {
        return;
    }
    let headers = ctx.appended().filter_map(|it| Some((BatchHeader::parse(it).ok()?, it)));
    let (markers, records): (Vec<_>, Vec<_>) = headers.partition(|(it, _)| it.is_control());
    let assigns = before.waiting.values().any(|it| matches!(it, Waiting::Assigned { .. }));
    let concerns_all = is_woken || assigns || !markers.is_empty();
    let all = before.groups.keys().chain(after.groups.keys()).chain(named.iter().copied());
    let mut writes = false;
    for name in all.collect_tree::<BTreeSet<_>>() {
        let served = served.filter(|_| named.contains(&name));
        if !concerns_all && served.is_none() && before.groups.get(name) == after.groups.get(name) {
            continue;
        }
        let mut model = Model::of(name, ctx, before, after);
        for (header, batch) in &markers {
            let commits = matches!(Control::read(batch), Some(Control::Commit { .. }));
            model.end_transaction(header.producer_id, commits);
        }
        if let Some(served) = served {
            serve(&mut model, served, ctx, cx);
        } else if is_woken {
            model.wake();
        }
        model.commit(ctx.replica.high_watermark());
        writes |= model.has_written;
        judge(&model, ctx, cx);
    }
    let id = ctx.replica.id();
    let is_right = writes != records.is_empty();
    let message =
        if writes { "did not append the expected records" } else { "appended unexpected records" };
    rule!(cx, JustCoordinator, is_right, "{message} to {id}");
}

/// Returns the request that this step serves. A TxnOffsetCommit may be served in a later step,
/// after the transaction coordinator has verified it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests do not change a group")]
fn served_request<'a>(
    ctx: ShardStep<'a>,
    before: CoordinatorView<'_>,
    after: CoordinatorView<'a>,
) -> Option<ServedRequest<'a>> {
    let mut waiting = after.waiting.iter().filter(|(key, _)| !before.waiting.contains_key(key));
    let waiting = || {
        waiting.find_map(|((committed, _), it)| {
            let Waiting::Answer { to, request, response } = it else { return None };
            Some(ServedRequest {
                to: *to,
                request,
                response: Some(response),
                committed: *committed,
            })
        })
    };
    let (to, request) = match (ctx.cause, ctx.step.received()) {
        (Cause::Request(to, request), _) => (to, &**request),
        (_, Some((Request::AddPartitionsToTxn(_), _))) => {
            return verified_commit(ctx, before).or_else(waiting);
        }
        _ => return None,
    };
    let response = response_to(ctx.step, to);
    let committed = ctx.replica.high_watermark();
    let served = ServedRequest { to, request, response, committed };
    let responded = response.map(|_| served);
    let is_deletion = matches!(request, Request::OffsetDelete(_) | Request::DeleteGroups(_));
    match request {
        Request::TxnOffsetCommit(_) => responded.filter(is_for_group).or_else(waiting),
        Request::DeleteGroups(it) if it.groups.len() > 1 => Some(served),
        _ if is_member_request(request) || is_deletion => {
            responded.or_else(waiting).or(Some(served))
        }
        _ => None,
    }
}

/// Returns the TxnOffsetCommit that got its response immediately after verification. Its record may
/// advance the high watermark, and so release the responses to earlier requests.
fn verified_commit<'a>(
    ctx: ShardStep<'a>,
    before: CoordinatorView<'_>,
) -> Option<ServedRequest<'a>> {
    let has_waited = |client: Requester| {
        before.waiting.values().any(|it| matches!(it, Waiting::Answer { to, .. } if *to == client))
    };
    let responses = ctx.step.responses.iter();
    let commits = responses.filter(|it| matches!(*it.request, Request::TxnOffsetCommit(_)));
    let mut served = commits.filter_map(|sent| {
        let to = ctx.step.effects.iter().find_map(|effect| {
            let Effect::Respond { to, correlation, response } = effect else { return None };
            std::ptr::eq(&**response, sent.response).then_some((*to, *correlation))
        })?;
        let response = Some(sent.response);
        let committed = ctx.replica.high_watermark();
        Some(ServedRequest { to, request: &sent.request, response, committed })
    });
    served.find(|it| !has_waited(it.to)).filter(is_for_group)
}

/// Returns whether the result of a TxnOffsetCommit came from the group coordinator, and not from
/// the transaction coordinator.
fn is_for_group(served: &ServedRequest<'_>) -> bool {
    use ErrorCode as E;
    let group_errors = [
        E::None,
        E::IllegalGeneration,
        E::UnknownMemberId,
        E::FencedInstanceId,
        E::StaleMemberEpoch,
        E::GroupIdNotFound,
        E::InvalidGroupId,
        E::OffsetMetadataTooLarge,
    ];
    served.response.is_some_and(|it| errors(it).iter().any(|error| group_errors.contains(error)))
}

fn serve(
    model: &mut Model<'_>,
    served: ServedRequest<'_>,
    ctx: ShardStep<'_>,
    cx: &mut CheckContext<'_>,
) {
    let ServedRequest { to, request, response, committed } = served;
    if let Some(Response::JoinGroup(joined)) = response {
        model.learn_id(&joined.member);
    }
    let Some(expected) = model.serve(to, request) else { return };
    if model.is_untracked || subject(request).is_some_and(|(_, keys)| keys.len() > 1) {
        return;
    }
    let is_right = response == Some(&expected);
    rule!(
        cx,
        JustCoordinator,
        is_right,
        "responded to {request:?} with {response:?}; expected {expected:?}"
    );
    let needed = model.depends_on;
    let id = ctx.replica.id();
    rule!(
        cx,
        JustCoordinator,
        needed <= committed,
        "responded before {id} had committed the records for {expected:?}"
    );
}

fn judge(model: &Model<'_>, ctx: ShardStep<'_>, cx: &mut CheckContext<'_>) {
    if model.is_untracked || !is_predictable(ctx, cx) {
        return;
    }
    let name = model.name;
    let mismatch = model.difference();
    rule!(
        cx,
        JustCoordinator,
        mismatch.is_none(),
        "differs from the model in group {name:?}: {}",
        mismatch.unwrap_or_default()
    );
    for (to, expected) in &model.responses {
        let given = response_to(ctx.step, *to);
        let is_right = given == Some(expected);
        rule!(
            cx,
            JustCoordinator,
            is_right,
            "sent {given:?} to a member of {name}; expected {expected:?}"
        );
    }
}
