//! A read of groups, offsets or transactions returns the coordinators' state, once that state is
//! committed. A request with several keys gets a result for each key.

mod expected;

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::{Requester, shard_of};
use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, PartitionId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};
use seedlog_cluster::cluster::fuzz::{errors, subject};

use self::expected::Reader;
use super::{Cause, response_to};
use crate::context::{CheckContext, Step};
use crate::requests::Requests;

/// The expected responses that have not been sent yet.
#[derive(Clone, Default)]
pub struct Reads(Vec<Read>);

#[derive(Clone)]
struct Read {
    to: Requester,
    request: Arc<Request>,
    expected: Response,
    depends_on: Vec<(PartitionId, Offset)>,
}

impl Reads {
    pub(super) fn step(
        &mut self,
        step: &Step<'_>,
        broker: &Broker,
        cause: Cause<'_>,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        if let Cause::Request(to, request) = cause {
            let mut reader = Reader { broker, now: step.now, depends_on: Vec::new() };
            if let Some(expected) = reader.read(request) {
                let request = Arc::clone(request);
                let depends_on = reader.depends_on;
                self.0.push(Read { to, request, expected, depends_on });
            } else if let Some(response) = response_to(step, to) {
                elsewhere(request, response, broker, cx);
            }
        }
        self.0.retain(|read| match response_to(step, read.to) {
            Some(response) => {
                read.judge(response, step.is_input(&read.request), broker, cx);
                false
            }
            None => requests.waiting().any(|(conn, _)| conn == read.to.0),
        });
        for sent in &step.responses {
            let named = match (&*sent.request, sent.response) {
                (Request::DeleteGroups(request), Response::DeleteGroups(reply)) => {
                    request.groups.iter().eq(reply.groups.iter().map(|it| &it.0))
                }
                (Request::AddPartitionsToTxn(request), Response::AddPartitionsToTxn(reply)) => {
                    let ids = request.transactions.iter().map(|it| &it.transactional_id);
                    ids.eq(reply.transactions.iter().map(|it| &it.0))
                }
                _ => continue,
            };
            rule!(cx, JustCoordinator, named, "responded to only part of {:?}", sent.request);
        }
    }
}

/// Returns the error for a key whose coordinator is not active on this broker.
fn missing_error(broker: &Broker, shard: Option<PartitionId>) -> ErrorCode {
    match shard.and_then(|id| broker.replica(id)).is_some_and(|replica| replica.leads()) {
        true => ErrorCode::CoordinatorLoadInProgress,
        false => ErrorCode::NotCoordinator,
    }
}

/// Checks that a broker without the active coordinator returns NOT_COORDINATOR or
/// COORDINATOR_LOAD_IN_PROGRESS, as appropriate.
fn elsewhere(request: &Request, response: &Response, broker: &Broker, cx: &mut CheckContext<'_>) {
    let Some((kind, keys)) = subject(request) else { return };
    let ([key], false) = (&keys[..], matches!(request, Request::TxnOffsetCommit(_))) else {
        return;
    };
    let shard = shard_of(broker.image(), kind, key);
    let serves = shard.is_some_and(|id| match kind {
        CoordinatorKind::Group => broker.group_coordinator(id).is_some(),
        CoordinatorKind::Transaction => broker.transaction_coordinator(id).is_some(),
    });
    if !serves && !key.is_empty() {
        let expected = missing_error(broker, shard);
        let is_right = errors(response).iter().all(|error| *error == expected);
        rule!(
            cx,
            JustCoordinator,
            is_right,
            "responded with {response:?} for {key}; expected {expected:?}"
        );
    }
}

impl Read {
    fn judge(&self, given: &Response, immediate: bool, broker: &Broker, cx: &mut CheckContext<'_>) {
        let Read { request, expected, .. } = self;
        let failures = [ErrorCode::NotCoordinator, ErrorCode::CoordinatorNotAvailable];
        let has_failed = errors(given).iter().any(|error| failures.contains(error));
        // A list response has only the first error of all coordinators, which may hide such a
        // failure.
        let is_list = matches!(expected, Response::ListGroups(_) | Response::ListTransactions(_));
        let may_hide =
            is_list && errors(expected) != [ErrorCode::None] && errors(given) == errors(expected);
        if !immediate && (has_failed || may_hide) {
            return;
        }
        let is_right = given == expected;
        rule!(
            cx,
            JustCoordinator,
            is_right,
            "responded to {request:?} with {given:?}; expected {expected:?}"
        );
        let is_committed = self.depends_on.iter().all(|(id, end)| {
            broker
                .replica(*id)
                .is_none_or(|replica| !replica.leads() || *end <= replica.high_watermark())
        });
        rule!(cx, JustCoordinator, is_committed, "returned uncommitted state: {given:?}");
    }
}
