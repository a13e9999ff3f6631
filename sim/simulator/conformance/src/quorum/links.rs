//! A node's connections to the voters, and its in-flight requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::ids::{ConnId, CorrelationId, Endpoint, NodeId};
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::CONTROLLER_BASE;

use super::StepView;
use crate::context::Step;

/// The id space of the quorum's connections.
pub const SPACE: u8 = 1;

#[derive(Clone, Default)]
pub struct Links {
    by_node: BTreeMap<NodeId, Link>,
    in_flight: Vec<SentRequest>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Link {
    Connecting(ConnId),
    Open(ConnId),
    Down { since: Instant },
}

#[derive(Clone)]
pub struct SentRequest {
    pub to: NodeId,
    pub id: (ConnId, CorrelationId),
    pub request: Arc<Request>,
}

/// Returns the controller that listens on `endpoint`.
pub fn controller_at(endpoint: &Endpoint) -> Option<NodeId> {
    let number: i32 = endpoint.host.strip_prefix('c')?.parse().ok()?;
    Some(NodeId(CONTROLLER_BASE + number))
}

/// Returns the connections that either side closes in a step.
pub fn closed<'a>(step: &Step<'a>) -> impl Iterator<Item = ConnId> + use<'a> {
    let by_other = if let Input::Closed { conn } = step.input { Some(*conn) } else { None };
    let closed = step.effects.iter();
    let closed =
        closed.filter_map(|it| if let Effect::Close { conn } = it { Some(*conn) } else { None });
    by_other.into_iter().chain(closed)
}

/// Returns the shortest and the longest backoff. `failures` counts the failures before the last one
/// (KIP-580).
fn backoff(base: Duration, max: Duration, failures: u32) -> (Duration, Duration) {
    let full = base.saturating_mul(2_u32.saturating_pow(failures)).min(max.max(base));
    (full - full / 5, full + full / 5)
}

impl Links {
    fn of(&mut self, conn: ConnId) -> Option<(&NodeId, &mut Link)> {
        let states = [Link::Connecting(conn), Link::Open(conn)];
        self.by_node.iter_mut().find(|(_, link)| states.contains(link))
    }

    /// Records connections that open and close. Returns the requests that were lost with them.
    pub fn closed(&mut self, step: &Step<'_>) -> Vec<SentRequest> {
        if let Input::Opened { conn } = step.input
            && let Some((_, link)) = self.of(*conn)
        {
            *link = Link::Open(*conn);
        }
        let mut lost = Vec::new();
        for conn in closed(step) {
            let Some((_, link)) = self.of(conn) else { continue };
            *link = Link::Down { since: step.now.mono };
            lost.extend(self.in_flight.extract_if(.., |sent| sent.id.0 == conn));
        }
        lost
    }

    pub fn complete(&mut self, step: &Step<'_>) -> Option<SentRequest> {
        let Input::Response { conn, correlation, .. } = step.input else { return None };
        let index = self.in_flight.iter().position(|sent| sent.id == (*conn, *correlation))?;
        Some(self.in_flight.remove(index))
    }

    /// Applies an effect, and returns the request that it sends to a voter, if any.
    pub fn effect(&mut self, effect: &Effect) -> Option<SentRequest> {
        if let Effect::Connect { conn, to } = effect
            && conn.space() == SPACE
        {
            self.by_node.insert(controller_at(to)?, Link::Connecting(*conn));
        }
        let Effect::Send { conn, correlation, request } = effect else { return None };
        let to = *self.of(*conn)?.0;
        let sent = SentRequest { to, id: (*conn, *correlation), request: Arc::clone(request) };
        self.in_flight.push(sent.clone());
        Some(sent)
    }

    /// Returns whether the node will send to voter `to` by `deadline`, or as soon as it has a
    /// connection.
    pub fn will_send(&self, to: NodeId, deadline: Instant, at: StepView<'_>) -> bool {
        match self.by_node.get(&to) {
            Some(Link::Connecting(_)) => true,
            Some(Link::Open(_)) | None => at.wakes_by(deadline),
            Some(Link::Down { since }) => {
                let (_, longest) = pause(u32::MAX, at);
                at.wakes_by(deadline.max(*since + longest))
            }
        }
    }
}

/// Returns the quorum's backoff range.
pub fn pause(failures: u32, at: StepView<'_>) -> (Duration, Duration) {
    backoff(at.step.scenario.quorum.retry_backoff, Duration::from_secs(1), failures)
}
