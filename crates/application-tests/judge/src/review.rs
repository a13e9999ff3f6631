//! Everything that the judge finds in one finished trial with faults.

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::{Diagnosis, diagnose_input, diagnose_recovery};
use crate::extra_success::ExtraSuccess;
use crate::fault::Action;
use crate::recovery::RecoveryTime;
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
    pub(crate) recoveries: Vec<RecoveryTime>,
    /// The race that explains one of those.
    race: Option<Diagnosis>,
}

impl<'a> Review<'a> {
    pub fn new(baseline: &'a Baseline, trial: &'a Finished) -> Review<'a> {
        let history = &trial.history;
        let judgment = judge(baseline, history, 0, trial.settled);
        let extra_successes = ExtraSuccess::all(baseline, history, 0..trial.settled);
        let race = ExtraSuccess::diagnose(&extra_successes, baseline, history);
        let recoveries = RecoveryTime::all(baseline, trial);
        Review { baseline, trial, judgment, extra_successes, recoveries, race }
    }

    /// Returns the violations. The user's own rule describes a race better than the copies do.
    pub fn violations(&self) -> Vec<Violation> {
        let mut all = self.judgment.violations(&self.baseline.scope.claims);
        if self.race.is_some() && all.iter().all(|other| matches!(other, Violation::Claim(_))) {
            all.insert(0, Violation::Copies);
        }
        all.extend(self.late_recovery().map(|_| Violation::Recovery));
        all
    }

    pub(crate) fn has_only_duplicates(&self) -> bool {
        self.violations() == [Violation::Claim(Kind::Duplicated)]
    }

    /// Returns the first recovery that took longer than the user allows.
    fn late_recovery(&self) -> Option<&RecoveryTime> {
        let bound = self.baseline.scope.max_recovery?;
        self.recoveries.iter().find(|recovery| recovery.time > bound)
    }

    /// Explains one of the violations, for a chosen input if there is one.
    pub fn diagnose(&self, violation: Violation, input: Option<usize>) -> Diagnosis {
        match &self.race {
            Some(race) if violation == Violation::Copies => race.clone(),
            _ if violation == Violation::Recovery
                && let Some(recovery) = self.late_recovery() =>
            {
                diagnose_recovery(self.trial, recovery)
            }
            Some(_) | None => {
                diagnose_input(self.baseline, &self.trial.history, &self.judgment, violation, input)
            }
        }
    }

    /// Returns the round whose faults most likely caused a violation.
    pub fn round_of(&self, violation: Violation) -> usize {
        let Review { trial, judgment, .. } = self;
        if let Some(recovery) = self.late_recovery().filter(|_| violation == Violation::Recovery) {
            return recovery.round;
        }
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
            Violation::Check | Violation::Recovery => None,
            Violation::Copies => self
                .extra_successes
                .first()
                .map(|extra| trial.history.inputs()[extra.input].written),
            Violation::Invariant(_) => bad_rows(&trial.history, trial.settled).map(|rows| rows.at),
        };
        round_at(&trial.rounds, at.unwrap_or(Instant::FAR))
    }
}
