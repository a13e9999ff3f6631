//! Finds the coordinator of a client's group or transactional id, and remembers it until it
//! changes.

use alloc::sync::Arc;

use crate::channel::Backoff;
use crate::client::errors::is_retriable;
use crate::client::network::{Network, apart};
use crate::error::ErrorCode;
use crate::ids::NodeId;
use crate::machine::Effects;
use crate::message::coordinator::{
    CoordinatorKind, FindCoordinatorRequest, FindCoordinatorResponse,
};
use crate::message::{Request, Response};
use crate::rng::Rng;
use crate::time::Instant;

/// The coordinator of one key, after Kafka's `lookupCoordinator` and `markCoordinatorUnknown`.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    kind: CoordinatorKind,
    key: Arc<str>,
    retry: Backoff,
    /// Whether the client keeps a second connection for the coordinator.
    apart: bool,
    state: State,
    /// Failed lookups in a row.
    failures: u32,
    /// The last coordinator. If it is cut off from the cluster, it may still believe that it
    /// coordinates.
    former: Option<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Unknown {
        not_before: Instant,
    },
    Asked,
    /// The broker, or the node id that stands for the second connection to it.
    Known(NodeId),
}

/// Whether a request can go to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// It can be sent to that broker now.
    Ready(NodeId),
    /// Not yet. Try again at that instant; without one, an answer or a new connection comes first.
    Wait(Option<Instant>),
}

impl Coordinator {
    pub fn new(kind: CoordinatorKind, key: Arc<str>, retry: Backoff) -> Self {
        let state = State::Unknown { not_before: Instant::ZERO };
        Coordinator { kind, key, retry, apart: false, state, failures: 0, former: None }
    }

    /// For a group's member: with a second connection, neither fetches nor rebalances hold the
    /// other up.
    pub fn apart(self) -> Self {
        Coordinator { apart: true, ..self }
    }

