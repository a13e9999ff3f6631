//! Finds the coordinator of a group or transactional id, and caches it until it changes.

use alloc::sync::Arc;

use crate::channel::Backoff;
use crate::client::errors::is_retriable;
use crate::client::network::{Network, dedicated};
use crate::error::ErrorCode;
use crate::ids::NodeId;
use crate::machine::Effects;
use crate::message::coordinator::{
    CoordinatorKind, FindCoordinatorRequest, FindCoordinatorResponse,
};
use crate::message::{Request, Response};
use crate::rng::Rng;
use crate::time::Instant;

/// The coordinator of one key. Modeled on Kafka's `lookupCoordinator` and `markCoordinatorUnknown`.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    kind: CoordinatorKind,
    key: Arc<str>,
    retry: Backoff,
    /// Whether the client uses a dedicated connection for the coordinator.
    dedicated: bool,
    state: State,
    /// The number of consecutive failed lookups.
    failures: u32,
    /// The previous coordinator. If it is isolated from the cluster, it may still report itself as
    /// the coordinator.
    former: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Unknown {
        not_before: Instant,
    },
    Requested,
    /// The broker's node id, or the synthetic node id of the dedicated connection to it.
    Known(NodeId),
}

/// Whether a request can be sent to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The request can be sent to this broker now.
    Ready(NodeId),
    /// Retry at this instant or, with `None`, after the next response or new connection.
    Wait(Option<Instant>),
}

impl Coordinator {
    pub fn new(kind: CoordinatorKind, key: Arc<str>, retry: Backoff) -> Self {
        let state = State::Unknown { not_before: Instant::ZERO };
        Coordinator { kind, key, retry, dedicated: false, state, failures: 0, former: None }
    }

    /// Uses a dedicated connection, so that a group member's fetches and rebalances do not block
    /// each other.
    pub fn dedicated(self) -> Self {
        Coordinator { dedicated: true, ..self }
    }

