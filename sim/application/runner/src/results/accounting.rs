//! Judges and counts a trial with faults, in the same way for a search, a replay and a recording.

use std::time::Duration;

use super::accept::Acceptance;
use super::{Measurement, Results, Suspect, measure};
use crate::baseline::Baseline;
use crate::coverage::{Coverage, Example};
use crate::diagnosis::Cause;
use crate::review::Review;
use crate::spec::Accepted;
use crate::trial::Finished;

#[derive(Clone, Copy)]
pub struct Accounting<'a> {
    pub baseline: &'a Baseline,
    pub accepted: &'a [Accepted],
    pub skipped: &'a [Cause],
    /// The time since the test began.
    pub elapsed: Duration,
}

pub struct JudgedTrial<'a> {
    review: Review<'a>,
    /// One for each round.
    measurements: Vec<Measurement>,
    /// The violations that count, and those that the user has accepted or skipped.
    pub suspects: Vec<Suspect>,
    pub tolerated: Vec<Suspect>,
}

impl<'a> Accounting<'a> {
    pub fn judge(self, trial: &'a Finished) -> JudgedTrial<'a> {
        let Accounting { baseline, accepted, skipped, elapsed } = self;
        let review = Review::new(baseline, trial);
        let measurements = measure(baseline, &baseline.scope.claims, trial, &review.judgment);
        let mut suspects = Vec::new();
        // A missing output may have been meant for a refused server.
        for violation in review.violations().into_iter().filter(|_| !trial.history.has_refusal()) {
            let round = review.round_of(violation);
            let example = Example { trial: trial.clone(), round };
            let acceptance =
                Acceptance::new(accepted, baseline, &example, &review.judgment, violation);
            suspects.push(Suspect {
                diagnosis: review.diagnose(violation, acceptance.other_input),
                example,
                acceptance,
                is_chain: false,
                found_after: elapsed,
                measurement: measurements.get(round).cloned().unwrap_or_default(),
            });
        }
        let tolerated = suspects.extract_if(.., |suspect| suspect.is_skipped_by(skipped)).collect();
        JudgedTrial { review, measurements, suspects, tolerated }
    }
}

impl JudgedTrial<'_> {
    /// Adds it to the results. Their coverage is separate, because running trials may share it.
    pub fn count(&self, results: &mut Results, coverage: &mut Coverage) {
        let trial = self.review.trial;
        results.add_trial(trial);
        results.add_accepted(&self.suspects);
        results.add_accepted(&self.tolerated);
        let ids = trial.rounds.iter().map(|round| round.job.id);
        results.measurements.extend(ids.zip(self.measurements.iter().cloned()));
        if let Some(suspect) = self.suspects.first() {
            results.first_failure.get_or_insert_with(|| suspect.describe_unconfirmed());
        }
        if self.suspects.is_empty() && self.tolerated.is_empty() {
            results.health.add(&self.review);
        }
        let tolerated = self.tolerated.first().filter(|_| self.suspects.is_empty());
        coverage.add(&self.review, tolerated.map(|suspect| suspect.diagnosis.cause));
    }
}
