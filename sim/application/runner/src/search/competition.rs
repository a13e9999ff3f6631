//! Keeps competition out of the baseline, and then tests it without any fault.

use super::adapt::Attempt;
use super::{Search, SearchError, advice};
use crate::baseline::Baseline;
use crate::plan::{Case, Position};
use crate::process::lock;
use crate::results::Results;
use crate::spec::Test;
use crate::trial::{Context, End, Finished, Job};

/// Returns the test with one instance of each process but some.
fn with_one_instance(test: &Test, exceptions: &[&str]) -> Test {
    let mut test = test.clone();
    for process in test.processes.iter_mut().filter(|process| !exceptions.contains(&&*process.name))
    {
        process.instances = Some(1);
    }
    test
}

impl Attempt {
    /// Returns the number of entities that reach no output, or `None` without a baseline.
    fn unprocessed(&self) -> Option<usize> {
        let baseline = self.baseline.as_ref()?;
        let history = &baseline.history;
        let has_result = |input: usize| {
            if baseline.is_check_only() {
                history.is_finished(input)
            } else {
                baseline.has_output(input)
            }
        };
        Some(
            (0..baseline.count())
                .filter(|input| !history.entity_of(*input).any(has_result))
                .count(),
        )
    }

    fn processes_more_than(&self, other: &Attempt) -> bool {
        self.unprocessed().unwrap_or(usize::MAX) < other.unprocessed().unwrap_or(usize::MAX)
    }
}

impl Search<'_> {
    /// Derives the baseline with as few instances as the application needs.
    pub(super) fn run_without_competition(&self) -> Result<Attempt, SearchError> {
        let test = self.context.test;
        let context = &Context { test: &with_one_instance(test, &[]), ..*self.context };
        let mut best = Search { context, ..*self }.adapt_inputs()?;
        let replicated = test.processes.iter().filter(|process| process.instances > Some(1));
        let replicated = Vec::from_iter(replicated.map(|process| &*process.name));
        let mut candidates = Vec::from_iter(replicated.chunks(1));
        candidates.extend((replicated.len() > 1).then_some(&replicated[..]));
        for processes in candidates {
            if self.may_need_instances(&best) {
                best = self.try_instances(best, processes)?;
            }
        }
        if let Some(baseline) = &mut best.baseline {
            for process in &test.processes {
                let count = process.instances.and_then(|count| count.try_into().ok());
                baseline.instances.insert(process.name.to_string(), count.unwrap_or(1));
            }
            if let Some(source) = best.results.source.as_mut().filter(|_| !replicated.is_empty()) {
                source.scope.ignored.fields.extend(baseline.instance_fields());
                baseline.content.ignored.clone_from(&source.scope.ignored.fields);
            }
            // If that is wrong, the first trial with all instances shows it.
            baseline.can_coexist |= replicated.len() == test.processes.len();
        }
        Ok(best)
    }

    /// Returns whether work was left undone, as when each instance has a fixed share of the inputs.
    fn may_need_instances(&self, attempt: &Attempt) -> bool {
        let has_wrong_commit = (lock(&self.monitor.finding).as_ref())
            .is_some_and(|finding| finding.trial.history.evaluations.violation.is_some());
        attempt.unprocessed() != Some(0)
            && !has_wrong_commit
            && !attempt.lacks_server()
            && self.has_time()
    }

    /// Repeats the runs with all instances of some processes, and returns the better attempt.
    fn try_instances(&self, first: Attempt, processes: &[&str]) -> Result<Attempt, SearchError> {
        (self.console.line)(&format!(
            "with one instance, not every input had an output; trying all instances of {}",
            processes.join(" and ")
        ));
        let first_failure = &self.context.shared.first_failure;
        let finding = lock(&self.monitor.finding).take();
        let failure = lock(first_failure).take();
        let context =
            &Context { test: &with_one_instance(self.context.test, processes), ..*self.context };
        let second = Search { context, ..*self }.try_inputs(first.inputs.clone())?;
        // The test has then caused the earlier failures itself, by leaving out instances.
        if second.processes_more_than(&first) || lock(&self.monitor.finding).is_some() {
            return Ok(second);
        }
        *lock(&self.monitor.finding) = finding;
        if let Some(failure) = failure {
            self.note_failure(failure);
        }
        Ok(first)
    }

    /// Runs all instances and simultaneous copies without a fault, unless the baseline had them.
    pub(super) fn run_with_competition(
        &self,
        baseline: &Baseline,
    ) -> Result<Option<Finished>, SearchError> {
        if !baseline.lacks_competition() {
            return Ok(None);
        }
        let job = Job { id: Job::UNPLANNED, case: Case::new(Vec::new(), Position::Middle, true) };
        let activity = "running all instances and copies together, without faults";
        self.run_control(baseline, &[job].into(), activity, self.deadline)
    }

    /// Returns whether that trial has ended so that faults can follow, or records why not.
    pub(super) fn works_with_competition(&self, trial: &Finished, results: &mut Results) -> bool {
        if trial.end != End::Settled {
            results.undecided.push(advice::failed_run(self.context.test, trial));
        }
        trial.end == End::Settled
    }
}
