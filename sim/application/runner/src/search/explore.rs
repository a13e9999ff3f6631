//! Runs the planned cases and random chains, until the time is up. `examine` gets their failures.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use seedlog::collections::CompactSort as _;

use seedlog_run::delivery::counted;

use super::examine::Failures;
use super::progress::Progress;
use super::scheduler::{self, Work};
use super::sequence::{Batch, Sequence, Startable};
use super::shrink::has_workload;
use super::{Monitor, Search, SearchError, lock};
use crate::baseline::Baseline;
use crate::blind_spots::{blind_spots, unjudged_order, untested_rules};
use crate::claim::{Kind, highest_bound};
use crate::conclusion::Undecided;
use crate::coverage::{Coverage, Extent, Status, round_at};
use crate::fault::Fault;
use crate::fingerprint;
use crate::plan::{Case, Plan, Position};
use crate::report::{describe_requests, describe_rounds, number};
use crate::results::{Results, Suspect};
use crate::resume::Resume;
use crate::trial::{Context, Finished, Job, Miss, Schedule, Seed, State, run_with_faults};
use crate::undecided::UndecidedReason;
use crate::untested;

/// After a failure, how long the more promising cases before it may go on. One of them may have a
/// simpler cause.
const GRACE: Duration = Duration::from_secs(3);

/// With the two runs without faults, a pass then misses a bug in one start of three with a
/// probability below 1%.
const MIN_STARTS: usize = 10;

/// Once a bug is confirmed, no pass depends on the essential cases. They then get only this much
/// time beyond the budget, or beyond that moment if it is later.
const OVERTIME_WITH_BUG: Duration = Duration::from_mins(3);
/// A case on which no pass depends may use only this part of the budget.
const MIN_CASES_PER_BUDGET: u32 = 4;

/// The failure that a search confirms next.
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
    /// The real time after which a case is given up.
    max_case_time: Option<Duration>,
    has_bug: bool,
    failure: Mutex<Option<Failure>>,
    progress: Mutex<Progress>,
    /// With the real clock, nothing repeats, so each trial takes its cases as it goes.
    sequence: Option<Mutex<Sequence>>,
    seed: u64,
}

impl Exploration<'_> {
    fn should_stop(&self) -> bool {
        (self.context.workspace.is_interrupted)() || Instant::now() >= self.deadline
    }

    /// The budget of a quick search begins with its faults, and the essential ones get no more.
    fn start_quick_budget(&mut self) {
        if self.context.test.quick.is_some() {
            lock(&self.coverage).is_quick = true;
            self.deadline = Instant::now() + self.context.test.budget;
            self.soft_deadline = self.deadline;
        }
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

    /// Returns whether a job may be aborted to keep the budget.
    fn is_optional(&self, job: &Job) -> bool {
        // An essential case may follow the round that scales in.
        !job.case.is_essential && job.id != Job::UNPLANNED && !self.is_slow(&job.case)
    }

    fn startable(&self) -> Startable {
        if self.should_stop() {
            Startable::None
        } else if Instant::now() >= self.soft_deadline {
            Startable::Essential
        } else {
            Startable::All
        }
    }

    /// Plans further trials of the sequence, and returns the next one to count if it has ended.
    fn next_result(&self) -> Option<Finished> {
        let mut sequence = lock(self.sequence.as_ref().filter(|_| lock(&self.failure).is_none())?);
        let mut coverage = lock(&self.coverage);
        sequence.fill(&mut coverage);
        sequence.next_result(&mut coverage, self.startable())
    }

    /// Plans the remaining trials again, so that those that repeat a known bug run last.
    fn avoid(&self, failures: &Failures) {
        if !failures.has_bug() {
            return;
        }
        let sequence = self.sequence.as_ref().map(lock);
        let mut coverage = lock(&self.coverage);
        sequence.into_iter().for_each(|mut sequence| sequence.close(&mut coverage));
        coverage.order_for_further_bugs(self.baseline);
        failures.bug_faults().for_each(|faults| coverage.avoid(faults));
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
    /// Its further cases, if they are planned.
    planned: Option<RefCell<VecDeque<Job>>>,
    /// The entry of the current round.
    current: Cell<usize>,
    /// When that round has started.
    started: Cell<Instant>,
}

impl Cases<'_> {
    /// Gives up the current case if it has used up its part of the budget, and returns whether it
    /// has.
    fn gives_up(&self, current: &Job) -> bool {
        let exploration = self.exploration;
        let is_over = |limit: Duration| self.started.get().elapsed() > limit;
        let is_limited = exploration.is_optional(current)
            || (exploration.has_bug && !exploration.is_slow(&current.case));
        if !is_limited || !exploration.max_case_time.is_some_and(is_over) {
            return false;
        }
        if let Some(entry) = lock(&exploration.coverage).entries.get_mut(current.id) {
            entry.is_too_slow = true;
        }
        true
    }
}

