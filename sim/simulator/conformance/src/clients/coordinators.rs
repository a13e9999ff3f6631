//! A producer sends requests to the coordinator that it looked up, and looks it up again after a
//! coordinator error.

use seedlog::ids::NodeId;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response};

use super::context::{ClientContext, ClientEvent, Retry, is_elsewhere};
use super::links::InFlight;
use crate::stabilization::error_of;

#[derive(Clone, Default)]
pub struct Coordinators {
    group: Coordinator,
    transaction: Coordinator,
}

#[derive(Clone, Default)]
struct Coordinator {
    found: Option<NodeId>,
    lookups: Retry,
}

impl Coordinators {
    pub fn take(&mut self, event: ClientEvent<'_>, ctx: &mut ClientContext<'_, '_>) {
        match event {
            ClientEvent::Sent(flight) => {
                if let Some(coordinator) = self.of(flight) {
                    coordinator.sent(flight, ctx);
                }
            }
            ClientEvent::Response(flight, response) => {
                if let Some(coordinator) = self.of(flight) {
                    coordinator.on_response(flight, response, ctx);
                }
            }
            ClientEvent::NoResponse(flight)
                if matches!(*flight.request, Request::FindCoordinator(_)) =>
            {
                if let Some(coordinator) = self.of(flight) {
                    coordinator.lookups.failed(ctx);
                }
            }
            ClientEvent::Called(..)
            | ClientEvent::Woken
            | ClientEvent::Disconnected
            | ClientEvent::NoResponse(_)
            | ClientEvent::Returned(..) => {}
        }
    }

    /// Returns the coordinator that a request is sent to or looks up.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other requests do not go to a coordinator"
    )]
    fn of(&mut self, flight: &InFlight) -> Option<&mut Coordinator> {
        let kind = match &*flight.request {
            Request::FindCoordinator(find) => find.kind?,
            Request::InitProducerId(init) if init.transactional_id.is_some() => {
                CoordinatorKind::Transaction
            }
            Request::AddPartitionsToTxn(_) | Request::AddOffsetsToTxn(_) | Request::EndTxn(_) => {
                CoordinatorKind::Transaction
            }
            Request::TxnOffsetCommit(_) => CoordinatorKind::Group,
            _ => return None,
        };
        Some(match kind {
            CoordinatorKind::Group => &mut self.group,
            CoordinatorKind::Transaction => &mut self.transaction,
        })
    }
}

impl Coordinator {
    fn sent(&mut self, flight: &InFlight, ctx: &mut ClientContext<'_, '_>) {
        let name = flight.request.api().name();
        let node = flight.node;
        if let Request::FindCoordinator(_) = *flight.request {
            self.found = None;
            return self.lookups.tries(name, ctx);
        }
        must!(
            ctx,
            self.found == Some(node),
            "sent {name} to b{node}, which is not the coordinator that it looked up"
        );
    }

    fn on_response(&mut self, flight: &InFlight, response: &Response, ctx: &ClientContext<'_, '_>) {
        let error = error_of(response).unwrap_or_default();
        if let Response::FindCoordinator(response) = response {
            self.found = response.coordinators.first().filter(|_| error.is_ok()).map(|it| it.node);
            match self.found {
                Some(_) => self.lookups = Retry::default(),
                None => self.lookups.failed(ctx),
            }
        } else {
            self.found.take_if(|found| *found == flight.node && is_elsewhere(error));
        }
    }
}
