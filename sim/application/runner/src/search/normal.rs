//! Runs the application twice without faults, and derives the baseline.
//!
//! Unless the user has chosen a clock, a third run has the real one. It shows whether the simulated
//! clock changes the outputs. If it does not, the baseline depends only on the two seeded runs.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::adapt::shows_state;
use super::advice::{self, rejections};
use super::scheduler::{self, Jobs, Repetition, Work as _};
use super::{Fallback, Search, SearchError, lock};
use crate::baseline::{Baseline, Timing, Unrepeatable};
use crate::call::Call;
use crate::clock::ClockKind;
use crate::conclusion::Undecided;
use crate::coverage::Example;
use crate::fault_free::{expects_fixed_inputs, random_loss, retries_in_vain};
use crate::history::Destination;
use crate::obstacle::{Failure, unused_dependency};
use crate::results::{BaselineSource, Results};
use crate::rules::names::may_have_state;
use crate::spec::{Test, Transport};
use crate::trial::{Context, End, Fatal, Finished, Hint, Seed, run_without_faults};
use crate::undecided::ReasonId;

/// The least time by which one of two simultaneous runs may end after the other.
const MAX_LAG: Duration = Duration::from_secs(20);
const CANNOT_FLUSH: &str = "the application keeps its last outputs in a buffer, and treats an \
    input differently when it is repeated with a new token, so those outputs cannot be judged";
const DIFFERED_ONCE: &str = "one of two runs with the real clock and without faults had another \
    result than all other runs; look for a race";

pub fn lacks_server(run: &Finished) -> bool {
    run.history.has_refusal()
}

/// Names the files that the application wrote outside its trial, or the directory that has them.
pub(super) fn shared_files(runs: &[Finished]) -> Option<String> {
    let files = runs.iter().flat_map(|run| &run.observations.files);
    let files: BTreeSet<&PathBuf> =
        files.filter(|file| may_have_state(&file.to_string_lossy())).collect_tree();
    let first = files.first()?;
    let common = first.ancestors().find(|it| files.iter().all(|file| file.starts_with(it)));
    let common = common.filter(|it| it.components().count() > 2).unwrap_or(first);
    Some(common.display().to_string())
}

/// Is like [`shared_files`], if each run has written one that no other has.
fn randomly_named_files(runs: &[Finished]) -> Option<String> {
    let has_own_file = |run: &Finished| {
        let mut files = run.observations.files.iter();
        files.any(|file| {
            let writers = runs.iter().filter(|other| other.observations.files.contains(file));
            writers.count() == 1 && may_have_state(&file.to_string_lossy())
        })
    };
    shared_files(runs).filter(|_| runs.len() > 1 && runs.iter().all(has_own_file))
}

/// Returns why faults could show nothing about the dependencies of the application.
fn untestable_reason(test: &Test, baseline: &Baseline, run: &Finished) -> Option<Failure> {
    let has_table = baseline.judged.iter().any(|destination| destination.table().is_some());
    let mut calls = run.history.calls_since_first_input();
    // Some clients probe versions with requests that fail, so a rejection alone shows nothing.
    let lacks_commits = !run.history.subscriptions.is_empty() && run.history.commits.is_empty();
    if let Some(error) = run.observations.protocol_error.as_ref().filter(|_| lacks_commits) {
        return Some(Failure::Rejected(format!("no offset was committed, and {error}")));
    } else if let Some(unused) = unused_dependency(test, run) {
        return Some(Failure::Untestable(unused.reason()));
    } else if !test.spec.output_file.is_empty() && baseline.total(&Destination::Sink) == 0 {
        let names = test.spec.output_file.join(" and ");
        return Some(Failure::Untestable(
            ReasonId::EmptyOutputFile.with(format!("no input reached {names}; check output-file")),
        ));
    } else if has_table
        && !matches!(test.transport, Transport::Command(_))
        && !calls.any(Call::has_effect)
    {
        let seen = "tables get tokens, but no statement that writes them was recognized";
        return Some(Failure::Untestable(ReasonId::UnrecognizedStatements.with(seen)));
    }
    let is_judged = !baseline.is_check_only()
        || test.has_sink()
        || test.compares_content()
        || baseline.scope.has_invariants();
    (!is_judged && (test.has_dependencies() || test.has_steps())).then_some(Failure::NoTokens)
}

/// Returns whether an input has lost a row again, as after a cleanup job.
fn has_cleaned_up(run: &Finished) -> bool {
    let first = run.history.inputs().first();
    first.is_some_and(|trace| trace.rows.keys().any(|table| trace.has_deleted_row(table)))
}