    /// Returns whether a request can be sent to the coordinator. If not, looks up the coordinator
    /// or connects to it. The FindCoordinator response carries `tag`.
    pub fn reach<T>(
        &mut self,
        now: Instant,
        network: &mut Network<T>,
        tag: T,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> Reach {
        if let State::Known(node) = self.state {
            if network.ready(now, node, out) {
                return Reach::Ready(node);
            }
            // The broker refuses connections or is no longer in the metadata, so it may be down.
            let reachable = network.knows(node);
            if reachable && network.blocked_until(node).is_none() {
                return Reach::Wait(network.throttled_until(now, node));
            }
            self.failed(now, rng);
            network.request_refresh();
        }
        match self.state {
            State::Unknown { not_before } if not_before > now => Reach::Wait(Some(not_before)),
            State::Unknown { .. } => {
                if network.metadata.brokers.is_empty() {
                    return Reach::Wait(None);
                }
                let Some(node) = network.any_broker(now, self.former, rng, out) else {
                    // The metadata refresh also connects to a broker, and it schedules the next
                    // wake-up.
                    network.request_refresh();
                    return Reach::Wait(None);
                };
                let request = Request::FindCoordinator(FindCoordinatorRequest {
                    kind: Some(self.kind),
                    keys: [Arc::clone(&self.key)].into(),
                });
                network.send(now, node, request, tag, out);
                self.state = State::Requested;
                Reach::Wait(None)
            }
            State::Requested | State::Known(_) => Reach::Wait(None),
        }
    }

    /// Handles the FindCoordinator response.
    ///
    /// # Errors
    /// Returns non-retriable errors, such as an authorization failure.
    pub fn found<T>(
        &mut self,
        now: Instant,
        response: &Response,
        network: &mut Network<T>,
        rng: &mut Rng,
    ) -> Result<(), ErrorCode> {
        if self.state != State::Requested {
            return Ok(());
        }
        let mut found = None;
        if let Response::FindCoordinator(FindCoordinatorResponse { coordinators }) = response {
            found = coordinators.iter().find(|found| found.key == self.key);
        }
        match found {
            Some(found) if found.error.is_ok() && found.node != NodeId::NONE => {
                // The client's metadata may lack this broker.
                if let Some(endpoint) = &found.endpoint {
                    network.metadata.add_broker(found.node, endpoint);
                }
                self.state =
                    State::Known(if self.dedicated { dedicated(found.node) } else { found.node });
                self.failures = 0;
                Ok(())
            }
            Some(found) if !found.error.is_ok() && !is_retriable(found.error) => {
                self.failed(now, rng);
                Err(found.error)
            }
            Some(_) | None => {
                self.failed(now, rng);
                Ok(())
            }
        }
    }

    /// Schedules a retry after a lookup that received no response.
    pub fn on_no_response(&mut self, now: Instant, rng: &mut Rng) {
        if self.state == State::Requested {
            self.failed(now, rng);
        }
    }

    fn failed(&mut self, now: Instant, rng: &mut Rng) {
        self.state = State::Unknown { not_before: now + self.retry.after(self.failures, rng) };
        self.failures = self.failures.saturating_add(1);
    }

    /// Marks the coordinator as unknown because `node` is unreachable or is no longer the
    /// coordinator. Does nothing if a different coordinator has been found since.
    pub fn forget(&mut self, node: NodeId) {
        if self.state == State::Known(node) {
            self.former = Some(if self.dedicated { dedicated(node) } else { node });
            self.state = State::Unknown { not_before: Instant::ZERO };
        }
    }

    /// Switches to `node`, which accepted a write for the group. It is therefore the coordinator,
    /// or was more recently than the cached one.
    pub fn use_coordinator(&mut self, node: NodeId) {
        self.state = State::Known(if self.dedicated { dedicated(node) } else { node });
    }

    /// Returns the group id or transactional id.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the coordinator, if it is known.
    pub fn node(&self) -> Option<NodeId> {
        match self.state {
            State::Known(node) => Some(node),
            State::Unknown { .. } | State::Requested => None,
        }
    }
}

/// Returns whether the error means that the coordinator has moved or is unavailable.
#[must_use]
pub(crate) const fn is_coordinator_error(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::network::{NetworkConfig, NetworkEvent};
    use crate::client::testing::{endpoint, metadata, ms, secs};
    use crate::ids::{ConnId, CorrelationId};
    use crate::machine::{Effect, Input};
    use crate::message::coordinator::FoundCoordinator;

    const BACKOFF: Backoff = Backoff { base: ms(100), max: ms(1_000) };

    struct Fixture {
        network: Network<()>,
        coordinator: Coordinator,
        rng: Rng,
        out: Effects,
    }

    impl Fixture {
        /// Creates a fixture that is connected to broker 1.
        fn new() -> Self {
            let config = NetworkConfig {
                space: 3,
                request_timeout: secs(2),
                metadata_max_age: secs(300),
                retry: BACKOFF,
                reconnect: BACKOFF,
                auto_create_topics: false,
            };
            let mut network = Network::new([endpoint(1)].into(), config);
            network.metadata.update(&metadata(&[(1, 3)]));
            let coordinator = Coordinator::new(CoordinatorKind::Group, "g".into(), BACKOFF);
            let rng = Rng::from_number(1);
            let out = Effects::new();
            let mut fixture = Fixture { network, coordinator, rng, out };
            fixture.network.ready(Instant::ZERO, NodeId(1), &mut fixture.out);
            fixture.opens(0);
            fixture
        }

        fn opens(&mut self, number: u64) {
            let opened = Input::Opened { conn: ConnId::outbound(3, number) };
            self.network.take(Instant::ZERO, opened, &mut self.rng, &mut self.out);
            self.out = Effects::new();
        }

        fn reach(&mut self, now: Instant) -> Reach {
            let Fixture { network, coordinator, rng, out } = self;
            coordinator.reach(now, network, (), rng, out)
        }

        /// Responds to the lookup with correlation id `lookup`.
        fn found(&mut self, now: Instant, lookup: u32, error: ErrorCode, node: i32) {
            let endpoint = error.is_ok().then(|| endpoint(node));
            let found = FoundCoordinator { key: "g".into(), error, node: NodeId(node), endpoint };
            let coordinators = [found].into();
            let response = FindCoordinatorResponse { coordinators };
            let response = Arc::new(Response::FindCoordinator(response));
            let conn = ConnId::outbound(3, 0);
            let correlation = CorrelationId(lookup);
            let input = Input::Response { conn, correlation, response };
            let news = self.network.take(now, input, &mut self.rng, &mut self.out);
            let NetworkEvent::Response(_, (), response) = news else {
                panic!("no lookup is in flight")
            };
            let Fixture { network, coordinator, rng, .. } = self;
            coordinator.found(now, &response, network, rng).expect("the error is retriable");
        }

        fn lookups(&self) -> usize {
            let sent = self.out.as_slice().iter();
            sent.filter(|effect| matches!(effect, Effect::Send { .. })).count()
        }
    }

    #[test]
    fn coordinator_is_cached_until_it_returns_an_error() {
        let mut fixture = Fixture::new();
        let now = Instant::ZERO;
        assert_eq!(fixture.reach(now), Reach::Wait(None));
        assert_eq!(
            (fixture.reach(now), fixture.lookups()),
            (Reach::Wait(None), 1),
            "only one lookup is sent"
        );
        fixture.found(now, 0, ErrorCode::None, 2);
        assert_eq!(fixture.coordinator.node(), Some(NodeId(2)));
        assert_eq!(fixture.reach(now), Reach::Wait(None), "the connection is still opening");
        fixture.opens(1);
        assert_eq!(fixture.reach(now), Reach::Ready(NodeId(2)));
        fixture.coordinator.forget(NodeId(1));
        assert_eq!(
            fixture.coordinator.node(),
            Some(NodeId(2)),
            "an error from another broker is ignored"
        );
        fixture.coordinator.forget(NodeId(2));
        assert_eq!((fixture.reach(now), fixture.lookups()), (Reach::Wait(None), 1));
    }

    #[test]
    fn failed_lookup_is_retried_with_backoff() {
        let mut fixture = Fixture::new();
        let now = Instant::ZERO;
        fixture.reach(now);
        fixture.found(now, 0, ErrorCode::CoordinatorNotAvailable, -1);
        let Reach::Wait(Some(at)) = fixture.reach(now) else { panic!("expected a backoff") };
        assert!(at >= now + ms(80) && at <= now + ms(120), "{at:?}");
        assert_eq!(fixture.reach(at), Reach::Wait(None));
        assert_eq!(fixture.lookups(), 2);
        fixture.coordinator.on_no_response(at, &mut fixture.rng);
        let Reach::Wait(Some(next)) = fixture.reach(at) else { panic!("expected a backoff") };
        assert!(next >= at + ms(160), "the backoff grows");
    }

    #[test]
    fn unreachable_coordinator_is_looked_up_again() {
        let mut fixture = Fixture::new();
        let now = Instant::ZERO;
        fixture.reach(now);
        fixture.found(now, 0, ErrorCode::None, 2);
        fixture.reach(now);
        let refused = Input::Closed { conn: ConnId::outbound(3, 1) };
        fixture.network.take(now, refused, &mut fixture.rng, &mut fixture.out);
        assert!(matches!(fixture.reach(now), Reach::Wait(Some(_))));
        assert_eq!(fixture.coordinator.node(), None);
    }
}
