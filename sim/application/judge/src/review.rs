//! Everything that the judge finds in one finished trial with faults.

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::{Diagnosis, diagnose_input, diagnose_lasting_failure, diagnose_recovery};
use crate::extra_success::ExtraSuccess;
use crate::fault::Action;
use crate::health::LastingFailure;
use crate::recovery::RecoveryTime;
use crate::survey::repeated_additions;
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
    pub lasting_failure: Option<LastingFailure>,
    /// The race that explains one of those.
    race: Option<Diagnosis>,
}

impl<'a> Review<'a> {
    pub fn new(baseline: &'a Baseline, trial: &'a Finished) -> Review<'a> {
        let history = &trial.history;
        let mut judgment = judge(baseline, history, 0, trial.settled);
        // A repeated row says more than the total beside it.
        if judgment.violations(&baseline.scope.claims).is_empty() {
            judgment.problems.extend(repeated_additions(baseline, history, trial.settled));
            judgment.keep_harmful_duplicates(&baseline.scope, history);
        }
        let lasting_failure = LastingFailure::find(baseline, trial, &judgment);
        let extra_successes = ExtraSuccess::all(baseline, history, 0..trial.settled);
        let race = ExtraSuccess::diagnose(&extra_successes, baseline, history);
        let recoveries = RecoveryTime::all(baseline, trial);
        Review { baseline, trial, judgment, extra_successes, recoveries, lasting_failure, race }
    }

    /// Returns the violations. The user's own rule describes a race better than the copies do.
    pub fn violations(&self) -> Vec<Violation> {
        let mut all = self.judgment.violations(&self.baseline.scope.claims);
        if self.race.is_some() && all.iter().all(|other| matches!(other, Violation::Claim(_))) {
            all.insert(0, Violation::Copies);
        }
        if self.missing_recovery().is_some() || self.late_recovery().is_some() {
            all.push(Violation::Recovery);
        }
        all
    }

    pub(crate) fn has_only_duplicates(&self) -> bool {
        self.violations() == [Violation::Claim(Kind::Duplicated)]
    }

    /// Returns whether the default claim about recoveries applies. `--skip stuck` removes it too.
    fn forbids_stalls(&self) -> bool {
        let scope = &self.baseline.scope;
        scope.intent.forbids_harm && scope.claims(Kind::Stuck)
    }

    /// Returns the first recovery that took longer than the claims allow.
    pub(crate) fn late_recovery(&self) -> Option<&RecoveryTime> {
        self.recoveries.iter().find(|recovery| match self.baseline.scope.max_recovery {
            Some(bound) => recovery.time > bound,
            None => self.forbids_stalls() && recovery.is_stall(),
        })
    }

    /// Returns the inputs that still failed long after a fault, if the claims forbid that.
    pub(crate) fn missing_recovery(&self) -> Option<&LastingFailure> {
        self.lasting_failure.as_ref().filter(|failure| failure.is_total() && self.forbids_stalls())
    }

    /// Explains one of the violations, for a chosen input if there is one.
    pub fn diagnose(&self, violation: Violation, input: Option<usize>) -> Diagnosis {
        match &self.race {
            Some(race) if violation == Violation::Copies => race.clone(),
            _ if violation == Violation::Recovery
                && let Some(failure) = self.missing_recovery() =>
            {
                diagnose_lasting_failure(self.trial, failure)
            }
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
        let unrecovered = (self.missing_recovery().map(|failure| failure.round))
            .or(self.late_recovery().map(|recovery| recovery.round));
        if let Some(round) = unrecovered.filter(|_| violation == Violation::Recovery) {
            return round;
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
