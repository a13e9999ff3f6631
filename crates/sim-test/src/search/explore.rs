//! Runs the planned cases and then random pairs, until one fails repeatedly or the time is up.

use std::cell::Cell;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::confirm::{Doubtful, InputLimit, Suspect};
use super::progress::Progress;
use super::scheduler::{self, Work};
use super::shrink::has_workload;
use super::{Finding, Monitor, Results, Search, SearchError, Undecided, lock};
use crate::baseline::Baseline;
use crate::blind_spots::{blind_spots, unjudged_order, untested_rules};
use crate::claim::Kind;
use crate::clock;
use crate::coverage::{Coverage, Extent, Status};
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::{Action, Fault, main_fault};
use crate::plan::{Case, SLOW_START};
use crate::report::{describe_requests, describe_rounds, number};
use crate::trial::{Context, Finished, Job, Miss, Schedule, State, run_with_faults};
use crate::undecided::UndecidedReason;
use crate::untested;
use crate::verdict::Violation;

/// After a failure, how long the more promising cases before it may go on. One of them may have a
/// simpler cause.
const GRACE: Duration = Duration::from_secs(3);
/// With `--keep-going`, the number of failures with one cause that are kept for confirmation.
const SUSPECTS_PER_CAUSE: usize = 2;
/// One in this many trials without an essential case has an ordered schedule.
const ORDERED_EVERY: usize = 3;

/// The first failure of a search that stops at one.
#[derive(Clone, Copy)]
struct Failure {
    id: usize,
    at: Instant,
}

struct Exploration<'a> {
    context: &'a Context<'a>,
    baseline: &'a Baseline,
    monitor: &'a Monitor,
    coverage: Mutex<Coverage>,
    /// The cases that run when no other is left.
    deferred: Mutex<Vec<usize>>,
    cores: usize,
    extent: Extent,
    /// When the time is up for the other cases, and for the essential ones.
    soft_deadline: Instant,
    deadline: Instant,
    failure: Mutex<Option<Failure>>,
    progress: Mutex<Progress>,
    /// The number of trials that could have had either schedule.
    optional_trials: AtomicUsize,
}

impl Exploration<'_> {
    fn should_stop(&self) -> bool {
        (self.context.workspace.is_interrupted)() || Instant::now() >= self.deadline
    }

    fn take(&self, state: Option<State>) -> Option<Job> {
        if self.should_stop() || lock(&self.failure).is_some() {
            return None;
        }
        let mut coverage = lock(&self.coverage);
        let has_time = Instant::now() < self.soft_deadline;
        coverage.extent = if has_time { self.extent } else { Extent::Essential };
        let job = coverage.take(state)?;
        lock(&self.progress).ended.remove(&job.id);
        Some(job)
    }

    /// Returns whether a case takes minutes of real time.
    fn is_slow(&self, case: &Case) -> bool {
        case.is_long() && !self.context.clock.is_simulated()
    }

    /// Chooses the schedule of a trial. An ordered one could hide a race from an essential case.
    fn schedule_for(&self, first: &Job) -> clock::Schedule {
        if first.case.is_essential || !self.context.clock.is_simulated() {
            return clock::Schedule::Overlapping;
        }
        let count = self.optional_trials.fetch_add(1, Ordering::Relaxed) + 1;
        if !count.is_multiple_of(ORDERED_EVERY) {
            return clock::Schedule::Overlapping;
        }
        let seed = u64::from(self.context.test.spec.seed.unwrap_or(1));
        clock::Schedule::Ordered { seed: seed + number(count / ORDERED_EVERY) }
    }

    fn progress(&self) -> String {
        let coverage = lock(&self.coverage);
        let Exploration { baseline, extent, soft_deadline, deadline, .. } = *self;
        lock(&self.progress).describe(baseline, &coverage, extent, soft_deadline, deadline)
    }
}

/// The cases of one trial.
struct Cases<'a> {
    exploration: &'a Exploration<'a>,
    schedule: clock::Schedule,
    has_one_round: bool,
    /// The entry of the current round.
    current: Cell<usize>,
}

