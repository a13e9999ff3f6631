//! Runs the trials that confirm a failure, which are not in the plan.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use seedlog::collections::CompactSort as _;

use super::RERUNS;
use crate::baseline::Baseline;
use crate::clock::Conditions;
use crate::coverage::Coverage;
use crate::fault::Fault;
use crate::plan::{Case, Position};
use crate::report::describe_rounds;
use crate::search::scheduler::{self, Jobs, Repetition};
use crate::search::{Search, SearchError, lock};
use crate::trial::{self, Context, End, Finished, Job, Seed, State, run_with_faults};

/// Splits the faults of a replay file into its rounds. There is at least one.
pub(super) fn rounds_of(faults: &[Fault], id: usize) -> VecDeque<Job> {
    let mut rounds: Vec<&[Fault]> = faults.chunk_by(|_, next| !next.new_round).collect();
    if rounds.is_empty() {
        rounds.push(&[]);
    }
    let case = |faults: &[Fault]| Case {
        faults: faults.to_vec(),
        position: Position::Middle,
        is_essential: true,
    };
    rounds.into_iter().map(|faults| Job { id, case: case(faults) }).collect()
}

/// Returns whether all faults of a trial had their effect, and all its inputs were decided.
pub(super) fn has_result(trial: &Finished, faults: &[Fault]) -> bool {
    trial.rounds.len() == rounds_of(faults, 0).len()
        && trial.rounds.iter().all(|round| round.is_complete && round.miss.is_none())
}

/// The remaining rounds of a rerun.
struct Rerun<'a> {
    is_aborted: &'a dyn Fn() -> bool,
    rounds: Mutex<VecDeque<Job>>,
    waits_longer: bool,
}

impl trial::Schedule for Rerun<'_> {
    fn next(&self, _: State) -> Option<Job> {
        lock(&self.rounds).pop_front()
    }

    fn is_aborted(&self, _: &Job) -> bool {
        (self.is_aborted)()
    }

    fn is_rerun(&self) -> bool {
        self.waits_longer
    }
}

/// A trial to run.
#[derive(Clone, Copy)]
pub(super) struct Planned<'a> {
    pub faults: &'a [Fault],
    pub conditions: Conditions,
}

/// Runs one trial with at least one round.
pub(super) fn run_trial(
    context: &Context<'_>,
    baseline: &Baseline,
    mut rounds: VecDeque<Job>,
    waits_longer: bool,
    is_aborted: &dyn Fn() -> bool,
) -> Result<Finished, SearchError> {
    let first = rounds.pop_front().expect("there is a round");
    let rest = Rerun { is_aborted, rounds: rounds.into(), waits_longer };
    Ok(run_with_faults(context, baseline, first, &rest)?)
}

impl Search<'_> {
    /// Returns the conditions of the rerun with some index.
    pub(super) fn conditions(&self, index: usize) -> Conditions {
        let test = self.context.test;
        let test_seed = test.spec.schedule_seed.unwrap_or(self.scope().seed);
        // The recorded trial was a rerun too, and a replay needs other seeds.
        let recorded = test.spec.trial.as_ref().map_or(0, |trial| trial.seed);
        let seed = Seed::of_rerun(test_seed.wrapping_add(recorded.into()), index);
        Conditions { seed: seed.0, is_rerun: true, repeats_loss: test.repeats_loss }
    }

    /// Returns a search whose reruns end after some time at the latest.
    pub(super) fn limited_to(&self, time: Option<Duration>) -> Search<'_> {
        let end = time.map(|time| Instant::now() + time);
        Search { rerun_deadline: end.into_iter().chain(self.rerun_deadline).min(), ..*self }
    }

    /// Returns a function that tells whether the reruns are interrupted or out of time.
    pub(super) fn stop_condition(&self) -> impl Fn() -> bool + Sync {
        let is_interrupted = self.context.workspace.is_interrupted;
        let deadline = self.rerun_deadline;
        move || is_interrupted() || deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// Runs the reruns with some indexes, each of which has its own seed.
    pub(super) fn repeat(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        indexes: Range<usize>,
        activity: &str,
    ) -> Result<Vec<Finished>, SearchError> {
        let planned = indexes.map(|index| Planned { faults, conditions: self.conditions(index) });
        self.run_each(baseline, &Vec::from_iter(planned), activity)
    }

    /// Returns the trials in order. The rounds of each have its index as their ID.
    pub(super) fn run_each(
        &self,
        baseline: &Baseline,
        planned: &[Planned<'_>],
        activity: &str,
    ) -> Result<Vec<Finished>, SearchError> {
        let context = self.context;
        let times = planned.len();
        let monitor = self.monitor;
        let rerun = |index: usize, is_aborted: &dyn Fn() -> bool| {
            let Planned { faults, conditions } = planned[index];
            let mut test = context.test.clone();
            test.repeats_loss = conditions.repeats_loss;
            let context = &Context { test: &test, seed: Seed(conditions.seed), ..*context };
            let rounds = rounds_of(faults, index);
            monitor.accept(run_trial(context, baseline, rounds, conditions.is_rerun, is_aborted)?)
        };
        let should_stop = self.stop_condition();
        let work = Repetition::new(times, &should_stop, &rerun);
        // All reruns start at once unless the user has limited the trials.
        let jobs = Jobs { min: self.jobs.max.min(RERUNS), ..self.jobs };
        let mut trials = Vec::new();
        let mut keep = |trial: Finished| {
            for line in describe_rounds(&trial, &Coverage::default()) {
                (self.console.detail)(&line);
            }
            trials.push(trial);
        };
        let show_progress = || match jobs.max {
            1 => {
                let number = times - work.left.load(Ordering::Relaxed);
                (self.console.progress)(&format!("{activity} ({number} of {times})"));
            }
            _ => (self.console.progress)(activity),
        };
        scheduler::run(&work, jobs, &mut keep, &show_progress)?;
        trials.retain(|trial| !matches!(trial.end, End::Aborted(_)));
        trials.compact_sort_by_key(|trial| trial.rounds.first().map(|round| round.job.id));
        Ok(trials)
    }
}