    /// Whether a request can go to the coordinator. If not, looks the coordinator up or connects to
    /// it. The answer to the lookup comes back with `tag`.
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
            // The broker does not accept connections, or is no longer in the metadata: it may be
            // gone.
            let reachable = network.knows(node);
            if reachable && network.blocked_until(node).is_none() {
                return Reach::Wait(None);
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
                    // The metadata refresh looks for a broker, too, and sets the next wake-up.
                    network.request_refresh();
                    return Reach::Wait(None);
                };
                let request = Request::FindCoordinator(FindCoordinatorRequest {
                    kind: Some(self.kind),
                    keys: [Arc::clone(&self.key)].into(),
                });
                network.send(now, node, request, tag, out);
                self.state = State::Asked;
                Reach::Wait(None)
            }
            State::Asked | State::Known(_) => Reach::Wait(None),
        }
    }

    /// Takes the answer to the lookup.
    ///
    /// # Errors
    /// An error that no retry can solve, such as a failed authorization.
    pub fn found<T>(
        &mut self,
        now: Instant,
        response: &Response,
        network: &mut Network<T>,
        rng: &mut Rng,
    ) -> Result<(), ErrorCode> {
        if self.state != State::Asked {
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
                self.state = State::Known(if self.apart { apart(found.node) } else { found.node });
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

    /// The lookup had no answer: asks again later.
    pub fn unanswered(&mut self, now: Instant, rng: &mut Rng) {
        if self.state == State::Asked {
            self.failed(now, rng);
        }
    }

    fn failed(&mut self, now: Instant, rng: &mut Rng) {
        self.state = State::Unknown { not_before: now + self.retry.after(self.failures, rng) };
        self.failures = self.failures.saturating_add(1);
    }

    /// That broker is not the coordinator, or cannot be reached: looks the coordinator up again,
    /// unless another one was found meanwhile.
    pub fn forget(&mut self, node: NodeId) {
        if self.state == State::Known(node) {
            self.former = Some(if self.apart { apart(node) } else { node });
            self.state = State::Unknown { not_before: Instant::ZERO };
        }
    }

    /// That broker has accepted a write for the group, so it coordinates now, or did so more
    /// recently than the one that was found.
    pub fn turn_to(&mut self, node: NodeId) {
        self.state = State::Known(if self.apart { apart(node) } else { node });
    }

    /// The group or transactional id.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The coordinator, if it is known.
    pub fn node(&self) -> Option<NodeId> {
        match self.state {
            State::Known(node) => Some(node),
            State::Unknown { .. } | State::Asked => None,
        }
    }
}

/// Whether the error says that another broker is the coordinator, or none at present.
#[must_use]
pub(crate) const fn is_elsewhere(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::network::{NetworkConfig, News};
    use crate::client::testing::{endpoint, metadata, ms, secs};
    use crate::ids::{ConnId, CorrelationId};
    use crate::machine::{Effect, Input};
    use crate::message::coordinator::FoundCoordinator;

    const BACKOFF: Backoff = Backoff { base: ms(100), max: ms(1_000) };

    struct Rig {
        network: Network<()>,
        coordinator: Coordinator,
        rng: Rng,
        out: Effects,
    }

    impl Rig {
        /// Connected to broker 1.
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
            let (rng, out) = (Rng::from_number(1), Effects::new());
            let mut rig = Rig { network, coordinator, rng, out };
            rig.network.ready(Instant::ZERO, NodeId(1), &mut rig.out);
            rig.opens(0);
            rig
        }

        fn opens(&mut self, number: u64) {
            let opened = Input::Opened { conn: ConnId::outbound(3, number) };
            self.network.take(Instant::ZERO, opened, &mut self.rng, &mut self.out);
            self.out = Effects::new();
        }

        fn reach(&mut self, now: Instant) -> Reach {
            let Rig { network, coordinator, rng, out } = self;
            coordinator.reach(now, network, (), rng, out)
        }

        /// Answers the lookup of that number.
        fn found(&mut self, now: Instant, lookup: u32, error: ErrorCode, node: i32) {
            let endpoint = error.is_ok().then(|| endpoint(node));
            let found = FoundCoordinator { key: "g".into(), error, node: NodeId(node), endpoint };
            let coordinators = [found].into();
            let response = FindCoordinatorResponse { coordinators };
            let response = Arc::new(Response::FindCoordinator(response));
            let (conn, correlation) = (ConnId::outbound(3, 0), CorrelationId(lookup));
            let input = Input::Response { conn, correlation, response };
            let news = self.network.take(now, input, &mut self.rng, &mut self.out);
            let News::Answer(_, (), response) = news else { panic!("nobody has asked") };
            let Rig { network, coordinator, rng, .. } = self;
            coordinator.found(now, &response, network, rng).expect("worth another try");
        }

        fn lookups(&self) -> usize {
            let sent = self.out.as_slice().iter();
            sent.filter(|effect| matches!(effect, Effect::Send { .. })).count()
        }
    }

    #[test]
    fn who_was_found_is_kept_until_it_says_no() {
        let (mut rig, now) = (Rig::new(), Instant::ZERO);
        assert_eq!(rig.reach(now), Reach::Wait(None));
        assert_eq!((rig.reach(now), rig.lookups()), (Reach::Wait(None), 1), "asked once");
        rig.found(now, 0, ErrorCode::None, 2);
        assert_eq!(rig.coordinator.node(), Some(NodeId(2)));
        assert_eq!(rig.reach(now), Reach::Wait(None), "it is dialled");
        rig.opens(1);
        assert_eq!(rig.reach(now), Reach::Ready(NodeId(2)));
        rig.coordinator.forget(NodeId(1));
        assert_eq!(rig.coordinator.node(), Some(NodeId(2)), "another one's word does not count");
        rig.coordinator.forget(NodeId(2));
        assert_eq!((rig.reach(now), rig.lookups()), (Reach::Wait(None), 1));
    }

    #[test]
    fn a_lookup_without_a_result_is_made_again_later() {
        let (mut rig, now) = (Rig::new(), Instant::ZERO);
        rig.reach(now);
        rig.found(now, 0, ErrorCode::CoordinatorNotAvailable, -1);
        let Reach::Wait(Some(at)) = rig.reach(now) else { panic!("it waits") };
        assert!(at >= now + ms(80) && at <= now + ms(120), "{at:?}");
        assert_eq!(rig.reach(at), Reach::Wait(None));
        assert_eq!(rig.lookups(), 2);
        rig.coordinator.unanswered(at, &mut rig.rng);
        let Reach::Wait(Some(next)) = rig.reach(at) else { panic!("it waits") };
        assert!(next >= at + ms(160), "longer than before");
    }

    #[test]
    fn one_that_cannot_be_reached_is_asked_for_again() {
        let (mut rig, now) = (Rig::new(), Instant::ZERO);
        rig.reach(now);
        rig.found(now, 0, ErrorCode::None, 2);
        rig.reach(now);
        let refused = Input::Closed { conn: ConnId::outbound(3, 1) };
        rig.network.take(now, refused, &mut rig.rng, &mut rig.out);
        assert!(matches!(rig.reach(now), Reach::Wait(Some(_))));
        assert_eq!(rig.coordinator.node(), None);
    }
}
