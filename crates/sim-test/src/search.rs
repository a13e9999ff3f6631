//! The phases of a test: the baseline, the search, and the confirmation of a failure.

use std::cell::Cell;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_run::delivery::counted;

use crate::baseline::{Baseline, outputs, tail};
use crate::coverage::{Coverage, summarize};
use crate::diagnosis::diagnose;
use crate::fault::{Fault, When};
use crate::plan::{Plan, validate};
use crate::process::Workspace;
use crate::report::{Finding, Outcome, Verdict};
use crate::scheduler::{Batch, jobs};
use crate::spec::Test;
use crate::trial::{Context, End, Finished, Violation};

const RERUNS: usize = 3;

/// The connection of a test to its user.
pub struct Console<'a> {
    /// Shows the current activity. It is called several times a second.
    pub progress: &'a dyn Fn(&str),
    /// Prints a line that stays.
    pub line: &'a dyn Fn(&str),
    /// Prints the result of a trial, if the user wants to see each.
    pub detail: &'a dyn Fn(&str),
    pub is_interrupted: fn() -> bool,
}

/// Tests an application. With `replays`, it runs only the faults of its scenario. With `narrates`,
/// the outcome has the cluster of one trial.
///
/// # Errors
/// Returns a one-line message if a command or an input is invalid.
pub fn search(
    test: &Test,
    (replays, narrates): (bool, bool),
    console: &Console<'_>,
) -> Result<Outcome, String> {
    if replays {
        let faults = test.spec.fault.as_ref().ok_or(
            "--replay: the file has no [[test.fault]]; pass it without --replay to search",
        )?;
        faults.iter().try_for_each(|fault| validate(test, fault))?;
    }
    if test.spec.port.is_none() && test.spec.reset.is_none() && test.is_shared() {
        (console.line)(
            "warning: --check does not use {dir} and there is no --reset, so trials share their \
             sink",
        );
    }
    let started = Instant::now();
    let workspace = Workspace::new(console.is_interrupted)?;
    let sequence = crate::inputs::build(test, &workspace)?;
    let inputs: Vec<_> = (0..sequence.count()).map(|number| sequence.get(number)).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the clusters: {error}"))?;
    let (handle, (_stop, stopped)) =
        (runtime.handle().clone(), tokio::sync::oneshot::channel::<()>());
    std::thread::spawn(move || runtime.block_on(stopped));
    let context = Context {
        test,
        inputs: &inputs,
        sequence: sequence.into(),
        workspace: &workspace,
        runtime: handle,
        records: narrates,
        trials: AtomicUsize::new(0),
    };
    let values: String = inputs.iter().map(|input| format!("{}\n", input.value)).collect();
    std::fs::write(context.inputs_file(), values)
        .map_err(|error| format!("cannot write the inputs: {error}"))?;
    let jobs = if test.is_shared() { (1, 1) } else { jobs(test.spec.jobs) };
    let mut search =
        Search { context: &context, console, started, jobs, coverage: Coverage::default() };
    let verdict = match search.baseline()? {
        Err(verdict) => verdict,
        Ok((baseline, trial)) if replays => search.replay(&baseline, trial)?,
        Ok((baseline, trial)) => search.explore(&baseline, trial)?,
    };
    Outcome::new(test, verdict, &search.coverage, started.elapsed())
}

fn is_judged(trial: &Finished) -> bool {
    matches!(trial.end, End::Judged(_))
}

/// Returns the inputs that have different numbers of outputs in two trials, except those that both
/// may have left in a buffer.
fn differing(
    Context { test, inputs, .. }: &Context<'_>,
    trials: [&Finished; 2],
) -> BTreeSet<usize> {
    let found = trials.map(|trial| &trial.observed.history.found);
    let [one, other] = found
        .map(|it| outputs(test, it).map(|(key, all)| (key, all.len())).collect::<BTreeSet<_>>());
    let tails = found.map(|it| tail(test, inputs, it));
    let is_buffered = |input: &usize| {
        tails.iter().all(|it| !it.is_empty()) && tails.iter().any(|it| it.contains(input))
    };
    one.symmetric_difference(&other)
        .map(|((input, _), _)| *input)
        .filter(|it| !is_buffered(it))
        .collect()
}

struct Search<'a> {
    context: &'a Context<'a>,
    console: &'a Console<'a>,
    started: Instant,
    jobs: (usize, usize),
    coverage: Coverage,
}

