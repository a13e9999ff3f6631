//! Everything that the judge finds in one finished trial with faults.

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::{Diagnosis, diagnose_input};
use crate::extra_success::ExtraSuccess;
use crate::fault::Action;
use crate::trial::{Finished, Round};
use crate::verdict::{Judgment, Violation, bad_rows, judge};

/// Returns the index of the round in which something happened.
pub fn round_at(rounds: &[Round], at: Instant) -> usize {
    rounds.iter().rposition(|round| round.started_at <= at).unwrap_or(0)
}

pub struct Review<'a> {
    pub baseline: &'a Baseline,
    pub trial: &'a Finished,
    pub judgment: Judgment,
    pub(crate) extra_successes: Vec<ExtraSuccess>,
    /// The race that explains one of those.
    race: Option<Diagnosis>,
}

impl<'a> Review<'a> {
    pub fn new(baseline: &'a Baseline, trial: &'a Finished) -> Review<'a> {
        let history = &trial.history;
        let judgment = judge(baseline, history, 0, trial.settled);
        let extra_successes = ExtraSuccess::all(baseline, history, 0..trial.settled);
        let race = ExtraSuccess::diagnose(&extra_successes, baseline, history);
        Review { baseline, trial, judgment, extra_successes, race }
    }

    /// Returns the violations. The user's own rule describes a race better than the copies do.
    pub fn violations(&self) -> Vec<Violation> {
        let mut all = self.judgment.violations(&self.baseline.scope.claims);
        if self.race.is_some() && all.iter().all(|other| matches!(other, Violation::Claim(_))) {
            all.insert(0, Violation::Copies);
        }
        all
    }

    /// Explains one of the violations, for a chosen input if there is one.
    pub fn diagnose(&self, violation: Violation, input: Option<usize>) -> Diagnosis {
        match &self.race {
            Some(race) if violation == Violation::Copies => race.clone(),
            Some(_) | None => {
                diagnose_input(self.baseline, &self.trial.history, &self.judgment, violation, input)
            }
        }
    }

    /// Returns the round whose faults most likely caused a violation.
    pub fn round_of(&self, violation: Violation) -> usize {
        let Review { trial, judgment, .. } = self;
        // A crash can also destroy the outputs of the rounds that had passed before it.
        let mut last_faults = trial.rounds.last().into_iter().flat_map(|round| &round.fired);
        if last_faults.any(|fault| fault.action == Action::DatabaseCrash) {
            return trial.rounds.len() - 1;
        }
        let at = match violation {
            Violation::Claim(Kind::Duplicated) if judgment.has_aborted_output => {
                let all = judgment.of(Kind::Duplicated);
                let aborted = all.filter(|problem| trial.history.is_aborted(problem.input));
                aborted.map(|problem| problem.at).min()
            }
            Violation::Claim(Kind::Duplicated) if let Some(input) = judgment.forbidden.first() => {
                Some(trial.history.inputs()[*input].written)
            }
            Violation::Claim(kind) => judgment.of(kind).map(|problem| problem.at).min(),
            Violation::Check => None,
            Violation::Copies => self
                .extra_successes
                .first()
                .map(|extra| trial.history.inputs()[extra.input].written),
            Violation::Invariant(_) => bad_rows(&trial.history, trial.settled).map(|rows| rows.at),
        };
        round_at(&trial.rounds, at.unwrap_or(Instant::FAR))
    }
}
