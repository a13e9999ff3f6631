//! Finds signs that an application is unwell, in the history alone.
//!
//! If one of them harms an input, that is a violation. The others are listed with the verdict.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::fault::{Action, Fault};
use crate::history::{Commit, CommitIndex, History, describe_duration};
use crate::tokens::token;
use crate::trial::{Finished, Round};
use crate::verdict::{Delivery, Judgment};

/// How long after a fault a service may still give up on inputs. The circuit breakers of
/// Resilience4j, Polly and gobreaker stay open for at most a minute by default.
pub const MAX_FAILING_TIME: Duration = Duration::from_mins(5);
/// A smaller increase of threads or descriptors may only fill a pool.
const MIN_GROWTH: usize = 100;
/// Recurring rebalances come only at every heartbeat. Their round has filled the pools beforehand.
const MIN_RECURRING_GROWTH: usize = 40;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum SymptomKind {
    /// An instance ended with an uncaught error, at this place or with this text.
    Crashed(String),
    Failing,
    Grew,
    Rewound,
    Unfetched,
}

#[derive(Clone, Debug)]
pub struct Symptom {
    pub kind: SymptomKind,
    pub at: Instant,
    pub text: String,
}

/// Returns whether the application has given up on an input that has its outputs without faults.
pub fn has_failed(baseline: &Baseline, history: &History, input: usize, result: Delivery) -> bool {
    let normal = &baseline.history.inputs()[input % baseline.count()];
    let is_rejected = history.inputs()[input].failure().is_some()
        && normal.failure().is_none()
        && history.copies_of(input).len() == 1;
    baseline.has_output(input) && (result == Delivery::Diverted || is_rejected)
}

/// The inputs that failed although their fault had ended [`MAX_FAILING_TIME`] earlier.
#[derive(Clone, Debug)]
pub struct LastingFailure {
    pub round: usize,
    pub failed: Vec<usize>,
    /// The number of the late inputs that could have had an output.
    sent: usize,
}

impl LastingFailure {
    pub fn find(baseline: &Baseline, trial: &Finished, judgment: &Judgment) -> Option<Self> {
        trial.rounds.iter().enumerate().find_map(|(index, round)| {
            let next = trial.rounds.get(index + 1);
            let end = next.map_or(judgment.results.len(), |next| next.inputs.start);
            let late = (round.first_late_input?..end).filter(|input| baseline.has_output(*input));
            let failed = Vec::from_iter(late.clone().filter(|input| {
                has_failed(baseline, &trial.history, *input, judgment.results[*input])
            }));
            (!failed.is_empty()).then(|| LastingFailure {
                round: index,
                failed,
                sent: late.count(),
            })
        })
    }

    /// Returns whether none has succeeded. A circuit breaker lets only some through at first.
    pub const fn is_total(&self) -> bool {
        self.failed.len() == self.sent
    }
}

impl Display for LastingFailure {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (failed, sent) = (self.failed.len(), self.sent);
        let time = describe_duration(MAX_FAILING_TIME);
        write!(f, "{time} after the fault had ended, {failed} of {sent} new inputs still failed")
    }
}

/// Returns when the test took the application's position away, after which it rightly goes back.
fn reset_at(history: &History) -> Instant {
    let reset = history.events.iter().find(|event| {
        event
            .fault()
            .is_some_and(|it| matches!(it.action, Action::ExpireOffsets | Action::Retention))
    });
    reset.map_or(Instant::FAR, |event| history.round_start(event.at))
}

/// Finds an input that a process fetched again although it had committed it in an earlier round.
/// Within one round, a delayed commit can explain that.
fn rewind(history: &History) -> Option<(Instant, String)> {
    let reset_at = reset_at(history);
    let commits = CommitIndex::new(&history.commits);
    history.inputs().iter().enumerate().find_map(|(input, trace)| {
        let record = trace.records.first().filter(|_| trace.is_in_log())?;
        let Commit { at: committed, by, .. } = commits.first_past(record)?;
        let fetch = trace.fetches.iter().find(|fetch| {
            fetch.topic == record.partition.topic
                && fetch.by.process() == by.process()
                && fetch.at < reset_at
                && history.round_start(fetch.at) > *committed
                && history
                    .commits_past(record)
                    .iter()
                    .all(|it| it.at < history.round_start(fetch.at))
        })?;
        let (token, partition) = (token(input), &record.partition);
        let text =
            format!("{} went back in {partition} to input {token}, which was committed", fetch.by);
        Some((fetch.at, text))
    })
}