impl Schedule for Cases<'_> {
    fn next(&self, state: State) -> Option<Job> {
        lock(&self.exploration.progress).ended.insert(self.current.get());
        if self.has_one_round {
            return None;
        }
        let job = self.exploration.take(Some(state))?;
        if job.case.is_essential && self.schedule != clock::Schedule::Overlapping {
            lock(&self.exploration.coverage).entries[job.id].status = Status::Waiting;
            return None;
        }
        self.current.set(job.id);
        Some(job)
    }

    fn is_aborted(&self, current: &Job) -> bool {
        let exploration = self.exploration;
        let is_optional = !current.case.is_essential && !exploration.is_slow(&current.case);
        exploration.should_stop()
            || (is_optional && Instant::now() >= exploration.soft_deadline)
            || self.is_cancelled(current)
    }

    fn is_cancelled(&self, current: &Job) -> bool {
        let exploration = self.exploration;
        (exploration.context.workspace.is_interrupted)()
            || lock(&exploration.failure).is_some_and(|failure| {
                current.case.is_long() || current.id >= failure.id || failure.at.elapsed() > GRACE
            })
    }

    fn is_rerun(&self) -> bool {
        false
    }
}

impl Work for Exploration<'_> {
    type Task = Job;

    fn next(&self) -> Option<Job> {
        self.take(None).or_else(|| {
            if self.should_stop() || lock(&self.failure).is_some() {
                return None;
            }
            let id = lock(&self.deferred).pop()?;
            Some(Job { id, case: lock(&self.coverage).entries[id].case.clone() })
        })
    }

    fn next_in_background(&self) -> Option<Job> {
        if self.should_stop() || lock(&self.failure).is_some() {
            return None;
        }
        let entries = &mut lock(&self.coverage).entries;
        let id = entries
            .iter()
            .position(|entry| entry.status == Status::Waiting && self.is_slow(&entry.case))?;
        entries[id].status = Status::Running;
        Some(Job { id, case: entries[id].case.clone() })
    }

    fn run(&self, job: Job) -> Result<Finished, SearchError> {
        let schedule = self.schedule_for(&job);
        let cases = Cases {
            exploration: self,
            schedule,
            has_one_round: self.is_slow(&job.case),
            current: job.id.into(),
        };
        let context = Context { schedule, ..*self.context };
        let trial = run_with_faults(&context, self.baseline, job, &cases)?;
        self.monitor.accept(trial)
    }

    fn is_ramping_up(&self) -> bool {
        let per_core = if self.baseline.timing.startup > SLOW_START { 1 } else { 3 };
        self.context.starting.load(Ordering::Relaxed) >= self.cores * per_core
    }

    fn cancel(&self) {
        *lock(&self.failure) = Some(Failure { id: 0, at: Instant::now() });
    }
}

/// What makes two failures the same finding.
#[derive(PartialEq, Eq)]
struct Identity {
    violation: Violation,
    cause: Cause,
    /// The main fault, if the cause is unknown.
    action: Option<Action>,
}

impl Identity {
    fn of(diagnosis: &Diagnosis, faults: &[Fault]) -> Identity {
        let Diagnosis { violation, cause, .. } = *diagnosis;
        let action =
            main_fault(faults).filter(|_| cause == Cause::Unknown).map(|fault| fault.action);
        Identity { violation, cause, action }
    }

    fn of_suspect(suspect: &Suspect) -> Identity {
        Identity::of(&suspect.diagnosis, suspect.example.faults())
    }

    fn of_finding(finding: &Finding) -> Identity {
        Identity::of(&finding.diagnosis, &finding.faults)
    }
}

/// The failures that the number of their inputs explains.
#[derive(Default)]
struct Dismissed {
    limits: Vec<InputLimit>,
    cases: Vec<usize>,
}

impl Dismissed {
    fn explains(&self, failure: &Doubtful) -> bool {
        self.limits.iter().any(|limit| limit.explains(failure))
    }
}

fn doubtful(baseline: &Baseline, suspect: &Suspect) -> Option<Doubtful> {
    Doubtful::of(baseline, &suspect.diagnosis, &suspect.example.trial, suspect.example.faults())
}