/// Attributes a failure to start to the simulated clock, until the real one fails too.
pub(super) fn search_error(context: &Context<'_>, fatal: Fatal) -> SearchError {
    let may_fall_back = context.clock.is_simulated() && context.test.spec.clock.is_none();
    if may_fall_back && fatal.may_be_due_to_clock() {
        return Fallback::CannotStart(fatal.to_string()).into();
    }
    SearchError::Trial(fatal)
}

impl Search<'_> {
    /// Returns whether a simulated run has shown waits that are too long for the real clock.
    fn waits_long(&self, run: &Finished) -> bool {
        let count = self.context.inputs.count();
        let timing = Timing::of(&run.history, count);
        let work = timing.per_input * u32::try_from(count).unwrap_or(u32::MAX);
        run.history.clock.is_simulated()
            && run.end == End::Settled
            && (timing.gap > self.context.test.idle || timing.commit_delay.max(work) > MAX_LAG)
    }

    /// Returns whether the run with the real clock must be one of the two that are compared.
    pub(super) fn contradicts(&self, real: &Finished, simulated: &Finished) -> bool {
        if simulated.end != End::Settled || real.history.evaluations.violation.is_some() {
            return real.end == End::Settled || simulated.end == End::Settled;
        }
        // Only the simulated clock waits long enough for these.
        let is_explained = real.history.rest_failure().is_some()
            || (has_cleaned_up(simulated) && !has_cleaned_up(real));
        !is_explained && self.differ(real, simulated)
    }

    /// Returns two runs. If one has the real clock, it comes first.
    fn run_twice(&self) -> Result<Vec<Finished>, SearchError> {
        let Context { test, clock, .. } = *self.context;
        let mut runs = self.run_with_seeds(clock, 0..2)?;
        if let Some(path) = randomly_named_files(&runs)
            && self.context.is_self_contained()
        {
            (self.console.line)(&format!(
                "note: the application leaves files with changing names in {path}, so trials get \
                 new random numbers and do not repeat; write them to {{dir}}"
            ));
            // These runs may have met the files that an earlier test left with the same seeds.
            lock(&self.monitor.normal_runs).clear();
            self.context.shared.use_host();
            runs = self.run_with_seeds(clock, 0..2)?;
        }
        let is_decided = |run: &Finished| {
            lacks_server(run)
                || self.waits_long(run)
                || retries_in_vain(run)
                || run.history.evaluations.violation.is_some()
        };
        let has_settled = runs.iter().any(|run| run.end == End::Settled);
        // The search that has recorded a trial has compared the clocks.
        let is_compared = self.is_replay && test.spec.trial.is_some() && has_settled;
        let may_change_clock = test.spec.clock.is_none() && !test.spec.exact;
        // The real clock cannot skip a step's long wait.
        let fits_real_time = test.step_layout().wait <= test.idle;
        let can_compare = clock.is_simulated() && may_change_clock && fits_real_time;
        // A run with the real clock says nothing about the clock if the simulated runs disagree.
        let runs_disagree =
            || has_settled && matches!(&runs[..], [one, other] if self.differ(one, other));
        let needs_real_run =
            can_compare && !is_compared && !runs.iter().any(is_decided) && !runs_disagree();
        let real = if needs_real_run { self.run_plain(ClockKind::Real)? } else { None };
        self.compare_with_plain_start(&runs, real.as_ref())?;
        if let Some(real) = real
            && let Some(simulated) = runs.pop_if(|simulated| self.contradicts(&real, simulated))
        {
            return Ok(vec![real, simulated]);
        }
        Ok(runs)
    }

    /// Runs the application once for each index of a seed. One at a time, it stops after a failure.
    pub(super) fn run_with_seeds(
        &self,
        clock: ClockKind,
        seeds: Range<usize>,
    ) -> Result<Vec<Finished>, SearchError> {
        let monitor = self.monitor;
        let context = self.context;
        let deadline = self.deadline;
        let latest_hint: Mutex<Option<Hint>> = Mutex::new(None);
        // When a run is so far behind the other that they must disturb each other.
        let too_late = Mutex::new(deadline);
        let should_stop = || {
            (context.workspace.is_interrupted)() || Instant::now() >= deadline.min(*lock(&too_late))
        };
        let trial = |index: usize, is_aborted: &dyn Fn() -> bool| {
            let seed = Seed::without_faults(seeds.start + index);
            let context = Context { clock, seed, ..*context };
            let run =
                run_without_faults(&context, is_aborted, &|hint| *lock(&latest_hint) = Some(hint));
            monitor.accept(run.map_err(|fatal| search_error(&context, fatal))?)
        };
        let work = Repetition::new(seeds.len(), &should_stop, &trial);
        let mut runs = Vec::new();
        let printed = Mutex::new(Vec::new());
        let started_at = Instant::now();
        let mut keep = |run: Finished| {
            if self.jobs.min == 1 && (lacks_server(&run) || run.end != End::Settled) {
                work.cancel();
            } else if self.jobs.min > 1 && run.end == End::Settled && !clock.is_simulated() {
                *lock(&too_late) = Instant::now() + started_at.elapsed().max(MAX_LAG);
            }
            runs.push(run);
        };
        let tick = || {
            (self.console.progress)("running the application without faults");
            let Some(hint) = lock(&latest_hint).take() else { return };
            let mut printed = lock(&printed);
            if !printed.contains(&std::mem::discriminant(&hint)) {
                printed.push(std::mem::discriminant(&hint));
                (self.console.line)(&self.hint_text(&hint));
            }
        };
        let result = scheduler::run(&work, self.jobs, &mut keep, &tick);
        runs.compact_sort_by_key(|run| run.observations.clock.conditions.map(|it| it.seed));
        lock(&monitor.normal_runs).extend(runs.iter().cloned());
        result?;
        Ok(runs)
    }

    /// Returns whether a single run settles. With the simulated clock, a failure takes seconds.
    pub(super) fn probe(&self, results: &mut Results) -> Result<bool, SearchError> {
        lock(&self.monitor.normal_runs).clear();
        let runs = self.run_with_seeds(self.context.clock, 0..1)?;
        if self.finds_violation()? {
            return Ok(false);
        }
        let failed = runs.iter().find(|run| run.end != End::Settled);
        results.undecided.extend(failed.map(|run| advice::failed_run(self.context.test, run)));
        Ok(failed.is_none())
    }

    /// Returns whether two runs have ended alike, apart from their outputs.
    fn have_same_end(&self, one: &Finished, other: &Finished) -> bool {
        // Several instances already run side by side, and their rebalance may make one exit.
        let mut processes = self.context.test.processes.iter();
        let has_several = processes.all(|process| process.instances > Some(1));
        (has_several || one.observations.exits == other.observations.exits)
            && (one.end == End::Settled) == (other.end == End::Settled)
    }

    /// Returns whether two runs differ, of which at least one has settled.
    pub(super) fn differ(&self, one: &Finished, other: &Finished) -> bool {
        let Context { test, inputs, .. } = self.context;
        // Windows differ until the event times are fixed.
        let has_windows = !inputs.is_fixed && (shows_state(test, one) || shows_state(test, other));
        if has_windows && one.observations.exits == other.observations.exits {
            return false;
        }
        let histories = [&one.history, &other.history];
        !self.have_same_end(one, other)
            || Baseline::with_scope(histories, inputs.count(), test.judged_scope()).is_err()
    }

    /// Fails if two runs with the real clock agree, and the one with the simulated clock does not.
    /// If the real clock has given another result only once, the search continues without that run.
    fn compare_clocks(&self, runs: &mut Vec<Finished>) -> Result<(), SearchError> {
        if let [real, simulated] = &runs[..]
            && real.history.clock != simulated.history.clock
            && real.end == End::Settled
            && !runs.iter().any(lacks_server)
            && self.has_time()
            && self.differ(real, simulated)
            && let Some(control) = self.run_plain(ClockKind::Real)?
        {
            if !self.differ(real, &control) {
                return Err(Fallback::Differs.into());
            }
            // Such a loss is reported as a violation, but only if there is no baseline.
            let scope = self.context.test.judged_scope();
            let has_loss = random_loss(&lock(&self.monitor.normal_runs), &scope).is_some();
            if !has_loss && simulated.end == End::Settled && !self.differ(&control, simulated) {
                self.note_failure(ReasonId::FailedOnceWithoutFaults.with(DIFFERED_ONCE));
                *runs = self.run_with_seeds(self.context.clock, 0..2)?;
            }
        }
        Ok(())
    }

    pub(super) fn has_time(&self) -> bool {
        Instant::now() < self.deadline && !(self.console.is_interrupted)()
    }

    fn hint_text(&self, hint: &Hint) -> String {
        match hint {
            Hint::Slow(rate) => {
                let count = u128::try_from(self.context.inputs.count()).unwrap_or(0);
                format!(
                    "the application handles about {rate} inputs per minute, so its {count} inputs \
                     take {} s; a lower --count makes the test quicker",
                    count * 60 / rate.max(&1)
                )
            }
            Hint::AwaitsCommit(process) => format!(
                "waiting for the first commit of {process}; a shorter commit interval makes the \
                 test quicker"
            ),
        }
    }

    fn compare(&self, runs: &[Finished]) -> Result<Baseline, Box<Undecided>> {
        let test = self.context.test;
        let count = self.context.inputs.count();
        let shared_files = shared_files(runs).filter(|_| test.spec.reset.is_none());
        let undecided = |run: &Finished, failure| {
            Err(Box::new(advice::undecided(&advice::obstacle(test, run, failure), run)))
        };
        let failed = runs.iter().filter(|run| run.end != End::Settled || lacks_server(run));
        if let Some(run) = failed.min_by_key(|run| matches!(run.end, End::Aborted(_))) {
            // Files explain a failure only if the application works without their old content.
            if let End::Stalled(seen) = &run.end
                && shared_files.is_some()
                && runs.iter().any(|run| run.end == End::Settled)
            {
                return undecided(run, Failure::Differs { seen: seen.to_string(), shared_files });
            }
            return undecided(run, Failure::Unfinished);
        }
        let [one, other] = runs else {
            let reason = "the time ran out before the first fault; raise --budget";
            return Err(Box::new(Undecided::new(ReasonId::OutOfTime.with(reason))));
        };
        let histories = [&one.history, &other.history];
        let failure = match Baseline::with_scope(histories, count, test.judged_scope()) {
            Ok(baseline) if let Some(failure) = untestable_reason(test, &baseline, other) => {
                failure
            }
            Ok(baseline) => {
                let topics = baseline.topics_without_output();
                let each = count / self.context.inputs.topics();
                if topics.is_empty() || rejections(other) < each.min(100) {
                    return Ok(baseline);
                }
                Failure::Untestable(ReasonId::TopicRejected.with(format!(
                    "no output has a token from {}, and the application seems to reject those \
                     inputs",
                    topics.join(" or ")
                )))
            }
            Err(Unrepeatable::Differs(differing)) => {
                let seen = format!(
                    "the application is not repeatable: in two runs, {differing} of {count} inputs \
                     had a different number of outputs"
                );
                Failure::Differs { seen, shared_files }
            }
            Err(Unrepeatable::CannotFlush) => {
                Failure::Untestable(ReasonId::CannotFlush.with(CANNOT_FLUSH))
            }
        };
        undecided(other, failure)
    }

    /// Returns what the application does without faults, or records why that is unclear.
    pub(super) fn find_baseline(
        &mut self,
        results: &mut Results,
    ) -> Result<Option<Baseline>, SearchError> {
        lock(&self.monitor.normal_runs).clear();
        let mut runs = self.run_twice()?;
        if self.finds_violation()? {
            return Ok(None);
        }
        let mut can_coexist = true;
        let files: Vec<PathBuf> =
            runs.iter().flat_map(|it| it.observations.files.clone()).collect();
        if let ([one, other], 2..) = (&runs[..], self.jobs.min)
            && one.history.clock == other.history.clock
        {
            can_coexist = self.have_same_end(one, other);
            if runs.iter().any(|run| run.end == End::Settled)
                && !runs.iter().any(lacks_server)
                && self.has_time()
                && self.differ(one, other)
            {
                let shared = shared_files(&runs).map(|path| format!(", and both write to {path}"));
                (self.console.line)(&format!(
                    "two runs at the same time differed{}; running one at a time",
                    shared.unwrap_or_default()
                ));
                self.jobs = Jobs::ONE;
                runs = self.run_twice()?;
            }
        }
        self.compare_clocks(&mut runs)?;
        if self.finds_violation()? {
            return Ok(None);
        }
        if runs.iter().any(|run| run.observations.is_detached) {
            (self.console.line)(
                "the command exits and leaves the application in the background; its exit codes \
                 are unknown, so run it in the foreground if you can",
            );
        }
        // A run that fails because of old state may not get as far as writing it.
        runs.iter_mut().for_each(|run| run.observations.files.extend(files.iter().cloned()));
        results.normal_runs = lock(&self.monitor.normal_runs).iter().map(|run| run.id).collect();
        match self.compare(&runs) {
            Ok(mut baseline) => {
                baseline.can_coexist = can_coexist;
                let source = BaselineSource {
                    runs: [runs[0].id, runs[1].id],
                    count: baseline.count(),
                    scope: baseline.scope.clone(),
                    sampled_servers: Vec::new(),
                };
                results.source = Some(source);
                self.note_unexplained_failures();
                self.note_replaced_runs(&baseline, &runs);
                results.has_fixed_check = expects_fixed_inputs(&lock(&self.monitor.normal_runs));
                if self.context.test.spec.reset.is_none() {
                    results.shared_files = shared_files(&runs);
                }
                let history = baseline.history.clone();
                results.sample =
                    runs.pop().map(|run| Example { trial: Finished { history, ..run }, round: 0 });
                Ok(Some(baseline))
            }
            Err(undecided) => {
                results.undecided.push(*undecided);
                Ok(None)
            }
        }
    }
}
