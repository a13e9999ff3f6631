//! The symptoms of a loss in a relay of change data capture.

use super::Evidence;
use super::step::Step;
use crate::instance::Instance;

pub(super) struct RelayLoss<'a> {
    pub input: usize,
    pub process: &'a str,
    pub by: &'a Instance,
}

impl<'a> Evidence<'a> {
    /// Returns `None` if the step is no such relay, or if the cause lies in its write.
    pub(super) fn relay_loss(&self, input: usize, step: Step<'a>) -> Option<RelayLoss<'a>> {
        let history = self.history;
        let process = step.process;
        let normal = self.baseline.history.last_change(self.normal_input(input), process)?;
        let attempt =
            history.batches_of(input).rfind(|batch| Some(&batch.to.topic) == step.output_topic());
        let seemed_written = attempt.is_some_and(|batch| self.is_lost_by_producer(batch));
        let has_continued_after_error = attempt
            .is_some_and(|batch| batch.failure().is_some() && !self.was_interrupted(&batch.by));
        let by = &history.last_change(input, process).unwrap_or(normal).by;
        (step.is_relay() && !seemed_written && !has_continued_after_error).then_some(RelayLoss {
            input,
            process,
            by,
        })
    }
}
