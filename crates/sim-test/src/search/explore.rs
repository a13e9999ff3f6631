//! Runs the planned cases and then random pairs, until one fails repeatedly or the time is up.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use seedlog_sim_run::delivery::counted;
use strum::VariantArray as _;

use super::confirm::Suspect;
use super::scheduler::{self, Work};
use super::{Finding, Results, Search, Undecided, lock};
use crate::baseline::Baseline;
use crate::blind_spots::{blind_spots, unjudged_order};
use crate::cluster::session_timeout;
use crate::coverage::{Coverage, Example, Status, round_of};
use crate::diagnosis::{Cause, Diagnosis, diagnose};
use crate::fault::{Action, Fault};
use crate::plan::{Plan, SLOW_START, Scope};
use crate::report::{describe_rounds, number, undecided_by_coverage, undecided_by_judgment};
use crate::trial::{Context, Finished, Job, Schedule, State, run_with_faults, silent_member};
use crate::verdict::{Violation, judge};

/// After a failure, how long the more promising cases before it may go on. One of them may have a
/// simpler cause.
const GRACE: Duration = Duration::from_secs(3);
/// With `--keep-going`, the number of failures with one cause that are kept for confirmation.
const SUSPECTS_PER_CAUSE: usize = 2;

/// The first failure of a search that stops at one.
#[derive(Clone, Copy)]
struct Failure {
    id: usize,
    at: Instant,
}

struct Exploration<'a> {
    context: &'a Context<'a>,
    baseline: &'a Baseline,
    coverage: Mutex<Coverage>,
    cores: usize,
    /// When the time is up for the other cases, and for the essential ones.
    soft_deadline: Instant,
    deadline: Instant,
    failure: Mutex<Option<Failure>>,
    /// The number of rounds that have ended, for the progress display.
    rounds: AtomicUsize,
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
        coverage.essential_only = Instant::now() >= self.soft_deadline;
        coverage.take(state)
    }

    fn progress(&self) -> String {
        let coverage = lock(&self.coverage);
        let started = coverage.planned().filter(|it| it.status != Status::Waiting).count();
        let faults = counted(number(self.rounds.load(Ordering::Relaxed)), "fault");
        let rest = if coverage.essential_only { "; finishing the essential ones" } else { "" };
        format!("{faults}, {started} of {} planned{rest}", coverage.planned().count())
    }
}

impl Schedule for Exploration<'_> {
    fn next(&self, state: State) -> Option<Job> {
        let job = self.take(Some(state))?;
        self.rounds.fetch_add(1, Ordering::Relaxed);
        Some(job)
    }

    fn is_aborted(&self, current: &Job) -> bool {
        self.should_stop()
            || (!current.case.is_essential && Instant::now() >= self.soft_deadline)
            || lock(&self.failure).is_some_and(|it| current.id >= it.id || it.at.elapsed() > GRACE)
    }

    fn is_rerun(&self) -> bool {
        false
    }
}

impl Work for Exploration<'_> {
    type Task = Job;

    fn next(&self) -> Option<Job> {
        self.take(None)
    }

    fn run(&self, job: Job) -> Result<Finished, String> {
        let trial = run_with_faults(self.context, self.baseline, job, self);
        self.rounds.fetch_add(1, Ordering::Relaxed);
        trial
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
    /// The first fault, if the cause is unknown.
    action: Option<Action>,
}

impl Identity {
    fn of(diagnosis: &Diagnosis, faults: &[Fault]) -> Identity {
        let Diagnosis { violation, cause, .. } = *diagnosis;
        let action = faults.first().filter(|_| cause == Cause::Unknown).map(|it| it.action);
        Identity { violation, cause, action }
    }

    fn of_suspect(suspect: &Suspect) -> Identity {
        Identity::of(&suspect.diagnosis, suspect.example.faults())
    }

    fn of_finding(finding: &Finding) -> Identity {
        Identity::of(&finding.diagnosis, &finding.faults)
    }
}

