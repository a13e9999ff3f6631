//! Collects the symptoms of all trials that have harmed no input.

use std::collections::BTreeMap;

use crate::code::TrialLog;
use crate::fault::describe_all;
use crate::health::{Symptom, SymptomKind, symptoms};
use crate::history::EventKind;
use crate::review::{Review, round_at};
use crate::trial::Finished;

/// A symptom, with the faults after which it was first seen.
#[derive(Clone, Debug)]
pub struct Observed {
    pub text: String,
    pub faults: String,
    pub count: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Health(pub BTreeMap<SymptomKind, Observed>);

/// Returns the exits that directly follow an error with a stack trace.
fn crashes(trial: &Finished) -> Vec<Symptom> {
    let events = trial.history.events.iter();
    let exits = Vec::from_iter(events.filter(|event| matches!(event.kind, EventKind::Exited(_))));
    if exits.is_empty() {
        return Vec::new();
    }
    let log = TrialLog::new(trial);
    let crashes = exits.into_iter().filter_map(|exit| {
        let (error, place) = log.uncaught_error(exit)?;
        let at = place.as_ref().map(|place| format!(" at {place}")).unwrap_or_default();
        Some(Symptom {
            kind: SymptomKind::Crashed(place.map(|it| it.to_string()).unwrap_or_default()),
            at: exit.at,
            text: format!("{} exited{at} with `{error}`", exit.instance.process()),
        })
    });
    crashes.collect()
}

impl Health {
    pub fn add(&mut self, review: &Review<'_>) {
        let trial = review.trial;
        let others = symptoms(trial, review.lasting_failure.as_ref());
        for Symptom { kind, at, text } in others.into_iter().chain(crashes(trial)) {
            let round = round_at(&trial.rounds, at);
            let faults = || describe_all(&trial.faults_in(round..=round));
            let seen = self.0.entry(kind);
            seen.or_insert_with(|| Observed { text, faults: faults(), count: 0 }).count += 1;
        }
    }
}