impl Search<'_> {
    pub(super) fn explore(
        &self,
        baseline: &Baseline,
        results: &mut Results,
    ) -> Result<(), SearchError> {
        let test = self.context.test;
        if let Some(reason) = unjudged_order(baseline, &test.claims)
            && test.claims.iter().all(|claim| matches!(claim.kind, Kind::Reordered | Kind::Stuck))
        {
            results.undecided.push(Undecided::new(reason));
            return Ok(());
        }
        let speed =
            results.sample.as_ref().and_then(|normal| normal.trial.observations.clock.idle_speed);
        let reasons = self.doubts(baseline);
        for reason in blind_spots(baseline, &test.claims).iter().chain(&reasons) {
            (self.console.line)(&format!("warning: {reason}"));
        }
        for warning in untested::warnings(baseline) {
            (self.console.line)(&format!("warning: {warning}"));
        }
        let plan = self.plan(baseline, speed.unwrap_or(1));
        let deadline = self.deadline_for(&plan);
        // A small shard may have no essential case, and cannot hold without any case.
        let is_all_optional = plan.cases.iter().all(|case| !case.is_essential);
        let extent = match test.extent {
            Extent::Essential if is_all_optional => Extent::Plan,
            Extent::Essential | Extent::Plan | Extent::Unlimited => test.extent,
        };
        let mut coverage = Coverage::new(plan);
        let exploration = Exploration {
            context: self.context,
            baseline,
            monitor: self.monitor,
            deferred: Mutex::new(self.defer(&mut coverage)),
            coverage: Mutex::new(coverage),
            cores: self.jobs.min,
            extent,
            soft_deadline: self.soft_deadline,
            deadline,
            failure: Mutex::new(None),
            progress: Mutex::new(Progress::new(speed.unwrap_or(1), self.jobs.min)),
            optional_trials: AtomicUsize::new(0),
        };
        // Records that are out of order without any fault need none to be shown.
        let mut suspects = Vec::new();
        if let Some(normal) = &results.sample {
            suspects = self.suspects_in(baseline, &normal.trial);
        }
        // No fault can make up for a mistake in the test.
        let mut can_search = untested_rules(baseline).is_empty();
        if let Some(trial) = self.run_with_competition(baseline)? {
            can_search &= self.works_with_competition(&trial, results);
            suspects.extend(self.record(&exploration, &trial, results));
        }
        let mut dismissed = Dismissed::default();
        loop {
            self.confirm_all(&exploration, suspects, &mut dismissed, &mut results.findings)?;
            let is_found = results.findings.iter().any(|it| it.reruns.reproduced > 0);
            if !can_search || (is_found && !test.options.keep_going) {
                break;
            }
            suspects = self.run_cases(&exploration, &mut dismissed, results)?;
            if suspects.is_empty() {
                break;
            }
        }
        results.findings.sort_by_key(|finding| finding.reruns.reproduced == 0);
        results.coverage = std::mem::take(&mut lock(&exploration.coverage));
        for id in dismissed.cases {
            if let Some(entry) = results.coverage.entries.get_mut(id) {
                entry.status = Status::Missed(Miss::Unjudged);
            }
        }
        results.undecided.extend(dismissed.limits.into_iter().map(|limit| limit.undecided));
        self.conclude(baseline, reasons, results);
        Ok(())
    }

    /// Adds the reasons why a finished search cannot hold.
    fn conclude(
        &self,
        baseline: &Baseline,
        mut doubts: Vec<UndecidedReason>,
        results: &mut Results,
    ) {
        let test = self.context.test;
        self.omit_unfinished_long_faults(&mut results.coverage);
        describe_requests(test, &results.coverage)
            .iter()
            .for_each(|line| (self.console.detail)(line));
        doubts.extend(self.missing_commits(baseline, &results.coverage));
        results.has_plan = true;
        results.doubts = doubts;
    }

    /// Counts a finished trial, and returns its failures.
    fn record(
        &self,
        exploration: &Exploration<'_>,
        trial: &Finished,
        results: &mut Results,
    ) -> Vec<Suspect> {
        let judged = self.judge(exploration.baseline, trial);
        let mut coverage = lock(&exploration.coverage);
        judged.count(results, &mut coverage);
        let found = judged.suspects;
        describe_rounds(trial, &coverage).iter().for_each(|line| (self.console.detail)(line));
        let mut rounds = trial.rounds.iter();
        let is_kept = !found.is_empty()
            || coverage
                .extra_success
                .as_ref()
                .is_some_and(|doubt| doubt.example.trial.id == trial.id)
            || rounds
                .any(|round| round.was_restarted || round.miss.is_some() || !round.is_complete);
        if !is_kept && let Some(recording) = &trial.recording {
            let _ = std::fs::remove_file(recording);
        }
        found
    }

    /// Runs cases until the time is up or, without `--keep-going`, one fails.
    fn run_cases(
        &self,
        exploration: &Exploration<'_>,
        dismissed: &mut Dismissed,
        results: &mut Results,
    ) -> Result<Vec<Suspect>, SearchError> {
        let test = self.context.test;
        let baseline = exploration.baseline;
        let mut suspects: Vec<Suspect> = Vec::new();
        *lock(&exploration.failure) = None;
        let mut done = |trial: Finished| {
            for suspect in self.record(exploration, &trial, results) {
                if !dismissed.limits.is_empty()
                    && doubtful(baseline, &suspect)
                        .is_some_and(|failure| dismissed.explains(&failure))
                {
                    dismissed.cases.push(suspect.id());
                    continue;
                }
                let identity = Identity::of_suspect(&suspect);
                let known =
                    suspects.iter().filter(|it| Identity::of_suspect(it) == identity).count();
                if !test.options.keep_going {
                    let mut failure = lock(&exploration.failure);
                    let first =
                        failure.get_or_insert(Failure { id: usize::MAX, at: Instant::now() });
                    first.id = first.id.min(suspect.id());
                } else if known == 0 {
                    (self.console.line)(&format!(
                        "found in one trial: {}",
                        suspect.diagnosis.summary
                    ));
                } else if known >= SUSPECTS_PER_CAUSE {
                    continue;
                }
                suspects.push(suspect);
            }
        };
        scheduler::run(exploration, self.jobs, &mut done, &|| {
            (self.console.progress)(&exploration.progress())
        })?;
        suspects.sort_by_key(|suspect| {
            let faults = suspect.example.faults();
            (faults.iter().any(Fault::is_long), has_workload(faults), suspect.id())
        });
        Ok(suspects)
    }

    /// Returns whether the number of inputs explains a failure. This may take a trial.
    fn dismiss(
        &self,
        baseline: &Baseline,
        failure: Option<Doubtful>,
        dismissed: &mut Dismissed,
    ) -> Result<bool, SearchError> {
        let Some(failure) = failure else { return Ok(false) };
        if !dismissed.explains(&failure) {
            let Some(limit) = self.find_input_limit(baseline, &failure)? else { return Ok(false) };
            (self.console.line)(&format!("warning: {}", limit.undecided.reason));
            dismissed.limits.push(limit);
        }
        Ok(true)
    }

    /// Confirms a suspect, unless the number of its inputs explains it.
    fn examine(
        &self,
        exploration: &Exploration<'_>,
        suspect: Suspect,
        dismissed: &mut Dismissed,
    ) -> Result<Option<Finding>, SearchError> {
        let baseline = exploration.baseline;
        // A reduced workload would not show whether the failure goes on.
        let is_under_load = has_workload(suspect.example.faults());
        if is_under_load && self.dismiss(baseline, doubtful(baseline, &suspect), dismissed)? {
            return Ok(None);
        }
        let has_passed = |faults: &[Fault]| lock(&exploration.coverage).has_passed(faults);
        let mut test = self.context.test.clone();
        test.repeats_loss = suspect.diagnosis.violation == Violation::Claim(Kind::Lost);
        let search = Search { context: &Context { test: &test, ..*self.context }, ..*self };
        let finding = search.confirm(baseline, suspect, &has_passed)?;
        let failure = Doubtful::of(baseline, &finding.diagnosis, &finding.trial, &finding.faults)
            .filter(|failure| !is_under_load || failure.may_be_rate_limited);
        Ok((!self.dismiss(baseline, failure, dismissed)?).then_some(finding))
    }

    /// Confirms suspects until one is reproduced, or with `--keep-going` one of each cause.
    fn confirm_all(
        &self,
        exploration: &Exploration<'_>,
        suspects: Vec<Suspect>,
        dismissed: &mut Dismissed,
        findings: &mut Vec<Finding>,
    ) -> Result<(), SearchError> {
        let keeps_going = self.context.test.options.keep_going;
        for suspect in suspects {
            let identity = Identity::of_suspect(&suspect);
            let mut confirmed = findings.iter().filter(|it| it.reruns.reproduced > 0);
            if confirmed.any(|it| !keeps_going || Identity::of_finding(it) == identity) {
                continue;
            }
            (self.console.line)(&format!(
                "found in one trial: {}; confirming",
                suspect.diagnosis.summary
            ));
            let id = suspect.id();
            let Some(finding) = self.examine(exploration, suspect, dismissed)? else {
                dismissed.cases.push(id);
                continue;
            };
            let identity = Identity::of_finding(&finding);
            match findings.iter_mut().find(|it| Identity::of_finding(it) == identity) {
                Some(earlier) if earlier.reruns.reproduced == 0 => *earlier = finding,
                Some(_) => {}
                None => findings.push(finding),
            }
        }
        Ok(())
    }
}
