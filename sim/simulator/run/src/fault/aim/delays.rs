//! The short message delays with which an aimed run extends a risk.

use seedlog::message::Api;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::{Action, MessageHold, ProcessSet};
use seedlog_world::MessageKind::Response;

use super::Context;
use super::risk::{DELAY_PREFIX, delay};

/// The longest delay of a recovery: four TCP retransmissions, at 0.2, 0.6, 1.4 and 3 seconds.
const MAX_RECOVERY_DELAY: Duration = Duration::from_secs(3);
/// The longest delay before a fault, and after it: one TCP retransmission.
const MAX_FAULT_DELAY: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DelayId(u64);

impl DelayId {
    pub fn name(self) -> String {
        format!("{DELAY_PREFIX}{}", self.0)
    }
}

#[derive(Clone, Debug)]
struct Delay {
    id: DelayId,
    until: Instant,
}

/// The delays that are in effect.
#[derive(Clone, Debug)]
pub(super) struct Delays {
    pub long: Duration,
    pub short: Duration,
    last_id: u64,
    active: Vec<Delay>,
}

/// Returns the longest delay in a scenario. A delay alone must not expire a timeout, or add
/// noticeably to a stall that the scenario limits.
pub(crate) fn longest_delay(scenario: &Scenario) -> Duration {
    let Scenario { broker, controller, producer, consumer, .. } = scenario;
    let mut timeouts = vec![
        controller.broker_session_timeout,
        broker.replica_lag_time_max,
        broker.request_timeout,
        broker.group_consumer_session_timeout,
    ];
    let apps = scenario.apps.iter().map(|app| (&app.producer, &app.consumer));
    for (producer, consumer) in apps.chain([(producer, consumer)]) {
        timeouts.extend([producer.request_timeout, producer.transaction_timeout]);
        timeouts.extend([consumer.request_timeout, consumer.session_timeout]);
        timeouts.push(consumer.max_poll_interval);
    }
    let stalls = scenario.claims.iter().filter(|claim| claim.kind == ClaimKind::Blocked);
    let stalls = stalls.map(|claim| Duration::from_millis(claim.max) / 20);
    timeouts
        .into_iter()
        .map(|timeout| timeout / 3)
        .chain(stalls)
        .fold(MAX_RECOVERY_DELAY, Duration::min)
}

impl Delays {
    pub fn new(scenario: &Scenario) -> Self {
        let long = longest_delay(scenario).max(Duration::from_millis(1));
        Delays { long, short: MAX_FAULT_DELAY.min(long / 5), last_id: 0, active: Vec::new() }
    }

    pub fn begin(&mut self, hold: MessageHold, until: Instant, cx: &mut Context<'_>) -> DelayId {
        self.last_id += 1;
        let id = DelayId(self.last_id);
        // Every delay ends within the safety phase.
        if cx.now < cx.end {
            cx.actions.push(Action::Hold(MessageHold { name: id.name(), ..hold }));
            self.active.push(Delay { id, until: until.min(cx.end) });
        }
        id
    }

    /// Delays the responses of one API to `to`.
    pub fn responses_to(
        &mut self,
        api: Api,
        to: ProcessSet,
        until: Instant,
        cx: &mut Context<'_>,
    ) -> DelayId {
        self.begin(delay(api, Response, ProcessSet::Everybody, to), until, cx)
    }

    /// Makes a delay end at `until`, unless it ends sooner.
    pub fn end_by(&mut self, id: DelayId, until: Instant) {
        if let Some(delay) = self.active.iter_mut().find(|delay| delay.id == id) {
            delay.until = delay.until.min(until);
        }
    }

    pub fn end_expired(&mut self, cx: &mut Context<'_>) {
        let expired = self.active.extract_if(.., |delay| delay.until <= cx.now);
        cx.actions.extend(expired.map(|delay| Action::Release(delay.id.name(), 0)));
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.active.iter().map(|delay| delay.until).min()
    }
}
