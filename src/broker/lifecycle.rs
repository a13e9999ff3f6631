//! Broker registration, heartbeats and controlled shutdown (KIP-631).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::broker::BrokerSetup;
use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, Offset, Uuid};
use crate::message::cluster::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    BrokerRegistrationResponse,
};
use crate::rng::Rng;
use crate::time::{Duration, Instant};

/// The retry backoff. It doubles after each failure, up to two seconds.
const RETRY: crate::channel::Backoff =
    crate::channel::Backoff { base: Duration::from_millis(50), max: Duration::from_secs(2) };

/// The next request to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LifecycleRequest {
    Register(BrokerRegistrationRequest),
    Heartbeat(BrokerHeartbeatRequest),
}

/// The registration state of this broker incarnation.
#[derive(Clone, Debug)]
pub(super) struct Lifecycle {
    incarnation: Uuid,
    directory: Uuid,
    previous_epoch: BrokerEpoch,
    epoch: BrokerEpoch,
    /// Whether the controller has ever unfenced this incarnation. It may have been fenced again
    /// since.
    was_unfenced: bool,
    /// Whether a registration or a heartbeat is in flight.
    in_flight: bool,
    next_at: Instant,
    failures: u32,
    want_shutdown: bool,
    may_shut_down: bool,
}

impl Lifecycle {
    /// Creates the state of an unregistered broker. `previous_epoch` is the broker epoch of the
    /// previous incarnation, if that shut down cleanly (KIP-966).
    pub(super) fn new(
        incarnation: Uuid,
        directory: Uuid,
        previous_epoch: BrokerEpoch,
        now: Instant,
    ) -> Self {
        Lifecycle {
            incarnation,
            directory,
            previous_epoch,
            epoch: BrokerEpoch::NONE,
            was_unfenced: false,
            in_flight: false,
            next_at: now,
            failures: 0,
            want_shutdown: false,
            may_shut_down: false,
        }
    }

    pub(super) fn epoch(&self) -> BrokerEpoch {
        self.epoch
    }

    pub(super) fn is_registered(&self) -> bool {
        self.epoch != BrokerEpoch::NONE
    }

    /// Returns whether the controller has ever unfenced this incarnation.
    pub(super) fn was_unfenced(&self) -> bool {
        self.was_unfenced
    }

    /// Requests a controlled shutdown in the next heartbeat, which becomes due immediately.
    pub(super) fn shut_down(&mut self, now: Instant) {
        self.want_shutdown = true;
        self.heartbeat_now(now);
    }

    /// Returns whether the controller has allowed this broker to shut down.
    pub(super) fn may_shut_down(&self) -> bool {
        self.may_shut_down
    }

    /// Makes the next heartbeat due immediately.
    pub(super) fn heartbeat_now(&mut self, now: Instant) {
        self.next_at = self.next_at.min(now);
    }

    /// Returns when the next request is due, or `None` while one is in flight.
    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.in_flight).then_some(self.next_at)
    }

    /// Builds the registration or heartbeat that is due, and marks it as in flight. `caught_up` is
    /// true if the broker has applied its own registration from the metadata log and can serve
    /// clients.
    pub(super) fn report(
        &mut self,
        now: Instant,
        setup: &Arc<BrokerSetup>,
        applied: Offset,
        caught_up: bool,
    ) -> LifecycleRequest {
        assert!(
            !self.in_flight && self.next_at <= now,
            "a registration or heartbeat is sent only when due"
        );
        self.in_flight = true;
        let server = &setup.server;
        if self.is_registered() {
            return LifecycleRequest::Heartbeat(BrokerHeartbeatRequest {
                node: server.node,
                epoch: self.epoch,
                metadata_offset: applied,
                want_fence: !caught_up,
                want_shutdown: self.want_shutdown,
                logs: BTreeMap::new(),
            });
        }
        LifecycleRequest::Register(BrokerRegistrationRequest {
            node: server.node,
            cluster_id: Arc::clone(&server.cluster_id),
            incarnation: self.incarnation,
            directory: self.directory,
            endpoint: server.endpoint.clone(),
            listeners: server.listeners.clone(),
            rack: server.rack.clone(),
            previous_epoch: self.previous_epoch,
        })
    }

    /// Handles the registration response. Returns `true` if a broker epoch was assigned.
    pub(super) fn registered(
        &mut self,
        now: Instant,
        response: &BrokerRegistrationResponse,
        rng: &mut Rng,
    ) -> bool {
        if !response.error.is_ok() || response.epoch < BrokerEpoch(0) {
            self.failed(now, rng);
            return false;
        }
        self.in_flight = false;
        self.failures = 0;
        self.epoch = response.epoch;
        self.next_at = now;
        true
    }

    /// Handles a heartbeat response.
    pub(super) fn on_heartbeat_response(
        &mut self,
        now: Instant,
        response: &BrokerHeartbeatResponse,
        interval: Duration,
        rng: &mut Rng,
    ) {
        if response.error != ErrorCode::None {
            self.failed(now, rng);
            return;
        }
        self.in_flight = false;
        self.failures = 0;
        self.next_at = now + interval;
        self.was_unfenced |= !response.fenced;
        if response.should_shutdown && self.want_shutdown {
            self.may_shut_down = true;
        }
    }

    /// Schedules a retry with backoff after an error response or a missing response.
    pub(super) fn failed(&mut self, now: Instant, rng: &mut Rng) {
        self.in_flight = false;
        self.next_at = now + RETRY.after(self.failures, rng);
        self.failures = self.failures.saturating_add(1);
    }

    pub(super) fn check(&self) {
        assert!(!self.was_unfenced || self.is_registered(), "only a registered broker is unfenced");
        assert!(
            !self.may_shut_down || self.want_shutdown,
            "shutdown is allowed only after it was requested"
        );
    }
}

