//! Ends the start that fills the start cache.

use std::time::Duration;

use seedlog_scheduler::controller;

use super::Driver;
use crate::trial::error::Stop;

/// A JVM needs up to a minute of CPU time for its archive, and that time passes on any clock.
const MAX_EXIT_TIME: Duration = Duration::from_mins(2);
/// With the real clock, the wait ends after this much time with less CPU time than `MIN_WORK`.
const MAX_IDLE_TIME: Duration = Duration::from_secs(5);
const MIN_WORK: Duration = Duration::from_millis(500);
const EXIT_INTERVAL: Duration = Duration::from_millis(200);

impl Driver<'_> {
    /// Lets the instances write their caches, and ends the trial.
    pub(super) fn finish_filling(&mut self) -> Result<(), Stop> {
        let deadline = self.cluster.now() + MAX_EXIT_TIME;
        let mut worked_at = self.cluster.now();
        let mut busy_time = Duration::ZERO;
        self.instances.terminate_for_cache();
        while self.instances.are_writing_cache() {
            let activity = super::Activity { job: None, suspects_failure: false };
            if self.cluster.now() >= deadline || (self.caller.is_aborted)(activity) {
                // A JVM writes the header of its archive last, and ignores one without it.
                break;
            }
            if controller().is_none() {
                let groups = self.instances.groups();
                let total = groups.filter_map(|(_, group)| group.busy_time()).sum();
                if total >= busy_time + MIN_WORK {
                    busy_time = total;
                    worked_at = self.cluster.now();
                } else if self.cluster.now() >= worked_at + MAX_IDLE_TIME {
                    break;
                }
            }
            let until = self.cluster.now() + EXIT_INTERVAL;
            match controller() {
                Some(scheduler) => self.serve_skipping(scheduler, until)?,
                None => self.serve(until)?,
            };
        }
        Ok(())
    }
}