impl Search<'_> {
    /// Returns the faults that a real cluster rules out, unless the user has skipped them.
    fn impossible_actions(&self) -> Vec<Action> {
        let Some(kafka) = self.context.kafka else { return Vec::new() };
        let planned = Action::VARIANTS.iter().filter(|it| !self.skipped.actions.contains(it));
        planned.copied().filter(|action| kafka.unsupported_reason(*action).is_some()).collect()
    }

    pub(super) fn scope(&self) -> Scope {
        let test = self.context.test;
        Scope {
            is_replicated: test.is_replicated,
            has_fixed_port: test.spec.port.is_some(),
            skipped: self.skipped.actions.clone(),
            impossible: self.impossible_actions(),
            shard: test.shard,
            seed: test.spec.seed.unwrap_or(1).into(),
        }
    }

    fn plan(&self, baseline: &Baseline) -> Plan {
        let test = self.context.test;
        let plan = Plan::new(baseline, &self.scope());
        let essential: Vec<_> = plan.cases.iter().filter(|case| case.is_essential).collect();
        // Starts need the CPU, and the waits of many trials overlap.
        let starts = essential.iter().filter(|it| it.faults[0].action.starts_instance()).count();
        let share = |time: Duration, jobs: usize| time / u32::try_from(jobs).unwrap_or(1);
        let starting =
            baseline.timing.startup * u32::try_from(2 * starts + self.jobs.min).unwrap_or(0);
        let waits = essential.iter().map(|case| case.duration(baseline));
        let longest = waits.clone().max().unwrap_or_default();
        let waiting = share(waits.sum(), self.jobs.max.min(self.jobs.min * 2)).max(longest);
        let mut needed = self.started.elapsed() + share(starting, self.jobs.min) + waiting;
        if self.context.kafka.is_some() && !baseline.history.offsets.is_empty() {
            let history = &baseline.history;
            let timeout = history.clients.keys().map(|it| session_timeout(history, it)).max();
            needed += timeout.unwrap_or_default() * u32::try_from(starts).unwrap_or(0);
        }
        let time = match test.spec.budget {
            Some(_) if needed > test.budget => format!(
                "they need about {} s in all, which is more than --budget",
                needed.as_secs()
            ),
            Some(_) => format!("the test takes {} s", test.budget.as_secs()),
            None => {
                let time = needed.clamp(test.budget, self.deadline - self.started);
                format!("the test takes about {} minutes", (time.as_secs() + 30) / 60)
            }
        };
        let faults = counted(number(plan.cases.len()), "fault");
        (self.console.line)(&format!(
            "planned: {faults}, of which {} are essential; {time}",
            essential.len()
        ));
        plan
    }

    pub(super) fn explore(&self, baseline: &Baseline, results: &mut Results) -> Result<(), String> {
        let test = self.context.test;
        if let (Some(reason), 1) = (unjudged_order(baseline, &test.claims), test.claims.len()) {
            results.undecided.push(Undecided::new(reason));
            return Ok(());
        }
        let mut reasons = blind_spots(baseline, &test.claims);
        let has_consumer = test.processes.iter().any(|it| baseline.history.is_consumer(&it.name));
        if !baseline.can_coexist && has_consumer && !self.skipped.actions.contains(&Action::Pause) {
            reasons.push(
                "a paused instance could not be replaced, because two instances cannot run at \
                 once; give each its own ports and files with {instance}, or pass --skip pause"
                    .into(),
            );
        }
        let impossible: Vec<&str> = self.impossible_actions().iter().map(|it| it.name()).collect();
        if !impossible.is_empty() {
            reasons.push(format!(
                "a proxy in front of this cluster cannot cause the faults {}; pass --skip {} to \
                 test without them",
                impossible.join(", "),
                impossible.join(",")
            ));
        }
        reasons.iter().for_each(|reason| (self.console.line)(&format!("warning: {reason}")));
        let exploration = Exploration {
            context: self.context,
            baseline,
            coverage: Mutex::new(Coverage::new(self.plan(baseline))),
            cores: self.jobs.min,
            soft_deadline: self.started + test.budget,
            deadline: self.deadline,
            failure: Mutex::new(None),
            rounds: AtomicUsize::new(0),
        };
        // Records that are out of order without any fault need none to be shown.
        let mut suspects = Vec::new();
        if let Some(normal) = &results.sample {
            suspects = self.suspects_in(baseline, &normal.trial);
            suspects.retain(|it| !self.is_skipped(it));
        }
        loop {
            self.confirm_all(&exploration, suspects, &mut results.findings)?;
            let is_found = results.findings.iter().any(|it| it.reruns.reproduced > 0);
            if is_found && !test.options.keep_going {
                break;
            }
            suspects = self.run_cases(&exploration)?;
            if suspects.is_empty() {
                break;
            }
        }
        results.findings.sort_by_key(|finding| finding.reruns.reproduced == 0);
        results.coverage = std::mem::take(&mut lock(&exploration.coverage));
        let silent = silent_member(test, &baseline.history);
        let silent = silent.filter(|process| !results.coverage.keeps_offsets_elsewhere(process));
        reasons.extend(silent.map(|process| {
            format!(
                "{process} is a member of a group but did not commit, so no fault could be placed \
                 at a commit; shorten its commit interval"
            )
        }));
        results.undecided.extend(undecided_by_judgment(&results.coverage));
        results.undecided.extend(undecided_by_coverage(&results.coverage));
        results.undecided.extend(reasons.into_iter().map(Undecided::new));
        Ok(())
    }

    /// Returns a suspect for each claim that a trial has violated.
    pub(super) fn suspects_in(&self, baseline: &Baseline, trial: &Finished) -> Vec<Suspect> {
        let judgment = judge(baseline, &trial.history, 0, trial.settled);
        let violations = judgment.violations(&self.context.test.claims).into_iter();
        let suspect = |violation| Suspect {
            diagnosis: diagnose(baseline, &trial.history, &judgment, violation),
            example: Example { trial: trial.clone(), round: round_of(trial, &judgment, violation) },
            found_after: self.started.elapsed(),
        };
        violations.map(suspect).collect()
    }

    /// Runs cases until the time is up or, without `--keep-going`, one fails.
    fn run_cases(&self, exploration: &Exploration<'_>) -> Result<Vec<Suspect>, String> {
        let (test, baseline) = (self.context.test, exploration.baseline);
        let mut suspects: Vec<Suspect> = Vec::new();
        *lock(&exploration.failure) = None;
        let mut done = |trial: Finished| {
            let judgment = judge(baseline, &trial.history, 0, trial.settled);
            let (skipped, found): (Vec<Suspect>, Vec<Suspect>) =
                self.suspects_in(baseline, &trial).into_iter().partition(|it| self.is_skipped(it));
            let mut coverage = lock(&exploration.coverage);
            coverage.add(baseline, &test.claims, &trial, &judgment);
            if let Some(suspect) = skipped.first().filter(|_| found.is_empty()) {
                coverage.entries[suspect.id()].status = Status::Skipped(suspect.diagnosis.cause);
            }
            describe_rounds(&trial, &coverage).iter().for_each(|line| (self.console.detail)(line));
            let is_kept = !found.is_empty()
                || trial
                    .rounds
                    .iter()
                    .any(|it| it.was_restarted || it.miss.is_some() || !it.is_complete);
            if !is_kept && let Some(recording) = &trial.recording {
                let _ = std::fs::remove_file(recording);
            }
            for suspect in found {
                let identity = Identity::of_suspect(&suspect);
                let known =
                    suspects.iter().filter(|it| Identity::of_suspect(it) == identity).count();
                if !test.options.keep_going {
                    let mut failure = lock(&exploration.failure);
                    let first =
                        failure.get_or_insert(Failure { id: usize::MAX, at: Instant::now() });
                    first.id = first.id.min(suspect.id());
                } else if known == 0 {
                    (self.console.line)(&format!("found: {}", suspect.diagnosis.summary));
                } else if known >= SUSPECTS_PER_CAUSE {
                    continue;
                }
                suspects.push(suspect);
            }
        };
        scheduler::run(exploration, self.jobs, &mut done, &|| {
            (self.console.progress)(&exploration.progress())
        })?;
        suspects.sort_by_key(Suspect::id);
        Ok(suspects)
    }

    /// Confirms suspects until one is reproduced, or with `--keep-going` one of each cause.
    fn confirm_all(
        &self,
        exploration: &Exploration<'_>,
        suspects: Vec<Suspect>,
        findings: &mut Vec<Finding>,
    ) -> Result<(), String> {
        let keeps_going = self.context.test.options.keep_going;
        for suspect in suspects {
            let identity = Identity::of_suspect(&suspect);
            let mut confirmed = findings.iter().filter(|it| it.reruns.reproduced > 0);
            if confirmed.any(|it| !keeps_going || Identity::of_finding(it) == identity) {
                continue;
            }
            (self.console.line)(&format!("found: {}; confirming", suspect.diagnosis.summary));
            let has_passed = |faults: &[Fault]| lock(&exploration.coverage).has_passed(faults);
            let finding = self.confirm(exploration.baseline, suspect, &has_passed)?;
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
