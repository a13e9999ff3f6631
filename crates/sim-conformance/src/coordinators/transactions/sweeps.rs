//! A transaction coordinator sweeps for timed-out transactions and for expired ids, each at its own
//! interval.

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

    /// Checks the sweep deadlines. An early sweep postpones the next one, and so is detected as
    /// late.
    pub fn step(
        &mut self,
        step: &Step<'_>,
        own: &TransactionCoordinator,
        cx: &mut CheckContext<'_>,
    ) {
        if !matches!(step.input, Input::Wake) {
            return;
        }
        for (due, interval) in &mut self.0 {
            if *due <= step.now.mono {
                *due = step.now.mono + *interval;
            }
            let wakes = own.deadline().is_some_and(|deadline| deadline <= *due);
            rule!(cx, JustCoordinator, wakes, "did not sweep transactions every {interval:?}");
        }
    }
}
