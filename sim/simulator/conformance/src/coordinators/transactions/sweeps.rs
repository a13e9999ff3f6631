//! Checks that a transaction coordinator scans for timed-out transactions and for expired
//! transactional ids, each at its configured interval.

use seedlog::coordinator::Coordinator as _;
use seedlog::coordinator::transaction::TransactionCoordinator;
use seedlog::machine::Input;
use seedlog::time::{Duration, Instant};

use crate::context::{CheckContext, Step};

/// The due time and the interval of each sweep.
#[derive(Clone)]
pub struct Sweeps([(Instant, Duration); 2]);

impl Sweeps {
    pub fn begin(step: &Step<'_>) -> Self {
        let config = &step.scenario.broker;
        let intervals =
            [config.transaction_timeout_sweep_interval, config.transactional_id_sweep_interval];
        Sweeps(intervals.map(|interval| (step.now.mono + interval, interval)))
    }

    /// Checks that the coordinator's next wake-up is no later than either sweep's due time. An
    /// early sweep also fails this check, because it moves the next sweep past the due time.
    pub fn step(
        &mut self,
        step: &Step<'_>,
        coordinator: &TransactionCoordinator,
        cx: &mut CheckContext<'_>,
    ) {
        if !matches!(step.input, Input::Wake) {
            return;
        }
        for (next_sweep, interval) in &mut self.0 {
            if *next_sweep <= step.now.mono {
                *next_sweep = step.now.mono + *interval;
            }
            let wakes = coordinator.deadline().is_some_and(|deadline| deadline <= *next_sweep);
            rule!(cx, JustCoordinator, wakes, "did not sweep transactions every {interval:?}");
        }
    }
}
