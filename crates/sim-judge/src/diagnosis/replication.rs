//! The conditions of the causes for which a relay of change data capture loses an input.

use seedlog::message::produce::Acks;

use super::step::Step;
use super::{Cause, Detail, Evidence, Explanation, explained, explained_with};
use crate::call::Replication;
use crate::claim::Kind;

impl Evidence<'_> {
    /// Returns `None` if the step is no such relay, or if the cause lies in its write.
    pub(super) fn explain_loss_in_relay(
        &self,
        input: usize,
        step: Step<'_>,
    ) -> Option<Explanation> {
        let history = self.history;
        let normal = self.baseline.history.last_change(self.normal_input(input), step.process)?;
        let attempt =
            history.batches_of(input).rfind(|batch| Some(&batch.to.topic) == step.output_topic());
        let seemed_written = attempt.is_some_and(|batch| {
            batch.acks == Acks::None || batch.acknowledged().is_some() || self.is_overtaken(batch)
        });
        let has_continued_after_error = attempt
            .is_some_and(|batch| batch.failure().is_some() && !self.was_interrupted(&batch.by));
        if !step.is_relay() || seemed_written || has_continued_after_error {
            return None;
        } else if let Some(confirmation) = history.confirmation(input, step.process) {
            let explanation = explained_with(
                Cause::PositionBeforeAck,
                &confirmation.by,
                Some(Detail::ConfirmedChange),
            )?;
            if confirmation.has_tokens() {
                return Some(explanation);
            }
            let text = format!("{} advanced the replication slot", confirmation.by);
            return Some(explanation.with_fact(confirmation.at, text));
        }
        // An unconfirmed change does not show whether the slot or the relay has skipped it.
        let mut lost = self.judgment.of(Kind::Lost);
        let reader = history.last_change(input, step.process).unwrap_or(normal);
        lost.find_map(|problem| self.explain_skipped_change(problem.input, step.process))
            .or_else(|| explained(Cause::Unknown, &reader.by))
    }

    /// Explains a change that was committed before a stream started, and that no stream has had.
    fn explain_skipped_change(&self, input: usize, process: &str) -> Option<Explanation> {
        let history = self.history;
        let may_be_undone = self.faults(None).any(|(_, fault)| fault.store.is_some());
        let writes = history.calls_of(input).filter(|call| call.has_effect());
        let usual = self.baseline_calls(input).filter(|call| call.has_effect());
        let commits = Vec::from_iter(writes.filter_map(|call| call.committed));
        if may_be_undone
            || commits.len() < usual.count()
            || history.last_change(input, process).is_some()
        {
            return None;
        }
        let committed = commits.into_iter().max()?;
        let mut starts = history.replication_calls(Replication::Start);
        let start = starts.find(|call| call.by.process() == process && call.at > committed)?;
        // A stream that has no later changes either may only be stuck.
        let mut changes = history.replication_calls(Replication::Change);
        changes.rfind(|call| call.by.process() == process && call.at > start.at)?;
        let text = format!("{} started a replication stream that did not have it", start.by);
        Some(Explanation::new(Cause::ReplicationGap, &start.by).with_fact(start.at, text))
    }
}