impl Search<'_> {
    fn batch<'a>(&'a self, baseline: Option<&'a Baseline>, is_rerun: bool) -> Batch<'a> {
        let deadline = (!is_rerun).then(|| self.started + self.context.test.budget);
        Batch { context: self.context, baseline, is_rerun, jobs: self.jobs, deadline }
    }

    /// Runs the application twice without faults. One at a time, it stops after a failure.
    fn run_twice(&self) -> Result<Vec<Finished>, String> {
        let (mut trials, mut left) = (Vec::new(), 0..2);
        let mut keep = |_, trial: Finished| {
            (self.console.detail)(&summarize(&trial));
            let goes_on = self.jobs.0 > 1 || is_judged(&trial);
            trials.push(trial);
            goes_on
        };
        let tick = || (self.console.progress)("running the application without faults");
        self.batch(None, false).run(&mut || left.next().map(|_| Vec::new()), &mut keep, &tick)?;
        Ok(trials)
    }

    /// Returns what the application does without faults, or why that is unclear.
    fn baseline(&mut self) -> Result<Result<(Baseline, Finished), Verdict>, String> {
        let (context, test) = (self.context, self.context.test);
        let (mut trials, mut can_coexist) = (self.run_twice()?, true);
        if let ([one, other], 2..) = (&trials[..], self.jobs.0) {
            can_coexist = one.exits == other.exits && is_judged(one) == is_judged(other);
            if (is_judged(one) || is_judged(other))
                && !(can_coexist && differing(context, [one, other]).is_empty())
            {
                (self.console.line)("two runs at the same time differed; running one at a time");
                self.jobs = (1, 1);
                trials = self.run_twice()?;
            }
        }
        for trial in &trials {
            let why = match &trial.end {
                End::Judged(_) => continue,
                End::Stalled(why) => why.clone(),
                End::Aborted(why) => {
                    format!("the time ran out: {why}; raise --budget or lower --count")
                }
            };
            return Ok(Err(Verdict::Undecided(
                format!("without faults, {why}"),
                Some(trial.clone()),
            )));
        }
        let [one, other] = &trials[..] else {
            return Ok(Err(Verdict::Undecided(
                "the time ran out before the first fault; raise --budget".into(),
                None,
            )));
        };
        let differing = differing(context, [one, other]);
        if !differing.is_empty() {
            let why = format!(
                "the application is not repeatable: in two runs without faults, {} of {} inputs \
                 had a different number of outputs; if it keeps state, clear that with --reset or \
                 put it in {{dir}}",
                differing.len(),
                self.context.inputs.len()
            );
            return Ok(Err(Verdict::Undecided(why, Some(other.clone()))));
        }
        let is_exact = outputs(test, &one.observed.history.found)
            .eq(outputs(test, &other.observed.history.found));
        let gap = one.observed.gap.max(other.observed.gap);
        self.coverage.describe_baseline(test, &other.observed);
        (self.console.line)(&format!("without faults: {}", self.coverage.baseline));
        Ok(Ok((Baseline { is_exact, can_coexist, gap, ..other.observed.clone() }, other.clone())))
    }

    /// Runs the planned trials and then pairs, until one fails repeatedly or the time is up.
    fn explore(&mut self, baseline: &Baseline, usual: Finished) -> Result<Verdict, String> {
        let (test, mut plan) = (self.context.test, Plan::new(self.context.test, baseline));
        let mut coverage = std::mem::take(&mut self.coverage);
        coverage.plan(&plan);
        let (mut queue, mut unconfirmed) =
            (VecDeque::from(std::mem::take(&mut plan.planned)), None);
        // Records that are out of order without any fault need none to be shown.
        if test.bound(ClaimKind::Reordered).is_some()
            && !baseline.compare(test, self.context.inputs, &baseline.history).reordered.is_empty()
        {
            queue.push_front(Vec::new());
        }
        let verdict = loop {
            let (mut failures, mut aborted, status) =
                (Vec::new(), Vec::new(), Cell::new(coverage.status()));
            let retry = Cell::new(None);
            let mut done = |index: usize, trial: Finished| {
                coverage.add(&trial);
                (self.console.detail)(&summarize(&trial));
                status.set(coverage.status());
                retry.set(
                    coverage.needs_retry(&trial).then(|| trial.planned.clone()).or(retry.take()),
                );
                let has_failed = trial.violation(test).is_some();
                aborted.extend(matches!(trial.end, End::Aborted(_)).then(|| trial.planned.clone()));
                if has_failed {
                    failures.push((index, trial));
                } else if let Some(recording) =
                    &trial.recording.filter(|_| !matches!(trial.end, End::Stalled(_)))
                {
                    let _ = std::fs::remove_file(recording);
                }
                !has_failed
            };
            let tick = || {
                let (trials, singles, all) = status.get();
                (self.console.progress)(&format!(
                    "{}, {singles} of {all} planned",
                    counted(trials, "trial")
                ));
            };
            self.batch(Some(baseline), false).run(
                &mut || retry.take().or_else(|| queue.pop_front()).or_else(|| plan.pair()),
                &mut done,
                &tick,
            )?;
            failures.sort_by_key(|(index, _)| *index);
            let mut failures = failures.into_iter().map(|(_, trial)| trial);
            let Some(failure) = failures.next() else { break unconfirmed };
            let finding = self.confirm(baseline, failure, &coverage)?;
            if finding.reproduced > 0 {
                break Some(finding);
            }
            unconfirmed.get_or_insert(finding);
            failures
                .map(|trial| trial.planned)
                .chain(aborted)
                .for_each(|faults| queue.push_front(faults));
        };
        self.coverage = coverage;
        Ok(match (verdict, self.coverage.why_undecided()) {
            (Some(finding), _) => Verdict::Found(Box::new(finding)),
            (None, Some((why, trial))) => Verdict::Undecided(why, trial),
            (None, None) => Verdict::Held(usual),
        })
    }

    fn rerun(
        &self,
        baseline: &Baseline,
        trials: Vec<Vec<Fault>>,
        activity: &str,
    ) -> Result<Vec<Finished>, String> {
        // All reruns start at once unless the user has limited the trials.
        let least = if self.jobs.1 > self.jobs.0 { self.jobs.0.max(RERUNS) } else { self.jobs.0 };
        let batch = Batch { jobs: (least, self.jobs.1), ..self.batch(Some(baseline), true) };
        let trials = batch.all(trials, &|| (self.console.progress)(activity))?;
        trials.iter().for_each(|trial| (self.console.detail)(&summarize(trial)));
        Ok(trials)
    }

    /// Reruns a failed trial, and tries each of its faults alone.
    fn confirm(
        &self,
        baseline: &Baseline,
        first: Finished,
        coverage: &Coverage,
    ) -> Result<Finding, String> {
        let (test, found_after) = (self.context.test, self.started.elapsed());
        let (violation, mut faults) = (first.violation(test), first.faults());
        (self.console.line)(&format!(
            "found: {}; confirming",
            diagnose(test, baseline, &first).summary
        ));
        let fails = |trial: &Finished| trial.violation(test) == violation;
        let singles = faults.iter().filter(|_| faults.len() > 1).map(|it| {
            vec![Fault {
                after_inputs: it
                    .after_inputs
                    .max(faults[0].after_inputs * usize::from(it.when != When::EarlyCommit)),
                ..it.clone()
            }]
        });
        let singles: Vec<Vec<Fault>> = singles.filter(|it| !coverage.has_run(it)).collect();
        let mut reruns = self.rerun(
            baseline,
            [vec![faults.clone(); RERUNS], singles].concat(),
            "confirming the failure",
        )?;
        let alone = reruns.split_off(RERUNS.min(reruns.len()));
        let mut first = first;
        if let Some(single) = alone.into_iter().find(fails) {
            let again =
                self.rerun(baseline, vec![single.faults(); RERUNS], "reducing the failure")?;
            if again.iter().any(fails) {
                (faults, first, reruns) = (single.faults(), single, again);
            }
        }
        Ok(self.finding(baseline, (faults, Some(first)), reruns, (violation, found_after)))
    }

    /// Explains the failed trial whose cause is the most frequent.
    fn finding(
        &self,
        baseline: &Baseline,
        (faults, first): (Vec<Fault>, Option<Finished>),
        mut reruns: Vec<Finished>,
        (violation, found_after): (Option<Violation>, Duration),
    ) -> Finding {
        let test = self.context.test;
        reruns.retain(|trial| !matches!(trial.end, End::Aborted(_)));
        let count = reruns.len();
        reruns.retain(|trial| trial.violation(test) == violation);
        let reproduced = reruns.len();
        let failed: Vec<_> =
            reruns.into_iter().chain(first).map(|it| (diagnose(test, baseline, &it), it)).collect();
        let frequency = |cause| failed.iter().filter(|(it, _)| it.cause == cause).count();
        let (diagnosis, trial) = failed
            .iter()
            .max_by_key(|(it, _)| frequency(it.cause))
            .expect("a trial has failed")
            .clone();
        Finding { diagnosis, trial, faults, reproduced, reruns: count, found_after }
    }

    /// Runs the faults of a replay file.
    fn replay(&mut self, baseline: &Baseline, usual: Finished) -> Result<Verdict, String> {
        let (test, faults) =
            (self.context.test, &self.context.test.spec.fault.clone().unwrap_or_default());
        let trials = self.rerun(baseline, vec![faults.clone(); RERUNS], "replaying the faults")?;
        trials.iter().for_each(|trial| self.coverage.add(trial));
        if let Some(violation) = trials.iter().find_map(|trial| trial.violation(test)) {
            let finding = self.finding(
                baseline,
                (faults.clone(), None),
                trials,
                (Some(violation), self.started.elapsed()),
            );
            return Ok(Verdict::Found(Box::new(finding)));
        }
        // An application without the bug never commits early.
        let needed = || faults.iter().filter(|fault| fault.when != When::EarlyCommit);
        let is_whole =
            |trial: &&Finished| is_judged(trial) && trial.fired.len() >= needed().count();
        if let Some(trial) = trials.iter().find(is_whole) {
            return Ok(Verdict::Held(trial.clone()));
        }
        let trial = trials.into_iter().next().unwrap_or(usual);
        let why = match (&trial.end, faults.get(trial.fired.len())) {
            (End::Stalled(why) | End::Aborted(why), _) => why.clone(),
            (End::Judged(_), fault) => {
                let request = fault.map_or("", |fault| &fault.request);
                format!(
                    "the application sent no {request} request at which the fault could fire; \
                     search again without --replay"
                )
            }
        };
        Ok(Verdict::Undecided(why, Some(trial)))
    }
}
