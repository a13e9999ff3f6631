//! A client asks the coordinator that it has looked up, and looks again once that one denies it.

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, NodeId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};

use super::links::{Flight, Links};
use super::turn::{Deed, Kind, Retry, Turn, is_elsewhere, passes};
use crate::conduct::calm::error_of;
use crate::conduct::requests::is_of_member;

#[derive(Clone, Default)]
pub struct Coordinators {
    group: Coordinator,
    transaction: Coordinator,
}

#[derive(Clone, Default)]
struct Coordinator {
    found: Option<NodeId>,
    /// The connection to it, while the client has no reason to look for another.
    line: Option<ConnId>,
    lookups: Retry,
}

impl Coordinators {
    pub fn take(&mut self, deed: Deed<'_>, turn: &mut Turn<'_, '_>) {
        // An application also turns to the coordinator that its producer has found.
        if turn.kind == Kind::Consumer && !turn.shows_calls() {
            return;
        }
        match deed {
            Deed::Answered(_, Response::Metadata(metadata)) => {
                for it in [&mut self.group, &mut self.transaction] {
                    let is_listed = metadata.brokers.iter().any(|one| Some(one.node) == it.found);
                    it.line = it.line.filter(|_| is_listed);
                }
            }
            Deed::Sent(flight) => self.of(flight).into_iter().for_each(|it| it.sent(flight, turn)),
            Deed::Answered(flight, response) => {
                self.of(flight).into_iter().for_each(|it| it.answered(flight, response, turn));
            }
            Deed::Unanswered(flight) if matches!(*flight.request, Request::FindCoordinator(_)) => {
                self.of(flight).into_iter().for_each(|it| it.lookups.failed(turn));
            }
            Deed::Called(..)
            | Deed::Woken
            | Deed::Disconnected
            | Deed::Unanswered(_)
            | Deed::Returned(..) => {}
        }
    }

    /// Whether nothing keeps a consumer from asking the coordinator of its group.
    pub fn reaches_group(&self, links: &Links) -> bool {
        self.group.line.is_some_and(|conn| links.is_open(conn))
    }

    /// The coordinator that a request goes to, or looks for.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others go to no coordinator")]
    fn of(&mut self, flight: &Flight) -> Option<&mut Coordinator> {
        let kind = match &*flight.request {
            Request::FindCoordinator(find) => find.kind?,
            Request::InitProducerId(init) if init.transactional_id.is_some() => {
                CoordinatorKind::Transaction
            }
            Request::AddPartitionsToTxn(_) | Request::AddOffsetsToTxn(_) | Request::EndTxn(_) => {
                CoordinatorKind::Transaction
            }
            Request::OffsetFetch(_) | Request::TxnOffsetCommit(_) => CoordinatorKind::Group,
            request if is_of_member(request) => CoordinatorKind::Group,
            _ => return None,
        };
        Some(match kind {
            CoordinatorKind::Group => &mut self.group,
            CoordinatorKind::Transaction => &mut self.transaction,
        })
    }
}

impl Coordinator {
    fn sent(&mut self, flight: &Flight, turn: &mut Turn<'_, '_>) {
        let (name, node) = (flight.request.api().name(), flight.node);
        if let Request::FindCoordinator(_) = *flight.request {
            (self.found, self.line) = (None, None);
            return self.lookups.tries(name, turn);
        }
        must!(turn, self.found == Some(node), "sends {name} to b{node}, not to its coordinator");
        self.line = Some(flight.conn);
    }

    fn answered(&mut self, flight: &Flight, response: &Response, turn: &Turn<'_, '_>) {
        let error = error_of(response).unwrap_or_default();
        if let Response::FindCoordinator(answer) = response {
            self.found = answer.coordinators.first().filter(|_| error.is_ok()).map(|it| it.node);
            match self.found {
                Some(_) => self.lookups = Retry::default(),
                None => self.lookups.failed(turn),
            }
        } else if passes(error) && error != ErrorCode::CoordinatorLoadInProgress {
            self.line = None;
            self.found.take_if(|found| *found == flight.node && is_elsewhere(error));
        }
    }
}
