//! Waits for the processes that read a replication stream.

use std::time::Duration;

use seedlog::time::Instant;

use super::app::App;
use super::supervisor::Supervised;
use crate::call::Replication;

/// Drivers report their position every 10 s by default, and Kafka Connect every 60 s.
const STATUS_INTERVAL: Duration = Duration::from_secs(10);
const MAX_STATUS_INTERVAL: Duration = Duration::from_secs(70);
/// A later confirmation comes from a timer, of whose interval it shows only a part.
const TIMER_DELAY: Duration = Duration::from_millis(500);
/// A server closes a silent stream after a minute, and the next restart can take as long again.
const SLOT_RELEASE: Duration = Duration::from_secs(150);

impl App<'_> {
    /// Returns whether an instance is still working toward the stream that it has without faults.
    pub fn is_starting_stream(&self, instance: &Supervised) -> bool {
        let Some(baseline) = self.baseline.filter(|_| !instance.was_idle) else { return false };
        let mut usual = baseline.history.replication_calls(Replication::Start);
        let mut starts = self.history.replication_calls(Replication::Start).rev();
        usual.any(|call| call.by.process() == instance.id.process())
            && !starts.any(|call| call.by == instance.id)
    }

    /// Returns whether an instance may still create a slot, which would not have earlier inputs.
    pub fn may_create_slot(&self) -> bool {
        if self.baseline.is_some() {
            return self.supervisor.running().any(|instance| self.is_starting_stream(instance));
        }
        self.test.has_stores()
            && self
                .supervisor
                .running()
                .any(|instance| !instance.was_idle && !self.has_started(instance))
    }

    /// Returns whether an instance of a process has found its slot in use since some time.
    pub fn was_slot_in_use(&self, process: &str, since: Instant) -> bool {
        let mut refusals = self.history.replication_calls(Replication::InUse).rev();
        refusals.any(|call| call.by.process() == process && call.at >= since)
    }

    /// Returns the time in which the successor of a paused instance has to start.
    pub fn takeover_time(&self, process: &str, since: Instant) -> Duration {
        let awaits_slot = self.is_simulated() && self.was_slot_in_use(process, since);
        self.limits.start + if awaits_slot { SLOT_RELEASE } else { Duration::ZERO }
    }

    /// Returns the time in which a process commits its offsets, or confirms its changes.
    pub fn hold_time(&self, process: &str) -> Duration {
        if !self.normal().reads_changes(process) {
            return self.limits.hold;
        }
        let interval = match self.normal().confirmation_delay(process) {
            Some(delay) if delay < TIMER_DELAY => delay,
            delay => delay.unwrap_or_default().clamp(STATUS_INTERVAL, MAX_STATUS_INTERVAL),
        };
        self.limits.hold.max(interval * 5 / 4)
    }
}