impl Schedule for Cases<'_> {
    fn next(&self, state: State) -> Option<Job> {
        lock(&self.exploration.progress).ended.insert(self.current.get());
        self.started.set(Instant::now());
        let job = match &self.planned {
            Some(jobs) => jobs
                .borrow_mut()
                .pop_front()
                .filter(|job| self.is_cancelled(job) || !self.is_aborted(job))?,
            None => self.exploration.take(Some(state))?,
        };
        self.current.set(job.id);
        Some(job)
    }

    fn is_aborted(&self, current: &Job) -> bool {
        let exploration = self.exploration;
        exploration.should_stop()
            || (exploration.is_optional(current) && Instant::now() >= exploration.soft_deadline)
            || self.is_cancelled(current)
            || self.gives_up(current)
    }

    fn is_cancelled(&self, current: &Job) -> bool {
        let exploration = self.exploration;
        (exploration.context.workspace.is_interrupted)()
            || lock(&exploration.failure).is_some_and(|failure| {
                exploration.sequence.is_some()
                    || current.case.is_long()
                    || current.id >= failure.id
                    || failure.at.elapsed() > GRACE
            })
    }

    fn is_rerun(&self) -> bool {
        false
    }
}

impl Work for Exploration<'_> {
    type Task = Batch;
    type Output = Option<Finished>;

    fn next(&self) -> Option<Batch> {
        if self.should_stop() || lock(&self.failure).is_some() {
            return None;
        } else if let Some(sequence) = &self.sequence {
            return lock(sequence).start_next(self.startable());
        }
        let job = self.take(None).or_else(|| {
            let id = lock(&self.deferred).pop()?;
            Some(Job { id, case: lock(&self.coverage).entries[id].case.clone() })
        });
        job.map(Batch::from)
    }

    fn next_in_background(&self) -> Option<Batch> {
        if self.should_stop() || lock(&self.failure).is_some() {
            return None;
        }
        let entries = &mut lock(&self.coverage).entries;
        let id = entries
            .iter()
            .position(|entry| entry.status == Status::Waiting && self.is_slow(&entry.case))?;
        entries[id].status = Status::Running;
        Some(Job { id, case: entries[id].case.clone() }.into())
    }

    /// Returns nothing if the sequence keeps the trial.
    fn run(&self, Batch { index, mut jobs }: Batch) -> Result<Option<Finished>, SearchError> {
        let first = jobs.pop_front().expect("a batch has a job");
        let is_planned = self.sequence.is_some() || self.is_slow(&first.case);
        let cases = Cases {
            exploration: self,
            planned: is_planned.then(|| jobs.into()),
            current: first.id.into(),
            started: Instant::now().into(),
        };
        let context = Context { seed: Seed::of_search(self.seed, index), ..*self.context };
        let trial =
            self.monitor.accept(run_with_faults(&context, self.baseline, first, &cases)?)?;
        let Some(sequence) = &self.sequence else { return Ok(Some(trial)) };
        lock(&self.progress).ended.insert(cases.current.get());
        let is_cancelled = lock(&self.failure).is_some();
        lock(sequence).end(index, trial, is_cancelled);
        Ok(None)
    }

    fn is_ramping_up(&self) -> bool {
        let per_core = if self.baseline.has_slow_start() { 1 } else { 3 };
        self.context.starting.load(Ordering::Relaxed) >= self.cores * per_core
    }

    fn cancel(&self) {
        *lock(&self.failure) = Some(Failure { id: 0, at: Instant::now() });
    }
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
        let mut plan = self.plan(baseline, speed.unwrap_or(1));
        let resume = self.resume(&mut plan, results);
        let planned = plan.cases.len();
        self.order_by_changes(baseline, &mut plan, results)?;
        let deadline = self.deadline_for(&plan);
        // A small shard may have no essential case, and cannot hold without any case.
        let is_all_optional = plan.cases.iter().all(|case| !case.is_essential);
        let extent = match test.extent {
            Extent::Essential if is_all_optional => Extent::Plan,
            Extent::Essential | Extent::Plan | Extent::Unlimited => test.extent,
        };
        let mut coverage = Coverage::new(plan);
        let can_repeat = baseline.can_repeat && highest_bound(&test.claims) == 0;
        let sequence =
            self.context.clock.is_simulated().then(|| Sequence::new(extent, can_repeat).into());
        let mut exploration = Exploration {
            context: self.context,
            baseline,
            monitor: self.monitor,
            deferred: Mutex::new(self.defer(&mut coverage)),
            coverage: Mutex::new(coverage),
            cores: self.jobs.min,
            extent,
            soft_deadline: self.soft_deadline,
            deadline,
            max_case_time: (extent == Extent::Unlimited)
                .then(|| test.budget / MIN_CASES_PER_BUDGET),
            has_bug: false,
            failure: Mutex::new(None),
            progress: Mutex::new(Progress::new(speed.unwrap_or(1), self.jobs.min)),
            sequence,
            seed: self.scope().seed,
        };
        // Records that are out of order without any fault need none to be shown.
        let mut suspects = Vec::new();
        if let Some(normal) = &results.sample {
            suspects = self.suspects_in(baseline, &normal.trial);
            results.lines.merge(&normal.trial.lines());
        }
        // No fault can make up for a mistake in the test.
        let mut can_search = untested_rules(baseline).is_empty();
        if let Some(trial) = self.run_with_competition(baseline)? {
            can_search &= self.works_with_competition(&trial, results);
            suspects.extend(self.record(&exploration, &trial, results));
        }
        exploration.start_quick_budget();
        let mut failures = Failures::new(self.context.test, results.sample.as_ref());
        self.examine_all(&mut exploration, suspects, &mut failures)?;
        while can_search && !(test.spec.fail_fast && failures.has_bug()) {
            suspects = match self.run_cases(&exploration, &mut failures, results) {
                Err(SearchError::Trial(fatal)) if fatal.is_harmful() => return Err(fatal.into()),
                // The confirmed bugs do not depend on this trial.
                Err(error) if failures.has_bug() => {
                    (self.console.line)(&format!("warning: the search ends here: {error}"));
                    break;
                }
                result => result?,
            };
            if suspects.is_empty() && failures.is_empty() {
                suspects = self.run_further_starts(&exploration, results)?;
            }
            if suspects.is_empty() {
                break;
            }
            self.examine_all(&mut exploration, suspects, &mut failures)?;
        }
        self.reduce_pending(baseline, &exploration.coverage, &mut failures)?;
        let has_bug = failures.has_bug();
        let Failures { findings, dismissed, .. } = failures;
        results.findings = findings;
        results.findings.compact_sort_by_key(|finding| finding.reruns.reproduced == 0);
        results.coverage = std::mem::take(&mut lock(&exploration.coverage));
        exploration.sequence.iter().for_each(|it| lock(it).close(&mut results.coverage));
        for id in dismissed.cases {
            if let Some(entry) = results.coverage.entries.get_mut(id) {
                entry.status = Status::Missed(Miss::Unjudged);
            }
        }
        results.undecided.extend(dismissed.limits.into_iter().map(|limit| limit.undecided));
        let named = if test.names_classes() { &test.classes[..] } else { &[] };
        let next = resume.after(&results.coverage, planned, named);
        // A continued search draws other chains, so it could miss a bug that a chain has found.
        if next.has_finished_case() && !has_bug && (self.console.is_interrupted)() {
            let started = SystemTime::now() - self.started.elapsed();
            results.resume =
                Some(next.for_files(fingerprint::installed_files(test, Some(started))));
        }
        self.conclude(baseline, reasons, results);
        Ok(())
    }

    /// Confirms the new failures among some suspects, and prepares the search to go on.
    fn examine_all(
        &self,
        exploration: &mut Exploration<'_>,
        suspects: Vec<Suspect>,
        failures: &mut Failures,
    ) -> Result<(), SearchError> {
        let started = Instant::now();
        let test = self.context.test;
        let Exploration { baseline, coverage, sequence, .. } = &*exploration;
        let has_urgent_case = lock(coverage).has_urgent_case()
            || sequence.as_ref().is_some_and(|it| lock(it).has_essential_trial());
        let postpones = has_urgent_case && !test.spec.fail_fast;
        let known = failures.bug_faults().count();
        self.confirm_new(baseline, coverage, suspects, postpones, failures)?;
        if test.spec.fail_fast {
            return Ok(());
        }
        if failures.bug_faults().count() != known || !postpones {
            exploration.avoid(failures);
        }
        // The budget is for the search.
        exploration.soft_deadline += started.elapsed();
        exploration.deadline += started.elapsed();
        if failures.has_bug() && test.extent == Extent::Unlimited {
            let end = exploration.soft_deadline.max(Instant::now()) + OVERTIME_WITH_BUG;
            exploration.deadline = exploration.deadline.min(end);
            exploration.has_bug = true;
        }
        Ok(())
    }

    /// Removes the cases that earlier searches have finished, and returns where this one starts.
    fn resume(&self, plan: &mut Plan, results: &mut Results) -> Resume {
        let test = self.context.test;
        let start = Resume::start(test.digest(), &plan.cases);
        let Some(given) = &test.resume else { return start };
        if !given.has_same_plan(&start.clone().for_files(fingerprint::installed_files(test, None)))
        {
            (self.console.line)(
                "note: the application's files, the options or the plan have changed, so the \
                 search starts again",
            );
            return start;
        }
        results.resumed = given.remove_from(&mut plan.cases);
        let faults = counted(number(results.resumed), "fault");
        (self.console.line)(&format!("continuing without the {faults} that were tested earlier"));
        given.clone().with_plan_of(&start)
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
        let lines = trial.lines();
        let program = self.context.test.sources.loaded_files(&lines);
        let times = program.times_of_new_error_branches(&lines, &results.lines);
        judged.count(results, &mut coverage);
        for round in
            times.into_iter().filter_map(|at| trial.rounds.get(round_at(&trial.rounds, at)))
        {
            if judged.suspects.is_empty() && round.is_complete && round.miss.is_none() {
                coverage.extend_round(round);
            }
        }
        let mut found = judged.suspects;
        for suspect in &mut found {
            suspect.is_chain = coverage.entries.get(suspect.id()).is_some_and(|it| it.is_chain);
        }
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

    /// Runs cases until the time is up, or one has a failure that may be a new bug.
    fn run_cases(
        &self,
        exploration: &Exploration<'_>,
        failures: &mut Failures,
        results: &mut Results,
    ) -> Result<Vec<Suspect>, SearchError> {
        let baseline = exploration.baseline;
        let mut suspects: Vec<Suspect> = Vec::new();
        *lock(&exploration.failure) = None;
        let mut count = |trial: Finished| {
            for suspect in self.record(exploration, &trial, results) {
                if failures.dismiss_if_explained(baseline, &suspect)
                    || !failures.may_be_new(&suspect)
                {
                    continue;
                }
                let mut failure = lock(&exploration.failure);
                let first = failure.get_or_insert(Failure { id: usize::MAX, at: Instant::now() });
                first.id = first.id.min(suspect.id());
                suspects.push(suspect);
            }
        };
        let mut done = |trial: Option<Finished>| {
            trial
                .into_iter()
                .chain(std::iter::from_fn(|| exploration.next_result()))
                .for_each(&mut count)
        };
        done(None);
        scheduler::run(exploration, self.jobs, &mut done, &|| {
            (self.console.progress)(&exploration.progress())
        })?;
        done(None);
        suspects.compact_sort_by_key(|suspect| {
            let faults = suspect.example.faults();
            (faults.iter().any(Fault::is_long), has_workload(faults), suspect.id())
        });
        Ok(suspects)
    }

    /// Adds trials without faults to a search that has started the application only a few times.
    fn run_further_starts(
        &self,
        exploration: &Exploration<'_>,
        results: &mut Results,
    ) -> Result<Vec<Suspect>, SearchError> {
        let baseline = exploration.baseline;
        let job = Job { id: Job::UNPLANNED, case: Case::new(Vec::new(), Position::Middle, true) };
        let is_cheap = self.context.clock.is_simulated() && !baseline.has_slow_start();
        for index in 0..MIN_STARTS {
            if !is_cheap || results.starts >= MIN_STARTS || lock(&exploration.coverage).trials == 0
            {
                break;
            }
            let seed = Seed::of_further_start(exploration.seed, index);
            let activity = "starting the application with further seeds";
            let rounds = [job.clone()].into();
            let trial = self.run_rounds(baseline, &rounds, seed, activity, self.deadline)?;
            let Some(trial) = trial else { break };
            if let suspects @ [_, ..] = &self.record(exploration, &trial, results)[..] {
                results.starts = MIN_STARTS;
                return Ok(suspects.to_vec());
            }
        }
        Ok(Vec::new())
    }
}