#[cfg(test)]
mod table;

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::broker::process::tests::rig::setup;

    fn lifecycle() -> Lifecycle {
        Lifecycle::new(Uuid([1; 4]), Uuid([2; 4]), BrokerEpoch(5), Instant::ZERO)
    }

    #[test]
    fn a_broker_registers_before_it_sends_heartbeats() {
        let mut lifecycle = lifecycle();
        let mut rng = Rng::from_number(1);
        let now = Instant::ZERO;
        let report = lifecycle.report(now, &setup(1), Offset(3), false);
        let LifecycleRequest::Register(request) = report else {
            panic!("registration comes first")
        };
        assert_eq!(request.previous_epoch, BrokerEpoch(5));
        assert_eq!(lifecycle.deadline(), None, "at most one request is in flight");
        let response = BrokerRegistrationResponse { error: ErrorCode::None, epoch: BrokerEpoch(9) };
        assert!(lifecycle.registered(now, &response, &mut rng));
        let LifecycleRequest::Heartbeat(request) =
            lifecycle.report(now, &setup(1), Offset(3), false)
        else {
            panic!("heartbeats follow the registration")
        };
        assert_eq!(request.epoch, BrokerEpoch(9));
        assert!(request.want_fence, "the broker stays fenced until it has caught up");
    }

    #[test]
    fn rejected_registration_is_retried_after_a_backoff() {
        let mut lifecycle = lifecycle();
        let mut rng = Rng::from_number(1);
        let now = Instant::ZERO;
        let _ = lifecycle.report(now, &setup(1), Offset(3), false);
        let response = BrokerRegistrationResponse {
            error: ErrorCode::DuplicateBrokerRegistration,
            epoch: BrokerEpoch::NONE,
        };
        assert!(!lifecycle.registered(now, &response, &mut rng));
        assert!(
            lifecycle.deadline().expect("a retry is scheduled") >= now + Duration::from_millis(40)
        );
        assert!(!lifecycle.is_registered());
    }

    #[test]
    fn was_unfenced_stays_true_after_the_broker_is_fenced_again() {
        let mut lifecycle = lifecycle();
        let mut rng = Rng::from_number(1);
        let now = Instant::ZERO;
        let _ = lifecycle.report(now, &setup(1), Offset(3), false);
        let response = BrokerRegistrationResponse { error: ErrorCode::None, epoch: BrokerEpoch(9) };
        lifecycle.registered(now, &response, &mut rng);
        let mut was_unfenced = Vec::new();
        for fenced in [true, false, true] {
            let at = lifecycle.deadline().expect("a heartbeat is due");
            let _ = lifecycle.report(at, &setup(1), Offset(9), true);
            let response = BrokerHeartbeatResponse {
                error: ErrorCode::None,
                caught_up: true,
                fenced,
                should_shutdown: false,
            };
            lifecycle.on_heartbeat_response(at, &response, Duration::from_secs(2), &mut rng);
            was_unfenced.push(lifecycle.was_unfenced());
        }
        assert_eq!(was_unfenced, [false, true, true]);
    }

    #[test]
    fn shutdown_is_allowed_only_after_it_was_requested() {
        let mut lifecycle = lifecycle();
        let mut rng = Rng::from_number(1);
        let now = Instant::ZERO;
        let _ = lifecycle.report(now, &setup(1), Offset(3), false);
        let response = BrokerRegistrationResponse { error: ErrorCode::None, epoch: BrokerEpoch(9) };
        lifecycle.registered(now, &response, &mut rng);
        let _ = lifecycle.report(now, &setup(1), Offset(9), true);
        let response = BrokerHeartbeatResponse {
            error: ErrorCode::None,
            caught_up: true,
            fenced: false,
            should_shutdown: true,
        };
        let interval = Duration::from_secs(2);
        lifecycle.on_heartbeat_response(now, &response, interval, &mut rng);
        assert!(!lifecycle.may_shut_down());
        lifecycle.shut_down(now);
        assert_eq!(lifecycle.deadline(), Some(now), "shutdown does not wait for the interval");
        let _ = lifecycle.report(now, &setup(1), Offset(9), true);
        lifecycle.on_heartbeat_response(now, &response, interval, &mut rng);
        assert!(lifecycle.may_shut_down());
    }
}
