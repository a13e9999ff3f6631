//! The admin client tries until its time is up, and says whether a request may have had its effect.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::CallId;
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::turn::{Deed, Turn, is_elsewhere};
use crate::conduct::calls::Call;
use crate::conduct::calm::error_of;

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
}

impl Task {
    fn asks(&self, request: &Request) -> bool {
        matches!(&*self.op, Op::Admin(own) if own == request)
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
                self.tasks.insert(id, Task { op: Arc::clone(op), until, unanswered: 0, has_twin });
            }
            Deed::Sent(flight) => {
                let tasks = self.tasks.values_mut().filter(|task| task.asks(&flight.request));
                tasks.for_each(|task| task.unanswered += 1);
            }
            Deed::Answered(flight, _) => {
                let tasks = self.tasks.values_mut().filter(|task| task.asks(&flight.request));
                tasks.for_each(|task| task.unanswered = task.unanswered.saturating_sub(1));
            }
            Deed::Returned(call, outcome) => self.returned(call, outcome, turn),
            Deed::Woken | Deed::Disconnected | Deed::Unanswered(_) => {}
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

    pub fn settled(&self, turn: &mut Turn<'_, '_>) {
        if let Some(due) = self.tasks.values().map(|task| task.until).min() {
            turn.owes(due, "give a call up");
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
