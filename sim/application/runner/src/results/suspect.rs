//! A violation that one trial has shown.

use std::time::Duration;

use super::{Acceptance, Measurement};
use crate::coverage::Example;
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::describe_all;
use crate::undecided::{ReasonId, UndecidedReason};

/// A violation that has not been confirmed.
#[derive(Clone)]
pub struct Suspect {
    pub diagnosis: Diagnosis,
    pub example: Example,
    pub found_after: Duration,
    /// That of the example's round.
    pub measurement: Measurement,
    pub acceptance: Acceptance,
    /// Whether its faults were drawn at random, so that most of them play no part.
    pub is_chain: bool,
}

impl Suspect {
    /// Returns whether the user tolerates it, by an entry or by its cause.
    pub fn is_skipped_by(&self, causes: &[Cause]) -> bool {
        self.acceptance.is_complete() || self.diagnosis.is_skipped_by(causes)
    }

    pub fn describe_unconfirmed(&self) -> UndecidedReason {
        let hint = if self.example.trial.history.clock.is_simulated() {
            "; if the simulated clock has caused that, pass --clock real"
        } else {
            ""
        };
        ReasonId::NotReproduced.with(format!(
            "in one trial, {} after {}, and no rerun has confirmed it{hint}",
            self.diagnosis.summary,
            describe_all(self.example.faults())
        ))
    }

    /// Returns the number of its case.
    pub fn id(&self) -> usize {
        self.example.trial.rounds.get(self.example.round).map_or(0, |round| round.job.id)
    }
}
