//! Ends the start that fills the start cache.

use std::time::Duration;

use seedlog_scheduler::controller;

use super::Driver;
use crate::trial::error::Stop;

/// A JVM needs up to a minute of CPU time for its archive, and that time passes on any clock.
const MAX_EXIT_TIME: Duration = Duration::from_mins(2);
const EXIT_INTERVAL: Duration = Duration::from_millis(200);

impl Driver<'_> {
    /// Lets the instances write their caches, and ends the trial.
    pub(super) fn finish_filling(&mut self) -> Result<(), Stop> {
        let deadline = self.cluster.now() + MAX_EXIT_TIME;
        self.instances.terminate_for_cache();
        while self.instances.are_writing_cache() {
            let activity = super::Activity { job: None, suspects_failure: false };
            if self.cluster.now() >= deadline || (self.caller.is_aborted)(activity) {
                // A JVM writes the header of its archive last, and ignores one without it.
                break;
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
