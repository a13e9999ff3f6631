//! Compares a violation with the findings that the test file accepts.

use std::collections::BTreeSet;

use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::code::TrialLog;
use crate::coverage::{Example, round_at};
use crate::diagnosis::affected_inputs;
use crate::spec::Accepted;
use crate::verdict::{Judgment, Violation};

#[derive(Clone, Default)]
pub struct Acceptance {
    /// The indexes of the entries that match an affected input.
    pub entries: BTreeSet<usize>,
    /// An affected input that none matches, if others are matched.
    pub other_input: Option<usize>,
}

/// Returns whether an entry can describe a violation, which must be about single inputs.
pub fn is_acceptable(violation: Violation) -> bool {
    matches!(violation, Violation::Claim(kind) if kind != Kind::Changed)
}

impl Acceptance {
    pub fn new(
        accepted: &[Accepted],
        baseline: &Baseline,
        Example { trial, round }: &Example,
        judgment: &Judgment,
        violation: Violation,
    ) -> Acceptance {
        let faults = trial.faults_in(*round..=trial.rounds.len().saturating_sub(1));
        let mut acceptance = Acceptance::default();
        let Violation::Claim(kind) = violation else { return acceptance };
        if !is_acceptable(violation)
            || !judgment.forbidden.is_empty()
            || !accepted.iter().any(|entry| entry.matches_faults(&faults))
        {
            return acceptance;
        }
        let log = TrialLog::new(trial);
        let affected = affected_inputs(baseline, &trial.history, judgment, kind);
        let places = Vec::from_iter(affected.iter().map(|affected| log.place_for(affected.input)));
        let all = affected.iter().zip(&places);
        for (affected, place) in all.clone() {
            let round = round_at(&trial.rounds, affected.at).max(*round);
            let faults = trial.faults_in(round..=round);
            // One logged error may stand for a batch, and a long log is cut.
            let mut alike = all.clone().filter(|(other, _)| {
                other.outputs == affected.outputs && other.cause == affected.cause
            });
            let place = place.as_ref().or_else(|| alike.find_map(|(_, place)| place.as_ref()));
            match accepted.iter().position(|entry| entry.matches(affected, place, &faults)) {
                Some(index) => _ = acceptance.entries.insert(index),
                None => _ = acceptance.other_input.get_or_insert(affected.input),
            }
        }
        acceptance.other_input.take_if(|_| acceptance.entries.is_empty());
        acceptance
    }

    pub fn is_complete(&self) -> bool {
        !self.entries.is_empty() && self.other_input.is_none()
    }
}
