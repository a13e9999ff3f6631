//! Counts the problems of each round, for the table of classes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;

use crate::baseline::Baseline;
use crate::blind_spots::unjudged_order;
use crate::claim::{Claim, Kind};
use crate::coverage::round_at;
use crate::trial::Finished;
use crate::verdict::{Delivery, Judgment};

/// The results of one round, or the worst of several.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// The number of affected inputs, for each kind that was judged.
    pub counts: BTreeMap<Kind, usize>,
    pub recovery: Option<Duration>,
}

impl Measurement {
    pub fn include(&mut self, other: &Measurement) {
        for (kind, count) in &other.counts {
            let highest = self.counts.entry(*kind).or_default();
            *highest = (*highest).max(*count);
        }
        self.recovery = self.recovery.max(other.recovery);
    }
}

/// Returns a measurement for each round of a trial.
pub fn measure(
    baseline: &Baseline,
    claims: &[Claim],
    trial: &Finished,
    judgment: &Judgment,
) -> Vec<Measurement> {
    let has_order = unjudged_order(baseline, &[Claim { kind: Kind::Reordered, max: 0 }]).is_none();
    let mut measurements = Vec::new();
    for (index, round) in trial.rounds.iter().enumerate() {
        let next = trial.rounds.get(index + 1);
        let end = next.map_or(judgment.results.len(), |next| next.inputs.start);
        let results = judgment.results.get(round.inputs.start..end).unwrap_or_default();
        let is_finished = round.is_complete && !results.iter().any(is_open);
        // A check that has failed may not have printed all tokens.
        let is_counted =
            (next.is_some() || !judgment.has_check_failed) && !trial.history.has_refusal();
        let has_tokens = results.iter().any(|result| !matches!(result, Delivery::NotJudged(_)));
        let has_doubt = next.is_none() && trial.history.doubt.is_some();
        let mut counts = BTreeMap::new();
        for kind in Kind::ALL {
            let is_claimed = kind.bound(claims).is_some();
            let is_judged = match kind {
                Kind::Lost | Kind::Duplicated => has_tokens,
                Kind::Reordered => has_tokens && has_order,
                Kind::Changed => is_claimed && baseline.content.blind_spots().is_empty(),
                Kind::Stuck => is_claimed && !has_doubt,
            };
            let inputs: BTreeSet<usize> = (judgment.of(kind))
                .filter(|problem| round_at(&trial.rounds, problem.at) == index)
                .map(|problem| problem.input)
                .collect_tree();
            let count = inputs.len() + judgment.keys(kind);
            if is_counted && (count > 0 || (is_judged && is_finished)) {
                counts.insert(kind, count);
            }
        }
        measurements.push(Measurement { counts, recovery: round.recovery });
    }
    measurements
}

const fn is_open(delivery: &Delivery) -> bool {
    matches!(delivery, Delivery::NotJudged(reason) if reason.is_open())
}
