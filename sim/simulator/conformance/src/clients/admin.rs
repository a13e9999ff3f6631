//! The admin client retries until its timeout, and reports whether a failed request may have taken
//! effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::context::{ClientContext, ClientEvent, Retry, is_elsewhere};
use super::links::InFlight;
use crate::calls::Call;
use crate::stabilization::error_of;

#[derive(Clone, Default)]
pub struct Admin {
    tasks: BTreeMap<CallId, Task>,
}

#[derive(Clone)]
struct Task {
    op: Arc<Op>,
    until: Instant,
    /// The number of attempts with this exact request that have no response.
    pending: u32,
    /// Whether another call has the same request, which makes their attempts indistinguishable.
    has_duplicate: bool,
    /// The last attempt, while it is in flight.
    flight: Option<(ConnId, CorrelationId)>,
    retry: Retry,
}

/// Requests whose attempts cannot be tracked, because the client also sends them for its own needs
/// or splits them.
const UNTRACKED_APIS: [Api; 9] = [
    Api::Metadata,
    Api::FindCoordinator,
    Api::ListGroups,
    Api::ListTransactions,
    Api::ListOffsets,
    Api::DeleteRecords,
    Api::OffsetForLeaderEpoch,
    Api::DescribeProducers,
    Api::WriteTxnMarkers,
];

impl Task {
    fn has_request(&self, request: &Request) -> bool {
        matches!(&*self.op, Op::Admin(admin) if admin == request)
    }

    fn is_followed(&self) -> bool {
        !self.has_duplicate
            && matches!(&*self.op, Op::Admin(admin) if !UNTRACKED_APIS.contains(&admin.api()))
    }

    fn tries(&mut self, flight: &InFlight, ctx: &mut ClientContext<'_, '_>) {
        self.pending += 1;
        if self.is_followed() {
            let name = flight.request.api().name();
            let was_idle = self.flight.replace((flight.conn, flight.correlation)).is_none();
            must!(ctx, was_idle, "sent {name} while another one was in flight");
            self.retry.tries(name, ctx);
        }
    }

    /// Records the end of an attempt. Unless the call completes now, the attempt failed.
    fn ended(&mut self, flight: &InFlight, ctx: &ClientContext<'_, '_>) {
        if self.flight.take_if(|id| *id == (flight.conn, flight.correlation)).is_some() {
            self.retry.failed(ctx);
        }
    }
}

impl Admin {
    pub fn take(&mut self, event: ClientEvent<'_>, ctx: &mut ClientContext<'_, '_>) {
        match event {
            ClientEvent::Called(id, op) => {
                let duplicates = self.tasks.values_mut().filter(|task| task.op == *op);
                let has_duplicate = duplicates.fold(false, |_, duplicate| {
                    duplicate.has_duplicate = true;
                    true
                });
                let until = ctx.now + ctx.step.scenario.admin.api_timeout;
                let op = Arc::clone(op);
                let task = Task {
                    op,
                    until,
                    pending: 0,
                    has_duplicate,
                    flight: None,
                    retry: Retry::default(),
                };
                self.tasks.insert(id, task);
            }
            ClientEvent::Sent(flight) => {
                let tasks =
                    self.tasks.values_mut().filter(|task| task.has_request(&flight.request));
                tasks.for_each(|task| task.tries(flight, ctx));
            }
            ClientEvent::Response(flight, _) => {
                let tasks =
                    self.tasks.values_mut().filter(|task| task.has_request(&flight.request));
                tasks.for_each(|task| task.pending = task.pending.saturating_sub(1));
                self.tasks.values_mut().for_each(|task| task.ended(flight, ctx));
            }
            ClientEvent::NoResponse(flight) => {
                self.tasks.values_mut().for_each(|task| task.ended(flight, ctx));
            }
            ClientEvent::Returned(call, outcome) => self.returned(call, outcome, ctx),
            ClientEvent::Woken | ClientEvent::Disconnected => {}
        }
    }

    fn returned(&mut self, call: &Call, outcome: &Outcome, ctx: &mut ClientContext<'_, '_>) {
        let Some(task) = self.tasks.remove(&call.id) else {
            return;
        };
        let Op::Admin(request) = &*call.op else {
            return;
        };
        let name = request.api().name();
        if let Outcome::Answered(response) = outcome {
            must!(
                ctx,
                response.api() == request.api(),
                "completed {name} with the response to another request"
            );
            must!(ctx, !is_for_client(request, response), "did not retry {name}");
        }
        if let Outcome::Failed(error) | Outcome::Unknown(error) = outcome {
            let is_allowed = *error != ErrorCode::RequestTimedOut || task.until <= ctx.now;
            must!(ctx, is_allowed, "timed out {name} before its deadline");
        }
        // The client also sends these requests for its own needs.
        let is_lookup = matches!(request.api(), Api::Metadata | Api::FindCoordinator);
        if let Outcome::Failed(_) = outcome {
            let is_allowed = task.pending == 0 || task.has_duplicate || is_lookup;
            must!(
                ctx,
                is_allowed,
                "reported that {name} had no effect, but an attempt has no response"
            );
        }
    }

    /// Returns the calls that have not completed.
    pub fn calls(&self) -> impl Iterator<Item = CallId> {
        self.tasks.keys().copied()
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        if let Some(deadline) = self.tasks.values().map(|task| task.until).min() {
            ctx.must_wake_by(deadline, "time out a call");
        }
        let now = ctx.now;
        for task in self.tasks.values().filter(|it| it.is_followed() && now < it.retry.earliest) {
            ctx.must_wake_by(task.retry.latest, "retry a request");
        }
    }
}

/// Returns whether the client must retry after this response instead of returning it.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other responses are returned unchanged")]
fn is_for_client(request: &Request, response: &Response) -> bool {
    let error = error_of(response).unwrap_or_default();
    match request {
        Request::CreateTopics(_)
        | Request::DeleteTopics(_)
        | Request::CreatePartitions(_)
        | Request::IncrementalAlterConfigs(_)
        | Request::AlterPartitionReassignments(_) => error == ErrorCode::NotController,
        Request::OffsetCommit(_) | Request::OffsetFetch(_) => {
            is_elsewhere(error) || error == ErrorCode::CoordinatorLoadInProgress
        }
        _ => false,
    }
}