/// Finds a commit that passes an input which no instance of its process had received.
fn commit_without_fetch(history: &History) -> Option<(Instant, String)> {
    let commits = CommitIndex::new(&history.commits);
    history.inputs().iter().enumerate().find_map(|(input, trace)| {
        let record = trace.records.first().filter(|_| trace.is_in_log())?;
        let Commit { at, by, of, offset, .. } = commits.first_past(record)?;
        let is_fetched = trace.fetches.iter().any(|fetch| fetch.by.process() == by.process());
        (!is_fetched && !history.is_aborted(input)).then(|| {
            let token = token(input);
            (
                *at,
                format!("{by} committed offset {offset} of {of}, and never fetched input {token}"),
            )
        })
    })
}

/// Finds an instance that has many more threads or descriptors after a round than before it.
fn growth(round: &Round) -> Option<(Instant, String)> {
    let [before, .., after] = &round.resources[..] else { return None };
    let has_recurred = round.fired.iter().any(Fault::is_recurring);
    let least = if has_recurred { MIN_RECURRING_GROWTH } else { MIN_GROWTH };
    before.iter().find_map(|(instance, before)| {
        let after = after.get(instance)?;
        let counts = [
            ("threads", before.threads, after.threads),
            ("connections", before.connections, after.connections),
            ("open files", before.files, after.files),
        ];
        let (name, from, to) =
            counts.into_iter().find(|(_, from, to)| *to >= from + least.max(*from))?;
        let text = format!("{instance} had {to} {name} once it had caught up, and {from} before");
        Some((round.started_at, text))
    })
}

/// Returns the first symptom of each kind. Crashes need the log, which the judge does not read.
pub fn symptoms(trial: &Finished, lasting_failure: Option<&LastingFailure>) -> Vec<Symptom> {
    let failing = lasting_failure.map(|it| (trial.rounds[it.round].started_at, it.to_string()));
    let all = [
        (SymptomKind::Failing, failing),
        (SymptomKind::Grew, trial.rounds.iter().find_map(growth)),
        (SymptomKind::Rewound, rewind(&trial.history)),
        (SymptomKind::Unfetched, commit_without_fetch(&trial.history)),
    ];
    all.into_iter()
        .filter_map(|(kind, it)| it.map(|(at, text)| Symptom { kind, at, text }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::Builder;
    use crate::plan::{Case, Position};
    use crate::trial::{Job, Resources};

    #[test]
    fn only_a_large_increase_in_one_instance_is_a_symptom() {
        let growth_of = |before, after, instance: &str| {
            let job = Job { id: 0, case: Case::new(Vec::new(), Position::Middle, true) };
            let mut round = Builder::new().finish(job).rounds.remove(0);
            let with = |threads| Resources { threads, ..Resources::default() };
            round.resources.push([("app#1".into(), with(before))].into());
            round.resources.push([(instance.into(), with(after))].into());
            growth(&round).map(|(_, text)| text)
        };
        assert!(growth_of(9, 1_509, "app#1").unwrap().contains("had 1509 threads"));
        for (before, after, instance) in [(9, 99, "app#1"), (300, 500, "app#1"), (9, 900, "app#2")]
        {
            assert_eq!(growth_of(before, after, instance), None);
        }
    }

    #[test]
    fn a_commit_is_a_symptom_only_if_it_passes_an_input_that_was_not_fetched() {
        let mut app = Builder::new();
        assert!(commit_without_fetch(&app.inputs(4).fetch(0..2).commit(2).history).is_none());
        let (_, text) = commit_without_fetch(&app.commit(4).history).unwrap();
        assert!(text.ends_with(&format!("never fetched input {}", token(2))), "{text}");
    }
}
