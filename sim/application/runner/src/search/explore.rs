//! Runs the planned cases and random chains, until one fails repeatedly or the time is up.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use seedlog::collections::CompactSort as _;

use seedlog_run::delivery::counted;

use super::bugs::Bugs;
use super::confirm::{Doubtful, InputLimit};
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
use crate::fault::{Fault, describe_all};
use crate::plan::{Case, Plan, Position};
use crate::report::{describe_requests, describe_rounds, number};
use crate::results::{Finding, Results, Suspect};
use crate::resume::Resume;
use crate::trial::{Context, Finished, Job, Miss, Schedule, Seed, State, run_with_faults};
use crate::undecided::UndecidedReason;
use crate::untested;
use crate::verdict::Violation;

/// After a failure, how long the more promising cases before it may go on. One of them may have a
/// simpler cause.
const GRACE: Duration = Duration::from_secs(3);

/// With the two runs without faults, a pass then misses a bug in one start of three with a
/// probability below 1%.
const MIN_STARTS: usize = 10;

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

    /// Plans the remaining trials again, so that they do not repeat the faults of a known bug.
    fn avoid(&self, faults: &[Fault]) {
        let sequence = self.sequence.as_ref().map(lock);
        let mut coverage = lock(&self.coverage);
        sequence.into_iter().for_each(|mut sequence| sequence.close(&mut coverage));
        coverage.avoid(faults);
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
}

impl Schedule for Cases<'_> {
    fn next(&self, state: State) -> Option<Job> {
        lock(&self.exploration.progress).ended.insert(self.current.get());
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
        // An essential case may follow the round that scales in.
        let is_optional = !current.case.is_essential
            && current.id != Job::UNPLANNED
            && !exploration.is_slow(&current.case);
        exploration.should_stop()
            || (is_optional && Instant::now() >= exploration.soft_deadline)
            || self.is_cancelled(current)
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

/// The failures that need no further confirmation.
#[derive(Default)]
struct Dismissed {
    /// What explains failures by the number of their inputs, and the cases that had those.
    limits: Vec<InputLimit>,
    cases: Vec<usize>,
    bugs: Bugs,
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
        let mut plan = self.plan(baseline, speed.unwrap_or(1));
        let resume = self.resume(&mut plan, results);
        let planned = plan.cases.len();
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
        let mut dismissed = Dismissed::default();
        loop {
            let started = Instant::now();
            self.confirm_all(&exploration, suspects, &mut dismissed, &mut results.findings)?;
            if test.spec.keep_going {
                // The budget is for the search.
                exploration.soft_deadline += started.elapsed();
                exploration.deadline += started.elapsed();
            }
            let is_found = results.findings.iter().any(|it| it.reruns.reproduced > 0);
            if !can_search || (is_found && !test.spec.keep_going) {
                break;
            }
            suspects = self.run_cases(&exploration, &mut dismissed, results)?;
            if suspects.is_empty() && results.findings.is_empty() {
                suspects = self.run_further_starts(&exploration, results)?;
            }
            if suspects.is_empty() {
                break;
            }
        }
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
        if next.has_finished_case() && (self.console.is_interrupted)() {
            let started = SystemTime::now() - self.started.elapsed();
            results.resume = Some(next.for_files(test.installed_files(Some(started))));
        }
        self.conclude(baseline, reasons, results);
        Ok(())
    }

    /// Removes the cases that earlier searches have finished, and returns where this one starts.
    fn resume(&self, plan: &mut Plan, results: &mut Results) -> Resume {
        let test = self.context.test;
        let start = Resume::start(test.digest(), &plan.cases);
        let Some(given) = &test.resume else { return start };
        if !given.has_same_plan(&start.clone().for_files(test.installed_files(None))) {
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
        dismissed: &mut Dismissed,
        results: &mut Results,
    ) -> Result<Vec<Suspect>, SearchError> {
        let test = self.context.test;
        let baseline = exploration.baseline;
        let mut suspects: Vec<Suspect> = Vec::new();
        *lock(&exploration.failure) = None;
        let mut count = |trial: Finished| {
            for suspect in self.record(exploration, &trial, results) {
                if !dismissed.limits.is_empty()
                    && doubtful(baseline, &suspect)
                        .is_some_and(|failure| dismissed.explains(&failure))
                {
                    dismissed.cases.push(suspect.id());
                    continue;
                }
                if test.spec.keep_going && !dismissed.bugs.may_be_new(&suspect, &results.findings) {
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

    /// Confirms suspects until one is reproduced, or with `--keep-going` one of each bug.
    fn confirm_all(
        &self,
        exploration: &Exploration<'_>,
        suspects: Vec<Suspect>,
        dismissed: &mut Dismissed,
        findings: &mut Vec<Finding>,
    ) -> Result<(), SearchError> {
        let keeps_going = self.context.test.spec.keep_going;
        for suspect in suspects {
            let is_wanted = if keeps_going {
                dismissed.bugs.may_be_new(&suspect, findings)
            } else {
                findings.iter().all(|finding| finding.reruns.reproduced == 0)
            };
            if !is_wanted {
                continue;
            }
            dismissed.bugs.note_examined(&suspect);
            (self.console.line)(&format!(
                "found in one trial: {}; confirming",
                suspect.diagnosis.summary
            ));
            let id = suspect.id();
            let Some(mut finding) = self.examine(exploration, suspect, dismissed)? else {
                dismissed.cases.push(id);
                continue;
            };
            self.dump_threads(exploration.baseline, &mut finding)?;
            let is_confirmed = finding.reruns.reproduced > 0;
            let faults = describe_all(&finding.faults);
            let summary = format!("{}, after {faults}", finding.diagnosis.summary);
            if is_confirmed && keeps_going {
                exploration.avoid(&finding.faults);
            }
            if dismissed.bugs.add_finding(findings, finding) && is_confirmed && keeps_going {
                let count = findings.iter().filter(|finding| finding.reruns.reproduced > 0).count();
                (self.console.line)(&format!("bug {count}: {summary}"));
            }
        }
        Ok(())
    }
}
