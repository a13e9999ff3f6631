//! The admin client tries until its time is up, and says whether a request may have had its effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::links::Flight;
use super::turn::{Deed, Retry, Turn, is_elsewhere};
use crate::calls::Call;
use crate::calm::error_of;

#[derive(Clone, Default)]
pub struct Admin {
    tasks: BTreeMap<CallId, Task>,
}

#[derive(Clone)]
struct Task {
    op: Arc<Op>,
    until: Instant,
    /// How often its request was sent as it is, less the answers.
    unanswered: u32,
    /// Another call has the same request, so that tries cannot be told apart.
    has_twin: bool,
    /// Its last try, until that ends.
    flight: Option<(ConnId, CorrelationId)>,
    retry: Retry,
}

/// The client sends these for itself, too, or in parts, so that their tries cannot be followed.
const UNTRACEABLE: [Api; 9] = [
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
    fn asks(&self, request: &Request) -> bool {
        matches!(&*self.op, Op::Admin(own) if own == request)
    }

    fn is_followed(&self) -> bool {
        !self.has_twin && matches!(&*self.op, Op::Admin(own) if !UNTRACEABLE.contains(&own.api()))
    }

    fn tries(&mut self, flight: &Flight, turn: &mut Turn<'_, '_>) {
        self.unanswered += 1;
        if self.is_followed() {
            let name = flight.request.api().name();
            let is_alone = self.flight.replace((flight.conn, flight.correlation)).is_none();
            must!(turn, is_alone, "sends {name} while it waits for one");
            self.retry.tries(name, turn);
        }
    }

    /// If the call does not return now, the try has failed.
    fn ended(&mut self, flight: &Flight, turn: &Turn<'_, '_>) {
        if self.flight.take_if(|own| *own == (flight.conn, flight.correlation)).is_some() {
            self.retry.failed(turn);
        }
    }
}

impl Admin {
    pub fn take(&mut self, deed: Deed<'_>, turn: &mut Turn<'_, '_>) {
        match deed {
            Deed::Called(id, op) => {
                let twins = self.tasks.values_mut().filter(|task| task.op == *op);
                let has_twin = twins.fold(false, |_, twin| {
                    twin.has_twin = true;
                    true
                });
                let until = turn.now + turn.step.scenario.admin.api_timeout;
                let (op, retry) = (Arc::clone(op), Retry::default());
                let task = Task { op, until, unanswered: 0, has_twin, flight: None, retry };
                self.tasks.insert(id, task);
            }
            Deed::Sent(flight) => {
                let tasks = self.tasks.values_mut().filter(|task| task.asks(&flight.request));
                tasks.for_each(|task| task.tries(flight, turn));
            }
            Deed::Answered(flight, _) => {
                let tasks = self.tasks.values_mut().filter(|task| task.asks(&flight.request));
                tasks.for_each(|task| task.unanswered = task.unanswered.saturating_sub(1));
                self.tasks.values_mut().for_each(|task| task.ended(flight, turn));
            }
            Deed::Unanswered(flight) => {
                self.tasks.values_mut().for_each(|task| task.ended(flight, turn));
            }
            Deed::Returned(call, outcome) => self.returned(call, outcome, turn),
            Deed::Woken | Deed::Disconnected => {}
        }
    }

    fn returned(&mut self, call: &Call, outcome: &Outcome, turn: &mut Turn<'_, '_>) {
        let (Some(task), Op::Admin(request)) = (self.tasks.remove(&call.id), &*call.op) else {
            return;
        };
        let name = request.api().name();
        if let Outcome::Answered(response) = outcome {
            must!(turn, response.api() == request.api(), "gives {name} the answer to another");
            must!(turn, !is_for_client(request, response), "does not send {name} again");
        }
        if let Outcome::Failed(error) | Outcome::Unknown(error) = outcome {
            let may = *error != ErrorCode::RequestTimedOut || task.until <= turn.now;
            must!(turn, may, "gives {name} up before its time");
        }
        // The client makes such requests for itself, too.
        let is_own = matches!(request.api(), Api::Metadata | Api::FindCoordinator);
        if let Outcome::Failed(_) = outcome {
            let may = task.unanswered == 0 || task.has_twin || is_own;
            must!(turn, may, "says that {name} has had no effect, though a try has no answer");
        }
    }

    /// The calls without an outcome.
    pub fn calls(&self) -> impl Iterator<Item = CallId> {
        self.tasks.keys().copied()
    }

    pub fn settled(&self, turn: &mut Turn<'_, '_>) {
        if let Some(due) = self.tasks.values().map(|task| task.until).min() {
            turn.owes(due, "give a call up");
        }
        let now = turn.now;
        for task in self.tasks.values().filter(|it| it.is_followed() && now < it.retry.earliest) {
            turn.owes(task.retry.latest, "try a request again");
        }
    }
}

/// Whether an answer only tells the client to ask again.
#[expect(clippy::wildcard_enum_match_arm, reason = "it hands the others over as they come")]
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
