//! Compares the time in which an application has caught up with the time that its timeouts explain.

use std::time::Duration;

use seedlog::message::Api;

use crate::baseline::Baseline;
use crate::event::{Event, EventKind};
use crate::fault::{Action, DEPLOY_GRACE, Fault};
use crate::history::{History, describe_duration};
use crate::trial::Finished;

/// The default of Kafka's clients, and the timeout of the consumer protocol.
pub const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(45);
/// A heartbeat interval, and the backoff of a few retries.
const REACTION_TIME: Duration = Duration::from_secs(8);
/// The time until the controller notices a crash, and clients have the new metadata.
const ELECTION_TIME: Duration = Duration::from_secs(15);
/// Exponential backoff, also that of restarts, is rarely allowed to grow further.
const MAX_BACKOFF: Duration = Duration::from_mins(5);
/// A shorter recovery is never pointed out.
const MIN_SLOW_TIME: Duration = Duration::from_secs(30);

/// The default claims forbid a recovery that takes this much longer than explained.
const MIN_STALL: Duration = Duration::from_mins(2);
/// The longest time in which a client notices a new partition by default. Most need five minutes.
/// Sarama refreshes its metadata every ten, and compares the partitions as often.
const METADATA_AGE: Duration = Duration::from_mins(20);

/// The recovery in one round.
#[derive(Clone, Debug)]
pub struct RecoveryTime {
    pub round: usize,
    pub time: Duration,
    /// The time for the timeouts, restarts and backoffs that the round has set off, and its work.
    pub explained: Duration,
    pub faults: Vec<Fault>,
}

/// Returns how long the others have to wait for an instance that is gone without notice.
fn time_until_expiry(history: &History, event: &Event) -> Duration {
    let Some(client) = history.clients.get(&event.instance) else { return Duration::ZERO };
    let session = client.session_timeout.unwrap_or(DEFAULT_SESSION_TIMEOUT);
    client.transaction_timeouts.values().copied().fold(session, Duration::max)
}

fn time_after_fault(history: &History, event: &Event, fault: &Fault) -> Duration {
    // A member that misses its assignment stays in the group until its session ends.
    let is_in_rebalance = fault.request == Api::JoinGroup || fault.request == Api::SyncGroup;
    // No heartbeat passes a delayed message on the connection to the coordinator.
    let session = history.clients.get(&event.instance).and_then(|client| client.session_timeout);
    let ends_session = fault.action == Action::Hold
        && (fault.request == Api::Heartbeat || fault.request == Api::OffsetCommit)
        && fault.latency() >= session.unwrap_or(DEFAULT_SESSION_TIMEOUT);
    if fault.action.kills() || fault.action.is_pause() || is_in_rebalance || ends_session {
        time_until_expiry(history, event)
    } else if fault.action == Action::Terminate {
        fault.grace().unwrap_or(DEPLOY_GRACE)
    } else if matches!(fault.action, Action::AddPartitions | Action::NewAddress) {
        METADATA_AGE
    } else if fault.action == Action::StaleBroker {
        ELECTION_TIME + fault.duration().min(MAX_BACKOFF)
    } else if fault.action.moves_leaders() {
        ELECTION_TIME
    } else if fault.is_outage() || fault.attempts.is_some() {
        fault.duration().min(MAX_BACKOFF)
    } else {
        Duration::ZERO
    }
}

impl RecoveryTime {
    /// Returns the recoveries that a trial has measured.
    pub fn all(baseline: &Baseline, trial: &Finished) -> Vec<RecoveryTime> {
        (0..trial.rounds.len())
            .filter_map(|round| RecoveryTime::of(baseline, trial, round))
            .collect()
    }

    fn of(baseline: &Baseline, trial: &Finished, index: usize) -> Option<RecoveryTime> {
        let round = &trial.rounds[index];
        let time = round.recovery?;
        let history = &trial.history;
        let timing = baseline.timing;
        let inputs = u32::try_from(round.inputs.len()).unwrap_or(u32::MAX);
        let mut explained =
            REACTION_TIME + timing.gap + timing.commit_delay + timing.per_input * inputs;
        let period = trial.time_of(index);
        for event in history.events.iter().filter(|event| period.contains(&event.at)) {
            if let Some(fault) = event.disruption() {
                explained += time_after_fault(history, event, fault);
            } else if event.kind == EventKind::Started {
                explained += timing.startup;
            } else if event.is_stop() {
                explained += time_until_expiry(history, event);
            }
        }
        Some(RecoveryTime { round: index, time, explained, faults: round.fired.clone() })
    }

    /// Returns whether it took much longer than explained.
    pub fn is_slow(&self) -> bool {
        self.time >= MIN_SLOW_TIME && self.time > self.explained * 2
    }

    /// Returns whether minutes of it have no explanation.
    pub fn is_stall(&self) -> bool {
        self.is_slow() && self.time >= self.explained + MIN_STALL
    }

    pub fn describe_explained(&self) -> String {
        let time = describe_duration(self.explained);
        format!("its timeouts, restarts and work explain up to {time}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::When;
    use crate::fixtures::Builder;

    fn time_after_delay(request: Api, millis: u64) -> Duration {
        let mut app = Builder::new();
        app.client().session_timeout = Some(Duration::from_secs(30));
        let hold = Fault::new(Action::Hold, "app", When::After, request);
        let fault = Fault { millis: Some(millis), ..hold };
        time_after_fault(&app.history, &app.history.events[0], &fault)
    }

    #[test]
    fn a_delay_that_ends_a_session_explains_its_timeout() {
        assert_eq!(time_after_delay(Api::Heartbeat, 35_000), Duration::from_secs(30));
        assert_eq!(time_after_delay(Api::Heartbeat, 5_000), Duration::ZERO);
        assert_eq!(time_after_delay(Api::Produce, 35_000), Duration::ZERO);
    }
}
