//! Replaces faults that have triggered a race by chance with a fault that forces the same order.

use super::Attempt;
use crate::baseline::Baseline;
use crate::fault::{Action, Fault};
use crate::results::Suspect;
use crate::search::{Search, SearchError};

impl Search<'_> {
    /// Returns the reruns with a race fault, if they all fail for the same cause as the suspect.
    pub(super) fn attempt_as_race(
        &self,
        baseline: &Baseline,
        suspect: &Suspect,
    ) -> Result<Option<Attempt>, SearchError> {
        let Some(interleaving) = &suspect.diagnosis.interleaving else { return Ok(None) };
        let is_race = suspect.example.faults().iter().any(|fault| fault.action == Action::Race);
        if is_race || !self.is_chosen(Action::Race) {
            return Ok(None);
        }
        let mut faults = vec![interleaving.fault.clone()];
        let process = &interleaving.fault.process;
        if interleaving.has_two_instances && baseline.instance_count(process) == 1 {
            if !self.is_chosen(Action::Join) {
                return Ok(None);
            }
            faults.insert(0, Fault::without_request(Action::Join, process));
        }
        let is_same = |attempt: &Attempt| attempt.always_has_cause(suspect.diagnosis.cause);
        self.try_replacement(baseline, &faults, suspect, is_same)
    }
}
